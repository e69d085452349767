//! Pods come and go during a rollout. In a [`Scene`], odd agents use WebSocket and can say goodbye; even ones poll.

use std::time::{Duration, Instant};

use muster_loadtest::churn::{Churn, Settings};
use muster_loadtest::fleet::Transport;
use muster_loadtest::script::Rule;
use muster_loadtest::{AgentHandle, Behaviour, Fleet, FleetConfig};
use proto::api::Rollout;
use proto::opamp::AgentDisconnect;
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw;
use system_tests::scene::{BROKEN, PATIENCE, Scene, assert_adds_up, rejects};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// Leaves the records of earlier pods on the fleet's hosts. With `silent`, every other one is still to be lost.
async fn earlier_pods(scene: &Scene, pods: usize, silent: bool) {
    const CONNECTIONS: usize = 32;
    let (address, hosts) = (scene.server.opamp, scene.fleet.len());
    let mut tasks = tokio::task::JoinSet::new();
    for first in 0..CONNECTIONS {
        tasks.spawn(async move {
            let mut http = raw::Http::connect(address).await;
            for pod in (first..pods).step_by(CONNECTIONS) {
                let mut agent =
                    raw::Script::new(&format!("agent-{:06}", pod % hosts)).with("role", "agent");
                http.ask(&agent.full()).await;
                if !silent || pod % 2 == 0 {
                    let mut goodbye = agent.bare();
                    goodbye.agent_disconnect = Some(AgentDisconnect {});
                    http.ask(&goodbye).await;
                }
            }
        });
    }
    tasks.join_all().await;
}

async fn replace(scene: &Scene, host: usize) -> AgentHandle {
    scene.fleet.agent(host).stop().await;
    scene
        .fleet
        .agent(scene.fleet.spawn_pod("agent", Some(host)))
}

async fn applies(agent: &AgentHandle, hash: &[u8]) {
    eventually(SOON, "the config to be applied", async || {
        holds(agent.state().applied(hash), agent.state())
    })
    .await;
}

async fn converged(scene: &Scene, id: &str, members: u64) {
    scene
        .until(id, "members to converge", |r| {
            r.total.is_some_and(|t| t.converged == members)
        })
        .await;
}

fn edge(marker: &str, settings: &str) -> String {
    family(
        "edge",
        10,
        &[role("agent", "role = agent", &config(marker))],
    ) + settings
}

fn sizes(rollout: &Rollout) -> Vec<u64> {
    rollout.roles[0]
        .waves
        .iter()
        .map(|wave| wave.agents)
        .collect()
}

