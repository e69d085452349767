//! Who is in the cluster: nodes register, and replicas and leaders go where `plan` says.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use partition::chain;
use partition::control::{Documents, IDENTITY_KEY};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use prost::Message;
use proto::cluster::change_request::Change;
use proto::cluster::{
    ChangeRequest, NodeDescription, RegisterReply, RegisterRequest, RegisteredNode, Voters,
};
use proto::store::{Act, ClusterNode, Entry, Identity, Placement, Write};
use raft::{GroupId, NodeId};
use state::layout::Layout;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::plan::{self, GroupState, NodeState, Step};
use crate::local::Node;

/// Leaders are spread, and new nodes get their documents, one step at a time.
const BY_ITSELF: Duration = Duration::from_secs(5);

/// By then a node has seen every error that is current, and enough metrics to tell which agents lose data.
const COLD_MS: u64 = fleet::usage::errors::QUIET_MS;

/// A new copy may take so long to have what the others have; then the plan is made anew.
const CATCH_UP: Duration = Duration::from_secs(600);
const LOOK: Duration = Duration::from_millis(250);

/// Registering is tried again after this.
const AGAIN: Duration = Duration::from_secs(1);

/// Tries after somebody else has registered meanwhile.
const TRIES: usize = 10;

pub(super) fn lost_its_data(id: u64) -> String {
    format!(
        "node {id} has had another data directory: its Raft votes and log are lost, so this node ID cannot be reused. Remove it with `muster cluster remove {id}`, and start this node with an empty data directory and --join instead of --id"
    )
}

// === registering ===

/// Gives a node its number, or takes note of where it is now. Stored once and for all: a number belongs to one disk. The
/// first that registers gives the cluster its id. `shows`: does it show the certificate of the node with this number?
/// A new node gets the ID in its certificate (`certified`) if that was never used.
pub async fn register(
    node: &Arc<Node>,
    request: RegisterRequest,
    certified: Option<u64>,
    shows: impl Fn(u64) -> bool + Send + Sync,
) -> Result<RegisterReply, Status> {
    let caller = request.caller.unwrap_or_default();
    let placement = request.placement.map(Placement::decode).transpose();
    let placement = placement.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let layout = node.layout();
    if placement.is_none() && !layout.partitions().is_empty() && *layout != Layout::default() {
        return Err(Status::failed_precondition(
            "this cluster uses regions or its own partition settings, which the joining node's version lacks: upgrade it",
        ));
    }
    for _ in 0..TRIES {
        let same_format = check_format(&node.control.read(), &request.version)?;
        let (id, version, before, has_id) = {
            let documents = node.control.read();
            let of_disk = documents
                .nodes
                .iter()
                .find(|(_, known)| known.value.disk == caller.from_disk[..]);
            let id = match (caller.from, of_disk) {
                // It has asked before, and the answer was lost.
                (0, Some((id, _))) => *id,
                (0, None) => next_id(node, documents.nodes.keys().copied(), certified),
                (id, _) => id,
            };
            let known = documents.nodes.get(&id);
            (
                id,
                known.map_or(0, |known| known.version),
                known.map(|known| known.value.clone()),
                documents.cluster_id().is_some(),
            )
        };
        if let Some(known) = &before {
            check(id, known, &caller.from_disk)?;
        }
        // Nobody would believe it afterwards.
        if !shows(id) {
            return Err(Status::failed_precondition(format!(
                "--peer-cert does not name an unused node ID: issue a certificate with `muster certs issue --node {id}`"
            )));
        }
        let next = ClusterNode {
            id,
            address: request.address.clone(),
            disk: caller.from_disk.to_vec(),
            joined_ms: before.as_ref().map_or_else(now_ms, |known| known.joined_ms),
            version: request.version.clone(),
            requires_tokens: request.requires_tokens,
            placement: placement.clone(),
            removed: before.as_ref().is_some_and(|known| known.removed),
            gone: false,
            disputed: before
                .iter()
                .flat_map(|known| known.disputed.clone())
                .collect(),
            differs: before
                .iter()
                .flat_map(|known| known.differs.clone())
                .collect(),
        };
        let actor = format!("node-{id}");
        let (mut writes, mut acts) = (vec![], vec![]);
        if before.as_deref() != Some(&next) {
            writes.push(same_format);
            let action = if before.is_some() {
                "node.move"
            } else {
                "node.join"
            };
            let detail = format!("{} running {}", next.address, next.version);
            acts.push(act(&actor, action, format!("node/{id}"), detail));
            writes.push(put(table::NODE, id.to_be_bytes(), version, &next));
        }
        if !has_id {
            let (write, named) = name_cluster(&actor, layout.partitions().is_empty());
            acts.push(named);
            writes.push(write);
        }
        if writes.is_empty() {
            return Ok(reply(node, id));
        }
        match node.control_ledger.propose(entry(writes, acts)).await {
            Ok(_) => return Ok(reply(node, id)),
            Err(ProposeError::Conflict(_)) => {}
            Err(error) => return Err(Status::unavailable(chain(&error))),
        }
    }
    Err(Status::aborted(
        "other nodes are registering at the same time: try again",
    ))
}

