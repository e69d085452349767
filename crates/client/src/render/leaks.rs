//! The output of `muster leaks`.

use formats::certificate::period::METHOD;
use primitives::wording::{duration, percent};
use proto::api::{self, LeakStatus};

use crate::render::table::table;
use crate::render::text::{clean, head, or_dash, plural, thousands, timestamp};
use crate::render::{Style, Tone};

/// `-o wide` shows every family and source, and details in full.
const FAMILY_LINES: usize = 40;
const DETAIL_WIDTH: usize = 70;
const NAME_WIDTH: usize = 50;

pub fn report(leaks: &api::Leaks, style: &Style) -> String {
    let overlays = leaks.overlays.iter().map(|it| overlay(it, style));
    overlays.collect::<Vec<_>>().join("\n")
}

fn overlay(leaks: &api::OverlayLeaks, style: &Style) -> String {
    let total = leaks.total.clone().unwrap_or_default();
    let statuses = total.statuses.iter().map(|it| {
        let (name, tone) = status(it.status());
        style.paint(tone, &format!("{} {name}", thousands(it.agents)))
    });
    let absent = (leaks.absent > 0).then(|| format!("{} absent", thousands(leaks.absent)));
    let mut summary = format!(
        "{}\nOverlay: {}\nAgents:  {}\nLimits:  {}\nMethod:  {METHOD}\n",
        leaks
            .period
            .as_ref()
            .map_or_else(|| headline(&total, style), |it| period(it, &total, style)),
        version(leaks),
        Some(statuses.chain(absent).collect::<Vec<_>>().join(", "))
            .filter(|it| !it.is_empty())
            .as_deref()
            .unwrap_or(if total.examined > 0 {
                "none leaked"
            } else {
                "none"
            }),
        clean(&leaks.limits),
    );
    if total.masked > 0 {
        summary += &format!(
            "Masked:  {}, by the native engine\n",
            plural(total.masked, "record")
        );
    }
    if !leaks.outdated.is_empty() {
        summary += &format!(
            "Refresh: {}\n",
            style.paint(Tone::Bad, &refresh(&leaks.outdated))
        );
    }
    let lines = if style.wide { usize::MAX } else { FAMILY_LINES };
    summary
        + &style.sections([
            ("By pattern", patterns(&total)),
            ("By family", head(&families(&leaks.families), lines)),
            ("By source", head(&sources(&leaks.sources, style), lines)),
            (
                "Gaps",
                leaks.period.iter().map(|it| gaps(it, style)).collect(),
            ),
            ("Agents", agents(&leaks.agents, style)),
        ])
}

fn version(leaks: &api::OverlayLeaks) -> String {
    let action = if leaks.masks { "mask" } else { "count" };
    let (tense, end) = if leaks.removed {
        ("ed", ", and has been removed")
    } else {
        ("s", "")
    };
    let mut text = format!(
        "{} r{} {action}{tense} {}{end}",
        leaks.name,
        leaks.version,
        leaks.patterns.join(", ")
    );
    let others = Vec::from_iter(
        leaks
            .period
            .iter()
            .flat_map(|it| &it.other_versions)
            .map(|it| format!("r{it}")),
    );
    if !others.is_empty() {
        text += &format!("; the period also had {}", others.join(", "));
    }
    clean(&text)
}

/// What to do about an overlay that an earlier release generated. An older server gives no reason.
pub(super) fn refresh(reason: &str) -> String {
    let reason = if reason.is_empty() {
        "newer ones are available"
    } else {
        reason
    };
    format!(
        "{}: run `muster apply --refresh-patterns -f FILE`, and roll it out",
        clean(reason)
    )
}

fn period(period: &api::LeakPeriod, total: &api::LeakCounts, style: &Style) -> String {
    let tone = match (period.leaked, total.matched, total.examined) {
        (1.., ..) => Tone::Bad,
        (_, 0, 1..) => Tone::Good,
        _ => Tone::InProgress,
    };
    let mut text = format!(
        "{}\nWatched: {} of agent time, from {} to {}",
        style.paint(tone, &clean(&period.headline)),
        percent(period.watched),
        timestamp(period.from_ms),
        timestamp(period.to_ms),
    );
    if period.complete_ms < period.to_ms {
        text += &format!(
            "; counts for the last {} are still to come",
            duration(period.to_ms - period.complete_ms)
        );
    }
    if total.matched > 0 {
        text += &format!(
            "\nMatched: {} of {}; {} should have been masked",
            thousands(total.matched),
            plural(total.examined, "examined record"),
            thousands(period.leaked)
        );
    }
    text
}

/// By cause, and with `-o wide` also by family and region.
fn gaps(period: &api::LeakPeriod, style: &Style) -> String {
    if period.causes.is_empty() {
        return String::new();
    }
    let columns = if style.wide { 7 } else { 5 };
    let row = |it: &api::LeakGap| {
        let time = if it.agent_ms == 0 {
            "unknown".to_owned()
        } else {
            duration(it.agent_ms)
        };
        let detail = style.fit(clean(&it.detail), DETAIL_WIDTH);
        [
            clean(&it.name),
            timestamp(it.from_ms),
            timestamp(it.to_ms),
            time,
            detail,
            or_dash(&it.family),
            or_dash(&it.region),
        ][..columns]
            .to_vec()
    };
    let gaps = if style.wide {
        &period.gaps
    } else {
        &period.causes
    };
    table(
        &[
            "CAUSE",
            "FIRST",
            "LAST",
            ">AGENT TIME",
            "DETAIL",
            "FAMILY",
            "REGION",
        ][..columns],
        gaps.iter().map(row),
    )
}

