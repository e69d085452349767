//! Makes a planned rollout's lists: every partition names its members, waves are assigned over all of them, every
//! partition stores its list, and only then does the program name the rollout. Idempotent at each step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::components;
use fleet::desired_state::{Epoch, RevisionNumber};
use fleet::governance::supersede;
use fleet::reasons::{Cause, Waiting};
use fleet::roles::renamed;
use fleet::rollout::{Rollout, State};
use fleet::selector::Facts;
use proto::api;
use proto::store::{self, Member};
use proto::uid::Uid;

use super::steps::{ended_counts, set_state};
use super::verbs::{abort, is_halted_in_rollback};
use super::{aside, observe, window};
use crate::Context;
use crate::preview::{self, Assignment};
use partition::client::{Query, Unreadable};
use partition::control::{
    Doc, Documents, failures_since, first_epoch, outlines, plan_spec, revision_key,
    revision_settings, rollout_state, stored_rollout_state,
};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use partition::{Candidate, Partition};
use state::inventory::Columns;

/// A start is bound to a preview that was made just before it. After this long, it is held against the fleet once more:
/// after a crash in between, or when it has waited for approvals.
const BOUND_MS: u64 = 5_000;

pub(super) async fn prepare(
    cx: &Context,
    version: u64,
    mut stored: store::Rollout,
) -> Result<(), ProposeError> {
    let found = {
        let documents = cx.control.read();
        let family = documents.families.get(&stored.family).cloned();
        let revision = documents.revision(&stored.family, stored.to);
        family.zip(revision.map(|r| r.value.clone()))
    };
    let Some((family, revision)) = found else {
        let why = "its family or its revision is gone";
        return abort(cx, version, stored, "controller", why, "").await;
    };
    let rejected = cx.control.read().original(&revision).rejected.clone();
    if !rejected.is_empty() {
        let why = format!("revision {} was rejected {rejected}", stored.to);
        return abort(cx, version, stored, "controller", &why, "").await;
    }
    match is_unbound(cx, &stored).await {
        Ok(None) => {}
        Ok(Some(why)) => return abort(cx, version, stored, "controller", &why, "").await,
        Err(_) => return wait_for_partitions(cx, &stored.id),
    }
    if replaces_a_rollback(cx, &stored) {
        return Ok(()); // what it replaces is rolling back: afterwards
    }
    if !can_read_all(cx, &stored.id).await {
        return Ok(()); // its members would be missing from the list
    }
    // Whatever a person has said of whose an agent is since the rollout was started is younger than its lists, however
    // long they take, or approvals: nobody can tell when exactly they are made.
    let opening = Epoch::new(cx.control.read().incarnation(), version);
    let overrides = match cx.current(|| overrides(cx)) {
        Ok(overrides) => overrides,
        Err(_) => return wait_for_partitions(cx, &stored.id),
    };
    let families = cx.control.read().families.clone();
    let drawn = aside({
        let (cx, stored) = (cx.clone(), stored.clone());
        let (family, revision) = (family.value.clone(), revision.clone());
        move || cx.current(|| draw(&cx, &stored, &family, &revision))
    });
    let drawn = match drawn.await {
        Some(Ok(Ok(drawn))) => drawn,
        Some(Err(_)) => return wait_for_partitions(cx, &stored.id),
        Some(Ok(Err(NotDrawn::Unfit(why)))) => {
            return abort(cx, version, stored, "controller", &why, "").await;
        }
        Some(Ok(Err(NotDrawn::Unreadable(error)))) => {
            tracing::warn!(rollout = stored.id, error = %partition::chain(&error), "could not read the inventory; retrying");
            return Ok(());
        }
        None => return Ok(()), // the node stops
    };
    let as_drawn = previous_owners(&drawn.lists, &stored.family, &families);
    enter(&mut stored, &revision, &drawn);
    // All at once: one after the other they take so long over slow links that some lead has moved, and it begins anew.
    let mut storing = Vec::new();
    for (at, members) in drawn.lists.into_iter().enumerate() {
        if !cx.client(at).is_left_out() {
            storing.push(cx.client(at).store_members(&stored.id, members));
        }
    }
    for outcome in futures::future::join_all(storing).await {
        outcome?;
    }
    // Once more, now that they are complete: who owes an agent a way back was told by what a person had said of it.
    if !can_read_all(cx, &stored.id).await
        || cx
            .current(|| any_taken_back(cx, &overrides))
            .unwrap_or(true)
    {
        return Ok(()); // they are drawn again
    }
    stored.prepared = true;
    stored.started_ms = now_ms();
    let agents = stored.roles.iter().map(|role| role.members).sum();
    set_state(&mut stored, State::Running, Cause::Started { agents });
    // What it replaces may have been completed while this one waited for its approvals.
    stored.from = cx.control.read().last_stable(&family.value);
    let figures = {
        let (cx, replaced) = (cx.clone(), stored.supersedes.clone());
        aside(move || cx.complete(|| final_counts(&cx, &replaced))).await
    };
    let Some(Ok(figures)) = figures else {
        return Ok(()); // the node stops, or the next pass tries again
    };
    let (writes, mut acts) = {
        let documents = cx.control.read();
        stored.opening_epoch = opening.0;
        let next = store::Family {
            rollout: stored.id.clone(),
            target: stored.to,
            ..store::Family::clone(&family.value)
        };
        // What it replaces has gone on until now, and its lists go with this: where its members stand is kept.
        let replaced = documents.rollouts.get(&stored.supersedes);
        let replaced = replaced.filter(|r| !rollout_state(r.value.state()).is_final());
        stored.first_epoch = replaced.map_or(opening, |r| first_epoch(&r.value)).0;
        let since = replaced.map(|r| failures_since(&r.value));
        let last = documents.rollouts.get(&family.value.rollout);
        let led = last.and_then(|last| led_to(&last.value, stored.to));
        stored.way_back = led.map_or(0, |led| led.0);
        let kept = last.map(|last| kept(&documents, &last.value, &revision));
        let kept = kept.unwrap_or_default();
        for role in &mut stored.roles {
            role.way_back = kept.get(&role.role).map_or(0, |kept| kept.0);
        }
        // What has failed by the program before this one is a refusal.
        stored.failures_since = supersede::since(documents.epoch().next(), since).0;
        let mut writes = vec![
            put(table::ROLLOUT, stored.id.as_str(), version, &stored),
            put(table::FAMILY, stored.family.as_str(), family.version, &next),
        ];
        let Some(validated) = validated(&documents, &stored, drawn.versions) else {
            return Ok(()); // the next look finds why not
        };
        writes.push(validated);
        writes.extend(as_drawn);
        let replaced = replaced
            .zip(figures)
            .map(|(found, (ended_counts, window))| {
                let open = Doc {
                    version: found.version,
                    value: Arc::new(store::Rollout {
                        ended_counts,
                        window: Some(window),
                        ..store::Rollout::clone(&found.value)
                    }),
                };
                supersede_with(&open, State::Superseded, &stored, &stored.actor)
            });
        let (replaced, act): (Vec<_>, Vec<_>) = replaced.into_iter().unzip();
        writes.extend(replaced);
        (writes, act)
    };
    let replaces = !acts.is_empty();
    acts.push(act(
        "controller",
        "rollout.open",
        format!("rollout/{}", stored.id),
        stored.cause.clone(),
    ));
    let change = entry(writes, acts);
    cx.control_ledger.propose(change).await?;
    if replaces {
        cx.fence().await?;
    }
    drop_old_lists(cx, &stored).await
}

