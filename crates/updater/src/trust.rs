//! Which packages this host accepts. A hash from Muster proves only that the file is the one that Muster meant.

use std::path::PathBuf;

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use rustls_pki_types::pem::PemObject;

/// The DER that precedes the point in every P-256 public key.
const P256_HEADER: &str = "3059301306072a8648ce3d020106082a8648ce3d030107034200";

#[derive(clap::Args)]
pub struct Trust {
    /// URL prefix of the packages to accept, and of their redirects (repeatable) [default: refuse all]
    #[arg(long = "trust", value_name = "URL", env = "MUSTER_UPDATER_TRUST", value_delimiter = ' ', value_parser = prefix)]
    prefixes: Vec<Url>,
    /// ECDSA P-256 public key (PEM) that must have signed each package's SHA-256
    #[arg(long, value_name = "FILE", env = "MUSTER_UPDATER_PUBLIC_KEY")]
    public_key: Option<PathBuf>,
}

fn prefix(text: &str) -> Result<Url, &'static str> {
    let is_plain =
        |url: &Url| matches!(url.scheme(), "http" | "https") && url.as_str() == shown(url);
    Url::parse(text)
        .ok()
        .filter(is_plain)
        .ok_or("expected an http or https URL without credentials or a query")
}

/// Without credentials and the query, which is a secret in a signed redirect.
pub fn shown(url: &Url) -> String {
    url.origin().ascii_serialization() + url.path()
}

fn is_below(url: &Url, prefix: &Url) -> bool {
    let Some(rest) = url.path().strip_prefix(prefix.path().trim_end_matches('/')) else {
        return false;
    };
    // The parser has resolved `..`, but some servers find another one after decoding.
    let rest = rest.to_ascii_lowercase();
    let may_climb = rest.replace("%2e", ".").contains("..") || rest.contains("%25");
    url.origin() == prefix.origin() && (rest.is_empty() || rest.starts_with('/')) && !may_climb
}

impl Trust {
    pub fn check_url(&self, url: &Url) -> Result<()> {
        ensure!(
            self.prefixes.iter().any(|prefix| is_below(url, prefix)),
            "this host does not trust {}: add its prefix with --trust",
            shown(url)
        );
        Ok(())
    }

    /// The signed text is the hash in hex, so a signature is checked before any download.
    pub fn check_signature(&self, sha256: &[u8], signature: &[u8]) -> Result<()> {
        let Some(key) = self.key()? else {
            return Ok(());
        };
        let mut signature = signature.to_vec();
        signature.retain(|it| !it.is_ascii_whitespace());
        ensure!(
            !signature.is_empty(),
            "this host requires a signature, and the package has none"
        );
        let signature = STANDARD
            .decode(signature)
            .context("the signature is not base64")?;
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key)
            .verify(hex::encode(sha256).as_bytes(), &signature)
            .map_err(|_| anyhow!("the signature does not match this host's public key"))
    }

    /// It is read for each package, so a broken key file never stops the collector.
    pub fn key(&self) -> Result<Option<Vec<u8>>> {
        let Some(path) = &self.public_key else {
            return Ok(None);
        };
        let der = SubjectPublicKeyInfoDer::from_pem_file(path)
            .with_context(|| format!("cannot read a public key from {}", path.display()))?;
        let point = der.strip_prefix(hex::decode(P256_HEADER)?.as_slice());
        let point =
            point.with_context(|| format!("{} is not an ECDSA P-256 key", path.display()))?;
        Ok(Some(point.to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};

    use super::*;

    #[test]
    fn only_urls_below_a_prefix_are_trusted() {
        let mut trust = Trust {
            prefixes: vec![],
            public_key: None,
        };
        let good = Url::parse("https://A.example:443/otel/v1%2Fa.tar.gz?key=1").unwrap();
        let refusal = trust.check_url(&good).unwrap_err().to_string();
        assert!(!refusal.contains("key=1"), "{refusal}");
        trust
            .prefixes
            .push(prefix("https://a.example/otel").unwrap());
        trust.check_url(&good).unwrap();
        for url in [
            "http://a.example/otel/a",
            "https://a.example:8443/otel/a",
            "https://a.example.b.example/otel/a",
            "https://a.example@b.example/otel/a",
            "https://a.example/otel-fork/a",
            "https://a.example/otel/../a",
            "https://a.example/otel/%2E%2e%2fa",
            "https://a.example/otel/%252e%252e/a",
        ] {
            assert!(trust.check_url(&Url::parse(url).unwrap()).is_err(), "{url}");
        }
    }

    #[test]
    fn a_key_requires_its_signature_of_that_hash() {
        let (algorithm, random) = (
            &ECDSA_P256_SHA256_ASN1_SIGNING,
            ring::rand::SystemRandom::new(),
        );
        let secret = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, secret.as_ref(), &random).unwrap();
        let mut der = hex::decode(P256_HEADER).unwrap();
        der.extend_from_slice(pair.public_key().as_ref());
        let pem = format!(
            "-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n",
            STANDARD.encode(der)
        );
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, pem).unwrap();
        let trust = Trust {
            prefixes: vec![],
            public_key: Some(file.path().to_owned()),
        };
        let signature =
            STANDARD.encode(pair.sign(&random, "01".repeat(32).as_bytes()).unwrap()) + "\n";
        trust
            .check_signature(&[1; 32], signature.as_bytes())
            .unwrap();
        assert!(
            trust
                .check_signature(&[2; 32], signature.as_bytes())
                .is_err()
        );
        assert!(trust.check_signature(&[1; 32], b"").is_err());
    }
}
