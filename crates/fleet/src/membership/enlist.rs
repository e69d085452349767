//! The rules that decide whether a rollout lists an agent, in order. The first rule that applies leaves the agent out.

use crate::desired_state::{Claim, Snapshot, SnapshotFamily};

/// An agent as a rollout that is about to open sees it.
#[derive(Clone, Debug, Default)]
pub struct Applicant<'a> {
    /// Family and role of its last authorised offer.
    pub owner: Option<(&'a str, &'a str)>,
    /// The family and role that an ownership override names.
    pub granted: Option<(&'a str, &'a str)>,
    /// Roles of the target revision that match it.
    pub roles: Vec<&'a str>,
    pub claims: Vec<Claim<'a>>,
    /// Two agents use its uid.
    pub duplicate: bool,
    /// It is an opamp-bridge that cannot be sent this config.
    pub many_collectors: bool,
    /// It declares AcceptsRemoteConfig.
    pub accepts: bool,
    /// An operator has stopped its collector.
    pub stopped: bool,
    /// Its token, if the family already claims it and has not accepted that.
    pub waiting_token: Option<&'a str>,
}

/// An entry of the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed<'a> {
    /// Role of the target revision.
    pub role: &'a str,
    /// Its owner until its wave opens and after a rollback, if that is another family or role.
    pub taken_from: Option<(&'a str, &'a str)>,
}

/// Why an agent is not on the list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum LeftOut {
    /// The family owns it, but no role of the target matches it.
    #[display("no role of this revision matches it any more: it keeps what it runs")]
    Unclaimed,
    /// Several roles match it.
    #[display("it matches {} roles: {}", _0.len(), _0.join(", "))]
    Ambiguous(Vec<String>),
    #[display("another agent uses the same uid")]
    Duplicate,
    #[display("it is an opamp-bridge that cannot be sent this config")]
    ManyCollectors,
    #[display("{}", otelconfig::judge::gaps::REPORT_ONLY)]
    DoesNotAccept,
    #[display("its collector is stopped by order")]
    Stopped,
    /// A family of higher precedence claims it.
    #[display("shadowed by family {_0}, which has a higher precedence")]
    Shadowed(String),
    /// A family of the same precedence claims it.
    #[display(
        "family {_0} selects it too, with the same precedence: set a higher `precedence` to take it"
    )]
    Tied(String),
    /// It waits for an operator to accept this token. A rollout never does that as a side effect.
    #[display("its token {_0} is not accepted: see `muster tokens accept`")]
    TokenNotAccepted(String),
    /// It has no owner yet, and a family that requires more approvals claims it.
    #[display("it is about to join family {_0}, which requires more approvals")]
    Reserved(String),
    /// A family of higher precedence owns it.
    #[display("it is owned by family {_0}, which has a higher precedence")]
    OwnedByHigher(String),
    /// Its owner has no stable revision, so a rollback could not return it.
    #[display(
        "it is owned by family {_0}, which has no stable revision to give it back to: complete a rollout of that family first, or delete the family"
    )]
    OwnerNotStable(String),
    /// The variables have no row for its value of this attribute or label, and no default.
    #[display("the variables have no row for its `{_0}`, and no default")]
    NoRow(String),
    /// Its value of this attribute or label has changed, and no operator has accepted that.
    #[display("its `{_0}` has changed: restore it, or accept the change of owner")]
    KeyChanged(String),
}

/// `precedence` is the one that the target revision gives the family.
pub fn enlist<'a>(
    family: &str,
    precedence: i64,
    agent: &Applicant<'a>,
    snapshot: &Snapshot,
) -> Result<Listed<'a>, LeftOut> {
    let role = agent.only_role()?;
    // An agent that an override has sent to this role moves without the rollout, so a rollback does not return it.
    let is_other = |owner: &_| *owner != (family, role) && agent.granted != Some((family, role));
    let taken_from = agent.owner.filter(is_other);
    let case = Case {
        family,
        precedence,
        agent,
        snapshot,
    };
    let left_out = None
        // An agent that cannot be sent a config is left out.
        .or_else(|| agent.obstacle())
        // So is one that a family of higher precedence claims.
        .or_else(|| case.shadowed(role))
        // So is a new agent that a family with more approvals claims.
        .or_else(|| case.reserved())
        // So is one that a family of the same precedence claims.
        .or_else(|| case.tied())
        // So is one that waits for its token to be accepted.
        .or_else(|| Some(LeftOut::TokenNotAccepted(agent.waiting_token?.to_owned())))
        // A takeover needs a previous owner that has a lower precedence and a revision to return to.
        .or_else(|| case.refused_takeover(taken_from?.0));
    left_out.map_or(Ok(Listed { role, taken_from }), Err)
}

