//! The versions of what the processes of a cluster say to each other: in `Caller` between nodes, in `Hello` of gateways.
//!
//! A rolling upgrade starts from the previous release. Each release therefore has a version of its own, and also speaks the
//! one before. All releases up to 0.4.0 speak version 1.

use std::fmt;

/// The oldest release that can share a cluster with this one.
pub const PREVIOUS_RELEASE: &str = "0.6.0";

/// The version of [`PREVIOUS_RELEASE`].
pub const LOWEST: u32 = 3;

/// The version of this release.
pub const HIGHEST: u32 = 4;

/// What one side speaks, and understands: all versions between two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spoken {
    lowest: u32,
    highest: u32,
}

/// The other end speaks nothing that is understood here.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Incompatible {
    #[error(
        "{who} runs a release before {PREVIOUS_RELEASE}, where a rolling upgrade starts: upgrade the cluster to {PREVIOUS_RELEASE} \
         first, or stop all nodes and gateways and upgrade them together"
    )]
    Older { who: String },
    #[error(
        "{who} speaks {spoken} of the cluster's protocol and {here} {}: upgrade the older one first, one release at a time",
        Spoken::OWN
    )]
    Newer {
        who: String,
        spoken: Spoken,
        here: String,
    },
}

// === impl Spoken ===

impl Spoken {
    /// By this software.
    pub const OWN: Spoken = Spoken {
        lowest: LOWEST,
        highest: HIGHEST,
    };

    /// As it is said on the wire. Nothing is said, 0, by software from before there were versions: that is 1. A highest is
    /// not said, 0, from before there were ranges: there is one version only.
    pub fn of(lowest: u32, highest: u32) -> Spoken {
        let lowest = lowest.max(1);
        Spoken {
            lowest,
            highest: highest.max(lowest),
        }
    }
}

impl fmt::Display for Spoken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lowest == self.highest {
            true => write!(f, "version {}", self.lowest),
            false => write!(f, "versions {} to {}", self.lowest, self.highest),
        }
    }
}

/// Can what `who` says be understood `here`, by this software?
pub fn check(who: &str, spoken: Spoken, here: &str) -> Result<(), Incompatible> {
    if spoken.highest < LOWEST {
        return Err(Incompatible::Older {
            who: who.to_owned(),
        });
    }
    if spoken.lowest > HIGHEST {
        return Err(Incompatible::Newer {
            who: who.to_owned(),
            spoken,
            here: here.to_owned(),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_before_the_previous_one_is_refused_with_both_ways_to_upgrade() {
        for (lowest, highest) in [(0, 0), (1, 0), (1, 1), (1, 2)] {
            let refused = check("n2", Spoken::of(lowest, highest), "n1").unwrap_err();
            assert_eq!(
                refused.to_string(),
                "n2 runs a release before 0.6.0, where a rolling upgrade starts: upgrade the cluster to 0.6.0 first, or stop all \
                 nodes and gateways and upgrade them together"
            );
        }
    }

    #[test]
    fn the_previous_release_and_the_next_one_are_understood() {
        for (lowest, highest) in [(2, 3), (3, 3), (3, 4), (4, 5)] {
            assert_eq!(check("n2", Spoken::of(lowest, highest), "n1"), Ok(()));
        }
    }

    #[test]
    fn a_release_after_the_next_one_is_refused_with_what_to_do() {
        let refused = check("n2", Spoken::of(5, 6), "n1").unwrap_err();
        assert_eq!(
            refused.to_string(),
            "n2 speaks versions 5 to 6 of the cluster's protocol and n1 versions 3 to 4: upgrade the older one first, one release at a time"
        );
    }

    #[test]
    fn an_inverted_range_is_its_lowest_version_alone() {
        assert_eq!(Spoken::of(3, 2), Spoken::of(3, 3));
    }
}
