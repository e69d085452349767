//! Whom a rollout has missed that was to bring it elsewhere: it goes there by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::family::Role;
use futures::StreamExt;
use proto::store::{self, Link};
use proto::uid::Uid;

use crate::Context;
use partition::client::{Located, Query, Unreadable, track};
use partition::control::role;
use partition::ledger::now_ms;
use partition::{Partition, chain, merge};
use state::inventory::Said;

/// Agents that are changed at one time, so that they share their fsyncs.
const AT_ONCE: usize = 256;

/// Longer than another leader needs to take over.
const JUST_ENDED_MS: u64 = 60_000;

/// An agent that is still where it was, and the index of its role in the revision that this rollout has brought.
#[derive(serde::Serialize, serde::Deserialize)]
struct Missed {
    uid: Uid,
    from: (String, String),
    role: usize,
}

/// Once a rollout is complete, its list decides no more. Its start has named how many agents it takes over, so that nobody
/// has to say it again for each that was away: it is let go to who claims it.
pub async fn let_go(cx: &Context, stored: &store::Rollout) {
    let_go_where(cx, stored, &Sleepers(stored.id.clone()), "it was away in").await;
}

/// Who is on no list, as it joined late, stays in its role, also where the revision gives that to others now; and with the
/// family that had a stable revision to give it, also where this one claims it above that. This moment tells it from who is
/// relabelled afterwards.
pub async fn let_follow(cx: &Context, stored: &store::Rollout) {
    let roles = |revision| -> Vec<Role> {
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, revision);
        let roles = revision.iter().flat_map(|revision| &revision.value.roles);
        roles.filter_map(role).collect()
    };
    let (before, now) = (roles(stored.from), roles(stored.to));
    // Who has lost its role altogether follows without a word.
    let narrowed = before.into_iter().filter(|before| {
        let still = named(&now, &before.name);
        still.is_some_and(|still| now[still].selector != before.selector)
    });
    let narrowed: Vec<Role> = narrowed.collect();
    let lower: BTreeSet<String> = {
        let documents = cx.control.read();
        let precedence = |name: &str| documents.families.get(name).map(|f| f.value.precedence);
        let own = precedence(&stored.family);
        let names = documents.families.keys().cloned();
        names.filter(|name| precedence(name) < own).collect()
    };
    if narrowed.is_empty() && lower.is_empty() {
        return; // nobody can be elsewhere: the whole fleet need not be looked at
    }
    let moved = Moved {
        stored: stored.clone(),
        narrowed,
        now,
        lower,
    };
    let_go_where(cx, stored, &moved, "it joined late in").await;
}

/// Late joiners that the completed rollout's revision gives to another role or family.
#[derive(serde::Serialize, serde::Deserialize)]
struct Moved {
    stored: store::Rollout,
    /// Roles of the earlier revision whose selector has changed.
    narrowed: Vec<Role>,
    now: Vec<Role>,
    /// Families of lower precedence.
    lower: BTreeSet<String>,
}

partition::client::register!(Moved, "moved");

impl Query for Moved {
    type Reply = Vec<Missed>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let Moved {
            stored,
            narrowed,
            now,
            lower,
        } = self;
        let columns = partition.index().read();
        // Members had their wave: who was relabelled since is asked about.
        let listed = columns.lists.get(&stored.id);
        let rows = columns.rows.values();
        let rows = rows.filter(|row| listed.is_none_or(|list| list.get(&row.uid).is_none()));
        let moved = rows.filter_map(|row| {
            let (family, role) = row.owner()?;
            let since = row.delivery.as_ref().map_or(0, |d| d.owned_since);
            let was_moved = match family == stored.family {
                true => narrowed[named(narrowed, role)?].selector.matches(row),
                false => since >= stored.opening_epoch && lower.contains(family),
            };
            if !was_moved {
                return None;
            }
            let mut matching = (0..now.len()).filter(|at| now[*at].selector.matches(row));
            let only = matching.next()?;
            let stays = family == stored.family && now[only].name == role;
            let goes = matching.next().is_none() && !stays;
            goes.then(|| Missed {
                uid: row.uid,
                from: (family.to_owned(), role.to_owned()),
                role: only,
            })
        });
        moved.collect()
    }
}

fn named(roles: &[Role], name: &str) -> Option<usize> {
    roles.iter().position(|role| role.name == name)
}

async fn let_go_where(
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
        let goes = |agent: &mut store::Agent| {
            let owner = agent.delivery.as_ref().map(|d| (&d.family, &d.role));
            let is_there = owner == Some((&missed.from.0, &missed.from.1));
            if !is_there || agent.resolved_epoch >= stored.opening_epoch {
                return None;
            }
            let detail = format!("{}/{}: {why} rollout {}", to.family, to.role, stored.id);
            let said = Said {
                granted: Some(to.clone()),
                epoch,
                ..Said::default()
            };
            said.write(agent);
            Some(merge::transition(
                now_ms(),
                "owner resolved",
                "",
                "",
                &detail,
            ))
        };
        match cx.client(at).change(missed.uid, vec![], goes).await {
            // It may be there, and say nothing new for long.
            Ok(_) => Some((at, missed.uid)),
            Err(error) => {
                tracing::warn!(agent = %missed.uid, rollout = stored.id, error = %chain(&error),
                        "could not move an agent that the rollout missed; it keeps its owner until an operator resolves it");
                None
            }
        }
    };
    let changes = futures::stream::iter(found).map(change);
    let changed: Vec<Option<Located>> = changes.buffer_unordered(AT_ONCE).collect().await;
    let changed: Vec<Located> = changed.into_iter().flatten().collect();
    cx.wake(&changed).await;
}

/// The same for the last rollout of each family: who led before may have died before it was done. Whoever was relabelled long
/// after its end did not join late in it.
pub async fn let_go_of_all(cx: &Context) {
    let mut last: BTreeMap<String, Arc<store::Rollout>> = BTreeMap::new();
    for rollout in cx.control.read().rollouts.values() {
        let found = last.entry(rollout.value.family.clone());
        let found = found.or_insert_with(|| rollout.value.clone());
        if found.opening_epoch < rollout.value.opening_epoch {
            *found = rollout.value.clone();
        }
    }
    for rollout in last.values() {
        if rollout.state() != store::RolloutState::Completed {
            continue;
        }
        let_go(cx, rollout).await;
        if now_ms().saturating_sub(rollout.ended_ms) < JUST_ENDED_MS {
            let_follow(cx, rollout).await;
        }
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Sleepers(String);

partition::client::register!(Sleepers, "sleepers");

impl Query for Sleepers {
    type Reply = Vec<Missed>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        sleepers(partition, &self.0)
    }
}

/// Members that are away, or were absent at the start, and still with whom this rollout was to take them from.
fn sleepers(partition: &Partition, rollout: &str) -> Vec<Missed> {
    let columns = partition.index().read();
    let members = columns
        .lists_with_absent(rollout)
        .flat_map(|list| list.iter());
    let asleep = members.filter_map(|(uid, member)| {
        let from = member.taken_from.as_ref()?;
        let row = columns.rows.get(uid)?;
        let was_away = row.link != Link::Connected
            || columns
                .absent
                .get(rollout)
                .is_some_and(|list| list.get(uid).is_some());
        let is_there = was_away && row.owner() == Some((&*from.0, &*from.1));
        is_there.then(|| Missed {
            uid: *uid,
            from: (from.0.to_string(), from.1.to_string()),
            role: member.role as usize,
        })
    });
    asleep.collect()
}
