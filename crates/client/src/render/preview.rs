//! The output of `muster preview`: which agents would get which change, in which waves, and which are left out.

use std::collections::BTreeSet;

use proto::api;

use crate::render::applied::findings;
use crate::render::families::{self, settings, unified};
use crate::render::text::{
    agents_match, clean, grouped, head, indent, lines, plural, prefixed, roles, shell_quote, short,
    thousands,
};
use crate::render::{
    Style, Tone, effects, family, generated, leak_tests, overlays, plans, restart_risks,
};

/// Diffs and agent lists are truncated to these numbers of lines, except with `--full`.
const DIFF_LINES: usize = 40;
const LIST_LINES: usize = 10;
const EFFECTS_PER_KIND: usize = 5;

/// The change first, then whatever needs a decision, and the reach last. `-o wide` and `--full` add the selectors,
/// gates and example agents. `rollout start` also prints this before it asks for confirmation.
pub fn preview(preview: &api::PreviewResponse, full: bool, style: &Style) -> String {
    let detailed = full || style.wide;
    let limit = |lines: usize| if full { usize::MAX } else { lines };
    let list = |items: &[String]| head(&lines(items), limit(LIST_LINES));
    let compared = format!("Settings, compared with r{}", preview.compared_revision);
    let mut setting_changes = preview.setting_changes.clone();
    setting_changes.retain(|it| detailed || !super::addons::lists(&preview.addons, it));
    let setting_changes = settings(&setting_changes, style);
    let change = [
        ("Returned to other families", list(&returns(preview))),
        (
            "Changes",
            changes(preview, detailed, limit(DIFF_LINES), style),
        ),
        (compared.as_str(), head(&setting_changes, limit(DIFF_LINES))),
    ];
    let overlay = preview.overlay.iter();
    let overlay = overlay
        .flat_map(|it| overlays::preview::sections(it, !setting_changes.is_empty(), full, style));
    let effects = effects::first_of_each_kind(
        &effects::with_rotated_files(&preview.effects),
        limit(EFFECTS_PER_KIND),
    );
    let risks = restart_risks::lines(&preview.restart_risks);
    let decisions = [
        ("Add-ons", super::addons::of_preview(&preview.addons)),
        ("Effects", effects::list(&effects, style)),
        ("Restart risks", list(&risks)),
        ("Needs", needs(preview)),
        (
            "Findings",
            findings(&other_findings(preview, detailed), style),
        ),
        ("Agents that match two roles", list(&preview.conflicts)),
        ("Taken from other families", list(&takeovers(preview))),
        ("Tokens to accept", list(&new_tokens(preview))),
        ("Left out", left_out(preview, style)),
        ("Leak tests", test_results(preview, detailed, style)),
    ];
    let details = [
        ("Overlays", family::overlay_versions(&preview.overlays)),
        (
            "Collector versions",
            family::versions(&preview.version_counts),
        ),
        ("Order", order(preview, style)),
        ("Schedule", lines(&preview.schedule)),
    ];
    let sections = change.into_iter().chain(overlay).chain(decisions);
    let sections = style.sections(sections.chain(details.into_iter().filter(|_| detailed)));
    let waves = if detailed {
        String::new()
    } else {
        waves(preview)
    };
    format!(
        "{}{}{sections}\n{}{}",
        title(preview, style),
        before_canary(preview, style),
        schedule(waves, duration(preview)),
        reach(preview, style)
    )
}

/// For example, `prod-1 for role agent (30 agents)`.
fn new_tokens(preview: &api::PreviewResponse) -> Vec<String> {
    let line = |it: &api::RoleToken| {
        let agents = plural(it.agents, "agent");
        format!("{} for role {} ({agents})", it.token, it.role)
    };
    preview.new_tokens.iter().map(line).collect()
}

/// The UIDs of the example agents, whose names the caller looks up.
pub fn examples(preview: &api::PreviewResponse) -> impl Iterator<Item = &str> {
    let waves = preview.roles.iter().flat_map(|role| &role.waves);
    let waves = waves.flat_map(|wave| &wave.examples);
    let groups = preview.groups.iter().flat_map(|group| &group.examples);
    let left_out = preview.left_out.iter().flat_map(|left| &left.examples);
    waves.chain(groups).chain(left_out).map(String::as_str)
}

