//! `muster cluster`: is it healthy, and what is it waiting for.

use std::time::{Duration, Instant};

use clap::Subcommand;
use proto::api;

use crate::args::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Client, idempotency_key};
use crate::operator::output::{Output, confirm, talk};
use crate::render::cluster as render;
use crate::render::text::plural;

/// Time between two requests of `status --wait`.
const POLL: Duration = Duration::from_millis(500);

#[derive(Subcommand)]
pub enum Command {
    /// Show cluster health and anything that needs attention
    #[command(
        after_help = "Examples:\n  muster cluster status\n  muster cluster status -o wide   # include each group's replicas"
    )]
    Status {
        /// Exit with code 4 unless the cluster is healthy
        #[arg(long)]
        check: bool,
        /// Wait up to this long for the cluster to become healthy; implies --check
        #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse)]
        wait: Option<Duration>,
    },
    /// Show the steps needed to rebalance the Raft groups, without changing anything
    #[command(after_help = "Example:\n  muster cluster plan")]
    Plan,
    /// Rebalance the cluster one step at a time. Ctrl-C stops after the current step; run again to continue
    #[command(
        after_help = "Examples:\n  muster cluster apply\n  muster cluster apply --plan 0f3a91c2d4e5 --yes"
    )]
    Apply {
        /// Apply only the plan with this ID, as shown by `muster cluster plan`
        #[arg(long, value_name = "ID")]
        plan: Option<String>,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Remove a node permanently. The next `muster cluster apply` moves its replicas; its ID is never reused
    #[command(
        after_help = "Example:\n  muster cluster remove 2 --reason 'its disk is broken'\n  muster cluster apply"
    )]
    Remove {
        /// ID of the node to remove
        node: u64,
        /// Reason for removing the node
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
}

/// Runs one of them.
pub async fn run(command: Command, connection: &Connection, out: Output) -> Result<(), Failure> {
    let connect = || Client::connect(connection);
    match command {
        Command::Status { check, wait } => {
            let cluster = status(connection, wait.unwrap_or_default()).await?;
            out.show(&cluster, render::status)?;
            if (check || wait.is_some()) && !cluster.waits_for.is_empty() {
                return Err(Failure::new(Code::Conflict, "the cluster is not healthy"));
            }
            Ok(())
        }
        Command::Plan => out.show(&plan(&connect().await?).await?, render::plan),
        Command::Apply { plan: id, yes } => apply(id, yes, &connect().await?, out).await,
        Command::Remove { node, reason, yes } => {
            let client = connect().await?;
            confirm(
                yes,
                &format!("Permanently remove node {node} from the cluster?"),
            )?;
            let request = api::RemoveNodeRequest {
                node,
                reason,
                idempotency_key: idempotency_key(),
            };
            let answer = client
                .call(&format!("remove node {node}"), async || {
                    client.cluster().remove_node(request.clone()).await
                })
                .await?;
            out.show(&answer, |answer, _| render::removed(node, answer))
        }
    }
}

/// Polls until the cluster is healthy or `wait` is over, and returns the last result.
async fn status(connection: &Connection, wait: Duration) -> Result<api::Cluster, Failure> {
    let started = Instant::now();
    loop {
        let result = async {
            let client = Client::connect(connection).await?;
            client
                .call("read the cluster status", async || {
                    client
                        .cluster()
                        .get_cluster(api::GetClusterRequest {})
                        .await
                })
                .await
        }
        .await;
        let settled = match &result {
            Ok(cluster) => cluster.waits_for.is_empty(),
            Err(failure) => failure.code() != Code::Unreachable,
        };
        if settled || started.elapsed() >= wait {
            return result;
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn plan(client: &Client) -> Result<api::ClusterPlan, Failure> {
    client
        .call("plan the cluster", async || {
            client
                .cluster()
                .plan_cluster(api::PlanClusterRequest {})
                .await
        })
        .await
}

async fn apply(id: Option<String>, yes: bool, client: &Client, out: Output) -> Result<(), Failure> {
    let shown = plan(client).await?;
    if shown.steps.is_empty() {
        return out.show(&shown, render::plan);
    }
    if !yes || !shown.remarks.is_empty() {
        talk(render::steps(&shown).trim_end());
    }
    confirm(
        yes,
        &format!("Take {}?", plural(shown.steps.len() as u64, "step")),
    )?;
    let request = api::ApplyPlanRequest {
        plan: id.unwrap_or(shown.id),
    };
    let failed = |status: &tonic::Status| client.failure("apply the plan", status);
    let stream = client.cluster().apply_plan(request).await;
    let mut stream = stream.map_err(|status| failed(&status))?.into_inner();
    loop {
        match stream.message().await {
            Ok(Some(progress)) => talk(render::progress(&progress)),
            Ok(None) => return out.text("done\n"),
            Err(status) => return Err(failed(&status)),
        }
    }
}
