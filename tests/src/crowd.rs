//! A fleet in front of a cluster, its operator, and what has to be true of both whatever happens to the cluster.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_loadtest::fleet::Transport;
use muster_loadtest::pod::Pods;
use muster_loadtest::{Fleet, FleetConfig};

use crate::api::{Api, voters};
use crate::cli::Cli;
use crate::grants::{Acts, unexplained};
use crate::manifest::{config, family, role};
use crate::scene::{assert_adds_up, plans};
use crate::states::StateName;
use crate::wait::{SOON, eventually, holds};

/// For everything that waits for an election, on a loaded machine.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Options of nodes whose agents poll as those of a [`Crowd`]. After an outage a client waits up to a quarter of a minute by
/// itself: as at the usual interval, that is no reason to call it lost.
///
/// The interval is much longer than the agents' own: a soak restarts whenever a heartbeat is two intervals old, and a busy
/// machine delays one by a second or more.
pub const NODE: [&str; 3] = [
    "--agent-interval=4s",
    "--lost-after=10",
    "--offer-timeout=20s",
];

/// After so long an agent that polls at a [`NODE`] and is not heard is lost.
pub const LOST_AFTER: Duration = Duration::from_secs(40);

/// And so much later after an election: the leader before may have heard it.
///
/// Servers inherit `MUSTER_TIMING`, which scripts/test sets.
pub fn deposed() -> Duration {
    let settings = std::env::var("MUSTER_TIMING").unwrap_or_default();
    proto::timing::parse(&settings).unwrap().deposed()
}

/// A fleet, and who looks after it.
pub struct Crowd {
    pub api: Api,
    pub cli: Cli,
    pub fleet: Fleet,
}

impl Crowd {
    /// So many agents, half of them over WebSocket, spread over these gateways; listed and healthy. Its operator is at `api`.
    pub async fn of(agents: usize, urls: Vec<String>, api: SocketAddr) -> Self {
        Self::of_pods(Pods::Minimal, agents, urls, api).await
    }

    pub async fn of_pods(pods: Pods, agents: usize, urls: Vec<String>, api: SocketAddr) -> Self {
        let mut config = FleetConfig::fast(urls[0].clone(), 0);
        config.pods = pods;
        config.servers = urls;
        config.roles = vec![("agent".to_owned(), agents)];
        config.transport = Transport::Mixed;
        // In a network of its own; everywhere else a fleet goes no further than loopback.
        config.allow_remote = !api.ip().is_loopback();
        // A large fleet polls less often, so that two cores can serve it.
        config.options.interval = Duration::from_millis(agents.max(300) as u64);
        config.options.apply_timeout = Duration::from_millis(200);
        let fleet = Fleet::start(config).unwrap();
        fleet.connected(SOON).await.unwrap();
        let crowd = Crowd {
            api: Api::new(api),
            cli: Cli::new(format!("http://{api}")),
            fleet,
        };
        eventually(
            SOON,
            "the whole fleet to be listed and healthy",
            async || {
                let agents = crowd.api.try_list("").await;
                let agents = agents.map_err(|status| status.to_string())?;
                let healthy = agents.iter().filter(|agent| agent.healthy).count();
                holds(healthy == crowd.fleet.len(), (healthy, agents.len()))
            },
        )
        .await;
        crowd
    }

    /// Stores the family "edge" and the plans, by way of this file. Answers the delivery hash.
    pub async fn store(&self, file: &Path, marker: &str) -> Vec<u8> {
        let manifests = family(
            "edge",
            10,
            &[role("agent", "role = agent", &config(marker))],
        );
        let manifests = [&[manifests], &plans()[..]].concat().join("---\n");
        std::fs::write(file, manifests).unwrap();
        self.cli.apply(file);
        self.api.delivery_hash("edge", "agent").await
    }

    /// Waits until so many members of a rollout have converged.
    pub async fn converge(&self, id: &str, members: u64) {
        eventually(SOON, "the first members to converge", async || {
            let rollout = self.api.try_rollout(id).await;
            let rollout = rollout.map_err(|status| status.to_string())?;
            let converged = rollout.total.as_ref().map_or(0, |total| total.converged);
            holds(converged >= members, rollout.total)
        })
        .await;
    }

    /// Waits until a rollout is complete; its figures add up whenever looked at.
    pub async fn completes(&self, id: &str) {
        eventually(PATIENCE, "the rollout to complete", async || {
            let rollout = self
                .api
                .try_rollout(id)
                .await
                .map_err(|status| status.to_string())?;
            assert_adds_up(&rollout);
            // It goes no further by itself.
            if rollout.state_name() == "halted" {
                panic!("{}\n{}", rollout.cause, self.tells_of_failed().await);
            }
            holds(
                rollout.state_name() == "completed",
                (
                    &rollout.state_name(),
                    &rollout.cause,
                    &rollout.total,
                    &rollout.waiting_reasons,
                ),
            )
        })
        .await;
    }

    /// What became of whoever has failed, by the record and by the agents' own.
    async fn tells_of_failed(&self) -> String {
        let agents = self.api.list("").await;
        let failed = agents.iter().filter(|agent| {
            let state = agent.state_name();
            ["failed", "no answer", "rolled back", "not reached"].contains(&state.as_str())
        });
        let mut told = String::new();
        for agent in failed {
            for about in ["get", "history"] {
                told += &self.cli.run(&["agents", about, &agent.uid]).stdout;
            }
        }
        format!(
            "{told}{:?}\n{:?}",
            self.fleet.offers(),
            self.fleet.reports()
        )
    }

