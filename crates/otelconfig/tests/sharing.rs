//! What similar agents may share of their effective configs, and the redaction of what each keeps.

use otelconfig::read::redact::{ScalarRule, redact};
use otelconfig::read::sharing::{Scalar, names_the_host};
use otelconfig::value::{Path, Value};

fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    let entries = entries.map(|(key, value)| (key.to_owned(), value));
    Value::Map(entries.into_iter().collect())
}

fn path(keys: &str) -> Path {
    Path::of(keys.split('.'))
}

/// A document with one value.
fn nested(keys: &str, value: Value) -> Value {
    keys.rsplit('.').fold(value, |it, key| map([(key, it)]))
}

#[test]
fn a_scalar_is_classified_by_its_place_and_by_what_was_delivered() {
    let otlp = map([
        ("timeout", "5s".into()),
        ("authority", "${env:NODE}".into()),
    ]);
    let delivered = nested("exporters.otlp", otlp);
    for (keys, expected) in [
        ("exporters.otlp.timeout", Some(Scalar::Delivered)),
        ("exporters.otlp.authority", Some(Scalar::OfHost)),
        ("exporters.otlp.endpoint", Some(Scalar::Destination)),
        ("exporters.otlp.compression", Some(Scalar::Other)),
        ("receivers.zipkin.endpoint", Some(Scalar::Other)),
        ("extensions.opamp.instance_uid", Some(Scalar::OfHost)),
        ("service.telemetry.resource.host", Some(Scalar::OfHost)),
        ("service.telemetry.periodic.url", Some(Scalar::Destination)),
        ("service.telemetry.logs.level", Some(Scalar::Other)),
        ("service.pipelines.logs.exporters", None),
        ("exporters.otlp.tls::insecure", None),
        ("exporters.otlp", None),
    ] {
        assert_eq!(Scalar::at(&path(keys), &delivered), expected, "{keys}");
    }
    let unconfigured = Scalar::at(&path("exporters.otlp.timeout"), &Value::Null);
    assert_eq!(unconfigured, Some(Scalar::Other));
}

#[test]
fn words_that_decide_a_search_or_that_many_agents_have_stay_shared() {
    for scalar in [Scalar::Delivered, Scalar::Destination] {
        assert!(!scalar.is_kept_with_agent("10.1.2.3", true));
    }
    assert!(Scalar::OfHost.is_kept_with_agent("zone-1", false));
    assert!(Scalar::Other.is_kept_with_agent("web-1", true));
    for (word, is_kept) in [
        ("10.1.2.3", true),
        ("0123456789abcdef", true),
        ("0.0.0.0", false),
        ("127.0.0.1", false),
        ("zone-1", false),
        ("65536", false),
    ] {
        let actual = Scalar::Other.is_kept_with_agent(word, false);
        assert_eq!(actual, is_kept, "{word}");
    }
}

#[test]
fn a_setting_names_the_host_by_its_own_key_or_by_the_one_beside_it() {
    for (name, expected) in [
        ("k8s.pod.name", true),
        ("node", true),
        ("instance_id", true),
        ("max_conns_per_host", false),
        ("k8s.cluster.name", false),
    ] {
        let setting = map([(name, "a".into())]);
        assert_eq!(names_the_host(&setting, &Path::of([name])), expected);
        let action = map([("key", name.into()), ("value", "a".into())]);
        let config = map([("actions", Value::List(vec![action]))]);
        let value = path("actions").index(0).key("value");
        assert_eq!(names_the_host(&config, &value), expected, "{name}");
    }
}

#[test]
fn a_scalar_alone_is_redacted_as_in_its_document() {
    let header = |name: &str| map([("key", name.into()), ("value", "abc123".into())]);
    let headers = vec![header("Authorization"), header("zone")];
    let settings = map([
        ("password", "abc123".into()),
        ("timeout", "5s".into()),
        ("headers", Value::List(headers)),
        ("args", Value::List(vec!["--token".into(), "abc123".into()])),
    ]);
    let document = nested("extensions.own", settings);
    let redacted = redact(&document);
    let (mut hidden, mut inseparable) = (vec![], vec![]);
    for (at, scalar) in document.leaves() {
        let name = at.to_string().replace("extensions.own.", "");
        let Some(rule) = ScalarRule::at(&document, &at) else {
            inseparable.push(name);
            continue;
        };
        assert_eq!(Some(&rule.redact(scalar)), redacted.get(&at), "{at}");
        hidden.extend((rule.redact(scalar) != *scalar).then_some(name));
    }
    assert_eq!(hidden, ["headers[0].value", "password"]);
    assert_eq!(
        inseparable,
        ["args[0]", "args[1]", "headers[0].key", "headers[1].key"]
    );
}
