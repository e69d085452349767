//! Gives a report its verdict, and the facts that are stated beside it. The rules are in `fleet::protection::period`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use fleet::protection::Protection;
use fleet::protection::period::{Graded, Summary};
use itertools::Itertools;
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::add::sensitive::status::Status;
use partition::control::Documents;
use primitives::wording::{duration, plural, thousands};
use proto::api::{self, VerdictNote};

use super::counts::protection;
use super::period::{NEARLY_ALL, examined_since};
use super::report::NamedGap;
use super::request::Period;
use super::{Counts, Leaks, Request, incidents};
use crate::context::Context;
use crate::survey::starts::{REMEDY, Start, Starts};

/// Blocks like any read of the partitions.
pub(super) fn add(
    leaks: &mut Leaks,
    cx: &Context,
    documents: &Documents,
    request: &Request,
    period: Period,
) {
    let total = leaks.report.total();
    let [mut summary, present] = summaries(leaks, &total, request, |from_s| {
        examined_since(cx, &leaks.overlay.name, from_s, period, request)
    });
    incidents::complete(&mut leaks.report, &summary, request);

    let versions = leaks
        .period
        .other_versions
        .iter()
        .copied()
        .chain([leaks.version]);
    if !summary.is_recent {
        keep_shared_patterns(&mut summary, documents, leaks);
    }

    let named = leaks
        .report
        .named
        .iter()
        .filter(|it| it.protection == Protection::Exposed || summary.unknown_ms() > 0);
    leaks.verdict = api::LeakVerdict {
        notes: [
            allowed(documents, leaks, versions),
            Vec::from_iter(not_masked_yet(leaks).filter(|_| summary.masks)),
            apart(leaks, &summary, &total),
            Vec::from_iter(unheard(leaks).filter(|_| request.ends_now)),
            interruptions(leaks, &summary),
        ]
        .concat(),
        agents: named.map(agent).collect(),
        incidents: incidents::shown(cx, leaks, request.limit),
        // Time before masking is no part of the share, which would be 100% while most collectors still leak.
        protected_share: (summary.masks && summary.unmasked_now == 0)
            .then(|| protected_share(leaks, &summary, period)),
        exposed_starts: exposed_starts(leaks, cx, documents, request),
        ..conclude(leaks, &summary)
    };
    leaks.period.headline.clone_from(&leaks.verdict.headline);
    leaks.present = api::LeakVerdict {
        notes: allowed(documents, leaks, [leaks.version].into_iter()),
        ..conclude(leaks, &present)
    };
}

/// Of the period, and of the present. `records_after` counts the clean records after a second.
fn summaries(
    leaks: &Leaks,
    total: &Counts,
    request: &Request,
    records_after: impl Fn(u64) -> u64,
) -> [Summary; 2] {
    let mut summary = summary(leaks, total, request);
    // The records of a headline are all from after the last time in which a match could leave.
    let after = |summary: &Summary, verdicts: &[Protection], leaked_s: u64| {
        let from_s = verdicts
            .iter()
            .filter_map(|it| summary.extent(*it))
            .map(|it| it.to_s)
            .fold(leaked_s, u64::max);
        let is_later = summary.masks && from_s > summary.examined_from_s;
        match is_later.then(|| records_after(from_s)) {
            None => (summary.examined, summary.examined_from_s),
            Some(0) if request.until_ms == 0 => (leaks.report.collectors.examined_now, 0),
            Some(0) => (summary.examined, 0),
            Some(records) => (records, from_s),
        }
    };
    let ended = [
        Protection::BeforeMasking,
        Protection::Updating,
        Protection::Exposed,
    ];
    let mut present = present(leaks, total, summary.clone());
    (present.examined, present.examined_from_s) = after(
        &summary,
        &ended,
        if summary.leakers > 0 {
            summary.last_match_s
        } else {
            0
        },
    );
    (summary.examined, summary.examined_from_s) =
        after(&summary, &ended[..if summary.is_recent { 2 } else { 1 }], 0);
    [summary, present]
}

