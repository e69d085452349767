//! Config search beside a selector query and the map of flows, over agents of 300 families that have 1,000 distinct configs.

use std::time::Instant;

use api::Api;
use partition::body::{BodyCache, VALUES_MAX};
use partition::effective::{Reporter, effective_file};
use partition::ledger::{Mirror, entry, put_any, table};
use prost::Message;
use proto::api::agent_service_server::AgentService;
use proto::api::usage_service_server::UsageService;
use proto::api::{ConfigSearch, GetFlowsRequest, ListAgentsRequest};
use proto::edge::{ComponentSample, Sample};
use proto::store;

use super::query::as_viewer;
use super::{figure, ms, world};

const CONFIGS: usize = 1000;
const FAMILIES: usize = 300;

#[expect(clippy::too_many_lines, reason = "a list of measurements")]
pub async fn run(agents: usize, rounds: usize, with_flows: bool) -> serde_json::Value {
    let dir = tempfile::tempdir().expect("a directory");
    let node = world::start(dir.path()).await;
    let (api, partitions) = (Api::new(node.clone()), node.hosted());
    let files: Vec<_> = (0..CONFIGS)
        .map(|number| {
            let agent = Reporter {
                uid: proto::uid::Uid::from_wire(&[1; 16]).expect("a uid"),
                own: &[],
                mask: &Default::default(),
                delivery: None,
                delivered: &|| None,
                values_max: VALUES_MAX,
            };
            effective_file(
                "",
                config(number).as_bytes(),
                &agent,
                &BodyCache::default(),
                &mut Default::default(),
            )
        })
        .collect();
    let record = |i: usize| store::Agent {
        effective: Some(store::EffectiveConfig {
            files: vec![files[i % CONFIGS].file.clone()],
            at_ms: 1,
        }),
        ..world::agent(i, with_flows.then(|| delivery(i)))
    };
    let time = async |request: &ListAgentsRequest| {
        let began = Instant::now();
        let page = api
            .list_agents(as_viewer(request.clone()))
            .await
            .expect("a page")
            .into_inner();
        assert!(page.total > 0 && page.config.unwrap_or_default().unknown == 0);
        ms(began.elapsed())
    };
    // Both match two agents in five.
    let selector = ListAgentsRequest {
        selector: "env = prod, service.version < 0.153.0".into(),
        ..Default::default()
    };
    let config = ConfigSearch {
        lacks: vec!["processor:redaction".into()],
        pipeline: "logs".into(),
        ..Default::default()
    };
    let search = ListAgentsRequest {
        config: Some(config),
        ..Default::default()
    };

    // One agent of each config is really stored, so the first search reads and parses them all. The rest are only in memory.
    for (i, file) in files.iter().enumerate() {
        let writes = file.write.iter().cloned().chain([put_any(
            table::AGENT,
            *world::uid(i).as_bytes(),
            &record(i),
        )]);
        let ledger = &partitions[node.partition_index(world::uid(i))].ledger;
        ledger
            .propose(entry(writes.collect(), vec![]))
            .await
            .expect("it is stored");
    }
    let parse_ms = time(&search).await;
    let mut mirrors: Vec<_> = partitions
        .iter()
        .map(|partition| partition.index().mirror())
        .collect();
    for i in CONFIGS..agents {
        let mirror = &mut mirrors[node.partition_index(world::uid(i))];
        mirror.put(
            table::AGENT,
            world::uid(i).as_bytes(),
            1,
            &record(i).encode_to_vec(),
        );
        mirror.publish();
    }
    time(&selector).await;
    for i in (0..agents).filter(|_| with_flows) {
        partitions[node.partition_index(world::uid(i))].record_samples(vec![(
            world::uid(i),
            sample(),
            true,
        )]);
    }
    let (mut selected, mut searched, mut mapped, mut map) =
        (vec![], vec![], vec![], proto::api::FlowMap::default());
    for _ in 0..rounds {
        selected.push(time(&selector).await);
        searched.push(time(&search).await);
        if with_flows {
            let began = Instant::now();
            map = api
                .get_flows(as_viewer(GetFlowsRequest::default()))
                .await
                .expect("a map")
                .into_inner();
            mapped.push(ms(began.elapsed()));
            assert_eq!((map.measured, map.unknown_config), (agents as u64, 0));
        }
    }
    node.stop().await;
    serde_json::json!({
        "agents": agents,
        "configs": CONFIGS,
        "parse_ms": parse_ms.round(),
        "selector_ms": figure(selected),
        "search_ms": figure(searched),
        "flows_ms": with_flows.then(|| figure(mapped)),
        "nodes": map.nodes.len(),
        "edges": map.edges.len(),
    })
}

fn delivery(i: usize) -> store::Delivery {
    store::Delivery {
        family: format!("team-{}", i % CONFIGS % FAMILIES),
        ..world::delivery(i, 1, "")
    }
}

/// A minute of logs through a receiver, a processor and an exporter.
fn sample() -> Sample {
    let component = |(kind, id): (u32, &str)| ComponentSample {
        kind,
        id: id.into(),
        signal: 2,
        passed: 6000,
        ..Default::default()
    };
    Sample {
        token: "bench".into(),
        uptime_seconds: 60.0,
        components: (0..)
            .zip(["otlp", "memory_limiter", "otlp"])
            .map(component)
            .collect(),
        ..Default::default()
    }
}

/// Three in five redact their logs.
fn config(number: usize) -> String {
    let body = world::config(&format!("team-{number}"), 1)[""].body.clone();
    match number % 5 < 3 {
        true => body.replace("batch]", "redaction]"),
        false => body,
    }
}
