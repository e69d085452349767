//! Headers and certificates for Prometheus and webhooks. The files are read for every request, so secrets rotate
//! without a restart. No error quotes their content.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use ::http::header::AUTHORIZATION;
use ::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use hyper_rustls::ConfigBuilderExt;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::Host;

/// Enough for a system's whole CA bundle.
const FILE_BYTES_MAX: u64 = 1 << 20;
const HEADERS_MAX: usize = 64;

/// How Muster authenticates to a server, and verifies it.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// Where two files set the same header, the later one wins.
    pub headers: Vec<HeadersFile>,
    /// A file with a bearer token.
    pub token: Option<PathBuf>,
    /// PEM certificates to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// A client certificate and its key.
    pub identity: Option<tls::Files>,
}

/// A file of `Name: value` lines, written on the command line as `[HOST=]FILE`.
#[derive(Clone, Debug)]
pub struct HeadersFile {
    /// The only host that is sent these headers; `None` for every host.
    pub host: Option<Host>,
    pub path: PathBuf,
}

impl Credentials {
    /// Reads every file once, to report a mistake at startup and not during a rollout.
    pub fn validate(&self) -> Result<(), String> {
        self.read_headers(|_| true)?;
        if self.ca.is_some() || self.identity.is_some() {
            tls_config(self)?;
        }
        Ok(())
    }

    /// Without the headers that are meant for every host.
    pub(super) fn host_scoped(&self) -> Self {
        let mut scoped = self.clone();
        scoped.headers.retain(|file| file.host.is_some());
        scoped
    }

    pub(super) fn headers_for(&self, uri: &Uri) -> Result<HeaderMap, String> {
        self.read_headers(|host| host.matches(uri))
    }

    fn read_headers(&self, applies: impl Fn(&Host) -> bool) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        for file in self
            .headers
            .iter()
            .filter(|file| file.host.as_ref().is_none_or(&applies))
        {
            let parsed = parse_headers(&read_text(&file.path)?);
            headers.extend(parsed.map_err(|why| format!("{}: {why}", file.path.display()))?);
        }

        if let Some(path) = &self.token {
            let text = read_text(path)?;
            let value = secret(&format!("Bearer {}", text.trim()))
                .filter(|_| text.split_whitespace().count() == 1);
            let value = value.ok_or_else(|| {
                format!("{} must contain one token and nothing else", path.display())
            })?;
            headers.insert(AUTHORIZATION, value);
        }
        Ok(headers)
    }

    /// Changes whenever the content of a certificate or key file does.
    pub(super) fn tls_fingerprint(&self) -> Result<blake3::Hash, String> {
        let identity = self
            .identity
            .iter()
            .flat_map(|files| [&files.certificate, &files.key]);
        let mut hasher = blake3::Hasher::new();
        for path in self.ca.iter().chain(identity) {
            hasher.update(read_text(path)?.as_bytes());
        }
        Ok(hasher.finalize())
    }
}

impl FromStr for HeadersFile {
    type Err = super::InvalidHost;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, path) = match text
            .split_once('=')
            .filter(|_| !text.starts_with(['/', '.']))
        {
            Some((host, path)) => (Some(host.parse()?), path),
            None => (None, text),
        };
        Ok(HeadersFile {
            host,
            path: path.into(),
        })
    }
}

fn read_text(path: &Path) -> Result<String, String> {
    let failed = |why: String| format!("cannot read {}: {why}", path.display());
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| failed(error.to_string()))? as u64 > FILE_BYTES_MAX {
        return Err(failed("it is larger than 1 MiB".to_owned()));
    }
    let text = proto::text::decode(&bytes).map_err(|error| failed(error.to_string()))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn parse_headers(text: &str) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (number, line) in (1..).zip(
        text.lines()
            .flat_map(|line| line.split('\r'))
            .map(str::trim),
    ) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let header = line.split_once(':').and_then(|(name, value)| {
            Some((
                HeaderName::from_str(name.trim()).ok()?,
                secret(value.trim())?,
            ))
        });
        let (name, value) = header.ok_or_else(|| {
            format!("line {number} is not a header: write `Name: value` in ASCII")
        })?;
        if headers.len() == HEADERS_MAX {
            return Err(format!("the file has more than {HEADERS_MAX} headers"));
        }
        headers.append(name, value);
    }

    // Without its tenant header a query could be answered from another tenant's data.
    if headers.is_empty() {
        return Err("the file has no headers: write one `Name: value` per line".to_owned());
    }
    Ok(headers)
}

fn secret(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text)
        .ok()
        .filter(|_| text.is_ascii() && !text.is_empty())?;
    value.set_sensitive(true);
    Some(value)
}

pub(super) fn tls_config(credentials: &Credentials) -> Result<ClientConfig, String> {
    let builder =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;

    let mut roots = RootCertStore::empty();
    let builder = match &credentials.ca {
        Some(path) => {
            for certificate in certificates(path)? {
                roots.add(certificate).map_err(|error| format!("{}: {error}", path.display()))?;
            }
            builder.with_root_certificates(roots)
        }
        // Plain HTTP must still work in an image without CA certificates.
        None => builder.clone().with_native_roots().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the system's CA certificates: HTTPS checks need --prometheus-ca-file or --webhook-ca-file");
            builder.with_root_certificates(roots)
        }),
    };

    let Some(files) = &credentials.identity else {
        return Ok(builder.with_no_client_auth());
    };
    let key = PrivateKeyDer::from_pem_slice(read_text(&files.key)?.as_bytes());
    let key = key.map_err(|_| format!("{} has no PEM private key", files.key.display()))?;
    let config = builder.with_client_auth_cert(certificates(&files.certificate)?, key);
    config.map_err(|error| format!("{}: {error}", files.certificate.display()))
}

fn certificates(path: &std::path::Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(read_text(path)?.as_bytes()).collect();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{} has no valid PEM certificate", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_go_to_their_host_only_and_follow_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let credentials = Credentials {
            headers: vec![
                format!("a.test:443={}", file.path().display())
                    .parse()
                    .unwrap(),
            ],
            ..Credentials::default()
        };
        let sent = |url: &str| credentials.headers_for(&url.parse().unwrap()).unwrap();
        for tenant in ["one", "two:2"] {
            std::fs::write(
                &file,
                format!("\u{feff}# tenant\r\n\r\nX-Scope-OrgID : {tenant} \r\n"),
            )
            .unwrap();
            assert_eq!(sent("https://a.test/gate")["x-scope-orgid"], tenant);
        }
        assert!(sent("https://b.test/").is_empty() && sent("http://a.test/").is_empty());
    }

    #[test]
    fn a_bad_line_is_named_and_not_quoted() {
        for line in ["private", "A b: private", "A:", "A: pri\u{a0}vate"] {
            let error = parse_headers(&format!("Good: 1\n{line}")).unwrap_err();
            assert_eq!(
                error,
                "line 2 is not a header: write `Name: value` in ASCII"
            );
        }
        assert!(parse_headers("# nothing\n").is_err());
    }
}
