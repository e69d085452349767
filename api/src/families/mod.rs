//! What the fleet should run: manifests, revisions, plans, sources, previews.

mod apply;
mod collectors;
mod diff;
mod input;
mod lent;
mod manifests;
mod show;
mod sources;
mod validate;

use std::collections::BTreeMap;

use apply::{BUDGET, Change, FAMILY, Order, PLAN, Seen, is_fresh, object};
use control::preview;
use fleet::governance::actor::{self, Act};
use fleet::source::check_activation;
use lent::Lent;
use manifest::{FamilySpec, Manifest, parse};
use partition::client::{Unreadable, track};
use partition::control::{BUDGET_KEY, Documents};
use partition::ledger::{ProposeError, entry, once};
use prost::Message;
use proto::api::agent_service_server::AgentService;
use proto::api::family_service_server::FamilyService;
use proto::api::{self, apply_response};
use proto::store;
use sources::Due;
use tonic::{Request, Response, Status};

use super::cursor::Cursor;
use super::governance::as_it_counts;
use super::start::{check_goes_back, how, requirement, take_way_back};
use super::{Actor, Api, broken, heavy, long_errors, not_stored, secrets, teams};

pub(super) use show::{on_stop_word, summary};

/// Tries when somebody else applies at the same time.
const TRIES: usize = 5;

impl Api {
    /// Families that get a new revision by an apply of these.
    fn fresh(&self, manifests: &[Manifest]) -> Vec<FamilySpec> {
        let documents = self.node.control.read().clone();
        let families = manifests.iter().filter_map(|manifest| match manifest {
            Manifest::Family(family) => Some(&**family),
            _ => None,
        });
        let fresh = families.filter(|family| is_fresh(&documents, family));
        fresh.cloned().collect()
    }

    /// What an apply means now.
    fn plan_apply(
        &self,
        manifests: &[Manifest],
        request: &api::ApplyRequest,
        actor: &str,
        findings: &BTreeMap<String, Vec<api::Finding>>,
    ) -> Result<Change, Status> {
        let order = Order {
            actor,
            note: &request.note,
            source: (!request.source.is_empty()).then_some(request.source.as_str()),
            keep_gone: request.keep_gone,
            commit: &request.commit,
            draft: request.draft,
        };
        // Before the agents, so that what has changed since then has a newer version.
        let documents = self.node.control.read().clone();
        manifests::check_expected(&documents, manifests, &request.expected_revisions)?;
        let mut seen = Seen {
            findings: findings.clone(),
            ..Seen::default()
        };
        if let Some(source) = order.source.filter(|_| !order.keep_gone) {
            let (counts, missed) = track(|| (self.owned(), self.lent_by(&documents, source)));
            (seen.owned, seen.lent) = counts;
            // Only pruning depends on these counts.
            let is_sent = |name: &String| {
                manifests.iter().any(
                    |manifest| matches!(manifest, Manifest::Family(family) if family.name == *name),
                )
            };
            if !missed.missing.is_empty() && !seen.lent.keys().all(is_sent) {
                return Err(Unreadable::of(&self.node, missed.missing).into());
            }
        }
        let change = apply::change(&documents, manifests, &order, &seen)?;
        check_size(&change)?;
        Ok(change)
    }

