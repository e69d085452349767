//! Whose an agent is: takeovers and the way back, a person's word, relabelling, and the order to stop.

use std::time::Duration;

use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::{PATIENCE, Scene};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// "base" for everybody, and "special" above it for those with the label.
fn two_families() -> String {
    [
        family("base", 1, &[role("agent", "role = agent", &config("base"))]),
        family(
            "special",
            20,
            &[role(
                "agent",
                "role = agent, team = special",
                &config("special"),
            )],
        ),
    ]
    .join("---\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_of_another_family_are_taken_over_only_by_their_number_and_go_back() {
    let scene = Scene::of(6).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    let base = scene.api.delivery_hash("base", "agent").await;
    let special = scene.api.delivery_hash("special", "agent").await;
    for agent in 0..2 {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    }
    let refused = scene.refused(&["rollout", "start", "special", "--plan", "canary", "--yes"]);
    assert!(refused.contains("--reach 2"), "{refused}");
    scene.nobody_is_offered_anything().await;
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "quick", "--yes", "--reach", "2",
    ]);
    let done = scene.state("special", "completed").await;
    assert_eq!(done.total.unwrap().converged, 2);
    let owner = scene
        .api
        .agent(&scene.fleet.agent(0).uid().to_string())
        .await;
    assert_eq!(owner.agent.unwrap().family, "special");
    assert_eq!(scene.offered(&special).len(), 2);

    // The other two ways: back as a whole, which returns them to whose they were.
    for agent in 2..4 {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    }
    scene.apply(&two_families().replace("debug/special", "debug/special2"));
    let newer = scene.api.delivery_hash("special", "agent").await;
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "half", "--yes", "--reach", "4",
    ]);
    scene.until_offered(&newer, 2).await;
    let id = scene.api.rollout("special").await.id;
    let before = scene.offered(&base).len();
    scene.cli.ok(&["rollout", "rollback", &id]);
    let back = scene.state(&id, "rolled back").await;
    let taken: Vec<usize> = scene
        .offered(&newer)
        .into_iter()
        .filter(|a| *a >= 2)
        .collect();
    assert_eq!(scene.offered(&base).len(), before + taken.len(), "{back:?}");
    for agent in taken {
        let uid = scene.fleet.agent(agent).uid().to_string();
        assert_eq!(scene.api.agent(&uid).await.agent.unwrap().family, "base");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_waits_to_be_taken_over_is_served_by_the_rollout_of_the_family_that_has_it() {
    let scene = Scene::of(6).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    for agent in 0..2 {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    }
    // Both rollouts list the two; the newer one takes one of them over, and the other one waits for its wave.
    scene.apply(&two_families().replace("debug/base", "debug/base2"));
    scene.cli.ok(&[
        "freeze", "set", "later", "--family", "base", "--reason", "not yet", "--for", "1h",
    ]);
    let base = scene.api.start("base", "quick").await.unwrap().id;
    scene
        .until(&base, "the freeze to hold it", |rollout| {
            rollout.state_name() == "running" && !rollout.waiting_reasons.is_empty()
        })
        .await;
    // Only break-glass takes agents from a frozen family.
    let urgent = plan("now", &["size: 1, soak: 1h", "size: 100%"], "");
    scene.apply(&urgent.replace("spec:\n", "spec:\n  urgent: true\n"));
    scene.cli.ok(&[
        "rollout",
        "start",
        "special",
        "--plan",
        "now",
        "--yes",
        "--reach",
        "2",
        "--break-glass",
        "incident",
    ]);
    let special = scene.api.delivery_hash("special", "agent").await;
    scene.until_offered(&special, 1).await;
    scene.cli.ok(&["freeze", "end", "later"]);
    scene.state(&base, "completed").await;
    let newer = scene.api.delivery_hash("base", "agent").await;
    let served = scene.until_offered(&newer, 5).await;
    let taken = scene.offered(&special);
    assert_eq!((served.len(), taken.len()), (5, 1), "{served:?} {taken:?}");
    assert!(!served.contains(&taken[0]), "{served:?} {taken:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_family_is_not_ended_while_another_one_may_have_to_give_its_agents_back() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.apply(&plan("patient", &["size: 1, soak: 1h", "size: 100%"], ""));
    scene.complete("base").await;
    let uid = scene.fleet.agent(0).uid().to_string();
    scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "patient", "--yes", "--reach", "1",
    ]);
    let special = scene.api.delivery_hash("special", "agent").await;
    scene.until_offered(&special, 1).await;
    for end in ["deactivate", "delete"] {
        let said = scene.refused(&["families", end, "base", "--yes", "--reason", "why"]);
        let why = format!("while another family's rollout takes 1 of its agents ({uid})");
        assert!(said.contains(&why), "{said}");
        assert!(said.contains("`muster agents owner UID --keep`"), "{said}");
    }
    let id = scene.api.rollout("special").await.id;
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    let off = ["families", "deactivate", "base", "--yes", "--reason", "why"];
    scene.cli.ok(&off);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_slept_through_a_rollback_goes_back_to_its_family_by_the_next_one() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.apply(&plan("patient", &["size: 1, soak: 1h", "size: 100%"], ""));
    scene.complete("base").await;
    let base = scene.api.delivery_hash("base", "agent").await;
    let sleeper = scene.fleet.agent(0);
    let uid = sleeper.uid().to_string();
    scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "patient", "--yes", "--reach", "1",
    ]);
    let first = scene.api.delivery_hash("special", "agent").await;
    scene.until_offered(&first, 1).await;
    let taken = scene.api.rollout("special").await.id;
    scene
        .until(&taken, "the agent to be taken over", |rollout| {
            rollout.total.as_ref().is_some_and(|t| t.converged == 1)
        })
        .await;
    scene.sleeps(0, Duration::from_secs(20)).await;
    scene.cli.ok(&["rollout", "rollback", &taken]);
    scene.state(&taken, "rolled back").await;

    // The sleeper is absent from the next rollout, and still goes back to family base.
    let awake = scene.fleet.agent(1).uid().to_string();
    scene.cli.ok(&["agents", "label", &awake, "team=special"]);
    scene.apply(&two_families().replace("debug/special", "debug/special2"));
    scene.api.start("special", "patient").await.unwrap();
    let second = scene.api.delivery_hash("special", "agent").await;
    eventually(PATIENCE, "the sleeper to wake and go back", async || {
        holds(sleeper.state().applied(&base), sleeper.state())
    })
    .await;
    assert_eq!(scene.offered(&second), [1]);
    let owner = scene.api.agent(&uid).await.agent.unwrap().family;
    assert_eq!(owner, "base");
}

