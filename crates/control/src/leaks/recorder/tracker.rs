//! Follows a partition's agents for one overlay, and turns their time and their exports into rows.

mod agents;
mod exports;
mod listings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::protection::Protection;
use fleet::usage::watch::{Position, Stretch, Timing, Watch};
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::Cause;
use partition::Partition;
use partition::ledger::Fatal;
use proto::store::{GapSpan, LeakRecording, LeakRow, LeakRowKind, Standing, WatchPosition};
use proto::uid::Uid;
use state::leaks::rows::ANY;

use super::names::Names;
use super::roster::{Listing, Roster};
use super::rules::{Group, Rules};
use crate::leaks::SILENT_MAX;

/// How long the start of a rollout can take to reach this node.
const REPLICATION_MS: u64 = 2_000;
/// Agents that a checkpoint names. The time of further ones is still a gap.
const BACKLOGS_MAX: usize = 20_000;
/// In a checkpoint. For further agents, a failover records the last two export intervals again.
const POSITIONS_MAX: usize = 2_000;

pub(super) struct Tracker {
    rules: Arc<Rules>,

    agents: BTreeMap<Uid, Tracked>,
    groups: BTreeSet<Arc<Group>>,
    /// Not committed yet.
    rows: Vec<LeakRow>,
    pub names: Names,
    pub roster: Roster,
    /// When the names and the roster were last written. `None` once they are loaded.
    unloaded_s: Option<u64>,
    /// In the log of changed agents. `None`: all must be read.
    position: Option<u64>,
    /// The time of this pass.
    now_ms: u64,
    /// When the overlay's recording began.
    first_ms: u64,
    /// Earlier time is accounted for, unless an agent has a stored position or has registered since.
    from_ms: u64,
    stored: BTreeMap<Uid, Position>,
    /// When those positions were stored.
    stored_ms: u64,
    /// The recorder has seen every export since then.
    counted_ms: u64,
    /// Why the recorder has not seen the time from `from_ms` to `counted_ms`.
    interruption: Gap,
    /// It continues a recording, and has not looked for the agents that were forgotten meanwhile.
    must_recall: bool,
    pub has_ended: bool,
}

struct Tracked {
    watch: Watch,
    group: Arc<Group>,
    /// Why its config lacks the overlay, and what it lacks.
    cause: Option<Cause>,
    detail: Box<str>,
    /// Of the config that has its verdict: the key, and the counter or 0.
    effective: Arc<str>,
    counter: u32,
    /// See [`state::inventory::Row::lost_config_ms`]. An earlier loss is recorded.
    lost_config_ms: u64,
    listed: Box<[Arc<Listing>]>,
    /// The end of the last protected time that this leader has recorded.
    protected_until_ms: u64,
    /// The end of the last export with counts that this leader has seen. Exports are more frequent than heartbeats.
    exported_ms: u64,
    /// Of its collector, as it has reported.
    started_ms: u64,
    /// Its watch begins with its first collector.
    is_new: bool,
    said_goodbye: bool,
    is_forgotten: bool,
}

impl Tracked {
    fn advance(&mut self, partition: &Partition, now_ms: u64) -> Option<Stretch> {
        let timing = Timing {
            interval_ms: self.group.interval_ms,
            lost_after_ms: partition.lost_after_ms(),
        };
        self.watch.advance(now_ms, timing)
    }
}

fn stored_positions(recording: &LeakRecording) -> BTreeMap<Uid, Position> {
    let with_backlog = Position {
        until_ms: recording.complete_s * 1000,
        holding: Some(Protection::Unknown),
    };
    let positions = recording.positions.iter().map(|it| {
        (
            &it.uid,
            Position {
                until_ms: it.until_ms,
                holding: it.holding.map(Protection::of_number),
            },
        )
    });
    let all = recording
        .backlogs
        .iter()
        .map(|it| (it, with_backlog))
        .chain(positions);
    all.filter_map(|(uid, it)| Some((Uid::from_wire(uid).ok()?, it)))
        .collect()
}

