//! Follows the changes of agents' records: arrivals, departures, restarts and new configs.

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use fleet::protection::{AgentVerdict, Protection};
use fleet::usage::watch::{GOODBYE_MS, Position, Stretch, Watch};
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::Verdict;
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
use crate::survey::verdicts::Judge;
use crate::survey::{scope, short};

/// A uid can be much older than the collector that uses it, so it dates a start only within this time.
const UID_AGE_MS_MAX: u64 = 3_600_000;
/// A collector that registers within this time is new. An older one may have been counted before it was forgotten.
pub(super) const REGISTRATION_MS: u64 = 30_000;
/// For this long after a rollout of the overlay, a queue that is left on a disk can have records from before it.
pub(super) const INHERITANCE_MS: u64 = 86_400_000;

impl Tracker {
    /// Reads the agents whose records have changed.
    pub fn follow_agents(&mut self, partition: &Partition, [previous_ms, now_ms]: [u64; 2]) {
        self.now_ms = now_ms;
        let columns = partition.index().read();
        let changed: BTreeSet<Uid> = match self.position.and_then(|it| columns.changes.since(it)) {
            Some(changed) => changed.collect(),
            None => columns
                .rows_from(std::ops::Bound::Unbounded)
                .map(|(uid, _)| uid)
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
            let Some(row) = partition.index().read().row(&uid).cloned() else {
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
                        .row(&uid)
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

        // Their agents may have left the scope meanwhile, which only another pass over all agents shows.
        if self.roster.close_unused(self.stored_ms) {
            self.position = None;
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
        let rules = self.rules.clone();
        let scoped = rules.scope.agent(row, snapshot);
        let examined = rules.examiner().examine(&scoped, row, verdicts);
        let group = rules.group(&scoped, row);
        let group = self
            .groups
            .get(&group)
            .cloned()
            .unwrap_or_else(|| Arc::new(group));
        self.groups.insert(group.clone());

        let known = self.agents.remove(&row.uid);
        let mut agent =
            known.unwrap_or_else(|| self.track(partition, row, &examined, group.clone()));
        let has_restarted =
            std::mem::replace(&mut agent.started_ms, row.started_ms) != row.started_ms;
        // Until its collector is up, a returning agent's record has the start of the one before.
        let started_ms = earliest(
            previous_ms,
            (has_restarted || row.healthy).then_some(row.started_ms),
        );
        if row.link == Link::Connected {
            agent
                .watch
                .connect(agent.said_goodbye.then_some(started_ms), self.now_ms);
        }
        // The pod of a vanished workload is unknown from its goodbye on, although that is found later.
        if examined.has_vanished() {
            agent.watch.connect(None, self.now_ms);
        }
        agent.said_goodbye = row.link != Link::Connected && row.has_said_goodbye();

        let opened_ms = agent.watch.open_since_ms();
        let before = agent.watch.verdict();
        let offered_ms = self.follow_start(partition, row, &scoped, &mut agent);
        let since_ms = match examined.has_vanished() {
            true => row.left_ms(),
            false => offered_ms.unwrap_or(started_ms),
        };
        self.follow_config(row, &examined, &mut agent, since_ms);
        agent.group = group;
        agent.is_forgotten = false;
        Self::follow_absence(partition, row, &examined, &mut agent, self.now_ms);
        self.list(partition, row, (&scoped, &examined), &mut agent, opened_ms);

        // A new gap is committed with this pass.
        if agent.watch.verdict() != before
            && let Some(begun) = agent.advance(partition, self.now_ms)
        {
            self.add(row.uid, &mut agent, begun, 0);
        }
        self.agents.insert(row.uid, agent);
    }

    /// What a new or restored agent ran before its offer can last less than a pass, so it comes from its record. Returns the
    /// time of that offer.
    fn follow_start(
        &mut self,
        partition: &Partition,
        row: &Row,
        scoped: &scope::Agent<'_>,
        agent: &mut Tracked,
    ) -> Option<u64> {
        let (ran, gap) = if agent.is_new
            && !agent.watch.is_decided()
            && let Some(first) = first_config(partition, row)
        {
            (Some(first), Gap::Starting)
        } else if row.lost_config_ms() > agent.lost_config_ms {
            agent.lost_config_ms = row.lost_config_ms();
            agent.watch.note_return(self.now_ms);
            let lost = record(partition, row)?.lost_config?;
            (
                lost.ran,
                if lost.restored {
                    Gap::RestoredHost
                } else {
                    Gap::Starting
                },
            )
        } else {
            return None;
        };

        let verdict = self
            .rules
            .examiner()
            .before_offer(scoped, ran.as_ref(), gap);
        let offered_ms = ran
            .as_ref()
            .map_or(row.lost_config_ms(), |it| it.offered_ms);
        // A collector reports its config before it is healthy, and its start only then.
        let reported_ms = ran.map(|it| it.started_ms);
        let started_ms = earliest(offered_ms.saturating_sub(GOODBYE_MS), reported_ms);
        self.set(row.uid, agent, verdict, Some(started_ms), self.now_ms);
        Some(offered_ms)
    }

    /// `started_ms` is the start of its present collector, or the goodbye of a vanished pod.
    fn follow_config(
        &mut self,
        row: &Row,
        examined: &Examined<'_>,
        agent: &mut Tracked,
        started_ms: u64,
    ) {
        let is_unknown = examined
            .verdict
            .is_some_and(|it| it.protection != Protection::Protected);
        if examined.is_provisional && (agent.watch.is_decided() || is_unknown) {
            return;
        }

        let has_changed =
            std::mem::replace(&mut agent.effective, row.effective.clone()) != row.effective;
        // New rules say nothing about the last moments of an agent that is gone.
        let goes_on = |it: AgentVerdict| matches!(it.gap, Some(Gap::Silent | Gap::Vanished));
        let is_gone = row.link != Link::Connected
            && !examined
                .verdict
                .into_iter()
                .chain(agent.watch.verdict())
                .any(goes_on);
        if is_gone && !has_changed && agent.watch.is_decided() {
            return;
        }

        // The verdict on a pod's last config ends with its goodbye, however much later the workload is missed.
        let (started_ms, at_ms) = match examined.has_vanished() {
            true => (Some(started_ms), started_ms),
            false => (has_changed.then_some(started_ms), self.now_ms),
        };
        self.set(row.uid, agent, examined.verdict, started_ms, at_ms);

        let lacking = examined.compliance.gap();
        agent.cause = lacking.map(|it| it.0);
        agent.detail = lacking.map_or("", |it| short(it.1)).into();
        agent.counter = examined.counter.map_or(0, |it| it.counter);
    }

    fn set(
        &mut self,
        uid: Uid,
        agent: &mut Tracked,
        verdict: Option<AgentVerdict>,
        started_ms: Option<u64>,
        at_ms: u64,
    ) {
        let has_changed = agent.watch.is_decided() && agent.watch.verdict() != verdict;
        let ended = agent.watch.set(verdict, started_ms, at_ms);

        // Stored rows are never changed, so time that loses its verdict is subtracted by another row.
        let reopened_ms = ended.map(|it| it.from_ms).or(agent.watch.open_since_ms());
        if let Some(from_ms) = reopened_ms.filter(|it| *it < agent.protected_until_ms) {
            let to_ms = std::mem::replace(&mut agent.protected_until_ms, from_ms);
            let verdict = Protection::Protected.because(Gap::Retracted);
            self.add(
                uid,
                agent,
                Stretch {
                    from_ms,
                    to_ms,
                    verdict,
                },
                0,
            );
        }

        if let Some(ended) = ended {
            self.add(uid, agent, ended, 0);
        }
        if has_changed {
            self.names.end(uid);
        }
    }

    /// An absent agent's time ends, unless it may run without masking.
    fn follow_absence(
        partition: &Partition,
        row: &Row,
        examined: &Examined<'_>,
        agent: &mut Tracked,
        now_ms: u64,
    ) {
        if examined.is_silent() || examined.has_vanished() {
            agent.watch.connect(None, now_ms);
        } else if row.link != Link::Connected {
            let silent_ms = row.link_since_ms - row.heard_ms(partition.lost_after_ms());
            agent.watch.disconnect(row.link_since_ms, silent_ms);
        }
    }

    fn track(
        &self,
        partition: &Partition,
        row: &Row,
        examined: &Examined<'_>,
        group: Arc<Group>,
    ) -> Tracked {
        let stored = self
            .stored
            .get(&row.uid)
            .filter(|_| row.first_seen_ms < self.counted_ms);
        let is_new = stored.is_none() && row.first_seen_ms >= self.from_ms;
        let watch = match is_new {
            true => self.new_watch(partition, row),
            false => self.resumed_watch(row, examined, stored.copied()),
        };

        let open = self.names.open_gap(row.uid);
        Tracked {
            watch,
            group,
            cause: open.and_then(|it| fleet::protection::incident::cause_named(&it.cause)),
            detail: open.map_or("", |it| &it.detail).into(),
            effective: Arc::default(),
            counter: 0,
            protected_until_ms: 0,
            exported_ms: 0,
            lost_config_ms: self.stored_ms.max(self.first_ms),
            listed: Box::default(),
            started_ms: row.started_ms,
            is_new,
            said_goodbye: false,
            is_forgotten: false,
        }
    }

    /// A new agent's time begins at its reported start, however late it connects.
    fn new_watch(&self, partition: &Partition, row: &Row) -> Watch {
        // The earlier time of a forgotten agent has been recorded.
        let created_ms = row.uid.created_ms().filter(|it| {
            it + UID_AGE_MS_MAX >= row.first_seen_ms
                && matches::forgotten(partition, row.uid).is_none()
        });
        let starts = [
            created_ms,
            first_config(partition, row).map(|it| it.started_ms),
            Some(row.started_ms),
        ];
        let from_ms = earliest(row.first_seen_ms, starts.into_iter().flatten());
        let counted_ms = match row.first_seen_ms >= self.counted_ms {
            true => row.first_seen_ms.saturating_sub(REGISTRATION_MS),
            false => self.counted_ms,
        };

        let mut watch = Watch::new(from_ms.max(self.first_ms), counted_ms, self.now_ms);
        if self.now_ms < self.rules.rolled_out_ms + INHERITANCE_MS {
            watch.may_inherit_backlog();
        }
        watch
    }

    fn resumed_watch(&self, row: &Row, examined: &Examined<'_>, stored: Option<Position>) -> Watch {
        let mut position = stored.unwrap_or(Position {
            until_ms: self.from_ms,
            holding: None,
        });

        // Its config may have changed while no leader recorded, so the stored verdict holds until now.
        let by_config = self.names.open_gap(row.uid).and_then(|open| {
            let gap = Gap::of_number(open.gap)
                .filter(|it| !matches!(it, Gap::Backlog | Gap::Unreadable))?;
            let protection = if open.exposed {
                Protection::Exposed
            } else {
                Protection::Unknown
            };
            Some(protection.because(gap))
        });
        if by_config.is_some() {
            position.until_ms = self.stored_ms;
        } else if row.link == Link::Lost && examined.protection() == Some(Protection::Protected) {
            // If it returns, all of its silence is recorded.
            let gone_ms = (row.link_since_ms + GOODBYE_MS).max(self.first_ms);
            position.until_ms = position.until_ms.min(gone_ms);
        }

        // Its own time is recorded from the start, so that cause is only the partition's.
        let uncounted = match self.interruption {
            Gap::NotRecorded => Gap::NoCounts,
            other => other,
        };
        let mut watch = Watch::resume(position, uncounted, self.counted_ms);
        if by_config.is_some() {
            watch.set(by_config, None, self.now_ms);
        }
        watch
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
            agent.watch.disconnect(gone_ms, 0);
            self.roster.update(&mut agent.listed, vec![], gone_ms);
            agent.is_forgotten = true;
        }
    }
}

fn first_config(partition: &Partition, row: &Row) -> Option<store::FirstConfig> {
    row.first_exits.as_ref()?;
    record(partition, row)?.first_config
}

fn record(partition: &Partition, row: &Row) -> Option<store::Agent> {
    let stored = partition.ledger.get(table::AGENT, row.uid.as_bytes());
    Some(stored.ok()??.1)
}

/// The earliest of `seen_ms` and some times on the agent's clock, of which 0 is unknown.
pub(super) fn earliest(seen_ms: u64, reported_ms: impl IntoIterator<Item = u64>) -> u64 {
    reported_ms
        .into_iter()
        .filter(|it| *it != 0)
        .fold(seen_ms, u64::min)
}
