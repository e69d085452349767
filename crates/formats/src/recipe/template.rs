//! Puts answers in place of `{{key}}` in the keys and strings of a parsed config, and resolves `$when` and `$include`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use itertools::Itertools;
use otelconfig::value::{Map, Value};
use regex::{Captures, Regex};

/// With the limit of one answer, this bounds the size of the result.
const PLACEHOLDERS_MAX: usize = 256;

/// With the size of the largest part, this bounds what parts add to the result.
const INCLUDES_MAX: usize = 64;

/// The name and text of each file in `recipes/parts`.
const PARTS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/parts.rs"));

const INCLUDE: &str = "$include";
const WHEN: &str = "$when";
const THEN: &str = "$then";
const ELSE: &str = "$else";

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\{\{ *([\w-]+) *(?:\| *(\w+) *)?\}\}").expect("it is a constant")
});
static DOLLAR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$(\{(?:(?:env|var):[A-Za-z_][A-Za-z0-9_]*|secret:[a-z][a-z0-9-]*)\})?")
        .expect("it is a constant")
});

pub(super) struct Answer {
    pub text: String,
    pub keeps_references: bool,
}

#[derive(Default)]
pub(super) struct Answers {
    by_key: BTreeMap<String, Answer>,
    filled: usize,
    included: usize,
}

impl Answers {
    pub fn insert(&mut self, key: &str, answer: Answer) {
        self.by_key.insert(key.to_owned(), answer);
    }

    /// A setting or list item that is only an empty answer is left out, so that the collector's default applies.
    pub fn fill(&mut self, template: &Value) -> Result<Value, String> {
        Ok(match template {
            Value::String(text) => {
                let filled = self.fill_text(text)?;
                let is_number = PLACEHOLDER.captures(text).is_some_and(|it| {
                    it[0] == *text && it.get(2).is_some_and(|it| it.as_str() == "number")
                });
                match filled.parse().ok().filter(|_| is_number) {
                    Some(number) => Value::Int(number),
                    None => Value::String(filled),
                }
            }
            Value::List(items) => {
                let mut filled = Vec::new();
                for item in items {
                    match self.fill_unless_empty(item)? {
                        Some(Value::List(several)) if is_directive(item) => filled.extend(several),
                        one => filled.extend(one),
                    }
                }
                Value::List(filled)
            }
            Value::Map(entries) => {
                let mut filled = Map::new();
                for (key, value) in entries {
                    if let Some(value) = self.fill_unless_empty(value)? {
                        filled.insert(self.fill_key(key)?, value);
                    }
                }
                Value::Map(filled)
            }
            other => other.clone(),
        })
    }

    /// It reads the text once, so a placeholder within an answer stays as it is.
    pub fn fill_text(&mut self, text: &str) -> Result<String, String> {
        let (mut filled, mut end) = (String::new(), 0);
        for parts in PLACEHOLDER.captures_iter(text) {
            let whole = parts.get_match();
            self.filled += 1;
            if self.filled > PLACEHOLDERS_MAX {
                return Err(format!(
                    "the recipe has more than {PLACEHOLDERS_MAX} placeholders"
                ));
            }
            let answer = self.answer(&parts[1])?;
            filled.push_str(&text[end..whole.start()]);
            filled.push_str(&answer.written(parts.get(2).map(|it| it.as_str()))?);
            end = whole.end();
        }
        Ok(filled + &text[end..])
    }

    fn fill_unless_empty(&mut self, template: &Value) -> Result<Option<Value>, String> {
        match template {
            Value::Map(entries) if entries.contains_key(WHEN) => return self.choose(entries),
            Value::Map(entries) if entries.contains_key(INCLUDE) => return self.include(entries),
            _ => {}
        }

        let filled = self.fill(template)?;
        let is_empty =
            filled.as_str() == Some("") || filled.as_list().is_some_and(<[Value]>::is_empty);
        Ok((!is_empty || filled == *template).then_some(filled))
    }

    /// `$when: KEY` holds if the answer is not empty, and `$when: KEY=ANSWER` if it is that text.
    fn choose(&mut self, entries: &Map) -> Result<Option<Value>, String> {
        let is_known = |key: &String| [WHEN, THEN, ELSE].contains(&key.as_str());
        let is_complete = entries.contains_key(THEN) && entries.keys().all(is_known);
        let Some(condition) = entries[WHEN].as_str().filter(|_| is_complete) else {
            return Err(format!(
                "the recipe has a `{WHEN}` of the wrong form: write `{{{WHEN}: KEY=ANSWER, {THEN}: VALUE, {ELSE}: VALUE}}`"
            ));
        };

        let holds = match condition.split_once('=') {
            Some((key, expected)) => self.answer(key)?.text == expected,
            None => !self.answer(condition)?.text.is_empty(),
        };
        match entries.get(if holds { THEN } else { ELSE }) {
            Some(chosen) => self.fill_unless_empty(chosen),
            None => Ok(None),
        }
    }

    /// The entries beside `$include` replace those of the part.
    fn include(&mut self, entries: &Map) -> Result<Option<Value>, String> {
        self.included += 1;
        if self.included > INCLUDES_MAX {
            return Err(format!(
                "the recipe includes more than {INCLUDES_MAX} parts"
            ));
        }

        let name = entries[INCLUDE].as_str().unwrap_or_default();
        let mut part = part(name)?;
        for (key, value) in entries.iter().filter(|(key, _)| *key != INCLUDE) {
            let Value::Map(settings) = &mut part else {
                return Err(format!(
                    "the recipe sets `{key}` in the part `{name}`, which is not a map"
                ));
            };
            settings.insert(key.clone(), value.clone());
        }
        self.fill_unless_empty(&part)
    }

