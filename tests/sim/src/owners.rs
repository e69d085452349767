//! A person at the agents: relabels them, says that they stay with their owner or go to who claims them, and takes that
//! back.

use std::sync::Arc;

use control::ops::ownership::resolve;
use fleet::desired_state::Snapshot;
use partition::Decided;
use partition::ledger::act;
use partition::merge::transition;
use proto::store;
use state::inventory::Columns;

use crate::cluster::Cluster;
use crate::families::{LABELS, uid};
use crate::fault::Fault;
use crate::gateway::partition_of;
use crate::invariants::{Fact, Override};
use crate::network::Place;
use crate::server::Server;
use crate::time::{now_ms, sleep_ms, wall_ms};

/// A call takes so long at most, and is repeated with the same key.
const CALL_MS: u64 = 4_000;
const CALLS: usize = 3;

/// What she does to one agent.
#[derive(Clone, Copy, Debug)]
enum Deed {
    Label(&'static str),
    /// It stays with its owner.
    Keep,
    /// It goes to who claims it.
    Accept,
}

/// Speaks of one agent after the other until then.
pub async fn live(cluster: Arc<Cluster>, agents: u32, until_ms: u64) {
    let mut once = 0;
    loop {
        let (pause, agent, deed) = {
            let mut chance = cluster.watch.chance();
            let label = Deed::Label(chance.pick(&LABELS));
            let deed = chance.pick(&[label, label, Deed::Keep, Deed::Accept]);
            let agent = chance.between(1, agents.into());
            (chance.between(100, 800), agent, deed)
        };
        sleep_ms(pause).await;
        if now_ms() >= until_ms {
            return;
        }
        once += 1;
        let agent = u32::try_from(agent).expect("a few");
        give(&cluster, agent, deed, once).await;
    }
}

/// Asks one node after another until one answers, or not for long. What nobody has answered may be done later.
async fn give(cluster: &Arc<Cluster>, agent: u32, deed: Deed, once: u64) {
    for node in cluster
        .node_ids()
        .cycle()
        .take(CALLS * cluster.node_ids().count())
    {
        let there = Arc::clone(cluster);
        let work = move |server| carry_out(there, server, agent, deed, once);
        let answer = cluster.call(CALL_MS, (Place::Outside, node), work).await;
        if answer.is_some() {
            return;
        }
        sleep_ms(100).await;
    }
}

/// Once for `once`. None: not answered. False: there was nothing to do.
async fn carry_out(
    cluster: Arc<Cluster>,
    server: Arc<Server>,
    agent: u32,
    deed: Deed,
    once: u64,
) -> Option<bool> {
    let (cx, watch, group) = (&server.context, &cluster.watch, partition_of(agent));
    cx.control_ledger.linearize().await.ok()?;
    let client = cx.client(group.partition());
    if cx.catch_up().await.contains(&client.name()) {
        return None;
    }
    // The API queries the lists that the agent is on.
    let lists = client
        .local()
        .or_else(|| cluster.leader(group)?.partition(group))?;
    let decide = |record: &mut store::Agent| {
        let said = deed.write(agent, record, &cx.snapshot(), &lists.index().read());
        Ok::<_, partition::Error>(said.map(|(word, action, detail)| {
            if watch.fault() == Some(Fault::OverrideWithoutEpoch) {
                record.resolved_epoch = 0;
            }
            let event = watch.next_change();
            watch.note(Fact::Says { event, agent, word });
            Decided {
                transition: transition(wall_ms(), action, "", "", &detail),
                acts: vec![act(
                    "anna",
                    action,
                    format!("agent/{}", uid(agent)),
                    event.to_string(),
                )],
                output: (),
            }
        }))
    };
    let done = client
        .decide(uid(agent), format!("agent-{once}"), decide)
        .await
        .ok()?;
    client.wake(vec![uid(agent)]).await;
    Some(done.is_some())
}

impl Deed {
    /// What it comes to by these documents: a word for the checker, and for the audit chain action and detail. None: there
    /// is nothing to say.
    fn write(
        self,
        agent: u32,
        record: &mut store::Agent,
        snapshot: &Snapshot,
        columns: &Columns,
    ) -> Option<(Override, &'static str, String)> {
        let keep = match self {
            Deed::Label(value) => {
                let labels = &mut record.operator_labels;
                let before = labels.insert("family".to_owned(), value.to_owned());
                let word = Override::Labelled(value);
                let is_new = before.as_deref() != Some(value);
                return is_new.then(|| (word, "agent.label", format!("family={value}")));
            }
            Deed::Keep => true,
            Deed::Accept => false,
        };
        let (decided, text) = resolve(uid(agent), record, keep, snapshot, columns).ok()?;
        let word = Override::StoredOverride {
            of: decided.granted.as_ref().map(|to| to.family.clone()),
            epoch: snapshot.epoch.0,
        };
        decided.write(record).then_some((word, "agent.owner", text))
    }
}
