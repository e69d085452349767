//! Change on its way.

use std::time::Duration;

use control::controller::verbs::{Verb, VerbError, order};
use control::controller::{evidence, observe, window};
use control::folding::error_groups;
use control::typed;
use fleet::bucket::{ALL, Counts};
use fleet::governance::actor::Act;
use fleet::governance::grants::Teams;
use fleet::governance::urgent::Debt;
use fleet::rollout::{Observed, Signs, State};
use partition::MemberView;
use partition::client::rollouts::{CountChunks, Failed};
use partition::control::rollout_state;
use partition::ledger::{act, entry, now_ms, once, put, table};
use proto::api::rollout_service_server::RolloutService;
use proto::uid::Uid;
use proto::{api, store};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use waves::{counts_view, role_view};

use super::cursor::Cursor;
use super::families::on_stop_word;
use super::second_operator::{check_independent, with_caveat};
use super::start::schedule_lines;
use super::watch::Watch;
use super::{Api, broken, heavy, not_stored, short, teams};

pub(super) mod regions;
mod waves;

/// How often a watched rollout is looked at.
const WATCH: Duration = Duration::from_millis(500);

/// Selects the agents that were absent when a rollout opened. They are not members, so it is no [`fleet::bucket::Bucket`].
pub(super) const ABSENT: &str = "absent";

pub(super) fn unknown(id: &str) -> Status {
    Status::not_found(format!(
        "there is no rollout `{id}`: list them with `muster rollout list`"
    ))
}

impl Api {
    /// The rollout whose members in this bucket are to be listed; an empty bucket is all of them.
    pub(super) fn listable(&self, id: &str, bucket: &str) -> Result<store::Rollout, Status> {
        let stored = self.stored_rollout(id)?;
        if !bucket.is_empty() && bucket != ABSENT && !ALL.iter().any(|b| b.name() == bucket) {
            let words: Vec<&str> = ALL.iter().map(|b| b.name()).chain([ABSENT]).collect();
            return Err(Status::invalid_argument(format!(
                "there is no bucket `{bucket}`: use one of {}",
                words.join(", ")
            )));
        }
        // A partition that does not respond may have a part of it.
        let chunks = self.node.gather_each(&CountChunks(stored.id.clone()));
        let has_list = chunks.iter().any(|chunks| *chunks != Some(0));
        if !has_list && stored.prepared && stored.roles.iter().any(|r| r.members > 0) {
            return Err(Status::failed_precondition(format!(
                "the member list of rollout {id} was discarded when family {} had its next rollout: `muster rollout \
                 get {id}` still shows the counts",
                stored.family
            )));
        }
        Ok(stored)
    }

    pub(super) fn stored_rollout(&self, id: &str) -> Result<store::Rollout, Status> {
        let documents = self.node.control.read();
        documents
            .find_rollout(id)
            .map(|r| store::Rollout::clone(&r.value))
            .ok_or_else(|| unknown(id))
    }

    pub(super) fn rollout_view(&self, stored: &store::Rollout) -> api::Rollout {
        self.as_far_as_readable(stored, || self.describe_rollout(stored))
    }

    fn as_far_as_readable(
        &self,
        stored: &store::Rollout,
        describe: impl FnOnce() -> api::Rollout,
    ) -> api::Rollout {
        let (mut shown, unreadable) = self.node.partial(describe);
        shown.unreadable = unreadable;
        shown.awaited_regions = self.awaited_regions(stored, &shown);
        shown
    }

