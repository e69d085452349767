//! `muster coverage`: declares which hosts should have a collector, and lists those that do not.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use itertools::Itertools;
use primitives::wording::thousands;
use proto::api::{self, GapKind};
use proto::operator::HOST_LIST_BYTES_MAX;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Coverage, idempotency_key};
use crate::operator::files;
use crate::output::{Output, notice, warn_unreadable};
use crate::render::coverage as render;

const PAGE: u32 = 1000;
/// Default `--limit` for tables.
const DEFAULT_LIMIT: usize = 200;

pub const EXAMPLES: &str = "\
Exits with 9 if there are gaps, and with 3 if nothing is expected.

Examples:
  muster coverage set nodes --hosts nodes.json -l 'role = agent' --environment prod
  muster coverage
  muster coverage --environment prod --only missing,silent -o json";

const SET_EXAMPLES: &str = "\
A host list is plain text, CSV or the output of `kubectl get nodes -o json`. Hosts are matched with
the attributes host.name and k8s.node.name.

Examples:
  muster coverage set gateways --count 6 -l 'role = gateway, env = prod'
  muster coverage set cmdb --hosts servers.csv --dry-run
  kubectl get nodes -o json | muster coverage set prod-nodes --hosts - --environment prod";

#[derive(Args)]
pub struct CoverageArgs {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    report: ReportArgs,
}

#[derive(Args, Default, PartialEq)]
struct ReportArgs {
    /// Only this expectation
    #[arg(long, value_name = "NAME")]
    expectation: Option<String>,
    /// Only this environment
    #[arg(long, alias = "env", value_name = "NAME")]
    environment: Option<String>,
    /// List, and fail on, only these kinds of gap
    #[arg(long, value_enum, value_delimiter = ',', value_name = "KIND")]
    only: Vec<Kind>,
    /// Maximum number of gaps to list [default: 200 in a table, otherwise all]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Kind {
    Missing,
    Silent,
    Outdated,
    Unmanaged,
}

#[derive(Subcommand)]
enum Command {
    /// Declare a number of agents, or a list of hosts, that should report
    #[command(after_help = SET_EXAMPLES)]
    Set(SetArgs),
    /// List expectations
    #[command(alias = "ls", after_help = "Example:\n  muster coverage list")]
    List,
    /// Delete an expectation
    #[command(after_help = "Example:\n  muster coverage delete cmdb")]
    Delete {
        /// Expectation name
        name: String,
    },
}

