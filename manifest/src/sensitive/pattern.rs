//! Checks a pattern, and its regex as the collector's RE2 will read it. Rust's syntax is larger, and its `\w` is not ASCII.

use fleet::sensitive::{MASK, Pattern, built_in_names};
use regex::Regex;
use regex_syntax::ast::{self, AssertionKind, Ast, ClassPerlKind, ClassSetItem, Flag, Span};

/// The generated config repeats a regex about a dozen times.
const REGEX_BYTES_MAX: usize = 256;

/// Each one becomes a leak test.
const EXAMPLES_MAX: usize = 3;

/// RE2's limit for `{n,m}`.
const REPEATS_MAX: u32 = 1_000;

/// The error has the cause and its fix, without the pattern's name.
pub(super) fn check(pattern: &Pattern) -> Result<(), String> {
    let names = built_in_names();
    match (
        names.contains(&pattern.name.as_str()),
        pattern.regex.is_empty(),
    ) {
        (true, true) => Ok(()),
        (true, false) => Err("that name is built in: choose another".to_owned()),
        (false, true) => Err(format!(
            "it is not built in: use {}, or a map with name, regex and examples",
            names.join(", ")
        )),
        (false, false) => check_regex(&pattern.regex, &pattern.examples),
    }
}

fn check_regex(regex: &str, examples: &[String]) -> Result<(), String> {
    if regex.len() > REGEX_BYTES_MAX || regex.contains(char::is_control) {
        return Err(format!(
            "its regex must be one line of at most {REGEX_BYTES_MAX} bytes"
        ));
    }
    let compiled = as_re2(regex).map_err(|why| format!("its regex is invalid: {why}"))?;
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
            r#"its regex goes on beyond the example {example:?} within JSON, and would destroy what follows: end it at quotes, as [^\s"]+ does"#
        )),
        Some(_) => Ok(()),
    }
}

fn as_re2(regex: &str) -> Result<Regex, String> {
    let parsed = ast::parse::Parser::new().parse(regex);
    let parsed = parsed.map_err(|error| error.kind().to_string())?;
    let text_of = |span: Span| &regex[span.start.offset..span.end.offset];
    let replacements = ast::visit(&parsed, Re2::default());
    let replacements = replacements.map_err(|span| match text_of(span) {
        "^" | "$" => {
            r"a record's fields are searched as one text, so use \b in place of ^ and $".to_owned()
        }
        other => format!("RE2 does not support `{other}` here"),
    })?;
    let mut ascii = regex.to_owned();
    for (span, text) in replacements.into_iter().rev() {
        ascii.replace_range(span.start.offset..span.end.offset, &text);
    }
    // The last line has the cause, and the others repeat the regex.
    Regex::new(&ascii).map_err(|error| {
        error
            .to_string()
            .lines()
            .last()
            .unwrap_or_default()
            .to_owned()
    })
}

/// Collects, from left to right, what makes Rust read the regex as RE2 does. Fails at anchors, and at syntax that RE2 lacks.
#[derive(Default)]
struct Re2(Vec<(Span, String)>);

impl Re2 {
    fn perl_class(&mut self, class: &ast::ClassPerl) {
        let name = match class.kind {
            ClassPerlKind::Digit => "digit",
            ClassPerlKind::Space => "space",
            ClassPerlKind::Word => "word",
        };
        let not = if class.negated { "^" } else { "" };
        self.0.push((class.span, format!("[[:{not}{name}:]]")));
    }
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
    type Output = Vec<(Span, String)>;
    type Err = Span;

    fn finish(self) -> Result<Self::Output, Span> {
        Ok(self.0)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Span> {
        use ast::RepetitionRange::{AtLeast, Bounded, Exactly};
        let is_supported = match node {
            Ast::ClassPerl(class) => {
                self.perl_class(class);
                true
            }
            Ast::Assertion(it) if it.kind == AssertionKind::WordBoundary => {
                self.0.push((it.span, r"(?-u:\b)".to_owned()));
                true
            }
            Ast::Assertion(it) => it.kind == AssertionKind::NotWordBoundary,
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
            ClassSetItem::Perl(class) => {
                self.perl_class(class);
                true
            }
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
            (r#"pw\\*":\\*"\w+"#, r#""pw":"a""#, None),
            (r"id-\w\w", "id-éa", Some("does not match")),
            ("[a-z&&[^b]]", "a", Some("RE2 does not support")),
            (r"\u00e9", "é", Some(r"RE2 does not support `\u00e9`")),
            ("(?x)E M P", "EMP", Some("RE2 does not support")),
            ("E{1001}|P", "P", Some("RE2 does not support")),
            ("[0-9]*", "1", Some("matches an empty text")),
            (r"\S+", "a", Some("the mask")),
            ("a\nb", "a\nb", Some("one line")),
        ] {
            let found = check(&pattern("id", regex, &[example])).err();
            assert_eq!(found.is_some(), error.is_some(), "{regex}: {found:?}");
            assert!(
                found
                    .iter()
                    .zip(error)
                    .all(|(found, part)| found.contains(part)),
                "{regex}: {found:?}"
            );
        }
        for (pattern, error) in [
            (pattern("id", "EMP", &[]), "needs 1 to 3 examples"),
            (
                pattern("email", "EMP", &["EMP"]),
                "built in: choose another",
            ),
            (pattern("phone", "", &[]), "use email, card, token"),
        ] {
            assert!(check(&pattern).unwrap_err().contains(error), "{pattern:?}");
        }
    }
}
