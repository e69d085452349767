//! The families of an overlay's rollout as the API shows them.

use control::revisions::overlay_progress::{
    ParentProgress, is_urgent, listed, newest_children, results,
};
use fleet::bucket::{Bucket, Counts};
use fleet::reasons::{Located, Waiting};
use fleet::rollout::State;
use otelconfig::add::overlay::stages::{self, Status};
use partition::control::{Documents, rollout_state};
use proto::api::{self, FamilyStatus};
use proto::store::{self, OverlayFamily};

use super::waves::counts_view;
use crate::Api;

impl Api {
    /// The manual checks that a parent's children wait for, each once. Empty for any other rollout.
    pub(super) fn manual_checks_of_children(
        &self,
        parent: &store::Rollout,
    ) -> Vec<Located<Waiting>> {
        let mut checks = Vec::new();
        for child in listed(parent).iter().flat_map(OverlayFamily::children) {
            for waiting in self.node.waiting.of(child) {
                if matches!(
                    waiting.reason,
                    Waiting::ManualApproval { .. } | Waiting::Promotion
                ) && !checks.contains(&waiting)
                {
                    checks.push(waiting);
                }
            }
        }
        checks
    }

    /// The difference for which one of a parent's children has paused. `None` for any other rollout.
    pub(super) fn question_of_children(&self, parent: &store::Rollout) -> Option<Located<Waiting>> {
        let documents = self.node.control.read();
        question(newest_children(&documents, parent).map(|it| &*it.value)).map(Into::into)
    }

    /// The fields of a parent that come from its families.
    pub(super) fn count_families(
        &self,
        parent: &store::Rollout,
        figures: &super::Figures,
    ) -> api::Rollout {
        let documents = &self.node.control.shared();
        let progress = ParentProgress::new(documents, parent);
        let families = progress.families_with_new_children();
        let mut statuses = progress.for_stages(&families);
        let has_ended = rollout_state(parent.state()).is_final();
        let (mut total, mut failed, mut errors) = (Counts::default(), 0, Vec::new());
        let (mut shown, mut waiting) = (Vec::new(), 0);
        for (family, status) in families.iter().zip(&mut statuses) {
            if has_ended {
                status.status = final_status(parent, family, progress.child(family));
            }
            let mut view = family_view(documents, &progress, parent, family, status.status);
            let children = progress.children(family).filter(|it| it.prepared);
            let counted =
                Vec::from_iter(children.filter_map(|it| Some((it, figures.counted.get(&it.id)?))));
            if !counted.is_empty() {
                view.members = 0;
            } else if !status.status.is_settled() {
                waiting += family.agents;
            }
            for (child, counted) in counted {
                let counts = counted.observed.total();
                if view.status() == FamilyStatus::Running && view.rollout == child.id {
                    let waiting = self.node.waiting.of(&child.id);
                    view.detail = waiting.first().map(ToString::to_string).unwrap_or_default();
                }
                add_counts(&mut view, child, &counts);
                total.merge(&counts);
                errors.extend(
                    super::errors(child, &[])
                        .into_iter()
                        .filter(|_| view.failed > 0),
                );
            }
            failed += view.failed;
            shown.extend((status.status != Status::Gone).then_some(view));
        }
        let mut total = counts_view(&total);
        (total.members, total.waiting) = (total.members + waiting, total.waiting + waiting);
        let overlay = api::OverlayProgress {
            families: shown,
            stage: stages::next(&statuses, is_urgent(parent)).stage,
            stages: stages::sizes(&statuses, is_urgent(parent)),
            tests: vec![],
            removal: documents
                .overlay(&parent.family, parent.to)
                .is_some_and(|it| it.is_removal()),
        };
        api::Rollout {
            total: Some(total),
            failed,
            errors,
            overlay: Some(overlay),
            ..api::Rollout::default()
        }
    }
}

/// One promotion answers all children, so only the first is quoted.
fn question<'a>(children: impl Iterator<Item = &'a store::Rollout>) -> Option<Waiting> {
    let mut asking = children.filter_map(|it| Some((&it.family, it.question()?)));
    let (family, first) = asking.next()?;
    let others = match asking.count() {
        0 => String::new(),
        1 => ", and 1 other family has paused too".to_owned(),
        others => format!(", and {others} other families have paused too"),
    };

    let detail = format!("{} in family {family}{others}", first.detail);
    Some(Waiting::Difference { detail })
}

fn add_counts(view: &mut api::FamilyProgress, child: &store::Rollout, counts: &Counts) {
    view.members += counts.members();
    view.failed += super::failed(child, counts);
    view.converged += counts.of(Bucket::Unchanged);
    if view.status() == FamilyStatus::RolledBack && child.roll_back.is_some() {
        if view.rollout == child.id {
            view.revision = child.from;
        }
        view.converged += counts.of(Bucket::Returned) + counts.of(Bucket::Waiting);
    } else {
        view.converged += counts.of(Bucket::Converged);
    }
}