/// For a server that stores no evidence.
fn headline(total: &api::LeakCounts, style: &Style) -> String {
    if total.examined == 0 {
        return style.paint(Tone::InProgress, "No record was examined");
    }
    let figure = format!(
        "{} of {} matched",
        thousands(total.matched),
        plural(total.examined, "examined record")
    );
    let sample = match total.sample_percent {
        100 => String::new(),
        percent => format!(", in a sample of {percent}%"),
    };
    let last = match total.last_from_ms > total.from_ms {
        true => format!(" (the last agent from {})", timestamp(total.last_from_ms)),
        false => String::new(),
    };
    format!(
        "{}{sample}, from {}{last} to {}",
        style.paint(
            if total.matched == 0 {
                Tone::Good
            } else {
                Tone::Bad
            },
            &figure
        ),
        timestamp(total.from_ms),
        timestamp(total.to_ms)
    )
}

fn patterns(total: &api::LeakCounts) -> String {
    let mut rows = vec![];
    for signal in &total.signals {
        rows.extend(signal.patterns.iter().map(|(pattern, matched)| {
            vec![
                clean(pattern),
                clean(&signal.signal),
                thousands(signal.examined),
                thousands(*matched),
            ]
        }));
    }
    rows.sort();
    match rows.is_empty() {
        true => String::new(),
        false => table(&["PATTERN", "SIGNAL", ">EXAMINED", ">MATCHED"], rows),
    }
}

fn families(families: &[api::FamilyLeaks]) -> String {
    let mut rows = vec![];
    for family in families {
        for signal in family.counts.iter().flat_map(|it| &it.signals) {
            let patterns = signal
                .patterns
                .iter()
                .map(|(name, it)| format!("{} {name}", thousands(*it)));
            rows.push(vec![
                or_dash(&family.family),
                clean(&signal.signal),
                thousands(signal.examined),
                thousands(signal.matched),
                or_dash(&patterns.collect::<Vec<_>>().join(", ")),
            ]);
        }
    }
    match rows.is_empty() {
        true => String::new(),
        false => table(
            &["FAMILY", "SIGNAL", ">EXAMINED", ">MATCHED", "PATTERNS"],
            rows,
        ),
    }
}

fn sources(sources: &[api::LeakSource], style: &Style) -> String {
    if sources.is_empty() {
        return String::new();
    }
    let row = |it: &api::LeakSource| {
        vec![
            or_dash(&it.family),
            style.fit(or_dash(&it.service), NAME_WIDTH),
            clean(&it.signal),
            style.fit(clean(&it.field), NAME_WIDTH),
            clean(&it.pattern),
            thousands(it.matched),
            thousands(it.masked),
        ]
    };
    let headers = [
        "FAMILY", "SERVICE", "SIGNAL", "FIELD", "PATTERN", ">MATCHED", ">MASKED",
    ];
    table(&headers, sources.iter().map(row))
}

fn agents(agents: &[api::AgentLeaks], style: &Style) -> String {
    if agents.is_empty() {
        return String::new();
    }
    let row = |it: &api::AgentLeaks| {
        let mut row = vec![
            clean(if it.name.is_empty() {
                &it.uid
            } else {
                &it.name
            }),
            or_dash(&it.family),
            status(it.status()).0.to_owned(),
            thousands(it.examined),
            thousands(it.matched),
            style.fit(or_dash(&it.detail), DETAIL_WIDTH),
        ];
        if style.wide {
            row.extend([clean(&it.uid), timestamp(it.last_match_ms)]);
        }
        row
    };
    let mut headers = vec![
        "NAME",
        "FAMILY",
        "STATUS",
        ">EXAMINED",
        ">MATCHED",
        "DETAIL",
    ];
    if style.wide {
        headers.extend(["UID", "LAST MATCH"]);
    }
    table(&headers, agents.iter().map(row))
}

fn status(status: LeakStatus) -> (&'static str, Tone) {
    match status {
        LeakStatus::Leaking => ("leaking", Tone::Bad),
        LeakStatus::Leaked => ("leaked", Tone::Bad),
        LeakStatus::Matched => ("matched", Tone::Bad),
        LeakStatus::Uncounted => ("uncounted (not verified)", Tone::InProgress),
        LeakStatus::Blind => ("blind (not verified)", Tone::InProgress),
        LeakStatus::Waiting => ("waiting (not verified)", Tone::InProgress),
        LeakStatus::Idle => ("idle (not verified)", Tone::InProgress),
        LeakStatus::Excepted => ("excepted", Tone::Quiet),
        LeakStatus::Clean => ("clean", Tone::Good),
        LeakStatus::Unspecified => ("other", Tone::InProgress),
    }
}
