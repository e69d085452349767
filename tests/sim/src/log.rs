//! A replica as the server's code uses it. What passes through here is also reported to the checker.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fleet::desired_state::Claim;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use partition::control::{Control, build_snapshot};
use partition::ledger::{
    Fatal, Leadership, Log, LogError, ProposeError, ReadError, ReadMark, Scan, Snapshot, Stored,
    View, audit, table, version_of,
};
use prost::Message;
use proto::store::{self, Entry, Link, Outcome, outcome};
use proto::timing::Timing;
use proto::uid::Uid;
use state::inventory::{RecordFacts, reported};

use crate::cluster::{ANSWER_MS, Cluster, Group, Process};
use crate::families::number;
use crate::fault::Fault;
use crate::invariants::{Fact, Known, Move};
use crate::ledger::{Change, Ledger};
use crate::network::Place;
use crate::time::{now_ms, sleep_ms, within_ms};
use crate::types::{CONTROL, GroupId, Proposal};

/// As on a node: how long a change waits for a leader, and a replica for entries that it lacks.
const WAIT_MS: u64 = 5_000;

pub struct SimLog {
    cluster: Arc<Cluster>,
    process: Arc<Process>,
    group: Group,
    name: String,
    /// The last term in which it confirmed itself as leader.
    led_in: AtomicU64,
}

impl SimLog {
    pub fn new(cluster: &Arc<Cluster>, process: &Arc<Process>, group: GroupId) -> Arc<Self> {
        Arc::new(SimLog {
            cluster: Arc::clone(cluster),
            process: Arc::clone(process),
            group: process.group(group).clone(),
            name: state::layout::group_name(group.0),
            led_in: 0.into(),
        })
    }

    fn link_to(&self, node: u64) -> (Place, u64) {
        (Place::Node(self.process.node), node)
    }

