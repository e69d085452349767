//! The two listeners of whoever serves agents and operators: `muster serve` and `muster gateway`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::middleware::from_fn_with_state;
use futures::FutureExt;
use gateway::api_metrics::ApiMetrics;
use gateway::{Access, Gateway, Link};
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::options::Edge;
use super::probes::Ready;
use crate::observe;

/// How often the health service looks.
const HEALTH: Duration = Duration::from_secs(1);

/// How often what is exported is read anew.
const GAUGES: Duration = Duration::from_secs(5);

/// What stands behind the listeners.
pub struct Behind<L, A> {
    /// Of this process in reports and logs.
    pub name: String,
    /// The way to the partition leaders.
    pub link: Arc<L>,
    /// Who may speak.
    pub access: A,
    /// The operators' services, without reflection and health.
    pub api: axum::Router,
    /// What is counted besides the edge.
    pub registry: Registry,
    /// The readiness of the OpAMP port.
    pub ready_for_agents: Ready,
    /// The readiness of the API and probe ports.
    pub ready: Ready,
}

/// Listens until told to stop, then drains. `told` is called once both addresses are taken.
pub async fn listen<L: Link, A: Access + Clone>(
    options: &Edge,
    behind: Behind<L, A>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let limits = options.limits()?;
    let access = options.sso.start(behind.access.clone(), stop.clone());
    let access = access.await?;
    let (pages, mut open_paths) = access.pages();
    open_paths.push(gateway::openapi::PATH.to_owned());
    let opamp = gateway::Config {
        name: behind.name,
        listener: gateway::Listener {
            client_ca: options.agent_client_ca.clone(),
            ..options.listener(options.opamp_listen)
        },
        path: options.opamp_path.clone(),
        limits: limits.clone(),
    };
    let bound = Gateway::bind(opamp, behind.link, behind.access)?;
    bound.report_readiness(behind.ready_for_agents);
    if let Some(backend) = options.forwarding.backend()? {
        let forwarding = super::forward::run(backend, bound.forwards(), bound.metrics().exports);
        let forwarding = supervise::task("forwarding", forwarding);
        tokio::spawn(stop.clone().run_until_cancelled_owned(forwarding));
    }
    let mut registry = behind.registry;
    gateway::certificate_metrics::register(&mut registry);
    bound.metrics().register(&mut registry);
    let registry = Arc::new(registry);
    options
        .probes
        .start(registry.clone(), behind.ready.clone(), stop.clone())?;
    let figures = observe::figures::Figures::new(registry.clone());
    let exporting = export(figures, stop.clone());
    let exporting = tokio::spawn(supervise::until("export", stop.clone(), exporting));
    let (reporter, health) = tonic_health::server::health_reporter();
    let reporting = report_health(reporter, behind.ready.clone(), stop.clone());
    let reporting = tokio::spawn(supervise::until("health", stop.clone(), reporting));
    let own = tonic::service::Routes::new(health)
        .add_service(reflection().build_v1().context("the API's descriptors")?)
        .add_service(
            reflection()
                .build_v1alpha()
                .context("the API's descriptors")?,
        );
    let measure = from_fn_with_state(bound.metrics().api, ApiMetrics::measure);
    let services = gateway::api::Services {
        router: own
            .prepare()
            .into_axum_router()
            .merge(pages.merge(gateway::openapi::router()))
            .merge(opamp_endpoint(options, bound.address()))
            .fallback_service(behind.api.layer(measure)),
        open_paths,
        registry,
        ready: behind.ready,
    };
    let listener = options.listener(options.api_listen);
    let api = gateway::api::bind(&listener, limits, Arc::new(access), services)?;
    tracing::info!(opamp = %bound.address(), api = %api.address(), "muster is ready");
    let scheme = options.tls_cert.as_ref().map_or("http", |_| "https");
    tracing::info!("the console is at {scheme}://{}/", api.address());
    let is_public = |address: SocketAddr| !address.ip().is_loopback();
    if !options.require_tokens && (is_public(bound.address()) || is_public(api.address())) {
        tracing::warn!(
            "no tokens are required by this process: unless a cluster node requires them, anyone who can connect has full access; use --require-tokens to enable authentication"
        );
    }
    // On the main thread, each accepted connection would cost two wake-ups between it and the workers.
    let agents = AbortOnDropHandle::new(tokio::spawn(bound.run(stop.clone())));
    let operators = api.run(stop.clone()).map(Ok);
    let served = tokio::try_join!(agents, operators);
    stop.cancel();
    served.context("the OpAMP listener failed")?;
    let (_ended, _too) = tokio::join!(exporting, reporting);
    Ok(())
}

/// Tells the console how agents reach this process. Like the API, it needs an operator's token.
fn opamp_endpoint(options: &Edge, address: SocketAddr) -> axum::Router {
    let endpoint = serde_json::json!({
        "port": address.port(),
        "path": options.opamp_path,
        "tls": options.tls_cert.is_some(),
    });
    let respond = move || std::future::ready(axum::Json(endpoint.clone()));
    axum::Router::new().route("/console/opamp", axum::routing::get(respond))
}

/// Lists only what this listener serves; the descriptors also have the services between processes.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    let builder = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET);
    let standard = [
        "grpc.health.v1.Health",
        "grpc.reflection.v1.ServerReflection",
    ];
    api::SERVICES
        .into_iter()
        .chain(standard)
        .fold(builder, |builder, name| builder.with_service_name(name))
}

/// Keeps what gRPC's health service says true: serving while this is ready, and no more once it drains.
async fn report_health(
    reporter: tonic_health::server::HealthReporter,
    ready: Ready,
    stop: CancellationToken,
) {
    use tonic_health::ServingStatus::{NotServing, Serving};
    let mut ticks = tokio::time::interval(HEALTH);
    loop {
        let draining = stop.run_until_cancelled(ticks.tick()).await.is_none();
        let serving = !draining && ready().is_ok();
        let status = if serving { Serving } else { NotServing };
        for service in [""].into_iter().chain(api::SERVICES) {
            reporter.set_service_status(service, status).await;
        }
        if draining {
            return;
        }
    }
}

/// Sends what is measured to the OTLP endpoint, if there is one.
pub(super) async fn export(mut figures: observe::figures::Figures, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(GAUGES);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        figures.refresh();
    }
}
