//! Applications that produce numbered records. None sends a record twice, so every duplicate comes from a collector.

use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use prost::Message;
use serde_json::{Value, json};
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::Handle;
use tonic::transport::Endpoint;

use super::ledger::{Ledger, Stream};
use crate::fleet::ARRIVAL;
use crate::logs;

/// How soon a source tries a closed listener again, and so the precision of a measured gap.
const RETRY: Duration = Duration::from_millis(50);

pub enum Input {
    HttpLogs(SocketAddr),
    HttpSpans(SocketAddr),
    HttpPoints(SocketAddr),
    GrpcLogs(SocketAddr),
    File(PathBuf),
    /// Lines as a container runtime writes them.
    PodFile(PathBuf),
    /// Logs, spans or points as a node's collector forwards them, from this namespace.
    Forwarded(SocketAddr, &'static str, &'static str),
    /// As forwarded logs, in JSON bodies whose escapes hide the record and its address until a step decodes them.
    Escaped(SocketAddr, &'static str),
}

/// After each `pause`, a source sends `requests` with `records` in each.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub pause: Duration,
    pub requests: usize,
    pub records: usize,
    /// Bytes that are added to each record.
    pub padding: usize,
}

impl Traffic {
    pub fn records_in(&self, time: Duration) -> usize {
        time.div_duration_f64(self.pause) as usize * self.requests * self.records
    }

    pub const fn steady(per_second: usize) -> Self {
        Traffic {
            pause: Duration::from_millis(200),
            requests: 1,
            records: per_second / 5,
            padding: 0,
        }
    }
}

/// Runs until it is dropped.
pub struct Source {
    feed: Arc<Feed>,
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

/// One stream of the ledger, and where its records go.
struct Feed {
    input: Input,
    stream: usize,
    ledger: Arc<Ledger>,
    runtime: Handle,
}

impl Feed {
    /// Sends one request of new records. Returns whether they were accepted.
    fn send(&self, paddings: &[usize]) -> bool {
        let (numbers, texts) = self.ledger.issue(self.stream, paddings);
        let now = self.ledger.now();
        let accepted = self.input.send(&texts, &self.runtime);
        if accepted {
            self.ledger.accept(self.stream, numbers, now);
        }
        accepted
    }
}

impl Source {
    pub fn start(
        input: Input,
        traffic: Traffic,
        stream: Stream,
        ledger: Arc<Ledger>,
        runtime: Handle,
    ) -> Self {
        let signal = input.signal();
        let stream = ledger.add(Stream { signal, ..stream });
        let feed = Arc::new(Feed {
            input,
            stream,
            ledger: ledger.clone(),
            runtime,
        });
        let steady = feed.clone();
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            let mut closed_since = None;
            let mut pause = Duration::ZERO;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                for _ in 0..traffic.requests {
                    let now = ledger.now();
                    if !steady.send(&vec![traffic.padding; traffic.records]) {
                        closed_since.get_or_insert(now);
                        break;
                    }
                    ledger.streams()[stream]
                        .gaps
                        .extend(closed_since.take().map(|since| now - since));
                }
                pause = closed_since.map_or(traffic.pause, |_| RETRY);
            }
        });
        Source {
            feed,
            stop,
            thread: Some(thread),
        }
    }

    /// Sends an extra request, with a record for each padding, until one is accepted.
    pub fn send(&self, paddings: &[usize]) {
        eventually_blocking(ARRIVAL, "the collector to accept a request", || {
            holds(self.feed.send(paddings), "refused")
        });
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let ended = self.thread.take().unwrap().join();
        assert!(ended.is_ok() || std::thread::panicking(), "a source failed");
    }
}

impl Input {
    fn signal(&self) -> &'static str {
        match self {
            Input::HttpSpans(_) => "traces",
            Input::HttpPoints(_) => "metrics",
            Input::Forwarded(_, _, signal) => signal,
            _ => "logs",
        }
    }

    /// Returns whether the records were accepted.
    fn send(&self, texts: &[String], runtime: &Handle) -> bool {
        let post = |to, namespace, texts: &[String]| {
            let request = request(self.signal(), namespace, texts).to_string();
            matches!(logs::post(to, self.signal(), &request), Ok(200))
        };
        let each = |line: fn(&String) -> String| Vec::from_iter(texts.iter().map(line));

        match self {
            Input::HttpLogs(to) | Input::HttpSpans(to) | Input::HttpPoints(to) => {
                post(*to, None, texts)
            }
            Input::Forwarded(to, namespace, _) => post(*to, Some(namespace), texts),
            Input::Escaped(to, namespace) => post(*to, Some(namespace), &each(|it| escaped(it))),
            Input::GrpcLogs(to) => runtime.block_on(export_over_grpc(*to, texts)).is_ok(),
            Input::File(path) => append(path, texts),
            Input::PodFile(path) => append(
                path,
                &each(|it| format!("2026-03-04T10:11:12.000000000Z stdout F {it}")),
            ),
        }
    }
}

fn escaped(text: &str) -> String {
    let escapes = String::from_iter(text.bytes().map(|it| format!("\\u{it:04x}")));
    format!(r#"{{"message": "{escapes}"}}"#)
}

fn append(path: &Path, lines: &[String]) -> bool {
    let file = File::options().create(true).append(true).open(path);
    let text = lines.join("\n") + "\n";
    file.unwrap().write_all(text.as_bytes()).unwrap();
    true
}

fn request(signal: &str, namespace: Option<&str>, texts: &[String]) -> Value {
    let attribute = |key, text: &str| json!({"key": key, "value": {"stringValue": text}});
    let each = |record: &dyn Fn(&str) -> Value| Value::from_iter(texts.iter().map(|it| record(it)));
    let resource = json!({"attributes": Value::from_iter(namespace.map(|it| attribute("k8s.namespace.name", it)))});

    match signal {
        "logs" => {
            let records = each(&|it| json!({"body": {"stringValue": it}}));
            json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": records}]}]})
        }
        "traces" => {
            let spans = each(&|it| json!({"name": it}));
            json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]})
        }
        _ => {
            let point =
                |text: &String| json!({"asInt": "1", "attributes": [attribute("order", text)]});
            let points = Value::from_iter(texts.iter().map(point));
            let metric = json!({"name": "orders", "gauge": {"dataPoints": points}});
            json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [metric]}]}]})
        }
    }
}

async fn export_over_grpc(to: SocketAddr, texts: &[String]) -> anyhow::Result<()> {
    let field = |number, bytes: Vec<u8>| {
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(number, &bytes, &mut encoded);
        encoded
    };
    // prost encodes a string or bytes as field 1 of a message, which suits `AnyValue` and the request. Between them are
    // `LogRecord.body`, `ScopeLogs.log_records` and `ResourceLogs.scope_logs`.
    let records = texts
        .iter()
        .flat_map(|text| field(2, field(5, text.encode_to_vec())));
    let request = tonic::Request::new(field(2, records.collect()));
    let endpoint = Endpoint::from_shared(format!("http://{to}"))?.timeout(Duration::from_secs(5));
    let mut client = tonic::client::Grpc::new(endpoint.connect().await?);
    client.ready().await?;
    let method = "/opentelemetry.proto.collector.logs.v1.LogsService/Export".parse()?;
    client
        .unary(
            request,
            method,
            tonic_prost::ProstCodec::<Vec<u8>, ()>::default(),
        )
        .await?;
    Ok(())
}
