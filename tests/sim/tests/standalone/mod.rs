//! A single server and its agents on virtual time, driven by commands in text.
//!
//! It runs the production partition leaders, controller and operator actions on logs in memory. Without Raft and a network,
//! an hour takes a few seconds, so it suits long sequences of operator actions.

mod agent;
mod bug;
mod hosts;
mod invariants;
mod manifests;
mod overlays;
mod report;
mod rules;
mod script;
mod server;

use std::collections::BTreeMap;

use openraft::async_runtime::AsyncRuntime;
use proto::store::Delivery;
use sim::runtime::SimRuntime;

pub use agent::{Agent, Id, host};
pub use bug::Bug;
pub use script::Script;
pub use server::Server;

use agent::Reaction;

pub struct World {
    pub server: Server,
    pub agents: BTreeMap<Id, Agent>,
    /// By agent, family and revision. Every other config is applied.
    reactions: BTreeMap<(Id, String, u64), Reaction>,
}

/// A config or package that an agent has just received.
pub struct Offer {
    agent: Id,
    previous: Option<Delivery>,
    delivery: Delivery,
    is_package: bool,
    has_config: bool,
    /// The agent was still installing an earlier package.
    interrupts: bool,
}

/// Runs `test` against an empty server.
pub fn run<T: Send>(test: impl AsyncFnOnce(&mut Script) -> T) -> T {
    let mut runtime = SimRuntime::with_seed(0);
    sim::time::simulate(0, 1_000);
    runtime.block_on(Box::pin(async {
        let world = World {
            server: Server::start().await,
            agents: BTreeMap::new(),
            reactions: BTreeMap::new(),
        };
        test(&mut Script::new(world)).await
    }))
}

impl World {
    fn agent(&mut self, id: Id) -> &mut Agent {
        self.agents.get_mut(&id).expect("the host exists")
    }

    async fn check_in(&mut self, id: Id) -> Option<Offer> {
        let previous = self.server.delivery(id);
        let report = self.agent(id).report();
        let answer = self.server.report(id, &report).await;
        let reply = self.agent(id).receive(answer)?;
        let delivery = self
            .server
            .delivery(id)
            .expect("an offer is stored before it is sent");
        let reaction = self
            .reactions
            .get(&(id, delivery.family.clone(), delivery.revision))
            .copied();
        let interrupts = self.agent(id).is_installing();
        let config = reply.remote_config.map(|it| it.config_hash);
        let has_config = config.is_some();
        match &reply.packages_available {
            Some(offer) => self.agent(id).begin_install(offer, config, reaction),
            None => self.agent(id).begin(delivery.hash.clone(), reaction),
        }
        Some(Offer {
            agent: id,
            previous,
            delivery,
            is_package: reply.packages_available.is_some(),
            has_config,
            interrupts,
        })
    }
}
