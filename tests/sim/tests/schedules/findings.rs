//! Statements that were once wrong, each with the right one.

use control::ops;
use proto::api;
use proto::store::RolloutState;
use sim::quarter::{LOCAL_PIPELINE, MANIFESTS};
use sim::time::wall_ms;

use super::history::Link;
use super::judge::{self, statement};
use super::operations::{ROLLING_STEP_S, happen, pin};
use super::world::{Operator, World, run};

/// Returns a time at which a period can begin.
async fn masked(world: &mut World<'_>) -> u64 {
    world.mask("[email]").await.unwrap();
    world.pass(70).await;
    wall_ms()
}

/// Each as `Exposed pinned: host-1`, with `…` if it goes on.
fn incidents(world: &World<'_>, since_ms: u64) -> Vec<String> {
    let all = world.company.leaks(since_ms).verdict.incidents.into_iter();
    Vec::from_iter(all.map(|it| {
        // A pod's name is its uid.
        let names = it.agents.iter().map(|it| {
            if it.name.starts_with("host-") {
                &*it.name
            } else {
                "a pod"
            }
        });
        let more = if it.ongoing { " …" } else { "" };
        format!(
            "{:?} {}: {}{more}",
            it.protection(),
            it.cause,
            Vec::from_iter(names).join(" ")
        )
    }))
}

fn headline(world: &World<'_>) -> String {
    world.company.leaks(0).verdict.headline
}

#[test]
fn a_workload_that_vanishes_is_unknown_from_its_goodbye_until_it_returns() {
    run(1, async |world| {
        let since_ms = masked(world).await;
        let left_ms = wall_ms();
        happen(world, "roll a chart back", 1).await;
        world.pass(58 - ROLLING_STEP_S).await;
        assert_eq!(
            headline(world),
            "Unknown: all pods of prod/otel/agent-1 have left, and none has replaced them"
        );
        assert_eq!(
            incidents(world, since_ms),
            ["Unknown vanished: a pod a pod …"]
        );
        assert!(
            world.company.leaks(since_ms).verdict.incidents[0]
                .from_ms
                .abs_diff(left_ms)
                <= 1_000
        );

        happen(world, "restart Muster", 0).await;
        world.pass(20).await;
        happen(world, "replace a pod", 1).await;
        world.pass(20).await;
        assert_eq!(
            incidents(world, since_ms),
            ["Unknown vanished: a pod a pod"]
        );
        judge::period(world, since_ms..wall_ms() - 10_000, false).unwrap();

        let returned_ms = wall_ms();
        world.pass(20).await;
        assert_eq!(incidents(world, returned_ms), [""; 0]);
    });
}

#[test]
fn a_new_pattern_before_a_workload_is_missed_does_not_shorten_its_unknown_time() {
    run(16, async |world| {
        let since_ms = masked(world).await;
        happen(world, "roll a chart back", 2).await;
        world.pass(20).await;
        world.start_masking("[email, card]").await.unwrap();
        world.pass(150).await;
        judge::period(world, since_ms..wall_ms() - 10_000, false).unwrap();
    });
}

#[test]
fn pods_whose_collectors_were_stopped_are_missed_or_assumed() {
    run(17, async |world| {
        let since_ms = masked(world).await;
        let pods = [6, 9, 8, 11].map(|it| world.located(it));
        ops::agents::stop_or_start(&world.company.cx, &pods, &Default::default(), "operator").await;
        world.pass(10).await;

        for family in [0, 2] {
            happen(world, "roll a chart back", family).await;
        }
        world.pass(150).await;
        judge::period(world, since_ms..wall_ms() - 10_000, false).unwrap();
    });
}

