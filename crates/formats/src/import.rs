//! Builds a family manifest from config files, or from the config that an agent reports.

mod file;
pub mod keys;
pub mod pods;
mod record;
pub mod reimport;
mod telemetry;

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use otelconfig::add::sensitive::masks;
use otelconfig::add::telemetry::{FILE, OWN_READER_ATTRIBUTE};
use otelconfig::read::host;
pub use otelconfig::read::import::Import;
use otelconfig::read::import::{Source, import};
use otelconfig::read::model::PIPELINES;
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;
use proto::api;

pub use self::file::from_files;
pub use self::record::keep_record;
use crate::yaml_file::write;

const OVERLAYS_LEFT_OUT: &str = "generated masking and other recognised parts of overlays are left out: check in the preview that the family gets its overlays";

const OPTIONS_LEFT_OUT: &str = "spec.telemetry has only its interval and `bytes`: copy any other options from the agent's family";

pub const DEFAULT_NAME: &str = "imported";

/// Ten above the highest existing precedence, which leaves room for later families in between.
pub fn next_precedence(taken: impl Iterator<Item = i64>) -> i64 {
    taken.max().unwrap_or(0).saturating_add(10)
}

/// Whether another family than `name` claims one of these agents, so that the imported family needs a precedence.
pub fn is_contested(name: &str, agents: &[proto::api::AgentDetail]) -> bool {
    let mut claims = agents.iter().flat_map(|agent| &agent.claims);
    claims.any(|claim| claim.split(':').next() != Some(name))
}

/// Validates a family name.
pub fn family_name(name: &str) -> Result<String, otelconfig::family::Error> {
    otelconfig::family::check_name("family", name).map(|()| name.to_owned())
}

/// Agents whose configs are compared with the imported one.
const PEERS_MAX: usize = 4;
/// The same for an import of files.
const COMPARED_MAX: usize = 20;

/// Asks for the agents among which [`others`] chooses.
pub fn candidates(selector: &str) -> api::ListAgentsRequest {
    api::ListAgentsRequest {
        selector: selector.to_owned(),
        state: "connected".to_owned(),
        page_size: 200,
        ..Default::default()
    }
}

/// Asks for a few agents besides the `named` one, spread over the list. Without files they must have its delivery and version, or
/// their configs would differ for that reason.
pub fn others(
    named: Option<&api::AgentDetail>,
    files: &[String],
    listed: &[api::Agent],
) -> Vec<api::GetAgentRequest> {
    let is_wanted = |it: &&api::Agent| {
        named.and_then(|it| it.agent.as_ref()).is_none_or(|own| {
            it.uid != own.uid
                && (!files.is_empty()
                    || (&it.delivery_hash, &it.version) == (&own.delivery_hash, &own.version))
        })
    };
    let wanted: Vec<_> = listed.iter().filter(is_wanted).collect();
    let most = if files.is_empty() {
        PEERS_MAX
    } else {
        COMPARED_MAX
    };
    let spread = wanted.iter().step_by(wanted.len().div_ceil(most).max(1));
    let request = |it: &&api::Agent| api::GetAgentRequest {
        uid: it.uid.clone(),
        ..Default::default()
    };
    spread.map(request).collect()
}

