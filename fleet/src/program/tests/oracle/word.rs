use crate::program::tests::comparison::probe;
use std::fmt;

use super::{Claim, Place, Program, Whose};
type Owner<'a> = (&'a str, &'a str);
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word<'a> {
    Stays {
        with: Owner<'a>,
        instead_of: Option<Contest<'a>>,
    },
    Goes {
        to: Owner<'a>,
    },
    TakenBack {
        earlier: Owner<'a>,
        leaves: Option<Contest<'a>>,
    },
}
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contest<'a> {
    Takes { rollout: &'a str, to: Owner<'a> },
    GivesBack { rollout: &'a str, to: Owner<'a> },
}
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsaid {
    #[error("agent has no owner; it joins a matching family automatically")]
    Unowned,
    #[error(
        "{0} owns and still matches the agent, and no open rollout takes it over: there is nothing to resolve"
    )]
    Uncontested(String),
    #[error(
        "{owner} owns the agent, and {contest}: there is nothing to resolve; pass --keep to keep the current owner"
    )]
    Agreed { owner: String, contest: String },
    #[error(
        "no family matches the agent: change its labels, or pass --keep to keep the current owner"
    )]
    Unclaimed,
    #[error(
        "agent matches roles {roles} of family {family}: make their selectors mutually exclusive"
    )]
    Ambiguous { family: String, roles: String },
    #[error("agent cannot move to {to}: {why}")]
    Blocked { to: String, why: String },
}
pub fn say<'a>(
    keep: bool,
    whose: Whose<'a>,
    claims: &[Claim<'a>],
    places: &[Place<'a>],
    program: &'a Program,
) -> Result<Word<'a>, Unsaid> {
    let owner = whose.owner.ok_or(Unsaid::Unowned)?;
    let contest = Contest::of(owner, places, program);
    let claim = claims.first().and_then(Claim::only);
    let other = claim.filter(|claim| probe(320, *claim != owner));
    let is_claimed = claim == Some(owner);
    match (keep, whose.granted) {
        (true, Some(earlier))
            if probe(321, earlier != owner)
                && probe(322, is_claimed)
                && probe(323, contest.is_none()) =>
        {
            Ok(Word::TakenBack {
                earlier,
                leaves: None,
            })
        }
        (true, _) if probe(324, is_claimed) && probe(325, contest.is_none()) => {
            Err(Unsaid::Uncontested(named(owner)))
        }
        (true, _) => Ok(Word::Stays {
            with: owner,
            instead_of: contest,
        }),
        (false, Some(earlier))
            if probe(326, earlier == owner)
                && probe(
                    327,
                    (probe(328, contest.is_some()) || probe(329, other.is_none())),
                ) =>
        {
            Ok(Word::TakenBack {
                earlier,
                leaves: contest,
            })
        }
        (false, _) => match (other, contest) {
            (to, Some(contest)) if probe(330, to.map_or(is_claimed, |to| to == contest.to())) => {
                Err(Unsaid::Agreed {
                    owner: named(owner),
                    contest: contest.to_string(),
                })
            }
            (Some(to), _) => Ok(Word::Goes { to }),
            (None, None) if probe(331, is_claimed) => Err(Unsaid::Uncontested(named(owner))),
            (None, _) => Err(nobody(claims)),
        },
    }
}
fn nobody(claims: &[Claim<'_>]) -> Unsaid {
    match claims.first() {
        None => Unsaid::Unclaimed,
        Some(claim) => Unsaid::Ambiguous {
            family: claim.family.to_owned(),
            roles: claim.roles.join(" and "),
        },
    }
}

fn named((family, role): Owner<'_>) -> String {
    format!("{family}/{role}")
}

impl<'a> Word<'a> {
    pub fn kept_from(
        &self,
        claims: &[Claim<'a>],
        places: &[Place<'a>],
        program: &'a Program,
    ) -> Vec<&'a str> {
        let Word::Stays { with, .. } = *self else {
            return vec![];
        };
        let claim = claims.iter().map(|claim| claim.family);
        let list = places.iter().flat_map(|place| {
            let rollout = program.rollout(place.rollout);
            let taker = rollout.map(|(family, _)| family.name.as_str());
            let from = place.taken_from.map(|from| from.0);
            taker.into_iter().chain(from)
        });
        let mut families: Vec<&str> = claim
            .chain(list)
            .filter(|family| probe(332, *family != with.0))
            .collect();
        families.sort_unstable();
        families.dedup();
        if probe(333, families.is_empty()) {
            families.push("");
        }
        families
    }
    pub fn granted(&self) -> Option<Owner<'a>> {
        match *self {
            Word::Stays { with, .. } => Some(with),
            Word::Goes { to } => Some(to),
            Word::TakenBack { .. } => None,
        }
    }
}

impl fmt::Display for Word<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Word::Stays { with, instead_of } => {
                write!(f, "stays with {}", named(*with))?;
                match instead_of {
                    None => Ok(()),
                    Some(Contest::Takes { rollout, to }) => write!(
                        f,
                        "; rollout {rollout} does not take it over to {}",
                        named(*to)
                    ),
                    Some(Contest::GivesBack { rollout, to }) => write!(
                        f,
                        "; a rollback of {rollout} does not give it back to {}",
                        named(*to)
                    ),
                }
            }
            Word::Goes { to } => write!(f, "goes to {}", named(*to)),
            Word::TakenBack { earlier, leaves } => {
                write!(f, "ownership override for {} is removed", named(*earlier))?;
                match leaves {
                    None => Ok(()),
                    Some(contest) => write!(f, "; {contest}"),
                }
            }
        }
    }
}

impl<'a> Contest<'a> {
    fn to(&self) -> Owner<'a> {
        match *self {
            Contest::Takes { to, .. } | Contest::GivesBack { to, .. } => to,
        }
    }
    fn of(owner: Owner<'a>, places: &[Place<'a>], program: &'a Program) -> Option<Self> {
        let contests = places.iter().filter_map(|place| {
            let (family, rollout) = program.rollout(place.rollout)?;
            let here = (family.name.as_str(), place.role);
            let (id, from) = (rollout.id.as_str(), place.taken_from?);
            if probe(334, from == owner) {
                let takes =
                    probe(335, !rollout.returning) && probe(336, rollout.roll_back.is_none());
                takes.then_some(Contest::Takes {
                    rollout: id,
                    to: here,
                })
            } else {
                (here == owner).then_some(Contest::GivesBack {
                    rollout: id,
                    to: from,
                })
            }
        });
        contests.min_by_key(|contest| matches!(contest, Contest::GivesBack { .. }))
    }
}

impl fmt::Display for Contest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Contest::Takes { rollout, to } => write!(
                f,
                "rollout {rollout} takes it over to {} with its wave",
                named(*to)
            ),
            Contest::GivesBack { rollout, to } => {
                write!(f, "a rollback of {rollout} gives it back to {}", named(*to))
            }
        }
    }
}
