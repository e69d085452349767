use super::*;
use crate::add::addon::Follows;
use crate::value::testing::flow;

const ROLE: &str = r#"{receivers: {zipkin: {endpoint: "0.0.0.0:9411"}}, exporters: {debug: {}}, connectors: "${file:connectors.yaml}",
    service: {pipelines: {traces: {receivers: [zipkin], exporters: [debug]}}}}"#;

fn map(text: &str) -> Map {
    flow(text).as_map().unwrap().clone()
}

/// The findings for add-ons that are named `a`, `b` and so on. Each has a selector and a config.
fn messages(addons: &[(&str, &str)]) -> Vec<String> {
    let named = Vec::from_iter(addons.iter().zip('a'..).map(|((selector, _), name)| Addon {
        name: name.into(),
        selector: selector.parse().unwrap(),
        follows: Follows::default(),
    }));
    let configs = addons.iter().map(|(_, config)| map(config));

    let findings = check(&map(ROLE), &Vec::from_iter(named.iter().zip(configs)));
    findings.into_iter().map(|it| it.message).collect()
}

#[track_caller]
fn assert_refused(addons: &[(&str, &str)], start: &str) {
    let found = messages(addons);
    assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
}

fn listening(name: &str, port: u16) -> String {
    format!(
        "{{receivers: {{zipkin/{name}: {{endpoint: \"0.0.0.0:{port}\"}}}},
          service: {{pipelines: {{traces/{name}: {{receivers: [zipkin/{name}], exporters: [debug]}}}}}}}}"
    )
}

fn logging(level: &str) -> String {
    format!("{{service: {{telemetry: {{logs: {{level: {level}}}}}}}}}")
}

#[test]
fn an_add_on_can_add_components_and_pipelines_and_set_the_log_level() {
    let extension = "{extensions: {zpages: {}}, service: {extensions: [zpages]}}";
    let (source, verbose) = (listening("a", 9412), logging("debug"));
    let addons = [("x", &*source), ("y", &*verbose), ("z", extension)];
    assert_eq!(messages(&addons), [""; 0]);
}

#[test]
fn an_add_on_cannot_change_its_role() {
    for (config, start) in [
        ("{exporters: {debug: {}}}", "would change exporters.debug"),
        ("{connectors: {forward: {}}}", "would replace connectors"),
        (
            "{service: {telemetry: {metrics: {}}}}",
            "sets service.telemetry.metrics",
        ),
        (&listening("a", 9411), "would open port 9411"),
    ] {
        assert_refused(&[("x", config)], &format!("add-on a {start}"));
    }
}

#[test]
fn two_add_ons_cannot_define_the_same_component() {
    let config = "{exporters: {file: {}}}";
    assert_refused(
        &[("os = linux", config), ("os = windows", config)],
        "add-on b defines exporters.file, as add-on a does",
    );
}

#[test]
fn ports_and_log_levels_conflict_unless_the_selectors_exclude_each_other() {
    for (first, second, conflict) in [
        (
            listening("a", 9412),
            listening("b", 9412),
            "both open port 9412",
        ),
        (
            logging("debug"),
            logging("warn"),
            "set different log levels",
        ),
    ] {
        assert_refused(
            &[("os = linux", &first), ("team = web", &second)],
            &format!("add-ons a and b {conflict}"),
        );
        let apart = [("os = linux", &*first), ("os = windows", &*second)];
        assert_eq!(messages(&apart), [""; 0]);
    }
}
