//! Follows the changes of agents' records: arrivals, departures, restarts and new configs.

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use fleet::offer::Reported;
use fleet::protection::Setup;
use fleet::usage::watch::{GOODBYE_MS, Position, Watch};
use otelconfig::gaps::Verdict;
use partition::Partition;
use partition::client::configs;
use partition::ledger::{Fatal, table};
use proto::store::{self, Link};
use proto::uid::Uid;
use state::inventory::{Interner, Row};

use super::{Tracked, Tracker};
use crate::leaks::examiner::Examined;
use crate::leaks::matches;
use crate::leaks::recorder::rules::Group;
use crate::survey::short;
use crate::survey::verdicts::Judge;

/// A uid can be much older than the collector that uses it, so it dates a start only within this time.
const UID_AGE_MS_MAX: u64 = 3_600_000;
/// A collector that registers within this time is new. An older one may have been counted before it was forgotten.
const REGISTRATION_MS: u64 = 30_000;

impl Tracked {
    fn follow_link(&mut self, row: &Row, has_restarted: bool, previous_ms: u64) {
        // Until its collector is up, a returning agent's record has the start of the one before.
        let started_ms = earliest(
            previous_ms,
            (has_restarted || row.healthy).then_some(row.started_ms),
        );
        match row.link {
            Link::Connected => self.watch.connect(started_ms, self.said_goodbye),
            _ => self.watch.disconnect(row.link_since_ms),
        }
        self.said_goodbye = row.link == Link::Left || row.has_stopped_cleanly();
    }

    fn follow_collector(&mut self, row: &Row, has_restarted: bool, now_ms: u64) {
        if has_restarted {
            self.watch.note_start(now_ms);
        }
        if row.healthy {
            self.watch.note_running(row.started_ms);
        }
        if row.crashed().is_some() || matches!(row.reported, Some((_, Reported::Failed))) {
            self.watch.note_crash();
        }
    }

    /// A new agent's `first` config can last less than a pass, so it comes from its record.
    fn begin(&mut self, row: &Row, first: Option<Setup>, present: Setup, now_ms: u64) {
        if let Some(first) = first {
            self.watch.set(first, now_ms, now_ms);
        } else if row.delivery.is_none() && present != Setup::Undecided {
            self.watch.expect_first_collector(now_ms);
        }
    }
}

impl Tracker {
    /// Reads the agents whose records have changed.
    pub fn follow_agents(&mut self, partition: &Partition, [previous_ms, now_ms]: [u64; 2]) {
        self.now_ms = now_ms;
        let columns = partition.index().read();
        let changed: BTreeSet<Uid> = match self.position.and_then(|it| columns.changes.since(it)) {
            Some(changed) => changed.collect(),
            None => columns
                .rows
                .keys()
                .chain(self.agents.keys())
                .copied()
                .collect(),
        };
        self.position = Some(columns.changes.position());
        drop(columns);
        let ((demands, digest), snapshot) = (self.rules.demands().clone(), partition.snapshot());
        let judge = Judge::with_digest(demands.iter().collect(), digest);
        let unreported = vec![Verdict::unreported(); demands.len()];
        for uid in changed {
            // A copy, because judging its config can parse that.
            let Some(row) = partition.index().read().rows.get(&uid).cloned() else {
                self.forget(partition, uid, &unreported, previous_ms);
                continue;
            };
            let mut has_changed_again = false;
            let read = || {
                let parsed = configs::parsed(partition, &row.effective, uid);
                has_changed_again = parsed.is_none()
                    && partition
                        .index()
                        .read()
                        .rows
                        .get(&uid)
                        .is_none_or(|it| it.version != row.version);
                parsed?.config
            };
            let verdicts = (!row.effective.is_empty())
                .then(|| judge.config(&row.effective, read))
                .flatten();
            if !has_changed_again {
                self.follow(
                    (partition, &snapshot),
                    &row,
                    verdicts.as_deref().unwrap_or(&unreported),
                    previous_ms,
                );
            }
        }
    }

    /// Follows the agents that were forgotten before the previous leader had stored the end of their time.
    pub fn recall_forgotten(&mut self, partition: &Partition) -> Result<(), Fatal> {
        if !std::mem::take(&mut self.must_recall) {
            return Ok(());
        }
        let (view, snapshot) = (partition.ledger.view()?, partition.snapshot());
        let unreported = vec![Verdict::unreported(); self.rules.demands().0.len()];
        for tombstone in view.scan::<store::Agent>(table::TOMBSTONE, &[]) {
            let (_, version, record) = tombstone?;
            let Ok(uid) = Uid::from_wire(&record.uid) else {
                continue;
            };
            let accounted_ms = self.stored.get(&uid).map_or(self.from_ms, |it| it.until_ms);
            if record.link_since_ms + GOODBYE_MS <= accounted_ms || self.agents.contains_key(&uid) {
                continue;
            }
            let mut row = Row::new(uid, version, &record, &mut Interner::default());
            row.link = Link::Connected;
            self.follow((partition, &snapshot), &row, &unreported, accounted_ms);
            self.mark_forgotten(uid, record.link_since_ms);
        }
        Ok(())
    }

