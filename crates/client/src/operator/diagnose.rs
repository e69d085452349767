//! Turns connection and RPC errors into messages that name the likely cause and the fix.

use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::address::causes;
use crate::render::text::{clean, clean_patch, plural};

/// Known connection errors: a substring of the error, its explanation, and the fix.
const KNOWN_ERRORS: [(&str, &str, &str); 9] = [
    (
        "Connection refused",
        "no server is listening",
        "start it with `muster serve`, or set another address: --server URL or MUSTER_SERVER",
    ),
    (
        "InvalidContentType",
        "it does not use TLS",
        "give its address with http:// instead of https://",
    ),
    (
        "UnknownIssuer",
        "its certificate is signed by an untrusted CA",
        "pass the CA certificate: --ca-file FILE or MUSTER_CA_FILE",
    ),
    (
        "CaUsedAsEndEntity",
        "it presented a CA certificate instead of a server certificate",
        "serve a certificate that this CA signed, and pass the CA certificate: --ca-file FILE or MUSTER_CA_FILE",
    ),
    (
        "not valid for name",
        "its certificate does not match the host name",
        "set --server to a name listed in the certificate, or reissue the certificate with this name",
    ),
    (
        "xpired",
        "its certificate has expired",
        "renew the certificate; the server reloads the file automatically",
    ),
    (
        "NotValidYet",
        "its certificate is not valid yet",
        "compare the clocks of both hosts",
    ),
    (
        "failed to lookup address",
        "the host name could not be resolved",
        "check the host name in --server or MUSTER_SERVER",
    ),
    (
        "deadline has elapsed",
        "no response within 5 s",
        "check the address in --server or MUSTER_SERVER, and that no firewall blocks it",
    ),
];

/// The smallest header limit that is common in proxies. A shorter token is not the cause of a failure.
const LARGE_TOKEN_BYTES: usize = 8 << 10;

/// Line prefixes that start a patch in an error message.
const PATCH: [&str; 2] = ["--- ", "diff --git "];

pub fn unreachable(server: &str, error: &dyn std::error::Error) -> Failure {
    let causes = clean(&causes(error));
    let explained = KNOWN_ERRORS.iter().find(|(mark, ..)| causes.contains(mark));
    let (why, fix) = match explained {
        Some((_, why, fix)) => (format!("{why} ({causes})"), *fix),
        None => (
            causes,
            "check that `muster serve` is running there, or set another address with --server or MUSTER_SERVER",
        ),
    };
    Failure::new(
        Code::Unreachable,
        format!("cannot reach the server at {server}: {why}"),
    )
    .hint(fix)
}

/// Explains a failed RPC. `with_token` says whether the request carried a token.
pub fn refused(action: &str, status: &Status, server: &str, with_token: bool) -> Failure {
    if let Some(source) = std::error::Error::source(status) {
        return connection_lost(action, source, server);
    }
    if let Some(http @ 502..=504) = http_status(status) {
        return Failure::new(
            Code::Unreachable,
            format!("cannot {action}: the server at {server} is unavailable (HTTP {http})"),
        )
        .hint("check that Muster is running and that the proxy or load balancer can reach it");
    }
    if is_not_grpc(status) && http_status(status) == Some(403) {
        let message = format!("cannot {action}: {server} has refused the request (HTTP 403)");
        return Failure::new(Code::Unreachable, message).hint(
            "a server without tokens accepts only the host name localhost; otherwise check the proxy or load balancer",
        );
    }
    if is_not_grpc(status) {
        return Failure::new(
            Code::Unreachable,
            format!("cannot {action}: the service at {server} is not Muster's operator API"),
        )
        .hint(
            "use the server's --api-listen address, by default port 4321: --server URL or MUSTER_SERVER",
        );
    }
    if status.message().lines().count() > 1 {
        return multiline(action, status);
    }
    let failure = Failure::from_status(action, status);
    match status.code() {
        tonic::Code::Unauthenticated if with_token => failure.hint(
            "the token is unknown, expired, revoked, or an agent token; an admin can create a new one:\nmuster \
             tokens create NAME --kind operator --role ROLE",
        ),
        tonic::Code::Unauthenticated => failure.hint(
            "give a token: --token-file FILE, MUSTER_TOKEN_FILE or MUSTER_TOKEN; with single sign-on, run `muster login`\nthe first admin token is in \
             admin.token in the server's data directory",
        ),
        tonic::Code::PermissionDenied => failure.hint(
            "use a token with the required role; an admin can create one:\nmuster tokens create NAME --kind operator \
             --role ROLE",
        ),
        _ => failure,
    }
}

/// Returns `None` unless the request seems to have failed because its token made the headers too large.
pub fn oversized(action: &str, status: &Status, token_bytes: usize) -> Option<Failure> {
    let http = http_status(status);
    // If headers far exceed its limit, an HTTP/2 server resets the connection instead of sending 431. Some proxies send 400.
    let is_reset = std::error::Error::source(status).is_some()
        && matches!(
            status.code(),
            tonic::Code::ResourceExhausted | tonic::Code::Internal
        );
    let why = if http == Some(431) {
        "the request's headers are too large (HTTP 431)"
    } else if token_bytes > LARGE_TOKEN_BYTES && (is_reset || matches!(http, Some(400 | 413))) {
        "the request was rejected, probably because its headers are too large"
    } else {
        return None;
    };
    let what = format!("cannot {action}: {why}; its token has {token_bytes} bytes");
    Some(Failure::new(Code::Unreachable, what).hint(
        "have the provider put fewer groups in the token, or raise the server's limit, such as with\n\
         --limit header_bytes=64KiB, and that of any proxy in front of it",
    ))
}

