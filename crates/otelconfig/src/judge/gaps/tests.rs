use super::*;
use crate::add::overlay::{Insertion, Overlay};
use crate::judge::validate::Rule;
use crate::read::model::Kind;
use crate::value::testing::flow;

fn judge(demand: &Demand, config: &str) -> Verdict {
    demand.judge(|text| Some(flow(text)))(&flow(config))
}

fn config(sections: &str, processors: &str, exporter: &str) -> String {
    let logs = format!("{{receivers: [otlp], processors: {processors}, exporters: [{exporter}]}}");
    format!("{{{sections} service: {{pipelines: {{logs: {logs}}}}}}}")
}

fn broken(text: &str) -> Verdict {
    Verdict::Broken(vec![text.to_owned()])
}

fn version(number: u64, id: &str, pattern: &str) -> OverlayVersion {
    let overlay = Overlay {
        families: vec!["*".to_owned()],
        config: format!("{{processors: {{{id}: {{blocked_values: [{pattern}]}}}}}}"),
        insert: vec![Insertion {
            kind: Kind::Processor,
            id: id.to_owned(),
            pipelines: vec![],
            first: false,
        }],
        ..Overlay::default()
    };
    OverlayVersion { number, overlay }
}

#[test]
fn the_cause_is_what_must_be_fixed_first() {
    let sound = Situation {
        is_assigned: true,
        has_applied: true,
        ..Situation::default()
    };
    let behind = Situation {
        has_applied: false,
        ..sound
    };
    let family_fault = Some(Cause::Skipped);
    for (agent, expected) in [
        (Situation::default(), Cause::Unassigned),
        (
            Situation {
                is_pinned: true,
                family_fault,
                ..behind
            },
            Cause::Pinned,
        ),
        (
            Situation {
                is_pinned: true,
                ..sound
            },
            Cause::LocalPipeline,
        ),
        (
            Situation {
                lacks_components: true,
                family_fault,
                ..behind
            },
            Cause::Skipped,
        ),
        (
            Situation {
                lacks_components: true,
                ..behind
            },
            Cause::MissingComponent,
        ),
        (
            Situation {
                has_drifted: true,
                ..behind
            },
            Cause::NotApplied,
        ),
        (
            Situation {
                has_drifted: true,
                ..sound
            },
            Cause::Drifted,
        ),
        (sound, Cause::LocalPipeline),
    ] {
        assert_eq!(cause(agent), expected, "{agent:?}");
    }
}

#[test]
fn a_reference_makes_a_rule_unknown_and_never_met() {
    let (pipeline, processor) = ("logs".to_owned(), "redaction".to_owned());
    let require = Demand::Rule(
        Rule::RequireProcessor {
            pipeline,
            processor,
        }
        .always(),
    );
    assert_eq!(
        judge(&require, &config("", "[redaction]", "otlp")),
        Verdict::Met
    );
    assert_eq!(judge(&require, &config("", "[]", "nop")), Verdict::Met);
    assert_eq!(
        judge(&require, &config("", "[batch]", "otlp")),
        broken("pipeline logs has no redaction processor")
    );
    for processors in ["\"${env:ALL}\"", "[\"${env:ONE}\"]"] {
        let verdict = judge(&require, &config("", processors, "otlp"));
        assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
    }

    let (kind, component) = (Kind::Exporter, "debug".to_owned());
    let forbid = Demand::Rule(Rule::ForbidComponent { kind, component }.always());
    assert_eq!(
        judge(&forbid, &config("", "[]", "debug")),
        broken("it has the forbidden exporter debug")
    );
    for hidden in [&config("exporters: \"${file:x}\",", "[]", "otlp"), "{}"] {
        assert!(
            matches!(judge(&forbid, hidden), Verdict::Unknown(_)),
            "{hidden}"
        );
    }
}

#[test]
fn a_forbidden_destination_outweighs_an_unknown_one() {
    let demand = Demand::Destinations(vec!["gateway".to_owned()]);
    let exporters =
        "exporters: {awss3: {region: eu}, ours: {endpoint: gateway}, theirs: {endpoint: vendor}},";
    let sending = |to| judge(&demand, &config(exporters, "[]", to));
    assert_eq!(sending("ours, debug"), Verdict::Met);
    assert!(matches!(sending("ours, awss3"), Verdict::Unknown(_)));
    assert_eq!(
        sending("awss3, theirs"),
        broken("exporter theirs sends to vendor, which is not an allowed destination")
    );
}

#[test]
fn an_overlay_needs_the_settings_of_one_of_its_versions() {
    let running = |id: &str, pattern: &str| {
        let defined =
            format!("processors: {{{id}: {{blocked_values: [{pattern}], summary: info}}}},");
        config(&defined, &format!("[{id}]"), "otlp")
    };
    let stable = Demand::Overlay(vec![version(1, "redaction", "mail")]);
    assert_eq!(judge(&stable, &running("redaction", "mail")), Verdict::Met);
    assert!(matches!(
        judge(&stable, &running("redaction", "other")),
        Verdict::Altered(_)
    ));
    assert_eq!(
        judge(&stable, &running("mask", "mail")),
        broken("pipeline logs lacks processor redaction")
    );
    let without_patterns = config(
        "processors: {redaction: {summary: info}},",
        "[redaction]",
        "otlp",
    );
    assert!(matches!(
        judge(&stable, &without_patterns),
        Verdict::Unknown(_)
    ));
    let changing = Demand::Overlay(vec![
        version(1, "redaction", "mail"),
        version(2, "mask", "mail"),
    ]);
    assert_eq!(judge(&changing, &running("mask", "mail")), Verdict::Met);
}

#[test]
fn a_gap_is_described_by_the_version_that_a_config_comes_closest_to() {
    let mut larger = version(1, "redaction", "mail");
    larger
        .overlay
        .insert
        .insert(0, version(1, "attributes", "mail").overlay.insert.remove(0));
    let changing = Demand::Overlay(vec![larger, version(2, "redaction", "mail")]);

    let unused = config(
        "processors: {redaction: {blocked_values: [mail]}},",
        "[]",
        "otlp",
    );
    assert_eq!(
        judge(&changing, &unused),
        broken("pipeline logs lacks processor redaction")
    );
}

#[test]
fn an_added_setting_breaks_an_overlay_and_a_default_does_not() {
    let demand = Demand::Overlay(vec![version(1, "redaction", "mail")]);
    let with = |settings: &str| {
        let defined = format!("processors: {{redaction: {{blocked_values: [mail], {settings}}}}},");
        judge(&demand, &config(&defined, "[redaction]", "otlp"))
    };
    let defaults =
        r#"ignored_keys: [], hmac_key: "[REDACTED]", db_sanitizer: {sql: {enabled: false}}"#;
    assert_eq!(with(defaults), Verdict::Met);
    for (settings, key) in [
        ("ignored_keys: [user]", "ignored_keys"),
        ("allowed_values: [any]", "allowed_values"),
        ("url_sanitizer: {enabled: true}", "url_sanitizer.enabled"),
    ] {
        let expected =
            format!("processor redaction has the setting {key}, which the overlay does not set");
        assert_eq!(with(settings), broken(&expected));
    }
}

#[test]
fn an_overlay_counts_only_where_it_runs() {
    let demand = Demand::Overlay(vec![version(1, "redaction", "mail")]);
    assert_eq!(
        judge(&demand, &config("", "[]", "nop")),
        Verdict::Unaffected
    );
    assert_eq!(
        judge(&demand, &config("", "[routing, redaction]", "otlp")),
        broken("pipeline logs lacks processor redaction")
    );
}
