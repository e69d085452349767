//! A real server, and what its agents are asked for again and again.

use proto::opamp::{RemoteConfigStatuses, ServerToAgent};
use system_tests::api::Api;
use system_tests::manifest::{Role, config, family, plan, role};
use system_tests::raw::{FULL_STATE, Http, Script, Ws, offer};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// A server, and what to ask it.
pub struct Bench {
    pub server: Server,
    pub api: Api,
}

// === impl Bench ===

impl Bench {
    /// Nobody is lost while a test thinks.
    pub fn start() -> Self {
        Bench::with(&["--agent-interval", "20s"])
    }

    pub fn with(options: &[&str]) -> Self {
        let server = Server::start(options);
        let api = Api::new(server.api);
        Bench { server, api }
    }

    pub async fn http(&self) -> Http {
        Http::connect(self.server.opamp).await
    }

    pub async fn ws(&self) -> Ws {
        Ws::connect(self.server.opamp).await
    }

    /// Stores a revision with this marker for all agents of the role "raw", and opens its rollout in one wave.
    pub async fn target(&self, marker: &str) -> String {
        self.store(&[role("raw", "role = raw", &config(marker))]);
        self.api.start("raw", "all").await.unwrap().id
    }

    /// As `target`, for several agents at once: each is a role of its own, as one wave may not be a whole role of two.
    pub async fn target_each(&self, marker: &str, agents: &[&str]) -> String {
        let config = config(marker);
        let selectors: Vec<_> = agents
            .iter()
            .map(|agent| format!("host.name = {agent}"))
            .collect();
        let roles: Vec<_> = agents
            .iter()
            .zip(&selectors)
            .map(|(agent, selector)| role(agent, selector, &config))
            .collect();
        self.store(&roles);
        self.api.start("raw", "all").await.unwrap().id
    }

    pub fn store(&self, roles: &[Role<'_>]) {
        let manifests = format!(
            "{}---\n{}",
            system_tests::manifest::merging(&family("raw", 1, roles)),
            plan("all", &["size: 100%"], "hold")
        );
        self.server
            .cli()
            .apply(&self.server.write("raw.yaml", &manifests));
    }

    /// Waits until the rollout is in this state.
    pub async fn rollout_is(&self, id: &str, state: &str) {
        eventually(SOON, &format!("rollout {state}"), async || {
            let rollout = self.api.rollout(id).await;
            holds(
                rollout.state_name() == state,
                (
                    &rollout.state_name(),
                    &rollout.total,
                    &rollout.waiting_reasons,
                ),
            )
        })
        .await;
    }

    /// Makes `marker` the stable revision, with `agent` as its first member. Answers the delivery hash.
    pub async fn stable(&self, marker: &str, http: &mut Http, agent: &mut Script) -> Vec<u8> {
        let id = self.target(marker).await;
        let (hash, _) = offered(http, agent).await;
        http.ask(&agent.status(&hash, RemoteConfigStatuses::Applied, ""))
            .await;
        self.rollout_is(&id, "completed").await;
        hash
    }
}

/// Polls until something is offered.
pub async fn offered(
    http: &mut Http,
    agent: &mut Script,
) -> (Vec<u8>, std::collections::BTreeMap<String, String>) {
    eventually(SOON, "an offer", async || {
        offer(&http.ask(&agent.bare()).await).ok_or_else(|| "none".to_owned())
    })
    .await
}

/// Polls so often; no answer may contain an offer.
pub async fn polls_without_offer(http: &mut Http, agent: &mut Script, polls: usize) {
    for _ in 0..polls {
        assert_eq!(offer(&http.ask(&agent.bare()).await), None);
    }
}

/// Of so many polls, how often full state was asked for.
pub async fn full_state_requests(http: &mut Http, agent: &mut Script, polls: usize) -> usize {
    let mut asked = 0;
    for _ in 0..polls {
        asked += usize::from(asks_full(&http.ask(&agent.bare()).await));
    }
    asked
}

pub fn asks_full(reply: &ServerToAgent) -> bool {
    reply.flags & FULL_STATE != 0
}

pub fn new_uid(reply: &ServerToAgent) -> Option<Vec<u8>> {
    reply
        .agent_identification
        .as_ref()
        .map(|id| id.new_instance_uid.clone())
}
