//! Starts the rollouts that follow from `apply --activate`.

use fleet::source::{Kind, check_activation};
use partition::chain;
use partition::control::{Documents, plan_spec, rollout_state};
use partition::runtime::block_in_place;
use primitives::wording::plural;
use proto::api::{ApplyRequest, Finding, FindingKind, PreviewResponse, StartRolloutRequest};
use proto::store::{self, RolloutState};

use super::error::Error;
use super::outcome::Outcome;
use super::start::start;
use super::{Caller, objects, validation};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::Refused;
use crate::preview;
use crate::revisions::checks;

/// A start confirms an exact number of agents, which can change between two attempts.
const REACH_ATTEMPTS: usize = 3;

/// Completes the outcomes of an apply. A start that is refused undoes nothing: its outcome says why. For a dry run,
/// see [`super::rehearsal::dry_run`].
///
/// # Errors
/// A change of leader has interrupted it, so the same apply may succeed.
pub async fn activate(
    cx: &Context,
    request: &ApplyRequest,
    caller: &dyn Caller,
    outcomes: &mut [Outcome],
) -> Result<(), Error> {
    for outcome in outcomes {
        if outcome.kind == "Tenant" {
            super::tenants::activate(cx, caller.name(), outcome).await;
            continue;
        }
        let plan = plan_to_start(&cx.control.read(), request, outcome);
        let Some(plan) = plan else {
            continue;
        };
        let mut order = order(outcome, &plan, &request.idempotency_key);
        let mut started = Box::pin(start(cx, order.clone(), caller)).await;
        for _ in 0..REACH_ATTEMPTS {
            let confirmed = started
                .as_ref()
                .err()
                .and_then(|it| confirmed_reach(request, outcome, it));
            let Some(members) = confirmed else { break };
            order.reach = members;
            started = Box::pin(start(cx, order.clone(), caller)).await;
        }
        match started {
            Ok(rollout) => {
                let preview = preview::shown(&cx.control.read(), &rollout.preview);
                let first = preview.iter().flat_map(|it| &it.before_canary);
                (outcome.findings).extend(
                    first.map(|it| {
                        checks::warning(FindingKind::BeforeCanary, "", it.message.clone())
                    }),
                );
                outcome.findings.extend(preview.iter().flat_map(left_out));
                outcome.rollout = rollout.id;
            }
            Err(error) if error.is_leader_change() => return Err(error),
            Err(error) => outcome.not_started = not_started(&error, &name_of(outcome), &plan),
        }
    }
    Ok(())
}

/// The number of agents, if the start was refused for its reach and the family's manifest confirms that.
pub(super) fn confirmed_reach(
    request: &ApplyRequest,
    outcome: &Outcome,
    error: &Error,
) -> Option<u64> {
    let Error::Refused(Refused::Reach {
        members,
        taken_from,
        ..
    }) = error
    else {
        return None;
    };
    let parse = |it: &proto::api::Manifest| manifest::parse(&it.path, &it.yaml, &it.files).ok();
    let manifests: Vec<_> = block_in_place(|| {
        request
            .manifests
            .iter()
            .filter_map(parse)
            .flatten()
            .collect()
    });
    let family = objects::families(&manifests).find(|it| it.name == name_of(outcome))?;
    family
        .reach
        .covers(*members, taken_from)
        .then_some(*members)
}

/// A pipeline sees no preview, and the rollout completes without these agents.
fn left_out(preview: &PreviewResponse) -> impl Iterator<Item = Finding> {
    preview.left_out.iter().map(|group| {
        let agents = plural(group.agents, "agent");
        checks::warning(
            FindingKind::Agents,
            "",
            format!("the rollout leaves out {agents}: {}", group.why),
        )
    })
}

pub(super) fn order(outcome: &Outcome, plan: &str, idempotency_key: &str) -> StartRolloutRequest {
    StartRolloutRequest {
        family: name_of(outcome),
        revision: outcome.revision,
        plan: plan.to_owned(),
        supersede: "restart".to_owned(),
        idempotency_key: idempotency_key.to_owned(),
        ..StartRolloutRequest::default()
    }
}

/// As a rollout names it.
pub(super) fn name_of(outcome: &Outcome) -> String {
    match outcome.kind.as_str() {
        "Overlay" => otelconfig::add::overlay::qualified(&outcome.name),
        "Tenant" => format!("{}{}", otelconfig::add::tenant::PREFIX, outcome.name),
        _ => outcome.name.clone(),
    }
}

