use otelconfig::family::ConfigFile;
use otelconfig::judge::leak_test::Signal;

use super::*;

const INPUT: &str = r#"{"resourceLogs": [{
  "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]},
  "scopeLogs": [{"logRecords": [
    {"timeUnixNano": "4711", "severityText": "DEBUG", "body": {"stringValue": "cache miss"}},
    {"severityText": "ERROR", "body": {"stringValue": "no card for Jane"}, "attributes": [
      {"key": "code", "value": {"intValue": "402"}}, {"key": "raw", "value": {"bytesValue": "c2VjcmV0"}}]}]}]}]}"#;

fn document(exporters: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Test\nmetadata: {{name: a}}\n\
         spec: {{family: web, role: agent, inputFile: in.json, exporters: {exporters}}}\n"
    )
}

fn case(exporters: &str) -> Case {
    parse_cases(&document(exporters)).unwrap().remove(0)
}

fn sent() -> Vec<Record> {
    otlp::records(&Input::parse(INPUT).unwrap().requests[0].1)
}

fn judge(expectation: &str, delivery: &Delivery) -> Vec<Problem> {
    case(&format!("{{debug: {expectation}}}")).expectations[0].judge(delivery)
}

fn outcome(expectation: &str, delivery: &Delivery) -> TestOutcome {
    judge(expectation, delivery)
        .first()
        .map_or(TestOutcome::Passed, |it| it.outcome)
}

#[test]
fn only_a_file_of_nothing_but_cases_is_a_case_file() {
    let one = document("{}");
    assert!(is_case_file(&format!("\u{feff}---\n{one}---\n{one}---\n")));
    assert!(!is_case_file(&format!("{one}---\nkind: Family\n")));
    assert!(!is_case_file(
        &one.replace("muster/v1", "tests.example.com/v1")
    ));
    assert!(!is_case_file("# nothing\n"));
}

#[test]
fn a_case_that_is_misspelled_or_checks_nothing_is_refused() {
    let receives = |pattern: &str| document(&format!("{{debug: {{receives: [{pattern}]}}}}"));
    let valid = document("{debug: {records: 1}}");
    for (text, error) in [
        (document("{}"), "spec.exporters checks nothing"),
        (document("{debug: }"), "debug checks nothing"),
        (
            document("{debug: {recieves: []}}"),
            "unknown key `recieves`",
        ),
        (
            document("{debug: {neverReceives: []}}"),
            "1 to 100 patterns",
        ),
        (
            document("{debug: {records: -1}}"),
            "expected a number of records",
        ),
        (receives("{}"), "receives[0] is empty"),
        (receives("{attributes: {}}"), "attributes is empty"),
        (receives("{attributes: {a: }}"), "attributes.a is empty"),
        (receives("{contains: ''}"), "not empty"),
        (receives("{contains: 007}"), "in quotes"),
        (receives("{severity: INFO}"), "unknown key `severity`"),
        (receives("{signal: log}"), "logs, traces or metrics"),
        (receives("{body: a, unit: s}"), "different signals"),
        (valid.replace("role:", "row: 010, role:"), "in quotes"),
        (valid.replace("role:", "row: , role:"), "spec.row is empty"),
        (valid.replace("role: agent,", ""), "spec.role is missing"),
    ] {
        let actual = parse_cases(&text).unwrap_err().concat();
        assert!(actual.contains(error), "{error} in {actual}");
    }
}

