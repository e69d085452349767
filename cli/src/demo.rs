//! `muster demo`: a server and a simulated fleet, and three jobs: mask everywhere, change safely and add a source.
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
    ("kubernetes.yaml", KUBERNETES),
    (
        "checkout.yaml",
        include_str!("../../deploy/demo/checkout.yaml"),
    ),
    (
        "teams.yaml",
        concat!(
            include_str!("../../deploy/demo/teams/builds.yaml"),
            "---\n",
            include_str!("../../deploy/demo/teams/databases.yaml"),
        ),
    ),
];

const KUBERNETES: &str = include_str!("../../deploy/demo/kubernetes.yaml");
const MASK: &str = include_str!("../../deploy/overlays/personal-data.yaml");

const START: &str = "--plan demo --yes --timeout 3m";

/// Printed at the end, and run by `--exit`.
const SUGGESTIONS: [(&str, Code); 2] = [
    ("agents outliers", Code::Ok),
    ("coverage --only missing", Code::NotCovered),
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
    let typo = KUBERNETES.replace("spike_limit_percentage", fleet::TYPO);
    let generated = [
        ("typo.yaml", &*typo),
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
         simulated too. To be brief, the rollouts do not soak, and their previews are not shown."
    ));
    sandbox.ready().await?;
    let console = format!("Console: {}", sandbox.console_url());
    notice(&console);
    let mut fleet = DemoFleet::start(sandbox.opamp_url(), agents).await?;
    prepare(sandbox, &fleet).await?;
    mask_everywhere(sandbox).await?;
    change_safely(sandbox).await?;
    add_a_source(sandbox).await?;

    // Faults and churn come last, so that they cannot change the outcome of a scripted rollout.
    if args.exit {
        heading(
            "More to try: a collector that uses too much memory, a host without one, and a few that are unhealthy",
        );
        for (command, code) in SUGGESTIONS {
            sandbox.run(command, code).await?;
        }
    }
    let unhealthy = fleet.inject_faults().await;
    sandbox.until_listed(UNHEALTHY, unhealthy).await?;
    let list_unhealthy = format!("agents list {UNHEALTHY}");
    if args.exit {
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
    for command in SUGGESTIONS.map(|it| it.0).into_iter().chain([
        &*list_unhealthy,
        "flows",
        "rollout undo checkout",
    ]) {
        notice(format!("  {} {command}", sandbox.invocation()));
    }
    notice(format!("\n{console}"));
    tokio::select! {
        failure = sandbox.server_failure() => Err(failure),
        never = fleet.churn() => match never {},
    }
}

/// Two teams sync their families from Git, and two apply their own. Security has an overlay that only counts.
async fn prepare(sandbox: &Sandbox, fleet: &DemoFleet) -> anyhow::Result<()> {
    let pods = fleet.pods();
    for command in [
        "coverage set nodes --hosts nodes.csv",
        "apply -f plan.yaml -f kubernetes.yaml -f checkout.yaml",
        "sources set teams --plan demo",
        "apply -f teams.yaml --source teams --activate",
        "rollout start checkout --plan demo --yes",
        &format!("rollout start kubernetes {START} --wait --reach {pods}"),
        "rollout watch builds --timeout 3m",
        "rollout watch checkout --timeout 3m",
        "rollout watch databases --timeout 3m",
        "apply -f count.yaml",
    ] {
        sandbox.run_quietly(command).await?;
    }
    Ok(())
}

async fn mask_everywhere(sandbox: &Sandbox) -> anyhow::Result<()> {
    heading(
        "1. Mask everywhere. One overlay counts personal data, then masks it. No team edits its config",
    );
    let start = format!("rollout start overlay/personal-data {START} --wait");
    sandbox.run_quietly(&start).await?;
    sandbox.headline("leaks").await?;
    sandbox.run("apply -f mask.yaml", Code::Ok).await?;
    sandbox.run(&start, Code::Ok).await?;
    let certificate = "rollout certificate overlay/personal-data --html certificate.html";
    sandbox.headline(certificate).await
}

async fn change_safely(sandbox: &Sandbox) -> anyhow::Result<()> {
    heading(
        "2. Change safely. A team has applied a typo. It stops at the canary, and rolls itself back",
    );
    sandbox.run_quietly("apply -f typo.yaml").await?;
    let start = format!("rollout start kubernetes {START} --wait");
    sandbox.run(&start, Code::NotCompleted).await
}

async fn add_a_source(sandbox: &Sandbox) -> anyhow::Result<()> {
    heading("3. Add a source. The checkout hosts get nginx logs, which the overlay masks too");
    let add = format!("add nginx-logs -l role=checkout --backend logs {START}");
    sandbox.run(&add, Code::Ok).await
}

fn heading(text: &str) {
    notice(format!("\n=== {text}"));
}
