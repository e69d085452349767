//! `muster apply`: stores manifests atomically. Agents get nothing unless `--activate` starts rollouts.

mod wait;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use proto::api;
use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, idempotency_key};
use crate::output::{Output, notice};
use crate::render::applied as render;
use crate::render::text::{clean, plural};

const EXAMPLES: &str = "\
For a directory, the *.yaml, *.yml and *.json files are read in sorted order. Subdirectories are not
read. Files that are not manifests, such as kustomization.yaml, are skipped with a note.
Files that a manifest references (such as configFile) must be in or below its
directory.

The command fails if a revision fails validation. With --draft, the revision is stored as a draft
that you can inspect and preview but not roll out. `muster families validate` checks it again.

With --source, objects that the source owns but the manifests omit are removed; their agents keep
their current config. Use `muster diff` to check first, or --keep-gone to keep those objects.

With --wait, the command succeeds only once every family and overlay in the manifests is rolled out.
It also waits for rollouts that an earlier run started, and fails for a revision that was rolled back.

Examples:
  muster apply -f fleet/
  muster apply -f pii-redaction.yaml --dry-run
  muster apply -f pii-redaction.yaml --draft
  muster apply -f fleet/ --source platform-git --commit \"$(git rev-parse HEAD)\" --activate --wait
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
    /// Generate the configs of `durability` and `sensitive` again, even if their manifests are unchanged
    #[arg(long, visible_alias = "refresh")]
    pub refresh_patterns: bool,
    /// Note to store with the new revisions
    #[arg(long, default_value = "", hide_default_value = true)]
    pub note: String,
    /// Apply as this source, and remove its objects that are missing from the manifests
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub source: Option<String>,
    /// Keep the source's objects that are missing from the manifests
    #[arg(long, requires = "source")]
    pub keep_gone: bool,
    /// Source commit to record with the new revisions; one that the source has moved on from is refused
    #[arg(
        long,
        value_name = "SHA",
        requires = "source",
        default_value = "",
        hide_default_value = true
    )]
    pub commit: String,
    /// Apply the commit although the source has applied a later one
    #[arg(long, requires = "commit")]
    pub allow_earlier_commit: bool,
    /// Start rollouts of new revisions, using the source's plan
    #[arg(long)]
    pub activate: bool,
    /// Watch the rollouts until they end; exits with 7 unless all complete
    #[arg(short, long, requires = "activate", conflicts_with = "dry_run")]
    pub wait: bool,
    /// Stop waiting and exit with 7 after this long, e.g. 90s or 2h; the rollouts continue
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = proto::duration::parse)]
    pub timeout: Option<Duration>,
}

