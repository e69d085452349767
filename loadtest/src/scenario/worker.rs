//! Runs one process's part of a scenario: a fleet for each region.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{join_all, try_join_all};

use super::{Clock, Counts, Distribution, Plan, Region, Results, Scenario, Step};
use crate::churn::{self, Churn};
use crate::fleet::{self, Fleet, FleetConfig};

/// The resolution of recovery times and of the search for silent agents.
const SCAN_MS: u64 = 200;
/// The resolution of offer and convergence times.
const BUCKET_MS: u64 = 50;
/// A region that has not responded to any agent by then is misconfigured.
const FIRST_RESPONSE_MS: u64 = 15_000;
/// Churn stops this long before the end at most, so that the last pods can register.
const CHURN_REST_MS: u64 = 5_000;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Fleet(#[from] fleet::Error),
    #[error(
        "no agent got a response from {servers} ({} network errors, {} shed, {} rejected); check the URL, --token and --ca",
        counts.network_errors, counts.shed, counts.rejected
    )]
    NoResponse { servers: String, counts: Counts },
}

/// Follows `plan` to its end or until `interrupt`. The fleets are returned running, for the caller to stop.
///
/// # Errors
///
/// If a region's servers cannot be used.
pub async fn run(
    plan: &Plan,
    configs: BTreeMap<String, FleetConfig>,
    churn: &churn::Settings,
    interrupt: impl Future<Output = ()>,
) -> Result<(Results, Vec<Fleet>), Error> {
    let clock = plan.clock();
    let mut results = Results::new(plan.clone());
    tokio::pin!(interrupt);
    tokio::select! {
        () = clock.reach(0) => {}
        () = &mut interrupt => return Ok((Results { interrupted: true, ..results }, Vec::new())),
    }
    let fleets = configs.values().cloned().map(Fleet::start);
    let fleets = fleets.collect::<Result<Vec<_>, _>>()?;
    let parts = || configs.iter().zip(&fleets);
    let mut observers: Vec<Observer> = parts()
        .map(|((name, config), fleet)| Observer::new(plan, clock, name, config, fleet))
        .collect();
    let observing = try_join_all(observers.iter_mut().map(Observer::run));
    let acting = join_all(parts().map(|((name, _), fleet)| act(plan, clock, name, fleet, churn)));
    let running = async { tokio::try_join!(observing, async { Ok(acting.await) }) };
    let pods_ended = tokio::select! {
        ended = running => ended?.1,
        () = interrupt => {
            results.interrupted = true;
            vec![0; fleets.len()]
        }
    };
    for ((name, observer), pods_ended) in configs.keys().zip(observers).zip(pods_ended) {
        results.regions.insert(
            name.clone(),
            Region {
                pods_ended,
                ..observer.region
            },
        );
    }
    Ok((results, fleets))
}

/// Does to a region's agents what the scenario asks for. Returns the number of pods that ended.
async fn act(
    plan: &Plan,
    clock: Clock,
    region: &str,
    fleet: &Fleet,
    churn: &churn::Settings,
) -> u64 {
    clock.reach(plan.warm_up_ms()).await;
    match plan.scenario {
        Scenario::Churn => {
            let rest_ms = CHURN_REST_MS.min(plan.duration_ms / 2);
            let mut churn = Churn::new(fleet, churn.clone());
            churn.during(clock.reach(plan.total_ms() - rest_ms)).await;
            let pods = churn.totals();
            return (pods.replaced + pods.died + pods.drained + pods.scaled_down) as u64;
        }
        Scenario::ReconnectStorm { outage_ms, .. }
        | Scenario::RegionLoss {
            outage_ms: Some(outage_ms),
            by_command: false,
            ..
        } if plan.scenario.disrupts(region) => {
            fleet
                .disconnect(clock.at(plan.warm_up_ms() + outage_ms))
                .await;
        }
        _ => {}
    }
    0
}

/// What has already been counted for an agent.
#[derive(Clone, Copy, Default)]
struct Counted {
    silent: bool,
    offer: bool,
    outcome: bool,
}

struct Observer<'a> {
    plan: &'a Plan,
    clock: Clock,
    config: &'a FleetConfig,
    fleet: &'a Fleet,
    outage_end_ms: Option<u64>,
    /// For the initial agents; pods that churn adds are not followed one by one.
    counted: Vec<Counted>,
    totals: Counts,
    region: Region,
}

