//! Forwards the collectors' own metrics to another OTLP/HTTP backend.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;
use control::external_checks::{Credentials, HeadersFile};
use gateway::Forward;
use gateway::metrics::Exports;
use node::usage::Backend;
use tokio::sync::mpsc;

/// A batch ends with the request that takes it past this size, before compression.
const BATCH_BYTES: usize = 1 << 20;
/// The pause after a batch that was not full.
const LINGER: Duration = Duration::from_millis(500);

#[derive(clap::Args, Clone, Debug)]
pub struct Forwarding {
    /// Forward collectors' own metrics to this OTLP/HTTP URL, e.g. http://otel:4318/v1/metrics
    #[arg(
        long,
        env = "MUSTER_FORWARD_METRICS",
        hide_env_values = true,
        value_name = "URL"
    )]
    forward_metrics: Option<String>,

    /// File of `Name: value` lines to send with forwarded metrics, such as Authorization
    #[arg(long, requires = "forward_metrics", value_name = "FILE")]
    forward_metrics_headers_file: Option<PathBuf>,

    /// CA certificates (PEM) that verify the backend of --forward-metrics, instead of the system's
    #[arg(long, requires = "forward_metrics", value_name = "FILE")]
    forward_metrics_ca_file: Option<PathBuf>,
}

impl Forwarding {
    /// None if forwarding is off. Fails if the URL or a file cannot be used.
    pub fn backend(&self) -> anyhow::Result<Option<Backend>> {
        let headers = self.forward_metrics_headers_file.iter().cloned();
        let credentials = Credentials {
            headers: headers
                .map(|path| HeadersFile { host: None, path })
                .collect(),
            ca: self.forward_metrics_ca_file.clone(),
            ..Credentials::default()
        };
        let url = self.forward_metrics.as_deref();
        let backend = url.map(|url| Backend::new(url, credentials)).transpose();
        backend.map_err(|why| anyhow!("--forward-metrics: {why}"))
    }
}

/// Sends batches until the gateway ends. A batch that fails is dropped: cumulative counters make up for it.
pub async fn run(backend: Backend, mut requests: mpsc::Receiver<Forward>, counts: Exports) {
    let mut failing = false;
    while let Some(first) = requests.recv().await {
        let mut bytes = first.bytes();
        let mut batch = vec![first];
        while bytes < BATCH_BYTES
            && let Ok(next) = requests.try_recv()
        {
            bytes += next.bytes();
            batch.push(next);
        }
        let count = batch.len() as u64;
        let sent = match tokio::task::spawn_blocking(move || Forward::gzip(&batch)).await {
            Ok(Some(body)) => backend.send(body).await,
            _ => Err("cannot compress the request".to_owned()),
        };
        match &sent {
            Ok(()) => counts.forwarded.inc_by(count),
            Err(_) => counts.unforwarded.inc_by(count),
        };
        match (std::mem::replace(&mut failing, sent.is_err()), sent) {
            (false, Err(why)) => tracing::warn!(
                why,
                "cannot forward metrics; they are dropped until the backend recovers"
            ),
            (true, Ok(())) => tracing::info!("metrics are being forwarded again"),
            _ => {}
        }
        if bytes < BATCH_BYTES {
            tokio::time::sleep(LINGER).await;
        }
    }
}
