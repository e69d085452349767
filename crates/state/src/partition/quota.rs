//! Enforces a partition's share of the failure-domain budgets and wave limits.
//!
//! The controller grants a quota for each [`QuotaKey`], and the partition keeps an upper bound of its offers in flight
//! below it. Unlimited offers have no key. The default quota is zero, so after a restart no limited offer is made until
//! the controller has counted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fleet::budget::needs_quota;
use fleet::desired_state::{Desired, Reason};
use parking_lot::Mutex;
use primitives::selector::Facts;
use proto::store::RoleProgress;

use crate::control::Documents;

/// How long quotas are valid; several controller passes. After that, an unreachable partition's share can be reassigned.
pub const QUOTA_LIFE: Duration = Duration::from_secs(10);

/// The agents that share a quota: those of one rollout, role and failure domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct QuotaKey {
    /// Empty for agents that get their family's stable revision, because they join or missed it while offline.
    pub rollout: String,
    pub role: String,
    /// Value of the budget's label. Empty if the agent lacks the label or there is no budget.
    pub domain: String,
}

/// The result of [`QuotaTracker::take`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaDecision {
    Unlimited,
    /// The caller must [settle](QuotaTracker::settle) the reservation.
    Reserved(QuotaKey),
    Exhausted,
}

/// The quotas of one partition, and their use.
#[derive(Default)]
pub struct QuotaTracker(Mutex<State>);

#[derive(Default)]
struct State {
    limits: Limits,
    by_key: BTreeMap<QuotaKey, Usage>,
    /// Total number of proposals with an unknown outcome. It never decreases.
    unknowns: u64,
}

/// The result of proposing an offer that reserved quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Stored,
    /// Not stored, and it never will be.
    Nothing,
    /// The proposal may have been committed, or may be later.
    Unknown,
}

/// Which offers need quota, according to the control documents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The label that defines failure domains. `None` if there is no budget.
    pub label: Option<String>,
    /// Open rollouts that have a wave with `maxInFlight`, each with its number of open waves by role.
    pub limited: BTreeMap<String, BTreeMap<String, u32>>,
    /// Open rollouts to an earlier revision. They do not wait for the budget, since the change that they undo may have
    /// exhausted it, but their offers count against it.
    pub back: BTreeSet<String>,
}

/// A quota, and the parts of the upper bound of its offers in flight.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    quota: u64,
    /// Found by the last completed count.
    counted: u64,
    /// Stored between the start of the last completed count and the start of the running one.
    before: u64,
    /// Stored since the latest count started.
    since: u64,
    proposed: u64,
    unknown: u64,
}

impl QuotaKey {
    pub fn of((rollout, role, domain): (&str, &str, &str)) -> Self {
        QuotaKey {
            rollout: rollout.to_owned(),
            role: role.to_owned(),
            domain: domain.to_owned(),
        }
    }
}

impl Limits {
    pub fn of(documents: &Documents) -> Limits {
        let mut limits = Limits {
            label: documents.budget().map(|budget| budget.label),
            ..Limits::default()
        };
        for rollout in documents.rollouts.open() {
            let id = &rollout.value.id;
            let plan = rollout.value.plan.as_ref();
            if plan.is_some_and(|p| p.waves.iter().any(|wave| wave.max_in_flight > 0)) {
                let open = |role: &RoleProgress| (role.role.clone(), role.open_waves);
                let open = rollout.value.roles.iter().map(open).collect();
                limits.limited.insert(id.clone(), open);
            }
            if rollout.value.back {
                limits.back.insert(id.clone());
            }
        }
        limits
    }

    pub fn is_empty(&self) -> bool {
        self.label.is_none() && self.limited.is_empty()
    }

    /// The quota key of an offer to this agent. `None` if the offer is not limited.
    pub fn key(
        &self,
        desired: &Desired,
        facts: &(impl Facts + ?Sized),
        unhealthy: bool,
    ) -> Option<QuotaKey> {
        if !needs_quota(&desired.reason) {
            return None;
        }
        let rollout = match &desired.reason {
            Reason::Wave { rollout } => rollout.as_str(),
            _ => "",
        };
        let (_, role) = desired.owner.as_ref()?;
        let domain = self.domain_waited_for(rollout, facts, unhealthy)?;
        Some(QuotaKey::of((rollout, role, domain)))
    }

