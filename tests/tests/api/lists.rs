//! Pages, counts and the fleet watch.

use super::*;

#[tokio::test]
async fn agents_that_enrol_between_pages_repeat_none_and_hide_none() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    for name in ["b", "d", "f", "h", "j"] {
        enrol(
            &server,
            Script::new(name).with("rack", &format!("rack-{name}")),
        )
        .await;
    }
    let mut request = json!({"pageSize": 2, "attributes": ["rack", "absent"]});
    let first = client.ok("AgentService/ListAgents", &request);
    assert_eq!(column(&first["agents"], "name"), ["b", "d"]);
    assert_eq!(first["agents"][0]["attributes"], json!({"rack": "rack-b"}));
    assert_eq!(first["agents"][0]["connection"], "CONNECTION_CONNECTED");
    assert_eq!(first["agents"][0]["agentState"], "AGENT_STATE_UNASSIGNED");

    for name in ["a", "c", "e"] {
        enrol(&server, Script::new(name)).await;
    }
    client.ok(
        "AgentService/ForgetAgent",
        &json!({"uid": first["agents"][1]["uid"]}),
    );
    request["pageToken"] = first["nextPageToken"].clone();
    request["pageSize"] = 4.into();
    let rest = client.ok("AgentService/ListAgents", &request);
    assert_eq!(column(&rest["agents"], "name"), ["e", "f", "h", "j"]);
    assert_eq!(
        (&rest["total"], &rest["nextPageToken"]),
        (&json!("7"), &json!(""))
    );

    request["sort"] = "-name".into();
    assert_eq!(
        client.refusal("AgentService/ListAgents", &request),
        (400, "INVALID_PAGE_TOKEN".into())
    );
}

#[tokio::test]
async fn check_ins_between_pages_by_last_seen_repeat_none_and_hide_none() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let mut http = Http::connect(server.opamp).await;
    let mut agents = ["a", "b", "c", "d", "e"].map(Script::new);
    for sort in ["seen", "-seen"] {
        let mut request = json!({"pageSize": 2, "sort": sort, "state": "unowned"});
        let mut names = Vec::new();
        while request["pageToken"] != "" && names.len() <= agents.len() {
            for agent in &mut agents {
                http.ask(&agent.full()).await;
            }
            let mut page = client.ok("AgentService/ListAgents", &request);
            names.extend(column(&page["agents"], "name"));
            request["pageToken"] = page["nextPageToken"].take();
        }
        names.sort_by_key(ToString::to_string);
        assert_eq!(names, ["a", "b", "c", "d", "e"], "{sort}");
    }
}

#[tokio::test]
async fn keys_values_and_the_summary_count_the_same_agents() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let mut fleet = client.watch("AgentService/WatchFleet", &json!({}));
    for (name, site) in [("a", "eu-1"), ("b", "eu-1"), ("c", "eu-2"), ("d", "us-1")] {
        enrol(&server, Script::new(name).with("site", site)).await;
    }
    fleet.until(|summary| summary["agents"] == "4" && summary["states"][0]["agents"] == "4");

    let keys = client.ok("AgentService/ListAttributeKeys", &json!({"prefix": "si"}));
    assert_eq!(
        keys["keys"],
        json!([{"key": "site", "agents": "4", "values": 3}])
    );
    let values = client.ok(
        "AgentService/GroupAgents",
        &json!({"by": "site", "prefix": "eu", "limit": 1}),
    );
    assert_eq!(column(&values["groups"], "value"), ["eu-1"]);
    assert_eq!(
        (&values["total"], &values["totalGroups"]),
        (&json!("3"), &json!("2"))
    );
}

#[tokio::test]
async fn pages_of_other_lists_add_up_to_the_whole() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    for n in 0..5 {
        let name = format!("n{n}");
        enrol(&server, Script::new(&name)).await;
        client.ok(
            "AgentService/LabelAgents",
            &json!({"selector": "*", "set": {"round": name}}),
        );
        client.ok(
            "AdminService/CreateToken",
            &json!({"name": name, "kind": "agent"}),
        );
        let freeze =
            json!({"name": name, "reason": "test", "untilMs": client_time_ms() + 3_600_000});
        client.ok("GovernanceService/SetFreeze", &freeze);
    }
    for (method, request, size, list) in [
        ("AdminService/ListAudit", json!({}), "limit", "entries"),
        (
            "AdminService/ListAudit",
            json!({"action": "agent.label"}),
            "limit",
            "entries",
        ),
        ("AdminService/ListTokens", json!({}), "pageSize", "tokens"),
        (
            "GovernanceService/ListFreezes",
            json!({}),
            "pageSize",
            "freezes",
        ),
        (
            "AgentService/AgentHistory",
            json!({"uid": "n0"}),
            "limit",
            "transitions",
        ),
    ] {
        let whole = client.ok(method, &request)[list].take();
        assert!(whole.as_array().unwrap().len() >= 5, "{method}");
        let (mut request, mut paged) = (request, Vec::new());
        request[size] = 2.into();
        while request["pageToken"] != "" {
            let mut page = client.ok(method, &request);
            paged.append(page[list].as_array_mut().unwrap());
            request["pageToken"] = page["nextPageToken"].take();
        }
        assert_eq!(Value::Array(paged), whole, "{method}");
    }
}

fn client_time_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000
}
