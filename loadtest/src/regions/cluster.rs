//! The processes under test: one node and one gateway in each region.

use std::cell::RefCell;
use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tempfile::TempDir;

use super::api::Api;
use super::progress::Progress;
use super::wan::Wan;
use crate::cli::regions::Options;

pub const NAMES: [&str; 3] = ["eu", "us", "ap"];

/// Dropping it kills the processes.
pub struct Cluster {
    pub wan: Wan,
    pub regions: Vec<Region>,
    pub processes: Vec<Process>,
    /// Declared last, so that it is removed after the processes have ended.
    _temporary: TempDir,
}

pub struct Region {
    pub node: SocketAddr,
    pub opamp: SocketAddr,
    pub api: SocketAddr,
}

pub struct Process {
    pub name: String,
    pub pid: u32,
    child: RefCell<Child>,
    log: PathBuf,
}

impl Cluster {
    pub fn start(options: &Options) -> anyhow::Result<Self> {
        ensure!(cfg!(target_os = "linux"), "`regions` needs Linux");
        let temporary = tempfile::tempdir()?;
        let directory = options
            .data_dir
            .clone()
            .unwrap_or_else(|| temporary.path().join("cluster"));
        std::fs::create_dir(&directory)
            .with_context(|| format!("cannot create the new directory {}", directory.display()))?;
        let bind = || TcpListener::bind("127.0.0.1:0");
        let proxies = [bind()?, bind()?, bind()?];
        let first = proxies[0].local_addr()?;
        let (wan, regions, mut processes) = (Wan::default(), free_addresses()?, Vec::new());
        for ((name, region), proxy) in NAMES.into_iter().zip(&regions).zip(proxies) {
            let advertised = proxy.local_addr()?;
            let mut node = vec![
                format!("--listen={}", region.node),
                format!("--data-dir={}", directory.join(name).display()),
                format!("--partitions={}", options.partitions),
            ];
            node.extend(if advertised == first {
                ["--id=1".to_owned(), format!("--founders=1={first}")]
            } else {
                [
                    format!("--join={first}"),
                    format!("--advertise={advertised}"),
                ]
            });
            let gateway = [
                format!("--nodes={advertised}"),
                format!("--opamp-listen={}", region.opamp),
                format!("--api-listen={}", region.api),
            ];
            let node = Process::start(options, &directory, "node", name, &node)?;
            let gateway = Process::start(options, &directory, "gateway", name, &gateway)?;
            wan.proxy(proxy, region.node, [node.pid, gateway.pid])?;
            eprintln!(
                "{name}: node pid {} at {}, gateway pid {} at http://{}",
                node.pid, region.node, gateway.pid, region.api
            );
            processes.extend([node, gateway]);
        }
        Ok(Cluster {
            wan,
            regions,
            processes,
            _temporary: temporary,
        })
    }

    /// Creates the regions once their nodes have joined. Returns [`Cluster::near_leader`].
    pub async fn form(&self, options: &Options, progress: &Progress) -> anyhow::Result<Api> {
        loop {
            match self.try_form(options).await {
                Ok(api) => return Ok(api),
                Err(error) => progress.note(format!("{error:#}")),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn try_form(&self, options: &Options) -> anyhow::Result<Api> {
        let status = self.status().await?;
        let joined = status.nodes.iter().filter(|node| node.answers).count();
        ensure!(joined == NAMES.len(), "{joined} nodes have joined");
        let mut apply = tokio::process::Command::from(muster(options));
        apply.arg(format!("--server=http://{}", self.regions[0].api));
        apply.args(["cluster", "apply", "--yes"]).kill_on_drop(true);
        let output = apply.output().await?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        self.near_leader().await
    }

    async fn status(&self) -> anyhow::Result<proto::api::Cluster> {
        Api::new(self.regions[0].api)?
            .retry("ClusterService/GetCluster", ())
            .await
    }

    /// A client of the gateway in the control leader's region, so that its own distance is the same in every run.
    pub async fn near_leader(&self) -> anyhow::Result<Api> {
        Api::new(self.regions[self.leading_region().await?].api)
    }

    /// The index of the control leader's region.
    pub async fn leading_region(&self) -> anyhow::Result<usize> {
        let status = self.status().await?;
        let control = status.groups.iter().find(|group| group.name == "control");
        let leader =
            control.and_then(|group| status.nodes.iter().find(|node| node.id == group.leader));
        let region = leader.and_then(|node| NAMES.iter().position(|name| node.region == *name));
        region.context("the control group has no leader")
    }
}

fn free_addresses() -> std::io::Result<Vec<Region>> {
    // The listeners stay open until all are chosen, so that no port is chosen twice.
    let mut listeners = Vec::new();
    let mut free = || -> std::io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr();
        listeners.push(listener);
        address
    };
    let mut regions = Vec::new();
    for _ in NAMES {
        regions.push(Region {
            node: free()?,
            opamp: free()?,
            api: free()?,
        });
    }
    Ok(regions)
}

/// Without the variables that could point it at a real installation.
fn muster(options: &Options) -> Command {
    let mut command = Command::new(&options.muster);
    for (key, _) in std::env::vars_os() {
        let name = key.to_string_lossy();
        if name.starts_with("MUSTER_") || name.starts_with("OTEL_") {
            command.env_remove(&key);
        }
    }
    command.stdin(Stdio::null());
    command
}

impl Process {
    fn start(
        options: &Options,
        directory: &Path,
        kind: &str,
        region: &str,
        args: &[String],
    ) -> anyhow::Result<Self> {
        let name = format!("{kind}-{region}");
        let log = directory.join(format!("{name}.log"));
        let output = File::create(&log)?;
        let child = muster(options)
            .args([kind, "--cluster=loadtest", "--region", region])
            .args(args)
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()
            .with_context(|| format!("cannot run {}; set --muster", options.muster.display()))?;
        Ok(Process {
            name,
            pid: child.id(),
            child: RefCell::new(child),
            log,
        })
    }

    pub fn ensure_running(&self) -> anyhow::Result<()> {
        let Some(status) = self.child.borrow_mut().try_wait()? else {
            return Ok(());
        };
        let log = std::fs::read(&self.log)?;
        let end = String::from_utf8_lossy(&log[log.len().saturating_sub(2_000)..]);
        bail!("{} ended ({status}). Its log ends with:\n{end}", self.name)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let child = self.child.get_mut();
        let _ = child.kill();
        let _ = child.wait();
    }
}
