//! The stock engine's regexes for the pattern `credentials`. `processor/internal/scan/secrets.go` has the native engine's.
//!
//! A password can be a common word, so a match is masked only where it stands, and not throughout its record.

pub(super) const NAME: &str = "credentials";

/// The value of its leak test.
pub(super) const EXAMPLE: &str = "Basic ZXhhbXBsZTpleGFtcGxl";

/// How the name of a credential ends. Its value is masked like that of one of `keys`.
pub(super) const NAMES: &str = concat!(
    "(?:pass(?:w(?:or)?d(?:[_-]?confirmation)?|phrase)|client[_-]?secret",
    "|(?:secret(?:[_-]?access)?|private|api)[_-]?key|(?:access|refresh|session|auth|api)[_-]?token)"
);

/// A text in lower case has none of [`NAMES`] unless it matches one of these.
pub(super) const NAME_SCREENS: [&str; 5] = [
    "pass[wp]",
    "secret",
    "api[_-]?key",
    "private[_-]?key",
    "token",
];

/// A text has no match of [`by_form`] unless it matches one of these. Each begins with a literal, which Go finds quickly.
pub(super) const FORM_SCREENS: [&str; 7] = [
    r#":\\*/\\*/[^\s/"]*[^\s/*]@"#,
    "asic +[I-Za-f]",
    "PRIVATE KEY",
    ";[Pp][Ww][Dd]=[^*]",
    "k(?:_live_|_test_|-proj-|-ant-)",
    "glpat-",
    r"npm_\w{32}",
];

/// Matches the credentials that their form gives away. It has the groups of [`super::keys::replacement`].
pub(super) fn by_form() -> String {
    // The user goes too, since it can be an address or a token, which no other pattern sees within this match. Commas and
    // quotes can separate a URL with a port from a later address.
    let part = r"[\w.~%!$+^=()@*-]";
    let in_url =
        format!(r"(?P<muster_name>:\\*/\\*/){part}*:(?:{part}|:)*[\w.~%!$+^=()-](?P<muster_end>@)");

    // The first two digits of each group show that it encodes printable ASCII, which those of a word rarely do.
    let basic = r"(?P<muster_name>\b[Bb]asic +)(?:[I-Za-f][C-HS-Xi-nyz0-3][\w+/]{2}){3}[\w+/=]*";

    // Without the semicolon of a connection string, PWD is a directory.
    let odbc = r#"(?P<muster_name>;(?i:pwd)=)[^\s"\\;*][^\s"\\;]*"#;
    let private_key = r"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----(?:[\w+/=:, \r\n]|-\w|\\+[nr/])*(?:-----END [A-Z ]*-----)?";
    let of_vendors = r"\b(?:[rs]k_(?:live|test)_|sk-(?:proj|ant)-|glpat-)[\w-]{20,}|\bnpm_\w{32,}";
    [&in_url, basic, odbc, private_key, of_vendors].join("|")
}
