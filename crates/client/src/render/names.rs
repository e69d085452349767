//! Displays agents by name, although the API refers to them by UID.

use std::collections::BTreeMap;

use itertools::Itertools;

use crate::render::text::clean;

/// How many trailing characters of a UID follow the name. UUIDv7s start with a timestamp, so only their ends differ.
const UID_END: usize = 8;

/// Maps agent UIDs to names. An empty name marks a failed lookup.
#[derive(Clone, Debug, Default)]
pub struct Names(BTreeMap<String, String>);

impl Names {
    pub fn insert(&mut self, uid: String, name: String) {
        self.0.insert(uid, name);
    }

    pub fn contains(&self, uid: &str) -> bool {
        self.0.contains_key(uid)
    }

    /// For example `web-1 (…1d3b5f70)`, or the full UID if the name is unknown.
    pub fn of(&self, uid: &str) -> String {
        match self.0.get(uid) {
            Some(name) if !name.is_empty() && name != uid => {
                let end = uid.len().saturating_sub(UID_END);
                let end = uid.get(end..).unwrap_or(uid);
                format!("{} (…{})", clean(name), clean(end))
            }
            _ => clean(uid),
        }
    }

    /// A suffix that lists example agents, such as `, e.g. web-1, web-2`. Empty without examples.
    pub fn examples(&self, examples: &[String]) -> String {
        if examples.is_empty() {
            return String::new();
        }
        let names = examples.iter().map(|uid| self.of(uid)).join(", ");
        format!(", e.g. {names}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_precedes_the_uid_suffix_and_an_unknown_uid_is_shown_in_full() {
        let mut names = Names::default();
        let uid = "019a0000-0000-72bb-bd85-b5b5176c3ee3";
        assert_eq!(names.of(uid), uid);
        names.insert(uid.into(), "web-1".into());
        assert_eq!(
            names.examples(&[uid.into(), "u2".into()]),
            ", e.g. web-1 (…176c3ee3), u2"
        );
    }

    #[test]
    fn agent_that_is_called_by_its_uid_is_named_once() {
        let mut names = Names::default();
        names.insert("u1".into(), "u1".into());
        assert_eq!(names.of("u1"), "u1");
    }
}
