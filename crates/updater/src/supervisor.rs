//! One run of the Supervisor: its process, and the loopback port that it takes for its server.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, bail};
use futures::{SinkExt, StreamExt};
use proto::opamp::RemoteConfigStatuses::{Applied, Failed};
use proto::opamp::{AgentToServer, ComponentHealth, RemoteConfigStatus};
use reqwest::StatusCode;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_tungstenite::accept_hdr_async_with_config;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};

use crate::relay::Relay;
use crate::settings::Settings;
use crate::store::Store;
use crate::uplink::TlsFiles;
use crate::{orphans, wire};

/// The first argument of the process that becomes the Supervisor.
const AS_CHILD: &str = "--exec-supervisor";

/// The Supervisor gives its collector 10 s of this.
const STOP: Duration = Duration::from_secs(25);
const HANDSHAKE: Duration = Duration::from_secs(2);
/// A new collector must be healthy for `SETTLE`, beginning within `START`.
const SETTLE: Duration = Duration::from_secs(10);
const START: Duration = Duration::from_secs(60);
/// A Supervisor that has not reported yet is bootstrapping a collector, except for moments.
const CHILDLESS_MAX: Duration = Duration::from_secs(3);

/// The latest that a Supervisor has reported.
#[derive(Default)]
struct Reports {
    health: Option<ComponentHealth>,
    config: RemoteConfigStatus,
}

pub struct Supervisor {
    /// As they were when it started. `None` if they could not be read.
    pub tls_files: Option<TlsFiles>,
    process: Child,
    /// Its process group, which includes the collector. `None` once it is stopped.
    group: Option<Pid>,
    reports: watch::Receiver<Reports>,
    /// Dropping it closes the port.
    listening: Option<tokio::sync::oneshot::Sender<()>>,
}

/// Becomes a Supervisor that stops if the updater is killed. Asking for that between fork and exec would need `unsafe`.
pub fn exec_if_child() -> Result<()> {
    let words: Vec<OsString> = std::env::args_os().collect();
    match words.as_slice() {
        [_, mark, program, arguments @ ..] if mark == AS_CHILD => {
            #[cfg(target_os = "linux")]
            rustix::process::set_parent_process_death_signal(Some(Signal::TERM))?;
            let error = std::process::Command::new(program).args(arguments).exec();
            bail!("cannot run {}: {error}", program.display())
        }
        _ => Ok(()),
    }
}

impl Supervisor {
    pub async fn start(
        command: &[OsString],
        collector: &Path,
        settings: &Settings,
        store: &Store,
        relay: Arc<Relay>,
    ) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        // Other users of the host can reach the port, and must not speak with the agent's token.
        let secret = format!("Bearer {}", hex::encode(rand::random::<[u8; 32]>()));
        let config = settings.relayed(listener.local_addr()?, &secret, collector)?;
        let config = store
            .write_config(&config)
            .context("cannot write the Supervisor's config")?;
        let process = Command::new("/proc/self/exe")
            .arg(AS_CHILD)
            .args(command)
            .arg(format!("--config={}", config.display()))
            .env(orphans::MARK, &store.directory)
            .stdin(store.share_lock()?)
            .process_group(0)
            .spawn()
            .context("cannot start the Supervisor")?;
        let (reported, reports) = watch::channel(Reports::default());
        let (listening, mut closed) = tokio::sync::oneshot::channel::<()>();
        tokio::spawn(async move {
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted,
                    _ = &mut closed => return,
                };
                let Ok((stream, _)) = accepted else {
                    sleep(HANDSHAKE).await;
                    continue;
                };
                if let Err(error) = serve(stream, &secret, &relay, &reported).await {
                    eprintln!("a connection to the relay ended: {error:#}");
                }
            }
        });
        Ok(Supervisor {
            tls_files: settings.server.tls_files().ok(),
            group: process.id().and_then(|id| Pid::from_raw(id as i32)),
            process,
            reports,
            listening: Some(listening),
        })
    }

    pub async fn ended(&mut self) -> Error {
        match self.process.wait().await {
            Ok(status) => anyhow!("the Supervisor ended with {status}"),
            Err(error) => error.into(),
        }
    }

    pub fn has_reported(&self) -> bool {
        self.reports.borrow().health.is_some()
    }

    /// Only a collector's reports have a status. The Supervisor's own have none.
    pub fn has_healthy_collector(&self) -> bool {
        self.reports
            .borrow()
            .health
            .as_ref()
            .is_some_and(|it| it.healthy && !it.status.is_empty())
    }

    /// Waits until the collector has stayed up, and if `needs_health` also healthy.
    pub async fn settle(&mut self, needs_health: bool) -> Result<()> {
        let (began, mut reports) = (Instant::now(), self.reports.clone());
        let mut good_since: Option<Instant> = None;
        loop {
            let report = reports.borrow_and_update().health.clone();
            let bootstrapping = self.process.id().filter(|_| report.is_none());
            let is_good = report
                .as_ref()
                .is_some_and(|it| it.healthy || !needs_health);
            let ComponentHealth {
                status, last_error, ..
            } = report.unwrap_or_default();
            if status.is_empty() && !last_error.is_empty() {
                bail!("{last_error}");
            }
            good_since = is_good.then(|| good_since.unwrap_or_else(Instant::now));
            tokio::select! {
                error = self.ended() => return Err(error),
                changed = reports.changed() => changed?,
                Some(()) = childless(bootstrapping) => bail!("it ended while the Supervisor was starting"),
                () = sleep_until(good_since.map_or(began + START, |it| it + SETTLE)) => match is_good {
                    true => return Ok(()),
                    false => bail!("it was not healthy within {START:?}. {last_error}"),
                },
            }
        }
    }

    /// Waits until it reports this config as applied. A failure that it reported before this call does not count.
    pub async fn applies(&mut self, hash: &[u8]) -> Result<()> {
        let before = self.reports.borrow().config.clone();
        let is_answer = |reports: &Reports| {
            let status = &reports.config;
            let has_failed = status.status() == Failed && *status != before;
            status.last_remote_config_hash == hash && (status.status() == Applied || has_failed)
        };

        let answered = timeout(START, self.reports.wait_for(is_answer)).await;
        let reports = answered.context("the Supervisor did not apply the config")??;
        if reports.config.status() == Failed {
            bail!("{}", reports.config.error_message);
        }
        Ok(())
    }

    /// Returns once its collector has stopped too, and its last message is relayed.
    pub async fn stop(&mut self) {
        let Some(group) = self.group else { return };
        if self.process.id().is_some() {
            // Older Supervisors stop their collector only on this signal.
            let _gone = kill_process(group, Signal::INT);
        }
        let _hangs = timeout(STOP, self.process.wait()).await;
        let _empty = kill_process_group(group, Signal::KILL);
        let _status = self.process.wait().await;
        (self.group, self.listening) = (None, None);
        // The channel closes when the connection's task ends.
        let _closed = timeout(HANDSHAKE, self.reports.wait_for(|_| false)).await;
    }
}