/// Leaves only the patterns that every masking version of the period had, if they share any.
fn keep_shared_patterns(summary: &mut Summary, documents: &Documents, leaks: &Leaks) {
    let mut shared = summary.patterns.clone();
    for version in &leaks.period.other_versions {
        let other = documents.overlay(&leaks.overlay.name, *version);
        if let Some(masking) = other.as_ref().and_then(|it| it.masking()) {
            shared.retain(|name| masking.names().any(|it| it == name));
        }
    }

    if !shared.is_empty() {
        summary.patterns = shared;
    }
}

/// Of the agent time that is not stated apart. Time without a known number of agents counts by its part of the period.
fn protected_share(leaks: &Leaks, summary: &Summary, period: Period) -> f64 {
    let incidents = &leaks.report.incidents;
    let exposed_ms = summary
        .extent(Protection::Exposed)
        .map_or(0, |it| it.agent_ms);
    let leaked_s: u64 = incidents
        .iter()
        .filter(|it| it.is_leak())
        .map(|it| it.agent_s)
        .sum();
    let all_ms = summary.protected_ms + exposed_ms + summary.unknown_ms();
    if incidents.is_empty() {
        return if all_ms > 0 { 1.0 } else { 0.0 };
    }

    let without_agents = incidents.iter().filter(|it| it.agent_s == 0);
    let unseen_s: u64 = without_agents.map(|it| it.to_s - it.from_s).sum();
    let seen = 1.0 - unseen_s as f64 / period.seconds().max(1) as f64;
    let protected_ms = summary.protected_ms.saturating_sub(leaked_s * 1000);
    (seen * protected_ms as f64 / all_ms.max(1) as f64).clamp(0.0, NEARLY_ALL)
}

fn clock(at_s: u64) -> String {
    crate::time::second(at_s * 1000)
}

fn summary(leaks: &Leaks, total: &Counts, request: &Request) -> Summary {
    let (collectors, period, [examined, matched]) =
        (&leaks.report.collectors, &leaks.period, total.under(true));
    let mut summary = Summary {
        masks: leaks.masks(),
        tolerance_ppm: leaks.overlay.tolerance_ppm,
        is_recent: request.is_recent(),
        ends_uncovered: false,
        collectors: collectors
            .all
            .max(collectors.exposed)
            .max(total.agents(|_| true)),
        examined: if leaks.masks() {
            examined.saturating_sub(matched)
        } else {
            total.examined()
        },
        examined_from_s: total
            .masked_from_s
            .filter(|_| leaks.masks())
            .unwrap_or(total.period_ms()[0] / 1000),
        sample_percent: total.sample_percent,
        matched: total.matched(),
        leaked: total.leaked,
        leakers: total.agents(Status::is_violation),
        last_match_s: total.last_match_s,
        exposed: collectors.exposed,
        exposed_now: collectors.exposed_now,
        unknown_now: total
            .agents(|it| it == Status::Uncounted)
            .saturating_sub(collectors.masked_uncounted_now),
        silent_now: collectors.silent_now,
        assumed_now: collectors.assumed_now,
        vanished: collectors.vanished.iter().cloned().collect(),
        unmasked_now: collectors.unmasked_now.values().sum(),
        uncounted_now: total.agents(|it| matches!(it, Status::Uncounted | Status::Blind)),
        counting_now: collectors.counting_now,
        has_exceptions: total.agents(|it| it == Status::Excepted) > 0,
        protected_ms: (total.masked_ms + total.uncounted_ms).saturating_sub(total.retracted_ms),
        patterns: leaks.patterns(),
        pending_from_s: match request.until_ms != 0
            && !request.ends_now
            && period.complete_ms < period.to_ms
        {
            true => period.complete_ms / 1000,
            false => 0,
        },
        gaps: leaks.report.all_graded(),
    };
    summary.ends_uncovered = match request.until_ms == 0 || request.ends_now {
        true if leaks.is_removed => true,
        _ => request.until_ms != 0 && summary.masked_from_s() * 1000 >= period.to_ms,
    };
    if !request.selects_agents() {
        // Forgotten agents have left only their time.
        let average =
            total.watched_ms / period.to_ms.saturating_sub(total.period_ms()[0]).max(1_000);
        summary.collectors = summary
            .collectors
            .max(average)
            .max((summary.examined + summary.protected_ms).min(1));
    }
    summary
}

