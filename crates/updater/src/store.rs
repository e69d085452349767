//! The installed collectors, each in a directory named after its package's SHA-256.
//!
//! One file lists the current package and the one before. It is replaced only after a collector has stayed healthy, so
//! a start after a kill at any point runs a good binary.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::saved_config::SavedConfig;

const LIST: &str = "installed";
/// Stands for the host's own collector, in place of a package's hash.
pub const ORIGINAL: &[u8] = &[];

pub struct Store {
    pub directory: PathBuf,
    original: PathBuf,
    lock: File,
    pub keep_free_bytes: u64,
    pub config: SavedConfig,
}

impl Store {
    /// Waits until an earlier updater and its Supervisor have ended.
    pub fn open(storage: &Path, original: &Path, keep_free_bytes: u64) -> Result<Self> {
        let directory = std::path::absolute(storage.join("updater"))?;
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory);
        created.with_context(|| format!("cannot create {}", directory.display()))?;
        let lock = File::create(directory.join("lock"))?;
        if lock.try_lock().is_err() {
            eprintln!(
                "waiting for the other process that uses {}",
                directory.display()
            );
            lock.lock()?;
        }
        let store = Store {
            config: SavedConfig::new(storage, &directory),
            directory,
            original: original.to_owned(),
            lock,
            keep_free_bytes,
        };
        store.clean_up()?;
        Ok(store)
    }

    /// The lock lasts as long as any process has this file open.
    pub fn share_lock(&self) -> io::Result<File> {
        self.lock.try_clone()
    }

    /// It overwrites the file in place, which also works on a full disk.
    pub fn write_config(&self, yaml: &str) -> io::Result<PathBuf> {
        let path = self.directory.join("supervisor.yaml");
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)?;
        file.write_all(yaml.as_bytes())?;
        file.set_len(yaml.len() as u64)?;
        Ok(path)
    }

    /// The hashes of the good packages, the current one first.
    pub fn installed(&self) -> Vec<Vec<u8>> {
        let list = fs::read_to_string(self.directory.join(LIST)).unwrap_or_default();
        let hashes = list.lines().filter_map(|it| hex::decode(it).ok());
        hashes.filter(|it| self.binary(it).is_file()).collect()
    }

    pub fn current(&self) -> PathBuf {
        self.installed()
            .first()
            .map_or_else(|| self.original.clone(), |it| self.binary(it))
    }

    /// The hash of the package that ran before the current one. `None` if the host's own collector has always run.
    pub fn previous(&self) -> Option<Vec<u8>> {
        match self.installed().as_slice() {
            [_, previous, ..] => Some(previous.clone()),
            [only] if only != ORIGINAL => Some(ORIGINAL.to_vec()),
            _ => None,
        }
    }

    pub fn folder(&self, sha256: &[u8]) -> PathBuf {
        self.directory.join(hex::encode(sha256))
    }

    /// It has the name of the host's own collector, so the process keeps its name.
    pub fn binary(&self, sha256: &[u8]) -> PathBuf {
        if sha256 == ORIGINAL {
            return self.original.clone();
        }
        self.folder(sha256)
            .join(self.original.file_name().unwrap_or_default())
    }

    pub fn commit(&self, sha256: &[u8]) -> io::Result<()> {
        let previous = self
            .installed()
            .into_iter()
            .find(|it| it.as_slice() != sha256);
        let hashes = [sha256.to_vec()].into_iter().chain(previous);
        let next = self.directory.join("installed.new");
        fs::write(
            &next,
            hashes.map(|it| hex::encode(it) + "\n").collect::<String>(),
        )?;
        for path in [&self.binary(sha256), &self.folder(sha256), &next] {
            File::open(path)?.sync_all()?;
        }
        fs::rename(next, self.directory.join(LIST))?;
        File::open(&self.directory)?.sync_all()
    }

    /// Leaves only the committed pair and the package before it. No Supervisor may be running on an uncommitted pair.
    pub fn clean_up(&self) -> Result<()> {
        let settled = self.config.settle(&self.current());
        settled.context("cannot restore the config of the last good collector")?;
        self.prune();
        Ok(())
    }

    /// Removes the packages that are old, failed or incomplete.
    fn prune(&self) {
        let kept: Vec<_> = self.installed().iter().map(|it| self.folder(it)).collect();
        for entry in fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = entry.path();
            if path.is_dir()
                && !kept.contains(&path)
                && let Err(error) = fs::remove_dir_all(&path)
            {
                eprintln!("cannot remove {}: {error}", path.display());
            }
        }
    }
}

/// The collector's queues may be on the same disk, so a package must not be what fills it.
pub fn require_space(file: &File, bytes: u64) -> Result<()> {
    let disk = rustix::fs::fstatvfs(file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    ensure!(
        free >= bytes,
        "the disk is too full: it has {} MiB free and needs {} MiB",
        free >> 20,
        bytes.div_ceil(1 << 20)
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_runs_the_last_committed_binary_and_keeps_one_before_it() {
        let home = tempfile::tempdir().unwrap();
        let original = Path::new("/usr/bin/otelcol");
        let store = Store::open(home.path(), original, 0).unwrap();
        for package in 1..=4 {
            fs::create_dir(store.folder(&[package])).unwrap();
            fs::write(store.binary(&[package]), "").unwrap();
        }
        assert_eq!(store.current(), original);
        for package in [1, 2, 3, 3] {
            store.commit(&[package]).unwrap();
        }
        drop(store);
        let store = Store::open(home.path(), original, 0).unwrap();
        assert_eq!(store.current(), store.binary(&[3]));
        assert_eq!(store.previous(), Some(vec![2]));
        assert_eq!(
            [1, 2, 3, 4].map(|it| store.folder(&[it]).exists()),
            [false, true, true, false]
        );
    }
}
