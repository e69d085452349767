//! `muster connect`: writes the family and the values or patch that make a running release a managed one.
//!
//! It stores only the secrets that the user agrees to. The family is activated before the pods change, so they roll once and never run unmasked.

mod files;
mod release;
mod server;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use formats::import;
use formats::reporting::metrics_endpoint;
use formats::reporting::pod::{SECRET, check_endpoint};
use serde_json::json;

use self::files::{Files, Target};
use self::release::Release;
use self::server::Stored;
use super::super::{Release as Version, attribute};
use super::state::State;
use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::address::refuse_clear_token;
use crate::operator::client::Client;
use crate::operator::files::{failed, read_text};
use crate::operator::secrets::literals::{self, Importer};
use crate::output::{Output, notice};
use crate::render::text::{clean, shell_quote};

const EXAMPLES: &str = "\
Reads a release of upstream's opentelemetry-collector chart, or a resource of the Operator. It writes a
family with that config, and the values or patch that add a Supervisor, and prints the commands to run.
The pods then roll once. A new pod exports nothing, and is not ready, until it has the family's config.

The values repeat your lists, and name the Supervisor's version. When those change, run the command in
their first line on `helm upgrade RELEASE CHART -f YOUR_VALUES --dry-run=client -o yaml`.
`muster families reimport --check --values FILE` fails until you have.

Examples:
  helm status otel -n otel -o yaml |
    muster connect -f - --cluster prod-1 --endpoint wss://muster.muster.svc:4320/v1/opamp
  kubectl get opentelemetrycollector otel -n otel -o yaml > collector.yaml
  muster connect -f collector.yaml --cluster prod-1 --endpoint wss://muster.muster.svc:4320/v1/opamp";

#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ConnectArgs {
    /// Output of `helm status -o yaml`, or an OpenTelemetryCollector from `kubectl get -o yaml`; - for stdin
    #[arg(long, short = 'f', value_name = "FILE")]
    file: PathBuf,
    /// Name or key of the config or resource, if the file has several
    #[arg(long, value_name = "NAME")]
    select: Option<String>,
    /// Name of the Kubernetes cluster, which its collectors report as k8s.cluster.name
    #[arg(long, value_name = "NAME", value_parser = cluster_name)]
    cluster: String,
    /// Muster's OpAMP URL, as a pod reaches it
    #[arg(long, value_name = "URL")]
    endpoint: String,
    /// Pods verify the endpoint with the key ca.crt of their Secret [default: if this command uses a CA file]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    private_ca: Option<bool>,
    /// Name of the family [default: CLUSTER-RELEASE]
    #[arg(long, value_parser = import::family_name)]
    name: Option<String>,
    /// Team that owns the family [default: your own, if your role is limited to one]
    #[arg(long, value_name = "TEAM")]
    owner: Option<String>,
    /// Store the config's literal keys as secrets, and refer to those [default: ask on a terminal]
    #[arg(long)]
    secrets: bool,
    /// Directory for the two files [default: the family's name]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Where a pod keeps its UID, config and queues [default: a host path or claim, if it has one]
    #[arg(long, value_name = "PLACE")]
    state: Option<State>,
    /// Attribute that the agents report, for selectors (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = attribute)]
    attribute: Vec<(String, String)>,
    /// Supervisor version [default: the tag of the collector's image]
    #[arg(long, value_name = "V")]
    version: Option<Version>,
    /// Path of the collector in its image, if that is not upstream's
    #[arg(long, value_name = "PATH")]
    executable: Option<String>,
    /// Image that has the Supervisor, cp and chown [default: upstream's]
    #[arg(long, value_name = "IMAGE")]
    supervisor_image: Option<String>,
    /// The release's chart, for the printed `helm upgrade`
    #[arg(long, default_value = "open-telemetry/opentelemetry-collector")]
    chart: String,
}

fn cluster_name(name: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_allowed) {
        return Ok(name.to_owned());
    }
    Err("expected letters, digits, `-`, `_` and `.`, such as prod-1")
}

