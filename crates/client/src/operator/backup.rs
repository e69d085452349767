//! `muster backup`: writes the whole state of a server or cluster to one file, and verifies such files.

mod s3;

use std::fs::File;
use std::io::BufWriter;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use formats::backup::{self, Key, Summary, Writer};
use futures::future::LocalBoxFuture;
use itertools::Itertools;
use proto::api;
use proto::api::backup_part::Part;
use s3::{Location, Staged};
use tonic::Status;

use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Cluster};
use crate::operator::files::{directory_of, failed};
use crate::output::{Output, notice, spinner};
use crate::render::backup as render;
use crate::render::backup::{Group, Report};
use crate::render::text::thousands;

/// A backup ends early if a rollout starts or a leader changes meanwhile. This limits the attempts.
const ATTEMPTS_MAX: usize = 3;

const EXAMPLES: &str = "\
A backup contains all configs, agent records, the audit log and token hashes, so protect it like the
data directory. An encrypted backup is an age file and cannot be read without its key. The backup is
written to a temporary file, verified and then renamed or uploaded. S3 is configured by the AWS_*
environment variables.

Partitions without a quorum are left out and named, and the exit code is then 10. Such a backup
restores, without their agents. --data-dir needs no server and covers the groups on that node.

Examples:
  muster backup /backups/muster-$(date +%F).bak
  openssl rand -hex 32 > backup.key && muster backup muster.bak --key-file backup.key
  muster backup muster.bak --recipient \"$(age-keygen -y identity.txt)\"
  muster backup s3://backups/muster/ --keep 7 --key-file backup.key
  muster backup rescue.bak --data-dir /var/lib/muster
  muster backup verify muster.bak --key-file backup.key
  muster restore muster.bak --data-dir /var/lib/muster --key-file backup.key";

const VERIFY_EXAMPLES: &str = "\
No server is needed. The whole file is read. A backup that fails verification cannot be restored.
The exit code is 10 if the backup is intact but lacks partitions.

Examples:
  muster backup verify muster.bak
  muster backup verify muster.bak --key-file backup.key -o json | jq .at_ms";

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = EXAMPLES)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// File or s3://BUCKET/KEY to create; must not already exist. In s3://BUCKET/DIRECTORY/, the name is muster-TIME.bak
    #[arg(required = true)]
    file: Option<PathBuf>,
    /// After a backup to an S3 directory, delete all but the newest N objects named muster-TIME.bak in it
    #[arg(long, value_name = "N")]
    keep: Option<std::num::NonZeroUsize>,
    /// Encrypt the backup with the key in this file: 32 random bytes, raw or as 64 hex digits
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Encrypt the backup to this age public key (repeatable)
    #[arg(long, value_name = "KEY", conflicts_with = "key_file")]
    recipient: Vec<String>,
    /// Read the data directory of a stopped node or server instead of asking the cluster
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

enum Source {
    Server(Box<Client>),
    DataDir(PathBuf, ReadDataDir),
}

#[derive(Args, Debug)]
pub struct KeyArgs {
    /// File containing the backup's encryption key
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// age identity file with the secret key of one of the backup's recipients
    #[arg(long, value_name = "FILE", conflicts_with = "key_file")]
    identity: Option<PathBuf>,
}

impl KeyArgs {
    pub fn read(&self) -> Result<Option<Key>, Failure> {
        let secret = self.key_file.as_deref().map(Key::read);
        let key = secret.or_else(|| self.identity.as_deref().map(Key::read_identities));
        key.transpose().map_err(|error| failure(&error))
    }
}

#[derive(Subcommand)]
pub enum Command {
    /// Verify a backup's integrity and summarize its contents (offline)
    #[command(after_help = VERIFY_EXAMPLES)]
    Verify {
        /// File or s3://BUCKET/KEY created by `muster backup`
        file: PathBuf,
        #[command(flatten)]
        key: KeyArgs,
    },
}

/// Writes a backup of a stopped node's data directory. The server's code provides it, because it needs RocksDB.
pub type ReadDataDir = for<'a> fn(
    &'a Path,
    BufWriter<File>,
    Option<&'a Key>,
) -> LocalBoxFuture<'a, Result<BufWriter<File>, Failure>>;

