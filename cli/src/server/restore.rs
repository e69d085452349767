//! `muster restore`: a new cluster, made of a backup in an empty data directory, while nothing runs there.

use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use anyhow::Context;
use client::exit::{Code, Failure};
use client::operator::backup::{KeyArgs, download};
use client::output::notice;
use client::render::backup::partitions;
use client::render::text::{plural, timestamp};
use formats::backup::Key;
use futures::future::LocalBoxFuture;
use raft::NodeId;

use super::options::private_dir;

const EXAMPLES: &str = "\
Restoring creates a new cluster from the backed-up state. Shut down the old cluster permanently
first. Open rollouts are restored as halted, and an agent gets no offer until it reports its config.
An agent running a config unknown to the backup keeps it and is marked as a conflict.

Examples:
  muster restore muster.bak --data-dir /var/lib/muster
  muster restore muster.bak --data-dir /var/lib/muster --key-file backup.key
  muster restore muster.bak --data-dir /var/lib/muster --identity identity.txt
  muster restore s3://backups/muster/muster-20300131T021700Z.bak --data-dir /var/lib/muster
Start a single server on the restored data:
  muster serve --data-dir /var/lib/muster
Or start the first node of a cluster; other nodes --join with empty data directories:
  muster node --cluster prod-2 --id 1 --founders 1=10.0.0.1:4322 --data-dir /var/lib/muster
Then check for halted rollouts and conflicts:
  muster rollout list --open
  muster agents list --state conflict";

/// Options of `muster restore`.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct RestoreArgs {
    /// File or s3://BUCKET/KEY created by `muster backup`
    file: PathBuf,
    /// Where to restore to: empty, or not there yet
    #[arg(long, env = "MUSTER_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    #[command(flatten)]
    key: KeyArgs,
}

/// Restores, and says what to do next.
pub async fn run(args: RestoreArgs) -> Result<(), Failure> {
    let key = args.key.read()?;
    let staged = download(&args.file).await?;
    let file = staged.as_ref().map_or(&args.file, |staged| &staged.path);
    private_dir(&args.data_dir)?;
    // One process is node 1, and so is who founds a cluster of it.
    let restoring = ::node::backup::restore(file, &args.data_dir, key, NodeId(1));
    let restored = Box::pin(restoring).await.with_context(|| {
        format!(
            "cannot restore {} from {}",
            args.data_dir.display(),
            args.file.display()
        )
    })?;
    let identity = &restored.identity;
    notice(format!(
        "restored cluster {} as of {}: {} and {}",
        hex::encode(&identity.restored_from),
        timestamp(identity.backup_ms),
        plural(restored.summary.groups.len() as u64, "group"),
        plural(restored.agents, "agent"),
    ));
    notice(format!(
        "the new cluster is {}, incarnation {}",
        hex::encode(&identity.id),
        identity.incarnation
    ));
    let missing = &restored.summary.header.missing;
    if !missing.is_empty() {
        notice(format!(
            "the backup lacks {}: these partitions start empty, and their agents register again",
            partitions(missing)
        ));
    }
    for id in &restored.halted {
        notice(format!(
            "rollout {id} is halted until an operator resumes it or rolls it back"
        ));
    }
    notice("tokens were restored too: repeat any revocations made since the backup");
    notice(
        "so were secrets: store and roll out again any key that was replaced since, before you retry agents",
    );
    Ok(())
}

/// Implements `muster backup --data-dir`.
pub fn read_data_dir<'a>(
    dir: &'a Path,
    sink: BufWriter<File>,
    key: Option<&'a Key>,
) -> LocalBoxFuture<'a, Result<BufWriter<File>, Failure>> {
    Box::pin(async move {
        let written = Box::pin(node::backup::of_data_dir(dir, sink, key)).await;
        written.map_err(|error| Failure::new(Code::Failed, partition::chain(&error)))
    })
}