    fn describe_rollout(&self, stored: &store::Rollout) -> api::Rollout {
        let domain = self.node.control.read().domain(stored);
        let mut observed = if stored.ended_counts.is_empty() {
            observe(&self.node, stored)
        } else {
            as_ended(stored)
        };
        observed.findings = self.node.asker.shown_findings(stored, &domain);
        observed.churn = self.node.waiting.churn(&stored.id);
        let measured = self.node.evidence.shown(stored);
        evidence::add_findings(&measured, &mut observed.findings);
        let mut total = Counts::default();
        for counts in observed.roles.values().flatten() {
            total.merge(counts);
        }
        let stopped_for = stored.stopped_errors.iter().map(|group| group.agents);
        let failed = match domain.state {
            // What was resumed may have recovered since.
            State::Running | State::Completed => total.failures(),
            _ => total.failures().max(stopped_for.sum()),
        };
        let members = if total.failures() > 0 {
            self.node
                .gather(&Failed(stored.clone()))
                .flatten()
                .collect()
        } else {
            vec![]
        };
        let roles = domain
            .roles
            .iter()
            .zip(&stored.roles)
            .map(|(role, progress)| role_view(&domain, role, progress, &observed, &measured));
        let mut roles: Vec<_> = roles.collect();
        let mut total = counts_view(&total);
        if domain.state == State::AwaitingApproval {
            // It has no member list yet, so these are the counts of its preview.
            for (role, progress) in roles.iter_mut().zip(&stored.roles) {
                role.members = progress.members;
            }
            let members = roles.iter().map(|role| role.members).sum();
            total = api::Counts {
                members,
                waiting: members,
                ..api::Counts::default()
            };
        }
        let going_back = stored
            .roll_back
            .as_ref()
            .filter(|_| domain.state == State::RollingBack);
        let waiting = self.node.waiting.of(&stored.id);
        let waiting = waiting.iter().filter(|_| !domain.state.is_final());
        let waiting_reasons: Vec<_> = waiting.map(typed::waiting).collect();
        api::Rollout {
            id: stored.id.clone(),
            family: stored.family.clone(),
            from: stored.from,
            to: stored.to,
            plan: stored
                .plan
                .as_ref()
                .map(|p| p.name.clone())
                .unwrap_or_default(),
            state: domain.state.name().to_owned(),
            cause: stored.cause.clone(),
            actor: stored.actor.clone(),
            roles,
            total: Some(total),
            waiting: waiting_reasons
                .iter()
                .map(|why| why.message.clone())
                .collect(),
            waiting_reasons,
            rollout_state: typed::rollout_state(domain.state).into(),
            stop_action: typed::on_stop(domain.plan.on_stop).into(),
            convergence: vec![], // see get_rollout
            created_ms: stored.created_ms,
            started_ms: stored.started_ms,
            ended_ms: stored.ended_ms,
            errors: errors(stored, &members),
            rolling_back: going_back.map(back_text).unwrap_or_default(),
            on_stop: on_stop_word(domain.plan.on_stop).to_owned(),
            window: stored.prepared.then(|| window::view(&self.node, stored)),
            back: stored.back,
            absent: stored.absent,
            late: match domain.state.is_final() {
                true => stored.late,
                false => self.node.late(&stored.id),
            },
            debt: stored.debt.as_ref().map(debt_view),
            supersedes: stored.supersedes.clone(),
            schedule: schedule_lines(&domain),
            unreadable: vec![],
            awaited_regions: vec![],
            skipped_regions: (stored.skipped_regions.iter())
                .map(|skipped| skipped.region.clone())
                .collect(),
            failed,
            left_behind: 0, // looks at every agent: see get_rollout
        }
    }

    /// One page, newest first.
    async fn rollouts(
        &self,
        request: &api::ListRolloutsRequest,
        own: Option<&Teams>,
    ) -> Result<api::ListRolloutsResponse, Status> {
        let stored: Vec<_> = {
            let documents = self.node.control.read();
            let family = &request.family;
            let is_known = documents.families.contains_key(family)
                || documents.of_family(family).next().is_some();
            if !family.is_empty() && !is_known {
                return Err(Status::not_found(format!(
                    "there is no family `{family}`: list them with `muster families list`"
                )));
            }
            let wanted = |r: &&partition::control::Doc<store::Rollout>| {
                let open = !rollout_state(r.value.state()).is_final();
                (request.family.is_empty() || r.value.family == request.family)
                    && (open || !request.open_only)
                    && (!request.unreviewed || r.value.debt.as_ref().is_some_and(is_owed))
                    && teams::owns_rollout(&documents, own, &r.value)
            };
            documents
                .rollouts
                .values()
                .rev()
                .filter(wanted)
                .map(|r| r.value.clone())
                .collect()
        };
        let filters = format!("{} {}", request.open_only, request.unreviewed);
        let (stored, next_page_token) = Cursor::new(&["rollouts", &request.family, &filters])
            .page(
                stored,
                |rollout| rollout.id.clone(),
                true,
                (request.page_size, &request.page_token),
            )?;
        let rollouts = heavy::scan(|| stored.iter().map(|r| self.rollout_view(r)).collect()).await;
        Ok(api::ListRolloutsResponse {
            rollouts,
            next_page_token,
        })
    }

    /// Agents at another revision once the family's newest rollout has ended.
    fn left_behind(&self, stored: &store::Rollout) -> u64 {
        let has_ended = matches!(
            rollout_state(stored.state()),
            State::RolledBack | State::Completed
        );
        let is_newest = {
            let documents = self.node.control.read();
            let family = documents.families.get(&stored.family);
            family.is_some_and(|family| family.value.rollout == stored.id)
        };
        match has_ended && is_newest {
            true => self.node.left_behind(&stored.family),
            false => 0,
        }
    }

