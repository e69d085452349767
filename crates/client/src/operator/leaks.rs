//! `muster leaks`: how much sensitive data leaves the collectors, and where.

use std::path::{Path, PathBuf};

use clap::Args;
use fleet::usage::counts::KEPT_MS;
use proto::api::{self, Protection};

use crate::exit::{Code, Failure};
use crate::operator::certificate::export_period;
use crate::operator::client::{Client, Overlays, Proof, idempotency_key};
use crate::operator::moment::{Moment, millis};
use crate::output::{Output, notice, now_ms, warn_unreadable};
use crate::render::leaks as render;
use crate::render::overlays::PREFIX;
use crate::render::text::{clean, plural};

const DEFAULT_LIMIT: u32 = 50;
/// The most that the server lists.
const LIMIT_MAX: u32 = 10_000;
/// Agents that an error names.
const NAMED_MAX: usize = 10;

const EXAMPLES: &str = "\
Gives the verdict for each overlay with spec.sensitive: protected, exposed or unknown. Exits with 9 if
a match left or a pipeline could export without masking. Otherwise it exits with 3 if there is no such
overlay, and with 10 if the verdict is unknown or does not cover all that was asked for. With
--certificate or --html, it exits with 0 once they are written.

Examples:
  muster leaks
  muster leaks personal-data --family checkout --since 10m --all
  muster leaks --since 2026-07-01 --until 2026-10-01 --certificate q3.json --html q3.html
  muster leaks --explain exposed-pinned-1788000000 --reason 'SEC-142: the backend was purged'
  muster leaks -o json | jq '.overlays[].verdict.headline'";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct LeaksArgs {
    /// Only this overlay
    overlay: Option<String>,
    /// Only agents that match this selector
    #[arg(short = 'l', long)]
    selector: Option<String>,
    /// Only agents of this family
    #[arg(long)]
    family: Option<String>,
    /// Start of the period: a date or a time in UTC, or a duration before now
    #[arg(long, default_value = "1h", value_name = "TIME", value_parser = start)]
    since: Moment,
    /// End of the period, which it does not include [default: now]
    #[arg(long, value_name = "TIME", value_parser = Moment::parse, requires = "since")]
    until: Option<Moment>,
    /// Write the period's signed certificate to this file, and print its summary
    #[arg(long, value_name = "FILE", conflicts_with_all = ["selector", "all", "limit"])]
    certificate: Option<PathBuf>,
    /// Write that certificate to this file as a page
    #[arg(long, value_name = "FILE", conflicts_with_all = ["selector", "all", "limit"])]
    html: Option<PathBuf>,
    /// Also list the agents that are clean
    #[arg(long)]
    all: bool,
    /// Maximum number of agents to list, up to 10,000 [default: 50; 10,000 with -o json or yaml]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(LIMIT_MAX)))]
    limit: Option<u32>,
    /// Attach an explanation to this incident. It is audited and signed, and changes no verdict
    #[arg(long, value_name = "ID", requires = "reason", conflicts_with_all = ["certificate", "html"])]
    explain: Option<String>,
    /// The explanation
    #[arg(long, value_name = "TEXT", requires = "explain")]
    reason: Option<String>,
}

fn start(text: &str) -> Result<Moment, String> {
    match Moment::parse(text)? {
        Moment::Ago(ago) if millis(ago) < 1_000 => Err("must be at least 1s".to_owned()),
        moment => Ok(moment),
    }
}

