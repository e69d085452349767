//! `muster demo`: a server, a simulated fleet, one team's rollouts and one change across every team, in one terminal.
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

const MANIFESTS: [(&str, &str); 5] = [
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

const START: &str = "--plan demo --yes --wait --timeout 3m";

/// Printed at the end, and run by `--exit`.
const SUGGESTIONS: [&str; 4] = [
    "families get checkout",
    "families diff pii-redaction --from 2 --to 3",
    "rollout back pii-redaction 1 --plan demo --yes --wait",
    "audit list --object rollout/",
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
    heading(&format!(
        "1. A server and {agents} simulated agents in four Kubernetes clusters and on VMs"
    ));
    sandbox.ready().await?;
    let console = format!("Console: {}", sandbox.console_url());
    notice(&console);
    let mut fleet = DemoFleet::start(sandbox.opamp_url(), agents).await?;
    sandbox.run("agents count --by role", Code::Ok).await?;

    first_revisions(sandbox, &fleet).await?;
    change_one_family(sandbox).await?;
    inspect_the_fleet(sandbox).await?;
    change_every_family(sandbox).await?;

    // Faults and churn come last, so that they cannot change the outcome of a scripted rollout.
    if args.exit {
        heading("More commands to try");
        for command in SUGGESTIONS {
            sandbox.run(command, Code::Ok).await?;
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
    for command in SUGGESTIONS.into_iter().chain([&*list_unhealthy]) {
        notice(format!("  {} {command}", sandbox.invocation()));
    }
    notice(format!("\n{console}"));
    tokio::select! {
        failure = sandbox.server_failure() => Err(failure),
        never = fleet.churn() => match never {},
    }
}

async fn first_revisions(sandbox: &Sandbox, fleet: &DemoFleet) -> anyhow::Result<()> {
    heading(
        "2. The pipelines as they are today: three teams sync their families from Git, and one applies its own",
    );
    let pods = fleet.pods();
    for command in [
        "apply -f plan.yaml -f plain.yaml",
        "sources set teams --plan demo",
        "apply -f teams.yaml --source teams --activate",
        &format!("rollout start pii-redaction {START} --reach {pods}"),
    ] {
        sandbox.run(command, Code::Ok).await?;
    }
    for family in TEAM_FAMILIES {
        sandbox.until_completed(family).await?;
    }
    Ok(())
}

async fn change_one_family(sandbox: &Sandbox) -> anyhow::Result<()> {
    let start = format!("rollout start pii-redaction {START}");
    heading(
        "3. Revision 2 of one family adds the redaction processor: preview, canary, then waves",
    );
    sandbox.run("apply -f redacted.yaml", Code::Ok).await?;
    sandbox.run(&start, Code::Ok).await?;

    heading("4. Revision 3 has a typo: it stops at the canary, which is rolled back");
    sandbox.run("apply -f broken.yaml", Code::Ok).await?;
    sandbox.run(&start, Code::NotCompleted).await?;
    sandbox
        .run("rollout rollback pii-redaction --reason typo", Code::Ok)
        .await?;
    sandbox
        .run("rollout watch pii-redaction", Code::NotCompleted)
        .await?;
    sandbox.run("families list", Code::Ok).await
}

async fn inspect_the_fleet(sandbox: &Sandbox) -> anyhow::Result<()> {
    heading("5. One collector is a noisy neighbour, and one node has no collector");
    sandbox
        .run("agents top --by memory --limit 5", Code::Ok)
        .await?;
    sandbox.run("agents outliers", Code::Ok).await?;
    sandbox
        .run("coverage set nodes --hosts nodes.csv", Code::Ok)
        .await?;
    sandbox
        .run("coverage --only missing", Code::NotCovered)
        .await
}

async fn change_every_family(sandbox: &Sandbox) -> anyhow::Result<()> {
    let start = "rollout start overlay/personal-data --plan quick --yes --wait --timeout 3m";
    heading(
        "6. An audit finds personal data in telemetry. One overlay counts it in every family, and changes no data",
    );
    notice(
        "The demo has no real collector, so its counts are simulated, and leak tests are reported as not tested.\n\
         To run those: muster test -f mask.yaml --otelcol BINARY",
    );
    for command in ["apply -f count.yaml", start, "leaks --limit 5"] {
        sandbox.run(command, Code::Ok).await?;
    }

    heading("7. The next version changes one word, from count to mask");
    for command in ["apply -f mask.yaml", start] {
        sandbox.run(command, Code::Ok).await?;
    }

    heading(
        "8. The proof: no examined record matches, every collector has the overlay, and a certificate says so",
    );
    let certificate =
        "rollout certificate overlay/personal-data --json certificate.json --html certificate.html";
    for command in ["leaks", "compliance", certificate] {
        sandbox.run(command, Code::Ok).await?;
    }
    Ok(())
}

fn heading(text: &str) {
    notice(format!("\n=== {text}"));
}
