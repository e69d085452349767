//! Why a member is excluded, and how many agents a rollout may reach without confirmation.
//!
//! Members are the agents present when the rollout opens, and their replacements (see [`crate::churn`]). Other agents
//! that join are *late*, and are not counted in any wave.

pub mod enlist;

use primitives::advice::{Advice, Remedy};
use primitives::wording::plural;

/// Why a rollout cannot configure one of its members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exclusion {
    /// Two agents use its uid.
    Duplicate,
    /// An operator has stopped its collector.
    Stopped,
    /// Another family owns it now, or another role of this one.
    ReOwned,
    /// It stopped matching its role before it was offered anything.
    Relabelled,
    /// It has come to match several roles.
    AmbiguousRole,
    /// It does not accept remote configuration.
    DoesNotAccept,
    /// It is an opamp-bridge that cannot be sent this config.
    ManyCollectors,
    /// Its build lacks a component that the config needs.
    LacksComponents,
    /// The variables have no row for it, or its key has changed.
    OtherRow,
    /// Its role no longer accepts its token.
    TokenNotAccepted,
    /// It has been given another uid.
    Reassigned,
    /// After a restore it runs a config that the store did not give it last. An operator must retry it.
    Conflict,
}

/// The causes of each [`Exclusion`], of which several may apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Circumstances {
    pub duplicate: bool,
    pub reassigned: bool,
    pub re_owned: bool,
    pub stopped: bool,
    /// Such a member keeps the target, whatever becomes of its labels and its build.
    pub was_offered: bool,
    /// How many roles of the target match it; 0 if its listed role is not among them.
    pub roles: usize,
    /// It declares AcceptsRemoteConfig.
    pub accepts: bool,
    pub many_collectors: bool,
    pub lacks_components: bool,
    pub other_row: bool,
    pub token_not_accepted: bool,
    pub conflict: bool,
}

/// The exclusion that an operator must fix first.
pub fn exclusion(c: &Circumstances) -> Option<Exclusion> {
    if c.duplicate {
        return Some(Exclusion::Duplicate);
    }
    if c.reassigned {
        return Some(Exclusion::Reassigned);
    }
    if c.conflict {
        return Some(Exclusion::Conflict);
    }
    if c.stopped {
        return Some(Exclusion::Stopped);
    }
    if c.re_owned {
        return Some(Exclusion::ReOwned);
    }
    if c.many_collectors {
        return Some(Exclusion::ManyCollectors);
    }
    if !c.accepts {
        return Some(Exclusion::DoesNotAccept);
    }
    if c.token_not_accepted {
        return Some(Exclusion::TokenNotAccepted);
    }
    if c.was_offered {
        return None;
    }
    match c.roles {
        0 => Some(Exclusion::Relabelled),
        1 if c.other_row => Some(Exclusion::OtherRow),
        1 if c.lacks_components => Some(Exclusion::LacksComponents),
        1 => None,
        _ => Some(Exclusion::AmbiguousRole),
    }
}

/// How many agents a family may reach without saying so: twice what it owns, or a hundred more, whichever is more.
pub fn reach_limit(owned: u64) -> u64 {
    owned.saturating_mul(2).max(owned.saturating_add(100))
}

/// What an activation would reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Family.
    pub family: String,
    /// Agents that it owns now.
    pub owned: u64,
    /// Members that the rollout would have.
    pub members: u64,
    /// Agents taken from other families, by family.
    pub takeovers: Vec<(String, u64)>,
}

/// Why an activation is refused: it reaches further than anybody has said.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.advice())]
pub enum ReachExceeded {
    /// More agents than the limit.
    Members {
        /// Family.
        family: String,
        /// Agents that it owns now.
        owned: u64,
        /// Members.
        members: u64,
        /// The limit.
        limit: u64,
    },
    /// Agents of other families.
    Takeover {
        /// Family.
        family: String,
        /// Whose agents, in words.
        taken: String,
        /// Members.
        members: u64,
    },
    /// A number, but another one than the preview showed.
    OtherNumber {
        /// Family.
        family: String,
        /// As given.
        given: u64,
        /// Members.
        members: u64,
    },
}

impl ReachExceeded {
    pub fn advice(&self) -> Advice {
        match self {
            Self::Members { family, owned, members, limit } => Advice::new(format!(
                "this rollout reaches {members} agents, above the limit of {limit} for family {family}, which owns {owned}: to confirm, start it "
            ))
            .remedy(Remedy::Reach(*members)),
            Self::Takeover { family, taken, members } => Advice::new(format!("family {family} would take {taken}: to confirm, start the rollout "))
                .remedy(Remedy::Reach(*members)),
            Self::OtherNumber { family, given, members } => Advice::new(format!(
                "the preview of family {family} reaches {members} agents, not {given}: review it, then pass --reach {members}"
            )),
        }
    }
}

