//! Latency histograms that appear both at `/metrics` and in the OTLP export.
//!
//! Counters and gauges reach OTLP by being read back from the Prometheus registry. The OpenTelemetry SDK has no observable
//! histogram, so each duration is recorded in both. Create these after the global meter provider is installed.

use std::time::Duration;

use opentelemetry::{KeyValue, global};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

/// Upper bounds in seconds, from a fast fsync to a timeout.
const BUCKETS: [f64; 15] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0,
];

/// One series. Cloning shares it. Recording takes a lock, so keep it off the idle check-in path.
#[derive(Clone, Debug)]
pub struct Latency {
    instrument: Instrument,
    histogram: Histogram,
    label: Option<KeyValue>,
}

/// One series for each value of a label. Cloning shares them.
#[derive(Clone, Debug)]
pub struct LatencyFamily {
    instrument: Instrument,
    label: &'static str,
    family: Family<[(&'static str, &'static str); 1], Histogram>,
}

#[derive(Clone, Debug)]
struct Instrument {
    name: &'static str,
    help: &'static str,
    otlp: opentelemetry::metrics::Histogram<f64>,
}

impl Instrument {
    fn new(name: &'static str, help: &'static str) -> Self {
        let otlp = global::meter("muster")
            .f64_histogram(name)
            .with_description(help)
            .with_unit("s")
            .with_boundaries(BUCKETS.to_vec())
            .build();
        Instrument { name, help, otlp }
    }
}

impl Latency {
    /// A histogram without labels.
    pub fn new(name: &'static str, help: &'static str) -> Self {
        Latency {
            instrument: Instrument::new(name, help),
            histogram: Histogram::new(BUCKETS),
            label: None,
        }
    }

    /// Exposes a histogram made by [`Latency::new`]. The registry must have no prefix.
    pub fn register(&self, registry: &mut Registry) {
        let Instrument { name, help, .. } = self.instrument;
        registry.register(name, help, self.histogram.clone());
    }

    /// Adds one observation.
    pub fn record(&self, took: Duration) {
        let seconds = took.as_secs_f64();
        self.histogram.observe(seconds);
        self.instrument.otlp.record(seconds, self.label.as_slice());
    }
}

impl LatencyFamily {
    /// A family without any series yet.
    pub fn new(name: &'static str, help: &'static str, label: &'static str) -> Self {
        LatencyFamily {
            instrument: Instrument::new(name, help),
            label,
            family: Family::new_with_constructor(|| Histogram::new(BUCKETS)),
        }
    }

    /// Exposes every series. The registry must have no prefix.
    pub fn register(&self, registry: &mut Registry) {
        let Instrument { name, help, .. } = self.instrument;
        registry.register(name, help, self.family.clone());
    }

    /// The series with this label value, created on first use. Values are static, which bounds their number.
    pub fn series(&self, value: &'static str) -> Latency {
        Latency {
            instrument: self.instrument.clone(),
            histogram: self.family.get_or_create_owned(&[(self.label, value)]),
            label: Some(KeyValue::new(self.label, value)),
        }
    }
}
