//! The output of `muster families get` and `families validate`.

use itertools::Itertools;
use manifest::checks::is_error;
use proto::api;
use proto::enums::words;

use crate::render::applied::findings;
use crate::render::governance::{given, tally};
use crate::render::table::{facts, table};
use crate::render::text::{
    agents_match, clean, clean_lines, cut, indent, or_dash, plural, prefixed, revision, short,
    thousands,
};
use crate::render::{Style, Tone, generated};

/// Without `-o wide`, the variables are truncated to this many rows.
const VARIABLE_ROWS: usize = 10;
/// An agent's error is truncated to this many characters.
const ERROR_WIDTH: usize = 200;

pub fn detail(response: &api::FamilyDetail, with_config: bool, style: &Style) -> String {
    let none = api::Family::default();
    let family = response.family.as_ref().unwrap_or(&none);
    let stable = response
        .revisions
        .iter()
        .find(|it| it.number == family.stable);
    let overlays = stable.map(|it| overlay_versions(&it.overlays));
    let mut text = head(family, overlays.unwrap_or_default(), style);
    text += &outdated(response.family.as_slice(), style);
    if let Some(revision) = &response.revision {
        text += &revision_section(revision, with_config, style);
    }
    if !response.revisions.is_empty() {
        let in_use = [family.stable, family.target];
        let (title, recent) = super::revisions::recent(&response.revisions, &in_use, style);
        let failures = recent.iter().filter_map(|it| {
            Some(format!(
                "r{}: {}\n",
                it.number,
                failure(it.failure.as_ref()?)
            ))
        });
        text += &style.sections([
            (title.as_str(), revisions(&recent, family, style)),
            ("Past failures", failures.collect()),
        ]);
    }
    text
}

pub fn validated(family: &str, response: &api::RevisionSummary, style: &Style) -> String {
    format!(
        "{} {} is {}\n{}",
        clean(family),
        revision(response.number),
        style.state(&words(response.revision_state())),
        indent(&findings(&response.findings, style), 2)
    )
}

/// Names the families whose generated settings need a refresh, and the command for that. Empty if none does.
pub fn outdated(families: &[api::Family], style: &Style) -> String {
    let affected = families.iter().filter(|it| !it.outdated.is_empty());
    let lines: String = affected
        .map(|it| format!("{}: {}\n", clean(&it.name), clean(&it.outdated)))
        .collect();
    if lines.is_empty() {
        return lines;
    }
    let remedy = "Run `muster apply --refresh -f FILE|DIR`, and roll out the new revisions. `muster export` prints the manifests.\n";
    style.sections([("Needs repair", lines + remedy)])
}

/// Counts the drifted agents by kind, such as `3 content, 1 version`. Empty without drift.
pub fn drift(family: &api::Family) -> String {
    let counts = family.drift.iter();
    counts
        .map(|d| format!("{} {}", thousands(d.agents), words(d.drift_kind())))
        .join(", ")
}

/// For example `mask-emails r2, tenant-id r1`. Empty without overlays.
pub fn overlay_versions(overlays: &[api::OverlayRef]) -> String {
    let name = |it: &api::OverlayRef| format!("{} {}", clean(&it.name), revision(it.version));
    overlays.iter().map(name).join(", ")
}

