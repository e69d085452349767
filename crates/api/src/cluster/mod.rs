//! The cluster service: status, replica placement plans, node removal and backups.

mod recovery;
mod regions;

use std::time::{Duration, Instant};

use control::ops::transaction::with_reason;
use fleet::governance::actor::Act;
use membership::observe::{self, Observed};
use membership::{GroupState, Topology, plan, reconcile, registry, repair};
use node::Node;
use node::backup::{self, send};
use node::cluster::{abandon, lost_members, status, warnings};
use partition::control::IDENTITY_KEY;
use partition::ledger::{act, entry, now_ms, once, put, put_any, table};
use primitives::digest::Digest;
use primitives::wording::plural;
use proto::api::cluster_service_server::ClusterService;
use proto::api::{
    AbandonRegionRequest, AbandonRegionResponse, ApplyPlanRequest, BackupHeader, BackupPart,
    BackupRequest, Cluster, ClusterPlan, ClusterProgress, GetClusterRequest, HoldRepairRequest,
    HoldRepairResponse, PlanClusterRequest, RemoveNodeRequest, RemoveNodeResponse, RepairHold,
};
use proto::store;
use raft::{GroupId, NodeId};
use state::layout::group_name;
use tokio::sync::mpsc::Sender;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::details::bad_field;
use super::{Api, Reply, check_text_length, heavy, storage_error};

/// How long planning waits for leader elections to finish.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(250);

/// A hold that is forgotten must end by itself.
const HOLD_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// The nodes' status reports: raw, as input for the planner, and as shown to operators.
struct Survey {
    found: Vec<Observed>,
    state: Topology,
    status: Cluster,
}

#[tonic::async_trait]
impl ClusterService for Api {
    async fn get_cluster(&self, request: Request<GetClusterRequest>) -> Reply<Cluster> {
        self.require(&request, Act::Read)?;
        self.cluster_status().await.map(Response::new)
    }

    async fn plan_cluster(&self, request: Request<PlanClusterRequest>) -> Reply<ClusterPlan> {
        self.require(&request, Act::Read)?;
        let Survey {
            found,
            state,
            status,
        } = self.survey_after_elections().await;
        let steps = plan::plan(&state);
        let leaderless = state
            .groups
            .iter()
            .filter(|(_, group)| group.leader.is_none());
        let unreachable = state
            .nodes
            .iter()
            .filter(|(_, node)| !node.reachable && !node.removed && !node.lost)
            .filter(|(node, _)| recovery::check_removal(&status, node.0).is_ok());
        let remarks = leaderless
            .map(|(group, _)| format!("{} has no leader and is skipped", group_name(group.0)))
            .chain(unreachable.map(|(NodeId(node), _)| {
                format!("node {node} is unreachable and keeps its replicas for now: if it is permanently lost, run `muster cluster remove {node}`")
            }))
            .chain(recovery::advice(&status))
            .chain(kept_votes(&state, &steps))
            .chain(self.size_warning(&found))
            .chain(regions::remarks(&state));
        Ok(Response::new(ClusterPlan {
            id: plan_id(&steps),
            steps: step_names(&steps),
            remarks: remarks.collect(),
            undrained: plan::undrained(&state).iter().map(|node| node.0).collect(),
        }))
    }

    type ApplyPlanStream = ReceiverStream<Result<ClusterProgress, Status>>;

