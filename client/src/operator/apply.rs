//! `muster apply`: sends manifests to be stored, all or nothing. Nothing is delivered by it, unless a source may
//! activate what it writes.

use std::path::PathBuf;

use clap::Args;
use proto::api;
use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, idempotency_key};
use crate::output::{Output, talk};
use crate::render::applied as render;
use crate::render::text::{clean, plural};

const EXAMPLES: &str = "\
For a directory, the *.yaml, *.yml and *.json files are read in sorted order. Subdirectories are not
read. Files that are not manifests, such as kustomization.yaml, are skipped with a note.
Files that a manifest references (configFile, baselineFile) must be in or below its directory.

The command fails if a revision fails validation. With --draft, the revision is stored as a draft
that you can inspect and preview but not roll out. `muster families validate` checks it again.

With --source, objects that the source owns but the manifests omit are removed; their agents keep
their current config. Use --dry-run to check first, or --keep-gone to keep those objects.

Examples:
  muster apply -f fleet/
  muster apply -f pii-redaction.yaml --dry-run
  muster apply -f pii-redaction.yaml --draft
  muster apply -f fleet/ --source platform-git --commit \"$(git rev-parse HEAD)\" --activate
  kustomize build . | muster apply -f -";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ApplyArgs {
    /// Manifest file, directory of manifests, or - for stdin (repeatable)
    #[arg(short, long, required = true, value_name = "FILE|DIR")]
    pub file: Vec<PathBuf>,
    /// Show what would change without storing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Store revisions that fail validation as drafts, which cannot be rolled out
    #[arg(long, conflicts_with = "activate")]
    pub draft: bool,
    /// Note to store with the new revisions
    #[arg(long, default_value = "", hide_default_value = true)]
    pub note: String,
    /// Apply as this source, and remove its objects that are missing from the manifests
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub source: Option<String>,
    /// Keep the source's objects that are missing from the manifests
    #[arg(long, requires = "source")]
    pub keep_gone: bool,
    /// Source commit to record with the new revisions
    #[arg(
        long,
        value_name = "SHA",
        requires = "source",
        default_value = "",
        hide_default_value = true
    )]
    pub commit: String,
    /// Start rollouts of new revisions, using the source's plan
    #[arg(long)]
    pub activate: bool,
}

// === impl ApplyArgs ===

impl ApplyArgs {
    /// Refuses what cannot be, before a file is read.
    pub fn check(&self) -> Result<(), Failure> {
        if self.activate && self.source.is_none() {
            return Err(Failure::usage(
                "--activate requires --source: it starts rollouts with the source's plan",
            )
            .hint(
                "apply, and then: muster rollout start FAMILY\nor name the source: --source NAME",
            ));
        }
        Ok(())
    }
}

/// Sends them.
pub async fn run(
    args: ApplyArgs,
    manifests: Vec<api::Manifest>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let ApplyArgs {
        file: _,
        dry_run,
        draft,
        note,
        source,
        keep_gone,
        commit,
        activate,
    } = args;
    let request = api::ApplyRequest {
        manifests,
        idempotency_key: idempotency_key(),
        dry_run,
        note,
        source: source.unwrap_or_default(),
        keep_gone,
        commit,
        activate,
        draft,
        ..Default::default()
    };
    let answer = client
        .call("apply the manifests", async || {
            match client.families().apply(request.clone()).await {
                Err(status) => Err(in_full(status, &request, client).await),
                applied => applied,
            }
        })
        .await?;
    out.show(&answer, render::applied)?;
    if dry_run {
        talk("dry run: nothing was stored");
        return Ok(());
    }
    if let Some(next) = next(&answer) {
        talk(next);
    }
    verdict(&answer)
}

/// Fetches the errors and the patch that did not fit into the status.
async fn in_full(status: Status, request: &api::ApplyRequest, client: &Client) -> Status {
    if !status
        .metadata()
        .contains_key(proto::operator::TRUNCATED_HEADER)
    {
        return status;
    }
    match client
        .families()
        .explain_apply(request.clone())
        .await
        .map(tonic::Response::into_inner)
    {
        Ok(full) if !full.errors.is_empty() => Status::new(
            status.code(),
            format!("{}\n{}", full.errors.join("\n"), full.patch),
        ),
        _ => status,
    }
}

