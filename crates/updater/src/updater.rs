//! Installs each offered package: prepares it beside the running collector, swaps, and swaps back on a failure.
//!
//! A swap restarts the Supervisor, because that learns a collector's version and components only when it starts.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use proto::cancel;
use proto::opamp::PackageStatusEnum::{self, Downloading, InstallFailed, Installed, Installing};
use proto::opamp::{PackageDownloadDetails, PackageStatus, PackageStatuses, PackagesAvailable};
use reqwest::Url;

use crate::relay::Relay;
use crate::settings::Settings;
use crate::store::{ORIGINAL, Store};
use crate::supervisor::Supervisor;
use crate::trust::Trust;
use crate::{archive, download, preflight};

/// A Supervisor sometimes loses the output of `featuregate`, and then bootstraps with components that a good build may lack.
const BOOTSTRAPS_MAX: usize = 3;
/// Such a start fails at once. One that took longer has timed out, and is not repeated.
const BOOTSTRAP: Duration = Duration::from_secs(15);

pub struct Updater {
    pub command: Vec<OsString>,
    pub trust: Trust,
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
            let offer = tokio::select! {
                error = supervisor.ended() => return Err(error),
                offer = offers.wait_for(Option::is_some) => offer?.clone().unwrap_or_default(),
            };
            let prepared = tokio::select! {
                biased;
                error = supervisor.ended() => return Err(error),
                // A slow download must not be installed after its rollout has gone back.
                _ = offers.wait_for(|it| it.as_ref() != Some(&offer)) => Err(anyhow!(cancel::CONFIRMATION)),
                prepared = Box::pin(self.prepare(&offer)) => prepared,
            };
            let outcome = match prepared {
                Ok(sha256) => self.swap(supervisor, &sha256).await,
                Err(error) => Err(error),
            };
            self.store.prune();
            self.relay
                .offer
                .send_if_modified(|open| open.take_if(|it| *it == offer).is_some());
            match outcome {
                Ok(()) => self.report(&offer, Installed, 0, ""),
                Err(error) => self.report(&offer, InstallFailed, 0, &format!("{error:#}")),
            }
        }
    }

    /// Returns the hash of the package, whose collector is then in the store.
    async fn prepare(&self, offer: &PackagesAvailable) -> Result<Vec<u8>> {
        let package = offer
            .packages
            .get("")
            .context("the offer has no collector")?;
        let file = package.file.as_ref().context("the offer has no file")?;
        let mut sha256 = file.content_hash.as_slice();
        ensure!(sha256.len() == 32, "the offer has no SHA-256");
        let url = Url::parse(&file.download_url).context("the offer has no valid URL")?;
        self.trust.check_url(&url)?;
        self.trust.check_signature(sha256, &file.signature)?;
        preflight::host(&self.settings)?;
        if !self.store.installed().contains(&file.content_hash)
            && let Err(error) = self.fetch(offer, url, sha256).await
        {
            if !self.returns_to_original(&package.version).await {
                return Err(error);
            }
            eprintln!("returning to the host's own collector, because {error:#}");
            sha256 = ORIGINAL;
        }
        self.report(offer, Installing, 0, "");
        preflight::collector(&self.store.binary(sha256), &package.version, &self.settings).await?;
        Ok(sha256.to_vec())
    }

    /// Whether the host's own collector has this version and the running one has not. Such a rollback needs no mirror.
    async fn returns_to_original(&self, version: &str) -> bool {
        let [original, running] = [self.store.binary(ORIGINAL), self.store.current()];
        preflight::version(&original, version, &self.settings)
            .await
            .is_ok()
            && preflight::version(&running, version, &self.settings)
                .await
                .is_err()
    }

    async fn fetch(&self, offer: &PackagesAvailable, url: Url, sha256: &[u8]) -> Result<()> {
        let progress = |percent: u64| self.report(offer, Downloading, percent, "");
        progress(0);
        let (folder, binary) = (self.store.folder(sha256), self.store.binary(sha256));
        std::fs::create_dir_all(&folder).context("cannot save the download")?;
        let (package, keep_free) = (folder.join(".download"), self.store.keep_free_bytes);
        let response = download::request(url, &self.trust).await?;
        download::save(response, &package, sha256, keep_free, progress).await?;
        tokio::task::spawn_blocking(move || archive::unpack(&package, &binary, keep_free)).await?
    }

    async fn swap(&self, supervisor: &mut Supervisor, sha256: &[u8]) -> Result<()> {
        let good = self.store.current();
        self.relay.update(|session| session.is_swapping = true);
        let tried = self.try_out(supervisor, sha256).await;
        if tried.is_err() {
            supervisor.stop().await;
            self.store.prune();
            // Muster must know which version runs again before it chooses what to roll back.
            if let Err(error) = self.restart(supervisor, &good, false).await {
                eprintln!("the previous collector fails too: {error:#}");
            }
        }
        self.relay.update(|session| session.is_swapping = false);
        tried
    }

    async fn try_out(&self, supervisor: &mut Supervisor, sha256: &[u8]) -> Result<()> {
        // A stopped or unhealthy collector may need the config that follows the package.
        let needs_health = supervisor.has_healthy_collector();
        self.restart(supervisor, &self.store.binary(sha256), needs_health)
            .await
            .context("it did not stay up")?;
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

    fn report(
        &self,
        offer: &PackagesAvailable,
        state: PackageStatusEnum,
        percent: u64,
        error: &str,
    ) {
        let package = offer.packages.get("").cloned().unwrap_or_default();
        if percent == 0 {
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
