use super::*;
use crate::read::redact::REDACTED;
use crate::value::testing::{list, map};
use crate::value::{Path, Value};

fn values(pairs: &[(&str, &str)]) -> Values {
    let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    pairs.iter().map(pair).collect()
}

fn rendered(scalar: &str, value: &str) -> String {
    substitute(&scalar.into(), &values(&[("x", value)])).to_string()
}

#[test]
fn a_whole_scalar_becomes_a_number_or_boolean_only_if_nothing_is_lost() {
    for value in ["4317", "-1", "0", "0.5", "1.0", "true", "false"] {
        assert_eq!(rendered("${var:x}", value), value);
        assert_eq!(rendered("${var:x:string}", value), format!("{value:?}"));
    }
    assert_eq!(rendered("${var:x}", "TRUE"), "true");
    for value in [
        "007",
        "1.10",
        "no",
        "null",
        "",
        "1e3",
        "+1",
        "-0",
        "0x10",
        "{a: b}",
        "12345678901234567890",
    ] {
        assert_eq!(rendered("${var:x}", value), format!("{value:?}"));
    }
}

#[test]
fn other_references_and_escapes_are_left_to_the_collector() {
    assert_eq!(
        rendered(
            "${var:x}:${var:x} $${var:x} $$${var:x} ${env:A:-${var:x}}",
            "1"
        ),
        r#""1:1 $${var:x} $$1 ${env:A:-1}""#
    );
}

#[test]
fn a_malformed_reference_or_one_in_a_key_is_an_error_with_its_path() {
    for text in [
        "${var:}",
        "${var:x",
        "${var: x}",
        "${var:x:-y}",
        "${var:${var:x}}",
    ] {
        let found = references(&map([("a", text.into())]));
        assert_eq!(
            found,
            Err(BadReference::Malformed(Path::of(["a"]))),
            "{text}"
        );
    }
    let found = references(&map([("otlp/${var:x}", Value::Null)]));
    assert_eq!(found, Err(BadReference::InKey(Path::of(["otlp/${var:x}"]))));
}

#[test]
fn a_value_is_secret_by_its_name_its_shape_or_its_use() {
    let pair = map([
        ("name", "api-key".into()),
        ("value", "${var:paired}".into()),
    ]);
    let exporter = map([
        ("endpoint", "https://me:${var:inside}@${var:host}".into()),
        (
            "headers",
            map([("Authorization", "Bearer ${var:used}".into())]),
        ),
        ("password", "${var:reference}".into()),
        ("env", list([pair])),
    ]);
    let secrets = Secrets::of([&map([("exporters", map([("otlp", exporter)]))])]);
    let row = values(&[
        ("host", "eu.example.com"),
        ("reference", "${env:PASSWORD}"),
        ("inside", "one"),
        ("used", "two"),
        ("paired", "three"),
        ("token", "four"),
        ("url", "https://me:five@example.com"),
    ]);
    let mut expected = row.clone();
    expected.extend(["inside", "used", "paired", "token"].map(|it| (it.into(), REDACTED.into())));
    expected.insert("url".into(), format!("https://me:{REDACTED}@example.com"));
    assert_eq!(secrets.redact(&row), expected);
}

#[test]
fn a_literal_secret_is_hidden_without_its_scheme_and_pipelines_stay_as_they_are() {
    use crate::value::testing::flow;
    let token = format!("t{:012}", std::process::id());
    let mut mask = Mask::of_literals(&flow("{exporters: {otlp: {password: none}}}"));
    assert!(mask.is_empty());
    mask.extend(&Mask::of_literals(&flow(&format!(
        r#"{{exporters: {{otlp: {{headers: {{authorization: "Bearer {token}"}}}}}}}}"#
    ))));
    let config = |value: &str| {
        flow(&format!(
            r#"{{processors: {{a: "{value}"}}, service: {{telemetry: {{b: "{value}"}}, pipelines: [{token}]}}}}"#
        ))
    };
    let mut shown = config(&token);
    mask.hide_in_config(&mut shown);
    assert_eq!(shown, config(REDACTED));
}
