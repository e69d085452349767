//! Where the walk through a document is, as far as it matters for what is secret there.

use super::keys::{Class, HEADER_WORDS, classify, is_about, qualifies, words};
use crate::read::model::{Kind, PIPELINES};
use crate::value::{Path, Segment};

/// Endings of the settings that hold a credential in a processor or connector.
const CREDENTIALS: [&str; 7] = [
    "password", "secret", "token", "_key", "_pem", "endpoint", "url",
];

/// Where the walk through a document is, as far as it matters.
#[derive(Debug, Clone)]
pub(super) struct Place {
    class: Class,
    numbers: bool,
    /// Inside a list or map under a secret key.
    suspect: bool,
    /// Inside `headers`.
    headers: bool,
    /// A list item, where `key` and `name` are settings and no header names.
    item: bool,
    redaction_processor: bool,
    rules: Rules,
    parent: String,
    depth: usize,
    section: String,
}

/// Whether the settings here rewrite telemetry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rules {
    No,
    /// In a processor or connector, where all but credentials do.
    Component,
    /// In a receiver's operators or relabel configs.
    Receiver,
}

// === impl Place ===

impl Place {
    pub(super) fn root() -> Self {
        Self {
            class: Class::Plain,
            numbers: false,
            suspect: false,
            headers: false,
            item: false,
            redaction_processor: false,
            rules: Rules::No,
            parent: String::new(),
            depth: 0,
            section: String::new(),
        }
    }

    /// Without the names that siblings give a value.
    pub(super) fn of(path: &Path) -> Self {
        let segments = path.segments().iter();
        segments.fold(Place::root(), |place, segment| match segment {
            Segment::Key(key) => place.key(key),
            Segment::Index(_) => place.item(),
        })
    }

    /// The nearest key, if the setting here rewrites telemetry.
    pub(super) fn rule_key(&self) -> Option<&str> {
        let is_credential = || {
            CREDENTIALS
                .iter()
                .any(|ending| self.parent.ends_with(ending))
        };
        let is_rule = match self.rules {
            Rules::No => false,
            Rules::Component => self.depth > 1 && !is_credential(),
            Rules::Receiver => true,
        };
        is_rule.then_some(&self.parent)
    }

    /// At the root of a component's settings, or of a pipeline or another part of `service`.
    pub(super) fn is_component(&self) -> bool {
        self.depth == if self.section == PIPELINES[0] { 3 } else { 2 }
    }

    pub(super) fn class(&self) -> Class {
        self.class
    }

    pub(super) fn hides_numbers(&self) -> bool {
        self.numbers
    }

    pub(super) fn is_redaction_processor(&self) -> bool {
        self.redaction_processor
    }

    /// The place of a list item: what holds for the list holds for it.
    pub(super) fn item(&self) -> Self {
        Self {
            depth: self.depth + 1,
            item: true,
            ..self.clone()
        }
    }

    /// The place under a key.
    pub(super) fn key(&self, key: &str) -> Self {
        if self.names_components() {
            return self.under(key, Class::Plain, false);
        }
        self.judge(key, key, self.headers && !self.item)
    }

    /// The place of the value in `{name: …, value: …}`.
    pub(super) fn key_named(&self, key: &str, name: &str) -> Self {
        self.judge(key, name, self.headers)
    }

    fn judge(&self, key: &str, name: &str, is_header: bool) -> Self {
        let words = words(name);
        let (mut class, mut numbers) = classify(&words);
        if class == Class::Material && qualifies(&self.parent) {
            (class, numbers) = (Class::Secret, true);
        }
        if is_header && class != Class::Secret {
            let secret = words.iter().any(|word| HEADER_WORDS.contains(word));
            (class, numbers) = (
                if secret {
                    Class::Secret
                } else {
                    Class::Material
                },
                secret,
            );
        }
        if self.suspect && !is_about(&words) {
            class = Class::Secret;
        }
        self.under(key, class, numbers)
    }

    fn under(&self, key: &str, class: Class, numbers: bool) -> Self {
        let is_processor = self.rules == Rules::Component && self.parent == "processors";
        // An opamp-bridge has its collectors' configs under `spec.config`.
        let is_section = self.depth == 0 || self.parent == "config";
        let rules = match (self.rules, key) {
            (Rules::No, "processors" | "connectors") if is_section => Rules::Component,
            (Rules::No, _) if key == "operators" || key.ends_with("relabel_configs") => {
                Rules::Receiver
            }
            (Rules::Component, "headers") => Rules::No,
            (rules, _) => rules,
        };
        Self {
            class,
            numbers,
            suspect: class == Class::Secret,
            headers: words(key).last().is_some_and(|word| word == "headers"),
            item: false,
            redaction_processor: is_processor && key.split('/').next() == Some("redaction"),
            rules,
            parent: key.to_owned(),
            depth: self.depth + 1,
            section: if self.depth == 0 {
                key.to_owned()
            } else {
                self.section.clone()
            },
        }
    }

    /// True where the keys are component or pipeline ids, which say nothing about what is under them.
    fn names_components(&self) -> bool {
        self.depth == 1 && Kind::of_section(&self.section).is_some()
            || self.depth == 2 && [&*self.section, &*self.parent] == PIPELINES
    }
}
