//! Turns a record of a collector's log into a text that may be kept, and that is the same on every agent with that problem.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use otelconfig::add::sensitive::Finder;
use otelconfig::add::variables::Mask;
use otelconfig::read::redact::redact_text;

const TEXT_BYTES_MAX: usize = 400;
const CONSTANT_WORDS_MAX: usize = 16;

/// Parts of an error's text with the cause that they show. The first one found counts.
const CAUSES: [(&str, &str); 14] = [
    ("signed by unknown authority", "untrusted certificate"),
    ("certificate has expired", "expired certificate"),
    ("failed to verify certificate", "invalid certificate"),
    ("remote error: tls", "TLS handshake refused"),
    ("not look like a TLS handshake", "backend without TLS"),
    ("HTTP response to HTTPS client", "backend without TLS"),
    ("connection refused", "connection refused"),
    ("connection reset", "connection reset"),
    ("no such host", "unknown host"),
    // What gRPC says when a name has no address.
    ("no children to pick from", "unknown host"),
    ("produced zero addresses", "unknown host"),
    ("queue is full", "queue full"),
    ("deadline exceeded", "timeout"),
    ("i/o timeout", "timeout"),
];

/// With these causes a backend may quote the credential, which Muster cannot know if it comes from the environment.
const REFUSED_CREDENTIALS: [&str; 4] = [
    "HTTP 401",
    "HTTP 403",
    "gRPC Unauthenticated",
    "gRPC PermissionDenied",
];

/// What the exporter helper wraps every error in.
const WRAPPERS: [&str; 3] = ["not retryable error: ", "Permanent error: ", ", Details=[]"];

static HTTP_STATUS: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"(?i:status(?: code)?|HTTP)[ :="]{1,3}([45][0-9][0-9])(?-u:\b)"#));
static GRPC_STATUS: LazyLock<Regex> =
    LazyLock::new(|| regex("rpc error: code = ([A-Za-z]{1,20}) "));

/// A URL can have a secret in any of its parts, also one that Muster never saw.
static URL: LazyLock<Regex> = LazyLock::new(|| regex(r#"[A-Za-z][A-Za-z0-9+.-]*://[^\s"]+"#));

/// A status that stays, an IPv6 address, or words with digits and the punctuation between them.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    let word = r"[\w-]*\d[\w-]*";
    regex(&format!(
        r"(Status Code [45][0-9][0-9](?-u:\b))|\[[0-9a-f]*:[0-9a-f:.]+\](?::\d+)?|{word}(?:[.:]{word})*"
    ))
});

/// Names of standards, which have digits but do not vary.
static STANDARD: LazyLock<Regex> =
    LazyLock::new(|| regex("^(?i:x509|http2|k8s|s3|oauth2|utf-?8|base64|ipv[46]|sha256)$"));

#[expect(clippy::expect_used, reason = "the tests run every pattern")]
fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a constant pattern is valid")
}

/// A record as the collector wrote it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record<'r> {
    pub kind: &'r str,
    pub component: &'r str,
    pub message: &'r str,
    /// The text of its error.
    pub detail: &'r str,
    pub is_warning: bool,
    /// A backend accepted a request, but rejected some of its items.
    pub is_rejection: bool,
}

/// What the records of one group have in common. It has no secret and no match of a pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    pub kind: String,
    pub component: String,
    /// Empty if it is not recognised.
    pub cause: String,
    pub text: String,
    pub is_warning: bool,
}

/// Whether the errors of this kind of component are kept. Those of the others quote the data that they failed on.
pub fn keeps_detail(kind: &str) -> bool {
    matches!(kind, "exporter" | "extension" | "service")
}

impl Message {
    pub fn of(record: Record<'_>, secrets: &Mask, patterns: &Finder) -> Self {
        let Record {
            message, detail, ..
        } = record;
        let hide = |mut text: String| {
            secrets.hide_in_text(&mut text);
            patterns.mask(&text)
        };
        let text = match (keeps_detail(record.kind), detail) {
            (false, _) => constant_part(&hide(message.to_owned())),
            (true, "") => hide(message.to_owned()),
            (true, _) => hide(format!("{}: {detail}", message.trim_end_matches('.'))),
        };
        // Redaction can take the rest of a line, so the cause is found first.
        let text = URL.replace_all(&text, "URL");
        let cause = match record.is_rejection {
            true => Some("partly rejected".to_owned()),
            false => cause(&text),
        };
        let text = match cause
            .as_deref()
            .is_some_and(|it| REFUSED_CREDENTIALS.contains(&it))
        {
            true => constant_part(&hide(message.to_owned())).into(),
            false => text,
        };
        Message {
            kind: record.kind.to_owned(),
            component: record.component.to_owned(),
            cause: cause.unwrap_or_default(),
            text: folded(&redact_text(&text)),
            is_warning: record.is_warning,
        }
    }
}

