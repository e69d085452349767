//! Makes `=`, `!=`, `in` and `notin` on a version key match `0.150.0` and `v0.150.0` alike.
//!
//! Stored selectors compare text, and must select the same agents on every release. So new input is rewritten to list
//! the spellings, and the meaning of the operators stays as it is.

use std::collections::BTreeSet;

use super::pattern::Operand;
use super::{Selector, Term, Test, Version};

impl Selector {
    /// Rewrites `service.version = 0.150.0` to `service.version in (0.150.0, v0.150.0)`. Idempotent. A selector that
    /// would grow past the limits is returned unchanged.
    pub fn with_version_spellings(&self) -> Selector {
        let terms = self.terms.iter().map(expand).collect();
        Selector::parse(&Selector { terms }.to_string()).unwrap_or_else(|_| self.clone())
    }
}

fn expand(term: &Term) -> Term {
    if term.key.rsplit(['.', '_', '/', '-']).next() != Some("version") {
        return term.clone();
    }
    let all =
        |values: &BTreeSet<String>| values.iter().flat_map(|value| spellings(value)).collect();
    let test = match &term.test {
        Test::Equal(value) if is_version(value) => Test::In(spellings(value)),
        Test::NotEqual(value) if is_version(value) => Test::NotIn(spellings(value)),
        Test::In(values) => Test::In(all(values)),
        Test::NotIn(values) => Test::NotIn(all(values)),
        Test::Matches(pattern) => Test::Matches(pattern.respelled(operands)),
        Test::NotMatches(pattern) => Test::NotMatches(pattern.respelled(operands)),
        other => other.clone(),
    };
    Term {
        test,
        ..term.clone()
    }
}

fn operands(operand: &Operand) -> Vec<Operand> {
    match operand {
        Operand::Literal(value) => spellings(value).into_iter().map(Operand::Literal).collect(),
        Operand::Glob(glob) => {
            let mut all = vec![glob.clone()];
            let bare = glob.trim_start_matches(['v', 'V']);
            if bare.starts_with(|c: char| c.is_ascii_digit()) && bare.contains('.') {
                all.extend([bare.to_owned(), format!("v{bare}")]);
            }
            all.into_iter().map(Operand::Glob).collect()
        }
    }
}

/// `v2` is more likely the name of a deployment than a release number.
fn is_version(value: &str) -> bool {
    value.contains('.') && Version::parse(value).is_some()
}

fn spellings(value: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([value.to_owned()]);
    if is_version(value) {
        let bare = value.trim_start_matches(['v', 'V']);
        all.extend([bare.to_owned(), format!("v{bare}")]);
        let (numbers, suffix) = bare.split_at(bare.find(['-', '+']).unwrap_or(bare.len()));
        if numbers.split('.').count() == 2 {
            all.extend([
                format!("{numbers}.0{suffix}"),
                format!("v{numbers}.0{suffix}"),
            ]);
        }
    }
    all
}
