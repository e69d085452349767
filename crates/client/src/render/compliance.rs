//! The output of `muster compliance`, and the groups of agents that escape an overlay.

use proto::api::{self, GapCause};
use proto::enums::words;

use crate::render::table::table_if_any;
use crate::render::text::{assignment, clean, name_or_uid, or_dash, plural, thousands, timestamp};
use crate::render::{Style, Tone};

/// `-o wide` shows every group, and details in full.
const GROUPS: usize = 20;
const DETAIL_WIDTH: usize = 70;

pub fn report(report: &api::Compliance, style: &Style) -> String {
    if report.rules.is_empty() {
        return String::new();
    }
    let count = |agents: u64, tone: Tone, what: &str| {
        let tone = if agents == 0 { Tone::Quiet } else { tone };
        style.paint(tone, &format!("{} {what}", thousands(agents)))
    };
    let others = [
        (
            report.unaffected,
            "more with no pipeline that an overlay selects",
        ),
        (report.excepted, "more with an accepted exception"),
        (report.absent, "absent and not judged"),
    ];
    let others = others.iter().filter(|(agents, _)| *agents > 0);
    let others: String = others
        .map(|(agents, what)| format!("; {} {what}", thousands(*agents)))
        .collect();
    let summary = format!(
        "{}: {}, {}, {}{others}\nRules: {}\n",
        plural(report.agents, "connected agent"),
        count(report.compliant, Tone::Good, "compliant"),
        count(report.violating, Tone::Bad, "violating"),
        count(report.unknown, Tone::InProgress, "unknown"),
        clean(&report.rules.join(", "))
    );
    let sections = [
        ("By cause", groups(&report.groups, style.wide, style)),
        ("Agents", violations(&report.violations, style)),
        ("Accepted exceptions", exceptions(&report.exceptions, style)),
    ];
    summary + &style.sections(sections)
}

/// The server sorts the groups by size, so without `all` the largest are shown.
pub fn groups(groups: &[api::GapGroup], all: bool, style: &Style) -> String {
    let (shown, rest) = groups.split_at(groups.len().min(if all { usize::MAX } else { GROUPS }));
    let row = |group: &api::GapGroup| {
        vec![
            thousands(group.agents),
            cause(group.cause()),
            or_dash(&group.family),
            or_dash(&group.rule),
            style.fit(or_dash(&group.examples.join(", ")), DETAIL_WIDTH),
        ]
    };
    let headers = [">AGENTS", "CAUSE", "FAMILY", "RULE", "EXAMPLES"];
    let mut text = table_if_any(&headers, shown.iter().map(row));
    if !rest.is_empty() {
        text += &format!(
            "… and {} with {}\n",
            plural(rest.len() as u64, "smaller group"),
            plural(rest.iter().map(|group| group.agents).sum(), "agent")
        );
    }
    text
}

fn violations(violations: &[api::Violation], style: &Style) -> String {
    let row = |it: &api::Violation| {
        let mut row = vec![
            name_or_uid(&it.name, &it.uid),
            assignment(&it.family, &it.role, 0),
            clean(&it.rule),
            cause(it.cause()),
            style.fit(or_dash(&it.detail), DETAIL_WIDTH),
        ];
        row.extend(style.wide.then(|| clean(&it.uid)));
        row
    };
    let mut headers = vec!["NAME", "FAMILY", "RULE", "CAUSE", "DETAIL"];
    headers.extend(style.wide.then_some("UID"));
    table_if_any(&headers, violations.iter().map(row))
}

fn exceptions(exceptions: &[api::AcceptedException], style: &Style) -> String {
    let row = |it: &api::AcceptedException| {
        vec![
            thousands(it.agents),
            clean(&it.rule),
            or_dash(&it.family),
            or_dash(&it.selector),
            timestamp(it.until_ms),
            style.fit(clean(&it.reason), DETAIL_WIDTH),
            style.fit(or_dash(&it.examples.join(", ")), DETAIL_WIDTH),
        ]
    };
    let headers = [
        ">AGENTS", "RULE", "FAMILY", "SELECTOR", "UNTIL", "REASON", "EXAMPLES",
    ];
    table_if_any(&headers, exceptions.iter().map(row))
}

fn cause(cause: GapCause) -> String {
    match cause {
        GapCause::Unspecified => "other".to_owned(),
        cause => words(cause),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pinned() -> api::GapGroup {
        api::GapGroup {
            cause: GapCause::Pinned.into(),
            family: "web".into(),
            agents: 1,
            examples: vec!["web-7".into()],
            rule: "overlay/mask".into(),
            ..Default::default()
        }
    }

    #[test]
    fn causes_come_before_the_agents() {
        let compliance = api::Compliance {
            rules: vec!["overlay/mask".into()],
            agents: 1_200,
            compliant: 1_199,
            violating: 1,
            absent: 2,
            groups: vec![pinned()],
            violations: vec![api::Violation {
                name: "web-7".into(),
                family: "web".into(),
                role: "agent".into(),
                rule: "overlay/mask".into(),
                cause: GapCause::Pinned.into(),
                detail: "no\u{1b}redaction".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        assert_eq!(
            report(&compliance, &Style::default()),
            "\
1,200 connected agents: 1,199 compliant, 1 violating, 0 unknown; 2 absent and not judged
Rules: overlay/mask

By cause
  AGENTS   CAUSE    FAMILY   RULE           EXAMPLES
       1   pinned   web      overlay/mask   web-7

Agents
  NAME    FAMILY      RULE           CAUSE    DETAIL
  web-7   web/agent   overlay/mask   pinned   no redaction
"
        );
    }

    #[test]
    fn omitted_groups_are_counted() {
        let many = vec![pinned(); 200];
        let text = groups(&many, false, &Style::default());
        assert!(
            text.ends_with("… and 180 smaller groups with 180 agents\n"),
            "{text}"
        );
        assert_eq!(groups(&many, true, &Style::default()).lines().count(), 201);
    }
}
