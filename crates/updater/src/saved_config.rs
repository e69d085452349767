//! The files in which the Supervisor keeps its config between starts. A swap replaces them while it is stopped.
//!
//! The old files are kept until the swap's binary is committed. A start after a kill therefore finds either pair, and
//! never the binary of one with the config of the other.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use prost::Message;
use proto::opamp::AgentRemoteConfig;

/// The config on which a Supervisor starts its collector.
const RECEIVED: &str = "last_recv_remote_config.dat";
/// With `automatic_config_rollback`, the config that it falls back to.
const WORKING: &str = "last_working_remote_config.dat";
/// Has the status that it reports for its config.
const STATE: &str = "persistent_state.yaml";
const FILES: [&str; 3] = [RECEIVED, WORKING, STATE];

/// In the backup: the path of the binary that the swap installs.
const TARGET: &str = "target";

pub struct SavedConfig {
    storage: PathBuf,
    backup: PathBuf,
}

impl SavedConfig {
    /// `storage` is the Supervisor's directory, and `own` the updater's.
    pub fn new(storage: &Path, own: &Path) -> Self {
        SavedConfig {
            storage: storage.to_owned(),
            backup: own.join("previous-config"),
        }
    }

    /// Makes the next Supervisor start `binary` on `config`.
    pub fn replace(&self, config: &AgentRemoteConfig, binary: &Path) -> io::Result<()> {
        self.back_up(binary)?;

        // The fallback belongs to the other binary, and a stored failure of `config` would make the Supervisor use it.
        remove_if_present(&self.storage.join(WORKING))?;
        write_durably(&self.storage.join(RECEIVED), &config.encode_to_vec())
    }

    fn back_up(&self, binary: &Path) -> io::Result<()> {
        fs::create_dir_all(&self.backup)?;
        for name in FILES {
            copy_or_remove(&self.storage.join(name), &self.backup.join(name))?;
        }

        // Until this file exists, the backup is incomplete and is ignored.
        let target = binary.as_os_str().as_encoded_bytes();
        write_durably(&self.backup.join(TARGET), target)?;
        File::open(&self.backup)?.sync_all()
    }

    /// Ends a swap: keeps its config if `current` is its binary, and otherwise restores the one before. To restore, no
    /// Supervisor may be running.
    pub fn settle(&self, current: &Path) -> io::Result<()> {
        let target = match fs::read(self.backup.join(TARGET)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => read?,
        };

        if target != current.as_os_str().as_encoded_bytes() {
            for name in FILES {
                copy_or_remove(&self.backup.join(name), &self.storage.join(name))?;
            }
            File::open(&self.storage)?.sync_all()?;
        }
        fs::remove_file(self.backup.join(TARGET))?;
        File::open(&self.backup)?.sync_all()?;
        fs::remove_dir_all(&self.backup)
    }
}

fn copy_or_remove(from: &Path, to: &Path) -> io::Result<()> {
    match fs::read(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => remove_if_present(to),
        read => write_durably(to, &read?),
    }
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Only the owner can read the file, since a config may have secrets.
fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = File::options();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_stays_only_with_the_binary_of_its_pair() {
        let new = AgentRemoteConfig {
            config_hash: vec![2],
            ..Default::default()
        };

        for (current, is_kept) in [("/old", false), ("/new", true)] {
            let home = tempfile::tempdir().unwrap();
            let read = |name| fs::read(home.path().join(name)).ok();
            for name in [RECEIVED, WORKING] {
                fs::write(home.path().join(name), "old").unwrap();
            }
            let saved = SavedConfig::new(home.path(), &home.path().join("updater"));

            saved.replace(&new, Path::new("/new")).unwrap();
            fs::write(home.path().join(STATE), "of the new config").unwrap();
            saved.settle(Path::new(current)).unwrap();
            // A later start, on any binary, finds nothing to undo.
            saved.settle(Path::new("/other")).unwrap();

            let old = Some(b"old".to_vec());
            let expected = match is_kept {
                true => [
                    Some(new.encode_to_vec()),
                    None,
                    Some(b"of the new config".to_vec()),
                ],
                false => [old.clone(), old, None],
            };
            assert_eq!(FILES.map(read), expected, "{current}");
        }
    }
}
