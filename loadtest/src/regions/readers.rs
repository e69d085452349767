//! The latency of `agents list`, alone and beside watching clients and open consoles.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use muster_loadtest::scenario::Distribution;
use parking_lot::Mutex;
use prost::Message;
use proto::api as v1;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::api::{Api, open_rollouts};
use super::cluster::Cluster;
use crate::cli::regions::Options;

const LIST_AGENTS: &str = "AgentService/ListAgents";
const LIST_ROLLOUTS: &str = "RolloutService/ListRollouts";
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

// The console's polling, from console/src/api/query.ts.
const NORMAL: Duration = Duration::from_secs(5);
const SLOW: Duration = Duration::from_secs(30);
const RECONNECT: Duration = Duration::from_secs(2);
const IDLE_FACTOR: u32 = 20;
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// By method, and `agents list` for the measured calls.
pub type Latencies = BTreeMap<&'static str, Latency>;

/// Includes the calls that failed or timed out. A watch counts until its first message.
#[derive(Default, Serialize)]
pub struct Latency {
    calls: u64,
    errors: u64,
    last_error: Option<String>,
    p50_us: Option<u64>,
    p99_us: Option<u64>,
    #[serde(skip)]
    times_us: Distribution,
}

#[derive(Clone, Default)]
struct Tally(Arc<Mutex<Latencies>>);

/// One connection. Dropping it ends its calls.
struct Reader {
    api: Api,
    tally: Tally,
    start_after: Duration,
    tasks: JoinSet<()>,
}

pub async fn alone(cluster: &Cluster, options: &Options) -> anyhow::Result<Latencies> {
    let api = timeout(CALL_TIMEOUT, cluster.near_leader()).await??;
    Ok(probe(&api, &Tally::default(), options.duration).await)
}

pub async fn loaded(
    cluster: &Cluster,
    options: &Options,
    rollouts: &[String],
) -> anyhow::Result<Latencies> {
    let api = timeout(CALL_TIMEOUT, cluster.near_leader()).await??;
    let (tally, mut readers) = (Tally::default(), Vec::new());
    let reader = |index: u16, of: u16| {
        anyhow::Ok(Reader {
            api: Api::new(cluster.regions[usize::from(index) % cluster.regions.len()].api)?,
            tally: tally.clone(),
            start_after: SLOW * u32::from(index) / u32::from(of),
            tasks: JoinSet::new(),
        })
    };
    for (index, rollout) in (0..options.clients).zip(rollouts.iter().cycle()) {
        readers.push(reader(index, options.clients)?.client(index, rollout));
    }
    for index in 0..options.consoles {
        readers.push(reader(index, options.consoles)?.console());
    }
    sleep(SLOW).await;
    Ok(probe(&api, &tally, options.duration).await)
}

/// Calls on a fixed schedule, so that a stall counts for every call that it delays.
async fn probe(api: &Api, tally: &Tally, duration: Duration) -> Latencies {
    let offsets = (0_u32..).map(|index| PROBE_INTERVAL * index);
    let calls = offsets
        .take_while(|it| *it <= duration)
        .map(|offset| async move {
            sleep(offset).await;
            tally.call("agents list", api, LIST_AGENTS, ()).await;
        });
    join_all(calls).await;
    tally.finish()
}

impl Reader {
    fn client(mut self, index: u16, rollout: &str) -> Self {
        match index % 4 {
            0 => self.watch("AgentService/WatchFleet", ()),
            1 => self.watch("RolloutService/WatchRollouts", open_rollouts(20)),
            _ => self.watch(
                "RolloutService/WatchRollout",
                v1::WatchRolloutRequest {
                    id: rollout.to_owned(),
                },
            ),
        }
        self.poll(LIST_AGENTS, (), SLOW);
        self
    }

