//! Reduces an OTLP request with a collector's own log to its warnings and errors.
//!
//! A log can quote the data that the collector handles, so everything else ends here, as does the error text of the
//! components that read data.

use proto::edge::{LogSample, LoggedError};

use super::scan::{Decoded, SIGNALS, Value, attribute, each, fields, uid};
use crate::opamp::wire::WireError;

/// Distinct errors in one sample.
pub const ERRORS_MAX: usize = 12;
/// More than a node keeps, so that it sees the whole of a secret that begins within its limit.
pub const TEXT_BYTES_MAX: usize = 1024;
const ID_BYTES_MAX: usize = 128;
/// A collector sends one resource. More could only multiply the work of one request.
const RESOURCES_MAX: usize = 4;

// Values of `SeverityNumber`.
const INFO: u64 = 9;
const WARN: u64 = 13;
const ERROR: u64 = 17;

const KINDS: [&str; 5] = [
    "receiver",
    "processor",
    "connector",
    "exporter",
    "extension",
];

/// Reads an `ExportLogsServiceRequest`.
pub fn decode(request: &[u8]) -> Result<Decoded<LogSample>, WireError> {
    let mut decoded = Decoded::<LogSample>::default();
    each(request, 1, |resource_logs| {
        let Some(uid) = uid(resource_logs)?.filter(|_| decoded.samples.len() < RESOURCES_MAX)
        else {
            decoded.unidentified += 1;
            return Ok(());
        };
        let mut groups = Vec::new();
        each(resource_logs, 2, |scope_logs| {
            read_scope(scope_logs, &mut groups)
        })?;
        if !groups.is_empty() {
            decoded.samples.push(LogSample {
                instance_uid: uid.as_bytes().to_vec().into(),
                token: String::new(),
                errors: groups.into_iter().map(Record::into_error).collect(),
            });
        }
        Ok(())
    })?;
    Ok(decoded)
}

fn read_scope<'a>(scope_logs: &'a [u8], groups: &mut Vec<Record<'a>>) -> Result<(), WireError> {
    let mut of_scope = Record::default();
    each(scope_logs, 1, |scope| {
        each(scope, 3, |pair| of_scope.read_attribute(pair))
    })?;
    each(scope_logs, 2, |bytes| {
        let record = of_scope.read(bytes)?;
        if record.is_wanted() {
            add(groups, record);
        }
        Ok(())
    })
}

/// When there is no room, an error takes the place of a warning, or of a second error of another component.
fn add<'a>(groups: &mut Vec<Record<'a>>, record: Record<'a>) {
    if let Some(group) = groups.iter_mut().find(|it| it.is_like(&record)) {
        group.records = group.records.saturating_add(1);
        group.rejected = group.rejected.saturating_add(record.rejected);
        group.time_ns = group.time_ns.max(record.time_ns);
    } else if groups.len() < ERRORS_MAX {
        groups.push(record);
    } else if !record.is_warning() {
        let errors_of = |id| {
            groups
                .iter()
                .filter(move |it| !it.is_warning() && it.id == id)
        };
        let is_first = errors_of(record.id).next().is_none();
        let may_go = |it: &Record<'a>| it.is_warning() || is_first && errors_of(it.id).count() > 1;
        if let Some(at) = groups.iter().rposition(may_go) {
            groups[at] = record;
        }
    }
}

/// A `LogRecord` with the attributes of its scope, or several alike.
#[derive(Clone, Copy, Default)]
struct Record<'a> {
    /// `None` for the service.
    kind: Option<&'static str>,
    id: &'a [u8],
    severity: u64,
    time_ns: u64,
    message: &'a [u8],
    detail: &'a [u8],
    has_error: bool,
    rejected: u64,
    /// Of the rejected items.
    signal: Option<u32>,
    /// What an exporter has given up, and the signal of that exporter.
    dropped: u64,
    own_signal: Option<u32>,
    names_endpoint: bool,
    /// Whether it gives the wait before an exporter's next attempt, as only a retry does.
    names_interval: bool,
    records: u32,
}

