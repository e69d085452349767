//! The demo's server: a child process on loopback, with its data in a temporary directory.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use client::exit::Code;
use client::output::notice;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::server::ENDS_WITH_PARENT;

const OPAMP_PORT: u16 = 4320;
const API_PORT: u16 = 4321;
const START_TIMEOUT: Duration = Duration::from_secs(60);
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);
const LOG: &str = "server.log";

pub struct Sandbox {
    program: PathBuf,
    server: Child,
    directory: TempDir,
    opamp: SocketAddr,
    api: SocketAddr,
}

impl Sandbox {
    /// Starts the server. Commands find `files` (name, content) in their working directory.
    pub fn start(files: &[(&str, &str)]) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("cannot find the muster binary")?;
        let directory = TempDir::with_prefix("muster-demo-")
            .context("cannot create a temporary directory; check TMPDIR")?;
        for (name, content) in files {
            std::fs::write(directory.path().join(name), content)?;
        }
        let (opamp, api) = free_addresses().context("cannot listen on loopback")?;
        let log = File::create(directory.path().join(LOG))?;
        let server = command(&program, directory.path())
            .args(["serve", "--data-dir=data", "--agent-interval=1s"])
            .args(["--lost-after=30", "--offer-timeout=90s"])
            // Replaced pods would otherwise fill the inventory of a demo that is left running.
            .arg("--keep-absent=5m")
            .arg(format!("--opamp-listen={opamp}"))
            .arg(format!("--api-listen={api}"))
            .env(ENDS_WITH_PARENT, "1")
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("cannot start the server")?;
        Ok(Sandbox {
            program,
            server,
            directory,
            opamp,
            api,
        })
    }

    /// Waits for the server's own log line. An open port would not prove that this server is behind it.
    pub async fn ready(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.log().contains("muster is ready") {
            ensure!(
                self.server.try_wait()?.is_none() && Instant::now() < deadline,
                "the server did not start:\n{}",
                self.log()
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let directory = self.directory.path().display();
        notice(format!(
            "OpAMP on {}, API on {}, manifests and data in {directory}",
            self.opamp, self.api
        ));
        Ok(())
    }

    pub fn console_url(&self) -> String {
        format!("http://{}/", self.api)
    }

    pub fn opamp_url(&self) -> String {
        format!("http://{}/v1/opamp", self.opamp)
    }

    /// How to reach this server from another terminal, whatever `MUSTER_SERVER` says there.
    pub fn invocation(&self) -> String {
        let called = std::env::args_os().next().unwrap_or_default();
        let program = if called == "muster" {
            Path::new(&called)
        } else {
            &self.program
        };
        format!("{} --server http://{}", program.display(), self.api)
    }

    /// Prints and runs `muster <arguments>`, which must exit with `expected`. Its previews and hints are shown only if it does not.
    pub async fn run(&self, arguments: &str, expected: Code) -> anyhow::Result<()> {
        notice(format!("$ muster {arguments}"));
        self.execute(arguments, expected, Stdio::inherit()).await?;
        Ok(())
    }

    /// Prints and runs `muster <arguments> | head -1`, which must succeed.
    pub async fn headline(&self, arguments: &str) -> anyhow::Result<()> {
        notice(format!("$ muster {arguments} | head -1"));
        let text = self.execute(arguments, Code::Ok, Stdio::piped()).await?;
        notice(text.lines().next().unwrap_or_default());
        Ok(())
    }

    /// Runs `muster <arguments>`, which must succeed. Prints nothing.
    pub async fn run_quietly(&self, arguments: &str) -> anyhow::Result<()> {
        self.execute(arguments, Code::Ok, Stdio::piped()).await?;
        Ok(())
    }

    /// Returns its `stdout`, if that is piped.
    async fn execute(
        &self,
        arguments: &str,
        expected: Code,
        stdout: Stdio,
    ) -> anyhow::Result<String> {
        let child = self
            .client(arguments)
            .stdout(stdout)
            .stderr(Stdio::piped())
            .spawn()?;
        let output = child.wait_with_output().await?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(
            output.status.code() == Some(expected as i32),
            "`muster {arguments}` ended with {}; expected {}\n{text}{}",
            output.status,
            expected as i32,
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(text)
    }

    /// Waits until `muster agents list <filter>` finds `count` agents. Prints nothing.
    pub async fn until_listed(&self, filter: &str, count: usize) -> anyhow::Result<()> {
        let arguments = format!("agents list {filter} -o json");
        let deadline = Instant::now() + REPORT_TIMEOUT;
        loop {
            let output = self.client(&arguments).output().await?;
            let page: serde_json::Value =
                serde_json::from_slice(&output.stdout).unwrap_or_default();
            let listed = page["agents"].as_array().map_or(0, Vec::len);
            if listed >= count {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "`muster {arguments}` found {listed} agents; expected {count}\n{}",
                String::from_utf8_lossy(&output.stderr)
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Resolves if the server exits by itself.
    pub async fn server_failure(&mut self) -> anyhow::Error {
        let _status = self.server.wait().await;
        anyhow!("the server stopped:\n{}", self.log())
    }

    /// Ends the server and removes its data.
    pub async fn stop(mut self) -> std::io::Result<()> {
        self.server.kill().await?;
        self.directory.close()
    }

    fn client(&self, arguments: &str) -> Command {
        let mut client = command(&self.program, self.directory.path());
        client
            .args(arguments.split(' '))
            // The name in the audit log. Containers often have no USER.
            .env("USER", "demo")
            .env("MUSTER_SERVER", format!("http://{}", self.api));
        client
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join(LOG)).unwrap_or_default()
    }
}

fn command(program: &Path, directory: &Path) -> Command {
    let mut command = Command::new(program);
    // The user's environment may point at a real server, token or data directory.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if ["MUSTER_", "OTEL_", "RUST_LOG"]
            .iter()
            .any(|prefix| text.starts_with(prefix))
        {
            command.env_remove(&name);
        }
    }
    // In its own process group, so that Ctrl-C reaches only the demo, which then cleans up.
    command
        .current_dir(directory)
        .stdin(Stdio::null())
        .process_group(0)
        .kill_on_drop(true);
    command
}

/// The default ports where they are free, otherwise any.
fn free_addresses() -> std::io::Result<(SocketAddr, SocketAddr)> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let opamp = bind(OPAMP_PORT).or_else(|_| bind(0))?;
    let api = bind(API_PORT).or_else(|_| bind(0))?;
    Ok((opamp.local_addr()?, api.local_addr()?))
}
