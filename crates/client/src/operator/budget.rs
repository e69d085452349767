//! `muster budget`: the fleet-wide limit on how many agents may be updating or unhealthy at once.

use clap::Subcommand;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Families, idempotency_key};
use crate::operator::export;
use crate::operator::object::Object;
use crate::output::{DeleteOptions, Output, confirm};
use crate::render::{applied, budget as render};

#[derive(Subcommand)]
pub enum Command {
    /// Show the fleet's budget and its current usage
    #[command(after_help = "Examples:\n  muster budget get")]
    Get,
    /// Print the budget as a manifest that `muster apply` accepts
    #[command(after_help = "Example:\n  muster budget export > budget.yaml")]
    Export,
    /// Delete the budget, removing the fleet-wide limit on concurrent agent updates
    #[command(
        after_help = "Examples:\n  muster budget delete --reason 'the network is quick again'"
    )]
    Delete {
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Get => {
            let call = client.call(
                "read the budget",
                Families::get_budget,
                &api::GetBudgetRequest {},
            );
            out.show(&call.await?, |response, _| render::budget(response))
        }
        Command::Export => export::one(Object::budget(), 0, client, out).await,
        Command::Delete { options } => {
            confirm(options.yes, "Delete the budget of the fleet?")?;
            let request = api::DeleteBudgetRequest {
                reason: options.reason,
                idempotency_key: idempotency_key(),
            };
            let call = client.call("delete the budget", Families::delete_budget, &request);
            out.show(&call.await?, applied::applied)
        }
    }
}
