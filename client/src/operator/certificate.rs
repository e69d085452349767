//! `muster rollout certificate`, `verify` and `signing-key`: the signed proof that a rollout completed.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use formats::certificate::Page;
use formats::certificate::document::Document;
use formats::certificate::key::PublicKey;
use proto::api::{self, CertificateFormat};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Proof, idempotency_key};
use crate::operator::files::{Replacement, read_text};
use crate::output::{Format, Output, confirm, notice};
use crate::render::certificate as render;
use crate::render::text::{clean, escape_controls};

pub const EXAMPLES: &str = "\
Prints a summary, or the signed document with -o json.

Examples:
  muster rollout certificate pii-redaction --json certificate.json --html certificate.html
  muster rollout certificate pii-redaction --agent web-1 -o json > web-1.json";

pub const VERIFY_EXAMPLES: &str = "\
Needs no server. Exits with 8 if the certificate was changed or was signed with another key.

Examples:
  muster rollout verify certificate.json --key signing-key.pem
  muster rollout verify certificate.json --key signing-key.pem --html certificate.html";

#[derive(Args)]
pub struct CertificateArgs {
    /// Rollout ID, or a family name for its newest completed rollout
    rollout: String,
    /// Write the signed document to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write a self-contained page to this file
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Export only this agent's line, with its inclusion proof (UID or name)
    #[arg(long)]
    agent: Option<String>,
}

#[derive(Args)]
pub struct VerifyArgs {
    /// Certificate in JSON, or - for stdin
    file: PathBuf,
    /// Public key (PEM) from `muster rollout signing-key`, obtained separately from the certificate
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Write the verified certificate to this file as a page
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

#[derive(Args)]
pub struct KeyArgs {
    /// Replace the key pair first (admins only)
    #[arg(long)]
    rotate: bool,
    /// Skip the confirmation prompt
    #[arg(long, short = 'y', requires = "rotate")]
    yes: bool,
}

pub async fn export(args: CertificateArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let to_stdout = out.format() == Format::Json;
    if args.agent.is_some() && !to_stdout && args.json.is_none() && args.html.is_none() {
        return Err(Failure::usage("--agent selects a line to export")
            .hint("add --json FILE, --html FILE or -o json"));
    }
    let action = format!("read the certificate of {}", args.rollout);
    let request = api::GetCertificateRequest {
        rollout: args.rollout,
    };
    let summary = client
        .call(&action, Proof::get_certificate, &request)
        .await?;
    let request = |format: CertificateFormat| api::ExportCertificateRequest {
        rollout: summary.rollout.clone(),
        format: format.into(),
        agent: args.agent.clone().unwrap_or_default(),
    };
    for (path, format) in [
        (&args.json, CertificateFormat::Json),
        (&args.html, CertificateFormat::Html),
    ] {
        if let Some(path) = path {
            let mut file = Replacement::new(path)?;
            download(client, &action, request(format), |bytes| file.write(bytes)).await?;
            file.finish()?;
            notice(format!("wrote {}", path.display()));
        }
    }
    if !to_stdout {
        return out.show(&summary, render::summary);
    }
    // The server splits the stream between agents, never inside a character, so each chunk is valid UTF-8.
    let print = |bytes: &[u8]| {
        let text = escape_controls(&String::from_utf8_lossy(bytes));
        Ok(std::io::stdout().write_all(text.as_bytes())?)
    };
    download(client, &action, request(CertificateFormat::Json), print).await
}

async fn download(
    client: &Client,
    action: &str,
    request: api::ExportCertificateRequest,
    mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut chunks = client
        .call(action, Proof::export_certificate, &request)
        .await?;
    while let Some(chunk) = chunks
        .message()
        .await
        .map_err(|status| client.failure(action, &status))?
    {
        write(&chunk.data)?;
    }
    Ok(())
}

pub fn verify(args: &VerifyArgs, out: Output) -> Result<(), Failure> {
    let key = PublicKey::from_pem(&read_text(&args.key)?).ok_or_else(|| {
        Failure::usage(format!(
            "{} has no Ed25519 public key in PEM",
            args.key.display()
        ))
        .hint("an operator prints it with: muster rollout signing-key")
    })?;
    let text = read_text(&args.file)?;
    let document = Document::verify(&text, &key).map_err(|invalid| {
        let what = format!(
            "{} does not verify: {}",
            args.file.display(),
            clean(&invalid.to_string())
        );
        match text.starts_with('<') {
            true => Failure::new(Code::NotIntact, what).hint(
                "the page is not signed: verify the JSON, and make the page from it with --html",
            ),
            false => Failure::new(Code::NotIntact, what),
        }
    })?;
    if let Some(path) = &args.html {
        let mut file = Replacement::new(path)?;
        file.write(Page::render(&document).as_bytes())?;
        file.finish()?;
        notice(format!("wrote {}", path.display()));
    }
    let verified = render::Verified {
        excerpt: document.inclusion.as_ref().and(document.agents.first()),
        statement: &document.statement,
        merkle_root: &document.merkle_root,
        key_fingerprint: &document.key_fingerprint,
    };
    out.show(&verified, render::verified)
}

pub async fn signing_key(args: KeyArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let key = if args.rotate {
        confirm(
            args.yes,
            "Replace the signing key? Auditors will need the new public key.",
        )?;
        let request = api::RotateSigningKeyRequest {
            idempotency_key: idempotency_key(),
        };
        client
            .call(
                "rotate the signing key",
                Proof::rotate_signing_key,
                &request,
            )
            .await?
    } else {
        client
            .call(
                "read the signing key",
                Proof::get_signing_key,
                &api::GetSigningKeyRequest {},
            )
            .await?
    };
    notice(format!("fingerprint: {}", clean(&key.fingerprint)));
    out.show(&key, |key, _| key.public_key_pem.clone())
}
