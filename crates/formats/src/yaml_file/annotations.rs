//! The comments and aliases of a file, which its parsed values do not show.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_saphyr::granit_parser::{Event, Parser};

pub(super) const SHARED: &str =
    "a part that must change is shared through a YAML anchor: write that part out";

pub(super) struct Comment {
    /// From 0.
    pub line: usize,
    /// With its `#`.
    pub text: String,
}

#[derive(Default)]
pub(super) struct Annotations {
    pub comments: Vec<Comment>,
    /// The line of each, from 0.
    aliases: Vec<usize>,
}

impl Annotations {
    pub fn of(text: &str) -> Self {
        let mut found = Self::default();
        for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
            match event {
                Event::Alias(..) => found.aliases.push(span.start.line().saturating_sub(1)),
                Event::Comment(text, ..) => found.comments.push(Comment {
                    line: span.start.line().saturating_sub(1),
                    text: format!("#{}", text.trim_end()),
                }),
                _ => {}
            }
        }
        found
    }

    /// Forgets those on these lines.
    pub fn without(mut self, lines: &[Range<usize>]) -> Self {
        let stays = |line: &usize| lines.iter().all(|it| !it.contains(line));
        self.comments.retain(|it| stays(&it.line));
        self.aliases.retain(stays);
        self
    }

    pub fn check_kept(&self, edited: &str) -> Result<(), String> {
        let after = Self::of(edited);
        if after.aliases.len() < self.aliases.len() {
            return Err(SHARED.to_owned());
        }
        let mut left = BTreeMap::<&str, usize>::new();
        for comment in &after.comments {
            *left.entry(comment.text.as_str()).or_default() += 1;
        }
        for Comment { text, .. } in &self.comments {
            match left.get_mut(text.as_str()) {
                Some(count) if *count > 0 => *count -= 1,
                _ => {
                    return Err(format!(
                        "the edit would lose the comment `{text}`: move it to the top of the file, or remove it"
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use otelconfig::value::Path;

    use crate::yaml_file::YamlFile;

    fn set_a(text: &str, value: &str) -> Result<String, String> {
        let value = proto::yaml::parse(value).unwrap();
        let edited = YamlFile::parse(text)?.with_lossless(0, &Path::of(["a"]), value)?;
        Ok(edited.text().to_owned())
    }

    #[test]
    fn a_rewritten_entry_keeps_its_comments() {
        for (text, value, expected) in [
            ("a: true # why\n", "{b: 1}", "a: # why\n  b: 1\n"),
            ("a: 'x # text' # why\n", "2", "a: 2 # why\n"),
            (
                "a:\n  - b: 1 # why\n",
                "[{b: 2}, {b: 3}]",
                "# why\na:\n  - b: 2\n  - b: 3\n",
            ),
            (
                "a:\n  b: 1 # why\n  c: 2\n",
                "{c: 2}",
                "a:\n  # why\n  c: 2\n",
            ),
        ] {
            assert_eq!(set_a(text, value).unwrap(), expected);
        }
    }

    #[test]
    fn an_edit_that_would_lose_an_alias_or_a_comment_is_refused() {
        for (text, expected) in [
            ("b: &b [1]\na: *b\n", "anchor"),
            ("a:\n  - 1 # why\n  - 2\n", "`# why`"),
        ] {
            let error = set_a(text, "[2]").unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
