//! The output of `muster leaks`.

pub mod incidents;

use formats::certificate::period::METHOD;
use formats::certificate::verdict;
use itertools::Itertools;
use primitives::wording::{duration, percent};
use proto::api::{self, LeakStatus, Protection};
use proto::enums::words;

use crate::render::table::{table, table_if_any};
use crate::render::text::{
    clean, head, name_or_uid, or_dash, plural, prefixed, thousands, timestamp,
};
use crate::render::{Style, Tone};

/// `-o wide` shows every family and source, and details in full.
const FAMILY_LINES: usize = 40;
const BRIEF_LINES: usize = 11;
const DETAIL_WIDTH: usize = 70;
const NAME_WIDTH: usize = 50;

/// `all`: the caller asked for every agent.
pub fn report(leaks: &api::Leaks, all: bool, style: &Style) -> String {
    if leaks.overlays.is_empty() {
        return String::new();
    }
    let mut last = style.if_wide(format!("Method:  {METHOD}\n"));
    for it in &leaks.overlays {
        last += &match leaks.overlays.len() {
            1 => format!(
                "Limits:  {}\n",
                clean(&it.limits).replace("; ", ";\n         ")
            ),
            _ => format!("Limits of {}: {}\n", clean(&it.name), clean(&it.limits)),
        };
    }
    let overlays = leaks.overlays.iter().map(|it| overlay(it, all, style));
    overlays.chain([last]).join("\n")
}

/// The server's sentence, in the colour of its verdict.
pub fn headline(protection: Protection, sentence: &str, style: &Style) -> String {
    let tone = match protection {
        Protection::Protected => Tone::Good,
        Protection::Exposed => Tone::Bad,
        Protection::Unknown => Tone::InProgress,
        Protection::Counted | Protection::Exempt | Protection::Unspecified => Tone::Title,
    };
    style.paint(tone, &clean(sentence))
}

/// Whether the verdict leaves nothing to look into, so that the details wait for `-o wide`.
pub fn is_settled(leaks: &api::OverlayLeaks) -> bool {
    let stated = leaks.verdict.as_ref();
    stated.is_some_and(|it| it.protection() == Protection::Protected && it.incomplete.is_empty())
}

fn overlay(leaks: &api::OverlayLeaks, all: bool, style: &Style) -> String {
    let total = leaks.total.clone().unwrap_or_default();
    let stated = leaks.verdict.clone().unwrap_or_default();
    let is_brief = is_settled(leaks) && !all && !style.wide;
    let detail = |text: String| if is_brief { String::new() } else { text };
    let shown_as = verdict::shown_as(stated.protection(), &stated.incomplete);
    let mut text = headline(shown_as, &stated.headline, style) + "\n";
    if !stated.incomplete.is_empty() {
        text += &format!("Incomplete: {}\n", clean(&stated.incomplete));
    }
    let mut listed = leaks.agents.clone();
    listed.retain(|it| !is_brief || !matches!(it.status(), LeakStatus::Idle | LeakStatus::Waiting));
    // Incidents say the same more briefly.
    let shows_gaps = stated.incidents.is_empty() || style.wide;
    let by_agent = match shows_gaps {
        true => detail(agent_gaps(&stated.agents, style)),
        false => String::new(),
    };
    let named = style.sections([
        ("Incidents", incidents::list(&stated.incidents, style)),
        ("Agents", agents(&listed, style)),
        ("Gaps by agent", by_agent),
        (
            "New agents start exposed",
            stated.exposed_starts.iter().map(exposed_start).collect(),
        ),
    ]);
    if !named.is_empty() {
        text += &(named + "\n");
    }
    for note in &stated.notes {
        text += &format!("{}: {}\n", verdict::label(&note.kind), clean(&note.text));
    }
    let lines = match (style.wide, is_brief) {
        (true, _) => usize::MAX,
        (_, true) => BRIEF_LINES,
        _ => FAMILY_LINES,
    };
    text += &summary(leaks, &total);
    text + &style.sections([
        ("By pattern", style.if_wide(patterns(&total))),
        (
            "By family",
            detail(head(&families(&leaks.families, all || style.wide), lines)),
        ),
        ("By source", head(&sources(&leaks.sources, style), lines)),
        (
            "Gaps",
            detail(
                leaks
                    .period
                    .iter()
                    .filter(|_| shows_gaps)
                    .map(|it| gaps(it, style))
                    .collect(),
            ),
        ),
    ])
}

fn summary(leaks: &api::OverlayLeaks, total: &api::LeakCounts) -> String {
    let statuses = total
        .statuses
        .iter()
        .map(|it| format!("{} {}", thousands(it.agents), status(it.status())));
    let absent = (leaks.absent > 0).then(|| format!("{} absent", thousands(leaks.absent)));
    let statuses = statuses.chain(absent).join(", ");
    let agents = match statuses.as_str() {
        "" if total.examined > 0 => "none with a counted leak",
        "" => "none",
        statuses => statuses,
    };
    let mut text = format!("Overlay: {}\nAgents:  {agents}\n", version(leaks));
    if let Some(it) = &leaks.period {
        let protected = leaks.verdict.as_ref().and_then(|it| it.protected_share);
        text += &(period(it, total, protected) + "\n");
    }
    if total.masked > 0 {
        text += &format!(
            "Masked:  {}, by the native engine\n",
            plural(total.masked, "record")
        );
    }
    if !leaks.outdated.is_empty() {
        text += &format!("Refresh: {}\n", refresh(&leaks.outdated));
    }
    text
}

