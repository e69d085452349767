//! Desired state: one pure function from what an agent is and the published program to what it should run.
//!
//! The same function sets pending bits, authorises offers, previews and simulates. It never says *when*: whether an
//! offer may be written now is [`crate::offer`]'s question.

mod approvals;
mod back;
mod desired;
mod join;
mod pins;
pub mod word;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use approvals::Approvals;
pub use desired::{claimed_beside, desired, desired_borrowed, desired_placed};

use crate::components::{Available, Used, unmet};
use crate::digest::Digest;
use crate::selector::{Facts, Selector};

/// Stamp of a program: a higher one replaces a lower one. The upper 16 bits are the incarnation of the cluster, so
/// that a restored cluster is always ahead of its own past.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct Epoch(pub u64);

/// Bits of an epoch that count within one incarnation: a thousand changes a second for 8,900 years.
const COUNTER_BITS: u32 = 48;

/// Number of a revision within its family, from 1.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct RevisionNumber(pub u64);

/// What every partition needs to know to decide for its agents.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    /// Stamp; offers carry it and are fenced by it.
    pub epoch: Epoch,
    /// Highest precedence first.
    pub families: Vec<ProgramFamily>,
    /// Those that hold now: see [`crate::governance::pin::holding`].
    pub pins: Vec<ProgramPin>,
    /// Pins of selectors that are over, while no rollout of their family has been completed since. Whoever runs what they
    /// held it at waits for one that takes it along: so many are not brought elsewhere at once, at an hour that nobody chose.
    pub lapsed: Vec<Lapsed>,
    /// The keys of each config map that is for an opamp-bridge, by delivery hash.
    pub resources: BTreeMap<Digest, BTreeSet<String>>,
}

/// A pin of a selector that is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lapsed {
    /// Whom it held, and where.
    pub pin: ProgramPin,
    /// Since this program: who has come later was never held.
    pub ended: Epoch,
}

/// A pin as far as decisions go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProgramPin {
    /// Family.
    pub family: String,
    /// Whom it holds.
    pub target: PinTarget,
    /// Where.
    pub revision: RevisionNumber,
}

/// Whom a pin holds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum PinTarget {
    /// One agent, which is also brought there.
    Agent([u8; 16]),
    /// Agents that are only kept from anything else.
    Selected(Selector),
}

/// What happens to an agent whose owner is not who claims it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnerChange {
    /// It keeps owner and config until a person resolves it.
    #[default]
    Ask,
    /// It goes to who claims it, within the budget.
    Auto,
}

/// A family as far as decisions go.
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramFamily {
    /// Unique name.
    pub name: String,
    /// Unique; the higher one's claim counts.
    pub precedence: i64,
    /// Can outweigh precedence for new agents.
    pub approvals: Approvals,
    /// The revision for which a rollout is complete; none before the first one.
    pub stable: Option<RevisionNumber>,
    /// The revisions that decisions need: stable, the one before, both ends of the rollout, and what was taken back.
    pub revisions: BTreeMap<RevisionNumber, Vec<ProgramRole>>,
    /// What happens to agents that come to match another role or family, or no longer match this one.
    pub owner_change: OwnerChange,
    /// The rollout that is open, or the last one while its rollback still holds agents.
    pub rollout: Option<ProgramRollout>,
    /// Its newest rollouts that were rolled back: who slept through that still has what they brought.
    pub undone: Vec<Undone>,
    /// Its newest rollouts that have ended since stable is what it is: whom they have left elsewhere was not away.
    pub unfinished: Vec<String>,
}

/// A rollout that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undone {
    /// Id.
    pub rollout: String,
    /// What it brought.
    pub to: RevisionNumber,
    /// As [`ProgramRollout::since`]: who has come since was brought by it.
    pub since: Epoch,
}

