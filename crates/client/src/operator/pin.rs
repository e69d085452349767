//! `muster pin`: holds agents at a revision until the pin expires.

use clap::{ArgGroup, Args, Subcommand};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Governance, idempotency_key};
use crate::operator::moment::{Ends, revision};
use crate::operator::{backlogs, names};
use crate::output::{Output, now_ms, warn_unreadable};
use crate::render::governance as render;
use crate::render::names::Names;

const SET_EXAMPLES: &str = "\
With --agent, the agent is moved to the revision. With --selector, matching agents keep their
current config; use a rollout to move them. A pin lasts at most 90 days. Reusing a name replaces
that pin. Times are in UTC: 14:02 (today), 2026-11-27 or 2026-11-27T18:00:00Z.

Examples:
  muster pin set legacy --family web --agent web-7 --revision 3 --for 30d --reason 'old kernel'
  muster pin set lab --family web -l 'env = lab' --until 2026-11-27 --reason INC-4711 --owner edge";

#[derive(Subcommand)]
pub enum Command {
    /// Create or replace a pin that holds agents at a revision
    #[command(after_help = SET_EXAMPLES)]
    Set(SetArgs),
    /// Remove a pin. A single agent follows its family again; agents pinned by selector wait for the next rollout
    #[command(after_help = "Example:\n  muster pin remove legacy")]
    Remove {
        /// Name of the pin
        name: String,
    },
    /// List pins
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster pin list\n  muster pin list --family web"
    )]
    List {
        /// Only pins of this family
        #[arg(long, default_value = "", hide_default_value = true)]
        family: String,
    },
}

#[derive(Args)]
#[group(skip)]
#[command(group(ArgGroup::new("whom").args(["agent", "selector"]).required(true)))]
pub struct SetArgs {
    /// Name of the pin
    name: String,
    /// Family that the agents belong to
    #[arg(long)]
    family: String,
    /// Agent UID, UID prefix or unique name
    #[arg(long)]
    agent: Option<String>,
    /// Hold all agents that match this selector, without changing their config
    #[arg(short = 'l', long)]
    selector: Option<String>,
    /// Revision to pin to [default: the stable one]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Reason for the pin
    #[arg(long)]
    reason: String,
    /// Person or team responsible for the pin [default: you]
    #[arg(long, default_value = "", hide_default_value = true)]
    owner: String,
    /// Allow a revision that lacks masking that the stable one has
    #[arg(long)]
    unmasked: bool,
    #[command(flatten)]
    ends: Ends,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Set(args) => {
            let request = request(args, now_ms())?;
            warn_of_backlog(&request.agent, client).await;
            let action = format!("set pin {}", request.name);
            let response = client.call(&action, Governance::set_pin, &request).await?;
            let names = agent_names(std::slice::from_ref(&response), client, out).await;
            out.show_named(&response, names, render::pin)
        }
        Command::Remove { name } => {
            if let Some(agent) = pinned_agent(&name, client).await {
                warn_of_backlog(&agent, client).await;
            }
            let action = format!("remove pin {name}");
            let request = api::RemovePinRequest {
                name,
                idempotency_key: idempotency_key(),
            };
            let response = client
                .call(&action, Governance::remove_pin, &request)
                .await?;
            out.show(&response, render::unpinned)
        }
        Command::List { family } => {
            let request = api::ListPinsRequest {
                family,
                ..Default::default()
            };
            let response = client
                .call("list pins", Governance::list_pins, &request)
                .await?;
            warn_unreadable(response.pins.iter().flat_map(|pin| &pin.unreadable));
            let names = agent_names(&response.pins, client, out).await;
            out.list_named(&response, names, render::pins)
        }
    }
}

/// `agent` is empty for a pin by selector, which restarts no collector.
async fn warn_of_backlog(agent: &str, client: &Client) {
    if !agent.is_empty() {
        backlogs::warn_of_agents(&[agent.to_owned()], "", client).await;
    }
}

/// Ignores errors, which the command itself reports.
async fn pinned_agent(name: &str, client: &Client) -> Option<String> {
    let mut governance = client.service::<Governance>();
    let listed = governance.list_pins(api::ListPinsRequest::default()).await;
    let mut pins = listed.ok()?.into_inner().pins.into_iter();
    pins.find(|pin| pin.name == name).map(|pin| pin.agent)
}

async fn agent_names(pins: &[api::Pin], client: &Client, out: Output) -> Names {
    let agents = pins.iter().map(|pin| pin.agent.as_str());
    names::lookup(agents.filter(|uid| !uid.is_empty()), client, out).await
}

fn request(args: SetArgs, now_ms: u64) -> Result<api::SetPinRequest, Failure> {
    if args.selector.as_ref().is_some_and(|s| s.trim().is_empty()) {
        return Err(Failure::usage("an empty selector matches every agent")
            .hint("name a key, for example -l service.name"));
    }
    Ok(api::SetPinRequest {
        name: args.name,
        family: args.family,
        agent: args.agent.unwrap_or_default(),
        selector: args.selector.unwrap_or_default(),
        revision: args.revision,
        reason: args.reason,
        owner: args.owner,
        unmasked: args.unmasked,
        until_ms: args.ends.at_ms(now_ms, now_ms),
        idempotency_key: idempotency_key(),
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: SetArgs,
    }

    fn parsed(options: &[&str]) -> Option<SetArgs> {
        let line = ["set", "legacy", "--family", "web", "--reason", "r"];
        let line = line.into_iter().chain(options.iter().copied());
        Some(Line::try_parse_from(line).ok()?.args)
    }

    #[test]
    fn pin_is_for_one_agent_or_a_selector_and_ends() {
        for refused in [
            &["--for", "30d"][..],
            &["--for", "30d", "--agent", "a", "-l", "env"],
            &["--agent", "a"],
            &["--agent", "a", "--for", "1d", "--until", "14:02"],
            &["--agent", "a", "--for", "1d", "--revision", "old"],
        ] {
            assert!(parsed(refused).is_none(), "{refused:?}");
        }
        let args = parsed(&["--agent", "web-7", "--for", "30d", "--revision", "r3"]).unwrap();
        let sent = request(args, 1_000).unwrap();
        assert_eq!((sent.agent.as_str(), sent.revision), ("web-7", 3));
        assert_eq!(sent.until_ms, 1_000 + 30 * 24 * 3_600_000);
    }

    #[test]
    fn selector_that_matches_everything_by_being_empty_is_refused() {
        let args = parsed(&["-l", " ", "--for", "30d"]).unwrap();
        assert!(request(args, 0).is_err());
    }
}
