//! Checks a pattern, and its regex as the collector's RE2 will read it. Rust's syntax is larger, and its `\w` is not ASCII.

use otelconfig::add::sensitive::{MASK, Pattern, built_in_names, compile_re2};
use regex::Regex;
use regex_syntax::ast::{self, AssertionKind, Ast, ClassSetItem, Flag, Span};

/// The generated config repeats a regex about a dozen times.
const REGEX_BYTES_MAX: usize = 256;

/// Each one becomes a leak test.
const EXAMPLES_MAX: usize = 3;

/// RE2's limit for `{n,m}`.
const REPEATS_MAX: u32 = 1_000;

/// No custom pattern can have these names. It can have that of a later built-in pattern, which it then replaces.
const RESERVED: [&str; 3] = ["email", "card", "token"];

/// The error has the cause and its fix, without the pattern's name.
pub(super) fn check(pattern: &Pattern, masks: bool) -> Result<(), String> {
    let (name, names) = (pattern.name.as_str(), built_in_names());
    match pattern.regex.is_empty() {
        true if names.contains(&name) => Ok(()),
        true => Err(format!(
            "it is not built in: use {}, or a map with name, regex and examples",
            names.join(", ")
        )),
        false if RESERVED.contains(&name) => {
            Err("that name is built in: choose another".to_owned())
        }
        false => check_regex(&pattern.regex, &pattern.examples, masks),
    }
}

/// Checks an entry of `allow.values`.
pub(super) fn check_allowed(regex: &str) -> Result<(), String> {
    let compiled = compile(regex, Re2 { has_anchors: true })?;
    let fits = |text: &str| compiled.find(text).is_some_and(|it| it.len() == text.len());
    match fits("q@q.example") && fits("4000000000000002") {
        true => Err("it would allow every match: make it narrower".to_owned()),
        false => Ok(()),
    }
}

fn compile(regex: &str, syntax: Re2) -> Result<Regex, String> {
    if regex.len() > REGEX_BYTES_MAX || regex.contains(char::is_control) {
        return Err(format!(
            "its regex must be one line of at most {REGEX_BYTES_MAX} bytes"
        ));
    }
    as_re2(regex, syntax).map_err(|why| format!("its regex is invalid: {why}"))
}

fn check_regex(regex: &str, examples: &[String], masks: bool) -> Result<(), String> {
    let compiled = compile(regex, Re2 { has_anchors: false })?;
    if compiled.is_match("") || compiled.is_match(MASK) {
        return Err(format!(
            "its regex matches an empty text or the mask {MASK}: make it narrower"
        ));
    }
    if !(1..=EXAMPLES_MAX).contains(&examples.len()) {
        return Err(format!(
            "it needs 1 to {EXAMPLES_MAX} examples: add made-up values that it must find"
        ));
    }
    for example in examples {
        if !compiled.is_match(example) {
            return Err(format!("its regex does not match its example {example:?}"));
        }
        if !compiled.is_match(&format!("before {example} after")) {
            return Err(format!(
                "its regex misses the example {example:?} within other text"
            ));
        }
        check_in_json(&compiled, example)?;
        if masks {
            check_keeps_json(&compiled, example)?;
        }
    }
    Ok(())
}

