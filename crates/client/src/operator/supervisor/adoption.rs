//! `supervisor-config --for`: connects the collectors that a chart, the Operator or a package has installed.

mod builder;
pub mod connect;
mod extension;
mod helm;
mod operator;
mod pod;
mod readiness;
mod scripts;
mod state;
#[cfg(test)]
mod tests;
mod upgrades;

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use formats::config_file::ConfigFile;
use formats::reporting::pod::check_endpoint;
use formats::yaml_file::YamlFile;
use otelconfig::value::Value;

use super::start::LocalFiles;
use super::{STORAGE, SupervisorArgs, config, measured_budget};
use crate::connection::Connection;
use crate::exit::Failure;
use crate::operator::files::{failed, read_text};
use crate::render::text::clean;

const SERVICE: &str = "otelcol-contrib";

const EXAMPLES: &str = "\
Examples:
  muster supervisor-config --version 0.160 > supervisor.yaml
  muster supervisor-config --version 0.160 --for helm --endpoint wss://muster.example:4320/v1/opamp \\
      --ca-file /etc/muster/ca.crt --token-env MUSTER_AGENT_TOKEN --attribute role=agent -f values.yaml > muster.yaml";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ConfigArgs {
    /// How the collector runs today; this also sets upstream's paths [default: print a Supervisor config]
    #[arg(long = "for", value_name = "KIND")]
    target: Option<Target>,
    /// With --for helm or operator: add only the opamp extension, and no Supervisor
    #[arg(long, requires = "target")]
    report_only: bool,
    /// Your config, Helm values, Operator resource or builder manifest, whose settings are kept; - for stdin
    #[arg(long, short = 'f', value_name = "FILE", requires = "target")]
    file: Option<PathBuf>,
    /// Name or key of the config or resource, if the file has several
    #[arg(long, value_name = "NAME", requires = "file")]
    select: Option<String>,
    /// With --for helm or operator: image that has the Supervisor and cp [default: upstream's]
    #[arg(long, value_name = "IMAGE", requires = "target")]
    supervisor_image: Option<String>,
    /// With --for helm or operator: where a pod keeps its UID, config and queues [default: a host path or claim, if it has one]
    #[arg(long, value_name = "PLACE", requires = "target", conflicts_with_all = ["report_only", "storage"])]
    state: Option<state::State>,
    /// With --for systemd or windows: the collector's service
    #[arg(long, value_name = "NAME", default_value = SERVICE, value_parser = service)]
    service: String,
    #[command(flatten)]
    updater: upgrades::UpgradeArgs,
    #[command(flatten)]
    pub supervisor: SupervisorArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Target {
    /// Collector settings that make it report, without a Supervisor
    Extension,
    /// Values for the opentelemetry-collector chart
    Helm,
    /// A patch for an OpenTelemetryCollector resource, also a sidecar
    Operator,
    /// The lines that a custom build lacks
    Builder,
    /// A shell script for a systemd service
    Systemd,
    /// A PowerShell script for a Windows service
    Windows,
}

fn service(name: &str) -> Result<String, &'static str> {
    let name = name.strip_suffix(".service").unwrap_or(name);
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c));
    is_valid
        .then(|| name.to_owned())
        .ok_or("expected the name of a service, such as otelcol-contrib")
}

/// Adds what only this host and the server know: the size of the storage's volume, and the masking for the local config.
pub async fn prepare(args: &mut ConfigArgs, connection: &Connection) -> Result<(), Failure> {
    // Mistakes in the options come first, and need no server.
    if matches!(args.target, None | Some(Target::Systemd | Target::Windows)) {
        printed(args)?;
    }
    let own = args.file.as_ref().map(|it| it.display().to_string());
    let (host, files) = match args.target {
        None => {
            let host = &mut args.supervisor;
            if Path::new(host.executable()).exists() {
                host.queue_budget = host.queue_budget.or_else(|| measured_budget(&host.storage));
            }
            (host.clone(), host.config_file.clone())
        }
        Some(Target::Systemd) => {
            let host = scripts::on_systemd(&args.supervisor, &args.service);
            let own = own.unwrap_or(format!("/etc/{}/config.yaml", args.service));
            let files = [own].into_iter().chain(host.config_file.clone()).collect();
            (host, files)
        }
        Some(Target::Windows) => {
            let host = scripts::on_windows(&args.supervisor, &args.service);
            let files = own.map_or(host.config_file.clone(), |it| vec![it]);
            (host, files)
        }
        Some(_) => return Ok(()),
    };

    if let Some(local) = LocalFiles::read(&host, &files).await {
        let masked = local.mask(connection).await?;
        args.supervisor.start = local.layer(&host, &masked)?;
    }
    Ok(())
}