    async fn verb(
        &self,
        request: Request<api::RolloutVerb>,
        verb: Verb,
    ) -> Result<Response<api::Rollout>, Status> {
        let actor = self.actor(&request, Act::MoveRollout)?;
        let caller = self.caller(&request)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        self.skip_regions(&request, &caller).await?;
        let done = order(
            &self.node,
            &request.id,
            verb,
            &actor,
            &request.reason,
            &request.idempotency_key,
        )
        .await;
        let id = done.map_err(|error| match &error {
            VerbError::Unknown(_) => Status::not_found(error.to_string()),
            VerbError::State { .. } => Status::failed_precondition(error.to_string()),
            VerbError::Read(fatal) => broken(fatal),
            VerbError::Store { source, .. } => not_stored(source),
        })?;
        Ok(Response::new(self.rollout_view(&self.stored_rollout(&id)?)))
    }
}

fn debt_view(debt: &store::Debt) -> api::Debt {
    let store::Debt {
        actor,
        reason,
        missing,
        reviewed_by,
        reviewed_ms,
        note,
    } = debt.clone();
    api::Debt {
        actor,
        reason,
        missing,
        reviewed_by,
        reviewed_ms,
        note,
    }
}

fn is_owed(debt: &store::Debt) -> bool {
    debt.reviewed_ms == 0
}

/// Where its members stood when it ended.
fn as_ended(stored: &store::Rollout) -> Observed {
    let mut observed = Observed {
        evidence_age_ms: Some(0),
        ..Observed::default()
    };
    for ended in &stored.ended_counts {
        let waves = observed.roles.entry(ended.role.clone()).or_default();
        let at = ended.wave as usize;
        if waves.len() <= at {
            waves.resize(at + 1, Counts::default());
        }
        waves[at] = Counts::from_members(&ended.members);
    }
    for (role, waves) in &observed.roles {
        let signs = vec![Signs::default(); waves.len()];
        observed.signs.insert(role.clone(), signs);
    }
    observed
}

fn back_text(back: &store::RollBack) -> String {
    if back.all {
        "all".to_owned()
    } else {
        format!("wave {} of {}", back.wave + 1, back.role)
    }
}

/// What fails now; once everything has gone back, what failed when it stopped.
fn errors(stored: &store::Rollout, members: &[MemberView]) -> Vec<api::ErrorGroup> {
    let now = error_groups(members);
    let groups = if now.is_empty() {
        stored.stopped_errors.clone()
    } else {
        now
    };
    let view = |group: store::ErrorGroup| api::ErrorGroup {
        kind: group.kind,
        error: group.error,
        agents: group.agents,
        examples: group
            .examples
            .iter()
            .filter_map(|uid| Uid::from_wire(uid).ok())
            .map(|uid| uid.to_string())
            .collect(),
    };
    groups.into_iter().map(view).collect()
}

#[tonic::async_trait]
impl RolloutService for Api {
    async fn start_rollout(
        &self,
        request: Request<api::StartRolloutRequest>,
    ) -> Result<Response<api::Rollout>, Status> {
        let caller = self.caller(&request)?;
        self.actor(&request, Act::MoveRollout)?;
        let rollout = self.start(request.into_inner(), &caller).await?;
        Ok(Response::new(rollout))
    }

