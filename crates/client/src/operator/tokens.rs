//! `muster tokens`: manages the tokens that authenticate agents and operators.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use proto::api;

use crate::exit::{Code, Failure};
use crate::format::value_name;
use crate::operator::client::{Admin, Client, idempotency_key};
use crate::output::{Output, notice};
use crate::render::admin as render;
use crate::render::text::timestamp;

const CREATE_EXAMPLES: &str = "\
Only the secret is printed to stdout. The server stores its hash and cannot show it again.

Examples:
  muster tokens create prod-edge --label env=prod --label role=agent --expires-in 90d > token
  muster tokens create prod-2 --accept kubernetes > token
  muster tokens create prod-hosts --kind enrolment --label env=prod --expires-in 1d > enrolment.token
  muster tokens create ci --kind operator --role editor
  muster tokens create web-ci --kind operator --role editor --team web";

#[derive(Subcommand)]
pub enum Command {
    /// Create a token and print its secret, which is shown only once
    #[command(after_help = CREATE_EXAMPLES)]
    Create(CreateArgs),
    /// List tokens, without their secrets
    #[command(alias = "ls", after_help = "Example:\n  muster tokens list")]
    List,
    /// Let roles serve the agents that have this token
    #[command(
        after_help = "Examples:\n  muster tokens accept prod-2 kubernetes/agent\n  muster tokens accept prod-2 kubernetes    # every role"
    )]
    Accept(AcceptArgs),
    /// Stop roles from serving this token; its agents keep the config that they have
    #[command(after_help = "Example:\n  muster tokens withdraw prod-2 kubernetes")]
    Withdraw(AcceptArgs),
    /// Give a token a new secret and print it once; the old secret works until the overlap ends
    #[command(
        after_help = "Examples:\n  muster tokens rotate prod-edge --overlap 7d > token\n  muster tokens rotate ci --overlap 0s"
    )]
    Rotate {
        /// Name of the token
        name: String,
        /// How long earlier secrets keep working
        #[arg(long, default_value = "24h", value_name = "DURATION", value_parser = proto::duration::parse)]
        overlap: Duration,
        /// Lifetime of the new secret [default: the same as the old one had]
        #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse)]
        expires_in: Option<Duration>,
    },
    /// Revoke a token
    #[command(after_help = "Example:\n  muster tokens revoke prod-edge")]
    Revoke {
        /// Name of the token
        name: String,
    },
    /// Revoke the credential that one host got from `muster enroll`
    #[command(
        after_help = "Examples:\n  muster tokens revoke-credential --agent web-1\n  muster tokens revoke-credential prod-hosts/5f0c1e9a7b3d2c48"
    )]
    RevokeCredential {
        /// Name of the credential, as `muster enroll` and the audit log show it
        #[arg(required_unless_present = "agent", value_name = "TOKEN/ID")]
        credential: Option<String>,
        /// UID or name of an agent that uses the credential
        #[arg(long, conflicts_with = "credential")]
        agent: Option<String>,
    },
}

#[derive(Args)]
pub struct AcceptArgs {
    /// Name of an agent or enrolment token
    name: String,
    /// A family's role, or all of its roles; the family need not exist yet
    #[arg(required = true, value_name = "FAMILY[/ROLE]")]
    roles: Vec<String>,
}

#[derive(Args)]
pub struct CreateArgs {
    /// Name of the token
    name: String,
    /// Whether the token authenticates agents or an operator, or is traded for agent credentials by `muster enroll`
    #[arg(long, value_enum, default_value_t = Kind::Agent)]
    kind: Kind,
    /// Label to set on every agent that enrols with this token (repeatable)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    labels: Vec<(String, String)>,
    /// Let this role, or every role of this family, serve the token's agents (repeatable)
    #[arg(long, value_name = "FAMILY[/ROLE]", conflicts_with = "role")]
    accept: Vec<String>,
    /// Validity period, e.g. 12h or 90d [default: no expiry]
    #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse)]
    expires_in: Option<Duration>,
    /// Role of an operator token (required with --kind operator)
    #[arg(long, value_enum, required_if_eq("kind", "operator"))]
    role: Option<Role>,
    /// Limit the role to this team's families and agents
    #[arg(long, requires = "role", value_name = "TEAM")]
    team: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    Agent,
    Operator,
    #[value(alias = "enrollment")]
    Enrolment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Role {
    Viewer,
    Editor,
    Approver,
    Admin,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Create(args) => create(args, client, out).await,
        Command::Accept(args) => accept(args, false, client, out).await,
        Command::Withdraw(args) => accept(args, true, client, out).await,
        Command::List => {
            let request = api::ListTokensRequest::default();
            let call = client.call("list tokens", Admin::list_tokens, &request);
            out.list(&call.await?, render::tokens)
        }
        Command::Rotate {
            name,
            overlap,
            expires_in,
        } => {
            let action = format!("rotate token {name}");
            let request = api::RotateTokenRequest {
                name,
                overlap_s: Some(overlap.as_secs()),
                expires_in_s: expires_in.map_or(0, |expires| expires.as_secs().max(1)),
                idempotency_key: idempotency_key(),
            };
            let response = client.call(&action, Admin::rotate_token, &request).await?;
            if let Some(token) = &response.token {
                notice(render::rotated(token));
            }
            out.show(&response, |response, _| response.secret.clone())
        }
        Command::RevokeCredential { credential, agent } => {
            let request = api::RevokeCredentialRequest {
                agent: agent.unwrap_or_default(),
                credential: credential.unwrap_or_default(),
            };
            let call = client.call("revoke the credential", Admin::revoke_credential, &request);
            out.show(&call.await?, |response, _| {
                format!("credential {} revoked", response.credential)
            })
        }
        Command::Revoke { name } => revoke(name, client, out).await,
    }
}