#[test]
fn a_workload_is_missed_if_any_of_its_pods_is_in_scope() {
    for is_deactivated in [false, true] {
        run(18, async |world| {
            masked(world).await;
            if is_deactivated {
                ops::deletion::deactivate(&world.company.cx, "app-1", "", "", "operator")
                    .await
                    .unwrap();
            } else {
                let request = api::LabelAgentsRequest {
                    set: [("app".to_owned(), "app-2".to_owned())].into(),
                    ..Default::default()
                };
                let (cx, pod) = (&world.company.cx, [world.located(7)]);
                ops::agents::label(cx, &pod, &request, &Operator, |_, _| None)
                    .await
                    .unwrap();
                let selected = (&pod[..], ops::ownership::sync(cx).await.unwrap());
                ops::agents::resolve(cx, selected, &Default::default(), &Operator, |_, _| None)
                    .await
                    .unwrap();
            }
            world.pass(10).await;
            world
                .company
                .apply(&MANIFESTS.replace("spec: {sensitive", "spec: {exclude: [app-1], sensitive"))
                .await;
            world.start("overlay/pii", "sim").await.unwrap();
            world
                .finish("overlay/pii", RolloutState::Completed)
                .await
                .unwrap();

            happen(world, "roll a chart back", 1).await;
            world.pass(60).await;
            let found = incidents(world, wall_ms() - 10_000);
            assert!(
                found.iter().any(|it| it.starts_with("Unknown vanished")),
                "{is_deactivated}: {found:?}"
            );
        });
    }
}

#[test]
fn no_period_is_complete_while_a_workload_or_a_host_may_yet_be_missed() {
    for (operation, host, later) in [
        ("roll a chart back", 0, "Unknown"),
        ("roll a chart back", 2, "Unknown"),
        ("cut a link", 1, "Protected"),
    ] {
        run(15, async |world| {
            let since_ms = masked(world).await;
            happen(world, operation, host).await;
            world.pass(6).await;
            let period_ms = since_ms..wall_ms();

            for _ in 0..60 {
                world.pass(2).await;
                let signed = statement(world, period_ms.clone());
                let is_assumed = signed.answers().iter().any(|it| it.0 == "Assumed");
                let is_pending = !signed.verdict.unwrap().incomplete.is_empty();
                assert!(
                    is_pending || is_assumed || signed.headline.starts_with("Unknown"),
                    "{operation} {host}: {}",
                    signed.headline
                );
            }

            let signed = statement(world, period_ms);
            assert!(
                signed.headline.starts_with(later) && signed.complete_to == signed.to,
                "{operation} {host}: {}",
                signed.headline
            );
        });
    }
}

#[test]
fn the_exposure_of_a_workload_that_vanishes_ends_with_its_goodbye() {
    run(1, async |world| {
        let since_ms = masked(world).await;
        for pod in [6, 9] {
            happen(world, "export the log", pod).await;
        }
        world.pass(10).await;
        happen(world, "roll a chart back", 0).await;
        let left_ms = wall_ms() - ROLLING_STEP_S * 1000;
        world.pass(50).await;

        let all = world.company.leaks(since_ms).verdict.incidents;
        assert_eq!(
            Vec::from_iter(all.iter().map(|it| &*it.cause)),
            ["exported log", "vanished"]
        );
        assert!(
            all[0].to_ms.max(all[1].from_ms) <= left_ms + 4_000,
            "{all:#?}"
        );
    });
}

#[test]
fn a_drained_node_changes_no_verdict_and_a_retired_family_ends_the_unknown_time() {
    run(2, async |world| {
        let since_ms = masked(world).await;
        world.stop_pod(7, Link::Off).await;
        world.pass(60).await;
        assert_eq!(incidents(world, since_ms), [""; 0]);

        world.stop_pod(10, Link::Off).await;
        world.pass(58).await;
        assert_eq!(
            incidents(world, since_ms),
            ["Unknown vanished: a pod a pod …"]
        );

        ops::deletion::deactivate(&world.company.cx, "app-1", "retired", "", "operator")
            .await
            .unwrap();
        world.pass(20).await;
        assert!(
            !incidents(world, since_ms).contains(&"Unknown vanished: a pod a pod …".to_owned())
        );
    });
}

