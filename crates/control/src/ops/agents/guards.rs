//! Keeps one operator's changes to agents from getting around a family's approvals, overlays or freezes.

use std::sync::Arc;

use fleet::desired_state::{Claim, Desired, Snapshot};
use fleet::governance::actor::Act;
use fleet::governance::pin;
use fleet::membership::enlist::{Applicant, enlist};
use fleet::reasons::Waiting;
use otelconfig::judge::exception::Exception;
use partition::control::Documents;
use partition::desired_of;
use partition::ledger::now_ms;
use primitives::selector::Selector;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::inventory::{Interner, Row};

use crate::context::Context;
use crate::ops::ownership::check_handover;
use crate::ops::{Caller, exemptions};
use crate::revisions::authority::{self, Change};

/// Judges the changes of one call by the desired state at its start.
pub(super) struct Guards<'a> {
    pub cx: &'a Context,
    pub caller: &'a dyn Caller,
    snapshot: Arc<Snapshot>,
    guarded: Vec<Guarded>,
    /// Each with its overlay or policy. Empty for a fleet-wide caller.
    exceptions: Vec<(String, Exception)>,
}

/// The stable or target revision of a family that requires approvals.
struct Guarded {
    family: String,
    precedence: i64,
    roles: Vec<(String, Selector)>,
    /// An open rollout is delivering this revision, and may take agents from other families.
    is_target: bool,
    /// The caller's role covers this family, so the caller could pin its agents anyway.
    is_own: bool,
}

/// Converts a stored agent to the form that selectors match against.
pub(super) fn row(agent: &store::Agent) -> Option<Row> {
    let uid = Uid::from_wire(&agent.uid).ok()?;
    Some(Row::new(uid, 0, agent, &mut Interner::default()))
}

fn guarded(documents: &Documents, caller: &dyn Caller, family: &store::Family) -> Vec<Guarded> {
    let mut numbers = vec![family.stable, documents.target(family, "")];
    numbers.dedup();
    let guard = |number| {
        let revision = documents.numbered(&family.name, number)?;
        let approvals = revision.approvals.max(documents.asked_for(&family.name));
        let role = |role: &store::Role| (role.name.clone(), Selector::from_stored(&role.selector));
        (approvals > 0).then(|| Guarded {
            family: family.name.clone(),
            precedence: revision.precedence,
            roles: revision.roles.iter().map(role).collect(),
            is_target: number != family.stable,
            is_own: caller.owns_family(documents, &family.name),
        })
    };
    numbers.into_iter().filter_map(guard).collect()
}

impl Guarded {
    fn owns(&self, row: &Row) -> bool {
        row.owner().is_some_and(|(owner, _)| owner == self.family)
    }

    /// Whether a rollout of this revision would include the agent, ignoring a stopped collector or a duplicate uid.
    fn would_include(&self, row: &Row, snapshot: &Snapshot) -> bool {
        let roles = self
            .roles
            .iter()
            .filter(|(_, selector)| selector.matches(row));
        let agent = Applicant {
            owner: row.owner(),
            roles: roles.map(|(name, _)| name.as_str()).collect(),
            claims: snapshot.claims(row),
            accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
            ..Applicant::default()
        };
        enlist(&self.family, self.precedence, &agent, snapshot).is_ok()
    }
}

impl<'a> Guards<'a> {
    pub fn new(cx: &'a Context, caller: &'a dyn Caller) -> Self {
        let snapshot = cx.snapshot();
        let documents = cx.control.read();
        let families = documents.families.values();
        Guards {
            cx,
            caller,
            snapshot,
            exceptions: if caller.is_fleet_wide() {
                vec![]
            } else {
                exemptions::live_exceptions(&documents)
            },
            guarded: families
                .flat_map(|family| guarded(&documents, caller, &family.value))
                .collect(),
        }
    }

    /// Refuses a label change that would exempt an agent from the rollouts of a family that requires approvals.
    pub fn check_escape(&self, before: &Row, after: &Row) -> Result<(), String> {
        let concerned = |it: &&Guarded| it.owns(before) || it.is_target || before.owner().is_none();
        for guarded in self.guarded.iter().filter(concerned) {
            let family = &guarded.family;
            let is_covered = |row: &Row| {
                guarded.would_include(row, &self.snapshot) || self.may_hand_over(guarded, row)
            };
            if is_covered(before) && !is_covered(after) {
                return Err(format!(
                    "these labels would leave it out of the rollouts of family {family}, which requires approval: \
                     first roll out a revision of {family} that excludes it, or have another family take it over"
                ));
            }
            let is_pinned =
                |row: &Row| pin::of(&self.snapshot.pins, family, row.uid.as_bytes(), row).is_some();
            if !guarded.is_own && guarded.owns(before) && !is_pinned(before) && is_pinned(after) {
                return Err(format!(
                    "these labels would put it under a pin of family {family}, which requires approval: \
                     ask an operator whose role covers that family"
                ));
            }
        }
        Ok(())
    }

    /// Whether another family selects the agent and is allowed to receive it through `muster agents owner --accept`.
    fn may_hand_over(&self, from: &Guarded, row: &Row) -> bool {
        let claims = self.snapshot.claims(row);
        let claim = claims.first().and_then(Claim::only);
        claim.is_some_and(|(to, _)| {
            from.owns(row)
                && to != from.family
                && check_handover(&self.cx.control.read(), &from.family, to).is_ok()
        })
    }

