//! `muster audit`: who changed what, and the proof that the log is what was written.

pub mod check;

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use indicatif::ProgressBar;
use proto::api;
use tonic::{Status, Streaming};

use crate::exit::{Code, Failure};
use crate::operator::client::Client;
use crate::operator::moment::Moment;
use crate::operator::names;
use crate::output::{Output, now_ms, talk};
use crate::render::audit as render;
use crate::render::backup::partitions;
use crate::render::names::Names;
use crate::render::text::{clean, plural, thousands};

/// Text is gathered to so many bytes before it is written.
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
        visible_alias = "ls",
        after_help = "Examples:\n  muster audit list --since 2h\n  muster audit list --actor alice --object family/pii-redaction\n  muster audit list --since 14:00 --until 14:05 --action rollout."
    )]
    List {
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
        /// Start of the time range, in UTC: 2h or 7d (ago), 14:02 (today) or 2026-09-01T14:02:00Z
        #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
        since: Option<Moment>,
        /// End of the time range, in the same formats as --since
        #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
        until: Option<Moment>,
    },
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
    Export {
        /// Start of the time range, in UTC: 2h or 7d (ago), 14:02 (today) or 2026-09-01T14:02:00Z
        #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
        since: Option<Moment>,
        /// End of the time range, in the same formats as --since
        #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
        until: Option<Moment>,
    },
    /// Verify the hash chains of an exported log (offline); exits with 8 if one is broken
    #[command(after_help = CHECK_EXAMPLES)]
    Check {
        /// Output of `muster audit export`, or - for stdin
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
}

/// Runs one of them.
pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List {
            limit,
            action,
            object,
            actor,
            since,
            until,
        } => {
            let (since_ms, until_ms) = span(since, until)?;
            let narrowed = [&action, &object, &actor].iter().any(|by| !by.is_empty())
                || since.is_some()
                || until.is_some();
            let request = api::ListAuditRequest {
                limit,
                object,
                actor,
                since_ms,
                until_ms,
                action,
                allow_partial: true,
                ..Default::default()
            };
            let answer = client
                .call("list the audit log", async || {
                    client.admin().list_audit(request.clone()).await
                })
                .await?;
            let mut known = Names::default();
            if !out.for_programs() {
                let agents = answer.entries.iter().filter_map(render::agent_of);
                names::learn(&mut known, agents, client).await;
            }
            out.show_named(&answer, known, |answer, look| {
                if answer.entries.is_empty() {
                    render::no_entries(narrowed).to_owned()
                } else {
                    render::audit(answer, look)
                }
            })?;
            let (missing, stale): (Vec<_>, Vec<_>) =
                answer.unreadable.into_iter().partition(|it| it.missing);
            if !stale.is_empty() {
                talk(format!(
                    "warning: the newest entries of {} may be missing",
                    partitions(&stale)
                ));
            }
            complete((!missing.is_empty()).then(|| {
                format!(
                    "{} cannot be read: see `muster cluster status`",
                    partitions(&missing)
                )
            }))
        }
        Command::Verify { exports } => verify(&exports, client, out).await,
        Command::Export { since, until } => export(since, until, client, out).await,
        // Also run without a client: it needs no server.
        Command::Check { files } => check::run(&files, out),
    }
}

async fn export(
    since: Option<Moment>,
    until: Option<Moment>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let doing = "export the audit log";
    let (since_ms, until_ms) = span(since, until)?;
    let request = api::ExportAuditRequest { since_ms, until_ms };
    let bar = ProgressBar::new_spinner().with_message("exporting");
    bar.enable_steady_tick(Duration::from_millis(100));
    let mut stream = client
        .call(doing, async || client.admin().export_audit(request).await)
        .await?;
    let (mut entries, mut lines, mut unread) = (0u64, String::new(), None);
    while let Some(entry) = next(&mut stream, &mut unread)
        .await
        .map_err(|status| client.failure(doing, &status))?
    {
        entries += 1;
        lines += &serde_json::to_string(&entry)
            .map(|line| crate::render::text::escape_controls(&line))
            .map_err(|error| Failure::new(Code::Failed, format!("cannot {doing}: {error}")))?;
        lines.push('\n');
        if lines.len() >= WRITE_BYTES {
            out.text(&lines)?;
            lines.clear();
            bar.set_message(format!("{} exported", plural_entries(entries)));
        }
    }
    if let Some(why) = &unread {
        // A pipeline loses the exit code, so the file has to say it too.
        lines += &serde_json::json!({ "partial": why }).to_string();
    }
    out.text(&lines)?;
    bar.finish_and_clear();
    talk(format_args!("{} exported", plural_entries(entries)));
    complete(unread)
}

