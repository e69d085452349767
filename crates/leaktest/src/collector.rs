//! A collector binary, and its process while a test runs.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use otelconfig::read::redact::redact_text;
use primitives::selector::Version;
use proto::api::TestedBinary;
use ring::digest;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

/// Of writable memory. A small collector starts with 80 MiB.
const MEMORY_BYTES_MAX: u64 = 1 << 30;
/// With less, the contrib distribution may not start.
const MEMORY_BYTES_MIN: u64 = 384 << 20;
static MEMORY_BYTES: AtomicU64 = AtomicU64::new(MEMORY_BYTES_MAX);

/// How much of the collector's log is read while it starts.
const LOG_BYTES_MAX: u64 = 4 << 20;

/// How much of the collector's output is quoted.
const QUOTE_BYTES_MAX: usize = 400;

/// The collector logs this once all its receivers listen.
const READY: &str = "Everything is ready";

/// A binary that can run tests.
#[derive(Clone, Debug)]
pub struct Collector {
    pub(crate) path: PathBuf,
    pub identity: TestedBinary,
}

/// A running collector. Dropping it kills the process.
pub(crate) struct Process {
    _child: Child,
    _log: JoinSet<io::Result<u64>>,
    _dir: TempDir,
}

impl Collector {
    /// Reads the binary's version and checksum.
    pub async fn open(path: &Path) -> io::Result<Collector> {
        // It runs in another directory.
        let path = std::path::absolute(path)?;
        let mut command = command(&path);
        let mut child = spawn(command.arg("--version").stdout(Stdio::piped()))?;
        let file = path.clone();
        let sha256 = tokio::task::spawn_blocking(move || sha256(&file));
        let stdout = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let (mut stdout, mut version) = (stdout.take(QUOTE_BYTES_MAX as u64), vec![]);
        tokio::time::timeout(VERSION_TIMEOUT, stdout.read_to_end(&mut version)).await??;
        let identity = TestedBinary {
            name: path
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
            version: quote(
                String::from_utf8_lossy(&version)
                    .lines()
                    .next()
                    .unwrap_or_default(),
            ),
            sha256: sha256.await??,
        };
        Ok(Collector { path, identity })
    }

    /// From output such as `otelcol-contrib version 0.160.0`.
    pub fn version(&self) -> Option<Version> {
        self.identity.version.rsplit(' ').find_map(Version::parse)
    }

    /// Returns once the collector is ready. If it exits instead, the inner error quotes its log.
    pub(crate) async fn start(&self, config: &str) -> io::Result<Result<Process, String>> {
        let dir = tempfile::Builder::new()
            .prefix("muster-leak-test-")
            .tempdir()?;
        // Only the owner can read a temporary file. Settings can hold secrets, such as an HMAC key.
        let file = tempfile::Builder::new().suffix(".yaml").tempfile_in(&dir)?;
        std::fs::write(&file, config)?;
        let mut command = command(&self.path);
        command.arg("--config").arg(file.path());
        let mut child = spawn(command.current_dir(&dir).stderr(Stdio::piped()))?;
        let stderr = child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let (mut stderr, mut log) = (BufReader::new(stderr).take(LOG_BYTES_MAX), vec![]);
        loop {
            let start = log.len();
            if stderr.read_until(b'\n', &mut log).await? == 0 {
                if log.is_empty() {
                    return Ok(Err("it exited without a message".to_owned()));
                }
                let log = String::from_utf8_lossy(&log);
                let error = log.rsplit_once("\nError: ").map(|(_, error)| error);
                return Ok(Err(quote(
                    error.unwrap_or(log.trim_start_matches("Error: ")),
                )));
            }
            if String::from_utf8_lossy(&log[start..]).contains(READY) {
                break;
            }
        }
        // A full pipe would block the collector.
        let mut log = JoinSet::new();
        log.spawn(async {
            tokio::io::copy(&mut stderr.into_inner(), &mut tokio::io::sink()).await
        });
        Ok(Ok(Process {
            _child: child,
            _log: log,
            _dir: dir,
        }))
    }
}

fn command(path: &Path) -> Command {
    let mut command = Command::new(path);
    command.env_clear().kill_on_drop(true);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// Starts a collector with a memory limit. One pattern in a config can make it allocate gigabytes.
pub(crate) fn spawn(command: &mut Command) -> io::Result<Child> {
    let child = command.spawn()?;
    #[cfg(target_os = "linux")]
    limit(&child)?;
    Ok(child)
}

/// Sets the memory limit of each collector that this process starts from now on, within fixed bounds.
pub fn limit_memory(bytes: u64) {
    let bytes = bytes.clamp(MEMORY_BYTES_MIN, MEMORY_BYTES_MAX);
    MEMORY_BYTES.store(bytes, Ordering::Relaxed);
}

/// Limits data and not address space, of which Go reserves far more than it uses.
#[cfg(target_os = "linux")]
fn limit(child: &Child) -> io::Result<()> {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

    let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let pid = pid.ok_or(io::ErrorKind::NotFound)?;
    // If the cgroup runs out of memory all the same, the kernel should kill the collector and not the server.
    let _without_proc = std::fs::write(
        format!("/proc/{}/oom_score_adj", pid.as_raw_nonzero()),
        "1000",
    );
    let memory_bytes = MEMORY_BYTES.load(Ordering::Relaxed);
    for (resource, limit) in [(Resource::Data, memory_bytes), (Resource::Core, 0)] {
        let limit = Some(
            getrlimit(resource)
                .current
                .map_or(limit, |own| own.min(limit)),
        );
        prlimit(
            Some(pid),
            resource,
            Rlimit {
                current: limit,
                maximum: limit,
            },
        )?;
    }
    Ok(())
}

fn sha256(path: &Path) -> io::Result<String> {
    let mut file = std::fs::File::open(path)?;
    let (mut hash, mut buffer) = (digest::Context::new(&digest::SHA256), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hex::encode(hash.finish())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// The start of the collector's output, on one line and without secrets.
pub(crate) fn quote(output: &str) -> String {
    let output = redact_text(output.trim());
    let line = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = line.replace("decoding failed due to the following error(s): ", "");
    match line.floor_char_boundary(QUOTE_BYTES_MAX) {
        end if end < line.len() => format!("{}…", &line[..end]),
        _ => line,
    }
}
