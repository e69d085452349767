//! `muster rollout certificate`, `verify` and `signing-key`: the signed proof that a rollout completed.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use formats::certificate::document::{Document, Invalid};
use formats::certificate::key::PublicKey;
use formats::certificate::{Page, period};
use proto::api::{self, CertificateFormat};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Proof, idempotency_key};
use crate::operator::files::{Replacement, read_text};
use crate::output::{Format, Output, confirm, notice};
use crate::render::certificate as render;
use crate::render::text::{clean, escape_controls, plural, short};

pub const EXAMPLES: &str = "\
Prints a summary, or the signed document with -o json. Whatever is exported is first verified against
the server's public key; if that fails, nothing is written and the exit code is 8. An auditor
repeats the check offline with `muster rollout verify`.

Examples:
  muster rollout certificate pii-redaction --json certificate.json --html certificate.html
  muster rollout certificate overlay/personal-data --json certificate.json --html certificate.html
  muster rollout certificate pii-redaction --agent web-1 -o json > web-1.json";

pub const VERIFY_EXAMPLES: &str = "\
Needs no server. Exits with 8 if the certificate was changed or was signed with another key.

Examples:
  muster rollout verify certificate.json --key signing-key.pem
  muster rollout verify certificate.json --key signing-key.pem --html certificate.html
  muster rollout verify q3.json --key signing-key.pem --host web-1";

#[derive(Args)]
pub struct CertificateArgs {
    /// Rollout ID, or a family or overlay/NAME for its newest completed rollout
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
    /// Certificate of a rollout or of a period in JSON, or - for stdin
    file: PathBuf,
    /// Public key (PEM) from `muster rollout signing-key`, obtained separately from the certificate
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Write the verified certificate to this file as a page
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Show when a period's certificate covers this host, node, workload or pod. Exits with 3 if it does not, and with 10 if it cannot tell
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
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
    if !to_stdout && args.json.is_none() && args.html.is_none() {
        out.show(&summary, |it, style| render::summary(it, None, style))?;
        notice("to export and verify it, add --json FILE or --html FILE");
        return Ok(());
    }
    let request = api::ExportCertificateRequest {
        rollout: summary.rollout.clone(),
        format: CertificateFormat::Json.into(),
        agent: args.agent.unwrap_or_default(),
    };
    let chunks = client
        .call(&action, Proof::export_certificate, &request)
        .await?;
    let text = download(client, &action, chunks).await?;
    let document = check(&text, &read_key(client).await?, Document::verify)?;
    if let Some(path) = &args.json {
        save(path, &text)?;
    }
    // The page is not signed, so it is made from the verified document.
    if let Some(path) = &args.html {
        save(path, &Page::render(&document))?;
    }
    match to_stdout {
        true => std::io::stdout().write_all(escape_controls(&text).as_bytes())?,
        false => out.show(&summary, |it, style| {
            render::summary(it, Some(&document.statement), style)
        })?,
    }
    notice(format_args!(
        "verified: the signature and {} match the server's key {}",
        plural(document.agents.len() as u64, "agent line"),
        short(&document.key_fingerprint)
    ));
    Ok(())
}

/// Downloads and verifies the certificate of a period, and writes it to the files that are given.
pub async fn export_period(
    request: &api::ExportPeriodCertificateRequest,
    [json, html]: [Option<&Path>; 2],
    client: &Client,
) -> Result<period::Statement, Failure> {
    let action = "sign the period";
    let chunks = client
        .call(action, Proof::export_period_certificate, request)
        .await?;
    let text = download(client, action, chunks).await?;
    let document = check(&text, &read_key(client).await?, period::Document::verify)?;
    json.map(|path| save(path, &text)).transpose()?;
    html.map(|path| save(path, &document.page())).transpose()?;
    notice(format_args!(
        "verified: the signature matches the server's key {}",
        short(&document.key_fingerprint)
    ));
    Ok(document.statement)
}

async fn download(
    client: &Client,
    action: &str,
    mut chunks: tonic::Streaming<api::CertificateChunk>,
) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks
        .message()
        .await
        .map_err(|status| client.failure(action, &status))?
    {
        bytes.extend(chunk.data);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn check<T>(
    text: &str,
    key: &api::SigningKey,
    verify: fn(&str, &PublicKey) -> Result<T, Invalid>,
) -> Result<T, Failure> {
    let key = PublicKey::from_pem(&key.public_key_pem)
        .ok_or_else(|| Failure::new(Code::NotIntact, "the server sent no Ed25519 public key"))?;
    verify(text, &key).map_err(|invalid| {
        let why = clean(&invalid.to_string());
        let what = format!("the server's certificate does not verify: {why}");
        let failure = Failure::new(Code::NotIntact, what);
        match invalid {
            Invalid::Malformed(_) | Invalid::Format(_) => {
                failure.hint("if the server is newer than this client, upgrade the client")
            }
            Invalid::OtherKey { .. } => failure.hint("if the key was just rotated, try again"),
            _ => failure,
        }
    })
}

async fn read_key(client: &Client) -> Result<api::SigningKey, Failure> {
    let request = api::GetSigningKeyRequest {};
    let call = client.call("read the signing key", Proof::get_signing_key, &request);
    call.await
}

fn save(path: &Path, text: &str) -> Result<(), Failure> {
    let mut file = Replacement::new(path)?;
    file.write(text.as_bytes())?;
    file.finish()?;
    notice(format!("wrote {}", path.display()));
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
    let refused = |invalid: Invalid| {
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
    };
    if period::is_format_of(&text) {
        let document = period::Document::verify(&text, &key).map_err(refused)?;
        if let Some(path) = &args.html {
            save(path, &document.page())?;
        }
        return match &args.host {
            Some(name) => show_covered(&document.statement, name, out),
            None => out.show(&document, render::verified_period),
        };
    }
    if args.host.is_some() {
        return Err(Failure::usage("--host needs the certificate of a period")
            .hint("a rollout's certificate has a line for each agent"));
    }

    let document = Document::verify(&text, &key).map_err(refused)?;
    if let Some(path) = &args.html {
        save(path, &Page::render(&document))?;
    }
    let verified = render::Verified {
        excerpt: document.inclusion.as_ref().and(document.agents.first()),
        statement: &document.statement,
        merkle_root: &document.merkle_root,
        key_fingerprint: &document.key_fingerprint,
    };
    out.show(&verified, render::verified)
}

fn show_covered(statement: &period::Statement, name: &str, out: Output) -> Result<(), Failure> {
    let Some(audit) = &statement.audit else {
        return Err(Failure::usage("this certificate lists no hosts")
            .hint("sign the period again with Muster 0.6.0 or later"));
    };

    let found = audit.find(name);
    if found.is_empty() {
        let name = clean(name);
        return Err(match audit.covered_incomplete.as_str() {
            "" => Failure::new(
                Code::NotFound,
                format!("the certificate is intact, and does not cover {name}"),
            ),
            why => Failure::new(
                Code::Partial,
                format!(
                    "the certificate is intact, but cannot tell whether it covers {name}: {}",
                    clean(why)
                ),
            ),
        });
    }
    out.show(&found, |it, style| render::covered(statement, it, style))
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
        read_key(client).await?
    };
    notice(format!("fingerprint: {}", clean(&key.fingerprint)));
    out.show(&key, |key, _| key.public_key_pem.clone())
}
