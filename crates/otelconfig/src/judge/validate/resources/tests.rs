use super::*;
use crate::value::testing::flow;

const RESOURCE: &str = r#"{apiVersion: opentelemetry.io/v1beta1, kind: OpenTelemetryCollector,
    metadata: {name: edge, labels: {opentelemetry.io/opamp-managed: "true"}},
    spec: {config: {receivers: {nop: {}}, exporters: {debug: {}}, service: {pipelines: {logs: {receivers: [nop], exporters: [debug]}}}}}}"#;

fn findings(key: &str, resource: &str) -> Vec<Finding> {
    check_resources(&[(key.to_owned(), flow(resource))].into())
}

#[test]
fn a_resource_that_the_bridge_would_refuse_is_an_error() {
    assert_eq!(findings("otel/edge", RESOURCE), []);
    for (key, from, to, expected) in [
        ("edge", "", "", "not a valid key"),
        ("Otel/edge", "", "", "not a valid key"),
        ("otel/other", "", "", "another namespace or name"),
        (
            "otel/edge",
            "OpenTelemetryCollector",
            "Pod",
            "is not an OpenTelemetryCollector",
        ),
        ("otel/edge", "v1beta1", "v1alpha1", "needs `apiVersion"),
        ("otel/edge", r#""true""#, "true", "in quotes"),
        (
            "otel/edge",
            "labels: {",
            r#"labels: {opentelemetry.io/opamp-reporting: "True", "#,
            "not as reporting",
        ),
    ] {
        let found = findings(key, &RESOURCE.replace(from, to));
        assert!(
            found.len() == 1 && found[0].message.contains(expected),
            "{expected}: {found:?}"
        );
    }
}

#[test]
fn a_finding_names_its_resource_and_expects_no_local_file() {
    let found = findings(
        "otel/edge",
        &RESOURCE.replace("[debug]", "[debug, missing]"),
    );
    assert!(
        found[0].message.starts_with("`otel/edge`: ") && !found[0].incomplete,
        "{found:?}"
    );
}

#[test]
fn a_role_must_select_only_bridges_and_have_a_baseline() {
    let errors = |selector: &str| {
        let role = Role {
            tenants: Default::default(),
            name: "bridge".into(),
            selector: Selector::parse(selector).unwrap(),
            after: vec![],
            config: Default::default(),
            baseline: Default::default(),
            collector: None,
            feature_gates: vec![],
            extras: Default::default(),
            addons: vec![],
        };
        check_bridge_role(&role)
    };
    assert!(errors("env = prod")[0].message.contains("to the selector"));
    assert!(
        errors(&format!("env = prod, service.name = {SERVICE}"))[0]
            .message
            .contains("needs a baseline")
    );
}
