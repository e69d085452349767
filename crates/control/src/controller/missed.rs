//! Gives an ownership override to agents that a completed rollout should have moved to another family or role, but
//! missed.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt;
use otelconfig::family::Role;
use proto::store::{self, Link};
use proto::uid::Uid;

use crate::context::Context;
use partition::client::{Located, Query, Unreadable, track};
use partition::control::role;
use partition::ledger::now_ms;
use partition::{Partition, chain, merge};
use state::inventory::StoredOverride;

/// Concurrent record updates, so that they share their fsyncs.
const CONCURRENCY: usize = 256;
/// That a new leader catches up with. Each occupies a thread while it waits for other nodes.
const FAMILIES_AT_ONCE: usize = 96;

/// A rollout counts as just ended for this long, which exceeds a failover of the control leader.
const JUST_ENDED_MS: u64 = 60_000;

/// An agent that still has its previous family and role, with the index of its role in the rollout's target revision.
#[derive(serde::Serialize, serde::Deserialize)]
struct Missed {
    uid: Uid,
    from: (String, String),
    role: usize,
}

/// Moves the members that were offline, since a completed rollout's member list no longer applies. The takeover was
/// confirmed at the start, so an operator need not confirm it again for each agent.
pub async fn move_offline_members(cx: &Context, stored: &store::Rollout) {
    let query = OfflineMembers(stored.id.clone());
    move_missed(cx, stored, &query, "it was away in").await;
}

/// Moves late joiners, which are on no member list. They would otherwise keep a role that no longer selects them, or
/// stay with a family of lower precedence. Only at completion can they be told apart from agents that are relabelled
/// later.
pub async fn move_late_joiners(cx: &Context, stored: &store::Rollout) {
    let roles = |revision| -> Vec<Role> {
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, revision);
        let roles = revision.iter().flat_map(|revision| &revision.value.roles);
        roles.filter_map(role).collect()
    };
    let (before, now) = (roles(stored.from), roles(stored.to));
    // An agent whose role was removed moves without an override.
    let narrowed = before.into_iter().filter(|before| {
        let still = role_index(&now, &before.name);
        still.is_some_and(|still| now[still].selector != before.selector)
    });
    let narrowed: Vec<Role> = narrowed.collect();
    let lower: BTreeSet<String> = {
        let documents = cx.control.read();
        let precedence = |name: &str| documents.families.get(name).map(|f| f.value.precedence);
        let own = precedence(&stored.family);
        let names = documents.families.keys().cloned();
        let target = documents.revision(&stored.family, stored.to);
        let gives_way = |name: &String| target.is_some_and(|it| it.value.returns_to.contains(name));
        names
            .filter(|name| precedence(name) < own && !gives_way(name))
            .collect()
    };
    if narrowed.is_empty() && lower.is_empty() {
        return; // no agent can have the wrong owner, so skip the scan of the fleet
    }
    let moved = LateJoiners {
        stored: stored.clone(),
        narrowed,
        now,
        lower,
    };
    move_missed(cx, stored, &moved, "it joined late in").await;
}

/// Late joiners that the completed rollout's revision gives to another role or family.
#[derive(serde::Serialize, serde::Deserialize)]
struct LateJoiners {
    stored: store::Rollout,
    /// Roles of the earlier revision whose selector has changed.
    narrowed: Vec<Role>,
    now: Vec<Role>,
    /// Families of lower precedence.
    lower: BTreeSet<String>,
}

partition::client::register!(LateJoiners, "moved");

impl Query for LateJoiners {
    type Reply = Vec<Missed>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let LateJoiners {
            stored,
            narrowed,
            now,
            lower,
        } = self;
        let columns = partition.index().read();
        // Members were moved by their wave. If one was relabelled since, an operator decides.
        let listed = columns.lists.get(&stored.id);
        let rows = columns.agents();
        let rows = rows.filter(|row| listed.is_none_or(|list| list.get(&row.uid).is_none()));
        let moved = rows.filter_map(|row| {
            let (family, role) = row.owner()?;
            let since = row.delivery.as_ref().map_or(0, |d| d.owned_since);
            let was_moved = match family == stored.family {
                true => narrowed[role_index(narrowed, role)?].selector.matches(row),
                false => since >= stored.opening_epoch && lower.contains(family),
            };
            if !was_moved {
                return None;
            }
            let mut matching = (0..now.len()).filter(|at| now[*at].selector.matches(row));
            let only = matching.next()?;
            let stays = family == stored.family && now[only].name == role;
            let moves = matching.next().is_none() && !stays;
            moves.then(|| Missed {
                uid: row.uid,
                from: (family.to_owned(), role.to_owned()),
                role: only,
            })
        });
        moved.collect()
    }
}

fn role_index(roles: &[Role], name: &str) -> Option<usize> {
    roles.iter().position(|role| role.name == name)
}

