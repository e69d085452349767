//! `muster rollout start` and `muster rollout back`.
//!
//! Every start names a preview, so that the server refuses it if the fleet has changed since. Without `--preview`, the
//! command creates one, prints it and asks for confirmation.

use std::time::Duration;

use clap::{ArgGroup, Args};
use manifest::checks::is_error;
use proto::api::change_tenant_request::Change;
use proto::api::{self, RolloutState};
use tokio::time::Instant;

use crate::exit::{Code, Failure};
use crate::format::value_name;
use crate::operator::client::{Client, Rollouts, idempotency_key};
use crate::operator::moment::revision;
use crate::operator::preview::Supersede;
use crate::operator::rollout::{self, Until};
use crate::operator::{names, preview, previous, tenants, watch};
use crate::output::{Output, can_ask, confirm, notice};
use crate::render::text::{clean, plural};
use crate::render::{frame, overlays, preview as render_preview};

/// How long to wait for the server to list a new rollout's agents before printing it without them.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(200);

pub const EXAMPLES: &str = "\
Without --preview, the command prints a new preview and prompts for confirmation; pass --yes when
there is no terminal. It exits with 4 if the preview is stale. A rollout that exceeds the reach
limit or takes agents from another family requires --reach with the preview's agent count.

The rollout waits for missing approvals and for freezes. An admin can skip both with --break-glass and
an urgent plan; another operator must then review the rollout (`muster rollout review`).

Examples:
  muster rollout start pii-redaction
  muster rollout start pii-redaction --plan careful --wait
  muster rollout start pii-redaction --preview 01JD... --reach 9447
  muster rollout start --preview 01JD...                           # its family, revision and plan
  muster rollout start pii-redaction --supersede continue          # replace the open rollout
  muster rollout start pii-redaction --plan urgent --break-glass 'INC-4711: card numbers leak'
  muster rollout start pii-redaction --yes --wait --timeout 2h     # in a pipeline
  muster rollout start prod-1-otel --without-agents --accept-token prod-1
  muster rollout start overlay/personal-data --wait                # in stages across families
  muster rollout start overlay/personal-data --skip legacy --reason 'retired in May'";

pub const BACK_EXAMPLES: &str = "\
Returns the whole family to a previously active revision, in waves like any other rollout. To undo a
rollout that is still open, use `muster rollout undo FAMILY` instead. Before the first revision
comes the family that an agent was taken from, or else the baseline, which by default leaves only
local config files in effect.

Examples:
  muster rollout back pii-redaction                                    # to the previous stable revision
  muster rollout back pii-redaction 3
  muster rollout back pii-redaction r3 --supersede restart --wait
  muster rollout back pii-redaction 3 --preview 01JD... --reach 9447   # from `muster preview --back`";

#[derive(Args)]
pub struct StartArgs {
    /// Name of the family, overlay/NAME or tenant/NAME [default: the preview's]
    #[arg(required_unless_present = "preview")]
    family: Option<String>,
    /// Rollout plan [default: the preview's, or waves of 1, 1%, 10%, 50%, rest]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    /// Revision to roll out [default: the preview's, or the latest]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Start an urgent plan without its approvals or during a freeze, and record this reason (admins only)
    #[arg(long, value_name = "REASON", value_parser = reason)]
    break_glass: Option<String>,
    /// Start although no agent matches yet: the revision becomes stable untested, and the first agents get it
    #[arg(long)]
    without_agents: bool,
    /// Let every role serve this token, beside those of the previewed agents (repeatable)
    #[arg(long, value_name = "NAME")]
    accept_token: Vec<String>,
    #[command(flatten)]
    options: StartOptions,
}

#[derive(Args)]
pub struct BackArgs {
    /// Name of the family, or overlay/NAME
    family: String,
    /// Revision to return to; must have been active before [default: the preview's, or the previous stable one]
    #[arg(value_parser = revision)]
    revision: Option<u64>,
    /// Return to the roles' baselines, which is the default after a family's first rollout
    #[arg(long, conflicts_with = "revision")]
    baseline: bool,
    /// Rollout plan [default: the preview's, or one canary, then all other agents]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    #[command(flatten)]
    options: StartOptions,
}

#[derive(Args)]
#[command(group(ArgGroup::new("exceptions").multiple(true)))]
struct StartOptions {
    /// Start from this saved preview, without a confirmation prompt
    #[arg(long, value_name = "ID")]
    preview: Option<String>,
    /// Confirm the preview's agent count (required above the reach limit and for takeovers)
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    reach: u64,
    /// Replace the family's open rollout: restart from the first wave, or continue from its position after a canary
    #[arg(
        long,
        value_enum,
        value_name = "restart|continue",
        hide_possible_values = true
    )]
    supersede: Option<Supersede>,
    /// Proceed without these unavailable regions (admins only); their agents are updated when they return
    #[arg(
        long,
        value_name = "REGION",
        value_delimiter = ',',
        group = "exceptions"
    )]
    without_region: Vec<String>,
    /// Leave these families out of an overlay's rollout, as named exceptions
    #[arg(
        long,
        value_name = "FAMILY",
        value_delimiter = ',',
        group = "exceptions",
        requires = "reason"
    )]
    skip: Vec<String>,
    /// Reason for --skip or --without-region, for the audit log and the certificate [default: that of --break-glass]
    #[arg(long, requires = "exceptions")]
    reason: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Watch the rollout until it ends; exits with 7 unless it completes
    #[arg(short, long)]
    wait: bool,
    #[command(flatten)]
    until: Until,
}

