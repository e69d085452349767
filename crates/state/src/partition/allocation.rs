//! The controller's side of quotas: divides the limits among rollouts, failure domains and partitions.
//!
//! [`fleet::budget`] defines the limits, and [`super::quota`] enforces a partition's share.

use std::collections::{BTreeMap, BTreeSet};

use fleet::budget::{Budget, Domain, Partition as Number, split};

use super::counting::Count;
use super::millis;
use super::occupancy::Occupancy;
use super::quota::{QUOTA_LIFE, QuotaKey};

/// The maximum number of offers in flight, by rollout and role.
pub type WaveLimits = BTreeMap<(String, String), u64>;

/// The limits in the control documents.
#[derive(Default)]
pub struct Rules {
    /// Applies to each failure domain.
    pub budget: Option<Budget>,
    /// Only for roles whose newest wave has a limit.
    pub waves: WaveLimits,
    /// Rollouts that may use more of the budget.
    pub urgent: BTreeSet<String>,
    /// Rollouts to an earlier revision. They count against the budget, but do not wait for it.
    pub back: BTreeSet<String>,
}

/// The quotas that this controller has granted, kept to estimate the use of unreachable partitions. Times are
/// milliseconds on its monotonic clock.
pub struct Allocations {
    /// The control group's term. Together with `rounds`, it numbers counts uniquely across controllers.
    term: u64,
    rounds: u32,
    /// When this controller took over. Its predecessor's quotas may still have been valid then.
    since_ms: u64,
    last: Vec<Option<(u64, BTreeMap<QuotaKey, u64>)>>,
}

/// The use of one failure domain's budget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub domain: Domain,
    /// Offers in flight, by rollout. The empty key is for agents that get their family's stable revision.
    pub by: BTreeMap<String, u64>,
    /// Agents that wait for quota.
    pub waiting: u64,
}

impl Allocations {
    pub fn new(now_ms: u64) -> Self {
        Allocations {
            term: 0,
            rounds: 0,
            since_ms: now_ms,
            last: vec![],
        }
    }

    /// Forgets all allocations if the term has changed, since another controller may have led in between.
    pub fn leads_in(&mut self, term: u64, now_ms: u64) {
        if self.term != term {
            *self = Allocations {
                term,
                ..Allocations::new(now_ms)
            };
        }
    }

    pub fn term(&self) -> u64 {
        self.term
    }

    /// The number of the next count.
    pub fn count(&mut self) -> Count {
        self.rounds += 1;
        Count::of(self.term, self.rounds)
    }

    /// Records quotas before they are sent, since a call that fails may still have arrived. A partition that did not
    /// respond to the count gets none, and may still use its earlier ones.
    pub fn renew(
        &mut self,
        answered: &[Option<u64>],
        bounds: &[BTreeMap<QuotaKey, u64>],
        quotas: &[BTreeMap<QuotaKey, u64>],
        now_ms: u64,
    ) {
        self.last.resize(quotas.len(), None);
        let sent = answered.iter().zip(bounds).zip(quotas);
        for (last, ((answered, bounds), quotas)) in self.last.iter_mut().zip(sent) {
            if answered.is_none() {
                continue;
            }
            let mut most = quotas.clone();
            for (key, bound) in bounds {
                let most = most.entry(key.clone()).or_default();
                *most = (*most).max(*bound);
            }
            *last = Some((now_ms, most));
        }
    }

    /// What an unreachable partition may have in flight. Its leader may be cut off from this node only. It then makes
    /// offers until its quotas expire, and those stay open for another `offers_live_ms`.
    ///
    /// `None` if a previous controller's quotas may still be in use.
    pub fn outstanding(
        &self,
        partition: usize,
        offers_live_ms: u64,
        now_ms: u64,
    ) -> Option<BTreeMap<QuotaKey, u64>> {
        let is_over = |since| now_ms.saturating_sub(since) >= millis(QUOTA_LIFE) + offers_live_ms;
        match self.last.get(partition).and_then(Option::as_ref) {
            Some((at, quotas)) if !is_over(*at) => Some(quotas.clone()),
            Some(_) => Some(BTreeMap::new()),
            None => is_over(self.since_ms).then(BTreeMap::new),
        }
    }
}

