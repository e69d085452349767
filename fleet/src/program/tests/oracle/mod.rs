//! The previous implementation, with every condition wrapped in `probe`.

#![allow(dead_code, unused_imports, unused_parens, clippy::all)]

mod approvals;
mod back;
mod desired;
mod join;
mod pins;
pub mod word;

use crate::program::tests::comparison::probe;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::program::{
    Approvals, Condition, Epoch, Lapsed, OwnerChange, PinTarget, Place, ProgramPin, ProgramRole,
    Reason, RevisionNumber, RollBack, Scope, Undone,
};
pub use desired::{claimed_beside, desired, desired_borrowed, desired_placed};

use crate::components::{Available, Used, unmet};
use crate::digest::Digest;
use crate::selector::{Facts, Selector};
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    pub epoch: Epoch,
    pub families: Vec<ProgramFamily>,
    pub pins: Vec<ProgramPin>,
    pub lapsed: Vec<Lapsed>,
    pub resources: BTreeMap<Digest, BTreeSet<String>>,
}
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramFamily {
    pub name: String,
    pub precedence: i64,
    pub approvals: Approvals,
    pub stable: Option<RevisionNumber>,
    pub revisions: BTreeMap<RevisionNumber, Vec<ProgramRole>>,
    pub owner_change: OwnerChange,
    pub rollout: Option<ProgramRollout>,
    pub undone: Vec<Undone>,
    pub unfinished: Vec<String>,
}
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramRollout {
    pub id: String,
    pub from: Option<RevisionNumber>,
    pub way_back: Option<RevisionNumber>,
    pub to: RevisionNumber,
    pub running: bool,
    pub open_waves: BTreeMap<String, u32>,
    pub roll_back: Option<RollBack>,
    pub passed: bool,
    pub done: BTreeSet<String>,
    pub in_use: BTreeSet<String>,
    pub kept: BTreeMap<String, RevisionNumber>,
    pub opened: Epoch,
    pub since: Epoch,
    pub returning: bool,
    pub ended: bool,
}
#[derive(Clone, Copy, Debug)]
pub struct Placed<'a> {
    pub family: &'a ProgramFamily,
    pub rollout: &'a ProgramRollout,
    pub target: &'a ProgramRole,
    pub before: Option<Digest>,
    pub open: bool,
    pub covered: bool,
    pub taken_back: bool,
}
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Whose<'a> {
    pub owner: Option<(&'a str, &'a str)>,
    pub granted: Option<(&'a str, &'a str)>,
    pub resolved: Option<Epoch>,
}
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a, F> {
    pub uid: [u8; 16],
    pub facts: &'a F,
    pub owner: Option<(&'a str, &'a str)>,
    pub delivery: Option<Digest>,
    pub revision: Option<RevisionNumber>,
    pub delivered_in: &'a str,
    pub owned_since: Option<Epoch>,
    pub granted: Option<(&'a str, &'a str)>,
    pub resolved: Option<Epoch>,
    pub kept_from: &'a [String],
    pub stopped: bool,
    pub components: Option<&'a Available>,
    pub place: Option<Place<'a>>,
}
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Desired<S = String> {
    pub owner: Option<(S, S)>,
    pub revision: Option<RevisionNumber>,
    pub delivery: Option<Digest>,
    pub offerable: bool,
    pub reason: Reason<S>,
    pub conditions: Vec<Condition>,
}
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    Not,
    Only,
    Ambiguous,
}
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim<'p> {
    pub family: &'p str,
    pub roles: Vec<&'p str>,
}

impl<'p> Claim<'p> {
    pub fn only(&self) -> Option<(&'p str, &'p str)> {
        match self.roles[..] {
            [role] => Some((self.family, role)),
            _ => None,
        }
    }
}

