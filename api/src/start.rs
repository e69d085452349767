//! The start of a rollout: bound to a preview, within its reach, with its approvals, and in the place of the one before.

use control::approvals::check_approvals;
use control::checks;
use control::controller::prepare::{led_to, supersede_with};
use control::preview::{self, Preview, plan_of, short_id};
use fleet::governance::supersede::{self, How};
use fleet::governance::urgent::{self, Allowed, Debt};
use fleet::membership::{Reach, check_reach};
use fleet::program::RevisionNumber;
use fleet::revisions::{Life, NoWayBack, check_forward, check_further, check_moves, way_back};
use fleet::rollout::{PlanSpec, Rollout, State, schedule};
use partition::control::{Doc, Documents, plan_to_store, rollout_state};
use partition::ledger::{act, entry, now_ms, once, put, table};
use prost::Message;
use proto::api;
use proto::store::{self, RevisionState, RolloutState};
use tonic::Status;

use super::governance::asked_by_owners;
use super::rollouts::regions;
use super::{Actor, Api, broken, details, not_stored, short, teams};

/// What was asked for, with what it means in these documents.
struct Start {
    request: api::StartRolloutRequest,
    /// Name and waves.
    plan: (String, PlanSpec),
    how: Option<How>,
}

/// May this revision be started at all?
fn check_revision(revision: &store::Revision) -> Result<(), Status> {
    if !revision.rejected.is_empty() {
        return Err(Status::failed_precondition(format!(
            "{} revision {} was rejected {}: apply a new revision",
            revision.family, revision.number, revision.rejected
        )));
    }
    checks::draft_refusal(revision).map_or(Ok(()), |why| Err(Status::failed_precondition(why)))
}

/// A revision that is no longer the latest may have a precedence that another family has got since. On the way back a
/// family keeps its own then: see [`Documents::precedence`].
fn check_precedence(
    documents: &Documents,
    revision: &store::Revision,
    back: bool,
) -> Result<(), Status> {
    match documents.has_precedence(&revision.family, revision.precedence) {
        Some(other) if !back => Err(Status::failed_precondition(format!(
            "{} revision {} has precedence {}, which family {other} now uses: apply it with a different precedence",
            revision.family, revision.number, revision.precedence
        ))),
        _ => Ok(()),
    }
}

/// What the opening entry makes.
struct Opening {
    rollout: store::Rollout,
    writes: Vec<store::Write>,
    acts: Vec<store::Act>,
}

fn refused(why: &impl std::fmt::Display) -> Status {
    Status::failed_precondition(why.to_string())
}

/// The key of a start.
pub(super) fn start_key(request: &api::StartRolloutRequest) -> String {
    once("rollout.start", &request.family, &request.idempotency_key)
}

/// A stored revision's life in the domain's words.
pub fn life(state: RevisionState) -> Life {
    match state {
        RevisionState::Unspecified | RevisionState::Draft => Life::Draft,
        RevisionState::Validated => Life::Validated,
        RevisionState::Approved => Life::Approved,
        RevisionState::Active => Life::Active,
        RevisionState::Superseded => Life::Superseded,
        RevisionState::Rejected => Life::Rejected,
    }
}

/// Is there a way back to this revision? It takes the plan that is named, or its own.
pub(super) fn take_way_back(
    documents: &Documents,
    family: &str,
    to: u64,
    plan: &mut String,
) -> Result<(), Status> {
    let stored = documents.families.get(family).ok_or_else(|| {
        Status::not_found(format!(
            "there is no family `{family}`: list them with `muster families list`"
        ))
    })?;
    let number = |number: u64| (number != 0).then_some(RevisionNumber(number));
    let stable = number(stored.value.stable);
    let last = number(documents.last_stable(&stored.value));
    // No number names the latest here: back to where has to be said.
    let revision = (to != 0).then(|| documents.revision(family, to)).flatten();
    let life = revision.map(|r| life(r.value.state()));
    way_back(family, stable, last, RevisionNumber(to), life).map_err(|error| match error {
        NoWayBack::Unknown { .. } => Status::not_found(error.to_string()),
        error => refused(&error),
    })?;
    let last = documents.rollouts.get(&stored.value.rollout);
    let last = last.map(|rollout| &*rollout.value);
    let led = last.and_then(|last| led_to(last, 0));
    let open = last.filter(|last| last.back && !rollout_state(last.state()).is_final());
    let open = open.map(|open| open.id.as_str());
    check_further(family, led, open, RevisionNumber(to)).map_err(|error| refused(&error))?;
    if plan.is_empty() {
        "rollback".clone_into(plan);
    }
    Ok(())
}

