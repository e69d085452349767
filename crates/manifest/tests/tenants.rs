//! The pipelines that a role with tenants gets.

#![cfg(test)]

use std::collections::BTreeMap;

use manifest::{Manifest, compose_with_tenants, parse};
use otelconfig::add::tenant::{Step, Steps};
use otelconfig::family::{ConfigFile, ConfigMap};
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::Value;
use state::partition::merged_config;

const MASK: &str = "sensitive: {action: mask, patterns: [email]}";
const GRANTS: &str = "{orders: {namespaces: [orders]}, pay: {namespaces: [pay, 'pay-*']}}";
const PLAIN: &str = "{receivers: {otlp: {}}, exporters: {otlp_http: {}}, service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp_http]}}}}";

const FILTER: &str = "processors: {filter/noise: {log_conditions: ['true']}}";
const PARSER: &str = "processors: {transform/json: {log_statements: [parse]}}";
const BACKEND: &str = "exporters: {otlp_http/own: {endpoint: 'https://own.example'}}";

fn family(config: &str, grants: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Family\nmetadata: {{name: shared}}\nspec:\n  roles:\n  \
         - {{name: agent, selector: '*', config: {config:?}, tenants: {{grants: {grants}}}}}\n"
    )
}

fn value(yaml: &str) -> Value {
    let files = ConfigMap::from([(String::new(), ConfigFile::yaml(yaml.to_owned()))]);
    merged_config(&files).unwrap()
}

/// The role's merged config, with one overlay and these steps for logs.
fn composed(family: &str, overlay: &str, steps: &[(&str, &str)]) -> Value {
    let yaml = format!(
        "{family}---\n{{apiVersion: muster/v1, kind: Overlay, metadata: {{name: mask}}, spec: {{{overlay}}}}}"
    );
    let parsed = parse("", &yaml, &BTreeMap::new()).unwrap();
    let [Manifest::Family(family), Manifest::Overlay { spec, .. }] = &parsed[..] else {
        panic!("{parsed:?}");
    };

    let mut all = Steps::new();
    for (team, config) in steps {
        all.entry((*team).to_owned()).or_default().push(Step {
            signals: vec!["logs".to_owned()],
            config: value(config),
        });
    }
    let roles = compose_with_tenants("shared", &family.roles, &[(spec, &[])], &all).unwrap();
    merged_config(&roles[0].config).unwrap()
}

fn stage<'a>(config: &'a Value, pipeline: &str, kind: Kind) -> Vec<&'a str> {
    let pipeline = Config::of(config).pipeline(pipeline).unwrap();
    pipeline.stage(kind).visible().collect()
}

/// The pipelines that have a processor of the overlay, apart from those that only count.
fn masking(config: &Value) -> Vec<&str> {
    let all = Config::of(config).pipelines();
    all.filter(|it| {
        let mut processors = it.stage(Kind::Processor).visible();
        processors.any(|id| id.starts_with("redaction") || id.contains("mask"))
    })
    .map(|it| it.id)
    .filter(|it| !it.contains("muster.count"))
    .collect()
}

#[test]
fn a_hundred_tenants_that_add_no_text_are_masked_once() {
    let teams = Vec::from_iter((0..100).map(|it| format!("t{it}")));
    let grants = teams
        .iter()
        .map(|it| format!("{it}: {{namespaces: [{it}]}}"));
    let grants = format!("{{{}}}", Vec::from_iter(grants).join(", "));
    let steps = teams.iter().flat_map(|it| [(&**it, FILTER), (it, BACKEND)]);

    let config = composed(&family(PLAIN, &grants), MASK, &Vec::from_iter(steps));

    assert_eq!(
        Config::of(&config)
            .defined(Kind::Exporter)
            .filter(|it| it.ends_with(".own"))
            .count(),
        100
    );
    assert_eq!(masking(&config), ["logs"]);
}

#[test]
fn a_step_that_decodes_text_is_followed_by_masking() {
    let steps = [("orders", BACKEND), ("orders", PARSER), ("pay", FILTER)];

    let config = composed(&family(PLAIN, GRANTS), MASK, &steps);

    assert_eq!(masking(&config), ["logs", "logs/muster.tenant.orders"]);
    let processors = stage(&config, "logs/muster.tenant.orders", Kind::Processor);
    assert_eq!(processors[0], "transform/muster.tenant.orders.json");
    let exits = stage(&config, "logs/muster.tenant.orders._out", Kind::Exporter);
    assert_eq!(exits[0], "otlp_http/muster.tenant.orders.own");
    assert!(exits[1].starts_with("forward/muster.count"), "{exits:?}");
}

#[test]
fn an_overlays_exporter_gets_records_that_a_tenant_drops() {
    let archive = "config: 'exporters: {otlp_http/archive: {}}', insert: [{exporter: otlp_http/archive, pipelines: [logs]}]";

    let config = composed(&family(PLAIN, GRANTS), archive, &[("orders", FILTER)]);

    assert_eq!(
        stage(&config, "logs", Kind::Exporter),
        ["otlp_http/archive", "routing/muster.tenants.logs"]
    );
    assert_eq!(
        stage(&config, "logs/muster.tenant.orders", Kind::Exporter),
        ["otlp_http"]
    );
}

#[test]
fn a_team_without_a_grant_has_no_effect() {
    let with = |steps: &[(&str, &str)]| composed(&family(PLAIN, GRANTS), MASK, steps);

    assert_eq!(with(&[("former", BACKEND)]), with(&[]));
}

#[test]
fn a_senders_namespace_is_deleted_before_the_node_looks_it_up() {
    let node = "{receivers: {otlp: {}, file_log: {}}, exporters: {otlp_http: {}}, \
        processors: {k8s_attributes: {filter: {node_from_env_var: NODE}}}, \
        service: {pipelines: {logs: {receivers: [otlp, file_log], processors: [k8s_attributes], exporters: [otlp_http]}}}}";

    let config = composed(&family(node, GRANTS), MASK, &[]);

    let of_senders = "logs/muster.tenants.logs";
    assert_eq!(stage(&config, "logs", Kind::Receiver), ["file_log"]);
    assert_eq!(stage(&config, of_senders, Kind::Receiver), ["otlp"]);
    let processors = stage(&config, of_senders, Kind::Processor);
    assert_eq!(processors[1], "k8s_attributes");
    let deletes = Config::of(&config).settings(Kind::Processor, processors[0]);
    assert!(format!("{deletes:?}").contains("k8s.namespace.name"));
    assert_eq!(masking(&config), ["logs", of_senders]);
}

#[test]
fn a_role_that_cannot_keep_teams_apart_is_refused() {
    let reserved = PLAIN.replace("otlp_http", "otlp_http/muster.tenant.pay.own");
    let two_backends = "{service: {pipelines: {logs/a: {receivers: [otlp], exporters: [a]}, logs/b: {receivers: [otlp], exporters: [b]}}}}";
    let overlapping = "{orders: {namespaces: ['o*']}, pay: {namespaces: [orders]}}";

    for (yaml, expected) in [
        (family(PLAIN, overlapping), "orders"),
        (family(PLAIN, "{orders: {paths: [/var/log/a.log]}}"), "/**"),
        (family(&reserved, GRANTS), "muster.tenant"),
        (family(two_backends, GRANTS), "different exporters"),
    ] {
        let mistakes = parse("", &yaml, &BTreeMap::new()).unwrap_err();
        assert!(mistakes[0].message.contains(expected), "{mistakes:?}");
    }
}