/// Sums the failure domains over all partitions.
fn domains<'a>(
    occupied: &'a [Occupancy],
    bounds: &'a [BTreeMap<QuotaKey, u64>],
) -> BTreeMap<&'a str, Domain> {
    let mut domains: BTreeMap<&str, Domain> = BTreeMap::new();
    for (name, seen) in occupied.iter().flat_map(|o| &o.domains) {
        let domain = domains.entry(name).or_default();
        domain.agents += seen.agents;
        domain.unhealthy += seen.unhealthy;
    }
    for (key, bound) in bounds.iter().flatten() {
        domains.entry(&key.domain).or_default().in_flight += bound;
    }
    domains
}

/// Failure domains in which agents are in flight, unhealthy or waiting, by name.
pub fn loads(occupied: &[Occupancy], bounds: &[BTreeMap<QuotaKey, u64>]) -> BTreeMap<String, Load> {
    let mut waiting: BTreeMap<&str, u64> = BTreeMap::new();
    for (key, (wanted, _)) in occupied.iter().flat_map(|o| &o.waiting) {
        *waiting.entry(&key.domain).or_default() += wanted;
    }
    let load = |(name, domain): (&str, Domain)| {
        let load = Load {
            domain,
            by: BTreeMap::new(),
            waiting: waiting.get(name).copied().unwrap_or(0),
        };
        let is_idle = domain.unhealthy + domain.in_flight + load.waiting == 0;
        (!is_idle).then(|| (name.to_owned(), load))
    };
    let all = domains(occupied, bounds).into_iter();
    let mut loads: BTreeMap<String, Load> = all.filter_map(load).collect();
    for (key, bound) in bounds.iter().flatten().filter(|(_, bound)| **bound > 0) {
        if let Some(load) = loads.get_mut(&key.domain) {
            *load.by.entry(key.rollout.clone()).or_default() += bound;
        }
    }
    loads
}

/// Computes each partition's quotas. Keys are served in order from what is left, and rollbacks come first.
pub fn quotas(
    rules: &Rules,
    occupied: &[Occupancy],
    bounds: &[BTreeMap<QuotaKey, u64>],
) -> Vec<BTreeMap<QuotaKey, u64>> {
    let mut domains = domains(occupied, bounds);
    let mut by_key: BTreeMap<&QuotaKey, u64> = BTreeMap::new();
    for (key, bound) in bounds.iter().flatten() {
        *by_key.entry(key).or_default() += bound;
    }
    for key in occupied.iter().flat_map(|o| o.waiting.keys()) {
        by_key.entry(key).or_default();
    }
    let mut in_waves: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for (key, own) in &by_key {
        *in_waves.entry((&key.rollout, &key.role)).or_default() += own;
    }
    let mut quotas = vec![BTreeMap::new(); occupied.len()];
    let is_rollback = |key: &QuotaKey| rules.back.contains(&key.rollout);
    let (back, forward): (Vec<_>, Vec<_>) = by_key.iter().partition(|(key, _)| is_rollback(key));
    for (key, own) in back.into_iter().chain(forward) {
        let wave = in_waves.entry((&key.rollout, &key.role)).or_default();
        let role = (key.rollout.clone(), key.role.clone());
        let in_wave = rules.waves.get(&role).map(|max| max.saturating_sub(*wave));
        let domain = domains.entry(&key.domain).or_default();
        let urgent = rules.urgent.contains(&key.rollout);
        let budget = rules.budget.as_ref().filter(|_| !is_rollback(key));
        let in_domain = budget.map(|b| b.room(domain, urgent));
        let wanted: u64 = occupied.iter().map(|o| o.wanted(key)).sum();
        let free = in_wave
            .into_iter()
            .chain(in_domain)
            .min()
            .unwrap_or(u64::MAX);
        let more = free.min(wanted);
        *wave += more;
        domain.in_flight += more;
        let demand: BTreeMap<Number, u64> = (0..)
            .zip(occupied)
            .map(|(p, o)| (p, o.wanted(key)))
            .collect();
        for (partition, more) in split(more, &demand) {
            let at = partition as usize;
            let bound = bounds[at].get(*key).copied().unwrap_or(0);
            // Rollbacks can push the bound above the limit. Granting the bound would let new offers reuse that excess.
            let quota = if more > 0 { bound + more } else { 0 };
            quotas[at].insert((*key).clone(), quota);
        }
        debug_assert!(*own <= *wave);
    }
    quotas
}

#[cfg(test)]
mod tests {
    use fleet::waves::Size;

    use super::*;

    fn key(rollout: &str, domain: &str) -> QuotaKey {
        QuotaKey {
            rollout: rollout.into(),
            role: "agent".into(),
            domain: domain.into(),
        }
    }