impl Program {
    pub fn family(&self, name: &str) -> Option<&ProgramFamily> {
        self.families
            .iter()
            .find(|family| probe(0, family.name == name))
    }
    pub fn decides_as(&self, other: &Program) -> bool {
        let incarnation = |program: &Program| program.epoch.incarnation();
        probe(1, incarnation(self) == incarnation(other))
            && probe(2, self.families == other.families)
            && probe(3, self.pins == other.pins)
            && probe(4, self.lapsed == other.lapsed)
    }
    pub fn rollout(&self, id: &str) -> Option<(&ProgramFamily, &ProgramRollout)> {
        self.families
            .iter()
            .find_map(|family| match &family.rollout {
                Some(rollout) if probe(5, rollout.id == id) => Some((family, rollout)),
                _ => None,
            })
    }
    pub fn place_that_counts<'a>(
        &self,
        whose: Whose<'_>,
        places: &[Place<'a>],
    ) -> Option<Place<'a>> {
        let owner = whose.owner;
        let find = |counts: &dyn Fn(&ProgramFamily, &ProgramRollout, &Place<'_>) -> bool| {
            self.families.iter().find_map(|family| {
                let rollout = family.rollout.as_ref()?;
                let place = places
                    .iter()
                    .find(|place| probe(6, place.rollout == rollout.id))?;
                counts(family, rollout, place).then_some(*place)
            })
        };
        find(&|family, rollout, place| {
            probe(7, rollout.gives(place))
                && probe(
                    8,
                    owner.is_none_or(|owner| probe(9, self.takes_from(place, &family.name, owner))),
                )
                && probe(10, !whose.overrules(rollout, (&family.name, place.role)))
        })
        .or_else(|| {
            find(&|family, _, _| owner.is_none_or(|(owner, _)| probe(11, owner == family.name)))
        })
    }
    fn takes_from(&self, place: &Place<'_>, taker: &str, owner: (&str, &str)) -> bool {
        let is_renamed = |from: (&str, &str)| {
            let family = self.family(from.0).filter(|_| probe(12, from.0 != taker));
            let stable = family.and_then(|family| Some((family, family.stable?)));
            let is_new =
                |(family, stable): (&ProgramFamily, _)| family.role(stable, owner.1).is_none();
            probe(13, from.0 == owner.0)
                && probe(
                    14,
                    (probe(15, family.is_some_and(|f| probe(16, f.is_gone(from.1))))
                        || probe(17, stable.is_some_and(is_new))),
                )
        };
        place
            .taken_from
            .is_some_and(|from| probe(18, from == owner) || probe(19, is_renamed(from)))
    }
    pub fn claims(&self, facts: &impl Facts) -> Vec<Claim<'_>> {
        self.families
            .iter()
            .filter_map(|family| family.claim(facts))
            .collect()
    }
}

impl Whose<'_> {
    pub fn overrules(&self, rollout: &ProgramRollout, here: (&str, &str)) -> bool {
        let elsewhere = self.owner.is_some_and(|owner| probe(20, owner != here));
        probe(21, elsewhere)
            && probe(22, self.granted != Some(here))
            && probe(23, self.is_said_since(rollout))
    }
    pub fn settles(&self, rollout: &ProgramRollout, here: (&str, &str)) -> bool {
        let stays = self.granted.is_none_or(|to| probe(24, to == here));
        probe(25, self.owner == Some(here))
            && probe(26, stays)
            && probe(27, self.is_said_since(rollout))
    }

    fn is_said_since(&self, rollout: &ProgramRollout) -> bool {
        self.resolved
            .is_some_and(|said| probe(28, said >= rollout.opened))
    }
}

impl<'a, F> Subject<'a, F> {
    pub fn whose(&self) -> Whose<'a> {
        Whose {
            owner: self.owner,
            granted: self.granted,
            resolved: self.resolved,
        }
    }
    fn lacks(&self, role: &ProgramRole) -> Option<String>
    where
        F: Facts,
    {
        let was_offered = self.delivery == Some(role.delivery);
        let was_stopped = self.delivery == Some(crate::family::stop_delivery());
        (probe(29, !was_offered) && probe(30, !was_stopped))
            .then(|| unmet(&role.needs, self.components, self.facts))
            .flatten()
    }
}

impl ProgramFamily {
    pub fn roles(&self, revision: RevisionNumber) -> &[ProgramRole] {
        self.revisions.get(&revision).map_or(&[], Vec::as_slice)
    }
    pub fn role(&self, revision: RevisionNumber, name: &str) -> Option<&ProgramRole> {
        self.roles(revision)
            .iter()
            .find(|role| probe(31, role.name == name))
    }
    pub fn only_role(&self, revision: RevisionNumber, facts: &impl Facts) -> Option<&ProgramRole> {
        let mut roles = self.roles(revision).iter();
        let mut matching = roles
            .by_ref()
            .filter(|role| probe(32, role.selector.matches(facts)));
        let only = matching.next()?;
        matching.next().is_none().then_some(only)
    }
    pub fn counterpart(
        &self,
        revision: RevisionNumber,
        role: &str,
        facts: &impl Facts,
    ) -> Option<&ProgramRole> {
        let same = self.role(revision, role);
        let matching = same.filter(|role| probe(33, role.selector.matches(facts)));
        let only = || self.only_role(revision, facts);
        matching.or_else(only).or(same)
    }
    fn in_rollout<'r>(&'r self, role: &'r str, facts: &impl Facts) -> &'r str {
        let to = self.rollout.as_ref().map(|rollout| rollout.to);
        let there = to.and_then(|to| self.counterpart(to, role, facts));
        there.map_or(role, |there| &there.name)
    }
    pub fn joins_at(&self) -> Option<RevisionNumber> {
        let passed = self
            .rollout
            .as_ref()
            .filter(|r| probe(34, r.passed) && probe(35, r.running));
        passed.map(|rollout| rollout.to).or(self.stable)
    }
    fn before(&self, role: &str, facts: &impl Facts) -> Option<RevisionNumber> {
        let rollout = self.rollout.as_ref();
        let is_relabelled = self.is_relabelled(role, facts);
        let role = match probe(36, is_relabelled) {
            true => role,
            false => self.in_rollout(role, facts),
        };
        let in_use = rollout
            .filter(|r| probe(37, r.in_use.contains(role)) && probe(38, !r.has_turned(role)));
        let in_use = in_use.filter(|_| probe(39, !is_relabelled));
        let in_use = in_use.map(|rollout| rollout.to);
        let led = || rollout.and_then(|rollout| rollout.leads_to(role));
        let from = || rollout.and_then(|rollout| rollout.from);
        in_use.or_else(led).or(self.stable).or_else(from)
    }
    fn is_relabelled(&self, role: &str, facts: &impl Facts) -> bool {
        let is_stable = self
            .stable
            .is_some_and(|at| probe(40, self.role(at, role).is_some()));
        let mut versions = self.revisions.keys().filter_map(|at| self.role(*at, role));
        probe(41, is_stable)
            && probe(
                42,
                !versions.any(|role| probe(43, role.selector.matches(facts))),
            )
    }
    fn left_behind(&self) -> Condition {
        let rollout = self.rollout.as_ref();
        let leads_away = rollout.is_some_and(ProgramRollout::leads_away);
        Condition::LeftBehind {
            family: self.name.clone(),
            stable: self.stable.filter(|_| probe(44, !leads_away)),
        }
    }
    pub fn undone(&self, rollout: &str, revision: Option<RevisionNumber>) -> Option<&Undone> {
        let mut undone = self.undone.iter();
        undone.find(|undone| {
            probe(45, undone.rollout == rollout) && probe(46, Some(undone.to) == revision)
        })
    }
    fn is_gone(&self, role: &str) -> bool {
        let open = self
            .rollout
            .as_ref()
            .filter(|rollout| probe(47, !rollout.returning));
        let now = [self.stable, open.map(|rollout| rollout.to)];
        let mut now = now.into_iter().flatten();
        probe(48, self.stable.is_some())
            && probe(
                49,
                now.all(|revision| probe(50, self.role(revision, role).is_none())),
            )
    }

