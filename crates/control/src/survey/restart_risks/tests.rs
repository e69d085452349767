use otelconfig::add::durability::Durability;
use otelconfig::add::telemetry::Telemetry;
use otelconfig::judge::restart::on_host;
use otelconfig::read::merge::over;

use super::*;

const BASE: &str =
    "{receivers: {otlp: {}}, processors: {batch: {}}, exporters: {otlp_http: {endpoint: backend}},
    service: {pipelines: {
        logs: {receivers: [otlp], processors: [batch], exporters: [otlp_http]},
        traces: {receivers: [otlp], processors: [batch], exporters: [otlp_http]}}}}";
const PLAIN: &str = "{}";
const LIMITED_BATCH: &str =
    "{processors: {batch: {send_batch_size: 1024, send_batch_max_size: 2048, timeout: 1s}}}";
const NO_BATCH: &str = "{service: {pipelines: {logs: {processors: []}, traces: {processors: []}}}}";
const OWN_EXPORTER: &str = "{exporters: {otlp_http/traces: {endpoint: backend}},
    service: {pipelines: {traces: {exporters: [otlp_http/traces]}}}}";
const NO_RETRIES: &str = "{exporters: {otlp_http: {retry_on_failure: {enabled: false}}}}";

fn merged(lower: &Value, upper: &Value) -> Value {
    Value::Map(over(
        lower.as_map().unwrap().clone(),
        upper.as_map().unwrap(),
    ))
}

fn parse(yaml: &str) -> Value {
    proto::yaml::parse(yaml).unwrap()
}

/// [`BASE`] with a change, under `durability`.
fn durable(change: &str) -> Value {
    let own = merged(&parse(BASE), &parse(change));
    let directory = "/data".to_owned();
    let generated = Durability { directory }.generate("agent", &own).unwrap();
    merged(&own, &Value::Map(generated))
}

/// The same with `telemetry`.
fn measured(change: &str) -> Value {
    let config = durable(change);
    merged(&config, &Telemetry::default().overlay(&config).unwrap())
}

/// The texts in the preview and in the certificate of a rollout that is not rolled back.
fn stated(old: &Value, new: &Value, effective: Option<&Value>) -> [Vec<String>; 2] {
    let mut risks = RestartRisks::default();
    let configs = on_host(old, new, effective);
    risks.add(
        RoleName {
            family: "",
            role: "agent",
        },
        [old, new],
        &configs,
        &Mask::default(),
    );

    let stored = risks.to_store().into_iter().filter(|it| !it.rollback);
    let previewed = risks.into_api().into_iter().filter(|it| !it.rollback);
    [
        previewed.map(|it| it.text).collect(),
        stored.map(|it| it.text).collect(),
    ]
}

#[test]
fn harmless_edits_leave_no_risk_in_a_certificate() {
    for (old, new) in [
        (PLAIN, LIMITED_BATCH),
        (LIMITED_BATCH, LIMITED_BATCH),
        (LIMITED_BATCH, NO_BATCH),
        (PLAIN, OWN_EXPORTER),
    ] {
        let [_, certified] = stated(&measured(old), &measured(new), None);
        assert_eq!(certified, [""; 0], "{old} to {new}");
    }
}

#[test]
fn a_setting_that_drops_records_is_named_when_it_comes_and_not_when_it_goes() {
    let [previewed, certified] = stated(&measured(PLAIN), &measured(NO_RETRIES), None);
    assert!(
        previewed.len() == 1 && previewed[0].contains("retry_on_failure is disabled"),
        "{previewed:?}"
    );
    assert_eq!(certified, [""; 0]);

    for (old, new) in [(NO_RETRIES, PLAIN), (LIMITED_BATCH, NO_BATCH)] {
        let all = stated(&measured(old), &measured(new), None).concat();
        assert_eq!(all, [""; 0], "{old}");
    }
}

#[test]
fn an_abandoned_queue_is_certified_unless_the_account_watches_it() {
    let named = [
        "exporter otlp_http stops exporting a signal, so records in its persistent queue stay unsent",
    ];
    let [previewed, _] = stated(&measured(PLAIN), &measured(OWN_EXPORTER), None);
    assert_eq!(previewed, named);

    // The collector that stops sends no metrics.
    let [_, certified] = stated(&durable(PLAIN), &measured(OWN_EXPORTER), None);
    assert_eq!(certified, named);

    // Only a local file makes the queue persistent.
    let [old, new] = [PLAIN, OWN_EXPORTER].map(|it| merged(&parse(BASE), &parse(it)));
    let [_, certified] = stated(&old, &new, Some(&measured(PLAIN)));
    assert_eq!(certified, named);
}

#[test]
fn an_unprotected_exporter_is_certified_with_a_remedy_only_while_it_stays() {
    let unknown = measured(
        "{exporters: {custom: {endpoint: backend}}, service: {pipelines: {traces: {exporters: [custom]}}}}",
    );

    for (new, has_remedy) in [(&unknown, true), (&measured(OWN_EXPORTER), false)] {
        let [_, certified] = stated(&unknown, new, None);
        assert!(
            certified.len() == 1 && certified[0].starts_with("exporter custom is not protected"),
            "{certified:?}"
        );
        assert_eq!(certified[0].contains("sending_queue.storage"), has_remedy);
    }
}
