//! Opens a planned rollout: builds its member lists, stores them in every partition, and only then adds the rollout to
//! the desired state. Each step is idempotent, so the next pass repeats one that was interrupted.
//!
//! `ops::start` has stored the rollout with its preview, after the reach, role-conflict and approval checks. Once the
//! rollout is approved, each partition selects its members. `fleet::waves` orders them by a hash of family, revision
//! and uid, so the preview can name the real canaries. Partitions store the lists in chunks.
//!
//! A final entry activates the lists and supersedes the old rollout, so a failed preparation leaves the old one
//! running. `Rollout.failures_since` carries failures across consecutive replacements. No wave is open yet: a later
//! pass opens the first, and only that leads to offers.
//!
//! An ownership override is decided on the record version it replaces and stamped with the current epoch. A member list
//! is dated from the rollout's start, because operators cannot see when it is built. Removing an override during
//! preparation rebuilds the lists.

mod lists;
mod recompose;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::desired_state::Epoch;
use fleet::reasons::{Cause, Waiting};
use fleet::rollout::State;
use partition::client::{Query, Unreadable};
use partition::control::{Doc, Documents, plan_spec, revision_key};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use partition::{Partition, chain};
use proto::api;
use proto::store::{self, Member, RolloutState};
use proto::uid::Uid;
use state::inventory::Columns;

use super::steps::{ended_counts, set_state};
use super::succession::{self, supersede_with};
use super::verbs::abort;
use super::{beside, run_blocking};
use crate::context::Context;
use crate::documents::lookup;
use crate::preview;
use crate::revisions::beside::{awaited_masking, is_outdated, overruling_rollback};
use crate::revisions::compose;
use crate::rollout::members::observe;
use crate::rollout::window;
use lists::Lists;

/// A start is bound to a preview that was made just before it. After this long, as after a wait for approvals, the preview
/// is compared with the fleet again.
const BOUND_MS: u64 = 5_000;

/// Why a rollout did not open in this pass.
#[derive(derive_more::From)]
enum NotOpened {
    /// It can never open.
    Abort(String),
    /// The next pass tries again.
    Later,
    /// The same, with a reason to show.
    Waiting(Waiting),

    #[from]
    Store(ProposeError),
}

/// A partition cannot be read, so its members would be missing.
const UNREADABLE: NotOpened = NotOpened::Waiting(Waiting::StatusUnavailable);

impl From<Unreadable> for NotOpened {
    fn from(_: Unreadable) -> Self {
        UNREADABLE
    }
}

/// The documents that a rollout opens with.
struct Target {
    family: Doc<store::Family>,
    revision: Arc<store::Revision>,
}

pub(super) async fn prepare(
    cx: &Context,
    version: u64,
    stored: store::Rollout,
) -> Result<(), ProposeError> {
    let Ok(_turn) = cx.turns.openings.try_acquire() else {
        return Ok(());
    };
    match open(cx, version, stored.clone()).await {
        Ok(()) | Err(NotOpened::Later) => Ok(()),
        Err(NotOpened::Abort(why)) => abort(cx, version, stored, "controller", &why, "").await,
        Err(NotOpened::Waiting(reason)) => {
            cx.waiting.write(&stored.id, vec![reason.into()]);
            Ok(())
        }
        Err(NotOpened::Store(error)) => Err(error),
    }
}