/// A role of one revision.
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramRole {
    /// Unique within the revision.
    pub name: String,
    /// Whom it claims.
    pub selector: Selector,
    /// Hash of the config map its agents get.
    pub delivery: Digest,
    /// Hash of the config map a rollback delivers where there is nothing to go back to.
    pub baseline: Digest,
    /// The components that its config uses, shared by everybody who has this program.
    pub needs: Arc<Used>,
}

/// A rollout as far as decisions go.
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramRollout {
    /// Id.
    pub id: String,
    /// Where its members come from; none in a family's first rollout.
    pub from: Option<RevisionNumber>,
    /// Where members go when it is taken back, if not to `from`: see [`crate::governance::supersede::way_back`].
    pub way_back: Option<RevisionNumber>,
    /// Where they go.
    pub to: RevisionNumber,
    /// Running: members of open waves may be offered `to`. Otherwise who has it keeps it and nobody else gets it.
    pub running: bool,
    /// By role name: how many waves are open.
    pub open_waves: BTreeMap<String, u32>,
    /// Set once a rollback was decided.
    pub roll_back: Option<RollBack>,
    /// The last wave of every role has passed: late joiners get the target from now on.
    pub passed: bool,
    /// Roles whose last wave has passed: others rely on what they have now, so that late joiners of them get it, too.
    pub done: BTreeSet<String>,
    /// Roles that are done and on which one relies that has begun: who joins them gets the target, also while the rollout
    /// stands still.
    pub in_use: BTreeSet<String>,
    /// By role, what its members go back to instead, since others rely on it: see [`crate::governance::supersede::kept`].
    pub kept: BTreeMap<String, RevisionNumber>,
    /// Stamp of the program it was opened by: who joined since is late.
    pub opened: Epoch,
    /// The same of the first of the rollouts that it has replaced without a gap: who has come since was brought by them.
    pub since: Epoch,
    /// Rolling back, or rolled back.
    pub returning: bool,
    /// Rolled back: it governs only who has not been there since.
    pub ended: bool,
}

/// What goes back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollBack {
    /// Which members.
    pub scope: Scope,
    /// Roles whose turn has come; a rollback goes against the `after` order.
    pub open_roles: Vec<String>,
    /// A person or a restore has stopped it on its way: nothing more is given back until a person resumes it.
    pub halted: bool,
}

/// Which members a rollback is about; only those that were offered the revision are touched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Every wave of every role.
    All,
    /// One wave of one role.
    Wave {
        /// Role name.
        role: String,
        /// Index from 0.
        wave: u32,
    },
}

/// An agent's place on a rollout's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// Rollout id.
    pub rollout: &'a str,
    /// Role name within the rollout.
    pub role: &'a str,
    /// Wave index from 0.
    pub wave: u32,
    /// Family and role that the rollout takes it over from.
    pub taken_from: Option<(&'a str, &'a str)>,
}

/// A place, looked up in the program: what is the same for all members of a role's wave.
#[derive(Clone, Copy, Debug)]
pub struct Placed<'a> {
    /// Family of the rollout.
    pub family: &'a ProgramFamily,
    /// The rollout.
    pub rollout: &'a ProgramRollout,
    /// The role at the rollout's target.
    pub target: &'a ProgramRole,
    /// What the role gets at the revision before; none: there was no such role.
    pub before: Option<Digest>,
    /// Its wave is open.
    pub open: bool,
    /// A rollback covers it.
    pub covered: bool,
    /// A rollback covers it, and its turn has come.
    pub taken_back: bool,
}

/// Whose an agent is, and what a person has said last about that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Whose<'a> {
    /// Family and role of the last authorised offer.
    pub owner: Option<(&'a str, &'a str)>,
    /// Family and role that a person has resolved its owner to, until it changes hands.
    pub granted: Option<(&'a str, &'a str)>,
    /// The program at the time; none: nobody has said anything.
    pub resolved: Option<Epoch>,
}

