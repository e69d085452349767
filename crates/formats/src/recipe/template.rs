//! Puts answers in place of `{{key}}` in the keys and strings of a parsed config.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use otelconfig::value::{Map, Value};
use regex::{Captures, Regex};

/// With the limit of one answer, this bounds the size of the result.
const PLACEHOLDERS_MAX: usize = 256;

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\{\{ *([\w-]+) *(?:\| *(\w+) *)?\}\}").expect("it is a constant")
});
static DOLLAR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$(\{(?:env|var):[A-Za-z_][A-Za-z0-9_]*\})?").expect("it is a constant")
});

pub(super) struct Answer {
    pub text: String,
    pub keeps_references: bool,
}

#[derive(Default)]
pub(super) struct Answers {
    by_key: BTreeMap<String, Answer>,
    filled: usize,
}

impl Answers {
    pub fn insert(&mut self, key: &str, answer: Answer) {
        self.by_key.insert(key.to_owned(), answer);
    }

    /// A setting or list item that is only an empty answer is left out, so that the collector's default applies.
    pub fn fill(&mut self, template: &Value) -> Result<Value, String> {
        Ok(match template {
            Value::String(text) => Value::String(self.fill_text(text)?),
            Value::List(items) => {
                let mut filled = Vec::new();
                for item in items {
                    filled.extend(self.fill_unless_empty(item)?);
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
        for (whole, parts) in PLACEHOLDER
            .find_iter(text)
            .zip(PLACEHOLDER.captures_iter(text))
        {
            self.filled += 1;
            if self.filled > PLACEHOLDERS_MAX {
                return Err(format!(
                    "the recipe has more than {PLACEHOLDERS_MAX} placeholders"
                ));
            }
            let answer = self.by_key.get(&parts[1]);
            let answer = answer.ok_or_else(|| {
                format!("the recipe uses `{}`, but has no such question", &parts[1])
            })?;
            filled.push_str(&text[end..whole.start()]);
            filled.push_str(&answer.written(parts.get(2).map(|it| it.as_str()))?);
            end = whole.end();
        }
        Ok(filled + &text[end..])
    }

    fn fill_unless_empty(&mut self, template: &Value) -> Result<Option<Value>, String> {
        let filled = self.fill(template)?;
        let is_empty =
            filled.as_str() == Some("") || filled.as_list().is_some_and(<[Value]>::is_empty);
        Ok((!is_empty || filled == *template).then_some(filled))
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
    fn written(&self, form: Option<&str>) -> Result<String, String> {
        match form {
            None => Ok(escape_dollars(&self.text, self.keeps_references)),
            Some("ottl") => Ok(ottl_string(&self.text)),
            Some("ottl_regex") => Ok(ottl_string(&regex::escape(&self.text))),
            Some(other) => Err(format!(
                "the recipe uses the form `{other}`: use `ottl` or `ottl_regex`"
            )),
        }
    }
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