pub async fn run(
    args: BackupArgs,
    connection: &Connection,
    read_data_dir: Option<ReadDataDir>,
    out: Output,
) -> Result<(), Failure> {
    if let Some(Command::Verify { file, key }) = &args.command {
        return verify(file, key, out).await;
    }
    let source = &match args.data_dir {
        Some(dir) => Source::DataDir(
            dir,
            read_data_dir.ok_or_else(|| {
                Failure::usage("this client-only build cannot read a data directory")
                    .hint("run the command with the muster binary of the node")
            })?,
        ),
        None => Source::Server(Box::new(Client::connect(connection).await?)),
    };
    let file = args
        .file
        .ok_or_else(|| Failure::usage("no backup file was specified"))?;
    let location = Location::parse(&file)?;
    if args.keep.is_some() && !location.as_ref().is_some_and(|at| at.is_directory) {
        return Err(Failure::usage("--keep needs an S3 directory")
            .hint("end the URL with a slash: s3://BUCKET/DIRECTORY/"));
    }
    let key = match args.recipient.as_slice() {
        [] => args.key_file.as_deref().map(Key::read),
        recipients => Some(Key::for_recipients(recipients)),
    };
    let key = key.transpose().map_err(|error| failure(&error))?;
    let object = location.map(Location::for_writing).transpose()?;
    let report = match &object {
        Some(object) => to_object(object, key.as_ref(), source).await?,
        None => to_file(&file, key.as_ref(), source).await?,
    };
    if key.is_none() && !out.is_machine_readable() {
        notice("not encrypted: protect this file like the data directory");
    }
    let shown = out.show(&report, render::report);
    // Checked before pruning, so that a partial backup never causes a complete one to be deleted.
    check_complete(&report)?;
    if let Some((object, keep)) = object.zip(args.keep) {
        for name in object.prune(keep.get()).await? {
            notice(format!("deleted {name}"));
        }
    }
    shown
}

async fn verify(file: &Path, key: &KeyArgs, out: Output) -> Result<(), Failure> {
    let key = key.read()?;
    let staged = download(file).await?;
    let file = staged.as_ref().map_or(file, |staged| &staged.path);
    let report = check(file, key.as_ref())?;
    out.show(&report, render::report)?;
    check_complete(&report)
}

fn check_complete(report: &Report) -> Result<(), Failure> {
    if report.missing.is_empty() {
        return Ok(());
    }
    let what = format!(
        "the backup is partial: it lacks {}",
        render::partitions(&report.missing)
    );
    Err(Failure::new(Code::Partial, what)
        .hint("it can be restored, but their agents then have to register again"))
}

/// Downloads an S3 URL to a temporary file. Returns `None` for a local path.
pub async fn download(file: &Path) -> Result<Option<Staged>, Failure> {
    match Location::parse(file)? {
        Some(location) => Box::pin(location.download()).await.map(Some),
        None => Ok(None),
    }
}

async fn to_file(file: &Path, key: Option<&Key>, source: &Source) -> Result<Report, Failure> {
    if file.exists() {
        let what = format!("{} already exists", file.display());
        return Err(Failure::new(Code::Conflict, what)
            .hint("choose another file name: backups never overwrite files"));
    }
    let partial = partial_path(file);
    let report = write_verified(&partial, key, source).await;
    let result = report.and_then(|report| {
        rename_no_replace(&partial, file).map_err(|error| failed("write", file, &error))?;
        sync_parent(file).map_err(|error| failed("write", file, &error))?;
        Ok(report)
    });
    if result.is_err() {
        // Best effort: a leftover file could be mistaken for a complete backup.
        let _best_effort = std::fs::remove_file(&partial);
    }
    result
}

async fn to_object(
    object: &s3::Object,
    key: Option<&Key>,
    source: &Source,
) -> Result<Report, Failure> {
    object.check_absent().await?;
    let staged = Staged::new()?;
    let report = write_verified(&staged.path, key, source).await?;
    object.upload(&staged).await?;
    let url = Some(object.url());
    Ok(Report { url, ..report })
}

async fn write_verified(
    partial: &Path,
    key: Option<&Key>,
    source: &Source,
) -> Result<Report, Failure> {
    let client = match source {
        Source::Server(client) => client,
        Source::DataDir(dir, read) => {
            sync(read(dir, create(partial)?, key).await?, partial)?;
            return check(partial, key);
        }
    };
    let mut attempts = 0;
    loop {
        attempts += 1;
        match receive(partial, key, client).await? {
            Ok(()) => return check(partial, key),
            Err(status) if is_transient(&status) && attempts < ATTEMPTS_MAX => {
                notice(format!("retrying the backup: {}", status.message()));
            }
            Err(status) => return Err(client.failure("create the backup", &status)),
        }
    }
}