/// Whether the operator must confirm the number of agents with `--reach` to start this rollout.
pub fn needs_reach(preview: &api::PreviewResponse) -> bool {
    preview.needs_reach
        || preview.members > preview.reach_limit
        || !preview.takeover_counts.is_empty()
}

/// The command line that starts exactly this preview, with the options in `start`.
pub fn start_command(preview: &api::PreviewResponse, start: &api::StartRolloutRequest) -> String {
    let (family, revision, id) = (clean(&preview.family), preview.revision, clean(&preview.id));
    let mut command = match start.back {
        true if is_baseline(preview) => format!("muster rollout back {family} --baseline"),
        true => format!("muster rollout back {family} {revision}"),
        false => format!("muster rollout start {family} --revision {revision}"),
    };
    let blocked = preview.overlay.iter().flat_map(overlays::preview::blocked);
    let skip: BTreeSet<&str> = blocked
        .chain(start.skip_families.iter().map(String::as_str))
        .collect();
    let lacks_reason = !skip.is_empty() && start.reason.is_empty();
    let reason = if lacks_reason { "TEXT" } else { &start.reason };
    let options = [
        ("plan", &start.plan),
        ("supersede", &start.supersede),
        ("break-glass", &start.break_glass),
        ("without-region", &start.without_regions.join(",")),
        ("skip", &Vec::from_iter(skip).join(",")),
        ("reason", &reason.to_owned()),
    ];
    for (option, value) in options.into_iter().filter(|(_, value)| !value.is_empty()) {
        command += &format!(" --{option} {}", shell_quote(value));
    }
    for token in &start.accept_tokens {
        command += &format!(" --accept-token {}", shell_quote(token));
    }
    command += &format!(" --preview {id}");
    if needs_reach(preview) {
        command += &format!(" --reach {}", preview.members);
    }
    command
}

/// Whether it previews a return to the baselines of its revision.
pub fn is_baseline(preview: &api::PreviewResponse) -> bool {
    preview.request.as_ref().is_some_and(|it| it.baseline)
}

/// One line for each thing that blocks or delays the start.
pub fn needs(preview: &api::PreviewResponse) -> String {
    let line = |it: &api::Requirement| clean(&it.message) + "\n";
    preview.requirements.iter().map(line).collect()
}

/// For example, `2 agents from family hosts`.
pub fn takeovers(preview: &api::PreviewResponse) -> Vec<String> {
    let line = |it: &api::Takeover| {
        let agents = plural(it.agents, "agent");
        format!("{agents} from family {}", clean(&it.family))
    };
    preview.takeover_counts.iter().map(line).collect()
}

/// For example, `2 agents to family hosts`.
pub fn returns(preview: &api::PreviewResponse) -> Vec<String> {
    let line = |it: &api::Takeover| {
        format!(
            "{} to family {}",
            plural(it.agents, "agent"),
            clean(&it.family)
        )
    };
    preview.returns.iter().map(line).collect()
}

fn title(preview: &api::PreviewResponse, style: &Style) -> String {
    let part = if is_baseline(preview) {
        "the baseline of "
    } else {
        ""
    };
    let what = format!("{part}{} r{}", clean(&preview.family), preview.revision);
    let what = style.paint(Tone::Title, &what);
    let hash = short(&preview.revision_hash);
    match preview.id.as_str() {
        "" => format!("Preview of {what} ({hash})\n"),
        id => format!("Preview {} of {what} ({hash})\n", clean(id)),
    }
}

fn before_canary(preview: &api::PreviewResponse, style: &Style) -> String {
    let line =
        |it: &api::BeforeCanary| format!("\n{}\n", style.paint(Tone::Bad, &clean(&it.message)));
    preview.before_canary.as_ref().map(line).unwrap_or_default()
}

