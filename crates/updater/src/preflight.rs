//! The checks that run while the old collector still does.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use primitives::selector::Version;
use proto::opamp::AgentRemoteConfig;
use proto::pair;
use rustix::fs::{StatVfsMountFlags, getxattr, statvfs};
use tokio::process::Command;

use crate::settings::Settings;

const COMMAND_TIME_MAX: Duration = Duration::from_secs(60);
const QUOTED_CHARS_MAX: usize = 1000;

/// The Supervisor turns this on for a collector that has it.
const NO_PIPELINES: &str = "service.AllowNoPipelines";

/// What the Supervisor has composed for the running collector.
const EFFECTIVE: &str = "effective.yaml";
const REMOTE_CONFIG: &str = "$REMOTE_CONFIG";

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

/// Whether `binary` accepts `config`, or else the config that runs now. `scratch` is a directory that only this user can read.
pub async fn config(
    binary: &Path,
    config: Option<&AgentRemoteConfig>,
    scratch: &Path,
    settings: &Settings,
) -> Result<()> {
    let (sources, refusal) = match config {
        Some(config) => (sources(config, scratch, settings)?, pair::CONFIG_REFUSED),
        None => (
            vec![settings.storage.join(EFFECTIVE).into()],
            "it refuses the current config",
        ),
    };

    let mut validate = command(binary, "validate", settings);
    for source in sources {
        validate.arg("--config").arg(source);
    }
    let gates = output(command(binary, "featuregate", settings)).await;
    if gates.is_ok_and(|it| it.contains(NO_PIPELINES)) {
        validate.args(["--feature-gates", NO_PIPELINES]);
    }
    validate.args(&settings.arguments);

    output(validate).await.context(refusal)?;
    Ok(())
}

/// The files that the Supervisor would merge for `config`, in its order. Those that it holds in memory are written to `scratch`.
fn sources(
    config: &AgentRemoteConfig,
    scratch: &Path,
    settings: &Settings,
) -> Result<Vec<OsString>> {
    fs::create_dir_all(scratch)?;
    let write = |name: String, body: &[u8]| -> Result<OsString> {
        let path = scratch.join(name);
        fs::write(&path, body).context("cannot write the config to validate")?;
        Ok(path.into())
    };

    // A config may name the Supervisor's extension, or set a part of it.
    let mut sources = vec![write(
        "opamp.yaml".to_owned(),
        opamp_extension(settings).as_bytes(),
    )?];

    let mut remote = Vec::from_iter(config.config.iter().flat_map(|it| &it.config_map));
    remote.sort_by_key(|(name, _)| (name.is_empty(), *name));

    let mut entries = settings.config_files.clone();
    if !entries.iter().any(|it| it == REMOTE_CONFIG) {
        entries.push(REMOTE_CONFIG.to_owned());
    }
    for entry in entries {
        if entry == REMOTE_CONFIG {
            for (index, (_, file)) in remote.iter().enumerate() {
                sources.push(write(format!("{index}.yaml"), &file.body)?);
            }
        } else if is_readable(&entry) {
            sources.push(entry.into());
        }
    }
    Ok(sources)
}

/// The Supervisor skips a file that it cannot read.
fn is_readable(entry: &str) -> bool {
    let path = entry.strip_prefix("file:").unwrap_or(entry);
    let is_other_uri = !path.starts_with('/') && path.contains(':');
    is_other_uri || fs::File::open(path).is_ok()
}

/// A config with only the `opamp` extension of the running collector.
fn opamp_extension(settings: &Settings) -> String {
    let text = fs::read_to_string(settings.storage.join(EFFECTIVE)).unwrap_or_default();
    let effective = proto::yaml::parse(&text).ok();
    let extension = effective
        .as_ref()
        .and_then(|it| it.at(&["extensions", "opamp"]));
    let Some(extension) = extension else {
        return "{}".to_owned();
    };

    let mut config = proto::yaml::parse("extensions: {opamp: {}}").expect("it is YAML");
    *config
        .at_mut(&["extensions", "opamp"])
        .expect("it was just written") = extension.clone();
    proto::yaml::to_yaml(&config)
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