async fn move_missed(
    cx: &Context,
    stored: &store::Rollout,
    missed: &impl Query<Reply = Vec<Missed>>,
    why: &str,
) {
    let roles: Vec<String> = {
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, stored.to);
        let roles = revision.iter().flat_map(|revision| &revision.value.roles);
        roles.map(|role| role.name.clone()).collect()
    };
    let (replies, unread) = track(|| cx.gather_each(missed));
    if !unread.missing.is_empty() {
        let error = Unreadable::of(cx, unread.missing);
        tracing::warn!(rollout = stored.id, %error, "could not read the agents that the rollout missed; they keep their owner until the next control leader checks them");
    }
    let epoch = cx.control.read().epoch().0;
    let mut found = Vec::new();
    for (at, reply) in replies.into_iter().enumerate() {
        found.extend(reply.into_iter().flatten().map(|missed| (at, missed)));
    }
    let change = async |(at, missed): (usize, Missed)| {
        let role = roles.get(missed.role)?;
        let to = store::Owner {
            family: stored.family.clone(),
            role: role.clone(),
        };
        let reassign = |agent: &mut store::Agent| {
            let owner = agent.delivery.as_ref().map(|d| (&d.family, &d.role));
            let has_old_owner = owner == Some((&missed.from.0, &missed.from.1));
            if !has_old_owner || agent.resolved_epoch >= stored.opening_epoch {
                return None;
            }
            let detail = format!("{}/{}: {why} rollout {}", to.family, to.role, stored.id);
            Some(write_override(agent, &to, epoch, &detail))
        };
        match cx.client(at).change(missed.uid, vec![], reassign).await {
            // Wake the agent: it may be connected and have nothing to report for a long time.
            Ok(_) => Some((at, missed.uid)),
            Err(error) => {
                tracing::warn!(agent = %missed.uid, rollout = stored.id, error = %chain(&error),
                        "could not move an agent that the rollout missed; it keeps its owner until an operator resolves it");
                None
            }
        }
    };
    let changes = futures::stream::iter(found).map(change);
    let changed: Vec<Option<Located>> = changes.buffer_unordered(CONCURRENCY).collect().await;
    let changed: Vec<Located> = changed.into_iter().flatten().collect();
    cx.wake(&changed).await;
}

fn write_override(
    agent: &mut store::Agent,
    to: &store::Owner,
    epoch: u64,
    detail: &str,
) -> store::Transition {
    let ownership = StoredOverride {
        granted: Some(to.clone()),
        epoch,
        ..StoredOverride::default()
    };
    ownership.write(agent);
    merge::transition(now_ms(), "owner resolved", "", "", detail)
}

/// Repeats both moves for each family's last rollout, in case the previous leader died before finishing them. Late
/// joiners are moved only if the rollout has just ended, because later a mismatch may come from relabelling.
pub async fn catch_up(cx: &Context) {
    let last: Vec<Arc<store::Rollout>> = {
        let documents = cx.control.read();
        let newest = documents.families.keys().filter_map(|name| {
            // IDs come from the leaders' clocks, which may disagree about the order of the last two.
            documents
                .of_family(name)
                .take(2)
                .max_by_key(|it| it.value.opening_epoch)
        });
        newest.map(|it| it.value.clone()).collect()
    };
    // The child of an overlay's rollout changes no agent's family or role.
    let mut repeats = Vec::new();
    for rollout in last {
        if rollout.state() == store::RolloutState::Completed && rollout.parent.is_empty() {
            let cx = cx.clone();
            repeats.push(partition::runtime::beside(Box::pin(async move {
                move_offline_members(&cx, &rollout).await;
                if now_ms().saturating_sub(rollout.ended_ms) < JUST_ENDED_MS {
                    move_late_joiners(&cx, &rollout).await;
                }
            })));
        }
    }
    while !repeats.is_empty() {
        futures::future::join_all(
            repeats.split_off(repeats.len().saturating_sub(FAMILIES_AT_ONCE)),
        )
        .await;
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct OfflineMembers(String);

partition::client::register!(OfflineMembers, "sleepers");

impl Query for OfflineMembers {
    type Reply = Vec<Missed>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        offline_members(partition, &self.0)
    }
}

/// Members that are offline or were absent at the start, and still have the owner that the rollout was to take them
/// from.
fn offline_members(partition: &Partition, rollout: &str) -> Vec<Missed> {
    let columns = partition.index().read();
    let members = columns
        .lists_with_absent(rollout)
        .flat_map(|list| list.iter());
    let offline = members.filter_map(|(uid, member)| {
        let from = member.taken_from.as_ref()?;
        let row = columns.row(uid)?;
        let was_offline = row.link != Link::Connected
            || columns
                .absent
                .get(rollout)
                .is_some_and(|list| list.get(uid).is_some());
        let has_old_owner = was_offline && row.owner() == Some((&*from.0, &*from.1));
        has_old_owner.then(|| Missed {
            uid: *uid,
            from: (from.0.to_string(), from.1.to_string()),
            role: member.role as usize,
        })
    });
    offline.collect()
}
