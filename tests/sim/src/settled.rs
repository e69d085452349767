//! What a world looks like when nothing has been broken for a while (invariant 10).

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use fleet::offer::State as Offer;
use fleet::rollout::State;
use proto::store::{Link, Member};
use state::partition::{assignment_of, desired_of};

use crate::cluster::{Cluster, Group};
use crate::families::{OVERLAY, delivery, number, uid};
use crate::gateway::partition_of;
use crate::ledger::RolloutDoc;
use crate::server::{OFFER_OPEN_MS, Server};
use crate::time::wall_ms;
use crate::types::{CONTROL, GroupId};

/// An agent that sleeps, and then waits for an answer, is heard after so long.
pub const ANSWERED_WITHIN_MS: u64 = 30_000;

/// Its next message may be that far away, and one agent is asked twice in a minute at most.
const ASKED_WITHIN_MS: u64 = 70_000;

/// Each partition's leading replica.
type Leaders = BTreeMap<GroupId, Group>;

/// What is not as it should be.
pub fn unsettled(cluster: &Arc<Cluster>) -> Option<String> {
    let down = cluster
        .node_ids()
        .find(|node| cluster.process(*node).is_none());
    if let Some(node) = down {
        return Some(format!("node {node} is down"));
    }
    if !cluster.is_steady() {
        return Some("a join or a removal has not finished".to_owned());
    }
    let replica = |group| Some((group, cluster.leader(group)?.process.group(group).clone()));
    let leaders: Option<Leaders> = Cluster::partitions().map(replica).collect();
    let Some((server, leaders)) = cluster.leader(CONTROL).zip(leaders) else {
        return Some("a group has no leader".to_owned());
    };
    let silent = cluster.watch.unanswered(ANSWERED_WITHIN_MS);
    if !silent.is_empty() {
        return Some(format!("agents {silent:?} are not answered"));
    }
    let unasked = cluster.watch.unasked(ASKED_WITHIN_MS);
    if !unasked.is_empty() {
        return Some(format!(
            "agents {unasked:?} have lost a message and were not asked"
        ));
    }
    agents(&server, &leaders)
        .or_else(|| rollouts(&server, &leaders))
        .or_else(|| cluster.watch.owed())
}

/// An agent that is answered, and whose record at its leader says that it is lost. More time would excuse nothing.
pub fn still_lost(cluster: &Cluster) -> Option<String> {
    let mut processes = cluster.node_ids().filter_map(|node| cluster.process(node));
    processes.find_map(|process| {
        let groups = Cluster::partitions().map(|group| process.group(group));
        groups
            .filter(|group| group.leads_in().is_some())
            .find_map(|group| {
                let columns = group.index.read();
                let lost = columns.agents().filter(|row| row.link == Link::Lost);
                let agent = lost
                    .map(|row| number(row.uid))
                    .find(|agent| cluster.watch.is_there(*agent))?;
                Some(format!(
                    "agent {agent} is answered, and is still called lost"
                ))
            })
    })
}

fn agents(server: &Server, leaders: &Leaders) -> Option<String> {
    let (process, snapshot) = (&server.process, server.context.snapshot());
    let control = process.control();
    // While rollouts go on, something is always on its way, and some time after that.
    let open = control
        .rollouts()
        .any(|doc| matches!(doc.moves.state, State::Running | State::RollingBack));
    let moving = open || process.watch.moved_within(ANSWERED_WITHIN_MS);
    for group in leaders.values() {
        let columns = group.index.read();
        for row in columns.agents() {
            let (agent, last) = (row.uid, row.delivery.as_ref());
            let is_open = |state| matches!(state, Offer::Offered | Offer::Applying);
            let overdue = last.is_some_and(|last| {
                is_open(last.state)
                    && wall_ms() > last.offered_ms + OFFER_OPEN_MS + ANSWERED_WITHIN_MS
            });
            if overdue {
                return Some(format!(
                    "the offer of agent {agent} is open for ever: {last:?}"
                ));
            }
            let assignment = assignment_of(&columns, &snapshot, row.uid, row.ownership());
            let wants = desired_of(row, assignment, &snapshot);
            let due = wants
                .delivery
                .filter(|hash| wants.offerable && !row.refused.contains(hash));
            if !moving && due.is_some() && due != last.map(|last| last.hash) {
                return Some(format!(
                    "agent {agent} has {last:?} and should have {due:?}: {:?}",
                    wants.reason
                ));
            }
        }
    }
    None
}

/// Whatever still runs has members that failed, or have just got their config: only those keep a rollout from its end.
fn rollouts(server: &Server, leaders: &Leaders) -> Option<String> {
    let control = server.process.control();
    if let Some(doc) = control
        .rollouts()
        .find(|doc| doc.moves.state == State::Planned)
    {
        return Some(format!("{} is planned and never opens", doc.id));
    }
    let mut running = control
        .rollouts()
        .filter(|doc| doc.moves.state == State::Running);
    running.find_map(|doc| {
        if doc.family == OVERLAY {
            let mut others = control.rollouts().filter(|it| it.id != doc.id);
            let is_alone = others.all(|it| it.moves.state.is_final());
            return is_alone.then(|| format!("{} waits for no family", doc.id));
        }
        let members = members(leaders, doc);
        let goes_on = members.keys().any(|agent| {
            let group = &leaders[&partition_of(*agent)];
            let columns = group.index.read();
            let row = columns.row(&uid(*agent));
            let last = row.and_then(|row| row.delivery.as_ref());
            // One that has its config since just now still soaks.
            last.is_none_or(|last| {
                !matches!(last.state, Offer::Applied)
                    || wall_ms() < last.offered_ms + ANSWERED_WITHIN_MS
            })
        });
        (!goes_on && !is_deserted(leaders, &server.context.snapshot(), doc)).then(|| {
            let (id, roles, waiting) = (&doc.id, &doc.moves.roles, server.context.waiting.of(&doc.id));
            format!("{id} runs for ever, though every member has applied its config: {waiting:?} of {roles:?}")
        })
    })
}

fn members(leaders: &Leaders, doc: &RolloutDoc) -> BTreeMap<u32, Member> {
    let lists = leaders
        .values()
        .filter_map(|group| group.view().1.list(&doc.id).cloned());
    lists
        .flatten()
        .filter(|(_, member)| !member.absent)
        .collect()
}

/// Has everybody in its newest wave gone elsewhere? Such a wave proves nothing, and what comes after it waits for a person.
fn is_deserted(leaders: &Leaders, snapshot: &Snapshot, doc: &RolloutDoc) -> bool {
    let open = doc.moves.roles.first().map_or(0, |role| role.open_waves);
    let members = members(leaders, doc);
    let listed = members.iter();
    let mut newest = listed
        .filter(|(_, listed)| listed.wave + 1 == open)
        .peekable();
    let target = delivery(&doc.family, doc.to);
    let is_empty = newest.peek().is_none();
    let stays = |(agent, _): (&u32, &Member)| {
        let group = &leaders[&partition_of(*agent)];
        let columns = group.index.read();
        let Some(row) = columns.row(&uid(*agent)) else {
            return false;
        };
        let assignment = assignment_of(&columns, snapshot, row.uid, row.ownership());
        let has_it = row
            .delivery
            .as_ref()
            .is_some_and(|last| last.hash == target);
        has_it || desired_of(row, assignment, snapshot).delivery == Some(target)
    };
    !is_empty && !newest.any(stays)
}
