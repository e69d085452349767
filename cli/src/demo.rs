//! `muster demo`: a server and a simulated fleet, in which personal data is counted, masked and proved gone.
//!
//! Each step runs this binary with the arguments that it prints, so the demo shows only commands that work.

mod fleet;
mod sandbox;
mod topology;

use client::exit::Code;
use client::output::notice;
use fleet::DemoFleet;
use sandbox::Sandbox;
use tokio_util::sync::CancellationToken;

const MANIFESTS: [(&str, &str); 4] = [
    ("plan.yaml", include_str!("../../deploy/demo/plan.yaml")),
    (
        "redacted.yaml",
        include_str!("../../deploy/demo/redacted/pii-redaction.yaml"),
    ),
    (
        "broken.yaml",
        include_str!("../../deploy/demo/broken/pii-redaction.yaml"),
    ),
    (
        "teams.yaml",
        concat!(
            include_str!("../../deploy/demo/teams/builds.yaml"),
            "---\n",
            include_str!("../../deploy/demo/teams/checkout.yaml"),
            "---\n",
            include_str!("../../deploy/demo/teams/databases.yaml"),
        ),
    ),
];

const MASK: &str = include_str!("../../deploy/overlays/personal-data.yaml");

/// The families in `teams.yaml`.
const TEAM_FAMILIES: [&str; 3] = ["builds", "checkout", "databases"];

const START: &str = "--plan quick --yes --wait --timeout 3m";

/// Printed at the end, and run by `--exit`.
const SUGGESTIONS: [(&str, Code); 4] = [
    ("agents outliers", Code::Ok),
    ("coverage --only missing", Code::NotCovered),
    ("families list", Code::Ok),
    ("audit list --object rollout/ --limit 5", Code::Ok),
];

const UNHEALTHY: &str = "--state unhealthy";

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
    let nodes = topology::node_list(args.agents.into());
    let count = MASK.replace("action: mask", "action: count");
    let generated = [
        ("nodes.csv", &*nodes),
        ("count.yaml", &*count),
        ("mask.yaml", MASK),
    ];
    let files = [&MANIFESTS[..], &generated].concat();
    let mut sandbox = Sandbox::start(&files)?;
    let outcome = stop.run_until_cancelled(present(&args, &mut sandbox)).await;
    sandbox.stop().await?;
    outcome.unwrap_or(Ok(()))
}

async fn present(args: &DemoArgs, sandbox: &mut Sandbox) -> anyhow::Result<()> {
    let agents = usize::from(args.agents);
    notice(format!(
        "Starting a server and {agents} simulated agents of four teams. No real collector runs, so the counts are\n\
         simulated too, and leak tests do not run."
    ));
    sandbox.ready().await?;
    let console = format!("Console: {}", sandbox.console_url());
    notice(&console);
    let mut fleet = DemoFleet::start(sandbox.opamp_url(), agents).await?;
    prepare(sandbox, &fleet).await?;
    tell_the_story(sandbox).await?;

    // Faults and churn come last, so that they cannot change the outcome of a scripted rollout.
    if args.exit {
        heading("More commands to try. One expected host has no collector, so `coverage` fails");
        for (command, code) in SUGGESTIONS {
            sandbox.run(command, code).await?;
        }
    }
    let unhealthy = fleet.inject_faults().await;
    sandbox.until_listed(UNHEALTHY, unhealthy).await?;
    let list_unhealthy = format!("agents list {UNHEALTHY}");
    if args.exit {
        heading("A few collectors have just turned unhealthy");
        sandbox.run(&list_unhealthy, Code::Ok).await?;
    }
    // After the listing, because a collector that shuts down also reports itself unhealthy.
    fleet.replace_pod().await;
    if args.exit {
        return Ok(());
    }

    heading(
        "The fleet stays up until Ctrl-C, with a few unhealthy collectors. Try these in another terminal:",
    );
    for command in SUGGESTIONS
        .map(|it| it.0)
        .into_iter()
        .chain([&*list_unhealthy])
    {
        notice(format!("  {} {command}", sandbox.invocation()));
    }
    notice(format!("\n{console}"));
    tokio::select! {
        failure = sandbox.server_failure() => Err(failure),
        never = fleet.churn() => match never {},
    }
}

/// The pipelines before the audit: three teams sync their families from Git, and one applies its own.
async fn prepare(sandbox: &Sandbox, fleet: &DemoFleet) -> anyhow::Result<()> {
    let pods = fleet.pods();
    for command in [
        "coverage set nodes --hosts nodes.csv",
        "apply -f plan.yaml -f redacted.yaml",
        "sources set teams --plan demo",
        "apply -f teams.yaml --source teams --activate",
        &format!("rollout start pii-redaction {START} --reach {pods}"),
    ] {
        sandbox.run_quietly(command).await?;
    }
    for family in TEAM_FAMILIES {
        let watch = format!("rollout watch {family} --timeout 3m");
        sandbox.run_quietly(&watch).await?;
    }
    Ok(())
}

async fn tell_the_story(sandbox: &Sandbox) -> anyhow::Result<()> {
    let start_overlay = format!("rollout start overlay/personal-data {START}");
    heading(
        "1. An audit finds personal data. Security has rolled out an overlay that counts it in every pipeline",
    );
    for command in ["apply -f count.yaml", &start_overlay] {
        sandbox.run_quietly(command).await?;
    }
    sandbox.run("leaks --limit 2", Code::Ok).await?;

    heading("2. One word changes, from count to mask. No team edits its config");
    sandbox.run("apply -f mask.yaml", Code::Ok).await?;
    sandbox.run(&start_overlay, Code::Ok).await?;

    heading(
        "3. A team has applied a config with a typo. It stops at the canary, and rolls itself back",
    );
    sandbox.run_quietly("apply -f broken.yaml").await?;
    let start_typo = format!("rollout start pii-redaction {START}");
    sandbox.run(&start_typo, Code::NotCompleted).await?;

    heading(
        "4. The signed proof. Its exceptions are bastion hosts, which have no family and export nothing",
    );
    let certificate = "rollout certificate overlay/personal-data --html certificate.html";
    sandbox.run(certificate, Code::Ok).await
}

fn heading(text: &str) {
    notice(format!("\n=== {text}"));
}
