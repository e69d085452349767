//! A partition's matches that should have been masked, by agent. Reports, compliance and the gate all read them here.

use std::collections::BTreeMap;
use std::ops::Range;

use fleet::usage::Usage;
use fleet::usage::series::Series;
use otelconfig::add::sensitive::gap::Gap;
use partition::ledger::{Fatal, View, table};
use partition::{Partition, chain};
use proto::store::{self, AgentMatches, GapSpan, LeakCheckpoint, Link, MatchSpan};
use proto::uid::Uid;
use state::inventory::{Interner, Row};
use state::leaks::{CHECKPOINT_KEY, DAY_S, matches};

use crate::survey::short;

/// Of one agent, the spans whose processes a read tells apart.
const PROCESSES_MAX: usize = 16;
/// Likewise its gaps.
const GAPS_MAX: usize = 64;

/// The most by which the end of a gap that goes on is stored ahead.
pub(super) const AHEAD_S_MAX: u64 = 3_600;

/// The start of the uids under which agents beyond the limit on names are stored.
const UNNAMED: [u8; 8] = [0xff; 8];

#[derive(Default)]
pub(crate) struct Matches {
    pub agents: BTreeMap<Uid, AgentMatches>,
    /// The agents that were exposed by their config or unknown, under any overlay.
    pub gaps: BTreeMap<Uid, AgentMatches>,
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
            Matches::stored(
                &view,
                &checkpoint(&view)?,
                since_s..u64::MAX,
                u64::MAX,
                |it| is_wanted(it.counter),
            )
        };
        read().unwrap_or_else(|error| {
            tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot read stored matches");
            Matches::default()
        })
    }

    /// Those that overlap a period. They can have been recorded on any later day. Matches stay apart if more than `pause_s`
    /// lies between them.
    pub(super) fn stored(
        view: &View,
        checkpoint: &LeakCheckpoint,
        period: Range<u64>,
        pause_s: u64,
        is_wanted: impl Fn(&MatchSpan) -> bool,
    ) -> Result<Self, Fatal> {
        let mut found = Matches {
            through_s: checkpoint.through_s,
            ..Matches::default()
        };
        let days = period
            .start
            .saturating_sub(AHEAD_S_MAX)
            .max(checkpoint.kept_from_s)
            / DAY_S..=checkpoint.through_s / DAY_S;
        for prefix in days.map(|it| matches::prefix(it * DAY_S)) {
            for document in view.scan::<AgentMatches>(table::AGENT_MATCHES, &prefix) {
                let (key, _, mut agent) = document?;
                let (_, uid) = matches::of_key(&key)
                    .ok_or_else(|| Fatal::new("the key of stored matches is damaged"))?;
                let spans = std::mem::take(&mut agent.spans);
                let gaps = std::mem::take(&mut agent.gaps);

                for span in spans {
                    if span.to_s > period.start && span.from_s < period.end && is_wanted(&span) {
                        let known = found.agents.entry(uid).or_insert_with(|| agent.clone());
                        Matches::add(known, span, pause_s);
                    }
                }
                for gap in gaps.into_iter().filter(|it| it.from_s < period.end) {
                    let known = found.gaps.entry(uid).or_insert_with(|| agent.clone());
                    matches::push_gap(&mut known.gaps, gap, GAPS_MAX);
                    known.gaps.retain(|it| it.to_s > period.start);
                }
            }
        }

        found.gaps.retain(|_, it| !it.gaps.is_empty());
        Ok(found)
    }

    /// Merges as it goes, so that a long period needs little more memory than a short one.
    fn add(agent: &mut AgentMatches, mut span: MatchSpan, pause_s: u64) {
        let is_full = agent.spans.len() >= PROCESSES_MAX;
        let same = agent.spans.iter().rposition(|it| {
            matches::is_alike(it, &span)
                && (is_full
                    || it.process == span.process && span.from_s.saturating_sub(it.to_s) <= pause_s)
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
        let gaps = self.gaps.get(&uid).into_iter().flat_map(|it| &it.gaps);
        let by_config = gaps.filter(|it| {
            it.exposed
                && it.overlay == overlay
                && matches!(
                    Gap::of_number(it.gap),
                    Some(Gap::NoOverlay | Gap::DebugLog | Gap::ExportedLog | Gap::OlderVersion)
                )
        });

        // One exposure is several gaps if its cause changes.
        let mut next_from_s = None;
        for gap in by_config.rev() {
            let goes_on =
                next_from_s.map_or(gap.open && gap.to_s * 1000 > at_ms, |it| gap.to_s >= it);
            if !goes_on || gap.seen_ms <= at_ms {
                return goes_on;
            }
            next_from_s = Some(gap.from_s);
        }
        false
    }

    pub(crate) fn is_exposed(&self, uid: Uid) -> bool {
        let mut gaps = self.gaps.get(&uid).into_iter().flat_map(|it| &it.gaps);
        gaps.any(|it| it.exposed && it.open)
    }

    /// Oldest first.
    pub(crate) fn of(&self, uid: Uid) -> &[MatchSpan] {
        self.agents.get(&uid).map_or(&[], |it| &it.spans)
    }
}

pub(crate) fn checkpoint(view: &View) -> Result<LeakCheckpoint, Fatal> {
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

/// Has only the agent's names.
pub(super) fn names(partition: &Partition, uid: Uid) -> AgentMatches {
    let of = |row: &Row| AgentMatches {
        name: short(&row.name_text()).to_owned(),
        listed_as: listed_as(row),
        ..AgentMatches::default()
    };
    let present = partition.index().read().row(&uid).map(of);
    present
        .or_else(|| Some(of(&forgotten(partition, uid)?)))
        .unwrap_or_default()
}

pub(super) fn listed_as(row: &Row) -> Vec<String> {
    let names = fleet::protection::roster::names(row, &row.name_text());
    names.iter().map(|it| short(it).to_owned()).collect()
}

/// Stands for all the agents with such a gap that are beyond the limit on names.
pub(super) fn unnamed(gap: &GapSpan) -> Uid {
    let parts = [
        gap.cause.as_bytes(),
        gap.family.as_bytes(),
        gap.team.as_bytes(),
        &[gap.exposed.into()],
    ];
    let digest = primitives::digest::Digest::of("muster.unnamed.v1", &parts);
    Uid::from_wire(&[&UNNAMED, &digest.as_bytes()[..8]].concat()).expect("it has 16 bytes")
}

pub(super) fn is_unnamed(uid: Uid) -> bool {
    uid.as_bytes().starts_with(&UNNAMED)
}
