//! The operator commands. Each calls the API and passes the response to `render`.
//!
//! The server makes all decisions about the fleet. A command only shows the reason for a refusal.

pub mod add;
pub mod address;
pub mod agents;
pub mod apply;
pub mod approve;
pub mod audit;
mod backlogs;
pub mod backup;
pub mod budget;
pub mod catalog;
pub mod certificate;
pub mod certs;
mod change;
pub mod client;
pub mod cluster;
pub mod compliance;
pub mod content;
mod context;
pub mod coverage;
pub mod diagnose;
pub mod diff;
pub mod edit;
pub mod enroll;
pub mod export;
pub mod families;
pub mod files;
pub mod flows;
pub mod freeze;
pub mod leaks;
pub mod lint;
pub mod list_watch;
pub mod login;
pub mod manifests;
pub mod moment;
pub mod names;
pub mod notifications;
pub mod object;
pub mod overlays;
pub mod pin;
pub mod plans;
pub mod policies;
pub mod preview;
pub mod previous;
mod proxy;
pub mod remove;
mod result;
pub mod rollout;
pub mod rollouts;
pub mod secrets;
pub mod session;
pub mod sources;
pub mod start;
pub mod status;
pub mod supervisor;
pub mod tenants;
pub mod test;
pub mod tokens;
pub mod upgrade;
pub mod version;
pub mod watch;

use clap::Subcommand;
use client::Client;

use crate::connection::Connection;
use crate::exit::Failure;
use crate::output::{self, Output};

