use crate::add::overlay::{Overlay, compose, defined, without};
use crate::add::sensitive::sources::{may_be_unreadable, unreadable_sources};
use crate::add::sensitive::{Engines, NO_FAMILY, Pattern, Sensitive, generate};
use crate::judge::validate::{Policy, Rule, check_policies};
use crate::value::testing::flow;
use crate::value::{Map, Value};
use primitives::selector::Version;

const TEAM: &str = "{receivers: {otlp: {}}, exporters: {debug: {}}, service: {pipelines: {logs: {receivers: [otlp], processors: [], exporters: [debug]}}}}";

/// Families that start with `new-` get the native engine.
fn masking(pattern: &str) -> Sensitive {
    let mut sensitive = Sensitive {
        masks: true,
        sample_percent: 100,
        ..Sensitive::default()
    };
    sensitive.patterns.push(Pattern {
        name: pattern.into(),
        ..Pattern::default()
    });
    sensitive.rules.native.push("new-*".into());
    sensitive
}

/// The overlay, whose configs are only the names of their engines, and the components of the stock and the native engine.
fn overlay(mut sensitive: Sensitive, oldest: &str) -> (Overlay, [Option<Value>; 2]) {
    let oldest = Version::parse(oldest).unwrap();
    let generated = generate("pii", &sensitive, &oldest);
    sensitive.counter = generated.counter;
    sensitive.generated_tests = generated.tests.len();
    sensitive.native_config = generated.native.as_ref().map_or("", |_| "native").into();
    let overlay = Overlay {
        name: "pii".into(),
        config: generated.stock.as_ref().map_or("", |_| "stock").into(),
        insert: generated.insert,
        tests: generated.tests,
        min_version: Some(oldest),
        sensitive: Some(sensitive),
        ..Overlay::default()
    };
    (overlay, [generated.stock, generated.native])
}

/// The team's config under each engine.
fn composed(sensitive: Sensitive) -> Vec<(Value, Value)> {
    let (overlay, components) = overlay(sensitive, "0.158.0");
    let team = flow(TEAM).as_map().unwrap().clone();
    let merged = |(form, components): (&Overlay, Value)| {
        let file = compose(&team, Map::new(), form, &components).unwrap();
        (
            Value::Map(crate::read::merge::over(team.clone(), &file)),
            components,
        )
    };
    let all = Vec::from_iter(
        overlay
            .forms()
            .iter()
            .zip(components.into_iter().flatten())
            .map(merged),
    );
    assert_eq!(all.len(), 2);
    all
}

fn meets_policy(config: &Value, pattern: &str) -> bool {
    let rule = Rule::RequireProcessor {
        pipeline: String::new(),
        processor: format!("mask:{pattern}"),
    };
    check_policies(config, &[Policy { rule, only: None }]).is_empty()
}

#[test]
fn a_family_gets_the_config_and_tests_of_its_engine() {
    let (both, _) = overlay(masking("email"), "0.158.0");
    let [stock, native] = ["old", "new-1"].map(|it| both.for_family(it).unwrap());
    assert_eq!([&stock.config, &native.config], ["stock", "native"]);
    assert_eq!(stock.tests[0].except, ["span.link"]);
    assert!(native.tests[0].except.is_empty() && native.min_version.is_none());

    let (only_native, _) = overlay(masking("iban"), "0.158.0");
    assert_eq!(only_native.for_family("old").unwrap_err(), "`iban`");
    assert_eq!(
        only_native.forms(),
        [only_native.for_family("new-1").unwrap().into_owned()]
    );
}

#[test]
fn each_build_gets_its_best_engine_unless_native_decides() {
    let configs = |pattern, native: &[&str]| {
        let mut sensitive = masking(pattern);
        sensitive.rules.native = native.iter().map(|it| (*it).to_owned()).collect();
        let (overlay, _) = overlay(sensitive, "0.158.0");
        let better = overlay.for_native_builds("web").map(|it| it.config.clone());
        let for_all = overlay.for_family("web").unwrap().config.clone();
        format!("{for_all} {}", better.unwrap_or_default())
    };
    assert_eq!(configs("email", &[]), "stock native");
    assert_eq!(configs("iban", &[]), "native ");
    assert_eq!(configs("email", &["web"]), "native ");
    assert_eq!(configs("email", &["shop"]), "stock ");
    assert_eq!(configs("email", &[NO_FAMILY]), "stock ");
}

#[test]
fn the_limits_are_those_of_the_engines_that_agents_run() {
    let mut sensitive = masking("email");
    sensitive.rules.native.clear();
    let (overlay, _) = overlay(sensitive, "0.158.0");
    let named = |agents, able| {
        let text = overlay
            .limits(overlay.engines("web", agents, able))
            .unwrap();
        ["span links", "entity references"].map(|it| text.contains(it))
    };
    assert_eq!(named(2, 0), [true, false]);
    assert_eq!(named(2, 1), [true, true]);
    assert_eq!(named(2, 2), [false, true]);
}

