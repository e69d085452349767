//! The cluster itself: nodes, groups, and what it waits for.

use std::collections::BTreeMap;

use fleet::digest::Digest;
use fleet::governance::actor::Act;
use fleet::wording::plural;
use proto::api::cluster_service_server::ClusterService;
use proto::api::{
    ApplyPlanRequest, BackupHeader, BackupPart, BackupRequest, Cluster, ClusterGroup, ClusterNode,
    ClusterPlan, ClusterProgress, ClusterReplica, GetClusterRequest, PlanClusterRequest,
    RemoveNodeRequest, RemoveNodeResponse,
};
use proto::cluster::{GatewayDescription, GroupDescription, Voters};
use proto::store;
use raft::NodeId;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::{Api, not_stored, short};
use crate::backup::send;
use crate::cluster::members::{self, Found};
use crate::cluster::plan;
use crate::control::IDENTITY_KEY;
use crate::ledger::{act, entry, now_ms, once, put, table};

/// A replica that is so many entries behind is catching up.
const BEHIND: u64 = 10_000;

#[tonic::async_trait]
impl ClusterService for Api {
    async fn get_cluster(
        &self,
        request: Request<GetClusterRequest>,
    ) -> Result<Response<Cluster>, Status> {
        self.actor(&request, Act::Read)?;
        let node = &self.node;
        let described = members::find(node).await;
        let names: BTreeMap<u32, &str> = (0..).zip(node.groups().map(|(name, _)| name)).collect();
        let name = node.cluster.as_ref().map(|c| c.config.name.clone());
        let mut cluster = view(name.unwrap_or_default(), &described, &names);
        cluster.answered_by = node.id().0;
        cluster.remarks = self.too_few(&described);
        Ok(Response::new(cluster))
    }

    async fn plan_cluster(
        &self,
        request: Request<PlanClusterRequest>,
    ) -> Result<Response<ClusterPlan>, Status> {
        self.actor(&request, Act::Read)?;
        let found = members::find(&self.node).await;
        let state = members::state(&found);
        let steps = plan::plan(&state);
        let leaderless = state
            .groups
            .iter()
            .filter(|(_, group)| group.leader.is_none());
        let silent = state
            .nodes
            .iter()
            .filter(|(_, node)| !node.answers && !node.leaves);
        let remarks = leaderless
            .map(|(group, _)| {
                let name = match group {
                    0 => "control".to_owned(),
                    n => format!("inventory-{}", n - 1),
                };
                format!("{name} has no leader and is left as it is")
            })
            .chain(silent.map(|(node, _)| {
                format!("node {node} does not answer and keeps what it has: if it is lost for good, `muster cluster remove {node}`")
            }))
            .chain(kept_votes(&state, &steps))
            .chain(self.too_few(&found));
        Ok(Response::new(ClusterPlan {
            id: plan_id(&steps),
            steps: steps.iter().map(ToString::to_string).collect(),
            remarks: remarks.collect(),
        }))
    }

    type ApplyPlanStream = ReceiverStream<Result<ClusterProgress, Status>>;