fn exposed_start(start: &api::ExposedStart) -> String {
    clean(&format!(
        "{}/{}: {}",
        start.family, start.role, start.remedy
    )) + "\n"
}

fn agent_gaps(gaps: &[api::AgentGap], style: &Style) -> String {
    let row = |it: &api::AgentGap| {
        vec![
            name_or_uid(&it.name, &it.uid),
            or_dash(&it.family),
            or_dash(verdict::name(it.protection())),
            timestamp(it.from_ms),
            timestamp(it.to_ms),
            style.fit(or_dash(&it.detail), DETAIL_WIDTH),
        ]
    };
    table_if_any(
        &["NAME", "FAMILY", "VERDICT", "FIRST", "LAST", "DETAIL"],
        gaps.iter().map(row),
    )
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
    let others = leaks.period.iter().flat_map(|it| &it.other_versions);
    let others = others.map(|it| format!("r{it}")).join(", ");
    text += &prefixed("; the period also had ", &others);
    clean(&text)
}

/// What to do about an overlay that an earlier release generated.
pub(super) fn refresh(reason: &str) -> String {
    format!(
        "{}: run `muster apply --refresh-patterns -f FILE`, and roll it out",
        clean(reason)
    )
}

fn period(period: &api::LeakPeriod, total: &api::LeakCounts, protected: Option<f64>) -> String {
    let protected = protected.map_or(String::new(), |it| {
        format!("protected {}, and ", percent(it))
    });
    let mut text = format!(
        "Shares:  {protected}counted {} of agent time, from {} to {}",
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
            "\nMatched: {} of {}",
            thousands(total.matched),
            plural(total.examined, "examined record"),
        );
        if period.leaked > 0 {
            text += &format!("; {} leaked despite masking", thousands(period.leaked));
        }
    }
    text
}

/// By cause, and with `-o wide` also by family and region.
fn gaps(period: &api::LeakPeriod, style: &Style) -> String {
    if period.causes.is_empty() {
        return String::new();
    }
    let columns = if style.wide { 8 } else { 6 };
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
            or_dash(verdict::name(it.protection())),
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
            "VERDICT",
            "DETAIL",
            "FAMILY",
            "REGION",
        ][..columns],
        gaps.iter().map(row),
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
    table_if_any(&["PATTERN", "SIGNAL", ">EXAMINED", ">MATCHED"], rows)
}

/// Without `all`, only the signals that had a match.
fn families(families: &[api::FamilyLeaks], all: bool) -> String {
    let mut rows = vec![];
    for family in families {
        let signals = family.counts.iter().flat_map(|it| &it.signals);
        for signal in signals.filter(|it| all || it.matched > 0) {
            let patterns = signal
                .patterns
                .iter()
                .map(|(name, it)| format!("{} {name}", thousands(*it)))
                .join(", ");
            rows.push(vec![
                or_dash(&family.family),
                clean(&signal.signal),
                thousands(signal.examined),
                thousands(signal.matched),
                or_dash(&patterns),
            ]);
        }
    }
    let headers = ["FAMILY", "SIGNAL", ">EXAMINED", ">MATCHED", "PATTERNS"];
    table_if_any(&headers, rows)
}

fn sources(sources: &[api::LeakSource], style: &Style) -> String {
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
    table_if_any(&headers, sources.iter().map(row))
}

fn agents(agents: &[api::AgentLeaks], style: &Style) -> String {
    let row = |it: &api::AgentLeaks| {
        let mut row = vec![
            name_or_uid(&it.name, &it.uid),
            or_dash(&it.family),
            status(it.status()),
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
    table_if_any(&headers, agents.iter().map(row))
}

fn status(status: LeakStatus) -> String {
    match status {
        LeakStatus::Uncounted | LeakStatus::Blind => words(status) + " (not verified)",
        LeakStatus::Unspecified => "other".to_owned(),
        _ => words(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(protection: Protection) -> String {
        let stated = api::LeakVerdict {
            protection: protection.into(),
            headline: "The verdict".into(),
            agents: vec![api::AgentGap {
                name: "web-1\u{1b}[2J".into(),
                ..Default::default()
            }],
            notes: vec![api::VerdictNote {
                kind: "allowed".into(),
                text: "keys sender".into(),
            }],
            ..Default::default()
        };
        let leaks = api::Leaks {
            overlays: vec![api::OverlayLeaks {
                verdict: Some(stated),
                ..Default::default()
            }],
            unreadable: vec![],
        };
        report(
            &leaks,
            false,
            &Style {
                colour: true,
                ..Style::default()
            },
        )
    }

    #[test]
    fn an_exposure_leads_in_red_then_come_agents_notes_and_the_limits() {
        let text = shown(Protection::Exposed);
        assert!(text.starts_with("\u{1b}[31mThe verdict"), "{text}");
        let parts = ["web-1 [2J", "Allowed: keys sender", "Limits:"];
        assert!(parts.map(|it| text.find(it).unwrap()).is_sorted(), "{text}");
    }

    #[test]
    fn a_protected_fleet_has_one_colour_and_no_table() {
        let text = shown(Protection::Protected);
        let (first, rest) = text.split_once('\n').unwrap();
        assert!(first.starts_with("\u{1b}[32mThe verdict"), "{text}");
        assert!(!rest.contains('\u{1b}') && !rest.contains("NAME"), "{text}");
    }
}
