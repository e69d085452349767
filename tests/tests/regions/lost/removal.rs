//! Removing a node never strands a partition.

use super::*;

fn remove(cli: &Cli, id: u64) -> Output {
    cli.run(&[
        "cluster",
        "remove",
        &id.to_string(),
        "--reason",
        "test",
        "--yes",
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_node_of_a_region_is_removed_only_once_it_can_hand_over() {
    let mut regions = Regions::start(1).await;
    let (cli, _fleets) = (regions.cli.clone(), regions.fleets().await);
    assert_fails(&remove(&cli, 2), 4, "region ap has no other node");
    regions.kill(&[2]).await;
    assert_fails(&remove(&cli, 2), 4, "`muster cluster abandon-region ap`");
    let plan = cli.ok(&["cluster", "plan"]);
    assert!(
        !plan.contains("cluster remove") && plan.contains("abandon-region ap"),
        "{plan}"
    );

    // It is removed while it is up, and dies before it has handed over.
    regions.cluster.again(&node(2), &binary());
    regions.join("ap").await;
    cli.ok(&["cluster", "status", "--wait", "60s"]);
    assert_eq!(remove(&cli, 2).code, 0);
    regions.kill(&[2]).await;
    eventually_blocking(PATIENCE, "the plan to run as far as it can", || {
        let applied = cli.run(&["cluster", "apply", "--yes"]);
        assert_ne!(applied.code, 0, "{applied:?}");
        holds(
            applied.code == 4 && applied.stderr.contains("replicas remain on removed node 2"),
            applied,
        )
    });

    // It restarts, and has to learn of a node that joined meanwhile.
    regions.join("ap").await;
    regions.cluster.again(&node(2), &binary());
    regions.becomes_healthy();
    regions.cluster.kill(&node(2));
    regions.has_agents(6).await;
    regions.roll_out("second").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_right_after_a_node_died_waits_for_the_elections() {
    let mut cluster = ByHand::new("prod");
    cluster.found(&binary(), 3);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let (api, cli) = (Api::new(cluster.api()), cluster.cli());
    arrange(&cli);
    let view = api.cluster().await.unwrap();
    let mut leaders = view.groups.iter().map(|group| group.leader);
    let dead = leaders
        .find(|leader| *leader != view.groups[0].leader)
        .unwrap();
    cluster.kill(&node(dead));
    assert_eq!(remove(&cli, dead).code, 0);
    cli.ok(&["cluster", "apply", "--yes"]);
    for group in api.cluster().await.unwrap().groups {
        assert!(
            group.replicas.iter().all(|replica| replica.node != dead),
            "{group:?}"
        );
    }
}
