//! Parses checksum files: a list of a release's files, or the hash of one archive.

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

/// An archive's name: `NAME_VERSION_OS_ARCH.tar.gz`.
pub struct Name<'a> {
    pub file: &'a str,
    pub distribution: &'a str,
    pub version: &'a str,
    pub platform: Platform,
}

impl<'a> Name<'a> {
    /// Ignores the directories of a path or URL.
    pub fn parse(path: &'a str) -> Option<Self> {
        let file = path.rsplit(['/', '\\']).next()?;
        let parts: Vec<&str> = file.strip_suffix(".tar.gz")?.rsplitn(4, '_').collect();
        let [arch, os, version, distribution]: [&str; 4] = parts.try_into().ok()?;
        (is_plain(file) && Version::parse(version).is_some()).then(|| Name {
            file,
            distribution,
            version,
            platform: platform(os, arch),
        })
    }

    /// The same release's archive for another platform.
    pub fn sibling(&self, (os, arch): &Platform) -> Option<String> {
        let file = format!("{}_{}_{os}_{arch}.tar.gz", self.distribution, self.version);
        is_plain(&file).then_some(file)
    }
}

/// Whether the name is safe at the end of a path or URL.
fn is_plain(file: &str) -> bool {
    file.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.+".contains(c))
}

impl Archive {
    fn new(file: &str, sha256: &str) -> Option<Self> {
        hex::decode(sha256)
            .is_ok_and(|it| it.len() == 32)
            .then(|| Archive {
                file: file.to_owned(),
                sha256: sha256.to_ascii_lowercase(),
            })
    }
}

pub fn read(text: &str, distribution: Option<&str>) -> Result<Release, String> {
    let mut lines: Vec<_> = text.lines().filter_map(line).collect();
    lines.retain(|(name, _)| distribution.is_none_or(|it| it == name.distribution));
    let releases = BTreeSet::from_iter(lines.iter().map(|(it, _)| (it.distribution, it.version)));
    match Vec::from_iter(releases).as_slice() {
        [] => Err(format!(
            "it lists no {}_VERSION_OS_ARCH.tar.gz, and is not named after one",
            distribution.unwrap_or("NAME")
        )),
        [(_, version)] => Ok(Release {
            version: (*version).to_owned(),
            archives: by_platform(lines)?,
        }),
        [(a, of_a), (b, of_b), ..] => Err(format!(
            "it lists both {a} {of_a} and {b} {of_b}: use the file of one release, and choose with --distribution"
        )),
    }
}

/// Reads `FILE.sha256`, which has the hash alone or a line that names the file.
pub fn read_one(text: &str, file: &str) -> Result<Archive, String> {
    if let Some(archive) = Archive::new(file, text.trim()) {
        return Ok(archive);
    }
    let lines = text
        .lines()
        .filter_map(line)
        .filter(|(it, _)| it.file == file);
    let found = by_platform(lines.collect())?.into_values().next();
    found.ok_or_else(|| format!("it has no SHA-256 hash for {file}"))
}

fn by_platform(lines: Vec<(Name<'_>, Archive)>) -> Result<BTreeMap<Platform, Archive>, String> {
    let mut archives: BTreeMap<Platform, Archive> = BTreeMap::new();
    for (name, archive) in lines {
        if archives
            .get(&name.platform)
            .is_some_and(|it| it.sha256 != archive.sha256)
        {
            return Err(format!(
                "it has two different hashes for {}: remove the wrong line",
                name.file
            ));
        }
        archives.insert(name.platform, archive);
    }
    Ok(archives)
}

/// `HASH  PATH`, or `SHA256 (PATH) = HASH`. `sha256sum` starts a line with a backslash if its path has one.
fn line(text: &str) -> Option<(Name<'_>, Archive)> {
    let text = text.trim().trim_start_matches('\\');
    let (path, sha256) = match text.strip_prefix("SHA256 (") {
        Some(tagged) => tagged.rsplit_once(") = ")?,
        None => {
            let (sha256, path) = text.split_once([' ', '\t'])?;
            (path.trim_start_matches([' ', '*']), sha256)
        }
    };
    let name = Name::parse(path)?;
    let archive = Archive::new(name.file, sha256)?;
    Some((name, archive))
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

    const FILE: &str = "otelcol_0.165.0_linux_amd64.tar.gz";

    #[test]
    fn every_form_of_sha256sum_is_read_and_duplicates_must_agree() {
        let (hash, other) = ("ab".repeat(32), "cd".repeat(32));
        for text in [
            format!("{hash}  ./{FILE}"),
            format!("{hash} *dist/my_build 2/{FILE}"),
            format!(r"\{hash}  dist\\{FILE}"),
            format!("SHA256 (./{FILE}) = {hash}"),
            format!("{hash}  {FILE}\n{}  dist/{FILE}", hash.to_uppercase()),
        ] {
            let release = read(&text, Some("otelcol")).unwrap();
            let archive = &release.archives[&platform("linux", "amd64")];
            assert_eq!((archive.file.as_str(), &archive.sha256), (FILE, &hash));
            assert_eq!(read_one(&text, FILE).unwrap().sha256, hash);

            let both = format!("{text}\n{other}  {FILE}");
            assert!(read(&both, None).unwrap_err().contains("two different"));
            assert!(read_one(&both, FILE).unwrap_err().contains("two different"));
        }
    }

    #[test]
    fn the_file_of_one_archive_must_have_that_archives_hash() {
        let of_another = format!("{}  {}", "ab".repeat(32), FILE.replace("amd", "arm"));
        for text in ["", "<html>", "abab", of_another.as_str()] {
            assert!(read_one(text, FILE).unwrap_err().contains("no SHA-256"));
        }
    }
}
