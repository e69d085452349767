//! Divides the limits on updating agents among the partitions: collects their counts and sends them their quotas.
//! [`state::partition::allocation`] calculates the division.
//!
//! Partitions make offers independently, so the controller divides budgets and `maxInFlight` among them. A quota key is
//! a rollout, a role and a failure domain. Agents joining the stable revision have keys too.
//!
//! Twice a second the controller counts each partition, subtracts updating and unhealthy agents from the limits, and
//! splits the rest among partitions with waiting agents. It withdraws old quotas before granting new ones.
//!
//! - A partition tracks an upper bound of its use. An offer stored during a count, or with an unknown outcome, may be
//!   overcounted until the next count.
//! - Counts are numbered by controller term and round. A partition refuses older counts and their quotas, which fences
//!   a deposed controller. Unnumbered counts from old builds are accepted until the first numbered one.
//! - Quotas last 10 s and do not carry over to the next wave. With no quota, no limited offer is made.
//! - A partition whose leader is unreachable is charged the greater of its last quota and its use, as any replica has
//!   it or else as it was last counted. If it cannot be read either, that lasts 10 s plus four offer timeouts (730 s by
//!   default).
//! - A new controller does not know earlier grants. If a partition is unreachable then, all limited offers wait that
//!   long, unless its whole region is down and there are others.
//! - Rollbacks do not wait for the budget, which the bad change may have exhausted. `rollout back` still obeys its own
//!   `maxInFlight` and is served first.

use std::collections::BTreeMap;

use proto::store;
use state::partition::allocation::{Allocations, Rules, loads, quotas};
use state::partition::millis;
use state::partition::occupancy::Occupancy;
use state::partition::quota::QuotaKey;

use crate::context::Context;
use crate::context::status::QuotaStatus;
use partition::client::{Info, Query, Uncounted};
use partition::runtime::Instant;
use partition::{Counted, Partition};

/// The quotas that this controller has granted. Times are relative to `began`.
pub struct Divider {
    began: Instant,
    granted: Allocations,
    /// By partition, what its leader counted last. It stands in for a partition of which no replica responds.
    last: BTreeMap<usize, LastCount>,
}

#[derive(Clone, Default)]
struct LastCount {
    domains: BTreeMap<String, fleet::budget::Domain>,
    bounds: BTreeMap<QuotaKey, u64>,
}

impl Divider {
    pub fn new() -> Self {
        Divider {
            began: Instant::now(),
            granted: Allocations::new(0),
            last: BTreeMap::new(),
        }
    }

    /// Records that this node leads the control group in `term`.
    pub fn set_term(&mut self, term: u64) {
        let now_ms = self.ms(Instant::now());
        self.granted.leads_in(term, now_ms);
    }

    fn ms(&self, at: Instant) -> u64 {
        millis(at.duration_since(self.began))
    }
}

/// Suspends the partitions' quotas, counts, and grants new ones. `unread` names the partitions that could not be synced
/// in the pass that began at `read`.
pub async fn divide(cx: &Context, divider: &mut Divider, unread: &[String], read: Instant) {
    if partition::quota::Limits::of(&cx.control.read()).is_empty() {
        *cx.waiting.quotas() = QuotaStatus::default();
        return;
    }
    let infos: Vec<_> = cx.gather(&Info).collect();
    let limited = infos.iter().any(|info| info.has_quotas);
    if !limited {
        *cx.waiting.quotas() = QuotaStatus::default();
        return;
    }
    let rules = rules(cx);
    // No limited offer is made from here until the new quotas arrive.
    let count = divider.granted.count();
    let counting = (0..cx.clients().len()).map(|at| cx.suspend_quotas(at, count));
    let counted = futures::future::join_all(counting).await;
    // A newer controller has counted every partition, or is about to.
    if counted.iter().any(|c| matches!(c, Err(Uncounted::Older))) {
        let term = divider.granted.term();
        tracing::info!(term, "a newer controller has taken over the quotas");
        return;
    }
    let offer_open_ms = infos.iter().map(|it| it.offer_open_ms).max().unwrap_or(0);
    let Some(unreachable) = record_counts(cx, divider, &counted, (unread, read), offer_open_ms)
    else {
        *cx.waiting.quotas() = QuotaStatus::default();
        return;
    };
    let Some(unanswered) = estimate(cx, divider, unreachable).await else {
        return;
    };
    let mut unanswered = unanswered.into_iter();
    let seen = counted.into_iter().map(|counted| {
        counted
            .ok()
            .or_else(|| unanswered.next())
            .unwrap_or_default()
    });
    let seen: Vec<Counted> = seen.collect();
    let answered: Vec<Option<u64>> = seen.iter().map(|counted| counted.number).collect();
    let (occupied, bounds): (Vec<_>, Vec<_>) =
        seen.into_iter().map(|c| (c.occupancy, c.bounds)).unzip();
    let quotas = quotas(&rules, &occupied, &bounds);
    *cx.waiting.quotas() = QuotaStatus {
        blocked: blocked(&occupied, &bounds, &quotas),
        loads: Some(loads(&occupied, &bounds)),
    };
    let now_ms = divider.ms(Instant::now());
    divider.granted.renew(&answered, &bounds, &quotas, now_ms);
    let grants = answered.iter().enumerate().zip(&quotas);
    let grants = grants.filter_map(|((at, answered), quotas)| {
        let count = (*answered)?;
        Some(cx.grant_quotas(at, count, quotas))
    });
    futures::future::join_all(grants).await;
}