#[tokio::test(flavor = "multi_thread")]
async fn who_slept_through_a_takeover_goes_over_when_it_is_back() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    let (sleeper, awake) = (scene.fleet.agent(0), scene.fleet.agent(1));
    let uid = sleeper.uid().to_string();
    for agent in [&uid, &awake.uid().to_string()] {
        scene.cli.ok(&["agents", "label", agent, "team=special"]);
    }
    scene.sleeps(0, Duration::from_secs(40)).await;
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "quick", "--yes", "--reach", "1",
    ]);
    let id = scene.api.rollout("special").await.id;
    scene.state(&id, "completed").await;
    let list = ["agents", "list", "--rollout", &id, "--bucket", "absent"];
    let named = scene.cli.json(&list).to_string();
    assert!(named.contains(&uid), "{named}");
    eventually(PATIENCE, "the sleeper to wake and go over", async || {
        let agent = scene.api.agent(&uid).await.agent.unwrap();
        let is_over = agent.family == "special" && agent.state_name() == "converged";
        holds(is_over, agent)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_joined_late_goes_to_the_role_that_the_revision_has_split_off() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&plan("soaks", &["size: 1, soak: 8s", "size: 100%"], ""));
    let uids: Vec<String> = (0..4)
        .map(|agent| scene.fleet.agent(agent).uid().to_string())
        .collect();
    for uid in &uids[..2] {
        scene.cli.ok(&["agents", "label", uid, "team=host"]);
    }
    scene.cli.ok(&["agents", "label", &uids[2], "team=relay"]);
    let [one, two, host, disk] = ["one", "two", "host", "disk"].map(config);
    let relay = |config| role("relay", "team = relay", config);
    let before = [relay(&one), role("host", "team = host", &host)];
    scene.apply(&family("base", 5, &before));
    scene.complete("base").await;
    // Nothing changes for hosts that stay hosts.
    let after = [
        relay(&two),
        role("host", "team = host, !disk", &host),
        role("disk", "team = host, disk", &disk),
    ];
    scene.apply(&family("base", 5, &after));
    scene
        .cli
        .ok(&["rollout", "start", "base", "--plan", "soaks", "--yes"]);
    let late = &uids[3];
    scene
        .cli
        .ok(&["agents", "label", late, "team=host", "disk=yes"]);
    let in_role = async |role: &str| {
        eventually(PATIENCE, "the late one to have its role", async || {
            let agent = scene.api.agent(late).await.agent.unwrap();
            holds(
                agent.role == role && agent.state_name() == "converged",
                agent,
            )
        })
        .await;
    };
    in_role("host").await;
    let id = scene.api.rollout("base").await.id;
    scene.state(&id, "completed").await;
    in_role("disk").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_joins_while_a_rollout_takes_agents_over_follows_when_that_is_complete() {
    let scene = Scene::of(3).await;
    scene.store("unused").await;
    scene.apply(&plan("soaks", &["size: 1, soak: 8s", "size: 100%"], ""));
    let uids = [0, 1, 2].map(|agent| scene.fleet.agent(agent).uid().to_string());
    for uid in &uids[..2] {
        scene.cli.ok(&["agents", "label", uid, "team=special"]);
    }
    let [base, special] = ["base", "special"].map(config);
    scene.apply(&family("base", 5, &[role("agent", "team", &base)]));
    scene.complete("base").await;
    let role = role("agent", "team = special", &special);
    scene.apply(&family("special", 20, &[role]));
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "soaks", "--yes", "--reach", "2",
    ]);
    let newcomer = &uids[2];
    scene.cli.ok(&["agents", "label", newcomer, "team=special"]);
    let is_of = async |family: &str| {
        eventually(PATIENCE, "the newcomer to have a family", async || {
            let agent = scene.api.agent(newcomer).await.agent.unwrap();
            holds(
                agent.family == family && agent.state_name() == "converged",
                agent,
            )
        })
        .await;
    };
    is_of("base").await;
    let id = scene.api.rollout("special").await.id;
    scene.state(&id, "completed").await;
    is_of("special").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_keeps_an_agent_from_a_wave_that_has_not_begun_and_may_take_that_back() {
    let scene = Scene::of(6).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    // Who is kept is never alone in its wave, so that each of them has somebody to be judged by.
    scene.apply(&plan("pairs", &["size: 2, soak: 500ms", "size: 100%"], ""));
    scene.complete("base").await;
    let special = scene.api.delivery_hash("special", "agent").await;
    let uid = |agent: usize| scene.fleet.agent(agent).uid().to_string();
    for agent in 0..4 {
        scene
            .cli
            .ok(&["agents", "label", &uid(agent), "team=special"]);
    }
    // There is no list yet that it could be kept from.
    let nothing = scene.refused(&["agents", "owner", &uid(0), "--keep"]);
    assert!(
        nothing.contains("no open rollout takes it over: there is nothing to resolve"),
        "{nothing}"
    );
    scene.cli.ok(&[
        "freeze", "set", "later", "--family", "special", "--reason", "not yet", "--for", "1h",
    ]);
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "pairs", "--yes", "--reach", "4",
    ]);
    let id = scene.api.rollout("special").await.id;
    scene
        .until(&id, "the freeze to hold it", |rollout| {
            rollout.state_name() == "running" && !rollout.waiting_reasons.is_empty()
        })
        .await;

    let (kept, back) = (uid(0), uid(1));
    let order = [
        "agents", "owner", &kept, &back, "--keep", "--reason", "INC-2",
    ];
    let said = scene.cli.ok(&order);
    let stays = format!(
        "2 agents: stays with base/agent; rollout {id} does not take it over to special/agent"
    );
    assert!(said.contains(&stays), "{said}");
    let said = scene.cli.ok(&["agents", "owner", &back, "--accept"]);
    let taken_back = format!(
        "ownership override for base/agent is removed; rollout {id} takes it over to special/agent with its wave"
    );
    assert!(said.contains(&taken_back), "{said}");
    let agreed = scene.refused(&["agents", "owner", &uid(2), "--accept"]);
    assert!(agreed.contains("there is nothing to resolve"), "{agreed}");
    assert!(agreed.contains(&uid(2)), "{agreed}");
    scene.nobody_is_offered_anything().await;

    scene.cli.ok(&["freeze", "end", "later"]);
    let done = scene.state(&id, "completed").await;
    let total = done.total.unwrap();
    assert_eq!((total.converged, total.excluded), (3, 1), "{total:?}");
    let mut offered = scene.offered(&special);
    offered.sort_unstable();
    assert_eq!(offered, [1, 2, 3]);
    let family = async |uid: &str| scene.api.agent(uid).await.agent.unwrap().family;
    assert_eq!(family(&kept).await, "base");
    assert_eq!(family(&back).await, "special");
    let audit = scene.api.audit(&format!("agent/{kept}")).await;
    let word = audit.iter().find(|entry| entry.action == "agent.owner");
    assert!(word.unwrap().detail.ends_with(": INC-2"), "{word:?}");

    // No list has it any more, and family special claims it: now it goes at once.
    let said = scene.cli.ok(&["agents", "owner", &kept, "--accept"]);
    assert!(said.contains("1 agent: goes to special/agent"), "{said}");
    eventually(SOON, "it to go to who claims it", async || {
        let owner = family(&kept).await;
        holds(owner == "special", owner)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_word_that_is_said_before_the_lists_are_made_goes_before_them() {
    let scene = Scene::of(5).await;
    let base = family(
        "base",
        1,
        &[role("agent", "role = agent, !team", &config("base"))],
    );
    let special = family(
        "special",
        20,
        &[role(
            "agent",
            "role = agent, team = special",
            &config("special"),
        )],
    ) + "  approvals: 1\n";
    // Who is kept is never alone in its wave.
    let pairs = plan("pairs", &["size: 2, soak: 500ms", "size: 100%"], "");
    scene.store("unused").await;
    scene.apply(&[base, special, pairs].join("---\n"));
    scene.complete("base").await;
    let hash = scene.api.delivery_hash("special", "agent").await;
    let uid = |agent: usize| scene.fleet.agent(agent).uid().to_string();
    for agent in 0..4 {
        scene
            .cli
            .ok(&["agents", "label", &uid(agent), "team=special"]);
    }
    let id = scene.api.start("special", "pairs").await.unwrap().id;
    scene.state(&id, "awaiting approval").await;

    let said = scene.cli.ok(&["agents", "owner", &uid(0), "--keep"]);
    assert!(said.contains("stays with base/agent"), "{said}");
    // Something else changes before the lists are made.
    scene.apply(&family(
        "other",
        30,
        &[role("other", "role = other", &config("other"))],
    ));
    scene
        .cli
        .as_user("bob")
        .ok(&["approve", "special", "--plan", "pairs"]);
    let done = scene.state(&id, "completed").await;
    let total = done.total.unwrap();
    assert_eq!((total.converged, total.excluded), (3, 1), "{total:?}");
    let mut offered = scene.offered(&hash);
    offered.sort_unstable();
    assert_eq!(offered, [1, 2, 3]);
    assert_eq!(scene.api.agent(&uid(0)).await.agent.unwrap().family, "base");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_word_that_keeps_an_agent_from_a_rollback_can_be_taken_back() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    let base = scene.api.delivery_hash("base", "agent").await;
    for agent in 0..2 {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.ok(&["agents", "label", &uid, "team=special"]);
    }
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "canary", "--yes", "--reach", "2",
    ]);
    let id = scene.api.rollout("special").await.id;
    scene
        .until(&id, "the canary to be taken over", |rollout| {
            rollout.total.as_ref().is_some_and(|t| t.converged == 1)
        })
        .await;
    let special = scene.api.delivery_hash("special", "agent").await;
    let canary = scene.offered(&special)[0];
    let canary = scene.fleet.agent(canary).uid().to_string();
    let said = scene.cli.ok(&["agents", "owner", &canary, "--keep"]);
    let stays = format!("a rollback of {id} does not give it back to base/agent");
    assert!(said.contains(&stays), "{said}");
    let said = scene.cli.ok(&["agents", "owner", &canary, "--accept"]);
    let taken_back = format!("a rollback of {id} gives it back to base/agent");
    assert!(said.contains(&taken_back), "{said}");
    let before = scene.offered(&base).len();
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    assert_eq!(scene.offered(&base).len(), before + 1);
    let owner = scene.api.agent(&canary).await.agent.unwrap().family;
    assert_eq!(owner, "base");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relabelled_agent_moves_when_a_person_says_so_or_both_families_let_it() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    let first = scene.fleet.agent(0).uid().to_string();
    scene.cli.ok(&["agents", "label", &first, "team=special"]);
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "quick", "--yes", "--reach", "1",
    ]);
    scene.state("special", "completed").await;

    let second = scene.fleet.agent(1).uid().to_string();
    scene.cli.ok(&["agents", "label", &second, "team=special"]);
    scene.nobody_is_offered_anything().await;
    let shown = scene.api.agent(&second).await.agent.unwrap();
    assert!(
        shown
            .conditions
            .iter()
            .any(|c| c.contains("owner changing: claimed by special/agent")),
        "{shown:?}"
    );
    let nothing = scene.refused(&["agents", "owner", &first, "--accept"]);
    assert!(nothing.contains("nothing to resolve"), "{nothing}");
    scene
        .cli
        .ok(&["agents", "owner", &second, "--accept", "--reason", "INC-1"]);
    let owned_by = async |uid: &str, family: &str| {
        eventually(SOON, "the owner to change", async || {
            let owner = scene.api.agent(uid).await.agent.unwrap().family;
            holds(owner == family, owner)
        })
        .await;
    };
    owned_by(&second, "special").await;

    // Or it stays, because somebody says so.
    let kept = scene.fleet.agent(3).uid().to_string();
    scene.cli.ok(&["agents", "label", &kept, "team=special"]);
    let changing = scene.api.agent(&kept).await.agent.unwrap();
    assert!(
        changing
            .conditions
            .iter()
            .any(|c| c.contains("owner changing")),
        "{changing:?}"
    );
    scene.cli.ok(&["agents", "owner", &kept, "--keep"]);
    let shown = scene.api.agent(&kept).await.agent.unwrap();
    assert_eq!(shown.family, "base");
    assert!(
        !shown
            .conditions
            .iter()
            .any(|c| c.contains("owner changing")),
        "{shown:?}"
    );

    scene.cli.ok(&["agents", "label", &kept, "team-"]);

    // By itself it goes only once both families' revisions that say so are complete.
    let auto = two_families().replace("precedence:", "ownerChange: auto\n  precedence:");
    scene.apply(&auto);
    let shown = scene.cli.json(&["preview", "base", "--plan", "quick"]);
    assert!(
        shown["findings"]
            .to_string()
            .contains("owner change auto instead of ask"),
        "{}",
        shown["findings"]
    );
    scene.complete("base").await;
    scene.complete("special").await;
    let third = scene.fleet.agent(2).uid().to_string();
    scene.cli.ok(&["agents", "label", &third, "team=special"]);
    owned_by(&third, "special").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_order_to_stop_sends_an_empty_config_and_it_can_be_taken_back() {
    let scene = Scene::of(3).await;
    let hash = scene.stable("one").await;
    let uid = scene.fleet.agent(1).uid().to_string();
    let mute = scene.refused(&["agents", "stop", &uid, "--yes", "--reason", ""]);
    assert!(mute.contains("needs a reason"), "{mute}");
    scene.cli.ok(&[
        "agents",
        "stop",
        &uid,
        "--yes",
        "--reason",
        "it floods the backend",
    ]);
    eventually(SOON, "the agent to be stopped", async || {
        let state = scene.api.agent(&uid).await.agent.unwrap().state_name();
        holds(state == "stopped", state)
    })
    .await;
    let before = scene.offered(&hash).len();
    scene.cli.ok(&["agents", "start", &uid]);
    eventually(SOON, "the agent to be started", async || {
        let state = scene.api.agent(&uid).await.agent.unwrap().state_name();
        holds(state == "converged", state)
    })
    .await;
    assert_eq!(scene.offered(&hash).len(), before + 1);
    let audit = scene.api.audit(&format!("agent/{uid}")).await;
    let stop = audit
        .iter()
        .find(|entry| entry.action == "agent.stop")
        .unwrap();
    assert_eq!(stop.detail, "it floods the backend");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_word_that_lets_an_agent_go_is_over_once_nobody_claims_it_any_more() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&two_families());
    scene.complete("base").await;
    let uid = |agent| scene.fleet.agent(agent).uid().to_string();
    scene.cli.ok(&["agents", "label", &uid(0), "team=special"]);
    scene.cli.ok(&[
        "rollout", "start", "special", "--plan", "quick", "--yes", "--reach", "1",
    ]);
    scene.state("special", "completed").await;

    // All of it is said while it sleeps. It polls: nothing waits for it in a socket.
    scene.fleet.agent(2).sleep(Duration::from_secs(600)).await;
    scene.cli.ok(&["agents", "label", &uid(2), "team=special"]);
    scene.cli.ok(&["agents", "owner", &uid(2), "--accept"]);
    scene.cli.ok(&["agents", "label", &uid(2), "team-"]);
    scene.fleet.agent(2).wake().await;
    scene.several_polls().await;
    scene.cli.ok(&["agents", "label", &uid(2), "team=special"]);
    scene.several_polls().await;
    let agent = scene.api.agent(&uid(2)).await.agent.unwrap();
    let history = scene.cli.ok(&["agents", "history", &uid(2)]);
    assert_eq!(agent.family, "base", "{history}");
    let asks = "owner changing: claimed by special/agent";
    assert!(agent.conditions.iter().any(|c| c == asks), "{agent:?}");
}