pub async fn run(args: StartArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Some(name) = args.family.as_deref().and_then(tenants::named_in) {
        if !args.plan.is_empty() || args.break_glass.is_some() || args.options.supersede.is_some() {
            return Err(tenants::no_own_rollout());
        }
        let wait = args.options.wait.then_some(args.options.until.timeout);
        return tenants::order(
            name,
            Change::Start(args.revision),
            String::new(),
            wait,
            client,
            out,
        )
        .await;
    }

    let request = api::StartRolloutRequest {
        family: args.family.unwrap_or_default(),
        revision: args.revision,
        plan: args.plan,
        break_glass: args.break_glass.unwrap_or_default(),
        without_agents: args.without_agents,
        accept_tokens: args.accept_token,
        ..Default::default()
    };
    start(request, args.options, client, out).await
}

pub async fn back(args: BackArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let revision = match args.revision {
        Some(revision) => Some(revision),
        None if args.baseline => None,
        // The server takes it from the preview.
        None if args.options.preview.is_some() => Some(0),
        None => previous::stable(&args.family, client).await?,
    };
    let request = api::StartRolloutRequest {
        family: args.family,
        revision: revision.unwrap_or(0),
        baseline: revision.is_none(),
        plan: args.plan,
        back: true,
        ..Default::default()
    };
    start(request, args.options, client, out).await
}

async fn start(
    mut request: api::StartRolloutRequest,
    options: StartOptions,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    request.reach = options.reach;
    request.without_regions = options.without_region;
    request.skip_families = options.skip;
    request.reason = options.reason.unwrap_or_default();
    request.supersede = options.supersede.map(value_name).unwrap_or_default();
    match options.preview {
        Some(id) => request.preview = id,
        None => confirm_preview(&mut request, options.yes, client, out).await?,
    }
    request.idempotency_key = idempotency_key();
    let action = match request.family.as_str() {
        "" => format!("start a rollout from preview {}", request.preview),
        family => format!("start a rollout of {}", overlays::subject(family)),
    };
    let rollout = client
        .call(&action, Rollouts::start_rollout, &request)
        .await?;
    if options.wait {
        notice(format_args!("rollout {} started", clean(&rollout.id)));
        return watch::run(rollout, options.until, client, out).await;
    }
    if out.is_machine_readable() {
        out.show(&rollout, frame::detail)?;
    } else {
        out.show(&with_members(rollout.clone(), client).await, frame::detail)?;
    }
    notice(format_args!(
        "follow it: muster rollout watch {}",
        clean(&rollout.id)
    ));
    Ok(())
}

/// Polls until the server has listed the rollout's agents, so that the printed counts are not all zero.
pub(super) async fn with_members(mut rollout: api::Rollout, client: &Client) -> api::Rollout {
    let deadline = Instant::now() + MEMBERS_TIMEOUT;
    while rollout.rollout_state() == RolloutState::Planned && Instant::now() < deadline {
        tokio::time::sleep(POLL).await;
        match rollout::read(client, &rollout.id).await {
            Ok(next) => rollout = next,
            // The rollout has started, so a failed poll must not fail the command.
            Err(_) => break,
        }
    }
    rollout
}

/// Creates and prints a preview, asks for confirmation, and puts the preview's ID in `request`.
async fn confirm_preview(
    request: &mut api::StartRolloutRequest,
    yes: bool,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    if !yes && !can_ask() {
        return Err(Failure::usage(
            "starting a rollout needs confirmation, but there is no terminal",
        )
        .hint("pass --yes, or --preview ID with a preview that you have reviewed"));
    }
    let preview = api::PreviewRequest {
        family: request.family.clone(),
        revision: request.revision,
        plan: request.plan.clone(),
        back: request.back,
        baseline: request.baseline,
        with_defaults: request.with_defaults,
        supersede: request.supersede.clone(),
    };
    let preview = preview::create(&preview, client).await?;
    print_preview(&preview, client, out).await;
    check_blocked(&preview, request)?;
    check_reach(&preview, request)?;
    confirm(yes, &full_question(&preview, request.back))?;
    request.preview = preview.id;
    request.revision = preview.revision;
    Ok(())
}

pub(super) async fn print_preview(preview: &api::PreviewResponse, client: &Client, out: Output) {
    let mut style = out.stderr_style();
    names::lookup_into(&mut style.names, render_preview::examples(preview), client).await;
    notice(render_preview::preview(preview, false, &style));
}

/// The question, after a warning of the agents that change before the canary.
pub(super) fn full_question(preview: &api::PreviewResponse, back: bool) -> String {
    let first = preview.before_canary.iter();
    let first: String = first.map(|it| clean(&it.message) + ". ").collect();
    first + &question(preview, back)
}