/// Leaves out what has ended: earlier gaps, and the matches of collectors that have stopped.
fn present(leaks: &Leaks, total: &Counts, summary: Summary) -> Summary {
    let leaking = leaks
        .report
        .agents
        .iter()
        .filter(|it| it.status == Status::Leaking);
    Summary {
        collectors: total.agents(|_| true),
        leaked: leaking.map(|it| it.matched).sum(),
        leakers: total.agents(|it| it == Status::Leaking),
        gaps: Graded::from_iter(
            summary
                .gaps
                .clone()
                .into_iter()
                .filter(|it| it.0.1 == Gap::MissingRegion as u32),
        ),
        ..summary
    }
}

fn conclude(leaks: &Leaks, summary: &Summary) -> api::LeakVerdict {
    let conclusion = summary.conclude(clock);
    api::LeakVerdict {
        protection: protection(conclusion.protection).into(),
        headline: conclusion.headline,
        collectors: summary.collectors,
        from_ms: leaks.period.from_ms.max(if summary.masks {
            summary.masked_from_s() * 1000
        } else {
            0
        }),
        to_ms: leaks.period.complete_ms,
        unknown_agent_ms: summary.unknown_ms(),
        tolerance: leaks.overlay.tolerance().unwrap_or_default(),
        incomplete: conclusion.incomplete.unwrap_or_default(),
        ..api::LeakVerdict::default()
    }
}

fn note(kind: &str, text: String) -> VerdictNote {
    VerdictNote {
        kind: kind.to_owned(),
        text,
    }
}

/// What any of these versions lets through.
fn allowed(
    documents: &Documents,
    leaks: &Leaks,
    versions: impl Iterator<Item = u64>,
) -> Vec<VerdictNote> {
    let all = Vec::from_iter(versions.filter_map(|it| {
        documents
            .overlay_spec(&leaks.overlay.name, it)?
            .sensitive
            .as_ref()
    }));
    let keys = BTreeSet::from_iter(all.iter().flat_map(|it| &it.allowed_keys).cloned());
    let values = BTreeSet::from_iter(all.iter().flat_map(|it| &it.allowed_values).cloned());
    let lists = [("keys", keys), ("values", values)]
        .into_iter()
        .filter(|it| !it.1.is_empty());
    lists
        .map(|(what, all)| {
            note(
                "allowed",
                format!("{what} {}", Vec::from_iter(all).join(", ")),
            )
        })
        .collect()
}

/// The families with the most collectors that masking has yet to reach.
fn not_masked_yet(leaks: &Leaks) -> Option<VerdictNote> {
    const FAMILIES_MAX: usize = 10;
    let all = &leaks.report.collectors.unmasked_now;
    let largest = all
        .iter()
        .sorted_by_key(|it| Reverse(it.1))
        .take(FAMILIES_MAX);
    let mut parts = Vec::from_iter(largest.map(|(family, collectors)| match family.as_str() {
        "" => format!("{} without a family", thousands(*collectors)),
        _ => format!("{} in {family}", thousands(*collectors)),
    }));
    parts.extend(
        (all.len() > FAMILIES_MAX).then(|| format!("more in {} others", all.len() - FAMILIES_MAX)),
    );

    (!all.is_empty()).then(|| {
        note(
            "not covered",
            format!("collectors that do not mask yet: {}", parts.join(", ")),
        )
    })
}

/// A certificate that ends now is never pending, so it says where it runs ahead of the agents' reports.
fn unheard(leaks: &Leaks) -> Option<VerdictNote> {
    let since_s = leaks
        .report
        .unheard_s
        .filter(|it| Some(*it) < leaks.report.complete_s)?;
    let text = format!(
        "the time since {}, for collectors that have not reported since",
        clock(since_s)
    );
    Some(note("not covered", text))
}

