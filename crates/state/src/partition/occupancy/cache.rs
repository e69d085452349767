//! Caches each agent's classification between counts.
//!
//! A finding depends on the agent's row, the member lists, the snapshot, the drift policies and the limits, but not on
//! the time. Its ID is stored in the row, so a changed agent, which gets a new row, has none. A change to any other input
//! invalidates all findings. The cache may be dropped at any time.
//!
//! After a full invalidation, as when a wave opens, re-evaluation is spread over several counts. Each still includes all
//! agents, unhealthy agents and offers in flight, so no budget is exceeded. Some waiting agents just get quota later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use fleet::budget::Domain;
use fleet::desired_state::Snapshot;
use proto::uid::Uid;

use super::{BudgetUse, Classifier, Finding, NOTIFIED_MAX, Occupancy, may_wait};
use crate::inventory::Columns;
use crate::partition::quota::{Limits, QuotaKey};

/// Unused findings to tolerate beyond the number in use. Agents can change labels freely, so the table needs a bound.
const UNUSED_MAX: usize = 1_000;

/// Keeps each count short. A million agents in eight partitions are all evaluated within four seconds.
pub const EVALUATIONS_PER_COUNT: usize = 16_000;

/// The last number given to a basis. Numbers tag the findings in rows, so they must be unique across counters.
static LAST: AtomicU32 = AtomicU32::new(0);

/// Counts the agents of one partition repeatedly.
#[derive(Default)]
pub struct Counter {
    basis: Option<Basis>,
    /// The number of `basis`. `None` once the numbers are exhausted, which disables the cache.
    number: Option<u32>,
    findings: Findings,
    /// Where the previous count reached its evaluation limit, if it did.
    evaluated_up_to: Option<Uid>,
    /// Total over all counts.
    #[cfg(test)]
    pub(super) evaluated: u64,
}

/// All inputs of a finding except the row.
struct Basis {
    snapshot: Arc<Snapshot>,
    re_offering: Arc<BTreeSet<String>>,
    limits: Limits,
    lists_changed: u64,
}

/// Interned findings. IDs start at 1, and 0 is for agents that are not counted.
#[derive(Default)]
struct Findings {
    names: Vec<String>,
    names_known: BTreeMap<String, u32>,
    all: Vec<Finding<u32>>,
    known: BTreeMap<Finding<u32>, u32>,
}

/// The agents that share a finding.
#[derive(Clone, Default)]
struct Tally {
    agents: u64,
    /// The first of them, if they wait for quota.
    uids: Vec<Uid>,
}

impl Counter {
    /// Returns the occupancy and the offers in flight. `re_offering` lists the families that re-offer after drift.
    ///
    /// At most `evaluations_max` agents are checked for a due offer, and the others count as not waiting. The next count
    /// continues after them, so every agent is reached even if the inputs keep changing.
    pub fn count(
        &mut self,
        columns: &Columns,
        snapshot: &Arc<Snapshot>,
        re_offering: &Arc<BTreeSet<String>>,
        limits: &Limits,
        evaluations_max: usize,
    ) -> (Occupancy, BTreeMap<QuotaKey, u64>) {
        self.set_basis(Basis {
            snapshot: Arc::clone(snapshot),
            re_offering: Arc::clone(re_offering),
            limits: limits.clone(),
            lists_changed: columns.lists_changed,
        });
        let mut classifier = Classifier::of(columns, snapshot, re_offering, limits);
        let mut tallies: Vec<Tally> = vec![Tally::default(); self.findings.all.len() + 1];
        let mut left = evaluations_max;
        let mut up_to = None;
        for row in columns.rows.values() {
            let cached = self.number.and_then(|number| row.counted.kept(number));
            let id = cached.unwrap_or_else(|| {
                let may_be_due = may_wait(row);
                let in_batch = left > 0 && self.evaluated_up_to.is_none_or(|last| row.uid > last);
                if may_be_due && !in_batch {
                    return self.findings.intern(classifier.classify_partially(row));
                }
                if may_be_due {
                    left -= 1;
                    up_to = Some(row.uid);
                }
                #[cfg(test)]
                {
                    self.evaluated += 1;
                }
                let id = self.findings.intern(classifier.classify(row));
                if let Some(number) = self.number {
                    row.counted.keep(number, id);
                }
                id
            }) as usize;
            if id >= tallies.len() {
                tallies.resize(id + 1, Tally::default());
            }
            let tally = &mut tallies[id];
            tally.agents += 1;
            if tally.uids.len() < NOTIFIED_MAX && self.findings.is_waiting(id) {
                tally.uids.push(row.uid);
            }
        }
        self.evaluated_up_to = up_to.filter(|_| left == 0);
        let used = tallies.iter().filter(|tally| tally.agents > 0).count();
        let counted = self.findings.sum(tallies.into_iter().skip(1));
        if self.findings.all.len() > 2 * used + UNUSED_MAX {
            *self = Counter::default();
        }
        counted
    }

