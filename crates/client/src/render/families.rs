//! The output of `muster families list` and `families diff`.

use comfy_table::Cell;
use proto::api;

use crate::render::applied::findings;
use crate::render::effects;
use crate::render::family::{drift, outdated};
use crate::render::table::table;
use crate::render::text::{clean, clean_lines, cut, indent, lines, or_dash, revision, thousands};
use crate::render::{Style, Tone, generated, status, throughput};

/// Summary lines of a diff are truncated to this many characters. The unified diff below them has whole lines.
const CHANGE_WIDTH: usize = 160;

/// The DRIFT, OUTSIDE and SOURCE columns appear only if some family has a value, or with `-o wide`.
pub fn list(response: &api::ListFamiliesResponse, style: &Style) -> String {
    if response.families.is_empty() {
        return "no families; `muster apply -f FILE` creates one\n".to_owned();
    }
    let has = |of: fn(&api::Family) -> bool| style.wide || response.families.iter().any(of);
    let optional = [
        has(|family| !family.drift.is_empty()),
        has(|family| family.outside_versions > 0),
        has(|family| !family.source.is_empty()),
    ];
    let [drifts, outside, sources] = optional;
    let mut headers = vec![
        "NAME",
        "HEALTH",
        ">SENT/S",
        "OWNER",
        "STABLE",
        "TARGET",
        "LATEST",
        ">AGENTS",
        ">CONVERGED",
        ">FAILED",
        "ROLLOUT",
    ];
    headers.extend(drifts.then_some("DRIFT"));
    headers.extend(outside.then_some(">OUTSIDE"));
    headers.extend(sources.then_some("SOURCE"));
    if style.wide {
        headers.extend([
            "ROLES",
            ">PRECEDENCE",
            "VERSIONS",
            "VERSION POLICY",
            "OWNER CHANGE",
            "DRIFT POLICY",
            ">APPROVALS",
        ]);
    }
    let rows = response.families.iter();
    table(&headers, rows.map(|family| row(family, optional, style)))
        + &outdated(&response.families, style)
}

fn row(family: &api::Family, [drifts, outside, sources]: [bool; 3], style: &Style) -> Vec<Cell> {
    let tone = match family.failed {
        0 => Tone::Quiet,
        _ => Tone::Bad,
    };
    let health = match &family.health {
        Some(claim) => style.cell(status::tone(claim), &clean(&claim.summary).to_lowercase()),
        None => "-".into(),
    };

    let mut row: Vec<Cell> = vec![
        clean(&family.name).into(),
        health,
        throughput::sent(family.throughput.as_ref()).into(),
        or_dash(&family.owner).into(),
        revision(family.stable).into(),
        revision(family.target).into(),
        revision(family.latest).into(),
        thousands(family.owned).into(),
        thousands(family.converged).into(),
        style.cell(tone, &thousands(family.failed)),
        or_dash(&family.rollout).into(),
    ];
    row.extend(drifts.then(|| Cell::new(or_dash(&drift(family)))));
    row.extend(outside.then(|| Cell::new(thousands(family.outside_versions))));
    row.extend(sources.then(|| Cell::new(or_dash(&family.source))));
    if style.wide {
        row.extend([
            or_dash(&family.roles.join(",")).into(),
            family.precedence.to_string().into(),
            or_dash(&super::family::versions(&family.version_counts)).into(),
            or_dash(&family.version_policy).into(),
            or_dash(&family.owner_change).into(),
            or_dash(&family.drift_policy).into(),
            family.approvals.to_string().into(),
        ]);
    }
    row
}

pub fn diff(response: &api::DiffRevisionsResponse, style: &Style) -> String {
    let from = match response.from {
        0 => "nothing".to_owned(),
        from => revision(from),
    };
    let mut text = format!("{from} → {}\n", revision(response.to));
    let roles: Vec<_> = response
        .roles
        .iter()
        .filter(|role| !role.text.is_empty() || !changes(role).is_empty())
        .collect();
    text += &effects::list(&response.effects, style);
    text += &findings(&response.findings, style);
    if !response.setting_changes.is_empty() {
        text += &style.sections([("settings", settings(&response.setting_changes, style))]);
    } else if roles.is_empty() {
        text += "no difference\n";
    }
    for role in roles {
        text += &format!(
            "\n{}\n",
            style.paint(Tone::Title, &format!("role {}", clean(&role.role)))
        );
        let changes = changes(role);
        for change in generated::changes(&lines(&changes), style).lines() {
            text += &indent(&cut(change, CHANGE_WIDTH), 2);
        }
        text += &unified(&generated::unified(&role.text, &changes, style), style);
    }
    text
}

/// One line for each change to a role's configs.
pub fn changes(role: &api::diff_revisions_response::RoleDiff) -> Vec<String> {
    let mut lines = Vec::from_iter(role.config_changes.iter().map(change));
    lines.extend(Some(role.line_endings.clone()).filter(|it| !it.is_empty()));
    lines
}