    fn follow(
        &mut self,
        (partition, snapshot): (&Partition, &Snapshot),
        row: &Row,
        verdicts: &[Verdict],
        previous_ms: u64,
    ) {
        let (scoped, examiner, now_ms) = (
            self.rules.scope.agent(row, snapshot),
            self.rules.examiner(),
            self.now_ms,
        );
        let Examined {
            setup, judgement, ..
        } = examiner.examine(&scoped, row, verdicts);
        let group = self.rules.group(&scoped, row);
        let group = self
            .groups
            .get(&group)
            .cloned()
            .unwrap_or_else(|| Arc::new(group));
        self.groups.insert(group.clone());
        let mut agent = self
            .agents
            .remove(&row.uid)
            .unwrap_or_else(|| self.track(partition, row, group.clone()));
        let has_restarted =
            std::mem::replace(&mut agent.started_ms, row.started_ms) != row.started_ms;
        let mut since_ms = earliest(previous_ms, has_restarted.then_some(row.started_ms));
        agent.follow_link(row, has_restarted, previous_ms);
        if agent.is_new && agent.watch.setup() == Setup::Undecided {
            since_ms = first_config(partition, row).map_or(since_ms, |it| it.offered_ms);
            agent.begin(row, examiner.first_setup(&scoped, row), setup, now_ms);
        }
        let has_changed = ![Setup::Undecided, agent.watch.setup()].contains(&setup);
        if has_changed && let Some(ended) = agent.watch.set(setup, since_ms, now_ms) {
            self.add(row.uid, &agent, ended, 0);
        }
        agent.follow_collector(row, has_restarted, now_ms);
        agent.detail = judgement.standing.gap().map_or("", |it| short(it.1)).into();
        (agent.group, agent.is_forgotten) = (group, false);

        // A new gap is committed with this pass.
        if has_changed
            && setup.grade().is_some()
            && let Some(begun) = agent.watch.advance(now_ms, agent.group.interval_ms)
        {
            self.add(row.uid, &agent, begun, 0);
        }
        self.agents.insert(row.uid, agent);
    }

    /// A new agent's time begins at its reported start, however late it connects.
    fn track(&self, partition: &Partition, row: &Row, group: Arc<Group>) -> Tracked {
        let stored = self
            .stored
            .get(&row.uid)
            .filter(|_| row.first_seen_ms < self.counted_ms);
        let is_new = stored.is_none() && row.first_seen_ms >= self.from_ms;
        let watch = if is_new {
            let created_ms = row
                .uid
                .created_ms()
                .filter(|it| it + UID_AGE_MS_MAX >= row.first_seen_ms);
            let starts = [
                created_ms,
                first_config(partition, row).map(|it| it.started_ms),
                Some(row.started_ms),
            ];
            let counted_ms = match row.first_seen_ms >= self.counted_ms {
                true => row.first_seen_ms.saturating_sub(REGISTRATION_MS),
                false => self.counted_ms,
            };
            Watch::new(
                earliest(row.first_seen_ms, starts.into_iter().flatten()).max(self.first_ms),
                counted_ms,
            )
        } else {
            let mut position = stored.copied().unwrap_or(Position {
                until_ms: self.from_ms,
                ..Position::default()
            });
            position.awaits_export |= row.started_ms > position.until_ms;
            Watch::resume(position, self.interruption, self.counted_ms).unseen_since(self.stored_ms)
        };
        Tracked {
            watch,
            group,
            detail: Box::default(),
            started_ms: row.started_ms,
            is_new,
            said_goodbye: false,
            is_forgotten: false,
        }
    }

    fn forget(
        &mut self,
        partition: &Partition,
        uid: Uid,
        unreported: &[Verdict],
        previous_ms: u64,
    ) {
        // It has come and gone between two passes.
        if !self.agents.contains_key(&uid)
            && let Some(mut row) = matches::forgotten(partition, uid)
        {
            (row.link, row.first_seen_ms) = (Link::Connected, previous_ms);
            self.follow(
                (partition, &partition.snapshot()),
                &row,
                unreported,
                previous_ms,
            );
        }
        self.mark_forgotten(uid, self.now_ms);
    }

    fn mark_forgotten(&mut self, uid: Uid, gone_ms: u64) {
        if let Some(agent) = self.agents.get_mut(&uid) {
            agent.watch.disconnect(gone_ms);
            agent.is_forgotten = true;
        }
    }
}

fn first_config(partition: &Partition, row: &Row) -> Option<store::FirstConfig> {
    row.first_exits.as_ref()?;
    partition
        .ledger
        .get::<store::Agent>(table::AGENT, row.uid.as_bytes())
        .ok()??
        .1
        .first_config
}

/// The earliest of `seen_ms` and some times on the agent's clock, of which 0 is unknown.
fn earliest(seen_ms: u64, reported_ms: impl IntoIterator<Item = u64>) -> u64 {
    reported_ms
        .into_iter()
        .filter(|it| *it != 0)
        .fold(seen_ms, u64::min)
}
