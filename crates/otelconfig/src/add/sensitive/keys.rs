//! Regexes for `keys` and `allow.keys`, whose entries are globs that ignore case.
//!
//! In a record's joined text, a map's entry is `\f\fNAME\fVALUE`, and the quotes in its value have a backslash.

use super::{MASK, credentials};

/// A terminal colour, without the escape character before it.
const COLOUR: &str = r"\[[\d;]*m";

/// What replaces a match of [`Names::in_text`]. For any other match, it is the mask alone.
pub(super) fn replacement() -> String {
    format!("$muster_name$muster_sign{MASK}$muster_end")
}

/// A set of names.
#[derive(Clone, Copy)]
pub(super) struct Names<'a> {
    pub globs: &'a [String],
    /// It also has those of the pattern `credentials`.
    pub has_credentials: bool,
}

impl<'a> Names<'a> {
    pub(super) fn of(globs: &'a [String]) -> Self {
        Names {
            globs,
            has_credentials: false,
        }
    }

    /// `any` is what a star stands for. The names that begin with one share it, which makes the regex shorter and faster.
    fn alternation(self, any: &str) -> String {
        let [whole, ends] = self.regexes(any);
        let ends = (!ends.is_empty()).then(|| format!("{any}(?:{})", ends.join("|")));
        let all = Vec::from_iter(whole.into_iter().chain(ends));
        format!("(?i:{})", all.join("|"))
    }

    /// The names that begin with no star, and the others without that star.
    fn regexes(self, any: &str) -> [Vec<String>; 2] {
        let regex = |glob: &str| Vec::from_iter(glob.split('*').map(regex::escape)).join(any);
        let (mut whole, mut ends) = (vec![], vec![]);
        for glob in self.globs {
            match glob.strip_prefix('*') {
                Some(end) => ends.push(regex(end)),
                None => whole.push(regex(glob)),
            }
        }
        ends.extend((self.has_credentials).then(|| credentials::NAMES.to_owned()));
        [whole, ends]
    }

    /// Matches how a name ends.
    fn end(self) -> String {
        format!("(?i:{})", self.regexes(r"[^\f]*").concat().join("|"))
    }

    fn entry(self) -> String {
        format!(r"\f\f{}\f", self.alternation(r"[^\f]*"))
    }

    /// A name in text. It can follow an escape, which ends in a letter or digit.
    fn word(self) -> String {
        format!(
            r"(?:^|\b|\W|\\[nrt]|\\u00\w\w|{COLOUR}){}",
            self.alternation(r"[\w.-]*")
        )
    }

    /// Matches a whole name.
    pub(super) fn whole(self) -> String {
        format!("(?s)^{}$", self.alternation(".*"))
    }

    /// A text in lower case has none of the names unless it matches one of these.
    pub(super) fn screens(self) -> Vec<String> {
        let built_in = credentials::NAME_SCREENS.into_iter();
        let built_in = built_in.filter(|_| self.has_credentials);
        let mut screens = Vec::from_iter(built_in.map(str::to_owned));

        let globs = self.globs.iter();
        for literal in globs.filter_map(|it| it.split('*').max_by_key(|it| it.len())) {
            let literal = literal.to_lowercase();
            if !screens.iter().any(|it| literal.contains(it)) {
                screens.push(regex::escape(&literal));
            }
        }
        screens
    }

