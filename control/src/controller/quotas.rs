//! Divides what may be in work at once among partitions, twice a second: asks them, and tells them what they get. What
//! that is, [`state::partition::quotas`] says.

use std::collections::BTreeMap;

use proto::store;
use state::partition::millis;
use state::partition::occupancy::Occupancy;
use state::partition::quotas::{Given, Rules, loads, quotas};
use state::partition::room::Lane;

use super::board::Rooms;
use crate::Context;
use partition::client::{Info, Query, Uncounted};
use partition::control::rollout_state;
use partition::runtime::Instant;
use partition::{Counted, Partition};

/// What this controller has given, by a clock that begins with it.
pub struct Divider {
    began: Instant,
    given: Given,
    /// By partition, what its leader counted last. It stands in for a partition of which no replica responds.
    last: BTreeMap<usize, LastCount>,
}

#[derive(Clone, Default)]
struct LastCount {
    domains: BTreeMap<String, fleet::budget::Domain>,
    bounds: BTreeMap<Lane, u64>,
}

impl Divider {
    /// It has given nothing yet.
    pub fn new() -> Self {
        Divider {
            began: Instant::now(),
            given: Given::nothing(0),
            last: BTreeMap::new(),
        }
    }

    /// This node leads the control group in this term.
    pub fn leads_in(&mut self, term: u64) {
        let now_ms = self.ms(Instant::now());
        self.given.leads_in(term, now_ms);
    }

    fn ms(&self, at: Instant) -> u64 {
        millis(at.duration_since(self.began))
    }
}

/// Counts, divides, and lets go. `unread`: partitions, by name, whose stored offers are not known here up to `read`.
pub async fn divide(cx: &Context, divider: &mut Divider, unread: &[String], read: Instant) {
    let infos: Vec<_> = cx.gather(&Info).collect();
    let limited = infos.iter().any(|info| info.has_quotas);
    if !limited {
        *cx.waiting.rooms() = Rooms::default();
        return;
    }
    let rules = rules(cx);
    // From here to the new quotas nothing is granted.
    let count = divider.given.count();
    let counting = (0..cx.clients().len()).map(|at| cx.hold_rooms(at, count));
    let counted = futures::future::join_all(counting).await;
    // Somebody else divides by now, and has counted all of them or will.
    if counted.iter().any(|c| matches!(c, Err(Uncounted::Older))) {
        let term = divider.given.term();
        tracing::info!(term, "a newer controller has taken over the quotas");
        return;
    }
    let offer_open_ms = infos
        .iter()
        .map(|info| info.offer_open_ms)
        .max()
        .unwrap_or(0);
    let mut silent = Vec::new();
    for (at, counted) in counted.iter().enumerate() {
        if let Ok(counted) = counted {
            let (domains, bounds) = (counted.occupancy.domains.clone(), counted.bounds.clone());
            divider.last.insert(at, LastCount { domains, bounds });
            continue;
        }
        // If it could be read a moment ago, it is busy and not cut off, and what it has offered is stored. Otherwise
        // another node may have begun to lead it, and open offers had their time again.
        let offers_live_ms = if unread.contains(&cx.client(at).name()) {
            2 * offer_open_ms
        } else {
            0
        };
        let given = divider.given.to(at, offers_live_ms, divider.ms(read));
        let Some(quotas) = given.or_else(|| is_region_down(cx, at, unread).then(BTreeMap::new))
        else {
            // Nothing that is limited is offered until that is known.
            *cx.waiting.rooms() = Rooms::default();
            return;
        };
        silent.push((at, StoredOffers(quotas)));
    }
    let Some(unanswered) = estimate(cx, divider, silent).await else {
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
    *cx.waiting.rooms() = Rooms {
        crowded: crowded(&occupied, &bounds, &quotas),
        loads: Some(loads(&occupied, &bounds)),
    };
    let now_ms = divider.ms(Instant::now());
    divider.given.renew(&answered, &bounds, &quotas, now_ms);
    let opening = answered.iter().enumerate().zip(&quotas);
    let opening = opening.filter_map(|((at, answered), quotas)| {
        let count = (*answered)?;
        Some(cx.open_rooms(at, count, quotas))
    });
    futures::future::join_all(opening).await;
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

/// What partitions whose leaders do not answer may have in flight, by any replica or else by their last count. They ask
/// for nothing. None: the node stops.
async fn estimate(
    cx: &Context,
    divider: &Divider,
    silent: Vec<(usize, StoredOffers)>,
) -> Option<Vec<Counted>> {
    if silent.is_empty() {
        return Some(vec![]);
    }
    let cx = cx.clone();
    let (stored, silent) = super::aside(move || (cx.scatter(&silent), silent)).await?;
    let estimate = |(stored, (at, quotas)): (Option<Counted>, (usize, StoredOffers))| {
        stored.unwrap_or_else(|| {
            let LastCount { domains, bounds } = divider.last.get(&at).cloned().unwrap_or_default();
            Counted::unanswered(
                Occupancy {
                    domains,
                    ..Occupancy::default()
                },
                bounds,
                &quotas.0,
            )
        })
    };
    Some(stored.into_iter().zip(silent).map(estimate).collect())
}

/// The offers that are stored for a partition whose leader does not answer, bounded by the quotas it was given.
#[derive(serde::Serialize, serde::Deserialize)]
struct StoredOffers(BTreeMap<Lane, u64>);

partition::client::register!(StoredOffers, "stored_offers");

impl Query for StoredOffers {
    type Reply = Counted;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.seen_here(&self.0)
    }
}

/// By rollout and role, for how many members there was no room.
fn crowded(
    occupied: &[Occupancy],
    bounds: &[BTreeMap<Lane, u64>],
    quotas: &[BTreeMap<Lane, u64>],
) -> BTreeMap<(String, String), u64> {
    let mut crowded = BTreeMap::new();
    for ((occupied, bounds), quotas) in occupied.iter().zip(bounds).zip(quotas) {
        for (lane, (due, _)) in &occupied.waiting {
            let of = |lanes: &BTreeMap<Lane, u64>| lanes.get(lane).copied().unwrap_or(0);
            let missing = due.saturating_sub(of(quotas).saturating_sub(of(bounds)));
            if missing > 0 && !lane.rollout.is_empty() {
                let key = (lane.rollout.clone(), lane.role.clone());
                *crowded.entry(key).or_default() += missing;
            }
        }
    }
    crowded
}

fn rules(cx: &Context) -> Rules {
    let documents = cx.control.read();
    let open = || {
        let all = documents.rollouts.values().map(|r| &*r.value);
        all.filter(|r| !rollout_state(r.state()).is_final())
    };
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