#[test]
fn a_workload_is_retired_only_after_its_goodbye_and_then_as_a_whole() {
    const VANISHED: [&str; 1] = ["Unknown vanished: a pod a pod …"];
    run(9, async |world| {
        let (since_ms, cx) = (masked(world).await, &world.company.cx.clone());
        let deactivate = |family| ops::deletion::deactivate(cx, family, "retired", "", "operator");

        // A script removes the workload, and retires it before it is missed.
        happen(world, "roll a chart back", 2).await;
        deactivate("app-2").await.unwrap();
        world.pass(50).await;
        assert_eq!(incidents(world, since_ms), [""; 0]);

        deactivate("app-1").await.unwrap();
        world.pass(10).await;
        happen(world, "roll a chart back", 1).await;
        world.pass(50).await;
        assert_eq!(incidents(world, since_ms), VANISHED);

        for partition in &world.company.partitions {
            partition.expire(std::time::Duration::ZERO).await;
        }
        world.pass(20).await;
        assert_eq!(incidents(world, since_ms), VANISHED);
    });

    run(10, async |world| {
        let since_ms = masked(world).await;
        happen(world, "roll a chart back", 1).await;
        world.pass(50).await;
        assert_eq!(incidents(world, since_ms), VANISHED);

        let named = world.company.leaks(since_ms).verdict.incidents[0].agents[0]
            .uid
            .clone();
        let pod = [7, 10]
            .map(|it| world.located(it))
            .into_iter()
            .find(|it| it.1.to_string() == named);
        ops::agents::forget(&world.company.cx, pod.unwrap(), &Operator, "")
            .await
            .unwrap();
        world.pass(30).await;
        assert_eq!(
            incidents(world, since_ms),
            ["Unknown vanished: a pod a pod"]
        );
    });
}

#[test]
fn a_workload_is_missed_whatever_it_ran_unless_it_left_before_masking() {
    run(13, async |world| {
        happen(world, "roll a chart back", 2).await;
        world.pass(4).await;
        let since_ms = masked(world).await;
        assert_eq!(incidents(world, since_ms), [""; 0]);

        let request = api::StartRolloutRequest {
            family: "app-1".to_owned(),
            back: true,
            baseline: true,
            plan: "sim".to_owned(),
            ..Default::default()
        };
        world.start_request(request).await.unwrap();
        world
            .finish("app-1", RolloutState::Completed)
            .await
            .unwrap();
        happen(world, "roll a chart back", 1).await;
        world.pass(50).await;
        assert_eq!(
            incidents(world, since_ms),
            ["Unknown vanished: a pod a pod …"]
        );
    });
}

#[test]
fn the_exposure_of_a_forgotten_host_begins_with_its_collector() {
    run(11, async |world| {
        let since_ms = masked(world).await;
        happen(world, "cut a link", 1).await;
        world.pass(120).await;
        ops::agents::forget(&world.company.cx, world.located(1), &Operator, "")
            .await
            .unwrap();
        world.pass(90).await;

        let edited_ms = wall_ms();
        happen(world, "add a local pipeline", 1).await;
        world.pass(10).await;
        happen(world, "mend a link", 1).await;
        world.pass(20).await;

        let all = world.company.leaks(since_ms).verdict.incidents;
        let from_ms = all.iter().map(|it| it.from_ms).min().unwrap();
        assert!(
            from_ms.abs_diff(edited_ms) <= 1_000,
            "{edited_ms}: {all:#?}"
        );
    });
}

