//! The stock engine's built-in patterns, in RE2 syntax. `docs/reference/masking.md` lists what each finds and leaves.
//!
//! RE2 has no lookaround, so a pattern has two steps on a scratch copy of a record's text: rewrite it, which removes the
//! look-alikes, then collect the matches.

use super::parameters;

pub(super) struct BuiltIn {
    pub name: &'static str,
    /// A record that matches none of these is not examined further. Go finds a literal prefix without running the regex,
    /// so several that begin with one are far cheaper than their alternation.
    pub screens: fn() -> Vec<String>,
    /// A record that passes a screen must match this too. For a regex that would be slow on every record.
    pub second_screen: Option<fn() -> String>,
    /// Regexes with their replacements, in order.
    pub rewrites: fn() -> Vec<(String, &'static str)>,
    /// The value is in its first or second group. Rendered configs of earlier releases are recognised by this text.
    pub finds: fn() -> String,
    /// It also finds the values of [`parameters`].
    pub has_parameters: bool,
    /// A match counts only if it passes the Luhn check.
    pub has_check_digit: bool,
    /// Each becomes a leak test.
    pub examples: &'static [&'static str],
}

impl BuiltIn {
    /// A regex for all that it finds, and the replacement that keeps only the value.
    pub(super) fn search(&self) -> (String, &'static str) {
        let own = (self.finds)();
        match self.has_parameters {
            true => (format!("{own}|{}", parameters::finds()), "$1$2$3"),
            false => (own, "$1$2"),
        }
    }
}

pub(super) const ALL: [&BuiltIn; 4] = [&EMAIL, &CARD, &TOKEN, &US_SSN];

pub(super) fn named(name: &str) -> Option<&'static BuiltIn> {
    ALL.into_iter().find(|it| it.name == name)
}

/// Terminal colours, and JSON and percent escapes of characters that end a value. They become line breaks in the scratch
/// text, so that the `n` of `\n` is never masked, which would make JSON invalid.
const SEPARATORS: &str = concat!(
    r"(?:\x1b|\\+u001[bB])\[[\d;]*m|\\[nrtbf]",
    r"|(?:\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])",
    r"|%(?:25)?26"
);

/// Replaces each of these with a line break.
fn removes(regexes: &[&str]) -> (String, &'static str) {
    (regexes.join("|"), r"\n")
}

const NOT_ADDRESSES: [&str; 5] = [
    // systemd units, names within a cluster or a cloud's network, and frames of a JavaScript stack trace.
    r"@[\w.:-]*\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\.local|(?:ec2|compute)\.internal)\.?(?:[^\w.-]|$)",
    // Package versions.
    r"@v?\d+\.\d+\.\w",
    // Images for dense screens.
    r"@[\d.]+x\.(?:png|jpe?g|gif|svg|webp|avif)\b",
    // Git remotes.
    r"(?:^|[^\w.+-])git@[\w.-]+:[\w~/]",
    // The user and host of a URL. A password with a comma or a quote could be a port, and then other fields.
    r"://[\w.-]*(?::[\w.~%!$*+^:-]*)?@[\w.-]+(?::\d+)?(?:[^\w.:@-]|$)",
];

const EMAIL: BuiltIn = BuiltIn {
    name: "email",
    screens: || {
        let at_signs = [
            r#"@[^\s@",:;()/]+(?:\.|%2[Ee])[^\s0-9]"#,
            "＠",
            "%(25)?40",
            r"\\u0040",
            "#(0*64|[xX]0*40);",
        ];
        at_signs.map(str::to_owned).into()
    },
    second_screen: None,
    rewrites: || {
        // Words without a spelling of `@` go first, because the other regexes are slow.
        let other_words = r#"[\s"][^@＠%\\#]*[\s"]"#;
        vec![
            removes(&[other_words]),
            removes(&[SEPARATORS]),
            removes(&NOT_ADDRESSES),
        ]
    },
    finds: || {
        let escape = r"%(?:25)?[[:xdigit:]]{2}|\\+u[[:xdigit:]]{4}";
        // Scripts without case are written without spaces, so they may end a name but do not continue into a Latin one.
        let cased = format!(r"[\p{{Lu}}\p{{Ll}}\pM\pN\x{{FFFD}}_+.-]|{escape}");
        let local = format!(r"(?:['’]?(?:{cased}))*\p{{Lo}}*");
        let start = format!(r"(?:(?:{cased}){local}|[\p{{Lo}}\pM]+)");
        let at = r"(?:@|＠|%(?:25)?40|\\+u0040|(?:&|\\+u0026)#(?:0*64|[xX]0*40);)";
        format!(
            r"({start}{at}(?:[\pL\pM\pN\x{{FFFD}}.-]|{escape})+(?:\.|%2[Ee])(?:[A-Za-z]{{2,}}|\pL{{2,}}))"
        )
    },
    has_parameters: false,
    has_check_digit: false,
    examples: &[
        "jane@example.com",
        "jane%40example.com",
        "zoë.o'neil@example.com",
    ],
};

/// 16 digits of Visa, Mastercard, JCB, Discover and UnionPay, or 14 to 15 of American Express and Diners Club.
const CARD_NUMBER: &str = concat!(
    r"(?:4\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\d\d)(?:\d{12}|(?: \d{4}){3}|(?:-\d{4}){3})",
    r"|3[04678]\d\d(?:\d{10,11}|[ -]\d{6}[ -]\d{4,5})"
);

