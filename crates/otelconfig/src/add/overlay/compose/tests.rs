use super::*;
use crate::value::testing::flow;

fn team(pipeline: &str) -> Map {
    flow(&format!("{{service: {{pipelines: {{logs: {pipeline}}}}}}}"))
        .as_map()
        .unwrap()
        .clone()
}

fn composed(config: &Map, first: bool) -> Result<Map, Error> {
    let insertion = Insertion {
        kind: Kind::Processor,
        id: "new".into(),
        pipelines: vec![],
        first,
    };
    let overlay = Overlay {
        insert: vec![insertion],
        ..Overlay::default()
    };
    compose(
        config,
        Map::new(),
        &overlay,
        &flow("{processors: {new: {a: 1}}, extensions: {auth: {b: 1}}}"),
    )
}

#[test]
fn a_processor_goes_between_the_memory_limiter_and_the_batch_and_brings_its_extensions() {
    let config = team(
        "{receivers: [otlp], processors: [memory_limiter, own, batch, new], exporters: [debug]}",
    );
    for (first, between) in [(true, "new, own"), (false, "own, new")] {
        let expected = format!(
            "{{processors: {{new: {{a: 1}}}}, extensions: {{auth: {{b: 1}}}},
              service: {{extensions: [auth], pipelines: {{logs: {{processors: [memory_limiter, {between}, batch]}}}}}}}}"
        );
        assert_eq!(
            composed(&config, first).map(Value::Map),
            Ok(flow(&expected))
        );
    }
}

#[test]
fn a_pipeline_that_would_not_run_the_processor_is_refused() {
    let routing = team("{receivers: [otlp], processors: [routing], exporters: [debug]}");
    assert_eq!(
        composed(&routing, false),
        Err(Error::Routing("logs".into()))
    );
    assert!(composed(&routing, true).is_ok());
    assert_eq!(
        composed(&team("{exporters: [debug]}"), false),
        Err(Error::LocalPipeline("logs".into(), "processors"))
    );
}

#[test]
fn a_later_file_may_change_neither_the_overlay_nor_the_pipelines() {
    let config = team("{receivers: [otlp], exporters: [debug]}");
    let generated = composed(&config, false).unwrap();
    for (later, overridden) in [
        ("{}", None),
        ("{exporters: {debug: {verbosity: basic}}}", None),
        ("{processors: {new: {a: 2}}}", Some("processors.new.a")),
        (
            "{service: {pipelines: {logs: {processors: [new, other]}}}}",
            Some("service.pipelines"),
        ),
    ] {
        let merged = merge::over(
            merge::over(config.clone(), &generated),
            flow(later).as_map().unwrap(),
        );
        let error = verify(&config, &generated, &Value::Map(merged)).err();
        assert_eq!(
            error,
            overridden.map(|it| Error::Overridden(it.into())),
            "{later}"
        );
    }
}