    async fn list_rollouts(
        &self,
        request: Request<api::ListRolloutsRequest>,
    ) -> Result<Response<api::ListRolloutsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let own = self.caller(&request)?.teams;
        Ok(Response::new(
            self.rollouts(request.get_ref(), own.as_ref()).await?,
        ))
    }

    type WatchRolloutsStream = Watch<api::ListRolloutsResponse>;

    async fn watch_rollouts(
        &self,
        request: Request<api::ListRolloutsRequest>,
    ) -> Result<Response<Self::WatchRolloutsStream>, Status> {
        self.actor(&request, Act::Read)?;
        let own = self.caller(&request)?.teams;
        let request = request.into_inner();
        let read = move |api: Api| {
            let (request, own) = (request.clone(), own.clone());
            async move { api.rollouts(&request, own.as_ref()).await }
        };
        Ok(Response::new(self.changes(read)?))
    }

    async fn get_rollout(
        &self,
        request: Request<api::GetRolloutRequest>,
    ) -> Result<Response<api::Rollout>, Status> {
        self.actor(&request, Act::Read)?;
        let stored = self.stored_rollout(&request.into_inner().id)?;
        let describe = || api::Rollout {
            left_behind: self.left_behind(&stored),
            convergence: window::curve(&self.node, &stored),
            ..self.describe_rollout(&stored)
        };
        let shown = heavy::run(|| self.as_far_as_readable(&stored, describe));
        Ok(Response::new(shown))
    }

    type WatchRolloutStream = ReceiverStream<Result<api::Rollout, Status>>;

    async fn watch_rollout(
        &self,
        request: Request<api::WatchRolloutRequest>,
    ) -> Result<Response<Self::WatchRolloutStream>, Status> {
        self.actor(&request, Act::Read)?;
        let id = self.stored_rollout(&request.into_inner().id)?.id;
        let (send, receive) = tokio::sync::mpsc::channel(4);
        let api = self.clone();
        tokio::spawn(async move {
            let mut last = None;
            loop {
                if !api.node.leads() {
                    let moved = "the control group's leader changed: watch again";
                    let _ = send.send(Err(Status::unavailable(moved))).await;
                    return;
                }
                let view = api
                    .stored_rollout(&id)
                    .map(|stored| (rollout_state(stored.state()), api.rollout_view(&stored)));
                match view {
                    Err(status) => {
                        let _ = send.send(Err(status)).await;
                        return;
                    }
                    Ok((state, view)) => {
                        if last.as_ref() != Some(&view)
                            && send.send(Ok(view.clone())).await.is_err()
                        {
                            return;
                        }
                        last = Some(view);
                        if state.is_final() {
                            return;
                        }
                    }
                }
                tokio::select! {
                    () = tokio::time::sleep(WATCH) => {}
                    () = send.closed() => return,
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(receive)))
    }

    async fn pause_rollout(
        &self,
        request: Request<api::RolloutVerb>,
    ) -> Result<Response<api::Rollout>, Status> {
        self.verb(request, Verb::Pause).await
    }

    async fn resume_rollout(
        &self,
        request: Request<api::RolloutVerb>,
    ) -> Result<Response<api::Rollout>, Status> {
        self.verb(request, Verb::Resume).await
    }

    async fn halt_rollout(
        &self,
        request: Request<api::RolloutVerb>,
    ) -> Result<Response<api::Rollout>, Status> {
        self.verb(request, Verb::Halt).await
    }

    async fn rollback_rollout(
        &self,
        request: Request<api::RolloutVerb>,
    ) -> Result<Response<api::Rollout>, Status> {
        self.verb(request, Verb::RollBack).await
    }

    async fn answer_check(
        &self,
        request: Request<api::AnswerCheckRequest>,
    ) -> Result<Response<api::Rollout>, Status> {
        let actor = self.actor(&request, Act::MoveRollout)?;
        let id = self.answer(&actor, &request.into_inner()).await?;
        Ok(Response::new(self.rollout_view(&self.stored_rollout(&id)?)))
    }

    async fn review_rollout(
        &self,
        request: Request<api::ReviewRolloutRequest>,
    ) -> Result<Response<api::Rollout>, Status> {
        let actor = self.actor(&request, Act::Approve)?;
        let request = request.into_inner();
        short("note", &request.note)?;
        if request.note.trim().is_empty() {
            return Err(Status::invalid_argument(
                "a review needs a note: describe the findings with --note",
            ));
        }
        let key = once("rollout.review", &request.id, &request.idempotency_key);
        let reviewed = self.decide(&key, |documents| {
            let found = documents
                .find_rollout(&request.id)
                .ok_or_else(|| unknown(&request.id))?;
            let mut next = store::Rollout::clone(&found.value);
            let Some(debt) = next.debt.as_mut().filter(|debt| is_owed(debt)) else {
                return Err(Status::failed_precondition(format!(
                    "rollout {} has no pending review: list those that do with `muster rollout list --unreviewed`",
                    next.id
                )));
            };
            let owed = Debt {
                actor: debt.actor.clone(),
                reason: debt.reason.clone(),
                missing: debt.missing.clone(),
            };
            let revision = documents.revision(&next.family, next.to);
            let author = revision.map_or("", |revision| &revision.value.author);
            owed.review(&actor, author, &format!("rollout {}", next.id))
                .map_err(|refused| Status::failed_precondition(refused.to_string()))?;
            let what = format!("review rollout {}", next.id);
            let caveat = check_independent(documents, &actor, [author, &owed.actor], &what)?;
            debt.reviewed_by.clone_from(&actor);
            debt.reviewed_ms = now_ms();
            debt.note.clone_from(&request.note);
            let write = put(table::ROLLOUT, next.id.as_str(), found.version, &next);
            let object = format!("rollout/{}", next.id);
            let detail = with_caveat(request.note.clone(), &caveat);
            let acts = vec![act(&actor, "rollout.review", object, detail)];
            Ok((Some(entry(vec![write], acts)), next))
        });
        Ok(Response::new(self.rollout_view(&reviewed.await?)))
    }
}