/// Would this way back change anything for anybody?
pub(super) fn check_goes_back(documents: &Documents, preview: &Preview) -> Result<(), Status> {
    let shown = &preview.shown;
    let stored = documents.families.get(&shown.family);
    let stable = stored.map(|family| RevisionNumber(family.value.stable));
    let to = RevisionNumber(shown.revision);
    check_moves(&shown.family, stable, to, shown.changed).map_err(|error| refused(&error))
}

/// What becomes of the open rollout; none: nothing was said.
pub(super) fn how(supersede: &str) -> Result<Option<How>, Status> {
    match supersede {
        "" => Ok(None),
        "restart" => Ok(Some(How::Restart)),
        "continue" => Ok(Some(How::Continue)),
        other => Err(Status::invalid_argument(format!(
            "supersede is `{other}`: use `restart` or `continue`"
        ))),
    }
}

/// See [`check_forward`].
fn check_goes_forward(
    documents: &Documents,
    family: &store::Family,
    revision: &store::Revision,
) -> Result<(), Status> {
    let open = documents.of_family(&family.name).map(|r| &r.value);
    let open = open.filter(|r| !rollout_state(r.state()).is_final());
    let newest = open.max_by_key(|r| r.to);
    let open = newest.map(|r| (r.id.as_str(), RevisionNumber(r.to)));
    let to = (RevisionNumber(revision.number), life(revision.state()));
    check_forward(
        &family.name,
        RevisionNumber::stored(family.stable),
        open,
        to,
    )
    .map_err(|error| refused(&error))
}

/// Fills in what the request leaves out from the preview that it names.
fn fill_from_preview(
    documents: &Documents,
    request: &mut api::StartRolloutRequest,
) -> Result<(), Status> {
    if request.preview.is_empty() {
        return Ok(());
    }
    let Some(saved) = documents.previews.get(&request.preview) else {
        // With a family, this may be the retry of a start that has succeeded.
        return match request.family.is_empty() {
            true => Err(expired(request)),
            false => Ok(()),
        };
    };
    let saved = &saved.value;
    if request.family.is_empty() {
        request.family.clone_from(&saved.family);
    }
    if request.family != saved.family {
        return Ok(()); // refused by `bind`
    }
    if request.revision == 0 {
        request.revision = saved.revision;
    }
    let shown = api::PreviewResponse::decode(saved.shown.as_slice()).unwrap_or_default();
    let asked = shown.request.unwrap_or_default();
    if request.plan.is_empty() {
        request.plan = asked.plan;
    }
    if request.supersede.is_empty() {
        request.supersede = asked.supersede;
    }
    request.back |= asked.back;
    Ok(())
}

fn expired(request: &api::StartRolloutRequest) -> Status {
    Status::failed_precondition(format!(
        "preview `{}` has expired or does not exist: create one with `{}`",
        request.preview,
        preview_again(request, request.revision)
    ))
}

fn previous_owners(takeovers: &[(String, u64)]) -> Vec<String> {
    takeovers.iter().map(|(family, _)| family.clone()).collect()
}

impl Start {
    fn of(documents: &Documents, mut request: api::StartRolloutRequest) -> Result<Start, Status> {
        let how = how(&request.supersede)?;
        if request.back {
            let (family, to) = (&request.family, request.revision);
            take_way_back(documents, family, to, &mut request.plan)?;
        }
        // Before a preview is made of what cannot be started.
        if let Some(revision) = documents.revision(&request.family, request.revision) {
            check_revision(&revision.value)?;
        }
        let plan = plan_of(documents, &request.plan)
            .map_err(|error| Status::not_found(error.to_string()))?;
        let name = match request.plan.as_str() {
            "" => "default",
            name => name,
        };
        Ok(Start {
            plan: (name.to_owned(), plan),
            how,
            request,
        })
    }
}