/// Nested values are searched and masked as JSON, and many log bodies are JSON.
fn check_in_json(regex: &Regex, example: &str) -> Result<(), String> {
    let start = format!(
        r#"{{"a":"{}"#,
        example.replace('\\', r"\\").replace('"', r#"\""#)
    );
    match regex.find(&format!(r#"{start}","b":"c"}}"#)) {
        None => Err(format!(
            r#"its regex misses the example {example:?} within JSON, where quotes and backslashes are escaped: write \\*" for a quote"#
        )),
        Some(found) if found.end() > start.len() => Err(format!(
            r#"its regex goes on beyond the example {example:?} within JSON, and would destroy what follows: end it at quotes, as [^\s"\\]+ does"#
        )),
        Some(_) => Ok(()),
    }
}

/// Tries the example as a key and its value, split at each of its separators.
fn check_keeps_json(regex: &Regex, example: &str) -> Result<(), String> {
    let is_separator = |it: char| !it.is_alphanumeric();
    for (at, _) in example.match_indices(is_separator) {
        let [key, value] = [&example[..at], &example[at..]].map(|it| it.trim_matches(is_separator));
        for colon in [":", ": "] {
            let json = format!(r#"{{"{key}"{colon}"{value}"}}"#);
            let quote = key.len() + 2;
            if regex.find_iter(&json).any(|it| it.range().contains(&quote)) {
                return Err(format!(
                    "its regex would break JSON such as {json}: to mask a value by its name, use spec.sensitive.keys"
                ));
            }
        }
    }
    Ok(())
}

fn as_re2(regex: &str, syntax: Re2) -> Result<Regex, String> {
    let parsed = ast::parse::Parser::new().parse(regex);
    let parsed = parsed.map_err(|error| error.kind().to_string())?;
    let text_of = |span: Span| &regex[span.start.offset..span.end.offset];
    ast::visit(&parsed, syntax).map_err(|span| match text_of(span) {
        "^" | "$" => {
            r"a record's fields are searched as one text, so use \b in place of ^ and $".to_owned()
        }
        other => format!("RE2 does not support `{other}` here"),
    })?;
    // The last line has the cause, and the others repeat the regex.
    compile_re2(regex).map_err(|error| {
        error
            .to_string()
            .lines()
            .last()
            .unwrap_or_default()
            .to_owned()
    })
}

/// Fails at syntax that RE2 lacks.
struct Re2 {
    /// Otherwise it fails at `^` and `$` too.
    has_anchors: bool,
}

fn has_only_re2_flags(flags: &ast::Flags) -> bool {
    let others = [Flag::Unicode, Flag::IgnoreWhitespace, Flag::CRLF];
    others.into_iter().all(|it| flags.flag_state(it).is_none())
}

fn is_re2_literal(literal: &ast::Literal) -> bool {
    use ast::LiteralKind::{HexBrace, HexFixed};
    !matches!(&literal.kind, HexFixed(kind) | HexBrace(kind) if *kind != ast::HexLiteralKind::X)
}

impl ast::Visitor for Re2 {
    type Output = ();
    type Err = Span;

    fn finish(self) -> Result<Self::Output, Span> {
        Ok(())
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Span> {
        use ast::RepetitionRange::{AtLeast, Bounded, Exactly};
        let is_supported = match node {
            Ast::Assertion(it) => match it.kind {
                AssertionKind::WordBoundary | AssertionKind::NotWordBoundary => true,
                AssertionKind::StartLine | AssertionKind::EndLine => self.has_anchors,
                _ => false,
            },
            Ast::Literal(it) => is_re2_literal(it),
            Ast::Flags(it) => has_only_re2_flags(&it.flags),
            Ast::Group(it) => it.flags().is_none_or(has_only_re2_flags),
            Ast::Repetition(it) => !matches!(
                it.op.kind,
                ast::RepetitionKind::Range(Exactly(most) | AtLeast(most) | Bounded(_, most)) if most > REPEATS_MAX
            ),
            _ => true,
        };
        is_supported.then_some(()).ok_or(*node.span())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Span> {
        let is_supported = match item {
            ClassSetItem::Literal(it) => is_re2_literal(it),
            ClassSetItem::Range(it) => is_re2_literal(&it.start) && is_re2_literal(&it.end),
            ClassSetItem::Bracketed(_) => false,
            _ => true,
        };
        is_supported.then_some(()).ok_or(*item.span())
    }

    fn visit_class_set_binary_op_pre(&mut self, op: &ast::ClassSetBinaryOp) -> Result<(), Span> {
        Err(op.span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern(name: &str, regex: &str, examples: &[&str]) -> Pattern {
        Pattern {
            name: name.to_owned(),
            regex: regex.to_owned(),
            examples: examples.iter().map(|it| (*it).to_owned()).collect(),
        }
    }

    #[test]
    fn a_custom_pattern_is_judged_as_the_collector_reads_it() {
        for (regex, example, error) in [
            ("EMP-[0-9]{6}", "EMP-004711", None),
            (r"(?i)\bemp-[\d-]+\b", "EMP-00-47", None),
            ("EMP-[0-9", "EMP-1", Some("unclosed character class")),
            ("(?<!x)EMP", "EMP", Some("look-around")),
            (
                "EMP-[0-9]{6}",
                "EMP-4711",
                Some("does not match its example \"EMP-4711\""),
            ),
            ("^SSN1|EMP", "EMP", Some("in place of ^ and $")),
            (r"pw=\S+", "pw=a", Some("would destroy what follows")),
            (r#"pw=[^\s"]+"#, "pw=a", None),
            (r#""pw":"\w+""#, r#""pw":"a""#, Some("within JSON")),
            (r#"pw\\*":\\*"\w+"#, r#""pw":"a""#, Some("would break JSON")),
            (
                r"password\W+\w+",
                "password=a",
                Some("use spec.sensitive.keys"),
            ),
            (r"id-\w\w", "id-éa", Some("does not match")),
            ("[a-z&&[^b]]", "a", Some("RE2 does not support")),
            (r"\u00e9", "é", Some(r"RE2 does not support `\u00e9`")),
            ("(?x)E M P", "EMP", Some("RE2 does not support")),
            ("E{1001}|P", "P", Some("RE2 does not support")),
            ("[0-9]*", "1", Some("matches an empty text")),
            (r"\S+", "a", Some("the mask")),
            ("a\nb", "a\nb", Some("one line")),
        ] {
            let found = check(&pattern("id", regex, &[example]), true).err();
            assert_eq!(found.is_some(), error.is_some(), "{regex}: {found:?}");
            assert!(
                found
                    .iter()
                    .zip(error)
                    .all(|(found, part)| found.contains(part)),
                "{regex}: {found:?}"
            );
        }
        assert_eq!(
            check(&pattern("phone", r"tel\W+\d+", &["tel 1"]), false),
            Ok(())
        );
        for (pattern, error) in [
            (pattern("id", "EMP", &[]), "needs 1 to 3 examples"),
            (
                pattern("email", "EMP", &["EMP"]),
                "built in: choose another",
            ),
            (pattern("fax", "", &[]), "use email, card, token"),
        ] {
            assert!(
                check(&pattern, true).unwrap_err().contains(error),
                "{pattern:?}"
            );
        }
    }
}
