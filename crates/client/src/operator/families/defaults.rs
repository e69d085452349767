//! `muster families update-defaults`: one ordinary rollout for each family that lacks the defaults.

use clap::Args;
use proto::api::{self, FindingKind};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, Rollouts, idempotency_key};
use crate::operator::rollout::Until;
use crate::operator::{preview, watch};
use crate::output::{Output, confirm, notice};
use crate::render::applied::findings;
use crate::render::table::table;
use crate::render::text::{clean, indent, plural};
use crate::render::{Style, overlays};

const EXAMPLES: &str = "\
Each rollout starts from the family's stable revision, so no stored edit ships with it. It restarts the
collectors of the roles that lack the defaults, under the usual gates, freezes and budget. If a family
cannot start, the others still do; run the command again for the rest.

Examples:
  muster families update-defaults --wait
  muster families update-defaults payments --plan quick --yes";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct UpdateArgs {
    /// Names of families [default: all that lack the defaults]
    #[arg(value_name = "FAMILY")]
    families: Vec<String>,
    /// Rollout plan [default: waves of 1, 1%, 10%, 50%, rest]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Watch the rollouts until they end; exits with 7 unless all complete
    #[arg(short, long)]
    wait: bool,
    #[command(flatten)]
    until: Until,
}

pub async fn update(args: UpdateArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let families = lacking(&args.families, client).await?;
    if !families.is_empty() {
        let agents = plural(families.iter().map(|it| it.owned).sum(), "agent");
        let question = format!(
            "Add the defaults to {}, and restart up to {agents}?",
            overlays::families(families.len())
        );
        confirm(args.yes, &question)?;
    }

    let (mut started, mut failed) = (api::ListRolloutsResponse::default(), Vec::new());
    for family in &families {
        match start(family, &args.plan, client, out).await {
            Ok(rollout) => started.rollouts.push(rollout),
            Err(failure) => failed.push((family.name.clone(), failure)),
        }
    }

    if !args.wait || started.rollouts.is_empty() {
        out.show(&started, summary)?;
    }
    for rollout in started.rollouts.into_iter().filter(|_| args.wait) {
        let family = rollout.family.clone();
        let ended = watch::run(rollout, args.until, client, out).await;
        failed.extend(ended.err().map(|failure| (family, failure)));
    }
    report(&failed)
}

/// Those of the `named` families that lack the defaults, or all that do.
async fn lacking(named: &[String], client: &Client) -> Result<Vec<api::Family>, Failure> {
    let request = api::ListFamiliesRequest::default();
    let listed = client.call("list families", Families::list_families, &request);
    let mut families = listed.await?.families;

    let is_unknown = |name: &&String| families.iter().all(|it| it.name != **name);
    if let Some(name) = named.iter().find(is_unknown) {
        let failure = Failure::new(
            Code::NotFound,
            format!("there is no family `{}`", clean(name)),
        );
        return Err(failure.hint("list them with `muster families list`"));
    }

    families.retain(|it| it.lacks_defaults && (named.is_empty() || named.contains(&it.name)));
    Ok(families)
}

async fn start(
    family: &api::Family,
    plan: &str,
    client: &Client,
    out: Output,
) -> Result<api::Rollout, Failure> {
    let request = api::PreviewRequest {
        family: family.name.clone(),
        revision: family.stable,
        plan: plan.to_owned(),
        with_defaults: true,
        ..Default::default()
    };
    let mut preview = preview::create(&request, client).await?;

    // The config is the stable one, so only what concerns the agents is news.
    preview
        .findings
        .retain(|it| it.kind() == FindingKind::Agents);
    if !preview.findings.is_empty() {
        let warnings = findings(&preview.findings, &out.stderr_style());
        notice(format_args!(
            "{}:\n{}",
            clean(&family.name),
            indent(&warnings, 2).trim_end()
        ));
    }

    let request = api::StartRolloutRequest {
        without_agents: preview.members == 0,
        preview: preview.id,
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    let action = format!("start a rollout of {}", overlays::subject(&family.name));
    client
        .call(&action, Rollouts::start_rollout, &request)
        .await
}

fn summary(started: &api::ListRolloutsResponse, _: &Style) -> String {
    if started.rollouts.is_empty() {
        return "no rollout was started".to_owned();
    }
    let row = |it: &api::Rollout| vec![clean(&it.family), clean(&it.id)];
    table(&["FAMILY", "ROLLOUT"], started.rollouts.iter().map(row))
}

/// Fails with the exit code of the first family that was not updated.
fn report(failed: &[(String, Failure)]) -> Result<(), Failure> {
    let Some((_, first)) = failed.first() else {
        return Ok(());
    };
    for (family, failure) in failed {
        notice(format_args!("{}: {failure}", clean(family)));
    }
    let what = format!(
        "{} did not get the defaults",
        overlays::families(failed.len())
    );
    Err(Failure::new(first.code(), what))
}