/// Remembers the counts that arrived, and returns the other partitions with the quotas that they may still be using.
/// `None` if those are unknown, in which case no limited offer may be made.
fn record_counts(
    cx: &Context,
    divider: &mut Divider,
    counted: &[Result<Counted, Uncounted>],
    (unread, read): (&[String], Instant),
    offer_open_ms: u64,
) -> Option<Vec<(usize, StoredOffers)>> {
    let mut unreachable = Vec::new();
    for (at, counted) in counted.iter().enumerate() {
        if let Ok(counted) = counted {
            let (domains, bounds) = (counted.occupancy.domains.clone(), counted.bounds.clone());
            divider.last.insert(at, LastCount { domains, bounds });
            continue;
        }
        // A partition that was just synced is busy rather than cut off, and its offers are visible. Otherwise another
        // node may have taken it over, which restarts the timeout of its open offers.
        let offers_live_ms = if unread.contains(&cx.client(at).name()) {
            2 * offer_open_ms
        } else {
            0
        };
        let granted = divider
            .granted
            .outstanding(at, offers_live_ms, divider.ms(read));
        let quotas = granted.or_else(|| is_region_down(cx, at, unread).then(BTreeMap::new))?;
        unreachable.push((at, StoredOffers(quotas)));
    }
    Some(unreachable)
}

/// Whether this partition's whole region is unavailable. What it may have in flight must not hold up the other regions.
fn is_region_down(cx: &Context, partition: usize, unread: &[String]) -> bool {
    let regions = crate::regions::of_partitions(cx, unread);
    let mut own = regions
        .iter()
        .filter(|it| it.partitions.contains(&partition));
    own.any(|it| {
        it.partitions
            .clone()
            .all(|at| unread.contains(&cx.client(at).name()))
    })
}

/// Estimates what partitions with an unresponsive leader have in flight, from any replica or else from their last count.
/// The estimates have no waiting agents. `None` if the node is stopping.
async fn estimate(
    cx: &Context,
    divider: &Divider,
    unreachable: Vec<(usize, StoredOffers)>,
) -> Option<Vec<Counted>> {
    if unreachable.is_empty() {
        return Some(vec![]);
    }
    let cx = cx.clone();
    let (stored, unreachable) =
        super::run_blocking(move || (cx.scatter(&unreachable), unreachable)).await?;
    let estimate = |(stored, (at, quotas)): (Option<Counted>, (usize, StoredOffers))| {
        stored.unwrap_or_else(|| {
            let LastCount { domains, bounds } = divider.last.get(&at).cloned().unwrap_or_default();
            let occupancy = Occupancy {
                domains,
                ..Occupancy::default()
            };
            Counted::unanswered(occupancy, bounds, &quotas.0)
        })
    };
    Some(stored.into_iter().zip(unreachable).map(estimate).collect())
}

/// The offers that are stored for a partition whose leader does not respond, bounded by the quotas it was given.
#[derive(serde::Serialize, serde::Deserialize)]
struct StoredOffers(BTreeMap<QuotaKey, u64>);

partition::client::register!(StoredOffers, "stored_offers");

impl Query for StoredOffers {
    type Reply = Counted;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.count_on_replica(&self.0)
    }
}

/// The number of waiting members that the new quotas do not cover, by rollout and role.
fn blocked(
    occupied: &[Occupancy],
    bounds: &[BTreeMap<QuotaKey, u64>],
    quotas: &[BTreeMap<QuotaKey, u64>],
) -> BTreeMap<(String, String), u64> {
    let mut blocked = BTreeMap::new();
    for ((occupied, bounds), quotas) in occupied.iter().zip(bounds).zip(quotas) {
        for (key, (due, _)) in &occupied.waiting {
            let of = |by_key: &BTreeMap<QuotaKey, u64>| by_key.get(key).copied().unwrap_or(0);
            let missing = due.saturating_sub(of(quotas).saturating_sub(of(bounds)));
            if missing > 0 && !key.rollout.is_empty() {
                let role = (key.rollout.clone(), key.role.clone());
                *blocked.entry(role).or_default() += missing;
            }
        }
    }
    blocked
}

fn rules(cx: &Context) -> Rules {
    let documents = cx.control.read();
    let open = || documents.rollouts.open().map(|r| &*r.value);
    let limit = |stored: &store::Rollout| {
        let rollout = documents.domain(stored);
        let of_role = |role: &fleet::rollout::Role| {
            let newest = role.open_waves.checked_sub(1)?;
            let max = rollout.wave(role, newest).max_in_flight;
            (max > 0).then(|| ((stored.id.clone(), role.name.clone()), u64::from(max)))
        };
        rollout.roles.iter().filter_map(of_role).collect::<Vec<_>>()
    };
    let is_urgent = |r: &&store::Rollout| r.plan.as_ref().is_some_and(|plan| plan.urgent);
    Rules {
        budget: documents.budget(),
        waves: open().flat_map(limit).collect(),
        urgent: open().filter(is_urgent).map(|r| r.id.clone()).collect(),
        back: open().filter(|r| r.back).map(|r| r.id.clone()).collect(),
    }
}
