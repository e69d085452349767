//! When a rollout may start, by hand or from an apply.

use fleet::rollout::{default_plan, quick_plan, urgent_plan};
use partition::control::plan_to_store;

use super::*;
use crate::ops::activate::{is_due, not_started};
use crate::ops::start::check_preview;
use crate::preview::Preview;

/// Of revision 2, for three agents that the family already owns.
fn preview() -> Preview {
    Preview {
        ends_masking: None,
        outlines: Default::default(),
        revision: Default::default(),
        overlay: None,
        shown: api::PreviewResponse {
            revision: 2,
            members: 3,
            owned: 3,
            ..Default::default()
        },
        takeovers: vec![],
        blocked: None,
        rollout: Documents::default().domain(&store::Rollout::default()),
        against: vec![],
        kept: store::Preview {
            members: vec![vec![1], vec![2], vec![3]],
            ..Default::default()
        },
    }
}

fn check(preview: &Preview, back: bool) -> Result<()> {
    let request = api::StartRolloutRequest {
        family: "web".into(),
        back,
        ..Default::default()
    };
    Ok(check_preview(&request, preview)?)
}

#[test]
fn problems_with_agents_refuse_a_start_but_not_a_rollback() {
    assert!(check(&preview(), false).is_ok());
    let refusal = |edit: fn(&mut Preview)| {
        let mut preview = preview();
        edit(&mut preview);
        check(&preview, true).unwrap();
        failure!(Refused, check(&preview, false))
    };
    assert_eq!(
        refusal(|it| it.blocked = Some("1 agent lacks processor redaction".into())),
        "family web cannot be rolled out while agents lack components: 1 agent lacks processor redaction"
    );
    assert_eq!(
        refusal(|it| it.against = vec!["1 agent has no version".into()]),
        "web revision 2 cannot be rolled out to the agents that it now matches: 1 agent has no version; apply a \
         revision that corrects this, or exclude those agents in its selectors"
    );
    assert_eq!(
        refusal(|it| it.shown.conflicts = vec!["host-1: agent, edge".into()]),
        "two roles match the same agent: host-1: agent, edge; make the selectors of family web mutually exclusive"
    );
}

#[test]
fn an_activation_that_needs_reach_prints_the_complete_command() {
    let takeover = Preview {
        takeovers: vec![("db".into(), 2)],
        ..preview()
    };
    assert_eq!(
        not_started(&check(&takeover, false).unwrap_err(), "web", "quick"),
        "to reach 3 agents and take agents over from db, add `reach: {upTo: 3, from: [db]}` to its metadata, or after the apply \
         run `muster rollout start web --plan quick --reach 3`"
    );
}

fn due(fleet: &Fleet, is_new: bool) -> Result<bool, String> {
    is_due(&fleet.documents, "web", is_new).map_err(|refusal| refusal.to_string())
}

#[test]
fn an_apply_starts_a_revision_that_is_new_or_was_never_tried() {
    let mut fleet = Fleet::default();
    assert_eq!(due(&fleet, false), Ok(false));
    fleet.sync(&[family("web", "a")], "c1");
    assert_eq!(
        [due(&fleet, true), due(&fleet, false)],
        [Ok(true), Ok(true)]
    );
    fleet.rollout("ro-1", "web", 1, RolloutState::Running);
    assert_eq!(due(&fleet, false), Ok(false));
    fleet.rollout("ro-1", "web", 1, RolloutState::RolledBack);
    assert_contains(
        due(&fleet, false).unwrap_err(),
        &[
            "its rollout ro-1 was rolled back",
            "`muster rollout start web`",
        ],
    );
    fleet.make_stable("web", 1);
    assert_eq!(due(&fleet, false), Ok(false));
    // The start of revision 2 was refused because revision 1 was rolling back.
    fleet.sync(&[family("web", "b")], "c2");
    fleet.rollout("ro-2", "web", 1, RolloutState::RollingBack);
    assert_eq!(due(&fleet, false), Ok(true));
    fleet.rollout("ro-3", "web", 2, RolloutState::AwaitingApproval);
    assert_eq!(
        [due(&fleet, true), due(&fleet, false)],
        [Ok(true), Ok(false)]
    );
}

#[test]
fn an_apply_does_not_replace_a_rollout_that_an_operator_stopped_or_sent_back() {
    let mut fleet = Fleet::default();
    fleet.sync(&[family("web", "a")], "c1");
    fleet.rollout("ro-1", "web", 1, RolloutState::Halted);
    fleet.edit_rollout("ro-1", |it| it.back = true);
    assert_contains(
        due(&fleet, true).unwrap_err(),
        &["rollout ro-1 is returning family web to an earlier revision"],
    );
    fleet.edit_rollout("ro-1", |it| (it.back, it.held_by_person) = (false, true));
    let halted = ["rollout ro-1 was halted by an operator: check the cause"];
    assert_contains(due(&fleet, true).unwrap_err(), &halted);
    fleet.rollout("ro-2", "web", 1, RolloutState::AwaitingApproval);
    assert_contains(due(&fleet, true).unwrap_err(), &halted);
}

#[test]
fn an_apply_restarts_a_rollout_that_awaits_approval_of_an_outdated_plan() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    let careful = plan_to_store("careful", &default_plan());
    fleet.put(&careful);
    fleet.rollout("ro-1", "web", 1, RolloutState::AwaitingApproval);
    fleet.edit_rollout("ro-1", |it| it.plan = Some(careful));
    assert_eq!(due(&fleet, false), Ok(false));
    fleet.put(&plan_to_store("careful", &urgent_plan()));
    assert_eq!(due(&fleet, false), Ok(true));
}

#[test]
fn an_applied_quick_plan_replaces_the_built_in_one_until_it_is_deleted() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    fleet.rollout("ro-1", "web", 1, RolloutState::AwaitingApproval);
    fleet.edit_rollout("ro-1", |it| {
        it.plan = Some(plan_to_store("quick", &quick_plan()))
    });
    assert_eq!(due(&fleet, false), Ok(false));

    fleet.apply(&[plan("quick", "2s")]);
    let own = fleet.documents.plan("quick").unwrap();
    assert_eq!(own.waves[0].soak_ms, 2_000);
    assert_eq!(due(&fleet, false), Ok(true));

    fleet.edit_rollout("ro-1", |it| it.plan = Some(plan_to_store("quick", &own)));
    fleet.documents.plans.remove("quick");
    assert_eq!(fleet.documents.plan("quick"), Some(quick_plan()));
    assert_eq!(due(&fleet, false), Ok(true));
}
