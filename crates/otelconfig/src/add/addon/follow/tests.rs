use super::*;
use crate::value::testing::flow;

const LOGS: &str = "logs: {receivers: [otlp], processors: [memory_limiter, redaction, batch], exporters: [debug, otlp_http, otlp_grpc]}";
const FILE_SOURCE: &str = "logs/app: {receivers: [file_log]}";
const METRICS_SOURCE: &str = "metrics/app: {receivers: [host_metrics]}";

fn role(pipelines: &str) -> Value {
    flow(&format!(
        "{{connectors: {{forward: {{}}}}, exporters: {{otlp_http: {{endpoint: a}}, otlp_grpc: {{endpoint: b}}}},
          service: {{pipelines: {{{pipelines}}}}}}}"
    ))
}

fn with_pipelines(pipelines: &str) -> Value {
    flow(&format!("{{service: {{pipelines: {{{pipelines}}}}}}}"))
}

fn following(own: &str, followed: &str) -> Follows {
    Follows {
        pipelines: [(own.to_owned(), followed.to_owned())].into(),
        exporter: None,
    }
}

/// What an add-on gets when all its pipelines follow the role's `logs`.
fn connect(of_role: &str, own: &str) -> Result<Value, Error> {
    let follows = following(EVERY_PIPELINE, "logs");
    let lists = follows.connect(&role(of_role), &with_pipelines(own), false);
    lists.map(Value::Map)
}

#[test]
fn its_own_processors_run_after_the_limiter_and_before_the_roles() {
    let own =
        "logs/app: {receivers: [file_log], processors: [transform], exporters: [file, debug]}";
    let expected = "logs/app: {processors: [memory_limiter, transform, redaction, batch], exporters: [debug, otlp_http, otlp_grpc, file]}";
    assert_eq!(connect(LOGS, own), Ok(with_pipelines(expected)));
}

#[test]
fn a_durable_source_gets_no_buffer_and_can_choose_one_exporter() {
    let follows = Follows {
        exporter: Some("otlp_grpc".into()),
        ..following("logs/app", "logs")
    };
    let own = with_pipelines(&format!("{FILE_SOURCE}, logs/alone: {{exporters: [file]}}"));

    let lists = follows.connect(&role(LOGS), &own, true).map(Value::Map);
    let expected = "logs/app: {processors: [memory_limiter, redaction], exporters: [otlp_grpc]}";
    assert_eq!(lists, Ok(with_pipelines(expected)));
}

#[test]
fn a_source_does_not_get_around_a_scrubber_before_a_connector() {
    let chain = "logs/in: {receivers: [otlp], processors: [redaction], exporters: [forward]},
        logs: {receivers: [forward], processors: [batch], exporters: [otlp_http]}";
    let expected = "logs/app: {processors: [redaction, batch], exporters: [otlp_http]}";
    assert_eq!(connect(chain, FILE_SOURCE), Ok(with_pipelines(expected)));

    let (role, own) = (role(chain), with_pipelines(FILE_SOURCE));
    assert_eq!(
        following(EVERY_PIPELINE, "logs").paths(&role, &own),
        [("logs/app", vec!["logs/in", "logs"])].into()
    );
}

#[test]
fn another_signal_borrows_the_first_otlp_exporter_until_the_role_has_its_pipeline() {
    let borrowed = with_pipelines("metrics/app: {exporters: [otlp_http]}");
    assert_eq!(connect(LOGS, METRICS_SOURCE), Ok(borrowed));

    let both = format!(
        "{LOGS}, metrics: {{receivers: [otlp], processors: [filter], exporters: [otlp_grpc]}}"
    );
    let followed = with_pipelines("metrics/app: {processors: [filter], exporters: [otlp_grpc]}");
    assert_eq!(connect(&both, METRICS_SOURCE), Ok(followed));
}

#[test]
fn a_source_is_refused_if_its_way_to_a_backend_is_unknown() {
    let metrics = "{receivers: [otlp], exporters: [otlp_http]}";
    let several = format!("{LOGS}, metrics/a: {metrics}, metrics/b: {metrics}");
    let hidden =
        r#"logs: {receivers: [otlp], processors: "${env:PROCESSORS}", exporters: [otlp_http]}"#;
    let no_exporter = Error::NoExporter {
        pipeline: "logs".into(),
        signal: "metrics".into(),
    };

    for (of_role, own, error) in [
        (LOGS, "", Error::NoPipelines),
        ("traces: {}", FILE_SOURCE, Error::Missing("logs".into())),
        (hidden, FILE_SOURCE, Error::Hidden("logs".into())),
        (&several, METRICS_SOURCE, Error::Unclear("metrics".into())),
        ("logs: {exporters: [kafka]}", METRICS_SOURCE, no_exporter),
    ] {
        assert_eq!(connect(of_role, own), Err(error));
    }
}
