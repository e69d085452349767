//! What the jobs of different families must not do at the same time.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use partition::ledger::ProposeError;
use partition::runtime::Instant;
use prost::Message;
use proto::store::Entry;
use proto::uid::Uid;
use tokio::sync::{RwLock, Semaphore};

/// Of each kind. A job occupies a thread while it waits for other nodes.
const JOBS_MAX: usize = 96;
const CHURN_JOBS_MAX: usize = 8;
/// Half of what the log accepts.
const ENTRY_BYTES: usize = 2 << 20;
/// Longer than building any member list takes.
const CLAIMS_KEPT: Duration = Duration::from_secs(600);

pub(crate) struct JobTurns {
    /// For jobs that open a rollout, take a step, or only follow churn. One that gets none tries again in the next pass.
    pub openings: Semaphore,
    pub steps: Semaphore,
    pub churn: Semaphore,
    /// For jobs that stop a rollout, which wait for it.
    pub stops: Semaphore,
    /// A job shares it while it writes its rollout. An entry that writes all children of an overlay's rollout takes it alone, or
    /// it would always conflict with one of them.
    pub writes: RwLock<()>,
    claims: Mutex<Vec<(BTreeSet<Uid>, Released)>>,
}

type Released = Arc<OnceLock<Instant>>;

/// Held until a rollout has opened, or has failed to.
pub(crate) struct AgentClaim(Released);

impl Drop for AgentClaim {
    fn drop(&mut self) {
        self.0.get_or_init(Instant::now);
    }
}

impl Default for JobTurns {
    fn default() -> Self {
        let [openings, steps, stops] = [JOBS_MAX; 3].map(Semaphore::new);
        JobTurns {
            openings,
            steps,
            stops,
            churn: Semaphore::new(CHURN_JOBS_MAX),
            writes: RwLock::new(()),
            claims: Mutex::default(),
        }
    }
}

impl JobTurns {
    /// Claims the listed agents that a rollout's family does not own. `None` if another rollout has held one of them since the
    /// listing `began`, so that the list may not have seen that rollout.
    pub(crate) fn claim(&self, agents: BTreeSet<Uid>, began: Instant) -> Option<AgentClaim> {
        let mut claims = self.claims.lock();
        claims.retain(|(held, released)| {
            !held.is_empty() && released.get().is_none_or(|at| at.elapsed() < CLAIMS_KEPT)
        });
        if claims.iter().any(|(held, released)| {
            released.get().is_none_or(|at| *at >= began) && !held.is_disjoint(&agents)
        }) {
            return None;
        }
        let released = Released::default();
        claims.push((agents, released.clone()));
        Some(AgentClaim(released))
    }
}

impl super::Context {
    /// Proposes an entry that writes one family's rollout: see [`JobTurns::writes`].
    pub(crate) async fn propose_in_turn(&self, entry: Entry) -> Result<u64, ProposeError> {
        let _shared = self.turns.writes.read().await;
        self.control_ledger.propose(entry).await
    }

    /// Proposes a change with what it means for the children of an overlay's rollout, in one entry if they fit.
    pub(crate) async fn propose_with_children(
        &self,
        change: Entry,
        children: Vec<Entry>,
    ) -> Result<(), ProposeError> {
        for entry in pack(change, children) {
            self.control_ledger.propose(entry).await?;
        }
        Ok(())
    }

    /// Whether this node still leads, and the rollout is as a job has seen it.
    pub(crate) fn still_decides(&self, rollout: &str, version: u64) -> bool {
        self.control_ledger.leadership().leads
            && self
                .control
                .read()
                .rollouts
                .get(rollout)
                .is_some_and(|it| it.version == version)
    }
}

/// `change` is in the last entry, so that an interrupted order is not done, and a retry completes it.
fn pack(change: Entry, children: Vec<Entry>) -> Vec<Entry> {
    let mut bytes = change.encoded_len();
    let mut last = change;
    let mut entries = vec![];
    for mut child in children {
        bytes += child.encoded_len();
        if bytes > ENTRY_BYTES {
            bytes = child.encoded_len();
            entries.push(std::mem::replace(&mut last, child));
        } else {
            last.writes.append(&mut child.writes);
            last.acts.append(&mut child.acts);
        }
    }
    entries.into_iter().chain([last]).rev().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halting_a_thousand_large_children_takes_several_entries_and_the_order_comes_last() {
        let write = proto::store::Write {
            key: vec![0; 10_000],
            ..Default::default()
        };
        let child = Entry {
            writes: vec![write],
            ..Entry::default()
        };
        let entries = pack(
            Entry {
                idempotency_key: "halt".into(),
                ..Entry::default()
            },
            vec![child; 1_000],
        );
        assert_eq!(
            Vec::from_iter(entries.iter().map(|it| &*it.idempotency_key)),
            ["", "", "", "", "halt"]
        );
        assert_eq!(
            entries.iter().map(|it| it.writes.len()).sum::<usize>(),
            1_000
        );
    }

    #[test]
    fn only_lists_that_overlap_in_agents_and_in_time_conflict() {
        let turns = JobTurns::default();
        let began = Instant::now();
        let agent = |id| BTreeSet::from([Uid::from_wire(&[id; 16]).unwrap()]);
        let first = turns.claim(agent(1), began).unwrap();
        assert!(turns.claim(agent(2), began).is_some() && turns.claim(agent(1), began).is_none());
        drop(first);
        assert!(turns.claim(agent(1), began).is_none());
        assert!(
            turns
                .claim(agent(1), Instant::now() + Duration::from_millis(1))
                .is_some()
        );
    }
}