pub async fn run(args: LeaksArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Some((id, text)) = args.explain.zip(args.reason) {
        let request = api::ExplainIncidentRequest {
            overlay: args.overlay.unwrap_or_default(),
            id,
            text,
            idempotency_key: idempotency_key(),
        };
        let incident = client
            .call("explain the incident", Overlays::explain_incident, &request)
            .await?;
        if !incident
            .explanations
            .iter()
            .any(|it| it.text == request.text.trim())
        {
            crate::output::notice(
                "Part of the explanation looked like a secret, and was hidden. To keep it, reword it and explain again.",
            );
        }
        return out.show(&incident, render::incidents::incident);
    }

    // To the server, 0 means that no time was given.
    let at_ms = |moment: Moment| moment.at_ms(now_ms()).max(1);
    let (period_ms, since_ms) = match (args.since, args.until) {
        (Moment::Ago(ago), None) => (millis(ago), 0),
        (since, _) => (0, at_ms(since)),
    };
    let request = api::GetLeaksRequest {
        overlay: args.overlay.unwrap_or_default(),
        selector: args.selector.unwrap_or_default(),
        family: args.family.unwrap_or_default(),
        period_ms,
        since_ms,
        until_ms: args.until.map_or(0, at_ms),
        limit: args.limit.unwrap_or(match out.is_machine_readable() {
            true => LIMIT_MAX,
            false => DEFAULT_LIMIT,
        }),
        list_clean: args.all,
        history: false,
    };
    let files = [args.certificate.as_deref(), args.html.as_deref()];
    if files != [None; 2] {
        return certify(request, files, client, out).await;
    }
    let leaks = client
        .call("read the counts", Overlays::get_leaks, &request)
        .await?;
    show(&leaks, (1..=KEPT_MS).contains(&period_ms), args.all, out)
}

/// `is_recent`: the period is the last hour, or less.
fn show(leaks: &api::Leaks, is_recent: bool, all: bool, out: Output) -> Result<(), Failure> {
    warn_unreadable(&leaks.unreadable);
    out.show(leaks, |it, style| render::report(it, all, style))?;
    let wants_all = all || out.is_machine_readable() || out.style().wide;
    let is_cut = |it: &api::OverlayLeaks| it.unlisted > 0 && (wants_all || !render::is_settled(it));
    if leaks.overlays.iter().any(is_cut) {
        notice("not all agents are listed; raise --limit, or narrow it with -l or --family");
    }
    outcome(leaks, is_recent)
}

async fn certify(
    asked: api::GetLeaksRequest,
    files: [Option<&Path>; 2],
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    if files[0] == files[1] {
        return Err(Failure::usage(
            "--certificate and --html name the same file",
        ));
    }
    let request = api::ExportPeriodCertificateRequest {
        overlay: asked.overlay,
        family: asked.family,
        period_ms: asked.period_ms,
        since_ms: asked.since_ms,
        until_ms: asked.until_ms,
        format: api::CertificateFormat::Json.into(),
        with_verdict: true,
        with_audit: true,
    };
    out.show(
        &export_period(&request, files, client).await?,
        crate::render::certificate::period,
    )
}

/// The exit code for the server's verdicts.
fn outcome(leaks: &api::Leaks, is_recent: bool) -> Result<(), Failure> {
    use Protection::{Exposed, Unknown, Unspecified};
    if leaks.overlays.is_empty() {
        let failure = Failure::new(Code::NotFound, "no overlay counts sensitive data");
        return Err(failure.hint("apply an Overlay with spec.sensitive, and roll it out"));
    }
    let protection = |it: &api::OverlayLeaks| {
        it.verdict
            .as_ref()
            .map_or(Unspecified, |it| it.protection())
    };
    let first = |test: &dyn Fn(&api::OverlayLeaks) -> bool| {
        leaks
            .overlays
            .iter()
            .find(|it| test(it))
            .map(|it| clean(&it.name))
    };
    if let Some(name) = first(&|it| protection(it) == Exposed) {
        let what = format!("sensitive data was exposed under overlay {name}");
        return Err(Failure::new(Code::NotCovered, what));
    }
    if let Some(name) = first(&|it| it.removed && is_recent) {
        let what = format!("overlay {name} no longer counts sensitive data");
        return Err(Failure::new(Code::NotFound, what)
            .hint("read an earlier period with --since and --until"));
    }
    let what = if let Some(name) = first(&|it| matches!(protection(it), Unknown | Unspecified)) {
        format!("the verdict for overlay {name} is unknown")
    } else if let Some(name) = first(&|it| it.verdict.iter().any(|it| !it.incomplete.is_empty())) {
        format!("the verdict for overlay {name} is incomplete")
    } else if !leaks.unreadable.is_empty() {
        "some partitions could not be read".to_owned()
    } else {
        return Ok(());
    };
    Err(Failure::new(Code::Partial, what))
}