/// Without the one that [`before_canary`] shows. `apply` has already said that no leak test ran, so only a `detailed` preview repeats it.
fn other_findings(preview: &api::PreviewResponse, detailed: bool) -> Vec<api::Finding> {
    let others = preview
        .findings
        .iter()
        .filter(|it| it.kind() != api::FindingKind::BeforeCanary)
        .filter(|it| detailed || !says_untested(it));
    others.cloned().collect()
}

fn says_untested(finding: &api::Finding) -> bool {
    finding.kind() == api::FindingKind::LeakTest && finding.note
}

/// Empty if no test ran and a finding already says so.
fn test_results(preview: &api::PreviewResponse, detailed: bool, style: &Style) -> String {
    let not_run = |it: &api::LeakTestResult| it.outcome() == api::TestOutcome::NotTested;
    if !detailed && preview.findings.iter().any(says_untested) && preview.tests.iter().all(not_run)
    {
        return String::new();
    }
    leak_tests::results(&preview.tests, style)
}

/// For example `Waves: gateway 1 + 1; agent 1 + 3 + 33`.
fn waves(preview: &api::PreviewResponse) -> String {
    let size = |wave: &api::WavePreview| {
        thousands(wave.agents) + &counted(wave.groups, "group", &wave.group_examples)
    };
    let role = |role: &api::RolePreview| {
        let sizes: Vec<String> = role.waves.iter().map(size).collect();
        match (role.matched, sizes.is_empty()) {
            (0, _) => Some(format!("{} matches no agent", clean(&role.role))),
            (_, true) => None,
            (_, false) => Some(format!("{} {}", clean(&role.role), sizes.join(" + "))),
        }
    };
    let roles: Vec<String> = preview.roles.iter().filter_map(role).collect();
    match roles.is_empty() {
        true => String::new(),
        false => format!("Waves: {} (-o wide has the gates)", roles.join("; ")),
    }
}

/// Rounded up to minutes. Empty if no agent changes.
fn duration(preview: &api::PreviewResponse) -> String {
    let minutes = preview.expected_duration_ms.div_ceil(60_000);
    let time = match (minutes / 60, minutes % 60) {
        (0, 0) => return String::new(),
        (0, minutes) => format!("{minutes}m"),
        (hours, 0) => format!("{hours}h"),
        (hours, minutes) => format!("{hours}h {minutes}m"),
    };
    format!("Expected duration: about {time}")
}

/// Both in one line. Either may be empty.
fn schedule(waves: String, duration: String) -> String {
    match (waves.is_empty(), duration.is_empty()) {
        (true, true) => String::new(),
        (false, false) => format!("{waves}. {duration}\n"),
        _ => format!("{waves}{duration}\n"),
    }
}

/// One line that compares the number of members with the reach limit.
pub fn reach(preview: &api::PreviewResponse, style: &Style) -> String {
    let reach = if needs_reach(preview) {
        style.paint(Tone::Bad, &format!("needs --reach {}", preview.members))
    } else {
        "within the limit".to_owned()
    };
    let scope = match &preview.overlay {
        Some(overlay) => {
            let verb = if overlay.removal {
                "removes it from"
            } else {
                "in"
            };
            format!("{verb} {}", overlays::families(overlay.families.len()))
        }
        None => format!("the family owns {} now", thousands(preview.owned)),
    };
    format!(
        "{}, {} changed; {scope}; reach limit {}: {reach}\n",
        plural(preview.members, "member"),
        thousands(preview.changed),
        thousands(preview.reach_limit),
    )
}

/// The roles in the order of the rollout, each with its waves.
pub fn order(preview: &api::PreviewResponse, style: &Style) -> String {
    let roles = (1..).zip(&preview.roles);
    roles.map(|(number, it)| role(number, it, style)).collect()
}

pub fn left_out(preview: &api::PreviewResponse, style: &Style) -> String {
    let line = |it: &api::LeftOut| {
        let (agents, examples) = (
            plural(it.agents, "agent"),
            style.names.examples(&it.examples),
        );
        format!("{agents}: {}{examples}\n", clean(&it.why))
    };
    preview.left_out.iter().map(line).collect()
}