    /// The domain whose quota this offer needs, if any.
    ///
    /// Rollbacks obey only their own wave limits. So do offers to unhealthy agents, which already count against the
    /// budget and may need the offer to recover.
    pub fn domain_waited_for<'f>(
        &self,
        rollout: &str,
        facts: &'f (impl Facts + ?Sized),
        unhealthy: bool,
    ) -> Option<&'f str> {
        if (unhealthy || self.back.contains(rollout)) && !self.limited.contains_key(rollout) {
            return None;
        }
        self.domain_in(rollout, facts)
    }

    /// The domain that an offer in flight counts against, even if it needed no quota. `None` if nothing is limited.
    pub fn domain_in<'f>(
        &self,
        rollout: &str,
        facts: &'f (impl Facts + ?Sized),
    ) -> Option<&'f str> {
        if self.label.is_none() && !self.limited.contains_key(rollout) {
            return None;
        }
        let label = self.label.as_ref();
        Some(label.and_then(|label| facts.get(label)).unwrap_or(""))
    }
}

impl QuotaTracker {
    /// A new label discards all keys, since the domains change. A new wave resets its rollout's quotas, since it may
    /// allow fewer offers. Returns whether either happened.
    pub fn set_limits(&self, limits: Limits) -> bool {
        let mut state = self.0.lock();
        let other_domains = state.limits.label != limits.label;
        if other_domains {
            state.by_key.clear();
        }
        let before = std::mem::replace(&mut state.limits, limits);
        let State { limits, by_key, .. } = &mut *state;
        let moved = |rollout: &String| before.limited.get(rollout) != limits.limited.get(rollout);
        for (key, usage) in by_key.iter_mut() {
            if moved(&key.rollout) {
                usage.quota = 0;
            }
        }
        let known = before.limited.keys();
        other_domains || known.chain(limits.limited.keys()).any(moved)
    }

    pub fn limits(&self) -> Limits {
        self.0.lock().limits.clone()
    }

    /// Reserves quota for one offer.
    pub fn take(
        &self,
        desired: &Desired,
        facts: &(impl Facts + ?Sized),
        unhealthy: bool,
    ) -> QuotaDecision {
        let mut state = self.0.lock();
        let Some(key) = state.limits.key(desired, facts, unhealthy) else {
            return QuotaDecision::Unlimited;
        };
        let usage = state.by_key.entry(key.clone()).or_default();
        if usage.bound() >= usage.quota {
            return QuotaDecision::Exhausted;
        }
        usage.proposed += 1;
        QuotaDecision::Reserved(key)
    }

    /// Ends a reservation with the outcome of its proposal.
    pub fn settle(&self, key: &QuotaKey, outcome: Outcome) {
        let mut state = self.0.lock();
        state.unknowns += u64::from(outcome == Outcome::Unknown);
        if let Some(usage) = state.by_key.get_mut(key) {
            usage.proposed = usage.proposed.saturating_sub(1);
            match outcome {
                Outcome::Stored => usage.since += 1,
                Outcome::Nothing => {}
                Outcome::Unknown => usage.unknown += 1,
            }
        }
    }

    /// A token for [`QuotaTracker::resolve`], if offers with an unknown outcome hold quota. A count alone cannot release
    /// them, since they may be committed after it.
    pub fn unknown(&self) -> Option<u64> {
        let state = self.0.lock();
        let some = state.by_key.values().any(|usage| usage.unknown > 0);
        some.then_some(state.unknowns)
    }

    /// Call after committing an entry that was proposed after `unknowns` was read. Any of those offers that was stored
    /// precedes it in the log, so the next count sees it. Does nothing if more outcomes have become unknown since.
    pub fn resolve(&self, unknowns: u64) {
        let mut state = self.0.lock();
        if state.unknowns == unknowns {
            for usage in state.by_key.values_mut() {
                usage.since += std::mem::take(&mut usage.unknown);
            }
        }
    }

    /// Call on becoming leader, when all earlier proposals are settled. Also does a [`QuotaTracker::hold`].
    pub fn begin(&self) {
        for usage in self.0.lock().by_key.values_mut() {
            usage.unknown = 0;
        }
        self.hold();
    }