    fn seen(domain: &str, agents: u64, unhealthy: u64, waiting: &[(&str, u64)]) -> Occupancy {
        let here = Domain {
            agents,
            unhealthy,
            in_flight: 0,
        };
        let wants = |(rollout, wanted): &(&str, u64)| (key(rollout, domain), (*wanted, vec![]));
        Occupancy {
            domains: BTreeMap::from([(domain.to_owned(), here)]),
            waiting: waiting.iter().map(wants).collect(),
        }
    }

    fn rules(size: Size) -> Rules {
        Rules {
            budget: Some(Budget {
                size,
                ..Budget::default()
            }),
            waves: BTreeMap::new(),
            urgent: BTreeSet::new(),
            back: BTreeSet::new(),
        }
    }

    fn total(quotas: &[BTreeMap<QuotaKey, u64>]) -> u64 {
        quotas.iter().flat_map(BTreeMap::values).sum()
    }

    #[test]
    fn two_rollouts_share_a_domain_and_unhealthy_agents_count() {
        let occupied = [
            seen("a", 10, 1, &[("ro-1", 5), ("ro-2", 5)]),
            seen("a", 10, 0, &[("ro-1", 5)]),
        ];
        let bounds = [BTreeMap::from([(key("ro-2", "a"), 1)]), BTreeMap::new()];
        let quotas = quotas(&rules(Size::Percent(25_000)), &occupied, &bounds);
        // 25% of 20 is 5. One agent is unhealthy and one is in flight, which leaves 3. `ro-2` gets no quota.
        assert_eq!(total(&quotas), 3);
    }

    #[test]
    fn a_load_shows_which_rollouts_use_the_budget() {
        let occupied = [
            seen("a", 10, 1, &[("ro-1", 5)]),
            seen("a", 10, 0, &[("ro-1", 2)]),
            seen("idle", 10, 0, &[]),
        ];
        let bounds = [
            BTreeMap::from([(key("ro-2", "a"), 1), (key("ro-1", "a"), 0)]),
            BTreeMap::from([(key("ro-2", "a"), 2), (key("", "a"), 1)]),
        ];
        let domain = Domain {
            agents: 20,
            unhealthy: 1,
            in_flight: 4,
        };
        let load = Load {
            domain,
            by: BTreeMap::from([(String::new(), 1), ("ro-2".to_owned(), 3)]),
            waiting: 7,
        };
        assert_eq!(loads(&occupied, &bounds), [("a".to_owned(), load)].into());
    }

    #[test]
    fn use_above_the_budget_does_not_become_quota() {
        let occupied = [seen("a", 10, 0, &[("ro-1", 5)])];
        // A rollback needs no quota, so it can exceed the budget.
        let bounds = [BTreeMap::from([(key("ro-1", "a"), 5)])];
        let quotas = quotas(&rules(Size::Count(2)), &occupied, &bounds);
        assert_eq!(total(&quotas), 0);
    }

    #[test]
    fn rollback_offers_reduce_the_budget_of_other_rollouts() {
        let mut rules = rules(Size::Count(3));
        rules.back.insert("ro-2".into());
        let occupied = [seen("a", 20, 0, &[("ro-1", 5)])];
        let in_flight = |agents| [BTreeMap::from([(key("ro-2", "a"), agents)])];
        let allocated = |agents| total(&quotas(&rules, &occupied, &in_flight(agents)));
        assert_eq!((allocated(0), allocated(2), allocated(3)), (3, 1, 0));
    }

    #[test]
    fn a_rollback_obeys_only_its_wave_limit_and_is_served_first() {
        let mut rules = rules(Size::Count(3));
        rules.back.insert("ro-2".into());
        rules.waves.insert(("ro-2".into(), "agent".into()), 2);
        // Unhealthy agents have already exhausted the budget.
        let occupied = [seen("a", 20, 9, &[("ro-1", 5), ("ro-2", 5)])];
        let allocated = quotas(&rules, &occupied, &[BTreeMap::new()]);
        assert_eq!(allocated[0].get(&key("ro-2", "a")), Some(&2));
        assert_eq!(total(&allocated), 2);
        let healthy = [seen("a", 20, 0, &[("ro-1", 5), ("ro-2", 5)])];
        let allocated = quotas(&rules, &healthy, &[BTreeMap::new()]);
        assert_eq!(
            allocated[0].get(&key("ro-1", "a")),
            Some(&1),
            "what is left"
        );
    }

