//! An agent as people see it: one line of a list, and everything there is to know of it.

use control::typed;
use fleet::program::{Condition, Desired, Place, Program, RevisionNumber};
use fleet::selector::Facts;
use partition::client::agents::{GetBody, GetHistory, GetRow};
use partition::client::{Located, PartitionClient, Query, StoreError};
use partition::ledger::now_ms;
use partition::{
    Beside, Partition, body, desired_of, doubt_text, excluded_text, place_of, state_of,
};
use proto::api;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::catalog::competing_claims;
use state::inventory::Row;
use tonic::Status;

use crate::Api;
use crate::cursor::Cursor;

/// Without the time since it was heard, which is the core's to know.
fn view(row: &Row, desired: &Desired, beside: Beside) -> api::Agent {
    let fact = |key: &str| row.get(key).unwrap_or("").to_owned();
    let delivery = row.delivery.as_deref();
    let mut conditions: Vec<String> = desired.conditions.iter().map(condition).collect();
    if row.duplicate {
        conditions.push("duplicate uid".to_owned());
    }
    if !row.can(AgentCapabilities::ReportsRemoteConfig)
        && row.can(AgentCapabilities::AcceptsRemoteConfig)
    {
        conditions.push("unverifiable: it reports no config status".to_owned());
    }
    if row.many_collectors() {
        conditions.push("many collectors: an opamp-bridge".to_owned());
    }
    if row.in_restart_loop(beside.now_ms) {
        conditions.push("restart loop: its collector restarts again and again".to_owned());
    }
    let state = state_of(row, desired, beside);
    api::Agent {
        uid: row.uid.to_string(),
        name: row.name(),
        version: fact("service.version"),
        service: fact("service.name"),
        os: fact("os.type"),
        arch: fact("host.arch"),
        link: link_word(row.link).to_owned(),
        healthy: row.counts_as_healthy(),
        health_status: row.health_status.to_string(),
        error: row.error().to_string(),
        state: state.to_owned(),
        agent_state: typed::agent_state(state).into(),
        connection: typed::connection(row.link).into(),
        family: delivery.map(|d| d.family.to_string()).unwrap_or_default(),
        role: delivery.map(|d| d.role.to_string()).unwrap_or_default(),
        revision: delivery.map_or(0, |d| d.revision),
        delivery_hash: delivery.map(|d| d.hash.to_hex()).unwrap_or_default(),
        reported_hash: row
            .reported
            .map(|(hash, _)| hash.to_hex())
            .unwrap_or_default(),
        transport: if row.websocket { "websocket" } else { "http" }.to_owned(),
        // A lower bound, which unlike a leader's memory survives a restart.
        last_seen_ms_ago: match row.link {
            Link::Connected => 0,
            _ => now_ms().saturating_sub(row.link_since_ms),
        },
        conditions,
        labels: row.labels().collect(),
        ..api::Agent::default()
    }
}

pub(super) fn link_word(link: Link) -> &'static str {
    match link {
        Link::Connected => "connected",
        Link::Lost | Link::Unspecified => "lost",
        Link::Left => "left",
    }
}

fn condition(condition: &Condition) -> String {
    match condition {
        Condition::Shadowed { family } => format!("shadowed: family {family} claims it too"),
        Condition::OwnerChanging {
            claimed_by: Some(by),
        } => format!("owner changing: claimed by {by}"),
        Condition::OwnerChanging { claimed_by: None } => {
            "owner changing: nobody claims it any more".to_owned()
        }
        Condition::AmbiguousRole { family, roles } => format!(
            "ambiguous role: matches {} of {family}",
            roles.join(" and ")
        ),
        Condition::Late { rollout } => format!("late: joined while rollout {rollout} was open"),
        Condition::Relabelled { rollout } => {
            format!("relabelled: listed by rollout {rollout}, matches its role no more")
        }
        Condition::LeftBehind { family, stable } => match stable {
            Some(RevisionNumber(stable)) => format!(
                "left behind: by a rollout that was replaced, or a pin that is over; `muster rollout back {family} {stable}` takes it along"
            ),
            None => "left behind: by a rollout that was replaced; the next one takes it along"
                .to_owned(),
        },
        Condition::LacksComponents { family, components } => {
            format!("lacks components: {components}, which family {family} needs; upgrade it")
        }
    }
}

