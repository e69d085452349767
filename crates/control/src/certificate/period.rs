//! The statement about a period: the report of `muster leaks`, with the overlay's versions and the failures of that time.

use std::collections::{BTreeMap, BTreeSet};

use formats::certificate::document::Caveat;
use formats::certificate::overlay::SKIPPED;
use formats::certificate::period::{Agent, Gap, Interval, METHOD, Records, Statement, Version};
use formats::certificate::verdict::{self, AgentGap, Note, Verdict};
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::gap::Gap as Cause;
use otelconfig::add::sensitive::status::Status;
use partition::control::{Documents, rollout_state};
use partition::ledger::now_ms;
use primitives::wording::percent;
use proto::api;
use proto::store::{Rollout, RolloutState};
use state::control::history::RolloutSummary;
use state::control::overlays::{exceptions, version_in};

use super::audit::LISTED_MAX;
use super::caveats::OVERRIDDEN;
use super::lines::ACCEPTED;
use super::second;
use crate::context::Context;
use crate::leaks::{self, Counts, Request};
use crate::revisions::overlay_manifest::redacted_manifest;
use crate::rollout::failures;

/// `None` if the overlay has never counted. Blocks like any read of the partitions.
pub fn of_period(
    cx: &Context,
    documents: &Documents,
    name: &str,
    mut request: Request,
    actor: &str,
) -> Option<Statement> {
    let issued_ms = now_ms();
    if request.until_ms == 0 {
        (request.until_ms, request.ends_now) = (issued_ms, true);
    }
    (request.limit, request.history) = (LISTED_MAX, true);
    request.is_signed = true;
    let leaks = leaks::of(cx, documents, name, &request)?;
    let (period, report, total) = (&leaks.period, &leaks.report, leaks.report.total());
    let mut rollouts = in_force(documents, period);
    let own = read(documents, rollouts.remove(&*qualified(name)));
    rollouts.retain(|family, _| request.family.is_empty() || request.family == *family);
    let mut caveats = decisions(documents, &own, period, &request.family);
    caveats.extend(failed(documents, name, rollouts));
    Some(Statement {
        agents: report.agents.iter().map(agent).collect(),
        agents_unlisted: total.agents(|_| true) - report.agents.len() as u64,
        audit: Some(super::audit::of(
            cx,
            documents,
            &leaks,
            &own,
            &request.family,
        )),
        causes: period.causes.iter().map(gap).collect(),
        caveats,
        cluster: documents
            .identity
            .values()
            .map(|it| hex::encode(&it.value.id))
            .collect(),
        complete_to: second(period.complete_ms),
        examined_since: period.examined_since,
        families: report
            .families
            .iter()
            .map(|(name, it)| (name.clone(), records(it)))
            .collect(),
        family: request.family,
        from: second(period.from_ms),
        gaps: period.gaps.iter().map(gap).collect(),
        headline: leaks.verdict.headline.clone(),
        intervals: leaks.history().iter().map(interval).collect(),
        issued_at: second(issued_ms),
        issued_to: actor.to_owned(),
        masked: percent(period.masked),
        method: METHOD.to_owned(),
        overlay: name.to_owned(),
        sample_percent: total.sample_percent.unwrap_or(100),
        to: second(period.to_ms),
        total: records(&total),
        verdict: Some(stated(&leaks.verdict)),
        versions: versions(documents, &own),
        watched: percent(period.watched),
    })
}

fn stated(found: &api::LeakVerdict) -> Verdict {
    let agent = |it: &api::AgentGap| AgentGap {
        cause: Cause::words(it.cause.cast_unsigned()).0.to_owned(),
        detail: it.detail.clone(),
        family: it.family.clone(),
        from: optional(it.from_ms),
        name: it.name.clone(),
        protection: verdict::name(it.protection()).to_owned(),
        to: optional(it.to_ms),
        uid: it.uid.clone(),
    };
    let note = |it: &api::VerdictNote| Note {
        kind: it.kind.clone(),
        text: it.text.clone(),
    };
    Verdict {
        agents: found.agents.iter().map(agent).collect(),
        collectors: found.collectors,
        from: optional(found.from_ms),
        incomplete: found.incomplete.clone(),
        notes: found.notes.iter().map(note).collect(),
        protection: verdict::name(found.protection()).to_owned(),
        to: optional(found.to_ms),
        tolerance: found.tolerance.clone(),
        unknown_agent_seconds: found.unknown_agent_ms.div_ceil(1000),
    }
}

