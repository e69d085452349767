//! Follows a partition's agents for one overlay, and turns their time and their exports into rows.

mod agents;
mod exports;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::protection::{Grade, Protection};
use fleet::usage::watch::{Position, Stretch, Watch};
use otelconfig::sensitive::gap::Gap;
use proto::store::{GapSpan, LeakRecording, LeakRow, LeakRowKind, WatchPosition};
use proto::uid::Uid;
use state::leaks::rows::ANY;

use super::names::Names;
use super::rules::{Group, Rules};

/// How long the start of a rollout can take to reach this node.
const REPLICATION_MS: u64 = 2_000;
/// Agents that a checkpoint names. The time of further ones is still a gap.
const BACKLOGS_MAX: usize = 20_000;
/// In a checkpoint. For further agents, a failover makes the time around their last restart unknown.
const POSITIONS_MAX: usize = 2_000;

pub(super) struct Tracker {
    rules: Arc<Rules>,

    agents: BTreeMap<Uid, Tracked>,
    groups: BTreeSet<Arc<Group>>,
    /// Not committed yet.
    rows: Vec<LeakRow>,
    pub names: Names,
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
    /// What its config lacks.
    detail: Box<str>,
    /// Of its collector, as it has reported.
    started_ms: u64,
    /// Its watch begins with its first collector.
    is_new: bool,
    said_goodbye: bool,
    is_forgotten: bool,
}

fn stored_positions(recording: &LeakRecording) -> BTreeMap<Uid, Position> {
    let with_backlog = Position {
        until_ms: recording.complete_s * 1000,
        holding: Some(Grade::Unknown),
        ..Position::default()
    };
    let positions = recording.positions.iter().map(|it| {
        (
            &it.uid,
            Position {
                until_ms: it.until_ms,
                has_stopped: it.has_stopped,
                awaits_export: it.awaits_export,
                holding: it.holding.map(Grade::of_number),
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
        // Each known agent's time in an outage is graded by itself. A restore has also lost agents.
        let (lapse, since_ms) = match begins {
            true => (Grade::BeforeMasking.because(Gap::NotRecorded), complete_ms),
            false if rules.restored_ms > stored_s * 1000 => {
                (Grade::Unknown.because(Gap::Restored), complete_ms)
            }
            false => (Grade::Apart.because(Gap::Outage), stored_s * 1000),
        };
        if is_new {
            (recording.first_s, recording.complete_s) = (from_ms / 1000, from_ms / 1000);
        }
        let all = Group {
            family: ANY.to_owned(),
            team: ANY.to_owned(),
            ..Group::default()
        };
        let gap = LeakRow {
            gap: lapse.gap as u32,
            ..all.row(LeakRowKind::Gap, lapse.grade.number(), [since_ms, pass[1]])
        };
        Tracker {
            rules,
            agents: BTreeMap::new(),
            groups: BTreeSet::new(),
            rows: Vec::from_iter((!is_new).then_some(gap)),
            names: Names::default(),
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
            interruption: lapse.gap,
            must_recall: !begins,
            has_ended: false,
        }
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
        !self.rows.is_empty() || self.names.has_unstored()
    }

    /// Adds a row for a part of an agent's time, and names the agent if that was exposed or unknown.
    fn add(&mut self, uid: Uid, agent: &Tracked, stretch: Stretch, counter: u32) {
        let (group, times) = (&agent.group, [stretch.from_ms, stretch.to_ms]);
        let lapse = stretch
            .lapse
            .map(|it| match group.is_excepted && it.gap != Gap::NotSelected {
                true => Grade::Apart.because(Gap::Excepted),
                false => it,
            });
        let row = match lapse {
            None => group.row(LeakRowKind::Clean, counter, times),
            Some(it) => LeakRow {
                gap: it.gap as u32,
                ..group.row(LeakRowKind::Gap, it.grade.number(), times)
            },
        };
        match lapse.filter(|it| it.grade.protection() != Protection::Exempt) {
            None => self.names.end(uid),
            Some(it) => self.names.add(
                uid,
                GapSpan {
                    overlay: self.rules.name.clone(),
                    family: row.family.clone(),
                    team: row.team.clone(),
                    gap: row.gap,
                    exposed: it.grade == Grade::Exposed,
                    detail: if it.gap == Gap::NoOverlay {
                        agent.detail.to_string()
                    } else {
                        String::new()
                    },
                    seen_ms: self.now_ms,
                    from_s: row.from_s,
                    to_s: row.to_s,
                    open: false,
                },
            ),
        }
        self.rows.push(LeakRow {
            agent_ms: stretch.to_ms - stretch.from_ms,
            ..row
        });
    }

    /// Returns the rows to commit. Only once it has all exports can it tell which ones are overdue.
    pub fn finish(
        &mut self,
        recording: &mut LeakRecording,
        now_ms: u64,
        has_all_exports: bool,
    ) -> Vec<LeakRow> {
        if has_all_exports {
            let mut agents = std::mem::take(&mut self.agents);
            agents.retain(|uid, agent| {
                match agent.watch.advance(now_ms, agent.group.interval_ms) {
                    Some(stretch) => self.add(*uid, agent, stretch, 0),
                    None if agent.watch.setup().grade().is_some()
                        && agent.watch.open_since_ms().is_some() => {}
                    None => self.names.end(*uid),
                }
                // The position of a forgotten agent tells the next leader that its time is accounted for.
                let position = || agent.watch.position(recording.complete_s * 1000, now_ms);
                let is_kept = !agent.is_forgotten
                    || agent.watch.open_since_ms().is_some()
                    || position().is_some();
                if !is_kept {
                    self.names.end(*uid);
                }
                is_kept
            });
            self.agents = agents;
            self.groups.retain(|it| Arc::strong_count(it) > 1);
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
        let positions = watches().filter_map(|(uid, watch)| {
            let it = watch.position(recording.complete_s * 1000, now_ms)?;
            Some(WatchPosition {
                uid: uid.to_vec(),
                until_ms: it.until_ms,
                has_stopped: it.has_stopped,
                awaits_export: it.awaits_export,
                holding: it.holding.map(Grade::number),
            })
        });
        recording.positions = positions.take(POSITIONS_MAX).collect();
    }
}
