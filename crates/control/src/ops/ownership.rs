//! Ownership overrides: an operator keeps an agent in its family, or lets it move to the family that claims it.

use std::collections::BTreeMap;

use fleet::desired_state::overrides::{self, Override, OverrideError};
use fleet::desired_state::{Condition, Reason, Snapshot};
use fleet::reasons::Waiting;
use otelconfig::add::variables::row_name;
use partition::client::agents::GetRecord;
use partition::client::{Located, Query, register};
use partition::control::Documents;
use partition::{Partition, assignment_of, assignments_of, desired_of};
use primitives::digest::Digest;
use prost::Message;
use proto::store;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::{Columns, Interner, Row, StoredOverride};

use super::error::{Error, Result};
use crate::context::Context;
use crate::revisions::authority::{self, Change};

/// An override with its description, or why the agent gets none. Partitions send the error as text.
type Resolution = Result<(StoredOverride, String), String>;

/// Catches up with the newest desired state and member lists, because an override takes priority only over the rollouts
/// that its snapshot includes. Returns the names of the partitions that cannot be read.
pub async fn sync(cx: &Context) -> Result<Vec<String>> {
    cx.control_ledger.sync().await.map_err(Error::NotSynced)?;
    Ok(cx.catch_up().await)
}

/// Decides the overrides of one request.
pub struct Overrides<'a> {
    cx: &'a Context,
    keep: bool,
    unreadable: Vec<String>,
    /// Each with the fingerprint of the record that it was decided on.
    prefetched: BTreeMap<Located, (Digest, Resolution)>,
}

impl<'a> Overrides<'a> {
    /// Decides for all agents on other nodes in one round trip. `unreadable` is the result of [`sync`].
    pub fn new(cx: &'a Context, agents: &[Located], keep: bool, unreadable: Vec<String>) -> Self {
        let remote = agents.iter().filter(|(at, _)| !cx.client(*at).is_local());
        let queries: Vec<_> = remote
            .map(|&(at, uid)| (at, ResolveStored { uid, keep }))
            .collect();
        let replies = queries.iter().zip(cx.scatter(&queries));
        let prefetched = replies
            .filter_map(|((at, query), reply)| Some(((*at, query.uid), reply??)))
            .collect();
        Overrides {
            cx,
            keep,
            unreadable,
            prefetched,
        }
    }

    /// Writes the override into the agent's record and describes it; `None` if the record already has it. An error says
    /// why this agent is left as it is.
    pub fn write(
        &self,
        (at, uid): Located,
        agent: &mut store::Agent,
    ) -> Result<Option<String>, String> {
        let client = self.cx.client(at);
        if self.unreadable.contains(&client.name()) {
            return Err(format!(
                "cannot read its state in {}: try again in a moment",
                client.name()
            ));
        }
        let (decided, description) = match self.prefetched.get(&(at, uid)) {
            Some((record, resolution)) if *record == fingerprint(agent) => resolution.clone()?,
            _ => {
                let query = Resolve {
                    uid,
                    agent: agent.clone(),
                    keep: self.keep,
                };
                client.query(&query).map_err(|error| error.to_string())??
            }
        };
        if let (Some(from), Some(to)) = (&agent.delivery, &decided.granted) {
            check_handover(&self.cx.control.read(), &from.family, &to.family)?;
        }
        Ok(decided.write(agent).then_some(description))
    }
}

/// One operator may move agents to another family only if its stable revision has as many approvals as their own family
/// requires. Otherwise a move would bypass those approvals.
pub fn check_handover(documents: &Documents, from: &str, to: &str) -> Result<(), String> {
    // The move is judged without content if `to` is still in its first rollout.
    let change = match documents.stable_revision(to) {
        Some(stable) => Change::of_move(documents, from, stable),
        None => Change {
            family: from,
            ..Change::default()
        },
    };
    let stable = change.content.map_or(0, |it| it.number);
    let mut missing = authority::missing(documents, &change).into_iter();
    missing.try_for_each(|missing| match missing {
        Waiting::Approvals { done, needed, .. } if from != to => Err(format!(
            "its family {from} requires {needed} approvals, and {to} revision {stable} has {done}: roll out a revision of \
             {to} with `approvals: {needed}` first"
        )),
        _ => Ok(()),
    })
}

/// Drops an override towards a family that stopped claiming the agent before it moved, so that a later claim by that
/// family needs a new decision.
pub fn drop_obsolete(snapshot: &Snapshot, agent: &mut store::Agent) {
    let (Some(granted), Ok(uid)) = (&agent.granted, Uid::from_wire(&agent.uid)) else {
        return;
    };
    let (row, family) = (row(uid, agent), granted.family.as_str());
    let has_moved = matches!(&agent.delivery, Some(last) if last.family == family);
    if !has_moved && snapshot.claims(&row).iter().all(|it| it.family != family) {
        StoredOverride::default().write(agent);
    }
}

