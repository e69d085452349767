//! Parses the server URL and loads the CA certificates that verify the server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use itertools::Itertools;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

use crate::connection::Connection;
use crate::exit::Failure;

const ALLOW_PLAINTEXT: &str = "MUSTER_ALLOW_PLAINTEXT";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Ping interval on an idle connection, so that a watch notices a server that died without closing it.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// CA bundles of common Linux distributions.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

pub fn endpoint(connection: &Connection) -> Result<Endpoint, Failure> {
    let server = connection.server();
    let endpoint = check(server)?
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_while_idle(true)
        .user_agent(concat!("muster/", env!("CARGO_PKG_VERSION")))
        .map_err(|error| invalid(server, &error.to_string()))?;
    if endpoint.uri().scheme_str() == Some("http") {
        return Ok(endpoint);
    }
    let roots = Certificate::from_pem(roots(connection.ca_file.as_deref())?);
    endpoint
        .tls_config(ClientTlsConfig::new().ca_certificate(roots))
        .map_err(|error| invalid(server, &causes(&error)))
}

/// Accepts an http or https URL.
pub fn check(server: &str) -> Result<Endpoint, Failure> {
    let endpoint = Endpoint::from_shared(server.to_owned())
        .map_err(|error| invalid(server, &error.to_string()))?;
    match endpoint.uri().scheme_str() {
        Some("http" | "https") => Ok(endpoint),
        _ => Err(invalid(server, "it must start with http:// or https://")),
    }
}

fn invalid(server: &str, why: &str) -> Failure {
    Failure::usage(format!("`{server}` is not a valid server address: {why}"))
        .hint("give --server http://HOST:PORT or https://HOST:PORT")
}

/// The PEM certificates that verify an https server.
pub fn roots(ca_file: Option<&Path>) -> Result<String, Failure> {
    if let Some(path) = ca_file {
        let pem = read(path, "CA file")?;
        return match pem.contains("-----BEGIN CERTIFICATE-----") {
            true => Ok(pem),
            false => Err(Failure::usage(format!(
                "the CA file {} has no certificate",
                path.display()
            ))
            .hint("give a PEM file with a BEGIN CERTIFICATE line")),
        };
    }
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let found = named
        .into_iter()
        .chain(SYSTEM_ROOTS.map(PathBuf::from))
        .find_map(|path| std::fs::read_to_string(path).ok());
    found.ok_or_else(|| {
        Failure::usage("no trusted CA certificates were found on this system")
            .hint("give --ca-file FILE")
    })
}

/// `what` names the file in the error, such as "CA file".
pub fn read(path: &Path, what: &str) -> Result<String, Failure> {
    std::fs::read_to_string(path).map_err(|error| {
        Failure::usage(format!(
            "cannot read the {what} {}: {error}",
            path.display()
        ))
    })
}

/// Refuses to send a token to `url` unless it is encrypted or stays on this host. A service mesh that encrypts the connection
/// itself is declared with `MUSTER_ALLOW_PLAINTEXT=true`.
pub fn refuse_clear_token(url: &str) -> Result<(), Failure> {
    let is_allowed = std::env::var(ALLOW_PLAINTEXT).is_ok_and(|it| it == "true");
    if is_allowed || !is_exposed(url) {
        return Ok(());
    }
    let message = format!("the token would be sent unencrypted to {url}");
    let hint =
        format!("use TLS, or set {ALLOW_PLAINTEXT}=true if a service mesh encrypts the connection");
    Err(Failure::usage(message).hint(hint))
}

/// An address that cannot be parsed counts as another host.
fn is_exposed(url: &str) -> bool {
    let scheme = url.split_once("://").map_or("", |(scheme, _)| scheme);
    let is_encrypted = ["https", "wss"]
        .iter()
        .any(|it| scheme.eq_ignore_ascii_case(it));
    !is_encrypted && !url.parse().is_ok_and(|uri| is_loopback(&uri))
}

pub fn is_loopback(uri: &http::Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost"
        || host
            .parse::<std::net::IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

/// Joins an error's sources. tonic's outermost error says only "transport error", so it is left out.
pub fn causes(error: &dyn std::error::Error) -> String {
    let Some(first) = error.source() else {
        return error.to_string();
    };
    let causes = std::iter::successors(Some(first), |e| e.source());
    causes.map(ToString::to_string).dedup().join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Code;
    use crate::test_connection as connection;

    #[test]
    fn address_without_a_scheme_is_a_usage_error() {
        let failure = endpoint(&connection("--server localhost:4321")).unwrap_err();
        assert_eq!(failure.code(), Code::Usage);
        assert!(failure.to_string().contains("http://HOST:PORT"));
    }

    #[test]
    fn a_token_is_exposed_only_without_tls_on_its_way_to_another_host() {
        for (url, exposed) in [
            ("http://muster.example.com:4321", true),
            ("ws://10.0.0.1:4320/v1/opamp", true),
            ("ws://${env:HOST}:4320", true),
            ("http://localhost.example.com", true),
            ("https://muster.example.com", false),
            ("wss://10.0.0.1:4320/v1/opamp", false),
            ("ws://127.0.0.1:4320/v1/opamp", false),
        ] {
            assert_eq!(is_exposed(url), exposed, "{url}");
        }
    }

    #[test]
    fn loopback_is_known_by_name_and_address() {
        for (server, loopback) in [
            ("http://localhost:1", true),
            ("http://[::1]:1", true),
            ("http://10.0.0.1:1", false),
        ] {
            let endpoint = Endpoint::from_shared(server.to_owned()).unwrap();
            assert_eq!(is_loopback(endpoint.uri()), loopback, "{server}");
        }
    }
}
