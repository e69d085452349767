//! Takes the collector out of a package. No path of an archive is ever written to.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Component, Path};

use anyhow::{Context, Result, ensure};
use flate2::read::MultiGzDecoder;

use crate::store::require_space;

const GZIP: [u8; 2] = [0x1f, 0x8b];
const UNPACKED_BYTES_MAX: u64 = 2 << 30;
const ENTRIES_MAX: usize = 1000;

/// Replaces `package` with `binary`. The package is the executable itself, or a `.tar.gz`. Of that, it takes the file
/// with the name of `binary`, or else the only executable, since another distribution has another name.
pub fn unpack(package: &Path, binary: &Path, keep_free_bytes: u64) -> Result<()> {
    let file = File::open(package)?;
    let mut magic = [0_u8; 2];
    file.read_exact_at(&mut magic, 0)
        .context("the package is empty")?;
    if magic == GZIP {
        extract(&file, binary, keep_free_bytes).context("cannot unpack the archive")?;
        fs::remove_file(package)?;
    } else {
        fs::rename(package, binary)?;
    }
    fs::set_permissions(binary, Permissions::from_mode(0o500))?;
    Ok(File::open(binary)?.sync_all()?)
}

fn extract(mut file: &File, binary: &Path, keep_free_bytes: u64) -> Result<()> {
    let name = binary.file_name().unwrap_or_default();
    let executables = extract_named(file, name, binary, keep_free_bytes)?;

    if let [only] = executables.as_slice()
        && !binary.exists()
    {
        file.rewind()?;
        extract_named(file, only, binary, keep_free_bytes)?;
    }
    ensure!(
        binary.exists(),
        "it has no file named {name:?}, the name of this host's collector, and {} executables instead of one",
        executables.len()
    );
    Ok(())
}

/// Writes the file called `name`, if there is one, to `binary`. Returns the names of all executable files.
fn extract_named(
    file: &File,
    name: &OsStr,
    binary: &Path,
    keep_free_bytes: u64,
) -> Result<Vec<OsString>> {
    let mut archive = tar::Archive::new(MultiGzDecoder::new(file).take(UNPACKED_BYTES_MAX));
    let too_large = format!("it holds more than {} MiB", UNPACKED_BYTES_MAX >> 20);
    let mut executables = Vec::new();

    // Raw entries, because the library reads an extended header of any size into memory.
    for (index, entry) in archive.entries()?.raw(true).enumerate() {
        let mut entry = entry?;
        ensure!(
            index < ENTRIES_MAX,
            "it has more than {ENTRIES_MAX} entries"
        );
        let end = entry.raw_file_position().saturating_add(entry.size());
        ensure!(end < UNPACKED_BYTES_MAX, "{too_large}");

        let path = entry.path()?.into_owned();
        let is_inside = path
            .components()
            .all(|it| matches!(it, Component::Normal(_) | Component::CurDir));
        ensure!(is_inside, "the path {path:?} leads outside it");
        if !entry.header().entry_type().is_file() {
            continue;
        }

        if entry.header().mode().is_ok_and(|it| it & 0o100 != 0) {
            executables.extend(path.file_name().map(OsStr::to_owned));
        }
        if path.file_name() == Some(name) {
            ensure!(!binary.exists(), "it has several files named {name:?}");
            require_space(file, entry.size() + keep_free_bytes)?;
            let copied = io::copy(&mut entry, &mut File::create(binary)?)?;
            ensure!(copied == entry.size(), "it is truncated");
        }
    }

    // The checksum of a gzip stream is at its end.
    let mut rest = archive.into_inner();
    io::copy(&mut rest, &mut io::sink())?;
    ensure!(rest.limit() > 0, "{too_large}");
    Ok(executables)
}

#[cfg(test)]
mod tests {
    use flate2::write::GzEncoder;
    use tar::EntryType::{self, Regular, Symlink};

    use super::*;

    /// Each entry holds its own path, and claims `more` bytes than that. One without an extension is executable.
    fn archive(paths: &[&str], kind: EntryType, more: u64) -> Vec<u8> {
        let mut builder = tar::Builder::new(GzEncoder::new(Vec::<u8>::new(), Default::default()));
        for path in paths {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_entry_type(kind);
            header.set_size(path.len() as u64 + more);
            let has_extension = Path::new(path).extension().is_some();
            header.set_mode(if has_extension { 0o644 } else { 0o755 });
            header.set_cksum();
            builder.append(&header, path.as_bytes()).unwrap();
        }
        builder.into_inner().unwrap().finish().unwrap()
    }

    fn unpacked(bytes: &[u8]) -> Result<String> {
        let home = tempfile::tempdir()?;
        let [package, binary] = ["package", "otelcol"].map(|it| home.path().join(it));
        fs::write(&package, bytes)?;
        unpack(&package, &binary, 0)?;
        assert_eq!(fs::read_dir(&home)?.count(), 1);
        Ok(fs::read_to_string(binary)?)
    }

    #[test]
    fn only_the_collector_is_unpacked() {
        assert_eq!(
            unpacked(&archive(&["README.md", "./otelcol"], Regular, 0)).unwrap(),
            "./otelcol"
        );
        for (paths, collector) in [
            (["install", "otelcol"], "otelcol"),
            (["README.md", "otelcol-muster"], "otelcol-muster"),
        ] {
            assert_eq!(unpacked(&archive(&paths, Regular, 0)).unwrap(), collector);
        }
        assert_eq!(unpacked(b"plain").unwrap(), "plain");
    }

    #[test]
    fn a_bad_archive_is_refused_with_its_cause() {
        let good = archive(&["otelcol"], Regular, 0);
        for (bytes, cause) in [
            (good[..good.len() - 4].to_vec(), "cannot unpack"),
            (archive(&["otelcol"], Regular, 9000), "truncated"),
            (archive(&["otelcol"], Regular, 3 << 30), "2048 MiB"),
            (archive(&["otelcol"], Symlink, 0), "no file named"),
            (archive(&["a", "b"], Regular, 0), "2 executables"),
            (archive(&["../otelcol"], Regular, 0), "outside"),
            (archive(&["otelcol", "a/otelcol"], Regular, 0), "several"),
            (archive(&["a"; 1001], Regular, 0), "1000 entries"),
        ] {
            let error = format!("{:#}", unpacked(&bytes).unwrap_err());
            assert!(error.contains(cause), "{cause}: {error}");
        }
    }
}
