//! The versions of what the processes of a cluster say to each other: in `Caller` between nodes, in `Hello` of gateways.
//!
//! A rolling upgrade starts from the previous release. Each release therefore has a version of its own, and also speaks the
//! one before. All releases up to 0.4.0 speak version 1, so nodes tell those apart with [`check_release`].

use std::fmt;

use primitives::selector::Version;

/// The oldest release that can share a cluster with this one.
pub const PREVIOUS_RELEASE: &str = "0.4.0";

/// The version of [`PREVIOUS_RELEASE`].
pub const LOWEST: u32 = 1;

/// The version of this release.
pub const HIGHEST: u32 = 2;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{who} runs {release}, and a rolling upgrade starts from {PREVIOUS_RELEASE}: upgrade the cluster to {PREVIOUS_RELEASE} first, \
     or stop all nodes and gateways and upgrade them together"
)]
pub struct Outdated {
    who: String,
    release: String,
}

/// Refuses a release before [`PREVIOUS_RELEASE`].
pub fn check_release(who: impl fmt::Display, release: &str) -> Result<(), Outdated> {
    match Version::parse(release) < Version::parse(PREVIOUS_RELEASE) {
        true => Err(Outdated {
            who: who.to_string(),
            release: release.to_owned(),
        }),
        false => Ok(()),
    }
}

/// What one side speaks, and understands: all versions between two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spoken {
    lowest: u32,
    highest: u32,
}

/// The other end speaks nothing that is understood here.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{who} speaks {spoken} of the cluster's protocol and {here} {own}: upgrade the older one first, one release at a time"
)]
pub struct Incompatible {
    who: String,
    spoken: Spoken,
    here: String,
    own: Spoken,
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

    fn meets(self, other: Spoken) -> bool {
        self.lowest <= other.highest && other.lowest <= self.highest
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
    understood(who, spoken, here, Spoken::OWN)
}

fn understood(who: &str, spoken: Spoken, here: &str, own: Spoken) -> Result<(), Incompatible> {
    if spoken.meets(own) {
        return Ok(());
    }
    Err(Incompatible {
        who: who.to_owned(),
        spoken,
        here: here.to_owned(),
        own,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_before_the_previous_one_is_refused_with_both_ways_to_upgrade() {
        for release in ["0.4.0", "0.4.0+gfadbeff9", "0.5.0", "0.10.0"] {
            assert_eq!(check_release("n2", release), Ok(()));
        }
        assert_eq!(
            check_release("n2", "0.3.0").unwrap_err().to_string(),
            "n2 runs 0.3.0, and a rolling upgrade starts from 0.4.0: upgrade the cluster to 0.4.0 first, or stop all nodes and \
             gateways and upgrade them together"
        );
    }

    #[test]
    fn who_says_nothing_is_of_the_first_version_and_another_version_is_refused_with_what_to_do() {
        assert_eq!(
            LOWEST, 1,
            "0 is the first version, and all that software without ranges knows"
        );
        assert_eq!(check("n2", Spoken::of(0, 0), "n1"), Ok(()));
        assert_eq!(check("n2", Spoken::of(1, 0), "n1"), Ok(()));
        let refused = check("n2", Spoken::of(3, 0), "n1").unwrap_err().to_string();
        assert_eq!(
            refused,
            "n2 speaks version 3 of the cluster's protocol and n1 versions 1 to 2: upgrade the older one first, one release at a time"
        );
    }

    #[test]
    fn who_speaks_the_version_before_as_well_is_understood_and_who_does_not_any_more_is_refused() {
        assert_eq!(check("n2", Spoken::of(1, 2), "n1"), Ok(()));
        let between = |spoken, own| understood("n2", spoken, "n1", own).is_ok();
        let (first, second, third) = (Spoken::of(1, 1), Spoken::of(1, 2), Spoken::of(2, 3));
        for (one, other) in [(first, second), (second, third), (second, second)] {
            assert!(between(one, other) && between(other, one));
        }
        assert!(!between(first, third) && !between(third, first));
        let refused = understood("n2", third, "n1", first).unwrap_err();
        let said = refused.to_string();
        assert!(said.starts_with("n2 speaks versions 2 to 3 "), "{said}");
        // Nonsense is the lowest alone.
        assert_eq!(Spoken::of(3, 2), Spoken::of(3, 3));
    }
}
