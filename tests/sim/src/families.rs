//! The families and agent IDs of every world.

use std::ops::Range;
use std::sync::LazyLock;

use fleet::desired_state::OwnerChange;
use otelconfig::family::{ConfigFile, ConfigMap, delivery_hash};
use primitives::digest::Digest;
use proto::uid::Uid;

/// Name, precedence and whom its only role claims: both want who is labelled so.
pub const FAMILIES: [(&str, i64, &str); 2] = [
    ("base", 1, "family in (base, both)"),
    ("edge", 2, "family in (edge, both)"),
];

/// The families of a world with an overlay. Its stages have one and two of them.
pub const OVERLAY_FAMILIES: [(&str, i64, &str); 3] =
    [FAMILIES[0], FAMILIES[1], ("core", 3, "family = core")];

/// Name and selector of the families of a world with many rollouts. Each has one agent in each partition.
static TEAMS: LazyLock<[(String, String); 48]> = LazyLock::new(|| {
    std::array::from_fn(|at| (format!("team-{at}"), format!("family = team-{at}")))
});

/// Above the agents of all other families.
const FIRST_TEAM_AGENT: u32 = 100;

pub const OVERLAY: &str = "overlay/mask";

pub const OVERLAY_MANIFEST: &str = "apiVersion: muster/v1
kind: Overlay
metadata: {name: mask}
spec:
  config: 'processors: {redaction/mask: {allow_all_keys: true}}'
  insert: [{processor: redaction/mask}]
";

/// What agents are labelled with, where they are relabelled.
pub const LABELS: [&str; 4] = ["base", "edge", "both", "none"];

/// The plan of every rollout.
pub const PLAN: &str = "sim";

/// The families of all worlds, in the form of [`FAMILIES`].
pub fn all() -> impl Iterator<Item = (&'static str, i64, &'static str)> {
    let teams = TEAMS
        .iter()
        .zip(4_i64..)
        .map(|((name, selector), precedence)| (name.as_str(), precedence, selector.as_str()));
    OVERLAY_FAMILIES.into_iter().chain(teams)
}

pub fn team(number: u32) -> &'static str {
    &TEAMS[number as usize].0
}

pub fn agents_of_teams(teams: u32) -> Range<u32> {
    FIRST_TEAM_AGENT..FIRST_TEAM_AGENT + 2 * teams
}

pub fn team_of(agent: u32) -> Option<&'static str> {
    Some(team(agent.checked_sub(FIRST_TEAM_AGENT)? / 2))
}

/// A revision of one of [`all`] families, and [`PLAN`]. It has no defaults, since these nodes have no disk for large files.
pub fn manifests(family: &str, revision: u64, policy: OwnerChange, approvals: u32) -> String {
    let found = all().find(|(name, ..)| *name == family);
    let (_, precedence, selector) = found.expect("there are no others");
    let (config, baseline) = (config(family, revision), config(family, 0));
    let policy = if policy == OwnerChange::Auto {
        "auto"
    } else {
        "ask"
    };
    format!(
        "apiVersion: muster/v1
kind: Family
metadata: {{name: {family}}}
spec:
  precedence: {precedence}
  telemetry: false
  durability: false
  approvals: {approvals}
  ownerChange: {policy}
  roles: [{{name: agent, selector: {selector:?}, localConfig: merge, config: {config:?}, baseline: {baseline:?}}}]
---
apiVersion: muster/v1
kind: Plan
metadata: {{name: {PLAN}}}
spec:
  waves: [{{size: 1, soak: 1s}}, {{size: 50%, soak: 1s}}, {{size: 100%, soak: 1s}}]
"
    )
}

pub fn budget_manifest(agents: u64) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Budget\nmetadata: {{name: fleet}}\nspec: {{size: {agents}, urgent: {agents}}}\n"
    )
}

fn config(family: &str, revision: u64) -> String {
    format!(
        "receivers: {{nop: {{}}}}
exporters: {{otlp: {{endpoint: {family}-{revision}}}}}
service: {{pipelines: {{logs: {{receivers: [nop], exporters: [otlp]}}}}}}
"
    )
}

/// The hash of what a family's agents are sent at a revision. Revision 0 is its baseline.
pub fn delivery(family: &str, revision: u64) -> Digest {
    let file = ConfigFile {
        body: config(family, revision),
        content_type: "text/yaml".to_owned(),
    };
    delivery_hash(&ConfigMap::from([("collector.yaml".to_owned(), file)]))
}

/// The config map without a config: what only a person's order to stop collectors may send.
pub fn empty() -> Digest {
    delivery_hash(&ConfigMap::new())
}

pub fn uid(id: u32) -> Uid {
    Uid::from_wire(&u128::from(id).to_be_bytes()).expect("numbers begin with 1")
}

pub fn number(uid: Uid) -> u32 {
    u32::try_from(u128::from_be_bytes(*uid.as_bytes())).expect("an agent's number")
}
