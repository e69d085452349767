//! Whether a workload without a connected pod has vanished.
//!
//! A Helm rollback replaces each pod with one that never reaches Muster. From here, that looks the same as a workload that
//! was removed, so both are unknown until an operator says which it was.

use serde::{Deserialize, Serialize};

/// How long the replacement of a workload's only pod may take to connect.
const REPLACEMENT_MS: u64 = 30_000;
/// A pod that falls silent this soon after the last goodbye was killed by the same change.
const KILLED_MS: u64 = 60_000;

/// How the pods of one workload last left. Times are 0 if none did.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Departures {
    pub goodbye_ms: u64,
    /// When a pod that may still be running was last heard from.
    pub silence_ms: u64,
}

impl Departures {
    #[must_use]
    pub fn join(self, other: Departures) -> Departures {
        Departures {
            goodbye_ms: self.goodbye_ms.max(other.goodbye_ms),
            silence_ms: self.silence_ms.max(other.silence_ms),
        }
    }

    /// A workload that has only fallen silent, as behind a cut link, keeps its config instead.
    pub fn has_vanished(self, now_ms: u64) -> bool {
        self.goodbye_ms != 0
            && now_ms >= self.goodbye_ms + REPLACEMENT_MS
            && self.silence_ms <= self.goodbye_ms + KILLED_MS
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
            };
            assert_eq!(
                departures.has_vanished(1_000_000),
                expected,
                "{departures:?}"
            );
        }
    }
}
