use std::collections::BTreeMap;

use super::*;
use crate::{parse, weakened, weakened_plan};

const GUARDED: &str = "{precedence: 1, approvals: 2, telemetry: true, drift: re-offer, missingComponents: block, \
    versions: {from: 0.150.0}, identity: [a], \
    policies: [{require: {pipeline: logs, processor: redaction}}, {forbid: {kind: exporter, component: debug}}], \
    roles: [{name: a, selector: x, config: 'a: 1', baseline: 'b: 1'}, {name: b, selector: z, config: 'a: 1', after: [a]}]}";

fn read(kind: &str, spec: &str) -> Manifest {
    let yaml =
        format!("{{apiVersion: muster/v1, kind: {kind}, metadata: {{name: f}}, spec: {spec}}}");
    parse("", &yaml, &BTreeMap::new()).unwrap().remove(0)
}

fn family(spec: &str) -> FamilySpec {
    match read("Family", spec) {
        Manifest::Family(family) => *family,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_changed_setting_is_listed_and_only_a_looser_one_is_a_warning() {
    let policy = "{require: {pipeline: logs, processor: redaction}}, ";
    for (from, to, change, warning) in [
        ("precedence: 1", "precedence: 2", "precedence: 1 → 2", ""),
        ("approvals: 2", "approvals: 3", "approvals: 2 → 3", ""),
        ("approvals: 2,", "", "approvals: 2 → 0", "drop from 2 to 0"),
        (
            "telemetry: true,",
            "telemetry: false,",
            "telemetry: true → false",
            "turned off",
        ),
        (
            "true",
            "{mayDrop: {a: 9%}}",
            "telemetry: true → {mayDrop: {a: \"9%\"}}",
            "rises for role a",
        ),
        (
            "true",
            "{interval: 5s}",
            "telemetry: true → {interval: \"5s\"}",
            "",
        ),
        ("drift: re-offer,", "", "drift: re-offer → report", "drift"),
        (
            "block",
            "exclude",
            "missingComponents: block → exclude",
            "missingComponents",
        ),
        (
            "0.150.0",
            "0.149.0",
            "versions.from: \"0.150.0\" → \"0.149.0\"",
            "version policy",
        ),
        (
            "0.150.0",
            "0.151.0",
            "versions.from: \"0.150.0\" → \"0.151.0\"",
            "",
        ),
        ("identity: [a]", "identity: [b]", "identity: [a] → [b]", ""),
        (
            "drift:",
            "ownerChange: auto, drift:",
            "ownerChange: ask → auto",
            "ownerChange",
        ),
        (
            policy,
            "",
            "policies[0] removed (was {require: {pipeline: logs, processor: redaction}})",
            "redaction processor\" is removed",
        ),
        (
            "debug}",
            "debug}, where: k",
            "policies[1].where added: k",
            "\"no debug exporter\" is removed",
        ),
        ("selector: x", "selector: w", "roles.a.selector: x → w", ""),
        (
            ", after: [a]",
            "",
            "roles.b.after removed (was [a])",
            "no longer waits",
        ),
        (
            ", baseline: 'b: 1'",
            "",
            "roles.a.baseline removed (was \"hash ",
            "baseline of role a",
        ),
        ("'b: 1'", "'b: 2'", "roles.a.baseline: \"hash ", ""),
    ] {
        let (before, after) = (family(GUARDED), family(&GUARDED.replace(from, to)));
        let changes = setting_changes(Some(&before), &after);
        let lines: Vec<String> = changes.iter().map(change_text).collect();
        assert!(
            lines.len() == 1 && lines[0].starts_with(change),
            "{change}: {lines:?}"
        );
        let warnings = weakened(&before, &after);
        assert_eq!(
            warnings.len(),
            usize::from(!warning.is_empty()),
            "{change}: {warnings:?}"
        );
        assert!(warnings.concat().contains(warning), "{warnings:?}");
    }
    assert_eq!(
        setting_changes(Some(&family(GUARDED)), &family(GUARDED)),
        []
    );
}

#[test]
fn reordered_roles_are_a_change() {
    let before = family(GUARDED);
    let mut after = before.clone();
    after.roles.reverse();
    let changes = setting_changes(Some(&before), &after);
    assert_eq!(
        changes.iter().map(change_text).collect::<Vec<_>>(),
        ["roles: [a, b] → [b, a]"]
    );
}

#[test]
fn a_plan_shows_its_changed_checks_without_their_secrets() {
    let plan = |checks: &str| {
        read(
            "Plan",
            &format!("{{waves: [{{size: 1, gate: {{checks: [{checks}]}}}}, {{size: 100%}}]}}"),
        )
    };
    let secret = primitives::digest::Digest::of("test", &[]).to_hex();
    let before = plan(&format!(
        "converged, healthy, {{webhook: 'https://h/x?token={secret}'}}"
    ));
    let after = plan("converged, healthy, {person: sre}");
    let lines: Vec<String> = changes(Some(&before), &after)
        .iter()
        .map(change_text)
        .collect();
    assert_eq!(
        lines,
        [
            "waves[0].gate.checks[2].person added: sre",
            "waves[0].gate.checks[2].webhook removed (was \"https://h/x?token=[REDACTED]\")"
        ]
    );
    let (Manifest::Plan { spec: before, .. }, Manifest::Plan { spec: after, .. }) = (before, after)
    else {
        panic!("both are plans");
    };
    let warnings = weakened_plan(&before, &after);
    assert!(
        warnings.len() == 1 && warnings[0].ends_with("in 0 of the waves instead of 1"),
        "{warnings:?}"
    );
    assert!(!warnings[0].contains(&secret));
}
