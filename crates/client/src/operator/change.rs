//! What `muster add` and `muster remove` do with an edited manifest: preview, store and roll it out, or write its files.
//!
//! Nothing is stored before the user has confirmed. A revision that stayed behind would ship with the next edit.

pub mod tenant;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use itertools::Itertools;
use proto::api;
use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::client::{Authoring, Client, Families, Rollouts, idempotency_key};
use crate::operator::files::Replacement;
use crate::operator::moment::revision;
use crate::operator::rollout::{self, Until};
use crate::operator::{content, manifests, names, preview, result, start, watch};
use crate::output::{Output, can_ask, confirm, notice, spinner};
use crate::render::text::{clean, clean_patch, shell_quote};
use crate::render::{self, frame};

/// Those that `-f` conflicts with.
pub const ROLLOUT_OPTIONS: [&str; 4] = ["plan", "reach", "no_wait", "revision"];

const DRY_RUN: &str = "dry run: nothing was changed";

/// How long the search for a small patch of one file may take.
const DIFF_TIME: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct ChangeArgs {
    /// Print the preview, or with -f the patch, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Revision to build on; required while a stored edit is not rolled out [default: the one that the agents run]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    pub revision: u64,
    /// Rollout plan [default: waves of 1, 1%, 10%, 50%, rest]
    #[arg(long)]
    plan: Option<String>,
    /// Confirm the preview's agent count (required above the reach limit)
    #[arg(long, value_name = "N")]
    reach: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Return as soon as the rollout has started
    #[arg(long)]
    pub no_wait: bool,
    /// Try the change on this collector, so that samples stay on this host [default: the server's collector]
    #[arg(long, value_name = "BINARY")]
    pub otelcol: Option<PathBuf>,
    #[command(flatten)]
    until: Until,
}

pub fn warn(warnings: &[String]) {
    for warning in warnings {
        notice(format_args!("warning: {}", clean(warning)));
    }
}

/// Returns the ID of the rollout that delivers the change, once it has completed or with `--no-wait` started. `None` after
/// a dry run, or if the agents have the change already.
pub async fn roll_out(
    rendered: &api::RenderRecipeResponse,
    note: String,
    args: &ChangeArgs,
    client: &Client,
    out: Output,
) -> Result<Option<String>, Failure> {
    if args.dry_run {
        if rendered.changed {
            dry_run(rendered, args, client, out).await?;
        }
        return Ok(None);
    }

    let started = match (rendered.changed, rendered.rollout.as_str()) {
        (true, _) => Box::pin(confirm_and_start(rendered, note, args, client, out)).await?,
        (false, "") => return Ok(None),
        (false, open) => rollout::read(client, open).await?,
    };
    let id = started.id.clone();
    match args.no_wait {
        true => out.show(&started, frame::detail)?,
        false => {
            let rates = async |notes| result::print_first_rates(&id, client, notes).await;
            Box::pin(watch::run_beside(started, args.until, client, out, rates)).await?;
        }
    }
    Ok(Some(id))
}

async fn dry_run(
    rendered: &api::RenderRecipeResponse,
    args: &ChangeArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let (shown, refusal) = rehearse(rendered, args, client).await?;
    let names = names::lookup(render::preview::examples(&shown), client, out).await;
    out.show_named(&shown, names, |it, style| {
        render::preview::preview(it, false, style)
    })?;
    print_content(rendered, vec![], args, client, out).await?;

    notice(DRY_RUN);
    refusal.map_or(Ok(()), Err)
}

/// Prints what the change does to the samples, or else to generated records.
pub async fn print_content(
    rendered: &api::RenderRecipeResponse,
    samples: Vec<api::SampleFile>,
    args: &ChangeArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    if let Some(manifest) = &rendered.manifest {
        let review = content::review_samples(
            manifest,
            &rendered.family,
            samples,
            args.otelcol.as_deref(),
            client,
        );
        content::print(&Box::pin(review).await?, out);
    }
    Ok(())
}

