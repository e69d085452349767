//! Follows a partition's agents for one overlay, and turns their time and their exports into rows.

mod exports;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use fleet::offer::Reported;
use fleet::usage::watch::{Setup, Stretch, Watch};
use otelconfig::gaps::{Demand, Verdict};
use otelconfig::sensitive::gap::Gap;
use partition::Partition;
use partition::client::configs;
use primitives::digest::Digest;
use proto::store::{LeakRecording, LeakRow, LeakRowKind, Link};
use proto::uid::Uid;
use state::inventory::Row;
use state::leaks::rows::ANY;

use super::rules::{Group, Rules};
use crate::leaks::{matches, versions};
use crate::survey::scope::Owner;
use crate::survey::verdicts::Judge;

/// How long before its report an agent is believed to have started.
const BACKDATED_MS_MAX: u64 = 3_600_000;
/// How long the start of a rollout can take to reach this node.
const REPLICATION_MS: u64 = 2_000;
/// Agents that a checkpoint names. The time of further ones is still a gap.
const BACKLOGS_MAX: usize = 20_000;

pub(super) struct Tracker {
    rules: Rules,
    demands: (Arc<[Demand]>, Digest),
    agents: BTreeMap<Uid, Tracked>,
    groups: BTreeSet<Arc<Group>>,
    /// Not committed yet.
    rows: Vec<LeakRow>,
    /// In the log of changed agents. `None`: all must be read.
    position: Option<u64>,
    /// Earlier time is accounted for.
    from_ms: u64,
    /// The recorder has seen every export since then.
    counted_ms: u64,
    /// Why it has not seen the time between those two.
    interruption: Gap,
    pub has_ended: bool,
}

struct Tracked {
    watch: Watch,
    group: Arc<Group>,
    is_forgotten: bool,
}

impl Tracked {
    fn row(&self, stretch: Stretch, counter: u32) -> LeakRow {
        let times = [stretch.from_ms, stretch.to_ms];
        let row = match stretch.gap {
            None => self.group.row(LeakRowKind::Clean, counter, times),
            Some(gap) => LeakRow {
                gap: if self.group.is_excepted && gap != Gap::NotSelected {
                    Gap::Excepted
                } else {
                    gap
                } as u32,
                ..self.group.row(LeakRowKind::Gap, 0, times)
            },
        };
        LeakRow {
            agent_ms: stretch.to_ms - stretch.from_ms,
            ..row
        }
    }
}

fn demands(rules: &Rules) -> (Arc<[Demand]>, Digest) {
    let demands = versions::demands(&rules.forms);
    let digest = Judge::new(demands.iter().collect()).digest();
    (demands.into(), digest)
}

impl Tracker {
    /// Continues a recording, or begins an empty one. `pass` has the times of the previous pass and of this one.
    pub fn resume(
        rules: Rules,
        recording: &mut LeakRecording,
        counted_ms: u64,
        pass: [u64; 2],
    ) -> Self {
        let (complete_ms, is_new) = (recording.complete_s * 1000, recording.first_s == 0);
        let (interruption, from_ms) = match is_new || recording.ended {
            true => (Gap::NotRecorded, pass[0].saturating_sub(REPLICATION_MS)),
            false => (Gap::Outage, complete_ms.min(pass[1])),
        };
        if is_new {
            (recording.first_s, recording.complete_s) = (from_ms / 1000, from_ms / 1000);
        }
        // Agents can have come and gone unseen, so this gap concerns every family.
        let all = Group {
            family: ANY.to_owned(),
            team: ANY.to_owned(),
            ..Group::default()
        };
        let gap = LeakRow {
            gap: interruption as u32,
            ..all.row(LeakRowKind::Gap, 0, [complete_ms, pass[1]])
        };
        Tracker {
            demands: demands(&rules),
            rules,
            agents: BTreeMap::new(),
            groups: BTreeSet::new(),
            rows: Vec::from_iter((!is_new).then_some(gap)),
            position: None,
            from_ms,
            counted_ms,
            interruption,
            has_ended: false,
        }
    }

    pub fn set_rules(&mut self, rules: Rules) {
        if rules.forms != self.rules.forms {
            self.demands = demands(&rules);
        }
        if rules != self.rules {
            (self.rules, self.position) = (rules, None);
        }
    }

