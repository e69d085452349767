use otelconfig::add::overlay::FILE;
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use state::partition::merged_config;

use super::*;
use crate::{inline, parse};

const MASK: &str = "processors: {redaction/mask: {allow_all_keys: true}}";

fn read(config: &str, rest: &str) -> Result<Overlay, String> {
    let yaml = format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: mask}}\nspec: {{config: {config:?}, {rest}}}"
    );
    match parse("", &yaml, &BTreeMap::new())
        .map_err(|it| it[0].message.clone())?
        .remove(0)
    {
        Manifest::Overlay { spec, .. } => Ok(*spec),
        other => panic!("{other:?}"),
    }
}

fn mask() -> Overlay {
    read(
        MASK,
        "insert: [{processor: redaction/mask, pipelines: [logs]}]",
    )
    .unwrap()
}

fn role(files: &[(&str, &str)]) -> Role {
    let file = |(name, body): &(&str, &str)| {
        (
            name.to_string(),
            ConfigFile {
                body: body.to_string(),
                content_type: "text/yaml".into(),
            },
        )
    };
    Role {
        tenants: Default::default(),
        name: "agent".into(),
        selector: primitives::selector::Selector::parse("*").unwrap(),
        after: vec![],
        config: files.iter().map(file).collect(),
        baseline: ConfigMap::new(),
        collector: None,
        feature_gates: vec![],
        extras: Default::default(),
        addons: vec![],
    }
}

fn logs(processors: &str) -> String {
    format!(
        "service: {{pipelines: {{logs: {{receivers: [otlp], processors: {processors}, exporters: [otlp]}}}}}}"
    )
}

/// The merged config's value at a path below `service`.
fn composed(overlay: &Overlay, files: &[(&str, &str)], path: &[&str]) -> Result<String, String> {
    let roles = compose("web", &[role(files)], &[(overlay, &[])]).map_err(|it| it.to_string())?;
    let merged = merged_config(&roles[0].config).unwrap();
    assert_eq!(overlay.gaps(&merged), Some(vec![]));
    Ok(merged
        .at(&[&["service"], path].concat())
        .map(Value::to_string)
        .unwrap_or_default())
}

const PROCESSORS: &[&str] = &["pipelines", "logs", "processors"];

#[test]
fn processors_go_inside_the_memory_limiter_and_the_batch() {
    let first = read(MASK, "insert: [{processor: redaction/mask, at: first}]").unwrap();
    for (overlay, before, after) in [
        (&mask(), "[]", "[redaction/mask]"),
        (
            &mask(),
            "[memory_limiter, filter, batch/a]",
            "[memory_limiter, filter, redaction/mask, batch/a]",
        ),
        (
            &mask(),
            "[batch, filter]",
            "[batch, filter, redaction/mask]",
        ),
        (
            &mask(),
            "[redaction/mask, transform]",
            "[transform, redaction/mask]",
        ),
        (
            &first,
            "[memory_limiter, filter, batch]",
            "[memory_limiter, redaction/mask, filter, batch]",
        ),
    ] {
        assert_eq!(
            composed(overlay, &[("a", &logs(before))], PROCESSORS).unwrap(),
            after
        );
    }
}

#[test]
fn an_exporter_is_not_added_before_a_connector() {
    let config =
        "exporters: {otlp/audit: {auth: {authenticator: basicauth}}}\nextensions: {basicauth: {}}";
    let overlay = read(config, "insert: [{exporter: otlp/audit}]").unwrap();
    let config = "connectors: {forward: }\nservice: {extensions: [health_check], pipelines: {
        logs/in: {receivers: [otlp], exporters: [forward]}, logs/out: {receivers: [forward], exporters: [otlp]}}}";
    let at = |path: &[&str]| composed(&overlay, &[("a", config)], path).unwrap();
    assert_eq!(at(&["pipelines", "logs/in", "exporters"]), "[forward]");
    assert_eq!(
        at(&["pipelines", "logs/out", "exporters"]),
        "[otlp, otlp/audit]"
    );
    assert_eq!(at(&["extensions"]), "[health_check, basicauth]");
}

