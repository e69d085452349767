//! Masks the patterns in text that reaches Muster itself.
//!
//! Unlike the generated statements, it also masks look-alikes: here they cost nothing.

use std::sync::LazyLock;

use regex::Regex;

use super::{MASK, built_in};

static BUILT_IN: LazyLock<Vec<Option<Regex>>> = LazyLock::new(|| {
    let regexes = built_in::ALL.map(|it| Regex::new(&(it.finds)()).ok());
    regexes.into()
});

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
            let unanchored = inner.strip_suffix('$').map(Regex::new).and_then(Result::ok);
            unanchored.or_else(|| Regex::new(inner).ok())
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
    fn examples_and_anchored_patterns_are_masked_inside_a_text() {
        let finder = Finder::new([&"^EMP-[A-Z]{4}$".to_owned()]);
        let examples = built_in::ALL.into_iter().flat_map(|it| it.examples);
        for example in examples.chain([&"EMP-ABCD"]) {
            assert_eq!(finder.mask(&format!("bad {example} here")), "bad **** here");
        }
        assert_eq!(Finder::new([&"(".to_owned()]).mask("any text"), MASK);
    }
}
