//! Collector packages on a cluster, with the agents of the load harness.

use std::time::Duration;

use muster_loadtest::agent::Order;
use muster_loadtest::script::{Behaviour, Script};
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{self, Http};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

const HOST: &str = "packages.example";

/// With a package for each platform that the load harness draws.
fn upgrade(host: &str, marker: &str) -> String {
    let platforms = ["linux", "windows"].map(|os| ["amd64", "arm64"].map(|arch| (os, arch)));
    let package = |(os, arch): &(&str, &str)| {
        let sha256 = "a".repeat(64);
        format!("{{os: {os}, arch: {arch}, url: 'https://{host}/{os}-{arch}', sha256: {sha256}}}")
    };
    let packages: Vec<_> = platforms.as_flattened().iter().map(package).collect();
    let collector = format!("{{version: 0.170.0, packages: [{}]}}", packages.join(", "));
    family(
        "edge",
        10,
        &[role("agent", "role = agent", &config(marker))],
    ) + &format!("      collector: {collector}\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_during_the_install_offers_no_package_twice_and_none_without_the_capability() {
    const WITHOUT: usize = 4;
    const WITH: usize = 20;
    let hosts = format!("--package-hosts={HOST}");
    let cluster = Cluster::start(&[&NODE[..], &[&hosts]].concat(), &[]);
    let crowd = Crowd::of(
        WITHOUT,
        cluster.http_urls(),
        cluster.described().gateways[0].api,
    )
    .await;
    for _ in 0..WITH {
        crowd.fleet.spawn("agent", installs_after(10));
    }
    let reaches = async |what: &str, agents: usize, is_it: fn(&proto::api::Agent) -> bool| {
        eventually(SOON, what, async || {
            let listed = crowd.api.try_list("").await.map_err(|it| it.to_string())?;
            holds(
                listed.iter().filter(|it| is_it(it)).count() == agents,
                listed,
            )
        })
        .await;
    };
    reaches("healthy agents", WITHOUT + WITH, |it| it.healthy).await;
    let budget = "{apiVersion: muster/v1, kind: Budget, metadata: {name: fleet}, spec: {size: 100%, urgent: 100%}}\n";
    let manifests = [
        upgrade(HOST, "one"),
        plan("all", &["size: 1", "size: 100%"], ""),
        budget.to_owned(),
    ];
    crowd
        .cli
        .apply(&cluster.write("edge.yaml", &manifests.join("---\n")));

    let id = crowd.api.start("edge", "all").await.unwrap().id;
    eventually(SOON, "the downloads of the second wave", async || {
        let packages = crowd.api.rollout(&id).await.packages.unwrap_or_default();
        holds(packages.downloading == WITH as u64 - 1, packages)
    })
    .await;
    cluster.kill(cluster.leader("inventory-0", PATIENCE).await);
    crowd.completes(&id).await;

    let offers = crowd.fleet.record().package_offers();
    let mut offered: Vec<_> = offers.iter().map(|it| it.agent).collect();
    offered.sort_unstable();
    assert_eq!(offered, Vec::from_iter(WITHOUT..WITHOUT + WITH));
    crowd.assert_offered_once_to_everybody(&offers[0].hash);
    reaches("upgraded agents", WITH, |it| {
        it.version == "0.170.0" && it.state_name() == "converged" && it.conditions.is_empty()
    })
    .await;
    reaches("the others to be named", WITHOUT, |it| {
        it.state_name() == "drifted"
    })
    .await;
    let certificate = crowd.cli.ok(&["rollout", "certificate", &id]);
    assert!(certificate.contains("not upgraded"), "{certificate}");
    crowd.cluster_is_whole().await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
    cluster.stop();
}

async fn with_agent(script: Script) -> Scene {
    let scene = Scene::at(0, &["--package-hosts", HOST]).await;
    scene.fleet.spawn("agent", script);
    eventually(SOON, "a healthy agent", async || {
        let agents = scene.api.list("").await;
        holds(agents.iter().any(|it| it.healthy), agents)
    })
    .await;
    scene
}

/// A server with one agent, and an open rollout of a package.
async fn offering(script: Script) -> (Scene, String) {
    let scene = with_agent(script).await;
    scene.apply(&format!(
        "{}---\n{}",
        upgrade(HOST, "one"),
        plan("all", &["size: 100%"], "hold")
    ));
    let id = scene.start("all").await;
    (scene, id)
}

fn installs_after(seconds: u64) -> Script {
    let after = Duration::from_secs(seconds);
    Script::new([Behaviour::InstallsPackages { after }])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_install_that_a_restart_interrupts_is_offered_once_more() {
    let (scene, id) = offering(installs_after(3)).await;
    scene
        .until(&id, "a download", |it| {
            it.packages.is_some_and(|it| it.downloading == 1)
        })
        .await;
    scene.fleet.agent(0).order(Order::Restart).await;
    scene.state(&id, "completed").await;
    assert_eq!(scene.fleet.stats().package_offers, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_fails_the_stable_package_still_gets_every_config() {
    let (scene, id) = offering(installs_after(1)).await;
    scene.state(&id, "completed").await;
    let error = "disk full".to_owned();
    scene.fleet.spawn(
        "agent",
        installs_after(1).and(Behaviour::InstallFails { error }),
    );
    eventually(SOON, "the config without the package", async || {
        let agents = scene.api.list("").await;
        let drifted = agents.iter().filter(|it| it.state_name() == "drifted");
        let is_named = drifted
            .flat_map(|it| &it.conditions)
            .any(|it| it.starts_with("not upgraded"));
        holds(is_named, agents)
    })
    .await;

    scene.apply(&upgrade(HOST, "masked"));
    scene.apply(&plan("canary", &["size: 1", "size: 100%"], ""));
    let id = scene.start("canary").await;
    scene.state(&id, "completed").await;
    let agent = scene.fleet.agent(1);
    assert!(agent.effective_config().contains("masked"));
    assert_eq!(agent.offers().len(), 2);
    assert_eq!(scene.fleet.stats().package_offers, 2, "one for each agent");

    agent
        .order(Order::Follow(Box::new(installs_after(1))))
        .await;
    scene.cli.ok(&["agents", "retry", &agent.uid().to_string()]);
    eventually(SOON, "the upgrade", async || {
        let agents = scene.api.list("").await;
        holds(agents.iter().all(|it| it.version == "0.170.0"), agents)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_package_is_offered_again_only_after_a_retry() {
    let error = "disk full".to_owned();
    let (scene, id) = offering(installs_after(1).and(Behaviour::InstallFails { error })).await;
    let halted = scene.state(&id, "halted").await;
    let errors = format!("{:?}", halted.errors);
    assert!(
        errors.contains("cannot install collector") && errors.contains("disk full"),
        "{errors}"
    );
    let agent = scene.fleet.agent(0);
    agent
        .order(Order::Follow(Box::new(installs_after(1))))
        .await;
    scene.nobody_is_offered_anything().await;
    assert_eq!(
        (
            scene.fleet.stats().package_offers,
            scene.fleet.stats().offers
        ),
        (1, 0)
    );

    scene.cli.ok(&["agents", "retry", &agent.uid().to_string()]);
    scene.cli.ok(&["rollout", "resume", &id, "--yes"]);
    scene.state(&id, "completed").await;
    assert_eq!(
        (
            scene.fleet.stats().package_offers,
            scene.fleet.stats().offers
        ),
        (2, 1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_must_be_on_an_allowed_host() {
    for (options, allowed) in [(&[][..], false), (&["--package-hosts", HOST], true)] {
        let scene = Scene::at(1, options).await;
        for (host, is_accepted) in [(HOST, allowed), ("packages.example.org", false)] {
            let file = scene.server.write("edge.yaml", &upgrade(host, "one"));
            let applied = scene.cli.run(&["apply", "-f", file.to_str().unwrap()]);
            let is_named = format!("{applied:?}").contains("--package-hosts");
            assert_eq!(
                (applied.code == 0, is_named),
                (is_accepted, !is_accepted),
                "{applied:#?}"
            );
        }
    }
}

/// Runs a rollout of the family to its end, and returns its preview on one line.
fn previewed(scene: &Scene, verb: &str) -> String {
    let output = scene
        .cli
        .run(&["rollout", verb, "edge", "--plan=all", "--yes", "--wait"]);
    assert_eq!(output.code, 0, "{output:#?}");
    Vec::from_iter(output.stderr.split_whitespace()).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_announces_the_download_of_a_rebuild_but_not_of_a_moved_package() {
    let (scene, id) = offering(installs_after(1)).await;
    scene.state(&id, "completed").await;
    let moved = upgrade(&format!("{HOST}/moved"), "one");
    let rebuilt = moved.replace(&"a".repeat(64), &"b".repeat(64));
    for (manifest, downloads, offers) in [(moved, false, 1), (rebuilt, true, 2)] {
        scene.apply(&manifest);
        let said = previewed(&scene, "start");
        let effect = "1 agent would download and run collector 0.170.0";
        assert_eq!(said.contains(effect), downloads, "{said}");
        assert_eq!(scene.fleet.stats().package_offers, offers);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_a_first_upgrade_warns_that_the_collector_stays() {
    let scene = with_agent(installs_after(1)).await;
    scene.stable("one").await;
    scene.apply(&plan("all", &["size: 100%"], "hold"));
    scene.apply(&upgrade(HOST, "two"));
    let warning = "will keep collector 0.170.0";
    assert!(!previewed(&scene, "start").contains(warning));

    let said = previewed(&scene, "undo");
    assert!(said.contains(warning), "{said}");
    assert!(said.contains("muster upgrade packages"), "{said}");
    assert_eq!(scene.api.list("").await[0].version, "0.170.0");
}

#[tokio::test]
async fn packages_are_filled_in_for_the_platforms_of_the_roles_agents() {
    let server = Server::start(&["--package-hosts", HOST]);
    let mut agent = raw::Script::new("host").with("host.arch", "arm64");
    Http::connect(server.opamp).await.ask(&agent.full()).await;
    let manifest = family("hosts", 1, &[role("agent", "role = raw", &config("one"))]);
    let file = server.write("hosts.yaml", &format!("# Our hosts.\n{manifest}"));
    let lines = ["linux_amd64", "linux_arm64", "darwin_arm64"]
        .map(|it| format!("{}  otelcol_0.165.0_{it}.tar.gz\n", "12".repeat(32)));
    let checksums = server.write("checksums.txt", &lines.concat());

    server.cli().ok(&[
        "upgrade",
        "packages",
        "--write",
        &format!("-f{}", file.display()),
        &format!("--checksums={}", checksums.display()),
        &format!("--base-url=https://{HOST}/v/"),
    ]);

    let written = std::fs::read_to_string(&file).unwrap();
    let url = format!("{HOST}/v/otelcol_0.165.0_linux_arm64.tar.gz");
    assert!(written.contains(&url), "{written}");
    assert_eq!(written.matches(".tar.gz").count(), 1, "{written}");
    assert!(written.starts_with("# Our hosts."), "{written}");
    server.cli().apply(&file);
}