    /// Starts what follows from an apply. A start that is refused undoes nothing: its result says why.
    async fn activate(
        &self,
        request: &api::ApplyRequest,
        caller: &Actor,
        results: &mut [apply_response::Result],
    ) {
        for result in results {
            let may_be_due = result.kind == "Family" && result.change != "pruned";
            let is_new = matches!(result.change.as_str(), "created" | "new revision");
            if !may_be_due || (request.dry_run && !is_new) {
                continue;
            }
            let (due, leave) = {
                let documents = self.node.control.read();
                let due = sources::due(&documents, &result.name, is_new);
                let source = documents.sources.get(&request.source);
                let plan = source.map(|source| source.value.plan.clone());
                (due, plan.filter(|plan| !plan.is_empty()))
            };
            let due = match request.dry_run {
                true => Due::Start,
                false => due,
            };
            let plan = match request.source.as_str() {
                "" => Ok(String::new()),
                source => {
                    let family = apply::object(FAMILY, &result.name);
                    check_activation(&family, source, leave.as_deref())
                }
            };
            match (due, plan) {
                (Due::No, _) => {}
                (Due::Not(why), _) if is_new => result.not_started = why,
                // A commit to another family does not fail for it.
                (Due::Not(why), _) => result.held = why,
                (Due::Start, Err(refused)) => result.not_started = refused.to_string(),
                (Due::Start, Ok(_)) if request.dry_run => {}
                (Due::Start, Ok(plan)) => {
                    let start = api::StartRolloutRequest {
                        family: result.name.clone(),
                        revision: result.revision,
                        plan: plan.clone(),
                        supersede: "restart".to_owned(),
                        idempotency_key: request.idempotency_key.clone(),
                        ..api::StartRolloutRequest::default()
                    };
                    match Box::pin(self.start(start, caller)).await {
                        Ok(started) => result.rollout = started.id,
                        Err(refused) => {
                            let by_hand = format!("muster rollout start {}", result.name);
                            let with = match plan.as_str() {
                                "" => String::new(),
                                plan => format!(" --plan {plan}"),
                            };
                            let why = refused.message();
                            result.not_started =
                                format!("{why}; an operator can start it with `{by_hand}{with}`");
                        }
                    }
                }
            }
        }
    }

    /// Proposes what `change` says, and asks it again when somebody else was quicker. None: there is nothing to store.
    async fn store<T>(
        &self,
        key: &str,
        mut change: impl FnMut() -> Result<(Change, T), Status>,
    ) -> Result<T, Status> {
        let mut tries = 0;
        loop {
            tries += 1;
            let (change, answer) = change()?;
            if change.writes.is_empty() {
                return Ok(answer);
            }
            let entry = store::Entry {
                idempotency_key: key.to_owned(),
                ..entry(change.writes, change.acts)
            };
            match self.node.control_ledger.propose(entry).await {
                Ok(_) => return Ok(answer),
                Err(ProposeError::Conflict(_)) if tries < TRIES => {}
                Err(error) => return Err(not_stored(&error)),
            }
        }
    }

    /// Deletes something of this kind and name, once for a key.
    async fn delete_once(
        &self,
        key: &str,
        (kind, name): (&str, &str),
        delete: impl Fn(&Documents) -> Result<Change, Status>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let done = self.node.control_ledger.has_done(key);
        if done.map_err(|error| broken(&error))? {
            let mut gone = Change::default();
            gone.result(kind, name, "deleted");
            let results = gone.results;
            return Ok(Response::new(api::ApplyResponse { results }));
        }
        let delete = || {
            let mut change = delete(&self.node.control.read())?;
            let results = std::mem::take(&mut change.results);
            Ok((change, results))
        };
        let results = self.store(key, delete).await?;
        Ok(Response::new(api::ApplyResponse { results }))
    }

    /// Deletes or deactivates (`done`) a family by what `change` makes of the documents, and of how many agents it owns and
    /// which it has lent. When this answers, nobody is offered anything of it any more.
    async fn end_family(
        &self,
        name: &str,
        done: &str,
        key: &str,
        change: impl Fn(&Documents, (u64, Lent)) -> Result<Change, Status>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let known = self.node.control_ledger.has_done(key);
        let results = if known.map_err(|error| broken(&error))? {
            // The answer was lost, and so is the number of agents.
            vec![sources::ended(name, done, 0)]
        } else {
            let end = || {
                // Before the agents: whose lists are complete only afterwards has given the family a newer version.
                let documents = self.node.control.read().clone();
                let agents = self.node.complete(|| {
                    (
                        self.owned().get(name).copied().unwrap_or(0),
                        self.lent(name),
                    )
                })?;
                let mut change = change(&documents, agents)?;
                let results = std::mem::take(&mut change.results);
                Ok((change, results))
            };
            self.store(key, end).await?
        };
        let fenced = self.node.fence().await;
        fenced.map_err(|error| not_stored(&error))?;
        Ok(Response::new(api::ApplyResponse { results }))
    }

