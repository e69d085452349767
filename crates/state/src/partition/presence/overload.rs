//! Silence that Muster's own load may have caused.
//!
//! There are two signs: a gateway says that it is overloaded, and many agents are silent at once, which is all that
//! shows of a queue in front of the gateway. Either sign alone delays the verdict `lost`. Both together suspend it.
//!
//! Their thresholds and effects:
//!
//! - A gateway refuses or times out reports, or its threads are busy 95% of the time.
//! - At least 50 agents of a partition, and a tenth of it, are overdue. Agents that got an open rollout's revision do
//!   not count. If requests queue in a load balancer, this is the only sign.
//!
//! | Signs | An agent is lost | Gates |
//! |---|---|---|
//! | None | After `--lost-after` intervals | Judge as usual |
//! | One | After four times as long | If the sign is a gateway's, wait for `no answer` and `unhealthy` members instead of stopping |
//! | Both | Not until the overload ends | Also pass nothing |
//!
//! An overloaded gateway can drop responses, so the offer timeout starts again when it has caught up.

use proto::uid::Uid;

use super::Core;
use crate::rising::Rising;

/// With one sign, an agent is lost after this many timeouts. A gateway that is always a little too full must not keep
/// agents from ever being lost.
pub(super) const TIMEOUTS_WITH_ONE_SIGN: u64 = 4;

/// Silence is widespread from this many agents of a partition, if they are also a tenth of it.
const WIDESPREAD_MIN: usize = 50;

/// When each sign was last seen; 0 if never.
#[derive(Default)]
pub(super) struct Overload {
    overloaded_ms: u64,
    widespread_ms: u64,
    /// Both at once.
    suspended_ms: u64,
}

impl Overload {
    pub(super) fn has_timed_out(&self, silent_from_ms: u64, timeout_ms: u64, now_ms: u64) -> bool {
        let silent_from_ms = silent_from_ms.max(self.suspended_ms);
        let last_sign_ms = self.overloaded_ms.max(self.widespread_ms);
        now_ms.saturating_sub(silent_from_ms.max(last_sign_ms)) >= timeout_ms
            || now_ms.saturating_sub(silent_from_ms) >= TIMEOUTS_WITH_ONE_SIGN * timeout_ms
    }
}

impl Core {
    /// A gateway has refused agents or fallen behind. It does not know which agents that affects.
    pub fn note_overload(&mut self, now_ms: u64) {
        self.overload.overloaded_ms = now_ms;
    }

    /// The connected agents, in ascending order, that have been silent for two thirds of the timeout.
    pub fn overdue(&self, connected: &[(Uid, bool)], now_ms: u64) -> Vec<Uid> {
        let limit_ms = self.timing.lost_after_ms * 2 / 3;
        let mut all = Rising::of(&self.live);
        let overdue = connected.iter().filter(|(uid, quiet)| {
            let live = all.find(uid);
            let seen_ms = live.map_or(self.led_from_ms, |live| live.seen_ms);
            now_ms.saturating_sub(seen_ms) > limit_ms
                && !(*quiet && live.is_some_and(|live| live.open))
        });
        overdue.map(|(uid, _)| *uid).collect()
    }

    /// Takes the result of a scan: `overdue` of the `connected` agents are silent with no config change to blame.
    pub fn note_silence(&mut self, overdue: usize, connected: usize, now_ms: u64) {
        if overdue >= WIDESPREAD_MIN && overdue * 10 >= connected {
            self.overload.widespread_ms = now_ms;
            if self.is_overloaded(now_ms) {
                self.overload.suspended_ms = now_ms;
            }
        }
    }

    /// Whether a gateway was overloaded within the last timeout, so that agents' reports may be outstanding.
    pub fn is_overloaded(&self, now_ms: u64) -> bool {
        self.is_recent(self.overload.overloaded_ms, now_ms)
    }

    /// Whether no agent can be called lost now.
    pub fn is_liveness_suspended(&self, now_ms: u64) -> bool {
        self.is_recent(self.overload.suspended_ms, now_ms)
    }

    /// How long ago a gateway was last overloaded, if one ever was.
    pub fn overloaded_ago_ms(&self, now_ms: u64) -> Option<u64> {
        let at_ms = self.overload.overloaded_ms;
        (at_ms > 0).then(|| now_ms.saturating_sub(at_ms))
    }

    fn is_recent(&self, at_ms: u64, now_ms: u64) -> bool {
        at_ms > 0 && now_ms.saturating_sub(at_ms) < self.timing.lost_after_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::presence::Timing;

    /// The second in which the first of 200 agents is lost, if `silent` of them stop at 0 s and a gateway is overloaded
    /// until `overloaded_s`.
    fn first_loss(silent: u64, overloaded_s: u64) -> Option<u64> {
        let timing = Timing {
            interval_ms: 30_000,
            lost_after_ms: 90_000,
        };
        let mut core = Core::new(timing, 0);
        let uid = |number: u64| Uid::from_wire(&u128::from(number + 1).to_be_bytes()).unwrap();
        let all: Vec<(Uid, bool)> = (0..200).map(|number| (uid(number), false)).collect();
        (10..=2_000).step_by(10).find(|second| {
            let now_ms = second * 1_000;
            for number in silent..200 {
                core.handled(uid(number), *second, [0; 16], ("gateway", 1), now_ms);
            }
            if *second <= overloaded_s {
                core.note_overload(now_ms);
            }
            core.note_silence(core.overdue(&all, now_ms).len(), all.len(), now_ms);
            !core.lost_among(all.clone(), now_ms).is_empty()
        })
    }

    #[test]
    fn one_sign_of_overload_delays_the_verdict_and_both_suspend_it() {
        assert_eq!(first_loss(1, 0), Some(90));
        assert_eq!(first_loss(1, 2_000), Some(360));
        assert_eq!(first_loss(100, 0), Some(360));
        assert_eq!(first_loss(100, 2_000), None);
        assert_eq!(first_loss(100, 1_000), Some(1_080 + 360));
    }
}
