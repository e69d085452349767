//! The nodes' records in the control group.
//!
//! A node ID belongs to one data directory and is never reused. An operator or its successor marks a node as `removed`. It then keeps
//! running until its replicas have moved, and becomes `gone`, after which its peers refuse it.

use std::time::Duration;

use partition::control::{Documents, IDENTITY_KEY};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use partition::runtime::{random, sleep};
use prost::Message;
use proto::cluster::RegisterRequest;
use proto::store::{ClusterNode, Entry, Identity, Placement};
use raft_ids::NodeId;
use state::layout::Layout;

use crate::error::RegistryError;
use crate::observe::control_voters;
use crate::peers::Peers;
use crate::topology::{GroupState, Topology};
use crate::{settings, succession};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often a registration is repeated after it conflicts with a concurrent one.
const ATTEMPTS_MAX: usize = 10;

/// Stores a node's address and settings, and assigns it an ID if it has none.
///
/// A new node gets `certified`, the ID in its certificate, unless that is taken. One that replaces a lost disk gets a
/// successor of the old ID. `is_certified` says whether its certificate is valid for an ID.
pub async fn register(
    peers: &dyn Peers,
    request: &RegisterRequest,
    certified: Option<NodeId>,
    is_certified: impl Fn(NodeId) -> bool + Send + Sync,
) -> Result<NodeId, RegistryError> {
    let (local, caller) = (peers.local(), request.caller.clone().unwrap_or_default());
    let former = (request.former_id != 0).then_some(NodeId(request.former_id));
    for _ in 0..ATTEMPTS_MAX {
        let mut predecessor = None;
        if caller.from == 0 {
            peers.control_log().sync().await?;
            if id_of_disk(&local.control.read(), &caller.from_disk).is_none() {
                predecessor =
                    succession::predecessor(peers, certified.or(former), &request.address).await?;
            }
        }

        let (voters, layout) = (control_voters(peers).into_iter(), local.layout());
        let known = peers.addresses().into_keys().chain(voters.map(NodeId));
        let (id, entry) = {
            let documents = local.control.read();
            let heirs = predecessor.into_iter().flat_map(NodeId::successors);
            let id = match caller.from {
                0 => assign_id(
                    &documents,
                    known.collect(),
                    &caller.from_disk,
                    certified.into_iter().chain(heirs),
                ),
                id => NodeId(id),
            };
            // It would go on starting with an --id that is not its own.
            if let Some(former) = former.filter(|it| !id.descends_from(*it)) {
                admit(&documents, former, &caller.from_disk)?;
            }
            admit(&documents, id, &caller.from_disk)?;

            let mut entry = registration(&documents, &layout, id, request)?;
            if let Some(predecessor) = predecessor {
                replace(&mut entry, &documents, predecessor, id)?;
            }
            // Without a predecessor, the next free ID may only look like a successor.
            let is_new = !documents.nodes.contains_key(&id.0);
            if is_new && predecessor.is_none() && certified.is_some_and(|it| it != id) {
                return Err(RegistryError::Uncertified(id));
            }
            (id, entry)
        };
        if !is_certified(id) {
            return Err(RegistryError::Uncertified(id));
        }
        if entry.writes.is_empty() {
            return Ok(id);
        }
        match peers.control_log().propose(entry).await {
            Err(ProposeError::Conflict(_)) => {}
            stored => return stored.map(|_| id).map_err(RegistryError::Storage),
        }
    }
    Err(RegistryError::Contended)
}