/// A space in a form or a URL, which may itself be a parameter of another URL.
pub(super) const ENCODED_SPACE: &str = "[+]|%(?:25)?2[0Bb]";

const CARD: BuiltIn = BuiltIn {
    name: "card",
    screens: || {
        let starts = [r"4\d", "5[1-5]", "2[2-7]", "3[04-8]", "6[0245]"];
        starts
            .map(|it| {
                format!(r"{it}\d\d(?:\d{{10,12}}(?:\b|_)|[ %+-][\dBb]{{4,10}}[ %+-][\dBb]{{4}})")
            })
            .into()
    },
    // The screens cannot look behind, so the end of a longer number passes them. Go tries every alternative at every byte,
    // which is why this has few, and one class for all issuers.
    second_screen: Some(|| {
        let before = r"^(?s:.*(?:\D|[%u]\d\d(?:\d\d)?))?";
        let gap = format!("(?:[ -]|{ENCODED_SPACE})");
        let long = format!(r"\d{{3}}(?:\d{{12}}|(?:{gap}\d{{4}}){{3}})");
        let short = format!(r"[04678]\d\d(?:\d{{10,11}}|{gap}\d{{6}}{gap}\d{{4,5}})");
        format!(r"{before}[2-6](?:{long}|{short})(?:\b|_)")
    }),
    rewrites: || {
        vec![
            (format!(r"(\d{{4}})(?:{ENCODED_SPACE})"), "$1 "),
            // Decimal fractions. Removing `_` and the start of a magnetic track makes them word boundaries.
            removes(&[SEPARATORS, r"\d\.\d{14,}", "_", "%B", ENCODED_SPACE]),
            // Matches cannot overlap, so four digits before a number would hide it.
            (
                r"\b(?:\d{4}[ -])+((?:\d{4}[ -]){3}\d{4})\b".to_owned(),
                r"$0\n$1",
            ),
        ]
    },
    // After another letter, it is probably a part of a hexadecimal ID.
    finds: || format!(r"(?:\b|[g-zG-Z])({CARD_NUMBER})\b"),
    has_parameters: false,
    has_check_digit: true,
    examples: &["4111111111111111", "5555-5555-5555-4444"],
};

/// JWTs, and keys of AWS, Google Cloud, GitHub and Slack.
const KEYS: [&str; 6] = [
    r"eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]*",
    r"A[KS]IA[0-9A-Z]{16}\b",
    r"AIza[\w-]{35}",
    r"gh[pousr]_\w{36,}",
    r"github_pat_\w{40,}",
    r"xox[abprs]-[\w-]{20,}",
];

const TOKEN: BuiltIn = BuiltIn {
    name: "token",
    screens: || {
        let starts = [
            "earer[^*]{17}",
            KEYS[0],
            "A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)",
            "g(?:h[pousr]|ithub_pat)_",
            "xox[abprs]-",
        ];
        starts.map(str::to_owned).into()
    },
    second_screen: None,
    // Prose, such as "Bearer authentication-required", and the parameters of a challenge.
    rewrites: || {
        vec![
            removes(&[r#"(?i:bearer) +[a-z_-]+\.?(?:[^\w.~+/=!%-]|=[\w"'\\]|$)"#]),
            parameters::without_words(),
        ]
    },
    finds: || {
        let space = r"(?:[ \t+]|%(?:25)?20|\\+t)+";
        let token = r"(?:\d+\|)?(?:[\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*";
        format!(r"(?i:bearer){space}({token})|({})", KEYS.join("|"))
    },
    has_parameters: true,
    has_check_digit: false,
    examples: &["Bearer 0000-example-0000"],
};

const US_SSN: BuiltIn = BuiltIn {
    name: "us-ssn",
    screens: || vec![r"-\d\d-\d{4}(?:\b|_)".to_owned()],
    second_screen: None,
    rewrites: || {
        let unassigned = r"\b(?:000|666|9\d\d)-|-00-|-0000\b";
        let longer = r"\d+(?:-\d+){3,}";
        vec![removes(&[SEPARATORS, "_"]), removes(&[longer, unassigned])]
    },
    finds: || r"\b(\d{3}-\d\d-\d{4})\b".to_owned(),
    has_parameters: false,
    has_check_digit: false,
    examples: &["078-05-1120"],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_passes_the_screens_and_a_longer_number_does_not() {
        let screen = crate::add::sensitive::compile_re2(&CARD.second_screen.unwrap()()).unwrap();
        let first = crate::add::sensitive::compile_re2(&(CARD.screens)().join("|")).unwrap();
        assert!(!first.is_match("44321 443 6 20 1234"));
        for card in [
            "4111111111111111",
            "5555-5555-5555-4444",
            "4111%201111%201111%201111",
            "4111+1111+1111+1111",
            "4111%2B1111%2B1111%2B1111",
            "3782%2520822463%252010005",
            "378282246310005",
            "3782%20822463 10005",
        ] {
            assert!(first.is_match(card), "{card}");
            for before in [
                "", "a\nb ", "pan", "_", "%20", "%3D", "%2522", r"\u0022", "5432 ",
            ] {
                assert!(
                    screen.is_match(&format!("{before}{card}")),
                    "{before}{card}"
                );
            }
        }
        for number in [
            "1794111111111111111",
            "204111111111111111",
            "41111111111111111",
        ] {
            assert!(!screen.is_match(&format!("id={number},")), "{number}");
        }
    }
}