/// Changes that make a revision, or make something of one.
const NEW: [&str; 3] = ["created", "new revision", "validated"];

/// What a person does next: look at what a rollout would do, where none was started.
fn next(answer: &api::ApplyResponse) -> Option<String> {
    let mut results = answer.results.iter();
    if answer
        .results
        .iter()
        .any(|result| !result.rollout.is_empty())
    {
        return Some("follow them: muster rollout list --open".to_owned());
    }
    let new = results.find(|r| r.kind == "Family" && NEW.contains(&r.change.as_str()))?;
    let family = clean(&new.name);
    let next = format!("nothing was delivered; next: muster preview {family}");
    Some(match new.draft {
        true => format!(
            "{next}\nfix the errors and apply it again, or run: muster families validate {family}"
        ),
        false => next,
    })
}

/// Everything is stored; a rollout that was asked for and not started fails the command, so that a pipeline sees it.
fn verdict(answer: &api::ApplyResponse) -> Result<(), Failure> {
    let refused = answer.results.iter().filter(|r| !r.not_started.is_empty());
    let refused: Vec<String> = refused
        .map(|r| format!("{}: {}", clean(&r.name), clean(&r.not_started)))
        .collect();
    if refused.is_empty() {
        return Ok(());
    }
    let rollouts = plural(refused.len() as u64, "rollout");
    Err(Failure::new(
        Code::Conflict,
        format!("everything was stored, but {rollouts} requested by --activate did not start"),
    )
    .hint(refused.join("\n")))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Cli;
    use crate::operator::Operator;

    fn parsed(options: &str) -> Option<ApplyArgs> {
        let line = format!("muster apply -f a.yaml {options}");
        match Cli::try_parse_from(line.split_whitespace()).ok()?.command {
            Operator::Apply(args) => Some(args),
            _ => None,
        }
    }

    fn answer(change: &str, rollout: &str, not_started: &str) -> api::ApplyResponse {
        let result = api::apply_response::Result {
            kind: "Family".into(),
            name: "pii".into(),
            change: change.into(),
            rollout: rollout.into(),
            not_started: not_started.into(),
            ..Default::default()
        };
        api::ApplyResponse {
            results: vec![result],
        }
    }

    #[test]
    fn activation_without_a_source_is_refused_with_the_way_out() {
        let failure = parsed("--activate").unwrap().check().unwrap_err();
        assert_eq!(failure.code(), Code::Usage);
        assert!(
            failure.to_string().contains("muster rollout start FAMILY"),
            "{failure}"
        );
        assert!(parsed("--activate --source git").unwrap().check().is_ok());
    }

    #[test]
    fn what_belongs_to_a_source_wants_one() {
        for refused in ["--keep-gone", "--commit abc", "--source="] {
            assert!(parsed(refused).is_none(), "{refused}");
        }
        assert!(parsed("--source git --keep-gone --commit abc").is_some());
        assert!(parsed("--source git --draft").unwrap().draft);
        assert!(parsed("--source git --draft --activate").is_none());
    }

    #[test]
    fn rollout_that_did_not_start_fails_the_command() {
        let failure = verdict(&answer("new revision", "", "rollout r1 is open")).unwrap_err();
        assert_eq!(failure.code(), Code::Conflict);
        assert!(
            failure.to_string().contains("pii: rollout r1 is open"),
            "{failure}"
        );
        assert!(verdict(&answer("new revision", "r1", "")).is_ok());
    }

    #[test]
    fn next_is_a_preview_unless_rollouts_were_started() {
        let said = |change, rollout| next(&answer(change, rollout, ""));
        assert!(said("created", "").unwrap().ends_with("muster preview pii"));
        assert!(said("new revision", "r1").unwrap().contains("rollout list"));
        assert_eq!(said("unchanged", ""), None);
        assert_eq!(said("pruned", ""), None);
        let mut draft = answer("created", "", "");
        draft.results[0].draft = true;
        let said = next(&draft).unwrap();
        assert!(said.ends_with("muster families validate pii"), "{said}");
    }
}