#[test]
fn an_admin_is_warned_when_a_move_or_a_deletion_ends_masking() {
    struct Admin;
    impl ops::Caller for Admin {
        fn name(&self) -> &str {
            "admin"
        }

        fn role(&self) -> fleet::governance::actor::Role {
            fleet::governance::actor::Role::Admin
        }
    }

    run(12, async |world| {
        let cx = &world.company.cx.clone();
        happen(world, "replace a pod", 0).await;
        world.company.hosts[6].edit_local_file(LOCAL_PIPELINE);
        world.pass(4).await;
        world
            .company
            .apply(&MANIFESTS.replace("spec: {sensitive", "spec: {exclude: [app-2], sensitive"))
            .await;
        world.start("overlay/pii", "sim").await.unwrap();
        world
            .finish("overlay/pii", RolloutState::Completed)
            .await
            .unwrap();

        let request = api::LabelAgentsRequest {
            set: [("app".to_owned(), "app-2".to_owned())].into(),
            ..Default::default()
        };
        let agent = [world.located(1)];
        let labelled = ops::agents::label(cx, &agent, &request, &Admin, |_, _| None)
            .await
            .unwrap();
        let selected = (&agent[..], ops::ownership::sync(cx).await.unwrap());
        let moved = ops::agents::resolve(cx, selected, &Default::default(), &Admin, |_, _| None)
            .await
            .unwrap();
        let said = format!("{:?}", [labelled.decided, moved.decided]);
        assert!(
            said.contains("warning: overlay pii ends, since app-2/agent does not have it"),
            "{said}"
        );

        for (family, warnings) in [("app-0", 1), ("app-2", 0)] {
            let outcome = ops::deletion::deactivate(cx, family, "", "", "admin")
                .await
                .unwrap()
                .remove(0);
            assert_eq!(outcome.findings.len(), warnings, "{outcome:?}");
            assert!(
                outcome
                    .findings
                    .iter()
                    .all(|it| it.message.starts_with("masking ends"))
            );
        }
    });
}

#[test]
fn the_time_of_a_silent_host_is_stated_as_assumed() {
    run(3, async |world| {
        let since_ms = masked(world).await;
        happen(world, "cut a link", 1).await;
        happen(world, "add a local pipeline", 1).await;
        world.pass(200).await;
        assert!(
            headline(world).ends_with("; masking is assumed on 1 silent collector"),
            "{}",
            headline(world)
        );

        happen(world, "empty the local file", 1).await;
        happen(world, "mend a link", 1).await;
        world.pass(30).await;
        judge::period(world, since_ms..wall_ms() - 10_000, true).unwrap();

        let statement = statement(world, since_ms..wall_ms());
        let host = statement.audit.as_ref().unwrap().find("host-1")[0];
        assert_eq!(
            (host.assumed.len(), &*host.result()),
            (1, "no incident while it reported")
        );
        assert!(
            statement
                .answers()
                .iter()
                .any(|it| it.0 == "Assumed" && it.1.starts_with("host-1, while"))
        );
    });
}

#[test]
fn the_time_before_a_host_has_reported_anything_is_stated_as_assumed() {
    run(14, async |world| {
        let since_ms = masked(world).await;
        // Its Supervisor writes its uid, and then fails to start.
        let mut late = super::world::new_host(13);
        (late.is_pod, late.is_reachable) = (false, false);
        world.pass(90).await;

        late.boot();
        world.company.hosts.push(late);
        for _ in 0..15 {
            world.company.step_first(13).await;
        }

        let statement = statement(world, since_ms..wall_ms());
        let entries = statement.audit.as_ref().unwrap().find("host-13");
        let booted = control::certificate::timestamp(since_ms + 88_000);
        assert!(
            entries.iter().any(|it| !it.assumed.is_empty()),
            "{entries:#?}"
        );
        assert!(
            entries
                .iter()
                .flat_map(|it| &it.times)
                .all(|it| it[0] >= booted),
            "{entries:#?}"
        );
    });
}

#[test]
fn a_host_that_leaves_the_scope_is_named() {
    run(4, async |world| {
        masked(world).await;
        world
            .company
            .apply(&MANIFESTS.replace("spec: {sensitive", "spec: {exclude: [app-1], sensitive"))
            .await;
        let request = api::PreviewRequest {
            family: "overlay/pii".to_owned(),
            ..Default::default()
        };
        let plan = world.documents().plan("sim").unwrap();
        let preview = control::preview::make(
            &world.company.cx,
            &request,
            plan,
            control::preview::Purpose::Show,
        )
        .unwrap();
        let warnings = format!("{:?}", preview.shown.findings);
        assert!(
            warnings.contains("it stops masking family app-1,")
                && !warnings.contains("`telemetry` in family app-1"),
            "{warnings}"
        );

        world.start("overlay/pii", "sim").await.unwrap();
        world
            .finish("overlay/pii", RolloutState::Completed)
            .await
            .unwrap();
        ops::agents::forget(&world.company.cx, world.located(4), &Operator, "")
            .await
            .unwrap();
        happen(world, "restart Muster", 0).await;
        world.pass(20).await;

        let answers = statement(world, wall_ms() - 10_000..wall_ms()).answers();
        let left = answers.iter().find(|it| it.0 == "Left the scope").unwrap();
        assert_eq!(
            left.1,
            "host-1, host-4, prod/node-10, prod/node-7, prod/otel/agent-1"
        );
    });
}

