//! `muster approve` and `muster reject`: a second operator's decision on a revision.

use clap::Args;
use proto::api::{self, RolloutState};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Governance, Rollouts, idempotency_key};
use crate::operator::families;
use crate::operator::moment::revision;
use crate::operator::overlays;
use crate::output::{Output, can_ask, confirm, notice};
use crate::render::governance as render;
use crate::render::overlays::{PREFIX, subject};
use crate::render::text::clean_lines;

const APPROVE_EXAMPLES: &str = "\
An approval covers one revision with one plan; editing either invalidates it. You cannot approve
your own revision, and a token counts as the admin who issued it. On a terminal, the command
prompts for confirmation unless you pass --hash. A rollout that is waiting for this approval starts
immediately.

Examples:
  muster approve pii-redaction
  muster approve pii-redaction --revision 4 --plan careful --hash 0123456789ab
  muster approve pii-redaction --reason 'tried it in staging'
  muster approve overlay/personal-data";

#[derive(Args)]
#[command(after_help = APPROVE_EXAMPLES)]
pub struct ApproveArgs {
    /// Name of the family, or overlay/NAME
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
    /// Name of the family, or overlay/NAME
    family: String,
    /// Revision to reject [default: the latest]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Reason for the rejection, shown to the revision's author
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

pub async fn approve(args: ApproveArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if args.deletion {
        return approve_deletion(args.family, args.reason, client, out).await;
    }
    let action = format!("approve {}", subject(&args.family));
    let mut request = api::ApproveRequest {
        family: args.family,
        revision: args.revision,
        plan: args.plan,
        revision_hash: args.hash,
        reason: args.reason,
        idempotency_key: idempotency_key(),
    };
    if request.revision_hash.is_empty() && can_ask() {
        confirm_revision(&mut request, client, &action).await?;
    }
    let call = client.call(&action, Governance::approve, &request);
    out.show(&call.await?, |response, style| {
        render::approved(&request.family, response, style)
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
    let action = format!("approve {what}");
    let call = client.call(&action, Governance::approve_deletion, &request);
    out.show(&call.await?, |response, _| {
        format!(
            "{what} has {} of {} approvals",
            response.approvers.len(),
            response.needed
        )
    })
}

/// Prompts with the revision and puts its hash in the request, so that only what was shown can be approved.
async fn confirm_revision(
    request: &mut api::ApproveRequest,
    client: &Client,
    action: &str,
) -> Result<(), Failure> {
    let list = api::ListRolloutsRequest {
        family: request.family.clone(),
        open_only: true,
        ..Default::default()
    };
    let open = client.call(action, Rollouts::list_rollouts, &list).await?;
    let open = open.rollouts;
    let is_waiting =
        |rollout: &&api::Rollout| rollout.rollout_state() == RolloutState::AwaitingApproval;
    // As on the server, the revision and plan default to those of the waiting rollout.
    let number = match request.revision {
        0 => open.iter().find(is_waiting).map_or(0, |rollout| rollout.to),
        given => given,
    };
    let revision = read_revision(&request.family, number, client, action).await?;
    let rollout = open.iter().find(|rollout| rollout.to == revision.number);
    if let Some(rollout) = rollout.filter(|_| request.plan.is_empty()) {
        request.plan.clone_from(&rollout.plan);
    }
    let waiting = rollout.filter(is_waiting);
    let replaced = open.iter().find(|rollout| Some(*rollout) != waiting);
    let prompt = render::approval_prompt(request, &revision, waiting, replaced);
    confirm(false, &prompt)?;
    request.revision = revision.number;
    request.revision_hash = revision.hash;
    Ok(())
}

/// For an overlay, prints the manifest. For it and for a secret, returns only the fields that the prompt shows.
async fn read_revision(
    name: &str,
    number: u64,
    client: &Client,
    action: &str,
) -> Result<api::Revision, Failure> {
    if !name.contains('/') {
        let family = families::read(action, name, number, client).await?;
        return Ok(family.revision.unwrap_or_default());
    }
    let mut versions = super::previous::history(name, client)
        .await?
        .revisions
        .into_iter();
    let version = versions.find(|it| number == 0 || it.number == number);
    let version = version.ok_or_else(|| {
        Failure::new(
            Code::NotFound,
            format!("cannot {action}: it has no r{number}"),
        )
    })?;
    if let Some(overlay) = name.strip_prefix(PREFIX) {
        match overlays::read(overlay, number, client)
            .await?
            .manifest
            .as_str()
        {
            "" => notice("This revision removes the overlay from every family."),
            manifest => notice(clean_lines(manifest)),
        }
    }
    Ok(api::Revision {
        number: version.number,
        hash: version.hash,
        author: version.author,
        note: version.note,
        ..Default::default()
    })
}

pub async fn reject(args: RejectArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let action = format!("reject {}", subject(&args.family));
    let request = api::RejectRequest {
        family: args.family,
        revision: args.revision,
        reason: args.reason,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Governance::reject, &request);
    out.show(&call.await?, |response, style| {
        render::rejected(&request.family, response, style)
    })
}