/// Ends an open rollout in favour of another one.
pub fn supersede_with(
    open: &Doc<store::Rollout>,
    next: State,
    by: &store::Rollout,
    actor: &str,
) -> (store::Write, store::Act) {
    let mut old = store::Rollout {
        state: stored_rollout_state(next).into(),
        ended_ms: now_ms(),
        ..store::Rollout::clone(&open.value)
    };
    let cause = Cause::Superseded {
        name: by.id.clone(),
        revision: by.to,
        actor: actor.to_owned(),
    };
    old.set_reasons([cause.into()]);
    super::evidence::drop_baselines(&mut old, &[]);
    let object = format!("rollout/{}", old.id);
    let act = act(actor, "rollout.supersede", object, old.cause.clone());
    (
        put(table::ROLLOUT, old.id.as_str(), open.version, &old),
        act,
    )
}

/// See [`supersede::way_back`].
pub fn led_to(last: &store::Rollout, to: u64) -> Option<RevisionNumber> {
    let state = match is_halted_in_rollback(last) {
        true => State::RolledBack, // as good as
        false => rollout_state(last.state()),
    };
    let last = supersede::Last {
        state,
        back: last.back,
        to: RevisionNumber(last.to),
        way_back: RevisionNumber::stored(last.way_back),
    };
    supersede::way_back(&last, RevisionNumber(to))
}