    #[test]
    fn a_wave_limits_what_is_in_flight_over_all_domains() {
        let mut rules = rules(Size::Count(100));
        rules.waves.insert(("ro-1".into(), "agent".into()), 4);
        let occupied = [
            seen("a", 50, 0, &[("ro-1", 50)]),
            seen("b", 50, 0, &[("ro-1", 50)]),
        ];
        let bounds = [BTreeMap::from([(key("ro-1", "a"), 1)]), BTreeMap::new()];
        assert_eq!(total(&quotas(&rules, &occupied, &bounds)), 4);
    }

    const OFFERS_LIVE_MS: u64 = 180_000;

    #[test]
    fn an_unreachable_partition_is_charged_its_last_quota() {
        let mut allocated = Allocations::new(0);
        let now = 0;
        let to = |allocated: &Allocations, partition, now| {
            allocated.outstanding(partition, OFFERS_LIVE_MS, now)
        };
        assert_eq!(
            to(&allocated, 0, now),
            None,
            "what another one has given it"
        );
        let quotas = [5, 1].map(|quota| BTreeMap::from([(key("ro-1", "a"), quota)]));
        let none = [BTreeMap::new(), BTreeMap::new()];
        // The second partition has more in flight than its new quota.
        let bounds = [BTreeMap::new(), BTreeMap::from([(key("ro-1", "a"), 3)])];
        allocated.renew(&[Some(7), Some(8)], &bounds, &quotas, now);
        assert_eq!(to(&allocated, 1, now).as_ref(), Some(&bounds[1]));
        // The first partition misses two rounds, so it gets no new quotas.
        for round in 9..11 {
            allocated.renew(&[None, Some(round)], &none, &none, now);
            assert_eq!(to(&allocated, 0, now).as_ref(), Some(&quotas[0]));
        }
        assert_eq!(to(&allocated, 1, now), Some(BTreeMap::new()));
    }

    #[test]
    fn an_unreachable_partition_is_charged_until_its_last_offer_times_out() {
        let mut allocated = Allocations::new(0);
        let began = 0;
        let quotas = [BTreeMap::from([(key("ro-1", "a"), 5)]), BTreeMap::new()];
        let none = [BTreeMap::new(), BTreeMap::new()];
        allocated.renew(&[Some(1), None], &none, &quotas, began);
        // The quotas have expired, but offers that this node has not seen may still be open.
        let offered = began + millis(QUOTA_LIFE) + 1_000;
        let answered = began + millis(QUOTA_LIFE) + OFFERS_LIVE_MS;
        let to = |partition, now| allocated.outstanding(partition, OFFERS_LIVE_MS, now);
        assert_eq!(to(0, offered).as_ref(), Some(&quotas[0]));
        assert_eq!(to(0, answered), Some(BTreeMap::new()));
        // The same holds for a previous controller's quotas.
        assert_eq!(to(1, offered), None);
        assert_eq!(to(1, answered), Some(BTreeMap::new()));
    }

    #[test]
    fn allocations_are_kept_only_within_a_term() {
        let mut allocated = Allocations::new(0);
        allocated.leads_in(4, 0);
        let first = allocated.count();
        allocated.last = vec![Some((0, BTreeMap::new()))];
        allocated.leads_in(4, 0);
        let second = allocated.count();
        assert!(allocated.last[0].is_some() && second > first);
        allocated.leads_in(6, 0);
        assert!(allocated.last.is_empty() && allocated.count() > second);
    }

    #[test]
    fn quota_goes_only_to_partitions_with_waiting_agents() {
        let occupied = [seen("a", 50, 0, &[]), seen("a", 50, 0, &[("ro-1", 2)])];
        let bounds = [BTreeMap::new(), BTreeMap::new()];
        let quotas = quotas(&rules(Size::Count(10)), &occupied, &bounds);
        assert_eq!(quotas[1], BTreeMap::from([(key("ro-1", "a"), 2)]));
        assert_eq!(total(&quotas), 2);
    }

    #[test]
    fn an_urgent_rollout_has_more() {
        let mut rules = rules(Size::Percent(25_000));
        rules.urgent.insert("ro-1".into());
        let occupied = [seen("a", 20, 0, &[("ro-1", 20)])];
        assert_eq!(total(&quotas(&rules, &occupied, &[BTreeMap::new()])), 10);
    }
}
