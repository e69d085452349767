//! Turns one export into rows, and into a match that is stored with its agent.

use fleet::protection::Protection;
use fleet::usage::counts::{Interval, Queued, Step, Subject};
use fleet::usage::watch::{Shown, Stretch};
use partition::Partition;
use partition::ledger::{Fatal, table};
use proto::store::{self, LeakCount, LeakRow, LeakRowKind, MatchSpan};
use proto::uid::Uid;
use state::leaks::counts;

use super::agents::INHERITANCE_MS;
use super::{Tracked, Tracker};
use crate::leaks::recorder::batch::Batch;
use crate::leaks::recorder::rules::{Group, Rules};
use crate::leaks::{matches, versions};

impl Tracked {
    /// Its time up to an export, and the counter that watched it. `step` is this overlay's.
    fn divide_time(
        &mut self,
        rules: &Rules,
        export: &Interval,
        step: Option<&Step>,
        with_queues: impl FnOnce(Shown) -> Result<Shown, Fatal>,
    ) -> Result<([Option<Stretch>; 2], u32), Fatal> {
        let counter = step.map_or(self.counter, |it| it.counter);
        let masks = rules.counters.get(&counter).is_some_and(|it| it.masks);
        let examined = step.map_or([0; 3], |it| it.examined.map(u64::from));
        let mut shown = Shown {
            incomplete: rules.incomplete(export, step, counter),
            matches: step.filter(|it| !it.is_clean()).map(|_| {
                if masks {
                    Protection::Exposed
                } else {
                    Protection::BeforeMasking
                }
            }),
            recovers_matches: masks,
            has_surplus: export
                .most_sent
                .iter()
                .zip(examined)
                .any(|(sent, examined)| *sent > examined),
            ..Shown::default()
        };
        let is_draining = self.watch.may_hold_unmasked()
            && export.queued == Queued::Flowing
            && shown.matches.is_none();
        if counter != 0 && (export.is_first || is_draining) {
            shown = with_queues(shown)?;
        }
        Ok((
            self.watch.record(export, shown, self.group.interval_ms),
            counter,
        ))
    }
}

impl Tracker {
    pub fn record(
        &mut self,
        partition: &Partition,
        uid: Uid,
        export: &Interval,
        batch: &mut Batch<'_>,
    ) -> Result<(), Fatal> {
        let Some(mut agent) = self.agents.remove(&uid) else {
            return Ok(());
        };
        let is_own = |it: &&Step| self.rules.counters.contains_key(&it.counter);
        let step = export.steps.iter().find(is_own);
        let totals = export
            .totals
            .iter()
            .find(is_own)
            .filter(|it| !it.is_clean());
        let (is_new, group) = (agent.watch.is_new(export), agent.group.clone());
        let open_ms = agent
            .watch
            .open_since_ms()
            .unwrap_or(u64::MAX)
            .min(self.from_ms);
        // Totals that a new leader found in its memory have no interval.
        if export.to_ms != 0 {
            let (stretches, counter) = agent.divide_time(&self.rules, export, step, |shown| {
                with_queues(
                    partition,
                    uid,
                    shown,
                    self.rules.rolled_out_ms + INHERITANCE_MS,
                )
            })?;
            for stretch in stretches.into_iter().flatten() {
                self.add(uid, &mut agent, stretch, counter);
            }
        }
        // A new process may have another config, which its agent has yet to report.
        if step.is_some() && !export.is_first {
            agent.exported_ms = agent.exported_ms.max(export.to_ms);
        }
        self.agents.insert(uid, agent);
        let Some(latest) = step.or(totals) else {
            return Ok(());
        };
        let (mut row, counter) = (counted(&group, latest, is_new, open_ms), latest.counter);
        if row.kind() == LeakRowKind::Matched
            && versions::should_mask(&self.rules.counters, &self.rules.expected, counter)
        {
            // The totals of a version that only counts include matches from before they were violations.
            let totals = totals.filter(|_| self.rules.counters[&counter].masks);
            let mut span = span(&group, &row, export.process, latest);
            if let Some(totals) = totals {
                span.totals = batch.totals(uid, &span)?;
                span.counts = counts::advance(&mut span.totals, select(totals, is_match));
            } else if is_new || export.totals.is_empty() {
                span.counts = select(latest, is_match).collect();
            }
            if !span.counts.is_empty() {
                attribute(&mut row, &mut span, latest);
                batch.add_match(uid, span, || matches::names(partition, uid))?;
            }
        } else if is_new {
            row.counts.extend(select(latest, is_match));
        }
        self.rows.extend(
            (row.spans + row.points + row.logs > 0 || !row.counts.is_empty()).then_some(row),
        );
        Ok(())
    }
}