/// See [`supersede::kept`].
fn kept(
    documents: &Documents,
    last: &store::Rollout,
    next: &store::Revision,
) -> BTreeMap<String, RevisionNumber> {
    let (family, to) = (last.family.clone(), last.to);
    let Some(brought) = documents.revisions.get(&(family, to)) else {
        return BTreeMap::new(); // a family of this name that was deleted has left it
    };
    let before = last.roles.iter();
    let before = before.filter_map(|r| Some((r.role.clone(), RevisionNumber::stored(r.way_back)?)));
    let rollout = documents.domain(last);
    let ends = (RevisionNumber::stored(last.from), RevisionNumber(last.to));
    let names = renamed(&outlines(&brought.value), &outlines(next));
    supersede::kept(&rollout, ends, &before.collect(), &names)
}

/// The families from which agents are taken, as they were when the lists were drawn. They are stored as they are, so that
/// neither this nor a deactivation that has not seen the lists goes through after the other: a family that is deactivated
/// has nothing to give back.
fn previous_owners(
    lists: &[Vec<Member>],
    own: &str,
    families: &BTreeMap<String, Doc<store::Family>>,
) -> Vec<store::Write> {
    let taken = lists.iter().flatten().filter_map(|m| m.taken_from.as_ref());
    let previous_owners: BTreeSet<&str> = taken.map(|owner| owner.family.as_str()).collect();
    let foreign = previous_owners.into_iter().filter(|name| *name != own);
    let as_it_is = |name: &str| {
        let family = families.get(name)?;
        Some(put(table::FAMILY, name, family.version, &*family.value))
    };
    foreign.filter_map(as_it_is).collect()
}

fn wait_for_partitions(cx: &Context, rollout: &str) -> Result<(), ProposeError> {
    cx.waiting
        .write(rollout, vec![Waiting::StatusUnavailable.into()]);
    Ok(())
}

/// Syncs every partition. If one cannot be read, the rollout waits for it.
async fn can_read_all(cx: &Context, rollout: &str) -> bool {
    let unreadable = cx.sync_all().await;
    if !unreadable.is_empty() {
        cx.waiting
            .write(rollout, vec![Waiting::StatusUnavailable.into()]);
    }
    unreadable.is_empty()
}

