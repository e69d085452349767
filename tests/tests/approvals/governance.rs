//! Who has to agree, and what stands in the way: approvals, freezes, pins, urgency, replacement.

use std::time::Duration;

use muster_loadtest::Script;
use proto::api::GetFamilyRequest;
use proto::api::{Reason, ReasonKind};
use system_tests::api::{cause, waiting};
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw;
use system_tests::scene::{PATIENCE, Scene, plans};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// The family "edge" for the agents, with more keys in its spec.
fn edge(marker: &str, more: &str) -> String {
    let text = family(
        "edge",
        10,
        &[role("agent", "role = agent", &config(marker))],
    );
    let text = text.replace("  precedence: 10\n", &format!("  precedence: 10\n{more}"));
    [&[text], &plans()[..]].concat().join("---\n")
}

// === who did what ===

#[tokio::test(flavor = "multi_thread")]
async fn who_has_moved_a_rollout_and_why_is_written_down_each_time() {
    let scene = Scene::of(4).await;
    scene.stable("one").await;
    let anna = scene.cli.as_user("anna");
    let second = scene.store("two").await;
    let back = scene.start("half").await;
    scene.until_offered(&second, 2).await;
    for verb in ["pause", "resume", "halt", "rollback"] {
        anna.ok(&["rollout", verb, &back, "--reason", &format!("{verb} it")]);
    }
    scene.state(&back, "rolled back").await;
    let third = scene.store("three").await;
    let replaced = scene.start("half").await;
    scene.until_offered(&third, 2).await;
    scene.apply(&edge("four", "  approvals: 1\n"));
    let start = "rollout start edge --plan quick --yes --supersede restart";
    let start: Vec<&str> = start.split(' ').collect();
    let given_up = anna.json(&start)["id"].as_str().unwrap().to_owned();
    anna.ok(&["rollout", "halt", &given_up, "--reason", "not today"]);
    scene.state(&given_up, "aborted").await;
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "edge", "--plan", "quick"]);
    let next = anna.json(&start)["id"].as_str().unwrap().to_owned();
    scene.state(&next, "completed").await;

    let log = scene.cli.json(&["audit", "list", "--limit", "1000"]);
    let log = log["entries"].as_array().unwrap();
    let expected = [
        (&back, "rollout.start", "anonymous", "half"),
        (&back, "wave.open", "controller", "agent wave 1: 1 agent"),
        (&back, "rollout.pause", "anna", "pause it"),
        (&back, "rollout.resume", "anna", "resume it"),
        (&back, "rollout.halt", "anna", "halt it"),
        (&back, "rollout.rollback", "anna", "rollback it"),
        (&back, "rollback.open", "controller", "agent"),
        (&back, "rollback.finish", "controller", "rolled back"),
        (&given_up, "rollout.abort", "anna", "not today"),
        (&replaced, "rollout.supersede", "", &next),
        (&next, "rollout.complete", "controller", ""),
    ];
    for (rollout, action, actor, why) in expected {
        let is_it = |entry: &&serde_json::Value| {
            let says = |key: &str, text: &str| entry[key].as_str().unwrap().contains(text);
            let by = actor == "anonymous" || says("actor", actor);
            entry["action"] == action && by && says("object", rollout) && says("detail", why)
        };
        assert!(
            log.iter().any(|entry| is_it(&entry)),
            "{action} by {actor}: {why}: {log:#?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_is_there_is_not_forgotten_to_get_around_approvals() {
    let scene = Scene::of(2).await;
    scene.apply(&edge("one", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "edge", "--plan", "quick"]);
    scene.state(&id, "completed").await;
    let uid = scene.fleet.agent(0).uid().to_string();
    let said = scene.refused(&["agents", "forget", &uid]);
    assert!(
        said.contains(
            "belongs to family edge, which requires approval: forget it after it disconnects"
        ),
        "{said}"
    );
}

// === approvals ===

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_waits_for_the_approval_of_somebody_else_than_the_author() {
    let scene = Scene::of(6).await;
    scene.apply(&edge("one", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    let waiting = scene.state(&id, "awaiting approval").await;
    let Reason { done, needed, .. } = *cause(&waiting);
    assert_eq!((waiting.to, done, needed), (1, 0, 1));
    scene.nobody_is_offered_anything().await;

    let own = scene.refused(&["approve", "edge", "--plan", "quick"]);
    assert!(
        own.contains(
            "wrote edge revision 1 and cannot approve it: another operator must approve it"
        ),
        "{own}"
    );
    let bob = scene.cli.as_user("bob");
    let other = bob.run(&["approve", "edge", "--plan", "quick", "--hash", "0000"]);
    assert!(other.stderr.contains("review it again"), "{other:?}");
    bob.ok(&["approve", "edge", "--plan", "canary"]);
    scene.several_polls().await;
    assert_eq!(
        scene.api.rollout(&id).await.state_name(),
        "awaiting approval",
        "of another plan"
    );
    // A person is told what it is that he approves, and with it the plan of the rollout that waits.
    let no = bob.run_on_terminal(&["approve", "edge"], "");
    let told = format!("with plan quick? Rollout {id} waits for it and may begin at once. [y/N]");
    assert!(no.stderr.contains(&told), "{no:?}");
    assert!(no.stderr.contains("nothing was changed"), "{no:?}");
    scene.several_polls().await;
    assert_eq!(
        scene.api.rollout(&id).await.state_name(),
        "awaiting approval"
    );
    let yes = bob.run_on_terminal(&["approve", "edge", "--reason", "looked at the diff"], "y");
    assert_eq!(yes.code, 0, "{yes:?}");
    scene.state(&id, "completed").await;

    // Whoever asks for fewer approvals needs those that hold now.
    scene.apply(&edge("two", ""));
    let id = scene.start("quick").await;
    let waiting = scene.state(&id, "awaiting approval").await;
    let Reason { done, needed, .. } = *cause(&waiting);
    assert_eq!((waiting.to, done, needed), (2, 0, 1));
    bob.ok(&["reject", "edge", "--reason", "the exporter is wrong"]);
    let given_up = scene.state(&id, "aborted").await;
    assert!(
        given_up.cause.contains("the exporter is wrong"),
        "{}",
        given_up.cause
    );
    let again = scene.refused(&["rollout", "start", "edge", "--plan", "quick", "--yes"]);
    assert!(
        again.contains("was rejected by local/bob: the exporter is wrong"),
        "{again}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn who_resumes_a_rollout_that_waits_for_approvals_does_not_begin_it() {
    let scene = Scene::of(4).await;
    scene.apply(&edge("one", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    scene.state(&id, "awaiting approval").await;
    scene.cli.ok(&["rollout", "resume", &id]);
    scene.nobody_is_offered_anything().await;
    assert_eq!(
        scene.api.rollout(&id).await.state_name(),
        "awaiting approval"
    );
    let bob = scene.cli.as_user("bob");
    bob.ok(&["approve", "edge", "--plan", "quick"]);
    let done = scene.state(&id, "completed").await;
    assert_eq!(done.total.unwrap().converged, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn glass_is_broken_with_an_urgent_plan_and_a_reason_and_leaves_a_review_to_somebody_else() {
    let scene = Scene::of(6).await;
    let urgent = plan("now", &["size: 1, soak: 500ms", "size: 100%"], "")
        .replace("spec:\n", "spec:\n  urgent: true\n");
    scene.apply(&[edge("one", "  approvals: 2\n"), urgent].join("---\n"));
    let careful = scene.refused(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--yes",
        "--break-glass",
        "cards leak",
    ]);
    assert!(
        careful.contains("only an urgent plan can skip approvals"),
        "{careful}"
    );
    scene.cli.ok(&[
        "freeze",
        "set",
        "holidays",
        "--reason",
        "nobody is here",
        "--for",
        "1h",
    ]);
    scene.cli.ok(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "now",
        "--yes",
        "--break-glass",
        "cards leak",
    ]);
    let done = scene.state("edge", "completed").await;
    let debt = done.debt.clone().unwrap();
    assert_eq!(
        (debt.reason.as_str(), debt.reviewed_by.as_str()),
        ("cards leak", "")
    );
    assert!(
        debt.missing.contains("0 of 2 approvals"),
        "{}",
        debt.missing
    );
    let owed = scene.cli.ok(&["rollout", "list", "--unreviewed"]);
    assert!(owed.contains("edge"), "{owed}");

    let own = scene.refused(&["rollout", "review", &done.id, "--note", "fine"]);
    assert!(own.contains("another operator must approve it"), "{own}");
    scene
        .cli
        .as_user("bob")
        .ok(&["rollout", "review", &done.id, "--note", "it was right"]);
    let again = scene.refused(&["rollout", "review", &done.id, "--note", "fine"]);
    assert!(again.contains("has no pending review"), "{again}");
    let audit = scene.api.audit(&format!("rollout/{}", done.id)).await;
    let started = audit
        .iter()
        .find(|entry| entry.action == "rollout.start")
        .unwrap();
    assert!(
        started.detail.contains("break-glass") && started.detail.contains("cards leak"),
        "{}",
        started.detail
    );
    assert!(
        audit
            .iter()
            .any(|entry| entry.action == "rollout.review" && entry.actor == "local/bob")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn approvals_are_not_escaped_by_deleting_taking_over_or_pinning() {
    let scene = Scene::of(4).await;
    scene.apply(&edge("one", "  approvals: 1\n"));
    let bob = scene.cli.as_user("bob");
    let id = scene.start("quick").await;
    bob.ok(&["approve", "edge", "--plan", "quick"]);
    scene.state(&id, "completed").await;

    // Another family that takes its agents needs what it asks for.
    let above = family(
        "above",
        20,
        &[role("agent", "role = agent", &config("above"))],
    );
    scene.apply(&above);
    let taking = scene.api.start("above", "quick").await.unwrap();
    let taking = scene.state(&taking.id, "awaiting approval").await;
    assert!(
        taking.cause.contains("Has 0 of 1 approvals"),
        "{}",
        taking.cause
    );
    scene.cli.ok(&["rollout", "halt", &taking.id]);

    // A pin brings an agent only to what has had its rollout.
    scene.apply(&edge("two", ""));
    let uid = scene.fleet.agent(0).uid().to_string();
    let pinned = scene.refused(&[
        "pin",
        "set",
        "p",
        "--family",
        "edge",
        "--agent",
        &uid,
        "--revision",
        "2",
        "--reason",
        "quick",
        "--for",
        "1h",
    ]);
    assert!(
        pinned.contains("revision 2 of family edge was never active"),
        "{pinned}"
    );

    // A family that was deleted comes back with what it asked for.
    bob.ok(&["approve", "edge", "--deletion"]);
    scene.cli.ok(&["families", "delete", "edge", "--yes"]);
    scene.apply(&edge("three", ""));
    let back = scene.api.start("edge", "quick").await.unwrap();
    let back = scene.state(&back.id, "awaiting approval").await;
    assert!(
        back.cause.contains("Has 0 of 1 approvals"),
        "{}",
        back.cause
    );
    scene.nobody_is_offered_anything().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_rollback_agents_are_stopped_started_and_pinned_as_before() {
    let scene = Scene::of(4).await;
    let first = scene.stable("one").await;
    let second = scene.store("two").await;
    let id = scene.start("canary").await;
    let canary = scene.until_offered(&second, 1).await;
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    for agent in [
        canary.first().copied().unwrap(),
        (0..4).find(|a| !canary.contains(a)).unwrap(),
    ] {
        let uid = scene.fleet.agent(agent).uid().to_string();
        let state = async |wanted: &str| {
            eventually(
                PATIENCE,
                &format!("agent {agent} to be {wanted}"),
                async || {
                    let state = scene.api.agent(&uid).await.agent.unwrap().state_name();
                    holds(state == wanted, state)
                },
            )
            .await;
        };
        scene
            .cli
            .ok(&["agents", "stop", &uid, "--yes", "--reason", "a test"]);
        state("stopped").await;
        let before = scene.offered(&first).len();
        scene.cli.ok(&["agents", "start", &uid]);
        state("converged").await;
        assert_eq!(scene.offered(&first).len(), before + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_waited_is_held_against_its_preview_once_more() {
    let scene = Scene::of(4).await;
    scene.apply(&edge("one", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    let created = tokio::time::Instant::now();
    scene.state(&id, "awaiting approval").await;
    // It reports no effective config, so its diff is a new one. Without heartbeats it is present while its socket is open.
    let capabilities = raw::managed_without(proto::opamp::AgentCapabilities::ReportsHeartbeat);
    let mut other = raw::Script::new("other")
        .with("role", "agent")
        .capable(capabilities);
    let mut socket = raw::Ws::connect(scene.server.opamp).await;
    socket.ask(&other.full()).await;
    // A start is checked again only once it has waited for 5 s.
    tokio::time::sleep_until(created + Duration::from_secs(5)).await;
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "edge", "--plan", "quick"]);
    let given_up = scene.state(&id, "aborted").await;
    assert!(
        given_up.cause.contains("1 new group(s) of diffs"),
        "{}",
        given_up.cause
    );
    scene.nobody_is_offered_anything().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_to_be_replaced_goes_on_until_the_newer_one_has_its_approvals() {
    let scene = Scene::of(6).await;
    scene.stable("one").await;
    scene.store("two").await;
    let old = scene.start("canary").await;
    // A canary that changes between the next preview and its start would make that preview stale.
    scene
        .until(&old, "the canary to run it", |rollout| {
            rollout.total.as_ref().is_some_and(|t| t.converged == 1)
        })
        .await;
    scene.apply(&edge("three", "  approvals: 1\n"));
    let third = scene.api.delivery_hash("edge", "agent").await;
    let new = scene.cli.json(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--yes",
        "--supersede",
        "restart",
    ]);
    let new = new["id"].as_str().unwrap().to_owned();
    scene.state(&new, "awaiting approval").await;
    // A family's name means what reaches its agents.
    assert_eq!(scene.api.rollout("edge").await.id, old);
    assert_eq!(scene.api.rollout(&old).await.state_name(), "running");
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "edge", "--plan", "quick"]);
    scene.state(&new, "completed").await;
    let replaced = scene.api.rollout(&old).await;
    assert_eq!(replaced.state_name(), "superseded");
    assert_eq!(replaced.total.unwrap().members, 6, "its figures stay");
    assert_eq!(scene.offered(&third).len(), 6);

    // Whoever waits can be given up.
    scene.apply(&edge("four", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    scene.state(&id, "awaiting approval").await;
    scene.cli.ok(&["rollout", "halt", &id]);
    scene.state(&id, "aborted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_that_comes_while_members_are_in_flight_starts_what_it_was_given_for() {
    let scene = Scene::slow(4, Duration::from_secs(4)).await;
    scene.stable("one").await;
    let two = scene.store("two").await;
    scene.apply(&plan("soaking", &["size: 1, soak: 12s", "size: 100%"], ""));
    let old = scene.start("soaking").await;
    scene
        .until(&old, "the canary to run it", |rollout| {
            rollout.total.as_ref().is_some_and(|t| t.converged == 1)
        })
        .await;
    scene.apply(&edge("three", "  approvals: 1\n"));
    let start = "rollout start edge --plan quick --yes --supersede restart";
    let start: Vec<&str> = start.split(' ').collect();
    let new = scene.cli.json(&start)["id"].as_str().unwrap().to_owned();
    scene.state(&new, "awaiting approval").await;
    // What they run has been seen, and so has what they are about to run.
    eventually(PATIENCE, "the others to be in flight", async || {
        let offered = scene.offered(&two).len();
        holds(offered == 4, offered)
    })
    .await;
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "edge", "--plan", "quick"]);
    scene
        .until(&new, "the rollout to begin", |rollout| {
            assert_ne!(rollout.state_name(), "aborted", "{}", rollout.cause);
            rollout.state_name() == "running"
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_joins_while_a_rollout_is_open_is_late_and_outside_of_its_figures() {
    let scene = Scene::of(6).await;
    scene.stable("one").await;
    let second = scene.store("two").await;
    let id = scene.start("pausing").await;
    scene.until_offered(&second, 3).await;
    scene.fleet.spawn("agent", Script::default());
    let seen = scene
        .until(&id, "the late one to be counted", |rollout| {
            rollout.late == 1
        })
        .await;
    assert_eq!(seen.total.unwrap().members, 6);
    let done = scene.state(&id, "completed").await;
    assert_eq!(done.total.unwrap().converged, 6);
    eventually(PATIENCE, "the late one to follow", async || {
        let offered = scene.offered(&second).len();
        holds(offered == 7, offered)
    })
    .await;
}

// === freezes ===

#[tokio::test(flavor = "multi_thread")]
async fn no_wave_starts_in_a_freeze_and_a_rollback_does() {
    let scene = Scene::of(6).await;
    let first = scene.stable("one").await;
    let second = scene.store("two").await;
    let id = scene.start("canary").await;
    let canary = scene.until_offered(&second, 1).await;
    scene.cli.ok(&[
        "freeze",
        "set",
        "sale",
        "--reason",
        "black friday",
        "--for",
        "1h",
        "--family",
        "edge",
    ]);
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    let back: Vec<usize> = scene.offered(&first).into_iter().rev().take(1).collect();
    assert_eq!(back, canary.into_iter().collect::<Vec<_>>());

    scene.store("three").await;
    let needs = scene.cli.json(&["preview", "edge", "--plan", "quick"]);
    assert!(
        needs["requirements"]
            .to_string()
            .contains("Blocked by freeze `sale` (black friday)"),
        "{}",
        needs["requirements"]
    );
    let id = scene.start("quick").await;
    let frozen = scene
        .until(&id, "the freeze to be waited for", |rollout| {
            let freeze = waiting(rollout, ReasonKind::Freeze);
            freeze.is_some_and(|it| it.name == "sale" && it.detail.starts_with("black friday"))
        })
        .await;
    assert_eq!(frozen.state_name(), "running");
    scene.nobody_is_offered_anything().await;
    scene.cli.ok(&["freeze", "end", "sale"]);
    scene.state(&id, "completed").await;
    let empty = scene.refused(&["freeze", "set", "x", "--reason", "", "--for", "1h"]);
    assert!(empty.contains("freeze x has no reason"), "{empty}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_weekly_freeze_blocks_until_its_window_ends_and_not_between_windows() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let scene = Scene::of(2).await;
    scene.store("one").await;
    let today = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1_000 / DAY_MS;
    let name = |day: u64| ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"][(day % 7) as usize];
    let set = |from: u64, until: u64, zone: &str| {
        let window = format!("{} 00:00-{} 00:00", name(from), name(until));
        scene.cli.run(&[
            "freeze",
            "set",
            "rest",
            "--reason",
            "no cover",
            "--weekly",
            &window,
            "--time-zone",
            zone,
        ])
    };
    assert!(
        set(today, today + 2, "Berlin")
            .stderr
            .contains("not a known time zone")
    );
    assert!(set(today, today + 2, "UTC").stdout.contains("it holds now"));
    let id = scene.start("quick").await;
    let frozen = scene
        .until(&id, "the freeze to be waited for", |it| {
            waiting(it, ReasonKind::Freeze).is_some()
        })
        .await;
    assert_eq!(
        waiting(&frozen, ReasonKind::Freeze).unwrap().until_ms,
        (today + 2) * DAY_MS
    );

    assert!(
        set(today + 3, today + 4, "Europe/Berlin")
            .stdout
            .contains("it next holds")
    );
    scene.state(&id, "completed").await;
    let listed = scene.cli.ok(&["freeze", "list"]);
    assert!(
        listed.contains("coming") && listed.contains("00:00 Europe/Berlin"),
        "{listed}"
    );
    assert_eq!(
        scene.cli.ok(&["freeze", "end", "rest"]),
        "freeze rest has ended\n"
    );
}

// === pins ===

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_agent_stays_where_it_is_is_named_and_follows_when_the_pin_ends() {
    let scene = Scene::of(6).await;
    scene.stable("one").await;
    let pinned = scene.fleet.agent(2).uid().to_string();
    let said = scene.refused(&[
        "pin", "set", "legacy", "--family", "edge", "--agent", &pinned, "--reason", "x", "--for",
        "400d",
    ]);
    assert!(
        said.contains("must expire within the next 90 days"),
        "{said}"
    );
    scene.cli.ok(&[
        "pin",
        "set",
        "legacy",
        "--family",
        "edge",
        "--agent",
        &pinned,
        "--reason",
        "ticket 12",
        "--for",
        "1h",
    ]);
    let second = scene.store("two").await;
    let id = scene.start("quick").await;
    let done = scene.state(&id, "completed").await;
    let total = done.total.unwrap();
    assert_eq!((total.converged, total.pinned), (5, 1));
    assert!(!scene.offered(&second).contains(&2));
    assert_eq!(
        scene.api.agent(&pinned).await.agent.unwrap().state_name(),
        "pinned"
    );
    scene.cli.ok(&["pin", "remove", "legacy"]);
    eventually(PATIENCE, "the agent to follow", async || {
        holds(scene.offered(&second).contains(&2), ())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn whom_a_selectors_pin_has_held_waits_for_a_rollout_when_it_is_over() {
    let scene = Scene::of(4).await;
    scene.stable("one").await;
    let lab: Vec<String> = (0..3)
        .map(|at| scene.fleet.agent(at).uid().to_string())
        .collect();
    let lab: Vec<&str> = lab.iter().map(String::as_str).collect();
    let label = [&["agents", "label"], &lab[..], &["lab=yes"]].concat();
    scene.cli.ok(&label);
    scene.cli.ok(&[
        "pin",
        "set",
        "short",
        "--family",
        "edge",
        "-l",
        "lab = yes",
        "--reason",
        "a look",
        "--for",
        "4s",
    ]);
    let second = scene.store("two").await;
    let id = scene.start("quick").await;
    scene.state(&id, "completed").await;
    assert_eq!(scene.offered(&second), [3]);
    eventually(PATIENCE, "the pin to be over", async || {
        let audit = scene.api.audit("pin/short").await;
        let over = audit.iter().any(|entry| entry.action == "pin.expire");
        holds(over, audit.len())
    })
    .await;
    scene.several_polls().await;
    assert_eq!(scene.offered(&second), [3], "not all at once");
    let uid = scene.fleet.agent(0).uid().to_string();
    let shown = scene.cli.ok(&["agents", "get", &uid]);
    assert!(shown.contains("muster rollout back edge 2"), "{shown}");
    scene
        .cli
        .ok(&["rollout", "back", "edge", "2", "--plan", "quick", "--yes"]);
    scene.state("edge", "completed").await;
    assert_eq!(scene.offered(&second).len(), 4);
}

// === one rollout per family ===

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_revision_replaces_an_open_rollout_only_when_that_is_said() {
    let scene = Scene::of(8).await;
    let first = scene.stable("one").await;
    let second = scene.store("two").await;
    let old = scene.start("half").await;
    let touched = scene.until_offered(&second, 4).await;
    let third = scene.store("three").await;
    let refused = scene.api.start("edge", "quick").await.unwrap_err();
    assert!(
        refused
            .message()
            .contains("replace it with --supersede restart or --supersede continue"),
        "{refused}"
    );
    let before = scene.offered(&first).len();
    scene.cli.ok(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--yes",
        "--supersede",
        "restart",
        "--wait",
        "--timeout",
        "60s",
    ]);
    assert_eq!(scene.api.rollout(&old).await.state_name(), "superseded");
    let new = scene.api.rollout("edge").await;
    assert_eq!(
        (new.state_name().as_str(), new.supersedes.as_str()),
        ("completed", old.as_str())
    );
    assert_eq!(scene.offered(&third).len(), 8);
    assert_eq!(
        scene.offered(&first).len(),
        before,
        "nobody was sent back in between: {touched:?}"
    );
    scene.assert_nobody_was_offered_twice();
}

#[tokio::test(flavor = "multi_thread")]
async fn continuing_opens_the_waves_that_had_passed_with_the_same_agents() {
    let scene = Scene::of(8).await;
    scene.stable("one").await;
    let second = scene.store("two").await;
    let old = scene.start("half").await;
    scene.until_offered(&second, 4).await;
    let canary = scene.offered(&second)[0];
    scene
        .until(&old, "the first wave to pass", |rollout| {
            rollout.roles[0].waves[0].wave_state() == proto::api::WaveState::Passed
        })
        .await;
    let third = scene.store("three").await;
    scene.cli.ok(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "half",
        "--yes",
        "--supersede",
        "continue",
    ]);
    let offered = scene.until_offered(&third, 1).await;
    assert!(offered.contains(&canary), "{offered:?} {canary}");
    let id = scene.api.rollout("edge").await.id;
    scene.cli.ok(&["rollout", "halt", &id]);
}

// === back ===

#[tokio::test(flavor = "multi_thread")]
async fn one_command_goes_back_to_any_revision_that_was_active() {
    let scene = Scene::of(6).await;
    let first = scene.stable("one").await;
    scene.stable("two").await;
    let third = scene.store("three").await;
    let _ = third;
    let never = scene.refused(&["rollout", "back", "edge", "3", "--yes"]);
    assert!(never.contains("is newer than the stable one"), "{never}");
    let here = scene.refused(&["rollout", "back", "edge", "2", "--yes"]);
    assert!(here.contains("is at revision 2 already"), "{here}");
    let unknown = scene.refused(&["rollout", "back", "edge", "9", "--yes"]);
    assert!(
        unknown.contains("has no revision 9") || unknown.contains("newer"),
        "{unknown}"
    );
    scene.cli.ok(&[
        "freeze",
        "set",
        "sale",
        "--reason",
        "black friday",
        "--for",
        "1h",
    ]);
    let before = scene.offered(&first).len();
    scene.apply(&plan(
        "swift",
        &["size: 1, soak: 500ms", "size: 100%"],
        "hold",
    ));
    scene.cli.ok(&[
        "rollout",
        "back",
        "edge",
        "1",
        "--plan",
        "swift",
        "--yes",
        "--wait",
        "--timeout",
        "60s",
    ]);
    let done = scene.api.rollout("edge").await;
    assert!(done.back && done.state_name() == "completed", "{done:?}");
    assert_eq!(scene.offered(&first).len(), before + 6);
    let edge = scene.cli.json(&["families", "get", "edge"]);
    assert_eq!(edge["family"]["stable"], 1, "{edge}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deactivated_family_leaves_its_agents_what_they_run_until_a_rollout_brings_it_back() {
    let roles = vec![("agent".to_owned(), 3), ("gateway".to_owned(), 2)];
    let scene = Scene::with(roles, &[]).await;
    let one = scene.stable("one").await;
    scene.apply(&family(
        "other",
        20,
        &[role("gateway", "role = gateway", &config("other"))],
    ));
    scene.complete("other").await;
    let stable = async || {
        let request = GetFamilyRequest {
            name: "edge".to_owned(),
            revision: 0,
        };
        let detail = scene.api.families.clone().get_family(request).await;
        let family = detail.unwrap().into_inner().family.unwrap();
        (family.stable, family.target)
    };
    assert_eq!(stable().await, (1, 1));

    let off = ["families", "deactivate", "edge", "--yes", "--reason", "why"];
    let answer = scene.cli.json(&off);
    let result = &answer["results"][0];
    assert_eq!(result["change"], "deactivated", "{answer}");
    let audit = scene.api.audit("family/edge").await;
    let entry = audit.iter().find(|e| e.action == "family.deactivate");
    assert_eq!(entry.unwrap().detail, "3 agents keep what they run: why");
    assert_eq!(stable().await, (0, 0));
    assert!(scene.refused(&off).contains("family edge is not active"));
    let uid = scene.fleet.agent(0).uid().to_string();
    let pin = "pin set p --family edge --revision 1 --reason x --for 1h --agent";
    let pin: Vec<&str> = pin.split(' ').chain([&*uid]).collect();
    let said = scene.refused(&pin);
    let way_out = "pin p: family edge is deactivated, so nothing is sent to its agents: roll a revision out first";
    assert!(said.contains(way_out), "{said}");
    let deleted = ["families", "delete", "other", "--yes"];
    scene.cli.ok(&deleted);
    let late = scene.fleet.spawn("agent", Script::default());
    let uid = scene.fleet.agent(late).uid().to_string();
    eventually(SOON, "the late one to be there", async || {
        let found = scene.api.find(&uid).await.ok();
        let agent = found.and_then(|found| found.agent);
        holds(agent.as_ref().is_some_and(|a| a.healthy), &agent)
    })
    .await;
    scene.nobody_is_offered_anything().await;
    // Its agents are what those of a family are that was deleted; who matches it gets nothing.
    let gateway = scene.api.list("role = gateway").await.remove(0);
    for agent in scene.api.list("role = agent").await {
        if agent.uid == uid {
            assert_eq!((&*agent.state_name(), &*agent.family), ("unassigned", ""));
            continue;
        }
        assert_eq!(
            (&agent.state_name(), &agent.conditions),
            (&gateway.state_name(), &gateway.conditions)
        );
        assert_eq!(agent.reported_hash, hex::encode(&one));
    }

    // A rollout begins where its agents are, and goes back there.
    let two = scene.store("two").await;
    let id = scene.start("canary").await;
    scene.until_offered(&two, 1).await;
    assert_eq!(scene.api.rollout(&id).await.from, 1);
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    assert_eq!(scene.offered(&one).len(), 4);
    assert_eq!(stable().await, (0, 0));
    let id = scene.start("quick").await;
    let done = scene.state(&id, "completed").await;
    assert_eq!(done.total.unwrap().converged, 4);
    assert_eq!(stable().await, (2, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_changed_since_is_refused_with_its_name_and_a_way_out() {
    let scene = Scene::of(6).await;
    let untouched = scene.fleet.agent(0).uid().to_string();
    let stop = ["agents", "stop", &untouched, "--yes", "--reason", "why"];
    let said = scene.refused(&stop);
    assert!(
        said.contains("no config was ever delivered to it: stop it on its host"),
        "{said}"
    );

    scene.apply(&edge("one", "  approvals: 1\n"));
    scene.start("quick").await;
    scene.apply(&plan("quick", &["size: 2, soak: 1h", "size: 100%"], ""));
    let said = scene.refused(&["approve", "edge", "--plan", "quick"]);
    assert!(
        said.contains("plan `quick` was changed after rollout"),
        "{said}"
    );
    scene.cli.ok(&["rollout", "halt", "edge"]);

    scene.store("two").await;
    scene.start("canary").await;
    scene.state("edge", "running").await;
    let said = scene.refused(&["reject", "edge", "--reason", "late"]);
    assert!(
        said.contains("roll it back first with `muster rollout undo"),
        "{said}"
    );
}
