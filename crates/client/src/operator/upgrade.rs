//! `muster upgrade`, and its `check`, which tries every stable config on a candidate collector.

mod checksums;
mod packages;
mod source;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use futures::StreamExt;
use leaktest::{Candidate, Collector, Outcome};
use proto::api::{self, Readiness};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Upgrades};
use crate::output::{Output, merge_unreadable, spinner, warn_unreadable};
use crate::render::text::plural;
use crate::render::upgrade as render;

/// Collectors at once. Each takes a core and some 100 MiB.
const RUNS_MAX: usize = 4;

const ACTION: &str = "check the upgrade";

#[derive(Subcommand)]
pub enum Command {
    /// Validate every stable config with a candidate collector, and run its leak tests
    Check(CheckArgs),
    /// Fill in a role's collector version and packages from a release's checksum file
    Packages(packages::PackagesArgs),
}

#[derive(Args)]
#[command(after_help = "\
Exits with 9 if the candidate would break a config. Otherwise it exits with 10 if some configs
could not be judged, and with 3 if there is none. Deprecations do not change the exit code.

Examples:
  muster upgrade check --otelcol ./otelcol-contrib --current /usr/bin/otelcol-contrib
  muster upgrade check --otelcol ./otelcol-k8s -l 'service.name = otelcol-k8s'
  muster upgrade check --to 0.160.0 --family web")]
pub struct CheckArgs {
    /// Candidate collector to run on this machine; needs a fleet-wide role that can read secrets [default: the server's newest]
    #[arg(long, value_name = "BINARY")]
    otelcol: Option<PathBuf>,
    /// Collector that the agents run now; a config that fails on it too is unknown instead of blocked
    #[arg(long, requires = "otelcol", value_name = "BINARY")]
    current: Option<PathBuf>,
    /// Use the server's collector of this version
    #[arg(long, conflicts_with = "otelcol", value_name = "VERSION")]
    to: Option<String>,
    /// Only roles that have agents matching this selector
    #[arg(short = 'l', long)]
    selector: Option<String>,
    /// Only this family (repeatable)
    #[arg(long, value_name = "NAME")]
    family: Vec<String>,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    let args = match command {
        Command::Check(args) => args,
        Command::Packages(args) => return Box::pin(packages::run(args, client, out)).await,
    };
    let request = api::GetUpgradeReadinessRequest {
        version: args.to.unwrap_or_default(),
        selector: args.selector.unwrap_or_default(),
        families: args.family,
        skip_check: args.otelcol.is_some(),
    };
    let progress = spinner("trying the stable configs");
    let report = match &args.otelcol {
        Some(binary) => locally(client, &request, binary, args.current.as_deref()).await,
        None => on_server(client, &request).await,
    };
    progress.finish_and_clear();
    let report = report?;
    warn_unreadable(&report.unreadable);
    let shown = out.show(&report, render::report);
    // A closed pipe must not turn a blocked upgrade into success.
    verdict(&report).and(shown)
}

async fn on_server(
    client: &Client,
    request: &api::GetUpgradeReadinessRequest,
) -> Result<api::UpgradeReadiness, Failure> {
    let mut pending_before = u64::MAX;
    loop {
        let call = client.call(ACTION, Upgrades::get_upgrade_readiness, request);
        let report = call.await?;
        if report.candidate.is_none() {
            let failure = Failure::new(Code::Conflict, "the server has no collector binary");
            return Err(failure.hint("name a candidate on this machine with --otelcol"));
        }
        // There is no progress if the configs do not fit into the server's cache.
        if report.pending == 0 || report.pending >= pending_before {
            return Ok(report);
        }
        pending_before = report.pending;
    }
}