    async fn apply_plan(
        &self,
        request: Request<ApplyPlanRequest>,
    ) -> Result<Response<Self::ApplyPlanStream>, Status> {
        let actor = self.actor(&request, Act::ManageCluster)?;
        let asked = request.into_inner().plan;
        // Two would undo each other's steps.
        let Ok(alone) = self.node.arranging.clone().try_acquire_owned() else {
            return Err(Status::resource_exhausted(
                "another plan is being carried out: wait for its end, then look with `muster cluster plan`",
            ));
        };
        let steps = plan::plan(&members::state(&members::find(&self.node).await));
        if !asked.is_empty() && asked != plan_id(&steps) {
            return Err(Status::failed_precondition(
                "the plan is another one by now: look at it with `muster cluster plan`, then apply that",
            ));
        }
        if !steps.is_empty() {
            let said: Vec<String> = steps.iter().map(ToString::to_string).collect();
            let act = act(
                &actor,
                "cluster.apply",
                "cluster".to_owned(),
                said.join("; "),
            );
            let proposed = self.node.control_ledger.propose(entry(vec![], vec![act]));
            proposed.await.map_err(|error| not_stored(&error))?;
        }
        let (send, progress) = tokio::sync::mpsc::channel(4);
        let node = self.node.clone();
        tokio::spawn(async move {
            let _alone = alone;
            let of = u32::try_from(steps.len()).unwrap_or(u32::MAX);
            for (number, step) in (1..).zip(&steps) {
                let told = |done| ClusterProgress {
                    number,
                    of,
                    step: step.to_string(),
                    done,
                };
                // Who has gone does not want the next step: each is one that can be stopped after.
                if send.send(Ok(told(false))).await.is_err() {
                    return;
                }
                if let Err(why) = members::take(&node, step).await {
                    let why = format!(
                        "{step}: {why}; what was done stays: look with `muster cluster plan`"
                    );
                    let _gone = send.send(Err(Status::aborted(why))).await;
                    return;
                }
                tracing::info!(%step, actor, "done");
                if send.send(Ok(told(true))).await.is_err() {
                    return;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(progress)))
    }

    async fn remove_node(
        &self,
        request: Request<RemoveNodeRequest>,
    ) -> Result<Response<RemoveNodeResponse>, Status> {
        let actor = self.actor(&request, Act::ManageCluster)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        let key = once(
            "node.remove",
            &request.node.to_string(),
            &request.idempotency_key,
        );
        let node = &self.node;
        let voters = node.control_ledger.group().status().voters;
        let votes = voters.contains(&NodeId(request.node));
        self.decide(&key, |documents| {
            members::removal(documents, request.node, votes, &actor, &request.reason)
                .map(|entry| (entry, ()))
        })
        .await?;
        let found = members::find(node).await;
        let answers = found
            .iter()
            .any(|found| found.id == request.node && found.says.is_some());
        let remarks = self.too_few(&found);
        Ok(Response::new(RemoveNodeResponse { answers, remarks }))
    }

    type BackupStream = ReceiverStream<Result<BackupPart, Status>>;

    async fn backup(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let actor = self.actor(&request, Act::ManageCluster)?;
        let node = self.node.clone();
        let Ok(alone) = node.backing_up.clone().try_acquire_owned() else {
            return Err(Status::resource_exhausted(
                "another backup is being made: wait for its end",
            ));
        };
        let at_ms = now_ms();
        let fresh = uuid::Uuid::new_v4();
        // Who reads everything is written down before anything is read. A process alone has an id from its first backup on.
        let identity = self
            .decide("", |documents| {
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
                let acts = vec![act(&actor, "cluster.backup", object, String::new())];
                Ok((Some(entry(writes, acts)), identity))
            })
            .await?;
        let name = node.cluster.as_ref().map(|c| c.config.name.clone());
        let header = BackupHeader {
            cluster: identity.id,
            name: name.unwrap_or_default(),
            incarnation: identity.incarnation,
            at_ms,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            groups: send::groups(&node),
        };
        let (to, parts) = tokio::sync::mpsc::channel(send::WAITING);
        tokio::spawn(send::send(node, header, alone, to));
        Ok(Response::new(ReceiverStream::new(parts)))
    }
}

impl Api {
    /// What a cluster of so few nodes does not survive.
    fn too_few(&self, found: &[Found]) -> Vec<String> {
        let staying = found.iter().filter(|node| !node.leaves).count();
        let few = self.node.cluster.is_some() && staying < 3;
        let remark = format!(
            "{} left, of which one decides alone for the control group: if that is lost, nothing can be changed. Let \
             others join until there are three (`muster node --join`), then `muster cluster apply`",
            plural(staying as u64, "node")
        );
        few.then_some(remark).into_iter().collect()
    }
}

/// Of exactly these steps.
fn plan_id(steps: &[plan::Step]) -> String {
    let words: Vec<String> = steps.iter().map(ToString::to_string).collect();
    let parts: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    Digest::of("muster.cluster-plan.v1", &parts).to_hex()[..12].to_owned()
}

fn view(name: String, found: &[Found], names: &BTreeMap<u32, &str>) -> Cluster {
    let groups = names
        .iter()
        .map(|(id, name)| group(*id, name, found))
        .collect::<Vec<_>>();
    let node = |node: &Found| ClusterNode {
        id: node.id,
        address: node.address.clone(),
        answers: node.says.is_some(),
        version: node
            .says
            .as_ref()
            .map(|says| says.version.clone())
            .unwrap_or_default(),
        running_ms: node.says.as_ref().map_or(0, |says| says.running_ms),
        leaves: node.leaves,
        slow: node.says.as_ref().is_some_and(|says| says.slow),
        leads: count(&groups, |group| group.leader == node.id),
        replicas: count(&groups, |group| {
            group.replicas.iter().any(|r| r.node == node.id)
        }),
    };
    let nodes: Vec<_> = found.iter().map(node).collect();
    let mut waits_for: Vec<String> = nodes.iter().filter(|n| !n.answers).map(silent).collect();
    let slow = nodes.iter().filter(|node| node.slow);
    waits_for.extend(slow.map(|node| {
        format!(
            "the disk of node {}, whose fsyncs take more than a second: others lead, as far as theirs are quicker",
            node.id
        )
    }));
    let leaving = nodes.iter().filter(|node| node.leaves && node.replicas > 0);
    waits_for.extend(leaving.map(|node| {
        format!(
            "node {}, which was removed, to give up what it has: `muster cluster apply`",
            node.id
        )
    }));
    waits_for.extend(groups.iter().filter_map(lacks));
    waits_for.extend(alone(&nodes, &groups));
    let stopped = found.iter().flat_map(|node| {
        node.says
            .iter()
            .flat_map(|says| &says.groups)
            .map(|g| (node.id, g))
    });
    waits_for.extend(
        stopped
            .filter(|(_, g)| !g.stopped.is_empty())
            .map(|(id, group)| {
                let name = names.get(&group.group).copied().unwrap_or("");
                format!(
                    "node {id} to be restarted: its replica of {name} has stopped: {}",
                    group.stopped
                )
            }),
    );
    waits_for.extend(groups.iter().flat_map(differs));
    waits_for.extend(go_round(found));
    Cluster {
        name,
        nodes,
        groups,
        waits_for,
        answered_by: 0,
        remarks: vec![],
    }
}

/// Gateways that reach a node only by way of another one.
fn go_round(found: &[Found]) -> Vec<String> {
    let said = || {
        let says = found.iter().filter_map(|node| node.says.as_ref());
        says.flat_map(|says| says.gateways.iter().map(|gateway| (says.node, gateway)))
    };
    let round = said().filter(|(_, gateway)| gateway.by != 0);
    let told = round.map(|(node, gateway)| {
        // A node that is reached directly sees where the gateway is.
        let is_it = |(_, other): &(u64, &GatewayDescription)| other.name == gateway.name && other.by == 0;
        let address = said().find(is_it).map(|(_, direct)| format!(" at {}", direct.address));
        format!(
            "{}{} to reach node {node} itself, instead of through node {}: look at the network between them",
            gateway.name,
            address.unwrap_or_default(),
            gateway.by
        )
    });
    told.collect()
}

/// What is to be done about replicas that are not what they should be.
fn differs(group: &ClusterGroup) -> impl Iterator<Item = String> {
    let is_there = |node: &&u64| group.replicas.iter().any(|r| r.node == **node);
    group.differs.iter().filter(is_there).map(|node| {
        let name = &group.name;
        format!(
            "node {node} to be replaced: its replica of {name} differs from the others; `muster cluster remove {node}`, and join a new one"
        )
    })
}

fn count(groups: &[ClusterGroup], is: impl Fn(&ClusterGroup) -> bool) -> u32 {
    u32::try_from(groups.iter().filter(|group| is(group)).count()).unwrap_or(u32::MAX)
}

fn group(id: u32, name: &str, found: &[Found]) -> ClusterGroup {
    let mut said: Vec<(u64, &GroupDescription)> = Vec::new();
    for node in found {
        let groups = node.says.iter().flat_map(|says| &says.groups);
        said.extend(
            groups
                .filter(|group| group.group == id)
                .map(|group| (node.id, group)),
        );
    }
    // The word of the highest term counts; in it, of who knows the leader.
    let newest = said
        .iter()
        .map(|(_, group)| *group)
        .max_by_key(|group| (group.term, group.leader != 0));
    let Some(newest) = newest else {
        return ClusterGroup {
            name: name.to_owned(),
            ..ClusterGroup::default()
        };
    };
    let last_log = said
        .iter()
        .map(|(_, group)| group.last_log)
        .max()
        .unwrap_or(0);
    let replica = |node: &u64, votes: bool| {
        let says = said
            .iter()
            .find(|(id, _)| id == node)
            .map(|(_, group)| *group);
        let applied = says.map_or(0, |group| group.applied);
        ClusterReplica {
            node: *node,
            votes,
            answers: says.is_some(),
            applied,
            behind: last_log.saturating_sub(applied),
        }
    };
    // Who follows a leader that has died may name it until there is another one.
    let leads = said.iter().find(|(node, group)| {
        *node == newest.leader && group.leader == *node && group.term == newest.term
    });
    let leads = leads.map(|(_, group)| *group);
    let voters = newest.voters.iter().map(|node| replica(node, true));
    let learners = newest.learners.iter().map(|node| replica(node, false));
    ClusterGroup {
        name: name.to_owned(),
        leader: leads.map_or(0, |group| group.leader),
        term: newest.term,
        last_log,
        replicas: voters.chain(learners).collect(),
        same_at: leads.map_or(0, |group| group.same_at),
        differs: leads.map(|group| group.differs.clone()).unwrap_or_default(),
        voters_before: half(newest.joint.first()),
        voters_after: half(newest.joint.last()),
    }
}

/// Nodes that leave and have to decide until others have joined.
fn kept_votes(state: &plan::Cluster, steps: &[plan::Step]) -> Vec<String> {
    let leaving = state.nodes.iter().filter(|(_, node)| node.leaves);
    let is_moved = |group: &u32| {
        let mut steps = steps.iter().filter(|step| step.group() == *group);
        steps.any(|step| matches!(step, plan::Step::SetVoters { .. }))
    };
    let keeps = leaving.filter_map(|(node, _)| {
        let votes = |group: &(&u32, &plan::GroupState)| group.1.voters.contains(node);
        let groups = state.groups.iter().filter(votes);
        let kept = groups.filter(|(group, _)| !is_moved(group)).count();
        (kept > 0).then(|| {
            format!(
                "node {node} keeps its vote in {}: without it those that answer would be no majority; let another node join \
                 (`muster node --join`), then apply again",
                plural(kept as u64, "group")
            )
        })
    });
    keeps.collect()
}

fn half(joint: Option<&Voters>) -> Vec<u64> {
    joint.map(|half| half.nodes.clone()).unwrap_or_default()
}

fn silent(node: &ClusterNode) -> String {
    format!(
        "node {} at {}, which does not answer",
        node.id, node.address
    )
}

/// Groups that would not outlive a node though there are enough for that: others have joined, and have no vote yet.
fn alone(nodes: &[ClusterNode], groups: &[ClusterGroup]) -> Option<String> {
    let staying = nodes.iter().filter(|node| !node.leaves).count();
    let votes = |group: &&ClusterGroup| group.replicas.iter().filter(|r| r.votes).count();
    let few = groups.iter().filter(|group| (1..3).contains(&votes(group)));
    let few = few.count() as u64;
    (staying >= 3 && few > 0).then(|| {
        format!(
            "{} to have three voters, so that no single disk can take it along: `muster cluster apply`",
            plural(few, "group")
        )
    })
}

/// What a group waits for.
fn lacks(group: &ClusterGroup) -> Option<String> {
    let all: Vec<u64> = group
        .replicas
        .iter()
        .filter(|r| r.votes)
        .map(|r| r.node)
        .collect();
    let halves = match group.voters_before.as_slice() {
        [] => [all.as_slice(), all.as_slice()],
        before => [before, group.voters_after.as_slice()],
    };
    let answers = |node: &&u64| group.replicas.iter().any(|r| r.node == **node && r.answers);
    for voters in halves {
        let (quorum, answer) = (voters.len() / 2 + 1, voters.iter().filter(answers).count());
        if answer < quorum && !voters.is_empty() {
            return Some(format!(
                "{} to have {quorum} of its {} voters, of which {answer} answer: nothing of it changes until then",
                group.name,
                voters.len()
            ));
        }
    }
    if group.leader == 0 {
        return Some(format!(
            "{} to elect a leader, or to hear from the one that it has",
            group.name
        ));
    }
    if !group.voters_after.is_empty() {
        let after: Vec<String> = group.voters_after.iter().map(u64::to_string).collect();
        return Some(format!(
            "{} to give its votes to nodes {}, which was begun and is finished by itself",
            group.name,
            after.join(", ")
        ));
    }
    let behind = group
        .replicas
        .iter()
        .filter(|r| r.answers && r.behind > BEHIND);
    let behind: Vec<String> = behind
        .map(|r| format!("node {} ({} entries)", r.node, r.behind))
        .collect();
    (!behind.is_empty()).then(|| format!("{} to be caught up by {}", group.name, behind.join(", ")))
}

#[cfg(test)]
mod tests {
    use proto::cluster::NodeDescription;

    use super::*;

    fn says(node: u64, leader: u64, term: u64, applied: u64) -> Found {
        let group = GroupDescription {
            leader,
            term,
            last_log: applied,
            applied,
            voters: vec![1, 2, 3],
            ..GroupDescription::default()
        };
        Found {
            id: node,
            address: format!("127.0.0.1:{node}"),
            leaves: false,
            says: Some(NodeDescription {
                node,
                groups: vec![group],
                ..NodeDescription::default()
            }),
        }
    }

    fn silent(node: u64) -> Found {
        Found {
            says: None,
            ..says(node, 0, 0, 0)
        }
    }

    fn of(found: &[Found]) -> Cluster {
        view("prod".into(), found, &BTreeMap::from([(0, "control")]))
    }

    #[test]
    fn a_cluster_with_everybody_there_waits_for_nothing() {
        let cluster = of(&[says(1, 2, 7, 50), says(2, 2, 7, 51), says(3, 2, 7, 51)]);
        assert_eq!(cluster.waits_for, Vec::<String>::new());
        let group = &cluster.groups[0];
        assert_eq!((group.leader, group.last_log), (2, 51));
        assert_eq!(group.replicas[0].behind, 1);
        assert_eq!((cluster.nodes[1].leads, cluster.nodes[0].leads), (1, 0));
    }

    #[test]
    fn a_gateway_that_reaches_a_node_only_through_another_one_is_named_with_both() {
        let mut found = [says(1, 2, 7, 50), says(2, 2, 7, 50), says(3, 2, 7, 50)];
        let gateway = |address: &str, by| GatewayDescription {
            name: "gateway-7".to_owned(),
            address: address.to_owned(),
            by,
        };
        let seen = [
            gateway("10.0.0.7", 0),
            gateway("10.0.0.1", 1),
            gateway("10.0.0.7", 0),
        ];
        for (node, gateway) in found.iter_mut().zip(seen) {
            node.says.as_mut().unwrap().gateways = vec![gateway];
        }
        let waits = "gateway-7 at 10.0.0.7 to reach node 2 itself, instead of through node 1: look at the network between them";
        assert_eq!(of(&found).waits_for, [waits]);
    }

    #[test]
    fn groups_with_fewer_voters_than_there_could_be_are_no_healthy_cluster() {
        let alone = |nodes| {
            let mut found = [says(1, 1, 7, 50), says(2, 1, 7, 50), says(3, 1, 7, 50)];
            for node in &mut found {
                for group in node.says.iter_mut().flat_map(|says| &mut says.groups) {
                    (group.voters, group.learners) = (vec![1], vec![2, 3]);
                }
            }
            of(&found[..nodes]).waits_for
        };
        assert_eq!(
            alone(3),
            [
                "1 group to have three voters, so that no single disk can take it along: `muster cluster apply`"
            ]
        );
        assert_eq!(alone(2), Vec::<String>::new(), "there are no others");
    }

    #[test]
    fn a_replica_that_differs_is_named_with_what_to_do() {
        let mut found = [says(1, 1, 7, 50), says(2, 1, 7, 50), says(3, 1, 7, 50)];
        if let Some(says) = &mut found[0].says {
            says.groups[0].differs = vec![2];
        }
        let waits_for = of(&found).waits_for;
        assert!(
            waits_for[0].starts_with("node 2 to be replaced: its replica of control differs"),
            "{waits_for:?}"
        );
    }

    #[test]
    fn without_a_majority_nothing_changes_whoever_is_held_for_the_leader() {
        // The one that is left was led by a node that has died, or leads those that are gone.
        for left in [2, 1] {
            let cluster = of(&[says(1, left, 7, 50), silent(2), silent(3)]);
            assert_eq!(
                cluster.waits_for.last().unwrap(),
                "control to have 2 of its 3 voters, of which 1 answer: nothing of it changes until then"
            );
        }
        let cluster = of(&[says(1, 2, 7, 50), silent(2), says(3, 2, 7, 50)]);
        assert_eq!(
            cluster.waits_for.last().unwrap(),
            "control to elect a leader, or to hear from the one that it has"
        );
    }

    #[test]
    fn while_a_change_of_voters_is_unfinished_a_majority_of_both_halves_is_needed() {
        let half = |nodes: &[u64]| Voters {
            nodes: nodes.to_vec(),
        };
        let grows = |node| {
            let mut found = says(node, 2, 7, 50);
            for group in found.says.iter_mut().flat_map(|says| &mut says.groups) {
                group.joint = vec![half(&[1]), half(&[1, 2, 3])];
            }
            found
        };
        let cluster = of(&[grows(1), grows(2), grows(3)]);
        let waits =
            "control to give its votes to nodes 1, 2, 3, which was begun and is finished by itself";
        assert_eq!(cluster.waits_for, [waits]);
        // Two of three are there, and the one that voted before is not.
        let cluster = of(&[silent(1), grows(2), grows(3)]);
        assert_eq!(
            cluster.waits_for.last().unwrap(),
            "control to have 1 of its 1 voters, of which 0 answer: nothing of it changes until then"
        );
    }

    #[test]
    fn what_is_missing_is_named_with_what_it_keeps_from_happening() {
        let cluster = of(&[says(1, 0, 8, 50_000), silent(2), says(3, 2, 7, 10)]);
        assert_eq!(
            cluster.waits_for,
            [
                "node 2 at 127.0.0.1:2, which does not answer",
                "control to elect a leader, or to hear from the one that it has",
            ]
        );
        let cluster = of(&[
            says(1, 1, 8, 50_000),
            says(2, 1, 8, 50_000),
            says(3, 1, 8, 10),
        ]);
        assert_eq!(
            cluster.waits_for,
            ["control to be caught up by node 3 (49990 entries)"]
        );
    }
}
