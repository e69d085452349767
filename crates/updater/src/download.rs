//! Streams a package to disk, and checks its hash.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use reqwest::{Response, StatusCode, Url, header};
use ring::digest;
use tokio::io::AsyncWriteExt;

use crate::store::require_space;
use crate::trust::{Trust, shown};
use crate::wire;

const BYTES_MAX: u64 = 1 << 30;
const TIME_MAX: Duration = Duration::from_secs(3600);
const REDIRECTS_MAX: usize = 5;
const RETRY_PAUSES_S: [u64; 3] = [1, 4, 10];

/// Sends no request to a URL that the host does not trust.
pub async fn request(mut url: Url, trust: &Trust) -> Result<Response> {
    for _ in 0..=REDIRECTS_MAX {
        trust.check_url(&url)?;
        let sent = get(&url).await.map_err(reqwest::Error::without_url);
        let response = sent.with_context(|| format!("cannot download {}", shown(&url)))?;
        let status = response.status();
        if status == StatusCode::OK {
            return Ok(response);
        }
        match response.headers().get(header::LOCATION) {
            Some(location) if status.is_redirection() => url = url.join(location.to_str()?)?,
            _ => bail!("{} responded with {status}", shown(&url)),
        }
    }
    bail!("the download has more than {REDIRECTS_MAX} redirects")
}

/// Tries again if the server is down or busy, because Muster does not offer a failed package again.
async fn get(url: &Url) -> reqwest::Result<Response> {
    let client = wire::client(url).timeout(TIME_MAX).build()?;
    let is_busy = |it: StatusCode| it.is_server_error() || it == StatusCode::TOO_MANY_REQUESTS;
    for pause in RETRY_PAUSES_S {
        match client.get(url.clone()).send().await {
            Ok(response) if !is_busy(response.status()) => return Ok(response),
            Err(error) if error.is_timeout() => return Err(error),
            _ => tokio::time::sleep(Duration::from_secs(pause)).await,
        }
    }
    client.get(url.clone()).send().await
}

/// Calls `progress` with every tenth percent, if the size is known.
pub async fn save(
    mut response: Response,
    path: &Path,
    sha256: &[u8],
    keep_free_bytes: u64,
    progress: impl Fn(u64),
) -> Result<()> {
    let file = File::create(path)?;
    let mut writer = tokio::fs::File::from_std(file.try_clone()?);
    let mut hash = digest::Context::new(&digest::SHA256);
    let total = response.content_length().unwrap_or(0);
    let (mut saved, mut reported) = (0_u64, 0_u64);
    while let Some(chunk) = response
        .chunk()
        .await
        .map_err(reqwest::Error::without_url)
        .context("the download broke off")?
    {
        let size = total.max(saved + chunk.len() as u64);
        ensure!(
            size <= BYTES_MAX,
            "the package is larger than {} MiB",
            BYTES_MAX >> 20
        );
        require_space(&file, size - saved + keep_free_bytes)?;
        hash.update(&chunk);
        writer
            .write_all(&chunk)
            .await
            .context("cannot save the download")?;
        saved += chunk.len() as u64;
        let percent = (saved * 10).checked_div(total).unwrap_or(0) * 10;
        if percent > reported {
            reported = percent;
            progress(percent);
        }
    }
    writer.flush().await.context("cannot save the download")?;
    let found = hash.finish();
    ensure!(
        found.as_ref() == sha256,
        "the download has another SHA-256: {}",
        hex::encode(found)
    );
    Ok(())
}