    /// Waits until `muster cluster status` has nothing to say.
    pub async fn cluster_is_whole(&self) {
        eventually(PATIENCE, "the cluster to be whole", async || {
            let view = self.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            holds(view.waits_for.is_empty(), &view.waits_for)
        })
        .await;
    }

    /// Waits until groups of these names are led, and by none of these nodes.
    pub async fn is_led_without(&self, lost: &[u64], groups: impl Fn(&str) -> bool) {
        eventually(PATIENCE, "others to lead", async || {
            let view = self.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let mut meant = view.groups.iter().filter(|group| groups(&group.name));
            let led = meant.all(|group| group.leader != 0 && !lost.contains(&group.leader));
            holds(led, &view.groups)
        })
        .await;
    }

    /// Waits until the cluster has these nodes, and each of them answers.
    pub async fn has_nodes(&self, nodes: &[u64]) {
        eventually(PATIENCE, "nodes to be known", async || {
            let view = self.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let answer = view.nodes.iter().filter(|node| node.answers);
            let answer: Vec<u64> = answer.map(|node| node.id).collect();
            holds(answer == nodes, &view.nodes)
        })
        .await;
    }

    /// Waits until every group has exactly these voters, and the cluster is healthy.
    pub async fn is_voted_by(&self, nodes: &[u64]) {
        eventually(PATIENCE, "the votes to move", async || {
            let view = self.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let has_moved = view.groups.iter().all(|it| voters(it).iter().eq(nodes));
            holds(has_moved && view.waits_for.is_empty(), &view)
        })
        .await;
    }

    /// Offers of this config so far.
    pub fn offers(&self, hash: &[u8]) -> usize {
        self.fleet
            .offers()
            .iter()
            .filter(|o| o.hash == hash)
            .count()
    }

    pub fn assert_offered_once_to_everybody(&self, hash: &[u8]) {
        let offers = self.fleet.offers();
        let mut agents: Vec<usize> = offers
            .iter()
            .filter(|o| o.hash == hash)
            .map(|o| o.agent)
            .collect();
        agents.sort_unstable();
        let everybody: Vec<usize> = (0..self.fleet.len()).collect();
        assert_eq!(agents, everybody);
        assert_eq!(self.fleet.record().repeated_offers(), []);
    }

    /// Messages that were lost to an answer after which a client does not say them again by itself.
    pub fn not_retried(&self) -> u64 {
        let stats = self.fleet.stats();
        stats.discarded + stats.undecodable + stats.error_responses
    }

    /// No agent has ever been marked lost, and none is about to be: the heartbeats of each one arrive.
    ///
    /// The API shows what the control leader has seen. `make test-full` also waits until any other partition leader that
    /// misses an agent has marked it lost.
    pub async fn assert_nobody_was_lost(&self) {
        let since = Instant::now();
        eventually(PATIENCE, "a new heartbeat of every agent", async || {
            let waited_ms = since.elapsed().as_millis();
            let agents = self.api.try_list("").await;
            let mut silent = agents.map_err(|status| status.to_string())?;
            silent.retain(|agent| u128::from(agent.last_seen_ms_ago) >= waited_ms);
            holds(silent.is_empty(), silent)
        })
        .await;
        if std::env::var_os("MUSTER_TEST_FULL").is_some() {
            tokio::time::sleep_until((since + deposed() + LOST_AFTER).into()).await;
        }
        let agents = self.api.list("").await;
        let mut lost = Vec::new();
        for agent in &agents {
            let seen = self.api.agent(&agent.name).await;
            if agent.connection() == proto::api::Connection::Lost
                || seen.history.iter().any(|was| was.kind == "lost")
            {
                lost.push((seen.agent, seen.number, seen.history));
            }
        }
        assert!(lost.is_empty(), "{lost:#?}");
        assert_eq!(agents.len(), self.fleet.len());
    }

    /// The effective config of each agent has its own pod's name, whichever release stored it and whichever reads it.
    pub async fn assert_own_configs(&self) {
        eventually(PATIENCE, "each agent's own config", async || {
            let agents = self.api.try_list("").await;
            for agent in agents.map_err(|status| status.to_string())? {
                let shown = self.cli.run(&["agents", "get", &agent.uid, "-o", "json"]);
                let detail: serde_json::Value =
                    serde_json::from_str(&shown.stdout).unwrap_or_default();
                let mut attributes = detail["attributes"].as_array().into_iter().flatten();
                let pod = attributes.find(|it| it["key"] == "k8s.pod.name");
                let texts = pod
                    .and_then(|it| it["value"].as_str())
                    .zip(detail["effective"][0]["body"].as_str());
                holds(
                    texts.is_some_and(|(pod, config)| {
                        config.contains(pod) && !config.contains("{{")
                    }),
                    &shown,
                )?;
            }
            Ok(())
        })
        .await;
    }

    pub fn assert_audit_verifies(&self) {
        let verified = self.cli.run(&["audit", "verify"]);
        assert_eq!(verified.code, 0, "{verified:?}");
    }

    /// No offer came without a reason; one that was not answered may come again after the time of [`NODE`].
    pub fn assert_offers_are_explained(&self) {
        let acts = Acts {
            timeout: Duration::from_secs(20),
            ..Acts::default()
        };
        let record = self.fleet.record();
        let unexplained = unexplained(&record.offers(), &record.reports(), &acts);
        assert!(unexplained.is_empty(), "{unexplained:#?}");
    }
}
