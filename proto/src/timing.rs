//! The timers by which the processes of a cluster detect failures. Every node and gateway needs the same values.
//!
//! The offer lease is not among them: a halt is only safe if all versions of Muster agree on it.

use std::time::Duration;

/// How often a leader checks that it still has a quorum.
const QUORUM_CHECK: Duration = Duration::from_secs(1);

/// Failure-detection timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Time between Raft heartbeats.
    pub heartbeat: Duration,
    /// A leader stops answering agents after this long without a quorum.
    pub quorum: Duration,
    /// A gateway stops answering from memory after this long without a message from the leader's node.
    pub contact: Duration,
}

impl Timing {
    /// Suits round trips below 500 ms.
    pub const DEFAULT: Timing = Timing {
        heartbeat: Duration::from_millis(500),
        quorum: Duration::from_secs(9),
        contact: Duration::from_secs(10),
    };

    /// The shortest election timeout: two heartbeats may be missed.
    pub fn election_min(&self) -> Duration {
        self.heartbeat * 5 / 2
    }

    /// The longest election timeout, which is also Raft's leader lease.
    pub fn election_max(&self) -> Duration {
        self.heartbeat * 4
    }

    /// How long after an election a gateway that is cut off together with the old leader may still answer agents.
    pub fn deposed(&self) -> Duration {
        self.quorum + QUORUM_CHECK + self.contact
    }
}

/// Reads `NAME=DURATION,...`. Timers that are not named keep their defaults.
pub fn parse(text: &str) -> Result<Timing, String> {
    let mut timing = Timing::DEFAULT;
    for setting in text.split(',').filter(|setting| !setting.trim().is_empty()) {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        // Nodes report to gateways once a second, and an offer lease of 3 s must outlast a few heartbeats.
        let (timer, least_ms, most_ms) = match name.trim() {
            "heartbeat" => (&mut timing.heartbeat, 100, 1_000),
            "quorum" => (&mut timing.quorum, 2_000, 60_000),
            "contact" => (&mut timing.contact, 3_000, 60_000),
            _ => {
                return Err(format!(
                    "unknown timer `{name}`; use heartbeat, quorum or contact"
                ));
            }
        };
        let (least, most) = (
            Duration::from_millis(least_ms),
            Duration::from_millis(most_ms),
        );
        *timer = crate::duration::parse(value.trim())
            .ok()
            .filter(|duration| (least..=most).contains(duration))
            .ok_or_else(|| format!("{name} must be a duration from {least:?} to {most:?}"))?;
    }
    if timing.quorum < 2 * timing.election_max() {
        return Err(
            "quorum must be at least 8 heartbeats, the time that an election can take".to_owned(),
        );
    }
    Ok(timing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnamed_timers_keep_their_defaults() {
        assert_eq!(parse(""), parse("heartbeat=500ms,quorum=9s,contact=10s"));
        let timing = parse("quorum=4s, contact = 5s").unwrap();
        assert_eq!(timing.deposed(), Duration::from_secs(10));
        assert_eq!(timing.election_min(), Duration::from_millis(1250));
        assert_eq!(timing.election_max(), Duration::from_secs(2));
    }

    #[test]
    fn timers_that_cannot_work_are_refused() {
        for text in [
            "lease=1s",
            "quorum",
            "contact=1s",
            "heartbeat=0s",
            "quorum=3s",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