/// An id for a cluster that has none.
fn name_cluster(actor: &str, explicit_layout: bool) -> (Write, Act) {
    let identity = Identity {
        id: uuid::Uuid::new_v4().as_bytes().to_vec(),
        explicit_layout,
        ..Identity::default()
    };
    let object = format!("cluster/{}", hex::encode(&identity.id));
    (
        put(table::IDENTITY, IDENTITY_KEY, 0, &identity),
        act(actor, "cluster.named", object, String::new()),
    )
}

/// Numbers are never given twice, also not those of founders that have not registered yet.
fn next_id(node: &Node, known: impl Iterator<Item = u64>, wanted: Option<u64>) -> u64 {
    let founders = node
        .cluster
        .iter()
        .flat_map(|cluster| cluster.config.founders.keys());
    let voters = node.control_ledger.group().status().voters;
    let used: BTreeSet<u64> = known
        .chain(founders.chain(&voters).map(|id| id.0))
        .collect();
    let next = used.last().map_or(1, |last| last.saturating_add(1));
    wanted.filter(|id| !used.contains(id)).unwrap_or(next)
}

fn check(id: u64, known: &ClusterNode, disk: &[u8]) -> Result<(), Status> {
    // A removed node that still has replicas may hold the only copy of a partition.
    if known.gone {
        return Err(Status::failed_precondition(format!(
            "node {id} was removed from the cluster permanently: start it with an empty data directory and --join instead"
        )));
    }
    if known.disk != disk {
        return Err(Status::failed_precondition(lost_its_data(id)));
    }
    Ok(())
}

fn reply(node: &Node, id: u64) -> RegisterReply {
    let addresses = node
        .cluster
        .iter()
        .flat_map(|cluster| cluster.channels.addresses());
    let nodes = addresses.map(|(node, address)| RegisteredNode {
        node: node.0,
        address,
    });
    RegisterReply {
        node: id,
        nodes: nodes.collect(),
    }
}

/// May a node that is known take part? One that has just begun is not known yet. Who was removed goes on until nothing of
/// it is left: it hands over, and brings who comes after it up to date.
pub(super) fn heard(known: &ClusterNode, disk: &[u8]) -> Result<(), String> {
    if known.gone {
        return Err(format!(
            "node {} was removed from the cluster permanently, and the other nodes refuse it: stop it. To reuse the machine, start it with an empty data directory and --join",
            known.id
        ));
    }
    match known.disk == disk {
        true => Ok(()),
        false => Err(lost_its_data(known.id)),
    }
}

