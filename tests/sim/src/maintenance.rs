//! An operator's work on the cluster: joins, removals, plans and restarts. The crate `membership` makes every decision.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use membership::plan::{self, Step};
use membership::{NodeId, Peers, handover, observe, reconcile, registry};
use prost::Message;
use proto::cluster::{Caller, RegisterRequest};
use proto::store::Placement;

use crate::cluster::{Cluster, Duty};
use crate::disk::End;
use crate::fault::Fault;
use crate::gateway::Gateway;
use crate::invariants::Fact;
use crate::member::Member;
use crate::time::{sleep_ms, spawn};
use crate::types::CONTROL;

const RETRY_MS: u64 = 300;

/// The longest time for which a node is switched off.
const DOWN_MS: u64 = 6_000;

/// The time between a node's handover and the end of its Raft groups.
const SHUTDOWN_MS: u64 = 100;

/// A cluster keeps this many nodes of each duty.
const NODES_MIN: usize = 3;
const NODES_MAX: usize = 5;

/// Repeats a command on the control leader until it succeeds.
async fn at_leader<T, F: Future<Output = Option<T>>>(
    cluster: &Cluster,
    command: impl Fn(Arc<Member>) -> F,
) -> T {
    loop {
        if let Some(server) = cluster.leader(CONTROL)
            && let Some(Some(result)) = server
                .process
                .clone()
                .run(command(server.member.clone()))
                .await
        {
            return result;
        }
        sleep_ms(RETRY_MS).await;
    }
}

/// Registers the first nodes and gives each the control group. Five equal nodes then share the partitions.
pub async fn bootstrap(cluster: &Arc<Cluster>) {
    for node in cluster.node_ids() {
        register(cluster, (node, 0), cluster.duty(node).expect("it exists")).await;
    }
    at_leader(cluster, |leader| async move {
        while let Some(Step::AddLearner { .. }) = reconcile::pass(&*leader).await {}
        Some(())
    })
    .await;
    if count(cluster, Duty::All) > NODES_MIN {
        exclusively(
            cluster,
            |cluster| async move { apply_plans(&cluster).await },
        );
    }
}

fn count(cluster: &Cluster, duty: Duty) -> usize {
    cluster
        .node_ids()
        .filter(|id| cluster.duty(*id) == Some(duty))
        .count()
}

/// Starts a change unless another is in progress. A group survives the loss of one replica, but not of two.
fn exclusively<F: Future<Output = ()> + Send + 'static>(
    cluster: &Arc<Cluster>,
    change: impl FnOnce(Arc<Cluster>) -> F,
) {
    if cluster.is_steady() {
        let (guard, change) = (cluster.changing(), Box::pin(change(cluster.clone())));
        let _beside = spawn(async move {
            change.await;
            drop(guard);
        });
    }
}

/// Registers a new disk. With the `id` 0, the cluster assigns one.
async fn register(cluster: &Cluster, (id, former_id): (u64, u64), duty: Duty) -> u64 {
    let placement = Placement {
        control_only: duty == Duty::Control,
        ..Placement::default()
    };
    let disk = cluster.watch.next_change().to_be_bytes();
    let request = &RegisterRequest {
        caller: Some(Caller {
            from: id,
            from_disk: disk.to_vec().into(),
            ..Caller::default()
        }),
        placement: Some(placement.encode_to_vec().into()),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        former_id,
        ..RegisterRequest::default()
    };
    at_leader(cluster, |leader| async move {
        Some(
            registry::register(&*leader, request, None, |_| true)
                .await
                .ok()?
                .0,
        )
    })
    .await
}

/// `muster node --join`.
async fn join(
    cluster: &Arc<Cluster>,
    gateways: &[Arc<Gateway>],
    duty: Duty,
    former_id: u64,
) -> u64 {
    let node = register(cluster, (0, former_id), duty).await;
    cluster.add(node, duty);
    cluster.start(node).await;
    gateways.iter().for_each(|gateway| gateway.hold_line(node));
    cluster.watch.note(Fact::Joined { node });
    node
}

/// `muster cluster apply`, repeated until the cluster is healthy and the plan moves no more replicas.
async fn apply_plans(cluster: &Cluster) {
    at_leader(cluster, |leader| async move {
        leader.control_log().sync().await.ok()?;
        leader.is_applying_plan.store(true, Relaxed);
        let topology = observe::topology(&*leader, &observe::nodes(&*leader).await);
        let steps = plan::plan(&topology);
        for step in &steps {
            let result = reconcile::execute(&*leader, step).await;
            cluster.watch.note(Fact::Trouble {
                what: format!("{step}: {result:?}"),
            });
            if result.is_err() {
                break;
            }
        }
        leader.is_applying_plan.store(false, Relaxed);
        let is_done = topology.staying().all(|node| topology.responds(node))
            && topology.groups.values().all(|group| group.leader.is_some())
            && steps
                .iter()
                .all(|step| matches!(step, Step::MoveLeader { .. }));
        is_done.then_some(())
    })
    .await;
}

