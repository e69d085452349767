//! Installs each offered pair of a package and its config: prepares it beside the running collector, swaps, and swaps
//! back on a failure.
//!
//! A swap restarts the Supervisor, because that learns a collector's version and components only when it starts.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, anyhow, ensure};
use proto::cancel;
use proto::opamp::PackageStatusEnum::{self, Downloading, InstallFailed, Installed};
use proto::opamp::{PackageDownloadDetails, PackageStatus, PackageStatuses};

use crate::download::Access;
use crate::relay::{Offer, Relay};
use crate::settings::Settings;
use crate::store::Store;
use crate::supervisor::Supervisor;
use crate::trust::Trust;

/// A Supervisor sometimes loses the output of `featuregate`, and then bootstraps with components that a good build may lack.
const BOOTSTRAPS_MAX: usize = 3;
/// Such a start fails at once. One that took longer has timed out, and is not repeated.
const BOOTSTRAP: Duration = Duration::from_secs(15);

/// Spreads the restarts of a fleet after its server's certificate has changed.
const RELOAD_DELAY_MAX: Duration = Duration::from_secs(20);

pub struct Updater {
    pub command: Vec<OsString>,
    pub trust: Trust,
    pub access: Access,
    pub settings: Settings,
    pub store: Store,
    pub relay: Arc<Relay>,
}

impl Updater {
    pub async fn start(&self, collector: &Path) -> Result<Supervisor> {
        eprintln!("starting the Supervisor with {}", collector.display());
        Supervisor::start(
            &self.command,
            collector,
            &self.settings,
            &self.store,
            self.relay.clone(),
        )
        .await
    }

    /// Returns only if the Supervisor ends on a good collector. The service manager then restarts both.
    pub async fn run(&self, supervisor: &mut Supervisor) -> Result<()> {
        let mut offers = self.relay.offer.subscribe();
        loop {
            tokio::select! {
                error = supervisor.ended() => self.recover(supervisor, error).await?,
                offer = async { offers.wait_for(Option::is_some).await.map(|it| it.clone()) } => {
                    Box::pin(self.install(supervisor, &offer?.unwrap_or_default())).await?;
                }
                () = self.relay.connected.notified() => self.reload_certificates(supervisor).await,
            }
        }
    }

    /// Repeats a start that has failed, and then falls back to the previous binary. Without a Supervisor the host could
    /// not be offered a rollback.
    async fn recover(&self, supervisor: &mut Supervisor, error: Error) -> Result<()> {
        if supervisor.has_reported() {
            return Err(error);
        }

        // Only the Supervisor has to come up. The collector may well refuse the config of the other binary.
        let _may_crash = self.restart(supervisor, &self.store.current(), false).await;
        if supervisor.has_reported() {
            return Ok(());
        }

        let Some(previous) = self.store.previous() else {
            return Err(error);
        };
        eprintln!("returning to the previous collector, because {error:#}");
        let _may_crash = self
            .restart(supervisor, &self.store.binary(&previous), false)
            .await;
        if !supervisor.has_reported() {
            return Err(error);
        }

        self.store
            .commit(&previous)
            .context("cannot record the return")
    }

    /// A collector reads its TLS files only when it starts. Restarts it if those that it has no longer reach Muster.
    async fn reload_certificates(&self, supervisor: &mut Supervisor) {
        if !self
            .settings
            .server
            .has_outgrown(supervisor.tls_files.as_ref())
            .await
        {
            return;
        }

        eprintln!("restarting the collector, whose TLS files are out of date");
        tokio::time::sleep(RELOAD_DELAY_MAX.mul_f64(rand::random())).await;
        self.relay.begin_swap();
        if let Err(error) = self.restart(supervisor, &self.store.current(), false).await {
            eprintln!("the collector fails after its restart: {error:#}");
        }
        self.relay.end_swap();
    }

