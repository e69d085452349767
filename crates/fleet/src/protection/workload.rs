//! Whether a workload without a connected pod has vanished.
//!
//! A Helm rollback replaces each pod with one that never reaches Muster. From here, that looks the same as a workload that
//! was removed, so both are unknown until an operator says which it was.

use serde::{Deserialize, Serialize};

/// How long the replacement of a workload's only pod may take to connect.
pub const REPLACEMENT_MS: u64 = 30_000;
/// A pod that falls silent this soon after the last goodbye was killed by the same change.
const KILLED_MS: u64 = 60_000;
/// The longest step of a rolling update. It is the default progress deadline of a Deployment.
const STEP_MS: u64 = 600_000;

/// How the pods of one workload last left. Times are 0 if none did.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Departures {
    pub goodbye_ms: u64,
    /// When a pod that may still be running was last heard from.
    pub silence_ms: u64,
    /// When the newest of these pods first connected.
    pub joined_ms: u64,
}

impl Departures {
    #[must_use]
    pub fn join(self, other: Departures) -> Departures {
        Departures {
            goodbye_ms: self.goodbye_ms.max(other.goodbye_ms),
            silence_ms: self.silence_ms.max(other.silence_ms),
            joined_ms: self.joined_ms.max(other.joined_ms),
        }
    }

    /// A workload that has only fallen silent, as behind a cut link, keeps its config instead.
    pub fn has_vanished(self, now_ms: u64) -> bool {
        self.goodbye_ms != 0
            && now_ms >= self.goodbye_ms + REPLACEMENT_MS
            && self.silence_ms <= self.goodbye_ms + KILLED_MS
    }

    /// The first goodbye of the change that removed the workload. Kubernetes replaces pods a few at a time, so those that
    /// left first had unmanaged successors long before the last one left.
    pub fn began_ms(self, mut goodbyes_ms: Vec<u64>) -> u64 {
        goodbyes_ms.sort_unstable();
        let earlier = goodbyes_ms
            .into_iter()
            .rev()
            .filter(|it| *it >= self.joined_ms);
        earlier.fold(self.goodbye_ms, |began_ms, it| {
            match it + STEP_MS >= began_ms {
                true => began_ms.min(it),
                false => began_ms,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_vanishes_by_goodbyes_and_not_by_a_restart_or_a_later_silence() {
        for (goodbye_s, silence_s, expected) in [
            (900, 0, true),
            (900, 100, true),
            (900, 930, true),
            (980, 0, false),
            (100, 900, false),
            (0, 900, false),
        ] {
            let departures = Departures {
                goodbye_ms: goodbye_s * 1000,
                silence_ms: silence_s * 1000,
                joined_ms: 0,
            };
            assert_eq!(
                departures.has_vanished(1_000_000),
                expected,
                "{departures:?}"
            );
        }
    }

    #[test]
    fn a_removal_begins_after_the_last_new_pod_and_after_any_long_pause() {
        for (joined_s, began_s) in [(0, 1_000), (1_200, 1_500), (1_999, 2_000)] {
            let departures = Departures {
                goodbye_ms: 2_000_000,
                silence_ms: 0,
                joined_ms: joined_s * 1000,
            };
            let goodbyes_ms = [1_500, 100, 2_000, 1_000].map(|it| it * 1000);
            assert_eq!(departures.began_ms(goodbyes_ms.into()), began_s * 1000);
        }
    }
}