    /// A preview as the fleet is now, off the runtime's threads: it scans every agent.
    pub(super) async fn make_preview(
        &self,
        asked: api::PreviewRequest,
    ) -> Result<preview::Preview, Status> {
        let plan = preview::plan_of(&self.node.control.read(), &asked.plan);
        if let Ok(plan) = plan {
            let errors = heavy::run(|| input::plan_errors(&asked.plan, &plan, false));
            if !errors.is_empty() {
                return Err(Status::failed_precondition(errors.join("\n")));
            }
        }
        let node = self.node.clone();
        let made = tokio::task::spawn_blocking(move || preview::make(&node, &asked)).await;
        let made = made.map_err(|error| Status::internal(error.to_string()))?;
        made.map_err(|error| preview_status(&error))
    }

    /// Keeps it for a day.
    pub(super) async fn keep_preview(&self, kept: &store::Preview) -> Result<(), Status> {
        preview::keep(&self.node, kept)
            .await
            .map_err(|error| preview_status(&error))
    }
}

fn preview_status(error: &preview::Error) -> Status {
    let text = partition::chain(error);
    match error {
        preview::Error::Family(_) | preview::Error::Revision { .. } | preview::Error::Plan(_) => {
            Status::not_found(text)
        }
        preview::Error::Unassignable(_) => Status::invalid_argument(text),
        preview::Error::Read(_) => Status::internal(text),
        preview::Error::Unreadable(_) => {
            super::details::with_reason(Status::unavailable(text), "PARTITION_UNAVAILABLE", &[])
        }
        preview::Error::Store(_) => Status::unavailable(text),
    }
}

/// An apply is atomic because it is one log entry. Checking its size here gives a dry run the same result.
fn check_size(change: &Change) -> Result<(), Status> {
    /// For the entry's timestamp and idempotency key.
    const ENVELOPE_BYTES: usize = 1 << 10;
    let bytes = entry(change.writes.clone(), change.acts.clone()).encoded_len() + ENVELOPE_BYTES;
    if bytes <= raft::ENTRY_BYTES_MAX {
        return Ok(());
    }
    Err(Status::resource_exhausted(format!(
        "the changes are too large for one apply ({} KiB, limit {} KiB): nothing was stored; apply them in parts, with \
         --keep-gone for a source. Unchanged objects do not count",
        bytes.div_ceil(1024),
        raft::ENTRY_BYTES_MAX / 1024
    )))
}

/// Everything that was sent, or all mistakes in it.
fn read(sent: &[api::Manifest]) -> Result<Vec<Manifest>, Status> {
    let (mut manifests, mut mistakes) = (Vec::new(), Vec::new());
    for sent in sent {
        match parse(&sent.path, &sent.yaml, &sent.files) {
            Ok(found) => manifests.extend(found),
            Err(found) => mistakes.extend(found.iter().map(ToString::to_string)),
        }
    }
    if mistakes.is_empty() {
        Ok(manifests)
    } else {
        Err(Status::invalid_argument(mistakes.join("\n")))
    }
}