impl Tracker {
    /// Continues a recording that was last stored at `stored_s`, or begins an empty one. `pass` has the times of the previous
    /// pass and of this one.
    pub fn resume(
        rules: Arc<Rules>,
        (recording, stored_s): (&mut LeakRecording, u64),
        counted_ms: u64,
        pass: [u64; 2],
    ) -> Self {
        let (complete_ms, is_new) = (recording.complete_s * 1000, recording.first_s == 0);
        let begins = is_new || recording.ended;
        let from_ms = if begins {
            pass[0].saturating_sub(REPLICATION_MS)
        } else {
            complete_ms.min(pass[1])
        };
        // Each known agent's time in an outage has its own verdict. A restore has also lost agents.
        let (protection, interruption, since_ms) = match begins {
            true => (Protection::BeforeMasking, Gap::NotRecorded, complete_ms),
            false if rules.restored_ms > stored_s * 1000 => {
                (Protection::Unknown, Gap::Restored, complete_ms)
            }
            false => (Protection::OutOfScope, Gap::Outage, stored_s * 1000),
        };
        if recording.roster_from_s == 0 {
            recording.roster_from_s = from_ms / 1000;
        }
        if is_new {
            (recording.first_s, recording.complete_s) = (from_ms / 1000, from_ms / 1000);
        }
        let all = Group {
            family: ANY.to_owned(),
            team: ANY.to_owned(),
            ..Group::default()
        };
        let gap = LeakRow {
            gap: interruption as u32,
            ..all.row(LeakRowKind::Gap, protection.number(), [since_ms, pass[1]])
        };
        Tracker {
            rules,
            agents: BTreeMap::new(),
            groups: BTreeSet::new(),
            rows: Vec::from_iter((!is_new).then_some(gap)),
            names: Names::default(),
            roster: Roster::default(),
            unloaded_s: Some(if begins { complete_ms / 1000 } else { stored_s }),
            position: None,
            now_ms: pass[1],
            first_ms: if begins {
                from_ms
            } else {
                recording.first_s * 1000
            },
            from_ms,
            stored: if begins {
                BTreeMap::new()
            } else {
                stored_positions(recording)
            },
            stored_ms: stored_s * 1000,
            counted_ms,
            interruption,
            must_recall: !begins,
            has_ended: false,
        }
    }

