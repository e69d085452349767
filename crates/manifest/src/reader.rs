//! Reads fields of a YAML map and collects what is wrong with them.

use std::fmt::Display;

use otelconfig::value::{Map, Value};

use crate::variables::KeyColumn;
use crate::{Allowance, Mistake};

/// In messages, the root of a manifest and an item of a list.
pub const DOCUMENT: &str = "the document";
pub const ENTRY: &str = "an entry of ";

/// Collects mistakes while fields are read.
#[derive(Default)]
pub struct Reader {
    /// In the order of reading, without their file and document.
    pub mistakes: Vec<Mistake>,
    pub key_column: Option<KeyColumn>,
    pub allowance: Allowance,
}

// === impl Reader ===

impl Reader {
    /// Adds a mistake whose message is `at` followed by `what`. `at` is a field, and may go on in words, as in ``spec.values row `eu` ``.
    pub fn mistake(&mut self, at: impl Display, what: impl Display) {
        let (at, what) = (at.to_string(), what.to_string());
        let field = at
            .trim_start_matches(DOCUMENT)
            .trim_start_matches(ENTRY)
            .split(' ')
            .next();
        let space = if what.starts_with([':', ',']) {
            ""
        } else {
            " "
        };
        self.mistake_in(field.unwrap_or_default(), format!("{at}{space}{what}"));
    }

    /// Adds a mistake whose message names its subject in another way.
    pub fn mistake_in(&mut self, field: &str, message: String) {
        self.mistakes.push(Mistake {
            field: field.to_owned(),
            message,
            ..Mistake::default()
        });
    }

    /// The value as a map.
    pub fn map<'v>(&mut self, value: &'v Value, at: &str) -> Option<&'v Map> {
        let map = value.as_map();
        if map.is_none() {
            self.mistake(at, format!("is {}: expected a map", value.kind()));
        }
        map
    }

    /// Refuses keys that nobody reads: mostly typing errors.
    pub fn known(&mut self, map: &Map, at: &str, keys: &[&str]) {
        for key in map.keys().filter(|key| !keys.contains(&key.as_str())) {
            self.mistake(
                at,
                format!(
                    "has an unknown key `{key}`: valid keys are {}",
                    keys.join(", ")
                ),
            );
        }
    }

    /// A document's `metadata` and `spec`, with their keys checked. Labels and annotations, which Kustomize and Helm add, are accepted
    /// and not stored.
    pub fn sections<'v>(
        &mut self,
        document: &'v Map,
        metadata_keys: &[&str],
        spec_keys: &[&str],
    ) -> Option<(&'v Map, &'v Map)> {
        let metadata = self.field(document, "", "metadata");
        let spec = self.field(document, "", "spec")?;
        let metadata = metadata?;

        let metadata_keys = [metadata_keys, &["labels", "annotations"]].concat();
        self.known(metadata, "metadata", &metadata_keys);
        self.known(spec, "spec", spec_keys);
        Some((metadata, spec))
    }

    /// A map under a key.
    pub fn field<'v>(&mut self, map: &'v Map, at: &str, key: &str) -> Option<&'v Map> {
        match map.get(key) {
            Some(value) => self.map(value, &join(at, key)),
            None => {
                self.mistake(join(at, key), "is missing");
                None
            }
        }
    }

    /// A text; numbers and booleans are taken as written.
    pub fn text(&mut self, map: &Map, at: &str, key: &str) -> Option<String> {
        let text = self.optional(map, at, key);
        if text.is_none() && !map.contains_key(key) {
            self.mistake(join(at, key), "is missing");
        }
        text
    }

    /// A text that may be absent.
    pub fn optional(&mut self, map: &Map, at: &str, key: &str) -> Option<String> {
        match map.get(key)? {
            Value::Int(number) => Some(number.to_string()),
            other => self.word(other, &join(at, key)),
        }
    }

    /// A text that may be absent, and is otherwise one of two words.
    pub fn either(&mut self, map: &Map, at: &str, key: &str, words: [&str; 2]) -> Option<String> {
        let text = self.optional(map, at, key)?;
        if !words.contains(&text.as_str()) {
            let [one, other] = words;
            let what = format!("is `{text}`: use `{one}` or `{other}`");
            self.mistake(join(at, key), what);
        }
        Some(text)
    }

    /// An element of a list that is a text.
    pub fn word(&mut self, value: &Value, at: &str) -> Option<String> {
        let word = value.as_str().map(str::to_owned);
        if word.is_none() {
            self.mistake(at, format!("is {}: expected a string", value.kind()));
        }
        word
    }

    /// A list of texts that may be absent.
    pub fn words(&mut self, map: &Map, at: &str, key: &str) -> Vec<String> {
        let (list, at) = (self.list(map, at, key), format!("{ENTRY}{}", join(at, key)));
        list.iter().filter_map(|it| self.word(it, &at)).collect()
    }

    /// A list that may be absent.
    pub fn list<'v>(&mut self, map: &'v Map, at: &str, key: &str) -> &'v [Value] {
        match map.get(key) {
            None => &[],
            Some(Value::List(list)) => list,
            Some(other) => {
                self.mistake(
                    join(at, key),
                    format!("is {}: expected a list", other.kind()),
                );
                &[]
            }
        }
    }
}

/// `a` and `b` as a path for people.
pub fn join(at: &str, key: &str) -> String {
    if at.is_empty() {
        key.to_owned()
    } else {
        format!("{at}.{key}")
    }
}