pub async fn run(args: ConnectArgs, connection: &Connection, out: Output) -> Result<(), Failure> {
    check_endpoint(&args.endpoint).map_err(Failure::usage)?;
    if metrics_endpoint(&args.endpoint).is_none() {
        return Err(Failure::usage(
            "--endpoint must be a URL, such as wss://muster.muster.svc:4320/v1/opamp",
        ));
    }
    refuse_clear_token(&args.endpoint)?;

    let release = Release::read(
        &read_text(&args.file)?,
        args.select.as_deref().unwrap_or_default(),
    )?;
    let ca_file = ca_file(&args, connection)?;

    let client = Client::connect(connection).await?;
    let name = family_name(&args, &release)?;
    let stored = server::family(&name, &files::selector(&args, &release)?, &client).await?;
    let own_team = server::own_team(&client).await?;
    let mut target = Target {
        replacements: vec![],
        precedence: stored.free_precedence(),
        owner: args.owner.clone().or_else(|| own_team.clone()),
        has_private_ca: ca_file.is_some(),
        name,
    };
    if target.precedence.is_some() {
        let importer = Importer {
            family: &target.name,
            owner: target.owner.as_deref(),
            stores_all: args.secrets,
        };
        target.replacements =
            literals::store(&release.import()?.config, &importer, &client).await?;
    }
    let files = files::generate(&args, &release, &target)?;

    let directory = args
        .dir
        .clone()
        .unwrap_or_else(|| PathBuf::from(&target.name));
    let paths = ["family.yaml", release.file_name()].map(|it| directory.join(it));
    let written = write_all(&files, &paths)?;

    let mut notes = files.notes.clone();
    notes.extend(stored.note(&target.name));
    let mut commands = Vec::new();
    if !matches!(stored, Stored::Family { is_active: true }) {
        commands.push(secret_command(&release, &target, ca_file.as_deref()));
        commands.extend(rollout_commands(
            &args,
            &release,
            &target.name,
            &files,
            &paths,
        ));
        notes.extend(
            own_team.map(|_| "only an admin can create the token of the first command".to_owned()),
        );
        notes.extend(server::masking_note(&client).await);
    }

    if out.is_machine_readable() {
        return out.item(
            &json!({"family": target.name, "files": written, "commands": commands, "notes": notes}),
        );
    }
    notice(format_args!("wrote {}", written.join(" and ")));
    notes.iter().for_each(|it| notice(clean(it)));
    if !commands.is_empty() {
        notice(format_args!(
            "then run these. If the namespace has the Secret {SECRET}, replace the first with `muster tokens accept TOKEN {}`:",
            target.name
        ));
        // Pods that rolled after a failed step would have no config.
        out.text(&(commands.join(" &&\n") + "\n"))?;
    }
    Ok(())
}

fn family_name(args: &ConnectArgs, release: &Release) -> Result<String, Failure> {
    if let Some(name) = &args.name {
        return Ok(name.clone());
    }
    let name = format!("{}-{}", args.cluster, release.name).to_ascii_lowercase();
    import::family_name(&name.replace(['_', '.'], "-"))
        .map_err(|why| Failure::usage(clean(&why.to_string())).hint("name the family with --name"))
}

/// The local file that goes into the pods' Secret. `None` if they need none.
fn ca_file(args: &ConnectArgs, connection: &Connection) -> Result<Option<PathBuf>, Failure> {
    let own = crate::contexts::resolve(connection)?.ca_file;
    let has_tls = ["wss:", "https:"]
        .iter()
        .any(|it| args.endpoint.starts_with(it));
    let is_private = args.private_ca.unwrap_or(has_tls && own.is_some());
    Ok(is_private.then(|| own.unwrap_or_else(|| PathBuf::from("ca.crt"))))
}

/// The family's file may have been edited, so it is never replaced. The other can always be written again.
fn write_all(
    files: &Files,
    [family_file, settings_file]: &[PathBuf; 2],
) -> Result<Vec<String>, Failure> {
    let mut written = Vec::new();
    if let Some(family) = &files.family {
        if family_file.exists() {
            return Err(Failure::new(
                Code::Conflict,
                format!("{} exists already", family_file.display()),
            )
            .hint("remove it, or pass another --dir"));
        }
        written.push(write(family_file, family)?);
    }
    written.push(write(settings_file, &files.settings)?);
    Ok(written)
}

/// Returns the file's name, for display.
fn write(file: &Path, text: &str) -> Result<String, Failure> {
    let directory = file.parent().unwrap_or(file);
    let written = std::fs::create_dir_all(directory).and_then(|()| std::fs::write(file, text));
    written.map_err(|error| failed("write", file, &error))?;
    Ok(file.display().to_string())
}

fn quoted(path: &Path) -> String {
    shell_quote(&path.display().to_string())
}

fn secret_command(release: &Release, target: &Target, ca_file: Option<&Path>) -> String {
    let mut command = format!("token=$(muster tokens create {0} --accept {0}", target.name);
    // A team sees only the agents that have its label.
    if let Some(team) = &target.owner {
        command += &format!(" --label team={}", shell_quote(team));
    }

    let namespace = shell_quote(&release.pod_namespace);
    command += &format!(
        ") && kubectl -n {namespace} create secret generic {SECRET} --from-literal=token=\"$token\""
    );
    if let Some(path) = ca_file {
        command += &format!(" --from-file=ca.crt={}", quoted(path));
    }
    command
}

/// These activate the family, and then roll the pods.
fn rollout_commands(
    args: &ConnectArgs,
    release: &Release,
    name: &str,
    files: &Files,
    [family_file, settings_file]: &[PathBuf; 2],
) -> Vec<String> {
    let mut commands = Vec::new();
    if files.family.is_some() {
        commands.push(format!("muster apply -f {}", quoted(family_file)));
    }
    commands.push(format!(
        "muster rollout start {name} --without-agents --yes --wait"
    ));

    commands.extend(release.orphan_command().filter(|_| files.adds_claim));
    commands.push(release.upgrade_command(&args.chart, &quoted(settings_file)));
    commands
}