/// For example, `~ processors.batch.timeout: 1s → 5s`. The text is not sanitised.
pub fn change(change: &api::ConfigChange) -> String {
    let api::ConfigChange {
        path,
        before,
        after,
        ..
    } = change;
    match change.kind() {
        api::ChangeKind::Added => format!("+ {path}: {after}"),
        api::ChangeKind::Removed => format!("- {path}"),
        api::ChangeKind::Changed => format!("~ {path}: {before} → {after}"),
        api::ChangeKind::NotComparable | api::ChangeKind::Unspecified => {
            format!("? {path}: cannot be compared")
        }
    }
}

pub fn settings(changes: &[api::ConfigChange], style: &Style) -> String {
    let line = |change: &api::ConfigChange| {
        let [path, before, after] = [&change.path, &change.before, &change.after].map(|t| clean(t));
        match change.kind() {
            api::ChangeKind::Added => format!("+ {path}: {after}\n"),
            api::ChangeKind::Removed => format!("- {path}: {before}\n"),
            _ => format!("~ {path}: {before} → {after}\n"),
        }
    };
    unified(&changes.iter().map(line).collect::<String>(), style)
}

/// Colours the lines of a unified diff.
pub fn unified(diff: &str, style: &Style) -> String {
    let paint = |line: &str| match line.as_bytes() {
        [b'+', b'+', b'+', ..] | [b'-', b'-', b'-', ..] => style.paint(Tone::Title, line),
        [b'+', ..] => style.paint(Tone::Good, line),
        [b'-', ..] => style.paint(Tone::Bad, line),
        [b'@', b'@', ..] => style.paint(Tone::Quiet, line),
        _ => line.to_owned(),
    };
    clean_lines(diff)
        .lines()
        .map(|line| format!("{}\n", paint(line)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stable_and_target_revisions_are_always_shown() {
        let family = api::Family {
            name: "pii".into(),
            precedence: 100,
            stable: 3,
            target: 4,
            latest: 5,
            owned: 9_412,
            ..Default::default()
        };
        let text = list(
            &api::ListFamiliesResponse {
                families: vec![family],
                ..Default::default()
            },
            &Style::default(),
        );
        assert!(
            text.lines()
                .nth(1)
                .unwrap()
                .starts_with("pii    -             ?   -       r3       r4       r5"),
            "{text}"
        );
    }

    #[test]
    fn optional_columns_appear_when_needed() {
        let plain = api::Family {
            name: "web".into(),
            ..Default::default()
        };
        let owned = api::Family {
            name: "pii".into(),
            source: "git".into(),
            outside_versions: 2,
            drift: vec![api::DriftCount {
                drift_kind: api::DriftKind::Content.into(),
                agents: 3,
            }],
            version_counts: vec![api::VersionCount {
                version: "0.151.0".into(),
                agents: 12,
            }],
            ..Default::default()
        };
        let families = |families| api::ListFamiliesResponse {
            families,
            ..Default::default()
        };
        let without = list(&families(vec![plain.clone()]), &Style::default());
        assert!(without.lines().next().unwrap().ends_with("ROLLOUT"));
        let with = list(&families(vec![plain.clone(), owned]), &Style::default());
        let lines: Vec<&str> = with.lines().collect();
        assert!(
            lines[0].ends_with("ROLLOUT   DRIFT       OUTSIDE   SOURCE"),
            "{with}"
        );
        assert!(
            lines[1].ends_with("-         -                 0   -"),
            "{with}"
        );
        assert!(
            lines[2].ends_with("-         3 content         2   git"),
            "{with}"
        );
        let wide = Style::wide();
        assert!(list(&families(vec![plain]), &wide).contains("VERSION POLICY"));
    }

    #[test]
    fn diff_is_plain_without_colours_and_marked_with() {
        let role = api::diff_revisions_response::RoleDiff {
            role: "agent".into(),
            text: "@@ -1 +1 @@\n-a: 1\n+a: 2\n".into(),
            config_changes: vec![api::ConfigChange {
                kind: api::ChangeKind::Changed.into(),
                path: "a".into(),
                before: "1".into(),
                after: "2".into(),
            }],
            line_endings: "line endings: LF → CRLF".into(),
        };
        let response = api::DiffRevisionsResponse {
            from: 3,
            to: 4,
            roles: vec![role],
            ..Default::default()
        };
        assert_eq!(
            diff(&response, &Style::default()),
            "r3 → r4\n\nrole agent\n  ~ a: 1 → 2\n  line endings: LF → CRLF\n@@ -1 +1 @@\n-a: 1\n+a: 2\n"
        );
        let coloured = diff(
            &response,
            &Style {
                colour: true,
                ..Default::default()
            },
        );
        assert!(
            coloured.contains("\u{1b}[31m-a: 1\u{1b}[0m\n\u{1b}[32m+a: 2\u{1b}[0m\n"),
            "{coloured:?}"
        );
    }

    #[test]
    fn equal_revisions_say_so() {
        let response = api::DiffRevisionsResponse {
            from: 3,
            to: 3,
            ..Default::default()
        };
        assert_eq!(
            diff(&response, &Style::default()),
            "r3 → r3\nno difference\n"
        );
    }
}