/// The time that the verdict makes no claim about.
fn apart(leaks: &Leaks, summary: &Summary, total: &Counts) -> Vec<VerdictNote> {
    let agent_time = |cause: Gap| {
        summary
            .gaps
            .get(&(Protection::OutOfScope, cause as u32))
            .map(|it| format!("{} of agent time", duration(it.agent_ms.max(1_000))))
    };
    let leaked = if summary.leakers > 0 {
        summary.leaked
    } else {
        0
    };
    let matches = Some(total.under(true)[1].saturating_sub(leaked))
        .filter(|it| *it > 0)
        .map(|it| format!("{} left unmasked", plural(it, "matching record")));
    let mut notes = Vec::from_iter(
        [matches, agent_time(Gap::Excepted)]
            .into_iter()
            .flatten()
            .map(|it| note("excepted", it + " under an accepted exception")),
    );
    notes.extend(agent_time(Gap::NotSelected).map(|it| {
        note(
            "not selected",
            it + " in families or roles that the overlay leaves out",
        )
    }));
    if let Some(it) = summary
        .extent(Protection::BeforeMasking)
        .filter(|_| summary.masks)
    {
        notes.push(note(
            "not covered",
            format!(
                "the time until {}, before masking was rolled out",
                clock(it.to_s)
            ),
        ));
    }
    if let Some(it) = summary.extent(Protection::Updating) {
        notes.push(note(
            "not covered",
            format!(
                "new rules while they were rolled out, for {} of agent time until {}",
                duration(it.agent_ms.max(1_000)),
                clock(it.to_s)
            ),
        ));
    }
    for (sentence, agents) in &leaks.report.unreadable_sources {
        notes.push(note(
            "not covered",
            format!("on {} at present, {sentence}", plural(*agents, "collector")),
        ));
    }
    if let Some(tolerance) = leaks
        .overlay
        .tolerance()
        .filter(|_| summary.unknown_ms() > 0)
    {
        notes.push(note("tolerance", format!("{} of agent time is unknown; up to {tolerance} may be, in stretches of up to ten minutes", duration(summary.unknown_ms().max(1_000)))));
    }
    notes
}

fn interruptions(leaks: &Leaks, summary: &Summary) -> Vec<VerdictNote> {
    let restored = summary
        .gaps
        .get(&(Protection::Unknown, Gap::Restored as u32));
    let restored = restored.map(|it| {
        note(
            "restore",
            format!(
                "a restore from a backup lost the evidence from {} to {}",
                clock(it.from_s),
                clock(it.to_s)
            ),
        )
    });
    let outages = leaks.report.outages.iter().map(|[from_s, to_s]| {
        note(
            "outage",
            format!(
                "Muster was down or changed its leader between {} and {}",
                clock(*from_s),
                clock(*to_s)
            ),
        )
    });
    restored.into_iter().chain(outages).collect()
}

fn agent(gap: &NamedGap) -> api::AgentGap {
    let detail = match &*gap.detail {
        "" if gap.protection == Protection::Exposed && gap.cause == Gap::Starting as u32 => {
            "it ran its local config unmasked until its first offer"
        }
        "" => Gap::words(gap.cause).1,
        detail => detail,
    };
    api::AgentGap {
        uid: gap.uid.to_string(),
        name: gap.name.clone(),
        family: gap.family.clone(),
        protection: protection(gap.protection).into(),
        cause: gap.cause.cast_signed(),
        detail: detail.to_owned(),
        from_ms: gap.from_s * 1000,
        to_ms: gap.to_s * 1000,
    }
}

/// A host restarts with its last remote config, so a role of hosts is named only while new ones arrive.
fn exposed_starts(
    leaks: &Leaks,
    cx: &Context,
    documents: &Documents,
    request: &Request,
) -> Vec<api::ExposedStart> {
    if request.until_ms != 0 || request.limit == 0 {
        return vec![];
    }
    let query = Starts {
        family: request.family.clone(),
        selector: request.selector.clone(),
    };
    let had_one = |it: &Start| {
        leaks.report.families.get(&it.family).is_some_and(|it| {
            it.graded
                .contains_key(&(Protection::Exposed, Gap::Starting as u32))
        })
    };
    let all = query.exposed(cx, &leaks.overlay, |family| {
        documents.stable_revision(family)
    });
    all.into_iter()
        .filter(|it| it.has_pods || had_one(it))
        .map(|it| api::ExposedStart {
            family: it.family,
            role: it.role,
            remedy: REMEDY.to_owned(),
        })
        .collect()
}
