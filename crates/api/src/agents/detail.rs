//! Everything that `muster agents get` shows about one agent.

use node::usage::errors::Logged;
use partition::client::agents::{GetBody, GetHistory, GetRow};
use partition::client::{Located, PartitionClient, Query, StoreError};
use partition::{Partition, body};
use prost::Message;
use proto::opamp::{AgentCapabilities, AvailableComponents, ComponentHealth};
use proto::{api, store};
use tonic::Status;

use super::changes::{self, Offer};
use super::show::{Describe, Described};
use crate::Api;
use crate::cursor::Cursor;
use crate::errors::{no_agent, not_found};

impl Api {
    pub(super) fn detail(
        &self,
        (partition, uid): Located,
        agent: &store::Agent,
    ) -> Result<api::AgentDetail, Status> {
        let client = self.node.client(partition);
        let described = client.query(&Describe(uid))?;
        let Described {
            row,
            desired,
            line,
            claims,
        } = described.ok_or_else(|| no_agent(uid))?;
        let mut detail = api::AgentDetail {
            claims,
            health: health(&client, agent)?,
            effective: effective_config(&client, agent)?,
            delivered: self.delivered_config(agent).unwrap_or_default(),
            components: components(&client, agent)?,
            collector_errors: self.node.logged(&Logged {
                uids: Some(vec![uid]),
                ..Logged::default()
            }),
            ..record_fields(agent)
        };
        if row.many_collectors() {
            detail.collectors = super::bridge::collectors(&detail);
        }
        detail.addons = super::addons::of(&self.node.control.read(), &row, &detail.delivered);
        super::addons::blame(&mut detail);
        detail.drift = self.drift(&row, &desired, &detail.effective);
        let mut shown = api::Agent {
            drift_kinds: detail.drift.iter().map(|d| d.drift_kind).collect(),
            ..line
        };
        let conditions = self.report_conditions(&row, agent, &detail.effective);
        shown.add_conditions(conditions);
        detail.agent = Some(self.with_version_warning(shown));
        detail.history = self.history((partition, uid), (20, ""), None)?.0;
        Ok(detail)
    }

    pub(super) fn only_agent(&self, (partition, uid): Located) -> Result<api::AgentDetail, Status> {
        let described = self.node.client(partition).query(&Describe(uid))?;
        let line = described.ok_or_else(|| no_agent(uid))?.line;
        Ok(api::AgentDetail {
            agent: Some(self.with_version_warning(line)),
            ..Default::default()
        })
    }

    /// Explains why each role of a family's latest revision matches the agent or not.
    pub(super) fn role_matches(
        &self,
        (partition, uid): Located,
        family: &str,
    ) -> Result<Vec<api::RoleMatch>, Status> {
        let roles = {
            let documents = self.node.control.read();
            let revision = documents.revision(family, 0);
            let revision = revision.ok_or_else(|| not_found("family", family, "families list"))?;
            let roles = revision.value.roles.iter();
            roles
                .filter_map(partition::control::role)
                .collect::<Vec<_>>()
        };
        let row = self
            .node
            .client(partition)
            .query(&GetRow(uid))?
            .ok_or_else(|| no_agent(uid))?;
        let matches = |role: &otelconfig::family::Role| {
            let found = role.selector.explain(&row);
            api::RoleMatch {
                role: role.name.clone(),
                matched: found.matched(),
                why: found.to_string(),
            }
        };
        Ok(roles.iter().map(matches).collect())
    }

    fn delivered_config(&self, agent: &store::Agent) -> Option<Vec<api::ConfigFile>> {
        let delivery = agent.delivery.as_ref().filter(|d| d.revision != 0)?;
        let config = partition::delivered_config(
            &self.node.control.read(),
            &delivery.family,
            &delivery.role,
            delivery.revision,
            &delivery.rollout,
            partition::control::digest(&delivery.hash),
        )?;
        let files = config.files.iter().map(|(name, file)| api::ConfigFile {
            name: name.clone(),
            body: file.body.clone(),
            content_type: file.content_type.clone(),
            note: String::new(),
        });
        Some(files.collect())
    }

    /// One page of transitions, newest first, and the next page's token.
    pub(super) fn history(
        &self,
        (partition, uid): Located,
        (limit, token): (usize, &str),
        reader: Option<&crate::Actor>,
    ) -> Result<(Vec<api::Transition>, String), Status> {
        let rows = self.node.client(partition).query(&GetHistory(uid))??;
        let offers = Vec::from_iter(rows.iter().filter_map(|(.., it)| Offer::of(it)));
        let rows = rows.into_iter().rev();
        let (rows, next) = Cursor::new(&["history", &uid.to_string()]).take(
            rows,
            |(key, ..)| hex::encode(key),
            true,
            (limit, token),
        )?;
        let transitions = rows.into_iter().map(|(_, _, t)| api::Transition {
            at_ms: t.at_ms,
            kind: t.kind,
            from: t.from,
            to: t.to,
            detail: t.detail,
            ..api::Transition::default()
        });
        let mut transitions = Vec::from_iter(transitions);

        if let Some(reader) = reader {
            let documents = self.node.control.shared();
            changes::describe(&documents, reader.teams.as_ref(), &offers, &mut transitions);
        }
        Ok((transitions, next))
    }
}