/// What is known of the agent that a decision is about.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a, F> {
    /// Instance uid.
    pub uid: [u8; 16],
    /// Labels and attributes.
    pub facts: &'a F,
    /// Family and role of the last authorised offer.
    pub owner: Option<(&'a str, &'a str)>,
    /// Delivery hash of the last authorised offer.
    pub delivery: Option<Digest>,
    /// Revision of the last authorised offer; none: a baseline, or there was none.
    pub revision: Option<RevisionNumber>,
    /// Id of the rollout that the last authorised offer was made in; empty when it joined at stable.
    pub delivered_in: &'a str,
    /// Stamp of the program by which its owner came to own it; none: unowned.
    pub owned_since: Option<Epoch>,
    /// Family and role that a person has resolved its owner to.
    pub granted: Option<(&'a str, &'a str)>,
    /// The program when a person last said whose it is; none: nobody has.
    pub resolved: Option<Epoch>,
    /// Families that wanted it when a person let it keep its owner: see [`word::Word::kept_from`]. That another one does is
    /// a new question. Empty: it was not noted.
    pub kept_from: &'a [String],
    /// A person has ordered its collector to be stopped.
    pub stopped: bool,
    /// The components of its build; none: it does not report them.
    pub components: Option<&'a Available>,
    /// Its place in a rollout that the program names.
    pub place: Option<Place<'a>>,
}

/// What an agent should run, and why. Its names are owned, or borrowed from the program: see [`desired_borrowed`].
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Desired<S = String> {
    /// Family and role; none: unassigned.
    pub owner: Option<(S, S)>,
    /// Revision; none: a baseline, or what it has.
    pub revision: Option<RevisionNumber>,
    /// What to run; none: leave it as it is.
    pub delivery: Option<Digest>,
    /// May it be sent now? A rollout that stands still leaves its members what they have and sends nothing.
    pub offerable: bool,
    /// Why.
    pub reason: Reason<S>,
    /// What people should know about the decision.
    pub conditions: Vec<Condition>,
}

/// Why an agent should run what it should run.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Reason<S = String> {
    /// No family claims it.
    Unassigned,
    /// The stable revision of its family.
    Stable,
    /// Its wave of this rollout is open.
    Wave {
        /// Rollout id.
        rollout: S,
    },
    /// Listed by this rollout, whose wave has not begun or which does not move.
    Waiting {
        /// Rollout id.
        rollout: S,
    },
    /// The rollout took its revision back.
    RolledBack {
        /// Rollout id.
        rollout: S,
    },
    /// A pin holds it at a revision.
    Pinned,
    /// A person ordered its collector to be stopped: the only reason for an empty config.
    Stopped,
    /// It keeps what it has; the condition says why.
    Kept,
}

/// A condition of an agent, by its name in SEMANTICS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Condition {
    /// A family of higher precedence owns it; this one claims it too.
    Shadowed {
        /// The family that claims in vain.
        family: String,
    },
    /// Its owner no longer claims it, or another one's claim counts now.
    OwnerChanging {
        /// Who claims it now; none: nobody.
        claimed_by: Option<String>,
    },
    /// It matches several roles of one family.
    AmbiguousRole {
        /// The family.
        family: String,
        /// The roles.
        roles: Vec<String>,
    },
    /// It joined its family while this rollout was open: outside of its figures.
    Late {
        /// Rollout id.
        rollout: String,
    },
    /// A member of a rollout that no longer matches its role and has not been offered anything.
    Relabelled {
        /// Rollout id.
        rollout: String,
    },
    /// It runs what a rollout has left it that another one replaced, and that one went back or leaves it out. It stays so
    /// until a rollout takes it along.
    LeftBehind {
        /// The family.
        family: String,
        /// What is stable, if it is worth going there; none: nothing is, or a person has sent the family away from it.
        stable: Option<RevisionNumber>,
    },
    /// It is not given what its role gets, since its build could not run that.
    LacksComponents {
        /// The family.
        family: String,
        /// What its build lacks, in words.
        components: String,
    },
}