/// What else there is to say of an agent, beside the conditions by which it was decided.
fn remarks(
    row: &Row,
    program: &Program,
    place: Option<Place<'_>>,
    desired: &Desired,
) -> Vec<String> {
    let beside = competing_claims(row, program, place, desired);
    let excluded = place.and_then(|p| excluded_text(row, program, &p, desired));
    let doubt = doubt_text(row, program).into_iter().chain(excluded);
    let is_new = desired.delivery != row.delivery.as_ref().map(|last| last.hash);
    let withheld = state::bridge::withheld(row, program, desired).filter(|_| is_new);
    let withheld = withheld.map(|obstacle| format!("config withheld: {obstacle}"));
    beside
        .iter()
        .map(condition)
        .chain(doubt)
        .chain(withheld)
        .collect()
}

/// One agent with what its partition knows beside the row.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Described {
    pub row: Row,
    pub desired: Desired,
    #[serde(with = "proto::wire")]
    pub line: api::Agent,
    claims: Vec<String>,
}

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Describe(pub Uid);

partition::client::register!(Describe, "describe_agent");

impl Query for Describe {
    type Reply = Option<Described>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let uid = self.0;
        let program = partition.program();
        let silent = !partition.silent(&[uid]).is_empty();
        let age_ms = partition.ages_ms(&[uid]).first().copied().unwrap_or(0);
        let columns = partition.index().read();
        let row = columns.rows.get(&uid)?;
        let place = place_of(&columns, &program, uid, row.whose());
        let beside = Beside::of(&columns, &program, uid, place.as_ref(), silent, now_ms());
        let desired = desired_of(row, place, &program);
        let mut line = view(row, &desired, beside);
        line.conditions
            .extend(remarks(row, &program, place, &desired));
        line.last_seen_ms_ago = line.last_seen_ms_ago.max(age_ms);
        let claims = program.claims(row).into_iter();
        let claims = claims
            .map(|c| format!("{}: {}", c.family, c.roles.join(", ")))
            .collect();
        Some(Described {
            row: row.clone(),
            desired,
            line,
            claims,
        })
    }
}