#[tonic::async_trait]
impl FamilyService for Api {
    async fn apply(
        &self,
        request: Request<api::ApplyRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let caller = self.caller(&request)?;
        let request = request.into_inner();
        if request.activate {
            actor::check(&caller.name, caller.role, Act::MoveRollout)
                .map_err(|refused| super::denied(&refused))?;
        }
        sources::check_request(&request)?;
        sources::check_applier(&self.node.control.read(), &request.source, &actor)?;
        let permit = heavy::APPLIES.acquire().await;
        let (fresh, manifests) = heavy::run(|| {
            let mut manifests = read(&request.manifests)?;
            let documents = self.node.control.read().clone();
            input::expand_versions(&documents, &mut manifests);
            teams::check_apply(&documents, &caller, &request.source, &manifests)?;
            Ok::<_, Status>((self.fresh(&manifests), manifests))
        })?;
        let findings = self.look(fresh).await?;
        let key = once("apply", "", &request.idempotency_key);
        let plan = || {
            let mut change =
                heavy::run(|| self.plan_apply(&manifests, &request, &actor, &findings))?;
            // Again after planning: another team may have created the family since the first check.
            let documents = self.node.control.read();
            teams::check_apply(&documents, &caller, &request.source, &manifests)?;
            if request.dry_run {
                change.writes.clear();
            }
            let results = std::mem::take(&mut change.results);
            Ok((change, results))
        };
        let mut results = self.store(&key, plan).await?;
        drop(permit);
        if request.activate {
            self.activate(&request, &caller, &mut results).await;
        }
        Ok(Response::new(api::ApplyResponse { results }))
    }

    async fn explain_apply(
        &self,
        mut request: Request<api::ApplyRequest>,
    ) -> Result<Response<api::ExplainApplyResponse>, Status> {
        request.get_mut().dry_run = true;
        request.get_mut().idempotency_key.clear();
        let sent = request.get_ref().manifests.clone();
        match self.apply(request).await {
            Ok(_) => Ok(Response::new(api::ExplainApplyResponse::default())),
            Err(status) => match status.code() {
                tonic::Code::InvalidArgument | tonic::Code::FailedPrecondition => {
                    Ok(Response::new(heavy::run(|| api::ExplainApplyResponse {
                        problems: manifests::problems(&sent),
                        ..long_errors::in_full(status.message())
                    })))
                }
                _ => Err(status),
            },
        }
    }