    pub fn agents(&self) -> usize {
        self.agents.len()
    }

    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty()
    }

    /// Reads the agents whose records have changed.
    pub fn follow_agents(&mut self, partition: &Partition, pass: [u64; 2]) {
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
        let position = columns.changes.position();
        drop(columns);
        let ((demands, digest), snapshot) = (self.demands.clone(), partition.snapshot());
        let judge = Judge::with_digest(demands.iter().collect(), digest);
        for uid in changed {
            // A copy, because judging its config can parse that.
            let Some(row) = partition.index().read().rows.get(&uid).cloned() else {
                self.forget(partition, uid, pass);
                continue;
            };
            let read = || configs::parsed(partition, &row.effective, uid)?.config;
            let verdicts = (!row.effective.is_empty()).then(|| judge.config(&row.effective, read));
            self.follow(
                &row,
                &snapshot,
                verdicts.flatten().as_deref().unwrap_or_default(),
                pass,
            );
        }
        self.position = Some(position);
    }

    fn follow(
        &mut self,
        row: &Row,
        snapshot: &Snapshot,
        verdicts: &[Verdict],
        [previous_ms, now_ms]: [u64; 2],
    ) {
        let owner = Owner::of(row, snapshot);
        let before = self.agents.get(&row.uid).map(|it| it.watch.setup());
        let setup = self.rules.setup(row, &owner, verdicts, before);
        let group = self.rules.group(row, &owner.family);
        let group = self
            .groups
            .get(&group)
            .cloned()
            .unwrap_or_else(|| Arc::new(group));
        self.groups.insert(group.clone());
        let watch = self.first_watch(row, setup);
        let agent = self.agents.entry(row.uid).or_insert_with(|| Tracked {
            watch,
            group: group.clone(),
            is_forgotten: false,
        });
        match row.link {
            Link::Connected => agent.watch.connect(previous_ms),
            _ => agent.watch.disconnect(row.link_since_ms),
        }
        // Unless the rules have changed, another setup comes with another collector.
        let started_ms = self.position.map(|_| row.started_ms);
        let ended = agent
            .watch
            .set(setup, backdated(previous_ms, started_ms), now_ms);
        self.rows.extend(ended.map(|it| agent.row(it, 0)));
        if row.crashed().is_some() || matches!(row.reported, Some((_, Reported::Failed))) {
            agent.watch.note_crash();
        }
        (agent.group, agent.is_forgotten) = (group, false);
    }

    fn first_watch(&self, row: &Row, setup: Setup) -> Watch {
        let started_ms = backdated(
            row.first_seen_ms,
            row.uid.created_ms().into_iter().chain([row.started_ms]),
        );
        let silence = if row.first_seen_ms >= self.counted_ms {
            Gap::Starting
        } else {
            self.interruption
        };
        Watch::new(
            setup,
            silence,
            started_ms.max(self.from_ms),
            row.first_seen_ms.max(self.counted_ms),
        )
    }

    fn forget(&mut self, partition: &Partition, uid: Uid, pass: [u64; 2]) {
        // It has come and gone between two passes.
        if !self.agents.contains_key(&uid)
            && let Some(mut row) = matches::forgotten(partition, uid)
        {
            (row.link, row.first_seen_ms) = (Link::Connected, pass[0]);
            self.follow(&row, &partition.snapshot(), &[], pass);
        }
        if let Some(agent) = self.agents.get_mut(&uid) {
            agent.watch.disconnect(pass[1]);
            agent.is_forgotten = true;
        }
    }

    /// Returns the rows to commit. Only once it has all exports can it tell which ones are overdue.
    pub fn finish(
        &mut self,
        recording: &mut LeakRecording,
        now_ms: u64,
        has_all_exports: bool,
    ) -> Vec<LeakRow> {
        let mut rows = std::mem::take(&mut self.rows);
        if !has_all_exports {
            return rows;
        }
        let mut complete_ms = now_ms;
        recording.backlogs.clear();
        self.agents.retain(|uid, agent| {
            let ended = agent.watch.advance(now_ms, agent.group.overdue_ms);
            rows.extend(ended.map(|it| agent.row(it, 0)));
            if agent.watch.has_backlog() && recording.backlogs.len() < BACKLOGS_MAX {
                recording.backlogs.push(uid.as_bytes().to_vec());
            }
            let open_ms = agent.watch.open_since_ms();
            complete_ms = complete_ms.min(open_ms.unwrap_or(now_ms));
            open_ms.is_some() || !agent.is_forgotten
        });
        self.groups.retain(|it| Arc::strong_count(it) > 1);
        recording.complete_s = complete_ms / 1000;
        rows
    }
}

/// The earliest plausible one of these times, which are on the agent's clock, or else `seen_ms`.
fn backdated(seen_ms: u64, reported_ms: impl IntoIterator<Item = u64>) -> u64 {
    let plausible = reported_ms
        .into_iter()
        .filter(|it| *it >= seen_ms.saturating_sub(BACKDATED_MS_MAX));
    plausible.fold(seen_ms, u64::min)
}