    /// Call before scanning the rows for offers in flight.
    pub fn begin_count(&self) {
        for usage in self.0.lock().by_key.values_mut() {
            usage.before += std::mem::take(&mut usage.since);
        }
    }

    /// Takes the result of the scan. Any offer that it missed was stored after it began, or is still being proposed.
    pub fn end_count(&self, in_flight: &BTreeMap<QuotaKey, u64>) {
        let mut state = self.0.lock();
        for key in in_flight.keys() {
            state.by_key.entry(key.clone()).or_default();
        }
        for (key, usage) in &mut state.by_key {
            usage.counted = in_flight.get(key).copied().unwrap_or(0);
            usage.before = 0;
        }
    }

    /// Withdraws all quotas, and returns the upper bound of offers in flight for each key.
    pub fn hold(&self) -> BTreeMap<QuotaKey, u64> {
        let mut state = self.0.lock();
        state
            .by_key
            .retain(|_, usage| usage.bound() > 0 || usage.quota > 0);
        for usage in state.by_key.values_mut() {
            usage.quota = 0;
        }
        let bounds = state.by_key.iter();
        bounds
            .map(|(key, usage)| (key.clone(), usage.bound()))
            .collect()
    }

    /// The upper bound of offers in flight, over all keys.
    pub fn in_flight(&self) -> u64 {
        self.0.lock().by_key.values().map(Usage::bound).sum()
    }

    /// Sets new quotas, which include offers already in flight. Returns the current use of each.
    pub fn open(&self, quotas: &BTreeMap<QuotaKey, u64>) -> BTreeMap<QuotaKey, u64> {
        let mut state = self.0.lock();
        let open = |(key, quota): (&QuotaKey, &u64)| {
            let usage = state.by_key.entry(key.clone()).or_default();
            usage.quota = *quota;
            (key.clone(), usage.bound())
        };
        quotas.iter().map(open).collect()
    }
}

