//! A partition's matches that should have been masked, by agent. Reports, compliance and the gate all read them here.

use std::collections::BTreeMap;
use std::ops::Range;

use fleet::usage::Usage;
use fleet::usage::series::Series;
use otelconfig::sensitive::gap::Gap;
use partition::ledger::{Fatal, View, table};
use partition::{Partition, chain};
use proto::store::{self, AgentMatches, GapSpan, LeakCheckpoint, Link, MatchSpan};
use proto::uid::Uid;
use state::inventory::{Interner, Row};
use state::leaks::{CHECKPOINT_KEY, DAY_S, matches};

use crate::survey::short;

/// Of one agent, the spans whose processes a read tells apart.
const PROCESSES_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Matches {
    pub agents: BTreeMap<Uid, AgentMatches>,
    /// The agents that were exposed by their config or unknown, under any overlay, each with its name.
    pub gaps: BTreeMap<Uid, (String, Vec<GapSpan>)>,
    /// Exports that ended later are not among them yet.
    pub through_s: u64,
}

impl Matches {
    /// Those of these counters since a time. Hold no lock. If they cannot be read, every export counts as not stored yet.
    pub(crate) fn since(
        partition: &Partition,
        since_s: u64,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Self {
        let read = || {
            let view = partition.ledger.view()?;
            Matches::stored(&view, &checkpoint(&view)?, since_s..u64::MAX, |it| {
                is_wanted(it.counter)
            })
        };
        read().unwrap_or_else(|error| {
            tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot read stored matches");
            Matches::default()
        })
    }

    /// Those that overlap a period. They can have been recorded on any later day.
    pub(super) fn stored(
        view: &View,
        checkpoint: &LeakCheckpoint,
        period: Range<u64>,
        is_wanted: impl Fn(&MatchSpan) -> bool,
    ) -> Result<Self, Fatal> {
        let mut found = Matches {
            through_s: checkpoint.through_s,
            ..Matches::default()
        };
        let days = period.start.max(checkpoint.kept_from_s) / DAY_S..=checkpoint.through_s / DAY_S;
        for prefix in days.map(|it| matches::prefix(it * DAY_S)) {
            for document in view.scan::<AgentMatches>(table::AGENT_MATCHES, &prefix) {
                let (key, _, agent) = document?;
                let (_, uid) = matches::of_key(&key)
                    .ok_or_else(|| Fatal::new("the key of stored matches is damaged"))?;
                let spans = agent
                    .spans
                    .into_iter()
                    .filter(|it| it.to_s > period.start && it.from_s < period.end && is_wanted(it));
                spans.for_each(|it| found.add(uid, &agent.name, it));
                for gap in agent.gaps.into_iter().filter(|it| it.from_s < period.end) {
                    let (_, gaps) = found
                        .gaps
                        .entry(uid)
                        .or_insert_with(|| (agent.name.clone(), vec![]));
                    matches::push_gap(gaps, gap);
                    gaps.retain(|it| it.to_s > period.start);
                }
            }
        }
        Ok(found)
    }

    /// Merges as it goes, so that a long period needs little more memory than a short one.
    fn add(&mut self, uid: Uid, name: &str, mut span: MatchSpan) {
        let agent = self.agents.entry(uid).or_default();
        name.clone_into(&mut agent.name);
        let is_full = agent.spans.len() >= PROCESSES_MAX;
        let same = agent.spans.iter().rposition(|it| {
            matches::is_alike(it, &span) && (is_full || it.process == span.process)
        });
        if let Some(at) = same {
            matches::absorb(&mut span, agent.spans.remove(at));
        }
        agent.spans.reserve_exact(1);
        agent.spans.push(MatchSpan {
            totals: vec![],
            ..span
        });
    }

    /// Whether an agent's config had exposed it before this time, and has not been repaired since.
    pub(crate) fn was_exposed(&self, uid: Uid, overlay: &str, at_ms: u64) -> bool {
        let mut gaps = self.gaps.get(&uid).into_iter().flat_map(|it| &it.1);
        gaps.any(|it| {
            it.exposed
                && it.open
                && it.overlay == overlay
                && it.gap == Gap::NoOverlay as u32
                && (it.seen_ms..it.to_s * 1000).contains(&at_ms)
        })
    }

    /// Oldest first.
    pub(crate) fn of(&self, uid: Uid) -> &[MatchSpan] {
        self.agents.get(&uid).map_or(&[], |it| &it.spans)
    }
}

pub(super) fn checkpoint(view: &View) -> Result<LeakCheckpoint, Fatal> {
    Ok(view
        .get(table::LEAK_CHECKPOINT, CHECKPOINT_KEY)?
        .unwrap_or_default()
        .1)
}

/// The agent's latest interval, unless that is from before it applied its present config.
pub(crate) fn current_process(row: &Row, series: &Series) -> Option<Usage> {
    let converged_ms = row.delivery.as_ref().map_or(0, |it| it.converged_ms);
    series.latest().filter(|it| it.to_ms > converged_ms)
}

/// Whether the collector that had these matches still runs.
pub(crate) fn is_running(span: &MatchSpan, row: &Row, series: Option<&Series>) -> bool {
    row.link == Link::Connected
        && match series {
            Some(it) => it.process() == span.process && current_process(row, it).is_some(),
            // This node has just started, and has only the Supervisor's report.
            None => (1..span.to_s.saturating_sub(1)).contains(&(row.started_ms / 1000)),
        }
}

/// The attributes and labels of an agent that was forgotten during the last 30 days.
pub(super) fn forgotten(partition: &Partition, uid: Uid) -> Option<Row> {
    let (version, agent) = partition
        .ledger
        .get::<store::Agent>(table::TOMBSTONE, uid.as_bytes())
        .ok()??;
    Some(Row::new(uid, version, &agent, &mut Interner::default()))
}

pub(super) fn name(partition: &Partition, uid: Uid) -> String {
    let name = partition.index().read().rows.get(&uid).map(Row::name);
    short(
        &name
            .or_else(|| Some(forgotten(partition, uid)?.name()))
            .unwrap_or_default(),
    )
    .to_owned()
}