impl Api {
    /// Opens a rollout, or has it wait for its approvals.
    pub(super) async fn start(
        &self,
        mut request: api::StartRolloutRequest,
        caller: &Actor,
    ) -> Result<api::Rollout, Status> {
        {
            let documents = self.node.control.read();
            fill_from_preview(&documents, &mut request)?;
            // The team's rule has checked the request as it was sent.
            teams::check_revision(&documents, caller, &request.family, request.revision)?;
        }
        let key = start_key(&request);
        let started = self.node.control_ledger.has_done(&key);
        if started.map_err(|error| broken(&error))? {
            let started = self.started_by(&request.family, &key)?;
            return Ok(self.rollout_view(&started));
        }
        short("reason", &request.break_glass)?;
        let start = Start::of(&self.node.control.read(), request)?;
        let preview = self.bind(&start.request).await?;
        let skipped = self.skipped_at_start(&start.request, &preview.shown, caller)?;
        check(&start.request, &preview)?;
        let opening = start.opening(&self.node.control.read(), &preview, skipped, caller)?;
        let entry = store::Entry {
            idempotency_key: key,
            ..entry(opening.writes, opening.acts)
        };
        let proposed = self.node.control_ledger.propose(entry).await;
        proposed.map_err(|error| not_stored(&error))?;
        Ok(self.rollout_view(&self.stored_rollout(&opening.rollout.id)?))
    }

    /// The rollout that a repeated call has started; its list may have gone, its document has not.
    fn started_by(&self, family: &str, key: &str) -> Result<store::Rollout, Status> {
        let started = {
            let documents = self.node.control.read();
            let mut all = documents.of_family(family);
            let started = all.find(|r| r.value.start_key == key);
            started.map(|r| store::Rollout::clone(&r.value))
        };
        started.map_or_else(|| self.stored_rollout(family), Ok)
    }

    /// The preview an activation is bound to: the one that was named, held against the fleet as it is now, or a new one.
    async fn bind(&self, request: &api::StartRolloutRequest) -> Result<Preview, Status> {
        let asked = api::PreviewRequest {
            family: request.family.clone(),
            revision: request.revision,
            plan: request.plan.clone(),
            back: request.back,
            supersede: request.supersede.clone(),
        };
        let now = self.make_preview(asked).await?;
        if request.preview.is_empty() {
            self.keep_preview(&now.kept).await?;
            return Ok(now);
        }
        let before = preview::kept(&self.node.control.read(), &request.preview);
        let before = before.ok_or_else(|| expired(request))?;
        if before.family != request.family {
            return Err(Status::invalid_argument(format!(
                "preview {} is for family {}, not {}",
                before.id, before.family, request.family
            )));
        }
        let differences = preview::differences(&before, &now.kept);
        if differences.is_empty() {
            return Ok(Preview {
                kept: before,
                ..now
            });
        }
        // A new preview takes the latest revision without being told.
        let latest = self
            .node
            .control
            .read()
            .revision(&request.family, 0)
            .map(|it| it.value.number);
        let again = api::StartRolloutRequest {
            revision: match latest == Some(request.revision) {
                true => 0,
                false => request.revision,
            },
            ..request.clone()
        };
        let stale = Status::failed_precondition(format!(
            "preview {} is stale: {}; create a new one with `{}`",
            before.id,
            differences.join("; "),
            preview_again(&again, before.revision)
        ));
        Err(details::with_reason(stale, "STALE_PREVIEW", &[]))
    }
}

/// The command that shows what this start would do now.
fn preview_again(request: &api::StartRolloutRequest, revision: u64) -> String {
    let mut command = match request.family.as_str() {
        "" => "muster preview FAMILY".to_owned(),
        family => format!("muster preview {family}"),
    };
    if request.back {
        command += &format!(" --revision {revision} --back");
    } else if request.revision != 0 {
        command += &format!(" --revision {}", request.revision);
    }
    for (flag, value) in [("plan", &request.plan), ("supersede", &request.supersede)] {
        if !value.is_empty() {
            command += &format!(" --{flag} {value}");
        }
    }
    command
}

impl Api {
    /// Adds to a preview the order in which its waves would go, and what a start would wait for or has to say.
    pub(super) fn complete(
        &self,
        request: &api::PreviewRequest,
        rollout: &Rollout,
        takeovers: &[(String, u64)],
        shown: &mut api::PreviewResponse,
    ) {
        let regions = self.regions_required(shown);
        let documents = self.node.control.read();
        shown.schedule = schedule_lines(rollout);
        shown.requirements = needs(&documents, request, shown.revision, (rollout, takeovers));
        let regions = regions.map(|why| requirement(api::RequirementKind::Regions, why));
        shown.requirements.extend(regions);
        let reach = Reach {
            family: request.family.clone(),
            owned: shown.owned,
            members: shown.members,
            takeovers: takeovers.to_vec(),
        };
        shown.needs_reach = check_reach(&reach, None).is_err();
    }
}

