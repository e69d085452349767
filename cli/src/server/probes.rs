//! A plain-HTTP listener for `/healthz`, `/readyz` and `/metrics`, for clients that have no certificate or token.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context;
use gateway::api::Services;
use gateway::{Access, Denied, Limits, Listener, Operator};
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;

/// The readiness check. Its error says why the process is not ready.
pub type Ready = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// Keeps this port from using up the file descriptors that agents and the store need.
const CONNECTIONS: usize = 1024;

#[derive(clap::Args, Clone, Debug)]
pub struct Probes {
    /// Also serve /healthz, /readyz and /metrics on this address, over plain HTTP and without a token
    #[arg(long, value_name = "ADDRESS")]
    probe_listen: Option<SocketAddr>,
}

impl Probes {
    /// Serves in the background until `stop` is cancelled. Does nothing without `--probe-listen`.
    pub fn start(
        &self,
        registry: Arc<Registry>,
        ready: Ready,
        stop: CancellationToken,
    ) -> anyhow::Result<()> {
        let Some(address) = self.probe_listen else {
            return Ok(());
        };
        let listener = Listener {
            address,
            insecure_public: true,
            ..Listener::loopback(0)
        };
        let limits = Limits {
            connections: CONNECTIONS,
            ..Limits::default()
        };
        let services = Services {
            router: axum::Router::new(),
            open_paths: vec!["/metrics".to_owned()],
            registry,
            ready,
        };
        let bound = gateway::api::bind(&listener, limits, Arc::new(DenyAll), services)
            .context("--probe-listen")?;
        tracing::info!(probes = %bound.address(), "serving probes and metrics");
        tokio::spawn(supervise::until("probes", stop.clone(), bound.run(stop)));
        Ok(())
    }
}

/// Refuses every request outside the open paths before its body is read.
struct DenyAll;

impl Access for DenyAll {
    fn agent(&self, _: Option<&str>) -> Result<String, Denied> {
        Err(Denied)
    }

    fn operator(&self, _: Option<&str>) -> Result<Operator, Denied> {
        Err(Denied)
    }

    fn tokens_required(&self) -> bool {
        true
    }
}