#[derive(Args)]
#[command(group(ArgGroup::new("expected").required(true).args(["count", "hosts"])))]
struct SetArgs {
    /// Expectation name; an existing one is replaced
    name: String,
    /// Expect at least this many agents
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// Expect an agent on each host in this file, or - for stdin
    #[arg(long, value_name = "FILE")]
    hosts: Option<PathBuf>,
    /// Only agents that match this selector count
    #[arg(short = 'l', long)]
    selector: Option<String>,
    /// Environment of the count, or of hosts that the file gives none [default: the selector's]
    #[arg(long, alias = "env", value_name = "NAME")]
    environment: Option<String>,
    /// Header, or position from 1, of the host column [default: detected]
    #[arg(long, conflicts_with = "count", value_name = "COLUMN")]
    host_column: Option<String>,
    /// Header, position or node label that gives each host's environment [default: detected]
    #[arg(long, conflicts_with = "count", value_name = "COLUMN")]
    environment_column: Option<String>,
    /// Show how the file is read, and store nothing
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(args: CoverageArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let Some(command) = args.command else {
        return report(args.report, client, out).await;
    };
    if args.report != ReportArgs::default() {
        return Err(
            Failure::usage("options before the subcommand apply only to the report")
                .hint("put the subcommand first"),
        );
    }
    match command {
        Command::Set(args) => set(args, client, out).await,
        Command::List => {
            let list = client.call(
                "list expectations",
                Coverage::list_expectations,
                &api::ListExpectationsRequest {},
            );
            out.list(&list.await?, render::expectations)
        }
        Command::Delete { name } => {
            let request = api::DeleteExpectationRequest {
                name: name.clone(),
                idempotency_key: idempotency_key(),
            };
            let action = format!("delete expectation {name}");
            let deleted = client.call(&action, Coverage::delete_expectation, &request);
            out.show(&deleted.await?, |_, _| {
                format!("expectation {name} deleted")
            })
        }
    }
}

async fn set(args: SetArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let content = args.hosts.as_deref().map(files::read).transpose()?;
    let request = api::SetExpectationRequest {
        name: args.name,
        selector: args.selector.unwrap_or_default(),
        environment: args.environment.unwrap_or_default(),
        count: args.count.unwrap_or(0),
        hosts: content.map(|mut content| {
            // One byte over the limit makes the server refuse the file with advice, and still fits in a request.
            content.truncate(HOST_LIST_BYTES_MAX + 1);
            api::HostListFile {
                content,
                host_column: args.host_column.unwrap_or_default(),
                environment_column: args.environment_column.unwrap_or_default(),
            }
        }),
        dry_run: args.dry_run,
        idempotency_key: idempotency_key(),
    };
    let action = format!("set expectation {}", request.name);
    let set = client.call(&action, Coverage::set_expectation, &request);
    out.show(&set.await?, |set, _| render::set(set, request.dry_run))
}

async fn report(args: ReportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let kinds: Vec<GapKind> = args.only.iter().map(|kind| kind.typed()).collect();
    let limit = args.limit.unwrap_or(if out.is_machine_readable() {
        usize::MAX
    } else {
        DEFAULT_LIMIT
    });
    let mut request = api::GetCoverageRequest {
        expectation: args.expectation.unwrap_or_default(),
        environment: args.environment.unwrap_or_default(),
        kinds: kinds.iter().map(|kind| i32::from(*kind)).collect(),
        page_size: PAGE,
        page_token: String::new(),
    };
    let mut gaps = Vec::new();
    let mut report = loop {
        let mut page = client
            .call("read the coverage", Coverage::get_coverage, &request)
            .await?;
        gaps.append(&mut page.gaps);
        request.page_token = std::mem::take(&mut page.next_page_token);
        if request.page_token.is_empty() || gaps.len() >= limit {
            break page;
        }
    };
    let is_truncated = gaps.len() > limit || !request.page_token.is_empty();
    gaps.truncate(limit);
    report.gaps = gaps;
    if report.total.unwrap_or_default().expected == 0 {
        // Success would let a misspelt environment pass a CI check.
        return Err(match request.environment.as_str() {
            "" => Failure::new(Code::NotFound, "nothing is expected yet")
                .hint("declare what should report with: muster coverage set"),
            name => Failure::new(
                Code::NotFound,
                format!("nothing is expected in environment `{name}`"),
            )
            .hint("list the environments with: muster coverage"),
        });
    }
    // A closed stdout counts as success, so its error must not hide the exit code for gaps.
    let shown = out.show(&report, render::report);
    if is_truncated {
        notice("there are more gaps; list them with --limit or -o json");
    }
    check_covered(&report, &kinds).and(shown)
}

/// Fails if the report is incomplete or has a gap of one of `kinds`. Empty `kinds` means any.
fn check_covered(report: &api::CoverageReport, kinds: &[GapKind]) -> Result<(), Failure> {
    let total = report.total.unwrap_or_default();
    if report.unreadable_partitions > 0 {
        warn_unreadable(&report.unreadable);
        return Err(Failure::new(
            Code::Unreachable,
            "some partitions cannot be read, so the report may be out of date",
        )
        .hint("run: muster cluster status"));
    }
    let counts = [
        (GapKind::Missing, total.missing),
        (GapKind::Silent, total.silent),
        (GapKind::Outdated, total.outdated),
        (GapKind::Unmanaged, total.unmanaged),
    ];
    let failing = counts
        .iter()
        .filter(|(kind, count)| *count > 0 && (kinds.is_empty() || kinds.contains(kind)));
    let failing = failing
        .map(|(kind, count)| format!("{} {}", thousands(*count), render::kind(*kind)))
        .join(", ");
    if failing.is_empty() {
        return Ok(());
    }
    let expected = thousands(total.expected);
    let what = format!("coverage has gaps: {failing} of {expected} expected");
    Err(Failure::new(Code::NotCovered, what))
}

impl Kind {
    fn typed(self) -> GapKind {
        match self {
            Kind::Missing => GapKind::Missing,
            Kind::Silent => GapKind::Silent,
            Kind::Outdated => GapKind::Outdated,
            Kind::Unmanaged => GapKind::Unmanaged,
        }
    }
}