fn role(number: usize, role: &api::RolePreview, style: &Style) -> String {
    let (name, selector) = (clean(&role.role), clean(&role.selector));
    let matched = agents_match(role.matched);
    let mut text = format!("{number}. {name}: {matched} `{selector}`\n");
    if !role.why.is_empty() {
        text += &format!("   {}\n", clean(&role.why));
    }
    for (index, wave) in role.waves.iter().enumerate() {
        let spec = wave.spec.clone().unwrap_or_default();
        let gate = prefixed("; ", &plans::gate(&spec));
        let size = plans::size(&spec) + &plans::scope(&spec);
        // A canary that goes ahead of its wave has that wave's spec.
        let is_ahead = wave.groups == 0
            && role
                .waves
                .get(index + 1)
                .is_some_and(|it| it.spec == wave.spec);
        // Avoids "1 agent (1)".
        let size = match size.is_empty() || size == wave.agents.to_string() {
            _ if is_ahead && wave.agents == 1 => {
                " (has traffic that earlier waves lack)".to_owned()
            }
            true => String::new(),
            false => format!(" ({size})"),
        };
        let groups = counted(wave.groups, "group", &wave.group_examples);
        let examples = style.names.examples(&wave.examples);
        text += &format!(
            "   wave {}: {}{groups}{size}{examples}{gate}\n",
            index + 1,
            plural(wave.agents, "agent")
        );
    }
    text
}

/// Without `detailed`, roles that get the same diff share it.
fn changes(preview: &api::PreviewResponse, detailed: bool, lines: usize, style: &Style) -> String {
    let against = |it: &api::DiffGroup| match detailed {
        true => it.against.clone(),
        false => it.against.replace(&format!("/{} ", it.role), " "),
    };
    let same = |a: &api::DiffGroup, b: &api::DiffGroup| {
        let rows = (a.rows, &a.row_examples) == (b.rows, &b.row_examples);
        !detailed
            && rows
            && (a.unchanged, group_diff(a), against(a)) == (b.unchanged, group_diff(b), against(b))
    };
    let change = |groups: Vec<&api::DiffGroup>| {
        let first = groups[0];
        let all = api::DiffGroup {
            agents: groups.iter().map(|it| it.agents).sum(),
            against: against(first),
            examples: first
                .examples
                .iter()
                .filter(|_| detailed)
                .cloned()
                .collect(),
            ..first.clone()
        };
        let heading = heading(
            &all,
            &roles(groups.iter().map(|it| it.role.as_str())),
            style,
        );
        let diff = match detailed {
            true => group_diff(first),
            false => generated::changes(&group_diff(first), style),
        };
        match all.unchanged {
            true => heading,
            false => heading + &indent(&unified(&head(&diff, lines), style), 4),
        }
    };
    grouped(&preview.groups, same)
        .into_iter()
        .map(change)
        .collect()
}

/// One line for each change. The text is not sanitised.
pub fn group_diff(group: &api::DiffGroup) -> String {
    // Not everything can be seen in what an agent reports.
    if group.changes.is_empty() {
        return "? nothing differs that it reports\n".to_owned();
    }
    let line = |it| families::change(it) + "\n";
    group.changes.iter().map(line).collect()
}

/// The line above a group's diff.
pub fn group_heading(group: &api::DiffGroup, style: &Style) -> String {
    heading(group, &prefixed("role ", &group.role), style)
}

fn heading(group: &api::DiffGroup, roles: &str, style: &Style) -> String {
    let agents = plural(group.agents, "agent");
    let rows = counted(group.rows, "row", &group.row_examples);
    let agents = format!("{agents} of {roles}{rows}");
    let examples = style.names.examples(&group.examples);
    let (have, get) = match group.agents {
        1 => ("has", "gets"),
        _ => ("have", "get"),
    };
    if group.unchanged {
        return format!("{agents} {have} no config changes{examples}\n");
    }
    let against = prefixed(" against ", &group.against);
    format!("{agents} {get} this diff{against}{examples}\n")
}

