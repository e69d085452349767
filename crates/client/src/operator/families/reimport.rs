//! `muster families reimport`: finds and imports the changes of the config that a family was imported from.

use std::path::PathBuf;

use formats::config_file::ConfigFile;
use formats::import::from_files;
use formats::import::pods::PodLists;
use formats::import::reimport::{self, Change, ChangeKind, Comparison, Side};
use itertools::Itertools;
use otelconfig::family::split_owner;
use proto::api::{self, get_manifest_request::Object};
use serde_json::json;

use crate::exit::{Code, Failure};
use crate::operator::change;
use crate::operator::client::{Client, Families};
use crate::operator::files::read_text;
use crate::output::{Output, notice};
use crate::render::text::clean;

const HELP: &str = "\
An imported family replaces the chart's config on its pods, so a later change of the chart has no effect.
Run --check in the chart's pipeline to notice one. Without --check, the command prints the family's
manifest with the chart's changes, or edits the file of -f. The family's own edits stay.

The values that `muster connect` wrote override your lists, such as extraEnvs. --check also fails if those
have changed since. Give it the output for your own values alone.

Examples:
  helm template otel ./chart -f values.yaml |
    muster families reimport prod-1-otel --from - --check --values prod-1-otel/values.yaml
  helm get manifest otel | muster families reimport prod-1-otel --from - | muster apply -f -
  muster families reimport prod-1-otel --from collector.yaml -f family.yaml    # needs no server";

const OTHER_PODS: &str = "the values of `muster connect` may override a change of the pods' variables, volumes or arguments";
const WRITE_VALUES: &str = "\
write them again with the command in their first line, and pass their file to this check with --values
give this check the chart's output for your own values alone";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub struct ReimportArgs {
    /// The imported family, with its role if it has several
    #[arg(value_name = "FAMILY[/ROLE]")]
    family: String,
    /// The chart's output, an OpenTelemetryCollector resource or a config; - for stdin (repeatable, in merge order)
    #[arg(long, value_name = "FILE", required = true)]
    from: Vec<PathBuf>,
    /// Name or key of the config, if the file has several
    #[arg(long, value_name = "NAME")]
    select: Option<String>,
    /// Edit this manifest, instead of printing the stored one
    #[arg(short, long)]
    pub file: Option<PathBuf>,
    /// Change nothing, and exit with 9 if the source has changes that the family lacks
    #[arg(long)]
    check: bool,
    /// The values that `muster connect` last wrote [default: compare with those that it first wrote]
    #[arg(long, value_name = "FILE")]
    values: Option<PathBuf>,
    /// Whose value an entry gets that both have changed
    #[arg(long, value_name = "SIDE", conflicts_with = "check")]
    prefer: Option<Preferred>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Preferred {
    Source,
    Family,
}

pub fn of_file(args: &ReimportArgs, out: Output) -> Result<(), Failure> {
    let path = args.file.clone().unwrap_or_default();
    let before = change::read_file(&path)?;
    let (comparison, has_other_pods) = compare(args, &before, false)?;
    if out.is_machine_readable() {
        out.item(&json!({"changes": comparison.changes}))?;
    }

    match merge(args, comparison, has_other_pods)? {
        Some(after) if after != before => change::write_files(&path, &before, &after, false, out),
        _ => Ok(()),
    }
}

pub async fn of_stored(args: ReimportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let (family, _) = split_owner(&args.family);
    let request = api::GetManifestRequest {
        object: Some(Object::Family(family.to_owned())),
        revision: 0,
    };
    let action = format!("read family {family}");
    let stored = client
        .call(&action, Families::get_manifest, &request)
        .await?;
    if stored.redacted && !args.check {
        return Err(Failure::new(
            Code::Permission,
            format!("family {family} has secrets that your role may not read"),
        )
        .hint("use an editor's token, or edit the family's file with -f"));
    }

    let before = api::Manifest {
        path: family.to_owned(),
        yaml: stored.yaml,
        ..Default::default()
    };
    let (comparison, has_other_pods) = compare(&args, &before, stored.redacted)?;
    let changes = json!(comparison.changes);
    let merged = merge(&args, comparison, has_other_pods);
    let manifest = merged.as_ref().ok().and_then(|it| Some(&it.as_ref()?.yaml));

    if out.is_machine_readable() {
        out.item(&json!({"changes": changes, "manifest": manifest}))?;
    } else if let Some(manifest) = manifest {
        out.text(manifest)?;
    }
    merged.map(drop)
}