    /// The repeated calls of console/src/pages/overview.
    fn console(mut self) -> Self {
        self.poll("AgentService/GetFleetSummary", (), NORMAL);
        self.poll(LIST_ROLLOUTS, open_rollouts(20), NORMAL);
        self.poll("AdminService/GetCaller", (), SLOW);
        self.poll("ClusterService/GetCluster", (), SLOW);
        let unreviewed = v1::ListRolloutsRequest {
            unreviewed: true,
            page_size: 10,
            ..Default::default()
        };
        self.poll(LIST_ROLLOUTS, unreviewed, SLOW);
        let groups = v1::GroupAgentsRequest {
            by: "region".to_owned(),
            limit: 12,
            ..Default::default()
        };
        self.poll("AgentService/GroupAgents", groups, SLOW);
        let errors = v1::ListErrorsRequest {
            limit: 5,
            ..Default::default()
        };
        self.poll("AgentService/ListErrors", errors, SLOW);
        let outliers = v1::ListOutliersRequest {
            page_size: 1,
            ..Default::default()
        };
        self.poll("UsageService/ListOutliers", outliers, SLOW);
        let flows = v1::GetFlowsRequest {
            limit: 1,
            ..Default::default()
        };
        self.poll("UsageService/GetFlows", flows, SLOW);
        let coverage = v1::GetCoverageRequest {
            page_size: 1,
            ..Default::default()
        };
        self.poll("CoverageService/GetCoverage", coverage, SLOW);
        let compliance = v1::GetComplianceRequest {
            page_size: 1,
            ..Default::default()
        };
        self.poll("OverlayService/GetCompliance", compliance, SLOW);
        self
    }

    fn poll<Q: Message + Clone + 'static>(
        &mut self,
        method: &'static str,
        request: Q,
        interval: Duration,
    ) {
        let (api, tally, start_after) = (self.api.clone(), self.tally.clone(), self.start_after);
        self.tasks.spawn(async move {
            sleep(start_after).await;
            loop {
                let took = tally.call(method, &api, method, request.clone()).await;
                sleep((took * IDLE_FACTOR).clamp(interval, MAX_INTERVAL)).await;
            }
        });
    }

    fn watch<Q: Message + Clone + 'static>(&mut self, method: &'static str, request: Q) {
        let (api, tally, start_after) = (self.api.clone(), self.tally.clone(), self.start_after);
        self.tasks.spawn(async move {
            sleep(start_after).await;
            loop {
                if let Err(status) = tally.watch(&api, method, request.clone()).await {
                    tally.fail(method, status.to_string());
                }
                sleep(RECONNECT).await;
            }
        });
    }
}

impl Tally {
    async fn call<Q: Message + 'static>(
        &self,
        name: &'static str,
        api: &Api,
        method: &str,
        request: Q,
    ) -> Duration {
        let start = Instant::now();
        match timeout(CALL_TIMEOUT, api.call::<Q, ()>(method, request)).await {
            Ok(Ok(())) => {}
            Ok(Err(status)) => self.fail(name, status.to_string()),
            Err(_) => self.fail(name, format!("no response in {CALL_TIMEOUT:?}")),
        }
        self.record(name, start.elapsed());
        start.elapsed()
    }

    async fn watch<Q: Message + 'static>(
        &self,
        api: &Api,
        method: &'static str,
        request: Q,
    ) -> Result<(), Status> {
        let start = Instant::now();
        let mut stream = api.watch(method, request).await?;
        stream.message().await?;
        self.record(method, start.elapsed());
        while stream.message().await?.is_some() {}
        Ok(())
    }

    fn record(&self, name: &'static str, took: Duration) {
        let mut all = self.0.lock();
        all.entry(name)
            .or_default()
            .times_us
            .record(took.as_micros() as u64, 1);
    }

    fn fail(&self, name: &'static str, error: String) {
        let mut all = self.0.lock();
        let latency = all.entry(name).or_default();
        latency.errors += 1;
        latency.last_error = Some(error);
    }

    fn finish(&self) -> Latencies {
        let mut all = self.0.lock();
        for latency in all.values_mut() {
            latency.calls = latency.times_us.count();
            latency.p50_us = latency.times_us.quantile(0.5);
            latency.p99_us = latency.times_us.quantile(0.99);
        }
        std::mem::take(&mut *all)
    }
}
