//! The agent queries of the console, called on the API service without a network in between.

use std::time::Instant;

use node::api::{Actor, Api, Role};
use proto::api::agent_service_server::AgentService;
use proto::api::{GroupAgentsRequest, ListAgentsRequest};

use super::{figure, ms, preview, world};

/// Measures each query so many times over this many agents.
pub async fn run(agents: usize, rounds: usize) -> serde_json::Value {
    let dir = tempfile::tempdir().expect("a directory");
    let node = world::start(dir.path()).await;
    world::family(&node).await;
    preview::fill(&node, agents).await;
    let api = Api::new(node.clone());
    let list = async |request: &ListAgentsRequest| {
        let page = api.list_agents(as_viewer(request.clone())).await;
        page.expect("a page").into_inner()
    };

    let all = ListAgentsRequest::default();
    let first = list(&all).await;
    assert_eq!(first.total, agents as u64, "every agent is listed");
    let pages = [
        ("first page", all.clone()),
        (
            "next page",
            ListAgentsRequest {
                page_token: first.next_page_token,
                ..all.clone()
            },
        ),
        (
            "selector",
            ListAgentsRequest {
                selector: "env = prod, zone in (zone-1, zone-2)".into(),
                ..all.clone()
            },
        ),
        (
            "state",
            ListAgentsRequest {
                state: "converged".into(),
                ..all.clone()
            },
        ),
        (
            "text",
            ListAgentsRequest {
                text: "host-77".into(),
                ..all.clone()
            },
        ),
    ];
    let mut figures = serde_json::Map::new();
    for (name, request) in pages {
        figures.insert(
            name.into(),
            measure(rounds, async || list(&request).await.total).await,
        );
    }
    for by in ["zone", "state"] {
        let group = async || {
            let request = GroupAgentsRequest {
                by: by.into(),
                limit: 100,
                ..GroupAgentsRequest::default()
            };
            api.group_agents(as_viewer(request))
                .await
                .expect("groups")
                .into_inner()
                .total
        };
        figures.insert(format!("group by {by}"), measure(rounds, group).await);
    }
    node.stop().await;
    serde_json::json!({"agents": agents, "rounds": rounds, "wall_ms": figures})
}

async fn measure(rounds: usize, matches: impl AsyncFn() -> u64) -> serde_json::Value {
    let mut times = Vec::new();
    for _ in 0..rounds {
        let began = Instant::now();
        assert!(matches().await > 0, "the query matches some agents");
        times.push(ms(began.elapsed()));
    }
    figure(times)
}

fn as_viewer<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.extensions_mut().insert(Actor {
        name: "bench".into(),
        role: Role::Viewer,
    });
    request
}
