//! The sign-in that `muster login` saves for each server, and its renewal.

use std::fs::File;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use sso::device::Session;

use crate::contexts::file::config_directory;
use crate::exit::{Code, Failure};
use crate::operator::files::Replacement;
use crate::output::now_ms;

/// An ID token with less time left is refreshed before it is used.
const MARGIN: Duration = Duration::from_secs(60);
/// Minimum time between refresh attempts during a long command.
const PAUSE_MIN: Duration = Duration::from_secs(5);

/// The path of the file that stores the sign-in for one server.
#[derive(Clone)]
pub struct Saved(PathBuf);

fn remaining(session: &Session) -> Duration {
    Duration::from_secs(session.expires_s().saturating_sub(now_ms() / 1000))
}

/// How long a long-running command should sleep before it calls [`Saved::current`] again.
pub fn until_refresh(session: &Session) -> Duration {
    remaining(session).saturating_sub(MARGIN).max(PAUSE_MIN)
}

impl Saved {
    /// The file name is a hash of the URL, so a token is sent only to its own server. `None` without a home directory.
    pub fn of(server: &str) -> Option<Self> {
        let directory = config_directory()?;
        let name = hex::encode(&proto::token::secret_hash(server.trim_end_matches('/'))[..16]);
        Some(Saved(directory.join(format!("sessions/{name}.json"))))
    }

    pub fn exists(&self) -> bool {
        self.0.is_file()
    }

    pub fn read(&self) -> Result<Session, Failure> {
        let bytes = std::fs::read(&self.0).map_err(|error| self.failed("read", &error))?;
        serde_json::from_slice(&bytes)
            .map_err(|error| self.failed("read", &error).hint("run `muster login` again"))
    }

    /// Only the user can read the file (mode 0600), because it holds tokens.
    pub fn write(&self, session: &Session) -> Result<(), Failure> {
        let mut directory = std::fs::DirBuilder::new();
        let created = directory.recursive(true).mode(0o700);
        created
            .create(self.0.parent().unwrap_or(&self.0))
            .map_err(|error| self.failed("write", &error))?;
        let json = serde_json::to_vec(session).map_err(|error| self.failed("write", &error))?;
        let mut file = Replacement::new(&self.0)?;
        file.write(&json)?;
        file.finish()
    }

    pub fn remove(&self) -> Result<(), Failure> {
        std::fs::remove_file(&self.0).map_err(|error| self.failed("remove", &error))
    }

    /// The session, refreshed if it is about to expire.
    pub async fn current(&self) -> Result<Session, Failure> {
        let session = self.read()?;
        if remaining(&session) > MARGIN {
            return Ok(session);
        }
        // A provider that rotates refresh tokens ends the session if two commands use the same one.
        let _lock = self.lock().await?;
        let session = self.read()?;
        if remaining(&session) > MARGIN {
            return Ok(session);
        }
        match session.refreshed().await {
            Ok(refreshed) => self.write(&refreshed).map(|()| refreshed),
            Err(_) if !remaining(&session).is_zero() => Ok(session),
            Err(error @ (sso::Error::Unavailable(_) | sso::Error::Forbidden(_))) => {
                Err(Failure::new(
                    Code::Unreachable,
                    format!("cannot renew your sign-in: {error}"),
                ))
            }
            Err(error) => Err(Failure::new(
                Code::Permission,
                format!("your sign-in has expired: {error}"),
            )
            .hint("run `muster login`")),
        }
    }

    async fn lock(&self) -> Result<File, Failure> {
        let path = self.0.with_extension("lock");
        let lock = move || File::create(path).and_then(|file| file.lock().map(|()| file));
        let locked = tokio::task::spawn_blocking(lock).await;
        let locked = locked.unwrap_or_else(|error| Err(error.into()));
        locked.map_err(|error| self.failed("lock", &error))
    }

    fn failed(&self, verb: &str, error: &dyn std::fmt::Display) -> Failure {
        let path = self.0.display();
        Failure::new(
            Code::Failed,
            format!("cannot {verb} the saved sign-in {path}: {error}"),
        )
    }
}
