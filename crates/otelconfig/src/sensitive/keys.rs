//! Regexes for `keys` and `allow.keys`, whose entries are globs that ignore case.
//!
//! In a record's joined text, a map's entry is `\f\fNAME\fVALUE`, and the quotes in its value have a backslash.

use super::MASK;

/// A terminal colour, without the escape character before it.
const COLOUR: &str = r"\[[\d;]*m";

/// What replaces a match of [`in_text`]. For any other match, it is the mask alone.
pub(super) fn replacement() -> String {
    format!("$muster_name$muster_sign{MASK}$muster_end")
}

/// `any` is what a star stands for.
fn alternation(globs: &[String], any: &str) -> String {
    let regex = |glob: &String| Vec::from_iter(glob.split('*').map(regex::escape)).join(any);
    format!("(?i:{})", Vec::from_iter(globs.iter().map(regex)).join("|"))
}

fn entry(globs: &[String]) -> String {
    format!(r"\f\f{}\f", alternation(globs, r"[^\f]*"))
}

/// A name in text. It can follow an escape, which ends in a letter or digit.
fn word(globs: &[String]) -> String {
    format!(
        r"(?:^|\b|\W|\\[nrt]|\\u00\w\w|{COLOUR}){}",
        alternation(globs, r"[\w.-]*")
    )
}

/// Matches a whole name.
pub(super) fn names(globs: &[String]) -> String {
    format!("(?s)^{}$", alternation(globs, ".*"))
}

/// A text in lower case has none of the keys unless it matches one of these.
pub(super) fn screens(globs: &[String]) -> Vec<String> {
    let literals = globs
        .iter()
        .filter_map(|it| it.split('*').max_by_key(|it| it.len()));
    literals
        .map(|it| regex::escape(&it.to_lowercase()))
        .collect()
}

/// Each matches a name, in its first group, and the value: in a map, and in JSON.
pub(super) fn whole_values(globs: &[String]) -> [String; 2] {
    let name = alternation(globs, r"[\w.-]*");
    [
        format!(r"({})[^\f]+", entry(globs)),
        format!(r#"("{name}\\*" *: *)(?:\\*"[^"\f]*|-?[\d.]+)"#),
    ]
}

/// The ways to write a value after a name: what stands between them, the value's first character, and its rest. Masking
/// and counting share them, so that nothing is counted that masking would leave.
fn forms() -> [(String, &'static str, String); 8] {
    let colon = r"[ \t\r\n]*(?::|=>)[ \t\r\n]*";
    let colour = format!(r"(?:(?:\x1b|\\u001b){COLOUR})?");
    let equals = format!(r"\]?{colour}(?:=>?| =>? ){colour}");
    // A quote with fewer backslashes than the name's ends the string around both.
    let escaped = Vec::from_iter((1..=4).map(|it| format!(r#"\\{{{it}}}"{colon}\\{{{it}}}""#)));
    let (string, nested) = (r#"(?:[^"\\]|\\.)*"#, r#"(?:[^"\\]|\\+[^"\\]|\\\\\\")*"#);
    let any = r#"(?:[^*"\\\f]|\\+[^"\\\f])"#;
    // In `["pin=",true]` and `url="?pin=" a=1`, the quote after the sign ends a string.
    let opening = r#"(?:[^*\s"'\\,:;)\]}]|[,:;)\]}][A-Za-eg-mo-su-z])"#;
    // A password can have a comma, a bar or a bracket, so these end a bare value only if another `=` follows in the word.
    let bare = r#"[^\s"&\\\x1b,;|)\]}']"#;
    let word = format!(r#"(?:[^\s"&\\\x1b;=']*{bare})?(?P<muster_end>[,;|)\]}}']*(?:[\s"&]|$))"#);
    [
        (format!(r#""{colon}""#), any, string.to_owned()),
        (escaped.join("|"), any, nested.to_owned()),
        (
            format!(r#"(?:\\*"|'){colon}"#),
            r"-?\d",
            r"[\d.eE+-]*".to_owned(),
        ),
        (
            format!(r#"(?:{equals}|'{colon})""#),
            opening,
            string.to_owned(),
        ),
        (
            format!(r#"(?:{equals}|'{colon})\\+""#),
            opening,
            nested.to_owned(),
        ),
        (
            format!("'{colon}'"),
            r#"[^*'"\\\f]"#,
            r#"[^'"\\]*"#.to_owned(),
        ),
        (format!("{equals}'"), opening, r#"[^'"\\]*"#.to_owned()),
        (
            equals,
            r#"(?:(?i:basic|bearer) |[^*>\s"&\\\x1b,;|)\]}'])"#,
            format!("(?:{word}|{bare}*)"),
        ),
    ]
}

/// Matches a name and its value within one field. A value that begins with four stars counts as masked.
pub(super) fn in_text(globs: &[String]) -> String {
    let forms = forms()
        .map(|(sign, first, rest)| format!(r"(?P<muster_sign>{sign})\*{{0,3}}{first}{rest}"));
    format!("(?P<muster_name>{})(?:{})", word(globs), forms.join("|"))
}

/// Matches a joined text with an entry that has more than stars, or with a match of [`in_text`].
pub(super) fn unmasked(globs: &[String]) -> String {
    let forms = forms().map(|(sign, first, _)| format!(r"(?:{sign})\*{{0,3}}{first}"));
    format!(
        r"{}\**[^*\f]|{}(?:{})",
        entry(globs),
        word(globs),
        forms.join("|")
    )
}

/// Matches a name and the rest of its line, for text in which masking too much does no harm.
pub fn to_end_of_line(globs: &[String]) -> String {
    format!(r#"\b{}[\\"' ]*[:=].*"#, alternation(globs, r"[\w.-]*"))
}
