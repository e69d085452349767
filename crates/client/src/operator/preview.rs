//! `muster preview`: shows what a rollout of a revision would do, without changing any agent.

use clap::{Args, ValueEnum};
use manifest::checks::is_error;
use proto::api;

use crate::exit::Failure;
use crate::format::value_name;
use crate::operator::client::{Client, Families};
use crate::operator::moment::revision;
use crate::operator::names;
use crate::output::{Output, notice, spinner};
use crate::render::overlays::subject;
use crate::render::preview as render;

const EXAMPLES: &str = "\
The server keeps a preview for 24 hours. Pass its ID to `muster rollout start --preview`.

Examples:
  muster preview pii-redaction
  muster preview pii-redaction --revision 4 --plan careful
  muster preview pii-redaction --revision 3 --back
  muster preview overlay/personal-data
  muster rollout start pii-redaction --preview \"$(muster preview pii-redaction -o json | jq -r .id)\"";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct PreviewArgs {
    /// Name of the family, or overlay/NAME
    pub family: String,
    /// Revision to preview [default: the latest]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    pub revision: u64,
    /// Rollout plan [default: waves of 1, 1%, 10%, 50%, rest]
    #[arg(long, default_value = "", hide_default_value = true)]
    pub plan: String,
    /// Preview a return to the earlier revision given by --revision
    #[arg(long, requires = "revision")]
    pub back: bool,
    /// Preview a return to the roles' baselines
    #[arg(long, conflicts_with = "revision")]
    pub baseline: bool,
    /// Preview replacing the family's open rollout (see `muster rollout start --supersede`)
    #[arg(
        long,
        value_enum,
        value_name = "restart|continue",
        hide_possible_values = true
    )]
    pub supersede: Option<Supersede>,
    /// Show everything that -o wide does, and long diffs and lists in full
    #[arg(long)]
    pub full: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Supersede {
    Restart,
    Continue,
}

pub async fn run(args: PreviewArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::PreviewRequest {
        family: args.family,
        revision: args.revision,
        plan: args.plan,
        back: args.back || args.baseline,
        baseline: args.baseline,
        with_defaults: false,
        supersede: args.supersede.map(value_name).unwrap_or_default(),
    };
    let preview = create(&request, client).await?;
    let names = names::lookup(render::examples(&preview), client, out).await;
    out.show_named(&preview, names, |preview, style| {
        render::preview(preview, args.full, style)
    })?;
    let has_work = preview.members > 0 || preview.overlay.is_some();
    let can_start = has_work && !preview.findings.iter().any(is_error);
    if !out.is_machine_readable() && can_start {
        let start = api::StartRolloutRequest {
            plan: request.plan,
            back: request.back,
            supersede: request.supersede,
            ..Default::default()
        };
        notice(format_args!(
            "to start this rollout:\n  {}",
            render::start_command(&preview, &start)
        ));
    }
    Ok(())
}

/// Shows a spinner, because the server reads every matching agent, which can take seconds.
pub async fn create(
    request: &api::PreviewRequest,
    client: &Client,
) -> Result<api::PreviewResponse, Failure> {
    let spinner = spinner(&format!("previewing {}", request.family));
    let action = format!("preview {}", subject(&request.family));
    let response = client.call(&action, Families::preview, request).await;
    spinner.finish_and_clear();
    response
}
