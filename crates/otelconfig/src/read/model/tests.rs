use super::*;
use crate::value::testing::flow;

#[test]
fn a_list_is_unset_known_or_hidden() {
    for (body, is_set, known) in [
        ("null", false, Some(vec![])),
        ("{}", false, Some(vec![])),
        ("{exporters: []}", true, Some(vec![])),
        ("{exporters: [a, b/c]}", true, Some(vec!["a", "b/c"])),
        (r#"{exporters: [a, "${env:B}"]}"#, true, None),
        (r#"{exporters: "${file:a}"}"#, true, None),
        (r#""${file:a}""#, true, None),
        ("[a]", true, None),
    ] {
        let config = flow(&format!("{{service: {{pipelines: {{logs: {body}}}}}}}"));
        let ids = Config::of(&config)
            .pipeline("logs")
            .unwrap()
            .stage(Kind::Exporter);
        assert_eq!((ids.is_set(), ids.known()), (is_set, known), "{body}");
    }
}

#[test]
fn records_follow_connectors_through_cycles_and_into_hidden_receivers() {
    let config = flow(
        r#"{connectors: {forward: {}}, service: {pipelines: {
            logs/a: {receivers: [otlp], exporters: [forward, debug]},
            logs/b: {receivers: [forward], exporters: [forward, otlp/b]},
            logs/c: {receivers: "${env:R}", exporters: [otlp/c]},
            logs/d: {receivers: [otlp], exporters: [otlp/d]}}}}"#,
    );
    let config = Config::of(&config);
    let senders = |id| Vec::from_iter(config.pipeline(id).unwrap().senders().unwrap());
    assert_eq!(senders("logs/a"), ["otlp/b", "otlp/c"]);
    assert_eq!(senders("logs/d"), ["otlp/d"]);
    assert_eq!(config.graph().reversed().reach([1], |_| true), [1, 0]);
}

#[test]
fn a_trait_belongs_to_a_type_under_each_of_its_names() {
    for id in ["otlp", "otlp_grpc/a", "otlphttp", "otlp_http/nop"] {
        assert!(Kind::Exporter.has(id, Trait::Queues), "{id}");
    }
    assert!(!Kind::Receiver.has("otlp", Trait::Queues));
    assert_eq!(Output::of("nop/drop"), Output::Discarded);
    assert_eq!(Output::of("vendor/debug"), Output::Sent);
}