impl<'a> Record<'a> {
    fn read(mut self, bytes: &'a [u8]) -> Result<Self, WireError> {
        fields(bytes, |number, value| match (number, value) {
            (1, Value::Number(ns)) => {
                self.time_ns = ns;
                Ok(())
            }
            (2, Value::Number(severity)) => {
                self.severity = severity;
                Ok(())
            }
            (5, Value::Bytes(body)) => each(body, 1, |text| {
                self.message = cut(text, TEXT_BYTES_MAX);
                Ok(())
            }),
            (6, Value::Bytes(pair)) => self.read_attribute(pair),
            _ => Ok(()),
        })?;
        if !proto::keeps_detail(self.kind()) {
            self.detail = &[];
        }
        if self.is_of_balanced_backend() && self.dropped > 0 {
            (self.rejected, self.signal) = (self.dropped, self.own_signal);
        }

        // The Supervisor's config limits a record to five attributes. With the endpoint first, a retry's error is the sixth.
        self.has_error |= self.is_of_balanced_backend() && self.names_interval;
        Ok(Record { records: 1, ..self })
    }

    /// A load balancer starts an exporter for each backend. Those have no counters, so only their log shows a loss.
    fn is_of_balanced_backend(&self) -> bool {
        let name = self.id.split(|it| *it == b'/').next();
        self.names_endpoint && matches!(name, Some(b"loadbalancing" | b"load_balancing"))
    }

    /// Older collectors name the component in each record, and newer ones in the scope.
    fn read_attribute(&mut self, pair: &'a [u8]) -> Result<(), WireError> {
        match attribute(pair)? {
            (b"otelcol.component.kind", kind) if self.kind.is_none() => {
                let known = KINDS
                    .iter()
                    .find(|it| kind.eq_ignore_ascii_case(it.as_bytes()));
                self.kind = Some(known.unwrap_or(&"component"));
            }
            (b"otelcol.component.id", id) if self.id.is_empty() => {
                self.id = &id[..id.len().min(ID_BYTES_MAX)];
            }
            (b"exception.message" | b"error", text) => {
                (self.detail, self.has_error) = (cut(text, TEXT_BYTES_MAX), true);
            }
            // What a backend said about a partial success.
            (b"message", text) if !self.has_error && self.kind == Some("exporter") => {
                self.detail = cut(text, TEXT_BYTES_MAX);
            }
            (b"dropped_spans", _) => (self.rejected, self.signal) = (integer(pair)?, Some(0)),
            (b"dropped_data_points", _) => (self.rejected, self.signal) = (integer(pair)?, Some(1)),
            (b"dropped_log_records", _) => (self.rejected, self.signal) = (integer(pair)?, Some(2)),
            (b"dropped_items", _) => self.dropped = integer(pair)?,
            (b"otelcol.signal", name) => {
                self.own_signal = (0..).zip(SIGNALS).find(|it| it.1 == name).map(|it| it.0);
            }
            (b"endpoint", _) => self.names_endpoint = true,
            (b"interval", _) => self.names_interval = true,
            _ => {}
        }
        Ok(())
    }

    fn kind(&self) -> &'static str {
        let otherwise = if self.id.is_empty() {
            "service"
        } else {
            "component"
        };
        self.kind.unwrap_or(otherwise)
    }

    /// An exporter logs a failure that it will retry, such as a refused connection, only at the level `info`.
    fn is_wanted(&self) -> bool {
        let is_retry = self.kind() == "exporter" && self.has_error;
        self.severity >= if is_retry { INFO } else { WARN }
    }

    fn is_warning(&self) -> bool {
        self.severity < ERROR && !self.has_error && self.rejected == 0
    }

    fn is_like(&self, other: &Self) -> bool {
        // Most records repeat an earlier one exactly, which is much quicker to see.
        let alike = |a, b| a == b || without_numbers(a).eq(without_numbers(b));
        (self.kind, self.id, self.is_warning()) == (other.kind, other.id, other.is_warning())
            && self.signal == other.signal
            && alike(self.message, other.message)
            && alike(self.detail, other.detail)
    }

    fn into_error(self) -> LoggedError {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        LoggedError {
            kind: self.kind().to_owned(),
            component: text(self.id),
            message: text(self.message),
            detail: text(self.detail),
            warning: self.is_warning(),
            records: self.records,
            rejected: self.rejected,
            signal: self.signal,
            time_ms: self.time_ns / 1_000_000,
        }
    }
}