/// How an agent fits the role that a list has for it, among the roles of the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    /// The role does not match it.
    Not,
    /// That role alone matches it.
    Only,
    /// Others match it, too.
    Ambiguous,
}

/// A family's claim on an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim<'p> {
    /// Family name.
    pub family: &'p str,
    /// Roles that match, in the revision's order; more than one is ambiguous.
    pub roles: Vec<&'p str>,
}

// === impl Condition ===

impl Condition {
    /// The words of SEMANTICS, as [`Condition::name`] gives them.
    pub const NAMES: [&'static str; 7] = [
        "shadowed",
        "owner changing",
        "ambiguous role",
        "late",
        "relabelled",
        "left behind",
        "lacks components",
    ];

    /// Its name, without what is particular.
    pub fn name(&self) -> &'static str {
        let at = match self {
            Condition::Shadowed { .. } => 0,
            Condition::OwnerChanging { .. } => 1,
            Condition::AmbiguousRole { .. } => 2,
            Condition::Late { .. } => 3,
            Condition::Relabelled { .. } => 4,
            Condition::LeftBehind { .. } => 5,
            Condition::LacksComponents { .. } => 6,
        };
        Self::NAMES[at]
    }
}

// === impl Epoch ===

impl Epoch {
    /// Of the change with this number, in this incarnation of the cluster.
    pub fn new(incarnation: u16, counter: u64) -> Self {
        Epoch(u64::from(incarnation) << COUNTER_BITS | counter & ((1 << COUNTER_BITS) - 1))
    }

    /// The first that is later.
    pub fn next(self) -> Self {
        Epoch(self.0.saturating_add(1))
    }

    /// How often the cluster had been restored from a backup.
    pub fn incarnation(self) -> u16 {
        u16::try_from(self.0 >> COUNTER_BITS).unwrap_or(u16::MAX)
    }
}

// === impl RevisionNumber ===

impl RevisionNumber {
    /// As it is stored, where 0 stands for none.
    pub fn stored(number: u64) -> Option<Self> {
        (number != 0).then_some(RevisionNumber(number))
    }
}

// === impl Claim ===

impl<'p> Claim<'p> {
    /// Family and role, if exactly one role matches.
    pub fn only(&self) -> Option<(&'p str, &'p str)> {
        match self.roles[..] {
            [role] => Some((self.family, role)),
            _ => None,
        }
    }
}

// === impl Program ===

impl Program {
    /// The family of this name.
    pub fn family(&self, name: &str) -> Option<&ProgramFamily> {
        self.families.iter().find(|family| family.name == name)
    }

    /// Does it decide the same for every agent? A soak or a clock that is written down stamps a new program, which does.
    pub fn decides_as(&self, other: &Program) -> bool {
        let incarnation = |program: &Program| program.epoch.incarnation();
        incarnation(self) == incarnation(other)
            && self.families == other.families
            && self.pins == other.pins
            && self.lapsed == other.lapsed
    }

    /// The rollout of this id, with its family.
    pub fn rollout(&self, id: &str) -> Option<(&ProgramFamily, &ProgramRollout)> {
        self.families
            .iter()
            .find_map(|family| match &family.rollout {
                Some(rollout) if rollout.id == id => Some((family, rollout)),
                _ => None,
            })
    }

