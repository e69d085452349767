//! The sources of a command's bearer token. The source is read again when the server refuses the token.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tonic::metadata::{Ascii, MetadataValue};

use crate::connection::Connection;
use crate::contexts::IN_TOKEN_COMMAND;
use crate::exit::{Code, Failure};
use crate::operator::address::read;
use crate::operator::session::Saved;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const COMMAND_BYTES_MAX: u64 = 256 << 10;

/// The value of the `authorization` header, if there is a token.
pub type Bearer = Option<MetadataValue<Ascii>>;

/// The variants are in order of precedence.
pub enum Source {
    Command(String),
    File(PathBuf),
    Given(String),
    SignIn(Saved),
    None,
}

impl Source {
    /// An option wins even if its token is empty, so that a script never falls back to a saved `muster login`.
    pub fn of(connection: &Connection) -> Self {
        let command = connection.token_command.clone().map(Source::Command);
        let saved = || Saved::of(connection.server()).filter(Saved::exists);
        command
            .or_else(|| connection.token_file.clone().map(Source::File))
            .or_else(|| connection.token.clone().map(Source::Given))
            .or_else(|| saved().map(Source::SignIn))
            .unwrap_or(Source::None)
    }

    pub async fn read(&self) -> Result<Bearer, Failure> {
        match self {
            Source::Command(command) => bearer(&run(command).await?),
            Source::File(path) => bearer(&read(path, "token file")?),
            Source::Given(token) => bearer(token),
            Source::SignIn(saved) => bearer(&saved.current().await?.id_token),
            Source::None => Ok(None),
        }
    }

    /// Whether reading it again can give another token. A second read of a pipe or terminal would block.
    pub fn is_renewable(&self) -> bool {
        match self {
            Source::Command(_) | Source::SignIn(_) => true,
            Source::File(path) => path.is_file(),
            Source::Given(_) | Source::None => false,
        }
    }

    /// Explains an empty token. It is reported only if the server turns out to require one.
    pub fn why_empty(&self) -> Option<String> {
        match self {
            Source::Command(_) => Some("the token command printed nothing".to_owned()),
            Source::File(path) => Some(format!("the token file {} is empty", path.display())),
            Source::Given(_) => Some("the token in --token or MUSTER_TOKEN is empty".to_owned()),
            Source::SignIn(_) | Source::None => None,
        }
    }
}

pub fn bearer(token: &str) -> Result<Bearer, Failure> {
    // Editors add byte order marks, and secret stores add newlines.
    let token = token.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    let header = (!token.is_empty()).then(|| format!("Bearer {token}").parse());
    header
        .transpose()
        .map_err(|_| Failure::usage("the token contains invalid characters"))
}

/// Errors leave out the command line and its output, since either can hold a secret.
async fn run(command: &str) -> Result<String, Failure> {
    let output = tokio::time::timeout(COMMAND_TIMEOUT, output(command)).await;
    let late = |_| format!("it did not end within {} s", COMMAND_TIMEOUT.as_secs());
    output.map_err(late).and_then(|it| it).map_err(|why| {
        Failure::new(Code::Permission, format!("the token command failed: {why}"))
            .hint("the command of --token-command, MUSTER_TOKEN_COMMAND or the context must print one token and exit with 0")
    })
}

async fn output(command: &str) -> Result<String, String> {
    let failed = |error: std::io::Error| error.to_string();
    let mut child = tokio::process::Command::new("/bin/sh")
        .args(["-c", command])
        // Prevents endless recursion when the token command itself calls `muster`.
        .env_remove("MUSTER_TOKEN_COMMAND")
        .env(IN_TOKEN_COMMAND, "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(failed)?;
    let mut text = String::new();
    if let Some(stdout) = child.stdout.take() {
        let mut bounded = stdout.take(COMMAND_BYTES_MAX + 1);
        bounded.read_to_string(&mut text).await.map_err(failed)?;
    }
    if text.len() as u64 > COMMAND_BYTES_MAX {
        return Err(format!("it printed more than {COMMAND_BYTES_MAX} bytes"));
    }
    match child.wait().await.map_err(failed)? {
        status if status.success() => Ok(text),
        status => Err(status.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Cli;

    async fn token(options: &[&str]) -> Result<Bearer, Failure> {
        let line = [&["muster"], options, &["whoami"]].concat();
        Source::of(&Cli::parse_from(line).connection).read().await
    }

    #[tokio::test]
    async fn a_command_precedes_a_file_which_precedes_a_token() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "from-file\n").unwrap();
        let file = format!("--token-file={}", file.path().display());
        let options = ["--token=given", &file, "--token-command=echo printed"];
        for (count, expected) in [(1, "given"), (2, "from-file"), (3, "printed")] {
            let found = token(&options[..count]).await.unwrap().unwrap();
            assert_eq!(found.to_str().unwrap(), format!("Bearer {expected}"));
        }
    }

    #[tokio::test]
    async fn a_failed_command_gives_no_token_and_its_output_stays_secret() {
        for (command, why) in [("echo hunter2; exit 3", "status: 3"), ("yes", "more than")] {
            let failure = token(&["--token-command", command]).await.unwrap_err();
            let text = failure.to_string();
            assert_eq!(failure.code(), Code::Permission);
            assert!(text.contains(why) && !text.contains("hunter2"), "{text}");
        }
    }
}