async fn open(cx: &Context, version: u64, mut stored: store::Rollout) -> Result<(), NotOpened> {
    let began = partition::runtime::Instant::now();
    let documents = cx.control.shared();
    let target = load(&documents, &stored)?;
    check_overlays(&documents, &stored)?;
    if let Some(change) = recompose::entry(&documents, (version, &stored), &target)? {
        cx.propose_in_turn(change).await?;
        return Err(NotOpened::Later);
    }
    check_preview(cx, &stored).await?;
    // A rollback finishes before its rollout is superseded.
    if superseded(&cx.control.read(), &stored)
        .is_some_and(|it| it.value.state() == RolloutState::RollingBack)
    {
        return Err(NotOpened::Later);
    }
    sync_partitions(cx).await?;
    // Operators cannot tell when the lists are built, so any override since the start takes priority over them.
    stored.opening_epoch = Epoch::new(cx.control.read().incarnation(), version).0;
    let overridden: Vec<_> = cx.current(|| cx.gather(&Overridden).collect())?;
    let families = cx.control.read().families.clone();
    let mut lists = build_lists(cx, &stored, &target).await?;
    let _claim = cx
        .turns
        .claim(std::mem::take(&mut lists.foreign), began)
        .ok_or(NotOpened::Later)?;
    // Storing lists checks no version, and another leader may have opened the rollout meanwhile.
    if !cx.still_decides(&stored.id, version) {
        return Err(NotOpened::Later);
    }
    lists.write_to(&mut stored, &target.revision);
    let guards = previous_owners(&lists.members, &stored.family, &families);
    store_lists(cx, &stored.id, lists.members).await?;
    sync_partitions(cx).await?;
    if has_lost_override(cx, &overridden) {
        return Err(NotOpened::Later);
    }
    let replaced = with_final_counts(cx, &stored).await?;
    let mut change = {
        let documents = cx.control.read();
        let mut change = opening(
            &documents,
            (version, &mut stored),
            &target,
            replaced.as_ref(),
        );
        let validated = validated(&documents, &stored, lists.versions);
        change.writes.extend(validated.ok_or(NotOpened::Later)?);
        change
    };
    change.writes.extend(guards);
    change.writes.extend(compose::stable_overlays_unchanged(
        &documents,
        &target.revision,
    ));
    cx.propose_in_turn(change).await?;
    if replaced.is_some() {
        cx.fence().await?;
    }
    Ok(drop_old_lists(cx, &stored).await?)
}

fn load(documents: &Documents, stored: &store::Rollout) -> Result<Target, NotOpened> {
    let family = documents.families.get(&stored.family);
    let Some((family, revision)) = family.zip(documents.revision(&stored.family, stored.to)) else {
        let why = "its family or its revision is gone";
        return Err(NotOpened::Abort(why.to_owned()));
    };
    match documents.original(&revision.value).rejected.as_str() {
        "" => Ok(Target {
            family: family.clone(),
            revision: revision.value.clone(),
        }),
        rejected => Err(NotOpened::Abort(format!(
            "revision {} was rejected {rejected}",
            stored.to
        ))),
    }
}

/// Settles who goes first if an overlay's rollout and the family's own are both open.
fn check_overlays(documents: &Documents, stored: &store::Rollout) -> Result<(), NotOpened> {
    if is_outdated(documents, stored) {
        let why = format!("revision {} is no longer in use", stored.from);
        return Err(NotOpened::Abort(why));
    }
    if overruling_rollback(documents, stored).is_some() {
        return Err(NotOpened::Later);
    }
    awaited_masking(documents, stored).map_or(Ok(()), |it| Err(NotOpened::Waiting(it)))
}

/// The rollout that this one supersedes, unless it has ended in the meantime.
fn superseded<'d>(
    documents: &'d Documents,
    stored: &store::Rollout,
) -> Option<&'d Doc<store::Rollout>> {
    let found = documents.rollouts.get(&stored.supersedes);
    found.filter(|it| lookup::is_open(&it.value))
}

/// Aborts the rollout if the fleet is no longer what its preview showed.
async fn check_preview(cx: &Context, stored: &store::Rollout) -> Result<(), NotOpened> {
    // A restart and a rollout for tenants have no preview, and the child of an overlay's rollout has none of its own.
    let has_none = stored.restart.is_some() || !lookup::is_own_change(stored);
    if now_ms().saturating_sub(stored.created_ms) < BOUND_MS || has_none {
        return Ok(());
    }
    let gone = || NotOpened::Abort(format!("its preview {} is gone", stored.preview));
    let mut before = preview::kept(&cx.control.read(), &stored.preview).ok_or_else(gone)?;
    let request = api::PreviewRequest {
        family: stored.family.clone(),
        revision: stored.to,
        back: stored.back,
        ..api::PreviewRequest::default()
    };
    let (shared, plan) = (cx.clone(), stored.plan.clone().unwrap_or_default());
    let made = run_blocking(move || {
        preview::make(
            &shared,
            &request,
            plan_spec(&plan),
            preview::Purpose::Verify,
        )
    });
    let now = match made.await.ok_or(NotOpened::Later)? {
        Ok(now) => now,
        Err(preview::Error::Unreadable(_)) => return Err(UNREADABLE),
        Err(error) => return Err(NotOpened::Abort(chain(&error))),
    };
    if !now.against.is_empty() && !stored.back {
        return Err(NotOpened::Abort(format!(
            "revision {} is against the rules for agents that it has now: {}",
            stored.to,
            now.against.join("; ")
        )));
    }
    // Its target may have been composed again since, which must still give the previewed diffs.
    let original = |number| cx.control.read().original_number(&stored.family, number);
    if original(before.revision) == original(stored.to) {
        before.revision_hash.clone_from(&now.kept.revision_hash);
    }
    match preview::differences(&before, &now.kept).join("; ") {
        differences if differences.is_empty() => Ok(()),
        differences => Err(NotOpened::Abort(format!(
            "the fleet is not what preview {} showed: {differences}",
            before.id
        ))),
    }
}