/// An approval that may not have come from another person says so.
fn approvers(documents: &Documents, rollout: &Rollout) -> Vec<String> {
    let revision = documents.revision(&rollout.family, rollout.to);
    let given = revision.iter().flat_map(|it| &it.value.given);
    let names = BTreeSet::from_iter(given.map(|it| match it.caveat.as_str() {
        "" => it.by.clone(),
        caveat => format!("{} (not verified: {caveat})", it.by),
    }));
    names.into_iter().collect()
}

/// For each family and overlay, the last rollout that completed before the period, and then those that ran in it.
fn in_force<'d>(
    documents: &'d Documents,
    period: &api::LeakPeriod,
) -> BTreeMap<&'d str, Vec<&'d RolloutSummary>> {
    let mut by_family: BTreeMap<&str, Vec<&RolloutSummary>> = BTreeMap::new();
    let all = documents.rollouts.summaries();
    for rollout in all.filter(|it| (1..period.to_ms).contains(&it.started_ms)) {
        let own = by_family.entry(&rollout.family).or_default();
        let ended_before = (1..period.from_ms).contains(&rollout.ended_ms);
        // A child beside an open rollout covers only a part of its family, so it replaces no earlier rollout.
        if !ended_before || rollout.is_completed() && rollout.is_beside {
            own.push(rollout);
        } else if rollout.is_completed() {
            *own = vec![rollout];
        }
    }
    by_family
}

fn read<'d>(documents: &'d Documents, summaries: Option<Vec<&RolloutSummary>>) -> Vec<&'d Rollout> {
    let all = summaries.into_iter().flatten();
    all.filter_map(|it| Some(&*documents.rollouts.get(&it.id)?.value))
        .collect()
}

fn versions(documents: &Documents, rollouts: &[&Rollout]) -> Vec<Version> {
    let mut shown = BTreeSet::new();
    let version = |rollout: &&Rollout| {
        let overlay = super::overlay_of(documents, rollout);
        let (sensitive, is_new) = (overlay.sensitive.as_ref(), shown.insert(rollout.to));
        let rules = sensitive.map(|it| it.rules.clone()).unwrap_or_default();
        Version {
            action: sensitive.map_or("", |it| it.action()).to_owned(),
            allowed_keys: rules.allowed_keys,
            allowed_values: rules.allowed_values,
            approved_by: approvers(documents, rollout),
            break_glass: rollout.debt.is_some(),
            ended_at: optional(rollout.ended_ms),
            limits: overlay
                .limits(otelconfig::add::sensitive::Engines::default())
                .unwrap_or_default(),
            manifest: if is_new && sensitive.is_some() {
                redacted_manifest(documents, &rollout.family, rollout.to)
            } else {
                String::new()
            },
            patterns: sensitive
                .iter()
                .flat_map(|it| it.names())
                .map(str::to_owned)
                .collect(),
            rollout: rollout.id.clone(),
            scope: scope(&overlay),
            started_at: second(rollout.started_ms),
            started_by: rollout.actor.clone(),
            state: rollout_state(rollout.state()).name().to_owned(),
            version: rollout.to,
        }
    };
    rollouts.iter().map(version).collect()
}

/// `all families except lab`.
fn scope(overlay: &Overlay) -> String {
    let mut text = match &overlay.families[..] {
        [] => "no family".to_owned(),
        globs if globs.iter().any(|it| it == "*") => "all families".to_owned(),
        globs => format!("families {}", globs.join(", ")),
    };
    for (words, names) in [
        (" of ", &overlay.owners),
        (" except ", &overlay.exclude),
        (", only roles ", &overlay.roles),
    ] {
        if !names.is_empty() {
            text += &(words.to_owned() + &names.join(", "));
        }
    }
    text
}

