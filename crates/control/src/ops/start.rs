//! Starts a rollout: bound to a preview, within the reach limit, subject to approvals, and replacing an open one only on
//! request. `controller::prepare` then builds its member lists.

use fleet::governance::supersede::{self, SupersedeMode};
use fleet::governance::urgent::{self, Allowed};
use fleet::membership::check_reach;
use fleet::reasons::{Cause, Waiting};
use fleet::rollout::{PlanSpec, State};
use partition::control::{Doc, Documents, plan_to_store, rollout_state};
use partition::ledger::{entry, now_ms, once};
use prost::Message;
use proto::api::{self, PreviewRequest, StartRolloutRequest};
use proto::store::{self, RolloutState};

use super::error::{Error, Result};
use super::preview::{
    check_forward, check_overlays, check_rollback_has_effect, compute, described, parse_supersede,
    previous_owners, reach, resolve_rollback, save,
};
use super::transaction::Transaction;
use super::{Caller, overlays, regions, tokens, validation};
use crate::context::Context;
use crate::controller::succession::supersede_with;
use crate::documents::lookup;
use crate::documents::refusals::{Conflict, Denied, Invalid, Refused, RevisionName};
use crate::preview::approvals::demanded;
use crate::preview::{self, Preview, Purpose, plan_of, short_id};
use crate::revisions::approvals::check_approvals;
use crate::revisions::authority::{self, Change};
use crate::revisions::compose::stable_overlays_unchanged;
use crate::rollout::failures::{check_empty_roles, check_retestable};

/// A request that has passed the checks against its preview.
struct Start<'a> {
    request: &'a StartRolloutRequest,
    caller: &'a dyn Caller,
    plan: PlanSpec,
    supersede: Option<SupersedeMode>,
    preview: Preview,
    skipped_regions: Vec<store::SkippedRegion>,
}

/// Returns the new rollout, which is planned or awaiting approval. A retry returns the one that its first attempt made.
pub async fn start(
    cx: &Context,
    mut request: StartRolloutRequest,
    caller: &dyn Caller,
) -> Result<store::Rollout> {
    fill_from_preview(&cx.control.read(), &mut request)?;
    request.back |= request.baseline;
    let key = once("rollout.start", &request.family, &request.idempotency_key);
    if cx.control_ledger.has_done(&key)? {
        return started_with(&cx.control.read(), &request.family, &key);
    }
    Invalid::check_length("reason", &request.break_glass)?;
    if lookup::is_overlay(&request.family) && !request.accept_tokens.is_empty() {
        return Err(Invalid::TokensOfOverlay.into());
    }
    let supersede = parse_supersede(&request.supersede)?;
    let (wanted, plan) = resolve(&cx.control.read(), &request)?;
    caller.check_start(&cx.control.read(), &wanted.family, wanted.revision)?;
    request.plan.clone_from(&wanted.plan);
    let preview = match request.preview.is_empty() {
        // Its approvers read it.
        true => {
            let preview = compute(cx, wanted.clone(), Purpose::Show).await?;
            let shown = described(cx, &wanted, &preview);
            save(cx, preview.kept.clone(), &shown).await?;
            preview
        }
        false => {
            let current = compute(cx, wanted, Purpose::Verify).await?;
            bind(&cx.control.read(), &request, current)?
        }
    };
    let skipped_regions = regions::skipped_at_start(cx, &request, &preview.shown, caller)?;
    check_preview(&request, &preview)?;
    let start = Start {
        request: &request,
        caller,
        plan,
        supersede,
        preview,
        skipped_regions,
    };
    // A conflict is not retried: what changed may have invalidated the preview.
    let (id, entry) = start.entry(&cx.control.read(), key)?;
    cx.control_ledger.propose(entry).await?;
    Ok(lookup::rollout(&cx.control.read(), &id)?.clone())
}

/// The preview of a start that names none, and everything that would refuse it, in the order of [`start`].
pub(super) async fn rehearse(
    cx: &Context,
    request: &StartRolloutRequest,
    caller: &dyn Caller,
) -> Result<(api::PreviewResponse, Vec<Error>)> {
    let (wanted, plan) = resolve(&cx.control.read(), request)?;
    caller.check_start(&cx.control.read(), &wanted.family, wanted.revision)?;
    let preview = compute(cx, wanted.clone(), Purpose::Show).await?;
    let mut shown = described(cx, &wanted, &preview);
    shown.id.clear();
    let skipped = regions::skipped_at_start(cx, request, &preview.shown, caller);
    let mut refusals = Vec::from_iter(skipped.err());
    let of_preview = preview_refusals(request, &preview);
    refusals.extend(of_preview.into_iter().map(Error::from));
    let start = Start {
        request,
        caller,
        plan,
        supersede: parse_supersede(&request.supersede)?,
        preview,
        skipped_regions: vec![],
    };
    refusals.extend(start.refusals(&cx.control.read()));
    Ok((shown, refusals))
}