fn cause(text: &str) -> Option<String> {
    let first = |regex: &Regex| Some(regex.captures(text)?.get(1)?.as_str());
    let known = CAUSES.iter().find(|(part, _)| text.contains(part));
    (first(&HTTP_STATUS).map(|status| format!("HTTP {status}")))
        .or(known.map(|(_, cause)| (*cause).to_owned()))
        .or_else(|| first(&GRPC_STATUS).map(|status| format!("gRPC {status}")))
}

/// The plain words with which a message begins. A component that formats values into its message puts them after those.
fn constant_part(message: &str) -> String {
    let is_plain = |word: &&str| {
        let mut letters = word.trim_end_matches(['.', ',']).chars();
        letters.all(|it| it.is_ascii_alphabetic() || "-_'".contains(it)) && !word.starts_with('\'')
    };
    let head = message.split(": ").next().unwrap_or_default();
    let words = head.split_whitespace().take_while(is_plain);
    Vec::from_iter(words.take(CONSTANT_WORDS_MAX)).join(" ")
}

/// One line, with `#` for numbers, addresses and IDs.
fn folded(text: &str) -> String {
    let text = (WRAPPERS.iter()).fold(text.to_owned(), |text, it| text.replace(it, ""));
    let text = VARYING.replace_all(&text, |found: &Captures<'_>| {
        let stays = found.get(1).is_some() || STANDARD.is_match(&found[0]);
        if stays { &found[0] } else { "#" }.to_owned()
    });
    let mut line = Vec::from_iter(text.split_whitespace()).join(" ");
    line.truncate(line.floor_char_boundary(TEXT_BYTES_MAX));
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    const DROPPED: &str = "Exporting failed. Dropping data.";

    fn message(kind: &str, message: &str, detail: &str) -> Message {
        let record = Record {
            kind,
            message,
            detail,
            ..Record::default()
        };
        let patterns = Finder::new([&"EMP-[A-Z]+".to_owned()]);
        Message::of(record, &Mask::default(), &patterns)
    }

    #[test]
    fn errors_of_the_real_collector_have_their_causes() {
        let post = r#"failed to make an HTTP request: Post "https://h/v1/logs":"#;
        for (detail, cause) in [
            ("Permanent error: rpc error: code = Unauthenticated desc = request to http://h/v1/logs responded with HTTP Status Code 401, Message=".to_owned(), "HTTP 401"),
            (format!("{post} dial tcp 10.0.0.1:4318: connect: connection refused"), "connection refused"),
            (format!("{post} tls: failed to verify certificate: x509: certificate signed by unknown authority"), "untrusted certificate"),
            (format!("{post} dial tcp: lookup h on 10.96.0.10:53: no such host"), "unknown host"),
            ("rpc error: code = ResourceExhausted desc = quota".to_owned(), "gRPC ResourceExhausted"),
            ("something new".to_owned(), ""),
        ] {
            assert_eq!(message("exporter", DROPPED, &detail).cause, cause);
        }
    }

    #[test]
    fn numbers_addresses_and_ids_make_no_new_group_but_a_status_does() {
        let of = |url, address, id, status| {
            let detail = format!(
                "x509: Post \"{url}\": dial tcp {address}: request {id}: HTTP Status Code {status}"
            );
            message("exporter", DROPPED, &detail)
        };
        let first = of("https://eu.example.com/a", "10.0.0.1:443", "req-7f3a", 429);
        assert_eq!(first, of("http://us/b", "[fd00::a]:80", "12", 429));
        assert_ne!(first, of("http://us/b", "[fd00::a]:80", "12", 400));
        assert_eq!(
            first.text,
            "Exporting failed. Dropping data: x509: Post \"URL\": dial tcp #: request #: HTTP Status Code 429"
        );
    }

    #[test]
    fn no_secret_and_no_match_is_kept() {
        for detail in [
            r#"Post "https://u:planted@h/planted?k=planted": refused"#,
            "Message=bad record: planted@example.com",
            "Message=bad record: planted%40example.com",
            "Message=unknown employee EMP-PLANTED",
            "Message=invalid key planted7Zq",
            "Message=password=planted",
            "HTTP Status Code 403, Message=planted is not valid",
        ] {
            let text = message("exporter", DROPPED, detail).text.to_lowercase();
            assert!(!text.contains("planted"), "{text}");
        }
    }

    #[test]
    fn other_components_keep_only_their_constant_message() {
        for (logged, kept) in [
            ("failed to execute statement", "failed to execute statement"),
            ("cannot parse: Jane Doe", "cannot parse"),
            ("cannot parse \"Jane Doe\"", "cannot parse"),
            ("cannot parse 'Jane Doe'", "cannot parse"),
            ("no route for jane@example.com here", "no route for"),
        ] {
            assert_eq!(message("processor", logged, "Jane Doe").text, kept);
        }
    }
}