    async fn apply_plan(&self, request: Request<ApplyPlanRequest>) -> Reply<Self::ApplyPlanStream> {
        let actor = self.require(&request, Act::ManageCluster)?;
        let reviewed = request.into_inner().plan;
        // Two plans would undo each other's steps. Take the permit before asking the other nodes, so that of two
        // simultaneous calls at least one sees the other.
        let permit = self.node.applying_plan.clone().try_acquire_owned();
        let Survey { found, state, .. } = self.survey_after_elections().await;
        let mut others = found.iter().filter(|other| other.id != self.node.id());
        let (Ok(permit), false) = (permit, others.any(Observed::is_applying_plan)) else {
            return Err(Status::resource_exhausted(
                "another plan is being applied: wait for it to finish, then run `muster cluster plan`",
            ));
        };
        let steps = plan::plan(&state);
        if !reviewed.is_empty() && reviewed != plan_id(&steps) {
            return Err(Status::failed_precondition(
                "the plan has changed: review it with `muster cluster plan`, then apply it",
            ));
        }
        if !steps.is_empty() {
            let detail = step_names(&steps).join("; ");
            let event = act(&actor, "cluster.apply", "cluster".to_owned(), detail);
            self.commit_audited(String::new(), vec![], event).await?;
        }
        let (send, progress) = tokio::sync::mpsc::channel(4);
        let node = self.node.clone();
        tokio::spawn(async move {
            let _permit = permit;
            run_steps(&node, &steps, &actor, send).await;
        });
        Ok(Response::new(ReceiverStream::new(progress)))
    }

    async fn remove_node(&self, request: Request<RemoveNodeRequest>) -> Reply<RemoveNodeResponse> {
        let actor = self.require(&request, Act::ManageCluster)?;
        let request = request.into_inner();
        check_text_length("reason", &request.reason)?;
        let key = once(
            "node.remove",
            &request.node.to_string(),
            &request.idempotency_key,
        );
        let node = &self.node;
        let voters = node.control_ledger.group().status().voters;
        let votes = voters.contains(&NodeId(request.node));
        let status = self.survey().await.status;
        self.update_control(&key, |documents| {
            let entry = registry::removal(
                documents,
                NodeId(request.node),
                votes,
                &actor,
                &request.reason,
            )?;
            if entry.is_some() {
                recovery::check_removal(&status, request.node)
                    .map_err(Status::failed_precondition)?;
            }
            Ok((entry, ()))
        })
        .await?;
        let found = observe::nodes(&**node).await;
        let answers = found
            .iter()
            .any(|found| found.id.0 == request.node && found.status.is_some());
        let remarks = self.size_warning(&found);
        Ok(Response::new(RemoveNodeResponse { answers, remarks }))
    }

    async fn hold_repair(&self, request: Request<HoldRepairRequest>) -> Reply<HoldRepairResponse> {
        let actor = self.require(&request, Act::ManageCluster)?;
        let HoldRepairRequest {
            duration_ms,
            reason,
        } = request.into_inner();
        check_text_length("reason", &reason)?;
        if duration_ms > HOLD_MS_MAX {
            let message = "repair can be held for at most 7 days: choose a shorter time, and hold it again later";
            return Err(bad_field("duration_ms", "INVALID_DURATION", message));
        }

        let (action, detail) = match humantime::format_duration(Duration::from_millis(duration_ms))
        {
            _ if duration_ms == 0 => ("cluster.resume-repair", reason.clone()),
            time => (
                "cluster.hold-repair",
                with_reason(format!("for {time}"), &reason),
            ),
        };
        let event = act(&actor, action, "cluster".to_owned(), detail);
        let hold = store::RepairHold {
            until_ms: if duration_ms == 0 {
                0
            } else {
                now_ms() + duration_ms
            },
            actor,
            reason,
        };
        let write = put_any(table::REPAIR_HOLD, repair::HOLD_KEY, &hold);
        self.commit_audited(String::new(), vec![write], event)
            .await?;

        let hold = self.repair_hold()?;
        Ok(Response::new(HoldRepairResponse { hold }))
    }