#[test]
fn an_exported_log_and_older_matchers_are_exposed() {
    run(5, async |world| {
        let since_ms = masked(world).await;
        happen(world, "export the log", 1).await;
        for (host, version) in [(2, 4), (3, 5)] {
            world.company.hosts[host].matchers = Some(version);
            world.company.hosts[host].restart();
        }
        world.pass(20).await;

        let mut found = incidents(world, since_ms);
        found.sort();
        assert_eq!(
            found,
            [
                "Exposed exported log: host-1 …",
                "Exposed older version: host-2 …"
            ]
        );
    });
}

#[test]
fn a_dead_pod_that_a_new_pattern_waited_for_is_not_exposed() {
    run(6, async |world| {
        let since_ms = masked(world).await;
        world.company.hosts[7].is_reachable = false;
        let dead = std::mem::replace(&mut world.company.hosts[7], super::world::new_host(7));
        world.company.hosts.push(dead);
        world.pass(2).await;

        world.start_masking("[email, card]").await.unwrap();
        world.pass(90).await;
        world.company.lose(12).await;
        world
            .finish("overlay/pii", RolloutState::Completed)
            .await
            .unwrap();
        world.pass(30).await;
        assert!(
            incidents(world, since_ms)
                .iter()
                .all(|it| !it.starts_with("Exposed")),
            "{:?}",
            incidents(world, since_ms)
        );
    });
}

#[test]
fn a_pinned_agent_is_not_certified_for_an_add_on() {
    run(7, async |world| {
        pin(world, 1, 1).await.unwrap();
        let manifest = sim::quarter::family(1, "endpoint: 'https://logs.example.com'")
            + "      addons:\n        - {name: extra, selector: app = app-1, config: '{receivers: {nop: {}}, service: {pipelines: {logs/extra: {receivers: [nop], exporters: [otlphttp]}}}}'}\n";
        world.company.apply(&manifest).await;
        let id = world.start("app-1", "sim").await.unwrap().id;
        world
            .finish("app-1", RolloutState::Completed)
            .await
            .unwrap();

        let view = world.company.cx.control_ledger.view().unwrap();
        let lines = control::certificate::read_lines(&view, &id, 0)
            .unwrap()
            .unwrap();
        let line = lines.lines().find(|it| it.contains("host-1\"")).unwrap();
        assert!(
            line.contains(r#""kind":"exception""#) && line.contains(r#""status":"pinned""#),
            "{line}"
        );
        assert!(
            world.rollout("app-1").cause.starts_with("3 of 4"),
            "{}",
            world.rollout("app-1").cause
        );
    });
}

#[test]
fn the_time_before_masking_does_not_add_to_an_exposure_with_the_same_cause() {
    run(8, async |world| {
        let since_ms = wall_ms();
        masked(world).await;
        pin(world, 1, 1).await.unwrap();
        world.pass(30).await;

        let causes = statement(world, since_ms..wall_ms()).causes;
        let exposed = Vec::from_iter(causes.iter().filter(|it| it.protection == "exposed"));
        assert!(
            matches!(exposed[..], [it] if (20..=32).contains(&it.agent_seconds)),
            "{causes:?}"
        );
        assert!(
            causes
                .iter()
                .any(|it| it.cause == "no overlay" && it.protection == "exempt"),
            "{causes:?}"
        );
    });
}