    /// Reads what the previous leader left open, once.
    pub fn load(&mut self, partition: &Partition) -> Result<(), Fatal> {
        let Some(stored_s) = self.unloaded_s.take() else {
            return Ok(());
        };
        let view = partition.ledger.view()?;
        self.roster = Roster::load(&view, &self.rules.name)?;

        match self.must_recall {
            true => self.names = Names::load(&view, &self.rules.name, stored_s)?,
            false => _ = self.roster.close_unused(stored_s * 1000),
        }
        Ok(())
    }

    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        if !rules.is_like(&self.rules) {
            (self.rules, self.position) = (rules, None);
        }
    }

    pub fn agents(&self) -> usize {
        self.agents.len()
    }

    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty() || self.names.has_unstored() || self.roster.has_unstored()
    }

    /// Adds a row for a part of an agent's time, and names the agent if that was exposed or unknown.
    fn add(&mut self, uid: Uid, agent: &mut Tracked, stretch: Stretch, counter: u32) {
        if stretch.verdict.protection == Protection::Protected
            && stretch.verdict.gap != Some(Gap::Retracted)
        {
            agent.protected_until_ms = stretch.to_ms;
        }

        let group = &agent.group;
        let mut verdict = stretch.verdict;
        let needs_exception = verdict.gap.is_some() && verdict.protection < Protection::OutOfScope;
        if group.is_excepted && needs_exception {
            verdict = Protection::OutOfScope.because(Gap::Excepted);
        }

        let times = [stretch.from_ms, stretch.to_ms];
        let mut row = match verdict.gap {
            None => group.row(LeakRowKind::Clean, counter, times),
            Some(gap) => LeakRow {
                gap: gap as u32,
                ..group.row(LeakRowKind::Gap, verdict.protection.number(), times)
            },
        };
        row.agent_ms = stretch.to_ms - stretch.from_ms;

        if let Some(gap) = verdict.gap.filter(|_| verdict.protection.is_incident()) {
            let cause = agent.cause.filter(|_| gap == Gap::NoOverlay);
            let named = GapSpan {
                overlay: self.rules.name.clone(),
                family: row.family.clone(),
                team: row.team.clone(),
                gap: row.gap,
                exposed: verdict.protection == Protection::Exposed,
                cause: cause.map_or(gap.name(), Cause::name).to_owned(),
                detail: cause.map(|_| agent.detail.to_string()).unwrap_or_default(),
                seen_ms: self.now_ms,
                from_s: row.from_s,
                to_s: row.to_s,
                open: false,
            };
            self.names.add(uid, named);
        } else {
            self.names.end(uid);
        }
        self.rows.push(row);
    }

    /// Returns the rows to commit. Only once it has all exports can it tell which ones are overdue.
    pub fn finish(
        &mut self,
        partition: &Partition,
        recording: &mut LeakRecording,
        now_ms: u64,
        has_all_exports: bool,
    ) -> Vec<LeakRow> {
        if has_all_exports {
            let mut agents = std::mem::take(&mut self.agents);
            agents.retain(|uid, agent| {
                if let Some(stretch) = agent.advance(partition, now_ms) {
                    self.add(*uid, agent, stretch, 0);
                }
                // The position of a forgotten agent tells the next leader that its time is accounted for.
                !agent.is_forgotten
                    || agent.watch.open_since_ms().is_some()
                    || agent.watch.position(recording.complete_s * 1000).is_some()
            });

            let goes_on = |uid| {
                !self.has_ended
                    && agents
                        .get(&uid)
                        .is_some_and(|it| it.watch.open_since_ms().is_some())
            };
            self.names.end_unless(now_ms / 1000, goes_on);
            self.agents = agents;
            self.groups.retain(|it| Arc::strong_count(it) > 1);
            self.roster.expire_closed(now_ms);
            self.checkpoint(recording, now_ms);
        }
        std::mem::take(&mut self.rows)
    }

    fn checkpoint(&self, recording: &mut LeakRecording, now_ms: u64) {
        let watches = || {
            self.agents
                .iter()
                .map(|(uid, it)| (uid.as_bytes(), &it.watch))
        };
        let complete_ms = watches()
            .filter_map(|it| it.1.open_since_ms())
            .fold(now_ms, u64::min);
        // An agent that connects late must not reopen the time of the others.
        recording.complete_s = (complete_ms / 1000).max(recording.complete_s.min(now_ms / 1000));
        recording.backlogs = watches()
            .filter(|it| it.1.has_backlog())
            .take(BACKLOGS_MAX)
            .map(|it| it.0.to_vec())
            .collect();
        let is_silent = |watch: &Watch| {
            watch.open_since_ms().is_some()
                && watch
                    .verdict()
                    .is_some_and(|it| it.gap == Some(Gap::Silent))
        };
        // Those without masking come first, because a successor ends their unknown time.
        let unmasked = self.agents.iter().filter(|(_, it)| is_silent(&it.watch));
        let assumed = self
            .agents
            .iter()
            .filter(|(_, it)| it.standing() == Some(Standing::Assumed) && !is_silent(&it.watch));
        let silent = unmasked.chain(assumed).take(SILENT_MAX);
        recording.silent = silent.map(|(uid, _)| uid.as_bytes().to_vec()).collect();

        let positions = watches().filter_map(|(uid, watch)| {
            let it = watch.position(recording.complete_s * 1000)?;
            Some(WatchPosition {
                uid: uid.to_vec(),
                until_ms: it.until_ms,
                holding: it.holding.map(Protection::number),
                ..WatchPosition::default()
            })
        });
        recording.positions = positions.take(POSITIONS_MAX).collect();
    }
}
