//! `muster leaks`: how much sensitive data leaves the collectors, and where.

use std::path::{Path, PathBuf};

use clap::Args;
use fleet::usage::counts::KEPT_MS;
use proto::api::{self, LeakGapCause, LeakStatus};

use crate::exit::{Code, Failure};
use crate::operator::certificate::export_period;
use crate::operator::client::{Client, Overlays, Proof};
use crate::operator::moment::{Moment, millis};
use crate::output::{Output, notice, now_ms, warn_unreadable};
use crate::render::leaks as render;
use crate::render::overlays::PREFIX;
use crate::render::text::{clean, plural};

const DEFAULT_LIMIT: u32 = 50;
/// The most that the server lists.
const LIMIT_MAX: u32 = 10_000;

const EXAMPLES: &str = "\
Shows what the collectors have counted for each overlay with spec.sensitive. Exits with 9 if a record
matched that should have been masked. Otherwise it exits with 10 if an agent is uncounted or blind, or
if no record was examined, and with 3 if there is no such overlay. For any other period than the last
hour or less, a gap also gives 10. With --certificate or --html, it exits with 0 once they are written.

Examples:
  muster leaks
  muster leaks personal-data --family checkout --since 10m --all
  muster leaks --since 2026-07-01 --until 2026-10-01 --certificate q3.json --html q3.html
  muster leaks -o json | jq '.overlays[].total.matched'";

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
}

fn start(text: &str) -> Result<Moment, String> {
    match Moment::parse(text)? {
        Moment::Ago(ago) if millis(ago) < 1_000 => Err("must be at least 1s".to_owned()),
        moment => Ok(moment),
    }
}

pub async fn run(args: LeaksArgs, client: &Client, out: Output) -> Result<(), Failure> {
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
    show(&leaks, (1..=KEPT_MS).contains(&period_ms), out)
}

/// `is_recent`: the period is the last hour, or less.
fn show(leaks: &api::Leaks, is_recent: bool, out: Output) -> Result<(), Failure> {
    if !is_recent && leaks.overlays.iter().any(|it| it.period.is_none()) {
        return Err(Failure::usage("this server keeps counts for an hour")
            .hint("use --since 1s to 1h, or upgrade it to 0.4.0"));
    }
    warn_unreadable(&leaks.unreadable);
    out.show(leaks, render::report)?;
    if leaks.overlays.iter().any(|it| it.unlisted > 0) {
        notice("not all agents are listed; raise --limit, or narrow it with -l or --family");
    }
    let verdict = verdict(leaks);
    let has_leaked = verdict
        .as_ref()
        .is_err_and(|it| it.code() == Code::NotCovered);
    if let Some(it) = leaks
        .overlays
        .iter()
        .find(|it| it.removed && is_recent && !has_leaked)
    {
        let failure = Failure::new(
            Code::NotFound,
            format!(
                "overlay {} no longer counts sensitive data",
                clean(&it.name)
            ),
        );
        return Err(failure.hint("read an earlier period with --since and --until"));
    }
    verdict?;
    let mut causes = leaks
        .overlays
        .iter()
        .flat_map(|it| &it.period)
        .flat_map(|it| &it.causes);
    match !is_recent
        && causes.any(|it| {
            !matches!(
                it.cause(),
                LeakGapCause::Excepted | LeakGapCause::NotSelected
            )
        }) {
        true => Err(Failure::new(
            Code::Partial,
            "parts of the period were not watched",
        )),
        false => Ok(()),
    }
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
    };
    out.show(
        &export_period(&request, files, client).await?,
        crate::render::certificate::period,
    )
}

/// Idle and new agents do not keep it from succeeding, since a large fleet always has some.
fn verdict(leaks: &api::Leaks) -> Result<(), Failure> {
    use LeakStatus::{Blind, Leaked, Leaking, Uncounted};
    if leaks.overlays.is_empty() {
        let failure = Failure::new(Code::NotFound, "no overlay counts sensitive data");
        return Err(failure.hint("apply an Overlay with spec.sensitive, and roll it out"));
    }
    let totals = leaks.overlays.iter().filter_map(|it| it.total.as_ref());
    let agents = |wanted: [LeakStatus; 2]| {
        let statuses = totals.clone().flat_map(|it| &it.statuses);
        let agents = statuses
            .filter(|it| wanted.contains(&it.status()))
            .map(|it| it.agents);
        Some(agents.sum::<u64>())
            .filter(|it| *it > 0)
            .map(|it| plural(it, "agent"))
    };
    if let Some(agents) = agents([Leaking, Leaked]) {
        return Err(Failure::new(
            Code::NotCovered,
            format!("sensitive data left {agents} unmasked"),
        ));
    }
    let is_excepted = |it: &api::LeakCounts| {
        it.statuses
            .iter()
            .any(|it| it.status() == LeakStatus::Excepted)
    };
    let partial = match agents([Uncounted, Blind]) {
        Some(agents) => format!("the traffic of {agents} is not verified"),
        None if !leaks.unreadable.is_empty() => "some partitions could not be read".to_owned(),
        None if totals
            .clone()
            .any(|it| it.examined == 0 && !is_excepted(it)) =>
        {
            "no record was examined".to_owned()
        }
        None => return Ok(()),
    };
    Err(Failure::new(Code::Partial, partial))
}

/// Reports what the certificate of an overlay's completed rollout says about live traffic. Fails if an agent leaks.
pub async fn check_completed(rollout: &api::Rollout, client: &Client) -> Result<(), Failure> {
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
    notice(clean(&counts.summary));
    if counts.leaking == 0 {
        return Ok(());
    }
    let named = summary
        .named
        .iter()
        .filter(|it| it.status == "leaking")
        .take(10);
    let names: String = named
        .map(|it| format!("\n  {}: {}", clean(&it.name), clean(&it.detail)))
        .collect();
    let agents = plural(counts.leaking, "agent");
    let what = format!("the rollout completed, but sensitive data still leaves {agents}{names}");
    Err(Failure::new(Code::NotCovered, what).hint("see all of them: muster leaks"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_examined_records_and_counted_agents_succeed() {
        use LeakStatus::*;
        for (status, examined, code) in [
            (Clean, 9, Code::Ok),
            (Matched, 9, Code::Ok),
            (Idle, 9, Code::Ok),
            (Excepted, 0, Code::Ok),
            (Idle, 0, Code::Partial),
            (Blind, 9, Code::Partial),
            (Uncounted, 9, Code::Partial),
            (Leaked, 9, Code::NotCovered),
        ] {
            let total = Some(api::LeakCounts {
                examined,
                statuses: vec![api::StatusAgents {
                    status: status.into(),
                    agents: 1,
                }],
                ..Default::default()
            });
            let leaks = api::Leaks {
                overlays: vec![api::OverlayLeaks {
                    total,
                    ..Default::default()
                }],
                unreadable: vec![],
            };
            let found = verdict(&leaks).map_or_else(|it| it.code(), |()| Code::Ok);
            assert_eq!(found, code, "{status:?}");
        }
    }
}
