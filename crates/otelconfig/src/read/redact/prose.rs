//! Tells the cause in `failed to get token: connection refused` from the secret in `invalid token: abc123`.

/// Words that start or continue error messages. Popular passwords (`admin`, `default`, `test`) must stay out.
const ERROR_WORDS: &str = "a access already an and argument authentication authorization bad broken can't canceled \
    cancelled cannot certificate connect connection context could couldn't deadline decode decoding denied dial does \
    empty eof error exceeded exec exit expected expired failed failure field file flag for forbidden found get has \
    http i/o illegal incorrect insufficient internal invalid io is json lookup malformed mismatch missing must \
    net/http network no not oauth2 open operation option or parse parsing permission post provided proxyconnect read \
    refused rejected remote request required requires reset resource response revoked rpc server service stat status \
    such tcp the timed timeout tls too unable unauthenticated unauthorized unavailable unexpected unknown unmarshal \
    unreachable unsupported value was write wrong x509 yaml";

/// Whole messages that are causes even after a name that starts its line.
const CAUSES: [&str; 5] = [
    "must be set",
    "must be specified",
    "must be provided",
    "AccessDenied",
    "AccessDeniedException",
];

/// How Go's HTTP client starts an error. The URL is redacted like any other.
const REQUESTS: [&str; 3] = ["Get \"http", "Post \"http", "Put \"http"];

/// Stems of verbs for obtaining a secret. When that fails, the message has no secret to quote.
const OBTAINING: [&str; 14] = [
    "get", "fetch", "load", "read", "refresh", "retriev", "obtain", "acquir", "request", "renew",
    "creat", "find", "resolv", "generat",
];
const FAILING: [&str; 7] = [
    "fail",
    "error",
    "unable",
    "cannot",
    "can't",
    "could not",
    "couldn't",
];

/// Bytes examined on each side of the colon, which keeps the cost per colon constant.
const CONTEXT: usize = 64;

pub(super) fn is_error_word(word: &str) -> bool {
    let word = word.trim_end_matches([':', ',', '.', ';', ')', '"']);
    ERROR_WORDS
        .split(' ')
        .any(|known| known.eq_ignore_ascii_case(word))
}

/// Whether the text after `name: ` explains an error. A name that starts its line may be a YAML key, and needs more
/// evidence.
pub(super) fn is_cause(before: &str, after: &str, starts_line: bool) -> bool {
    if CAUSES.contains(&after) || REQUESTS.iter().any(|start| after.starts_with(start)) {
        return true;
    }
    let mut words = after[..after.floor_char_boundary(CONTEXT)].split(' ');
    let (first, second) = (words.next().unwrap_or_default(), words.next());
    let continues = second.is_some_and(is_error_word);
    let is_status = first.len() == 3 && first.parse::<u16>().is_ok() && continues;
    if starts_line {
        return is_status || is_error_word(first) && continues;
    }
    is_status
        || is_error_word(first)
        || second.is_some() && is_wordlike(first) && failed_to_obtain(before)
}

/// A word, or an error code such as `NoCredentialProviders:`.
fn is_wordlike(text: &str) -> bool {
    let word = text.trim_end_matches([':', ',']);
    word.chars().all(|c| c.is_ascii_alphabetic() || c == '_')
        && word.matches(char::is_uppercase).count() <= 1 + word.len() / 6
        && word
            .split(|c: char| !c.is_ascii_lowercase())
            .all(|run| run.len() <= 14)
}

fn failed_to_obtain(before: &str) -> bool {
    let near = &before[before.floor_char_boundary(before.len().saturating_sub(CONTEXT))..];
    let clause = near
        .rsplit([':', ',', ';'])
        .next()
        .unwrap_or(near)
        .to_ascii_lowercase();
    let has_word = |stem: &&str| clause.split(' ').any(|word| word.starts_with(stem));
    FAILING.iter().any(|word| clause.contains(word))
        && OBTAINING.iter().any(has_word)
        && !["with", "using"].iter().any(has_word)
}
