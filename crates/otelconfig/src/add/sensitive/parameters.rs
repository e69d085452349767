//! Regexes for the tokens that only their name gives away, as in a URL, a form, SQL, JSON or an attribute. They are a part of the pattern
//! `token`, and `processor/internal/scan/parameters.go` has the same rules.

/// How a name ends.
const NAMES: &str = "(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)";

/// A name and its sign in a map, in JSON or in a printed object. A field with another of [`NAMES`], such as
/// `method_signature`, is often harmless. Without the value's quote, a colon is usually that of an error message.
const FIELD: &str = r#"(?i:token|api[_-]?key)(?:\f[\["\\]*|[\\"']*(?::|=>) *\\*["'])"#;

/// The ends of the names of [`FIELD`] in their usual cases, each before a long value.
pub(super) fn field_screens() -> Vec<String> {
    let ends = ["oken", "OKEN", "pi[_-]?[Kk]ey", "PI[_-]?K(?:EY|ey)"];
    ends.map(|it| format!(r#"{it}[^\w*]+[^\s"*]{{15}}"#)).into()
}

/// Outside a query or a form, these name other things, such as a status or a Kubernetes Secret.
const QUERY_NAMES: &str = "(?:auth|code|secret|sig|[sS]ignature)";

/// A sign and a long value. Most records have none, and skip [`name_screens`].
pub(super) fn value_screens() -> Vec<String> {
    vec![r"=.[^\s&*]{15}".to_owned(), "%(25)?3[Dd]".to_owned()]
}

/// The ends of the names in their usual cases, since a regex that ignores case has no literal prefix. [`field_screens`] has `token`.
pub(super) fn name_screens() -> Vec<String> {
    let ends = [
        "ey",
        "ecret",
        "E[NYT]?",
        "j(wt|sessionid)",
        "J(wt|WT|SESSIONID)",
        "ig(nature)?",
        "auth",
        "code",
    ];
    ends.map(|it| format!("{it}[] ]?[=%].[^ &*]{{15}}")).into()
}

/// Takes the sign away from a path, a constant, or an expression in a stack trace.
pub(super) fn without_words() -> (String, &'static str) {
    let words = "/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+";
    let regex = format!(r#"(?:=|{FIELD})([ \\"']*(?:{words})(?:[\s"'&,;()\[\]}}]|\\+["n]|$))"#);
    (regex, r"\n$1")
}

/// The value is its only group.
pub(super) fn finds() -> String {
    let encoded_sign = "%(?:25)?3[Dd]";
    let named = format!(r#"{NAMES}(?:\]|%(?:25)?5[Dd])?(?:=(?:\\*["'])?| = '|{encoded_sign})"#);

    // The attribute `url.query` has no question mark, and a form feed stands before each field.
    let before = r#"(?:[\f?&"]|%(?:25)?(?:3[Ff]|26)|u0026)"#;
    let in_query = format!("{before}{QUERY_NAMES}(?:=|{encoded_sign})");

    // Laravel writes an ID and a bar first, and signed tokens join their parts with colons.
    let character = r"[\w.~+/!=-]|\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e)";
    format!(
        r"(?:{named}|{in_query}|{FIELD})((?:\d+(?:\||%(?:25)?7[Cc]))?(?::?(?:{character})){{16,}})"
    )
}
