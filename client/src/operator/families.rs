//! `muster families`: what the fleet should run, and how revisions differ.

use clap::Subcommand;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, idempotency_key};
use crate::operator::moment::revision;
use crate::output::{Ending, Output, confirm, talk, warn_unreadable};
use crate::render::text::{clean, plural};
use crate::render::{applied, families as render, family};

mod import;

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
    /// List families with their stable and target revisions
    #[command(
        visible_alias = "ls",
        after_help = "Examples:\n  muster families list\n  muster families list -o json | jq -r '.families[] | select(.failed > 0).name'"
    )]
    List,
    /// Print a family manifest for the config that an agent runs
    Import(import::ImportArgs),
    /// Print a revision as a manifest that `muster apply` accepts
    #[command(
        after_help = "Examples:\n  muster families export pii-redaction > family.yaml\n  muster families export pii-redaction --revision 3"
    )]
    Export {
        /// Name of the family
        family: String,
        /// Revision to print [default: the latest]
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
    /// Clear a family's stable revision; its agents keep their current config
    #[command(after_help = DEACTIVATE_EXAMPLES)]
    Deactivate {
        /// Name of the family
        family: String,
        #[command(flatten)]
        how: Ending,
    },
    /// Delete a family and its revisions; its agents keep their current config
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        /// Name of the family
        family: String,
        #[command(flatten)]
        how: Ending,
    },
}

/// Runs one of them.
pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Import(args) => import::run(args, client, out).await,
        Command::Export { family, revision } => {
            let doing = format!("export family {family}");
            let request = api::GetManifestRequest {
                object: Some(api::get_manifest_request::Object::Family(family)),
                revision,
            };
            let answer = client
                .call(&doing, async || {
                    client.families().get_manifest(request.clone()).await
                })
                .await?;
            if answer.redacted {
                talk(
                    "warning: your role may not read secrets, so they are redacted and the manifest cannot be applied",
                );
            }
            out.show(&answer, |answer, _| answer.yaml.clone())
        }
        Command::List => {
            let answer = client
                .call("list families", async || {
                    client
                        .families()
                        .list_families(api::ListFamiliesRequest::default())
                        .await
                })
                .await?;
            warn_unreadable(
                answer
                    .families
                    .first()
                    .map_or(&[], |family| &family.unreadable),
            );
            out.show(&answer, render::list)
        }
        Command::Get {
            family,
            revision,
            config,
        } => {
            let doing = format!("read family {family}");
            let request = api::GetFamilyRequest {
                name: family,
                revision,
            };
            let answer = client
                .call(&doing, async || {
                    client.families().get_family(request.clone()).await
                })
                .await?;
            warn_unreadable(
                answer
                    .family
                    .as_ref()
                    .map_or(&[], |family| &family.unreadable),
            );
            out.show(&answer, |answer, look| family::detail(answer, config, look))
        }
        Command::Diff { family, from, to } => {
            let doing = format!("compare revisions of family {family}");
            let request = api::DiffRevisionsRequest { family, from, to };
            let answer = client
                .call(&doing, async || {
                    client.families().diff_revisions(request.clone()).await
                })
                .await?;
            out.show(&answer, render::diff)
        }
        Command::Validate { family, revision } => {
            let doing = format!("validate family {family}");
            let request = api::ValidateRevisionRequest {
                family,
                revision,
                idempotency_key: idempotency_key(),
            };
            let answer = client
                .call(&doing, async || {
                    client.families().validate_revision(request.clone()).await
                })
                .await?;
            out.show(&answer, |answer, look| {
                family::validated(&request.family, answer, look)
            })
        }
        Command::Deactivate {
            family,
            how: Ending { yes, reason },
        } => {
            let doing = format!("deactivate family {family}");
            ask("Deactivate", &family, yes, &doing, client).await?;
            let request = api::DeactivateFamilyRequest {
                name: family,
                reason,
                idempotency_key: idempotency_key(),
            };
            let answer = client
                .call(&doing, async || {
                    client.families().deactivate_family(request.clone()).await
                })
                .await?;
            out.show(&answer, applied::applied)
        }
        Command::Delete {
            family,
            how: Ending { yes, reason },
        } => {
            let doing = format!("delete family {family}");
            ask("Delete", &family, yes, &doing, client).await?;
            let request = api::DeleteFamilyRequest {
                name: family,
                reason,
                idempotency_key: idempotency_key(),
            };
            let answer = client
                .call(&doing, async || {
                    client.families().delete_family(request.clone()).await
                })
                .await?;
            out.show(&answer, applied::applied)
        }
    }
}

/// Asks on a terminal, with what becomes of the family's agents.
async fn ask(
    what: &str,
    name: &str,
    yes: bool,
    doing: &str,
    client: &Client,
) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let request = api::GetFamilyRequest {
        name: name.to_owned(),
        revision: 0,
    };
    let found = client
        .call(doing, async || {
            client.families().get_family(request.clone()).await
        })
        .await?;
    let owned = found.family.map_or(0, |family| family.owned);
    confirm(false, &question(what, name, owned))
}

fn question(what: &str, name: &str, owned: u64) -> String {
    let name = clean(name);
    match owned {
        0 => format!("{what} family {name}, which owns no agents?"),
        1 => format!("{what} family {name}? 1 agent keeps what it runs."),
        owned => format!(
            "{what} family {name}? {} keep what they run.",
            plural(owned, "agent")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_deletes_or_deactivates_is_told_how_many_agents_run_on() {
        assert_eq!(
            question("Delete", "web", 1_200),
            "Delete family web? 1,200 agents keep what they run."
        );
        assert_eq!(
            question("Deactivate", "web", 1),
            "Deactivate family web? 1 agent keeps what it runs."
        );
        assert!(question("Delete", "web", 0).contains("owns no agents"));
    }
}
