//! `supervisor-config --for`: connects the collectors that upstream's chart and packages have installed.

mod extension;
mod helm;

use clap::{Args, ValueEnum};

use super::{EXECUTABLE, STORAGE, SupervisorArgs, config};
use crate::exit::Failure;
use crate::operator::address::is_loopback;

const EXAMPLES: &str = "\
Examples:
  muster supervisor-config --version 0.160 > supervisor.yaml
  muster supervisor-config --version 0.160 --for helm --endpoint wss://muster.example:4320/v1/opamp \\
      --ca-file /etc/muster/ca.crt --token-env MUSTER_AGENT_TOKEN --attribute role=agent > values.yaml";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ConfigArgs {
    /// How the collector runs today; this also sets upstream's paths [default: print a Supervisor config]
    #[arg(long = "for", value_name = "KIND")]
    target: Option<Target>,
    /// With --for helm: add only the opamp extension, and no Supervisor
    #[arg(long, requires = "target")]
    report_only: bool,
    #[command(flatten)]
    pub supervisor: SupervisorArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Target {
    /// Collector settings that make it report, without a Supervisor
    Extension,
    /// Values for the opentelemetry-collector chart
    Helm,
    /// A shell script for the otelcol-contrib and opampsupervisor packages
    Systemd,
    /// A PowerShell script for their Windows installers
    Windows,
}

fn is_local(endpoint: &str) -> bool {
    endpoint.parse().is_ok_and(|uri| is_loopback(&uri))
}

pub fn printed(args: &ConfigArgs) -> Result<String, Failure> {
    let supervisor = &args.supervisor;
    match (args.target, args.report_only) {
        (None, _) => Ok(config(supervisor)),
        (Some(Target::Extension), _) => extension::text(supervisor),
        (Some(Target::Helm), _) if is_local(&supervisor.endpoint) => Err(Failure::usage(
            "a pod cannot reach Muster on a loopback address",
        )
        .hint("pass --endpoint, such as wss://muster.muster.svc:4320/v1/opamp")),
        (Some(Target::Helm), true) => helm::report_only(supervisor),
        (Some(Target::Helm), false) => helm::supervised(supervisor),
        (Some(_), true) => Err(Failure::usage("--report-only needs --for helm")
            .hint("on a host, add what `--for extension` prints to the collector's config")),
        (Some(Target::Systemd), false) => Ok(systemd(supervisor)),
        (Some(Target::Windows), false) => Ok(windows(supervisor)),
    }
}

/// Replaces the paths that were left at their defaults.
fn with_paths(args: &SupervisorArgs, [executable, file, storage]: [&str; 3]) -> SupervisorArgs {
    let mut args = args.clone();
    if args.executable == EXECUTABLE {
        executable.clone_into(&mut args.executable);
    }
    if args.storage == STORAGE {
        storage.clone_into(&mut args.storage);
    }
    if args.config_file.is_empty() {
        args.config_file.push(file.to_owned());
    }
    args.passes_logs = true;
    args
}

/// Every value of the config is quoted on one line, so none can end the here-document.
fn systemd(args: &SupervisorArgs) -> String {
    let paths = [
        "/usr/bin/otelcol-contrib",
        "/etc/otelcol-contrib/config.yaml",
        "/var/lib/opampsupervisor",
    ];
    let config = config(&with_paths(args, paths));
    let token = args.token_env.as_ref().map(|name| {
        format!(
            ": \"${{{name}:?set it to an agent token}}\"\n\
             (umask 077 && printf '{name}=%s\\n' \"${name}\" >/etc/opampsupervisor/muster.conf)\n"
        )
    });
    let token = token.unwrap_or_default();
    format!(
        r#"#!/bin/sh
# Puts the Supervisor in front of the otelcol-contrib service. Install the opampsupervisor package, and run this as root.
set -eu
{token}cd /etc/systemd/system
mkdir -p opampsupervisor.service.d otelcol-contrib.service.d

# The collector keeps its user and variables, and with them its checkpoints and secrets.
cat >opampsupervisor.service.d/muster.conf <<'END'
[Service]
User=otelcol-contrib
Group=otelcol-contrib
EnvironmentFile=/etc/otelcol-contrib/otelcol-contrib.conf
EnvironmentFile=-/etc/opampsupervisor/muster.conf
KillMode=mixed
END

# An upgrade of the collector's package would start its own service again.
cat >otelcol-contrib.service.d/muster.conf <<'END'
[Unit]
ConditionPathExists=!/etc/opampsupervisor/config.yaml
END

cat >/etc/opampsupervisor/config.yaml <<'END'
{config}END
chmod 644 /etc/opampsupervisor/config.yaml

systemctl daemon-reload
systemctl stop otelcol-contrib
systemctl enable opampsupervisor
systemctl restart opampsupervisor
"#
    )
}