    async fn forward(&self, entry: &Entry) -> Result<Outcome, LogError> {
        let (id, until_ms) = (self.group.id, now_ms() + WAIT_MS);
        loop {
            let written = match self.group.leader() {
                Some(leader) if leader == self.process.node => {
                    write(&self.process, id, entry.clone()).await
                }
                Some(leader) => {
                    let entry = entry.clone();
                    let there = self.cluster.call(
                        ANSWER_MS,
                        self.link_to(leader),
                        move |server| async move { Some(write(&server.process, id, entry).await) },
                    );
                    there.await.unwrap_or(Err(LogError::Unknown))
                }
                None => Err(LogError::NotLeader),
            };
            match written {
                Ok((entries, outcome)) => {
                    self.catch_up(entries).await;
                    return Ok(outcome);
                }
                Err(LogError::NotLeader) if now_ms() < until_ms => sleep_ms(50).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// False: the replica did not apply so many entries in time.
    async fn catch_up(&self, entries: u64) -> bool {
        let until_ms = now_ms() + WAIT_MS;
        while self.group.view().0 < entries && now_ms() < until_ms {
            sleep_ms(5).await;
        }
        self.group.view().0 >= entries
    }

    fn version(&self, outcome: Result<Outcome, LogError>) -> Result<u64, ProposeError> {
        let group = self.name.clone();
        let outcome = outcome.map_err(|source| ProposeError::Group { group, source })?;
        version_of(&self.name, outcome)
    }

    fn note_read(&self, before: Known) {
        self.process
            .watch
            .note(Fact::read(self.process.node, &self.group, before));
    }

    /// Reports what the controller has decided, whether or not it gets stored.
    fn note_decision(&self, entry: &Entry) {
        let writes = |table: u8| {
            entry
                .writes
                .iter()
                .find(|write| write.table == u32::from(table))
        };
        let Some(rollout) = writes(table::ROLLOUT) else {
            return;
        };
        let moves: Vec<Move> = match writes(table::CERTIFICATE) {
            // A completion begins with a draft of its certificate, and is stored some entries later.
            Some(_) if entry.acts.is_empty() => vec![Move::Completes],
            Some(_) => vec![],
            None => entry.acts.iter().filter_map(Move::of).collect(),
        };
        if !moves.is_empty() {
            self.process.watch.note(Fact::Decided {
                node: self.process.node,
                rollout: String::from_utf8_lossy(&rollout.key).into(),
                moves,
            });
        }
    }
}

/// Stores an entry if this process leads. Returns the number of entries up to it, and its outcome.
async fn write(
    process: &Process,
    group: GroupId,
    entry: Entry,
) -> Result<(u64, Outcome), LogError> {
    let (watch, replica, decided_ms) = (&process.watch, process.group(group), now_ms());
    let record = record_in(&entry);
    let before = replica.view().1;
    let change = watch.next_change();
    let proposal = Proposal(Arc::new(Change { id: change, entry }));
    let response = match within_ms(ANSWER_MS, replica.raft.client_write(proposal)).await {
        Some(Ok(response)) => response,
        Some(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => {
            return Err(LogError::NotLeader);
        }
        _ => return Err(LogError::Unknown),
    };
    let at = response.log_id.index + 1;
    watch.note(Fact::Acknowledged { group, at, change });
    // A repeated idempotency key is answered with the version of an earlier entry.
    if let (Some((agent, record)), Ok(version)) = (record, version_of("", response.data.clone()))
        && version + 1 == at
    {
        watch.note(Fact::Heard {
            group,
            agent,
            version,
            reported: record.status.as_ref().and_then(reported),
        });
        let was_lost = before
            .agent(agent)
            .is_some_and(|(_, was)| was.link() == Link::Lost);
        if record.link() == Link::Lost && !was_lost {
            watch.note(Fact::Declared { agent, decided_ms });
        }
    }
    Ok((at, response.data))
}

fn record_in(entry: &Entry) -> Option<(u32, store::Agent)> {
    let is_record = |write: &&store::Write| write.table == u32::from(table::AGENT);
    let write = entry.writes.iter().find(is_record)?;
    let record = store::Agent::decode(write.value.as_slice()).ok()?;
    Some((number(Uid::from_wire(&write.key).ok()?), record))
}

fn unconfirmed() -> ReadError {
    ReadError("no leader confirmed the read".to_owned())
}

impl Log for SimLog {
    fn name(&self) -> &str {
        &self.name
    }

    fn leadership(&self) -> Leadership {
        Leadership {
            term: self.group.term(),
            leads: self.group.leads_in().is_some(),
        }
    }

    fn leadership_changed(&self, seen: Leadership) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut metrics = self.group.raft.metrics();
            while self.leadership() == seen {
                if metrics.changed().await.is_err() {
                    return false;
                }
            }
            true
        })
    }

    fn applied(&self) -> u64 {
        self.group.view().0.saturating_sub(1)
    }

    fn is_stopped(&self) -> bool {
        self.group.stopped().is_some()
    }

    fn quorum_silence(&self) -> Option<Duration> {
        let silence = self.group.quorum_silence()?;
        match self.process.watch.fault() {
            Some(Fault::AloneUnnoticed) => None,
            // Such a leader's quorum timer is zero, and must still notice the loss of its quorum no sooner.
            Some(Fault::PredecessorForgotten) => silence.checked_sub(Timing::DEFAULT.quorum),
            _ => Some(silence),
        }
    }

    fn propose(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.note_decision(&entry);
        Box::pin(async move { self.version(self.forward(&entry).await) })
    }

    fn propose_here(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Box::pin(async move {
            let written = write(&self.process, self.group.id, entry).await;
            self.version(written.map(|(_, outcome)| outcome))
        })
    }

    fn linearize(&self) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            let (node, group, watch) = (self.process.node, self.group.id, &self.process.watch);
            let before = watch.known(group);
            self.group.linearize().await.ok_or_else(unconfirmed)?;
            self.note_read(before);
            let term = self.group.term();
            if group != CONTROL && self.led_in.swap(term, Ordering::Relaxed) != term {
                watch.note(Fact::Leads { node, group, term });
            }
            Ok(())
        })
    }

    fn sync(&self) -> BoxFuture<'_, Result<ReadMark, ReadError>> {
        Box::pin(async move {
            let group = self.group.id;
            let before = self.process.watch.known(group);
            let read = match self.group.leader().ok_or_else(unconfirmed)? {
                leader if leader == self.process.node => self.group.linearize().await.zip(Some(0)),
                leader => {
                    let there =
                        self.cluster
                            .call(2_000, self.link_to(leader), move |server| async move {
                                let looked_ms =
                                    server.partition(group).map_or(0, |p| p.evidence_age_ms());
                                Some((server.process.group(group).linearize().await?, looked_ms))
                            });
                    there.await
                }
            };
            let (entries, looked_ms) = read.ok_or_else(unconfirmed)?;
            if !self.catch_up(entries).await {
                return Err(unconfirmed());
            }
            self.note_read(before);
            let index = entries - 1;
            Ok(ReadMark { index, looked_ms })
        })
    }

    fn view(&self) -> Result<View, Fatal> {
        Ok(View::new(Reader {
            ledger: self.group.view().1,
            fault: self.process.watch.fault(),
            control: self.process.documents.clone(),
        }))
    }

    fn has_done(&self, key: &str) -> Result<bool, Fatal> {
        let ledger = self.group.view().1;
        let kept = ledger
            .outcomes
            .get(key)
            .and_then(|kept| kept.outcome.as_ref());
        Ok(matches!(kept, Some(outcome::Outcome::Stored(_))))
    }

    fn chain_head(&self) -> Result<audit::Head, Fatal> {
        Ok(self.group.view().1.head)
    }
}

