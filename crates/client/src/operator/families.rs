//! `muster families`: inspects, validates and deletes families. A family is a set of configs with numbered revisions.

use clap::Subcommand;
use proto::api;

use crate::connection::Connection;
use crate::exit::Failure;
use crate::operator::client::{Client, Families, idempotency_key};
use crate::operator::export;
use crate::operator::list_watch::{self, WatchOption};
use crate::operator::moment::revision;
use crate::operator::object::Kind;
use crate::output::{DeleteOptions, Output, confirm, notice, unreadable_warnings, warn_unreadable};
use crate::render::text::clean;
use crate::render::{applied, families as render, family};

mod defaults;
mod import;
pub mod reimport;

const DELETE_EXAMPLES: &str = "\
The family's agents keep running their current config until another family claims them. Its pins are
removed. A family cannot be deleted while it has an open rollout or is owned by a source.

Examples:
  muster families delete pii-redaction --reason 'moved into platform'
  muster families delete pii-redaction --yes";

const DEACTIVATE_EXAMPLES: &str = "\
The family keeps its revisions but stops claiming agents, and its pins are removed. Its agents keep
running their current config. To reactivate the family, roll out one of its revisions.

A family cannot be deactivated while it has an open rollout or is owned by a source.

Examples:
  muster families deactivate pii-redaction --reason 'until the audit is over'
  muster rollout start pii-redaction
  muster rollout back pii-redaction 3";

const VALIDATE_EXAMPLES: &str = "\
A draft is a revision that failed validation and was stored by `muster apply --draft`. If the cause
is gone (for example, you relabelled agents that matched two roles), this command marks the revision
as validated. Otherwise it prints the remaining errors: fix the manifest and apply it again.

Examples:
  muster families validate pii-redaction
  muster families validate pii-redaction --revision 4";

#[derive(Subcommand)]
pub enum Command {
    /// List families with their health, throughput and revisions
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster families list --sort health\n  muster families list --troubled --text payments\n  muster families list -o json | jq -r '.families[] | select(.failed > 0).name'"
    )]
    List(ListArgs),
    /// Print a family manifest for the config that an agent runs
    Import(import::ImportArgs),
    /// Bring the changes of a chart or an Operator resource into the family that was imported from it
    Reimport(reimport::ReimportArgs),
    /// Print a revision as a manifest that `muster apply` accepts
    #[command(
        after_help = "Examples:\n  muster families export pii-redaction > family.yaml\n  muster families export pii-redaction --revision 3"
    )]
    Export {
        /// Name of the family
        family: String,
        /// Revision to print [default: the latest, or the stable one if that failed or was undone]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        revision: u64,
    },
    /// Show one family: roles, selectors, revisions
    #[command(
        after_help = "Examples:\n  muster families get pii-redaction\n  muster families get pii-redaction --revision 3 --config"
    )]
    Get {
        /// Name of the family
        family: String,
        /// Revision to show [default: the latest]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        revision: u64,
        /// Also print the revision's configs
        #[arg(long)]
        config: bool,
    },
    /// Show how two revisions differ
    #[command(
        after_help = "Examples:\n  muster families diff pii-redaction\n  muster families diff pii-redaction --from 3 --to 5"
    )]
    Diff {
        /// Name of the family
        family: String,
        /// Older revision [default: the stable one]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        from: u64,
        /// Newer revision [default: the latest]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        to: u64,
    },
    /// Validate a draft revision again, so that it can be rolled out if it passes
    #[command(after_help = VALIDATE_EXAMPLES)]
    Validate {
        /// Name of the family
        family: String,
        /// Revision to check [default: the latest]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        revision: u64,
    },
    /// Roll out own metrics, errors and durability to the families that lack them
    UpdateDefaults(defaults::UpdateArgs),
    /// Clear a family's stable revision; its agents keep their current config
    #[command(after_help = DEACTIVATE_EXAMPLES)]
    Deactivate {
        /// Name of the family
        family: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
    /// Delete a family and its revisions; its agents keep their current config
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        /// Name of the family
        family: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Import(args) => import::run(args, client, out).await,
        Command::Reimport(args) => reimport::of_stored(args, client, out).await,
        Command::UpdateDefaults(args) => Box::pin(defaults::update(args, client, out)).await,
        Command::Export { family, revision } => {
            export::one(Kind::Family.named(family), revision, client, out).await
        }
        Command::List(args) => list(args, client, out).await,
        Command::Get {
            family,
            revision,
            config,
        } => {
            let response =
                read(&format!("read family {family}"), &family, revision, client).await?;
            warn_unreadable(response.family.iter().flat_map(|it| &it.unreadable));
            out.show(&response, |response, style| {
                family::detail(response, config, style)
            })
        }
        Command::Diff { family, from, to } => {
            let action = format!("compare revisions of family {family}");
            let request = api::DiffRevisionsRequest { family, from, to };
            let call = client.call(&action, Families::diff_revisions, &request);
            out.show(&call.await?, render::diff)
        }
        Command::Validate { family, revision } => validate(family, revision, client, out).await,
        Command::Deactivate { family, options } => deactivate(family, options, client, out).await,
        Command::Delete { family, options } => delete(family, options, client, out).await,
    }
}

