//! The results of commands that change stored objects, such as `muster apply`, and validation findings.

use std::collections::BTreeSet;

use manifest::checks::is_error;
use proto::api;

use crate::render::text::{clean, cut, grouped, indent, plural, prefixed, roles};
use crate::render::{Style, Tone};

pub fn applied(response: &api::ApplyResponse, style: &Style) -> String {
    transferred(response, ADOPTED, style)
}

/// The server reports every change of owner as this value, whether a source gains or releases the object.
const ADOPTED: &str = "adopted";

/// Like [`applied`], but prints `outcome` for the objects whose owner changed.
pub fn transferred(response: &api::ApplyResponse, outcome: &str, style: &Style) -> String {
    if response.results.is_empty() {
        return "no manifests\n".to_owned();
    }
    let mut text = String::new();
    for result in &response.results {
        let object = object(result);
        let (tone, change) = match result.change.as_str() {
            ADOPTED => (Tone::Good, outcome),
            change @ "unchanged" => (Tone::Quiet, change),
            change @ ("pruned" | "deleted" | "deactivated") => (Tone::Bad, change),
            change => (Tone::Good, change),
        };
        text += &format!("{object} {}", style.paint(tone, &clean(change)));
        if result.draft {
            text += &style.paint(Tone::InProgress, ", a draft");
        }
        if !result.rollout.is_empty() {
            text += &format!(", rollout {} started", clean(&result.rollout));
        }
        text.push('\n');
        if result.keep > 0 {
            text += &format!("  {}\n", keep_config(result.keep));
        }
        for why in [&result.not_started, &result.held] {
            if !why.is_empty() {
                text += &format!("  no rollout started: {}\n", clean(why));
            }
        }
        text += &indent(&findings(&result.findings, style), 2);
    }
    text
}

/// One line with the distinct things that the server could not check. `-o json` has all of them.
pub fn not_checked<'a>(
    results: impl IntoIterator<Item = &'a api::apply_response::Result>,
) -> Option<String> {
    const SHOWN: usize = 3;
    const WIDTH: usize = 160;
    let all = results.into_iter().flat_map(|it| &it.not_checked);
    let distinct: BTreeSet<String> = all.map(|it| cut(&clean(it), WIDTH)).collect();
    let more = distinct.len().saturating_sub(SHOWN);
    let more = (more > 0).then(|| format!("and {more} more"));
    let parts: Vec<String> = distinct.into_iter().take(SHOWN).chain(more).collect();
    (!parts.is_empty()).then(|| format!("not checked: {}", parts.join("; ")))
}

/// For example `family/logs r4`.
pub fn object(result: &api::apply_response::Result) -> String {
    let object = clean(&format!("{}/{}", result.kind.to_lowercase(), result.name));
    match result.revision {
        0 => object,
        revision => format!("{object} r{revision}"),
    }
}

/// Says what happens to the agents of a family that is deleted or deactivated.
pub fn keep_config(agents: u64) -> String {
    match agents {
        1 => "1 agent keeps its current config".to_owned(),
        _ => format!("{} keep their current config", plural(agents, "agent")),
    }
}

/// One line for each validation error, warning or note, with all the roles that have it.
pub fn findings(findings: &[api::Finding], style: &Style) -> String {
    let same = |a: &api::Finding, b: &api::Finding| {
        (a.level, &a.path, &a.message) == (b.level, &b.path, &b.message)
    };
    let line = |group: Vec<&api::Finding>| {
        let finding = group[0];
        let (tone, severity) = match (finding.note, is_error(finding)) {
            (true, _) => (Tone::Quiet, "note"),
            (_, true) => (Tone::Bad, "error"),
            (_, false) => (Tone::InProgress, "warning"),
        };
        let roles = prefixed(" ", &roles(group.iter().map(|it| it.role.as_str())));
        let path = prefixed(" ", &finding.path);
        format!(
            "{}{roles}{path}: {}\n",
            style.paint(tone, severity),
            clean(&finding.message)
        )
    };
    grouped(findings, same).into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apply_shows_pruned_objects_and_started_rollouts() {
        let result = |name: &str, change: &str, rollout: &str, not_started: &str| {
            api::apply_response::Result {
                kind: "Family".into(),
                name: name.into(),
                change: change.into(),
                rollout: rollout.into(),
                not_started: not_started.into(),
                ..Default::default()
            }
        };
        let response = api::ApplyResponse {
            results: vec![
                result("pii", "new revision", "r9", ""),
                result("web", "created", "", "it needs 1 approval"),
                result("old", "pruned", "", ""),
            ],
        };
        assert_eq!(
            applied(&response, &Style::default()),
            "\
family/pii new revision, rollout r9 started
family/web created
  no rollout started: it needs 1 approval
family/old pruned
"
        );
    }

    #[test]
    fn what_was_not_checked_is_one_line_without_repeats() {
        let result = |notes: &str| api::apply_response::Result {
            not_checked: notes.split_whitespace().map(str::to_owned).collect(),
            ..Default::default()
        };
        assert_eq!(not_checked(&[result("")]), None);
        let line = not_checked(&[result("a b"), result("a c d e")]).unwrap();
        assert_eq!(line, "not checked: a; b; c; and 2 more");
    }

    #[test]
    fn a_released_object_names_its_former_source() {
        let result = api::apply_response::Result {
            kind: "Family".into(),
            name: "logs".into(),
            change: "adopted".into(),
            ..Default::default()
        };
        let results = vec![result];
        let outcome = "is no longer managed by git";
        assert_eq!(
            transferred(&api::ApplyResponse { results }, outcome, &Style::default()),
            "family/logs is no longer managed by git\n"
        );
    }

    #[test]
    fn apply_shows_the_errors_of_a_draft() {
        let result = api::apply_response::Result {
            kind: "Family".into(),
            name: "pii".into(),
            change: "created".into(),
            revision: 1,
            draft: true,
            findings: vec![api::Finding {
                level: api::Severity::Error.into(),
                message: "its config cannot be merged".into(),
                role: "agent".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let results = vec![result];
        assert_eq!(
            applied(&api::ApplyResponse { results }, &Style::default()),
            "family/pii r1 created, a draft\n  error role agent: its config cannot be merged\n"
        );
    }

    #[test]
    fn apply_shows_each_change_with_its_warnings() {
        let finding = api::Finding {
            level: api::Severity::Warning.into(),
            path: "processors.foo".into(),
            message: "unused".into(),
            role: "agent".into(),
            ..Default::default()
        };
        let result = api::apply_response::Result {
            kind: "Family".into(),
            name: "pii".into(),
            change: "new revision".into(),
            revision: 4,
            findings: vec![finding],
            ..Default::default()
        };
        let text = applied(
            &api::ApplyResponse {
                results: vec![result],
            },
            &Style::default(),
        );
        assert_eq!(
            text,
            "family/pii r4 new revision\n  warning role agent processors.foo: unused\n"
        );
    }
}
