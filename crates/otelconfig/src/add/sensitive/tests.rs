//! What the patterns find is tested on a real collector, in `tests/interop/sensitive.rs`.

use super::*;
use crate::add::overlay::{self, Overlay};
use crate::value::Map;
use crate::value::testing::flow;

fn pattern(name: &str, regex: &str, examples: &[&str]) -> Pattern {
    Pattern {
        name: name.to_owned(),
        regex: regex.to_owned(),
        examples: examples.iter().map(|it| (*it).to_owned()).collect(),
    }
}

fn generated(oldest: &str) -> Generated {
    let mut patterns: Vec<_> = built_in::ALL.map(|it| pattern(it.name, "", &[])).into();
    patterns.push(pattern("id", r#"\$\{"[0-9]+|x${2}"#, &["${\"1"]));
    patterns.extend((oldest >= "0.155").then(|| pattern("credentials", "", &[])));
    let mut sensitive = Sensitive {
        patterns,
        masks: true,
        sample_percent: 10,
        rules: Rules {
            native: vec!["web".to_owned()],
            keys: vec!["password".to_owned(), "*secret*".to_owned()],
            allowed_keys: vec!["token.id".to_owned()],
            allowed_values: vec![r".*@example\.com$".to_owned()],
            ..Rules::default()
        },
        ..Sensitive::default()
    };
    sensitive.rules.keys.retain(|_| oldest >= "0.155");
    generate("pii", &sensitive, &Version::parse(oldest).unwrap())
}

#[test]
fn the_config_has_no_reference_and_nothing_that_looks_like_a_secret() {
    let Generated { stock, native, .. } = generated("0.156");
    for config in [stock.unwrap(), native.unwrap()] {
        assert!(
            config
                .leaves()
                .iter()
                .all(|(_, it)| !crate::read::spelling::is_unresolved(it))
        );
        assert_eq!(crate::read::redact::redact(&config), config);
        assert!(crate::read::redact::literal_secrets(&config).is_empty());
    }
}

#[test]
fn older_collectors_get_only_what_they_have() {
    let uses = |oldest| {
        let config = generated(oldest).stock.unwrap().to_string();
        ["exemplar", "stringify_all"].map(|it| config.contains(it))
    };
    assert_eq!(
        ["0.150", "0.155", "0.156"].map(uses),
        [[false, false], [false, true], [true, true]]
    );
    assert_eq!(
        generated("0.150").tests[0].except,
        ["span.link", "metric.exemplar"]
    );
}

/// A config with these pipelines, the overlay's components, and the config with the overlay.
fn composed(pipelines: &str) -> (Value, Value, Value) {
    let generated = generated("0.156");
    let sensitive = Sensitive {
        patterns: vec![],
        masks: true,
        sample_percent: 100,
        counter: generated.counter,
        ..Sensitive::default()
    };
    let overlay = Overlay {
        sensitive: Some(sensitive),
        ..Overlay::default()
    };
    let config = flow(&format!(
        "{{connectors: {{forward: {{}}}}, processors: {{}}, exporters: {{}}, service: {{pipelines: {{{pipelines}}}}}}}"
    ));
    let own = config.as_map().unwrap();
    let added =
        overlay::compose(own, Map::new(), &overlay, generated.stock.as_ref().unwrap()).unwrap();
    let whole = Value::Map(crate::read::merge::over(own.clone(), &added));
    (config, generated.stock.unwrap(), whole)
}

#[test]
fn each_pipeline_that_exports_is_counted_once_and_the_branch_can_be_hidden() {
    let (config, components, whole) = composed(
        "logs/in: {receivers: [otlp], exporters: [forward]}, logs/out: {receivers: [forward], exporters: [file]}, \
         metrics: {receivers: [otlp], exporters: [nop]}, traces: {receivers: [otlp]}",
    );
    let counter = generated("0.156").counter;
    let exporters = |id| {
        whole
            .at(&["service", "pipelines", id, "exporters"])
            .unwrap()
    };
    assert_eq!(exporters("logs/in"), &flow("[forward]"));
    assert_eq!(
        exporters("logs/out").as_list().unwrap()[1],
        branch::entry(counter).into()
    );
    // One pipeline for all matches, and one for each of the six patterns and `keys`.
    let pipelines = whole
        .at(&["service", "pipelines"])
        .unwrap()
        .as_map()
        .unwrap();
    assert_eq!(pipelines.len(), 4 + 8);
    // A local file gives `traces` its exporters, so that list cannot be extended.
    assert_eq!(
        branch::gaps(&whole, &components, counter),
        ["pipeline traces is not counted"]
    );
    assert_eq!(*branch::without(&whole), config);
}

#[test]
fn the_names_of_a_branch_hide_nothing_that_exports() {
    let named = "logs/muster.count.x: {receivers: [otlp], exporters: [otlp/muster.count.x]}";
    let (config, _, whole) = composed(named);
    assert_eq!(*branch::without(&whole), config);

    let tapped = "logs: {receivers: [otlp], exporters: [file]}, logs/tap: {receivers: [forward/muster.count.x], exporters: [kafka]}";
    let (.., whole) = composed(tapped);
    assert_eq!(*branch::without(&whole), whole);
}

#[test]
fn the_filters_name_their_counter_and_pattern() {
    let Generated { counter, stock, .. } = generated("0.156");
    let components = stock.unwrap();
    let processors = components.at(&["processors"]).unwrap().as_map().unwrap();
    let mut ids: Vec<_> = processors
        .keys()
        .filter_map(|it| branch::Id::of_filter(it))
        .collect();
    ids.sort();
    let patterns = [
        None,
        Some(0),
        Some(1),
        Some(2),
        Some(3),
        Some(4),
        Some(5),
        Some(6),
        Some(branch::UNREADABLE),
    ];
    assert_eq!(ids, patterns.map(|pattern| branch::Id { counter, pattern }));
    assert_ne!(counter, generated("0.150").counter);
}

#[test]
fn an_allowed_example_is_no_leak_test() {
    let values = Vec::from_iter(generated("0.156").tests.into_iter().map(|it| it.value));
    assert_eq!(values[0], "jane@example.net");
    assert_eq!(values.last().unwrap(), "password=example");
}

#[test]
fn the_allowed_keys_can_be_read_back_from_both_engines() {
    let Generated { stock, native, .. } = generated("0.156");
    for config in [stock.unwrap(), native.unwrap()] {
        let allowed = allowed_names(config.at(&["processors"]).unwrap().as_map().unwrap());
        assert_eq!(
            ["Token.ID", "token_id"].map(|it| allowed[0].is_match(it)),
            [true, false]
        );
    }
}