    fn answer(&self, key: &str) -> Result<&Answer, String> {
        let answer = self.by_key.get(key);
        answer.ok_or_else(|| format!("the recipe uses `{key}`, but has no such question"))
    }

    fn fill_key(&mut self, key: &str) -> Result<String, String> {
        let filled = self.fill_text(key)?;
        match filled.contains("::") {
            true => Err(format!(
                "the key `{key}` cannot contain `::`, which a collector reads as nesting"
            )),
            false => Ok(filled),
        }
    }
}

impl Answer {
    fn number(&self) -> Result<i64, String> {
        let number = self.text.parse();
        number.map_err(|_| {
            "the recipe uses an answer as a number, but it is no whole number".to_owned()
        })
    }

    fn written(&self, form: Option<&str>) -> Result<String, String> {
        match form {
            None => Ok(escape_dollars(&self.text, self.keeps_references)),
            Some("ottl") => Ok(ottl_string(&self.text)),
            Some("ottl_regex") => Ok(ottl_string(&regex::escape(&self.text))),
            Some("ottl_glob") => {
                let regex = self.text.split('*').map(regex::escape).join(".*");
                Ok(ottl_string(&format!("(?s)^{regex}$")))
            }
            Some("number") => self.number().map(|it| it.to_string()),
            Some("rest") => self
                .number()
                .map(|it| 100_i64.saturating_sub(it).to_string()),
            Some(other) => Err(format!(
                "the recipe uses the form `{other}`: use `ottl`, `ottl_regex`, `ottl_glob`, `number` or `rest`"
            )),
        }
    }
}

fn is_directive(template: &Value) -> bool {
    let entries = template.as_map();
    entries.is_some_and(|it| it.contains_key(WHEN) || it.contains_key(INCLUDE))
}

fn part(name: &str) -> Result<Value, String> {
    let Some((_, text)) = PARTS.iter().find(|(it, _)| *it == name) else {
        let names = PARTS.iter().map(|(name, _)| name).join(", ");
        return Err(format!("there is no part `{name}`: use one of {names}"));
    };
    proto::yaml::parse(text).map_err(|why| format!("the part `{name}` is not valid: {why}"))
}

fn escape_dollars(text: &str, keeps_references: bool) -> String {
    let escape = |found: &Captures<'_>| match keeps_references && found.get(1).is_some() {
        true => found[0].to_owned(),
        false => format!("${}", &found[0]),
    };
    DOLLAR.replace_all(text, escape).into_owned()
}

/// OTTL reads Go's escapes. Without a dollar sign, no layer between here and the collector can see a reference.
fn ottl_string(text: &str) -> String {
    let escaped = text
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('$', r"\x24");
    format!("\"{escaped}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(template: &str, mode: &str) -> Result<String, String> {
        let mut answers = Answers::default();
        for (key, text) in [("mode", mode), ("path", "/a.log")] {
            let answer = Answer {
                text: text.to_owned(),
                keeps_references: false,
            };
            answers.insert(key, answer);
        }

        let filled = answers.fill(&proto::yaml::parse(template).unwrap())?;
        Ok(filled.to_string())
    }

    #[test]
    fn a_condition_keeps_replaces_or_removes_a_setting() {
        let template = "{any: {$when: mode, $then: 1}, none: {$when: mode=, $then: 2}, \
                        fast: {$when: mode=fast, $then: 3, $else: 4}}";
        for (mode, expected) in [
            ("", "{fast: 4, none: 2}"),
            ("fast", "{any: 1, fast: 3}"),
            ("slow", "{any: 1, fast: 4}"),
        ] {
            assert_eq!(fill(template, mode).unwrap(), expected);
        }
    }

    #[test]
    fn only_the_list_of_a_directive_joins_the_list_around_it() {
        let template = "[a, {$when: mode, $then: [b, {$when: mode, $then: [c]}]}, [d]]";
        assert_eq!(fill(template, "on").unwrap(), "[a, b, c, [d]]");
        assert_eq!(fill(template, "").unwrap(), "[a, [d]]");
    }

    #[test]
    fn a_part_gets_the_answers_and_the_entries_beside_it() {
        let files = fill("[{$include: files}]", "").unwrap();
        assert!(files.contains("/a.log.1"), "{files}");

        let operator = fill("[{$include: strip-colours, field: '{{mode}}'}]", "other").unwrap();
        assert!(operator.contains("field: other"), "{operator}");
    }

    #[test]
    fn an_answer_is_never_a_directive() {
        let filled = fill("[{'{{mode}}': files}]", INCLUDE).unwrap();
        assert!(filled.contains("$$include"), "{filled}");
    }

    #[test]
    fn every_part_is_yaml() {
        for (name, _) in PARTS {
            assert!(!part(name).unwrap().is_null(), "{name}");
        }
    }

    #[test]
    fn a_wrong_directive_says_what_to_write() {
        let many = "{$include: archives}, ".repeat(INCLUDES_MAX + 1);
        for (item, expected) in [
            ("{$when: mood, $then: 1}", "no such question"),
            ("{$when: mode}", "$then: VALUE"),
            ("{$when: mode, $then: 1, else: 2}", "$else: VALUE"),
            ("{$include: file}", "use one of archives, files"),
            ("{$include: files, id: a}", "not a map"),
            (&many, "more than 64 parts"),
        ] {
            let error = fill(&format!("[{item}]"), "").unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
