//! The map of flows has the rates that the backend counts, and marks the paths that lose data or do not mask it.

use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::wait::{eventually_blocking, holds};

use super::backend::Fault;
use super::configs::{Shape, Tail};
use super::operator;
use super::schedule::{Action, Step};
use super::sources::Traffic;
use super::world::World;

/// Long enough that one batch more or less is 2% of it.
const INTERVAL: Duration = Duration::from_secs(10);

fn traffic(world: &World, from: &str, to: &str) -> Value {
    let map = operator::call(&world.site, "UsageService/GetFlows", &json!({}));
    let name = |index: &Value| &map["nodes"][index.as_u64().unwrap() as usize]["name"];
    let mut edges = map["edges"].as_array().unwrap().iter();
    let edge = edges.find(|it| name(&it["source"]) == from && name(&it["target"]) == to);
    edge.unwrap_or_else(|| panic!("no edge from {from} to {to} in {map:#}"))["traffic"].clone()
}

fn compare_rates(world: &World, backend: &str) {
    sleep(INTERVAL * 3);
    println!("{}", world.site.cli.ok(&["flows"]));
    let window = INTERVAL * 2;
    for (from, to, signal, streams) in [
        (
            "shop/direct",
            backend,
            "logs",
            &["direct-0 HTTP", "direct-1 HTTP"][..],
        ),
        (
            "shop/direct",
            backend,
            "traces",
            &["direct-0 spans", "direct-1 spans"],
        ),
        ("file_log", "shop/edge", "logs", &["edge file"]),
        (
            "shop/edge",
            "shop/gateway",
            "logs",
            &["edge HTTP", "edge file"],
        ),
        (
            "shop/gateway",
            backend,
            "logs",
            &["edge HTTP", "edge file", "gateway gRPC"],
        ),
    ] {
        let traffic = traffic(world, from, to);
        let mut rates = traffic["rates"].as_array().unwrap().iter();
        let said = rates.find(|it| it["signal"] == signal).unwrap()["perSecond"]
            .as_f64()
            .unwrap();
        let (since, all) = (world.ledger.now() - window, world.ledger.streams());
        let records = all
            .iter()
            .filter(|it| streams.contains(&&*it.name))
            .flat_map(|it| &it.records);
        let arrived = records
            .flat_map(|it| &it.arrivals)
            .filter(|at| **at > since)
            .count() as f64
            / window.as_secs_f64();
        let error = (said / arrived - 1.0).abs();
        println!(
            "{from} to {to}, {signal}: {said:.1}/s on the map, {arrived:.1}/s arrived, {:.1}% apart",
            error * 100.0
        );
        assert!(error <= 0.05);
    }
}

#[test]
fn the_map_agrees_with_the_backend_before_and_after_masking() {
    let mut world = World::start(Shape {
        direct: &["direct-0", "direct-1"],
        chain: Some(Tail::Stored),
        spans: Some(Traffic::steady(40)),
        sensitive: true,
        interval: Some(INTERVAL.as_secs()),
        ..Shape::ONE_POD
    });
    let (backend, gateway) = (
        world.backend.address.to_string(),
        world.addresses.gateway.to_string(),
    );
    assert_eq!(traffic(&world, "shop/edge", &gateway)["agents"], "1");
    let label = json!({"selector": "host.name = gateway", "set": {"server.address": gateway}});
    operator::call(&world.site, "AgentService/LabelAgents", &label);
    compare_rates(&world, &backend);
    assert_eq!(traffic(&world, "shop/direct", &backend)["unmasked"], "2");

    world.take(Step::new(Action::Mask));
    compare_rates(&world, &backend);
    assert_eq!(traffic(&world, "shop/direct", &backend)["unmasked"], "0");

    world.backend.set(Some(Fault::SpansRefused));
    eventually_blocking(INTERVAL * 8, "the loss on the map", || {
        let direct = traffic(&world, "shop/direct", &backend);
        holds(
            direct["losing"] == "2" && direct["failed"].as_f64() > Some(0.0),
            direct,
        )
    });
    assert_eq!(traffic(&world, "shop/gateway", &backend)["losing"], "0");
}