/// Agents of which a person has said whose they are, and has not taken it back; by partition.
fn overrides(cx: &Context) -> Vec<BTreeSet<Uid>> {
    cx.gather(&Overridden).collect()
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

/// Has anything been taken back of what had been said? A list that was drawn before that lacks the way back that the agent
/// is owed again. What is said anew needs no other list: it goes before any.
fn any_taken_back(cx: &Context, before: &[BTreeSet<Uid>]) -> bool {
    let now = overrides(cx);
    before
        .iter()
        .zip(&now)
        .any(|(then, now)| !then.is_subset(now))
}

/// A rollout's lists, before they are stored.
struct Drawn {
    /// By partition, in uid order.
    lists: Vec<Vec<Member>>,
    /// What it is with them.
    rollout: Rollout,
    /// Versions of the collectors that the config was held against.
    versions: BTreeSet<String>,
}

/// Why no lists were drawn.
enum NotDrawn {
    /// A body cannot be read.
    Unreadable(partition::ledger::Fatal),
    /// The fleet is not what it was when the start was checked. Nothing was offered: a person looks again.
    Unfit(String),
}

/// Who is a member, and in which wave. Looks at every agent.
fn draw(
    cx: &Context,
    stored: &store::Rollout,
    family: &store::Family,
    revision: &store::Revision,
) -> Result<Drawn, NotDrawn> {
    let precedence = cx.control.read().precedence(revision);
    let found = preview::candidates(cx, &stored.family, precedence, revision);
    let (mut candidates, _) = found.map_err(NotDrawn::Unreadable)?;
    // Only a team's own rollout, with its preview and approvals, takes agents from another family.
    let is_taken = |it: &Candidate| {
        it.taken_from
            .as_ref()
            .is_some_and(|(from, _)| *from != stored.family)
    };
    // Pinned agents are exceptions in the overlay's certificate. As members, a family of them would halt every family.
    if !stored.parent.is_empty() {
        candidates
            .iter_mut()
            .for_each(|of| of.retain(|it| !is_taken(it) && !it.pinned));
    }
    let missing = revision_settings(family, revision).missing;
    if missing == components::Policy::Block
        && !stored.back
        && let Some(lacking) = preview::lacking(cx, &candidates)
    {
        return Err(NotDrawn::Unfit(lacking));
    }
    // What has ended while this one waited for its approvals is not continued.
    let replaced = cx.control.read().rollouts.get(&stored.supersedes).cloned();
    let is_open = replaced.is_some_and(|r| !rollout_state(r.value.state()).is_final());
    if stored.continues && is_open {
        preview::put_ahead(cx, &stored.supersedes, &mut candidates);
    }
    let plan = stored
        .plan
        .as_ref()
        .map_or_else(fleet::rollout::default_plan, plan_spec);
    let assignment =
        preview::assign(cx, &candidates, revision, &plan, stored.back).map_err(|error| {
            let why = format!("the fleet has changed: {}", partition::chain(&error));
            NotDrawn::Unfit(why)
        })?;
    let versions = versions(cx, &candidates);
    let list = |of: Vec<Candidate>| of.iter().filter_map(|c| member(c, &assignment)).collect();
    let lists: Vec<Vec<Member>> = candidates.into_iter().map(list).collect();
    Ok(Drawn {
        lists,
        rollout: assignment.rollout,
        versions,
    })
}

/// Is the rollout that this one replaces on its way back?
fn replaces_a_rollback(cx: &Context, stored: &store::Rollout) -> bool {
    let documents = cx.control.read();
    let replaced = documents.rollouts.get(&stored.supersedes);
    replaced.is_some_and(|r| rollout_state(r.value.state()) == State::RollingBack)
}

/// What is different from the preview that the start was bound to; none: nothing, or it was bound just now.
async fn is_unbound(cx: &Context, stored: &store::Rollout) -> Result<Option<String>, Unreadable> {
    // The child of an overlay's rollout has no preview of its own.
    if now_ms().saturating_sub(stored.created_ms) < BOUND_MS || !stored.parent.is_empty() {
        return Ok(None);
    }
    let before = preview::kept(&cx.control.read(), &stored.preview);
    let Some(before) = before else {
        return Ok(Some(format!("its preview {} is gone", stored.preview)));
    };
    let asked = api::PreviewRequest {
        family: stored.family.clone(),
        revision: stored.to,
        back: stored.back,
        ..api::PreviewRequest::default()
    };
    let shared = cx.clone();
    let plan = stored.plan.clone().unwrap_or_default();
    let made =
        partition::runtime::unblock(move || preview::make_with(&shared, &asked, plan_spec(&plan)));
    Ok(match made.await {
        Ok(Err(preview::Error::Unreadable(unreadable))) => return Err(unreadable),
        Ok(Ok(now)) if !now.against.is_empty() && !stored.back => Some(format!(
            "revision {} is against the rules for agents that it has now: {}",
            stored.to,
            now.against.join("; ")
        )),
        Ok(Ok(now)) => {
            let differences = preview::differences(&before, &now.kept);
            (!differences.is_empty()).then(|| {
                format!(
                    "the fleet is not what preview {} showed: {}",
                    before.id,
                    differences.join("; ")
                )
            })
        }
        Ok(Err(error)) => Some(partition::chain(&error)),
        // The task was stopped with the node: whoever comes next looks again.
        Err(_) => None,
    })
}

/// Gives each role its waves and its number of members.
fn enter(stored: &mut store::Rollout, revision: &store::Revision, drawn: &Drawn) {
    stored.absent = drawn.lists.iter().flatten().filter(|m| m.absent).count() as u64;
    let present = |list: &Vec<Member>| list.iter().filter(|m| !m.absent).count() as u64;
    stored.members_by_partition = drawn.lists.iter().map(present).collect();
    // The child of an overlay's rollout had no preview to put its roles in order.
    let position = |name: &str| drawn.rollout.roles.iter().position(|it| it.name == name);
    stored.roles.sort_by_key(|it| position(&it.role));
    for role in &mut stored.roles {
        let index = revision.roles.iter().position(|r| r.name == role.role);
        let members = drawn.lists.iter().flatten().filter(|m| !m.absent);
        role.members = members.filter(|m| Some(m.role as usize) == index).count() as u64;
        let planned = drawn.rollout.roles.iter().find(|r| r.name == role.role);
        if let Some(planned) = planned {
            role.wave_ends.clone_from(&planned.wave_ends);
            role.wave_specs.clone_from(&planned.wave_specs);
            role.continue_at = planned.continue_at;
        }
    }
}

/// Where the members of the replaced rollout stand, and how long they took.
fn final_counts(cx: &Context, replaced: &str) -> Option<(Vec<store::WaveCounts>, store::Window)> {
    let old = cx.control.read().rollouts.get(replaced).cloned()?;
    let counts = ended_counts(&observe(cx, &old.value));
    Some((counts, window::of(cx, &old.value)))
}

/// The revision with the versions of the collectors that it was checked against. None: it was rejected meanwhile, or is
/// gone.
fn validated(
    documents: &Documents,
    stored: &store::Rollout,
    versions: BTreeSet<String>,
) -> Option<store::Write> {
    let found = documents.revision(&stored.family, stored.to)?;
    if !found.value.rejected.is_empty() {
        return None;
    }
    let known: BTreeSet<String> = found.value.versions.iter().cloned().collect();
    let all: BTreeSet<String> = known.union(&versions).cloned().collect();
    let next = store::Revision {
        versions: all.iter().cloned().collect(),
        ..store::Revision::clone(&found.value)
    };
    let key = revision_key(&stored.family, stored.to);
    Some(store::Write {
        only_compare: all == known,
        ..put(table::REVISION, key, found.version, &next)
    })
}

/// Versions of those members whose build was held against the config.
fn versions(cx: &Context, candidates: &[Vec<Candidate>]) -> BTreeSet<String> {
    let query = |candidates: &Vec<Candidate>| {
        Versions(
            candidates
                .iter()
                .filter(|c| c.role.is_some())
                .map(|c| c.uid)
                .collect(),
        )
    };
    let queries: Vec<_> = candidates.iter().map(query).enumerate().collect();
    cx.scatter(&queries)
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

/// The distinct versions of those of these agents that name their build.
#[derive(serde::Serialize, serde::Deserialize)]
struct Versions(Vec<Uid>);

partition::client::register!(Versions, "versions");

impl Query for Versions {
    type Reply = BTreeSet<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = self.0.iter().filter_map(|uid| columns.rows.get(uid));
        let versions: BTreeSet<&str> = rows
            .filter(|row| row.build.is_some())
            .filter_map(|row| row.get("service.version"))
            .collect();
        versions.into_iter().map(str::to_owned).collect()
    }
}

/// The family's earlier lists have told where their members stand until now; the new one decides for them.
async fn drop_old_lists(cx: &Context, stored: &store::Rollout) -> Result<(), ProposeError> {
    let old: Vec<String> = {
        let documents = cx.control.read();
        let all = documents.rollouts.values().map(|r| &r.value);
        let old = all.filter(|r| r.family == stored.family && r.id != stored.id);
        old.map(|r| r.id.clone()).collect()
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

/// Members that do not change count with the last wave: they are nobody's canary.
fn member(candidate: &Candidate, assignment: &Assignment) -> Option<Member> {
    let index = candidate.role.or(candidate.absent_from)?;
    let role = assignment.roles.get(index as usize);
    let waves = role.map_or(0, |role| role.ends.len());
    let last = u32::try_from(waves.saturating_sub(1)).unwrap_or(0);
    Some(Member {
        uid: candidate.uid.as_bytes().to_vec(),
        role: index,
        absent: candidate.absent_from.is_some(),
        succession: None,
        wave: assignment
            .placed
            .get(&candidate.uid)
            .copied()
            .unwrap_or(last),
        unchanged: candidate.unchanged,
        unreachable: !candidate.reachable,
        taken_from: candidate
            .taken_from
            .clone()
            .map(|(family, role)| store::Owner { family, role }),
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use partition::ledger::Mirror;
    use state::inventory::Index;

    #[test]
    fn lists_are_drawn_again_when_a_word_was_taken_back_meanwhile_and_not_when_one_was_said() {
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
        assert!(before.is_subset(&more), "two words more");
        let taken_back = said(&[(1, 0), (2, 11), (3, 9)]);
        assert!(!before.is_subset(&taken_back));
    }
}
