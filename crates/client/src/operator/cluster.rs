//! `muster cluster`: shows the cluster's health, rebalances it, and removes nodes and regions.

use std::time::{Duration, Instant};

use clap::Subcommand;
use proto::api;

use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Cluster, idempotency_key};
use crate::output::{Output, confirm, notice};
use crate::render::cluster as render;
use crate::render::text::{clean, plural};

/// Time between two requests of `status --wait`.
const POLL: Duration = Duration::from_millis(500);

/// How often `apply --yes` plans, while the cluster's automatic steps keep changing the plan.
const PLANS_MAX: u32 = 20;

const ABANDON_EXAMPLES: &str = "\
The records, labels, history and audit entries of the region's agents are lost, even if its nodes
return. The agents keep running, and register again in another region or in a new one of the same
name. The command is refused while every partition of the region has a quorum.

Example:
  muster cluster abandon-region ap --reason 'the data centre burnt down'
  muster cluster apply
  muster cluster status --wait 1m";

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
        after_help = "Exits with 4 if a removed node still has replicas afterwards.\n\nExamples:\n  muster cluster apply\n  muster cluster apply --plan 0f3a91c2d4e5 --yes"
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
    /// Keep the cluster from repairing itself during maintenance: a silent node keeps its replicas, and one with an empty disk waits
    #[command(
        after_help = "Example:\n  muster cluster hold-repair --for 2h --reason 'new disks in rack 4'"
    )]
    HoldRepair {
        /// How long, at most 7d
        #[arg(long = "for", value_name = "DURATION", value_parser = proto::duration::parse)]
        lasts: Duration,
        /// Reason to show in the status
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// End a hold, so that the cluster repairs itself again
    #[command(after_help = "Example:\n  muster cluster resume-repair")]
    ResumeRepair,
    /// Permanently discard the partitions of a lost region, and remove its unreachable nodes
    #[command(after_help = ABANDON_EXAMPLES)]
    AbandonRegion {
        /// Name of the region
        region: String,
        /// Reason to record in the audit log
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        reason: String,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
}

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
            let action = format!("remove node {node}");
            let call = client.call(&action, Cluster::remove_node, &request);
            out.show(&call.await?, |response, _| render::removed(node, response))
        }
        Command::HoldRepair { lasts, reason } => {
            let duration_ms = u64::try_from(lasts.as_millis()).unwrap_or(u64::MAX);
            let request = api::HoldRepairRequest {
                duration_ms,
                reason,
            };
            hold_repair("hold repair", &request, &connect().await?, out).await
        }
        Command::ResumeRepair => {
            let request = api::HoldRepairRequest::default();
            hold_repair("resume repair", &request, &connect().await?, out).await
        }
        Command::AbandonRegion {
            region,
            reason,
            yes,
        } => {
            let (client, name) = (connect().await?, clean(&region));
            confirm(
                yes,
                &format!(
                    "Permanently discard the records and audit entries of all agents in region {name}, and remove its unreachable nodes?"
                ),
            )?;
            let request = api::AbandonRegionRequest { region, reason };
            let action = format!("abandon region {name}");
            let call = client.call(&action, Cluster::abandon_region, &request);
            out.show(&call.await?, |response, _| {
                render::abandoned(&name, response)
            })
        }
    }
}

async fn hold_repair(
    action: &str,
    request: &api::HoldRepairRequest,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let response = client.call(action, Cluster::hold_repair, request).await?;
    out.show(&response, |response, _| match &response.hold {
        Some(hold) => render::repair_hold(hold),
        None => "the cluster repairs itself".to_owned(),
    })
}

/// Polls until the cluster is healthy or `wait` is over, and returns the last result.
async fn status(connection: &Connection, wait: Duration) -> Result<api::Cluster, Failure> {
    let started = Instant::now();
    loop {
        let result = async {
            let client = Client::connect(connection).await?;
            let request = api::GetClusterRequest {};
            client
                .call("read the cluster status", Cluster::get_cluster, &request)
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
        .call(
            "plan the cluster",
            Cluster::plan_cluster,
            &api::PlanClusterRequest {},
        )
        .await
}

async fn apply(id: Option<String>, yes: bool, client: &Client, out: Output) -> Result<(), Failure> {
    let failed = |status: &tonic::Status| client.failure("apply the plan", status);
    let (is_reviewed, mut plans) = (id.is_some() || !yes, 0);
    let (shown, mut stream) = loop {
        let shown = plan(client).await?;
        plans += 1;
        if shown.steps.is_empty() {
            out.show(&shown, render::plan)?;
            return check_drained(&shown);
        }
        if !yes || !shown.remarks.is_empty() {
            notice(render::steps(&shown).trim_end());
        }
        confirm(
            yes,
            &format!("Take {}?", plural(shown.steps.len() as u64, "step")),
        )?;
        let request = api::ApplyPlanRequest {
            plan: id.clone().unwrap_or_else(|| shown.id.clone()),
        };
        let started = client.service::<Cluster>().apply_plan(request).await;
        match started {
            Ok(stream) => break (shown, stream.into_inner()),
            Err(status) if plans_again(status.code(), is_reviewed, plans) => {}
            Err(status) => return Err(failed(&status)),
        }
        tokio::time::sleep(POLL).await;
    };
    loop {
        match stream.message().await {
            Ok(Some(progress)) => notice(render::progress(&progress)),
            Ok(None) => return check_drained(&shown).and_then(|()| out.text("done\n")),
            Err(status) => return Err(failed(&status)),
        }
    }
}

/// Whether to replace a refused plan. One that an operator has reviewed is never replaced.
fn plans_again(refusal: tonic::Code, is_reviewed: bool, plans: u32) -> bool {
    refusal == tonic::Code::FailedPrecondition && !is_reviewed && plans < PLANS_MAX
}

/// Fails while a removed node still has replicas, because an operator may wipe its disk once the command succeeds.
fn check_drained(plan: &api::ClusterPlan) -> Result<(), Failure> {
    match plan.undrained.as_slice() {
        [] => Ok(()),
        nodes => Err(Failure::new(
            Code::Conflict,
            format!("replicas remain on removed {}", render::nodes(nodes)),
        )
        .hint("keep the data there, follow the notes of `muster cluster plan`, and apply again")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_changed_plan_that_was_not_reviewed_is_made_again() {
        let changed = tonic::Code::FailedPrecondition;
        assert!(plans_again(changed, false, 1));
        assert!(!plans_again(changed, true, 1));
        assert!(!plans_again(changed, false, PLANS_MAX));
        assert!(!plans_again(tonic::Code::PermissionDenied, false, 1));
    }
}
