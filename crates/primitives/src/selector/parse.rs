//! Reads the text of a selector, left to right, one character ahead, without recursion.

use super::pattern::{Operand, Pattern};
use super::term::{LABEL_PREFIX, Order, Term, Test, is_key_char, is_value_char};
use super::{Error, Selector, TERMS_MAX, TEXT_BYTES_MAX, VALUES_MAX, Version};
use std::collections::BTreeSet;

const KEY: &str = "expected a key (letters, digits and ._/-)";
const VALUE: &str =
    "expected a value; quote it if it has characters other than letters, digits and ._/:@+-";
const OPERATOR: &str =
    "expected =, !=, =~, !~, in, notin, <, <=, >, >= or a comma before the next term";

pub(super) fn selector(text: &str) -> Result<Selector, Error> {
    let mut reader = Reader { text, at: 0 };
    if text.len() > TEXT_BYTES_MAX {
        return Err(reader.error_at(
            0,
            format!(
                "expected at most {TEXT_BYTES_MAX} bytes, found {}",
                text.len()
            ),
        ));
    }
    reader.skip_space();
    if reader.is_at_end() {
        return Err(reader.error("expected a term; to match every agent write *"));
    }
    if reader.take("*") {
        reader.skip_space();
        let rest = reader.error("* matches every agent and cannot be combined with other terms");
        return if reader.is_at_end() {
            Ok(Selector::all())
        } else {
            Err(rest)
        };
    }
    let selector = Selector {
        terms: reader.terms()?,
    };
    let canonical = selector.to_string().len();
    if canonical > TEXT_BYTES_MAX {
        let expected = format!(
            "expected at most {TEXT_BYTES_MAX} bytes, found {canonical} when written out in full"
        );
        return Err(reader.error_at(0, expected));
    }
    Ok(selector)
}