/// `muster cluster remove` and `apply`. The machine is switched off once the cluster has recorded that it left.
async fn remove(cluster: &Cluster, node: u64) {
    at_leader(cluster, |leader| async move {
        let entry = registry::removal(
            &leader.local().control.read(),
            NodeId(node),
            false,
            "operator",
            "",
        );
        match entry {
            Ok(Some(entry)) => leader.control_log().propose(entry).await.ok().map(drop),
            Ok(None) | Err(membership::RegistryError::AlreadyLeft(_)) => Some(()),
            Err(_) => None,
        }
    })
    .await;
    let is_gone = |leader: Arc<Member>| async move {
        Some(leader.local().control.read().nodes.get(&node)?.value.gone)
    };
    loop {
        apply_plans(cluster).await;
        if at_leader(cluster, is_gone).await {
            break;
        }
        sleep_ms(1_000).await;
    }
    cluster.watch.note(Fact::Left { node });
    cluster.decommission(node);
}

/// Removes this node, or adds another like it.
pub fn resize(cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>], node: u64) {
    let (Some(duty), gateways) = (cluster.duty(node), gateways.to_vec()) else {
        return;
    };
    let grows = match count(cluster, duty) {
        ..=NODES_MIN => true,
        NODES_MAX.. => false,
        _ => cluster.watch.chance().one_in(2),
    };
    exclusively(cluster, |cluster| async move {
        if grows {
            join(&cluster, &gateways, duty, 0).await;
            apply_plans(&cluster).await;
        } else {
            remove(&cluster, node).await;
        }
    });
}

pub fn replace(cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>], gone: u64) {
    let (Some(duty), gateways) = (cluster.duty(gone), gateways.to_vec()) else {
        return;
    };
    exclusively(cluster, |cluster| async move {
        join(&cluster, &gateways, duty, 0).await;
        remove(&cluster, gone).await;
    });
}

/// Destroys a node with its disk, and replaces it after a while.
pub fn lose_disk(cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>], gone: u64) {
    let (Some(duty), gateways) = (cluster.duty(gone), gateways.to_vec()) else {
        return;
    };
    exclusively(cluster, |cluster| async move {
        cluster.end(gone, End::DiskLost);
        stay_down(&cluster).await;
        if cluster.watch.fault() == Some(Fault::IdReused) {
            cluster.add(gone, duty);
            return cluster.start(gone).await;
        }
        let by = join(&cluster, &gateways, duty, 0).await;
        remove(&cluster, gone).await;
        cluster.watch.note(Fact::Replaced { gone, by });
    });
}

/// Empties a node's disk, and starts it again as it was started before.
pub async fn wipe(cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>], gone: u64) {
    let Some(duty) = cluster.duty(gone) else {
        return;
    };
    cluster.end(gone, End::DiskLost);
    stay_down(cluster).await;
    let by = join(cluster, gateways, duty, gone).await;
    cluster.watch.note(Fact::Replaced { gone, by });
}

async fn stay_down(cluster: &Cluster) {
    let down_ms = cluster.watch.chance().between(100, DOWN_MS);
    sleep_ms(down_ms).await;
}

/// Has the control leader transfer a random group to this node, as it does to balance leaders.
pub fn move_leader(cluster: &Cluster, to: u64) {
    let groups: Vec<_> = Cluster::groups().collect();
    let group = cluster.watch.chance().pick(&groups);
    let Some((server, from)) = cluster.leader(CONTROL).zip(cluster.leader(group)) else {
        return;
    };
    let step = Step::MoveLeader {
        group: membership::GroupId(group.0),
        from: from.member.id(),
        to: NodeId(to),
    };
    let member = server.member.clone();
    server.process.spawn(async move {
        let _refused = reconcile::execute(&*member, &step).await;
    });
}

/// One step of a rolling restart. A transfer to the node starts just before it stops, so that the two race.
pub fn restart(cluster: &Arc<Cluster>, node: u64) {
    let is_up = |id| {
        cluster
            .server(id)
            .is_some_and(|it| !it.member.is_stopping.load(Relaxed))
    };
    let Some(server) = cluster
        .server(node)
        .filter(|_| cluster.node_ids().all(is_up))
    else {
        return;
    };
    move_leader(cluster, node);
    let (cluster, head_start_ms) = (cluster.clone(), cluster.watch.chance().below(50));
    let _beside = spawn(async move {
        let stopping = server.process.clone().run(async {
            sleep_ms(head_start_ms).await;
            server.member.is_stopping.store(true, Relaxed);
            handover::drain(&*server.member).await;
            sleep_ms(SHUTDOWN_MS).await;
        });
        if stopping.await.is_none() {
            return;
        }
        let replicas = Cluster::groups().map(|id| server.process.group(id));
        let led = replicas.filter(|it| it.leads_in().is_some() && it.voters().len() >= NODES_MIN);
        let leads = led.map(|replica| replica.id).collect();
        cluster.watch.note(Fact::Drained { node, leads });
        cluster.end(node, End::Kill);
        stay_down(&cluster).await;
        cluster.start(node).await;
    });
}
