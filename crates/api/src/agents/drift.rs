//! Explains one agent's drift: how it differs from what was delivered, and what Muster does about that.

use std::collections::BTreeMap;
use std::sync::Arc;

use control::survey::drift::{Norms, Seen};
use fleet::desired_state::{Desired, RevisionNumber};
use fleet::drift::{Drift, Subject, drift};
use fleet::offer::State;
use fleet::reasons::AgentCondition;
use fleet::waves::group_of;
use itertools::Itertools;
use otelconfig::family::ability::Abilities;
use otelconfig::family::{ConfigMap, delivery_hash};
use otelconfig::judge::consistency::{Content, Difference, Layer, content};
use otelconfig::read::redact::redact;
use otelconfig::value::Value;
use partition::{delivered_config, merged_config, unstable_keys};
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::{api, store};
use state::control::assembly::{Recipient, assemble};
use state::inventory::{Delivery, Row};

use crate::Api;

/// How many recent revisions are searched for the origin of an unexpected config value.
const ORIGIN_REVISIONS_MAX: usize = 8;

/// How many recent revisions are searched for the config hash that an agent reports.
const HASH_REVISIONS_MAX: usize = 100;

impl Api {
    pub(super) fn drift(
        &self,
        row: &Row,
        desired: &Desired,
        effective: &[api::ConfigFile],
    ) -> Vec<api::Drift> {
        let norms = match row.owner() {
            Some((family, _)) => control::survey::drift::norms_of(&self.node, family),
            None => Norms::default(),
        };
        let seen = Seen::of(row);
        let content = self.content(row, effective);
        let found = drift(&Subject {
            content: content.as_ref(),
            reported_revision: self.reported_revision(row),
            version: norms.violation(row),
            ..seen.subject(desired)
        });
        let policy = norms.policy(row);
        let describe = |drift: &Drift| api::Drift {
            drift_kind: control::typed::drift_kind(drift.kind()).into(),
            text: text(drift),
            differences: differences(drift),
            answer: seen.answer(drift, desired, policy).to_string(),
        };
        found.iter().map(describe).collect()
    }

    /// Warns about config that the host adds locally, and about attributes that were dropped for exceeding the limit.
    pub(super) fn report_conditions(
        &self,
        row: &Row,
        agent: &store::Agent,
        effective: &[api::ConfigFile],
    ) -> Vec<AgentCondition> {
        let mut conditions = Vec::new();
        let content = self.content(row, effective).unwrap_or_default();
        let paths = content.additions().map(|added| added.path.to_string());
        let added: Vec<String> = paths.dedup().collect();
        if !added.is_empty() && !row.many_collectors() {
            let detail = control::revisions::checks::summed(&added);
            conditions.push(AgentCondition::LocalConfig { detail });
        }
        if agent.attributes_dropped > 0 {
            let (limit, dropped) = (
                agent.attributes.len() as u64,
                agent.attributes_dropped.into(),
            );
            conditions.push(AgentCondition::TooManyAttributes { limit, dropped });
        }
        conditions
    }

    /// Compares the config that the agent runs with the one it applied, both redacted. `None` if either is unknown.
    fn content(&self, row: &Row, effective: &[api::ConfigFile]) -> Option<Content> {
        let applied = |d: &&Delivery| d.state == State::Applied;
        let delivery = row.delivery.as_deref().filter(applied)?;
        let delivered = delivered_config(
            &self.node.control.read(),
            &delivery.family,
            &delivery.role,
            delivery.revision,
            &delivery.rollout,
            delivery.hash,
        );
        let sent = delivered.filter(|it| it.hash == delivery.hash)?;
        let delivered = redact(&*sent.merged()?);
        let effective = merged(effective)?;
        let compare = |layers: &[Layer]| {
            content(&delivered, &effective, layers).ignoring(|| unstable_keys(&sent.files))
        };
        let found = compare(&[]);
        // Loading other revisions is expensive, so look for a difference's origin only if there is one.
        Some(match found.is_drift() {
            true => compare(&self.other_revisions(row, delivery)),
            false => found,
        })
    }

    /// The redacted configs of the same role in other recent revisions, oldest first.
    fn other_revisions(&self, row: &Row, delivery: &Delivery) -> Vec<Layer> {
        let other_revisions = self
            .newest_revisions(&delivery.family, ORIGIN_REVISIONS_MAX + 1)
            .into_iter();
        let other_revisions =
            other_revisions.filter(|revision| revision.number != delivery.revision);
        let layer = |revision: Arc<store::Revision>| {
            let role = revision.roles.iter().find(|r| r.name == *delivery.role)?;
            Some(Layer {
                name: format!("revision {}", revision.number),
                document: redact(&merged_config(&config_for(row, &revision, role))?),
            })
        };
        let mut layers: Vec<Layer> = other_revisions
            .take(ORIGIN_REVISIONS_MAX)
            .filter_map(layer)
            .collect();
        layers.reverse();
        layers
    }

    fn newest_revisions(&self, family: &str, revisions: usize) -> Vec<Arc<store::Revision>> {
        let documents = self.node.control.read();
        let newest = documents
            .revisions
            .matching(family, |_| true)
            .rev()
            .take(revisions);
        newest.map(|it| it.value.clone()).collect()
    }