    /// Refuses an ownership override by a team that would stop another team's approved rollout from taking the agent.
    pub fn check_override(&self, row: &Row) -> Result<(), String> {
        let Some((granted, _)) = row.ownership().granted else {
            return Ok(());
        };
        let mut foreign = self.guarded.iter().filter(|it| it.is_target && !it.is_own);
        match foreign.find(|it| {
            !it.owns(row) && it.family != granted && it.would_include(row, &self.snapshot)
        }) {
            None => Ok(()),
            Some(Guarded { family, .. }) => Err(format!(
                "family {family}, which requires approval, is taking it over: ask an operator whose role \
                 covers that family"
            )),
        }
    }

    /// Refuses a change after which an owned agent would be offered another config at once, unless that has authority.
    /// Returns a warning if the agent loses an overlay by it.
    pub fn check_move(&self, before: &Row, after: &Row) -> Result<Option<String>, String> {
        self.check_exceptions(before, after)?;
        let (Some((from, _)), Some(to)) = (before.owner(), self.new_config(before, after)) else {
            return Ok(None);
        };
        let documents = self.cx.control.read();
        let (family, role) = to.owner.unwrap_or_default();
        let revision = to.revision.and_then(|it| documents.revision(&family, it.0));
        let Some(revision) = revision else {
            return Ok(None); // a baseline or a stop, which only a rollback or another command brings about
        };
        let effect = match before.owner() == Some((&family, &role)) {
            true => format!("it would get another config of {family}/{role}"),
            false => format!("it would move to {family}/{role}"),
        };

        let change = Change::of_move(&documents, from, &revision.value);
        let mut warning = None;
        for missing in authority::missing(&documents, &change).iter().rev() {
            match missing {
                // An admin must be able to move an agent to a family that an overlay excludes, which no rollout can.
                Waiting::LacksOverlay { name, .. } if self.caller.role().may(Act::BreakGlass) => {
                    warning = Some(format!(
                        "warning: overlay {name} ends, since {family}/{role} does not have it"
                    ));
                }
                _ => return Err(refusal(&effect, from, missing)),
            }
        }
        Ok(warning)
    }

    /// Only a fleet-wide role can move an agent into an exception.
    fn check_exceptions(&self, before: &Row, after: &Row) -> Result<(), String> {
        if self.exceptions.is_empty() {
            return Ok(());
        }
        let [from, to] = [before, after].map(|row| {
            desired_of(row, None, &self.snapshot)
                .owner
                .unwrap_or_default()
                .0
        });
        match self
            .exceptions
            .iter()
            .find(|(_, it)| it.covers(&to, after) && !it.covers(&from, before))
        {
            Some((rule, _)) => Err(format!(
                "it would come under an exception of {rule}: ask an operator whose role is not limited to a team"
            )),
            None => Ok(()),
        }
    }

    /// What the agent is due to be offered after the change and was not before.
    fn new_config(&self, before: &Row, after: &Row) -> Option<Desired> {
        let last = before.delivery.as_ref()?;
        let offered = |row: &Row| {
            let desired = desired_of(row, None, &self.snapshot);
            let owner = desired.owner.as_ref().map(|it| (&*it.0, &*it.1));
            let is_new = owner != before.owner() || desired.delivery != Some(last.hash);
            (desired.offerable && is_new).then_some(desired)
        };
        let is_same = |one: &Desired, other: &Desired| {
            (&one.owner, one.delivery) == (&other.owner, other.delivery)
        };
        offered(after).filter(|to| offered(before).is_none_or(|it| !is_same(&it, to)))
    }

    /// A forgotten agent that is still running registers again, without its owner and its operator's labels.
    pub fn check_forget(&self, uid: Uid, agent: &store::Agent) -> Result<(), String> {
        let enrolled = store::Agent {
            uid: agent.uid.clone(),
            attributes: agent.attributes.clone(),
            token_labels: agent.token_labels.clone(),
            capabilities: agent.capabilities,
            ..store::Agent::default()
        };
        let (Some(last), Some(before), Some(after)) = (&agent.delivery, row(agent), row(&enrolled))
        else {
            return Ok(());
        };
        let (family, is_connected) = (&last.family, agent.link() == Link::Connected);
        if is_connected && self.cx.control.read().asked_for(family) > 0 {
            return Err(format!(
                "agent {uid} is connected and belongs to family {family}, which requires approval: forget it \
                 after it disconnects, or have a rollout of another family take it over"
            ));
        }
        // An absent agent is most likely gone. It matters only if it could return to another family.
        let is_harmless = || {
            let next = self.new_config(&before, &after).and_then(|it| it.owner);
            self.caller.role().may(Act::BreakGlass) || next.is_none_or(|it| it.0 == *family)
        };
        if !is_connected && is_harmless() {
            return Ok(());
        }
        self.check_move(&before, &after)
            .map(drop)
            .map_err(|why| format!("agent {uid} would enrol again, and {why}"))
    }
}

fn refusal(effect: &str, family: &str, missing: &Waiting) -> String {
    match missing {
        Waiting::Freeze {
            name,
            detail,
            until_ms,
            ..
        } => format!(
            "{effect} during freeze {name} ({detail}, {} minutes left) on its family {family}: wait until the freeze ends",
            until_ms.saturating_sub(now_ms()).div_ceil(60_000)
        ),
        Waiting::LacksOverlay { name, .. } => format!(
            "{effect}, which lacks overlay {name} of its family {family}: have a fleet-wide role roll the overlay out \
             there first, or ask an admin"
        ),
        _ => format!(
            "{effect}, which has fewer approvals than its family {family} requires: have an approved rollout take it over"
        ),
    }
}
