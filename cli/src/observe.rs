//! What the server shows of itself: structured logs, and traces and metrics over OTLP when an endpoint is given.

pub mod figures;

use std::io::IsTerminal;

use anyhow::Context;
use opentelemetry::trace::TracerProvider;
use opentelemetry::{KeyValue, global};
use opentelemetry_otlp::WithExportConfig;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::SdkMeterProvider;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::SdkTracerProvider;
use tracing::Level;
use tracing_subscriber::filter::{FilterExt, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

use crate::operator::output::colours_on;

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
    // Without an instance the processes of a cluster would write the same series. The environment may name a better one.
    let resource = Resource::builder_empty()
        .with_attribute(KeyValue::new(
            "service.instance.id",
            uuid::Uuid::new_v4().to_string(),
        ))
        .with_detectors(&[
            Box::new(TelemetryResourceDetector),
            Box::new(EnvResourceDetector::new()),
        ])
        .with_service_name("muster")
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .build();
    let traces = otlp
        .map(|endpoint| traces(endpoint, resource.clone()))
        .transpose()?;
    let metrics = otlp
        .map(|endpoint| metrics(endpoint, resource))
        .transpose()?;
    let spans = traces
        .as_ref()
        .map(|provider| tracing_opentelemetry::layer().with_tracer(provider.tracer("muster")));
    // Each report has three spans: logs do not put them into words, and how much is logged says nothing of traces.
    let is_event = filter_fn(|what| !what.is_span()).with_max_level_hint(Level::TRACE);
    let logs = Layer::and_then(text, json).with_filter(is_event.and(filter));
    let ours = Targets::new().with_targets([("gateway", Level::INFO), ("node", Level::INFO)]);
    let layers =
        std::iter::once(logs.boxed()).chain(spans.map(|spans| spans.with_filter(ours).boxed()));
    tracing_subscriber::registry()
        .with(layers.collect::<Vec<_>>())
        .try_init()
        .context("logs")?;
    if let Some(provider) = &metrics {
        global::set_meter_provider(provider.clone());
    }
    Ok(Telemetry { traces, metrics })
}

fn traces(endpoint: &str, resource: Resource) -> anyhow::Result<SdkTracerProvider> {
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_endpoint(endpoint)
        .build()
        .with_context(|| format!("cannot send traces to {endpoint}"))?;
    Ok(SdkTracerProvider::builder()
        .with_batch_exporter(exporter)
        .with_resource(resource)
        .build())
}

fn metrics(endpoint: &str, resource: Resource) -> anyhow::Result<SdkMeterProvider> {
    let exporter = opentelemetry_otlp::MetricExporter::builder()
        .with_tonic()
        .with_endpoint(endpoint)
        .build()
        .with_context(|| format!("cannot send metrics to {endpoint}"))?;
    Ok(SdkMeterProvider::builder()
        .with_periodic_exporter(exporter)
        .with_resource(resource)
        .build())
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