fn head(family: &api::Family, overlays: String, style: &Style) -> String {
    let source = match family.source.as_str() {
        "" => String::new(),
        source => format!("{} (change the family there)", clean(source)),
    };
    let approvals = match family.approvals {
        0 => String::new(),
        needed => format!("{needed} needed for a rollout of the latest revision"),
    };
    let outside = match family.outside_versions {
        0 => String::new(),
        outside => style.paint(
            Tone::Bad,
            &format!("; {} outside", plural(outside, "agent")),
        ),
    };
    facts([
        ("Family", style.paint(Tone::Title, &clean(&family.name))),
        ("Owner", clean(&family.owner)),
        ("Source", source),
        ("Precedence", precedence(family, style)),
        ("Stable", revision(family.stable)),
        ("Overlays", overlays),
        ("Target", revision(family.target)),
        (
            "Agents",
            format!(
                "{} owned, {} converged, {} failed",
                thousands(family.owned),
                thousands(family.converged),
                thousands(family.failed)
            ),
        ),
        ("Versions", versions(&family.version_counts)),
        (
            "Version policy",
            match clean(&family.version_policy) {
                policy if policy.is_empty() => policy,
                policy => format!("{policy}{outside}"),
            },
        ),
        ("Drift", style.paint(Tone::Bad, &drift(family))),
        ("Drift policy", style.if_wide(clean(&family.drift_policy))),
        ("Owner change", style.if_wide(clean(&family.owner_change))),
        (
            "Components",
            style.if_wide(prefixed(
                "if an agent lacks one: ",
                &family.missing_components,
            )),
        ),
        ("Approvals", approvals),
        ("Rollout", clean(&family.rollout)),
    ])
}

/// Empty for a family that has none and needs none.
fn precedence(family: &api::Family, style: &Style) -> String {
    match (family.precedence, family.tied) {
        (0, 0) => String::new(),
        (precedence, 0) => precedence.to_string(),
        (precedence, tied) => {
            let tie = format!(
                "tied with another family for {} (muster agents list --state tied)",
                plural(tied, "agent")
            );
            format!("{precedence}, {}", style.paint(Tone::Bad, &tie))
        }
    }
}

fn revision_section(revision: &api::Revision, with_config: bool, style: &Style) -> String {
    let title = format!(
        "Revision r{}, {}",
        revision.number,
        words(revision.revision_state())
    );
    let mut text = format!("\n{}\n", style.paint(Tone::Title, &title));
    text += &indent(
        &facts([
            ("Hash", clean(&revision.hash)),
            (
                "Author",
                format!(
                    "{}, {} ago",
                    or_dash(&revision.author),
                    style.age(revision.created_ms)
                ),
            ),
            ("Composed", composed(revision.original, &revision.overlays)),
            ("Commit", clean(&revision.commit)),
            ("Note", clean(&revision.note)),
            ("Policies", clean(&revision.policies.join("; "))),
            ("Settings", clean(&revision.settings)),
            ("Approvals", approvals(revision, style)),
            (
                "Failed",
                style.paint(
                    Tone::Bad,
                    &revision.failure.as_ref().map(failure).unwrap_or_default(),
                ),
            ),
            (
                "Rejected",
                style.paint(Tone::Bad, &clean(&revision.rejected)),
            ),
        ]),
        2,
    );
    let mut found = revision.findings.clone();
    found.retain(|it| style.wide || !it.note);
    text += &indent(&findings(&found, style), 2);
    text.push('\n');
    for role in &revision.roles {
        text += &role_section(role, with_config, style);
    }
    if let Some(variables) = &revision.variables {
        text += &variables_section(variables, with_config || style.wide);
    }
    text
}

fn failure(failure: &api::RevisionFailure) -> String {
    let verb = if failure.rolled_back {
        "rolled back"
    } else {
        "stopped"
    };
    let mut text = format!("rollout {} was {verb}", clean(&failure.rollout));
    text += &prefixed(". ", &failure.cause);
    if !failure.error.is_empty() {
        let error = cut(&clean(&failure.error), ERROR_WIDTH);
        text += &format!(
            ". Most frequent error of {}: {error}",
            plural(failure.agents, "failed agent")
        );
    }
    text
}

