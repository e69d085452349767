//! Composes and starts the children of an overlay's rollout in one family.

use fleet::reasons::Cause;
use fleet::rollout::{PlanSpec, rollback_plan};
use otelconfig::add::overlay::stages::Status;
use partition::control::{files, plan_to_store};
use partition::ledger::{act, now_ms, put, table};
use prost::Message;
use proto::store::{self, Entry, OverlayFamily, RolloutState};

use crate::context::Context;
use crate::preview::overlay::{composed, test};
use crate::preview::short_id;
use crate::revisions::overlay_progress::{Base, ParentProgress, list_child, results};
use crate::rollout::evidence::checks_leaks;

/// A revision that agents run, with the version of the overlay that they are to get.
struct Composed {
    base: Base,
    from: u64,
    revision: store::Revision,
}

/// Adds the family's due children to `change`, or sets the family's error. Returns whether it had to run leak tests.
pub(super) async fn start(
    cx: &Context,
    progress: &ParentProgress<'_>,
    family: &mut OverlayFamily,
    stage: u32,
    change: &mut Entry,
) -> bool {
    let all = match compose(progress, family) {
        Ok(all) => all,
        Err(why) => {
            family.error = why;
            return false;
        }
    };

    let mut has_tested = false;
    for composed in &all {
        has_tested |= run_tests(cx, progress, family, composed).await;
    }

    if family.error.is_empty() && !all.is_empty() {
        add_children(progress, family, &all, change);
        family.retry = false;
        if progress.parent.roll_back.is_none() {
            family.stage = stage;
        }
    }
    has_tested
}

/// The stable revision comes first, so that the target's new number is the higher one, as before.
fn compose(progress: &ParentProgress<'_>, family: &OverlayFamily) -> Result<Vec<Composed>, String> {
    let mut all: Vec<Composed> = Vec::new();
    for base in [Base::Stable, Base::Target] {
        let is_due = progress.status_of(family, base) == Status::Pending;
        let Some(from) = progress.revision(family, base).filter(|_| is_due) else {
            continue;
        };

        let mut revision = composed(progress, family, from)?;
        // Each revision that is not stored yet is given the same free number.
        if all
            .iter()
            .any(|it| it.revision.number == revision.number && it.from != from.number)
        {
            revision.number += 1;
        }
        all.push(Composed {
            base,
            from: from.number,
            revision,
        });
    }
    Ok(all)
}

/// Sets the family's error if a test fails. Returns whether a collector ran.
async fn run_tests(
    cx: &Context,
    progress: &ParentProgress<'_>,
    family: &mut OverlayFamily,
    Composed { base, revision, .. }: &Composed,
) -> bool {
    // The preview has tested the stable revision, unless that has changed since or the family is new.
    if progress.parent.roll_back.is_some() || is_tested(family, revision) {
        return false;
    }

    let (results, failure) = test(cx, progress.documents, &progress.parent.family, revision).await;
    if *base == Base::Stable {
        family.tests = results.iter().map(|it| it.encode_to_vec().into()).collect();
    }
    if let Some(failure) = failure.filter(|_| !progress.is_return(family)) {
        family.error = failure;
    }
    results.iter().any(|it| it.binary.is_some())
}

/// Whether every role's config has stored results, and none of them is a failure.
fn is_tested(family: &OverlayFamily, revision: &store::Revision) -> bool {
    let results: Vec<_> = results(family).collect();
    let has_result = |role: &store::Role| {
        let hash = files::delivery(&role.config).to_hex();
        results
            .iter()
            .any(|it| it.role == role.name && it.delivery_hash == hash)
    };
    revision.roles.iter().all(has_result)
        && results
            .iter()
            .all(|it| it.outcome() != proto::api::TestOutcome::Failed)
}

/// The write of the family conflicts with any start or apply that this snapshot has missed.
fn add_children(
    progress: &ParentProgress<'_>,
    family: &mut OverlayFamily,
    all: &[Composed],
    change: &mut Entry,
) {
    let documents = progress.documents;
    let name = family.family.clone();
    let Some(head) = documents.families.get(&name) else {
        return;
    };

    let mut next = store::Family::clone(&head.value);
    let mut stored = 0;
    for composed in all {
        let child = child_of(progress, family, composed);
        list_child(family, &child);
        if child.beside.is_empty() {
            next.target = child.to;
        }
        if documents.numbered(&name, child.to).is_none()
            && std::mem::replace(&mut stored, child.to) != child.to
        {
            let revision = store::Revision {
                author: child.actor.clone(),
                ..composed.revision.clone()
            };
            documents.put_revision(revision, &mut change.writes);

            let detail = format!(
                "new revision: revision {}, composed from revision {} for rollout {} of {}",
                child.to, child.from, child.parent, progress.parent.family
            );
            let object = format!("family/{name}");
            change
                .acts
                .push(act(&child.actor, "family.compose", object, detail));
        }

        let detail = format!(
            "family {name} revision {}, composed from revision {} for rollout {}",
            child.to, child.from, child.parent
        );
        let object = format!("rollout/{}", child.id);
        change
            .acts
            .push(act("controller", "rollout.start", object, detail));
        change
            .writes
            .push(put(table::ROLLOUT, child.id.as_str(), 0, &child));
    }
    change
        .writes
        .push(put(table::FAMILY, name.as_str(), head.version, &next));
}

fn child_of(
    progress: &ParentProgress<'_>,
    family: &OverlayFamily,
    Composed {
        base,
        from,
        revision,
    }: &Composed,
) -> store::Rollout {
    let (documents, parent) = (progress.documents, progress.parent);
    let role = |role: &store::Role| store::RoleProgress {
        role: role.name.clone(),
        ..store::RoleProgress::default()
    };
    let mut child = store::Rollout {
        id: format!("ro-{:011x}-{}", now_ms(), short_id()),
        parent: parent.id.clone(),
        beside: progress
            .beside(family)
            .map(|it| it.id.clone())
            .unwrap_or_default(),
        updates_target: *base == Base::Target,
        family: revision.family.clone(),
        from: *from,
        to: revision.number,
        plan: match parent.roll_back {
            Some(_) => Some(plan_to_store("rollback", &undo_plan())),
            None => parent.plan.clone(),
        },
        state: RolloutState::Planned.into(),
        actor: parent.actor.clone(),
        roles: revision.roles.iter().map(role).collect(),
        created_ms: now_ms(),
        opening_epoch: documents.epoch().0,
        back: progress.is_return(family),
        skipped_regions: parent.skipped_regions.clone(),
        flow_by_default: state::control::metrics_interval_ms(revision).is_some(),
        checks_leaks: parent.roll_back.is_none()
            && checks_leaks(documents, revision, &parent.family),
        ..store::Rollout::default()
    };

    child.set_reasons([Cause::Requested {
        actor: parent.actor.clone(),
    }
    .into()]);
    child
}

/// One canary, then all agents. Like the rollback of a family's own rollout, it does not soak.
fn undo_plan() -> PlanSpec {
    let mut plan = rollback_plan();
    for wave in &mut plan.waves {
        wave.soak_ms = 0;
    }
    plan
}