fn started_with(documents: &Documents, family: &str, key: &str) -> Result<store::Rollout> {
    let found = documents
        .of_family(family)
        .find(|doc| doc.value.start_key == key);
    // Older releases did not store the key.
    let id = found.map_or(family, |doc| &doc.value.id);
    Ok(lookup::rollout(documents, id)?.clone())
}

/// Takes what the request leaves out from the preview that it names.
fn fill_from_preview(
    documents: &Documents,
    request: &mut StartRolloutRequest,
) -> Result<(), Refused> {
    let Some(Doc { value: saved, .. }) = documents.previews.get(&request.preview) else {
        // With a family, this may be the retry of a start that has succeeded.
        return match request.preview.is_empty() || !request.family.is_empty() {
            true => Ok(()),
            false => Err(expired(request)),
        };
    };
    if request.family.is_empty() {
        request.family.clone_from(&saved.family);
    }
    if request.family != saved.family {
        return Ok(()); // `bind` refuses it
    }
    if request.revision == 0 {
        request.revision = saved.revision;
    }
    let previewed = request_of(saved).unwrap_or_default();
    if request.plan.is_empty() {
        request.plan = previewed.plan;
    }
    if request.supersede.is_empty() {
        request.supersede = previewed.supersede;
    }
    request.back |= previewed.back;
    request.baseline |= previewed.baseline;
    request.with_defaults |= previewed.with_defaults;
    Ok(())
}

/// `None` if the preview was saved without its response.
fn request_of(saved: &store::Preview) -> Option<PreviewRequest> {
    let response = api::PreviewResponse::decode(saved.shown.as_slice());
    response.ok()?.request
}

fn or_default(plan: &str) -> &str {
    if plan.is_empty() { "default" } else { plan }
}

/// What to preview, after the checks that need no scan of the agents.
fn resolve(
    documents: &Documents,
    request: &StartRolloutRequest,
) -> Result<(PreviewRequest, PlanSpec)> {
    let mut wanted = PreviewRequest {
        family: request.family.clone(),
        revision: request.revision,
        plan: request.plan.clone(),
        back: request.back,
        baseline: request.baseline,
        with_defaults: request.with_defaults,
        supersede: request.supersede.clone(),
    };
    resolve_rollback(documents, &mut wanted)?;
    if let Some(revision) = documents.revision(&wanted.family, wanted.revision) {
        validation::check_usable(&revision.value)?;
    }
    let plan = plan_of(documents, &wanted.plan)?;
    Ok((wanted, plan))
}

/// Binds the start to the preview that the operator saw, unless the `current` one differs from it in a way that matters.
fn bind(documents: &Documents, request: &StartRolloutRequest, current: Preview) -> Result<Preview> {
    let seen = preview::kept(documents, &request.preview).ok_or_else(|| expired(request))?;
    if seen.family != request.family {
        return Err(Invalid::PreviewFamily(seen.id, seen.family, request.family.clone()).into());
    }
    let changes = preview::differences(&seen, &current.kept);
    if changes.is_empty() {
        // The start accepts only the tokens that the operator saw.
        let saved = api::PreviewResponse::decode(seen.shown.as_slice());
        let shown = api::PreviewResponse {
            new_tokens: saved.unwrap_or_default().new_tokens,
            ..current.shown
        };
        return Ok(Preview {
            shown,
            kept: seen,
            ..current
        });
    }
    let is_latest = lookup::head(documents, &request.family)
        .is_ok_and(|family| family.latest == request.revision);
    let revision = match request.back {
        true => seen.revision,
        false if is_latest => 0,
        false => request.revision,
    };
    let command = preview_command(request, revision);
    let previewed = request_of(&seen).map(|it| or_default(&it.plan).to_owned());
    let other_plan = previewed.filter(|plan| {
        plan != or_default(&request.plan) && seen.plan_hash != current.kept.plan_hash
    });
    let id = seen.id;
    Err(match other_plan {
        Some(plan) => Refused::PreviewPlan { id, plan, command }.into(),
        None => Refused::StalePreview {
            id,
            changes,
            command,
        }
        .into(),
    })
}