/// Reads documents. Some planted bugs falsify what a leader decides by.
struct Reader {
    ledger: Arc<Ledger>,
    fault: Option<Fault>,
    control: Control,
}

impl Snapshot for Reader {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        let stored = Snapshot::get(&self.ledger.documents, table, key)?;
        let falsify = match (table, self.fault) {
            (table::AGENT, Some(Fault::OfferByMismatch)) => forget_offers,
            (table::AGENT, Some(Fault::OwnerByClaim)) => grant_to_claimant,
            (table::LEAK_CHECKPOINT, Some(Fault::OutageUnrecorded)) => {
                return Ok(stored.map(complete_until_now));
            }
            _ => return Ok(stored),
        };
        Ok(stored.map(|(version, value)| {
            let mut agent = store::Agent::decode(value).expect("it was stored");
            falsify(&mut agent, &self.control);
            (version, agent.encode_to_vec().into())
        }))
    }

    fn scan(&self, table: u8, prefix: &[u8]) -> Scan<'_> {
        let all = self.ledger.documents.scan(table, prefix);
        if (table, self.fault) != (table::AGENT_MATCHES, Some(Fault::MatchesLeaveWithAgent)) {
            return all;
        }
        let has_agent = |key: &[u8]| {
            state::leaks::matches::of_key(key).is_some_and(|(_, uid)| {
                matches!(self.get(table::AGENT, uid.as_bytes()), Ok(Some(_)))
            })
        };
        Box::new(all.filter(move |it| it.as_ref().is_ok_and(|(key, _)| has_agent(key))))
    }
}

fn complete_until_now((version, value): Stored) -> Stored {
    let mut checkpoint = store::LeakCheckpoint::decode(value).expect("it was stored");
    checkpoint
        .overlays
        .values_mut()
        .for_each(|it| it.complete_s = crate::time::wall_ms() / 1000);
    (version, checkpoint.encode_to_vec().into())
}

fn forget_offers(agent: &mut store::Agent, _: &Control) {
    agent.refused.clear();
    if let Some(last) = &mut agent.delivery {
        last.state = store::DeliveryState::Withdrawn.into();
    }
}

fn grant_to_claimant(agent: &mut store::Agent, control: &Control) {
    let snapshot = build_snapshot(&control.read());
    let claims = snapshot.claims(&RecordFacts(agent));
    let claim = claims.first().and_then(Claim::only);
    let owner = claim.map(|(family, role)| store::Owner {
        family: family.to_owned(),
        role: role.to_owned(),
    });
    if owner.is_some() {
        agent.granted = owner;
    }
}