/// Formats a status with one reason per line. A trailing patch is kept unindented, so that `git apply` accepts it.
fn multiline(action: &str, status: &Status) -> Failure {
    let message = status.message();
    let starts = |line: &&str| PATCH.iter().any(|mark| line.starts_with(mark));
    let reasons: Vec<&str> = message.lines().take_while(|line| !starts(line)).collect();
    let patch: Vec<&str> = message.lines().skip(reasons.len()).collect();
    let reasons = reasons.into_iter().map(clean);
    let reasons: Vec<String> = reasons.filter(|line| !line.is_empty()).collect();
    let failure = match reasons.as_slice() {
        [one] => Failure::new(status.code().into(), format!("cannot {action}: {one}")),
        several => {
            let noun = match status.code() {
                tonic::Code::InvalidArgument => "error",
                _ => "reason",
            };
            let number = plural(several.len() as u64, noun);
            Failure::new(status.code().into(), format!("cannot {action}: {number}"))
                .hint(several.join("\n"))
        }
    };
    match patch.is_empty() {
        true => failure,
        false => failure.attach(clean_patch(&patch.join("\n"))),
    }
}

fn connection_lost(action: &str, source: &dyn std::error::Error, server: &str) -> Failure {
    let why = clean(&causes(source));
    let failure = Failure::new(
        Code::Unreachable,
        format!("cannot {action}: the connection to {server} was lost: {why}"),
    );
    match server.strip_prefix("http://") {
        Some(address) => failure.hint(format!(
            "if the server uses TLS: --server https://{address}"
        )),
        None => failure.hint("is the server still running? try again in a moment"),
    }
}

/// The HTTP status of a response that was not gRPC, such as a proxy's. tonic only reports it in the message.
pub fn http_status(status: &Status) -> Option<u16> {
    let marks = [
        "mapped from HTTP status code ",
        "while receiving response with status: ",
    ];
    let (_, rest) = marks
        .iter()
        .find_map(|mark| status.message().split_once(mark))?;
    rest.get(..3)?.parse().ok()
}

/// Whether the response was not gRPC, as when `--server` points at a web server or the OpAMP port.
fn is_not_grpc(status: &Status) -> bool {
    let guessed = matches!(
        status.code(),
        tonic::Code::Unimplemented | tonic::Code::Internal | tonic::Code::Unknown
    );
    let message = status.message();
    guessed
        && (message.contains("mapped from HTTP status code")
            || message.contains("while receiving response with status"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Error(&'static str);

    impl std::fmt::Display for Error {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl std::error::Error for Error {}

    #[test]
    fn each_connection_error_has_a_hint() {
        for (cause, expected) in [
            ("Connection refused (os error 111)", "`muster serve`"),
            (
                "received corrupt message of type InvalidContentType",
                "http://",
            ),
            ("invalid peer certificate: UnknownIssuer", "--ca-file FILE"),
            (
                "invalid peer certificate: certificate not valid for name \"a\"",
                "name listed in the certificate",
            ),
            ("invalid peer certificate: certificate expired", "renew"),
            ("something else", "MUSTER_SERVER"),
        ] {
            let failure = unreachable("https://a:1", &Error(cause));
            assert_eq!(failure.code(), Code::Unreachable);
            let text = failure.to_string();
            assert!(text.contains(expected) && text.contains(cause), "{text}");
        }
    }

    #[test]
    fn each_validation_error_gets_a_line() {
        let status = Status::invalid_argument("a.yaml: one\nb.yaml: two");
        assert_eq!(
            refused("apply the manifests", &status, "http://a", false).to_string(),
            "error: cannot apply the manifests: 2 errors\n  a.yaml: one\n  b.yaml: two"
        );
    }

    #[test]
    fn refused_edit_ends_with_its_unmodified_patch() {
        let status = Status::failed_precondition(
            "family a is owned by source git: commit the change there\n\n--- a/a.yaml\n+++ b/a.yaml\n@@ -1 +1 @@\n-x: 1 \n+x:\t2\n",
        );
        let failure = refused("apply the manifests", &status, "http://a", false);
        assert_eq!(failure.code(), Code::Conflict);
        assert_eq!(
            failure.to_string(),
            "error: cannot apply the manifests: family a is owned by source git: commit the change there\n\n--- a/a.yaml\n+++ b/a.yaml\n@@ -1 +1 @@\n-x: 1 \n+x:\t2"
        );
    }

    #[test]
    fn each_reason_for_a_refusal_gets_a_line() {
        let status = Status::failed_precondition("family a is git's\nfamily b is git's");
        assert_eq!(
            refused("apply the manifests", &status, "http://a", false).to_string(),
            "error: cannot apply the manifests: 2 reasons\n  family a is git's\n  family b is git's"
        );
    }

    #[test]
    fn missing_and_wrong_tokens_get_different_hints() {
        let status = Status::unauthenticated("a token is needed");
        let missing = refused("list agents", &status, "http://a", false).to_string();
        let wrong = refused("list agents", &status, "http://a", true).to_string();
        assert!(missing.contains("--token-file FILE"), "{missing}");
        assert!(wrong.contains("revoked"), "{wrong}");
    }

    #[test]
    fn web_server_is_not_taken_for_muster() {
        let status =
            Status::unimplemented("grpc-status header missing, mapped from HTTP status code 404");
        let failure = refused("list agents", &status, "http://a:4320", false);
        assert_eq!(failure.code(), Code::Unreachable);
        assert!(failure.to_string().contains("--api-listen"), "{failure}");
        let known = Status::unimplemented("no such method");
        assert_eq!(refused("x", &known, "http://a", false).code(), Code::Failed);
    }
}
