//! What is refused before anything moves.

use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw;
use system_tests::server::Server;

#[tokio::test]
async fn a_selector_that_matches_everything_by_mistake_is_stopped_by_the_reach_limit() {
    const AGENTS: usize = 130;
    let server = Server::start(&["--agent-interval", "60s"]);
    let (api, cli) = (Api::new(server.api), server.cli());
    let mut http = raw::Http::connect(server.opamp).await;
    let mut agents: Vec<raw::Script> = (0..AGENTS)
        .map(|i| raw::Script::new(&format!("a{i}")))
        .collect();
    for agent in &mut agents {
        http.ask(&agent.full()).await;
    }
    let body = config("one");
    let manifests = [
        family("typo", 1, &[role("agent", "!rolle", &body)]),
        plan("quick", &["size: 1", "size: 100%"], ""),
    ];
    cli.apply(&server.write("typo.yaml", &manifests.join("---\n")));
    let preview = cli.json(&["preview", "typo", "--plan", "quick"]);
    assert_eq!(
        (preview["members"].as_u64(), preview["reach_limit"].as_u64()),
        (Some(130), Some(100)),
        "{preview}"
    );
    let id = preview["id"].as_str().unwrap();
    let refused = cli.run(&[
        "rollout",
        "start",
        "typo",
        "--plan",
        "quick",
        "--preview",
        id,
    ]);
    assert_eq!(refused.code, 4, "{refused:?}");
    assert!(
        refused.stderr.contains("130") && refused.stderr.contains("reach"),
        "{refused:?}"
    );
    let unasked = cli.run(&["rollout", "start", "typo", "--plan", "quick", "--yes"]);
    assert_eq!(unasked.code, 4, "{unasked:?}");
    let wrong = cli.run(&[
        "rollout",
        "start",
        "typo",
        "--plan",
        "quick",
        "--preview",
        id,
        "--reach",
        "129",
    ]);
    assert_eq!(wrong.code, 4, "{wrong:?}");
    for agent in &mut agents {
        assert_eq!(raw::offer(&http.ask(&agent.bare()).await), None);
    }
    assert_eq!(api.audit("rollout/").await, []);
    let meant = cli.run(&[
        "rollout",
        "start",
        "typo",
        "--plan",
        "quick",
        "--preview",
        id,
        "--reach",
        "130",
    ]);
    assert_eq!(meant.code, 0, "{meant:?}");
}

#[tokio::test]
async fn a_start_is_refused_when_the_preview_no_longer_holds() {
    let server = Server::start(&["--agent-interval", "60s"]);
    let cli = server.cli();
    let mut http = raw::Http::connect(server.opamp).await;
    for i in 0..10 {
        http.ask(&raw::Script::new(&format!("a{i}")).full()).await;
    }
    let body = config("one");
    let manifests = [
        family("edge", 1, &[role("raw", "role = raw", &body)]),
        plan("quick", &["size: 1", "size: 100%"], ""),
    ];
    cli.apply(&server.write("edge.yaml", &manifests.join("---\n")));
    let preview = cli.json(&["preview", "edge", "--plan", "quick"]);
    for i in 0..101 {
        http.ask(&raw::Script::new(&format!("late-{i}")).full())
            .await;
    }
    let id = preview["id"].as_str().unwrap();
    let refused = cli.run(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--preview",
        id,
    ]);
    assert_eq!(refused.code, 4, "{refused:?}");
    for said in [
        &format!("preview {id} is stale"),
        "members grew from 10 to 111",
        "create a new one with `muster preview edge --plan quick`",
    ] {
        assert!(refused.stderr.contains(said), "{said}: {refused:?}");
    }
    let preview = cli.json(&["preview", "edge", "--plan", "quick"]);
    let id = preview["id"].as_str().unwrap();
    let other_plan = cli.run(&[
        "rollout",
        "start",
        "edge",
        "--plan=default",
        "--preview",
        id,
    ]);
    assert_eq!(other_plan.code, 4, "{other_plan:?}");
    assert!(
        other_plan
            .stderr
            .contains("used plan `quick`: pass `--plan quick`"),
        "{other_plan:?}"
    );
    let unknown = cli.run(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--preview",
        "no-such-preview",
    ]);
    assert_ne!(unknown.code, 0, "{unknown:?}");
    assert!(unknown.stderr.contains("no-such-preview"), "{unknown:?}");
}

#[tokio::test]
async fn a_start_is_refused_with_an_unknown_plan_or_while_another_rollout_is_open() {
    let server = Server::start(&["--agent-interval", "60s"]);
    let cli = server.cli();
    let mut http = raw::Http::connect(server.opamp).await;
    for i in 0..3 {
        http.ask(&raw::Script::new(&format!("a{i}")).full()).await;
    }
    let store = |marker: &str| {
        let body = config(marker);
        let manifests = [
            family("edge", 1, &[role("raw", "role = raw", &body)]),
            plan("quick", &["size: 1", "size: 100%"], ""),
        ];
        cli.apply(&server.write("edge.yaml", &manifests.join("---\n")))
    };
    store("one");
    let unknown = cli.run(&["rollout", "start", "edge", "--plan", "nosuch", "--yes"]);
    assert_eq!(unknown.code, 3, "{unknown:?}");
    assert!(unknown.stderr.contains("nosuch"), "{unknown:?}");
    cli.ok(&["rollout", "start", "edge", "--plan", "quick", "--yes"]);
    store("two");
    let second = cli.run(&["rollout", "start", "edge", "--plan", "quick", "--yes"]);
    assert_eq!(second.code, 4, "{second:?}");
    assert!(
        second.stderr.contains("finish it, roll it back with"),
        "{second:?}"
    );
    let nobody = cli.run(&["rollout", "start", "nofamily", "--yes"]);
    assert_eq!(nobody.code, 3, "{nobody:?}");
}