async fn confirm_and_start(
    rendered: &api::RenderRecipeResponse,
    note: String,
    args: &ChangeArgs,
    client: &Client,
    out: Output,
) -> Result<api::Rollout, Failure> {
    if !args.yes && !can_ask() {
        return Err(Failure::usage(
            "starting a rollout needs confirmation, but there is no terminal",
        )
        .hint("pass --yes, --dry-run to see the preview, or -f FILE to edit a manifest"));
    }
    let (shown, refusal) = rehearse(rendered, args, client).await?;
    start::print_preview(&shown, client, out).await;
    refusal.map_or(Ok(()), Err)?;
    print_content(rendered, vec![], args, client, out).await?;
    confirm(args.yes, &start::full_question(&shown, false))?;

    let family = &rendered.family;
    let apply = api::ApplyRequest {
        manifests: Vec::from_iter(rendered.manifest.clone()),
        note,
        expected_revisions: [(family.clone(), rendered.latest_revision)].into(),
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    let applied = client
        .call(&format!("store family {family}"), Families::apply, &apply)
        .await?;

    let wanted = api::PreviewRequest {
        family: family.clone(),
        revision: applied.results.first().map_or(0, |it| it.revision),
        plan: args.plan.clone().unwrap_or_default(),
        ..Default::default()
    };
    let saved = preview::create(&wanted, client).await?;
    if shows_more(&saved, &shown) {
        notice("the fleet has changed since that preview");
        start::print_preview(&saved, client, out).await;
        let stays = format!("r{} is stored, and not rolled out", saved.revision);
        confirm(args.yes, &start::full_question(&saved, false))
            .map_err(|_| Failure::new(Code::Failed, format!("not confirmed; {stays}")))?;
    }

    let request = api::StartRolloutRequest {
        family: wanted.family,
        revision: wanted.revision,
        plan: wanted.plan,
        preview: saved.id,
        reach: args.reach.unwrap_or_default(),
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    client
        .call(
            &format!("start a rollout of {family}"),
            Rollouts::start_rollout,
            &request,
        )
        .await
}

/// The preview of the unstored manifest, and the first reason why its rollout would not start.
async fn rehearse(
    rendered: &api::RenderRecipeResponse,
    args: &ChangeArgs,
    client: &Client,
) -> Result<(api::PreviewResponse, Option<Failure>), Failure> {
    let family = &rendered.family;
    let request = api::DiffManifestsRequest {
        manifests: Vec::from_iter(rendered.manifest.clone()),
        plan: args.plan.clone().unwrap_or_default(),
        start: true,
        reach: args.reach.unwrap_or_default(),
        ..Default::default()
    };
    let spinner = spinner(&format!("previewing {family}"));
    let response = client
        .call(
            &format!("preview {family}"),
            Authoring::diff_manifests,
            &request,
        )
        .await;
    spinner.finish_and_clear();

    let mut response = response?;
    let Some(object) = response.objects.pop() else {
        let errors = response.errors.iter().map(|it| clean(it)).join("\n  ");
        return Err(Failure::new(
            Code::Failed,
            format!("cannot store family {}: {errors}", clean(family)),
        ));
    };

    let action = format!("start a rollout of {}", clean(family));
    let refusal = object
        .start_errors
        .first()
        .map(|it| Failure::from_status(&action, &Status::new(it.code.into(), &it.message)));
    match object.preview {
        Some(shown) => Ok((shown, refusal)),
        None => Err(refusal.unwrap_or_else(|| {
            Failure::new(
                Code::Failed,
                format!("cannot {action}: the server sent no preview"),
            )
        })),
    }
}

/// Whether the stored preview has something that the user has not confirmed.
fn shows_more(saved: &api::PreviewResponse, confirmed: &api::PreviewResponse) -> bool {
    let is_new =
        |group: &api::DiffGroup| confirmed.groups.iter().all(|it| it.digest != group.digest);
    saved.groups.iter().any(is_new)
        || saved.members > confirmed.reach_limit.max(confirmed.members)
        || saved
            .conflicts
            .iter()
            .any(|it| !confirmed.conflicts.contains(it))
        || (saved.takeover_counts.iter()).any(|it| !confirmed.takeover_counts.contains(it))
}

/// A manifest with the configs that it references.
pub fn read_file(path: &Path) -> Result<api::Manifest, Failure> {
    let not_a_manifest = || {
        Failure::usage(format!("{} is not a file", path.display()))
            .hint("pass the family's manifest to -f")
    };
    if !path.is_file() {
        return Err(not_a_manifest());
    }
    manifests::read_all(&[path.to_owned()])?
        .pop()
        .ok_or_else(not_a_manifest)
}

/// Writes only files that were read, and replaces none until all are written.
pub fn write_files(
    path: &Path,
    before: &api::Manifest,
    after: &api::Manifest,
    dry_run: bool,
    out: Output,
) -> Result<(), Failure> {
    let mut edits = Vec::new();
    if after.yaml != before.yaml {
        edits.push((path.canonicalize()?, &before.yaml, &after.yaml));
    }
    for (name, old) in &before.files {
        if let Some(new) = after.files.get(name).filter(|it| *it != old) {
            let config = path.with_file_name(name).canonicalize()?;
            if let Some(other) = manifests::sharing::other_manifest(&config, &path.canonicalize()?)
            {
                let why = format!(
                    "{} also uses `{name}`, so an edit would change other agents",
                    other.display()
                );
                return Err(
                    Failure::new(Code::Failed, clean(&why)).hint("give this role its own copy")
                );
            }
            edits.push((config, old, new));
        }
    }

    if dry_run {
        let patch = |(target, old, new): &(PathBuf, &String, &String)| {
            let hunks = manifest::text_diff::unified(old, new, Instant::now() + DIFF_TIME);
            format!("--- {0}\n+++ {0}\n{hunks}", target.display())
        };
        out.text(&clean_patch(&String::from_iter(edits.iter().map(patch))))?;
        notice(DRY_RUN);
        return Ok(());
    }

    let mut written = Vec::new();
    for (target, _, text) in &edits {
        let mut file = Replacement::new(target)?;
        file.write(text.as_bytes())?;
        file.keep_access()?;
        written.push((target, file));
    }
    for (target, file) in written {
        file.finish()?;
        notice(format_args!("edited {}", target.display()));
    }
    notice(format_args!(
        "review it: muster diff -f {}",
        shell_quote(&before.path)
    ));
    Ok(())
}
