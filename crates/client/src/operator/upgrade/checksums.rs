//! A release's checksum file: lines of `SHA256  NAME_VERSION_OS_ARCH.tar.gz`, among those of other files.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::collector::platform_name;
use primitives::selector::Version;

/// An OS and an architecture.
pub type Platform = (String, String);

#[derive(Debug)]
pub struct Release {
    pub version: String,
    pub archives: BTreeMap<Platform, Archive>,
}

#[derive(Debug)]
pub struct Archive {
    pub file: String,
    pub sha256: String,
}

pub fn platform(os: &str, arch: &str) -> Platform {
    (os.to_owned(), platform_name(arch).to_owned())
}

pub fn read(text: &str, distribution: Option<&str>) -> Result<Release, String> {
    let (mut releases, mut archives) = (BTreeSet::new(), BTreeMap::new());
    for ([arch, os, version, name], archive) in text.lines().filter_map(line) {
        if distribution.is_none_or(|it| it == name) {
            releases.insert((name, version));
            archives.insert(platform(os, arch), archive);
        }
    }
    match Vec::from_iter(releases).as_slice() {
        [] => Err(format!(
            "it lists no {}_VERSION_OS_ARCH.tar.gz",
            distribution.unwrap_or("NAME")
        )),
        [(_, version)] => Ok(Release {
            version: (*version).to_owned(),
            archives,
        }),
        [(a, of_a), (b, of_b), ..] => Err(format!(
            "it lists both {a} {of_a} and {b} {of_b}: use the file of one release, and choose with --distribution"
        )),
    }
}

/// The parts of the file's name, from its end.
fn line(text: &str) -> Option<([&str; 4], Archive)> {
    let (sha256, file) = text.trim().split_once(' ')?;
    let file = file.trim_start_matches([' ', '*']);
    let parts: Vec<&str> = file.strip_suffix(".tar.gz")?.rsplitn(4, '_').collect();
    let parts: [&str; 4] = parts.try_into().ok()?;
    let is_valid = hex::decode(sha256).is_ok_and(|it| it.len() == 32)
        && file
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.+".contains(c))
        && Version::parse(parts[2]).is_some();
    let archive = Archive {
        file: file.to_owned(),
        sha256: sha256.to_ascii_lowercase(),
    };
    is_valid.then_some((parts, archive))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_archives_of_one_distribution_are_read() {
        let files = [
            "otelcol_0.165.0_linux_amd64.tar.gz",
            "otelcol-contrib_0.165.0_linux_amd64.tar.gz",
            "otelcol-contrib_0.165.0_linux_arm64.tar.gz.sbom.json",
            "otelcol-contrib_0.165.0_linux_s390x.deb",
        ];
        let text = files
            .map(|it| format!("{}  {it}\r\n", "ab".repeat(32)))
            .concat();
        let release = read(&text, Some("otelcol-contrib")).unwrap();
        assert_eq!(
            (release.version.as_str(), release.archives.len()),
            ("0.165.0", 1)
        );
        assert_eq!(
            release.archives[&platform("linux", "x86_64")].file,
            files[1]
        );
        assert!(read(&text, None).unwrap_err().contains("--distribution"));
        assert!(read("<html>", None).unwrap_err().contains("lists no"));
    }
}