fn variables_section(variables: &api::Variables, full: bool) -> String {
    let line = |key: &str, row: &api::VariableRow| {
        let values = row.values.iter();
        let mut values = values.map(|(name, value)| format!("{name}={value:?}"));
        clean(&format!("{key}: {}", values.join(" "))) + "\n"
    };
    let rows: String = variables.rows.iter().map(|it| line(&it.key, it)).collect();
    let default = match &variables.default_row {
        Some(row) => line("(default)", row),
        None => "no default: agents without a row are left out\n".to_owned(),
    };
    let rows = super::text::head(&rows, if full { usize::MAX } else { VARIABLE_ROWS });
    format!(
        "\n  variables by {}: {}\n{}",
        clean(&variables.by),
        plural(variables.rows.len() as u64, "row"),
        indent(&(rows + &default), 4)
    )
}

/// For example `r3 with mask-emails r1`. Empty for a revision that is as its team wrote it.
fn composed(original: u64, overlays: &[api::OverlayRef]) -> String {
    match (original, overlay_versions(overlays)) {
        (0, overlays) => prefixed("with ", &overlays),
        (_, overlays) if overlays.is_empty() => format!("from {}", revision(original)),
        (_, overlays) => format!("{} with {overlays}", revision(original)),
    }
}

/// For example `1/2: alice with plan careful, 3m ago`. Empty if no approvals are needed or given.
fn approvals(revision: &api::Revision, style: &Style) -> String {
    match (revision.approvals, revision.given.as_slice()) {
        (0, []) => String::new(),
        (needed, []) => tally(needed, &[]),
        (needed, all) => format!("{}: {}", tally(needed, all), given(all, style).join("; ")),
    }
}

fn role_section(role: &api::Role, with_config: bool, style: &Style) -> String {
    let mut text = format!(
        "  role {}{}: {}\n    {}\n",
        clean(&role.name),
        prefixed(", after ", &role.after.join(", ")),
        agents_match(role.matched),
        clean(&role.selector)
    );
    if let Some(collector) = &role.collector {
        text += &indent(&super::upgrade::collector(collector), 4);
    }
    text += &super::addons::of_role(&role.addons);
    if role.replaces_local_config {
        text += "    replaces the hosts' local config\n";
    }
    if !role.feature_gates.is_empty() {
        text += &format!(
            "    feature gates: {}\n",
            clean(&role.feature_gates.join(", "))
        );
    }
    for file in role.config.iter().filter(|_| with_config) {
        if let Some(line) = generated::file(file, style) {
            text += &indent(&line, 4);
            continue;
        }
        text += &format!(
            "    # {}\n{}",
            or_dash(&file.name),
            indent(&clean_lines(&file.body), 4)
        );
    }
    text
}

/// The COMPOSED, APPROVALS and COMMIT columns appear only if some revision has a value.
fn revisions(revisions: &[api::RevisionSummary], family: &api::Family, style: &Style) -> String {
    let approvals = revisions
        .iter()
        .any(|r| r.approvals > 0 || !r.given.is_empty());
    let commits = revisions.iter().any(|r| !r.commit.is_empty());
    let mut headers = vec!["", "HASH", "STATE", "AUTHOR", "AGE", "POINTER"];
    let any_composed = revisions
        .iter()
        .any(|r| r.original > 0 || !r.overlays.is_empty());
    headers.extend(any_composed.then_some("COMPOSED"));
    headers.extend(approvals.then_some("APPROVALS"));
    headers.extend(commits.then_some("COMMIT"));
    headers.push("NOTE");
    table(
        &headers,
        revisions.iter().map(|r| {
            let pointers: Vec<&str> = [(family.stable, "stable"), (family.target, "target")]
                .into_iter()
                .filter(|(number, _)| *number == r.number)
                .map(|(_, name)| name)
                .collect();
            let mut row = vec![
                revision(r.number).into(),
                short(&r.hash).into(),
                style.state_cell(&words(r.revision_state())),
                or_dash(&r.author).into(),
                style.age(r.created_ms).into(),
                or_dash(&pointers.join(", ")).into(),
            ];
            row.extend(any_composed.then(|| or_dash(&composed(r.original, &r.overlays)).into()));
            row.extend(approvals.then(|| tally(r.approvals, &r.given).into()));
            row.extend(commits.then(|| short(&r.commit).into()));
            row.push(note(r).into());
            row
        }),
    )
}