    async fn abandon_region(
        &self,
        request: Request<AbandonRegionRequest>,
    ) -> Reply<AbandonRegionResponse> {
        let actor = self.require(&request, Act::ManageCluster)?;
        let request = request.into_inner();
        check_text_length("region", &request.region)?;
        check_text_length("reason", &request.reason)?;
        let Survey { state, status, .. } = self.survey().await;
        let Some(region) = recovery::lost_region(&status, &state.layout, &request.region)? else {
            return Ok(Response::new(AbandonRegionResponse::default()));
        };
        let lost = abandon::Abandonment {
            region,
            cluster: &state,
            remaining: heavy::run(|| lost_members::outside(&self.node, region)),
            actor: &actor,
            reason: &request.reason,
        };
        let response = self
            .update_control("", |documents| Ok(lost.entry(documents)))
            .await?;
        Ok(Response::new(response))
    }

    type BackupStream = ReceiverStream<Result<BackupPart, Status>>;

    async fn backup(&self, request: Request<BackupRequest>) -> Reply<Self::BackupStream> {
        let actor = self.require(&request, Act::ManageCluster)?;
        let node = self.node.clone();
        let Ok(permit) = node.backing_up.clone().try_acquire_owned() else {
            return Err(Status::resource_exhausted(
                "another backup is in progress: wait for it to finish",
            ));
        };
        let Survey { state, status, .. } = self.survey().await;
        let is_missing = |partition: usize| {
            let name = state::layout::partition_name(partition);
            let mut groups = status.groups.iter();
            groups.any(|group| group.name == name && !status::has_quorum(group))
        };
        let allow_partial = request.get_ref().allow_partial;
        let contents = backup::contents(&state.layout, |at| allow_partial && is_missing(at));
        let at_ms = now_ms();
        let fresh = uuid::Uuid::new_v4();
        // Audit the backup before reading any data. A single server gets its cluster ID with its first backup.
        let identity = self
            .update_control("", |documents| {
                let known = documents.identity.get(IDENTITY_KEY);
                let identity = known.map_or_else(
                    || store::Identity {
                        id: fresh.as_bytes().to_vec(),
                        ..store::Identity::default()
                    },
                    |known| store::Identity::clone(&known.value),
                );
                let writes = match known {
                    Some(_) => vec![],
                    None => vec![put(table::IDENTITY, IDENTITY_KEY, 0, &identity)],
                };
                let object = format!("cluster/{}", hex::encode(&identity.id));
                let acts = vec![act(
                    &actor,
                    "cluster.backup",
                    object,
                    backup::without(&contents),
                )];
                Ok((Some(entry(writes, acts)), identity))
            })
            .await?;
        let name = node.cluster.as_ref().map(|c| c.config.name.clone());
        let header = BackupHeader {
            cluster: identity.id,
            name: name.unwrap_or_default(),
            incarnation: identity.incarnation,
            at_ms,
            ..contents
        };
        let (to, parts) = tokio::sync::mpsc::channel(send::WAITING);
        tokio::spawn(send::send(node, state.layout, header, permit, to));
        Ok(Response::new(ReceiverStream::new(parts)))
    }
}

impl Api {
    pub(crate) async fn cluster_status(&self) -> Result<Cluster, Status> {
        let survey = self.survey().await;
        let mut cluster = survey.status;
        let advice = recovery::advice(&cluster);
        cluster.remarks.splice(..0, advice);
        warnings::add(&mut cluster, &self.node, &survey.found);
        cluster.repair_hold = self.repair_hold()?;
        Ok(cluster)
    }

    fn repair_hold(&self) -> Result<Option<RepairHold>, Status> {
        let hold = repair::hold(&self.node.control_ledger).map_err(|it| storage_error(&it))?;
        Ok(hold.map(|it| RepairHold {
            until_ms: it.until_ms,
            actor: it.actor,
            reason: it.reason,
        }))
    }

    async fn survey(&self) -> Survey {
        let node = &self.node;
        let found = observe::nodes(&**node).await;
        let mut state = observe::topology(&**node, &found);
        // A single server has no registration, and serves the first remaining region if the first was abandoned.
        let is_displaced = node.cluster.is_none() && state.layout.region("").is_none();
        if let Some(region) = state.layout.regions().first().filter(|_| is_displaced) {
            state.placements.entry(node.id()).or_default().region = region.name.clone();
        }
        let mut status = status::of(node, &found);
        status.remarks = self.size_warning(&found);
        regions::describe(&mut status, &state);
        Survey {
            found,
            state,
            status,
        }
    }

