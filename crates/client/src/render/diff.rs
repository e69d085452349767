//! What `muster diff` says, as sections that are printed for a terminal here and as Markdown in `markdown`.

use itertools::Itertools;
use proto::api;

use crate::render::applied::{findings, keep_config, not_checked, object};
use crate::render::families::{settings, unified};
use crate::render::text::{clean, clean_lines, head, indent, lines, plural, prefixed};
use crate::render::{
    Style, Tone, content, effects, generated, leak_tests, overlays, preview, restart_risks,
};

/// All that `muster diff` has found.
#[derive(Default, serde::Serialize)]
pub struct Diff {
    #[serde(flatten)]
    pub response: api::DiffManifestsResponse,
    /// For each changed family, what its edit does to records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub content: Vec<api::ReviewContentResponse>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// `apply` would refuse the manifests.
    Invalid,
    /// So many rollouts would not start.
    Refused(u64),
    Passes,
}

impl Verdict {
    pub fn of(response: &api::DiffManifestsResponse) -> Self {
        let refused = response.objects.iter().filter(|it| !it.refusals.is_empty());
        match refused.count() {
            _ if !response.errors.is_empty() || !response.problems.is_empty() => Verdict::Invalid,
            0 => Verdict::Passes,
            refused => Verdict::Refused(refused as u64),
        }
    }
}

/// The sections about one object, or about all of them.
pub struct Chapter {
    /// Empty for the chapter about all objects.
    pub heading: String,
    pub sections: Vec<Section>,
}

pub struct Section {
    pub title: &'static str,
    pub layout: Layout,
    /// Sanitised, without colours, and not empty.
    pub body: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// One sentence a line.
    List,
    /// Lines that begin with `+` or `-` are changes.
    Diff,
    Preformatted,
}

pub fn text(diff: &Diff, style: &Style) -> String {
    let mut text = format!("{}\n", summary(&diff.response));
    for chapter in chapters(diff, usize::MAX, style) {
        if !chapter.heading.is_empty() {
            text += &style.paint(Tone::Title, &format!("\n== {}", chapter.heading));
            text.push('\n');
        }
        text += &style.sections(chapter.sections.into_iter().map(|it| match it.layout {
            Layout::Diff => (it.title, unified(&it.body, style)),
            Layout::List | Layout::Preformatted => (it.title, it.body),
        }));
    }
    text
}

/// One line that has no text from manifests or agents.
pub fn summary(response: &api::DiffManifestsResponse) -> String {
    let all = response.objects.len() as u64;
    let changed = response.objects.iter().filter(|it| is_changed(it)).count();
    let changes = match changed {
        0 => format!("No changes in {}", plural(all, "object")),
        changed => format!("{changed} of {} would change", plural(all, "object")),
    };
    match Verdict::of(response) {
        Verdict::Invalid => "The manifests would be refused".to_owned(),
        Verdict::Refused(count) => format!(
            "{changes}, but {} would not start",
            plural(count, "rollout")
        ),
        Verdict::Passes => changes,
    }
}

/// The effects and refusals of all objects, then each object that changes. `diff_lines` limits each group's diff.
pub fn chapters(
    Diff { response, content }: &Diff,
    diff_lines: usize,
    style: &Style,
) -> Vec<Chapter> {
    let style = &Style {
        colour: false,
        ..style.clone()
    };
    let results = response.objects.iter().filter_map(|it| it.result.as_ref());
    let of_each = |body: &dyn Fn(&api::ObjectDiff) -> String| {
        let with_name = |it: &api::ObjectDiff| {
            let name = it.result.as_ref().map(object).unwrap_or_default();
            let line = |line| format!("{name}: {line}\n");
            body(it).lines().map(line).collect::<String>()
        };
        response.objects.iter().map(with_name).collect::<String>()
    };
    let held = |it: &api::ObjectDiff| clean(it.result.as_ref().map_or("", |it| &it.held));
    let risks = |it: &api::ObjectDiff| {
        lines(&restart_risks::lines(
            it.preview.as_ref().map_or(&[], |it| &it.restart_risks),
        ))
    };
    let overview = [
        ("Errors", errors(response)),
        (
            "Effects",
            effects::list(&all_effects(response, diff_lines != usize::MAX), style),
        ),
        ("Refusals", of_each(&|it| lines(&it.refusals))),
        (
            "Warnings",
            of_each(&|it| findings(&findings_of(it).1, style)),
        ),
        ("Restart risks", of_each(&risks)),
        ("Not rolled out", of_each(&held)),
    ];
    let overview = overview.map(|(title, body)| (title, Layout::List, body));
    let mut chapters = vec![chapter(String::new(), overview)];

    // It comes before the diffs of all objects, which a comment may have no room for.
    let of_family = |it: &api::ReviewContentResponse| match content::changes(it) {
        none if none.is_empty() => none,
        changes => format!("family/{}\n{}", clean(&it.family), indent(&changes, 2)),
    };
    let records = (
        content::TITLE,
        Layout::Preformatted,
        content.iter().map(of_family).collect(),
    );
    chapters.push(chapter(String::new(), [records]));

    let shown = response
        .objects
        .iter()
        .filter(|it| is_changed(it) || it.preview.is_some());
    chapters.extend(shown.map(|it| object_chapter(it, diff_lines, style)));
    let note = not_checked(results).unwrap_or_default();
    let note = note.trim_start_matches("not checked: ").to_owned();
    chapters.push(chapter(
        String::new(),
        [("Not checked", Layout::List, note)],
    ));
    chapters
}