impl Api {
    /// With what the control group knows: what its revision was validated with.
    pub(super) fn completed(&self, mut shown: api::Agent) -> api::Agent {
        let unvalidated = control::drift::unvalidated(&self.node.control.read(), &shown);
        shown.conditions.extend(unvalidated);
        shown
    }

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
        } = described.ok_or_else(|| Status::not_found(format!("there is no agent {uid}")))?;
        let mut detail = api::AgentDetail {
            claims,
            ..api::AgentDetail::default()
        };
        let attribute = |a: &store::Attribute| api::KeyValue {
            key: a.key.clone(),
            value: a.value.clone(),
            identifying: a.identifying,
        };
        detail.attributes = agent.attributes.iter().map(attribute).collect();
        detail.operator_labels.clone_from(&agent.operator_labels);
        detail.token_labels.clone_from(&agent.token_labels);
        detail.token.clone_from(&agent.token);
        detail.capabilities = capabilities(agent.capabilities);
        detail.status = agent.status.as_ref().map(|s| api::ConfigStatus {
            hash: hex::encode(&s.hash),
            state: s
                .state()
                .as_str_name()
                .trim_start_matches("CONFIG_STATE_")
                .to_lowercase(),
            error: s.error.clone(),
            since_ms: s.since_ms,
        });
        detail.delivery = agent.delivery.as_ref().map(delivery);
        let refusal = |r: &store::Refusal| api::Refusal {
            hash: hex::encode(&r.hash),
            why: r.why.clone(),
            at_ms: r.at_ms,
        };
        detail.refused = agent.refused.iter().map(refusal).collect();
        detail.peer.clone_from(&agent.peer);
        detail.first_seen_ms = agent.first_seen_ms;
        detail.number = agent.number;
        self.bodies(client, agent, &mut detail)?;
        if row.many_collectors() {
            detail.collectors = super::bridge::collectors(&detail);
        }
        detail.drift = self.drift(&row, &desired, &detail.effective);
        let mut shown = api::Agent {
            drift: detail.drift.iter().map(|d| d.kind.clone()).collect(),
            drift_kinds: detail.drift.iter().map(|d| d.drift_kind).collect(),
            ..line
        };
        shown
            .conditions
            .extend(self.report_conditions(&row, agent, &detail.effective));
        detail.agent = Some(self.completed(shown));
        detail.history = self.history((partition, uid), 20, "")?.0;
        Ok(detail)
    }

    /// Why each role of a family's latest revision matches an agent or not.
    pub(super) fn why(
        &self,
        (partition, uid): Located,
        family: &str,
    ) -> Result<Vec<api::RoleMatch>, Status> {
        let roles = {
            let documents = self.node.control.read();
            let revision = documents.revision(family, 0).ok_or_else(|| {
                Status::not_found(format!(
                    "there is no family `{family}`: list them with `muster families list`"
                ))
            })?;
            let roles = revision.value.roles.iter();
            roles
                .filter_map(partition::control::role)
                .collect::<Vec<_>>()
        };
        let row = self
            .node
            .client(partition)
            .query(&GetRow(uid))?
            .ok_or_else(|| Status::not_found(format!("there is no agent {uid}")))?;
        let matches = |role: &fleet::family::Role| {
            let found = role.selector.explain(&row);
            api::RoleMatch {
                role: role.name.clone(),
                matched: found.matched(),
                why: found.to_string(),
            }
        };
        Ok(roles.iter().map(matches).collect())
    }

    fn bodies(
        &self,
        client: PartitionClient<'_>,
        agent: &store::Agent,
        detail: &mut api::AgentDetail,
    ) -> Result<(), Status> {
        let read = |address: &[u8]| Ok::<_, Status>(client.query(&GetBody(address.to_vec()))??);
        if let Some(health) = &agent.health {
            let tree = read(&health.tree)?;
            let tree = tree.and_then(|bytes| {
                <proto::opamp::ComponentHealth as prost::Message>::decode(bytes.as_slice()).ok()
            });
            let mut root = tree.map(|tree| component("", &tree)).unwrap_or_default();
            root.healthy = health.healthy;
            root.status.clone_from(&health.status);
            root.last_error.clone_from(&health.last_error);
            root.started_ms = health.started_unix_nano / 1_000_000;
            detail.health = Some(root);
        }
        for file in agent.effective.iter().flat_map(|e| &e.files) {
            let kept = read(&file.body)?.and_then(|bytes| String::from_utf8(bytes).ok());
            let text = kept
                .map(|shared| body::restore(shared, &file.substitutions))
                .unwrap_or_default();
            let file = api::ConfigFile {
                name: file.name.clone(),
                body: text,
                note: file.dropped.clone(),
                content_type: "text/yaml".to_owned(),
            };
            detail.effective.push(file);
        }
        if let Some(d) = &agent.delivery {
            let documents = self.node.control.read();
            let role = documents
                .revision(&d.family, d.revision)
                .filter(|_| d.revision != 0);
            let role = role.and_then(|r| r.value.roles.iter().find(|r| r.name == d.role).cloned());
            let files = role.into_iter().flat_map(|r| r.config);
            detail.delivered = files
                .map(|(name, f)| api::ConfigFile {
                    name,
                    body: f.body,
                    content_type: f.content_type,
                    note: String::new(),
                })
                .collect();
        }
        if let Some(list) = &agent.components {
            let bytes = client.query(&Components(list.clone()))??;
            let list = bytes.and_then(|b| {
                <proto::opamp::AvailableComponents as prost::Message>::decode(b.as_slice()).ok()
            });
            let kind =
                |(kind, details): (String, proto::opamp::ComponentDetails)| api::ComponentKind {
                    kind,
                    components: details.sub_component_map.into_keys().collect(),
                };
            detail.components = list
                .into_iter()
                .flat_map(|l| l.components)
                .map(kind)
                .collect();
        }
        Ok(())
    }

    /// One page, newest first, and the token of the next.
    pub(super) fn history(
        &self,
        (partition, uid): Located,
        limit: usize,
        token: &str,
    ) -> Result<(Vec<api::Transition>, String), Status> {
        let rows = self.node.client(partition).query(&GetHistory(uid))??;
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
        });
        Ok((transitions.collect(), next))
    }
}

/// An agent's component list, which another agent of the same build may have reported.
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
            .map(|told| told.address);
        GetBody(address.map_or_else(|| self.0.body.clone(), Vec::from)).run(partition)
    }
}

fn component(name: &str, health: &proto::opamp::ComponentHealth) -> api::Health {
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
        state: d
            .state()
            .as_str_name()
            .trim_start_matches("DELIVERY_STATE_")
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
            store::Match::Yes => "agrees with what was sent",
            store::Match::No => "differs from what was sent",
            store::Match::More => "has what was sent, and more",
        }
        .to_owned(),
    }
}

fn capabilities(mask: u64) -> Vec<String> {
    let known = (0..64).filter(|bit| mask & (1 << bit) != 0).map(|bit| {
        let name = i32::try_from(1u64 << bit)
            .ok()
            .and_then(|value| AgentCapabilities::try_from(value).ok());
        name.map_or_else(
            || format!("bit {bit}"),
            |c| {
                c.as_str_name()
                    .trim_start_matches("AgentCapabilities_")
                    .to_owned()
            },
        )
    });
    known.collect()
}
