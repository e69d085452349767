//! `muster diff`: shows what applying and activating manifests would do, without storing anything.

use std::path::PathBuf;

use clap::Args;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Authoring, Client};
use crate::operator::content::{self, SampleArgs};
use crate::operator::{manifests, names};
use crate::output::{Format, Output, spinner};
use crate::render::diff::{self as render, Diff, Verdict};
use crate::render::text::plural;
use crate::render::{Style, markdown, preview};

const EXAMPLES: &str = "\
Needs only a viewer's token. Exits with 1 if the manifests would be refused, with 4 if a rollout
would not start, and otherwise with 0, whether or not anything differs.

Examples:
  muster diff -f fleet/ --source platform-git
  muster diff -f fleet/ --source platform-git -o markdown > comment.md
  muster diff -f pii-redaction.yaml --plan careful
  muster diff -f hosts.yaml --sample /var/log/app.log --otelcol /usr/bin/otelcol-contrib";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct DiffArgs {
    /// Manifest file, directory of manifests, or - for stdin (repeatable)
    #[arg(short, long, required = true, value_name = "FILE|DIR")]
    pub file: Vec<PathBuf>,
    /// Compare as this source, whose objects are removed if the manifests omit them
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    source: Option<String>,
    /// Keep the source's objects that are missing from the manifests
    #[arg(long, requires = "source")]
    keep_gone: bool,
    /// Rollout plan [default: the source's, or waves of 1, 1%, 10%, 50%, rest]
    #[arg(long, default_value = "", hide_default_value = true)]
    plan: String,
    #[command(flatten)]
    samples: SampleArgs,
}

pub async fn run(
    args: DiffArgs,
    manifests: Vec<api::Manifest>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let request = api::DiffManifestsRequest {
        manifests,
        source: args.source.unwrap_or_default(),
        keep_gone: args.keep_gone,
        plan: args.plan,
        ..Default::default()
    };
    let spinner = spinner("comparing the manifests");
    let response = client
        .call("compare the manifests", Authoring::diff_manifests, &request)
        .await;
    spinner.finish_and_clear();
    let response = response?;
    let content = review(&response, &request.manifests, &args.samples, client).await?;
    let previews = response.objects.iter().filter_map(|it| it.preview.as_ref());
    let names = names::lookup(previews.flat_map(preview::examples), client, out).await;
    let verdict = Verdict::of(&response);
    let diff = Diff { response, content };
    let shown = match out.format() {
        Format::Markdown => {
            let style = Style {
                names,
                ..Style::default()
            };
            out.text(&markdown::comment(&diff, &style))
        }
        _ => out.show_named(&diff, names, render::text),
    };
    // A closed pipe must not turn a refusal into success.
    match verdict {
        Verdict::Invalid => Err(Failure::new(Code::Failed, "the manifests would be refused")),
        Verdict::Refused(rollouts) => {
            let message = format!("{} would not start", plural(rollouts, "rollout"));
            Err(Failure::new(Code::Conflict, message))
        }
        Verdict::Passes => shown,
    }
}

/// What each changed family's edit does to records.
async fn review(
    response: &api::DiffManifestsResponse,
    manifests: &[api::Manifest],
    samples: &SampleArgs,
    client: &Client,
) -> Result<Vec<api::ReviewContentResponse>, Failure> {
    let edited = response
        .objects
        .iter()
        .filter(|it| it.revisions.as_ref().is_some_and(|it| it.from != 0));
    let mut all = Vec::new();
    for family in edited.filter_map(|it| Some(&it.result.as_ref()?.name)) {
        if let Some(manifest) = manifests
            .iter()
            .find(|it| manifests::has_family(it, family))
        {
            all.push(content::review(manifest, family, samples, client).await?);
        }
    }
    Ok(all)
}