impl<'a> Observer<'a> {
    fn new(
        plan: &'a Plan,
        clock: Clock,
        name: &str,
        config: &'a FleetConfig,
        fleet: &'a Fleet,
    ) -> Self {
        let outage_ms = plan
            .scenario
            .outage_ms()
            .filter(|_| plan.scenario.disrupts(name));
        Observer {
            plan,
            clock,
            config,
            fleet,
            outage_end_ms: outage_ms.map(|outage_ms| plan.warm_up_ms() + outage_ms),
            counted: vec![Counted::default(); fleet.len()],
            totals: Counts::default(),
            region: Region {
                agents: fleet.len() as u64,
                ..Region::default()
            },
        }
    }

    async fn run(&mut self) -> Result<(), Error> {
        let give_up_ms = self
            .plan
            .warm_up_ms()
            .min(self.clock.now_ms() + FIRST_RESPONSE_MS);
        for end_ms in self.plan.step_ends_ms() {
            while self.clock.now_ms() < end_ms {
                self.clock
                    .reach(end_ms.min(self.clock.now_ms() + SCAN_MS))
                    .await;
                self.count_silent();
                self.count_recovered();
            }
            self.count_offers();
            self.end_step(end_ms);
            if end_ms == self.plan.warm_up_ms() {
                self.region.registered = self.fleet.record().answered_since(Duration::ZERO) as u64;
            }
            if end_ms >= give_up_ms && self.totals.check_ins == 0 && self.region.agents > 0 {
                return Err(Error::NoResponse {
                    servers: self.config.servers.join(", "),
                    counts: self.totals,
                });
            }
        }
        Ok(())
    }

    fn end_step(&mut self, end_ms: u64) {
        let stats = self.fleet.stats();
        let before = std::mem::replace(&mut self.totals, Counts::of(&stats));
        self.region.steps.push(Step {
            end_ms,
            late_ms: self.clock.now_ms().saturating_sub(end_ms),
            running: stats.started,
            connected: stats.connected,
            counts: self.totals.combine(before, u64::saturating_sub),
            latency_us: Distribution::of_latencies(&self.fleet.record().drain_latencies()),
        });
    }

    fn count_silent(&mut self) {
        let record = self.fleet.record();
        let since = record
            .now()
            .saturating_sub(Duration::from_millis(self.plan.lost_after_ms));
        for agent in record.silent_since(since) {
            if !std::mem::replace(&mut self.counted[agent].silent, true) {
                self.region.silent += u64::from(!self.fleet.agent(agent).has_ended());
            }
        }
    }

    fn count_recovered(&mut self) {
        let recovered = &mut self.region.recovered_ms;
        let Some(end_ms) = self
            .outage_end_ms
            .filter(|end_ms| self.clock.now_ms() > *end_ms)
        else {
            return;
        };
        let record = self.fleet.record();
        // The record has whole milliseconds, and a response can come within the first.
        let answered = record.answered_since(record.time_of(self.clock.at(end_ms - 1))) as u64;
        recovered.record(
            self.clock.now_ms() - end_ms,
            answered.saturating_sub(recovered.count()),
        );
    }

    fn count_offers(&mut self) {
        let (record, region) = (self.fleet.record(), &mut self.region);
        let start = record.time_of(self.clock.at(self.plan.warm_up_ms()));
        let bucket = |at: Duration| ((at - start).as_millis() as u64).next_multiple_of(BUCKET_MS);
        let (offers, outcomes) = record.drain_events();
        for offer in offers.iter().filter(|offer| offer.at >= start) {
            let counted = self.counted.get_mut(offer.agent);
            match counted.map(|counted| std::mem::replace(&mut counted.offer, true)) {
                Some(false) => region.offered_ms.record(bucket(offer.at), 1),
                Some(true) => region.further_offers += 1,
                None => {}
            }
        }
        for outcome in outcomes
            .iter()
            .filter(|outcome| outcome.offered_at >= start)
        {
            let counted = self.counted.get_mut(outcome.agent);
            if counted.is_none_or(|counted| std::mem::replace(&mut counted.outcome, true)) {
                continue;
            }
            match outcome.applied {
                true => region.converged_ms.record(bucket(outcome.at), 1),
                false => region.failed += 1,
            }
        }
    }
}