/// Waits until the process has had no child for `CHILDLESS_MAX`. Returns `None` if the kernel does not say.
///
/// The Supervisor ignores a collector that dies during its bootstrap, and would leave the host without one for 30 s.
async fn childless(process: Option<u32>) -> Option<()> {
    let mut seen = Instant::now();
    while seen.elapsed() < CHILDLESS_MAX {
        sleep(Duration::from_millis(100)).await;
        let threads = std::fs::read_dir(format!("/proc/{}/task", process?)).ok()?;
        let lists = threads
            .flatten()
            .map(|it| std::fs::read(it.path().join("children")));
        if lists.flatten().map(|it| it.len()).max()? > 0 {
            seen = Instant::now();
        }
    }
    Some(())
}

#[allow(
    clippy::result_large_err,
    reason = "the library sets the callback's type"
)]
async fn serve(
    stream: TcpStream,
    secret: &str,
    relay: &Relay,
    reports: &watch::Sender<Reports>,
) -> Result<()> {
    let authenticate = |request: &Request, response: Response| {
        // Digests are compared, so that timing says nothing about the secret.
        let digest = |bytes: &[u8]| {
            ring::digest::digest(&ring::digest::SHA256, bytes)
                .as_ref()
                .to_vec()
        };
        let sent = request.headers().get("authorization");
        if sent.is_some_and(|it| digest(it.as_bytes()) == digest(secret.as_bytes())) {
            return Ok(response);
        }
        let mut refusal = ErrorResponse::new(None);
        *refusal.status_mut() = StatusCode::UNAUTHORIZED;
        Err(refusal)
    };
    stream.set_nodelay(true)?;
    let handshake = accept_hdr_async_with_config(stream, authenticate, Some(wire::limits()));
    let mut socket = timeout(HANDSHAKE, handshake).await??;
    loop {
        tokio::select! {
            Some(reply) = relay.for_supervisor() => socket.send(wire::encode(&reply)).await?,
            frame = socket.next() => {
                let Some(frame) = frame else { return Ok(()) };
                let Some(message) = wire::decode::<AgentToServer>(frame?)? else { continue };
                if message.health.is_some() {
                    reports.send_modify(|it| it.health.clone_from(&message.health));
                }
                if let Some(status) = &message.remote_config_status {
                    reports.send_modify(|it| it.config.clone_from(status));
                }
                relay.update(|session| session.relay(message));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_without_the_secret_is_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        let client = tokio::spawn(tokio_tungstenite::connect_async(url));
        let (stream, _) = listener.accept().await.unwrap();
        let secret = rand::random::<u64>().to_string();
        let (relay, health) = (Relay::new(), watch::Sender::new(Reports::default()));
        assert!(
            timeout(STOP, serve(stream, &secret, &relay, &health))
                .await
                .unwrap()
                .is_err()
        );
        let error = client.await.unwrap().unwrap_err();
        assert!(error.to_string().contains("401"), "{error}");
    }
}