/// A step without its matches. Unless it `is_new`, its records may have been counted before, and are left out.
fn counted(group: &Group, step: &Step, is_new: bool, open_ms: u64) -> LeakRow {
    let [from_ms, to_ms] = [step.from_s, step.to_s].map(|it| u64::from(it) * 1000);
    let kind = if step.is_clean() {
        LeakRowKind::Clean
    } else {
        LeakRowKind::Matched
    };
    // Earlier time was either watched, with its matches stored, or is a gap.
    let from_ms = from_ms.max(open_ms).min(to_ms.saturating_sub(1));
    let mut row = group.row(kind, step.counter, [from_ms, to_ms]);
    if is_new {
        [row.spans, row.points, row.logs] = step.examined.map(u64::from);
        row.counts = select(step, |it| {
            matches!(it, Subject::Masked | Subject::Unreadable)
        })
        .collect();
    }
    row
}

fn span(group: &Group, row: &LeakRow, process: u64, step: &Step) -> MatchSpan {
    MatchSpan {
        family: group.family.clone(),
        team: group.team.clone(),
        counter: step.counter,
        excepted: group.is_excepted,
        process,
        started_ms: step.started_ms,
        from_s: row.from_s,
        to_s: row.to_s,
        ..MatchSpan::default()
    }
}

/// Gives the row the span's matches, and the span its examined records and its sources.
fn attribute(row: &mut LeakRow, span: &mut MatchSpan, step: &Step) {
    let [spans, points, logs] = counts::matched_by_signal(&span.counts);
    (row.spans, row.points, row.logs) = (
        row.spans.max(spans),
        row.points.max(points),
        row.logs.max(logs),
    );
    row.counts.extend(span.counts.iter().cloned());
    if !span.excepted {
        row.set_kind(LeakRowKind::Leaked);
    }
    span.examined = row.spans + row.points + row.logs;
    // Sources have no stored totals, so a step that repeats stored matches would repeat them too.
    if step.matched() <= spans + points + logs {
        counts::add(
            &mut span.counts,
            select(step, |it| it.is_exported_match() && !is_match(it)),
        );
    }
}

fn is_match(subject: &Subject) -> bool {
    matches!(subject, Subject::Any | Subject::Pattern(_))
}

fn select(step: &Step, is_wanted: fn(&Subject) -> bool) -> impl Iterator<Item = LeakCount> {
    step.matches
        .iter()
        .filter(move |it| is_wanted(&it.subject))
        .map(counts::to_store)
}

/// Adds what the agent's configs show about its queues. Without its record, the worst is assumed. A queue that was
/// abandoned before `unmasked_until_ms` can have unmasked records.
fn with_queues(
    partition: &Partition,
    uid: Uid,
    shown: Shown,
    unmasked_until_ms: u64,
) -> Result<Shown, Fatal> {
    let Some((_, agent)) = partition
        .ledger
        .get::<store::Agent>(table::AGENT, uid.as_bytes())?
    else {
        return Ok(Shown {
            has_persistent_queue: true,
            is_backed_up: true,
            ..shown
        });
    };

    let configs = partition.exporters_of(&agent);
    let mut abandoned = agent.account.iter().flat_map(|it| &it.abandoned);
    let is_open = |id: &str| configs.running.exporters.persistent().any(|it| it == id);
    Ok(Shown {
        has_reopened_queue: abandoned
            .any(|it| it.at_ms < unmasked_until_ms && is_open(&it.exporter)),
        has_persistent_queue: configs.running.exporters.persistent().next().is_some(),
        has_own_queues: configs.stores_queues_with_uid(),
        is_backed_up: !partition.backlogs_on_disk(uid, &configs).is_empty()
            || !partition.backlogs(uid, &configs).is_empty(),
        ..shown
    })
}
