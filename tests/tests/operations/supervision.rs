//! A process works or exits. Only a build with debug assertions takes the faults that these tests plant.
#![cfg(debug_assertions)]

use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

struct Faults(tempfile::TempDir);

impl Faults {
    fn new() -> Self {
        Faults(tempfile::tempdir().unwrap())
    }

    fn environment(&self) -> [(&str, &str); 1] {
        [("MUSTER_TEST_FAULTS", self.0.path().to_str().unwrap())]
    }

    fn plant(&self, pid: u32, kind: &str, task: &str) {
        let file = self.0.path().join(pid.to_string());
        std::fs::write(file, format!("{kind} {task}\n")).unwrap();
    }

    async fn cluster(&self) -> (Cluster, Crowd) {
        let cluster = Cluster::start_in(&self.environment(), &[], &NODE, &[]);
        let api = cluster.described().gateways[0].api;
        let crowd = Crowd::of(6, cluster.http_urls(), api).await;
        crowd.cluster_is_whole().await;
        (cluster, crowd)
    }
}

fn assert_exited_for(log: &str, cause: &str) {
    let parts = ["ERROR", "the process exits", cause];
    let is_exit = |line: &str| parts.iter().all(|part| line.contains(*part));
    assert!(log.lines().any(is_exit), "{cause}: {log}");
}

#[test]
fn a_panic_in_each_kind_of_task_ends_a_server() {
    let faults = Faults::new();
    for task in [
        "controller",
        "leases",
        "partition",
        "raft-mark",
        "samples",
        "gauges",
    ] {
        let mut server = Server::start_in(&faults.environment(), &[]);
        faults.plant(server.pid(), "panic", task);
        server.fails(SOON);
        assert_exited_for(&server.log(), &format!("planted in {task}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_rollout_completes_after_a_panic_in_each_kind_of_task() {
    let faults = Faults::new();
    let (cluster, crowd) = faults.cluster().await;
    for task in [
        "controller",
        "membership",
        "partition",
        "raft-leadership",
        "raft-mark",
        "node-stream",
    ] {
        crowd.store(&cluster.write("edge.yaml", ""), task).await;
        let id = crowd.api.start("edge", "pausing").await.unwrap().id;
        let leader = cluster.leader("control", PATIENCE).await;
        let before = cluster.described();
        let node = before.nodes.iter().find(|it| it.pid == leader).unwrap();
        let (pid, name) = match task {
            "node-stream" => (before.gateways[1].pid, "gateway-2".to_owned()),
            _ => (leader, format!("node-{}", node.id)),
        };
        faults.plant(pid, "panic", task);
        cluster.is_replaced(pid);
        assert_exited_for(&cluster.log(&name), &format!("planted in {task}"));
        crowd.completes(&id).await;
        crowd.cluster_is_whole().await;
    }
    crowd.fleet.stop().await;
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_stalled_controller_gives_up_leadership_or_exits_if_it_is_alone() {
    let faults = Faults::new();
    let mut alone = Server::start_in(&faults.environment(), &[]);
    faults.plant(alone.pid(), "stall", "controller");
    let (cluster, crowd) = faults.cluster().await;
    // Until then the control group can move, and the stall would be planted in a follower.
    eventually(PATIENCE, "leadership to be balanced", async || {
        let view = cluster.view().await.map_err(|status| status.to_string())?;
        holds(view.nodes.iter().all(|it| it.leads == 3), &view.nodes)
    })
    .await;

    crowd.store(&cluster.write("edge.yaml", ""), "one").await;
    let id = crowd.api.start("edge", "pausing").await.unwrap().id;
    let stalled = cluster.leader("control", PATIENCE).await;
    faults.plant(stalled, "stall", "controller");
    eventually(PATIENCE, "the status to name the stall", async || {
        let view = cluster.view().await.map_err(|status| status.to_string())?;
        let problems = view.waits_for.join("\n");
        holds(problems.contains("controller is stalled"), &problems)
    })
    .await;
    crowd.completes(&id).await;
    assert_ne!(cluster.leader("control", PATIENCE).await, stalled);

    alone.fails(PATIENCE);
    assert_exited_for(&alone.log(), "no other node took over");
    assert!(cluster.described().nodes.iter().any(|it| it.pid == stalled));
    crowd.fleet.stop().await;
    cluster.stop();
}
