//! Builds the OTLP exporters for traces and metrics.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use opentelemetry_otlp::{WithExportConfig, WithHttpConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::metrics::data::ResourceMetrics;
use opentelemetry_sdk::metrics::exporter::PushMetricExporter;
use opentelemetry_sdk::metrics::{SdkMeterProvider, Temporality};
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tokio::runtime::Handle;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use super::settings::{Export, Protocol, Variable};

pub fn traces(export: &Export, resource: Resource) -> anyhow::Result<SdkTracerProvider> {
    let builder = opentelemetry_otlp::SpanExporter::builder();
    let exporter = match export.protocol {
        Protocol::Grpc => grpc(builder.with_tonic(), export)?.build(),
        Protocol::HttpProtobuf => http(builder.with_http(), export)?.build(),
    };
    Ok(SdkTracerProvider::builder()
        .with_batch_exporter(InRuntime::new(exporter?))
        .with_resource(resource)
        .build())
}

pub fn metrics(export: &Export, resource: Resource) -> anyhow::Result<SdkMeterProvider> {
    let builder = opentelemetry_otlp::MetricExporter::builder();
    let exporter = match export.protocol {
        Protocol::Grpc => grpc(builder.with_tonic(), export)?.build(),
        Protocol::HttpProtobuf => http(builder.with_http(), export)?.build(),
    };
    Ok(SdkMeterProvider::builder()
        .with_periodic_exporter(InRuntime::new(exporter?))
        .with_resource(resource)
        .build())
}

fn grpc<B: WithExportConfig + WithTonicConfig>(builder: B, export: &Export) -> anyhow::Result<B> {
    let builder = builder
        .with_protocol(opentelemetry_otlp::Protocol::Grpc)
        .with_endpoint(export.url.as_str())
        .with_timeout(export.timeout);
    if export.url.scheme() != "https" {
        return Ok(builder);
    }
    let mut tls = match &export.ca {
        Some(ca) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read_pem(ca)?)),
        None => ClientTlsConfig::new().with_native_roots(),
    };
    if let Some([certificate, key]) = identity(export)? {
        tls = tls.identity(Identity::from_pem(certificate, key));
    }
    Ok(builder.with_tls_config(tls))
}

fn http<B: WithExportConfig + WithHttpConfig>(builder: B, export: &Export) -> anyhow::Result<B> {
    let mut client = reqwest::Client::builder().timeout(export.timeout);
    if export.url.scheme() != "https" {
        // Otherwise the client needs system certificates, which a host may lack.
        client = client.tls_certs_only([]);
    } else {
        if let Some(ca) = &export.ca {
            let roots = reqwest::Certificate::from_pem_bundle(read_pem(ca)?.as_bytes());
            client = client.tls_certs_only(roots.with_context(|| ca.name.clone())?);
        }
        if let Some(parts) = identity(export)? {
            let identity = reqwest::Identity::from_pem(parts.join("\n").as_bytes());
            client = client.identity(identity.context("the client certificate or its key")?);
        }
    }
    Ok(builder
        .with_protocol(opentelemetry_otlp::Protocol::HttpBinary)
        .with_endpoint(export.url.as_str())
        .with_timeout(export.timeout)
        .with_http_client(client.build()?))
}

/// The client certificate and its key.
fn identity(export: &Export) -> anyhow::Result<Option<[String; 2]>> {
    match (&export.client_certificate, &export.client_key) {
        (Some(certificate), Some(key)) => Ok(Some([read_pem(certificate)?, read_pem(key)?])),
        (None, None) => Ok(None),
        (Some(alone), None) | (None, Some(alone)) => anyhow::bail!(
            "only {} is set: set both the client certificate and its key",
            alone.name
        ),
    }
}

fn read_pem(Variable { name, value }: &Variable) -> anyhow::Result<String> {
    let pem = std::fs::read_to_string(value)
        .with_context(|| format!("cannot read the file that {name} names"))?;
    anyhow::ensure!(pem.contains("-----BEGIN "), "{name} must name a PEM file");
    Ok(pem)
}

/// The SDK polls exporters on threads of its own, where the HTTP client would find no Tokio runtime and panic.
#[derive(Debug)]
struct InRuntime<E> {
    exporter: E,
    runtime: Handle,
}

impl<E> InRuntime<E> {
    fn new(exporter: E) -> Self {
        let runtime = Handle::current();
        InRuntime { exporter, runtime }
    }
}

async fn within<T>(runtime: &Handle, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        let _entered = runtime.enter();
        future.as_mut().poll(context)
    })
    .await
}

impl<E: SpanExporter> SpanExporter for InRuntime<E> {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        within(&self.runtime, self.exporter.export(batch)).await
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.exporter.force_flush()
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

impl<E: PushMetricExporter> PushMetricExporter for InRuntime<E> {
    async fn export(&self, metrics: &ResourceMetrics) -> OTelSdkResult {
        within(&self.runtime, self.exporter.export(metrics)).await
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.exporter.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn temporality(&self) -> Temporality {
        self.exporter.temporality()
    }
}
