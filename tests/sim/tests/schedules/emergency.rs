//! Masking in a family that has an open rollout.

use control::controller::Verb;
use control::leaks::Request;
use control::ops;
use fleet::desired_state::PinTarget;
use proto::api;
use proto::store::RolloutState::{
    AwaitingApproval, Completed, Halted, Paused, RolledBack, Running,
};
use sim::quarter::{MANIFESTS, OVERLAY};

use super::operations::{promote, steer};
use super::world::{World, run};

/// Family `app-1` has one of four collectors on release r1, and waits for a promotion.
async fn hold(world: &mut World<'_>) -> String {
    let held = world.release(1, "held").await.unwrap();
    world.pass(20).await;
    assert_eq!(world.runs(1), ["logs", "logs", "logs", "r1"]);
    held.id
}

/// The releases that any collector of `app-1` runs without masking.
fn unmasked(world: &World<'_>) -> usize {
    world.runs(1).iter().filter(|it| !it.ends_with('*')).count()
}

/// Until the child for the held canary has masked it, and the other is still running.
async fn mask_the_canary(world: &mut World<'_>) {
    world.start_masking("[email]").await.unwrap();
    while !world.runs(1).contains(&"r1*".to_owned()) {
        assert_eq!(world.rollout(OVERLAY).ended_ms, 0);
        world.pass(2).await;
    }
}

#[test]
fn a_held_canary_is_masked_as_fast_as_any_family_and_goes_on_from_there() {
    let without = run(1, async |world| world.mask("[email]").await.unwrap());
    run(1, async |world| {
        let id = hold(world).await;
        let seconds = world.mask("[email]").await.unwrap();
        assert!(
            seconds <= without + 2,
            "{seconds} s, and {without} s without it"
        );

        world.pass(60).await;
        assert_eq!(world.runs(1), ["logs*", "logs*", "logs*", "r1*"]);
        let held = world.rollout("app-1");
        assert_eq!(
            (held.state(), &held.id, held.roles[0].open_waves),
            (Running, &id, 1)
        );

        promote(world, "app-1").await.unwrap();
        world.finish("app-1", Completed).await.unwrap();
        assert_eq!(world.runs(1), ["r1*"; 4]);
        assert_eq!(*world.documents().last_completed("app-1").unwrap().id, id);
    });
}

#[test]
fn a_canary_in_a_role_that_only_the_held_rollout_has_is_masked_too() {
    run(9, async |world| {
        let rename = |it: String| it.replace("name: agent", "name: edge");
        world.apply_release(1, rename).await.unwrap();
        world.start("app-1", "held").await.unwrap();
        world.pass(20).await;
        assert_eq!(world.runs(1), ["logs", "logs", "logs", "r1"]);

        world.company.apply(MANIFESTS).await;
        let request = api::PreviewRequest {
            family: OVERLAY.to_owned(),
            plan: "sim".to_owned(),
            ..Default::default()
        };
        let preview = Box::pin(ops::preview(&world.company.cx, request)).await;
        assert_eq!(preview.unwrap().overlay.unwrap().escapes, []);

        world.mask("[email]").await.unwrap();
        assert_eq!(world.runs(1), ["logs*", "logs*", "logs*", "r1*"]);
        promote(world, "app-1").await.unwrap();
        world.finish("app-1", Completed).await.unwrap();
        assert_eq!(world.runs(1), ["r1*"; 4]);
    });
}

#[test]
fn a_stopped_rollout_stays_stopped_and_rolls_back_to_masking() {
    for (verb, state) in [(Verb::Pause, Paused), (Verb::Halt, Halted)] {
        run(2, async |world| {
            hold(world).await;
            steer(world, "app-1", verb).await.unwrap();
            world.mask("[email]").await.unwrap();
            assert_eq!(world.runs(1), ["logs*", "logs*", "logs*", "r1*"]);
            assert_eq!(world.rollout("app-1").state(), state);

            steer(world, "app-1", Verb::RollBack).await.unwrap();
            world.finish("app-1", RolledBack).await.unwrap();
            assert_eq!(world.runs(1), ["logs*"; 4]);
        });
    }
}

#[test]
fn a_rollback_during_the_masking_does_not_wait_and_unmasks_no_collector() {
    run(3, async |world| {
        hold(world).await;
        mask_the_canary(world).await;
        steer(world, "app-1", Verb::RollBack).await.unwrap();

        for _ in 0..10 {
            let before = unmasked(world);
            world.pass(2).await;
            assert!(unmasked(world) <= before, "{:?}", world.runs(1));
        }
        assert_eq!(world.rollout("app-1").state(), RolledBack);
        world.finish(OVERLAY, Completed).await.unwrap();
        assert_eq!(world.runs(1), ["logs*"; 4]);
    });
}

#[test]
fn a_promotion_during_the_masking_spreads_nothing_unmasked() {
    run(4, async |world| {
        hold(world).await;
        mask_the_canary(world).await;
        promote(world, "app-1").await.unwrap();

        world.finish("app-1", Completed).await.unwrap();
        assert_eq!(world.runs(1), ["r1*"; 4]);
        assert_eq!(
            world.ran.iter().filter(|it| it.1 == "r1" && !it.2).count(),
            1
        );
    });
}