fn windows(args: &SupervisorArgs) -> String {
    let paths = [
        r"C:\Program Files\OpenTelemetry Collector\otelcol-contrib.exe",
        r"C:\Program Files\OpenTelemetry Collector\config.yaml",
        r"C:\ProgramData\opampsupervisor",
    ];
    let config = config(&with_paths(args, paths));
    let token = args.token_env.as_ref().map(|name| {
        format!(
            "if (-not $env:{name}) {{ throw 'set {name} to an agent token' }}\n\
             $variables += \"{name}=$env:{name}\"\n"
        )
    });
    let token = token.unwrap_or_default();
    format!(
        r#"# Puts the Supervisor in front of the otelcol-contrib service. Install the Supervisor's MSI, and run this as an administrator.
$ErrorActionPreference = 'Stop'
$services = 'HKLM:\SYSTEM\CurrentControlSet\Services'

# The collector keeps its variables.
$variables = @((Get-ItemProperty "$services\otelcol-contrib").Environment | Where-Object {{ $_ }})
{token}if ($variables) {{ Set-ItemProperty "$services\opampsupervisor" Environment ([string[]]$variables) -Type MultiString }}

$config = @'
{config}'@
[IO.File]::WriteAllText('C:\Program Files\OpenTelemetry OpAMP Supervisor\config.yaml', $config)

Stop-Service otelcol-contrib
Set-Service otelcol-contrib -StartupType Disabled
Set-Service opampsupervisor -StartupType Automatic
Restart-Service opampsupervisor
"#
    )
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::tests::args;
    use super::*;

    fn text(target: Target, report_only: bool) -> String {
        let supervisor = SupervisorArgs {
            executable: EXECUTABLE.into(),
            attribute: vec![("note".into(), "a\nEND\n'@ $(b)".into())],
            ..args("0.158")
        };
        let args = ConfigArgs {
            target: Some(target),
            report_only,
            supervisor,
        };
        printed(&args).unwrap()
    }

    fn yaml(text: &str) -> Value {
        serde_saphyr::from_str(text).unwrap()
    }

    #[test]
    fn scripts_hold_the_whole_config_with_upstreams_paths() {
        for (target, start, end, executable) in [
            (
                Target::Systemd,
                "config.yaml <<'END'\n",
                "\nEND\n",
                "/usr/bin/",
            ),
            (Target::Windows, "@'\n", "\n'@", r"C:\Program Files\"),
        ] {
            let script = text(target, false);
            let (config, _) = script.split_once(start).unwrap().1.split_once(end).unwrap();
            let config = yaml(config);
            let path = config["agent"]["executable"].as_str().unwrap();
            assert!(path.starts_with(executable), "{path}");
            assert_eq!(config["storage"]["directory"], "/var/lib/s");
        }
    }

    #[test]
    fn helm_values_carry_the_config_past_the_kubelets_expansion() {
        let values = yaml(&text(Target::Helm, false));
        let escaped = values["extraEnvs"][0]["value"].as_str().unwrap();
        assert!(escaped.contains("$$(b)"));
        let agent = &yaml(&escaped.replace("$$", "$"))["agent"];
        assert_eq!(agent["config_files"][0], "/conf/relay.yaml");
        let attributes = &agent["description"]["non_identifying_attributes"];
        assert_eq!(attributes["k8s.pod.ip"], "${env:MY_POD_IP}");
    }

    #[test]
    fn a_collector_without_a_supervisor_has_one_uid_for_reports_and_metrics() {
        let of_chart = yaml(&text(Target::Helm, true))["config"].clone();
        for config in [yaml(&text(Target::Extension, false)), of_chart] {
            let (opamp, telemetry) = (
                &config["extensions"]["opamp"],
                &config["service"]["telemetry"],
            );
            assert_eq!(
                opamp["instance_uid"],
                telemetry["resource"]["service.instance.id"]
            );
            assert_eq!(opamp["server"]["ws"]["tls"]["ca_file"], "/etc/ca.pem");
            let otlp = &telemetry["metrics"]["readers"][1]["periodic"]["exporter"]["otlp"];
            assert_eq!(otlp["endpoint"], "https://muster:4320/v1/metrics");
        }
    }

    #[test]
    fn pods_cannot_use_a_loopback_endpoint() {
        let hosts = ["127.0.1.1", "localhost", "[::1]", "localhost.example.com"];
        let local = hosts.map(|host| is_local(&format!("ws://{host}:4320/v1/opamp")));
        assert_eq!(local, [true, true, true, false]);
    }
}