fn expired(request: &StartRolloutRequest) -> Refused {
    Refused::PreviewExpired {
        id: request.preview.clone(),
        command: preview_command(request, request.revision),
    }
}

/// Revision 0 is left out, which previews the latest.
fn preview_command(request: &StartRolloutRequest, revision: u64) -> String {
    if request.with_defaults {
        return format!("muster families update-defaults {}", request.family);
    }

    let mut command = match request.family.as_str() {
        "" => "muster preview FAMILY".to_owned(),
        family => format!("muster preview {family}"),
    };
    if request.baseline {
        command += " --baseline";
    } else if request.back {
        command += &format!(" --revision {revision} --back");
    } else if revision != 0 {
        command += &format!(" --revision {revision}");
    }
    for (flag, value) in [("plan", &request.plan), ("supersede", &request.supersede)] {
        if !value.is_empty() {
            command += &format!(" --{flag} {value}");
        }
    }
    command
}

pub(super) fn check_preview(
    request: &StartRolloutRequest,
    preview: &Preview,
) -> Result<(), Refused> {
    let mut refusals = preview_refusals(request, preview).into_iter();
    refusals.next().map_or(Ok(()), Err)
}

/// What the preview found among the agents that refuses a start.
fn preview_refusals(request: &StartRolloutRequest, preview: &Preview) -> Vec<Refused> {
    let mut refusals = Vec::new();
    // The count that the operator saw, since a few agents may have joined or left.
    let members = match preview.overlay {
        Some(_) => preview.shown.members,
        None => preview.kept.members.len() as u64,
    };
    let confirmed = (request.reach != 0).then_some(request.reach);
    if let Err(error) = check_reach(&reach(preview, members), confirmed) {
        refusals.push(Refused::Reach {
            error,
            members,
            taken_from: previous_owners(preview),
        });
    }
    let (shown, family) = (&preview.shown, request.family.clone());
    let revision = || RevisionName {
        family: request.family.clone(),
        number: shown.revision,
    };
    // None of these may block a rollback, whose revision can no longer be edited.
    if !request.back {
        if let Some(components) = &preview.blocked {
            refusals.push(Refused::MissingComponents(
                family.clone(),
                components.clone(),
            ));
        }
        if !preview.against.is_empty() {
            refusals.push(Refused::Policy(revision(), preview.against.join("; ")));
        }
        if !shown.conflicts.is_empty() {
            let agents = shown.conflicts.join("; ");
            refusals.push(Refused::RolesOverlap { family, agents });
        }
    }
    // An earlier revision needs no canary, and an overlay without agents becomes stable for the families that come later.
    if shown.members > 0 || request.back || preview.overlay.is_some() {
        return refusals;
    }
    let left_out: Vec<String> = shown
        .left_out
        .iter()
        .map(|it| format!("{} left out: {}", it.agents, it.why))
        .collect();
    let revision = revision();
    // Agents that are left out show that the revision would not suit the ones that come later either.
    if !left_out.is_empty() {
        let why = left_out.join("; ");
        refusals.push(Refused::NoAgents {
            revision,
            why,
            hint: "",
        });
    } else if !request.without_agents {
        let why = "no agent matches its selectors".to_owned();
        let hint = ", or pass --without-agents to make it stable untested";
        refusals.push(Refused::NoAgents {
            revision,
            why,
            hint,
        });
    }
    refusals
}