#[derive(clap::Args)]
pub struct ListArgs {
    /// Only families with this text in their name or owner
    #[arg(long, default_value = "", hide_default_value = true)]
    text: String,
    /// Only families whose health is an error or a warning
    #[arg(long)]
    troubled: bool,
    /// The worst or the largest comes first
    #[arg(long, value_enum, default_value_t = Order::Name)]
    sort: Order,
    #[command(flatten)]
    watch: WatchOption,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Order {
    Name,
    Health,
    Throughput,
    Agents,
}

async fn list(args: ListArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let order = match args.sort {
        Order::Name => api::FamilyOrder::Unspecified,
        Order::Health => api::FamilyOrder::Health,
        Order::Throughput => api::FamilyOrder::Throughput,
        Order::Agents => api::FamilyOrder::Agents,
    };
    let request = api::ListFamiliesRequest {
        text: args.text,
        troubled: args.troubled,
        order: order.into(),
        ..Default::default()
    };

    let read = async || {
        client
            .call("list families", Families::list_families, &request)
            .await
    };
    let warnings = |list: &api::ListFamiliesResponse| {
        unreadable_warnings(list.families.iter().flat_map(|it| &it.unreadable))
    };

    if args.watch.watch {
        return list_watch::run(read, warnings, out).await;
    }
    let response = read().await?;
    warnings(&response).into_iter().for_each(notice);

    let is_filtered = request.troubled || !request.text.is_empty();
    out.list(&response, |response, style| {
        match is_filtered && response.families.is_empty() {
            true => "no family matches".to_owned(),
            false => render::list(response, style),
        }
    })
}

/// Whether a family has this name, as far as the caller may know.
pub async fn exists(name: &str, connection: &Connection) -> bool {
    match Client::connect(connection).await {
        Ok(client) => read("read a family", name, 0, &client).await.is_ok(),
        Err(_) => false,
    }
}

async fn validate(
    family: String,
    revision: u64,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let action = format!("validate family {family}");
    let request = api::ValidateRevisionRequest {
        family,
        revision,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Families::validate_revision, &request);
    out.show(&call.await?, |response, style| {
        family::validated(&request.family, response, style)
    })
}

async fn deactivate(
    name: String,
    options: DeleteOptions,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let action = format!("deactivate family {name}");
    confirm_removal("Deactivate", &name, options.yes, &action, client).await?;
    let request = api::DeactivateFamilyRequest {
        name,
        reason: options.reason,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Families::deactivate_family, &request);
    out.show(&call.await?, applied::applied)
}

async fn delete(
    name: String,
    options: DeleteOptions,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let action = format!("delete family {name}");
    confirm_removal("Delete", &name, options.yes, &action, client).await?;
    let request = api::DeleteFamilyRequest {
        name,
        reason: options.reason,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Families::delete_family, &request);
    out.show(&call.await?, applied::applied)
}

pub async fn read(
    action: &str,
    name: &str,
    revision: u64,
    client: &Client,
) -> Result<api::FamilyDetail, Failure> {
    let name = name.to_owned();
    let request = api::GetFamilyRequest { name, revision };
    client.call(action, Families::get_family, &request).await
}

async fn confirm_removal(
    verb: &str,
    name: &str,
    yes: bool,
    action: &str,
    client: &Client,
) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let family = read(action, name, 0, client).await?.family;
    let owned = family.map_or(0, |family| family.owned);
    confirm(false, &question(verb, name, owned))
}

fn question(verb: &str, name: &str, owned: u64) -> String {
    let name = clean(name);
    match owned {
        0 => format!("{verb} family {name}, which owns no agents?"),
        owned => format!("{verb} family {name}? {}.", applied::keep_config(owned)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_prompt_counts_the_agents_that_keep_their_config() {
        assert_eq!(
            question("Delete", "web", 1_200),
            "Delete family web? 1,200 agents keep their current config."
        );
        assert_eq!(
            question("Deactivate", "web", 1),
            "Deactivate family web? 1 agent keeps its current config."
        );
        assert!(question("Delete", "web", 0).contains("owns no agents"));
    }
}