pub fn printed(args: &ConfigArgs) -> Result<String, Failure> {
    use Target::{Builder, Extension, Helm, Operator, Systemd, Windows};
    let supervisor = &args.supervisor;
    supervisor.check()?;
    if args.updater.upgrades && args.target != Some(Systemd) {
        return Err(Failure::usage("--upgrades needs --for systemd")
            .hint("in Kubernetes, change the image instead"));
    }
    let Some(target) = args.target else {
        return Ok(config(supervisor));
    };
    if supervisor.safe_start && (args.report_only || target == Extension) {
        return Err(Failure::usage("--safe-start needs a Supervisor")
            .hint("mask the config of a report-only collector with `muster overlays render`"));
    }
    if matches!(target, Helm | Operator) {
        check_endpoint(&supervisor.endpoint).map_err(Failure::usage)?;
    } else if args.state.is_some() {
        return Err(Failure::usage("--state needs --for helm or operator")
            .hint("on a host, choose the directory with --storage"));
    }
    match target {
        Systemd | Windows if args.report_only => {
            Err(Failure::usage("--report-only needs --for helm or operator")
                .hint("on a host, add what `--for extension` prints to the collector's config"))
        }
        Systemd => Ok(scripts::systemd(
            supervisor,
            &args.service,
            &args.updater.options(),
        )),
        Windows => Ok(scripts::windows(supervisor, &args.service)),
        Extension => extension::text(supervisor, args.config_file()?),
        Helm => helm::values(
            args,
            &args.document(
                "Helm values",
                &["mode", "image", "config", "alternateConfig", "command"],
            )?,
        ),
        Builder => Ok(builder::lines(
            supervisor.release,
            &args.document("a builder manifest", &["dist"])?,
        )),
        Operator => match args.config_file()? {
            Some(file) => operator::patch(args, &file),
            None => Err(Failure::usage(
                "--for operator needs -f with the resource, because a patch replaces its lists",
            )),
        },
    }
}

impl ConfigArgs {
    fn pod_options(&self) -> pod::Options {
        pod::Options {
            supervisor: self.supervisor.clone(),
            supervisor_image: self.supervisor_image.clone(),
            state: self.state,
        }
    }

    fn read<T>(&self, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<Option<T>, Failure> {
        let Some(path) = &self.file else {
            return Ok(None);
        };
        let parsed = parse(&read_text(path)?).map(Some);
        parsed.map_err(|why| failed("use", path, &clean(&why)))
    }

    fn config_file(&self) -> Result<Option<ConfigFile>, Failure> {
        self.read(|text| ConfigFile::read(text, self.select.as_deref().unwrap_or_default()))
    }

    /// The file's only document, which has one of these keys. Null without a file.
    fn document(&self, what: &str, keys: &[&str]) -> Result<Value, Failure> {
        let read = self.read(|text| match YamlFile::parse(text)?.documents() {
            [only] if keys.iter().any(|key| only.at(&[key]).is_some()) => Ok(only.clone()),
            _ => Err(format!(
                "expected {what}: one document with the key {}",
                keys.join(" or ")
            )),
        });
        Ok(read?.unwrap_or_default())
    }
}

/// Replaces the paths that were left at their defaults.
fn with_paths(args: &SupervisorArgs, executable: &str, storage: &str) -> SupervisorArgs {
    let mut args = args.clone();
    args.executable.get_or_insert_with(|| executable.to_owned());
    if args.storage == STORAGE {
        storage.clone_into(&mut args.storage);
    }
    args.is_adopted = true;
    args
}
