//! `muster audit`: lists, exports and verifies the hash-chained audit log.

pub mod check;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use proto::api;
use tonic::Streaming;

use crate::exit::{Code, Failure};
use crate::operator::client::{Admin, Client, Cluster};
use crate::operator::moment::Moment;
use crate::operator::names;
use crate::output::{Output, notice, now_ms, spinner};
use crate::render::audit as render;
use crate::render::backup::partitions;
use crate::render::text::{clean, plural, thousands};

/// An export is buffered up to this size between writes to stdout.
const WRITE_BYTES: usize = 1 << 16;

const CHECK_EXAMPLES: &str = "\
No server is needed. An intact chain shows that no entry up to its head was changed, inserted or
removed. To detect a truncated or completely rewritten log, compare the heads with those from
`muster audit verify` or with copies stored elsewhere. An export made with --since is checked from
its first entry. Several exports, oldest first, may overlap but must leave no gap.

Examples:
  muster audit check audit.jsonl
  muster audit check audit-2026-01.jsonl audit-2026-02.jsonl
  zcat audit.jsonl.gz | muster audit check -";

#[derive(Subcommand)]
pub enum Command {
    /// List audit entries, newest first; exits with 10 if some partitions cannot be read
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster audit list --since 2h\n  muster audit list --actor alice --object family/pii-redaction\n  muster audit list --since 14:00 --until 14:05 --action rollout."
    )]
    List(ListArgs),
    /// Verify the audit log's hash chains on the server; exits with 8 if one is broken, and 10 if one cannot be read
    #[command(
        after_help = "Examples:\n  muster audit verify\n  muster audit verify -o json | jq -r '.[] | [.group, .entries, .head] | @tsv' > heads.tsv\n  muster audit verify --exports audit-*.jsonl"
    )]
    Verify {
        /// Also verify that these exports, oldest first, join the server's log without a gap
        #[arg(long, num_args = 1.., value_name = "FILE")]
        exports: Vec<PathBuf>,
    },
    /// Export the audit log as JSON Lines; exits with 10 if some partitions cannot be read
    #[command(
        after_help = "The -o option is ignored. Verify the output with `muster audit check`.\n\nExamples:\n  muster audit export > audit.jsonl\n  muster audit export --since 30d | gzip > audit.jsonl.gz"
    )]
    Export(TimeRange),
    /// Verify the hash chains of an exported log (offline); exits with 8 if one is broken
    #[command(after_help = CHECK_EXAMPLES)]
    Check {
        /// Output of `muster audit export`, or - for stdin
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
}

#[derive(Args)]
pub struct ListArgs {
    /// Maximum number of entries to show
    #[arg(long, default_value_t = 100)]
    limit: u32,
    /// Only actions with this prefix, e.g. rollout. or token.create
    #[arg(long, default_value = "", hide_default_value = true)]
    action: String,
    /// Only objects with this prefix, e.g. family/, or the agents named in agent/NAME
    #[arg(long, default_value = "", hide_default_value = true)]
    object: String,
    /// Only entries by this actor
    #[arg(long, default_value = "", hide_default_value = true)]
    actor: String,
    #[command(flatten)]
    range: TimeRange,
}

#[derive(Args, Clone, Copy)]
pub struct TimeRange {
    /// Start of the time range, in UTC: 2h or 7d (ago), 14:02 (today) or 2026-09-01T14:02:00Z
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    since: Option<Moment>,
    /// End of the time range, in the same formats as --since
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    until: Option<Moment>,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List(args) => list(args, client, out).await,
        Command::Verify { exports } => verify(&exports, client, out).await,
        Command::Export(range) => export(range, client, out).await,
        Command::Check { files } => check::run(&files, out),
    }
}

