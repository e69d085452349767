//! `muster connect`: writes the family and the values or patch that make a running release a managed one.
//!
//! It changes nothing. The family is activated before the pods change, so they roll once and never run unmasked.

mod release;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use formats::import;
use formats::reporting::pod::{CA_FILE, SECRET, TOKEN_VARIABLE, check_endpoint};
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;
use proto::api::{self, get_manifest_request::Object};
use serde_json::json;

use self::release::Release;
use super::super::{Release as Version, SupervisorArgs, attribute};
use super::pod::{self, Options};
use super::state::{Mode, State};
use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, Overlays};
use crate::operator::files::read_text;
use crate::output::{Output, notice};
use crate::render::text::{clean, shell_quote};

/// `NAMESPACE/NAME` of the Helm release or the Operator's resource. No other installation reports it by chance.
const RELEASE_ATTRIBUTE: &str = "muster.release";
const CLUSTER_ATTRIBUTE: &str = "k8s.cluster.name";

const EXAMPLES: &str = "\
Reads a release of upstream's opentelemetry-collector chart, or a resource of the Operator. It writes a
family with that config, and the values or patch that add a Supervisor, and prints the commands to run.
The pods then roll once. A new pod exports nothing, and is not ready, until it has the family's config.

The values repeat your lists, and name the Supervisor's version. When those change, run the command in
their first line on `helm upgrade RELEASE CHART -f YOUR_VALUES --dry-run=client -o yaml`.

Examples:
  helm status otel -n otel -o yaml |
    muster connect -f - --cluster prod-1 --endpoint wss://muster.muster.svc:4320/v1/opamp
  kubectl get opentelemetrycollector otel -n otel -o yaml |
    muster connect -f - --cluster prod-1 --endpoint wss://muster.muster.svc:4320/v1/opamp";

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

/// The two files, and what the user must know about them.
struct Connected {
    /// `None` if the server has it already.
    family: Option<String>,
    /// Helm values, or a patch for the Operator's resource.
    settings: String,
    notes: Vec<String>,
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
    let release = Release::read(
        &read_text(&args.file)?,
        args.select.as_deref().unwrap_or_default(),
    )?;
    let name = family_name(&args, &release)?;
    let ca_file = ca_file(&args, connection)?;

    let client = Client::connect(connection).await?;
    let precedence = free_precedence(&name, &selector(&args, &release)?, &client).await?;
    let mut connected = connect(&args, &release, &name, precedence, ca_file.is_some())?;
    let directory = args.dir.clone().unwrap_or_else(|| PathBuf::from(&name));
    let [family_file, settings_file] =
        ["family.yaml", release.file_name()].map(|it| directory.join(it));

    let (mut files, mut commands) = (Vec::new(), Vec::new());
    if let Some(family) = &connected.family {
        // The family's file may have been edited. The other one holds nothing that cannot be written again.
        if family_file.exists() {
            return Err(Failure::new(
                Code::Conflict,
                format!("{} exists already", family_file.display()),
            )
            .hint("remove it, or pass another --dir"));
        }
        files.push(write(&family_file, family)?);
        commands = first_commands(&release, &name, &family_file, ca_file.as_deref());
        commands.push(release.upgrade_command(&args.chart, &quoted(&settings_file)));
        if !has_stable_overlay(&client).await {
            connected.notes.push("no overlay is stable, so nothing is masked yet. Roll one out before the family, and the pods start masked".to_owned());
        }
    } else {
        connected.notes.push(format!("family {name} manages this release already, and is unchanged. Deploy the new file with your own"));
    }
    files.push(write(&settings_file, &connected.settings)?);