/// Registers this node, and retries until the cluster has accepted or refused it.
pub async fn register_self(peers: &dyn Peers, own: RegisterRequest) -> Result<(), RegistryError> {
    loop {
        let attempt = async {
            peers.control_log().sync().await?;
            register(peers, &own, None, |_| true).await
        };
        match attempt.await {
            Err(error) if error.is_transient() => tracing::debug!(%error, "cannot register yet"),
            result => return result.map(drop),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

fn id_of_disk(documents: &Documents, disk: &[u8]) -> Option<NodeId> {
    let known = documents.nodes.values().find(|it| it.value.disk == disk)?;
    Some(NodeId(known.value.id))
}

/// The first unused ID of `preferred`, or else the next. A disk that asks again, because it lost the response, gets the same ID.
fn assign_id(
    documents: &Documents,
    mut used: Vec<NodeId>,
    disk: &[u8],
    preferred: impl IntoIterator<Item = NodeId>,
) -> NodeId {
    if let Some(known) = id_of_disk(documents, disk) {
        return known;
    }
    used.extend(documents.nodes.keys().copied().map(NodeId));
    let next = NodeId(used.iter().max().map_or(1, |id| id.0.saturating_add(1)));
    preferred
        .into_iter()
        .find(|id| !used.contains(id))
        .unwrap_or(next)
}

/// Removes a node in the entry in which its successor joins.
fn replace(
    entry: &mut Entry,
    documents: &Documents,
    old: NodeId,
    new: NodeId,
) -> Result<(), RegistryError> {
    let known = documents.nodes.get(&old.0).filter(|it| !it.value.removed);
    let record = ClusterNode {
        removed: true,
        replaced_by: new.0,
        ..ClusterNode::clone(&known.ok_or(RegistryError::Contended)?.value)
    };
    let (actor, detail) = (
        format!("node-{}", new.0),
        "it has come back with an empty disk",
    );
    stage(entry, documents, &record, &actor, "node.remove", detail);
    Ok(())
}

/// Checks that a node may take part. One without a record has just joined. A removed one is admitted until it is gone,
/// because it may hold the only copy of a partition.
pub fn admit(documents: &Documents, id: NodeId, disk: &[u8]) -> Result<(), RegistryError> {
    match documents.nodes.get(&id.0) {
        Some(known) if known.value.gone => Err(RegistryError::Removed(id)),
        Some(known) if known.value.disk != disk => Err(RegistryError::DiskReplaced(id)),
        _ => Ok(()),
    }
}

/// The entry is empty if nothing has changed. The first registration also gives the cluster its ID.
fn registration(
    documents: &Documents,
    layout: &Layout,
    id: NodeId,
    request: &RegisterRequest,
) -> Result<Entry, RegistryError> {
    let before = documents.nodes.get(&id.0).map(|known| &*known.value);
    let placement = request.placement.clone().map(Placement::decode);
    let record = ClusterNode {
        id: id.0,
        address: request.address.clone(),
        disk: request.caller.clone().unwrap_or_default().from_disk.into(),
        joined_ms: before.map_or_else(now_ms, |known| known.joined_ms),
        version: request.version.clone(),
        requires_tokens: request.requires_tokens,
        placement: placement.transpose()?,
        settings: request.settings.clone(),
        ..before.cloned().unwrap_or_default()
    };
    let (actor, mut entry) = (format!("node-{}", id.0), entry(vec![], vec![]));
    if before != Some(&record) {
        let action = before.map_or("node.join", |_| "node.move");
        let detail = format!("{} running {}", record.address, record.version);
        stage(&mut entry, documents, &record, &actor, action, &detail);
    }
    if let Some(before) = before {
        audit_settings(&mut entry, before, record, &actor);
    }
    if documents.cluster_id().is_none() {
        let identity = Identity {
            id: [random(), random()].map(u64::to_be_bytes).concat(),
            explicit_layout: layout.partitions().is_empty(),
            ..Identity::default()
        };
        let object = format!("cluster/{}", hex::encode(&identity.id));
        let write = put(table::IDENTITY, IDENTITY_KEY, 0, &identity);
        let event = act(&actor, "cluster.named", object, String::new());
        entry.writes.push(write);
        entry.acts.push(event);
    }
    Ok(entry)
}

/// Records changed settings as an event of their own. A node that changed nothing else has not moved.
fn audit_settings(entry: &mut Entry, before: &ClusterNode, mut record: ClusterNode, actor: &str) {
    let changes = settings::changes(&before.settings, &record.settings);
    record.settings.clone_from(&before.settings);
    if record == *before {
        entry.acts.clear();
    }
    if !changes.is_empty() {
        let object = format!("node/{}", record.id);
        entry
            .acts
            .push(act(actor, "node.configure", object, changes));
    }
}

/// Adds a node's new record and its audit event to an entry.
pub fn stage(
    entry: &mut Entry,
    documents: &Documents,
    record: &ClusterNode,
    actor: &str,
    action: &str,
    detail: &str,
) {
    let version = documents.nodes.get(&record.id).map_or(0, |it| it.version);
    let write = put(table::NODE, record.id.to_be_bytes(), version, record);
    let event = act(actor, action, format!("node/{}", record.id), detail.into());
    entry.writes.push(write);
    entry.acts.push(event);
}

/// Marks a node as removed. Returns `None` if it already is.
///
/// A control voter needs no record, because an initial member can be lost before it registers.
pub fn removal(
    documents: &Documents,
    id: NodeId,
    is_control_voter: bool,
    actor: &str,
    reason: &str,
) -> Result<Option<Entry>, RegistryError> {
    let mut record = match documents.nodes.get(&id.0) {
        // The successor has the same host and certificate, which the operator may want to lock out.
        _ if let Some(heir) = succession::heir(documents, id) => {
            return Err(RegistryError::Renumbered(id, heir));
        }
        // An operator who replaces a node by hand may be slower than the new node.
        Some(known) if known.value.replaced_by != 0 => return Ok(None),
        Some(known) if known.value.gone => return Err(RegistryError::AlreadyLeft(id)),
        Some(known) if known.value.removed => return Ok(None),
        Some(known) => ClusterNode::clone(&known.value),
        None if is_control_voter => ClusterNode::default(),
        None => return Err(RegistryError::Unknown(id)),
    };
    let mut others = documents.nodes.values().filter(|it| it.value.id != id.0);
    if others.all(|other| other.value.removed) {
        return Err(RegistryError::LastNode(id));
    }
    (record.id, record.removed) = (id.0, true);
    let mut entry = entry(vec![], vec![]);
    stage(&mut entry, documents, &record, actor, "node.remove", reason);
    Ok(Some(entry))
}

/// Marks as gone each removed node that no group's leader lists any more. Its certificate may be valid for much longer.
pub(crate) fn departures(documents: &Documents, topology: &Topology) -> Entry {
    let (mut entry, groups) = (entry(vec![], vec![]), &topology.groups);
    for known in documents.nodes.values().map(|known| &known.value) {
        let has_left = |group: &GroupState| group.leader.is_some() && !group.has(NodeId(known.id));
        if known.removed && !known.gone && !groups.is_empty() && groups.values().all(has_left) {
            let (mut node, why) = (ClusterNode::clone(known), "no group has a replica there");
            node.gone = true;
            stage(&mut entry, documents, &node, "controller", "node.gone", why);
        }
    }
    entry
}

#[cfg(test)]
mod tests {
    use raft_ids::GroupId;

    use super::*;
    use crate::topology::tests::set;

    const DISK: &[u8] = &[2; 16];

    fn with_node_2(removed: bool, gone: bool) -> Documents {
        let record = ClusterNode {
            id: 2,
            disk: DISK.to_vec(),
            removed,
            gone,
            ..ClusterNode::default()
        };
        let mut documents = Documents::default();
        documents.take(
            table::NODE,
            &2u64.to_be_bytes(),
            Some((1, record.encode_to_vec())),
        );
        documents
    }

    #[test]
    fn an_id_stays_with_its_disk_and_is_never_assigned_twice() {
        let documents = with_node_2(false, false);
        let assign = |disk, preferred: Option<u64>| {
            assign_id(&documents, vec![NodeId(3)], disk, preferred.map(NodeId)).0
        };
        assert_eq!(assign(DISK, Some(9)), 2);
        assert_eq!(
            [None, Some(2), Some(3), Some(9)].map(|id| assign(&[7; 16], id)),
            [4, 4, 4, 9]
        );
    }

    #[test]
    fn an_initial_member_that_was_lost_before_it_registered_can_be_removed() {
        let remove = |documents: Documents, votes| removal(&documents, NodeId(3), votes, "ana", "");
        assert!(matches!(
            remove(Documents::default(), false),
            Err(RegistryError::Unknown(_))
        ));
        assert!(matches!(
            remove(Documents::default(), true),
            Err(RegistryError::LastNode(_))
        ));
        assert!(remove(with_node_2(false, false), true).unwrap().is_some());
    }

    #[test]
    fn a_removed_node_is_admitted_until_it_is_gone_and_another_disk_never_is() {
        let admit = |removed, gone, disk| admit(&with_node_2(removed, gone), NodeId(2), disk);
        assert!(admit(false, false, DISK).is_ok() && admit(true, false, DISK).is_ok());
        assert!(matches!(
            admit(true, true, DISK),
            Err(RegistryError::Removed(_))
        ));
        for other in [&[3; 16][..], &[]] {
            let refusal = admit(false, false, other).unwrap_err().to_string();
            assert!(refusal.contains("`muster cluster remove 2`"), "{refusal}");
        }
    }

    #[test]
    fn a_removed_node_is_gone_once_every_group_has_a_leader_that_does_not_list_it() {
        let group = |voters: &[u64], learners: &[u64]| GroupState {
            leader: Some(NodeId(1)),
            voters: set(voters),
            learners: set(learners),
            ..GroupState::default()
        };
        let departs = |removed, gone, groups: Vec<GroupState>| {
            let topology = Topology {
                groups: (0..).map(GroupId).zip(groups).collect(),
                ..Topology::default()
            };
            !departures(&with_node_2(removed, gone), &topology)
                .writes
                .is_empty()
        };
        let without = || group(&[1, 3, 4], &[5]);
        assert!(departs(true, false, vec![without(), without()]));
        assert!(
            !departs(false, false, vec![without()]),
            "it was not removed"
        );
        assert!(!departs(true, true, vec![without()]), "it is recorded once");
        assert!(!departs(true, false, vec![]), "no group is known");
        for other in [
            group(&[1, 2, 3], &[]),
            group(&[1, 3, 4], &[2]),
            GroupState::default(),
        ] {
            assert!(!departs(true, false, vec![without(), other]));
        }
    }
}
