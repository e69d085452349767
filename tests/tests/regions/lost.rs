//! Operating a cluster while a region is down, and after it is lost for good.

mod abandon;
mod partial;
mod removal;

use std::time::Duration;

use muster_loadtest::fleet::Transport;
use muster_loadtest::{Fleet, FleetConfig};
use system_tests::api::Api;
use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::cli::{Cli, Output};
use system_tests::crowd::PATIENCE;
use system_tests::manifest::{config, family, plan, role};
use system_tests::server::{binary, free_address};
use system_tests::states::StateName;
use system_tests::wait::{eventually, eventually_blocking, holds};

/// The tests lose the second, so that partitions remain on both sides of it.
const REGIONS: [&str; 3] = ["eu", "ap", "us"];
const AP: usize = 1;

/// Three regions of two partitions on loopback, each with a gateway. Nodes are dealt to them in turn.
struct Regions {
    cluster: ByHand,
    nodes: u64,
    api: Api,
    cli: Cli,
}

impl Regions {
    async fn start(nodes_each: u64) -> Self {
        let mut cluster = ByHand::new("prod");
        for (id, region) in (1..).zip(REGIONS) {
            cluster.with(&node(id), &[("MUSTER_REGION", region.as_ref())]);
        }
        let founders = REGIONS.map(|_| free_address());
        cluster.found_behind(&binary(), &founders, &founders, &["--partitions=2"]);
        for region in REGIONS {
            let own = [format!("--region={region}")];
            cluster.start_gateway(&format!("gateway-{region}"), &binary(), &founders, &own);
        }
        cluster.is_ready_as_a_whole();
        let mut regions = Regions {
            api: Api::new(cluster.api()),
            cli: cluster.cli(),
            cluster,
            nodes: 3,
        };
        for region in (1..nodes_each).flat_map(|_| REGIONS) {
            regions.join(region).await;
        }
        regions.becomes_healthy();
        regions
    }

    async fn join(&mut self, region: &str) {
        self.nodes += 1;
        let own = [
            format!("--join={}", self.cluster.first()),
            format!("--region={region}"),
            "--partitions=2".to_owned(),
        ];
        self.cluster
            .start_node(&node(self.nodes), &binary(), free_address(), &own);
        eventually(PATIENCE, "the node to join", async || {
            let nodes = self
                .api
                .cluster()
                .await
                .map_err(|status| status.to_string())?
                .nodes;
            holds(
                nodes
                    .iter()
                    .any(|node| node.id == self.nodes && node.answers),
                nodes,
            )
        })
        .await;
    }

    /// Kills these nodes, and waits until the control group has a leader.
    async fn kill(&mut self, nodes: &[u64]) {
        nodes.iter().for_each(|id| self.cluster.kill(&node(*id)));
        self.api.leader("control", PATIENCE).await;
        eventually_blocking(PATIENCE, "the control leader to answer", || {
            let listed = self.cli.run(&["tokens", "list"]);
            holds(listed.code == 0, listed)
        });
    }

    fn becomes_healthy(&self) {
        arrange(&self.cli);
        self.cli.ok(&["cluster", "status", "--wait", "60s"]);
    }

    /// Two agents in each region, which run the first revision of the family `edge`.
    async fn fleets(&self) -> Vec<Fleet> {
        let mut fleets = Vec::new();
        for (seed, url) in (1..).zip(self.cluster.urls()) {
            let mut config = FleetConfig::fast(url, 2);
            (config.seed, config.transport) = (seed, Transport::Mixed);
            config.options.interval = Duration::from_millis(500);
            fleets.push(Fleet::start(config).unwrap());
        }
        self.has_agents(6).await;
        self.apply(&plan(
            "quick",
            &["size: 1, soak: 1s", "size: 100%, soak: 1s"],
            "",
        ));
        self.roll_out("first").await;
        fleets
    }

    fn apply(&self, manifest: &str) {
        let file = self.cluster.path("manifest.yaml");
        std::fs::write(&file, manifest).unwrap();
        self.cli.apply(&file);
    }

    /// Stores a revision of `edge`, and returns its delivery hash.
    async fn store(&self, marker: &str) -> Vec<u8> {
        self.apply(&family(
            "edge",
            10,
            &[role("agent", "role = agent", &config(marker))],
        ));
        self.api.delivery_hash("edge", "agent").await
    }

    async fn roll_out(&self, marker: &str) -> Vec<u8> {
        let hash = self.store(marker).await;
        let id = self.api.start("edge", "quick").await.unwrap().id;
        self.reaches(&id, "completed").await;
        hash
    }

    async fn reaches(&self, id: &str, state: &str) {
        eventually(
            PATIENCE,
            &format!("rollout {id} to be {state}"),
            async || {
                let rollout = self
                    .api
                    .try_rollout(id)
                    .await
                    .map_err(|status| status.to_string())?;
                holds(
                    rollout.state_name() == state,
                    (rollout.state_name(), rollout.cause, rollout.waiting_reasons),
                )
            },
        )
        .await;
    }

    async fn has_agents(&self, count: usize) {
        has_agents(&self.api, count).await;
    }

    fn file(&self, name: &str) -> String {
        self.cluster.path(name).to_str().unwrap().to_owned()
    }

    /// Restores a backup and serves it as a cluster of one node, with a gateway in `ap`.
    fn restore(&self, file: &str) -> ByHand {
        let mut restored = ByHand::new("restored");
        let data = restored.path(&node(1));
        self.cli
            .ok(&["restore", file, "--data-dir", data.to_str().unwrap()]);
        restored.found(&binary(), 1);
        restored.start_gateway(
            "gateway",
            &binary(),
            &[restored.first()],
            &["--region=ap".to_owned()],
        );
        restored.is_ready_as_a_whole();
        restored
    }
}

async fn has_agents(api: &Api, count: usize) {
    eventually(PATIENCE, &format!("{count} healthy agents"), async || {
        let agents = api
            .try_list("")
            .await
            .map_err(|status| status.to_string())?;
        holds(
            agents.len() == count && agents.iter().all(|agent| agent.healthy),
            agents,
        )
    })
    .await;
}

#[track_caller]
fn assert_fails(output: &Output, code: i32, says: &str) {
    assert!(
        output.code == code && output.stderr.contains(says),
        "{output:?}"
    );
}