#[test]
fn the_limits_depend_on_the_engine_the_release_and_what_is_allowed() {
    let limits = |sensitive, oldest| {
        overlay(sensitive, oldest)
            .0
            .limits(Engines::default())
            .unwrap()
    };
    assert!(!limits(masking("iban"), "0.158.0").contains("span links"));
    assert!(!limits(masking("email"), "0.158.0").contains("exemplars"));
    let mut sensitive = masking("email");
    sensitive.rules.allowed_keys.push("owner".into());
    sensitive
        .rules
        .allowed_values
        .push("ops@corp[.]example".into());
    let text = limits(sensitive, "0.146.0");
    for part in [
        "with the stock engine, span links",
        "exemplars",
        "counted but not masked",
        "allowed keys: owner; allowed values: ops@corp[.]example",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert_eq!(Overlay::default().limits(Engines::default()), None);
}

#[test]
fn either_engine_meets_a_policy_only_for_the_patterns_that_it_masks() {
    assert!(!meets_policy(&flow(TEAM), "*"));
    assert!(!meets_policy(
        &flow(r#"{service: {pipelines: "${file:p.yaml}"}}"#),
        "*"
    ));
    for (config, _) in composed(masking("email")) {
        assert_eq!(
            ["email", "*", "iban"].map(|it| meets_policy(&config, it)),
            [true, true, false]
        );
    }
    for (config, _) in composed(Sensitive {
        masks: false,
        ..masking("email")
    }) {
        assert!(!meets_policy(&config, "email"));
    }
}

#[test]
fn the_released_overlay_masks_addresses_only_while_it_blocks_them() {
    for (blocked, expected) in [(r#"[".+@.+"]"#, true), ("[]", false)] {
        let team = TEAM[1..].replace("[]", "[redaction/mask-emails]");
        let config = format!(
            "{{processors: {{redaction/mask-emails: {{blocked_values: {blocked}}}}}, {team}"
        );
        assert_eq!(meets_policy(&flow(&config), "email"), expected);
    }
}

#[test]
fn removing_either_engine_leaves_the_teams_config() {
    for (config, components) in composed(masking("email")) {
        assert_eq!(without(&config, &defined(&components)), flow(TEAM));
    }
}

#[test]
fn a_collector_may_report_the_version_of_its_matchers() {
    let wanted = flow("{processors: {sensitive_data: {patterns: [ip]}}}");
    let found = flow("{processors: {sensitive_data: {patterns: [ip], matcher_version: 2}}}");
    assert!(crate::judge::gaps::added_settings(&wanted, &found).is_empty());
}

#[test]
fn the_first_build_gets_no_version_and_a_regex_for_the_pattern_that_it_lacks() {
    let (_, [_, native]) = overlay(masking("private-ip"), "0.158.0");
    let native = native.unwrap();
    for settings in native
        .at(&["processors"])
        .unwrap()
        .as_map()
        .unwrap()
        .values()
    {
        assert!(
            settings
                .as_map()
                .unwrap()
                .keys()
                .eq(["action", "custom_patterns", "patterns"])
        );
        let custom = &settings
            .at(&["custom_patterns"])
            .unwrap()
            .as_list()
            .unwrap()[0];
        let regex =
            crate::add::sensitive::compile_re2(custom.at(&["regex"]).unwrap().as_str().unwrap());
        let sent = "10.203.0.7:80 172.31.0.1 100.64.0.1 [fd00::7] 172.32.0.1 110.0.0.1 2001:db8::7";
        assert_eq!(
            regex.unwrap().replace_all(sent, "*"),
            "*:80 * * [*] 172.32.0.1 110.0.0.1 2001:db8::7"
        );
    }
}

#[test]
fn a_source_is_named_under_each_engine_that_cannot_read_it() {
    const CONVERT: Option<&str> = Some("set `convert_message_bytes: true`");
    let counting = Sensitive {
        masks: false,
        ..masking("email")
    };
    let engines = [composed(masking("email")), composed(counting)].concat();

    for (id, settings, remedies) in [
        ("journald/a", "{}", [CONVERT; 2]),
        ("journald", "{convert_message_bytes: false}", [CONVERT; 2]),
        ("journald", "{convert_message_bytes: true}", [None; 2]),
        (
            "journald",
            r#"{convert_message_bytes: "${env:A}"}"#,
            [None; 2],
        ),
        ("file_log", "{encoding: nop}", [Some("`utf-8`"), None]),
        ("filelog", "{encoding: utf-16le}", [None; 2]),
        ("kafka", "{logs: {encoding: raw}}", [Some("`text`"), None]),
    ] {
        let source = flow(&format!(
            "{{receivers: {{{id}: {settings}, journald/unused: {{}}}}, \
             service: {{pipelines: {{logs: {{receivers: [{id}, journald/local]}}}}}}}}"
        ));
        assert!(unreadable_sources(&source).is_empty(), "without an overlay");

        for ((config, _), remedy) in engines.iter().zip(remedies.into_iter().cycle()) {
            let merged = crate::read::merge::over(
                config.as_map().unwrap().clone(),
                source.as_map().unwrap(),
            );
            let found = unreadable_sources(&Value::Map(merged));
            assert_eq!(
                found.len(),
                usize::from(remedy.is_some()),
                "{id}: {settings}"
            );

            if let Some(remedy) = remedy {
                let message = &found[0].message;
                assert!(
                    message.contains(id) && message.contains(remedy),
                    "{message}"
                );
                assert!(may_be_unreadable(&format!("{id}: {settings}")));
            }
        }
    }
}