impl Usage {
    fn bound(&self) -> u64 {
        self.counted + self.before + self.since + self.proposed + self.unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracker() -> QuotaTracker {
        let tracker = QuotaTracker::default();
        tracker.set_limits(Limits {
            label: Some("zone".into()),
            ..Limits::default()
        });
        tracker
    }

    fn desired() -> Desired {
        Desired {
            owner: Some(("web".into(), "agent".into())),
            revision: None,
            delivery: None,
            offerable: true,
            reason: Reason::Wave {
                rollout: "ro-1".into(),
            },
            conditions: vec![],
        }
    }

    fn zone(name: &str) -> BTreeMap<String, String> {
        BTreeMap::from([("zone".to_owned(), name.to_owned())])
    }

    fn key(domain: &str) -> QuotaKey {
        QuotaKey {
            rollout: "ro-1".into(),
            role: "agent".into(),
            domain: domain.into(),
        }
    }

    #[test]
    fn offers_need_a_quota_and_stay_within_it() {
        let tracker = tracker();
        assert_eq!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        tracker.open(&BTreeMap::from([(key("a"), 2)]));
        for _ in 0..2 {
            assert_eq!(
                tracker.take(&desired(), &zone("a"), false),
                QuotaDecision::Reserved(key("a"))
            );
        }
        assert_eq!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        assert_eq!(
            tracker.take(&desired(), &zone("b"), false),
            QuotaDecision::Exhausted,
            "another domain"
        );
        tracker.settle(&key("a"), Outcome::Nothing);
        assert!(
            tracker.take(&desired(), &zone("a"), false) != QuotaDecision::Exhausted,
            "it was not stored"
        );
    }

    #[test]
    fn an_offer_stored_during_a_count_is_not_missed() {
        let tracker = tracker();
        tracker.open(&BTreeMap::from([(key("a"), 3)]));
        let offer = || {
            let taken = tracker.take(&desired(), &zone("a"), false);
            if let QuotaDecision::Reserved(key) = &taken {
                tracker.settle(key, Outcome::Stored);
            }
            taken != QuotaDecision::Exhausted
        };
        assert!(offer());
        tracker.begin_count();
        assert!(offer(), "seen by this count, or not");
        tracker.end_count(&BTreeMap::from([(key("a"), 1)]));
        assert!(offer());
        assert!(!offer());
        tracker.begin_count();
        tracker.end_count(&BTreeMap::from([(key("a"), 3)]));
        assert!(!offer());
        tracker.begin_count();
        tracker.end_count(&BTreeMap::from([(key("a"), 2)]));
        assert!(offer(), "one has an outcome");
    }

    #[test]
    fn an_unknown_outcome_holds_quota_until_a_later_entry_is_committed() {
        let tracker = tracker();
        tracker.open(&BTreeMap::from([(key("a"), 1)]));
        assert_ne!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        tracker.settle(&key("a"), Outcome::Unknown);
        let count = |found: u64| {
            tracker.begin_count();
            tracker.end_count(&BTreeMap::from([(key("a"), found)]));
            tracker.in_flight()
        };
        assert_eq!(count(0), 1, "it may be stored later");
        let unknowns = tracker.unknown().expect("there is one");
        // A second outcome becomes unknown while the later entry is being proposed.
        tracker.open(&BTreeMap::from([(key("b"), 1)]));
        assert_ne!(
            tracker.take(&desired(), &zone("b"), false),
            QuotaDecision::Exhausted
        );
        tracker.settle(&key("b"), Outcome::Unknown);
        tracker.resolve(unknowns);
        assert_eq!(count(1), 3, "it is not known which of them stand before it");
        tracker.resolve(tracker.unknown().expect("there are two"));
        assert_eq!((count(1), tracker.unknown()), (1, None));
        tracker.settle(&key("a"), Outcome::Unknown);
        tracker.begin();
        assert_eq!((count(1), tracker.unknown()), (1, None), "it leads anew");
    }

    #[test]
    fn a_rollback_needs_no_quota() {
        let tracker = tracker();
        let back = Desired {
            reason: Reason::RolledBack {
                rollout: "ro-1".into(),
            },
            ..desired()
        };
        assert_eq!(
            tracker.take(&back, &zone("a"), false),
            QuotaDecision::Unlimited
        );
        tracker.set_limits(Limits {
            label: Some("zone".into()),
            back: BTreeSet::from(["ro-1".to_owned()]),
            ..Limits::default()
        });
        assert_eq!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Unlimited
        );
    }

    #[test]
    fn a_rollback_counts_against_the_budget_without_waiting_for_it() {
        let back = |limited| Limits {
            label: Some("zone".into()),
            limited,
            back: BTreeSet::from(["ro-1".to_owned()]),
        };
        let free = back(BTreeMap::new());
        assert_eq!(free.key(&desired(), &zone("a"), false), None);
        assert_eq!(free.domain_in("ro-1", &zone("a")), Some("a"));
        // If its own wave is limited, it gets a key like any other rollout.
        let limited = back(BTreeMap::from([("ro-1".to_owned(), BTreeMap::new())]));
        assert_eq!(limited.key(&desired(), &zone("a"), false), Some(key("a")));
    }

    #[test]
    fn a_quota_does_not_carry_over_to_the_next_wave() {
        let tracker = tracker();
        let limits = |open| Limits {
            label: Some("zone".into()),
            limited: BTreeMap::from([(
                "ro-1".to_owned(),
                BTreeMap::from([("agent".to_owned(), open)]),
            )]),
            ..Limits::default()
        };
        assert!(tracker.set_limits(limits(1)));
        tracker.open(&BTreeMap::from([(key("a"), 5)]));
        assert!(!tracker.set_limits(limits(1)));
        assert_ne!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        assert!(tracker.set_limits(limits(2)));
        assert_eq!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        assert_eq!(tracker.in_flight(), 1);
    }

    #[test]
    fn holding_returns_the_bound_and_withdraws_the_quotas() {
        let tracker = tracker();
        tracker.open(&BTreeMap::from([(key("a"), 5)]));
        assert_ne!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
        assert_eq!(tracker.in_flight(), 1);
        assert_eq!(tracker.hold(), BTreeMap::from([(key("a"), 1)]));
        assert_eq!(
            tracker.take(&desired(), &zone("a"), false),
            QuotaDecision::Exhausted
        );
    }
}