/// For example ` in 40 rows [eu, us, …]`. Empty for a count of 0.
fn counted(count: u64, noun: &str, examples: &[String]) -> String {
    if count == 0 {
        return String::new();
    }
    let name = |key: &String| match (key.as_str(), noun) {
        ("", "row") => "(default)".to_owned(),
        ("", _) => "(none)".to_owned(),
        (key, _) => clean(key),
    };
    let more = (count > examples.len() as u64).then(|| "…".to_owned());
    let names: Vec<String> = examples.iter().map(name).chain(more).collect();
    format!(" in {} [{}]", plural(count, noun), names.join(", "))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use api::size::Size::{Count, Percent};

    pub fn added(path: &str, value: &str) -> api::ConfigChange {
        api::ConfigChange {
            kind: api::ChangeKind::Added.into(),
            path: path.into(),
            after: value.into(),
            ..Default::default()
        }
    }

    fn example() -> api::PreviewResponse {
        let wave = |agents, size| api::WavePreview {
            agents,
            spec: Some(api::WaveSpec {
                size: Some(api::Size { size: Some(size) }),
                ..Default::default()
            }),
            ..Default::default()
        };
        api::PreviewResponse {
            id: "p1".into(),
            family: "pii".into(),
            revision: 4,
            revision_hash: "0123456789abcdef".into(),
            roles: vec![api::RolePreview {
                role: "agent".into(),
                selector: "role = agent".into(),
                matched: 9_447,
                waves: vec![
                    wave(1, Count(1)),
                    wave(94, Percent(1.0)),
                    wave(9_352, Percent(100.0)),
                ],
                why: "web-1 matches because role is agent".into(),
                ..Default::default()
            }],
            groups: vec![
                api::DiffGroup {
                    role: "agent".into(),
                    agents: 9_412,
                    examples: vec!["web-1".into()],
                    changes: vec![added("a", "2")],
                    against: "r3".into(),
                    ..Default::default()
                },
                api::DiffGroup {
                    role: "agent".into(),
                    agents: 1,
                    unchanged: true,
                    ..Default::default()
                },
            ],
            left_out: vec![api::LeftOut {
                why: "lack `redactionprocessor`".into(),
                agents: 3,
                examples: vec!["db-1".into()],
            }],
            members: 9_447,
            changed: 9_443,
            owned: 9_400,
            reach_limit: 18_800,
            version_counts: vec![
                api::VersionCount {
                    version: "0.151.0".into(),
                    agents: 9_440,
                },
                api::VersionCount {
                    version: "".into(),
                    agents: 7,
                },
            ],
            ..Default::default()
        }
    }

    #[test]
    fn the_expected_duration_is_rounded_up_to_minutes() {
        for (expected_duration_ms, time) in
            [(510_000, "9m"), (3_599_000, "1h"), (4_140_000, "1h 9m")]
        {
            let timed = api::PreviewResponse {
                expected_duration_ms,
                ..example()
            };
            let text = preview(&timed, false, &Style::default());
            let line = format!(". Expected duration: about {time}\n");
            assert!(text.contains(&line), "{text}");
        }
    }

    #[test]
    fn one_setting_in_three_roles_is_said_once() {
        let names = ["gateway", "cluster", "agent"];
        let typo = api::PreviewResponse {
            roles: Vec::from(names.map(|role| api::RolePreview {
                role: role.into(),
                ..example().roles.remove(0)
            })),
            groups: Vec::from(names.map(|role| api::DiffGroup {
                role: role.into(),
                against: format!("pii/{role} r3"),
                ..example().groups.remove(0)
            })),
            findings: Vec::from(names.map(|role| api::Finding {
                level: api::Severity::Warning.into(),
                role: role.into(),
                path: "a".into(),
                message: "did you mean `b`?".into(),
                ..Default::default()
            })),
            left_out: Vec::new(),
            ..example()
        };
        assert_eq!(
            preview(&typo, false, &Style::default()),
            "\
Preview p1 of pii r4 (0123456789ab)

Changes
  28,236 agents of roles agent, cluster, gateway get this diff against pii r3
      + a: 2

Findings
  warning roles agent, cluster, gateway a: did you mean `b`?

Waves: gateway 1 + 94 + 9,352; cluster 1 + 94 + 9,352; agent 1 + 94 + 9,352 (-o wide has the gates)
9,447 members, 9,443 changed; the family owns 9,400 now; reach limit 18,800: within the limit
"
        );
    }

    #[test]
    fn the_detailed_preview_has_selectors_examples_and_the_schedule() {
        let scheduled = api::PreviewResponse {
            schedule: vec!["1. agent wave 1/1: 1 agent".into()],
            ..example()
        };
        assert_eq!(
            preview(&scheduled, true, &Style::default()),
            "\
Preview p1 of pii r4 (0123456789ab)

Changes
  9,412 agents of role agent get this diff against r3, e.g. web-1
      + a: 2
  1 agent of role agent has no config changes

Left out
  3 agents: lack `redactionprocessor`, e.g. db-1

Collector versions
  9440 × 0.151.0, 7 unknown

Order
  1. agent: 9,447 agents match `role = agent`
     web-1 matches because role is agent
     wave 1: 1 agent
     wave 2: 94 agents (1%)
     wave 3: 9,352 agents (100%)

Schedule
  1. agent wave 1/1: 1 agent

9,447 members, 9,443 changed; the family owns 9,400 now; reach limit 18,800: within the limit
"
        );
    }

    #[test]
    fn effects_obstacles_rows_and_groups_are_never_left_out() {
        let mut sites = api::PreviewResponse {
            conflicts: vec!["u1: gateway, agent".into()],
            takeover_counts: vec![api::Takeover {
                family: "web".into(),
                agents: 12,
            }],
            requirements: vec![api::Requirement {
                kind: api::RequirementKind::Approvals.into(),
                message: "1 more approval".into(),
            }],
            effects: vec![api::Effect {
                message: "3 agents would send logs to a new destination".into(),
                ..Default::default()
            }],
            ..example()
        };
        sites.groups[0].rows = 40;
        sites.groups[0].row_examples = vec!["eu".into(), "us".into()];
        let wave = &mut sites.roles[0].waves[0];
        (wave.agents, wave.groups, wave.group_examples) = (12, 1, vec!["eu".into()]);
        sites.roles.push(api::RolePreview {
            role: "edge".into(),
            ..Default::default()
        });
        let text = preview(&sites, false, &Style::default());
        for expected in [
            "Effects\n  3 agents would send logs to a new destination\n\nNeeds\n  1 more approval",
            "match two roles\n  u1",
            "other families\n  12 agents from family web",
            "Left out\n  3 agents",
            "Waves: agent 12 in 1 group [eu] + 94 + 9,352; edge matches no agent",
            "9,412 agents of role agent in 40 rows [eu, us, …] get this diff",
            "needs --reach 9447",
        ] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
    }

    #[test]
    fn suggested_command_keeps_the_start_options() {
        let start = api::StartRolloutRequest {
            plan: "urgent".into(),
            supersede: "restart".into(),
            break_glass: "cards leak".into(),
            ..Default::default()
        };
        assert_eq!(
            start_command(&example(), &start),
            "muster rollout start pii --revision 4 --plan urgent --supersede restart --break-glass 'cards leak' --preview p1"
        );
        let back = api::StartRolloutRequest {
            back: true,
            ..Default::default()
        };
        assert_eq!(
            start_command(&example(), &back),
            "muster rollout back pii 4 --preview p1"
        );
    }

    #[test]
    fn suggested_command_skips_blocked_families() {
        let family = |name: &str, blocked: &str| api::FamilyPreview {
            family: name.into(),
            blocked: blocked.into(),
            ..Default::default()
        };
        let preview = api::PreviewResponse {
            family: "overlay/mask".into(),
            overlay: Some(api::OverlayPreview {
                families: vec![family("web", ""), family("db", "a bridge")],
                ..Default::default()
            }),
            ..example()
        };
        assert_eq!(
            start_command(&preview, &Default::default()),
            "muster rollout start overlay/mask --revision 4 --skip db --reason TEXT --preview p1"
        );
    }

    #[test]
    fn long_diff_is_truncated_without_full() {
        let mut long = example();
        long.groups[0].changes = vec![added("x", "1"); 100];
        assert!(preview(&long, false, &Style::default()).contains("… 60 more lines"));
        assert!(!preview(&long, true, &Style::default()).contains("more lines"));
    }
}
