//! `muster secrets`: stores, lists and retires the keys of backends.

pub mod literals;

use std::path::PathBuf;

use clap::Subcommand;
use otelconfig::add::secret::{is_qualified, unqualified};
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Secrets, idempotency_key};
use crate::operator::files::read_text;
use crate::output::{Output, notice, warn_unreadable};
use crate::render::secrets as render;

pub const EXAMPLES: &str = "\
A config uses a secret as ${secret:NAME}. The commands preview, approve, reject and rollout take
secret/NAME in place of a family. No command prints a value.

Examples:
  muster secrets set vendor-a --from-file key --for api.vendor-a.example
  muster rollout start secret/vendor-a --wait
  muster secrets get vendor-a
  muster secrets retire vendor-a 1";

const SET_EXAMPLES: &str = "\
Delivers nothing. If a family uses the secret, `muster rollout start secret/NAME` brings it the new version.
Only an admin can change --for, --owner or --shared of an existing secret.

Examples:
  muster secrets set vendor-a --from-file key --for api.vendor-a.example
  vault kv get -field=key kv/vendor-a | muster secrets set vendor-a --from-file -
  muster secrets set vendor-a --shared";

#[derive(Subcommand)]
pub enum Command {
    /// Store a new version of a secret, or change where it may be used
    #[command(after_help = SET_EXAMPLES)]
    Set(SetArgs),
    /// List secrets and how many families use them
    #[command(alias = "ls", after_help = "Example:\n  muster secrets list")]
    List,
    /// Show a secret's versions, and which agents hold each
    #[command(after_help = "Example:\n  muster secrets get vendor-a")]
    Get {
        /// Name of the secret
        name: String,
    },
    /// Erase the value of a version, so that nothing can deliver it again
    #[command(
        after_help = "Example:\n  muster secrets retire vendor-a 1 --reason 'revoked at the vendor'"
    )]
    Retire {
        /// Name of the secret
        name: String,
        /// Version to erase
        #[arg(value_parser = version)]
        version: u64,
        /// Why, for the audit log
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
}

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("change").required(true).multiple(true)))]
pub struct SetArgs {
    /// Name of the secret
    name: String,
    /// File with the value; - for stdin. A single line loses the white space at its end
    #[arg(long, value_name = "FILE", group = "change")]
    from_file: Option<PathBuf>,
    /// Host to which exporters may send it, or a glob such as *.example.com (repeatable)
    #[arg(
        long = "for",
        value_name = "HOST",
        value_delimiter = ',',
        group = "change"
    )]
    hosts: Vec<String>,
    /// Team whose families may use it [default: your own, if your role is limited to one]
    #[arg(long, value_name = "TEAM", group = "change")]
    owner: Option<String>,
    /// Let the families of every team use it
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", group = "change")]
    shared: Option<bool>,
    /// Note on this version, such as the key's name at the vendor
    #[arg(long, default_value = "", hide_default_value = true)]
    note: String,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Set(args) => set(args, client, out).await,
        Command::List => out.list(&list(client).await?, render::list),
        Command::Get { name } => {
            let detail = read(&name, client).await?;
            warn_unreadable(&detail.unreadable);
            out.show(&detail, render::detail)
        }
        Command::Retire {
            name,
            version,
            reason,
        } => {
            let request = api::RetireSecretRequest {
                name,
                version,
                reason,
                idempotency_key: idempotency_key(),
            };
            retire(&request, client, out).await
        }
    }
}

async fn list(client: &Client) -> Result<api::ListSecretsResponse, Failure> {
    let request = api::ListSecretsRequest {};
    client
        .call("list secrets", Secrets::list_secrets, &request)
        .await
}

/// `name` may be `secret/NAME`.
pub async fn read(name: &str, client: &Client) -> Result<api::SecretDetail, Failure> {
    let action = format!("read secret {}", unqualified(name));
    let request = api::GetSecretRequest {
        name: name.to_owned(),
    };
    client.call(&action, Secrets::get_secret, &request).await
}

/// Says whether the old key can be revoked after this rollout, and fails if a connected agent may still send it.
pub async fn check_completed(rollout: &api::Rollout, client: &Client) -> Result<(), Failure> {
    if !is_qualified(&rollout.family) {
        return Ok(());
    }
    let detail = read(&rollout.family, client).await?;
    match render::revocable(&detail) {
        Ok(lines) => lines.into_iter().for_each(notice),
        Err(why) => {
            let hint = format!(
                "see them with `muster secrets get {}`",
                unqualified(&rollout.family)
            );
            return Err(Failure::new(Code::NotCovered, why).hint(hint));
        }
    }
    Ok(())
}

async fn set(args: SetArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let text = args.from_file.as_deref().map(read_text).transpose()?;
    let request = api::SetSecretRequest {
        name: args.name,
        value: text.as_deref().map(|it| value_of(it).to_owned()),
        hosts: args.hosts,
        owner: args.owner,
        shared: args.shared,
        note: args.note,
        idempotency_key: idempotency_key(),
    };

    let stored = store(&request, client).await?;
    out.show(&stored, |it, _| render::stored(it, text.is_some()))?;
    render::next_step(&stored).into_iter().for_each(notice);
    Ok(())
}

async fn store(request: &api::SetSecretRequest, client: &Client) -> Result<api::Secret, Failure> {
    let action = format!("set secret {}", unqualified(&request.name));
    client.call(&action, Secrets::set_secret, request).await
}

/// Editors and `echo` end a line, and no header may contain that ending. A value of several lines, such as a PEM key, stays whole.
fn value_of(text: &str) -> &str {
    let line = text.trim_end();
    if line.contains('\n') { text } else { line }
}

async fn retire(
    request: &api::RetireSecretRequest,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let action = format!(
        "retire version {} of secret {}",
        request.version,
        unqualified(&request.name)
    );
    let secret = client
        .call(&action, Secrets::retire_secret, request)
        .await?;
    out.show(&secret, |it, _| render::retired(it, request.version))?;

    let detail = read(&request.name, client).await?;
    render::still_held(&detail, request.version)
        .into_iter()
        .for_each(notice);
    Ok(())
}

/// Also accepts `r2` and `v2`.
fn version(text: &str) -> Result<u64, std::num::ParseIntError> {
    text.trim_start_matches(['r', 'v']).parse()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_line_loses_its_ending() {
        for (file, value) in [
            ("key\n", "key"),
            ("key\r\n\r\n", "key"),
            (" key \n \n", " key"),
            ("a\nb\n", "a\nb\n"),
        ] {
            assert_eq!(value_of(file), value);
        }
    }
}