async fn sync_partitions(cx: &Context) -> Result<(), NotOpened> {
    match cx.sync_all().await.is_empty() {
        true => Ok(()),
        false => Err(UNREADABLE),
    }
}

async fn build_lists(
    cx: &Context,
    stored: &store::Rollout,
    target: &Target,
) -> Result<Lists, NotOpened> {
    let built = run_blocking({
        let (cx, stored) = (cx.clone(), stored.clone());
        let (family, revision) = (target.family.value.clone(), target.revision.clone());
        move || cx.current(|| lists::build(&cx, &stored, &family, &revision))
    });
    let built = built.await.ok_or(NotOpened::Later)??;
    built.map_err(|error| match error {
        lists::Error::Unfit(why) => NotOpened::Abort(why),
        lists::Error::Unreadable(error) => {
            tracing::warn!(rollout = stored.id, error = %chain(&error), "could not read the inventory; retrying");
            NotOpened::Later
        }
    })
}

/// Concurrently: over slow links, storing them in turn takes so long that some leader changes meanwhile.
async fn store_lists(cx: &Context, id: &str, lists: Vec<Vec<Member>>) -> Result<(), ProposeError> {
    let mut storing = Vec::new();
    for (at, members) in lists.into_iter().enumerate() {
        if !cx.client(at).is_left_out() {
            storing.push(cx.client(at).store_members(id, members));
        }
    }
    let stored = futures::future::join_all(storing).await;
    stored.into_iter().collect()
}

/// Rewrites the families that lose agents, as they were before the lists were built. That conflicts with a deactivation
/// which has not seen the lists, and would leave a rollback with nothing to return to.
fn previous_owners(
    lists: &[Vec<Member>],
    own: &str,
    families: &BTreeMap<String, Doc<store::Family>>,
) -> Vec<store::Write> {
    let taken = lists.iter().flatten().filter_map(|m| m.taken_from.as_ref());
    let previous_owners: BTreeSet<&str> = taken.map(|owner| owner.family.as_str()).collect();
    let foreign = previous_owners.into_iter().filter(|name| *name != own);
    let rewrite = |name: &str| {
        let family = families.get(name)?;
        Some(put(table::FAMILY, name, family.version, &*family.value))
    };
    foreign.filter_map(rewrite).collect()
}

/// Whether an override was removed while the lists were built. They then lack that agent's previous owner. A new override
/// does no harm, because it takes priority over any list.
fn has_lost_override(cx: &Context, before: &[BTreeSet<Uid>]) -> bool {
    if before.iter().all(BTreeSet::is_empty) {
        return false;
    }
    let has_lost = || {
        let mut both = before.iter().zip(cx.gather(&Overridden));
        both.any(|(before, now)| !before.is_subset(&now))
    };
    cx.current(has_lost).unwrap_or(true)
}

/// The rollout that this one supersedes, with the counts that it keeps once its lists are dropped.
async fn with_final_counts(
    cx: &Context,
    stored: &store::Rollout,
) -> Result<Option<Doc<store::Rollout>>, NotOpened> {
    let Some(open) = superseded(&cx.control.read(), stored).cloned() else {
        return Ok(None);
    };
    let (shared, old) = (cx.clone(), open.value);
    let count = move |cx: &Context| {
        let loss = crate::rollout::account::RolloutAccount::read(cx, &old).handed_over(&old);
        (ended_counts(&observe(cx, &old)), window::of(cx, &old), loss)
    };
    let counted = run_blocking(move || shared.complete(|| count(&shared))).await;
    let (ended_counts, window, queue_loss) = counted.ok_or(NotOpened::Later)??;
    // It has been running while its members were counted.
    let documents = cx.control.read();
    Ok(superseded(&documents, stored).map(|open| Doc {
        version: open.version,
        value: Arc::new(store::Rollout {
            ended_counts,
            window: Some(window),
            queue_loss: Some(queue_loss),
            ..store::Rollout::clone(&open.value)
        }),
    }))
}

