use super::*;
use crate::value::testing::flow;

const WRITTEN: &str = "{receivers: {otlp: {}}, exporters: {debug: {verbosity: basic}}, service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}}";

fn against(running: &str, is_raw: bool) -> Option<String> {
    let agent = Source {
        name: "web-1",
        effective: flow(running),
        is_raw,
        attributes: [].into(),
    };
    differences(&flow(WRITTEN), &agent).map(|it| it.join("; "))
}

#[test]
fn a_further_setting_is_a_difference_only_in_a_report_without_defaults() {
    assert_eq!(
        [against(WRITTEN, true), against("{}", true)],
        [Some(String::new()), None]
    );
    let changed = against(&WRITTEN.replace("basic", "normal"), false).unwrap();
    assert_eq!(
        changed.replace('"', ""),
        "exporters.debug.verbosity is normal, and the family would change it to basic"
    );
    let further = WRITTEN.replace("basic", "basic, sampling_initial: 2");
    assert_eq!(against(&further, false).unwrap(), "");
    assert!(
        against(&further, true)
            .unwrap()
            .ends_with("has settings that the file lacks")
    );
}

#[test]
fn only_an_extension_that_muster_printed_is_removed() {
    let reporting = "{extensions: {health_check: {}, opamp: {agent_description: {non_identifying_attributes: {muster.own_reader: x}}}},
        service: {extensions: [opamp, health_check], telemetry: {resource: {attributes: [{name: service.instance.id}, {name: team}]}}}}";
    let mut config = flow(reporting);
    assert!(remove_reporting(&mut config));
    let rest = "{extensions: {health_check: {}}, service: {extensions: [health_check], telemetry: {resource: {attributes: [{name: team}]}}}}";
    assert_eq!(config, flow(rest));
    assert!(!remove_reporting(&mut flow(
        &reporting.replace("muster.own_reader", "other")
    )));
}
