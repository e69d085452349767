//! The `muster` command as a script uses it.

use std::ffi::OsString;
use std::fs::File;
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::Value;

use crate::server::binary;
use crate::wait::{eventually_blocking, holds};

/// No command of a test takes longer, unless it says so.
const COMMAND: Duration = Duration::from_secs(90);

/// One operator at one server.
#[derive(Clone, Debug)]
pub struct Cli {
    server: String,
    token: Option<String>,
    user: Option<String>,
    authority: Option<PathBuf>,
    patience: Duration,
    environment: Vec<(String, OsString)>,
}

/// How a command ended.
#[derive(Debug)]
pub struct Output {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// A command that runs until this is dropped.
pub struct Running {
    child: Child,
    stdout: tempfile::NamedTempFile,
}

impl Running {
    /// What it has printed so far.
    pub fn stdout(&self) -> String {
        std::fs::read_to_string(&self.stdout).unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

// === impl Cli ===

impl Cli {
    pub fn new(server: impl Into<String>) -> Self {
        Cli {
            server: server.into(),
            token: None,
            user: None,
            authority: None,
            patience: COMMAND,
            environment: Vec::new(),
        }
    }

    /// The same server with this token.
    pub fn with_token(&self, token: &str) -> Self {
        Cli {
            token: Some(token.to_owned()),
            ..self.clone()
        }
    }

    /// Somebody else at the same server.
    pub fn as_user(&self, user: &str) -> Self {
        Cli {
            user: Some(user.to_owned()),
            ..self.clone()
        }
    }

    /// The same over TLS, trusting these certificates.
    pub fn with_authority(&self, file: &Path) -> Self {
        Cli {
            authority: Some(file.to_owned()),
            ..self.clone()
        }
    }

    /// The same where a command may take so long.
    pub fn with_patience(&self, patience: Duration) -> Self {
        Cli {
            patience,
            ..self.clone()
        }
    }

    /// The same with this environment variable, which overrides the others.
    pub fn with_env(&self, name: &str, value: impl Into<OsString>) -> Self {
        let mut cli = self.clone();
        cli.environment.push((name.to_owned(), value.into()));
        cli
    }

    /// Starts it in the background.
    pub fn spawn(&self, args: &[&str]) -> Running {
        let stdout = tempfile::NamedTempFile::new().unwrap();
        let mut command = self.command(args);
        command
            .stdin(Stdio::null())
            .stdout(stdout.reopen().unwrap());
        let child = command.spawn().unwrap();
        Running { child, stdout }
    }

    /// Runs it to its end.
    pub fn run(&self, args: &[&str]) -> Output {
        let mut command = self.command(args);
        let (mut out, mut err) = (tempfile::tempfile().unwrap(), tempfile::tempfile().unwrap());
        command
            .stdin(Stdio::null())
            .stdout(out.try_clone().unwrap())
            .stderr(err.try_clone().unwrap());
        let code = self.wait(command, args);
        Output {
            code,
            stdout: read(&mut out),
            stderr: read(&mut err),
        }
    }

    /// Runs it on a terminal where somebody types `answer` and Enter. What he sees is the errors' text.
    pub fn run_on_terminal(&self, args: &[&str], answer: &str) -> Output {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY;
        let mut screen = File::from(openpt(flags).unwrap());
        grantpt(&screen).unwrap();
        unlockpt(&screen).unwrap();
        let name = ptsname(&screen, Vec::new()).unwrap();
        let open = || {
            let mut options = File::options();
            options.read(true).write(true).open(name.to_str().unwrap())
        };
        let mut out = tempfile::tempfile().unwrap();
        let mut command = self.command(args);
        command
            .stdin(open().unwrap())
            .stdout(out.try_clone().unwrap())
            .stderr(open().unwrap());
        // The terminal keeps it until it is read.
        writeln!(screen, "{answer}").unwrap();
        let code = self.wait(command, args);
        // Its end is an error, since nobody has the other side open any more.
        let mut seen = Vec::new();
        let _ended = screen.read_to_end(&mut seen);
        Output {
            code,
            stdout: read(&mut out),
            stderr: String::from_utf8(seen).unwrap(),
        }
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command
            .args(args)
            .env("MUSTER_SERVER", &self.server)
            .env("MUSTER_CONTEXTS_FILE", "/dev/null")
            .env_remove("MUSTER_CONTEXT")
            .env_remove("MUSTER_TOKEN")
            .env_remove("MUSTER_TOKEN_FILE");
        if let Some(user) = &self.user {
            command.env("USER", user);
        }
        if let Some(token) = &self.token {
            command.env("MUSTER_TOKEN", token);
        }
        if let Some(file) = &self.authority {
            command.env("MUSTER_CA_FILE", file);
        }
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Answers the exit code.
    fn wait(&self, mut command: Command, args: &[&str]) -> i32 {
        let mut child = command.spawn().unwrap();
        let status =
            eventually_blocking(self.patience, &format!("muster {}", args.join(" ")), || {
                let ended = child.try_wait().unwrap();
                holds(ended.is_some(), "still running").map(|()| ended.unwrap())
            });
        status.code().unwrap_or(-1)
    }

    /// Runs it, insists on exit code 0, and answers what it printed.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert_eq!(output.code, 0, "muster {}: {output:#?}", args.join(" "));
        output.stdout
    }

    /// As [`Cli::ok`] with `-o json`.
    pub fn json(&self, args: &[&str]) -> Value {
        let text = self.ok(&[args, &["-o", "json"]].concat());
        serde_json::from_str(&text)
            .unwrap_or_else(|error| panic!("muster {}: {error}: {text}", args.join(" ")))
    }

    /// Stores manifests.
    pub fn apply(&self, path: &Path) -> Value {
        self.json(&["apply", "-f", path.to_str().unwrap()])
    }
}

fn read(file: &mut File) -> String {
    let mut bytes = Vec::new();
    file.rewind().unwrap();
    file.read_to_end(&mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}
