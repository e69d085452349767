//! Masks the patterns in text that reaches Muster itself.
//!
//! Unlike the generated statements, it also masks look-alikes: here they cost nothing.

use std::sync::LazyLock;

use regex::Regex;

use super::{MASK, built_in};

static BUILT_IN: LazyLock<Vec<Option<Regex>>> = LazyLock::new(|| {
    let regexes = built_in::ALL.map(|it| Regex::new(&it.search().0).ok());
    regexes.into()
});

/// Compiles a regex as the collector's RE2 reads it, where `\w`, `\d`, `\s` and `\b` know only ASCII.
pub fn compile_re2(regex: &str) -> Result<Regex, regex::Error> {
    let (mut ascii, mut characters) = (String::new(), regex.chars());
    while let Some(character) = characters.next() {
        match (character == '\\').then(|| characters.next()).flatten() {
            Some('w') => ascii += "[[:word:]]",
            Some('W') => ascii += "[[:^word:]]",
            Some('d') => ascii += "[[:digit:]]",
            Some('D') => ascii += "[[:^digit:]]",
            Some('s') => ascii += "[[:space:]]",
            Some('S') => ascii += "[[:^space:]]",
            Some('b') => ascii += r"(?-u:\b)",
            escaped => ascii.extend([character].into_iter().chain(escaped)),
        }
    }
    Regex::new(&ascii)
}

/// The built-in patterns, and those of overlays.
#[derive(Default)]
pub struct Finder {
    /// `None`: it does not compile.
    custom: Vec<Option<Regex>>,
}

impl Finder {
    pub fn new<'r>(custom: impl IntoIterator<Item = &'r String>) -> Self {
        // A value that is a whole field of a record stands in the middle of an error.
        let compile = |regex: &String| {
            let inner = regex.strip_prefix('^').unwrap_or(regex);
            let unanchored = inner
                .strip_suffix('$')
                .map(compile_re2)
                .and_then(Result::ok);
            unanchored.or_else(|| compile_re2(inner).ok())
        };
        Finder {
            custom: custom.into_iter().map(compile).collect(),
        }
    }

    /// A pattern that cannot be run hides the whole text.
    pub fn mask(&self, text: &str) -> String {
        let mut regexes = self.custom.iter().chain(&*BUILT_IN);
        let masked = regexes.try_fold(text.to_owned(), |text, regex| {
            Some(regex.as_ref()?.replace_all(&text, MASK).into_owned())
        });
        masked.unwrap_or_else(|| MASK.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_repeat_of_a_class_leaves_other_text_readable() {
        let keys = crate::add::sensitive::keys::to_end_of_line(&["*pin".to_owned()]);
        let finder = Finder::new([&r"sess_\w{16,512}".to_owned(), &keys]);
        assert_eq!(
            finder.mask("bad sess_abcdefghijklmnop and sim_PIN=abc"),
            "bad **** and ****"
        );
    }

    #[test]
    fn examples_and_anchored_patterns_are_masked_inside_a_text() {
        let finder = Finder::new([&"^EMP-[A-Z]{4}$".to_owned()]);
        let examples = built_in::ALL.into_iter().flat_map(|it| it.examples);
        for example in examples.chain([&"EMP-ABCD"]) {
            assert_eq!(finder.mask(&format!("bad {example} here")), "bad **** here");
        }
        assert_eq!(Finder::new([&"(".to_owned()]).mask("any text"), MASK);
    }
}
