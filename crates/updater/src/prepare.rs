//! Gets an offered collector onto the disk and checks it, while the old one runs.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use proto::opamp::PackageStatusEnum::{Downloading, Installing};
use reqwest::Url;

use crate::relay::Offer;
use crate::store::ORIGINAL;
use crate::updater::Updater;
use crate::{archive, download, preflight};

/// The pauses after the first broken downloads. After these, a rollback may use the host's own collector.
const FIRST_PAUSES_S: [u64; 3] = [1, 4, 10];
/// The pause after each later one. It varies, so that hosts do not all return to a mirror at once.
const LATER_PAUSE_S: std::ops::Range<u64> = 15..45;

/// What Muster has been told of a download, over all its attempts.
#[derive(Default)]
struct Progress {
    /// The furthest that an attempt has come. Only new progress postpones the offer's timeout.
    percent: u64,
    error: String,
}

impl Updater {
    /// Returns the hash of the package, whose collector is then in the store and accepts its config.
    pub async fn prepare(&self, offer: &Offer) -> Result<Vec<u8>> {
        let package = offer.packages.packages.get("");
        let package = package.context("the offer has no collector")?;
        let file = package.file.as_ref().context("the offer has no file")?;
        let mut sha256 = file.content_hash.as_slice();
        ensure!(sha256.len() == 32, "the offer has no SHA-256");
        let url = Url::parse(&file.download_url).context("the offer has no valid URL")?;

        self.trust.check_url(&url)?;
        self.trust.check_signature(sha256, &file.signature)?;
        preflight::host(&self.settings)?;

        if !self.store.installed().contains(&file.content_hash) {
            sha256 = self.obtain(offer, &package.version, &url, sha256).await?;
        }

        self.report(offer, Installing, 0, "");
        self.check(offer, &package.version, sha256).await?;
        Ok(sha256.to_vec())
    }

    async fn check(&self, offer: &Offer, version: &str, sha256: &[u8]) -> Result<()> {
        let binary = self.store.binary(sha256);
        preflight::version(&binary, version, &self.settings).await?;

        let scratch = self.store.directory.join("validate");
        preflight::config(&binary, offer.config.as_ref(), &scratch, &self.settings).await
    }

    /// Repeats a broken download without end; the caller stops when the offer does. Returns `sha256` or [`ORIGINAL`].
    async fn obtain<'a>(
        &self,
        offer: &Offer,
        version: &str,
        url: &Url,
        sha256: &'a [u8],
    ) -> Result<&'a [u8]> {
        let mut progress = Progress::default();
        let mut first_pauses = FIRST_PAUSES_S.into_iter();
        self.report(offer, Downloading, 0, "");

        loop {
            let Err(error) = self.fetch(offer, url, sha256, &mut progress).await else {
                return Ok(sha256);
            };

            let is_broken = download::is_broken(&error);
            let first_pause = first_pauses.next().filter(|_| is_broken);
            if first_pause.is_none() && self.returns_to_original(offer, version).await {
                eprintln!("returning to the host's own collector, because {error:#}");
                return Ok(ORIGINAL);
            }
            if !is_broken {
                return Err(error);
            }

            progress.error = format!("{error:#}");
            self.report(offer, Downloading, progress.percent, &progress.error);
            let pause = first_pause.unwrap_or_else(|| rand::random_range(LATER_PAUSE_S));
            tokio::time::sleep(Duration::from_secs(pause)).await;
        }
    }

    /// Whether the host's own collector will do for this offer, and the running one has another version. Such a rollback
    /// needs no mirror.
    async fn returns_to_original(&self, offer: &Offer, version: &str) -> bool {
        let running = self.store.current();
        self.check(offer, version, ORIGINAL).await.is_ok()
            && preflight::version(&running, version, &self.settings)
                .await
                .is_err()
    }

    async fn fetch(
        &self,
        offer: &Offer,
        url: &Url,
        sha256: &[u8],
        progress: &mut Progress,
    ) -> Result<()> {
        let (folder, binary) = (self.store.folder(sha256), self.store.binary(sha256));
        std::fs::create_dir_all(&folder).context("cannot save the download")?;
        let (package, keep_free) = (folder.join(".download"), self.store.keep_free_bytes);

        let advance = |percent: u64| {
            if percent > progress.percent {
                progress.percent = percent;
                self.report(offer, Downloading, percent, &progress.error);
            }
        };
        let response = self.access.request(url.clone(), &self.trust).await?;
        download::save(response, &package, sha256, keep_free, advance).await?;

        tokio::task::spawn_blocking(move || archive::unpack(&package, &binary, keep_free)).await?
    }
}