#[derive(Subcommand)]
pub enum Operator {
    /// Show what runs, whether data flows, whether it is protected, and what is changing
    Status(status::StatusArgs),
    /// Inspect, label and control agents
    #[command(
        subcommand,
        alias = "agent",
        after_help = "Examples:\n  muster agents list -l 'role = agent' --state failed\n  muster agents get web-1\n  muster agents count --by service.version"
    )]
    Agents(agents::Command),
    /// Add a source, a filter or a backend to some agents, from a recipe
    Add(Box<add::AddArgs>),
    /// Remove a source, a filter or a backend from a family, or list them
    Remove(Box<remove::RemoveArgs>),
    /// Store families, tenants, overlays, policies, plans and the budget; configs are delivered by a separate rollout
    Apply(apply::ApplyArgs),
    /// Check manifests and report mistakes with file and line (offline)
    Lint(lint::LintArgs),
    /// Show what applying and activating manifests would change; needs only a read-only token
    Diff(diff::DiffArgs),
    /// Change a stored family, overlay, plan, policy or the budget in your editor
    Edit(edit::EditArgs),
    /// Print stored objects, or all of them, as manifests that `muster apply` accepts
    Export(export::ExportArgs),
    /// Inspect, validate, deactivate and delete families
    #[command(
        subcommand,
        alias = "family",
        after_help = "Examples:\n  muster families list\n  muster families diff pii-redaction"
    )]
    Families(families::Command),
    /// Inspect and delete overlays, which add components to many families
    #[command(subcommand, alias = "overlay", after_help = overlays::EXAMPLES)]
    Overlays(overlays::Command),
    /// Store, replace and retire the keys of backends
    #[command(subcommand, alias = "secret", after_help = secrets::EXAMPLES)]
    Secrets(secrets::Command),
    /// Inspect and delete tenants: what a team does with its own records on a shared collector
    #[command(subcommand, alias = "tenant", after_help = tenants::EXAMPLES)]
    Tenants(tenants::Command),
    /// Inspect and delete policies, which set rules for every family
    #[command(subcommand, alias = "policy", after_help = policies::EXAMPLES)]
    Policies(policies::Command),
    /// List the agents that violate a policy or lack an overlay, with the cause
    Compliance(compliance::ComplianceArgs),
    /// Show where telemetry comes from and goes, with rates, losses and missing masking
    Flows(flows::FlowsArgs),
    /// Show how many exported records hold sensitive data, by pattern, family and agent
    Leaks(leaks::LeaksArgs),
    /// Inspect, export and delete rollout plans
    #[command(
        subcommand,
        alias = "plan",
        after_help = "Examples:\n  muster plans list\n  muster plans delete careful"
    )]
    Plans(plans::Command),
    /// Manage the limit on concurrent agent updates across all rollouts
    #[command(
        subcommand,
        after_help = "Examples:\n  muster budget get\n  muster budget delete\n\nSet the budget with a manifest: muster apply -f budget.yaml"
    )]
    Budget(budget::Command),
    /// Manage manifest sources, such as Git repositories
    #[command(
        subcommand,
        alias = "source",
        after_help = "Examples:\n  muster sources list\n  muster sources set platform-git --plan careful"
    )]
    Sources(sources::Command),
    /// Transfer ownership of families, overlays, policies, plans or the budget to or from a source
    Adopt(sources::AdoptArgs),
    /// Run leak tests and test cases on a collector, without a server
    Test(test::TestArgs),
    /// Find the configs that a new collector version would break
    #[command(
        subcommand,
        alias = "upgrades",
        after_help = "Example:\n  muster upgrade check --otelcol ./otelcol-contrib"
    )]
    Upgrade(upgrade::Command),
    /// Show which agents a rollout would change, and how
    Preview(preview::PreviewArgs),
    /// Approve another operator's revision for rollout with a given plan
    Approve(approve::ApproveArgs),
    /// Reject a revision so that it cannot be rolled out
    Reject(approve::RejectArgs),
    /// Start, watch, pause and undo rollouts
    #[command(
        subcommand,
        alias = "rollouts",
        after_help = "Examples:\n  muster rollout start pii-redaction --plan careful --wait\n  muster rollout watch pii-redaction\n  muster rollout undo pii-redaction --reason INC-4711"
    )]
    Rollout(rollouts::Command),
    /// Block new rollout waves during a time window
    #[command(
        subcommand,
        alias = "freezes",
        after_help = "Examples:\n  muster freeze set incident --for 2h --reason INC-4711\n  muster freeze list"
    )]
    Freeze(freeze::Command),
    /// Hold agents at a revision temporarily
    #[command(
        subcommand,
        alias = "pins",
        after_help = "Examples:\n  muster pin set legacy --family web --agent web-7 --for 30d --reason 'old kernel'\n  muster pin list"
    )]
    Pin(pin::Command),
    /// Declare which collectors should report, and list those that do not
    #[command(after_help = coverage::EXAMPLES)]
    Coverage(coverage::CoverageArgs),
    /// Send signed webhooks for events that need attention
    #[command(
        subcommand,
        alias = "notification",
        after_help = "Examples:\n  muster notifications add chat --url-file slack-url --format slack\n  muster notifications deliveries"
    )]
    Notifications(notifications::Command),
    /// Manage named servers and their credentials (offline)
    #[command(subcommand, alias = "contexts", after_help = context::EXAMPLES)]
    Context(context::Command),
    /// Sign in to the server with its identity provider
    #[command(after_help = "Example:\n  muster login --server https://muster.example:4321")]
    Login,
    /// Delete the saved sign-in and revoke its refresh token
    #[command(after_help = "Example:\n  muster logout")]
    Logout,
    /// Show your name and roles, as the server sees them
    #[command(after_help = "Example:\n  muster whoami")]
    Whoami,
    /// Trade an enrolment token for this host's own credential, and write the Supervisor config
    #[command(after_help = enroll::EXAMPLES)]
    Enroll(Box<enroll::EnrollArgs>),
    /// Create, list and revoke agent and operator tokens
    #[command(
        subcommand,
        alias = "token",
        after_help = "Examples:\n  muster tokens create prod-edge --label env=prod --expires-in 90d > token\n  muster tokens create ci --kind operator --role editor"
    )]
    Tokens(tokens::Command),
    /// List, export and verify the audit log
    #[command(
        subcommand,
        after_help = "Examples:\n  muster audit list --since 2h\n  muster audit verify\n  muster audit export > audit.jsonl && muster audit check audit.jsonl"
    )]
    Audit(audit::Command),
    /// Back up a running server or cluster, or a stopped node, to a file
    Backup(backup::BackupArgs),
    /// Inspect and rebalance the cluster, and remove nodes or lost regions
    #[command(subcommand, after_help = "Example:\n  muster cluster status")]
    Cluster(cluster::Command),
    /// Create mutual TLS certificates for nodes and gateways (offline)
    #[command(
        subcommand,
        after_help = "Examples:\n  muster certs init --cluster prod --dir ./authority\n  muster certs issue --cluster prod --dir ./authority --node 1 --out ./node-1"
    )]
    Certs(certs::Command),
    /// Write the family and the values or patch that make a running Helm release or Operator resource managed
    Connect(Box<supervisor::connect::ConnectArgs>),
    /// Print a Supervisor config, Helm values or a script that connects a collector
    SupervisorConfig(Box<supervisor::ConfigArgs>),
}