impl<'a> Applicant<'a> {
    fn only_role(&self) -> Result<&'a str, LeftOut> {
        match self.roles[..] {
            [] => Err(LeftOut::Unclaimed),
            [role] => Ok(role),
            _ => {
                let roles = self.roles.iter().map(|role| (*role).to_owned());
                Err(LeftOut::Ambiguous(roles.collect()))
            }
        }
    }

    fn obstacle(&self) -> Option<LeftOut> {
        let obstacles = [
            (self.duplicate, LeftOut::Duplicate),
            (self.many_collectors, LeftOut::ManyCollectors),
            (!self.accepts, LeftOut::DoesNotAccept),
            (self.stopped, LeftOut::Stopped),
        ];
        let mut obstacles = obstacles.into_iter();
        obstacles.find_map(|(applies, why)| applies.then_some(why))
    }
}

struct Case<'c> {
    family: &'c str,
    precedence: i64,
    agent: &'c Applicant<'c>,
    snapshot: &'c Snapshot,
}

impl Case<'_> {
    /// An agent that the role owns is updated until it moves, because its config must fit those of the other roles.
    fn shadowed(&self, role: &str) -> Option<LeftOut> {
        let (agent, family) = (self.agent, self.family);
        let stays =
            agent.owner == Some((family, role)) && agent.granted.is_none_or(|to| to.0 == family);
        let claim = agent.claims.iter().find(|it| self.is_higher(it.family))?;
        (!stays).then(|| LeftOut::Shadowed(claim.family.to_owned()))
    }

    /// On a tie the agent keeps its owner. An unowned one goes to a family that requires approvals which the other lacks.
    fn tied(&self) -> Option<LeftOut> {
        let (agent, required) = (self.agent, self.snapshot.approvals(self.family).required);
        let mut owners = agent.owner.into_iter().chain(agent.granted);
        if owners.any(|(family, _)| family == self.family) {
            return None;
        }

        let is_equal = |other: &&SnapshotFamily| {
            other.precedence == self.precedence
                && (agent.owner.is_some() || other.approvals.given >= required)
        };
        let claiming = agent.claims.iter().map(|claim| claim.family);
        let other = claiming
            .filter_map(|it| self.other_family(it))
            .find(is_equal)?;
        Some(LeftOut::Tied(other.name.clone()))
    }

    /// Listing an unowned agent is no takeover, so the rollout would not need that family's approvals.
    fn reserved(&self) -> Option<LeftOut> {
        let required = |name| self.snapshot.approvals(name).required;
        let mut claims = self
            .agent
            .owner
            .is_none()
            .then_some(&self.agent.claims)?
            .iter();
        let claim = claims.find(|claim| required(claim.family) > required(self.family))?;
        Some(LeftOut::Reserved(claim.family.to_owned()))
    }

    fn refused_takeover(&self, owner: &str) -> Option<LeftOut> {
        if self.is_higher(owner) {
            return Some(LeftOut::OwnedByHigher(owner.to_owned()));
        }
        let is_inactive = self.other_family(owner)?.stable.is_none();
        is_inactive.then(|| LeftOut::OwnerNotStable(owner.to_owned()))
    }

    fn is_higher(&self, name: &str) -> bool {
        let other = self.other_family(name);
        other.is_some_and(|other| other.precedence > self.precedence)
    }

    fn other_family(&self, name: &str) -> Option<&SnapshotFamily> {
        self.snapshot.family(name).filter(|_| name != self.family)
    }
}

