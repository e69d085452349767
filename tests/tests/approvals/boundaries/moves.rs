//! An agent that moves to another region is counted once and keeps its orders.

use system_tests::by_hand::{ByHand, node};
use system_tests::server::{binary, free_address};
use system_tests::states::StateName;

use super::*;

/// Regions eu and us. The control group stays in eu.
fn two_regions() -> (ByHand, SocketAddr) {
    let (mut cluster, program) = (ByHand::new("moves"), binary());
    let (eu, us) = (free_address(), free_address());
    cluster.found_behind(&program, &[eu], &[eu], &["--region=eu", "--partitions=1"]);
    cluster.start_gateways(&program, 1);
    cluster.is_ready_as_a_whole();
    let region = "--region=us".to_owned();
    let options = [
        format!("--join={eu}"),
        region.clone(),
        "--partitions=1".to_owned(),
    ];
    cluster.start_node(&node(2), &program, us, &options);
    system_tests::wait::eventually_blocking(SOON, "the node to join", || {
        let status = cluster.cli().run(&["cluster", "plan"]);
        holds(status.stdout.contains("region us"), status)
    });
    system_tests::by_hand::arrange(&cluster.cli());
    cluster.start_gateway("us", &program, &[us], &[region]);
    cluster.is_ready("us");
    let url = cluster.urls().remove(1);
    let opamp = url.split('/').nth(2).unwrap().parse().unwrap();
    (cluster, opamp)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_agent_is_counted_once_and_keeps_its_family_labels_and_stop_order() {
    let (mut cluster, us) = two_regions();
    let (cli, eu) = (cluster.cli(), cluster.opamp());
    let token = ok(&cli, "tokens create hosts");
    let mut hosts =
        ["stopped", "labelled", "stranded"].map(|name| Host::new(Script::new(name), &token, us));
    for host in &mut hosts {
        host.check_in().await;
    }
    ok(&cli, "agents label labelled role=lab");
    let file = cluster.path("manifests.yaml");
    let manifests = [
        manifest("raw", 10, "role = raw", "raw"),
        manifest("lab", 20, "role = lab", "lab"),
        plan("now", &["size: 1, soak: 0s", "size: 100%"], ""),
    ];
    std::fs::write(&file, manifests.join("---\n")).unwrap();
    cli.apply(&file);
    roll_out(&cli, "raw", &mut hosts).await;
    roll_out(&cli, "lab", &mut hosts).await;
    ok(
        &cli,
        "agents stop stopped stranded --reason maintenance --yes",
    );
    let [mut stopped, mut labelled, mut stranded] = hosts;
    stopped
        .until(&cli, "agent_state", "AGENT_STATE_STOPPED")
        .await;
    stranded
        .until(&cli, "agent_state", "AGENT_STATE_STOPPED")
        .await;

    for (host, family, state) in [
        (&mut stopped, "raw", "stopped"),
        (&mut labelled, "lab", "converged"),
    ] {
        let offers = host.offers;
        host.opamp = eu;
        eventually(SOON, "one record in the new region", async || {
            host.check_in().await;
            let listed = json(&cli, "agents list")["agents"].take();
            let listed = listed.as_array().unwrap();
            let agent = listed
                .iter()
                .find(|it| it["uid"] == host.script.uid())
                .unwrap();
            let is_moved = agent["labels"]["muster.region"] == "eu"
                && agent["family"] == family
                && agent.state_name() == state;
            holds(listed.len() == 3 && is_moved, listed)
        })
        .await;
        assert_eq!(host.offers, offers);
    }
    ok(&cli, "agents start stopped");
    stopped
        .until(&cli, "agent_state", "AGENT_STATE_CONVERGED")
        .await;

    // Its order is in a region that is down. The records are merged when that returns.
    cluster.kill(&node(2));
    stranded.opamp = eu;
    stranded
        .until(&cli, "agent_state", "AGENT_STATE_STOPPED")
        .await;
    cluster.again(&node(2), &binary());
    stranded.until(&cli, "family", "raw").await;
    stranded
        .until(&cli, "agent_state", "AGENT_STATE_STOPPED")
        .await;
    assert_eq!(stranded.offers, 2);
}
