//! `spec.tests` of a family, an overlay or a policy.

use otelconfig::judge::leak_test::LeakTest;
use otelconfig::value::{Map, Value};

use super::fields::{map, text, texts};
use super::reader::Reader;

/// Each test runs for every role that it applies to.
const TESTS_MAX: usize = 16;

pub(super) fn read(spec: &Map, reader: &mut Reader) -> Vec<LeakTest> {
    let written = reader.list(spec, "spec", "tests");
    if written.len() > TESTS_MAX {
        reader.mistake(
            "spec.tests",
            format!("has {} entries: use at most {TESTS_MAX}", written.len()),
        );
    }
    let test = |(index, value): (usize, &Value)| {
        let at = format!("spec.tests[{index}]");
        let fields = reader.map(value, &at)?;
        reader.known(fields, &at, &["neverExports", "alwaysKeeps", "except"]);
        let keeps = fields.contains_key("alwaysKeeps");
        if keeps && fields.contains_key("neverExports") {
            reader.mistake(&at, "has both neverExports and alwaysKeeps: make two tests");
        }
        let key = if keeps { "alwaysKeeps" } else { "neverExports" };
        let test = LeakTest {
            except: reader.words(fields, &at, "except"),
            value: reader.text(fields, &at, key)?,
            keeps,
        };
        if let Err(why) = test.check() {
            reader.mistake(&at, format!(": {why}"));
        }
        Some(test)
    };
    written.iter().enumerate().filter_map(test).collect()
}

pub(super) fn write(tests: &[LeakTest]) -> Option<(String, Value)> {
    let test = |test: &LeakTest| {
        let mut fields = map([(test.key(), text(&test.value))]);
        fields.extend(texts("except", &test.except));
        Value::Map(fields)
    };
    let list = Value::List(tests.iter().map(test).collect());
    (!tests.is_empty()).then(|| ("tests".to_owned(), list))
}