/// A rollout's order, a line each; the last is the way back.
pub(super) fn schedule_lines(rollout: &Rollout) -> Vec<String> {
    let text = schedule(rollout).to_string();
    text.lines().map(str::to_owned).collect()
}

fn needs(
    documents: &Documents,
    request: &api::PreviewRequest,
    revision: u64,
    (rollout, takeovers): (&Rollout, &[(String, u64)]),
) -> Vec<api::Requirement> {
    use api::RequirementKind as Kind;
    let mut needs = Vec::new();
    if let Some(revision) = documents.revision(&request.family, revision) {
        if !revision.value.rejected.is_empty() {
            needs.push(requirement(
                Kind::Rejected,
                format!("it was rejected {}", revision.value.rejected),
            ));
        }
        if checks::draft_refusal(&revision.value).is_some() {
            let (family, number) = (&request.family, revision.value.number);
            needs.push(requirement(Kind::Draft, format!(
                "it is a draft, with the errors below: fix them and apply it again, or, if their cause is gone, \
                 revalidate it with `muster families validate {family} --revision {number}`"
            )));
        }
        let family = documents.families.get(&request.family);
        if let Some(family) = family.filter(|_| !request.back) {
            let forward = check_goes_forward(documents, &family.value, &revision.value);
            needs.extend(
                forward
                    .err()
                    .map(|why| requirement(Kind::OlderRevision, why.message())),
            );
        }
        let approvals = (asked_by_owners(documents, takeovers), request.back);
        // Approvals are for the plan as written. The rollout's can have the flow check added.
        let plan = plan_of(documents, &request.plan).unwrap_or_else(|_| rollout.plan.clone());
        let missing = check_approvals(documents, &revision.value, &plan, approvals);
        needs.extend(missing.err().map(|why| requirement(Kind::Approvals, why)));
    }
    if let Some(open) = documents.find_rollout(&request.family) {
        let open = &open.value;
        let state = (rollout_state(open.state()), open.prepared);
        let how = how(&request.supersede).unwrap_or_default();
        let refused = supersede::check(&request.family, &open.id, state, how);
        needs.extend(refused.err().map(|why| requirement(Kind::OpenRollout, why)));
    }
    let takes_from = previous_owners(takeovers);
    let freeze = documents.freeze(&request.family, &takes_from, rollout, now_ms());
    let freeze = freeze.map(|freeze| format!("no wave starts before the end of freeze {freeze}"));
    needs.extend(freeze.map(|why| requirement(Kind::Freeze, why)));
    needs
}

pub(super) fn requirement(kind: api::RequirementKind, message: impl ToString) -> api::Requirement {
    api::Requirement {
        kind: kind.into(),
        message: message.to_string(),
    }
}

/// Is this what a person has seen and said, and is there anybody to roll out to?
fn check(request: &api::StartRolloutRequest, bound: &Preview) -> Result<(), Status> {
    let shown = &bound.shown;
    let reach = Reach {
        family: request.family.clone(),
        owned: shown.owned,
        // The number that the person has seen: a few may have joined or left since.
        members: bound.kept.members.len() as u64,
        takeovers: bound.takeovers.clone(),
    };
    check_reach(&reach, (request.reach != 0).then_some(request.reach)).map_err(|error| {
        details::with_reason(
            refused(&error),
            "REACH_LIMIT",
            &[("reach", reach.members.to_string())],
        )
    })?;
    // The way back is not held up by it: who lacks something is left out there.
    if let Some(lacking) = bound.blocked.as_ref().filter(|_| !request.back) {
        return Err(Status::failed_precondition(format!(
            "family {} cannot be rolled out while agents lack components: {lacking}",
            request.family
        )));
    }
    if !bound.against.is_empty() && !request.back {
        return Err(Status::failed_precondition(format!(
            "{} revision {} violates policy for agents that it now matches: {}; apply a revision that complies, or \
             exclude those agents in its selectors",
            request.family,
            shown.revision,
            bound.against.join("; ")
        )));
    }
    // Nor by an agent that has come to match two of its roles since, which nobody can change any more.
    if !shown.conflicts.is_empty() && !request.back {
        return Err(Status::failed_precondition(format!(
            "two roles match the same agent: {}; make the selectors of family {} mutually exclusive",
            shown.conflicts.join("; "),
            request.family
        )));
    }
    if shown.members > 0 {
        return Ok(());
    }
    let why = shown.left_out.iter();
    let why: Vec<String> = why
        .map(|l| format!("{} left out: {}", l.agents, l.why))
        .collect();
    let why = match why.as_slice() {
        [] => "no agent matches its selectors".to_owned(),
        why => why.join("; "),
    };
    Err(Status::failed_precondition(format!(
        "revision {} of family {} has no agents to roll out to: {why}; start it after a matching agent registers \
         (`muster preview {1}`)",
        shown.revision, request.family
    )))
}