pub(super) fn tests(parent: &store::Rollout) -> Vec<api::LeakTestResult> {
    listed(parent).iter().flat_map(results).collect()
}

/// The families of an ended rollout may have moved on, so their stable revisions say nothing about it.
fn final_status(
    parent: &store::Rollout,
    family: &OverlayFamily,
    child: Option<&store::Rollout>,
) -> Status {
    match (
        rollout_state(parent.state()),
        child.map(|it| rollout_state(it.state())),
    ) {
        _ if !family.skipped_by.is_empty() => Status::Skipped,
        (State::Completed | State::RolledBack, _) | (_, Some(State::Completed)) => Status::Done,
        (_, Some(_)) => Status::Failed,
        (_, None) => Status::Pending,
    }
}

fn family_view(
    documents: &Documents,
    progress: &ParentProgress<'_>,
    parent: &store::Rollout,
    family: &OverlayFamily,
    status: Status,
) -> api::FamilyProgress {
    let child = progress.child(family);
    let cause = || child.map(|it| it.cause.clone()).unwrap_or_default();
    let is_returning = parent.roll_back.is_some();
    let (status, detail) = match (status, child.map(|it| rollout_state(it.state()))) {
        (Status::Skipped, _) => (FamilyStatus::Skipped, family.skip_reason.clone()),
        (Status::Busy, _) => (
            FamilyStatus::Busy,
            progress.waits_for(family).unwrap_or_default(),
        ),
        (Status::Failed, _) if !family.error.is_empty() => {
            (FamilyStatus::Stopped, family.error.clone())
        }
        (Status::Failed, _) | (Status::Open, Some(State::Halted | State::Paused)) => {
            (FamilyStatus::Stopped, cause())
        }
        (Status::Open, Some(State::RollingBack)) => (FamilyStatus::RollingBack, cause()),
        (Status::Open | Status::Pending, _) if is_returning => {
            (FamilyStatus::RollingBack, String::new())
        }
        (Status::Open, _) => (FamilyStatus::Running, String::new()),
        (Status::Done, _) if is_returning => (FamilyStatus::RolledBack, String::new()),
        (Status::Done, _) => (FamilyStatus::Done, String::new()),
        (Status::Pending | Status::Gone, _) => (FamilyStatus::Pending, String::new()),
    };
    api::FamilyProgress {
        family: family.family.clone(),
        owner: documents
            .families
            .get(&family.family)
            .map(|it| it.value.owner.clone())
            .unwrap_or_default(),
        status: status.into(),
        detail,
        stage: family.stage,
        rollout: child.map_or(&family.child, |it| &it.id).clone(),
        revision: child.map_or(0, |it| it.to),
        members: family.agents,
        skipped_by: family.skipped_by.clone(),
        ..api::FamilyProgress::default()
    }
}

#[cfg(test)]
mod tests {
    use fleet::reasons::Cause;

    use super::*;

    #[test]
    fn a_parent_asks_for_the_children_that_have_paused_for_a_difference() {
        let child = |family: &str, state: store::RolloutState, cause: &Cause| {
            let mut child = store::Rollout {
                family: family.into(),
                state: state.into(),
                ..Default::default()
            };
            child.set_reasons([cause.clone().into()]);
            child
        };
        let unexplained = Cause::Unexplained {
            detail: "Source otlp fell".into(),
        };
        let stuck = Cause::NoProgress { duration_ms: 1 };
        let children = [
            child("db", store::RolloutState::Paused, &stuck),
            child("edge", store::RolloutState::Halted, &unexplained),
            child("web", store::RolloutState::Paused, &unexplained),
            child("shop", store::RolloutState::Paused, &unexplained),
        ];

        assert_eq!(question(children[..2].iter()), None);
        let detail = "Source otlp fell in family web, and 1 other family has paused too".into();
        assert_eq!(
            question(children.iter()),
            Some(Waiting::Difference { detail })
        );
    }

    #[test]
    fn a_family_that_was_open_at_the_rollback_shows_the_revision_that_it_runs() {
        let child = store::Rollout {
            from: 1,
            to: 2,
            roll_back: Some(Default::default()),
            ..Default::default()
        };
        let mut view = api::FamilyProgress {
            status: FamilyStatus::RolledBack.into(),
            ..Default::default()
        };
        let mut counts = Counts::default();
        for bucket in [Bucket::Returned, Bucket::Waiting, Bucket::Left] {
            counts.add(bucket);
        }
        add_counts(&mut view, &child, &counts);
        assert_eq!((view.revision, view.converged, view.members), (1, 2, 3));
    }
}