#[test]
fn a_config_that_would_weaken_or_hide_the_overlay_is_refused() {
    let weaker = format!(
        "processors: {{redaction/mask: {{ignored_keys: [email]}}}}\n{}",
        logs("[]")
    );
    for (files, cause) in [
        (
            &[("a", &*weaker)][..],
            "processor `redaction/mask` is already defined",
        ),
        (&[("", &logs("[batch]"))], "a file that is merged after"),
        (
            &[
                ("a", &logs("[batch]")),
                ("~z", "processors: {redaction/mask: {ignored_keys: [a]}}"),
            ],
            "already defined",
        ),
        (
            &[("a", &logs("'${env:LIST}'"))],
            "`service.pipelines.logs.processors` is given by a reference",
        ),
        (
            &[("a", "service: {pipelines: '${file:p.yaml}'}")],
            "`service.pipelines` is given by a reference",
        ),
        (
            &[("a", "service: {pipelines: {logs: {exporters: [otlp]}}}")],
            "completed by a local file",
        ),
    ] {
        let error = composed(&mask(), files, PROCESSORS).unwrap_err();
        assert!(
            error.contains("family web, role agent") && error.contains(cause),
            "{error}"
        );
    }
}

#[test]
fn a_role_without_a_matching_pipeline_keeps_its_delivery() {
    let roles = [role(&[(
        "a",
        "service: {pipelines: {metrics: {receivers: [otlp], exporters: [otlp]}}}",
    )])];
    assert_eq!(compose("web", &roles, &[(&mask(), &[])]).unwrap(), roles);
}

#[test]
fn composing_without_overlays_restores_what_the_team_wrote() {
    let mut authored = role(&[("a", &logs("[batch]"))]);
    authored.baseline = authored.config.clone();
    let roles = compose("web", &[authored.clone()], &[(&mask(), &[])]).unwrap();
    assert!(roles[0].config.contains_key(FILE) && roles[0].baseline.contains_key(FILE));
    assert_eq!(compose("web", &roles, &[]).unwrap(), [authored]);
}