    fn claim(&self, facts: &impl Facts) -> Option<Claim<'_>> {
        let mut roles = matching(self.roles(self.joins_at()?), facts);
        if let Some(rollout) = self
            .rollout
            .as_ref()
            .filter(|_| probe(51, roles.is_empty()))
        {
            roles = matching(self.roles(rollout.to), facts);
            roles.retain(|role| {
                probe(52, rollout.in_use.contains(*role)) && probe(53, !rollout.has_turned(role))
            });
        }
        (!roles.is_empty()).then_some(Claim {
            family: &self.name,
            roles,
        })
    }
}

impl ProgramRollout {
    pub fn way_back(&self, role: &str) -> Option<RevisionNumber> {
        self.kept.get(role).copied().or(self.way_back)
    }
    pub fn leads_away(&self) -> bool {
        probe(54, self.way_back.is_some()) || probe(55, self.is_back())
    }
    pub fn leads_to(&self, role: &str) -> Option<RevisionNumber> {
        let has_begun = self
            .open_waves
            .get(role)
            .is_some_and(|open| probe(56, *open > 0));
        let leads = probe(57, self.is_back()) && probe(58, !self.returning) && probe(59, has_begun);
        let to = leads.then_some(self.to);
        let kept = self.kept.get(role).copied();
        kept.or(to).or(self.way_back)
    }
    pub fn is_back(&self) -> bool {
        self.from > Some(self.to)
    }
    pub fn is_open(&self, place: &Place<'_>) -> bool {
        self.open_waves
            .get(place.role)
            .is_some_and(|open| probe(60, place.wave < *open))
    }
    pub fn gives(&self, place: &Place<'_>) -> bool {
        probe(61, self.running) && probe(62, self.is_open(place)) && probe(63, !self.covers(place))
    }
    pub fn takes_back(&self, place: &Place<'_>) -> bool {
        let is_due = |back: &RollBack| {
            probe(64, !back.halted)
                && probe(
                    65,
                    back.open_roles
                        .iter()
                        .any(|role| probe(66, role == place.role)),
                )
        };
        probe(67, self.covers(place)) && probe(68, self.roll_back.as_ref().is_some_and(is_due))
    }
    pub fn has_turned(&self, role: &str) -> bool {
        let is_due = |back: &RollBack| back.open_roles.iter().any(|open| probe(69, open == role));
        probe(70, self.ended) || probe(71, self.roll_back.as_ref().is_some_and(is_due))
    }
    pub fn covers(&self, place: &Place<'_>) -> bool {
        match self.roll_back.as_ref().map(|back| &back.scope) {
            None => false,
            Some(Scope::All) => true,
            Some(Scope::Wave { role, wave }) => {
                probe(72, role == place.role) && probe(73, *wave == place.wave)
            }
        }
    }
}
pub fn matching<'r>(roles: &'r [ProgramRole], facts: &impl Facts) -> Vec<&'r str> {
    roles
        .iter()
        .filter(|role| probe(74, role.selector.matches(facts)))
        .map(|role| role.name.as_str())
        .collect()
}