    if out.is_machine_readable() {
        let notes = connected.notes;
        return out
            .item(&json!({"family": name, "files": files, "commands": commands, "notes": notes}));
    }
    notice(format_args!("wrote {}", files.join(" and ")));
    connected.notes.iter().for_each(|it| notice(clean(it)));
    if !commands.is_empty() {
        notice("read them, and then run:");
        out.text(&(commands.join("\n") + "\n"))?;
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

/// `None` if this release has its family already. Another one of the same name would be overwritten, so that is refused.
async fn free_precedence(
    name: &str,
    selector: &str,
    client: &Client,
) -> Result<Option<i64>, Failure> {
    let request = api::ListFamiliesRequest::default();
    let listed = client.call("list families", Families::list_families, &request);
    let families = listed.await?.families;
    if families.iter().all(|it| it.name != name) {
        return Ok(Some(import::next_precedence(
            families.iter().map(|it| it.precedence),
        )));
    }

    let request = api::GetManifestRequest {
        object: Some(Object::Family(name.to_owned())),
        revision: 0,
    };
    let stored = client
        .call("read the family", Families::get_manifest, &request)
        .await?;
    match stored.yaml.contains(&Value::from(selector).to_string()) {
        true => Ok(None),
        false => Err(Failure::new(
            Code::Conflict,
            format!("family {name} exists already, and selects other agents"),
        )
        .hint("pass another --name")),
    }
}

fn selector(args: &ConnectArgs, release: &Release) -> Result<String, Failure> {
    let (cluster, id) = (json!(args.cluster), json!(release.id()));
    let parsed = Selector::parse(&format!(
        "{CLUSTER_ATTRIBUTE} = {cluster}, {RELEASE_ATTRIBUTE} = {id}"
    ));
    Ok(parsed
        .map_err(|why| Failure::usage(clean(&why.to_string())))?
        .to_string())
}

/// True if the caller may not know, since this only decides about a note.
async fn has_stable_overlay(client: &Client) -> bool {
    let request = api::ListOverlaysRequest::default();
    let listed = client
        .call("list overlays", Overlays::list_overlays, &request)
        .await;
    listed.map_or(true, |it| it.overlays.iter().any(|it| it.stable > 0))
}

fn connect(
    args: &ConnectArgs,
    release: &Release,
    name: &str,
    precedence: Option<i64>,
    has_private_ca: bool,
) -> Result<Connected, Failure> {
    let options = Options {
        supervisor: supervisor(args, release, has_private_ca)?,
        supervisor_image: args.supervisor_image.clone(),
        state: args.state,
    };
    options.supervisor.check()?;
    let (settings, supervised) = release.supervised(&options)?;

    let settings = format!(
        "# Written by: {}\n{settings}",
        repeat_command(args, name, has_private_ca, supervised.state)
    );
    let Some(precedence) = precedence else {
        return Ok(Connected {
            family: None,
            settings,
            notes: Vec::from_iter(supervised.note),
        });
    };

    let mut imported = release.import()?;
    imported.origin = format!("Imported from {}.", release.description());
    let header = import::notes(&imported, clean);
    let (selector, spec) = (
        selector(args, release)?,
        family_settings(release.mode, supervised.state),
    );
    let family = import::manifest_with(name, precedence, &selector, &imported, &header, &spec);

    let mut notes = Vec::from_iter(header.into_iter().skip(1));
    notes.extend(supervised.note);
    Ok(Connected {
        family: Some(family),
        settings,
        notes,
    })
}

/// With the defaults spelled out, so that another user or a changed release gets the same pods.
fn repeat_command(args: &ConnectArgs, name: &str, has_private_ca: bool, state: State) -> String {
    let state = state.to_possible_value().map(|it| it.get_name().to_owned());
    let mut options = vec![
        ("cluster", Some(args.cluster.clone())),
        ("endpoint", Some(args.endpoint.clone())),
        ("name", Some(name.to_owned())),
        ("state", state),
        ("select", args.select.clone()),
        (
            "version",
            args.version.map(|it| format!("{it}.{}", it.patch)),
        ),
        ("executable", args.executable.clone()),
        ("supervisor-image", args.supervisor_image.clone()),
    ];
    for (key, value) in &args.attribute {
        options.push(("attribute", Some(format!("{key}={value}"))));
    }

    let mut command = format!("muster connect -f - --private-ca={has_private_ca}");
    for (option, value) in options {
        command.extend(value.map(|it| format!(" --{option} {}", shell_quote(&it))));
    }
    command
}

fn supervisor(
    args: &ConnectArgs,
    release: &Release,
    has_private_ca: bool,
) -> Result<SupervisorArgs, Failure> {
    let Some(version) = args.version.or_else(|| release.version()) else {
        return Err(
            Failure::usage("the image's tag does not tell the collector's version")
                .hint("pass --version, such as 0.158"),
        );
    };

    let listened = pod::PORTS
        .into_iter()
        .filter(|port| release.listens_on(*port));
    let mut attributes = vec![pod::ports_attribute(listened)];
    attributes.extend(release.workload_attribute(args.state));
    attributes.extend(args.attribute.clone());
    attributes.push((CLUSTER_ATTRIBUTE.to_owned(), args.cluster.clone()));
    attributes.push((RELEASE_ATTRIBUTE.to_owned(), release.id()));

    Ok(SupervisorArgs {
        executable: args.executable.clone(),
        token_env: Some(TOKEN_VARIABLE.to_owned()),
        ca_file: has_private_ca.then(|| CA_FILE.into()),
        attribute: attributes,
        safe_start: true,
        ..SupervisorArgs::new(version, args.endpoint.clone())
    })
}

/// What the family's `spec` needs for this kind of pods.
fn family_settings(mode: Mode, state: State) -> Map {
    let mut spec = Map::new();
    // The default identity is the node, which suits only a DaemonSet.
    if mode != Mode::DaemonSet {
        let identity = [CLUSTER_ATTRIBUTE, RELEASE_ATTRIBUTE].map(Value::from);
        spec.insert("identity".to_owned(), Value::List(identity.into()));
    }
    if state != State::Pod {
        let durability = json!({"directory": "${env:MUSTER_STORAGE_DIR}/durability"});
        spec.insert("durability".to_owned(), formats::patch::value(&durability));
    }
    spec
}

/// Returns the file's name, for display.
fn write(file: &Path, text: &str) -> Result<String, Failure> {
    let directory = file.parent().unwrap_or(file);
    let written = std::fs::create_dir_all(directory).and_then(|()| std::fs::write(file, text));
    match written {
        Ok(()) => Ok(file.display().to_string()),
        Err(error) => Err(Failure::new(
            Code::Failed,
            format!("cannot write {}: {error}", file.display()),
        )),
    }
}

fn quoted(path: &Path) -> String {
    shell_quote(&path.display().to_string())
}

/// The commands that must run before the pods roll.
fn first_commands(
    release: &Release,
    name: &str,
    family_file: &Path,
    ca_file: Option<&Path>,
) -> Vec<String> {
    let mut secret = format!(
        "kubectl -n {} create secret generic {SECRET} --from-literal=token=\"$(muster tokens create {name})\"",
        shell_quote(&release.pod_namespace)
    );
    if let Some(path) = ca_file {
        secret += &format!(" --from-file=ca.crt={}", quoted(path));
    }

    vec![
        secret,
        format!("muster apply -f {}", quoted(family_file)),
        format!("muster rollout start {name} --without-agents --yes --wait"),
    ]
}