fn failed(args: &ReimportArgs, why: &str) -> Failure {
    Failure::new(
        Code::Failed,
        clean(&format!("cannot reimport {}: {why}", args.family)),
    )
}

/// Also returns whether the values of `muster connect` may override a change of the pods.
fn compare<'m>(
    args: &ReimportArgs,
    manifest: &'m api::Manifest,
    is_redacted: bool,
) -> Result<(Comparison<'m>, bool), Failure> {
    let files: Vec<String> = args.from.iter().map(|it| read_text(it)).try_collect()?;
    let select = args.select.as_deref().unwrap_or_default();
    let source = from_files(&files, select, &[], 0).map_err(|why| failed(args, &why))?;
    let comparison = reimport::compare(manifest, &args.family, &source.config, is_redacted)
        .map_err(|why| failed(args, &why))?;

    let pods = files
        .iter()
        .find_map(|it| PodLists::of(&ConfigFile::read(it, select).ok()?));
    let is_current = match (pods, &args.values) {
        // Values from before 0.7.0 have no digest, so they must be written again once.
        (Some(pods), Some(path)) => pods.are_in_values(&read_text(path)?) == Some(true),
        (Some(pods), None) => comparison.has_pods(&pods) != Some(false),
        (None, Some(_)) => {
            return Err(failed(
                args,
                "--values needs a chart's output, with one workload that mounts the config",
            ));
        }
        (None, None) => true,
    };
    Ok((comparison, !is_current))
}

/// Names the changes, and returns the manifest that has them. `None` under `--check`.
fn merge(
    args: &ReimportArgs,
    comparison: Comparison<'_>,
    has_other_pods: bool,
) -> Result<Option<api::Manifest>, Failure> {
    let family = clean(&args.family);
    for change in &comparison.changes {
        notice(describe(change, comparison.has_record));
    }
    if has_other_pods && args.check {
        return Err(Failure::new(Code::NotCovered, OTHER_PODS).hint(WRITE_VALUES));
    }
    if let Some(path) = comparison.replaced_keys.first().filter(|_| args.check) {
        let message = format!(
            "the source's key in {} has no effect, because {family} uses a secret there",
            clean(&path.to_string())
        );
        let hint = "write the family's ${secret:NAME} in its place, and change the key with `muster secrets set NAME`";
        return Err(Failure::new(Code::NotCovered, message).hint(hint));
    }
    if comparison.changes.is_empty() {
        notice(format_args!("{family} has every change of its source"));
    } else if args.check {
        let message = format!(
            "the source has changes that do not take effect, because {family} replaces its config"
        );
        return Err(Failure::new(Code::NotCovered, message)
            .hint("import them: run this command without --check"));
    }
    if args.check {
        return Ok(None);
    }

    let side = match args.prefer {
        Some(Preferred::Source) => Side::Source,
        None if comparison.has_conflicts() => {
            return Err(Failure::new(
                Code::Conflict,
                format!("{family} and its source are in conflict"),
            )
            .hint("pass --prefer source, or edit the family as needed and pass --prefer family"));
        }
        _ => Side::Family,
    };
    comparison
        .merged(side)
        .map(Some)
        .map_err(|why| failed(args, &why))
}

fn describe(change: &Change, has_record: bool) -> String {
    let entry = clean(&change.entry);
    match change.kind {
        ChangeKind::Added => format!("the source adds {entry}"),
        ChangeKind::Changed => format!("the source changes {entry}"),
        ChangeKind::Removed => format!("the source removes {entry}"),
        ChangeKind::Conflict if has_record => {
            format!("conflict: both have changed {entry}, or a secret in it differs")
        }
        ChangeKind::Conflict => {
            format!("conflict: {entry} differs, and the family has no record of what was imported")
        }
    }
}
