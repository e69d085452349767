//! The family and the values or patch for one release.

use fleet::governance::grants::team_term;
use formats::import;
use formats::import::pods::PodLists;
use formats::reporting::pod::{CA_FILE, TOKEN_VARIABLE};
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;
use serde_json::json;

use super::super::super::{FIRST_WITH_SAFE_START, SupervisorArgs};
use super::super::pod::{self, Options};
use super::super::state::{Mode, State};
use super::ConnectArgs;
use super::release::Release;
use crate::exit::Failure;
use crate::format::value_name;
use crate::render::text::{clean, shell_quote};

/// `NAMESPACE/NAME` of the Helm release or the Operator's resource. No other installation reports it by chance.
pub(super) const RELEASE_ATTRIBUTE: &str = "muster.release";
const CLUSTER_ATTRIBUTE: &str = "k8s.cluster.name";

/// The family that is to manage the release.
pub(super) struct Target {
    pub name: String,
    /// `None` if the server has the family already.
    pub precedence: Option<i64>,
    pub owner: Option<String>,
    pub has_private_ca: bool,
    /// The references to the secrets that replace its literal keys.
    pub replacements: Vec<import::keys::Replacement>,
}

pub(super) struct Files {
    /// `None` if the server has it already.
    pub family: Option<String>,
    /// Helm values, or a patch for the Operator's resource.
    pub settings: String,
    pub adds_claim: bool,
    /// What the user must know about them.
    pub notes: Vec<String>,
}

pub(super) fn generate(
    args: &ConnectArgs,
    release: &Release,
    target: &Target,
) -> Result<Files, Failure> {
    let supervisor = supervisor(args, release, target.has_private_ca)?;
    let mirrored = release.mirrored_supervisor(supervisor.release);
    let options = Options {
        supervisor,
        supervisor_image: args.supervisor_image.clone().or(mirrored),
        state: args.state,
    };
    let (settings, supervised) = release.supervised(&options)?;

    let command = repeat_command(args, target, supervised.state);
    let pods = release.pod_lists();
    let mut files = Files {
        family: None,
        settings: format!(
            "# Written by: {command}\n{}{settings}",
            String::from_iter(pods.iter().map(PodLists::comment))
        ),
        adds_claim: supervised.adds_claim,
        notes: Vec::from_iter(supervised.note),
    };
    let Some(precedence) = target.precedence else {
        return Ok(files);
    };

    let mut imported = release.import()?;
    import::keys::replace(&mut imported, &target.replacements)
        .map_err(|why| Failure::usage(clean(&why)))?;
    pods.iter().for_each(|it| it.record(&mut imported));
    imported.origin = format!("Imported from {}.", release.description());
    let header = import::notes(&imported, clean);
    let settings = import::Settings {
        owner: target.owner.clone(),
        spec: family_settings(release.mode),
    };
    // A team's role may only store a family that is confined to its own agents.
    let mut selector = selector(args, release)?;
    if let Some(team) = &target.owner {
        selector = format!("{selector}, {}", team_term([team.as_str()]));
    }

    files.family = Some(import::manifest_with(
        &target.name,
        Some(precedence),
        &selector,
        &imported,
        &header,
        &settings,
    ));
    files.notes.extend(header.into_iter().skip(1));
    Ok(files)
}

pub(super) fn selector(args: &ConnectArgs, release: &Release) -> Result<String, Failure> {
    let (cluster, id) = (json!(args.cluster), json!(release.id()));
    let parsed = Selector::parse(&format!(
        "{CLUSTER_ATTRIBUTE} = {cluster}, {RELEASE_ATTRIBUTE} = {id}"
    ));
    Ok(parsed
        .map_err(|why| Failure::usage(clean(&why.to_string())))?
        .to_string())
}

/// With the defaults spelled out, so that another user or a changed release gets the same pods.
fn repeat_command(args: &ConnectArgs, target: &Target, state: State) -> String {
    let mut options = vec![
        ("cluster", Some(args.cluster.clone())),
        ("endpoint", Some(args.endpoint.clone())),
        ("name", Some(target.name.clone())),
        ("state", Some(value_name(state))),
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

    let mut command = format!("muster connect -f - --private-ca={}", target.has_private_ca);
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

    if (version.major, version.minor) < FIRST_WITH_SAFE_START {
        let (major, minor) = FIRST_WITH_SAFE_START;
        return Err(Failure::usage(format!(
            "this needs collector {major}.{minor} or newer, and the release has {version}"
        ))
        .hint("upgrade it first, or use `muster overlays render --report-to`"));
    }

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
fn family_settings(mode: Mode) -> Map {
    let mut spec = Map::new();
    // A sidecar reports no workload, and its pod may belong to a Job.
    if mode == Mode::Sidecar {
        let identity = [CLUSTER_ATTRIBUTE, RELEASE_ATTRIBUTE].map(Value::from);
        spec.insert("identity".to_owned(), Value::List(identity.into()));
    }
    spec
}
