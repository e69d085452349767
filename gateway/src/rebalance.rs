//! Closes some WebSockets of a busy gateway, so that the load balancer spreads them again.
//!
//! A gateway cannot know where its agents will reconnect. An attempt therefore starts with a small credit, and earns more
//! only by narrowing the gap to the emptiest gateway.
//!
//! - Agents without heartbeats stay, and so do connections that carry several agents.
//! - If the agents come back, as with sticky sessions or without a load balancer, the gateway stops after 3% or eight
//!   connections. It tries again after a minute, and doubles that pause up to a day. A gateway's start resets the
//!   pause.

use std::sync::Arc;
use std::time::Duration;

use proto::edge::RegionLoad;

use crate::limits::Limits;
use crate::link::{Access, Link};
use crate::opamp::Edge;

/// A round's closes are spread over this many parts of it.
const SLICES: u32 = 10;
/// The least credit of an attempt. Fewer connections could all come back by chance.
const PROBE_MIN: u64 = 8;
/// Closes earned for each connection by which the gap narrows. Behind a round-robin load balancer, that takes one.
const REWARD: u64 = 4;
const PAUSE_ROUNDS_MIN: u32 = 6;
/// Agents that connected together send their heartbeats together, so a quota is kept for a heartbeat interval.
const KEPT_ROUNDS: u64 = 3;
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
struct Balancer {
    /// Connections that the current attempt may still close.
    credit: u64,
    /// The narrowest gap of the current attempt.
    best_gap: u64,
    attempted_at: Option<Duration>,
    /// What was left of the last round's quota.
    unused: u64,
}

impl Balancer {
    /// How many of its `own` WebSockets this gateway may close in the round that starts `now`.
    fn quota(&mut self, now: Duration, own: u64, region: RegionLoad, limits: &Limits) -> u64 {
        let gap = own.saturating_sub(region.least_websockets);
        if gap <= (region.mean_websockets / 10).max(2) {
            (self.credit, self.best_gap) = (0, 0);
            return 0;
        }
        let rate = (own * u64::from(limits.rebalance_percent)).div_ceil(100);
        let probe = rate.max(PROBE_MIN);
        let earned = REWARD * self.best_gap.saturating_sub(gap);
        self.credit = (self.credit + earned).min(REWARD * probe);
        self.best_gap = self.best_gap.min(gap);
        // Half of the newest gateway's age, so the pause doubles with each attempt.
        let pause = Duration::from_millis(region.least_uptime_ms / 2).min(PAUSE_MAX);
        let pause = pause.max(PAUSE_ROUNDS_MIN * limits.rebalance_every);
        if self.credit == 0 && self.attempted_at.is_none_or(|at| now >= at + pause) {
            (self.credit, self.best_gap, self.attempted_at) = (probe, gap, Some(now));
        }
        let excess = own.saturating_sub(region.mean_websockets);
        (rate + self.unused.min(KEPT_ROUNDS * rate))
            .min(excess)
            .min(self.credit)
    }

    fn spend(&mut self, quota: u64, unused: u64) {
        self.credit = self.credit.saturating_sub(quota - unused);
        self.unused = unused;
    }
}

/// Issues each round's quota as permits, which idle connections take.
pub async fn run<L: Link, A: Access>(edge: Arc<Edge<L, A>>) {
    let exchange = &edge.exchange;
    let (limits, moves) = (&exchange.limits, &exchange.sessions.moves);
    let (mut balancer, started) = (Balancer::default(), tokio::time::Instant::now());
    loop {
        let own = u64::try_from(exchange.metrics.ws_connections.get()).unwrap_or(0);
        let region = exchange.link.compare_load(own).await;
        let quota = region.map_or(0, |it| balancer.quota(started.elapsed(), own, it, limits));
        let mut left = quota.saturating_sub(balancer.unused);
        moves.add_permits((quota - left) as usize);
        for slices in (1..=SLICES).rev() {
            let part = left.div_ceil(u64::from(slices));
            left -= part;
            moves.add_permits(part as usize);
            tokio::time::sleep(limits.rebalance_every / SLICES).await;
        }
        let unused = moves.forget_permits(quota as usize);
        balancer.spend(quota, unused as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the connections closed in each minute. `route` picks a gateway from the former one and a running number.
    fn simulate(
        counts: &mut [u64],
        minutes: u32,
        is_bunched: bool,
        route: fn(usize, usize) -> usize,
    ) -> Vec<u64> {
        let limits = Limits::default();
        let mut balancers: Vec<_> = counts.iter().map(|_| Balancer::default()).collect();
        let (mut closed, mut number) = (vec![0; minutes as usize], 0);
        // A gateway sees the others two rounds late.
        let mut history = vec![counts.to_vec(); 2];
        for round in 0..6 * minutes {
            let now = round * limits.rebalance_every;
            history.push(counts.to_vec());
            let seen = history.remove(0);
            let region = RegionLoad {
                mean_websockets: seen.iter().sum::<u64>().div_ceil(seen.len() as u64),
                least_websockets: *seen.iter().min().unwrap(),
                least_uptime_ms: 1000 * now.as_secs(),
            };
            for (from, balancer) in balancers.iter_mut().enumerate() {
                let quota = balancer.quota(now, history[1][from], region, &limits);
                // All heartbeats fall into every third round.
                if is_bunched && round % 3 > 0 {
                    balancer.spend(quota, quota);
                    continue;
                }
                balancer.spend(quota, 0);
                closed[round as usize / 6] += quota;
                for _ in 0..quota {
                    number += 1;
                    counts[from] -= 1;
                    counts[route(from, number)] += 1;
                }
            }
        }
        closed
    }

    #[test]
    fn a_third_gateway_has_a_quarter_within_eight_minutes_and_the_closing_ends() {
        for (start, is_bunched) in [
            ([50, 50, 0], false),
            ([79, 21, 0], false),
            ([50_000, 50_000, 0], false),
            ([500, 500, 0], true),
        ] {
            let mut counts = start;
            simulate(&mut counts, 8, is_bunched, |_, number| number % 3);
            assert!(4 * counts[2] >= start[0] + start[1], "{counts:?}");
            let closed = simulate(&mut counts, 60, is_bunched, |_, number| number % 3);
            assert_eq!(closed[10..], [0; 50]);
        }
    }

    #[test]
    fn balanced_gateways_and_a_single_one_close_nothing() {
        for mut counts in [vec![1040, 1000, 960], vec![2, 0], vec![1000]] {
            assert_eq!(simulate(&mut counts, 10, false, |from, _| from), [0; 10]);
        }
    }

    #[test]
    fn without_a_load_balancer_attempts_are_small_and_ever_rarer() {
        let closed = simulate(&mut [1000, 0], 100, false, |from, _| from);
        let attempts: Vec<_> = closed
            .into_iter()
            .enumerate()
            .filter(|it| it.1 > 0)
            .collect();
        assert_eq!(
            attempts,
            [0, 1, 2, 4, 8, 16, 32, 64].map(|minute| (minute, 30))
        );
    }
}