/// Prints the verdict in the certificate of an overlay's completed rollout. Fails if it is exposed.
pub async fn check_completed(
    rollout: &api::Rollout,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    if !rollout.family.starts_with(PREFIX) {
        return Ok(());
    }
    let request = api::GetCertificateRequest {
        rollout: rollout.id.clone(),
    };
    let summary = match client
        .call("read the certificate", Proof::get_certificate, &request)
        .await
    {
        // An old rollout's certificate is not kept, and a team may watch a rollout whose certificate it cannot read.
        Err(failure) if matches!(failure.code(), Code::Conflict | Code::Permission) => {
            return Ok(());
        }
        other => other?,
    };
    let Some(counts) = &summary.counts else {
        return Ok(());
    };
    notice(match counts.headline.as_str() {
        "" => clean(&counts.summary),
        sentence => render::headline(counts.protection(), sentence, &out.stderr_style()),
    });
    check_exposure(counts, &summary.named)
}

fn check_exposure(
    counts: &api::CertificateCounts,
    named: &[api::CertificateAgent],
) -> Result<(), Failure> {
    // A certificate from before 0.5.0 has only the number.
    let found = match (counts.leaking, counts.protection()) {
        (0, Protection::Exposed) => "sensitive data can still leave unmasked".to_owned(),
        (0, _) => return Ok(()),
        (agents, _) => format!("sensitive data still leaves {}", plural(agents, "agent")),
    };
    let mut exceptions = Vec::from_iter(named.iter().filter(|it| it.kind == "exception"));
    exceptions.sort_by_key(|it| it.status != "leaking");
    let names: String = exceptions
        .iter()
        .take(NAMED_MAX)
        .map(|it| {
            format!(
                "\n  {}: {} ({})",
                clean(&it.name),
                clean(&it.detail),
                clean(&it.status)
            )
        })
        .collect();
    let what = format!("the rollout completed, but {found}{names}");
    Err(Failure::new(Code::NotCovered, what).hint("see all of them: muster leaks"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_follows_the_servers_verdict() {
        use Protection::*;
        for (protection, incomplete, removed, code) in [
            (Protected, "", false, Code::Ok),
            (Counted, "", false, Code::Ok),
            (Exempt, "", false, Code::Ok),
            (Protected, "not recorded", false, Code::Partial),
            (Unknown, "", false, Code::Partial),
            (Unspecified, "", false, Code::Partial),
            (Unknown, "", true, Code::NotFound),
            (Exposed, "not recorded", true, Code::NotCovered),
        ] {
            let verdict = Some(api::LeakVerdict {
                protection: protection.into(),
                incomplete: incomplete.into(),
                ..Default::default()
            });
            let leaks = api::Leaks {
                overlays: vec![api::OverlayLeaks {
                    verdict,
                    removed,
                    ..Default::default()
                }],
                unreadable: vec![],
            };
            let found = outcome(&leaks, true).map_or_else(|it| it.code(), |()| Code::Ok);
            assert_eq!(found, code, "{protection:?}");
        }
    }

    #[test]
    fn a_rollout_that_ends_exposed_fails_without_a_match() {
        let mut counts = api::CertificateCounts::default();
        assert!(check_exposure(&counts, &[]).is_ok());
        counts.set_protection(Protection::Exposed);
        assert!(check_exposure(&counts, &[]).is_err_and(|it| it.code() == Code::NotCovered));
    }
}