/// Extracts the agent's effective config, for a family that also selects `peers`. The error is a reason to show to the user.
pub fn imported(
    detail: &api::AgentDetail,
    peers: &[api::AgentDetail],
) -> Result<Import, &'static str> {
    if detail.effective.is_empty() {
        return Err("it has not reported an effective config; enable reports_effective_config");
    }
    let (agent, has_counter) = source(detail).ok_or(
        "its effective config is too large or is not a YAML map; copy the config from the host",
    )?;
    let applied = detail
        .delivery
        .as_ref()
        .is_some_and(|delivery| delivery.state == "applied");
    let runs_it = applied
        && detail
            .drift
            .iter()
            .all(|it| it.drift_kind() == api::DriftKind::Version);
    let delivered = merged(&detail.delivered)
        .filter(|_| runs_it)
        .unwrap_or_default();
    let delivered = without_overlays(&delivered, detail);
    let peers = peers.iter().filter_map(|it| Some(source(it)?.0));
    let peers: Vec<_> = peers.filter(|it| it.is_raw == agent.is_raw).collect();
    let mut import = import(&agent, &peers, &delivered);
    let whole = merged(&in_effect(&detail.effective)).unwrap_or_default();
    if without_overlays(&whole, detail) != whole {
        import.warnings.push(OVERLAYS_LEFT_OUT.to_owned());
    }
    // Muster adds its own metrics reader to configs. Turn it back into the family's `telemetry` setting.
    let of_family = detail.delivered.iter().any(|it| it.name == FILE);
    if of_family || has_counter || agent.attributes.contains_key(OWN_READER_ATTRIBUTE) {
        import.telemetry = telemetry::take(&mut import.config).filter(|_| of_family);
    }
    if import.telemetry.is_some() {
        import.warnings.push(OPTIONS_LEFT_OUT.to_owned());
    }
    replace_local_files(&mut import, peers.iter().map(|it| (it, &delivered)));
    let config = &import.config;
    (import.variables).retain(|it| config.get(&it.path).is_some());
    match import.config.at(&PIPELINES) {
        Some(_) => Ok(import),
        None => Err("it runs no pipeline; choose an agent that has a config"),
    }
}

/// An imported config stays on its hosts as a local file, which would bring back whatever the family deletes later. Each agent
/// comes with the config that it was sent.
fn replace_local_files<'a>(
    import: &mut Import,
    agents: impl Iterator<Item = (&'a Source<'a>, &'a Value)>,
) {
    const NAMED_MAX: usize = 10;
    let (mut local, mut cleared) = (BTreeMap::new(), BTreeSet::new());
    for (agent, delivered) in agents {
        cleared.extend(host::cleared(&agent.effective, delivered, &import.config));
        for id in host::other_pipelines(&agent.effective, &[&import.config, delivered]) {
            local.entry(id).or_insert(agent.name);
        }
    }
    let named = local.iter().take(NAMED_MAX);
    let named = named
        .map(|(id, agent)| format!("{id} on {agent}"))
        .join(", ");
    let why = if !named.is_empty() {
        format!("agents run local pipelines that this config lacks ({named})")
    } else if !host::is_complete(&import.config) {
        "this config needs components from another file".to_owned()
    } else {
        import.replaces_local = true;
        import.warnings.extend(host::describe_cleared(&cleared));
        return;
    };
    import.warnings.push(format!("localConfig stays `merge`, because {why}: what you delete from the family can keep running from the local files"));
}

/// Also returns whether it had the counter of an overlay, which belongs to no family and brings a reader of its own.
fn source(detail: &api::AgentDetail) -> Option<(Source<'_>, bool)> {
    // A `raw` entry alone is an ordinary file.
    let raw = detail.effective.iter().find(|it| it.name == "raw");
    let raw = raw.filter(|_| detail.effective.len() > 1);
    let raw = raw.and_then(|it| merged(std::slice::from_ref(it)));
    let is_raw = raw.is_some();
    let whole = raw.or_else(|| merged(&in_effect(&detail.effective)));
    let whole = whole.filter(|it| it.as_map().is_some())?;
    let mut effective = without_overlays(&whole, detail);
    let has_start_queues = effective
        .at(&["extensions", otelconfig::add::durability::STORAGE])
        .is_some();
    if has_start_queues && detail.delivered.is_empty() {
        host::remove_start_queues(&mut effective);
    }
    let attributes = detail.attributes.iter();
    let has_counter = *otelconfig::add::sensitive::branch::without(&whole) != whole;
    let source = Source {
        name: detail.agent.as_ref().map_or("", |it| &it.name),
        effective,
        is_raw,
        attributes: attributes.map(|it| (&*it.key, &*it.value)).collect(),
    };
    Some((source, has_counter))
}

/// A family gets its overlays by composition, which refuses another definition of their components.
fn without_overlays(config: &Value, detail: &api::AgentDetail) -> Value {
    let files = detail
        .delivered
        .iter()
        .filter(|it| otelconfig::add::overlay::is_file(&it.name));
    let bodies = files.filter_map(|it| Some((it.name.clone(), proto::yaml::parse(&it.body).ok()?)));
    let added = otelconfig::read::merge::merge(&bodies.collect());
    let added = otelconfig::add::overlay::defined(&added.unwrap_or_default());
    otelconfig::add::overlay::without(config, &(&added | &masks::generated(config)))
}