/// Its words without their digits, except for what may be an HTTP status.
fn without_numbers(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let runs = text.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.filter(|it| !it[0].is_ascii_digit() || matches!(it, [b'4' | b'5', _, _]))
}

/// Ends at a space, since masking could not recognise half of a secret.
fn cut(text: &[u8], bytes_max: usize) -> &[u8] {
    match text.get(..=bytes_max) {
        Some(head) => &head[..head.iter().rposition(u8::is_ascii_whitespace).unwrap_or(0)],
        None => text,
    }
}

/// The value of a `KeyValue`, or 0 unless it is a positive integer.
fn integer(pair: &[u8]) -> Result<u64, WireError> {
    let mut integer = 0;
    each(pair, 2, |any| {
        fields(any, |number, value| {
            if let (3, Value::Number(bits)) = (number, value) {
                integer = bits.cast_signed().max(0).cast_unsigned();
            }
            Ok(())
        })
    })?;
    Ok(integer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzzing::fuzz_otlp;

    /// From collector 0.158.0, after it received one log record with an email address. It has a failing `transform`, a
    /// detailed `debug` exporter and five backends that fail in different ways.
    const REAL: &[u8] = include_bytes!("../../../tests/fuzz/corpus/otlp/logs");

    #[test]
    fn a_real_export_is_reduced_to_its_errors() {
        let [sample] = decode(REAL).unwrap().samples.try_into().unwrap();
        let errors: Vec<_> = sample.errors.iter().filter(|it| !it.warning).collect();
        let of = |id| errors.iter().find(|it| it.component == id).unwrap();
        assert_eq!(errors.len(), 6);
        assert!(of("otlphttp/a").detail.contains("HTTP Status Code 401"));
        assert!(of("otlphttp/r").detail.ends_with("connection refused"));
        assert!(of("otlphttp/t").detail.ends_with("unknown authority"));
        let partial = of("otlphttp/p");
        assert_eq!((&*partial.detail, partial.rejected), ("too old", 3));
        assert_eq!((partial.signal, of("otlphttp/a").signal), (Some(2), None));
        let failed = of("transform");
        let texts = [&failed.kind, &failed.message, &failed.detail];
        assert_eq!(texts, ["processor", "failed to execute statement", ""]);
        assert!(sample.errors.iter().all(|it| it.component != "debug"));
    }

    #[test]
    fn a_load_balancers_retry_is_an_error_without_its_cause() {
        let attribute = |key: &str| {
            [
                &[0x32, key.len() as u8 + 2, 0x0a, key.len() as u8],
                key.as_bytes(),
            ]
            .concat()
        };
        let retry = [
            vec![0x10, INFO as u8],
            attribute("endpoint"),
            attribute("interval"),
        ]
        .concat();

        for (id, is_error) in [("loadbalancing/spans", true), ("prometheus", false)] {
            let scope = Record {
                kind: Some("exporter"),
                id: id.as_bytes(),
                ..Record::default()
            };
            let record = scope.read(&retry).unwrap();
            assert_eq!(
                (record.is_wanted(), !record.is_warning()),
                (is_error, is_error),
                "{id}"
            );
        }
    }

    #[test]
    fn a_long_text_ends_with_a_whole_word() {
        assert_eq!(cut(b"to jane@example.com", 12), b"to");
        assert_eq!(cut(b"to jane x", 7), b"to jane");
        assert_eq!(cut(b"jane@example.com", 12), b"");
    }

    #[test]
    fn no_cut_or_changed_byte_breaks_the_scan() {
        let mut request = REAL.to_vec();
        for at in (1..request.len()).step_by(7) {
            assert!(decode(&request[..at]).is_err());
            request[at] ^= 0xff;
            fuzz_otlp(&request);
            request[at] ^= 0xff;
        }
    }

    #[test]
    fn rejections_of_two_signals_stay_apart() {
        let mut groups = vec![];
        for signal in [0, 2, 2].map(Some) {
            add(
                &mut groups,
                Record {
                    signal,
                    rejected: 3,
                    ..Record::default()
                },
            );
        }
        let rejected = Vec::from_iter(groups.iter().map(|it| (it.signal, it.rejected)));
        assert_eq!(rejected, [(Some(0), 3), (Some(2), 6)]);
    }
}
