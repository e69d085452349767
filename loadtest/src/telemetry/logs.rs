//! What a collector exports from its own log while its backend responds with 401.

use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use prost::Message;

pub const PATH: &str = "/v1/metrics/logs";

/// The collector's sampling lets ten of one message through every 10 s, and then one in a hundred.
const RECORDS: usize = 30;
const ERROR: i32 = 17;

#[derive(Message)]
struct Request {
    #[prost(message, optional, tag = "1")]
    resource_logs: Option<ResourceLogs>,
}

#[derive(Clone, PartialEq, Message)]
struct ResourceLogs {
    #[prost(bytes = "vec", tag = "1")]
    resource: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    scope_logs: Option<ScopeLogs>,
}

#[derive(Clone, PartialEq, Message)]
struct ScopeLogs {
    #[prost(message, optional, tag = "1")]
    scope: Option<InstrumentationScope>,
    /// Encoded, since they are all the same.
    #[prost(bytes = "vec", repeated, tag = "2")]
    log_records: Vec<Vec<u8>>,
}

#[derive(Message)]
struct LogRecord {
    #[prost(fixed64, tag = "1")]
    time_unix_nano: u64,
    #[prost(int32, tag = "2")]
    severity_number: i32,
    #[prost(message, optional, tag = "5")]
    body: Option<AnyValue>,
    #[prost(message, repeated, tag = "6")]
    attributes: Vec<KeyValue>,
}

/// An encoded `ExportLogsServiceRequest`. `resource` is encoded, and `now` is the time since 1970.
pub fn unauthorised(resource: &[u8], now: Duration) -> Vec<u8> {
    let error = "not retryable error: Permanent error: rpc error: code = Unauthenticated desc = error exporting items, \
        request to https://otlp.example.com:4318/v1/logs responded with HTTP Status Code 401, Message=, Details=[]";
    let record = LogRecord {
        time_unix_nano: now.as_nanos() as u64,
        severity_number: ERROR,
        body: Some(text("Exporting failed. Dropping data.")),
        attributes: pairs(&[
            ("code.file.path", "exporterhelper/internal/queue_sender.go"),
            ("code.function.name", "internal.NewQueueSender.func1"),
            ("exception.message", error),
            ("exception.type", "consumererror.permanent"),
        ]),
    };
    let scope = InstrumentationScope {
        attributes: pairs(&[
            ("otelcol.component.id", "otlphttp"),
            ("otelcol.component.kind", "exporter"),
        ]),
        ..InstrumentationScope::default()
    };
    let resource_logs = Some(ResourceLogs {
        resource: resource.to_vec(),
        scope_logs: Some(ScopeLogs {
            scope: Some(scope),
            log_records: vec![record.encode_to_vec(); RECORDS],
        }),
    });
    Request { resource_logs }.encode_to_vec()
}

fn text(text: &str) -> AnyValue {
    let value = Some(any_value::Value::StringValue(text.to_owned()));
    AnyValue { value }
}

pub(super) fn pairs(pairs: &[(&str, &str)]) -> Vec<KeyValue> {
    let pair = |&(key, value): &(&str, &str)| KeyValue {
        key: key.to_owned(),
        value: Some(text(value)),
        ..KeyValue::default()
    };
    pairs.iter().map(pair).collect()
}