// === impl LeftOut ===

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::desired_state::{OwnerChange, RevisionNumber, SnapshotFamily};

    fn snapshot() -> Snapshot {
        let family = |(name, precedence, stable): (&str, i64, Option<u64>)| SnapshotFamily {
            beside: vec![],
            name: name.into(),
            precedence,
            approvals: Default::default(),
            stable: stable.map(RevisionNumber),
            revisions: BTreeMap::new(),
            owner_change: OwnerChange::Ask,
            rollout: None,
            returns: Default::default(),
            tokens: Default::default(),
            rolled_back: vec![],
            unfinished: vec![],
        };
        let families = [
            ("top", 9, Some(1)),
            ("web", 5, Some(1)),
            ("low", 1, Some(1)),
        ];
        Snapshot {
            families: families
                .into_iter()
                .chain([("new", 0, None)])
                .map(family)
                .collect::<Vec<_>>()
                .into(),
            ..Snapshot::default()
        }
    }

    fn owned(owner: Option<(&'static str, &'static str)>) -> Applicant<'static> {
        Applicant {
            owner,
            roles: vec!["agent"],
            accepts: true,
            ..Applicant::default()
        }
    }

    fn of_web(agent: &Applicant<'static>) -> Result<Listed<'static>, LeftOut> {
        enlist("web", 5, agent, &snapshot())
    }

    #[test]
    fn an_unowned_agent_is_left_to_a_family_that_requires_more_approvals() {
        let mut snapshot = snapshot();
        snapshot.families[2].approvals.required = 1;
        let agent = Applicant {
            owner: None,
            claims: vec![Claim {
                family: "low",
                roles: vec!["agent"],
            }],
            roles: vec!["agent"],
            accepts: true,
            ..Applicant::default()
        };
        assert_eq!(
            enlist("web", 5, &agent, &snapshot),
            Err(LeftOut::Reserved("low".into()))
        );
    }

    #[test]
    fn a_tie_takes_no_agent_and_leaves_the_owner_its_own() {
        let claimed = |owner| Applicant {
            claims: vec![Claim {
                family: "low",
                roles: vec!["agent"],
            }],
            ..owned(owner)
        };
        let at_the_precedence_of_low = |owner| enlist("web", 1, &claimed(owner), &snapshot());

        for owner in [None, Some(("low", "agent"))] {
            let left_out = at_the_precedence_of_low(owner);
            assert_eq!(left_out, Err(LeftOut::Tied("low".into())));
        }
        assert!(at_the_precedence_of_low(Some(("web", "agent"))).is_ok());
    }

    #[test]
    fn a_list_says_whom_each_member_is_taken_from() {
        let listed = |taken_from| {
            Ok(Listed {
                role: "agent",
                taken_from,
            })
        };
        assert_eq!(of_web(&owned(None)), listed(None));
        assert_eq!(of_web(&owned(Some(("web", "agent")))), listed(None));
        for other in [("low", "node"), ("gone", "agent"), ("web", "gateway")] {
            assert_eq!(of_web(&owned(Some(other))), listed(Some(other)));
        }
    }

    #[test]
    fn who_is_left_out_is_told_why() {
        let why = |agent: Applicant<'static>| of_web(&agent).unwrap_err().to_string();
        let able = || owned(None);
        let by = |family| {
            vec![Claim {
                family,
                roles: vec!["x"],
            }]
        };
        assert_eq!(
            [
                why(Applicant {
                    roles: vec![],
                    ..able()
                }),
                why(Applicant {
                    roles: vec!["a", "b"],
                    ..able()
                }),
                why(Applicant {
                    duplicate: true,
                    ..able()
                }),
                why(Applicant {
                    many_collectors: true,
                    ..able()
                }),
                why(Applicant {
                    accepts: false,
                    ..able()
                }),
                why(Applicant {
                    stopped: true,
                    ..able()
                }),
                why(Applicant {
                    claims: by("top"),
                    ..able()
                }),
                why(owned(Some(("top", "x")))),
                why(owned(Some(("new", "x")))),
            ],
            [
                "no role of this revision matches it any more: it keeps what it runs",
                "it matches 2 roles: a, b",
                "another agent uses the same uid",
                "it is an opamp-bridge that cannot be sent this config",
                otelconfig::judge::gaps::REPORT_ONLY,
                "its collector is stopped by order",
                "shadowed by family top, which has a higher precedence",
                "it is owned by family top, which has a higher precedence",
                "it is owned by family new, which has no stable revision to give it back to: complete a rollout of that family first, or delete the family",
            ]
        );
        assert!(
            of_web(&Applicant {
                claims: by("low"),
                ..able()
            })
            .is_ok()
        );
    }
}