#[test]
fn a_rollback_of_the_masking_leaves_the_held_rollout_as_it_was() {
    run(5, async |world| {
        let id = hold(world).await;
        mask_the_canary(world).await;
        steer(world, OVERLAY, Verb::RollBack).await.unwrap();
        world.finish(OVERLAY, RolledBack).await.unwrap();
        assert_eq!(world.runs(1), ["logs", "logs", "logs", "r1"]);

        steer(world, &id, Verb::RollBack).await.unwrap();
        world.finish("app-1", RolledBack).await.unwrap();
        assert_eq!(world.runs(1), ["logs"; 4]);
    });
}

#[test]
fn a_later_release_takes_the_masked_canary_along_in_its_own_waves() {
    run(6, async |world| {
        hold(world).await;
        world.mask("[email]").await.unwrap();
        world.release(1, "held").await.unwrap();
        world.pass(20).await;
        let updated = world.runs(1).iter().filter(|it| *it != "logs*").count();
        assert!(
            world.runs(1).contains(&"r2*".to_owned()) && updated <= 2,
            "{:?}",
            world.runs(1)
        );

        steer(world, "app-1", Verb::RollBack).await.unwrap();
        world.finish("app-1", RolledBack).await.unwrap();
        assert_eq!(world.runs(1), ["logs*"; 4]);
    });
}

#[test]
fn a_rollout_that_awaits_approval_gets_the_masking_and_keeps_its_approvals() {
    run(7, async |world| {
        world
            .apply_release(1, |it| it.replace("  roles:", "  approvals: 1\n  roles:"))
            .await
            .unwrap();
        assert_eq!(
            world.start("app-1", "sim").await.unwrap().state(),
            AwaitingApproval
        );
        world.mask("[email]").await.unwrap();
        assert_eq!(world.runs(1), ["logs*"; 4]);

        let request = proto::api::ApproveRequest {
            family: "app-1".to_owned(),
            ..Default::default()
        };
        control::ops::approval::approve(&world.company.cx, &request, "reviewer")
            .await
            .unwrap();
        world.finish("app-1", Completed).await.unwrap();
        assert_eq!(world.runs(1), ["r1*"; 4]);
        assert!(!world.ran.iter().any(|it| it.1 == "r1" && !it.2));
    });
}

#[test]
fn the_report_counts_the_collectors_that_do_not_mask_yet() {
    run(8, async |world| {
        world.start_masking("[email]").await.unwrap();
        steer(world, OVERLAY, Verb::Pause).await.ok();
        world.pass(2).await;
        let leaks = control::leaks::of(
            &world.company.cx,
            &world.documents(),
            "pii",
            &Request::default(),
        );

        let unmasked: usize = (0..3)
            .map(|it| {
                world
                    .runs(it)
                    .iter()
                    .filter(|it| !it.ends_with('*'))
                    .count()
            })
            .sum();
        let verdict = leaks.unwrap().verdict;
        assert_eq!(
            verdict.headline,
            format!("Unknown: {unmasked} of 12 collectors do not mask yet")
        );
        assert!(
            unmasked >= 8 && verdict.protected_share.is_none(),
            "{verdict:?}"
        );
        assert!(
            verdict
                .notes
                .iter()
                .any(|it| it.text.contains("4 in app-2")),
            "{verdict:?}"
        );
    });
}

#[test]
fn a_restart_of_the_overlay_masks_the_agents_of_a_pin_that_has_ended() {
    for is_held in [false, true] {
        run(9, async |world| {
            let cx = &world.company.cx.clone();
            if is_held {
                hold(world).await;
            }
            let request = api::SetPinRequest {
                name: "all".to_owned(),
                family: "app-1".to_owned(),
                selector: "app = app-1".to_owned(),
                reason: "a test".to_owned(),
                until_ms: sim::time::wall_ms() + 3_600_000,
                ..Default::default()
            };
            let target = PinTarget::Selected(request.selector.parse().unwrap());
            ops::pins::set(cx, &request, &target, "operator", |_, _| None)
                .await
                .unwrap();
            world.mask("[email]").await.unwrap();
            assert_eq!(unmasked(world), 4);

            let request = api::RemovePinRequest {
                name: "all".to_owned(),
                ..Default::default()
            };
            ops::pins::remove(cx, &request, "operator").await.unwrap();
            world.pass(4).await;
            world.mask("[email]").await.unwrap();
            world.pass(20).await;

            let canary = if is_held { "r1*" } else { "logs*" };
            assert_eq!(world.runs(1), ["logs*", "logs*", "logs*", canary]);
            if is_held {
                promote(world, "app-1").await.unwrap();
                world.finish("app-1", Completed).await.unwrap();
                assert_eq!(world.runs(1), ["r1*"; 4]);
            }
        });
    }
}
