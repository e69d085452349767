//! Reads input files or stdin, and writes output files atomically.

use std::io::{Read, Write};
use std::path::Path;

use crate::exit::{Code, Failure};

/// Reads a file, or stdin for `-`.
pub fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    read_start(path, usize::MAX)
}

/// As [`read`], but at most so many bytes.
pub fn read_start(path: &Path, limit: usize) -> Result<Vec<u8>, Failure> {
    let (mut bytes, limit) = (Vec::new(), limit as u64);
    let read = match path == Path::new("-") {
        true => std::io::stdin().take(limit).read_to_end(&mut bytes),
        false => {
            std::fs::File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
        }
    };
    read.map_err(|error| failed("read", path, &error))?;
    Ok(bytes)
}

pub fn read_text(path: &Path) -> Result<String, Failure> {
    decode(read(path)?).map_err(|error| failed("read", path, &error))
}

/// Decodes UTF-8 or UTF-16, and strips the byte order mark.
pub fn decode(bytes: Vec<u8>) -> Result<String, proto::text::EncodingError> {
    let text = proto::text::decode(&bytes)?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// A file that replaces its destination only once it is complete.
pub struct Replacement<'a> {
    path: &'a Path,
    file: tempfile::NamedTempFile,
}

impl<'a> Replacement<'a> {
    pub fn new(path: &'a Path) -> Result<Self, Failure> {
        if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            return Err(failed("write", path, &"it is not a regular file"));
        }
        let file = tempfile::NamedTempFile::new_in(directory_of(path));
        let file = file.map_err(|error| failed("write", path, &error))?;
        Ok(Replacement { path, file })
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.file
            .write_all(bytes)
            .map_err(|error| failed("write", self.path, &error))
    }

    /// Gives the new file the permissions and, where that is allowed, the owner of the one that it replaces.
    pub fn keep_access(&self) -> Result<(), Failure> {
        let old = self.path.metadata()?;
        #[cfg(unix)]
        {
            use std::os::unix::fs::{MetadataExt, fchown};
            let _ = fchown(self.file.as_file(), Some(old.uid()), Some(old.gid()));
        }
        Ok(self.file.as_file().set_permissions(old.permissions())?)
    }

    pub fn finish(self) -> Result<(), Failure> {
        self.file
            .persist(self.path)
            .map_err(|error| failed("write", self.path, &error))?;
        Ok(())
    }
}

/// The directory that contains `path`, which is `.` for a bare file name.
pub fn directory_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

pub fn failed(verb: &str, path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        Code::Failed,
        format!("cannot {verb} {}: {error}", path.display()),
    )
}
