//! `muster budget`: how many agents may be in work at once.

use clap::Subcommand;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, idempotency_key};
use crate::output::{Ending, Output, confirm};
use crate::render::{applied, budget as render};

#[derive(Subcommand)]
pub enum Command {
    /// Show the fleet's budget and its current usage
    #[command(after_help = "Examples:\n  muster budget get")]
    Get,
    /// Delete the budget, removing the fleet-wide limit on concurrent agent updates
    #[command(
        after_help = "Examples:\n  muster budget delete --reason 'the network is quick again'"
    )]
    Delete {
        #[command(flatten)]
        how: Ending,
    },
}

/// Runs one of them.
pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Get => {
            let answer = client
                .call("read the budget", async || {
                    client.families().get_budget(api::GetBudgetRequest {}).await
                })
                .await?;
            out.show(&answer, |answer, _| render::budget(answer))
        }
        Command::Delete {
            how: Ending { yes, reason },
        } => {
            confirm(yes, "Delete the budget of the fleet?")?;
            let request = api::DeleteBudgetRequest {
                reason,
                idempotency_key: idempotency_key(),
            };
            let answer = client
                .call("delete the budget", async || {
                    client.families().delete_budget(request.clone()).await
                })
                .await?;
            out.show(&answer, applied::applied)
        }
    }
}