    /// Each matches a name, in its first group, and the value: in a map, and in JSON.
    pub(super) fn whole_values(self) -> [String; 2] {
        let name = self.alternation(r"[\w.-]*");
        [
            format!(r"({})[^\f]+", self.entry()),
            format!(r#"("{name}\\*" *: *)(?:\\*"[^"\f]*|-?[\d.]+)"#),
        ]
    }

    /// Matches a name and its value within one field. A value that begins with four stars counts as masked.
    pub(super) fn in_text(self) -> String {
        let forms = forms()
            .map(|(sign, first, rest)| format!(r"(?P<muster_sign>{sign})\*{{0,3}}{first}{rest}"));
        format!("(?P<muster_name>{})(?:{})", self.word(), forms.join("|"))
    }

    /// Matches a joined text with an entry that has more than stars, or with a match of [`Self::in_text`].
    pub(super) fn unmasked(self) -> String {
        let forms = forms().map(|(sign, first, _)| format!(r"(?:{sign})\*{{0,3}}{first}"));
        format!(
            r"{}\**[^*\f]|{}(?:{})",
            self.entry(),
            self.word(),
            forms.join("|")
        )
    }

    /// Matches every joined text that [`Self::unmasked`] does, and is far cheaper. A terminal colour can precede the sign.
    pub(super) fn before_sign(self) -> String {
        format!(r"{}[\W\dbmu]*[\f:=]", self.end())
    }

    /// Matches a name that is not followed by a mask. It is far shorter than [`Self::unmasked`], and less exact.
    pub(super) fn before_value(self) -> String {
        format!(r"{}[^\w*]+\w", self.end())
    }
}

/// The ways to write a value after a name: what stands between them, the value's first character, and its rest. Masking
/// and counting share them, so that nothing is counted that masking would leave.
fn forms() -> [(String, &'static str, String); 9] {
    let colon = r"[ \t\r\n]*(?::|=>)[ \t\r\n]*";
    let colour = format!(r"(?:(?:\x1b|\\u001b){COLOUR})?");
    let equals = format!(r"\]?{colour}(?:=>?| =>? ){colour}");
    // A quote with fewer backslashes than the name's ends the string around both.
    let escaped = Vec::from_iter((1..=4).map(|it| format!(r#"\\{{{it}}}"{colon}\[?\\{{{it}}}""#)));
    let (string, nested) = (r#"(?:[^"\\]|\\.)*"#, r#"(?:[^"\\]|\\+[^"\\]|\\\\\\")*"#);
    let any = r#"(?:[^*"\\\f]|\\+[^"\\\f])"#;
    // In `["pin=",true]` and `url="?pin=" a=1`, the quote after the sign ends a string.
    let opening = r#"(?:[^*\s"'\\,:;)\]}]|[,:;)\]}][A-Za-eg-mo-su-z])"#;
    // A password can have a comma, a bar or a bracket, so these end a bare value only if another `=` follows in the word.
    let bare = r#"[^\s"&\\\x1b,;|)\]}']"#;
    let word = format!(r#"(?:[^\s"&\\\x1b;=']*{bare})?(?P<muster_end>[,;|)\]}}']*(?:[\s"&]|$))"#);
    // A bare colon is common in errors, so a header's value needs a scheme, a cookie's sign, a digit or an unusual length.
    let header = concat!(
        r"(?:(?i:basic|bearer) +[\w+/]|[\w.-]+=[\w%]",
        r#"|(?:(?i:token|apikey) )?(?:[^\s"'\\*,]{5,}\d|[^\s"'\\*,]*\d[^\s"'\\*,]{5}|\w{24}))"#
    );
    [
        (
            ": +".to_owned(),
            header,
            r#"(?:; ?[^\s"'\\;]|[^\s"'\\,;)\]}])*"#.to_owned(),
        ),
        // A header's value is often an array of one string.
        (format!(r#""{colon}\[?""#), any, string.to_owned()),
        (escaped.join("|"), any, nested.to_owned()),
        (
            format!(r#"(?:\\*"|'){colon}"#),
            r"-?\d",
            r"[\d.eE+-]*".to_owned(),
        ),
        (
            format!(r#"(?:{equals}|'{colon}|: )""#),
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
        (
            format!("(?:{equals}|: )'"),
            opening,
            r#"[^'"\\]*"#.to_owned(),
        ),
        (
            equals,
            r#"(?:(?i:basic|bearer) |[^*>\s"&\\\x1b,;|)\]}'])"#,
            format!("(?:{word}|{bare}*)"),
        ),
    ]
}

/// Matches a name and the rest of its line, for text in which masking too much does no harm.
pub fn to_end_of_line(globs: &[String]) -> String {
    format!(
        r#"\b{}[\\"' ]*[:=].*"#,
        Names::of(globs).alternation(r"[\w.-]*")
    )
}
