//! Nodes of the previous release and of this one continue each other's evidence.

use std::process::Command;

use muster_loadtest::{Behaviour, Script};
use system_tests::manifest::{config, family, role};

use super::*;

const OVERLAY: &str = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: pii}\nspec: {sensitive: {action: mask, patterns: [email]}}\n";

async fn restart(cluster: &mut ByHand, crowd: &Crowd, id: u64, program: &Path) {
    cluster.stop(&node(id));
    cluster.again(&node(id), program);
    cluster.is_ready(&node(id));
    crowd.cluster_is_whole().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leak_shows_beside_older_nodes_and_both_releases_verify_the_certificate() {
    let (mut cluster, older) = (ByHand::new("evidence"), older());
    cluster.found(&older, NODES);
    cluster.start_gateways(&older, 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(8, cluster.urls(), cluster.api()).await;
    let run = |line: &str| crowd.cli.run(&Vec::from_iter(line.split(' ')));
    let until = async |line: &str, text: &str| {
        eventually(PATIENCE, text, async || {
            let output = run(line);
            holds(output.code == 9 && output.stdout.contains(text), output)
        })
        .await
    };
    let web = family("web", 1, &[role("agent", "role = agent", &config("one"))]);
    let web = system_tests::manifest::with_telemetry(&web, "{interval: 1s}");
    let [file, key, certificate] = ["all.yaml", "key.pem", "certificate.json"]
        .map(|it| cluster.path(it).display().to_string());
    std::fs::write(
        &file,
        [
            web,
            plan("fast", &["size: 1", "size: 100%"], ""),
            OVERLAY.to_owned(),
        ]
        .join("---\n"),
    )
    .unwrap();
    crowd.cli.apply(file.as_ref());
    crowd
        .fleet
        .agent(0)
        .follow(Script::new([Behaviour::UnmaskableData]))
        .await;
    let roll_out = |name: &str| run(&format!("rollout start {name} --plan fast --yes --wait")).code;
    assert_eq!([roll_out("web"), roll_out("overlay/pii")], [0, 9]);
    std::fs::write(&key, run("rollout signing-key").stdout).unwrap();
    let assert_verified_by_both = || {
        crowd.cli.ok(&[
            "rollout",
            "certificate",
            "overlay/pii",
            "--json",
            &certificate,
        ]);
        let verified = Command::new(&older)
            .args(["rollout", "verify", &certificate, "--key", &key])
            .output()
            .unwrap();
        assert!(verified.status.success(), "{verified:?}");
    };
    assert_verified_by_both();

    for id in 1..=NODES {
        restart(&mut cluster, &crowd, id, &binary()).await;
        until("leaks", "1 leaking, 7 clean").await;
        until("compliance", "email in logs").await;
    }
    until("leaks --since 1d", "1 leaking, 7 clean").await;
    assert_eq!(roll_out("overlay/pii"), 9);
    assert_verified_by_both();
}
