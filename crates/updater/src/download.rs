//! Streams a package to disk, and checks its hash.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, bail, ensure};
use netrc_rs::{Machine, Netrc};
use reqwest::{Proxy, Response, StatusCode, Url, header};
use ring::digest;
use tokio::io::AsyncWriteExt;

use crate::store::require_space;
use crate::trust::{Trust, shown};
use crate::wire;

const BYTES_MAX: u64 = 1 << 30;
const TIME_MAX: Duration = Duration::from_secs(3600);
const REDIRECTS_MAX: usize = 5;

/// How this host reaches the servers of packages.
#[derive(clap::Args)]
pub struct Access {
    /// File in .netrc format with a login for each mirror that requires one
    #[arg(long, value_name = "FILE", env = "MUSTER_UPDATER_NETRC")]
    netrc: Option<PathBuf>,
    /// Proxy for downloads only. HTTPS_PROXY also applies to the connection to Muster, and to the collector
    #[arg(
        long,
        value_name = "URL",
        env = "MUSTER_UPDATER_PROXY",
        hide_env_values = true
    )]
    proxy: Option<Url>,
}

/// Marks the error of a download that may work if it is repeated.
#[derive(Debug)]
struct Broken(String);

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot download {}", self.0)
    }
}

pub fn is_broken(error: &Error) -> bool {
    error.is::<Broken>()
}

impl Access {
    /// The file is read for each download, so a renewed password needs no restart.
    pub fn logins(&self) -> Result<Vec<Machine>> {
        let Some(path) = &self.netrc else {
            return Ok(Vec::new());
        };
        let text = std::fs::read_to_string(path)
            .with_context(|| format!("cannot read {}", path.display()))?;

        // The parser's error quotes the file, which has passwords.
        match Netrc::parse(text.trim_start_matches('\u{feff}'), true) {
            Ok(netrc) => Ok(netrc.machines),
            Err(_) => bail!("{} is not in .netrc format", path.display()),
        }
    }

    /// Sends no request to a URL that the host does not trust.
    pub async fn request(&self, mut url: Url, trust: &Trust) -> Result<Response> {
        let logins = self.logins()?;
        for _ in 0..=REDIRECTS_MAX {
            trust.check_url(&url)?;
            // A `default` entry has no name, so a redirect gets only its own host's login.
            let login = logins
                .iter()
                .find(|it| it.name.as_deref() == url.host_str());
            let response = self.get(&url, login).await?;

            let status = response.status();
            if status == StatusCode::OK {
                return Ok(response);
            }
            if is_busy(status) {
                return Err(anyhow!("it responded with {status}").context(Broken(shown(&url))));
            }
            ensure!(
                status != StatusCode::UNAUTHORIZED,
                "cannot download {}: it responded with {status}; give the updater a login with --netrc",
                shown(&url)
            );
            match response.headers().get(header::LOCATION) {
                Some(location) if status.is_redirection() => url = url.join(location.to_str()?)?,
                _ => bail!(
                    "cannot download {}: it responded with {status}",
                    shown(&url)
                ),
            }
        }
        bail!("the download has more than {REDIRECTS_MAX} redirects")
    }

    async fn get(&self, url: &Url, login: Option<&Machine>) -> Result<Response> {
        let mut builder = wire::client(url).timeout(TIME_MAX);
        if let Some(proxy) = &self.proxy {
            builder = builder.proxy(Proxy::all(proxy.clone())?);
        }

        let mut request = builder.build()?.get(url.clone());
        if let Some(it) = login {
            request = request.basic_auth(
                it.login.as_deref().unwrap_or_default(),
                it.password.as_ref(),
            );
        }
        let sent = request.send().await.map_err(reqwest::Error::without_url);
        sent.with_context(|| Broken(shown(url)))
    }
}

fn is_busy(status: StatusCode) -> bool {
    status.is_server_error()
        || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
}

/// Calls `progress` with every tenth percent, if the size is known.
pub async fn save(
    mut response: Response,
    path: &Path,
    sha256: &[u8],
    keep_free_bytes: u64,
    mut progress: impl FnMut(u64),
) -> Result<()> {
    let file = File::create(path)?;
    let mut writer = tokio::fs::File::from_std(file.try_clone()?);
    let mut hash = digest::Context::new(&digest::SHA256);
    let total = response.content_length().unwrap_or(0);
    let source = shown(response.url());

    let (mut saved, mut reported) = (0_u64, 0_u64);
    while let Some(chunk) = response
        .chunk()
        .await
        .map_err(reqwest::Error::without_url)
        .with_context(|| Broken(source.clone()))?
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