/// May this activation go on, given what was said with `--reach`?
pub fn check_reach(reach: &Reach, given: Option<u64>) -> Result<(), ReachExceeded> {
    let Reach {
        family,
        owned,
        members,
        takeovers,
    } = reach;
    let (family, limit) = (family.clone(), reach_limit(*owned));
    match given {
        Some(given) if given == *members => Ok(()),
        Some(given) => Err(ReachExceeded::OtherNumber {
            family,
            given,
            members: *members,
        }),
        None if !takeovers.is_empty() => {
            let taken = takeovers
                .iter()
                .map(|(from, agents)| format!("{} from family {from}", plural(*agents, "agent")));
            Err(ReachExceeded::Takeover {
                family,
                taken: taken.collect::<Vec<_>>().join(" and "),
                members: *members,
            })
        }
        None if *members > limit => Err(ReachExceeded::Members {
            family,
            owned: *owned,
            members: *members,
            limit,
        }),
        None => Ok(()),
    }
}

// === impl Exclusion ===

impl Exclusion {
    /// Why, in words that name the way out.
    pub fn why(self) -> &'static str {
        match self {
            Exclusion::Duplicate => {
                "another agent uses the same uid: give one of them a new uid, then retry it"
            }
            Exclusion::Stopped => "an operator stopped its collector: start it again",
            Exclusion::ReOwned => "another family or role owns it now",
            Exclusion::Relabelled => {
                "it no longer matches its role: restore its labels, or move it to the family that claims it"
            }
            Exclusion::AmbiguousRole => {
                "it matches more than one role: make the selectors exclude each other"
            }
            Exclusion::DoesNotAccept => {
                "it does not accept remote configuration: run it under a Supervisor with `accepts_remote_config`"
            }
            Exclusion::ManyCollectors => {
                "it is an opamp-bridge or an SDK, and cannot be sent this config"
            }
            Exclusion::LacksComponents => {
                "its build lacks a component that the config needs: upgrade the collector"
            }
            Exclusion::OtherRow => {
                "its key has changed or has no row: restore the key, add a row, or accept the change"
            }
            Exclusion::TokenNotAccepted => "its role does not accept its token",
            Exclusion::Reassigned => "it speaks with a new uid now",
            Exclusion::Conflict => {
                "it runs a config that is not what this restored server gave it last: look at it, then `muster agents retry` it"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn able() -> Circumstances {
        Circumstances {
            accepts: true,
            roles: 1,
            ..Circumstances::default()
        }
    }

    #[test]
    fn each_circumstance_excludes_under_its_own_name() {
        assert_eq!(exclusion(&able()), None);
        let cases = [
            (
                Circumstances {
                    duplicate: true,
                    ..able()
                },
                Exclusion::Duplicate,
            ),
            (
                Circumstances {
                    reassigned: true,
                    ..able()
                },
                Exclusion::Reassigned,
            ),
            (
                Circumstances {
                    conflict: true,
                    ..able()
                },
                Exclusion::Conflict,
            ),
            (
                Circumstances {
                    re_owned: true,
                    ..able()
                },
                Exclusion::ReOwned,
            ),
            (
                Circumstances {
                    many_collectors: true,
                    ..able()
                },
                Exclusion::ManyCollectors,
            ),
            (
                Circumstances {
                    accepts: false,
                    ..able()
                },
                Exclusion::DoesNotAccept,
            ),
            (Circumstances { roles: 0, ..able() }, Exclusion::Relabelled),
            (
                Circumstances { roles: 2, ..able() },
                Exclusion::AmbiguousRole,
            ),
            (
                Circumstances {
                    lacks_components: true,
                    ..able()
                },
                Exclusion::LacksComponents,
            ),
        ];
        for (circumstances, expected) in cases {
            assert_eq!(exclusion(&circumstances), Some(expected));
            assert!(!expected.why().is_empty());
        }
    }

    #[test]
    fn relabelling_does_not_exclude_a_member_that_was_offered_the_target() {
        let touched = Circumstances {
            roles: 0,
            was_offered: true,
            ..able()
        };
        assert_eq!(exclusion(&touched), None);
    }

    #[test]
    fn the_reach_limit_is_twice_what_is_owned_or_a_hundred_more() {
        assert_eq!(reach_limit(0), 100);
        assert_eq!(reach_limit(100), 200);
        assert_eq!(reach_limit(5_000), 10_000);
        assert_eq!(reach_limit(u64::MAX), u64::MAX);
    }

    #[test]
    fn reaching_too_far_is_refused_with_the_number_to_say() {
        let typo = Reach {
            family: "pii".into(),
            owned: 12,
            members: 9_412,
            takeovers: vec![],
        };
        assert_eq!(
            check_reach(&typo, None).unwrap_err().to_string(),
            "this rollout reaches 9412 agents, above the limit of 112 for family pii, which owns 12: to confirm, start it with --reach 9412"
        );
        assert_eq!(
            check_reach(&typo, Some(9_000)).unwrap_err().to_string(),
            "the preview of family pii reaches 9412 agents, not 9000: review it, then pass --reach 9412"
        );
        assert_eq!(check_reach(&typo, Some(9_412)), Ok(()));
        let takes = Reach {
            members: 20,
            takeovers: vec![("web".into(), 3), ("db".into(), 1)],
            ..typo
        };
        assert_eq!(
            check_reach(&takes, None).unwrap_err().to_string(),
            "family pii would take 3 agents from family web and 1 agent from family db: to confirm, start the rollout with --reach 20"
        );
        let small = Reach {
            takeovers: vec![],
            ..takes
        };
        assert_eq!(check_reach(&small, None), Ok(()));
    }
}
