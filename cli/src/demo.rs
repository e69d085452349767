//! `muster demo`: a server, a simulated fleet and three rollouts in one terminal.
//!
//! Each step runs this binary with the arguments that it prints, so the demo shows only commands that work.

mod sandbox;

use std::time::Duration;

use anyhow::Context;
use muster_loadtest::fleet::Transport;
use muster_loadtest::script::{Behaviour, Rule};
use muster_loadtest::{Fleet, FleetConfig};
use tokio_util::sync::CancellationToken;

use crate::exit::Code;
use crate::operator::output::talk;
use sandbox::Sandbox;

const MANIFESTS: [(&str, &str); 4] = [
    ("plan.yaml", include_str!("../../deploy/demo/plan.yaml")),
    (
        "plain.yaml",
        include_str!("../../deploy/demo/plain/pii-redaction.yaml"),
    ),
    (
        "redacted.yaml",
        include_str!("../../deploy/demo/redacted/pii-redaction.yaml"),
    ),
    (
        "broken.yaml",
        include_str!("../../deploy/demo/broken/pii-redaction.yaml"),
    ),
];

/// The misspelled key in `broken.yaml`.
const TYPO: &str = "blocked_valuse";

/// Printed at the end, and run by `--exit`.
const SUGGESTIONS: [&str; 4] = [
    "agents list -l role=gateway",
    "families diff pii-redaction --from 2 --to 3",
    "rollout back pii-redaction 1 --plan demo --yes --wait",
    "audit list --object rollout/",
];

/// Options of `muster demo`.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  muster demo\n  muster demo --agents 200 --exit")]
pub struct DemoArgs {
    /// Number of simulated agents
    #[arg(long, default_value_t = 50, value_name = "N", value_parser = clap::value_parser!(u16).range(10..=500))]
    agents: u16,
    /// Run the suggested commands and exit, instead of staying up until Ctrl-C
    #[arg(long)]
    exit: bool,
}

/// Runs the demo and removes its data afterwards. Ctrl-C is a normal way to end it.
pub async fn run(args: DemoArgs) -> anyhow::Result<()> {
    let stop = CancellationToken::new();
    tokio::spawn(crate::server::signals(stop.clone()));
    let mut sandbox = Sandbox::start(&MANIFESTS)?;
    let outcome = stop.run_until_cancelled(present(&args, &mut sandbox)).await;
    sandbox.stop().await?;
    outcome.unwrap_or(Ok(()))
}

async fn present(args: &DemoArgs, sandbox: &mut Sandbox) -> anyhow::Result<()> {
    let agents = usize::from(args.agents);
    heading(&format!(
        "1. A server and {agents} simulated agents in three roles"
    ));
    sandbox.ready().await?;
    let fleet = Fleet::start(fleet_config(sandbox.opamp_url(), agents))?;
    fleet
        .connected(Duration::from_secs(60))
        .await
        .context("the simulated agents did not connect")?;
    sandbox.run("agents count --by role", Code::Ok).await?;

    let start = "rollout start pii-redaction --plan demo --yes --wait --timeout 3m";
    heading("2. Revision 1: the pipelines as they are today");
    sandbox
        .run("apply -f plan.yaml -f plain.yaml", Code::Ok)
        .await?;
    sandbox
        .run(&format!("{start} --reach {agents}"), Code::Ok)
        .await?;

    heading("3. Revision 2 masks personal data: preview, canary, then waves");
    sandbox.run("apply -f redacted.yaml", Code::Ok).await?;
    sandbox.run(start, Code::Ok).await?;

    heading("4. Revision 3 has a typo: it stops at the canary, which is rolled back");
    sandbox.run("apply -f broken.yaml", Code::Ok).await?;
    sandbox.run(start, Code::NotCompleted).await?;
    sandbox
        .run("rollout rollback pii-redaction --reason typo", Code::Ok)
        .await?;
    sandbox
        .run("rollout watch pii-redaction", Code::NotCompleted)
        .await?;
    sandbox.run("families list", Code::Ok).await?;

    if args.exit {
        heading("5. More commands to try");
        for command in SUGGESTIONS {
            sandbox.run(command, Code::Ok).await?;
        }
        return Ok(());
    }
    heading("The fleet stays up until Ctrl-C. Try these in another terminal:");
    for command in SUGGESTIONS {
        talk(format!("  {} {command}", sandbox.invocation()));
    }
    Err(sandbox.server_failure().await)
}

fn fleet_config(url: String, agents: usize) -> FleetConfig {
    let mut config = FleetConfig::new(url, agents);
    let roles = [("gateway", 2), ("cluster", 3), ("agent", agents - 5)];
    config.roles = roles.map(|(role, count)| (role.to_owned(), count)).into();
    config.transport = Transport::Mixed;
    config.options.interval = Duration::from_secs(1);
    config.options.apply_timeout = Duration::from_secs(1);
    // Simulated collectors do not know the keys of a processor, so they are told what a real one refuses.
    config.scripts.agents.push(Rule {
        does: vec![Behaviour::Rejects {
            error: format!("'processors' error reading configuration for \"redaction\": '' has invalid keys: {TYPO}"),
        }],
        bad_when: Some(TYPO.to_owned()),
        ..Rule::default()
    });
    config
}

fn heading(text: &str) {
    talk(format!("\n=== {text}"));
}
