//! `muster approve` and `muster reject`: what somebody else than the author says of a revision.

use clap::Args;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, idempotency_key};
use crate::operator::moment::revision;
use crate::output::{Output, can_ask, confirm};
use crate::render::governance as render;

const APPROVE_EXAMPLES: &str = "\
An approval covers one revision with one plan; editing either invalidates it. You cannot approve
your own revision, and a token counts as the admin who issued it. On a terminal, the command
prompts for confirmation unless you pass --hash. A rollout that is waiting for this approval starts
immediately.

Examples:
  muster approve pii-redaction
  muster approve pii-redaction --revision 4 --plan careful --hash 0123456789ab
  muster approve pii-redaction --reason 'tried it in staging'";

#[derive(Args)]
#[command(after_help = APPROVE_EXAMPLES)]
pub struct ApproveArgs {
    /// Name of the family
    family: String,
    /// Revision to approve [default: the latest]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Plan to approve [default: the waiting rollout's plan, or waves of 1, 1%, 10%, 50%, rest]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    /// Approve only if the revision's hash starts with this prefix; skips the prompt
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        hide_default_value = true
    )]
    hash: String,
    /// Approve deleting or deactivating the family instead; valid for 24 hours
    #[arg(long, conflicts_with_all = ["revision", "plan", "hash"])]
    deletion: bool,
    /// Reason to store with the approval
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

#[derive(Args)]
#[command(
    after_help = "A rejected revision cannot be rolled out. Apply a new revision instead.\n\nExample:\n  muster reject pii-redaction --revision 4 --reason 'drops the audit pipeline'"
)]
pub struct RejectArgs {
    /// Name of the family
    family: String,
    /// Revision to reject [default: the latest]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Reason for the rejection, shown to the revision's author
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

/// Approves a revision with a plan.
pub async fn approve(args: ApproveArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let ApproveArgs {
        family,
        revision,
        plan,
        hash,
        deletion,
        reason,
    } = args;
    if deletion {
        return approve_deletion(family, reason, client, out).await;
    }
    let doing = format!("approve family {family}");
    let mut request = api::ApproveRequest {
        family,
        revision,
        plan,
        revision_hash: hash,
        reason,
        idempotency_key: idempotency_key(),
    };
    if request.revision_hash.is_empty() && can_ask() {
        look_at(&mut request, client, &doing).await?;
    }
    let answer = client
        .call(&doing, async || {
            client.governance().approve(request.clone()).await
        })
        .await?;
    out.show(&answer, |answer, look| {
        render::approved(&request.family, answer, look)
    })
}

async fn approve_deletion(
    family: String,
    reason: String,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let what = format!("deletion of family {family}");
    let request = api::ApproveDeletionRequest {
        family,
        reason,
        idempotency_key: idempotency_key(),
    };
    let answer = client
        .call(&format!("approve {what}"), async || {
            client.governance().approve_deletion(request.clone()).await
        })
        .await?;
    out.show(&answer, |answer, _| {
        format!(
            "{what} has {} of {} approvals",
            answer.approvers.len(),
            answer.needed
        )
    })
}

/// Has the person see what would be approved, and binds the approval to that.
async fn look_at(
    request: &mut api::ApproveRequest,
    client: &Client,
    doing: &str,
) -> Result<(), Failure> {
    let asked = api::ListRolloutsRequest {
        family: request.family.clone(),
        open_only: true,
        ..api::ListRolloutsRequest::default()
    };
    let open = client
        .call(doing, async || {
            client.rollouts().list_rollouts(asked.clone()).await
        })
        .await?;
    let all = open.rollouts;
    // Where no revision is named it is the one that a rollout waits for, as at the server.
    let mut awaiting = all.iter().filter(|r| r.state == "awaiting approval");
    let waits = awaiting.next().map_or(0, |rollout| rollout.to);
    let asked = api::GetFamilyRequest {
        name: request.family.clone(),
        revision: match request.revision {
            0 => waits,
            named => named,
        },
    };
    let found = client
        .call(doing, async || {
            client.families().get_family(asked.clone()).await
        })
        .await?;
    let revision = found.revision.unwrap_or_default();
    // The server takes the plan of this one where none is named.
    let open = all.iter().find(|open| open.to == revision.number);
    if let Some(open) = open.filter(|_| request.plan.is_empty()) {
        request.plan.clone_from(&open.plan);
    }
    let waits = open.filter(|open| open.state == "awaiting approval");
    let replaced = all.iter().find(|open| Some(*open) != waits);
    confirm(false, &render::asks(request, &revision, (waits, replaced)))?;
    request.revision = revision.number;
    request.revision_hash = revision.hash;
    Ok(())
}

/// Rejects a revision.
pub async fn reject(args: RejectArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let RejectArgs {
        family,
        revision,
        reason,
    } = args;
    let doing = format!("reject family {family}");
    let request = api::RejectRequest {
        family,
        revision,
        reason,
        idempotency_key: idempotency_key(),
    };
    let answer = client
        .call(&doing, async || {
            client.governance().reject(request.clone()).await
        })
        .await?;
    out.show(&answer, |answer, look| {
        render::rejected(&request.family, answer, look)
    })
}