    /// Reports the outcome to Muster. An error means that the updater cannot go on.
    async fn install(&self, supervisor: &mut Supervisor, offer: &Offer) -> Result<()> {
        let mut offers = self.relay.offer.subscribe();
        let prepared = tokio::select! {
            biased;
            error = supervisor.ended() => return Err(error),
            // A slow download must not be installed after its rollout has gone back.
            _ = offers.wait_for(|it| it.as_ref() != Some(offer)) => Err(anyhow!(cancel::CONFIRMATION)),
            prepared = Box::pin(self.prepare(offer)) => prepared,
        };

        let outcome = match prepared {
            Ok(sha256) => self.swap(supervisor, offer, &sha256).await?,
            Err(error) => Err(error),
        };
        self.store.clean_up()?;

        self.relay
            .offer
            .send_if_modified(|open| open.take_if(|it| it == offer).is_some());
        match outcome {
            Ok(()) => self.report(offer, Installed, 0, ""),
            Err(error) => self.report(offer, InstallFailed, 0, &format!("{error:#}")),
        }
        Ok(())
    }

    /// The inner error is that of the new pair, and means that the old one runs again.
    async fn swap(
        &self,
        supervisor: &mut Supervisor,
        offer: &Offer,
        sha256: &[u8],
    ) -> Result<Result<()>> {
        self.relay.begin_swap();
        let tried = self.try_out(supervisor, offer, sha256).await;

        if tried.is_err() {
            supervisor.stop().await;
            self.store.clean_up()?;
            // Muster must know which version runs again before it chooses what to roll back.
            if let Err(error) = self.restart(supervisor, &self.store.current(), false).await {
                eprintln!("the previous collector fails too: {error:#}");
            }
        }
        self.relay.end_swap();
        Ok(tried)
    }

    async fn try_out(
        &self,
        supervisor: &mut Supervisor,
        offer: &Offer,
        sha256: &[u8],
    ) -> Result<()> {
        // What made the old collector unhealthy, such as a backend, must not keep the host from leaving it.
        let needs_health = supervisor.has_healthy_collector();
        let binary = self.store.binary(sha256);

        supervisor.stop().await;
        if let Some(config) = &offer.config {
            let replaced = self.store.config.replace(config, &binary);
            replaced.context("cannot save its config")?;
        }
        self.restart(supervisor, &binary, needs_health)
            .await
            .context("it did not stay up")?;
        ensure!(
            self.relay.offer.borrow().as_ref() == Some(offer),
            cancel::CONFIRMATION
        );

        // The Supervisor runs the config already, but reports it only once it has been offered.
        if let Some(config) = &offer.config {
            self.relay.send_config(config.clone());
            supervisor.applies(&config.config_hash).await?;
        }
        self.store
            .commit(sha256)
            .context("cannot record the install")
    }

    /// Waits until the collector has settled.
    async fn restart(
        &self,
        supervisor: &mut Supervisor,
        collector: &Path,
        needs_health: bool,
    ) -> Result<()> {
        let mut settled = Ok(());
        for _ in 0..BOOTSTRAPS_MAX {
            supervisor.stop().await;
            let began = Instant::now();
            *supervisor = self.start(collector).await?;
            settled = supervisor.settle(needs_health).await;
            if supervisor.has_reported() || began.elapsed() > BOOTSTRAP {
                break;
            }
        }
        settled
    }

    pub fn report(&self, offer: &Offer, state: PackageStatusEnum, percent: u64, error: &str) {
        let offer = &offer.packages;
        let package = offer.packages.get("").cloned().unwrap_or_default();
        if percent == 0 || !error.is_empty() {
            eprintln!(
                "collector {}: {state:?} {error}",
                package.version.escape_debug()
            );
        }
        let details = PackageDownloadDetails {
            download_percent: percent as f64,
            ..Default::default()
        };
        let status = PackageStatus {
            agent_has_hash: self
                .store
                .installed()
                .into_iter()
                .next()
                .unwrap_or_default(),
            server_offered_version: package.version,
            server_offered_hash: package.hash,
            status: state.into(),
            error_message: error.to_owned(),
            download_details: (state == Downloading).then_some(details),
            ..Default::default()
        };
        let statuses = PackageStatuses {
            packages: [(String::new(), status)].into(),
            server_provided_all_packages_hash: offer.all_packages_hash.clone(),
            error_message: String::new(),
        };
        self.relay.update(|session| session.report(statuses));
    }
}
