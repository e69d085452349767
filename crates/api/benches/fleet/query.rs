//! The agent queries of the console, called on the API service without a network in between.
//!
//! A rollout over all agents is in its last wave, and one agent in a thousand changes before each call.

use std::time::Instant;

use api::{Actor, Api, Role};
use partition::ledger::Mirror;
use proto::api::agent_service_server::AgentService;
use proto::api::family_service_server::FamilyService;
use proto::api::rollout_service_server::RolloutService;
use proto::api::{
    GetFleetSummaryRequest, GetRolloutRequest, GroupAgentsRequest, ListAgentsRequest,
    ListAttributeKeysRequest, ListFamiliesRequest,
};

use super::tick::{self, ROLLOUT, Stage};
use super::{ms, world};

/// One agent in so many changes before each call.
const CHANGES: usize = 1000;

/// Measures each query so many times over this many agents.
#[expect(clippy::too_many_lines, reason = "a list of measurements")]
pub async fn run(agents: usize, rounds: usize) -> serde_json::Value {
    let dir = tempfile::tempdir().expect("a directory");
    let node = world::start(dir.path()).await;
    world::family(&node).await;
    let mut mirrors = tick::fill(&node, agents, Stage::LastWave).await;
    let api = Api::new(node.clone());
    let list = async |request: &ListAgentsRequest| {
        let page = api.list_agents(as_viewer(request.clone())).await;
        page.expect("a page").into_inner()
    };
    let all = ListAgentsRequest::default();
    assert_eq!(
        list(&all).await.total,
        agents as u64,
        "every agent is listed"
    );

    // Paused, so that the controller does not end a rollout whose simulated agents never answer.
    tick::open(
        &node,
        agents,
        Stage::LastWave,
        proto::store::RolloutState::Paused,
    )
    .await;
    let began = Instant::now();
    let second = list(&all).await.next_page_token;
    let after_new_desired_state = ms(began.elapsed());

    let mut figures = serde_json::Map::new();
    let mut measure = |name: &str, matches: &dyn Fn() -> u64| {
        let mut times = Vec::new();
        // The first call of a kind is not counted: it may fill a cache that the controller would have filled.
        for round in 0..=rounds {
            for i in (round % CHANGES..agents).step_by(CHANGES) {
                tick::write(&node, &mut mirrors, i, Stage::LastWave);
            }
            mirrors.iter_mut().for_each(Mirror::publish);
            let began = Instant::now();
            assert!(matches() > 0, "`{name}` matches some agents");
            times.push(ms(began.elapsed()));
        }
        figures.insert(name.to_owned(), percentiles(times.split_off(1)));
    };
    let with = |change: &dyn Fn(&mut ListAgentsRequest)| {
        let mut request = all.clone();
        change(&mut request);
        request
    };
    let pages = [
        ("first page", all.clone()),
        ("next page", with(&|r| r.page_token.clone_from(&second))),
        (
            "sort by name, descending",
            with(&|r| r.sort = "-name".into()),
        ),
        ("sort by state", with(&|r| r.sort = "state".into())),
        ("sort by last seen", with(&|r| r.sort = "seen".into())),
        (
            "selector",
            with(&|r| r.selector = "env = prod, zone in (zone-1, zone-2)".into()),
        ),
        (
            "selector with a glob on names",
            with(&|r| r.selector = "host.name = host-7*".into()),
        ),
        ("state", with(&|r| r.state = "converged".into())),
        ("text", with(&|r| r.text = "host-77".into())),
        ("text that could be a uid", with(&|r| r.text = "abc".into())),
        (
            "rollout bucket",
            with(&|r| (r.rollout, r.bucket) = (ROLLOUT.into(), "converged".into())),
        ),
    ];
    for (name, request) in pages {
        measure(name, &|| wait(list(&request)).total);
    }
    for by in ["zone", "state", "revision", "host.name"] {
        let request = GroupAgentsRequest {
            by: by.into(),
            limit: 100,
            ..GroupAgentsRequest::default()
        };
        let group = || {
            wait(api.group_agents(as_viewer(request.clone())))
                .expect("groups")
                .into_inner()
                .total
        };
        measure(&format!("group by {by}"), &group);
    }
    let keys = || {
        wait(api.list_attribute_keys(as_viewer(ListAttributeKeysRequest::default()))).expect("keys")
    };
    measure("attribute keys", &|| keys().into_inner().keys.len() as u64);
    let summary = || {
        wait(api.get_fleet_summary(as_viewer(GetFleetSummaryRequest::default())))
            .expect("a summary")
    };
    measure("fleet summary", &|| summary().into_inner().agents);
    let families =
        || wait(api.list_families(as_viewer(ListFamiliesRequest::default()))).expect("families");
    measure("families", &|| families().into_inner().families[0].owned);
    let request = GetRolloutRequest { id: ROLLOUT.into() };
    let rollout = || {
        wait(api.get_rollout(as_viewer(request.clone())))
            .expect("a rollout")
            .into_inner()
    };
    measure("rollout", &|| rollout().convergence.len() as u64);
    // No page, filter or count, so it has no target.
    let rollout = figures.remove("rollout");
    node.stop().await;
    serde_json::json!({
        "agents": agents,
        "rounds": rounds,
        "wall_ms": figures,
        "get_rollout_ms": rollout,
        "after_new_desired_state_ms": after_new_desired_state.round(),
    })
}

fn wait<T>(call: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(call))
}

fn percentiles(mut values: Vec<f64>) -> serde_json::Value {
    values.sort_by(f64::total_cmp);
    let at =
        |percent: usize| (values[(values.len() * percent).div_ceil(100) - 1] * 10.0).round() / 10.0;
    serde_json::json!({"p50": at(50), "p99": at(99), "max": at(100)})
}

pub fn as_viewer<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request
        .extensions_mut()
        .insert(Actor::new("bench".into(), Role::Viewer));
    request
}
