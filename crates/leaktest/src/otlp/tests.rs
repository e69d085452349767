use super::*;

fn logs(record: &str) -> String {
    format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#)
}

#[test]
fn every_spelling_of_a_record_is_the_same_request() {
    let expected = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{
        "timeUnixNano": "1700000000000000000",
        "severityNumber": 9,
        "spanId": "0102030405060708",
        "attributes": [{"key": "http_code", "value": {"intValue": "200"}}],
    }]}]}]});
    let pretty = serde_json::to_string_pretty(&expected).unwrap();
    let snake = r#"{"resource_logs": [{"scope_logs": [{"log_records": [{"time_unix_nano": 1700000000000000000,
        "severity_number": "SEVERITY_NUMBER_INFO", "span_id": "AQIDBAUGBwg=", "body": null,
        "attributes": [{"key": "http_code", "value": {"int_value": 200}}]}]}]}]}"#;
    for text in [
        expected.to_string(),
        format!("\u{feff}{}\r\n", pretty.replace('\n', "\r\n")),
        format!("[{pretty}]"),
        pretty
            .replace(": 9", ": \"9\"")
            .replace("\"1700000000000000000\"", "1.7e+18"),
        snake.to_owned(),
    ] {
        assert!(is_otlp_json(&text), "{text}");
        assert_eq!(
            Input::parse(&text).unwrap().requests,
            [(Signal::Logs, expected.clone())],
            "{text}"
        );
    }
    assert!(!is_otlp_json(
        r#"{"apiVersion": "muster/v1", "resourceLogs": []}"#
    ));
}

#[test]
fn json_lines_keep_every_request_and_signal() {
    let both = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{}]}]}],
        "resourceMetrics":[{"scopeMetrics":[{"metrics":[{"sum":{"dataPoints":[{},{}]}},{"name":"idle"}]}]}]}"#;
    let input = Input::parse(&format!(
        "{}\n\n{{}}\n{both}\n{}",
        logs("{},{}"),
        logs("{}")
    ))
    .unwrap();
    let counts: Vec<_> = input
        .requests
        .iter()
        .map(|(signal, it)| (signal.name(), count(it)))
        .collect();
    assert_eq!(
        counts,
        [("logs", 2), ("traces", 1), ("metrics", 2), ("logs", 1)]
    );
}

#[test]
fn what_the_collector_would_skip_is_an_error() {
    let value = |value: &str| logs(&format!(r#"{{"body": {value}}}"#));
    for (text, error) in [
        (String::new(), "no log record"),
        (logs(""), "no log record"),
        (r#"{"message": "hello"}"#.into(), r#"unknown key "message""#),
        (
            logs(r#"{"atributes": []}"#),
            r#"logRecords has an unknown key "atributes""#,
        ),
        (
            logs(r#"{"eventName": "a", "event_name": "b"}"#),
            "eventName twice",
        ),
        (
            logs(r#"{"attributes": {"a": "b"}}"#),
            "attributes is an object",
        ),
        (
            logs(r#"{"attributes": [{"key": "a"}, {"key": "a"}]}"#),
            r#"key "a" twice"#,
        ),
        (logs(r#"{"severityNumber": "INFO"}"#), "SEVERITY_NUMBER_"),
        (logs(r#"{"traceId": "abcd"}"#), "32 hex digits"),
        (logs("null"), "an entry of logRecords is null"),
        (value(r#""hello""#), "such as stringValue"),
        (value(r#"{"stringValue": 1}"#), "expected a string"),
        (value(r#"{"intValue": 1.5}"#), "expected an integer"),
        (value(r#"{"intValue": 4.1e+17}"#), "expected an integer"),
        (
            value(r#"{"intValue": "9223372036854775808"}"#),
            "expected an integer",
        ),
        (value(r#"{"doubleValue": "1,5"}"#), "expected a number"),
        (
            value(r#"{"intValue": 1, "stringValue": "a"}"#),
            "both stringValue and intValue",
        ),
        (
            format!("{}\n{{\"resourceLogs\":[", logs("{}")),
            "line 2, column 17: invalid JSON",
        ),
        (
            logs(&["{}"; RECORDS_MAX + 1].join(",")),
            "the limit is 10000",
        ),
        (logs("{}") + &" ".repeat(BYTES_MAX), "larger than 1 MiB"),
    ] {
        let actual = Input::parse(&text).unwrap_err();
        assert!(actual.contains(error), "{error} in {actual}");
    }
}

#[test]
fn the_requests_of_leak_tests_are_valid() {
    let records = crate::records::Records { now_seconds: 1 };
    for probe in otelconfig::judge::leak_test::fields()
        .flat_map(|it| records.probes(it, &["needle", "a needle"]))
    {
        let input = Input::parse(&probe.to_string()).unwrap();
        let found = record::records(&input.requests[0].1);
        assert_eq!(found.len(), 2, "{probe}");
        assert!(found[0].texts().any(|it| it.contains("needle")), "{probe}");
    }
}
