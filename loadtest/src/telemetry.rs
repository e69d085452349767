//! A simulated collector's own metrics: where its config sends them, and the task that does so.

mod client;
mod counters;
mod encode;
pub mod logs;
mod meter;
mod pipelines;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior};

pub(crate) use client::{Client, GZIP_WINDOW_BITS};
pub use counters::Data;
pub use meter::{Condition, Meter};
pub use pipelines::Pipelines;

use crate::agent::SimAgent;
use crate::transport::{Endpoint, Route};

/// The path of OTLP/HTTP.
pub const PATH: &str = "/v1/metrics";

const DEFAULT_INTERVAL_MS: u64 = 60_000;
const INTERVAL_MIN_MS: u64 = 100;

/// Marks a value that the host supplies. A simulated host supplies its agent's server and token.
const FROM_HOST: &str = "${env:";

/// The periodic OTLP reader of a config. Of several, the last is simulated.
#[derive(Debug)]
pub(crate) struct Reader {
    endpoint: String,
    headers: Vec<(String, String)>,
    interval: Duration,
    gzip: bool,
    delta: bool,
    pipelines: Arc<Pipelines>,
}

impl Reader {
    pub fn of(config: &Value) -> Option<Reader> {
        let metrics = &config["service"]["telemetry"]["metrics"];
        if (metrics["level"].as_str()).is_some_and(|level| level.eq_ignore_ascii_case("none")) {
            return None;
        }
        let mut readers = metrics["readers"]
            .as_array()?
            .iter()
            .map(|r| &r["periodic"]);
        let periodic = readers.rfind(|periodic| periodic["exporter"]["otlp"].is_object())?;
        let otlp = &periodic["exporter"]["otlp"];
        let header = |name: Option<&str>, value: &Value| {
            Some((name?.to_owned(), value.as_str()?.to_owned()))
        };
        let as_list = otlp["headers"].as_array().into_iter().flatten();
        let as_list = as_list.filter_map(|pair| header(pair["name"].as_str(), &pair["value"]));
        let as_map = otlp["headers"].as_object().into_iter().flatten();
        let as_map = as_map.filter_map(|(name, value)| header(Some(name), value));
        let interval_ms = periodic["interval"].as_u64().unwrap_or(DEFAULT_INTERVAL_MS);
        Some(Reader {
            endpoint: otlp["endpoint"].as_str()?.to_owned(),
            headers: as_list.chain(as_map).collect(),
            interval: Duration::from_millis(interval_ms.max(INTERVAL_MIN_MS)),
            gzip: otlp["compression"] == "gzip",
            delta: otlp["temporality_preference"] == "delta",
            pipelines: Arc::new(Pipelines::of(config)),
        })
    }

    fn client(&self, route: &Route) -> Result<Client, crate::transport::Error> {
        let endpoint = match self.endpoint.contains(FROM_HOST) {
            true => Endpoint {
                path: PATH.to_owned(),
                ..route.endpoint().clone()
            },
            false => Endpoint::parse_with_path(&self.endpoint, route.allow_remote, PATH)?,
        };
        let resolve = |header: &(String, String)| match header.1.contains(FROM_HOST) {
            true => (route.headers.iter())
                .find(|(name, _)| name.eq_ignore_ascii_case(&header.0))
                .cloned(),
            false => Some(header.clone()),
        };
        let headers = self.headers.iter().filter_map(resolve).collect();
        Ok(Client::new(endpoint, headers, self.gzip, route.tls.clone()))
    }
}

/// The exports of one collector process. Dropping it ends them.
pub(crate) struct Exporter {
    /// When the process started, on the agent's clock.
    started: Duration,
    /// None while the machine is suspended.
    condition: watch::Sender<Option<Condition>>,
    /// `None` once the task ends by itself.
    task: Option<AbortHandle>,
}

impl Exporter {
    /// Lets the process export once more, as a collector does when it stops.
    fn stop(exporter: &mut Option<Exporter>) {
        if let Some(mut exporter) = exporter.take() {
            exporter.task = None;
        }
    }

    /// Starts, updates or ends an agent's exports to match its collector.
    pub fn follow(exporter: &mut Option<Exporter>, agent: &SimAgent, route: &Route, awake: bool) {
        let (Some(reader), Some(started)) = (agent.config().reader(), agent.running_since()) else {
            return Exporter::stop(exporter);
        };
        let condition = awake.then(|| agent.condition());
        match exporter {
            Some(exporter) if exporter.started == started => {
                exporter.condition.send_replace(condition);
            }
            _ => {
                Exporter::stop(exporter);
                let meter = Meter::new(
                    agent.identity(),
                    agent.uid(),
                    reader.pipelines.clone(),
                    unix_time(),
                );
                let meter = meter.with_delta(reader.delta);
                let (sender, condition) = watch::channel(condition);
                let task = export_every(reader.interval, meter, reader.client(route), condition);
                *exporter = Some(Exporter {
                    started,
                    condition: sender,
                    task: Some(tokio::spawn(task).abort_handle()),
                });
            }
        }
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

async fn export_every(
    interval: Duration,
    mut meter: Meter,
    client: Result<Client, crate::transport::Error>,
    mut condition: watch::Receiver<Option<Condition>>,
) {
    let mut client = match client {
        Ok(client) => client,
        Err(error) => return tracing::warn!(%error, "own metrics are not sent"),
    };
    let mut ticks = tokio::time::interval_at(Instant::now() + interval, interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !meter.has_stopped {
        let stopped = async { while condition.changed().await.is_ok() {} };
        meter.has_stopped = tokio::select! { _ = ticks.tick() => false, () = stopped => true };
        let Some(condition) = *condition.borrow() else {
            continue;
        };
        match client.export(meter.export(unix_time(), condition)).await {
            Ok(200) => {}
            Ok(status) => tracing::debug!(status, "own metrics were refused"),
            Err(error) => tracing::debug!(%error, "own metrics were not sent"),
        }
    }
}

/// The time since 1970.
pub fn unix_time() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}
