//! Exports of own metrics at a fixed interval.
//!
//! As with real collectors, each export is gzipped and chunked, and each agent uses a connection of its own.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::idle::registered;
use super::{Error, Outcome, Plan, Tally, measure};
use crate::fleet::bearer;
use crate::identity::Identity;
use crate::telemetry::{Client, Condition, Meter, PATH, Pipelines, logs, unix_time};
use crate::transport::{self, Endpoint};

/// An agent, and the offset of its exports in the interval.
struct Exporting {
    offset: Duration,
    content: Content,
    client: Client,
}

enum Content {
    Metrics(Box<Meter>),
    /// Compressed before the measurement, because that takes as much CPU as the server needs for the export.
    Log(Bytes),
}

/// Has every agent export once per `interval`, evenly spread, with [`Plan::connections`] exports in flight at most. If
/// the server is slower than that, exports follow each other without a pause. With [`Plan::plain`] the agents are not
/// registered first. With `errors` they export the log of a failing exporter instead of metrics.
///
/// # Errors
///
/// See [`Error`]; a broken connection ends the bench.
pub async fn metrics(
    plan: Plan,
    interval: Duration,
    pipelines: Pipelines,
    errors: bool,
) -> Result<Outcome, Error> {
    if plan.endpoint.tls {
        return Err(Error::Tls);
    }
    let plan = Arc::new(plan);
    if !plan.plain {
        registered(&plan).await?;
    }
    let tls = transport::tls(None).map_err(std::io::Error::other)?;
    let endpoint = Endpoint {
        path: if errors { logs::PATH } else { PATH }.to_owned(),
        ..plan.endpoint.clone()
    };
    let headers = Vec::from_iter(plan.token.as_deref().map(bearer));
    let pipelines = Arc::new(pipelines);
    let started = unix_time().saturating_sub(Duration::from_secs(60));
    let agent = |index: usize| {
        let identity = Identity::in_pod(plan.seed, index as u64, "agent", plan.pods);
        let meter = Meter::new(&identity, identity.uid, pipelines.clone(), started);
        let client = Client::new(endpoint.clone(), headers.clone(), true, tls.clone());
        let content = match errors {
            true => Content::Log(client.body(logs::unauthorised(meter.resource(), unix_time()))?),
            false => Content::Metrics(Box::new(meter)),
        };
        Ok(Exporting {
            offset: interval.mul_f64(index as f64 / plan.agents as f64),
            content,
            client,
        })
    };
    let lane = |lane| {
        (lane..plan.agents)
            .step_by(plan.connections)
            .map(agent)
            .collect()
    };
    let lanes = (0..plan.connections.min(plan.agents)).map(lane);
    let lanes: Vec<Vec<Exporting>> = lanes.collect::<std::io::Result<_>>()?;
    measure(&plan, lanes, |agents, end| {
        export(agents, interval, end - plan.duration, end)
    })
    .await
}

async fn export(
    mut agents: Vec<Exporting>,
    interval: Duration,
    mut round: Instant,
    end: Instant,
) -> Result<Tally, Error> {
    let mut tally = Tally::new();
    loop {
        for agent in &mut agents {
            tokio::time::sleep_until((round + agent.offset).min(end).into()).await;
            let sent = Instant::now();
            if sent >= end {
                return Ok(tally);
            }
            let status = match &mut agent.content {
                Content::Metrics(meter) => {
                    let request = meter.export(unix_time(), Condition::default());
                    agent.client.export(request).await
                }
                Content::Log(body) => agent.client.send(body.clone()).await,
            };
            match status? {
                200 => (tally.latency).saturating_record(sent.elapsed().as_micros() as u64),
                _ => tally.non_200 += 1,
            }
        }
        round += interval;
    }
}
