//! Handlers for rollouts, and rollouts as the API shows them.

mod approvals;
mod logged;
mod overlay;
mod shared;
mod waves;

use std::time::Duration;

use control::controller::Verb;
use control::documents::lookup;
use control::documents::refusals::NotFound;
use control::ops::{self, approval, schedule_lines};
use control::rollout::folding::error_groups;
use control::rollout::{account, evidence, window};
use control::{regions, typed};
use fleet::bucket::{ALL, Counts};
use fleet::governance::actor::Act;
use fleet::governance::grants::Teams;
use fleet::rollout::State;
use partition::MemberView;
use partition::client::Batch;
use partition::client::rollouts::{CountChunks, Failed};
use partition::control::rollout_state;
use proto::api::rollout_service_server::RolloutService;
use proto::uid::Uid;
use proto::{api, store};
use shared::Figures;
use tokio::sync::mpsc::Sender;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use waves::{counts_view, role_view};

use crate::cursor::Cursor;
use crate::operations::status;
use crate::watch::Watch;
use crate::{Api, Reply, heavy, teams};

const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// Selects the agents that were absent when a rollout opened. They are not members, so it is no [`fleet::bucket::Bucket`].
pub(super) const ABSENT: &str = "absent";

pub(super) fn unknown(id: &str) -> Status {
    status(NotFound::Rollout(id.to_owned()))
}

