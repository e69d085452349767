//! `muster plans`: lists, exports and deletes rollout plans, which define a rollout's waves and gates.

use clap::Subcommand;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, idempotency_key};
use crate::operator::export;
use crate::operator::object::Kind;
use crate::output::{DeleteOptions, Output, confirm};
use crate::render::text::clean;
use crate::render::{applied, plans as render};

#[derive(Subcommand)]
pub enum Command {
    /// List plans with their waves and failure policy
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster plans list\n  muster plans list -o wide"
    )]
    List,
    /// Show one plan: waves with their gates and checks
    #[command(after_help = "Examples:\n  muster plans get careful")]
    Get {
        /// Name of the plan
        plan: String,
    },
    /// Print a plan as a manifest that `muster apply` accepts
    #[command(after_help = "Example:\n  muster plans export careful > plan.yaml")]
    Export {
        /// Name of the plan
        plan: String,
    },
    /// Delete a plan; rollouts that have already started are unaffected
    #[command(after_help = "Examples:\n  muster plans delete careful")]
    Delete {
        /// Name of the plan
        plan: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Export { plan } => export::one(Kind::Plan.named(plan), 0, client, out).await,
        Command::List => out.list(&list(client).await?, render::plans),
        Command::Get { plan: name } => {
            let all = list(client).await?;
            let found = all.plans.iter().find(|plan| plan.name == name);
            let unknown = || {
                let what = format!("there is no plan `{}`", clean(&name));
                Failure::new(Code::NotFound, what).hint("list them: muster plans list")
            };
            out.show(found.ok_or_else(unknown)?, render::plan)
        }
        Command::Delete { plan, options } => {
            confirm(options.yes, &format!("Delete plan {}?", clean(&plan)))?;
            let action = format!("delete plan {plan}");
            let request = api::DeletePlanRequest {
                name: plan,
                reason: options.reason,
                idempotency_key: idempotency_key(),
            };
            let call = client.call(&action, Families::delete_plan, &request);
            out.show(&call.await?, applied::applied)
        }
    }
}

async fn list(client: &Client) -> Result<api::ListPlansResponse, Failure> {
    client
        .call(
            "list plans",
            Families::list_plans,
            &api::ListPlansRequest {},
        )
        .await
}