    /// Which place decides for an agent that stands on several open lists: one that takes it over, as soon as its wave is
    /// open and unless a person has said otherwise since, and that of its owner's rollout until then. None: no list does.
    pub fn place_that_counts<'a>(
        &self,
        whose: Whose<'_>,
        places: &[Place<'a>],
    ) -> Option<Place<'a>> {
        let owner = whose.owner;
        let find = |counts: &dyn Fn(&ProgramFamily, &ProgramRollout, &Place<'_>) -> bool| {
            self.families.iter().find_map(|family| {
                let rollout = family.rollout.as_ref()?;
                let place = places.iter().find(|place| place.rollout == rollout.id)?;
                counts(family, rollout, place).then_some(*place)
            })
        };
        find(&|family, rollout, place| {
            rollout.gives(place)
                && owner.is_none_or(|owner| self.takes_from(place, &family.name, owner))
                && !whose.overrules(rollout, (&family.name, place.role))
        })
        .or_else(|| find(&|family, _, _| owner.is_none_or(|(owner, _)| owner == family.name)))
    }

    /// Does the rollout of this place, which is `taker`'s, take the agent over from who owns it? Where the other family has
    /// renamed or split the role since, or is about to, it does so from whichever has the agent now.
    fn takes_from(&self, place: &Place<'_>, taker: &str, owner: (&str, &str)) -> bool {
        let is_renamed = |from: (&str, &str)| {
            let family = self.family(from.0).filter(|_| from.0 != taker);
            let stable = family.and_then(|family| Some((family, family.stable?)));
            let is_new =
                |(family, stable): (&ProgramFamily, _)| family.role(stable, owner.1).is_none();
            from.0 == owner.0
                && (family.is_some_and(|f| f.is_gone(from.1)) || stable.is_some_and(is_new))
        };
        place
            .taken_from
            .is_some_and(|from| from == owner || is_renamed(from))
    }

    /// Who claims an agent with these facts, highest precedence first: by a stable revision, or by the target of a rollout
    /// whose last wave has passed.
    pub fn claims(&self, facts: &impl Facts) -> Vec<Claim<'_>> {
        self.families
            .iter()
            .filter_map(|family| family.claim(facts))
            .collect()
    }
}

// === impl Whose ===

impl Whose<'_> {
    /// Has a person said, since the rollout was opened, that the agent is elsewhere than `here`, where its list has it?
    /// Then the list decides no more.
    pub fn overrules(&self, rollout: &ProgramRollout, here: (&str, &str)) -> bool {
        let elsewhere = self.owner.is_some_and(|owner| owner != here);
        elsewhere && self.granted != Some(here) && self.is_said_since(rollout)
    }

    /// Is the agent `here` by a person's word that is younger than the list? Then it goes back to nobody whom the list
    /// has taken it from.
    pub fn settles(&self, rollout: &ProgramRollout, here: (&str, &str)) -> bool {
        let stays = self.granted.is_none_or(|to| to == here);
        self.owner == Some(here) && stays && self.is_said_since(rollout)
    }

    fn is_said_since(&self, rollout: &ProgramRollout) -> bool {
        self.resolved.is_some_and(|said| said >= rollout.opened)
    }
}

// === impl Subject ===

impl<'a, F> Subject<'a, F> {
    /// Whose it is.
    pub fn whose(&self) -> Whose<'a> {
        Whose {
            owner: self.owner,
            granted: self.granted,
            resolved: self.resolved,
        }
    }

    /// What its build lacks of what the config of this role uses, in words. None: nothing, or it has not said what it has,
    /// or it was offered that config before, or it was stopped by order: keeping what it has would leave it so.
    fn lacks(&self, role: &ProgramRole) -> Option<String>
    where
        F: Facts,
    {
        let was_offered = self.delivery == Some(role.delivery);
        let was_stopped = self.delivery == Some(crate::family::stop_delivery());
        (!was_offered && !was_stopped)
            .then(|| unmet(&role.needs, self.components, self.facts))
            .flatten()
    }
}

// === impl ProgramFamily ===

impl ProgramFamily {
    /// Roles of a revision; empty when the program does not carry it.
    pub fn roles(&self, revision: RevisionNumber) -> &[ProgramRole] {
        self.revisions.get(&revision).map_or(&[], Vec::as_slice)
    }

    /// A role of a revision by name.
    pub fn role(&self, revision: RevisionNumber, name: &str) -> Option<&ProgramRole> {
        self.roles(revision).iter().find(|role| role.name == name)
    }