/// `None` if no rollout is to start. If one is needed but not allowed, `outcome` then says why.
pub(super) fn plan_to_start(
    documents: &Documents,
    request: &ApplyRequest,
    outcome: &mut Outcome,
) -> Option<String> {
    // Only the families and overlays that were sent have a revision, and a pruned overlay its removal.
    if outcome.revision == 0 {
        return None;
    }
    let is_new = matches!(
        outcome.change.as_str(),
        "created" | "new revision" | "pruned"
    );
    match is_due(documents, &name_of(outcome), is_new) {
        Ok(true) => match source_plan(documents, request, outcome) {
            Ok(plan) => return Some(plan),
            Err(refusal) => outcome.not_started = refusal.to_string(),
        },
        Ok(false) => {}
        Err(refusal) if is_new => outcome.not_started = refusal.to_string(),
        // Not a failure, or every commit to another family would fail too.
        Err(refusal) => outcome.held = refusal.to_string(),
    }
    None
}

/// Empty for an apply without a source, which uses the default plan.
pub(super) fn source_plan(
    documents: &Documents,
    request: &ApplyRequest,
    outcome: &Outcome,
) -> Result<String, fleet::source::Refused> {
    if request.source.is_empty() {
        return Ok(String::new());
    }
    let source = documents.sources.get(&request.source);
    let plan = source.map(|it| &*it.value.plan).filter(|it| !it.is_empty());
    check_activation(&Kind::Family.named(&outcome.name), &request.source, plan)
}

/// Whether the family's latest revision needs a rollout. `is_new`: this apply created it. An error means that it needs
/// one, but an operator has to decide.
pub(super) fn is_due(documents: &Documents, name: &str, is_new: bool) -> Result<bool, Refused> {
    let (Ok(family), Ok(latest)) = (
        lookup::head(documents, name),
        lookup::revision(documents, name, 0),
    ) else {
        return Ok(false);
    };
    let is_latest =
        |number| documents.original_number(name, number) == documents.original(latest).number;
    let newest = lookup::open_rollouts(documents, name).find(|it| it.beside.is_empty());
    let under_way = newest.filter(|rollout| is_latest(rollout.to));
    let must_start =
        is_new || under_way.is_some_and(|rollout| awaits_outdated_plan(documents, rollout));
    if !must_start && (is_latest(family.stable) || under_way.is_some()) {
        return Ok(false);
    }
    // A commit may replace a rollout that a gate stopped, but must not undo what an operator did.
    let mut open = lookup::open_rollouts(documents, name);
    if let Some(rollout) = open.find(|it| (it.held_by_person || it.back) && it.parent.is_empty()) {
        let (id, family) = (rollout.id.clone(), name.to_owned());
        let state = rollout_state(rollout.state()).name();
        return Err(match rollout.back {
            true => Refused::ReturningToEarlier { id, family },
            false => Refused::StoppedByOperator { id, family, state },
        });
    }
    // Retrying a failed revision would repeat the failure on every commit to the source.
    let tried = documents
        .rollouts
        .matching(name, |it| is_latest(it.to))
        .next_back();
    let Some(tried) = tried.filter(|_| !must_start) else {
        return Ok(true);
    };
    validation::check_not_rejected(latest)?;
    Err(Refused::AlreadyTried {
        revision: latest.into(),
        id: tried.value.id.clone(),
        state: rollout_state(tried.value.state()).name(),
    })
}

/// Such a rollout can never be approved, since approvals are bound to the plan as it is stored now.
fn awaits_outdated_plan(documents: &Documents, rollout: &store::Rollout) -> bool {
    let is_outdated = |started: &store::Plan| {
        let current = documents.plan(&started.name);
        current.is_some_and(|plan| plan.hash() != plan_spec(started).hash())
    };
    rollout.state() == RolloutState::AwaitingApproval
        && rollout.plan.as_ref().is_some_and(is_outdated)
}

/// The reason, with the command that starts the rollout by hand.
pub(super) fn not_started(error: &Error, family: &str, plan: &str) -> String {
    let mut command = format!("muster rollout start {family}");
    if !plan.is_empty() {
        command += &format!(" --plan {plan}");
    }
    let Error::Refused(Refused::Reach {
        members,
        taken_from,
        ..
    }) = error
    else {
        return chain(error) + &format!("; an operator can start it with `{command}`");
    };
    let agents = plural(*members, "agent");
    let (taken, from) = match taken_from.join(", ").as_str() {
        "" => Default::default(),
        names => (
            format!(" and take agents over from {names}"),
            format!(", from: [{names}]"),
        ),
    };
    let in_manifest = match crate::documents::lookup::is_overlay(family) {
        true => String::new(),
        false => {
            format!("add `reach: {{upTo: {members}{from}}}` to its metadata, or after the apply ")
        }
    };
    format!("to reach {agents}{taken}, {in_manifest}run `{command} --reach {members}`")
}