/// The fields that need no further reads.
fn record_fields(agent: &store::Agent) -> api::AgentDetail {
    let attribute = |a: &store::Attribute| api::KeyValue {
        key: a.key.clone(),
        value: a.value.clone(),
        identifying: a.identifying,
    };
    let status = |s: &store::ConfigStatus| api::ConfigStatus {
        hash: hex::encode(&s.hash),
        state: enum_name(s.state().as_str_name(), "CONFIG_STATE_").to_lowercase(),
        error: s.error.clone(),
        since_ms: s.since_ms,
    };
    let refusal = |r: &store::Refusal| api::Refusal {
        hash: hex::encode(&r.hash),
        why: r.why.clone(),
        at_ms: r.at_ms,
    };
    api::AgentDetail {
        attributes: agent.attributes.iter().map(attribute).collect(),
        operator_labels: agent.operator_labels.clone(),
        token_labels: agent.token_labels.clone(),
        token: agent.token.clone(),
        capabilities: capabilities(agent.capabilities),
        status: agent.status.as_ref().map(status),
        delivery: agent.delivery.as_ref().map(delivery),
        refused: agent.refused.iter().map(refusal).collect(),
        peer: agent.peer.clone(),
        first_seen_ms: agent.first_seen_ms,
        number: agent.number,
        ..api::AgentDetail::default()
    }
}

fn enum_name(name: &'static str, prefix: &str) -> &'static str {
    name.trim_start_matches(prefix)
}

fn health(
    client: &PartitionClient<'_>,
    agent: &store::Agent,
) -> Result<Option<api::Health>, Status> {
    let Some(health) = &agent.health else {
        return Ok(None);
    };
    let tree = client.query(&GetBody(health.tree.to_vec()))??;
    let tree = tree.and_then(|bytes| ComponentHealth::decode(bytes.as_slice()).ok());
    Ok(Some(api::Health {
        healthy: health.healthy,
        status: health.status.clone(),
        last_error: health.last_error.clone(),
        started_ms: health.started_unix_nano / 1_000_000,
        ..tree.map(|tree| component("", &tree)).unwrap_or_default()
    }))
}

fn effective_config(
    client: &PartitionClient<'_>,
    agent: &store::Agent,
) -> Result<Vec<api::ConfigFile>, Status> {
    let mut files = Vec::new();
    for file in agent.effective.iter().flat_map(|e| &e.files) {
        let stored = client.query(&GetBody(file.body.to_vec()))??;
        let shared = stored.and_then(|bytes| String::from_utf8(bytes).ok());
        let text = shared.map(|shared| body::restore(shared, &file.substitutions));
        files.push(api::ConfigFile {
            name: file.name.clone(),
            body: text.unwrap_or_default(),
            note: file.dropped.clone(),
            content_type: "text/yaml".to_owned(),
        });
    }
    Ok(files)
}

fn components(
    client: &PartitionClient<'_>,
    agent: &store::Agent,
) -> Result<Vec<api::ComponentKind>, Status> {
    let Some(list) = &agent.components else {
        return Ok(vec![]);
    };
    let bytes = client.query(&Components(list.clone()))??;
    let list = bytes.and_then(|bytes| AvailableComponents::decode(bytes.as_slice()).ok());
    let kinds = list.into_iter().flat_map(|list| list.components);
    let kinds = kinds.map(|(kind, details)| api::ComponentKind {
        kind,
        components: details.sub_component_map.into_keys().collect(),
    });
    Ok(kinds.collect())
}

/// Reads an agent's component list. Agents of the same build share one, so another agent may have reported it.
#[derive(serde::Serialize, serde::Deserialize)]
struct Components(store::ComponentList);

partition::client::register!(Components, "components");

impl Query for Components {
    type Reply = Result<Option<Vec<u8>>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let address = partition
            .index()
            .read()
            .components
            .get(self.0.hash.as_slice())
            .map(|known| known.address);
        GetBody(address.map_or_else(|| self.0.body.clone(), Vec::from)).run(partition)
    }
}

fn component(name: &str, health: &ComponentHealth) -> api::Health {
    api::Health {
        name: name.to_owned(),
        healthy: health.healthy,
        status: health.status.clone(),
        last_error: health.last_error.clone(),
        started_ms: health.start_time_unix_nano / 1_000_000,
        components: health
            .component_health_map
            .iter()
            .map(|(name, health)| component(name, health))
            .collect(),
    }
}

fn delivery(d: &store::Delivery) -> api::Delivery {
    api::Delivery {
        hash: hex::encode(&d.hash),
        state: enum_name(d.state().as_str_name(), "DELIVERY_STATE_")
            .to_lowercase()
            .replace('_', " "),
        family: d.family.clone(),
        role: d.role.clone(),
        revision: d.revision,
        rollout: d.rollout.clone(),
        offered_ms: d.offered_ms,
        answered_ms: d.answered_ms,
        offers: d.offers,
        error: d.error.clone(),
        effective: match d.effective() {
            store::Match::Unknown => "cannot be compared",
            store::Match::Yes => "matches what was sent",
            store::Match::No => "differs from what was sent",
            store::Match::More => "contains what was sent, plus other settings",
        }
        .to_owned(),
    }
}

fn capabilities(mask: u64) -> Vec<String> {
    let known = (0..64).filter(|bit| mask & (1 << bit) != 0).map(|bit| {
        let name = i32::try_from(1u64 << bit)
            .ok()
            .and_then(|value| AgentCapabilities::try_from(value).ok());
        match name {
            Some(name) => enum_name(name.as_str_name(), "AgentCapabilities_").to_owned(),
            None => format!("bit {bit}"),
        }
    });
    known.collect()
}