    /// The one role of a revision that matches an agent with these facts; none: none does, or several do.
    pub fn only_role(&self, revision: RevisionNumber, facts: &impl Facts) -> Option<&ProgramRole> {
        let mut roles = self.roles(revision).iter();
        let mut matching = roles.by_ref().filter(|role| role.selector.matches(facts));
        let only = matching.next()?;
        matching.next().is_none().then_some(only)
    }

    /// The role of a revision for an agent that is in `role` now: the one of that name, if it matches; else the only one that
    /// does, since roles are renamed and split; else the one of that name, since relabelling alone moves nobody.
    pub fn counterpart(
        &self,
        revision: RevisionNumber,
        role: &str,
        facts: &impl Facts,
    ) -> Option<&ProgramRole> {
        let same = self.role(revision, role);
        let matching = same.filter(|role| role.selector.matches(facts));
        let only = || self.only_role(revision, facts);
        matching.or_else(only).or(same)
    }

    /// As its open rollout, or the last one, calls the role of an agent that is in `role` now.
    fn in_rollout<'r>(&'r self, role: &'r str, facts: &impl Facts) -> &'r str {
        let to = self.rollout.as_ref().map(|rollout| rollout.to);
        let there = to.and_then(|to| self.counterpart(to, role, facts));
        there.map_or(role, |there| &there.name)
    }

    /// The revision that new agents join at.
    pub fn joins_at(&self) -> Option<RevisionNumber> {
        let passed = self.rollout.as_ref().filter(|r| r.passed && r.running);
        passed.map(|rollout| rollout.to).or(self.stable)
    }

    /// The revision to which an agent goes back that has a newer one, or another family's: what is stable, unless others rely
    /// on what the rest of its role has, or a person leads the family away from what is stable. One that is activated anew has
    /// nothing stable yet.
    fn before(&self, role: &str, facts: &impl Facts) -> Option<RevisionNumber> {
        let rollout = self.rollout.as_ref();
        // A relabelled agent returns to its old role, so it must not get the revision of the role that it matches now.
        let is_relabelled = self.is_relabelled(role, facts);
        let role = match is_relabelled {
            true => role,
            false => self.in_rollout(role, facts),
        };
        // Others send what only the new revision takes. No wave of that role would have reached a relabelled agent.
        let in_use = rollout.filter(|r| r.in_use.contains(role) && !r.has_turned(role));
        let in_use = in_use.filter(|_| !is_relabelled);
        let in_use = in_use.map(|rollout| rollout.to);
        let led = || rollout.and_then(|rollout| rollout.leads_to(role));
        let from = || rollout.and_then(|rollout| rollout.from);
        in_use.or_else(led).or(self.stable).or_else(from)
    }

    /// Whether the stable revision has this role, and the role matches the agent in no revision.
    fn is_relabelled(&self, role: &str, facts: &impl Facts) -> bool {
        let is_stable = self.stable.is_some_and(|at| self.role(at, role).is_some());
        let mut versions = self.revisions.keys().filter_map(|at| self.role(*at, role));
        is_stable && !versions.any(|role| role.selector.matches(facts))
    }

    /// Of who runs what no rollout brings any more, and waits for the next one.
    fn left_behind(&self) -> Condition {
        let rollout = self.rollout.as_ref();
        let leads_away = rollout.is_some_and(ProgramRollout::leads_away);
        Condition::LeftBehind {
            family: self.name.clone(),
            stable: self.stable.filter(|_| !leads_away),
        }
    }

    /// The rollout that has brought this delivery of its own, and was rolled back since.
    pub fn undone(&self, rollout: &str, revision: Option<RevisionNumber>) -> Option<&Undone> {
        let mut undone = self.undone.iter();
        undone.find(|undone| undone.rollout == rollout && Some(undone.to) == revision)
    }

