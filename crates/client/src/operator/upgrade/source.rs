//! Fetches a release's checksum files, from disk or over https.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use super::checksums::{self, Name, Platform, Release};
use crate::exit::{Code, Failure};
use crate::operator::files::{decode, read_text};
use crate::render::text::clean;

const CHECKSUMS_BYTES_MAX: usize = 1 << 20;
const DOWNLOAD_TIME_MAX: Duration = Duration::from_secs(60);
/// Follows an archive's name in that of its own checksum file.
const SUFFIX: &str = ".sha256";

pub fn unusable(what: impl std::fmt::Display, why: &str) -> Failure {
    Failure::new(Code::Failed, format!("cannot use {what}: {}", clean(why)))
}

pub fn is_url(source: &str) -> bool {
    source.contains("://")
}

/// If `source` is the checksum file of one archive, this also reads those beside it for the `wanted` platforms.
pub async fn release(
    source: &str,
    distribution: Option<&str>,
    wanted: &BTreeSet<Platform>,
) -> Result<Release, Failure> {
    let in_source = |why: String| unusable(source, &why);
    let text = fetch(source).await?;
    let text = text.ok_or_else(|| unusable(source, "there is no such file"))?;
    let Some(name) = source.strip_suffix(SUFFIX).and_then(Name::parse) else {
        return checksums::read(&text, distribution).map_err(in_source);
    };
    if let Some(other) = distribution.filter(|it| *it != name.distribution) {
        return Err(in_source(format!(
            "it is for {}, but --distribution is {other}",
            name.distribution
        )));
    }
    let archive = checksums::read_one(&text, name.file).map_err(in_source)?;
    let mut archives = BTreeMap::from([(name.platform.clone(), archive)]);
    let directory = source.trim_end_matches(|c: char| !matches!(c, '/' | '\\'));
    for platform in wanted {
        let Some(file) = name
            .sibling(platform)
            .filter(|_| *platform != name.platform)
        else {
            continue;
        };
        let sibling = format!("{directory}{file}{SUFFIX}");
        if let Some(text) = fetch(&sibling).await? {
            let archive =
                checksums::read_one(&text, &file).map_err(|why| unusable(&sibling, &why))?;
            archives.insert(platform.clone(), archive);
        }
    }
    Ok(Release {
        version: name.version.to_owned(),
        archives,
    })
}

/// `None` only if the file does not exist, so that an outage cannot remove a platform's package.
async fn fetch(source: &str) -> Result<Option<String>, Failure> {
    if is_url(source) {
        return download(source)
            .await
            .map_err(|why| unusable(source, &format!("{why:#}")));
    }
    let path = Path::new(source);
    match path.try_exists() {
        Ok(false) if source != "-" => Ok(None),
        _ => read_text(path).map(Some),
    }
}

async fn download(url: &str) -> anyhow::Result<Option<String>> {
    anyhow::ensure!(
        url.starts_with("https://"),
        "its hashes decide what hosts run, so use https or a local file"
    );
    let _already = rustls::crypto::ring::default_provider().install_default();
    let client = reqwest::Client::builder()
        .https_only(true)
        .timeout(DOWNLOAD_TIME_MAX)
        .build()?;
    text_of(client.get(url).send().await?).await
}

async fn text_of(response: reqwest::Response) -> anyhow::Result<Option<String>> {
    if response.status() == reqwest::StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let mut response = response.error_for_status()?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        anyhow::ensure!(body.len() <= CHECKSUMS_BYTES_MAX, "it is larger than 1 MiB");
    }
    Ok(Some(decode(body)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_file_of_one_archive_leads_to_those_of_the_wanted_platforms() {
        let directory = tempfile::tempdir().unwrap();
        let write = |arch: &str, byte: &str| {
            let file = format!("otelcol-contrib_0.165.0_linux_{arch}.tar.gz.sha256");
            let path = directory.path().join(file);
            std::fs::write(&path, byte.repeat(32)).unwrap();
            path.display().to_string()
        };
        let source = write("amd64", "ab");
        write("arm64", "cd");
        write("386", "ef");
        let linux = |arch: &str| checksums::platform("linux", arch);
        let wanted = BTreeSet::from(["amd64", "aarch64", "s390x"].map(linux));

        let found = release(&source, None, &wanted).await.unwrap();
        assert_eq!(
            (found.version.as_str(), found.archives.len()),
            ("0.165.0", 2)
        );
        assert_eq!(found.archives[&linux("amd64")].sha256, "ab".repeat(32));
        let arm = &found.archives[&linux("arm64")];
        assert_eq!(arm.file, "otelcol-contrib_0.165.0_linux_arm64.tar.gz");
        assert_eq!(arm.sha256, "cd".repeat(32));

        assert!(release(&source, Some("otelcol"), &wanted).await.is_err());
        write("s390x", "no");
        assert!(release(&source, None, &wanted).await.is_err());
    }

    #[tokio::test]
    async fn a_download_is_decoded_like_a_file_and_only_404_means_absent() {
        let answer = |status: u16, body: Vec<u8>| {
            let response = http::Response::builder().status(status).body(body);
            text_of(response.unwrap().into())
        };
        let text = "\u{feff}ab";
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for body in [text.as_bytes().to_vec(), utf16] {
            assert_eq!(answer(200, body).await.unwrap().as_deref(), Some("ab"));
        }
        assert_eq!(answer(404, vec![]).await.unwrap(), None);
        assert!(answer(503, vec![]).await.is_err());
    }
}