/// The exceptions and the skipped families of the overlay's rollouts. `only` is a family, or empty.
fn decisions(
    documents: &Documents,
    rollouts: &[&Rollout],
    period: &api::LeakPeriod,
    only: &str,
) -> Vec<Caveat> {
    let concerns = |family: &str| only.is_empty() || family.is_empty() || family == only;
    let (mut caveats, mut listed) = (vec![], BTreeSet::new());
    for rollout in rollouts {
        // An exception takes effect when its version becomes stable.
        let is_stable =
            rollout.state() == RolloutState::Completed && rollout.ended_ms < period.to_ms;
        let spec = documents
            .overlay_spec(&rollout.family, rollout.to)
            .filter(|_| is_stable);
        for it in spec.iter().flat_map(|it| exceptions(&it.exceptions)) {
            if it.is_live(period.from_ms.max(rollout.ended_ms))
                && concerns(&it.family)
                && listed.insert((it.subject(), it.terms()))
            {
                let detail = format!(
                    "{}; in version {}, stable from {}",
                    it.terms(),
                    rollout.to,
                    second(rollout.ended_ms)
                );
                caveats.push(Caveat {
                    by: rollout.actor.clone(),
                    detail,
                    kind: ACCEPTED.to_owned(),
                    subject: it.subject(),
                });
            }
        }
        let planned = rollout.overlay.iter().flat_map(|it| &it.families);
        let skipped = planned.filter(|it| !it.skipped_by.is_empty() && concerns(&it.family));
        caveats.extend(skipped.map(|it| Caveat {
            by: it.skipped_by.clone(),
            detail: it.skip_reason.clone(),
            kind: SKIPPED.to_owned(),
            subject: format!("family {} in version {}", it.family, rollout.to),
        }));
    }
    caveats
}

/// The accepted failures of the configs that had this overlay.
fn failed(
    documents: &Documents,
    overlay: &str,
    rollouts: BTreeMap<&str, Vec<&RolloutSummary>>,
) -> BTreeSet<Caveat> {
    // Finding a rollout's failures reads all rollouts, so it is done only where there can be any.
    let (mut suspects, mut has_failed) = (BTreeSet::new(), BTreeMap::new());
    for rollout in documents.rollouts.summaries() {
        if rollout.has_overrides {
            has_failed.insert(&rollout.family, None);
        }
        let Some(stable) = has_failed.get_mut(&rollout.family) else {
            continue;
        };
        suspects.insert(&rollout.id);
        let original = documents.original_number(&rollout.family, rollout.to);
        if rollout.is_completed()
            && !rollout.is_child
            && *stable.get_or_insert(original) != original
        {
            has_failed.remove(&rollout.family);
        }
    }
    let has_overlay = |it: &&Rollout| {
        documents
            .revision(&it.family, it.to)
            .is_some_and(|it| version_in(&it.value, overlay) != 0)
    };
    let mut caveats = BTreeSet::new();
    for rollout in rollouts
        .into_values()
        .flatten()
        .filter(|it| suspects.contains(&it.id))
        .filter_map(|it| Some(&*documents.rollouts.get(&it.id)?.value))
        .filter(has_overlay)
    {
        let accepted = failures::of(documents, rollout)
            .into_iter()
            .filter(|it| !it.accepted_by.is_empty());
        caveats.extend(accepted.map(|it| Caveat {
            by: it.accepted_by,
            detail: it.reason,
            kind: OVERRIDDEN.to_owned(),
            subject: format!(
                "{} in family {} (rollout {})",
                it.cause, rollout.family, it.rollout
            ),
        }));
    }
    caveats
}

fn optional(at_ms: u64) -> String {
    if at_ms == 0 {
        String::new()
    } else {
        second(at_ms)
    }
}

fn records(counts: &Counts) -> Records {
    Records {
        examined: counts.examined(),
        last_match: optional(counts.last_match_s * 1000),
        leaked: counts.leaked,
        masked: counts.masked(),
        matched: counts.matched(),
        patterns: counts.patterns(),
    }
}

fn agent(agent: &leaks::Agent) -> Agent {
    let (from_s, to_s) = agent.matched_s.unwrap_or_default();
    Agent {
        detail: agent.detail.clone(),
        excepted: agent.status == Status::Excepted,
        family: agent.family.clone(),
        from: second(from_s * 1000),
        matched: agent.matched,
        name: agent.name.clone(),
        to: second(to_s * 1000),
        uid: agent.uid.to_string(),
    }
}

fn gap(gap: &api::LeakGap) -> Gap {
    Gap {
        agent_seconds: gap.agent_ms.div_ceil(1000),
        cause: gap.name.clone(),
        detail: gap.detail.clone(),
        family: gap.family.clone(),
        from: second(gap.from_ms),
        protection: verdict::name(gap.protection()).to_owned(),
        region: gap.region.clone(),
        to: second(gap.to_ms),
    }
}

fn interval(interval: &api::LeakInterval) -> Interval {
    Interval {
        from: second(interval.from_ms),
        matched: interval.matched.ceil() as u64,
        seconds: (interval.to_ms - interval.from_ms) / 1000,
        unwatched_percent: (interval.unwatched * 100.0).ceil() as u32,
    }
}