async fn supervisor_config(
    mut args: supervisor::ConfigArgs,
    connection: &Connection,
    out: Output,
) -> Result<(), Failure> {
    if let Some(warning) = supervisor::warning(&args.supervisor) {
        output::notice(format_args!("warning: {warning}"));
    }
    supervisor::prepare(&mut args, connection).await?;
    out.text(&supervisor::printed(&args)?)
}

/// `read_data_dir` is `None` in a client-only build.
///
/// The future is boxed because rustc compiles an `async fn` in the crate that polls it, at that crate's optimisation level.
pub fn run(
    command: Operator,
    connection: &Connection,
    read_data_dir: Option<backup::ReadDataDir>,
) -> futures::future::LocalBoxFuture<'_, Result<(), Failure>> {
    Box::pin(dispatch(command, connection, read_data_dir))
}

async fn dispatch(
    command: Operator,
    connection: &Connection,
    read_data_dir: Option<backup::ReadDataDir>,
) -> Result<(), Failure> {
    use Operator::*;
    let out = Output::new(connection.output).omitting_configs(connection.no_configs);
    let connect = || Client::connect(connection);
    match command {
        SupervisorConfig(args) => supervisor_config(*args, connection, out).await,
        Connect(args) => supervisor::connect::run(*args, connection, out).await,
        Context(command) => context::run(command, connection, out),
        Login => login::login(connection, out).await,
        Logout => login::logout(connection).await,
        Whoami => login::whoami(&connect().await?, out).await,
        Enroll(args) => enroll::run(*args, connection, out).await,
        Test(args) => test::run(args, out).await,
        Certs(command) => certs::run(command, out),
        Agents(command) => agents::run(command, &connect().await?, out).await,
        // Files are read before connecting, so that their errors show even without a server.
        Apply(args) => {
            args.check()?;
            let manifests = manifests::read_all(&args.file)?;
            apply::run(args, manifests, &connect().await?, out).await
        }
        Add(args) => add::run(*args, &connect().await?, out).await,
        Remove(args) => remove::run(*args, connection, out).await,
        Lint(args) => lint::run(&args, out),
        Diff(args) => {
            let manifests = manifests::read_all(&args.file)?;
            diff::run(args, manifests, &connect().await?, out).await
        }
        Edit(args) => edit::run(args, &connect().await?, out).await,
        Export(args) => export::run(args, &connect().await?, out).await,
        Families(families::Command::Reimport(args)) if args.file.is_some() => {
            families::reimport::of_file(&args, out)
        }
        Families(command) => families::run(command, &connect().await?, out).await,
        Overlays(command) => overlays::run(command, &connect().await?, out).await,
        Secrets(command) => secrets::run(command, &connect().await?, out).await,
        Tenants(command) => tenants::run(command, &connect().await?, out).await,
        Policies(command) => policies::run(command, &connect().await?, out).await,
        Status(args) => status::run(args, &connect().await?, out).await,
        Flows(args) => flows::run(args, &connect().await?, out).await,
        Leaks(args) => leaks::run(args, &connect().await?, out).await,
        Compliance(args) => compliance::run(args, &connect().await?, out).await,
        Upgrade(command) => upgrade::run(command, &connect().await?, out).await,
        Plans(command) => plans::run(command, &connect().await?, out).await,
        Budget(command) => budget::run(command, &connect().await?, out).await,
        Sources(command) => sources::run(command, &connect().await?, out).await,
        Adopt(args) => sources::adopt(args, &connect().await?, out).await,
        Preview(args) => preview::run(args, &connect().await?, out).await,
        Approve(args) => approve::approve(args, &connect().await?, out).await,
        Reject(args) => approve::reject(args, &connect().await?, out).await,
        Coverage(args) => coverage::run(args, &connect().await?, out).await,
        Notifications(command) => notifications::run(command, &connect().await?, out).await,
        Rollout(rollouts::Command::Verify(args)) => certificate::verify(&args, out),
        Rollout(command) => Box::pin(rollouts::run(command, &connect().await?, out)).await,
        Freeze(command) => freeze::run(command, &connect().await?, out).await,
        Pin(command) => pin::run(command, &connect().await?, out).await,
        Tokens(command) => tokens::run(command, &connect().await?, out).await,
        Cluster(command) => cluster::run(command, connection, out).await,
        Backup(args) => backup::run(args, connection, read_data_dir, out).await,
        Audit(audit::Command::Check { files }) => audit::check::run(&files, out),
        Audit(command) => audit::run(command, &connect().await?, out).await,
    }
}