    /// Waits for elections first. A plan skips leaderless groups, so just after a node died it would leave replicas
    /// there.
    async fn survey_after_elections(&self) -> Survey {
        let start = Instant::now();
        loop {
            let survey = self.survey().await;
            let is_electing =
                |group: &proto::api::ClusterGroup| group.leader == 0 && status::has_quorum(group);
            if !survey.status.groups.iter().any(is_electing) || start.elapsed() > ELECTION_TIMEOUT {
                return survey;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Warns if fewer than three nodes remain.
    fn size_warning(&self, found: &[Observed]) -> Vec<String> {
        let staying = found.iter().filter(|node| !node.removed).count();
        let few = self.node.cluster.is_some() && staying < 3;
        let remark = format!(
            "{} left, and the control group has a single voter: losing it blocks all changes. Add nodes until there \
             are three (`muster node --join`), then `muster cluster apply`",
            plural(staying as u64, "node")
        );
        few.then_some(remark).into_iter().collect()
    }
}

/// Runs the steps in order, and reports the start and end of each.
async fn run_steps(
    node: &Node,
    steps: &[plan::Step],
    actor: &str,
    send: Sender<Result<ClusterProgress, Status>>,
) {
    let of = u32::try_from(steps.len()).unwrap_or(u32::MAX);
    for (number, step) in (1..).zip(steps) {
        let progress = |done| ClusterProgress {
            number,
            of,
            step: step.to_string(),
            done,
        };
        // Stop if the client has gone. It is safe to stop between any two steps.
        if send.send(Ok(progress(false))).await.is_err() {
            return;
        }
        let only_waits = matches!(step, plan::Step::CatchUp { .. });
        let result = tokio::select! {
            result = reconcile::execute(node, step) => result,
            () = send.closed(), if only_waits => return,
        };
        if let Err(why) = result {
            let why = format!(
                "{step}: {why}; completed steps are kept: see the remaining ones with `muster cluster plan`"
            );
            let _gone = send.send(Err(Status::aborted(why))).await;
            return;
        }
        tracing::info!(%step, actor, "completed a step of the cluster plan");
        if send.send(Ok(progress(true))).await.is_err() {
            return;
        }
    }
}

fn step_names(steps: &[plan::Step]) -> Vec<String> {
    steps.iter().map(ToString::to_string).collect()
}

/// A hash of the steps, with which `apply` checks that the plan is still the one that the operator reviewed.
fn plan_id(steps: &[plan::Step]) -> String {
    let names = step_names(steps);
    let parts: Vec<&[u8]> = names.iter().map(String::as_bytes).collect();
    Digest::of("muster.cluster-plan.v1", &parts).to_hex()[..12].to_owned()
}

/// Warns about removed nodes that must keep voting until replacements have joined.
fn kept_votes(state: &Topology, steps: &[plan::Step]) -> Vec<String> {
    let leaving = state.nodes.iter().filter(|(_, node)| node.removed);
    let is_moved = |group: &GroupId| {
        let mut steps = steps.iter().filter(|step| step.group() == *group);
        steps.any(|step| matches!(step, plan::Step::SetVoters { .. }))
    };
    let keeps = leaving.filter_map(|(node, _)| {
        let votes = |group: &(&GroupId, &GroupState)| group.1.voters.contains(node);
        let groups = state.groups.iter().filter(votes);
        let kept = groups.filter(|(group, _)| !is_moved(group)).count();
        (kept > 0).then(|| {
            format!(
                "node {} keeps its vote in {}: without it the reachable voters would lack a quorum; add a node \
                 (`muster node --join`), then apply again",
node.0, plural(kept as u64, "group")
            )
        })
    });
    keeps.collect()
}