async fn create(args: CreateArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let mut request = request(
        args.name,
        args.kind,
        args.labels,
        args.expires_in,
        args.role,
    )?;
    request.accept = args.accept;
    if let Some(team) = &args.team {
        request.team_role = format!("{}@{team}", std::mem::take(&mut request.role));
    }
    let name = &request.name;
    let action = format!("create token {name}");
    let response = client.call(&action, Admin::create_token, &request).await?;
    if args.team.is_some() && response.token.as_ref().is_none_or(|it| it.team.is_empty()) {
        let message =
            format!("the server is too old for teams, and created {name} as a viewer of the fleet");
        let hint = format!(
            "its secret is not shown; run `muster tokens revoke {name}` and finish the upgrade"
        );
        return Err(Failure::new(Code::Failed, message).hint(hint));
    }
    notice(format_args!(
        "token {name} created; its secret is not shown again"
    ));
    if let Some(token) = response.token.as_ref().filter(|token| token.expires_ms > 0) {
        notice(format!("it expires at {}", timestamp(token.expires_ms)));
    }
    out.show(&response, |response, _| response.secret.clone())
}

async fn accept(
    args: AcceptArgs,
    withdraw: bool,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let verb = if withdraw { "withdraw" } else { "accept" };
    let action = format!("{verb} token {}", args.name);
    let request = api::AcceptTokenRequest {
        name: args.name,
        roles: args.roles,
        withdraw,
    };

    let token = client.call(&action, Admin::accept_token, &request).await?;
    out.show(&token, |token, _| render::accepted(token))
}

async fn revoke(name: String, client: &Client, out: Output) -> Result<(), Failure> {
    let action = format!("revoke token {name}");
    let request = api::RevokeTokenRequest {
        name,
        idempotency_key: idempotency_key(),
    };
    let response = client.call(&action, Admin::revoke_token, &request).await?;
    if response.last_admin {
        notice(
            "warning: no valid admin token remains; restart the server, or every node, with --require-tokens to write a new one to admin.token in the data directory",
        );
    }
    out.show(&response, |token, _| {
        format!("token {} revoked", token.name)
    })
}

fn request(
    name: String,
    kind: Kind,
    labels: Vec<(String, String)>,
    expires_in: Option<Duration>,
    role: Option<Role>,
) -> Result<api::CreateTokenRequest, Failure> {
    if kind == Kind::Operator && !labels.is_empty() {
        return Err(Failure::usage("--label applies only to agent tokens"));
    }
    if kind != Kind::Operator && role.is_some() {
        return Err(
            Failure::usage("--role applies only to operator tokens").hint("give --kind operator")
        );
    }
    Ok(api::CreateTokenRequest {
        name,
        kind: value_name(kind),
        labels: BTreeMap::from_iter(labels),
        // Zero means no expiry, so shorter durations are rounded up to one second.
        expires_in_s: expires_in.map_or(0, |expires| expires.as_secs().max(1)),
        idempotency_key: idempotency_key(),
        role: role.map(value_name).unwrap_or_default(),
        ..Default::default()
    })
}

fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_token_carries_its_labels_and_expiry() {
        let labels = vec![key_value("env=prod").unwrap()];
        let request = request(
            "t".into(),
            Kind::Agent,
            labels,
            Some(Duration::from_secs(60)),
            None,
        )
        .unwrap();
        assert_eq!(
            (
                request.kind.as_str(),
                request.expires_in_s,
                request.role.as_str()
            ),
            ("agent", 60, "")
        );
        assert_eq!(request.labels["env"], "prod");
    }

    #[test]
    fn labels_of_an_operator_and_role_of_an_agent_are_refused() {
        assert!(
            request(
                "t".into(),
                Kind::Operator,
                vec![("a".into(), "b".into())],
                None,
                Some(Role::Admin)
            )
            .is_err()
        );
        assert!(request("t".into(), Kind::Agent, vec![], None, Some(Role::Admin)).is_err());
    }
}