/// Keeps the reported config files that the collector actually runs. See [`otelconfig::read::merge::in_effect`].
pub fn in_effect(effective: &[api::ConfigFile]) -> Vec<api::ConfigFile> {
    let files = otelconfig::read::merge::in_effect(effective, |file| &file.name);
    files.cloned().collect()
}

fn merged(files: &[api::ConfigFile]) -> Option<Value> {
    let parse = |file: &api::ConfigFile| {
        let body = proto::yaml::parse(&file.body).ok();
        Some((file.name.clone(), body.filter(|_| file.note.is_empty())?))
    };
    let bodies: Option<BTreeMap<_, _>> = files.iter().map(parse).collect();
    otelconfig::read::merge::merge(&bodies?).ok()
}

/// A selector for this agent's host.
pub fn own_selector(detail: &api::AgentDetail) -> Option<String> {
    ["host.name", "service.instance.id"]
        .into_iter()
        .find_map(|key| {
            let value = &detail.attributes.iter().find(|a| a.key == key)?.value;
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
            Some(
                Selector::parse(&format!("{key} = \"{escaped}\""))
                    .ok()?
                    .to_string(),
            )
        })
}

/// Writes the manifest as YAML, with `notes` as leading comments. Each note must be a single line.
pub fn manifest(
    name: &str,
    precedence: Option<i64>,
    selector: &str,
    import: &Import,
    notes: &[String],
) -> String {
    manifest_with(
        name,
        precedence,
        selector,
        import,
        notes,
        &Settings::default(),
    )
}

/// What a family has beside its import.
#[derive(Default)]
pub struct Settings {
    pub owner: Option<String>,
    pub spec: Map,
}

/// As [`manifest`], with more settings.
pub fn manifest_with(
    name: &str,
    precedence: Option<i64>,
    selector: &str,
    import: &Import,
    notes: &[String],
    settings: &Settings,
) -> String {
    let mut lines: Vec<String> = notes.iter().map(|note| format!("# {note}")).collect();
    let telemetry = import.telemetry.as_ref().map(telemetry::line);
    let telemetry = telemetry.unwrap_or_default();
    let owner = settings
        .owner
        .as_deref()
        .map(|it| format!("\n  owner: {}", Value::from(it)));
    let owner = owner.unwrap_or_default();
    let settings = settings
        .spec
        .iter()
        .map(|(key, it)| format!("\n  {key}: {it}"));
    let settings = String::from_iter(settings);
    let precedence = precedence.map_or_else(String::new, |it| format!("\n  precedence: {it}"));
    let local = if import.replaces_local {
        "\n      localConfig: replace"
    } else {
        "\n      localConfig: merge"
    };
    lines.push(format!(
        "apiVersion: muster/v1
kind: Family
metadata:
  name: {}{owner}
spec:{precedence}{telemetry}{settings}
  roles:
    - name: agent
      selector: {}{local}",
        Value::from(name),
        Value::from(selector)
    ));
    let config = match &import.files[..] {
        [] => write::document(&import.config).into(),
        [only] => only.as_str().into(),
        several => Value::Map(
            (1..)
                .zip(several)
                .map(|(at, it)| (format!("file-{at}.yaml"), it.as_str().into()))
                .collect(),
        ),
    };
    lines.join("\n") + "\n" + &write::entry("config", &config, 6)
}

/// Lists the origin, the secrets to put back and the warnings. `clean` must reduce untrusted text to one safe line.
pub fn notes(import: &Import, clean: impl Fn(&str) -> String) -> Vec<String> {
    let mut notes = vec![clean(&import.origin)];
    if !import.variables.is_empty() {
        notes.push("Replace each <secret: NAME> with the host's reference, or delete the setting if the host has none:".to_owned());
    }
    notes.extend(
        import
            .variables
            .iter()
            .map(|v| format!("  {} for {}", v.name, clean(&v.path.to_string()))),
    );
    notes.extend(
        import
            .warnings
            .iter()
            .map(|warning| format!("warning: {}", clean(warning))),
    );
    notes
}