async fn list(args: ListArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let TimeRange { since, until } = args.range;
    let (since_ms, until_ms) = range_ms(since, until)?;
    let filters = [&args.action, &args.object, &args.actor];
    let filtered = since.or(until).is_some() || filters.iter().any(|filter| !filter.is_empty());
    let request = api::ListAuditRequest {
        limit: args.limit,
        object: args.object,
        actor: args.actor,
        since_ms,
        until_ms,
        action: args.action,
        allow_partial: true,
        ..Default::default()
    };
    let response = client
        .call("list the audit log", Admin::list_audit, &request)
        .await?;
    let agents = response.entries.iter().filter_map(render::agent_of);
    let names = names::lookup(agents, client, out).await;
    out.list_named(&response, names, |response, style| {
        match response.entries.is_empty() {
            true => render::no_entries(filtered).to_owned(),
            false => render::audit(response, style),
        }
    })?;
    let (missing, stale): (Vec<_>, Vec<_>) =
        response.unreadable.into_iter().partition(|it| it.missing);
    if !stale.is_empty() {
        let stale = partitions(&stale);
        notice(format!(
            "warning: the newest entries of {stale} may be missing"
        ));
    }
    check_complete((!missing.is_empty()).then(|| {
        let missing = partitions(&missing);
        format!("{missing} cannot be read: see `muster cluster status`")
    }))
}

async fn export(range: TimeRange, client: &Client, out: Output) -> Result<(), Failure> {
    let action = "export the audit log";
    let (since_ms, until_ms) = range_ms(range.since, range.until)?;
    let request = api::ExportAuditRequest { since_ms, until_ms };
    let bar = spinner("exporting");
    let mut stream = client.call(action, Admin::export_audit, &request).await?;
    let (mut entries, mut lines, mut unreadable) = (0u64, String::new(), None);
    while let Some(entry) = next(&mut stream, &mut unreadable, action, client).await? {
        entries += 1;
        lines += &serde_json::to_string(&entry)
            .map(|line| crate::render::text::escape_controls(&line))
            .map_err(|error| Failure::new(Code::Failed, format!("cannot {action}: {error}")))?;
        lines.push('\n');
        if lines.len() >= WRITE_BYTES {
            out.text(&lines)?;
            lines.clear();
            bar.set_message(format!("{} exported", plural_entries(entries)));
        }
    }
    if let Some(why) = &unreadable {
        // A shell pipeline loses the exit code, so the file itself records that it is partial.
        lines += &serde_json::json!({ "partial": why }).to_string();
    }
    out.text(&lines)?;
    bar.finish_and_clear();
    notice(format_args!("{} exported", plural_entries(entries)));
    check_complete(unreadable)
}

/// Reads the next message. The server reports unreadable partitions as a final error, which is stored in `unread`.
async fn next<T>(
    stream: &mut Streaming<T>,
    unreadable: &mut Option<String>,
    action: &str,
    client: &Client,
) -> Result<Option<T>, Failure> {
    match stream.message().await {
        Err(status) if is_unreadable(&status) => {
            *unreadable = Some(clean(status.message()));
            Ok(None)
        }
        message => message.map_err(|status| client.failure(action, &status)),
    }
}

/// Exits with 10 if `unread` gives a reason why the result is partial.
fn check_complete(unreadable: Option<String>) -> Result<(), Failure> {
    match unreadable {
        None => Ok(()),
        Some(why) => Err(Failure::new(Code::Partial, "the result is partial").hint(why)),
    }
}

/// Converts the range to Unix milliseconds, with 0 for an open end.
fn range_ms(since: Option<Moment>, until: Option<Moment>) -> Result<(u64, u64), Failure> {
    let now_ms = now_ms();
    let at_ms = |moment: Option<Moment>| moment.map_or(0, |moment| moment.at_ms(now_ms));
    let (since_ms, until_ms) = (at_ms(since), at_ms(until));
    if until.is_some() && until_ms < since_ms {
        return Err(
            Failure::usage("--until is before --since, so the time range is empty")
                .hint("times are UTC; 2h is two hours ago"),
        );
    }
    Ok((since_ms, until_ms))
}