/// The fix for unexpected text after a term. `bare`: the term is only a key so far.
fn advice(rest: &str, bare: bool) -> &'static str {
    let word = rest.split_whitespace().next().unwrap_or_default();
    if word.eq_ignore_ascii_case("and") || word.starts_with(['&', ';']) {
        "separate terms with a comma, as in `env = prod, role = agent`"
    } else if word.eq_ignore_ascii_case("or") || word.starts_with('|') {
        "write alternatives as a list, as in `env in (prod, staging)`"
    } else if bare && word.starts_with(':') {
        "write `key = value`"
    } else if bare {
        OPERATOR
    } else {
        "expected a comma before the next term; quote a value that has spaces or special characters"
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    fn terms(&mut self) -> Result<Vec<Term>, Error> {
        let braced = self.take("{");
        let mut terms: Vec<Term> = Vec::new();
        loop {
            self.skip_space();
            if terms.len() == TERMS_MAX {
                return Err(self.error(format!("expected at most {TERMS_MAX} terms")));
            }
            let term = self.term(terms.last())?;
            let bare = term.test == Test::Exists;
            terms.push(term);
            self.skip_space();
            match self.text[self.at..].trim_end() {
                "}" if braced => return Ok(terms),
                "" if braced => return Err(self.error("expected a closing }")),
                "" => return Ok(terms),
                _ if self.take(",") => {}
                rest => return Err(self.error(advice(rest, bare))),
            }
        }
    }

    fn term(&mut self, previous: Option<&Term>) -> Result<Term, Error> {
        if self.text[self.at..].starts_with(['<', '>']) {
            let previous =
                previous.ok_or_else(|| self.error(format!("{KEY} before the comparison")))?;
            return Ok(Term {
                test: self.test()?,
                ..previous.clone()
            });
        }
        let missing = self.take("!");
        self.skip_space();
        Ok(Term {
            labels_only: self.take(LABEL_PREFIX),
            key: self.key()?,
            test: if missing { Test::Missing } else { self.test()? },
        })
    }

    /// What comes behind the key; nothing asks whether the key exists.
    fn test(&mut self) -> Result<Test, Error> {
        self.skip_space();
        if self.take("=~") {
            return self.regex().map(Test::Matches);
        }
        if self.take("!~") {
            return self.regex().map(Test::NotMatches);
        }
        if self.take("!=") {
            return self.one(Test::NotEqual, Test::NotMatches);
        }
        if self.take("==") || self.take("=") {
            return self.one(Test::Equal, Test::Matches);
        }
        for (sign, order) in [
            ("<=", Order::LessOrEqual),
            ("<", Order::Less),
            (">=", Order::GreaterOrEqual),
            (">", Order::Greater),
        ] {
            if self.take(sign) {
                return Ok(Test::Version(order, self.version()?));
            }
        }
        let start = self.at;
        let mut operator = self.word(is_key_char).to_ascii_lowercase();
        if operator == "not" {
            self.skip_space();
            operator += &self.word(is_key_char).to_ascii_lowercase();
        }
        match operator.as_str() {
            "in" => self.several(Test::In, Test::Matches),
            "notin" => self.several(Test::NotIn, Test::NotMatches),
            "" => Ok(Test::Exists),
            _ => Err(self.error_at(start, advice(&self.text[start..], true))),
        }
    }

    fn one(
        &mut self,
        literal: fn(String) -> Test,
        glob: fn(Pattern) -> Test,
    ) -> Result<Test, Error> {
        let start = self.at;
        match self.operand()? {
            Operand::Literal(value) => Ok(literal(value)),
            operand => Pattern::any_of([operand].into())
                .map(glob)
                .map_err(|why| self.error_at(start, why)),
        }
    }

    fn several(
        &mut self,
        literal: fn(BTreeSet<String>) -> Test,
        glob: fn(Pattern) -> Test,
    ) -> Result<Test, Error> {
        let start = self.at;
        let operands = self.set()?;
        match operands.iter().map(Operand::literal).collect() {
            Some(values) => Ok(literal(values)),
            None => Pattern::any_of(operands)
                .map(glob)
                .map_err(|why| self.error_at(start, why)),
        }
    }

    fn regex(&mut self) -> Result<Pattern, Error> {
        self.skip_space();
        let start = self.at;
        let text = match self.opening_quote() {
            Some(quote) => self.quoted(quote, true)?,
            None => match self.word(|c| c.is_ascii_graphic() && !",{}`".contains(c)) {
                "" => return Err(self.error("expected a regular expression in quotes")),
                bare => bare.to_owned(),
            },
        };
        Pattern::regex(text).map_err(|why| self.error_at(start, why))
    }

    fn key(&mut self) -> Result<String, Error> {
        match self.word(is_key_char) {
            "" if self.text[self.at..].starts_with('*') => {
                Err(self.error("* matches every agent and cannot be combined with other terms"))
            }
            "" => Err(self.error(KEY)),
            key => Ok(key.to_owned()),
        }
    }

    fn set(&mut self) -> Result<BTreeSet<Operand>, Error> {
        self.skip_space();
        if !self.take("(") {
            return Err(self.error("expected a list in parentheses, such as (prod, staging)"));
        }
        let mut values = BTreeSet::new();
        loop {
            if values.len() == VALUES_MAX {
                return Err(self.error(format!("expected at most {VALUES_MAX} values")));
            }
            values.insert(self.operand()?);
            self.skip_space();
            if self.take(")") {
                return Ok(values);
            }
            if !self.take(",") {
                return Err(self.error("expected a comma or a closing )"));
            }
        }
    }

    fn version(&mut self) -> Result<Version, Error> {
        self.skip_space();
        let start = self.at;
        let value = self.operand()?.literal().unwrap_or_default();
        let expected = "expected a version such as 0.150, v1.2.3 or 0.150.0-rc1; < and > compare versions only";
        Version::parse(&value).ok_or_else(|| self.error_at(start, expected))
    }

    fn operand(&mut self) -> Result<Operand, Error> {
        self.skip_space();
        if let Some(quote) = self.opening_quote() {
            return self.quoted(quote, false).map(Operand::Literal);
        }
        match self.word(|c| is_value_char(c) || "*?".contains(c)) {
            "" => Err(self.error(VALUE)),
            glob if glob.contains(['*', '?']) => Ok(Operand::Glob(glob.to_owned())),
            value => Ok(Operand::Literal(value.to_owned())),
        }
    }

    fn opening_quote(&mut self) -> Option<char> {
        let quote = self.text[self.at..]
            .chars()
            .next()
            .filter(|c| matches!(c, '"' | '\''))?;
        self.at += 1;
        Some(quote)
    }

    /// The rest of a quoted value. A regular expression keeps escapes such as `\d`.
    fn quoted(&mut self, quote: char, is_regex: bool) -> Result<String, Error> {
        let start = self.at - 1;
        let mut value = String::new();
        let mut chars = self.text[self.at..].char_indices();
        while let Some((offset, c)) = chars.next() {
            match c {
                c if c == quote => {
                    self.at += offset + 1;
                    return Ok(value);
                }
                '\\' => match chars.next() {
                    Some((_, escaped)) if escaped == quote || escaped == '\\' => {
                        value.push(escaped)
                    }
                    Some((_, escaped)) if is_regex => value.extend(['\\', escaped]),
                    _ => {
                        return Err(self.error_at(
                            self.at + offset,
                            r"unknown escape; write \\ for a backslash",
                        ));
                    }
                },
                c => value.push(c),
            }
        }
        Err(self.error_at(start, format!("the closing {quote} is missing")))
    }

    fn word(&mut self, belongs: fn(char) -> bool) -> &'a str {
        let rest = &self.text[self.at..];
        let word = &rest[..rest.find(|c| !belongs(c)).unwrap_or(rest.len())];
        self.at += word.len();
        word
    }

    fn take(&mut self, token: &str) -> bool {
        let found = self.text[self.at..].starts_with(token);
        if found {
            self.at += token.len();
        }
        found
    }

    fn skip_space(&mut self) {
        let rest = &self.text[self.at..];
        self.at += rest.len() - rest.trim_start().len();
    }

    fn is_at_end(&self) -> bool {
        self.at == self.text.len()
    }

    fn error(&self, expected: impl Into<String>) -> Error {
        self.error_at(self.at, expected)
    }

    fn error_at(&self, at: usize, expected: impl Into<String>) -> Error {
        Error {
            text: self.text.to_owned(),
            at,
            expected: expected.into(),
        }
    }
}
