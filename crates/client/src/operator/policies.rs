//! `muster policies`: lists, exports and deletes the rules that apply to every family.

use clap::Subcommand;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Overlays, idempotency_key};
use crate::operator::export;
use crate::operator::object::Kind;
use crate::output::{DeleteOptions, Output, confirm};
use crate::render::text::clean;
use crate::render::{applied, policies as render};

pub const EXAMPLES: &str = "\
Store a policy with `muster apply`. `muster compliance` lists the agents that violate it.

Examples:
  muster policies list
  muster policies export no-pii";

#[derive(Subcommand)]
pub enum Command {
    /// List policies with their mode, rules, destinations and tests
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster policies list\n  muster policies list -o wide"
    )]
    List,
    /// Print a policy as a manifest that `muster apply` accepts
    #[command(after_help = "Example:\n  muster policies export no-pii > policy.yaml")]
    Export {
        /// Name of the policy
        #[arg(value_parser = name)]
        policy: String,
    },
    /// Delete a policy; no agent's config changes
    #[command(
        after_help = "Example:\n  muster policies delete no-pii --reason 'replaced by pii-v2'"
    )]
    Delete {
        /// Name of the policy
        #[arg(value_parser = name)]
        policy: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List => {
            let request = api::ListPoliciesRequest {};
            let call = client.call("list policies", Overlays::list_policies, &request);
            out.list(&call.await?, render::list)
        }
        Command::Export { policy } => export::one(Kind::Policy.named(policy), 0, client, out).await,
        Command::Delete { policy, options } => {
            confirm(options.yes, &format!("Delete policy {}?", clean(&policy)))?;
            let action = format!("delete policy {policy}");
            let request = api::DeletePolicyRequest {
                name: policy,
                reason: options.reason,
                idempotency_key: idempotency_key(),
            };
            let call = client.call(&action, Overlays::delete_policy, &request);
            out.show(&call.await?, applied::applied)
        }
    }
}

/// Also accepts `policy/NAME`, which is how the other commands print a policy.
fn name(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(text.strip_prefix("policy/").unwrap_or(text).to_owned())
}
