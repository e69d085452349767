//! The user's shell commands, which start a rollout, cause an outage or repair it.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandResult {
    /// The option that gave the command. Its text is not kept, since it may contain secrets.
    pub option: String,
    /// None: it succeeded.
    pub error: Option<String>,
}

/// Runs `text` with `sh`, with its output on stderr. If `deadline` comes first, kills it and its children.
pub async fn run(option: &str, text: &str, deadline: impl Future<Output = ()>) -> CommandResult {
    let error = execute(text, deadline).await.err();
    CommandResult {
        option: option.to_owned(),
        error: error.map(|error| error.to_string()),
    }
}

async fn execute(text: &str, deadline: impl Future<Output = ()>) -> std::io::Result<()> {
    let mut child = tokio::process::Command::new("sh")
        .args(["-c", text])
        .stdin(Stdio::null())
        .stdout(std::io::stderr())
        // Ctrl-C must not reach a repair.
        .process_group(0)
        .spawn()?;
    let status = tokio::select! {
        status = child.wait() => status?,
        () = deadline => {
            if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
                kill_process_group(group, Signal::KILL)?;
            }
            child.wait().await?;
            return Err(std::io::Error::other("killed because it did not end in time"));
        }
    };
    match status.success() {
        true => Ok(()),
        false => Err(std::io::Error::other(status.to_string())),
    }
}
