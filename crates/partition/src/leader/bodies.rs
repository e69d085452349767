//! Collects the bodies that no agent refers to: effective configs, health trees and component lists.
//!
//! A report may start to refer to a body at any time, and does not write one that the leader remembers. The collector
//! therefore begins a new generation first. That refuses every report that relied on what was remembered before, so from
//! then on a new reference rewrites its body. The collector deletes only versions older than the generation, and compares
//! them. Both checks run in `apply`, so they hold across leader changes.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::ledger::Fatal;
use arc_swap::ArcSwap;
use proto::store::{self, Conflict, Write};
use state::ledger::unchanged;

use super::{Partition, body};
use crate::ledger::{ProposeError, View, delete, entry, put_any, table};

const GENERATION_KEY: &[u8] = b"bodies";

/// Bodies that one entry removes. If one of them is referenced again, the others wait for the next pass.
const BATCH: usize = 1_000;

/// Why a collection ended early. The next one starts from what is stored.
#[derive(Debug, thiserror::Error)]
pub enum CollectError {
    #[error(transparent)]
    Read(#[from] Fatal),
    #[error(transparent)]
    Store(#[from] ProposeError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// The bodies that this node has written in the newest generation that it knows.
#[derive(Default)]
pub(super) struct Cache(ArcSwap<Generation>);

#[derive(Default)]
pub(super) struct Generation {
    /// The version of the generation document, or 0 before the first collection.
    version: u64,
    pub(super) body_cache: body::BodyCache,
}

impl Generation {
    /// The precondition of an entry that was decided with [`Generation::body_cache`].
    pub(super) fn fence(&self) -> Write {
        unchanged(table::RETENTION, GENERATION_KEY, self.version)
    }
}

impl Cache {
    pub(super) fn current(&self) -> Arc<Generation> {
        self.0.load_full()
    }

    /// Learns the generation from an entry that its fence refused.
    pub(super) fn follow(&self, conflict: &Conflict) {
        if conflict.table == u32::from(table::RETENTION) {
            self.advance(conflict.found);
        }
    }

    fn advance(&self, version: u64) {
        self.0.rcu(|known| match known.version < version {
            true => Arc::new(Generation {
                version,
                body_cache: body::BodyCache::sharing(known.body_cache.learned.clone()),
            }),
            false => Arc::clone(known),
        });
    }
}

impl Partition {
    /// Makes a new partition learn the shapes of reported configs together with others.
    pub fn share_learned(&self, learned: Arc<body::Learned>) {
        let body_cache = body::BodyCache::sharing(learned);
        self.bodies.0.store(Arc::new(Generation {
            version: 0,
            body_cache,
        }));
    }

    /// Removes unreferenced bodies and returns their number. Every node that can lead must fence its reports.
    pub async fn collect_bodies(&self) -> Result<u64, CollectError> {
        let term = self.leader_term.load(Ordering::SeqCst);
        // A new generation rewrites the bodies in use, so it begins only if there is something to gain.
        if self.unreferenced(u64::MAX).await?.is_empty() {
            return Ok(0);
        }
        let generation = self.begin_generation().await?;
        let deletes = self.unreferenced(generation).await?;
        self.remove_bodies(&deletes, term).await
    }

    async fn begin_generation(&self) -> Result<u64, ProposeError> {
        let write = put_any(table::RETENTION, GENERATION_KEY, &());
        let version = self.ledger.propose_here(entry(vec![write], vec![])).await?;
        self.bodies.advance(version);
        Ok(version)
    }

    /// Deletes of the bodies that are older than `generation` and that nothing refers to.
    async fn unreferenced(&self, generation: u64) -> Result<Vec<Write>, CollectError> {
        // Agents that send only the hash of their component list share the body of the agent that sent it in full.
        let shared: Vec<[u8; 32]> = {
            let columns = self.index.read();
            let lists = columns.components.values();
            lists.map(|list| list.address).collect()
        };
        let ledger = self.ledger.clone();
        let scan = move || scan(&ledger.view()?, generation, &shared);
        Ok(crate::runtime::unblock(scan).await??)
    }

    async fn remove_bodies(&self, deletes: &[Write], term: u64) -> Result<u64, CollectError> {
        let mut removed = 0;
        for batch in deletes.chunks(BATCH) {
            // A leader in between may have been downgraded to a release that does not fence.
            if !self.leads() || self.leader_term.load(Ordering::SeqCst) != term {
                break;
            }
            let removal = entry(batch.to_vec(), vec![]);
            match self.ledger.propose_here(removal).await {
                Ok(_) => removed += batch.len() as u64,
                Err(ProposeError::Conflict(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(removed)
    }
}

fn scan(view: &View, generation: u64, shared: &[[u8; 32]]) -> Result<Vec<Write>, Fatal> {
    let mut unreferenced = HashMap::new();
    for stored in view.scan::<()>(table::BODY, &[]) {
        let (address, version, ()) = stored?;
        if version < generation {
            unreferenced.insert(address, version);
        }
    }
    for address in shared {
        unreferenced.remove(address.as_slice());
    }
    for stored in view.scan::<store::Agent>(table::AGENT, &[]) {
        if unreferenced.is_empty() {
            break;
        }
        for address in body::referenced_by(&stored?.2) {
            unreferenced.remove(address);
        }
    }
    let removal = |(address, version): (Vec<u8>, u64)| delete(table::BODY, address, version);
    Ok(unreferenced.into_iter().map(removal).collect())
}

#[cfg(test)]
mod tests {
    use proto::edge::Report;
    use proto::opamp::{
        AgentConfigMap, AgentConfigObject, AgentDescription, AgentToServer, AvailableComponents,
        ComponentDetails, ComponentHealth, EffectiveConfig,
    };
    use proto::uid::Uid;

    use super::*;
    use crate::testing;

    /// Agents of one partition.
    fn uid(agent: u8) -> Uid {
        let mut bytes = [7; 16];
        bytes[0] = agent;
        Uid::from_wire(&bytes).unwrap()
    }

    /// Reports a config and a health tree that are made of `marker`, and a component list that never changes.
    async fn report(partition: &Partition, agent: u8, sequence_num: u64, marker: &str) {
        let file = AgentConfigObject {
            body: format!("receivers:\n  {marker}: {{}}\n")
                .into_bytes()
                .into(),
            ..AgentConfigObject::default()
        };
        let message = AgentToServer {
            instance_uid: uid(agent).as_bytes().to_vec().into(),
            sequence_num,
            agent_description: Some(AgentDescription::default()),
            effective_config: Some(EffectiveConfig {
                config_map: Some(AgentConfigMap {
                    config_map: [(String::new(), file)].into(),
                }),
            }),
            health: Some(ComponentHealth {
                component_health_map: [(marker.to_owned(), ComponentHealth::default())].into(),
                ..ComponentHealth::default()
            }),
            available_components: Some(AvailableComponents {
                hash: vec![1],
                components: [("receivers".to_owned(), ComponentDetails::default())].into(),
            }),
            ..AgentToServer::default()
        };
        let report = Report {
            instance_uid: message.instance_uid.clone(),
            digest: vec![u8::try_from(sequence_num).unwrap(); 16].into(),
            message: Some(Box::new(message)),
            ..Report::default()
        };
        partition.report(report.into()).await.unwrap();
    }

    fn assert_has_its_bodies(partition: &Partition, agent: u8) {
        let (_, record) = partition.agent(uid(agent)).unwrap().unwrap();
        let view = partition.ledger.view().unwrap();
        let is_stored = |address: &&[u8]| view.get::<()>(table::BODY, address).unwrap().is_some();
        assert_eq!(body::referenced_by(&record).filter(is_stored).count(), 3);
    }

    /// A partition with one agent that has left two bodies behind.
    async fn with_garbage() -> Arc<Partition> {
        let partition = testing::leader().await;
        report(&partition, 1, 0, "old").await;
        report(&partition, 1, 1, "new").await;
        partition
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_unreferenced_bodies_are_collected() {
        let partition = &*with_garbage().await;
        assert_eq!(partition.collect_bodies().await.unwrap(), 2);
        assert_has_its_bodies(partition, 1);
        let view = partition.ledger.view().unwrap();
        assert_eq!(view.scan::<()>(table::BODY, &[]).count(), 3);
        drop(view);
        let generation = partition.bodies.current().version;
        assert_eq!(partition.collect_bodies().await.unwrap(), 0);
        assert_eq!(partition.bodies.current().version, generation);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_body_that_is_referenced_between_scan_and_delete_stays() {
        let partition = &*with_garbage().await;
        let generation = partition.begin_generation().await.unwrap();
        let deletes = partition.unreferenced(generation).await.unwrap();
        assert_eq!(deletes.len(), 2);
        report(partition, 2, 0, "old").await;
        let term = partition.leader_term.load(Ordering::SeqCst);
        assert_eq!(partition.remove_bodies(&deletes, term).await.unwrap(), 0);
        assert_has_its_bodies(partition, 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_leader_that_remembers_a_collected_body_writes_it_again() {
        let partition = &*with_garbage().await;
        let stale = partition.bodies.current();
        assert_eq!(partition.collect_bodies().await.unwrap(), 2);
        partition.bodies.0.store(stale);
        report(partition, 2, 0, "old").await;
        assert_has_its_bodies(partition, 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_body_that_was_written_in_this_generation_is_left_to_the_next() {
        let partition = &*with_garbage().await;
        let generation = partition.begin_generation().await.unwrap();
        report(partition, 1, 2, "old").await;
        report(partition, 1, 3, "new").await;
        assert!(partition.unreferenced(generation).await.unwrap().is_empty());
        assert_eq!(partition.collect_bodies().await.unwrap(), 2);
    }
}
