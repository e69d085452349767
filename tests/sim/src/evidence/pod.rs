//! A pod and its successors. Each reports to its partition's leader, and sends its running totals to every replica.

use std::sync::Arc;

use proto::edge::{CountSample, Report, Sample};
use proto::opamp::{AgentCapabilities, AgentConfigMap, AgentConfigObject, EffectiveConfig};

use super::{Exported, TROUBLE_MS, World};
use crate::families::uid;
use crate::gateway::partition_of;
use crate::message::{Facts, Message};
use crate::network::Place;
use crate::operator::Author;
use crate::server::Server;
use crate::time::{now_ms, sleep_ms, spawn, wall_ms};
use crate::types::CONTROL;

const EXPORT_S: u64 = 4;
const CALL_MS: u64 = 3_000;
const RECORDS_PER_S: u64 = 10;

struct Pod {
    world: Arc<World>,
    id: u32,
    messages: u64,
    /// Of its collector.
    started_ms: u64,
    examined: u64,
    matched: u64,
}

pub(super) async fn live(world: Arc<World>) {
    let one_in = |times| now_ms() < TROUBLE_MS && world.cluster.watch.chance().one_in(times);
    loop {
        let mut pod = Pod::start(&world).await;
        for second in 1.. {
            sleep_ms(500).await;
            pod.work(one_in(12));
            sleep_ms(500).await;
            if one_in(150) {
                break;
            } else if one_in(50) {
                pod.restart(one_in(2)).await;
            } else if second % EXPORT_S == 0 {
                pod.export(false);
                let _report = spawn(pod.report(false));
            }
        }
        pod.restart(one_in(2)).await;
        pod.be_forgotten().await;
    }
}

impl Pod {
    /// It works once it has registered. Muster cannot know of a pod that never reaches it.
    async fn start(world: &Arc<World>) -> Pod {
        world.exported().push(Exported::default());
        let id = world.exported().len() as u32;
        let mut pod = Pod {
            world: world.clone(),
            id,
            messages: 0,
            started_ms: wall_ms(),
            examined: 0,
            matched: 0,
        };
        while pod.report(true).await.is_none() {
            sleep_ms(500).await;
        }
        pod.started_ms = wall_ms();
        pod
    }

    fn work(&mut self, leaks: bool) {
        (self.examined, self.matched) = (
            self.examined + RECORDS_PER_S,
            self.matched + u64::from(leaks),
        );
        let exported = &mut self.world.exported()[self.id as usize - 1];
        exported.examined += RECORDS_PER_S;
        exported.leaks_ms.extend(leaks.then(wall_ms));
        exported.running_leaks = self.matched;
    }

    /// A collector that ends before any export shows only in its Supervisor's report, which these pods do not model.
    async fn restart(&mut self, is_killed: bool) {
        if !is_killed || self.examined <= EXPORT_S * RECORDS_PER_S {
            self.export(true);
        }
        self.world.exported()[self.id as usize - 1].running_leaks = 0;
        sleep_ms(1_000).await;
        (self.started_ms, self.examined, self.matched) = (wall_ms(), 0, 0);
    }

    fn export(&self, is_last: bool) {
        let count = |pattern, incoming| CountSample {
            counter: self.world.counter,
            pattern,
            signal: 2,
            incoming,
            outgoing: Some(self.matched),
            source: None,
        };
        let sample = Sample {
            start_ms: self.started_ms,
            time_ms: wall_ms(),
            counts: vec![count(None, self.examined), count(Some(0), self.matched)],
            without_queues: is_last,
            ..Sample::default()
        };
        for node in self.world.cluster.node_ids() {
            let (cluster, id, sample) = (self.world.cluster.clone(), self.id, sample.clone());
            let deliver = move |server: Arc<Server>| async move {
                server
                    .partition(partition_of(id))?
                    .record_samples(vec![(uid(id), sample, true)]);
                Some(())
            };
            let _sent =
                spawn(async move { cluster.call(CALL_MS, (Place::Outside, node), deliver).await });
        }
    }

    fn report(&mut self, is_full: bool) -> impl Future<Output = Option<()>> + use<> {
        self.messages += 1;
        let facts = Facts {
            agent: self.id,
            number: (1, self.messages),
            family: "none",
            build: 1,
            status: None,
            started_ms: self.started_ms,
        };
        let mut message = Message::of(&facts, true, true, true);
        let file = AgentConfigObject {
            body: self.world.config.clone().into(),
            content_type: "text/yaml".to_owned(),
            ..Default::default()
        };
        let config_map = Some(AgentConfigMap {
            config_map: [(String::new(), file)].into(),
        });
        message.said.effective_config = is_full.then_some(EffectiveConfig { config_map });
        message.said.capabilities |= AgentCapabilities::ReportsEffectiveConfig as u64;
        let report = Report {
            instance_uid: message.said.instance_uid.clone(),
            digest: message.digest().to_vec().into(),
            message: Some(Box::new(message.said)),
            transport: proto::edge::Transport::Http.into(),
            ..Report::default()
        };
        let (cluster, group) = (self.world.cluster.clone(), partition_of(self.id));
        async move {
            let node = cluster.leader(group)?.process.node;
            cluster
                .call(CALL_MS, (Place::Outside, node), move |it| {
                    it.report(group, report)
                })
                .await
                .map(drop)
        }
    }

    async fn be_forgotten(self) -> Option<()> {
        let (cluster, agent) = (
            &self.world.cluster,
            (partition_of(self.id).partition(), uid(self.id)),
        );
        let forget = move |server: Arc<Server>| async move {
            control::ops::agents::forget(&server.context, agent, &Author, "")
                .await
                .ok()
        };
        let node = cluster.leader(CONTROL)?.process.node;
        cluster.call(CALL_MS, (Place::Outside, node), forget).await
    }
}