async fn locally(
    client: &Client,
    request: &api::GetUpgradeReadinessRequest,
    candidate: &Path,
    current: Option<&Path>,
) -> Result<api::UpgradeReadiness, Failure> {
    let collector = open(candidate).await?;
    let current = match current {
        Some(binary) => Some(Candidate::new(open(binary).await?).await),
        None => None,
    };
    let call = client.call(ACTION, Upgrades::get_upgrade_readiness, request);
    let mut report = call.await?;
    report.candidate = Some(collector.identity.clone());
    report.compare_with(collector.version().as_ref());
    let candidate = Candidate::new(collector).await;
    let runs = std::thread::available_parallelism().map_or(1, |it| it.get().min(RUNS_MAX));
    let mut list = api::ListStableConfigsRequest {
        selector: request.selector.clone(),
        families: request.families.clone(),
        page_token: String::new(),
    };
    loop {
        let call = client.call(ACTION, Upgrades::list_stable_configs, &list);
        let page = call.await?;
        let checks = page.configs.iter();
        let checks = checks.map(|config| check(config, &candidate, current.as_ref()));
        let outcomes: Vec<_> = futures::stream::iter(checks).buffered(runs).collect().await;
        for (config, outcome) in page.configs.iter().zip(outcomes) {
            let Some(role) = report.role_of(config) else {
                let what = "a stable revision changed during the check";
                return Err(Failure::new(Code::Conflict, what).hint("run it again"));
            };
            outcome.add_to(role, config);
        }
        merge_unreadable(&mut report.unreadable, page.unreadable);
        if page.next_page_token.is_empty() {
            return Ok(report);
        }
        list.page_token = page.next_page_token;
    }
}

async fn open(binary: &Path) -> Result<Collector, Failure> {
    let unusable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("cannot run {}: {why}", binary.display()))
    };
    let collector = Collector::open(binary).await.map_err(|it| unusable(&it))?;
    // Any program that ignores its arguments would pass every config.
    match collector.version() {
        Some(_) => Ok(collector),
        None => Err(unusable(&"`--version` prints no version")),
    }
}

/// A config can fail for reasons of this machine, such as a certificate file that only the agents' hosts have.
async fn check(
    config: &api::StableConfig,
    candidate: &Candidate,
    current: Option<&Candidate>,
) -> Outcome {
    let mut outcome = candidate.check(config).await;
    if let Some(current) = current.filter(|_| outcome.readiness == Readiness::Blocked)
        && current.check(config).await.message == outcome.message
    {
        outcome.readiness = Readiness::Unknown;
        outcome.message = format!("it fails on the current collector too: {}", outcome.message);
    }
    outcome
}

fn verdict(report: &api::UpgradeReadiness) -> Result<(), Failure> {
    let roles = |wanted: fn(Readiness) -> bool| {
        let roles = report.roles.iter().filter(|it| wanted(it.readiness()));
        roles.count() as u64
    };
    let (code, what) = match (
        roles(|it| it == Readiness::Blocked),
        roles(|it| it != Readiness::Ready),
    ) {
        (0, 0) if !report.unreadable.is_empty() => (
            Code::Partial,
            "found no problem, but some partitions could not be read".to_owned(),
        ),
        (0, 0) if report.roles.is_empty() => (
            Code::NotFound,
            "there is no stable config to check".to_owned(),
        ),
        (0, 0) => return Ok(()),
        (0, unknown) => (
            Code::Partial,
            format!("{} could not be judged", plural(unknown, "role")),
        ),
        (blocked, _) => {
            let agents = report.roles.iter().map(|it| it.blocked_agents).sum();
            let (roles, agents) = (plural(blocked, "role"), plural(agents, "agent"));
            let what = format!(
                "collector {} would break {roles} with {agents}",
                report.version
            );
            (Code::NotCovered, what)
        }
    };
    Err(Failure::new(code, what))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_and_clean_check_succeeds() {
        use Readiness::{Blocked, Pending, Ready, Unknown, Unspecified};
        for (roles, unreadable, code) in [
            (&[Ready, Ready][..], 0, Code::Ok),
            (&[Ready], 1, Code::Partial),
            (&[Ready, Unknown], 0, Code::Partial),
            (&[Pending], 0, Code::Partial),
            (&[Unspecified], 0, Code::Partial),
            (&[Unknown, Blocked], 1, Code::NotCovered),
            (&[], 0, Code::NotFound),
        ] {
            let role = |readiness: &Readiness| api::RoleReadiness {
                readiness: (*readiness).into(),
                deprecations: vec!["exporter otlp is now called otlp_grpc".into()],
                ..Default::default()
            };
            let report = api::UpgradeReadiness {
                roles: roles.iter().map(role).collect(),
                unreadable: vec![Default::default(); unreadable],
                ..Default::default()
            };
            let got = verdict(&report).map_or_else(|failure| failure.code(), |()| Code::Ok);
            assert_eq!(got, code, "{roles:?}");
        }
    }
}
