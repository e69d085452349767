//! `muster rollout undo`: asks the server what undoing the last change takes, confirms it, and does that.

use clap::Args;
use proto::api::change_tenant_request::Change;
use proto::api::{self, UndoAction};

use crate::exit::Failure;
use crate::operator::client::{Client, Rollouts, idempotency_key};
use crate::operator::rollout::{Until, read, show};
use crate::operator::{backlogs, start, tenants, watch};
use crate::output::{Output, confirm, notice};
use crate::render::text::clean;

pub const EXAMPLES: &str = "\
An open rollout is rolled back. After a completed one, a new rollout returns to what it replaced.
Running the command again changes nothing; `muster rollout back` goes further back. In a job, name
the rollout's ID, so that a late retry cannot undo a newer change.

Examples:
  muster rollout undo pii-redaction
  muster rollout undo overlay/personal-data --reason INC-4711
  muster rollout undo 01JD... --yes --wait";

#[derive(Args)]
pub struct UndoArgs {
    /// Name of the family, overlay/NAME, tenant/NAME, or the ID of its last rollout
    family: String,
    /// Reason to record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    /// Plan for undoing a completed rollout [default: one canary, then all other agents]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    /// Confirm the preview's agent count (required above the reach limit and for takeovers)
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    reach: u64,
    /// Proceed without these unavailable regions (admins only)
    #[arg(
        long,
        value_name = "REGION",
        value_delimiter = ',',
        requires = "reason"
    )]
    without_region: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Watch the undo until it ends; exits with 7 unless every agent has left the change
    #[arg(short, long)]
    wait: bool,
    #[command(flatten)]
    until: Until,
}

pub async fn run(args: UndoArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Some(name) = tenants::named_in(&args.family) {
        if !args.plan.is_empty() {
            return Err(tenants::no_own_rollout());
        }
        confirm(
            args.yes,
            &format!("Undo the last change of tenant {}?", clean(name)),
        )?;
        let wait = args.wait.then_some(args.until.timeout);
        return tenants::order(name, Change::Undo(true), args.reason, wait, client, out).await;
    }

    let action = format!("undo {}", args.family);
    let mut request = api::UndoRolloutRequest {
        id: args.family,
        reason: args.reason,
        plan: args.plan,
        reach: args.reach,
        without_regions: args.without_region,
        dry_run: true,
        ..Default::default()
    };
    let mut response = client
        .call(&action, Rollouts::undo_rollout, &request)
        .await?;
    let change = response.change.take().unwrap_or_default();
    if response.action() == UndoAction::AlreadyUndone {
        notice(format_args!(
            "the last change, r{}, is already undone or being undone; to go further back: muster rollout back {}",
            change.to,
            clean(&change.family)
        ));
    } else {
        confirm(args.yes, &explain(&response, &change, client, out).await)?;
        request.id.clone_from(&change.id);
        request.preview = response.preview.map(|it| it.id).unwrap_or_default();
        (request.dry_run, request.idempotency_key) = (false, idempotency_key());
        response = client
            .call(&action, Rollouts::undo_rollout, &request)
            .await?;
    }
    let rollout = response.rollout.unwrap_or_default();
    if !args.wait {
        return show(&start::with_members(rollout, client).await, client, out).await;
    }
    if rollout.id == change.id || rollout.id == change.supersedes {
        return watch::rollback(rollout, args.until, client, out).await;
    }
    // For an undo that has ended, only a read counts the agents that remain.
    watch::run(read(client, &rollout.id).await?, args.until, client, out).await
}

/// Prints what the undo would do, and returns the question to confirm.
async fn explain(
    planned: &api::UndoRolloutResponse,
    change: &api::Rollout,
    client: &Client,
    out: Output,
) -> String {
    let family = clean(&change.family);
    if let Some(preview) = &planned.preview {
        start::print_preview(preview, client, out).await;
        return start::question(preview, true);
    }
    if planned.action() == UndoAction::RemoveOverlay {
        return format!("Remove {family} from every family, with any masking that it does?");
    }
    backlogs::warn_of_rollback(change, |_| true, client).await;
    format!("Roll back the open rollout of {family} r{}?", change.to)
}