impl Start<'_> {
    /// The new rollout's ID, and the entry that creates it.
    fn entry(&self, documents: &Documents, key: String) -> Result<(String, store::Entry)> {
        let family = lookup::head(documents, &self.request.family)?;
        let revision = documents.revision(&family.name, self.preview.shown.revision);
        let revision = &*revision.ok_or(Conflict::RevisionDeleted)?.value;
        self.check_revision(documents, revision)?;
        check_overlays(documents, &self.preview)?;
        if !self.caller.is_fleet_wide() {
            super::exemptions::check_start(documents, &self.preview, self.request.back)?;
        }
        let mut tx = Transaction::new(documents, self.caller.name());
        let revision = &self.stage_revision(&mut tx, revision)?;
        let mut rollout = self.planned_rollout(documents, family, revision);
        rollout.overlay =
            overlays::progress_at_start(documents, self.request, &self.preview, tx.actor)?;
        let actor = rollout.actor.clone();
        rollout.set_reasons([Cause::Requested { actor }.into()]);
        rollout.start_key.clone_from(&key);
        self.require_approvals(documents, revision, &mut rollout)?;
        self.replace_open(&mut tx, &mut rollout)?;
        let empty = self.preview.shown.roles.iter().filter(|it| it.matched == 0);
        let empty: Vec<_> = empty.map(|it| &it.role).collect();
        check_empty_roles(documents, &rollout, &empty)?;
        // `Family::rollout` keeps naming the previous rollout until this one has its member lists.
        tx.put(&store::Family {
            target: rollout.to,
            ..family.clone()
        });
        tx.save(&rollout, "rollout.start", self.audit_detail(&rollout));
        if self.preview.overlay.is_none() {
            let (previewed, named) = (&self.preview.shown.new_tokens, &self.request.accept_tokens);
            tokens::stage_start(&mut tx, family, previewed, named)?;
        }
        regions::audit(&mut tx, &rollout.id, &rollout.skipped_regions);
        let mut entry = entry(tx.writes, tx.events);
        entry.idempotency_key = key;
        Ok((rollout.id, entry))
    }

    /// The refusal of [`Start::entry`], then those that it would reach once that is fixed. They can repeat.
    fn refusals(&self, documents: &Documents) -> Vec<Error> {
        let (request, actor) = (self.request, self.caller.name());
        let mut tx = Transaction::new(documents, actor);
        let open = self.replace_open(&mut tx, &mut store::Rollout::default());
        let refusals = [
            self.entry(documents, String::new()).err(),
            check_overlays(documents, &self.preview)
                .err()
                .map(Error::from),
            overlays::progress_at_start(documents, request, &self.preview, actor).err(),
            open.err().map(Error::from),
        ];
        refusals.into_iter().flatten().collect()
    }

    /// The revision to deliver. It is stored now if it is a new baseline, or the family's overlays have changed.
    fn stage_revision(
        &self,
        tx: &mut Transaction<'_>,
        requested: &store::Revision,
    ) -> Result<store::Revision> {
        let documents = tx.documents;
        let revision = crate::revisions::baseline::target(
            documents,
            requested,
            self.request.baseline,
            self.request.with_defaults,
            &self.preview.outlines,
        );
        let revision = revision.map_err(preview::Error::from)?;
        if revision.hash != self.preview.revision.hash {
            return Err(Conflict::Family(revision.family).into());
        }
        if documents
            .revision(&revision.family, revision.number)
            .is_none()
        {
            tx.put(&revision);
        }
        if revision.overlay.is_none() {
            tx.writes
                .extend(stable_overlays_unchanged(documents, &revision));
        }
        Ok(revision)
    }

    fn check_revision(
        &self,
        documents: &Documents,
        revision: &store::Revision,
    ) -> Result<(), Refused> {
        validation::check_usable(revision)?;
        validation::check_not_rejected(documents.original(revision))?;
        if self.request.back {
            return check_rollback_has_effect(documents, &self.preview);
        }
        check_forward(documents, revision)
    }

    fn planned_rollout(
        &self,
        documents: &Documents,
        family: &store::Family,
        revision: &store::Revision,
    ) -> store::Rollout {
        let role = |role: &api::RolePreview| store::RoleProgress {
            role: role.role.clone(),
            ..store::RoleProgress::default()
        };
        store::Rollout {
            // IDs sort by age.
            id: format!("ro-{:011x}-{}", now_ms(), short_id()),
            family: family.name.clone(),
            from: documents.last_stable(family),
            to: revision.number,
            plan: Some(plan_to_store(or_default(&self.request.plan), &self.plan)),
            state: RolloutState::Planned.into(),
            actor: self.caller.name().to_owned(),
            roles: self.preview.shown.roles.iter().map(role).collect(),
            preview: self.preview.kept.id.clone(),
            created_ms: now_ms(),
            opening_epoch: documents.epoch().0,
            back: self.request.back,
            continues: self.supersede == Some(SupersedeMode::Continue),
            reach: self.request.reach,
            approvals: demanded(documents, &self.preview, self.request.back),
            takes_from: previous_owners(&self.preview),
            skipped_regions: self.skipped_regions.clone(),
            flow_by_default: state::control::metrics_interval_ms(revision).is_some(),
            checks_leaks: crate::rollout::evidence::checks_leaks(documents, revision, ""),
            ..store::Rollout::default()
        }
    }

    /// Without enough approvals the rollout waits for them or, with `--break-glass`, needs a review afterwards.
    fn require_approvals(
        &self,
        documents: &Documents,
        revision: &store::Revision,
        rollout: &mut store::Rollout,
    ) -> Result<()> {
        let (plan, at_least, back) = (&self.plan, rollout.approvals, rollout.back);
        let start = urgent::Start {
            actor: self.caller.name(),
            role: self.caller.role(),
            plan,
            break_glass: Some(self.request.break_glass.as_str()).filter(|it| !it.is_empty()),
            approved: check_approvals(documents, revision, plan, at_least, back),
            freeze: self.freeze(documents, rollout),
        };
        let allowed = urgent::check(start).map_err(|refusal| match refusal {
            urgent::Refused::Actor(refusal) => Error::from(Denied::Role(refusal)),
            refusal => Refused::BreakGlass(refusal).into(),
        })?;
        match allowed {
            Allowed::Approved => {}
            Allowed::Awaiting(missing) => {
                rollout.set_state(RolloutState::AwaitingApproval);
                rollout.set_reasons(missing.waiting().iter().map(api::Reason::new));
                // Approvers see the preview's counts until there is a member list.
                for (role, previewed) in rollout.roles.iter_mut().zip(&self.preview.shown.roles) {
                    role.members = previewed.matched;
                }
            }
            Allowed::GlassBroken(review) => {
                rollout.debt = Some(store::Debt {
                    actor: review.actor,
                    reason: review.reason,
                    missing: review.missing,
                    ..store::Debt::default()
                });
            }
        }
        Ok(())
    }

    /// The name of a freeze that only break-glass would let the rollout pass. `None` if the request has no break-glass.
    fn freeze(&self, documents: &Documents, rollout: &store::Rollout) -> Option<String> {
        if self.request.break_glass.is_empty() {
            return None;
        }
        let of_overlay = self
            .preview
            .shown
            .overlay
            .iter()
            .flat_map(|it| &it.families);
        let mut families = of_overlay.map(|it| &it.family).chain([&rollout.family]);
        families.find_map(|family| {
            let mut change = Change::by(documents, rollout, family);
            change.takes_from = &rollout.takes_from;
            change.exempt.returns = rollout.back;

            let mut missing = authority::missing(documents, &change).into_iter();
            missing.find_map(|it| match it {
                Waiting::Freeze { name, .. } => Some(name),
                _ => None,
            })
        })
    }

    /// An open rollout that has not begun is aborted now. One that has begun continues until the controller opens the new
    /// one, so nothing is lost if the new one is never approved.
    fn replace_open(
        &self,
        tx: &mut Transaction<'_>,
        rollout: &mut store::Rollout,
    ) -> Result<(), Refused> {
        let (documents, family) = (tx.documents, &self.request.family);
        for open in documents.rollouts.matching(family, |it| it.is_open()).rev() {
            let state = (rollout_state(open.value.state()), open.value.prepared);
            match supersede::check(family, &open.value.id, state, self.supersede)? {
                None => {}
                Some(State::Superseded) => {
                    check_retestable(documents, &open.value, rollout)?;
                    rollout.supersedes.clone_from(&open.value.id);
                }
                Some(next) => {
                    let (write, event) = supersede_with(open, next, rollout, tx.actor);
                    tx.writes.push(write);
                    tx.events.push(event);
                }
            }
        }
        Ok(())
    }

    fn audit_detail(&self, rollout: &store::Rollout) -> String {
        let store::Rollout {
            family,
            to,
            preview,
            ..
        } = rollout;
        let mut detail = format!(
            "family {family} revision {to} with plan {}, bound to preview {preview}",
            or_default(&self.request.plan)
        );
        if rollout.back {
            detail += ", back";
        }
        if self.request.without_agents && self.preview.shown.members == 0 {
            detail += ", untested because no agent matches";
        }
        if !self.request.skip_families.is_empty() {
            let (families, reason) = (self.request.skip_families.join(", "), &self.request.reason);
            detail += &format!(", skipping {families} ({reason})");
        } else if rollout.back && !self.request.reason.is_empty() {
            detail += &format!(" ({})", self.request.reason);
        }
        if rollout.reach != 0 {
            detail += &format!(", reach {}", rollout.reach);
        }
        if let Some(store::Debt {
            missing, reason, ..
        }) = &rollout.debt
        {
            detail += &format!("; break-glass ({missing}): {reason}; review pending");
        }
        detail
    }
}