    /// Has it had this role, and has it neither in its stable revision nor in one that is on its way?
    fn is_gone(&self, role: &str) -> bool {
        let open = self.rollout.as_ref().filter(|rollout| !rollout.returning);
        let now = [self.stable, open.map(|rollout| rollout.to)];
        let mut now = now.into_iter().flatten();
        self.stable.is_some() && now.all(|revision| self.role(revision, role).is_none())
    }

    fn claim(&self, facts: &impl Facts) -> Option<Claim<'_>> {
        let mut roles = matching(self.roles(self.joins_at()?), facts);
        // A role that is new, and that others send to already, does not wait for the last wave.
        if let Some(rollout) = self.rollout.as_ref().filter(|_| roles.is_empty()) {
            roles = matching(self.roles(rollout.to), facts);
            roles.retain(|role| rollout.in_use.contains(*role) && !rollout.has_turned(role));
        }
        (!roles.is_empty()).then_some(Claim {
            family: &self.name,
            roles,
        })
    }
}

// === impl ProgramRollout ===

impl ProgramRollout {
    /// Where members of a role, by its name in the target, go when it is taken back, if that is not what was stable.
    pub fn way_back(&self, role: &str) -> Option<RevisionNumber> {
        self.kept.get(role).copied().or(self.way_back)
    }

    /// Has a person called what is stable bad, by leading the family away from it?
    pub fn leads_away(&self) -> bool {
        self.way_back.is_some() || self.is_back()
    }

    /// Where a person leads new agents of a role, by its name in the target, if that is not what is stable.
    pub fn leads_to(&self, role: &str) -> Option<RevisionNumber> {
        // Others may rely on what the role has until its turn comes.
        let has_begun = self.open_waves.get(role).is_some_and(|open| *open > 0);
        let leads = self.is_back() && !self.returning && has_begun;
        let to = leads.then_some(self.to);
        let kept = self.kept.get(role).copied();
        kept.or(to).or(self.way_back)
    }

    /// Does it go to an earlier revision than the stable one?
    pub fn is_back(&self) -> bool {
        self.from > Some(self.to)
    }

    /// Is the wave of this place open?
    pub fn is_open(&self, place: &Place<'_>) -> bool {
        self.open_waves
            .get(place.role)
            .is_some_and(|open| place.wave < *open)
    }

    /// May this place have the target now: does the rollout move, is the wave open, and is it not taken back?
    pub fn gives(&self, place: &Place<'_>) -> bool {
        self.running && self.is_open(place) && !self.covers(place)
    }

    /// Does the rollback, if there is one, cover this place and has its turn come? Also when it is over: who was away is
    /// given it back when it returns.
    pub fn takes_back(&self, place: &Place<'_>) -> bool {
        let is_due =
            |back: &RollBack| !back.halted && back.open_roles.iter().any(|role| role == place.role);
        self.covers(place) && self.roll_back.as_ref().is_some_and(is_due)
    }

    /// Has the turn of this role of the target come on the way back, or is that over?
    pub fn has_turned(&self, role: &str) -> bool {
        let is_due = |back: &RollBack| back.open_roles.iter().any(|open| open == role);
        self.ended || self.roll_back.as_ref().is_some_and(is_due)
    }

    /// Does the rollback, if there is one, cover this place?
    pub fn covers(&self, place: &Place<'_>) -> bool {
        match self.roll_back.as_ref().map(|back| &back.scope) {
            None => false,
            Some(Scope::All) => true,
            Some(Scope::Wave { role, wave }) => role == place.role && *wave == place.wave,
        }
    }
}

/// Names of the roles whose selector matches.
pub fn matching<'r>(roles: &'r [ProgramRole], facts: &impl Facts) -> Vec<&'r str> {
    roles
        .iter()
        .filter(|role| role.selector.matches(facts))
        .map(|role| role.name.as_str())
        .collect()
}

#[cfg(test)]
mod tests;