/// The NOTE column: the reason for a rejection, or else the number of validation errors and the author's note.
fn note(revision: &api::RevisionSummary) -> String {
    let rejected = clean(&revision.rejected);
    if !rejected.is_empty() {
        return format!("rejected {rejected}");
    }
    let errors = revision.findings.iter().filter(|finding| is_error(finding));
    let (errors, note) = (errors.count(), clean(&revision.note));
    if errors == 0 {
        return note;
    }
    plural(errors as u64, "error") + &prefixed("; ", &note)
}

/// For example, `12 × 0.151.0, 1 unknown`.
pub fn versions(counts: &[api::VersionCount]) -> String {
    let count = |it: &api::VersionCount| match it.version.as_str() {
        "" => format!("{} unknown", it.agents),
        version => format!("{} × {}", it.agents, clean(version)),
    };
    counts.iter().map(count).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detail_shows_roles_with_matches_and_configs_only_on_request() {
        let role = api::Role {
            name: "agent".into(),
            selector: "role = agent".into(),
            after: vec!["gateway".into()],
            matched: 9_412,
            config: vec![api::ConfigFile {
                name: "agent.yaml".into(),
                body: "a: 1\n".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = api::FamilyDetail {
            family: Some(api::Family {
                name: "pii".into(),
                ..Default::default()
            }),
            revision: Some(api::Revision {
                number: 4,
                revision_state: api::RevisionState::Draft.into(),
                roles: vec![role],
                ..Default::default()
            }),
            ..Default::default()
        };
        let text = detail(&response, false, &Style::default());
        assert!(
            text.contains("  role agent, after gateway: 9,412 agents match\n    role = agent\n"),
            "{text}"
        );
        assert!(!text.contains("a: 1"));
        assert!(
            detail(&response, true, &Style::default()).contains("    # agent.yaml\n    a: 1\n")
        );
    }

    #[test]
    fn a_composed_stable_revision_shows_its_overlays_and_its_original() {
        let stable = api::RevisionSummary {
            number: 4,
            original: 3,
            overlays: vec![api::OverlayRef {
                name: "mask".into(),
                version: 2,
            }],
            ..Default::default()
        };
        let response = api::FamilyDetail {
            family: Some(api::Family {
                stable: 4,
                latest: 3,
                ..Default::default()
            }),
            revisions: vec![stable],
            ..Default::default()
        };
        let text = detail(&response, false, &Style::default());
        assert!(text.contains("Stable    r4\nOverlays  mask r2\n"), "{text}");
        assert!(text.contains("stable    r3 with mask r2"), "{text}");
    }

    #[test]
    fn variables_and_past_failures_are_shown() {
        let rows = (0..12).map(|site| api::VariableRow {
            key: format!("site-{site}"),
            values: [("endpoint".into(), "a b".into())].into(),
        });
        let response = api::FamilyDetail {
            revision: Some(api::Revision {
                variables: Some(api::Variables {
                    by: "label:site".into(),
                    rows: rows.collect(),
                    default_row: None,
                }),
                ..Default::default()
            }),
            revisions: vec![api::RevisionSummary {
                number: 4,
                failure: Some(api::RevisionFailure {
                    rollout: "ro-1".into(),
                    rolled_back: true,
                    cause: "Wave 1 failed".into(),
                    error: "bad\nkey".into(),
                    agents: 2,
                }),
                ..Default::default()
            }],
            ..Default::default()
        };
        let text = detail(&response, false, &Style::default());
        for expected in [
            "  variables by label:site: 12 rows\n    site-0: endpoint=\"a b\"\n",
            "    … 2 more lines\n    no default",
            "r4: rollout ro-1 was rolled back. Wave 1 failed. Most frequent error of 2 failed agents: bad key\n",
        ] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
        assert!(detail(&response, false, &Style::wide()).contains("site-11"));
    }

    #[test]
    fn draft_shows_its_errors() {
        let findings = vec![api::Finding {
            level: api::Severity::Error.into(),
            path: "exporters.debug".into(),
            message: "policy says no".into(),
            role: "agent".into(),
            ..Default::default()
        }];
        let summary = api::RevisionSummary {
            number: 4,
            revision_state: api::RevisionState::Draft.into(),
            note: "try".into(),
            findings: findings.clone(),
            ..Default::default()
        };
        let response = api::FamilyDetail {
            revision: Some(api::Revision {
                number: 4,
                revision_state: api::RevisionState::Draft.into(),
                findings,
                ..Default::default()
            }),
            revisions: vec![summary.clone()],
            ..Default::default()
        };
        let text = detail(&response, false, &Style::default());
        let finding = "  error role agent exporters.debug: policy says no\n";
        assert!(text.contains(finding), "{text}");
        assert!(text.contains("1 error; try\n"), "{text}");
        assert_eq!(
            validated("pii", &summary, &Style::default()),
            format!("pii r4 is draft\n{finding}")
        );
    }

    #[test]
    fn family_shows_its_settings_and_violations() {
        let family = api::Family {
            name: "pii".into(),
            source: "git".into(),
            owner_change: "ask".into(),
            missing_components: "block".into(),
            drift_policy: "report".into(),
            version_policy: "from 0.150".into(),
            version_counts: vec![
                api::VersionCount {
                    version: "0.151.0".into(),
                    agents: 12,
                },
                api::VersionCount {
                    version: "0.149.0".into(),
                    agents: 2,
                },
            ],
            outside_versions: 2,
            approvals: 2,
            drift: vec![
                api::DriftCount {
                    drift_kind: api::DriftKind::Content.into(),
                    agents: 3,
                },
                api::DriftCount {
                    drift_kind: api::DriftKind::Version.into(),
                    agents: 2,
                },
            ],
            ..Default::default()
        };
        let response = api::FamilyDetail {
            family: Some(family),
            ..Default::default()
        };
        let text = detail(&response, false, &Style::wide());
        for line in [
            "Source          git (change the family there)\n",
            "Versions        12 × 0.151.0, 2 × 0.149.0\n",
            "Version policy  from 0.150; 2 agents outside\n",
            "Drift           3 content, 2 version\n",
            "Drift policy    report\n",
            "Owner change    ask\n",
            "Components      if an agent lacks one: block\n",
            "Approvals       2 needed for a rollout of the latest revision\n",
        ] {
            assert!(text.contains(line), "{line} in\n{text}");
        }
    }

    #[test]
    fn revision_shows_approvals_and_the_rejection() {
        let approval = api::Approval {
            by: "alice".into(),
            plan: "careful".into(),
            at_ms: 1,
            reason: "tried it".into(),
            ..Default::default()
        };
        let response = api::FamilyDetail {
            revision: Some(api::Revision {
                number: 4,
                approvals: 2,
                given: vec![approval.clone()],
                rejected: "by bob: too late".into(),
                commit: "0123456789abcdef".into(),
                ..Default::default()
            }),
            revisions: vec![
                api::RevisionSummary {
                    number: 4,
                    approvals: 2,
                    given: vec![approval],
                    rejected: "by bob: too late".into(),
                    commit: "0123456789abcdef".into(),
                    ..Default::default()
                },
                api::RevisionSummary {
                    number: 3,
                    note: "first".into(),
                    ..Default::default()
                },
            ],
            ..Default::default()
        };
        let style = Style::at(60_001);
        let text = detail(&response, false, &style);
        for expected in [
            "  Approvals  1/2: alice with plan careful, 1m ago: tried it\n",
            "  Rejected   by bob: too late\n",
            "  Commit     0123456789abcdef\n",
            "APPROVALS   COMMIT         NOTE\n",
            "1/2         0123456789ab   rejected by bob: too late\n",
            "-           -              first\n",
        ] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
    }
}