    #[cfg(test)]
    pub(super) fn findings(&self) -> usize {
        self.findings.all.len()
    }

    /// Invalidates all findings if the basis has changed.
    fn set_basis(&mut self, basis: Basis) {
        if !self.basis.as_ref().is_some_and(|before| before.is(&basis)) {
            let next = |last: u32| last.checked_add(1);
            let last = LAST.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
            self.number = last.ok().and_then(next);
            self.findings = Findings::default();
        }
        self.basis = Some(basis);
    }
}

impl Basis {
    fn is(&self, other: &Basis) -> bool {
        self.lists_changed == other.lists_changed
            && self.limits == other.limits
            && self.re_offering == other.re_offering
            && (Arc::ptr_eq(&self.snapshot, &other.snapshot)
                || self.snapshot.is_equivalent(&other.snapshot))
    }
}

impl Findings {
    /// Returns the finding's ID.
    fn intern(&mut self, found: Option<Finding<&str>>) -> u32 {
        let Some(found) = found else {
            return 0;
        };
        let key = |findings: &mut Self, (rollout, role, domain)| {
            let rollout = findings.name(rollout);
            (rollout, findings.name(role), findings.name(domain))
        };
        let found = Finding {
            domain: self.name(found.domain),
            usage: match found.usage {
                BudgetUse::Idle => BudgetUse::Idle,
                BudgetUse::Unhealthy => BudgetUse::Unhealthy,
                BudgetUse::InFlight(in_flight) => {
                    BudgetUse::InFlight(in_flight.map(|of| key(self, of)))
                }
                BudgetUse::Waiting { key: of, unhealthy } => BudgetUse::Waiting {
                    key: key(self, of),
                    unhealthy,
                },
            },
        };
        if let Some(id) = self.known.get(&found) {
            return *id;
        }
        self.all.push(found);
        let id = number_of(self.all.len());
        self.known.insert(found, id);
        id
    }

    fn name(&mut self, name: &str) -> u32 {
        if let Some(number) = self.names_known.get(name) {
            return *number;
        }
        let number = number_of(self.names.len());
        self.names.push(name.to_owned());
        self.names_known.insert(name.to_owned(), number);
        number
    }

    fn is_waiting(&self, id: usize) -> bool {
        let found = id.checked_sub(1).and_then(|at| self.all.get(at));
        found.is_some_and(|found| matches!(found.usage, BudgetUse::Waiting { .. }))
    }

    /// `tallies` must be in the order of the findings.
    fn sum(&self, tallies: impl Iterator<Item = Tally>) -> (Occupancy, BTreeMap<QuotaKey, u64>) {
        let name = |number: u32| self.names[number as usize].as_str();
        let key = |(rollout, role, domain)| QuotaKey::of((name(rollout), name(role), name(domain)));
        let mut seen = Occupancy::default();
        let mut in_flight: BTreeMap<QuotaKey, u64> = BTreeMap::new();
        let is_used = |(_, tally): &(&Finding<u32>, Tally)| tally.agents > 0;
        for (found, tally) in self.all.iter().zip(tallies).filter(is_used) {
            let domain = seen.domains.entry(name(found.domain).to_owned());
            let domain: &mut Domain = domain.or_default();
            domain.agents += tally.agents;
            if found.is_unhealthy() {
                domain.unhealthy += tally.agents;
            }
            match found.usage {
                BudgetUse::InFlight(Some(of)) => {
                    *in_flight.entry(key(of)).or_default() += tally.agents;
                }
                BudgetUse::Waiting { key: of, .. } => {
                    let (wanted, uids) = seen.waiting.entry(key(of)).or_default();
                    *wanted += tally.agents;
                    uids.extend(tally.uids);
                }
                _ => {}
            }
        }
        // Several findings can share a key, so keep the lowest uids of all of them.
        for (_, uids) in seen.waiting.values_mut() {
            uids.sort_unstable();
            uids.truncate(NOTIFIED_MAX);
        }
        (seen, in_flight)
    }
}

/// Cannot saturate in practice: there are at most a few findings and names per agent.
fn number_of(id: usize) -> u32 {
    u32::try_from(id).unwrap_or(u32::MAX)
}