/// The override for this record. `keep`: the agent stays with its owner.
pub fn resolve(
    uid: Uid,
    agent: &store::Agent,
    keep: bool,
    snapshot: &Snapshot,
    columns: &Columns,
) -> Result<(StoredOverride, String), OverrideError> {
    let before = row(uid, agent);
    let assignments = assignments_of(columns, snapshot, uid);
    let claims = snapshot.claims(&before);
    let decision = overrides::decide(keep, before.ownership(), &claims, &assignments, snapshot);
    // A change of owner is decided first, and brings its own row.
    if decision.is_err()
        && let Some(row) = pending_row(&before, snapshot, columns)
    {
        let accepted = StoredOverride {
            accepts_key: true,
            ..StoredOverride::default()
        };
        return match keep {
            true if before.old_key().is_none() => Err(OverrideError::AddonsChanged),
            true => Err(OverrideError::KeyChanged),
            false => Ok((accepted, format!("goes to {row}"))),
        };
    }
    let decision = decision?;
    let decided = StoredOverride::of(&decision, &claims, &assignments, snapshot);
    let Override::Goes { to: (family, role) } = decision else {
        return Ok((decided, decision.to_string()));
    };
    let mut record = agent.clone();
    decided.clone().write(&mut record);
    let mut after = row(uid, &record);
    after.build = columns.row(&uid).and_then(|row| row.build.clone());
    // A stopped agent is judged as if it ran, since it moves when it is started.
    let is_stopped = std::mem::take(&mut after.stopped);
    if let Some(why) = obstacle(&after, snapshot, columns) {
        return Err(OverrideError::Blocked {
            to: format!("{family}/{role}"),
            why,
        });
    }
    match is_stopped {
        true => Ok((decided, format!("{decision} once it is started"))),
        false => Ok((decided, decision.to_string())),
    }
}

/// The row or add-ons that the agent's changed facts choose, in words. The change can be accepted before it has a
/// condition, because a preview may already leave the agent out.
fn pending_row(row: &Row, snapshot: &Snapshot, columns: &Columns) -> Option<String> {
    let changed = row.old_facts().first().map(|it| it.key.as_str());
    let ((family, role), by) = row
        .owner()
        .zip(row.old_key().map(|(by, _)| by).or(changed))?;
    let assignment = assignment_of(columns, snapshot, row.uid, row.ownership());
    let conditions = desired_of(row, assignment, snapshot).conditions;
    match conditions.into_iter().find(Condition::is_about_row) {
        Some(Condition::KeyChanged { family, role, key }) => {
            Some(format!("{family}/{role}, {}", row_name(&key)))
        }
        Some(Condition::AddonsChanged {
            family,
            role,
            addons,
        }) => Some(format!(
            "{family}/{role} with {}",
            otelconfig::add::addon::describe(&addons)
        )),
        Some(_) => None,
        None => Some(format!("{family}/{role} with its new `{by}`")),
    }
}

/// What would keep the agent from following its override, with the fix.
fn obstacle(row: &Row, snapshot: &Snapshot, columns: &Columns) -> Option<String> {
    let assignment = assignment_of(columns, snapshot, row.uid, row.ownership());
    let desired = desired_of(row, assignment, snapshot);
    if desired.reason == Reason::Pinned {
        let (family, _) = row.owner()?;
        return Some(format!(
            "a pin of family {family} holds it; have that pin removed first"
        ));
    }
    if desired
        .delivery
        .is_some_and(|hash| row.refused.contains(&hash))
    {
        return Some(
            "it failed with that config before; run `muster agents retry` first".to_owned(),
        );
    }
    desired
        .conditions
        .iter()
        .find_map(|condition| match condition {
            Condition::LacksComponents { components, .. } => Some(format!(
                "its collector lacks {components}; upgrade it first"
            )),
            Condition::TokenNotAccepted { family, role, token } => Some(format!(
                "its token is not accepted; run `muster tokens accept {token} {family}/{role}` first"
            )),
            Condition::NoRow { by, .. } => Some(format!(
                "that family has no row for its {by}; add one first"
            )),
            _ => None,
        })
}

fn row(uid: Uid, agent: &store::Agent) -> Row {
    Row::new(uid, 0, agent, &mut Interner::default())
}

fn fingerprint(agent: &store::Agent) -> Digest {
    Digest::of("muster.record.v1", &[&agent.encode_to_vec()])
}

/// Runs [`resolve`] where the agent's member lists are stored.
#[derive(Serialize, Deserialize)]
struct Resolve {
    uid: Uid,
    agent: store::Agent,
    keep: bool,
}

register!(Resolve, "override");

impl Query for Resolve {
    type Reply = Resolution;

    fn run(&self, partition: &Partition) -> Resolution {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();
        let resolution = resolve(self.uid, &self.agent, self.keep, &snapshot, &columns);
        resolution.map_err(|error| error.to_string())
    }
}

/// As [`Resolve`] for the stored record, with that record's fingerprint.
#[derive(Serialize, Deserialize)]
struct ResolveStored {
    uid: Uid,
    keep: bool,
}

register!(ResolveStored, "override_stored");

impl Query for ResolveStored {
    type Reply = Option<(Digest, Resolution)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let ResolveStored { uid, keep } = *self;
        let (_, agent) = GetRecord(uid).run(partition).ok()??;
        let record = fingerprint(&agent);
        Some((record, Resolve { uid, agent, keep }.run(partition)))
    }
}