fn open_waves(rollout: &Rollout) -> usize {
    rollout.roles[0]
        .waves
        .iter()
        .filter(|wave| wave.wave_state() != proto::api::WaveState::Waiting)
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_earlier_pods_are_in_no_wave() {
    let scene = Scene::of(10).await;
    earlier_pods(&scene, 90, false).await;
    scene.store("one").await;
    let preview = scene.cli.json(&["preview", "edge"]);
    assert!(
        preview["members"] == 10 && preview["absent"] == 90,
        "{preview}"
    );
    let id = scene.start("quick").await;
    let done = scene.state(&id, "completed").await;
    assert_eq!((sizes(&done), done.absent), (vec![1, 4, 5], 90));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_absent_agent_that_returns_is_a_late_joiner() {
    let scene = Scene::of(3).await;
    scene.stable("one").await;
    scene.apply(&plan("last", &["size: 1", "size: 100%, soak: 1h"], ""));
    let two = scene.store("two").await;
    scene.sleeps(0, Duration::from_secs(600)).await;
    let id = scene.start("last").await;
    converged(&scene, &id, 2).await;
    scene.fleet.agent(0).restart().await;
    scene.until(&id, "a late joiner", |r| r.late == 1).await;
    scene.several_polls().await;
    assert!(!scene.offered(&two).contains(&0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_without_a_successor_is_refilled_and_soaks_in_full() {
    let scene = Scene::of(6).await;
    let hash = scene.store("one").await;
    scene.apply(&plan("soaks", &["size: 1, soak: 6s", "size: 100%"], ""));
    let id = scene.start("soaks").await;
    converged(&scene, &id, 1).await;
    tokio::time::sleep(Duration::from_secs(2)).await; // soak that must not count for the replacement
    scene.fleet.agent(scene.offered(&hash)[0]).stop().await;
    let done = scene.state(&id, "completed").await;
    let offers = scene.fleet.offers();
    assert!(
        offers[2].at - offers[1].at >= Duration::from_millis(5_500),
        "{offers:?}"
    );
    assert_eq!(done.total.map(|t| (t.converged, t.left)), Some((5, 1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_takes_the_place_of_a_canary_that_vanished_and_is_rolled_back_after_a_restart()
{
    let mut scene = Scene::slow(4, Duration::from_secs(1)).await;
    let one = scene.stable("one").await;
    let two = scene.store("two").await;
    let id = scene.start("canary").await;
    let canary = *scene.until_offered(&two, 1).await.first().unwrap();
    scene.fleet.agent(canary).kill().await;
    let successor = replace(&scene, canary).await;
    applies(&successor, &two).await;
    scene.server.kill_and_restart();
    converged(&scene, &id, 1).await;
    let rollout = scene.state(&id, "running").await;
    assert_eq!((sizes(&rollout), rollout.late), (vec![1, 3], 0));
    assert_eq!(scene.offered(&two), [canary, successor.index()]);
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    assert!(successor.state().applied(&one));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_identity_pairs_pods_whose_host_names_change() {
    let scene = Scene::of(4).await;
    scene.store("unused").await;
    scene.apply(&edge("one", "  identity: [role]\n"));
    let hash = scene.api.delivery_hash("edge", "agent").await;
    let id = scene.start("half").await;
    converged(&scene, &id, 2).await;
    scene.fleet.agent(scene.offered(&hash)[0]).stop().await;
    applies(
        &scene.fleet.agent(scene.fleet.spawn_pod("agent", None)),
        &hash,
    )
    .await;
    scene
        .until(&id, "the same waves", |r| sizes(r) == [1, 1, 2])
        .await;
}

async fn a_killing_config_is_stopped(after: Duration) {
    let scene = Scene::disliking(6, &[Behaviour::KillsPodAfter { after }]).await;
    scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    scene.apply(&plan("soaks", &["size: 1, soak: 4s", "size: 100%"], ""));
    let id = scene.start("soaks").await;
    let mut churn = Churn::new(&scene.fleet, Settings::default());
    let stopped = churn.during(scene.state(&id, "rolled back")).await;
    assert!(
        stopped.cause.contains("wave 1: 3 agents in a row"),
        "{}",
        stopped.cause
    );
    assert_eq!((scene.offered(&bad).len(), churn.totals().died), (3, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_dies_while_its_new_collector_starts_has_vanished() {
    // Shorter than a collector's start, so the pod's last report is the old collector's stop.
    let after = Duration::from_millis(15);
    let scene = Scene::disliking(4, &[Behaviour::KillsPodAfter { after }]).await;
    scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("watching").await;

    let total = scene.state(&id, "halted").await.total.unwrap();
    assert_eq!((total.vanished, total.waiting), (1, 3), "{total:?}");
    assert_eq!(scene.offered(&bad).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_that_kills_its_pod_before_it_converges_stops_in_the_first_wave() {
    a_killing_config_is_stopped(Duration::from_millis(50)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_that_kills_its_pod_after_it_converged_stops_in_the_first_wave() {
    a_killing_config_is_stopped(Duration::from_secs(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_survives_replaced_pods() {
    let scene = Scene::of(10).await;
    scene.stable("one").await;
    scene.apply(&edge("two", "  approvals: 1\n"));
    let id = scene.start("quick").await;
    scene.state(&id, "awaiting approval").await;
    tokio::time::sleep(Duration::from_secs(5)).await; // a younger start is not checked against its preview again
    for host in 0..4 {
        replace(&scene, host).await;
    }
    scene
        .cli
        .as_user("approver")
        .ok(&["approve", "edge", "--plan", "quick"]);
    scene.state(&id, "completed").await;
    let two = scene.api.delivery_hash("edge", "agent").await;
    for agent in &scene.fleet.agents()[4..] {
        applies(agent, &two).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn successors_inherit_pins_and_labels_before_their_first_offer() {
    let scene = Scene::of(4).await;
    let one = scene.stable("one").await;
    for host in 0..2 {
        let (uid, name) = (
            scene.fleet.agent(host).uid().to_string(),
            format!("pin-{host}"),
        );
        scene.cli.ok(&["agents", "label", &uid, "team=db"]);
        scene.cli.ok(&[
            "pin",
            "set",
            &name,
            "--family=edge",
            "--agent",
            &uid,
            "--reason=test",
            "--for=1h",
        ]);
    }
    scene.stable("two").await;
    for successor in [replace(&scene, 0).await, replace(&scene, 1).await] {
        applies(&successor, &one).await;
        assert_eq!(successor.offers().len(), 1);
        eventually(SOON, "the label", async || {
            let labelled = scene.api.list("team = db").await;
            holds(
                labelled
                    .iter()
                    .any(|a| a.uid == successor.uid().to_string() && a.state_name() == "pinned"),
                labelled,
            )
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_inherits_the_label_that_selects_it_and_its_predecessor_is_no_failure() {
    let scene = Scene::of(2).await;
    scene.store("unused").await;
    let old = scene.fleet.agent(1).uid().to_string();
    scene.cli.ok(&["agents", "label", &old, "tier=db"]);
    scene.apply(&edge("one", "").replace("role = agent", "label:tier = db"));
    scene.state(&scene.start("quick").await, "completed").await;
    let hash = scene.api.delivery_hash("edge", "agent").await;
    applies(&replace(&scene, 1).await, &hash).await;
    let old = scene.api.agent(&old).await.agent.unwrap();
    assert_eq!(
        (old.state_name().as_str(), old.error.as_str()),
        ("not reached", "")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn inherited_labels_do_not_move_a_successor_out_of_a_family_with_approvals() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    // Such a label can be set only before the family requires approvals.
    let old = scene.fleet.agent(1).uid().to_string();
    scene.cli.ok(&["agents", "label", &old, "role=other"]);
    scene.apply(&edge("two", "  approvals: 1\n"));
    scene
        .cli
        .as_user("approver")
        .ok(&["approve", "edge", "--plan", "quick"]);
    scene.state(&scene.start("quick").await, "completed").await;
    let successor = replace(&scene, 1).await;
    eventually(SOON, "the inheritance", async || {
        let acts = scene.api.audit(&format!("agent/{}", successor.uid())).await;
        holds(acts.iter().any(|act| act.action == "agent.inherit"), acts)
    })
    .await;
    assert_eq!(scene.api.list("role = other").await.len(), 1);
    applies(&successor, &scene.api.delivery_hash("edge", "agent").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_is_not_offered_what_its_predecessor_refused() {
    let scene = Scene::of(4).await;
    scene.stable(BROKEN).await;
    let host = scene
        .fleet
        .spawn("agent", muster_loadtest::Script::new([rejects()]));
    let hash = scene.api.delivery_hash("edge", "agent").await;
    eventually(SOON, "the refusal", async || {
        holds(scene.fleet.agent(host).state().failed(&hash), ())
    })
    .await;
    scene.several_polls().await;
    scene.several_polls().await;
    let successor = replace(&scene, host).await;
    let uid = successor.uid().to_string();
    eventually(SOON, "the inheritance", async || {
        let acts = scene.api.audit(&format!("agent/{uid}")).await;
        holds(acts.iter().any(|act| act.action == "agent.inherit"), acts)
    })
    .await;
    scene.several_polls().await;
    assert_eq!(successor.offers().len(), 0);
    assert_eq!(
        scene.api.agent(&uid).await.agent.unwrap().state_name(),
        "refused"
    );
    scene.cli.ok(&["agents", "retry", &uid, "--yes"]);
    applies(&successor, &hash).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_completes_under_autoscaling_and_drains() {
    let scene = Scene::of(20).await;
    scene.stable("one").await;
    scene.apply(&edge("two", "  identity: [role]\n"));
    let id = scene.start("pausing").await;
    scene.state(&id, "running").await;
    let period = Duration::from_secs(2);
    let settings = Settings {
        autoscale: Some((0.1, period)),
        drain: Some((2, period * 2)),
        ..Settings::default()
    };
    let mut churn = Churn::new(&scene.fleet, settings);
    churn
        .during(scene.until(&id, "the last wave", |r| open_waves(r) == 3))
        .await;
    scene.state(&id, "completed").await;
    let totals = churn.totals();
    assert!(
        totals.drained >= 2 && totals.scaled_up >= 2 && totals.scaled_down >= 2,
        "{totals:?}"
    );
}

const LIVE: usize = 1_000;
const DEPARTED: usize = 10_000;
/// Pods that stop without a goodbye in two minutes. Those that are not lost yet at the start are members too.
const SILENT_MAX: usize = 50;

/// Follows a rollout until it no longer moves. Returns it with the most live agents that had been sent `hash`, by the
/// newest open wave. Agents are counted before the waves are read, so an opening wave cannot look like an excess.
async fn follow(scene: &Scene, id: &str, hash: &[u8], within: Duration) -> (Rollout, [usize; 5]) {
    let (began, mut most) = (Instant::now(), [0; 5]);
    loop {
        let offered: std::collections::BTreeSet<usize> = scene.offered(hash).into_iter().collect();
        let live = offered
            .into_iter()
            .filter(|at| !scene.fleet.agent(*at).has_ended())
            .count();
        let rollout = scene.api.rollout(id).await;
        assert_adds_up(&rollout);
        let wave = open_waves(&rollout).saturating_sub(1);
        most[wave] = most[wave].max(live);
        if !["planned", "running", "rolling back"].contains(&rollout.state_name().as_str()) {
            return (rollout, most);
        }
        assert!(began.elapsed() < within, "{rollout:#?}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Agents check in every 10 s. `MUSTER_CHURN_INTERVAL=30` gives the Supervisor's default, and takes three times as long.
#[tokio::test(flavor = "multi_thread")]
async fn slow_a_thousand_churning_pods_complete_a_good_rollout_and_stop_a_killing_one() {
    let seconds: u64 =
        std::env::var("MUSTER_CHURN_INTERVAL").map_or(10, |text| text.parse().unwrap());
    let interval = Duration::from_secs(seconds);
    let server = Server::start(&["--agent-interval", &format!("{seconds}s")]);
    let mut pods = FleetConfig::new(server.http_url(), LIVE);
    (pods.transport, pods.ramp) = (Transport::Mixed, Duration::from_secs(30));
    (pods.options.interval, pods.options.apply_timeout) = (interval, interval / 5);
    pods.scripts.agents.push(Rule {
        does: vec![Behaviour::KillsPodAfter { after: interval }],
        bad_when: Some(BROKEN.to_owned()),
        ..Rule::default()
    });
    let scene = Scene {
        api: Api::new(server.api),
        cli: server.cli(),
        fleet: Fleet::start(pods).unwrap(),
        server,
    };
    scene.fleet.connected(PATIENCE * 2).await.unwrap();
    let one = scene.store("one").await;
    let first = scene.start("holding").await;
    assert_eq!(
        follow(&scene, &first, &one, interval * 60)
            .await
            .0
            .state_name(),
        "completed"
    );
    earlier_pods(&scene, DEPARTED, true).await;
    let waves = ["1", "1%", "10%", "50%", "100%"]
        .map(|size| format!("size: {size}, soak: {}s", 3 * seconds));
    scene.apply(&plan("staged", &waves.each_ref().map(String::as_str), ""));

    // Every pod stops cleanly. The half that polls has no goodbye.
    let mut churn = Churn::new(
        &scene.fleet,
        Settings {
            replace_per_minute: 0.05,
            ..Settings::default()
        },
    );
    // So many silent pods look like overload, so they are lost after twelve intervals instead of three.
    churn.during(tokio::time::sleep(interval * 14)).await;
    for (marker, state, waves) in [("two", "completed", 5), (BROKEN, "rolled back", 1)] {
        let hash = scene.store(marker).await;
        let (began, before) = (Instant::now(), churn.totals());
        let run = async {
            let id = scene.start("staged").await;
            let members = scene.state(&id, "running").await.causes[0].agents as usize;
            (members, follow(&scene, &id, &hash, interval * 120).await)
        };
        let (members, (rollout, most)) = churn.during(run).await;
        let (replaced, died) = (
            churn.totals().replaced - before.replaced,
            churn.totals().died - before.died,
        );
        println!(
            "config {marker}: {} after {:.0?}: {}",
            rollout.state_name(),
            began.elapsed(),
            rollout.cause
        );
        println!(
            "  {} absent, {replaced} pods replaced, {died} killed by the config",
            rollout.absent
        );
        assert!(members <= LIVE + SILENT_MAX, "{members} members");
        let share = |percent: usize| (members * percent).div_ceil(100);
        // The last wave has every pod, which can be more than `LIVE`: a successor starts before its predecessor ends.
        let shares = [1, share(1), share(10), share(50)];
        println!("  most live agents on it, by open wave: {most:?}; shares: {shares:?}");
        assert_eq!(
            (rollout.state_name().as_str(), open_waves(&rollout)),
            (state, waves)
        );
        assert!(rollout.absent >= DEPARTED as u64);
        assert!(most.iter().zip(shares).all(|(most, share)| *most <= share));
    }
}