impl Start {
    /// Everything that the opening stores, or why it is refused.
    fn opening(
        &self,
        documents: &Documents,
        preview: &Preview,
        skipped_regions: Vec<store::SkippedRegion>,
        caller: &Actor,
    ) -> Result<Opening, Status> {
        let request = &self.request;
        let family = documents
            .families
            .get(&request.family)
            .ok_or_else(|| Status::not_found(format!("there is no family `{}`", request.family)))?;
        let revision = documents
            .revision(&request.family, preview.shown.revision)
            .ok_or_else(|| {
                Status::aborted("the revision no longer exists: check the family and retry")
            })?;
        check_revision(&revision.value)?;
        check_precedence(documents, &revision.value, self.request.back)?;
        match self.request.back {
            true => check_goes_back(documents, preview)?,
            false => check_goes_forward(documents, &family.value, &revision.value)?,
        }
        let approvals = asked_by_owners(documents, &preview.takeovers);
        let (debt, waits_for) = self.governed(documents, &revision.value, approvals, caller)?;
        let state = match waits_for {
            Some(_) => RolloutState::AwaitingApproval,
            None => RolloutState::Planned,
        };
        let cause = waits_for.unwrap_or_else(|| format!("started by {}", caller.name));
        let (plan_name, plan) = &self.plan;
        let role = |r: &api::RolePreview| store::RoleProgress {
            role: r.role.clone(),
            // For its approvers. The member list replaces this count.
            members: match state {
                RolloutState::AwaitingApproval => r.matched,
                _ => 0,
            },
            ..store::RoleProgress::default()
        };
        let mut rollout = store::Rollout {
            // Ids grow with time, so that the newest is the last.
            id: format!("ro-{:011x}-{}", now_ms(), short_id()),
            family: request.family.clone(),
            from: documents.last_stable(&family.value),
            to: preview.shown.revision,
            plan: Some(plan_to_store(plan_name, plan)),
            state: state.into(),
            cause,
            actor: caller.name.clone(),
            roles: preview.shown.roles.iter().map(role).collect(),
            preview: preview.kept.id.clone(),
            created_ms: now_ms(),
            opening_epoch: documents.epoch().0,
            back: request.back,
            continues: self.how == Some(How::Continue),
            debt,
            reach: request.reach,
            approvals,
            takes_from: previous_owners(&preview.takeovers),
            skipped_regions,
            start_key: start_key(request),
            flow_by_default: revision
                .value
                .settings
                .as_ref()
                .is_some_and(|settings| settings.telemetry.is_some()),
            ..store::Rollout::default()
        };
        let mut writes = Vec::new();
        let mut acts = Vec::new();
        for (open, next) in self.replaces(documents)? {
            // What has begun goes on until the lists of the new one are complete: if they cannot be made, or approvals
            // do not come, nothing has ended.
            if next == State::Superseded {
                rollout.supersedes.clone_from(&open.value.id);
                continue;
            }
            let (write, act) = supersede_with(open, next, &rollout, &caller.name);
            writes.push(write);
            acts.push(act);
        }
        // The program names the new one when its lists are complete; until then the old one decides.
        let next = store::Family {
            target: rollout.to,
            ..store::Family::clone(&family.value)
        };
        writes.push(put(
            table::FAMILY,
            request.family.as_str(),
            family.version,
            &next,
        ));
        writes.push(put(table::ROLLOUT, rollout.id.as_str(), 0, &rollout));
        acts.push(self.started(&rollout, caller));
        acts.extend(regions::audit_events(&rollout.id, &rollout.skipped_regions));
        Ok(Opening {
            rollout,
            writes,
            acts,
        })
    }