#[test]
fn a_case_must_fit_its_config_and_input() {
    let body = "service: {pipelines: {logs: {receivers: [otlp], exporters: [debug, nop]}, \
                traces: {receivers: [zipkin], exporters: [debug]}}}";
    let file = ConfigFile {
        body: body.to_owned(),
        content_type: "text/yaml".to_owned(),
    };
    let rig = Rig::of(&[("config.yaml".to_owned(), file)].into()).unwrap();
    let input = Input::parse(INPUT).unwrap();
    let through = |receiver: &str| Case {
        receiver: Some(receiver.to_owned()),
        ..case("{debug: {records: 0}}")
    };
    assert_eq!(through("otlp").check(&rig, &input), Ok(()));
    for (case, error) in [
        (case("{debgu: {records: 0}}"), "the exporters are debug"),
        (case("{nop: {records: 0}}"), "the exporters are debug"),
        (
            case("{debug: {neverReceives: [{contains: Jnae}]}}"),
            "checks nothing",
        ),
        (
            case("{debug: {neverReceives: [{contains: '4711'}]}}"),
            "checks nothing",
        ),
        (through("otpl"), "the receivers are otlp, zipkin"),
        (through("zipkin"), "no logs pipeline has receiver zipkin"),
    ] {
        let actual = case.check(&rig, &input).unwrap_err();
        assert!(actual.contains(error), "{error} in {actual}");
    }
}

#[test]
fn one_record_must_match_a_whole_pattern() {
    let delivery = Delivery {
        certain: sent(),
        ..Delivery::default()
    };
    for (expectation, passes) in [
        ("{records: 2}", true),
        ("{records: '1'}", false),
        (
            "{receives: [{severityText: ERROR, attributes: {code: 402}, resource: {service.name: shop}}]}",
            true,
        ),
        ("{receives: [{attributes: {code: '402'}}]}", true),
        (
            "{receives: [{severityText: DEBUG, attributes: {code: 402}}]}",
            false,
        ),
        ("{receives: [{body: cache}]}", false),
        ("{receives: [{contains: Jane}]}", true),
        ("{receives: [{contains: jane}]}", false),
        ("{receives: [{contains: stringValue}]}", false),
        ("{neverReceives: [{contains: jane}]}", false),
        ("{neverReceives: [{contains: secret}]}", false),
        ("{neverReceives: [{contains: service.name}]}", false),
        (
            "{neverReceives: [{severityText: DEBUG, contains: Jane}, {signal: traces}]}",
            true,
        ),
    ] {
        assert_eq!(
            judge(expectation, &delivery).is_empty(),
            passes,
            "{expectation}"
        );
    }
    let problem = judge("{neverReceives: [{severityText: DEBUG}]}", &delivery).remove(0);
    assert_eq!(
        problem.detail,
        "Exporter debug received 1 record matching neverReceives {severityText: DEBUG}"
    );
    assert_eq!(
        problem.records,
        [r#"{"body":"cache miss","severityText":"DEBUG","resource":{"service.name":"shop"}}"#]
    );
}

#[test]
fn a_connector_that_does_not_run_decides_nothing() {
    use TestOutcome::{Failed, Inconclusive, Passed};
    let routed = Delivery {
        routed: vec![("routing".into(), sent())],
        ..Delivery::default()
    };
    let converted = Delivery {
        certain: sent(),
        converted: vec![("count".into(), Signal::Metrics)],
        ..Delivery::default()
    };
    for (expectation, delivery, expected) in [
        ("{records: 2}", &routed, Inconclusive),
        ("{receives: [{contains: Jane}]}", &routed, Inconclusive),
        ("{receives: [{contains: Joe}]}", &routed, Failed),
        ("{neverReceives: [{contains: Jane}]}", &routed, Inconclusive),
        ("{neverReceives: [{contains: Joe}]}", &routed, Passed),
        ("{records: 1}", &converted, Failed),
        ("{records: 2}", &converted, Inconclusive),
        ("{receives: [{contains: Jane}]}", &converted, Passed),
        (
            "{neverReceives: [{contains: Joe}]}",
            &converted,
            Inconclusive,
        ),
        (
            "{neverReceives: [{signal: logs, contains: Joe}]}",
            &converted,
            Passed,
        ),
    ] {
        assert_eq!(outcome(expectation, delivery), expected, "{expectation}");
    }
}