/// The next message. An error that names unreadable partitions follows all other groups, and goes to `unread`.
async fn next<T>(
    stream: &mut Streaming<T>,
    unread: &mut Option<String>,
) -> Result<Option<T>, Status> {
    match stream.message().await {
        Err(status) if is_unreadable(&status) => {
            *unread = Some(clean(status.message()));
            Ok(None)
        }
        message => message,
    }
}

/// Fails if there is a reason why the result is partial.
fn complete(unread: Option<String>) -> Result<(), Failure> {
    match unread {
        None => Ok(()),
        Some(why) => Err(Failure::new(Code::Partial, "the result is partial").hint(why)),
    }
}

/// From and until in ms since 1970, 0 where nothing was said.
fn span(since: Option<Moment>, until: Option<Moment>) -> Result<(u64, u64), Failure> {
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
    let doing = "verify the audit log";
    let earlier = check::Log::of(exports)?;
    let bar = ProgressBar::new_spinner().with_message("recomputing the hash chains");
    bar.enable_steady_tick(Duration::from_millis(100));
    let mut stream = client
        .call(doing, async || {
            client
                .admin()
                .verify_audit(api::VerifyAuditRequest {})
                .await
        })
        .await?;
    let (mut groups, mut unread) = (Vec::new(), None);
    while let Some(group) = next(&mut stream, &mut unread)
        .await
        .map_err(|status| client.failure(doing, &status))?
    {
        bar.set_message(format!(
            "{} verified",
            plural(groups.len() as u64 + 1, "group")
        ));
        groups.push(group);
    }
    bar.finish_and_clear();
    if exports.is_empty() || verdict(&groups).is_err() {
        out.show(&groups, |groups, look| render::verified(groups, look))?;
        return verdict(&groups).and(complete(unread));
    }
    let partial = earlier.partial();
    let (chains, unread) = join(earlier, client).await?;
    out.show(&chains, |chains, look| render::chains(chains, look))?;
    let name = format!("{} and the server", check::names(exports));
    check::verdict(&name, &chains).and(complete(unread.or(partial)))
}

/// Continues earlier exports with the server's log. Also returns why that was partial, if it was.
async fn join(
    mut log: check::Log,
    client: &Client,
) -> Result<(Vec<render::Chain>, Option<String>), Failure> {
    let doing = "compare the exports with the audit log";
    let request = api::ExportAuditRequest::default();
    let mut stream = client
        .call(doing, async || client.admin().export_audit(request).await)
        .await?;
    let mut unread = None;
    while let Some(entry) = next(&mut stream, &mut unread)
        .await
        .map_err(|status| client.failure(doing, &status))?
    {
        serde_json::to_string(&entry)
            .map_err(|error| error.to_string())
            .and_then(|line| log.take(&line))
            .map_err(|why| Failure::new(Code::Failed, format!("cannot {doing}: {why}")))?;
    }
    if unread.is_none() {
        let status = async || {
            client
                .cluster()
                .get_cluster(api::GetClusterRequest {})
                .await
        };
        log.expect_every_chain(&client.call(doing, status).await?.abandoned_groups);
    }
    Ok((log.end(), unread))
}

fn plural_entries(entries: u64) -> String {
    match entries {
        1 => "1 entry".to_owned(),
        entries => format!("{} entries", thousands(entries)),
    }
}

fn verdict(groups: &[api::VerifyAuditResponse]) -> Result<(), Failure> {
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
    use super::*;

    fn group(intact: bool) -> api::VerifyAuditResponse {
        api::VerifyAuditResponse {
            group: "control".into(),
            intact,
            ..Default::default()
        }
    }

    #[test]
    fn broken_chain_and_no_chain_at_all_are_not_intact() {
        assert!(verdict(&[group(true)]).is_ok());
        assert_eq!(
            verdict(&[group(true), group(false)]).unwrap_err().code(),
            Code::NotIntact
        );
        assert_eq!(verdict(&[]).unwrap_err().code(), Code::NotIntact);
    }

    #[test]
    fn span_that_ends_before_it_begins_is_refused() {
        let ago = |hours: u64| Some(Moment::Ago(Duration::from_secs(hours * 3600)));
        assert_eq!(span(None, None).unwrap(), (0, 0));
        let (since, until) = span(ago(2), ago(1)).unwrap();
        assert_eq!(until - since, 3_600_000);
        assert_eq!(span(ago(1), ago(2)).unwrap_err().code(), Code::Usage);
    }

    #[test]
    fn entries_are_counted_in_words() {
        assert_eq!(plural_entries(1), "1 entry");
        assert_eq!(plural_entries(1_200), "1,200 entries");
    }
}