    async fn validate_revision(
        &self,
        request: Request<api::ValidateRevisionRequest>,
    ) -> Result<Response<api::RevisionSummary>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let checked = self.check_draft(request.get_ref(), &actor).await?;
        Ok(Response::new(checked))
    }

    async fn list_families(
        &self,
        request: Request<api::ListFamiliesRequest>,
    ) -> Result<Response<api::ListFamiliesResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let own = self.caller(&request)?.teams;
        let stored: Vec<_> = {
            let documents = self.node.control.read();
            let all = documents.families.iter();
            let own = all.filter(|(name, _)| teams::owns_family(&documents, own.as_ref(), name));
            own.map(|(_, family)| family.value.clone()).collect()
        };
        let request = request.into_inner();
        let (stored, next_page_token) = Cursor::new(&["families"]).page(
            stored,
            |family| family.name.clone(),
            false,
            (request.page_size, &request.page_token),
        )?;
        let stored: Vec<&store::Family> = stored.iter().map(|family| &**family).collect();
        let families = heavy::scan(|| self.family_views(&stored)).await;
        Ok(Response::new(api::ListFamiliesResponse {
            families,
            next_page_token,
        }))
    }

    async fn get_manifest(
        &self,
        request: Request<api::GetManifestRequest>,
    ) -> Result<Response<api::GetManifestResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let documents = self.node.control.read().clone();
        let hides_secrets = Api::hides_secrets(&request);
        heavy::run(|| manifests::export(&documents, request.get_ref(), hides_secrets))
            .map(Response::new)
    }

    async fn import_family(
        &self,
        request: Request<api::ImportFamilyRequest>,
    ) -> Result<Response<api::ImportFamilyResponse>, Status> {
        let (metadata, extensions, request) = request.into_parts();
        let agent = api::GetAgentRequest {
            uid: request.agent.clone(),
            why: String::new(),
        };
        // As the caller, so that the manifest has nothing that GetAgent would hide from them.
        let detail = self
            .get_agent(Request::from_parts(metadata, extensions, agent))
            .await?;
        let documents = self.node.control.read().clone();
        heavy::run(|| manifests::import(&documents, &request, detail.get_ref())).map(Response::new)
    }

    async fn get_family(
        &self,
        request: Request<api::GetFamilyRequest>,
    ) -> Result<Response<api::FamilyDetail>, Status> {
        self.actor(&request, Act::Read)?;
        let hides_secrets = Api::hides_secrets(&request);
        let request = request.into_inner();
        let (family, revision, revisions) = {
            let documents = self.node.control.read();
            let unknown = || {
                Status::not_found(format!(
                    "there is no family `{}`: list them with `muster families list`",
                    request.name
                ))
            };
            let family = documents
                .families
                .get(&request.name)
                .ok_or_else(unknown)?
                .value
                .clone();
            let missing = || {
                Status::not_found(format!(
                    "family {} has no revision {}",
                    request.name, request.revision
                ))
            };
            let revision = documents
                .revision(&request.name, request.revision)
                .ok_or_else(missing)?
                .value
                .clone();
            let all = documents
                .revisions
                .range((request.name.clone(), 0)..=(request.name.clone(), u64::MAX));
            let newest_first = all.rev().map(|(_, r)| as_it_counts(&documents, &r.value));
            let revisions: Vec<_> = newest_first.map(|r| summary(&r)).collect();
            (family, as_it_counts(&documents, &revision), revisions)
        };
        let mut detail = heavy::scan(|| api::FamilyDetail {
            family: self.family_views(&[&family]).pop(),
            revision: Some(self.revision_view(&revision)),
            revisions,
        })
        .await;
        if hides_secrets {
            detail = secrets::redacted(detail, secrets::hide_in_family).await?;
        }
        Ok(Response::new(detail))
    }

    async fn diff_revisions(
        &self,
        request: Request<api::DiffRevisionsRequest>,
    ) -> Result<Response<api::DiffRevisionsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let _permit = heavy::DIFFS.acquire().await;
        // A copy, so that the control group is not locked while the diff runs.
        let documents = self.node.control.read().clone();
        let diff = heavy::run(|| {
            diff::revision_diff(&documents, request.get_ref(), Api::hides_secrets(&request))
        })?;
        Ok(Response::new(diff))
    }

    async fn preview(
        &self,
        request: Request<api::PreviewRequest>,
    ) -> Result<Response<api::PreviewResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let mut request = request.into_inner();
        if request.back {
            let documents = self.node.control.read();
            let (family, to) = (&request.family, request.revision);
            take_way_back(&documents, family, to, &mut request.plan)?;
        }
        how(&request.supersede)?;
        let made = self.make_preview(request.clone()).await?;
        if request.back {
            check_goes_back(&self.node.control.read(), &made)?;
        }
        let mut shown = made.shown;
        let warnings = self
            .node
            .asker
            .preflight(&shown.family, shown.revision, &made.rollout)
            .await;
        shown.findings.extend(
            warnings
                .into_iter()
                .map(|warning| control::checks::warning("", warning)),
        );
        self.complete(&request, &made.rollout, &made.takeovers, &mut shown);
        if !request.back {
            let policies = made
                .against
                .iter()
                .map(|why| requirement(api::RequirementKind::Policy, why));
            let components = made
                .blocked
                .map(|why| requirement(api::RequirementKind::Components, why));
            shown.requirements.extend(policies.chain(components));
        }
        shown.needs = shown
            .requirements
            .iter()
            .map(|need| need.message.clone())
            .collect();
        let kept = store::Preview {
            shown: preview::shown_bytes(&shown),
            ..made.kept
        };
        self.keep_preview(&kept).await?;
        Ok(Response::new(shown))
    }

    async fn get_preview(
        &self,
        request: Request<api::GetPreviewRequest>,
    ) -> Result<Response<api::PreviewResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let id = &request.get_ref().id;
        let shown = preview::shown(&self.node.control.read(), id);
        shown.map(Response::new).ok_or_else(|| {
            Status::not_found(format!(
                "there is no preview `{id}`: previews are kept for 24 hours; make a new one with `muster preview`"
            ))
        })
    }

    async fn list_plans(
        &self,
        request: Request<api::ListPlansRequest>,
    ) -> Result<Response<api::ListPlansResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let plans = show::plans(&self.node.control.read());
        Ok(Response::new(api::ListPlansResponse { plans }))
    }

    async fn delete_plan(
        &self,
        request: Request<api::DeletePlanRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let key = once("plan.delete", &request.name, &request.idempotency_key);
        let plan = object(PLAN, &request.name);
        let delete =
            |documents: &Documents| sources::removal(documents, &plan, &actor, &request.reason);
        self.delete_once(&key, ("Plan", &request.name), delete)
            .await
    }

    async fn get_budget(
        &self,
        request: Request<api::GetBudgetRequest>,
    ) -> Result<Response<api::Budget>, Status> {
        self.actor(&request, Act::Read)?;
        let loads = self.node.waiting.rooms().loads.clone();
        let budget = show::budget(&self.node.control.read(), loads);
        Ok(Response::new(budget))
    }

    async fn delete_budget(
        &self,
        request: Request<api::DeleteBudgetRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let key = once("budget.delete", BUDGET_KEY, &request.idempotency_key);
        let budget = object(BUDGET, BUDGET_KEY);
        let delete =
            |documents: &Documents| sources::removal(documents, &budget, &actor, &request.reason);
        self.delete_once(&key, ("Budget", BUDGET_KEY), delete).await
    }

    async fn list_sources(
        &self,
        request: Request<api::ListSourcesRequest>,
    ) -> Result<Response<api::ListSourcesResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let documents = self.node.control.read();
        let sources = documents.sources.values();
        let sources = sources.map(|source| sources::view(&documents, &source.value));
        let sources = sources.collect();
        Ok(Response::new(api::ListSourcesResponse { sources }))
    }

    async fn set_source(
        &self,
        request: Request<api::SetSourceRequest>,
    ) -> Result<Response<api::Source>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        let name = request.name.as_str();
        let set = || {
            let documents = self.node.control.read();
            let mut change = Change::default();
            if let Some((write, act)) = sources::leave(&documents, &request, &actor)? {
                change.writes.push(write);
                change.acts.push(act);
            }
            Ok((change, ()))
        };
        let key = once("source.set", name, &request.idempotency_key);
        self.store(&key, set).await?;
        let documents = self.node.control.read();
        let gone = || Status::not_found(format!("there is no source `{name}` any more"));
        let source = documents.sources.get(name).ok_or_else(gone)?;
        Ok(Response::new(sources::view(&documents, &source.value)))
    }

    async fn delete_source(
        &self,
        request: Request<api::DeleteSourceRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        let key = once("source.delete", &request.name, &request.idempotency_key);
        let delete = |documents: &Documents| sources::source_deletion(documents, &request, &actor);
        self.delete_once(&key, ("Source", &request.name), delete)
            .await
    }

    async fn adopt(
        &self,
        request: Request<api::AdoptRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let adopt = || {
            let documents = self.node.control.read();
            let mut change = sources::adoption(&documents, &request, &actor)?;
            let results = std::mem::take(&mut change.results);
            Ok((change, results))
        };
        let key = once("adopt", &request.source, &request.idempotency_key);
        let results = self.store(&key, adopt).await?;
        Ok(Response::new(api::ApplyResponse { results }))
    }

    async fn delete_family(
        &self,
        request: Request<api::DeleteFamilyRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let key = once("family.delete", &request.name, &request.idempotency_key);
        let delete =
            |documents: &Documents, agents| sources::deletion(documents, &request, &actor, agents);
        self.end_family(&request.name, "deleted", &key, delete)
            .await
    }

    async fn deactivate_family(
        &self,
        request: Request<api::DeactivateFamilyRequest>,
    ) -> Result<Response<api::ApplyResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let key = once("family.deactivate", &request.name, &request.idempotency_key);
        let deactivate = |documents: &Documents, agents| {
            sources::deactivation(documents, &request, &actor, agents)
        };
        self.end_family(&request.name, "deactivated", &key, deactivate)
            .await
    }
}

#[cfg(test)]
mod tests;