#[test]
fn mistakes_name_their_key() {
    for (config, rest, message) in [
        (MASK, "insert: []", "spec.insert must have"),
        (
            MASK,
            "insert: [{processor: redaction}]",
            "which spec.config does not define",
        ),
        (
            MASK,
            "insert: [{processor: redaction/mask, pipelines: [log]}]",
            "spec.insert[0].pipelines has `log`",
        ),
        (
            MASK,
            "insert: [{processor: redaction/mask}], families: []",
            "spec.families is empty",
        ),
        (
            "processors: {a: }\nservice: {}",
            "insert: [{processor: a}]",
            "spec.config has `service`",
        ),
        (
            "processors: {a: , b: }",
            "insert: [{processor: a}]",
            "which spec.insert does not name",
        ),
    ] {
        let error = read(config, rest).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn overlays_and_policies_are_exported_as_they_were_read() {
    let tests = "tests: [{neverExports: jane@example.com}]";
    let overlay = format!(
        "families: ['a-*'], exclude: [a-b], roles: [agent], approvals: 2, insert: [{{processor: redaction/mask, at: first}}], config: {MASK:?}"
    );
    let policy = "mode: enforce, rules: [{require: {pipeline: logs, processor: redaction}}], destinations: ['*.example.com'], unknownDestinations: warn";
    for (kind, spec) in [("Overlay", &*overlay), ("Policy", policy)] {
        let yaml = format!(
            "apiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: a, owner: b}}\nspec: {{{spec}, {tests}}}"
        );
        let read = parse("", &yaml, &BTreeMap::new()).unwrap();
        assert_eq!(
            parse("", &inline(&read[0]), &BTreeMap::new()).unwrap(),
            read
        );
    }
}

#[test]
fn nothing_is_inserted_behind_a_routing_processor() {
    let (config, path) = (logs("[routing]"), ["pipelines", "logs", "processors"]);
    let error = composed(&mask(), &[("a.yaml", &config)], &path).unwrap_err();
    assert!(
        error.contains("pipeline logs has a `routing` processor"),
        "{error}"
    );
    let first = read(MASK, "insert: [{processor: redaction/mask, at: first}]").unwrap();
    assert!(composed(&first, &[("a.yaml", &config)], &path).is_ok());
}

fn of_kind(kind: &str, spec: &str) -> Manifest {
    let yaml = format!(
        "{{apiVersion: muster/v1, kind: {kind}, metadata: {{name: pii}}, spec: {{{spec}}}}}"
    );
    parse("", &yaml, &BTreeMap::new()).unwrap().remove(0)
}

#[test]
fn a_search_and_a_policy_agree_on_what_each_engine_masks() {
    let manifest = of_kind("Policy", "rules: [{require: {mask: email}}]");
    assert_eq!(
        parse("", &inline(&manifest), &BTreeMap::new()).unwrap()[0],
        manifest
    );
    let Manifest::Policy(policy) = manifest else {
        panic!()
    };
    let search =
        otelconfig::read::search::Search::parse(&[], &["mask:email".to_owned()], "", &[]).unwrap();
    let local = "service: {pipelines: {logs/local: {receivers: [otlp], exporters: [otlp]}}}";
    for native in ["[]", "[web]"] {
        for (action, pattern, extra, is_masked) in [
            ("mask", "email", "{}", true),
            ("mask", "email", local, false),
            ("mask", "card", "{}", false),
            ("count", "email", "{}", false),
        ] {
            let written = format!(
                "sensitive: {{action: {action}, patterns: [token, {pattern}], native: {native}}}"
            );
            let Manifest::Overlay { spec, .. } = of_kind("Overlay", &written) else {
                panic!()
            };
            let mut files = compose("web", &[role(&[("a", &logs("[]"))])], &[(&spec, &[])])
                .unwrap()
                .remove(0)
                .config;
            files.extend(role(&[("local", extra)]).config);
            let config = merged_config(&files).unwrap();
            let is_found =
                search.matches(&otelconfig::read::search::Topology::of(&config).unwrap());
            let complies =
                otelconfig::judge::validate::check_policies(&config, &policy.rules).is_empty();
            assert_eq!(
                (is_found, complies),
                (Some(!is_masked), is_masked),
                "{written} {extra}"
            );
        }
    }
}

#[test]
fn changes_between_versions_are_the_authors_and_hide_secrets() {
    let changes = |spec: &str, values: [&str; 2]| {
        let [before, after] = values.map(|it| of_kind("Overlay", &spec.replace("VALUE", it)));
        Vec::from_iter(
            crate::overlay_changes(&before, &after)
                .iter()
                .map(crate::change_text),
        )
    };
    assert_eq!(
        changes(
            "sensitive: {action: VALUE, patterns: [email]}",
            ["count", "mask"]
        ),
        ["sensitive.action: count → mask"]
    );
    let exporter =
        "config: 'exporters: {otlp/a: {headers: {api-key: VALUE}}}', insert: [{exporter: otlp/a}]";
    let changed = changes(exporter, ["first", "second"]).concat();
    assert!(
        changed.starts_with("config.exporters.")
            && !changed.contains("first")
            && !changed.contains("second"),
        "{changed}"
    );
}

#[test]
fn a_teams_processor_with_the_name_of_an_overlay_masks_nothing() {
    let search =
        otelconfig::read::search::Search::parse(&[], &["mask:email".to_owned()], "", &[]).unwrap();
    let overlay = |written: &str| match of_kind("Overlay", &format!("sensitive: {{{written}}}")) {
        Manifest::Overlay { spec, .. } => spec,
        other => panic!("{other:?}"),
    };
    let counting = overlay("action: count, patterns: [email]");
    let id = &*format!("transform/{}", counting.name);
    let of_cards = components(&overlay("action: mask, patterns: [card]").config).unwrap();
    for (id, settings) in [
        (
            id,
            r#"{log_statements: ['delete_key(log.attributes, "user.name")']}"#.to_owned(),
        ),
        (id, of_cards.at(&["processors", id]).unwrap().to_string()),
        (
            "redaction/mask-emails",
            "{blocked_values: ['root@localhost']}".to_owned(),
        ),
    ] {
        let own = role(&[
            ("a", &logs(&format!("[{id}]"))),
            ("b", &format!("processors: {{{id}: {settings}}}")),
        ]);
        let composed = compose("web", &[own], &[(&counting, &[])]).unwrap();
        let topology =
            otelconfig::read::search::Topology::of(&merged_config(&composed[0].config).unwrap());
        assert_eq!(search.matches(&topology.unwrap()), Some(true), "{id}");
    }
}

#[test]
fn the_shortest_interval_of_the_overlays_is_that_of_their_reader() {
    let overlay = |name: &str, more: &str| {
        let written = format!("sensitive: {{action: count, patterns: [email]{more}}}");
        let yaml = format!(
            "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: {name}}}\nspec: {{{written}}}"
        );
        match parse("", &yaml, &BTreeMap::new()).unwrap().remove(0) {
            Manifest::Overlay { spec, .. } => *spec,
            other => panic!("{other:?}"),
        }
    };
    let interval_ms = |overlays: &[&Overlay]| {
        let overlays = Vec::from_iter(overlays.iter().map(|it| (*it, &[][..])));
        let roles = compose("web", &[role(&[("a", &logs("[]"))])], &overlays).unwrap();
        let mut config = merged_config(&roles[0].config).unwrap();
        otelconfig::add::telemetry::remove_reader(&mut config)
    };

    let (plain, quick) = (overlay("a", ""), overlay("a", ", interval: 10s"));
    assert_eq!(interval_ms(&[&plain]), Some(60_000));
    assert_eq!(interval_ms(&[&quick]), Some(10_000));
    let slow = overlay("b", ", interval: 2m");
    assert_eq!(interval_ms(&[&quick, &slow]), Some(10_000));
    assert_eq!(interval_ms(&[&plain, &slow]), Some(60_000));

    // An edit of the interval alone keeps the generated statements, and is a new version.
    let mut edited = quick.clone();
    edited.keep_generated(&plain);
    assert_eq!(edited, quick);
    assert_ne!(edited.hash(), plain.hash());
}

#[test]
fn a_role_gets_only_the_masking_of_its_own_signals_if_no_local_file_can_add_one() {
    let yaml = include_str!("../../../../deploy/overlays/personal-data.yaml");
    let Manifest::Overlay { spec, .. } = parse("", yaml, &BTreeMap::new()).unwrap().remove(0)
    else {
        panic!("it is an overlay");
    };
    let masked_signals = |overlay: &Overlay, role: &Role| {
        let roles = compose("web", std::slice::from_ref(role), &[(overlay, &[])]).unwrap();
        let merged = merged_config(&roles[0].config).unwrap();
        let config = otelconfig::read::model::Config::of(&merged);
        let is_masked = |signal: &&str| {
            otelconfig::add::sensitive::masks::patterns(config, "transform/personal-data", signal)
                .contains(&"email")
        };
        Vec::from_iter(["logs", "metrics", "traces"].into_iter().filter(is_masked))
    };

    let merging = role(&[("a", &logs("[]").replace("logs", "traces"))]);
    let mut replacing = merging.clone();
    let clearing = otelconfig::read::merge::CLEARING_FILE.to_owned();
    replacing
        .config
        .insert(clearing, otelconfig::read::host::clearing_file());
    let all = ["logs", "metrics", "traces"];
    assert_eq!(masked_signals(&spec, &replacing), ["traces"]);
    assert_eq!(masked_signals(&spec, &merging), all);

    // As an earlier release generated it.
    let earlier = Overlay {
        config: spec
            .config
            .replace(otelconfig::add::overlay::signals::TRIMMED, ""),
        ..*spec
    };
    assert_eq!(masked_signals(&earlier, &replacing), all);
}