/// Registers this node where the control group is led, until that has worked. Err: it may not run under this number.
pub async fn register_self(node: &Arc<Node>, stop: &CancellationToken) -> Result<(), String> {
    let Some(cluster) = &node.cluster else {
        return Ok(());
    };
    loop {
        let request = RegisterRequest {
            caller: cluster.caller(NodeId(0)),
            address: cluster.config.address.clone(),
            requires_tokens: cluster.config.requires_tokens,
            placement: Some(cluster.config.placement.encode_to_vec().into()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        // Through this node's own replica: what it proposes goes to the leader, wherever that is.
        let registered = async {
            node.control_ledger
                .sync()
                .await
                .map_err(|error| Status::unavailable(error.to_string()))?;
            register(node, request, None, |_| true).await
        };
        match registered.await {
            Ok(_) => return Ok(()),
            Err(status) if status.code() == tonic::Code::FailedPrecondition => {
                return Err(status.message().to_owned());
            }
            Err(status) => tracing::debug!(%status, "this node has not registered yet"),
        }
        if stop
            .run_until_cancelled(tokio::time::sleep(AGAIN))
            .await
            .is_none()
        {
            return Ok(());
        }
    }
}

/// Nodes that have registered are reached where they say they are. Of founders the command line says so, until they
/// register anew: after a move of all of them the documents name where nobody is any more.
pub async fn follow_addresses(node: Arc<Node>, stop: CancellationToken) {
    let Some(cluster) = node.cluster.clone() else {
        return;
    };
    let mut changes = node.control.changes();
    let at_start: BTreeMap<u64, u64> = {
        let documents = node.control.read();
        let founders = documents
            .nodes
            .iter()
            .filter(|(id, _)| cluster.config.founders.contains_key(&NodeId(**id)));
        founders.map(|(id, known)| (*id, known.version)).collect()
    };
    loop {
        cluster.learn(&node.control.read());
        for (id, known) in &node.control.read().nodes {
            let is_new = at_start.get(id) != Some(&known.version);
            let address = &known.value.address;
            // Also of who leaves: until it has nothing more, it is asked, and hands over. Who was removed before it was ever
            // there has no address.
            if is_new && !address.is_empty() {
                cluster.channels.set(NodeId(*id), address);
            }
        }
        if stop
            .run_until_cancelled(changes.changed())
            .await
            .is_none_or(|changed| changed.is_err())
        {
            return;
        }
    }
}

// === what is ===

/// A node as it was found: where it is, and what it says of itself if it answers.
pub struct Found {
    /// Its number.
    pub id: u64,
    /// `host:port`; empty in a process alone.
    pub address: String,
    /// None: it does not answer.
    pub says: Option<NodeDescription>,
    /// It is to leave.
    pub leaves: bool,
}

impl Found {
    /// Does it carry out a plan? It goes on with that when the control group is led elsewhere, as plans bring about.
    pub fn is_arranging(&self) -> bool {
        self.says.as_ref().is_some_and(|says| says.arranging)
    }

    fn is_stopping(&self) -> bool {
        self.says.as_ref().is_some_and(|says| says.stops)
    }
}

/// Asks every node that is known.
pub async fn find(node: &Node) -> Vec<Found> {
    let here = node.id();
    let Some(cluster) = &node.cluster else {
        return vec![Found {
            id: here.0,
            address: String::new(),
            says: Some(node.describe()),
            leaves: false,
        }];
    };
    let mut addresses = cluster.channels.addresses();
    let leaving: BTreeSet<u64> = {
        let documents = node.control.read();
        let known = |id: &NodeId| documents.nodes.get(&id.0).map(|known| &known.value);
        addresses.retain(|id, _| known(id).is_none_or(|known| !known.gone));
        let leaving = addresses
            .keys()
            .filter(|id| known(id).is_some_and(|known| known.removed));
        leaving.map(|id| id.0).collect()
    };
    let ask = |(id, address): (NodeId, String)| {
        let leaves = leaving.contains(&id.0);
        async move {
            let says = match id == here {
                true => Some(node.describe()),
                false => cluster.describe(id).await.ok(),
            };
            Found {
                id: id.0,
                address,
                says,
                leaves,
            }
        }
    };
    let mut found = futures::future::join_all(addresses.into_iter().map(ask)).await;
    let members = members(&found);
    found.retain(|node| !node.leaves || members.contains(&node.id));
    found
}

/// The nodes that have a replica of some group, by the most recent description of each group.
fn members(found: &[Found]) -> BTreeSet<u64> {
    let mut newest = BTreeMap::new();
    for says in found.iter().filter_map(|found| found.says.as_ref()) {
        for group in &says.groups {
            let age = (group.term, group.leader == says.node, group.last_log);
            let known = newest.entry(group.group).or_insert((age, group));
            if age > known.0 {
                *known = (age, group);
            }
        }
    }
    let groups = newest.into_values().map(|(_, group)| group);
    groups
        .flat_map(|group| group.voters.iter().chain(&group.learners).copied())
        .collect()
}

/// As the planner takes it: of each group what its leader says.
pub fn state(here: &Node, found: &[Found]) -> plan::Cluster {
    let node = |found: &Found| {
        let state = NodeState {
            answers: found.says.is_some(),
            leaves: found.leaves,
            hands_over: found
                .says
                .as_ref()
                .is_some_and(|says| says.stops || why_unfit(says).is_some()),
            is_cold: (found.says.as_ref()).is_some_and(|says| says.running_ms < COLD_MS),
        };
        (found.id, state)
    };
    let documents = here.control.read();
    let layout = here.layout();
    // A group whose nodes are all unreachable is described by none of them.
    let all = here.group_ids();
    let mut groups: BTreeMap<u32, (u64, GroupState)> =
        all.map(|group| (group, Default::default())).collect();
    for (from, group) in found
        .iter()
        .flat_map(|f| f.says.iter().flat_map(|s| &s.groups).map(|g| (f.id, g)))
    {
        // A node that has not learned of the abandonment yet still describes such a group.
        if group.group != 0 && layout.is_abandoned(group.group as usize - 1) {
            continue;
        }
        let leads = group.leader == from;
        let (term, known) = groups.entry(group.group).or_default();
        if leads && group.term >= *term {
            *term = group.term;
            *known = GroupState {
                leader: Some(from),
                voters: group.voters.iter().copied().collect(),
                unfinished: (group.joint.last()).map(|half| half.nodes.iter().copied().collect()),
                learners: group.learners.iter().copied().collect(),
                caught_up: group.caught_up.iter().copied().collect(),
            };
        }
    }
    let known = || documents.nodes.values().map(|known| &known.value);
    // A single server has no registration, and serves the first remaining region if the first was abandoned.
    let is_displaced = here.cluster.is_none() && layout.region("").is_none();
    let served = layout.regions().first().filter(|_| is_displaced);
    let own = served.map(|region| {
        let placement = Placement {
            region: region.name.clone(),
            ..Placement::default()
        };
        (here.id().0, placement)
    });
    plan::Cluster {
        placements: known()
            .filter_map(|known| Some((known.id, known.placement.clone()?)))
            .chain(own)
            .collect(),
        replicate_all: known().any(|known| !known.removed && known.placement.is_none()),
        layout: Layout::clone(&layout),
        nodes: found.iter().map(node).collect(),
        groups: groups
            .into_iter()
            .map(|(id, (_, state))| (id, state))
            .collect(),
    }
}

/// Why the node with this status should not lead any group, or `None` if it may.
pub(super) fn why_unfit(status: &NodeDescription) -> Option<&'static str> {
    let differs = status
        .groups
        .iter()
        .any(|group| group.differs.contains(&status.node));
    let reasons = [
        (status.slow, "fsyncs of the log take more than a second"),
        (status.deaf, "this node cannot reach the control leader"),
        (differs, "a replica of this node differs from the others"),
    ];
    reasons.into_iter().find_map(|(is, why)| is.then_some(why))
}

// === steps ===

/// Takes one step, and answers when it is done.
pub async fn take(node: &Node, step: &Step) -> Result<(), String> {
    if let Step::CatchUp {
        group,
        node: learner,
    } = step
    {
        return catch_up(node, *group, *learner).await;
    }
    if let Step::CreateRegion(region) = step {
        return super::regions::create(node, std::slice::from_ref(region)).await;
    }
    // The step before may have removed the leader from the voters.
    let until = tokio::time::Instant::now() + ELECTION;
    loop {
        match change_at_leader(node, step).await {
            Err(why) if is_leaderless(&why) && tokio::time::Instant::now() < until => {
                tokio::time::sleep(AGAIN).await;
            }
            done => return done,
        }
    }
}

const NO_LEADER: &str = "the group has no leader";

/// Longer than two elections.
const ELECTION: Duration = Duration::from_secs(10);

/// Peers report a refused change as text only.
fn is_leaderless(why: &str) -> bool {
    why == NO_LEADER || why.ends_with("not the leader")
}

async fn change_at_leader(node: &Node, step: &Step) -> Result<(), String> {
    let found = find(node).await;
    // The step was planned from an earlier state. A group whose new leader stops has to wait for an election.
    if let Step::MoveLeader { to, .. } = step
        && found.iter().any(|it| it.id == *to && it.is_stopping())
    {
        return Err(format!("node {to} is stopping"));
    }
    let leader = state(node, &found)
        .groups
        .get(&step.group())
        .and_then(|g| g.leader);
    let leader = leader.ok_or(NO_LEADER)?;
    let change = match step {
        Step::AddLearner { node, .. } => Change::AddLearner(*node),
        Step::RemoveLearner { node, .. } => Change::RemoveLearner(*node),
        Step::SetVoters { voters, .. } => Change::SetVoters(Voters {
            nodes: voters.iter().copied().collect(),
        }),
        Step::MoveLeader { to, .. } => Change::MoveLeader(*to),
        Step::CatchUp { .. } | Step::CreateRegion(_) => return Ok(()),
    };
    let group = GroupId(step.group());
    match (&node.cluster, leader == node.id().0) {
        (Some(cluster), false) => {
            let request = ChangeRequest {
                group: group.0,
                change: Some(change),
                ..ChangeRequest::default()
            };
            let changed = cluster.change(NodeId(leader), request).await;
            changed.map_err(|status| status.message().to_owned())
        }
        _ => {
            node.group(group)
                .ok_or("no such group")?
                .change(change)
                .await
        }
    }
}

async fn catch_up(node: &Node, group: u32, learner: u64) -> Result<(), String> {
    let until = tokio::time::Instant::now() + CATCH_UP;
    while tokio::time::Instant::now() < until {
        let now = state(node, &find(node).await);
        if now
            .groups
            .get(&group)
            .is_some_and(|group| group.caught_up.contains(&learner))
        {
            return Ok(());
        }
        tokio::time::sleep(LOOK).await;
    }
    Err(format!(
        "node {learner} has not caught up within {} s",
        CATCH_UP.as_secs()
    ))
}

/// Who was removed and has no replica left, as the leaders of all groups say, is not heard from now on: its certificate is
/// good for longer. No group gets a replica there again, so that what they say cannot be out of date.
async fn shut_out(node: &Node, state: &plan::Cluster) {
    let gone: Vec<(u64, ClusterNode)> = {
        let documents = node.control.read();
        let gone = documents
            .nodes
            .values()
            .filter(|known| is_gone(&known.value, state));
        gone.map(|known| (known.version, ClusterNode::clone(&known.value)))
            .collect()
    };
    for (version, known) in gone {
        let id = known.id;
        let next = ClusterNode {
            gone: true,
            ..known
        };
        let writes = vec![put(table::NODE, id.to_be_bytes(), version, &next)];
        let acts = vec![act(
            "controller",
            "node.gone",
            format!("node/{id}"),
            "no group has a replica there".to_owned(),
        )];
        match node.control_ledger.propose(entry(writes, acts)).await {
            Ok(_) => tracing::info!(
                node = id,
                "a removed node has left the cluster; its calls are now refused"
            ),
            Err(error) => {
                tracing::debug!(node = id, error = %chain(&error), "cannot record that a node has left; will retry");
            }
        }
    }
}

fn is_gone(known: &ClusterNode, state: &plan::Cluster) -> bool {
    let without = |group: &GroupState| {
        let members = group.voters.union(&group.learners);
        group.leader.is_some() && members.into_iter().all(|member| *member != known.id)
    };
    known.removed && !known.gone && !state.groups.is_empty() && state.groups.values().all(without)
}

/// Finishes changes that were cut off, gives new nodes their documents and spreads leaders, a step at a time, and shuts out
/// who has left, while this node leads the control group.
pub async fn keep(node: Arc<Node>, stop: CancellationToken) {
    if node.cluster.is_none() {
        return;
    }
    let mut pause = BY_ITSELF;
    while stop
        .run_until_cancelled(tokio::time::sleep(std::mem::replace(&mut pause, BY_ITSELF)))
        .await
        .is_some()
    {
        if !node.leads() {
            continue;
        }
        let found = find(&node).await;
        let state = state(&node, &found);
        shut_out(&node, &state).await;
        if found.iter().any(Found::is_arranging) {
            continue;
        }
        let Some(step) = plan::by_itself(&state) else {
            continue;
        };
        match take(&node, &step).await {
            Ok(()) => {
                tracing::info!(%step, "done");
                // A region's nodes join together, and none of them runs until it has the control group.
                if matches!(step, Step::AddLearner { .. }) {
                    pause = LOOK;
                }
            }
            Err(why) => tracing::debug!(%step, why, "a placement step failed; will retry"),
        }
    }
}

/// Marks a node as one that leaves for good. None: it is marked already. `votes`: it does so where documents are decided, as
/// a founder does that was lost before it registered.
pub fn removal(
    documents: &Documents,
    id: u64,
    votes: bool,
    actor: &str,
    reason: &str,
) -> Result<Option<Entry>, Status> {
    let (version, known) = match documents.nodes.get(&id) {
        Some(known) => (known.version, ClusterNode::clone(&known.value)),
        None if votes => {
            let unregistered = ClusterNode {
                id,
                ..ClusterNode::default()
            };
            (0, unregistered)
        }
        None => {
            return Err(Status::not_found(format!(
                "there is no node {id}: list them with `muster cluster status`"
            )));
        }
    };
    if known.gone {
        return Err(Status::failed_precondition(format!(
            "node {id} has left the cluster already"
        )));
    }
    if known.removed {
        return Ok(None);
    }
    let staying = documents
        .nodes
        .values()
        .filter(|other| !other.value.removed && other.value.id != id);
    if staying.count() == 0 {
        return Err(Status::failed_precondition(format!(
            "node {id} is the last one: add another one first"
        )));
    }
    let next = ClusterNode {
        removed: true,
        ..known
    };
    let write = put(table::NODE, id.to_be_bytes(), version, &next);
    let acts = vec![act(
        actor,
        "node.remove",
        format!("node/{id}"),
        reason.to_owned(),
    )];
    Ok(Some(entry(vec![write], acts)))
}

/// Refuses a node that cannot read the cluster's data. The precondition keeps the format from changing until it is registered.
fn check_format(
    documents: &state::control::Documents,
    version: &str,
) -> Result<proto::store::Write, Status> {
    use fleet::selector::Version;
    use state::control::storage::{FIRST_RELEASE, FORMAT};
    if documents.format() == FORMAT && Version::parse(version) < Version::parse(FIRST_RELEASE) {
        return Err(Status::failed_precondition(format!(
            "this cluster uses storage format {FORMAT}, which version {version} cannot read: upgrade the node to {FIRST_RELEASE} or later"
        )));
    }
    Ok(documents.same_format())
}

#[cfg(test)]
mod tests {
    use partition::control::Doc;

    use super::*;

    fn known() -> ClusterNode {
        ClusterNode {
            id: 2,
            disk: vec![2; 16],
            ..ClusterNode::default()
        }
    }

    #[test]
    fn a_change_that_reached_a_former_leader_waits_for_the_election() {
        let moved = raft::ChangeError::NotLeader { leader: None };
        assert!(is_leaderless(&moved.to_string()) && is_leaderless(NO_LEADER));
        assert!(!is_leaderless("no such group"));
    }

    #[test]
    fn a_founder_that_was_lost_before_it_registered_can_be_removed() {
        let mut documents = Documents::default();
        let unknown = removal(&documents, 3, false, "ana", "").unwrap_err();
        assert_eq!(unknown.code(), tonic::Code::NotFound);
        let alone = removal(&documents, 3, true, "ana", "").unwrap_err();
        assert!(alone.message().contains("the last one"), "{alone}");
        let registered = Doc {
            version: 1,
            value: Arc::new(known()),
        };
        documents.nodes.insert(2, registered);
        let removed = removal(&documents, 3, true, "ana", "").unwrap();
        assert!(removed.is_some());
    }

    #[test]
    fn who_was_removed_is_heard_until_it_is_gone_and_another_disk_never_is() {
        let removed = ClusterNode {
            removed: true,
            ..known()
        };
        let gone = ClusterNode {
            gone: true,
            ..removed.clone()
        };
        assert_eq!(heard(&known(), &[2; 16]), Ok(()));
        assert_eq!(heard(&removed, &[2; 16]), Ok(()));
        let why = heard(&gone, &[2; 16]).unwrap_err();
        assert!(
            why.contains("was removed") && why.contains("--join"),
            "{why}"
        );
        for other in [&[3; 16][..], &[]] {
            let why = heard(&known(), other).unwrap_err();
            assert!(why.contains("another data directory"), "{why}");
        }
    }

    #[test]
    fn a_removed_node_is_gone_when_the_leaders_of_all_groups_say_that_they_have_no_replica_there() {
        let group = |voters: &[u64], learners: &[u64]| GroupState {
            leader: Some(1),
            voters: voters.iter().copied().collect(),
            learners: learners.iter().copied().collect(),
            ..GroupState::default()
        };
        let cluster = |groups: Vec<GroupState>| plan::Cluster {
            groups: (0..).zip(groups).collect(),
            ..plan::Cluster::default()
        };
        let removed = ClusterNode {
            removed: true,
            ..known()
        };
        let without = group(&[1, 3, 4], &[5]);
        let all = cluster(vec![without.clone(), without.clone()]);
        assert!(is_gone(&removed, &all));
        assert!(!is_gone(&known(), &all), "nobody has removed it");
        for other in [
            group(&[1, 2, 3], &[]),
            group(&[1, 3, 4], &[2]),
            GroupState::default(),
        ] {
            let some = cluster(vec![without.clone(), other]);
            assert!(!is_gone(&removed, &some));
        }
        assert!(!is_gone(&removed, &cluster(vec![])), "nothing is known");
        let gone = ClusterNode {
            gone: true,
            ..removed
        };
        assert!(!is_gone(&gone, &all), "it is written down once");
    }
}