/// The entry that starts the rollout and ends the one that it has `replaced`.
fn opening(
    documents: &Documents,
    (version, stored): (u64, &mut store::Rollout),
    Target { family, revision }: &Target,
    replaced: Option<&Doc<store::Rollout>>,
) -> store::Entry {
    (stored.prepared, stored.started_ms) = (true, now_ms());
    let agents = stored.roles.iter().map(|role| role.members).sum();
    set_state(stored, State::Running, Cause::Started { agents });

    let mut next = store::Family::clone(&family.value);
    if stored.beside.is_empty() {
        // Another rollout may have completed while this one waited for its approvals.
        stored.from = documents.last_stable(&family.value);
        (next.rollout, next.target) = (stored.id.clone(), stored.to);
    }
    let open = replaced.map(|it| &*it.value);
    succession::inherit(documents, stored, (&family.value, revision), open);

    let mut writes = vec![
        put(table::ROLLOUT, stored.id.as_str(), version, stored),
        put(table::FAMILY, stored.family.as_str(), family.version, &next),
    ];
    writes.extend(beside::open(documents, stored));
    let mut events = Vec::new();
    if let Some(replaced) = replaced {
        let (write, event) = supersede_with(replaced, State::Superseded, stored, &stored.actor);
        writes.push(write);
        events.push(event);
    }
    let (object, cause) = (format!("rollout/{}", stored.id), stored.cause.clone());
    events.push(act("controller", "rollout.open", object, cause));
    entry(writes, events)
}

/// Agents with an ownership override.
#[derive(serde::Serialize, serde::Deserialize)]
struct Overridden;

partition::client::register!(Overridden, "overridden");

impl Query for Overridden {
    type Reply = BTreeSet<Uid>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        overridden(&partition.index().read())
    }
}

fn overridden(columns: &Columns) -> BTreeSet<Uid> {
    columns.watched.overridden.clone()
}

/// Adds the collector versions that the revision was checked against. `None` if it was rejected or deleted meanwhile.
fn validated(
    documents: &Documents,
    stored: &store::Rollout,
    versions: BTreeSet<String>,
) -> Option<Vec<store::Write>> {
    let found = documents.revision(&stored.family, stored.to)?;
    if !found.value.rejected.is_empty() {
        return None;
    }
    let known: BTreeSet<String> = found.value.versions.iter().cloned().collect();
    let all: BTreeSet<String> = known.union(&versions).cloned().collect();
    if all == known {
        let key = revision_key(&stored.family, stored.to);
        return Some(vec![state::ledger::unchanged(
            table::REVISION,
            key,
            found.version,
        )]);
    }
    let next = store::Revision {
        versions: all.into_iter().collect(),
        ..store::Revision::clone(&found.value)
    };
    let mut writes = vec![];
    documents.put_revision(next, &mut writes);
    Some(writes)
}

/// Drops the lists of the family's earlier rollouts, which the new one replaces.
async fn drop_old_lists(cx: &Context, stored: &store::Rollout) -> Result<(), ProposeError> {
    let old: Vec<String> = {
        let documents = cx.control.read();
        let all = documents.rollouts.summaries_of(&stored.family);
        let old =
            all.filter(|it| !it.is_open() && *it.id != *stored.id && *it.id != *stored.beside);
        old.map(|it| it.id.to_string()).collect()
    };
    let mut dropping = Vec::new();
    // The family's next rollout drops the lists of a region that is left out now.
    for client in cx.clients().into_iter().filter(|it| !it.is_left_out()) {
        dropping.push(client.drop_members(old.clone()));
    }
    futures::future::join_all(dropping)
        .await
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use partition::ledger::Mirror;
    use state::inventory::Index;

    #[test]
    fn a_removed_override_invalidates_the_lists_and_a_new_one_does_not() {
        let said = |agents: &[(u8, u64)]| {
            let index = Index::default();
            let mut mirror = index.mirror();
            for (number, resolved_epoch) in agents {
                let agent = store::Agent {
                    resolved_epoch: *resolved_epoch,
                    ..store::Agent::default()
                };
                mirror.put(table::AGENT, &[*number; 16], 1, &agent.encode_to_vec());
            }
            mirror.publish();
            overridden(&index.read())
        };
        let before = said(&[(1, 7), (2, 0), (3, 9)]);
        let more = said(&[(1, 7), (2, 11), (3, 12)]);
        assert!(before.is_subset(&more), "two more overrides");
        let taken_back = said(&[(1, 0), (2, 11), (3, 9)]);
        assert!(!before.is_subset(&taken_back));
    }
}