    /// A review that is owed, and what it has to wait for.
    fn governed(
        &self,
        documents: &Documents,
        revision: &store::Revision,
        at_least: u32,
        caller: &Actor,
    ) -> Result<(Option<store::Debt>, Option<String>), Status> {
        let needs = (at_least, self.request.back);
        let approved = check_approvals(documents, revision, &self.plan.1, needs);
        let start = urgent::Start {
            actor: &caller.name,
            role: caller.role,
            plan: &self.plan.1,
            break_glass: Some(self.request.break_glass.as_str()).filter(|r| !r.is_empty()),
            approved,
        };
        let allowed = urgent::check(start).map_err(|error| match error {
            urgent::Refused::Actor(error) => Status::permission_denied(error.to_string()),
            error => refused(&error),
        })?;
        Ok(match allowed {
            Allowed::Approved => (None, None),
            Allowed::Awaiting(missing) => (None, Some(missing.to_string())),
            Allowed::GlassBroken(Debt {
                actor,
                reason,
                missing,
            }) => {
                let debt = store::Debt {
                    actor,
                    reason,
                    missing,
                    ..store::Debt::default()
                };
                (Some(debt), None)
            }
        })
    }

    /// The open rollouts of the family, of which one may have begun, and where each has to go.
    fn replaces<'d>(
        &self,
        documents: &'d Documents,
    ) -> Result<Vec<(&'d Doc<store::Rollout>, State)>, Status> {
        let family = &self.request.family;
        let all = documents.rollouts.values().rev();
        let mut replaced = Vec::new();
        for open in all.filter(|r| r.value.family == *family) {
            let state = (rollout_state(open.value.state()), open.value.prepared);
            let next = supersede::check(family, &open.value.id, state, self.how)
                .map_err(|error| refused(&error))?;
            replaced.extend(next.map(|next| (open, next)));
        }
        Ok(replaced)
    }

    fn started(&self, rollout: &store::Rollout, caller: &Actor) -> store::Act {
        let debt = rollout.debt.as_ref();
        let detail = format!(
            "family {} revision {} with plan {}, bound to preview {}{}{}{}",
            rollout.family,
            rollout.to,
            self.plan.0,
            rollout.preview,
            if rollout.back { ", back" } else { "" },
            match rollout.reach {
                0 => String::new(),
                reach => format!(", reach {reach}"),
            },
            debt.map_or_else(String::new, |debt| format!(
                "; without approvals ({}): {}: a review is owed",
                debt.missing, debt.reason
            ))
        );
        act(
            &caller.name,
            "rollout.start",
            format!("rollout/{}", rollout.id),
            detail,
        )
    }
}

#[cfg(test)]
mod tests {
    use fleet::rollout::{Direction, rollback_plan};

    use super::*;

    /// Of three agents that it owns.
    fn preview() -> Preview {
        Preview {
            shown: api::PreviewResponse {
                revision: 2,
                members: 3,
                owned: 3,
                ..api::PreviewResponse::default()
            },
            takeovers: vec![],
            blocked: None,
            rollout: Rollout {
                state: State::Planned,
                direction: Direction::Forward,
                plan: rollback_plan(),
                roles: vec![],
                roll_back: None,
                inconclusive_ms: 0,
                held: false,
            },
            against: vec![],
            kept: store::Preview {
                members: vec![vec![1], vec![2], vec![3]],
                ..store::Preview::default()
            },
        }
    }

    /// What a start of family `web` bound to it is told, forward and back.
    fn said(bound: &Preview) -> [String; 2] {
        [false, true].map(|back| {
            let request = api::StartRolloutRequest {
                family: "web".into(),
                back,
                ..api::StartRolloutRequest::default()
            };
            let checked = check(&request, bound);
            checked.map_or_else(|refused| refused.message().to_owned(), |()| String::new())
        })
    }

    #[test]
    fn what_stands_against_a_start_is_named_and_does_not_hold_up_the_way_back() {
        assert_eq!(said(&preview()), ["", ""]);
        let lacking = Preview {
            blocked: Some("1 agent lacks processor redaction".into()),
            ..preview()
        };
        let why = "family web cannot be rolled out while agents lack components: 1 agent lacks processor redaction";
        assert_eq!(said(&lacking), [why, ""]);
        let against = Preview {
            against: vec!["1 agent has no version".into()],
            ..preview()
        };
        let why = "web revision 2 violates policy for agents that it now matches: 1 agent has no version; apply a revision that \
                   complies, or exclude those agents in its selectors";
        assert_eq!(said(&against), [why, ""]);
    }

    #[test]
    fn roles_that_have_come_to_match_the_same_agent_are_named_with_the_way_out() {
        let mut overlapping = preview();
        overlapping.shown.conflicts = vec!["host-1: agent, edge".into()];
        let why = "two roles match the same agent: host-1: agent, edge; make the selectors of family web mutually exclusive";
        assert_eq!(said(&overlapping), [why, ""]);
    }
}