impl Api {
    /// Finds a rollout and checks that its members in this bucket can be listed. An empty bucket means all members.
    pub(super) fn listable(&self, id: &str, bucket: &str) -> Result<store::Rollout, Status> {
        let stored = self.stored_rollout(id)?;
        if !bucket.is_empty() && bucket != ABSENT && !ALL.iter().any(|b| b.name() == bucket) {
            let names: Vec<&str> = ALL.iter().map(|b| b.name()).chain([ABSENT]).collect();
            return Err(Status::invalid_argument(format!(
                "there is no bucket `{bucket}`: use one of {}",
                names.join(", ")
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
        lookup::rollout(&documents, id).cloned().map_err(status)
    }

    pub(super) fn rollout_view(&self, stored: &store::Rollout) -> api::Rollout {
        self.with_unreadable(stored, || self.describe_rollout(stored))
    }

    /// Adds the partitions that `describe` could not read, and the regions among them that the rollout waits for.
    fn with_unreadable(
        &self,
        stored: &store::Rollout,
        describe: impl FnOnce() -> api::Rollout,
    ) -> api::Rollout {
        let (mut shown, unreadable) = self.node.partial(describe);
        let names: Vec<String> = unreadable.iter().map(|it| it.name.clone()).collect();
        let mut awaited = regions::of_partitions(&self.node, &names);
        awaited
            .retain(|region| lookup::is_open(stored) && regions::needs(&self.node, stored, region));
        shown.awaited_regions = awaited.into_iter().map(|region| region.name).collect();
        shown.unreadable = unreadable;
        shown
    }

    /// Without `convergence`, `left_behind` and `remaining`, which scan every agent.
    fn describe_rollout(&self, stored: &store::Rollout) -> api::Rollout {
        self.describe(stored, self.figures(&Batch::default(), stored, true)())
    }

    fn describe(&self, stored: &store::Rollout, figures: Figures) -> api::Rollout {
        let domain = self.node.control.read().domain(stored);
        let plan = stored.plan.as_ref().map(|plan| plan.name.clone());
        let going_back = stored
            .roll_back
            .as_ref()
            .filter(|_| domain.state == State::RollingBack);
        let is_parent = stored.overlay.is_some();
        let mut waiting = self.node.waiting.of(&stored.id);
        waiting.extend(self.manual_checks_of_children(stored));
        waiting.extend(self.question_of_children(stored));
        if stored.question().is_some() {
            // Its cause already says what it waits for.
            waiting.retain(|it| it.reason != fleet::reasons::Waiting::Decision);
        }
        let waiting = waiting.iter().filter(|_| !domain.state.is_final());
        let waiting_reasons: Vec<_> = waiting.map(typed::waiting).collect();
        let mut shown = api::Rollout {
            id: stored.id.clone(),
            family: stored.family.clone(),
            from: stored.from,
            to: stored.to,
            plan: plan.unwrap_or_default(),
            cause: stored.cause.clone(),
            causes: stored.reasons(),
            actor: stored.actor.clone(),
            waiting_reasons,
            rollout_state: typed::rollout_state(domain.state).into(),
            stop_action: typed::on_stop(domain.plan.on_stop).into(),
            created_ms: stored.created_ms,
            started_ms: stored.started_ms,
            ended_ms: stored.ended_ms,
            rolling_back: going_back.map(back_text).unwrap_or_default(),
            window: figures.window.clone().map(window::view),
            back: stored.back,
            absent: stored.absent,
            queue_loss: account::view(stored, figures.counted.values().filter_map(|it| it.losses)),
            comparison: account::comparison(&self.node, stored),
            volume_changes: account::volume_changes(&self.node, stored),
            late: figures.late,
            debt: stored.debt.as_ref().map(debt_view),
            supersedes: stored.supersedes.clone(),
            schedule: match is_parent {
                true => vec![],
                false => schedule_lines(&domain),
            },
            parent: stored.parent.clone(),
            restart: stored.restart.is_some(),
            tenants: stored
                .train
                .as_ref()
                .map(|it| it.teams.clone())
                .unwrap_or_default(),
            skipped_regions: (stored.skipped_regions.iter())
                .map(|skipped| skipped.region.clone())
                .collect(),
            ..self.count_members(stored, &domain, &figures)
        };
        let documents = self.node.control.read();
        approvals::add(&documents, stored, &mut shown);
        shown.restart_risks = control::survey::restart_risks::of(&documents, stored);
        shown.recorded_failures = control::rollout::failures::of(&documents, stored);
        shown
    }

    /// Only the fields that come from counting members.
    fn count_members(
        &self,
        stored: &store::Rollout,
        domain: &fleet::rollout::Rollout,
        figures: &Figures,
    ) -> api::Rollout {
        if stored.overlay.is_some() {
            return self.count_families(stored, figures);
        }
        let mut observed = figures.counted[&stored.id].observed.clone();
        observed.findings = self.node.check_runner.shown_findings(stored, domain);
        observed.churn = self.node.waiting.churn(&stored.id);
        let mut measured = control::rollout::evidence::shown(&self.node, stored);
        logged::add(&self.node, stored, measured.values_mut());
        evidence::add_findings(&measured, &mut observed.findings);
        let total = observed.total();
        let failed = failed(stored, &total);
        let mut members = Vec::new();
        if total.failures() > 0 {
            members.extend(self.node.gather(&Failed(stored.clone())).flatten());
        }
        let roles = domain.roles.iter().zip(&stored.roles);
        let roles =
            roles.map(|(role, progress)| role_view(domain, role, progress, &observed, &measured));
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
        api::Rollout {
            roles,
            total: Some(total),
            errors: errors(stored, &members),
            packages: control::revisions::packages::progress(&self.node, stored),
            failed,
            ..api::Rollout::default()
        }
    }

    /// One page, newest first.
    pub(crate) async fn rollouts(
        &self,
        request: &api::ListRolloutsRequest,
        own: Option<&Teams>,
    ) -> Result<api::ListRolloutsResponse, Status> {
        let (ids, next_page_token) = self.page_of_rollouts(request, own)?;
        Ok(api::ListRolloutsResponse {
            rollouts: self.shared_views(&ids).await,
            next_page_token,
        })
    }

    fn page_of_rollouts(
        &self,
        request: &api::ListRolloutsRequest,
        own: Option<&Teams>,
    ) -> Result<(Vec<String>, String), Status> {
        let (documents, family) = (self.node.control.read(), &request.family);
        let is_known = documents.head(family).is_some()
            || documents.rollouts.summaries_of(family).next().is_some();
        if !family.is_empty() && !is_known {
            return Err(status(NotFound::Family(family.clone())));
        }
        let stored = Vec::from_iter(documents.rollouts.summaries().rev().filter(|rollout| {
            (!request.open_only || rollout.is_open())
                && (!request.unreviewed || rollout.awaits_review)
                && teams::lists_rollout(&documents, rollout, family, own)
        }));
        let filters = format!("{} {}", request.open_only, request.unreviewed);
        let (stored, next_page_token) = Cursor::new(&["rollouts", &request.family, &filters])
            .page(
                stored,
                |rollout| rollout.id.to_string(),
                true,
                (request.page_size, &request.page_token),
            )?;
        Ok((
            stored.iter().map(|it| it.id.to_string()).collect(),
            next_page_token,
        ))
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

    /// Sends the rollout whenever it has changed, until it ends or the client disconnects.
    async fn send_changes(
        &self,
        id: &str,
        send: &Sender<Result<api::Rollout, Status>>,
    ) -> Result<(), Status> {
        let mut last = None;
        while self.node.leads() {
            let stored = self.stored_rollout(id)?;
            // The last message has the agents that remain, and must be as recent as the state that ends the stream.
            let shared = if lookup::is_open(&stored) {
                self.shared_views(&[id.to_owned()]).await.pop()
            } else {
                None
            };
            let view = match shared {
                Some(view) if view.ended_ms != 0 => continue,
                Some(view) => view,
                None => self.with_unreadable(&stored, || api::Rollout {
                    remaining: control::rollout::remaining::of(&self.node, &stored),
                    ..self.describe_rollout(&stored)
                }),
            };
            let is_new = last.replace(view.clone()).as_ref() != Some(&view);
            if is_new && send.send(Ok(view)).await.is_err() || !lookup::is_open(&stored) {
                return Ok(());
            }
            tokio::select! {
                () = tokio::time::sleep(WATCH_INTERVAL) => {}
                () = send.closed() => return Ok(()),
            }
        }
        Err(Status::unavailable(
            "the control group's leader changed: watch again",
        ))
    }

    async fn verb(&self, request: Request<api::RolloutVerb>, verb: Verb) -> Reply<api::Rollout> {
        let operator = self.operator(&request, Act::MoveRollout)?;
        self.reply(ops::steer(&self.node, verb, request.get_ref(), &operator).await)
    }

    fn reply(&self, rollout: ops::Result<store::Rollout>) -> Reply<api::Rollout> {
        Ok(Response::new(self.rollout_view(&rollout.map_err(status)?)))
    }
}

/// The members that fail now, or had failed when a gate stopped the rollout.
fn failed(stored: &store::Rollout, total: &Counts) -> u64 {
    let stopped_for = stored.stopped_errors.iter().map(|group| group.agents);
    match rollout_state(stored.state()) {
        // After a resume, the agents that had failed may have recovered.
        State::Running | State::Completed => total.failures(),
        _ => total.failures().max(stopped_for.sum()),
    }
}

fn debt_view(debt: &store::Debt) -> api::Debt {
    api::Debt {
        actor: debt.actor.clone(),
        reason: debt.reason.clone(),
        missing: debt.missing.clone(),
        reviewed_by: debt.reviewed_by.clone(),
        reviewed_ms: debt.reviewed_ms,
        note: debt.note.clone(),
    }
}

fn back_text(back: &store::RollBack) -> String {
    if back.all {
        "all".to_owned()
    } else {
        format!("wave {} of {}", back.wave + 1, back.role)
    }
}

/// The current failures or, if there are none, those that stopped the rollout.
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
    ) -> Reply<api::Rollout> {
        let operator = self.operator(&request, Act::MoveRollout)?;
        self.reply(ops::start(&self.node, request.into_inner(), &operator).await)
    }

    async fn list_rollouts(
        &self,
        request: Request<api::ListRolloutsRequest>,
    ) -> Reply<api::ListRolloutsResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        Ok(Response::new(
            self.rollouts(request.get_ref(), own.as_ref()).await?,
        ))
    }

    type WatchRolloutsStream = Watch<api::ListRolloutsResponse>;

    async fn watch_rollouts(
        &self,
        request: Request<api::ListRolloutsRequest>,
    ) -> Reply<Self::WatchRolloutsStream> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let request = request.into_inner();
        let read = move |api: Api| {
            let (request, own) = (request.clone(), own.clone());
            async move { api.rollouts(&request, own.as_ref()).await }
        };
        Ok(Response::new(self.changes(read)?))
    }

    async fn get_rollout(&self, request: Request<api::GetRolloutRequest>) -> Reply<api::Rollout> {
        self.require(&request, Act::Read)?;
        let stored = self.stored_rollout(&request.into_inner().id)?;
        let describe = || api::Rollout {
            left_behind: self.left_behind(&stored),
            remaining: control::rollout::remaining::of(&self.node, &stored),
            convergence: window::curve(&self.node, &stored),
            ..self.describe_rollout(&stored)
        };
        let mut shown = heavy::run(|| self.with_unreadable(&stored, describe));
        if let Some(progress) = &mut shown.overlay {
            progress.tests = overlay::tests(&stored);
        }
        Ok(Response::new(shown))
    }

    type WatchRolloutStream = ReceiverStream<Result<api::Rollout, Status>>;

    async fn watch_rollout(
        &self,
        request: Request<api::WatchRolloutRequest>,
    ) -> Reply<Self::WatchRolloutStream> {
        self.require(&request, Act::Read)?;
        let id = self.stored_rollout(&request.into_inner().id)?.id;
        let (send, receive) = tokio::sync::mpsc::channel(4);
        let api = self.clone();
        tokio::spawn(async move {
            if let Err(error) = api.send_changes(&id, &send).await {
                let _ = send.send(Err(error)).await; // fails only if the client has gone
            }
        });
        Ok(Response::new(ReceiverStream::new(receive)))
    }

    async fn pause_rollout(&self, request: Request<api::RolloutVerb>) -> Reply<api::Rollout> {
        self.verb(request, Verb::Pause).await
    }

    async fn resume_rollout(&self, request: Request<api::RolloutVerb>) -> Reply<api::Rollout> {
        self.verb(request, Verb::Resume).await
    }

    async fn halt_rollout(&self, request: Request<api::RolloutVerb>) -> Reply<api::Rollout> {
        self.verb(request, Verb::Halt).await
    }

    async fn rollback_rollout(&self, request: Request<api::RolloutVerb>) -> Reply<api::Rollout> {
        self.verb(request, Verb::RollBack).await
    }

    async fn undo_rollout(
        &self,
        request: Request<api::UndoRolloutRequest>,
    ) -> Reply<api::UndoRolloutResponse> {
        let operator = self.operator(&request, Act::MoveRollout)?;
        let undone = ops::undo(&self.node, request.get_ref(), &operator).await;
        let undone = undone.map_err(status)?;
        Ok(Response::new(api::UndoRolloutResponse {
            action: undone.action.into(),
            change: Some(self.rollout_view(&undone.change)),
            rollout: undone.rollout.map(|it| self.rollout_view(&it)),
            preview: undone.preview,
        }))
    }

    async fn promote_rollout(
        &self,
        request: Request<api::PromoteRolloutRequest>,
    ) -> Reply<api::Rollout> {
        let actor = self.require(&request, Act::MoveRollout)?;
        self.reply(ops::promote(&self.node, request.get_ref(), &actor).await)
    }

    async fn answer_check(&self, request: Request<api::AnswerCheckRequest>) -> Reply<api::Rollout> {
        let actor = self.require(&request, Act::MoveRollout)?;
        let answered = ops::manual_checks::answer(&self.node, request.get_ref(), &actor);
        let id = answered.await.map_err(status)?;
        Ok(Response::new(self.rollout_view(&self.stored_rollout(&id)?)))
    }

    async fn review_rollout(
        &self,
        request: Request<api::ReviewRolloutRequest>,
    ) -> Reply<api::Rollout> {
        let actor = self.require(&request, Act::Approve)?;
        self.reply(approval::review(&self.node, request.get_ref(), &actor).await)
    }
}