    /// Finds the revision whose config for the agent's role has the hash that the agent reports.
    fn reported_revision(&self, row: &Row) -> Option<RevisionNumber> {
        let (hash, _) = row.reported?;
        let (family, role) = row.owner()?;
        let revisions = self.newest_revisions(family, HASH_REVISIONS_MAX);
        let has_hash = |revision: &&Arc<store::Revision>| delivers(row, revision, role, hash);
        let found = revisions.iter().find(has_hash);
        found.map(|revision| RevisionNumber(revision.number))
    }
}

fn delivers(row: &Row, revision: &store::Revision, role: &str, hash: Digest) -> bool {
    let role = revision.roles.iter().find(|known| known.name == role);
    role.is_some_and(|role| delivery_hash(&config_for(row, revision, role)) == hash)
}

/// Renders only the agent's own row of the variables, because most of these revisions are old and not cached.
fn config_for(row: &Row, revision: &store::Revision, role: &store::Role) -> ConfigMap {
    let selects =
        |it: &&store::Addon| primitives::selector::Selector::from_stored(&it.selector).matches(row);
    let addons = role.addons.iter().filter(selects);
    let build = row.build.as_ref().and_then(|it| it.available());
    let own_row = revision.variables.as_ref().and_then(|variables| {
        let key = group_of(&variables.by, row);
        let own = variables
            .rows
            .iter()
            .find(|it| Some(it.key.as_str()) == key);
        own.or(variables.default_row.as_ref())
    });

    let recipient = Recipient {
        abilities: Abilities::of(row, row.get("service.version"), build),
        addons: addons.map(|it| it.name.as_str()).collect(),
        values: own_row.map(|it| &it.values),
    };
    assemble(role, &recipient)
}

/// Merges an agent's reported config files into one document. `None` if any was not stored or is not valid YAML.
fn merged(effective: &[api::ConfigFile]) -> Option<Value> {
    let effective = formats::import::in_effect(effective);
    let is_missing = |file: &api::ConfigFile| !file.note.is_empty() || file.body.trim().is_empty();
    if effective.is_empty() || effective.iter().any(is_missing) {
        return None;
    }
    let parse = |file: &api::ConfigFile| {
        let value = proto::yaml::parse(&file.body).ok()?;
        Some((file.name.clone(), value))
    };
    let files: Option<BTreeMap<String, Value>> = effective.iter().map(parse).collect();
    otelconfig::read::merge::into_merged(files?).ok()
}

/// A one-line summary, without the `kind: ` prefix.
fn text(drift: &Drift) -> String {
    match drift {
        Drift::Content(differences) if differences.len() > 1 => {
            format!(
                "{} keys differ from the delivered config",
                differences.len()
            )
        }
        drift => {
            let text = drift.to_string();
            let prefix = format!("{}: ", drift.kind().name());
            text.strip_prefix(&prefix).unwrap_or(&text).to_owned()
        }
    }
}

fn differences(drift: &Drift) -> Vec<String> {
    match drift {
        Drift::Content(differences) => differences.iter().map(Difference::to_string).collect(),
        _ => vec![],
    }
}

#[cfg(test)]
mod tests {
    use fleet::drift::Identity;

    use super::*;

    fn file(body: &str, note: &str) -> api::ConfigFile {
        api::ConfigFile {
            body: body.to_owned(),
            note: note.to_owned(),
            ..api::ConfigFile::default()
        }
    }

    fn found(sent: &str, runs: &str) -> Drift {
        let sent = proto::yaml::parse(sent).unwrap();
        let runs = merged(&[file(runs, "")]).unwrap();
        let content = content(&redact(&sent), &runs, &[]);
        Drift::Content(content.differences().cloned().collect())
    }

    #[test]
    fn one_differing_key_is_named_and_several_are_counted() {
        let one = found(
            "exporters: {otlp: {endpoint: a}}",
            "exporters: {otlp: {endpoint: b}}",
        );
        assert_eq!(
            text(&one),
            "exporters.otlp.endpoint is b instead of a, from an unknown origin"
        );
        let two = found("receivers: {a: {}, b: {x: 1}}", "receivers: {c: {y: 1}}");
        assert_eq!(
            text(&two),
            format!(
                "{} keys differ from the delivered config",
                differences(&two).len()
            )
        );
        assert!(differences(&two).len() > 1);
    }

    #[test]
    fn a_delivered_secret_is_not_revealed() {
        let secret = found(
            "exporters: {otlp: {headers: {api-key: s3cr3t-value-42}}}",
            "exporters: {otlp: {headers: {api-key: plain}, endpoint: x}}",
        );
        let shown = format!("{} {:?}", text(&secret), differences(&secret));
        assert!(!shown.contains("s3cr3t"), "{shown}");
    }

    #[test]
    fn a_config_that_was_not_kept_is_not_compared() {
        assert_eq!(merged(&[]), None);
        assert_eq!(merged(&[file("", "too large to keep")]), None);
        assert_eq!(merged(&[file("a: [", "")]), None);
    }

    #[test]
    fn a_line_does_not_repeat_its_kind() {
        let twice = Drift::Identity(Identity::Duplicate);
        assert_eq!(text(&twice), "two agents use the same uid");
    }
}