fn chapter(
    heading: String,
    sections: impl IntoIterator<Item = (&'static str, Layout, String)>,
) -> Chapter {
    let sections = sections.into_iter().filter(|(_, _, body)| !body.is_empty());
    let sections = sections.map(|(title, layout, body)| Section {
        title,
        layout,
        body,
    });
    Chapter {
        heading,
        sections: sections.collect(),
    }
}

fn is_changed(diff: &api::ObjectDiff) -> bool {
    diff.result
        .as_ref()
        .is_some_and(|it| it.change != "unchanged")
}

fn errors(response: &api::DiffManifestsResponse) -> String {
    let located = |it: &api::ManifestProblem| {
        let file = match it.file.as_str() {
            "" => it.path.clone().into(),
            file => std::path::Path::new(&it.path).with_file_name(file),
        };
        clean(&format!(
            "{}:{}: {}",
            file.display(),
            it.line.max(1),
            it.message
        )) + "\n"
    };
    match response.problems.is_empty() {
        true => clean_lines(&response.errors.join("\n")),
        false => response.problems.iter().map(located).collect(),
    }
}

/// The effects of all objects, each behind its object's name.
fn all_effects(response: &api::DiffManifestsResponse, is_short: bool) -> Vec<api::Effect> {
    /// So many of every kind fit into one section of a comment.
    const PER_KIND: usize = 4;
    let named = |diff: &api::ObjectDiff| {
        let (name, mut effects) = (
            diff.result.as_ref().map(object).unwrap_or_default(),
            effects_of(diff),
        );
        effects
            .iter_mut()
            .for_each(|it| it.message = format!("{name}: {}", it.message));
        effects
    };
    let all: Vec<_> = response.objects.iter().flat_map(named).collect();
    match is_short {
        true => effects::first_of_each_kind(&all, PER_KIND),
        false => all,
    }
}

/// A preview compares with what the agents run. The diff of revisions adds the roles and rows that have no agents yet.
fn effects_of(diff: &api::ObjectDiff) -> Vec<api::Effect> {
    let of_preview = diff.preview.iter().flat_map(|it| &it.effects);
    let of_revisions = diff.revisions.iter().flat_map(|it| &it.effects);
    let all = of_preview.chain(of_revisions);
    let distinct = all.unique_by(|&it| (it.kind, &it.role, &it.subject, &it.signals));
    distinct.cloned().collect()
}

/// The notes, and the other findings. The three parts of the response repeat some.
fn findings_of(diff: &api::ObjectDiff) -> (Vec<api::Finding>, Vec<api::Finding>) {
    let of_result = diff.result.iter().flat_map(|it| &it.findings);
    let of_revisions = diff.revisions.iter().flat_map(|it| &it.findings);
    let of_preview = diff.preview.iter().flat_map(|it| &it.findings);
    let all = of_result.chain(of_revisions).chain(of_preview);
    let distinct = all.unique_by(|&it| (&it.role, &it.message));
    distinct.cloned().partition(|it| it.note)
}

fn object_chapter(diff: &api::ObjectDiff, diff_lines: usize, style: &Style) -> Chapter {
    use Layout::{Diff, List, Preformatted};
    let result = diff.result.clone().unwrap_or_default();
    let kept = (result.keep > 0).then(|| keep_config(result.keep));
    let kept = prefixed("; ", &kept.unwrap_or_default());
    let heading = format!("{} {}{kept}", object(&result), clean(&result.change));
    let changed_settings = diff
        .revisions
        .iter()
        .map(|it| settings(&it.setting_changes, style));
    let mut sections = vec![
        ("Settings", Diff, changed_settings.collect()),
        ("Manifest", Diff, clean_lines(&diff.text)),
        ("Changes", Diff, changes(diff, diff_lines, style)),
    ];
    if let Some(it) = &diff.preview {
        let overlay = it
            .overlay
            .iter()
            .flat_map(|it| overlays::preview::sections(it, false, false, style));
        // The diff of the manifest is shown above.
        let overlay = overlay.filter(|(title, _)| *title != "Manifest");
        sections.extend(overlay.map(|(title, body)| (title, Preformatted, body)));
        let takeovers = preview::takeovers(it).into_iter();
        let takeovers = takeovers.map(|it| format!("takes {it}\n"));
        let reach = preview::reach(it, style) + &takeovers.collect::<String>();
        sections.extend([
            ("Reach", List, reach),
            ("Agents that match two roles", List, lines(&it.conflicts)),
            ("Left out", List, preview::left_out(it, style)),
            ("Waves", Preformatted, preview::order(it, style)),
            ("Needs", List, preview::needs(it)),
            (
                "Leak tests",
                Preformatted,
                leak_tests::results(&it.tests, style),
            ),
        ]);
    }
    let notes = findings_of(diff).0.into_iter();
    sections.push((
        "Notes",
        List,
        notes.map(|it| clean(&it.message) + "\n").collect(),
    ));
    chapter(heading, sections)
}

/// The diff of each group of agents, and of each changed role that has no agents.
fn changes(diff: &api::ObjectDiff, lines: usize, style: &Style) -> String {
    let groups = diff.preview.as_ref().map_or(&[][..], |it| &it.groups);
    let mut text = String::new();
    for group in groups {
        text += &preview::group_heading(group, style);
        if !group.unchanged {
            text += &head(
                &clean_lines(&generated::changes(&preview::group_diff(group), style)),
                lines,
            );
        }
    }
    for role in diff.revisions.iter().flat_map(|it| &it.roles) {
        if !role.text.is_empty() && groups.iter().all(|it| it.role != role.role) {
            text += &format!("role {}, which no agent would get\n", clean(&role.role));
            let folded = generated::unified(&role.text, &super::families::changes(role), style);
            text += &head(&clean_lines(&folded), lines);
        }
    }
    text
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// `value` is that of an added setting.
    pub fn changed(name: &str, value: &str) -> api::ObjectDiff {
        api::ObjectDiff {
            result: Some(api::apply_response::Result {
                kind: "Family".into(),
                name: name.into(),
                change: "new revision".into(),
                revision: 4,
                ..Default::default()
            }),
            preview: Some(api::PreviewResponse {
                members: 3,
                changed: 3,
                owned: 3,
                reach_limit: 10,
                groups: vec![api::DiffGroup {
                    role: "agent".into(),
                    agents: 3,
                    changes: vec![preview::tests::added(name, value)],
                    ..Default::default()
                }],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn a_destination_that_no_agent_gets_yet_is_an_effect_too() {
        let effect = |subject: &str, agents| api::Effect {
            subject: subject.into(),
            agents,
            ..Default::default()
        };
        let mut diff = changed("a", "");
        diff.preview.as_mut().unwrap().effects = vec![effect("eu", 4)];
        diff.revisions.get_or_insert_default().effects = vec![effect("eu", 0), effect("us", 0)];
        assert_eq!(effects_of(&diff), [effect("eu", 4), effect("us", 0)]);
    }

    #[test]
    fn effects_and_refusals_of_all_objects_come_before_any_diff() {
        let mut response = api::DiffManifestsResponse {
            objects: vec![changed("a", "1"), changed("b", "1")],
            ..Default::default()
        };
        assert_eq!(Verdict::of(&response), Verdict::Passes);
        response.objects[0].refusals = vec!["it takes over 3 agents".into()];
        response.objects[1].preview.as_mut().unwrap().effects = vec![api::Effect {
            message: "TLS would be off".into(),
            ..Default::default()
        }];
        assert_eq!(Verdict::of(&response), Verdict::Refused(1));
        let text = text(
            &Diff {
                response,
                content: vec![],
            },
            &Style::default(),
        );
        let start = "\
2 of 2 objects would change, but 1 rollout would not start

Effects
  family/b r4: TLS would be off

Refusals
  family/a r4: it takes over 3 agents

== family/a r4 new revision

Changes
  3 agents of role agent get this diff
  + a: 1

Reach
  3 members, 3 changed; the family owns 3 now; reach limit 10: within the limit
";
        assert!(text.starts_with(start), "{text}");
    }
}