async fn verify(exports: &[PathBuf], client: &Client, out: Output) -> Result<(), Failure> {
    let action = "verify the audit log";
    let earlier = check::Log::of(exports)?;
    let bar = spinner("recomputing the hash chains");
    let mut stream = client
        .call(action, Admin::verify_audit, &api::VerifyAuditRequest {})
        .await?;
    let (mut groups, mut unreadable) = (Vec::new(), None);
    while let Some(group) = next(&mut stream, &mut unreadable, action, client).await? {
        bar.set_message(format!(
            "{} verified",
            plural(groups.len() as u64 + 1, "group")
        ));
        groups.push(group);
    }
    bar.finish_and_clear();
    if exports.is_empty() || check_intact(&groups).is_err() {
        out.show(&groups, |groups, style| render::verified(groups, style))?;
        return check_intact(&groups).and(check_complete(unreadable));
    }
    let partial = earlier.partial();
    let (chains, unreadable) = join(earlier, client).await?;
    out.show(&chains, |chains, style| render::chains(chains, style))?;
    let name = format!("{} and the server", check::names(exports));
    check::check_intact(&name, &chains).and(check_complete(unreadable.or(partial)))
}

/// Appends the server's log to the exports in `log`. The second result says why the server's log was partial, if it was.
async fn join(
    mut log: check::Log,
    client: &Client,
) -> Result<(Vec<render::Chain>, Option<String>), Failure> {
    let action = "compare the exports with the audit log";
    let request = api::ExportAuditRequest::default();
    let mut stream = client.call(action, Admin::export_audit, &request).await?;
    let mut unreadable = None;
    while let Some(entry) = next(&mut stream, &mut unreadable, action, client).await? {
        serde_json::to_string(&entry)
            .map_err(|error| error.to_string())
            .and_then(|line| log.take(&line))
            .map_err(|why| Failure::new(Code::Failed, format!("cannot {action}: {why}")))?;
    }
    if unreadable.is_none() {
        let request = api::GetClusterRequest {};
        let cluster = client.call(action, Cluster::get_cluster, &request).await?;
        log.expect_every_chain(&cluster.abandoned_groups);
    }
    Ok((log.end(), unreadable))
}

fn plural_entries(entries: u64) -> String {
    match entries {
        1 => "1 entry".to_owned(),
        entries => format!("{} entries", thousands(entries)),
    }
}

fn check_intact(groups: &[api::VerifyAuditResponse]) -> Result<(), Failure> {
    let broken: Vec<&str> = groups
        .iter()
        .filter(|g| !g.intact)
        .map(|g| g.group.as_str())
        .collect();
    if groups.is_empty() {
        return Err(Failure::new(
            Code::NotIntact,
            "the server did not verify any group's audit log",
        ));
    }
    if broken.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Code::NotIntact, format!("the audit log is not intact in {}", broken.join(", ")))
        .hint("preserve the data directories of all nodes, and compare the chain heads with copies stored elsewhere"))
}

fn is_unreadable(status: &tonic::Status) -> bool {
    let info = tonic_types::StatusExt::get_details_error_info(status);
    info.is_some_and(|info| info.reason == "PARTITION_UNAVAILABLE")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn group(intact: bool) -> api::VerifyAuditResponse {
        api::VerifyAuditResponse {
            group: "control".into(),
            intact,
            ..Default::default()
        }
    }

    #[test]
    fn broken_or_missing_chains_are_not_intact() {
        assert!(check_intact(&[group(true)]).is_ok());
        assert_eq!(
            check_intact(&[group(true), group(false)])
                .unwrap_err()
                .code(),
            Code::NotIntact
        );
        assert_eq!(check_intact(&[]).unwrap_err().code(), Code::NotIntact);
    }

    #[test]
    fn range_that_ends_before_it_starts_is_refused() {
        let ago = |hours: u64| Some(Moment::Ago(Duration::from_secs(hours * 3600)));
        assert_eq!(range_ms(None, None).unwrap(), (0, 0));
        let (since, until) = range_ms(ago(2), ago(1)).unwrap();
        assert_eq!(until - since, 3_600_000);
        assert_eq!(range_ms(ago(1), ago(2)).unwrap_err().code(), Code::Usage);
    }

    #[test]
    fn entry_counts_are_pluralised() {
        assert_eq!(plural_entries(1), "1 entry");
        assert_eq!(plural_entries(1_200), "1,200 entries");
    }
}
