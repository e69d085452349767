//! What the patterns find is tested on a real collector, in `tests/interop/sensitive.rs`.

use super::*;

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
    generate("pii", &patterns, &Version::parse(oldest).unwrap())
}

#[test]
fn the_config_has_no_reference_and_nothing_that_looks_like_a_secret() {
    let config = generated("0.156").components;
    assert!(
        config
            .leaves()
            .iter()
            .all(|(_, it)| !crate::spelling::is_unresolved(it))
    );
    assert_eq!(crate::redact::redact(&config), config);
    assert!(crate::redact::literal_secrets(&config).is_empty());
}

#[test]
fn older_collectors_get_only_what_they_have() {
    let uses = |oldest| {
        let config = generated(oldest).components.to_string();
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
