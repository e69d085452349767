//! Deliberate bugs, one for each rule in `rules.rs`. Each is planted in the control log, which alters what is stored.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use partition::ledger::{
    Fatal, Leadership, Log, ProposeError, ReadError, ReadMark, View, audit, table,
};
use prost::Message;
use proto::store::{Debt, Entry, Rollout};

#[derive(Clone, Copy, Debug)]
pub enum Bug {
    /// A role whose members have all left passes without a test.
    EmptyRolePasses,
    /// A superseded rollout loses its failures.
    FailureDropped,
    /// An overlay's rollout starts in a family without that family's approvals.
    ApprovalsSkipped,
    /// A rollback leaves the agents of superseded rollouts on their revision.
    SupersededLeftBehind,
}

pub struct BuggyLog {
    pub log: Arc<dyn Log>,
    pub bug: Arc<OnceLock<Bug>>,
}

impl Bug {
    fn alter(self, rollout: &mut Rollout) {
        match self {
            Bug::EmptyRolePasses => {
                (rollout.roles.iter_mut()).for_each(|role| role.accepted_untested = true)
            }
            Bug::FailureDropped if rollout.ended_ms != 0 => rollout.overrides.clear(),
            Bug::ApprovalsSkipped if rollout.overlay.is_some() && rollout.prepared => {
                rollout.debt = Some(Debt::default())
            }
            Bug::SupersededLeftBehind => rollout.replaced.clear(),
            _ => {}
        }
    }
}

impl Log for BuggyLog {
    fn propose(&self, mut entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        let writes = entry.writes.iter_mut();
        for write in writes.filter(|it| it.table == u32::from(table::ROLLOUT)) {
            if let Some(bug) = self.bug.get().filter(|_| !write.value.is_empty()) {
                let mut rollout = Rollout::decode(&*write.value).expect("a rollout");
                bug.alter(&mut rollout);
                write.value = rollout.encode_to_vec();
            }
        }
        self.log.propose(entry)
    }

    fn propose_here(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.propose(entry)
    }

    fn name(&self) -> &str {
        self.log.name()
    }

    fn leadership(&self) -> Leadership {
        self.log.leadership()
    }

    fn leadership_changed(&self, seen: Leadership) -> BoxFuture<'_, bool> {
        self.log.leadership_changed(seen)
    }

    fn applied(&self) -> u64 {
        self.log.applied()
    }

    fn is_stopped(&self) -> bool {
        self.log.is_stopped()
    }

    fn quorum_silence(&self) -> Option<Duration> {
        self.log.quorum_silence()
    }

    fn linearize(&self) -> BoxFuture<'_, Result<(), ReadError>> {
        self.log.linearize()
    }

    fn sync(&self) -> BoxFuture<'_, Result<ReadMark, ReadError>> {
        self.log.sync()
    }

    fn view(&self) -> Result<View, Fatal> {
        self.log.view()
    }

    fn has_done(&self, key: &str) -> Result<bool, Fatal> {
        self.log.has_done(key)
    }

    fn chain_head(&self) -> Result<audit::Head, Fatal> {
        self.log.chain_head()
    }
}