pub(super) fn question(preview: &api::PreviewResponse, back: bool) -> String {
    let (family, revision) = (clean(&preview.family), preview.revision);
    let members = plural(preview.members, "agent");
    if let Some(overlay) = &preview.overlay {
        let families = overlays::families(overlay.families.len());
        return match overlay.removal {
            true => format!("Remove {family} from {members} in {families}?"),
            false => format!("Roll out {family} r{revision} to {members} in {families}?"),
        };
    }
    match back {
        true if !preview.returns.is_empty() => {
            let mut parts = render_preview::returns(preview);
            let returning: u64 = preview.returns.iter().map(|it| it.agents).sum();
            let others = preview.members.saturating_sub(returning);
            parts.extend(
                (others > 0).then(|| format!("{} to the baseline", plural(others, "agent"))),
            );
            format!("Return {}?", parts.join(" and "))
        }
        true if render_preview::is_baseline(preview) => {
            format!("Return {members} of {family} to the baseline?")
        }
        true => format!("Return {members} of {family} to r{revision}?"),
        false => format!("Start the rollout of {family} r{revision} to {members}?"),
    }
}

/// Fails with the full command unless every family that cannot get the overlay is skipped.
fn check_blocked(
    preview: &api::PreviewResponse,
    request: &api::StartRolloutRequest,
) -> Result<(), Failure> {
    let blocked = preview.overlay.iter().flat_map(overlays::preview::blocked);
    let remaining = blocked.filter(|family| request.skip_families.iter().all(|it| it != family));
    let families = match remaining.count() {
        0 => return Ok(()),
        count => overlays::families(count),
    };
    let what = format!("{families} cannot get {}", clean(&preview.family));
    let command = render_preview::start_command(preview, request);
    Err(Failure::new(Code::Conflict, what).hint(format!(
        "fix the causes under \"Blocked families\", or record exceptions with:\n{command}"
    )))
}

/// A rollout to very many agents, or to another family's, needs `--reach`. Fails with the full command if it is missing.
fn check_reach(
    preview: &api::PreviewResponse,
    request: &api::StartRolloutRequest,
) -> Result<(), Failure> {
    // A revision with errors cannot start at all. Let the server report those instead.
    let has_errors = preview.findings.iter().any(is_error);
    if !render_preview::needs_reach(preview) || request.reach != 0 || has_errors {
        return Ok(());
    }
    let taken = render_preview::takeovers(preview);
    let why = if taken.is_empty() {
        format!(
            "more than the limit of {}",
            plural(preview.reach_limit, "agent")
        )
    } else {
        format!("and take over {}", taken.join(", "))
    };
    let what = format!(
        "the rollout of {} would reach {}, {why}",
        clean(&preview.family),
        plural(preview.members, "agent")
    );
    let command = render_preview::start_command(preview, request);
    Err(Failure::new(Code::Conflict, what).hint(format!("to confirm, run:\n{command}")))
}

fn reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("a reason is required for the later review".to_owned()),
        text => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(plan: &str, reach: u64) -> api::StartRolloutRequest {
        api::StartRolloutRequest {
            family: "f".into(),
            plan: plan.into(),
            reach,
            ..Default::default()
        }
    }

    #[test]
    fn exceeding_the_reach_limit_suggests_the_full_command() {
        let preview = api::PreviewResponse {
            id: "p1".into(),
            family: "f".into(),
            revision: 4,
            members: 9447,
            reach_limit: 100,
            ..Default::default()
        };
        let failure = check_reach(&preview, &request("careful", 0)).unwrap_err();
        assert_eq!(failure.code(), Code::Conflict);
        assert!(failure.to_string().contains(
            "muster rollout start f --revision 4 --plan careful --preview p1 --reach 9447"
        ));
        assert!(check_reach(&preview, &request("careful", 9447)).is_ok());
    }

    #[test]
    fn takeover_needs_reach_however_few_agents() {
        let preview = api::PreviewResponse {
            members: 3,
            reach_limit: 100,
            takeover_counts: vec![api::Takeover {
                family: "web".into(),
                agents: 1,
            }],
            ..Default::default()
        };
        let failure = check_reach(&preview, &request("", 0)).unwrap_err();
        assert!(
            failure
                .to_string()
                .contains("would reach 3 agents, and take over 1 agent from family web"),
            "{failure}"
        );
    }

    #[test]
    fn break_glass_needs_a_reason() {
        assert!(reason("  ").is_err());
        assert_eq!(reason(" INC-4711 ").as_deref(), Ok("INC-4711"));
    }

    #[test]
    fn prompt_differs_for_a_return_to_an_earlier_revision() {
        let preview = api::PreviewResponse {
            family: "pii".into(),
            revision: 3,
            members: 2,
            ..Default::default()
        };
        assert_eq!(question(&preview, true), "Return 2 agents of pii to r3?");
        assert_eq!(
            question(&preview, false),
            "Start the rollout of pii r3 to 2 agents?"
        );
    }
}
