//! Writes an OTLP metrics request field by field.
//!
//! The generated types allocate for each of an export's hundreds of strings, which costs a simulated collector more than
//! the whole export costs the server.

use std::time::Duration;

use prost::encoding::{WireType, double, encode_key, encode_varint, fixed64, sfixed64, uint32};

/// Room for a typical export.
const CAPACITY: usize = 16 << 10;

// Values of `AggregationTemporality`.
const DELTA: u32 = 1;
const CUMULATIVE: u32 = 2;

/// What all points of an export cover, since 1970.
#[derive(Clone, Copy)]
pub(super) struct Times {
    pub start: Duration,
    pub end: Duration,
    pub delta: bool,
}

/// The numbers are those of the fields of `Metric`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Gauge = 5,
    Sum = 7,
    Histogram = 9,
}

#[derive(Clone, Copy)]
pub(super) enum Number {
    /// Its fraction is dropped.
    Int(f64),
    Double(f64),
    Histogram {
        count: u64,
        sum: f64,
    },
}

pub(super) struct Request<'a>(&'a mut Vec<u8>, Times);
pub(super) struct Scope<'a>(&'a mut Vec<u8>, Times);
pub(super) struct Metric<'a>(&'a mut Vec<u8>, Times);

/// An `ExportMetricsServiceRequest` for one encoded `Resource`.
pub(super) fn request(
    resource: &[u8],
    times: Times,
    scopes: impl FnOnce(&mut Request<'_>),
) -> Vec<u8> {
    let mut out = Vec::with_capacity(CAPACITY);
    nested(&mut out, 1, |out| {
        nested(out, 1, |out| out.extend_from_slice(resource));
        scopes(&mut Request(out, times));
    });
    out
}

impl Request<'_> {
    /// `package` is one of the collector's.
    pub fn scope(&mut self, package: &str, metrics: impl FnOnce(&mut Scope<'_>)) {
        nested(self.0, 2, |out| {
            nested(out, 1, |out| {
                text(out, 1, &["go.opentelemetry.io/collector/", package])
            });
            metrics(&mut Scope(out, self.1));
        });
    }
}

impl Scope<'_> {
    /// The metric is named `otelcol` and these `words`, joined with underscores.
    pub fn metric(
        &mut self,
        kind: Kind,
        words: &[&str],
        unit: &str,
        points: impl FnOnce(&mut Metric<'_>),
    ) {
        let times = self.1;
        nested(self.0, 2, |out| {
            nested(out, 1, |out| {
                out.extend_from_slice(b"otelcol");
                push_words(out, words, b'_');
            });
            // Descriptions are a large part of a real export, so these are about as long.
            nested(out, 2, |out| {
                out.extend_from_slice(b"Simulated");
                push_words(out, words, b' ');
                out.extend_from_slice(
                    b", as this collector process has measured them up to the time of the export. [Alpha]",
                );
            });
            text(out, 3, &[unit]);

            nested(out, kind as u32, |out| {
                points(&mut Metric(out, times));
                if kind != Kind::Gauge {
                    uint32::encode(2, if times.delta { &DELTA } else { &CUMULATIVE }, out);
                }
                if kind == Kind::Sum {
                    prost::encoding::bool::encode(3, &true, out);
                }
            });
        });
    }
}

impl Metric<'_> {
    pub fn point(&mut self, number: Number, attributes: &[(&str, &str)]) {
        nested(self.0, 1, |out| {
            fixed64::encode(2, &(self.1.start.as_nanos() as u64), out);
            fixed64::encode(3, &(self.1.end.as_nanos() as u64), out);

            let mut attributes_field = 7;
            match number {
                Number::Int(value) => sfixed64::encode(6, &(value as i64), out),
                Number::Double(value) => double::encode(4, &value, out),
                Number::Histogram { count, sum } => {
                    fixed64::encode(4, &count, out);
                    double::encode(5, &sum, out);
                    attributes_field = 9;
                }
            }

            for (key, value) in attributes {
                nested(out, attributes_field, |out| {
                    text(out, 1, &[key]);
                    nested(out, 2, |out| text(out, 1, &[value]));
                });
            }
        });
    }
}

/// Puts `separator` before each word, and in place of the underscores within them.
fn push_words(out: &mut Vec<u8>, words: &[&str], separator: u8) {
    for word in words {
        out.push(separator);
        out.extend(
            word.bytes()
                .map(|it| if it == b'_' { separator } else { it }),
        );
    }
}

fn text(out: &mut Vec<u8>, field: u32, parts: &[&str]) {
    nested(out, field, |out| {
        parts
            .iter()
            .for_each(|it| out.extend_from_slice(it.as_bytes()));
    });
}

/// A length-delimited field. Most lengths take one byte, so only the few large fields are moved afterwards.
fn nested(out: &mut Vec<u8>, field: u32, content: impl FnOnce(&mut Vec<u8>)) {
    encode_key(field, WireType::LengthDelimited, out);
    let at = out.len();
    out.push(0);
    content(out);

    let length = out.len() - at - 1;
    if length < 0x80 {
        out[at] = length as u8;
    } else {
        let mut prefix = Vec::new();
        encode_varint(length as u64, &mut prefix);
        out.splice(at..=at, prefix);
    }
}
