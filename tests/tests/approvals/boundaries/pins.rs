//! A pin stays with its agent and within its team.

use super::*;

fn pins(cli: &Cli) -> Vec<Value> {
    let listed = json(cli, "pin list");
    listed["pins"].as_array().cloned().unwrap_or_default()
}

#[tokio::test]
async fn a_teams_pin_ends_and_its_secrets_are_hidden_when_the_agent_leaves_the_team() {
    let site = Site::start();
    let mut theirs = site.hosts("payments", ["a", "b"]).await;
    let mut ours = site.hosts("web", ["c"]).await;
    let (payments, web) = (
        site.operator("editor@payments"),
        site.operator("editor@web"),
    );
    let secret = Script::new("secret").uid();
    let exporter = format!(
        "debug/own: {{}}, otlphttp: {{endpoint: 'http://127.0.0.1:1', headers: {{authorization: 'Bearer {secret}'}}}}"
    );
    let yaml = manifest("payments", 10, "label:team = payments", "own");
    site.apply(&payments, &yaml.replace("debug/own: {}", &exporter));
    roll_out(&payments, "payments", &mut theirs).await;
    site.apply(&web, &manifest("web", 20, "label:team = web", "web"));
    roll_out(&web, "web", &mut ours).await;
    ok(
        &payments,
        "pin set one --family payments --agent a --reason r --for 90d",
    );
    ok(
        &site.admin,
        "pin set all --family payments -l role=raw --reason r --for 1h",
    );
    let shows_secret = |cli: &Cli| json(cli, "agents get a").to_string().contains(&secret);
    assert!(shows_secret(&payments));

    ok(&site.admin, "agents label a team=web");
    assert_eq!([&web, &site.admin].map(shows_secret), [false, true]);
    let left = pins(&payments);
    assert!(left.len() == 1 && left[0]["name"] == "all", "{left:?}");
    assert_says(&web, "agents owner a --accept", "goes to web/main");
    theirs[0].until(&web, "family", "web").await;
    assert_eq!(theirs[0].runs, ours[0].runs);
}

#[tokio::test]
async fn accept_is_refused_while_a_pin_holds_the_agent() {
    let site = Site::start();
    let (admin, mut hosts) = (&site.admin, site.hosts("web", ["a", "b"]).await);
    ok(admin, "agents label b role=lab");
    for (name, precedence) in [("raw", 10), ("lab", 20)] {
        site.apply(
            admin,
            &manifest(name, precedence, &format!("role = {name}"), name),
        );
        roll_out(admin, name, &mut hosts).await;
    }
    ok(
        admin,
        "pin set hold --family raw --agent a --reason r --for 1h",
    );
    ok(admin, "agents label a role=lab");
    assert_refused(
        admin,
        "agents owner a --accept",
        "a pin of family raw holds it",
    );
    ok(admin, "pin remove hold");
    ok(admin, "agents owner a --accept");
    hosts[0].until(admin, "family", "lab").await;
}

/// Pins the first of two hosts at revision 1 of 2, takes it offline, and connects a namesake with this host ID.
async fn namesakes(site: &Site, id: &str) -> [Host; 2] {
    let (admin, mut hosts) = (&site.admin, site.hosts("web", ["laptop", "other"]).await);
    hosts[0]
        .script
        .attributes
        .insert("host.id".into(), "one".into());
    site.apply(admin, &manifest("logs", 10, "role = raw", "one"));
    roll_out(admin, "logs", &mut hosts).await;
    ok(
        admin,
        "pin set hold --family logs --agent laptop --reason kept --for 7d",
    );
    site.apply(admin, &manifest("logs", 10, "role = raw", "two"));
    roll_out(admin, "logs", &mut hosts).await;
    let [mut pinned, _] = hosts;
    pinned.leave().await;
    eventually(SOON, "the index of pinned agents", async || {
        holds(site.server.log().contains("watching for successors"), ())
    })
    .await;
    let script = Script::new("laptop").with("host.id", id);
    let namesake = Host::new(script, &pinned.token, pinned.opamp);
    [pinned, namesake]
}

#[tokio::test]
async fn a_namesake_with_another_host_id_takes_no_pin() {
    let site = Site::start();
    let [mut pinned, mut namesake] = namesakes(&site, "two").await;
    namesake.until(&site.admin, "revision", 2).await;
    pinned
        .until(&site.admin, "agent_state", "AGENT_STATE_PINNED")
        .await;
    assert_eq!(pinned.offers, 1);
    assert_eq!(pins(&site.admin)[0]["agent"], pinned.script.uid());
}

#[tokio::test]
async fn a_predecessor_that_returns_has_its_pin_before_any_offer() {
    let site = Site::start();
    let [mut pinned, mut namesake] = namesakes(&site, "one").await;
    namesake
        .until(&site.admin, "agent_state", "AGENT_STATE_PINNED")
        .await;
    assert_eq!(pins(&site.admin)[0]["agent"], namesake.script.uid());
    eventually(SOON, "the pin to return", async || {
        pinned.check_in().await;
        assert_eq!(pinned.offers, 1);
        let pins = pins(&site.admin);
        holds(pins[0]["agent"] == pinned.script.uid(), pins)
    })
    .await;
    namesake.until(&site.admin, "revision", 2).await;
    pinned
        .until(&site.admin, "agent_state", "AGENT_STATE_PINNED")
        .await;
    assert_eq!(pinned.offers, 1);
}
