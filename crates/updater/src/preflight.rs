//! The checks that run while the old collector still does.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use primitives::selector::Version;
use rustix::fs::{StatVfsMountFlags, getxattr, statvfs};
use tokio::process::Command;

use crate::settings::Settings;

const COMMAND_TIME_MAX: Duration = Duration::from_secs(60);
const QUOTED_CHARS_MAX: usize = 1000;

/// The Supervisor turns this on for a collector that has it.
const NO_PIPELINES: &str = "service.AllowNoPipelines";

/// Whether a downloaded binary could do what the host's own does.
pub fn host(settings: &Settings) -> Result<()> {
    let disk = settings.storage.ancestors().find_map(|it| statvfs(it).ok());
    ensure!(
        disk.is_none_or(|it| !it.f_flag.contains(StatVfsMountFlags::NOEXEC)),
        "{} is mounted with noexec: choose another --storage",
        settings.storage.display()
    );
    let mut capabilities = [0_u8; 64];
    ensure!(
        getxattr(
            settings.executable.as_path(),
            "security.capability",
            &mut capabilities[..]
        )
        .is_err(),
        "{} has file capabilities, which a download would lack: move them to the service's AmbientCapabilities",
        settings.executable.display()
    );
    Ok(())
}

pub async fn version(binary: &Path, version: &str, settings: &Settings) -> Result<()> {
    let printed = output(command(binary, "--version", settings))
        .await
        .context("it does not run on this host")?;
    let found = printed.split_whitespace().rev().find_map(Version::parse);
    let found = found.context("its `--version` prints no version")?;
    ensure!(
        Version::parse(version).as_ref() == Some(&found),
        "the package has version {found}"
    );
    Ok(())
}

/// Whether `binary` is the `wanted` version, and accepts the config that runs now.
pub async fn collector(binary: &Path, wanted: &str, settings: &Settings) -> Result<()> {
    version(binary, wanted, settings).await?;
    let mut validate = command(binary, "validate", settings);
    validate
        .arg("--config")
        .arg(settings.storage.join("effective.yaml"));
    if output(command(binary, "featuregate", settings))
        .await
        .is_ok_and(|it| it.contains(NO_PIPELINES))
    {
        validate.args(["--feature-gates", NO_PIPELINES]);
    }
    validate.args(&settings.arguments);
    output(validate)
        .await
        .context("it refuses the current config")?;
    Ok(())
}

fn command(binary: &Path, word: &str, settings: &Settings) -> Command {
    let mut command = Command::new(binary);
    command.arg(word).envs(settings.variables.clone());
    command
}

async fn output(mut command: Command) -> Result<String> {
    let running = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(COMMAND_TIME_MAX, running).await??;
    let error: String = String::from_utf8_lossy(&output.stderr)
        .chars()
        .take(QUOTED_CHARS_MAX)
        .collect();
    let words: Vec<_> = error.split_whitespace().collect();
    ensure!(
        output.status.success(),
        "{} ({})",
        words.join(" "),
        output.status
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
