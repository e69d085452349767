//! What the server shows of itself: structured logs, and traces and metrics over OTLP when an endpoint is given.

pub mod figures;
mod otlp;
mod settings;

use std::io::IsTerminal;

use anyhow::Context;
use client::output::colours_on;
use opentelemetry::trace::TracerProvider;
use opentelemetry::{KeyValue, global};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::SdkMeterProvider;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::SdkTracerProvider;
use settings::{Environment, Export, Signal};
use tracing::Level;
use tracing_subscriber::filter::{FilterExt, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

/// How log lines look.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Format {
    /// Human-readable lines
    Text,
    /// One JSON object per line
    Json,
}

/// What has to be flushed at the end.
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
    metrics: Option<SdkMeterProvider>,
}

/// Logs go to stderr, in colours on a terminal only; RUST_LOG chooses what. With an endpoint, spans and metrics go there, too.
pub fn start(format: Format, otlp: Option<&str>) -> anyhow::Result<Telemetry> {
    let filter = EnvFilter::try_from_default_env()
        .unwrap_or_else(|_| EnvFilter::new("info,openraft=error,opentelemetry=warn"));
    let text = matches!(format, Format::Text).then(|| {
        tracing_subscriber::fmt::layer()
            .with_ansi(colours_on(std::io::stderr().is_terminal()))
            .with_writer(std::io::stderr)
    });
    let json = matches!(format, Format::Json).then(|| {
        tracing_subscriber::fmt::layer()
            .json()
            .with_writer(std::io::stderr)
    });
    let mut environment = Environment::new(|name: &str| std::env::var(name).ok());
    let resource = resource(environment.get("OTEL_SERVICE_NAME").map(|name| name.value));
    let flag = otlp.filter(|endpoint| !endpoint.is_empty());
    if let Some(Err(why)) = flag.map(|endpoint| settings::parse_endpoint(endpoint, false)) {
        anyhow::bail!("--otlp-endpoint {why}");
    }
    let traces = provider(&mut environment, Signal::Traces, flag, |export| {
        otlp::traces(export, resource.clone())
    });
    let metrics = provider(&mut environment, Signal::Metrics, flag, |export| {
        otlp::metrics(export, resource)
    });
    let spans = traces
        .as_ref()
        .map(|provider| tracing_opentelemetry::layer().with_tracer(provider.tracer("muster")));
    // Each report has three spans: logs do not put them into words, and how much is logged says nothing of traces.
    let is_event = filter_fn(|what| !what.is_span()).with_max_level_hint(Level::TRACE);
    let logs = Layer::and_then(text, json).with_filter(is_event.and(filter));
    let crates = ["gateway", "node", "partition", "control"];
    let ours = Targets::new().with_targets(crates.map(|name| (name, Level::INFO)));
    let layers =
        std::iter::once(logs.boxed()).chain(spans.map(|spans| spans.with_filter(ours).boxed()));
    tracing_subscriber::registry()
        .with(layers.collect::<Vec<_>>())
        .try_init()
        .context("logs")?;
    for warning in &environment.warnings {
        tracing::warn!("{warning}");
    }
    if let Some(provider) = &metrics {
        global::set_meter_provider(provider.clone());
    }
    Ok(Telemetry { traces, metrics })
}

/// Later attributes override earlier ones.
fn resource(service_name: Option<String>) -> Resource {
    // Without an instance ID, the processes of a cluster would write the same series.
    let instance = KeyValue::new("service.instance.id", uuid::Uuid::new_v4().to_string());
    Resource::builder_empty()
        .with_attribute(instance)
        .with_service_name("muster")
        .with_detectors(&[
            Box::new(TelemetryResourceDetector),
            Box::new(EnvResourceDetector::new()),
        ])
        .with_attributes(service_name.map(|name| KeyValue::new("service.name", name)))
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .build()
}

/// None if the signal is not exported. A failure becomes a warning.
fn provider<P>(
    environment: &mut Environment<impl Fn(&str) -> Option<String>>,
    signal: Signal,
    flag: Option<&str>,
    build: impl FnOnce(&Export) -> anyhow::Result<P>,
) -> Option<P> {
    let built = build(&environment.export(signal, flag)?);
    let warn = |error| environment.warn(format!("{} are not exported: {error:#}", signal.name()));
    built.map_err(warn).ok()
}

// === impl Telemetry ===

impl Telemetry {
    /// Sends what has not been sent.
    pub fn stop(self) {
        let ended = self.traces.map(|traces| traces.shutdown());
        if let Some(Err(error)) = ended {
            eprintln!("traces were not flushed: {error}");
        }
        let ended = self.metrics.map(|metrics| metrics.shutdown());
        if let Some(Err(error)) = ended {
            eprintln!("metrics were not flushed: {error}");
        }
    }
}