impl ApplyArgs {
    /// Checks the combination of flags before any file is read.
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

pub async fn run(
    args: ApplyArgs,
    manifests: Vec<api::Manifest>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let request = api::ApplyRequest {
        manifests,
        idempotency_key: idempotency_key(),
        dry_run: args.dry_run,
        note: args.note,
        source: args.source.unwrap_or_default(),
        keep_gone: args.keep_gone,
        commit: args.commit,
        allow_earlier_commit: args.allow_earlier_commit,
        activate: args.activate,
        draft: args.draft,
        refresh_patterns: args.refresh_patterns,
        ..Default::default()
    };
    let apply = async |families: &mut Families, request: api::ApplyRequest| match families
        .apply(request.clone())
        .await
    {
        Err(status) => Err(untruncated(status, request, families).await),
        applied => applied,
    };
    let response = client.call("apply the manifests", apply, &request).await?;
    let shown = out.show(&response, render::applied);
    if let Some(note) = render::not_checked(&response.results) {
        notice(note);
    }
    if args.wait {
        wait::for_rollouts(&response, &request.source, args.timeout, client, out).await?;
        return check_started(&response).and(shown);
    }
    shown?;
    if args.dry_run {
        notice("dry run: nothing was stored");
        return Ok(());
    }
    if let Some(hint) = next_step(&response) {
        notice(hint);
    }
    check_started(&response)
}

/// A gRPC status has limited room. If the server truncated it, this fetches all errors and the patch.
async fn untruncated(
    status: Status,
    request: api::ApplyRequest,
    families: &mut Families,
) -> Status {
    if !status
        .metadata()
        .contains_key(proto::operator::TRUNCATED_HEADER)
    {
        return status;
    }
    let explained = families.explain_apply(request).await;
    match explained.map(tonic::Response::into_inner) {
        Ok(full) if !full.errors.is_empty() => Status::new(
            status.code(),
            format!("{}\n{}", full.errors.join("\n"), full.patch),
        ),
        _ => status,
    }
}

/// The values of `change` after which a revision is ready to preview.
const NEW: [&str; 3] = ["created", "new revision", "validated"];

/// Suggests the command to run next.
pub fn next_step(response: &api::ApplyResponse) -> Option<String> {
    let results = response.results.iter();
    if results.clone().any(|result| !result.rollout.is_empty()) {
        return Some("follow the rollouts: muster rollout list --open".to_owned());
    }
    let is_new = |r: &&api::apply_response::Result| NEW.contains(&r.change.as_str());
    let new = |kind: &str| results.clone().filter(is_new).find(|r| r.kind == kind);
    // Only a family can be a draft, and its errors matter more than the next step of an overlay.
    let family = new("Family");
    if let Some(overlay) = new("Overlay").filter(|_| family.is_none_or(|it| !it.draft)) {
        let name = clean(&overlay.name);
        return Some(format!(
            "nothing was delivered; next: muster rollout start overlay/{name}"
        ));
    }
    if let Some(tenant) = new("Tenant").filter(|_| family.is_none()) {
        return Some(format!(
            "next: muster rollout start tenant/{} --wait",
            clean(&tenant.name)
        ));
    }
    let Some(new) = family else {
        let mut policies = results.filter(|r| r.kind == "Policy");
        let policy = policies.find(|r| ["created", "changed"].contains(&r.change.as_str()))?;
        let name = clean(&policy.name);
        return Some(format!("next: muster compliance --rule policy/{name}"));
    };
    let family = clean(&new.name);
    let next = format!("nothing was delivered; next: muster preview {family}");
    Some(match new.draft {
        true => format!(
            "{next}\nfix the errors and apply it again, or run: muster families validate {family}"
        ),
        false => next,
    })
}

/// Fails if `--activate` could not start a rollout, so that a CI job notices. The manifests stay stored.
fn check_started(response: &api::ApplyResponse) -> Result<(), Failure> {
    let refused = response
        .results
        .iter()
        .filter(|r| !r.not_started.is_empty());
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

    fn response(change: &str, rollout: &str, not_started: &str) -> api::ApplyResponse {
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
    fn activation_without_a_source_is_refused_with_a_hint() {
        let failure = parsed("--activate").unwrap().check().unwrap_err();
        assert_eq!(failure.code(), Code::Usage);
        assert!(
            failure.to_string().contains("muster rollout start FAMILY"),
            "{failure}"
        );
        assert!(parsed("--activate --source git").unwrap().check().is_ok());
    }

    #[test]
    fn source_options_require_a_source() {
        for refused in ["--keep-gone", "--commit abc", "--source="] {
            assert!(parsed(refused).is_none(), "{refused}");
        }
        assert!(parsed("--source git --keep-gone --commit abc").is_some());
        assert!(parsed("--source git --draft").unwrap().draft);
        assert!(parsed("--source git --draft --activate").is_none());
        assert!(parsed("--source git --activate --wait --timeout 1h").is_some());
        for refused in [
            "--wait",
            "--activate --timeout 1h",
            "--activate --wait --dry-run",
        ] {
            assert!(
                parsed(&format!("--source git {refused}")).is_none(),
                "{refused}"
            );
        }
    }

    #[test]
    fn rollout_that_did_not_start_fails_the_command() {
        let failure =
            check_started(&response("new revision", "", "rollout r1 is open")).unwrap_err();
        assert_eq!(failure.code(), Code::Conflict);
        assert!(
            failure.to_string().contains("pii: rollout r1 is open"),
            "{failure}"
        );
        assert!(check_started(&response("new revision", "r1", "")).is_ok());
    }

    #[test]
    fn an_overlay_is_rolled_out_next_and_a_policy_checked() {
        for (kind, change, next) in [
            ("Overlay", "created", "muster rollout start overlay/pii"),
            ("Policy", "changed", "muster compliance --rule policy/pii"),
        ] {
            let mut response = response(change, "", "");
            response.results[0].kind = kind.into();
            assert!(next_step(&response).unwrap().ends_with(next));
            response.results[0].change = "unchanged".into();
            assert_eq!(next_step(&response), None);
        }
    }

    #[test]
    fn next_is_a_preview_unless_rollouts_were_started() {
        let hint = |change, rollout| next_step(&response(change, rollout, ""));
        assert!(hint("created", "").unwrap().ends_with("muster preview pii"));
        assert!(hint("new revision", "r1").unwrap().contains("rollout list"));
        assert_eq!(hint("unchanged", ""), None);
        assert_eq!(hint("pruned", ""), None);
        let mut draft = response("created", "", "");
        draft.results[0].draft = true;
        let hint = next_step(&draft).unwrap();
        assert!(hint.ends_with("muster families validate pii"), "{hint}");
    }
}
