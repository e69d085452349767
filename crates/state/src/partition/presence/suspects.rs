//! Which agents can time out soon, so that a leader need not read every agent each second.

use proto::uid::Uid;

use super::Core;
use crate::rising::Rising;

/// The longest time between two scans of all connected agents.
const SCAN_EVERY_MAX_MS: u64 = 10_000;

/// The result of the last full scan.
#[derive(Default)]
pub(super) struct Suspects {
    /// In ascending order.
    uids: Vec<Uid>,
    /// No other agent of that scan can time out before then.
    until_ms: u64,
}

impl Core {
    /// The only agents that can be lost now, in ascending order. `None` if it is time for [`Core::find_suspects`].
    ///
    /// An agent that connected since the scan waits for the next one, which comes within a third of its timeout.
    pub fn suspects(&self, now_ms: u64) -> Option<Vec<Uid>> {
        (now_ms < self.suspects.until_ms).then(|| self.suspects.uids.clone())
    }

    /// Keeps the connected agents, in ascending order, that time out before the next scan if they stay silent.
    pub fn find_suspects(&mut self, connected: &mut Vec<(Uid, bool)>, now_ms: u64) {
        let lost_after_ms = self.timing.lost_after_ms;
        let until_ms = now_ms + SCAN_EVERY_MAX_MS.min(lost_after_ms / 3);
        // Both times only move forward. Whatever else excuses silence can end at any moment, so it is ignored here.
        let counts_from_ms = self.grace.since_ms(None).unwrap_or(0);
        let mut live = Rising::of(&self.live);
        connected.retain(|(uid, _)| {
            let seen_ms = live.find(uid).map_or(0, |live| live.seen_ms);
            seen_ms.max(counts_from_ms) + lost_after_ms <= until_ms
        });
        let uids = connected.iter().map(|(uid, _)| *uid).collect();
        self.suspects = Suspects { uids, until_ms };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::presence::Timing;

    #[test]
    fn suspects_find_each_lost_agent_in_the_same_second_as_a_full_scan() {
        let timing = Timing {
            interval_ms: 30_000,
            lost_after_ms: 90_000,
        };
        let mut core = Core::new(timing, 0);
        let uid = |number: u64| Uid::from_wire(&u128::from(number + 1).to_be_bytes()).unwrap();
        let all: Vec<(Uid, bool)> = (0..300)
            .map(|number| (uid(number), number % 7 == 0))
            .collect();
        let (mut read, mut lost) = (0, Vec::new());
        for second in 1..300 {
            let now_ms = second * 1000;
            // Every tenth agent falls silent, each at another time.
            let speaks = |number: &u64| {
                number % 30 == second % 30 && (!number.is_multiple_of(10) || second < number / 2)
            };
            for number in (0..300).filter(speaks) {
                core.handled(uid(number), second, [0; 16], ("gateway", 1), now_ms);
            }
            if second == 255 {
                core.closed(uid(140), 1);
            }
            let mut watched = all.clone();
            match core.suspects(now_ms) {
                Some(suspects) => watched.retain(|(uid, _)| suspects.contains(uid)),
                None => core.find_suspects(&mut watched, now_ms),
            }
            read += watched.len();
            lost = core.lost_among(watched, now_ms);
            assert_eq!(
                lost,
                core.lost_among(all.clone(), now_ms),
                "second {second}"
            );
        }
        assert!(lost.contains(&uid(140)) && lost.contains(&uid(290)) && !lost.contains(&uid(280)));
        assert!(read < 300 * 300 / 10, "{read}");
    }
}
