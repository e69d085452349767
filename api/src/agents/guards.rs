//! Keeps one operator's changes to agents from getting around a family's approvals or a freeze.

use std::sync::Arc;

use control::ops::ownership::check_handover;
use fleet::desired_state::{Claim, Snapshot};
use fleet::governance::freeze::{self, Freeze};
use fleet::governance::pin;
use fleet::membership::enlist::{Applicant, enlist};
use fleet::selector::Selector;
use partition::control::Documents;
use partition::desired_of;
use partition::ledger::now_ms;
use proto::opamp::AgentCapabilities;
use proto::store;
use proto::uid::Uid;
use state::inventory::{Interner, Row};

use crate::{Actor, Api, teams};

/// The approval requirements and freezes in force when a call starts.
pub(super) struct Guards<'a> {
    api: &'a Api,
    snapshot: Arc<Snapshot>,
    freezes: Vec<Freeze>,
    guarded: Vec<Guarded>,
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

fn guarded(documents: &Documents, caller: &Actor, family: &store::Family) -> Vec<Guarded> {
    let mut numbers = vec![family.stable, documents.target(family, "")];
    numbers.dedup();
    let guard = |number| {
        let revision = &documents
            .revisions
            .get(&(family.name.clone(), number))?
            .value;
        let approvals = revision.approvals.max(documents.asked_for(&family.name));
        let role = |role: &store::Role| (role.name.clone(), Selector::from_stored(&role.selector));
        (approvals > 0).then(|| Guarded {
            family: family.name.clone(),
            precedence: documents.precedence(revision),
            roles: revision.roles.iter().map(role).collect(),
            is_target: number != family.stable,
            is_own: teams::owns_family(documents, caller.teams.as_ref(), &family.name),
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
    pub fn new(api: &'a Api, caller: &Actor) -> Self {
        let snapshot = api.node.snapshot();
        let documents = api.node.control.read();
        let families = documents.families.values();
        Guards {
            api,
            snapshot,
            freezes: documents.live_freezes(now_ms()),
            guarded: families
                .flat_map(|family| guarded(&documents, caller, &family.value))
                .collect(),
        }
    }

    /// Refuses a label change that would exempt an agent from the rollouts of a family that requires approvals.
    pub fn check_approvals(&self, before: &Row, after: &Row) -> Result<(), String> {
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
                && check_handover(&self.api.node.control.read(), &from.family, to).is_ok()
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

    /// Refuses a change that would immediately move an agent of a frozen family to another family or role.
    pub fn check_freeze(&self, before: &Row, after: &Row) -> Result<(), String> {
        let Some(owner) = before.owner() else {
            return Ok(());
        };
        let Some(freeze) = freeze::on_family(&self.freezes, owner.0, now_ms()) else {
            return Ok(());
        };
        let moves_to = |row: &Row| {
            let desired = desired_of(row, None, &self.snapshot);
            let next = desired.owner.filter(|_| desired.offerable);
            next.filter(|(family, role)| (family.as_str(), role.as_str()) != owner)
        };
        match moves_to(after).filter(|to| moves_to(before).as_ref() != Some(to)) {
            None => Ok(()),
            Some((family, role)) => Err(format!(
                "it would move to {family}/{role} during freeze {freeze} on its family {}: wait until the freeze ends",
                owner.0
            )),
        }
    }
}