fn is_transient(status: &Status) -> bool {
    [tonic::Code::Aborted, tonic::Code::Unavailable].contains(&status.code())
}

fn create(partial: &Path) -> Result<BufWriter<File>, Failure> {
    let _best_effort = std::fs::remove_file(partial);
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(partial);
    let file = file.map_err(|error| failed("write", partial, &error))?;
    Ok(BufWriter::with_capacity(1 << 20, file))
}

fn sync(sink: BufWriter<File>, partial: &Path) -> Result<(), Failure> {
    let file = sink
        .into_inner()
        .map_err(std::io::IntoInnerError::into_error);
    let synced = file.and_then(|file| file.sync_all());
    synced.map_err(|error| failed("write", partial, &error))
}

/// Streams the backup into `partial`. The outer error is final; the inner one is from the stream and may be retried.
async fn receive(
    partial: &Path,
    key: Option<&Key>,
    client: &Client,
) -> Result<Result<(), Status>, Failure> {
    let mut sink = Some(create(partial)?);
    let bar = spinner("waiting for the server");
    let request = api::BackupRequest {
        allow_partial: true,
    };
    let mut stream = client
        .call("create the backup", Cluster::backup, &request)
        .await?;
    let mut writer: Option<Writer<BufWriter<File>>> = None;
    let mut group = String::new();
    loop {
        let part = match stream.message().await {
            Ok(part) => part.and_then(|part| part.part),
            Err(status) => return Ok(Err(status)),
        };
        match (part, sink.take(), writer.take()) {
            (Some(Part::Header(header)), Some(sink), None) => {
                let started = Writer::new(sink, &header, key);
                writer = Some(started.map_err(|error| failure(&error))?);
            }
            (Some(Part::End(end)), None, Some(writer)) => {
                let (sink, _) = writer.end(&end).map_err(|error| failure(&error))?;
                sync(sink, partial)?;
                bar.finish_and_clear();
                return Ok(Ok(()));
            }
            (Some(part), None, Some(mut writing)) => {
                writing.part(&part).map_err(|error| failure(&error))?;
                if let Part::Group(next) = part {
                    group = next.name;
                }
                bar.set_message(format!("{group}: {} bytes", thousands(writing.bytes())));
                writer = Some(writing);
            }
            _ => {
                return Ok(Err(Status::unavailable(
                    "the server closed the stream before the backup was complete",
                )));
            }
        }
    }
}

fn check(file: &Path, key: Option<&Key>) -> Result<Report, Failure> {
    let Summary { header, groups } = backup::verify(file, key).map_err(|error| failure(&error))?;
    let bytes = std::fs::metadata(file)
        .map_err(|error| failed("write", file, &error))?
        .len();
    let group = |(group, exported): (api::BackupGroup, _)| {
        let snapshot_format::Summary { applied, rows, .. } = exported;
        Group {
            name: group.name,
            applied,
            rows,
        }
    };
    Ok(Report {
        cluster: hex::encode(&header.cluster),
        name: header.name,
        incarnation: header.incarnation,
        at_ms: header.at_ms,
        version: header.version,
        bytes,
        encrypted: key.is_some(),
        url: None,
        groups: groups.into_iter().map(group).collect(),
        missing: header.missing,
    })
}

/// Uses a hard link, which fails if `file` was created meanwhile. Falls back to a rename on file systems without links.
fn rename_no_replace(partial: &Path, file: &Path) -> std::io::Result<()> {
    match std::fs::hard_link(partial, file) {
        Ok(()) => std::fs::remove_file(partial),
        Err(_) if !file.exists() => std::fs::rename(partial, file),
        Err(error) => Err(error),
    }
}

fn partial_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".partial");
    name.into()
}

fn sync_parent(file: &Path) -> std::io::Result<()> {
    File::open(directory_of(file))?.sync_all()
}

/// The message includes the error's whole source chain.
fn failure(error: &backup::Error) -> Failure {
    Failure::new(Code::Failed, anyhow::Chain::new(error).join(": "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partial_file_is_in_the_target_directory() {
        assert_eq!(
            partial_path(Path::new("a/b.bak")),
            Path::new("a/b.bak.partial")
        );
    }

    #[test]
    fn a_file_that_is_not_a_backup_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("notes.txt");
        std::fs::write(&file, "not a backup at all").unwrap();
        let error = check(&file, None).err().unwrap();
        assert_eq!(error.code(), Code::Failed);
        assert!(
            error.to_string().contains("this is not a Muster backup"),
            "{error}"
        );
    }
}
