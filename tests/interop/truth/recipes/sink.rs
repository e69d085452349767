//! An OTLP/HTTP backend that keeps whole requests, so that a test can read how records were parsed.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::HeaderMap;
use serde_json::Value;
use system_tests::wait::eventually_blocking;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

use crate::fleet::ARRIVAL;
use crate::truth::protection::items;

type Requests = Arc<Mutex<Vec<(HeaderMap, Bytes)>>>;

pub struct Sink {
    pub address: SocketAddr,
    pub requests: Requests,
    _runtime: Runtime,
}

impl Sink {
    pub fn start() -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let (address, requests) = (listener.local_addr().unwrap(), Requests::default());
        let kept = requests.clone();
        let router = axum::Router::new().fallback(move |headers: HeaderMap, body: Bytes| {
            kept.lock().unwrap().push((headers, body));
            std::future::ready(())
        });
        runtime.spawn(async { axum::serve(listener, router).await });
        Sink {
            address,
            requests,
            _runtime: runtime,
        }
    }

    /// Log records and metrics. The exporter must send uncompressed JSON.
    pub fn records(&self) -> Vec<Value> {
        let requests = self.requests.lock().unwrap().clone();
        let mut all = Vec::new();
        for (_, body) in requests {
            let request: Value = serde_json::from_slice(&body).unwrap();
            for [resources, scopes, records] in [
                ["resourceLogs", "scopeLogs", "logRecords"],
                ["resourceMetrics", "scopeMetrics", "metrics"],
            ] {
                for resource in items(&request[resources]) {
                    for mut record in items(&resource[scopes])
                        .flat_map(|it| items(&it[records]))
                        .cloned()
                    {
                        record["resource"] = resource["resource"].clone();
                        all.push(record);
                    }
                }
            }
        }
        all
    }

    /// Waits for a record that contains the text.
    pub fn find(&self, text: &str) -> Value {
        eventually_blocking(ARRIVAL, text, || {
            let found = self
                .records()
                .into_iter()
                .rfind(|it| it.to_string().contains(text));
            found.ok_or_else(|| "no such record".to_owned())
        })
    }
}

pub fn attribute<'a>(of: &'a Value, key: &str) -> &'a Value {
    let found = items(&of["attributes"]).find(|it| it["key"] == key);
    &found.unwrap_or_else(|| panic!("no {key} in {of}"))["value"]["stringValue"]
}

/// Empty unless it is a string.
pub fn body(record: &Value) -> &str {
    record["body"]["stringValue"].as_str().unwrap_or_default()
}

/// 0 for a record without one.
pub fn severity(record: &Value) -> u8 {
    record["severityNumber"].as_u64().unwrap_or(0) as u8
}

/// A time such as `timeUnixNano` in milliseconds, or 0 for a record without it.
pub fn millis(record: &Value, key: &str) -> u64 {
    let nanos = record[key].as_str().map(|it| it.parse::<u64>().unwrap());
    nanos.unwrap_or(0) / 1_000_000
}

/// Whether it has a time, within two minutes of when the collector read it.
pub fn is_recent(record: &Value) -> bool {
    millis(record, "timeUnixNano").abs_diff(millis(record, "observedTimeUnixNano")) < 120_000
}

/// Empty for a record without one.
pub fn service(record: &Value) -> &str {
    let found = items(&record["resource"]["attributes"]).find(|it| it["key"] == "service.name");
    found
        .and_then(|it| it["value"]["stringValue"].as_str())
        .unwrap_or_default()
}
