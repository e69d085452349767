//! Applications that produce numbered records. None sends a record twice, so every duplicate comes from a collector.

use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use prost::Message;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tonic::transport::Endpoint;

use super::ledger::{Ledger, Stream};
use crate::logs;

/// How soon a source tries a closed listener again, and so the precision of a measured gap.
const RETRY: Duration = Duration::from_millis(50);

pub enum Input {
    HttpLogs(SocketAddr),
    HttpSpans(SocketAddr),
    GrpcLogs(SocketAddr),
    File(PathBuf),
}

/// After each `pause`, a source sends `requests` with `records` in each.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub pause: Duration,
    pub requests: usize,
    pub records: usize,
}

impl Traffic {
    pub const fn steady(per_second: usize) -> Self {
        Traffic {
            pause: Duration::from_millis(200),
            requests: 1,
            records: per_second / 5,
        }
    }
}

/// Runs until it is dropped.
pub struct Source {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Source {
    pub fn start(
        input: Input,
        traffic: Traffic,
        stream: Stream,
        ledger: Arc<Ledger>,
        runtime: Handle,
    ) -> Self {
        let stream = ledger.add(stream);
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            let mut closed_since = None;
            let mut pause = Duration::ZERO;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                for _ in 0..traffic.requests {
                    let (numbers, texts) = ledger.issue(stream, traffic.records);
                    let now = ledger.now();
                    if !input.send(&texts, &runtime) {
                        closed_since.get_or_insert(now);
                        break;
                    }
                    ledger.accept(stream, numbers, now);
                    ledger.streams()[stream]
                        .gaps
                        .extend(closed_since.take().map(|since| now - since));
                }
                pause = closed_since.map_or(traffic.pause, |_| RETRY);
            }
        });
        Source {
            stop,
            thread: Some(thread),
        }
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
    /// Returns whether the records were accepted.
    fn send(&self, texts: &[String], runtime: &Handle) -> bool {
        let post = |to, signal, request: Value| {
            matches!(logs::post(to, signal, &request.to_string()), Ok(200))
        };
        match self {
            Input::HttpLogs(to) => {
                let records: Value = texts
                    .iter()
                    .map(|it| json!({"body": {"stringValue": it}}))
                    .collect();
                post(
                    *to,
                    "logs",
                    json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}),
                )
            }
            Input::HttpSpans(to) => {
                let spans: Value = texts.iter().map(|it| json!({"name": it})).collect();
                post(
                    *to,
                    "traces",
                    json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}),
                )
            }
            Input::GrpcLogs(to) => runtime.block_on(export_over_grpc(*to, texts)).is_ok(),
            Input::File(path) => {
                let mut file = File::options()
                    .create(true)
                    .append(true)
                    .open(path)
                    .unwrap();
                file.write_all((texts.join("\n") + "\n").as_bytes())
                    .unwrap();
                true
            }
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
