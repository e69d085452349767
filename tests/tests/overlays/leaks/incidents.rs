//! An incident from its notification to the auditor's sample.

use std::time::Duration;

use super::evidence::{certified, masked, report, until};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_removal_is_one_incident_that_is_announced_explained_and_signed() {
    let receiver = Receiver::start(200).await;
    let mut scene = scene(&[
        "--webhook-hosts",
        &receiver.host,
        "--installation",
        "Example <Corp>",
    ])
    .await;
    receiver.add(
        &scene.cli,
        "security",
        &["--events", "incident.started,incident.ended"],
    );
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;

    scene.apply(&plan("long", &["size: 1", "size: 100%, soak: 1h"], "hold"));
    scene
        .cli
        .ok(&words("rollout undo overlay/pii --plan long --yes"));
    until(&scene, "leaks", "Exposed: 3 collectors can export").await;
    expect(&scene, "compliance", 9, "3 violating");
    let started = receiver.until("security", 200, 1).await[0].json();
    assert_eq!(
        [&started["type"], &started["data"]["cause"]],
        ["incident.started", "skipped"]
    );
    eventually(SOON + Duration::from_secs(30), "the gauge", async || {
        let open =
            Exposed::at(scene.server.api).value("muster_leak_incidents{verdict=\"exposed\"}");
        holds(open == Some(1.0), open)
    })
    .await;

    scene.server.kill_and_restart();
    scene.cli.ok(&words(
        "rollout rollback overlay/pii --reason mistake --wait",
    ));
    until(&scene, "leaks --since 2s", "Protected: ").await;
    expect(&scene, "leaks", 9, "records not counted");

    let id = started["data"]["id"].as_str().unwrap();
    expect(
        &scene,
        "leaks --explain exposed-pinned-1 --reason x",
        3,
        "no such incident",
    );
    for reason in ["draft", "<b>SEC-7</b>"] {
        expect(
            &scene,
            &format!("leaks --explain {id} --reason {reason}"),
            0,
            reason,
        );
    }
    expect(
        &scene,
        "audit list --object overlay/pii",
        0,
        "incident.explain",
    );

    let statement = certified(&scene);
    let [incident] = &statement["audit"]["incidents"].as_array().unwrap()[..] else {
        panic!("{statement:#}")
    };
    assert_eq!(statement["verdict"]["protection"], "exposed");
    assert_eq!(
        [&incident["agent_count"], &incident["records"]],
        [&3.into(), &Value::Null]
    );
    assert_eq!(incident["explanations"].as_array().unwrap().len(), 1);
    assert_sample(&scene);

    eventually(SOON + Duration::from_secs(70), "the end", async || {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let (_, events) = run(&scene, "audit list --object overlay/pii");
        holds(events.contains("incident.ended"), events)
    })
    .await;
    let ended = receiver
        .until("security", 200, 2)
        .await
        .last()
        .unwrap()
        .json();
    assert_eq!(
        [&ended["type"], &ended["data"]["id"]],
        ["incident.ended", id]
    );
}

/// Reads the files of [`certified`].
fn assert_sample(scene: &Scene) {
    let page = scene.server.write("page.html", "");
    let [file, key] = ["period.json", "key.pem"].map(|it| page.with_file_name(it));
    let verify = format!("rollout verify {} --key {}", file.display(), key.display());
    expect(
        scene,
        &format!("{verify} --host agent-000001"),
        0,
        "exposed-skipped-",
    );
    expect(
        scene,
        &format!("{verify} --host agent-00000"),
        3,
        "does not cover",
    );
    expect(
        scene,
        &format!("{verify} --html {}", page.display()),
        0,
        "not counted where masking was missing",
    );

    let page = std::fs::read_to_string(page).unwrap();
    for text in [
        "Example &#60;Corp",
        "&#60;b&#62;SEC-7",
        "email addresses in any script",
        "<dt>Leak tests",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_without_counts_has_a_condition_and_stays_protected() {
    let scene = masked().await;
    let elsewhere = Receiver::start(200).await;
    let endpoint = format!(
        "interval: 1s, endpoint: 'http://{}/v1/metrics'",
        elsewhere.host
    );
    scene.apply(&web("second").replace("interval: 1s", &endpoint));
    start(&scene, "web", "");

    until(&scene, "leaks", "1 blind").await;
    expect(&scene, "leaks", 0, "Protected: 3 collectors");
    let name = report(&scene, "")["agents"][0]["name"].take();
    until(
        &scene,
        &format!("agents get {}", name.as_str().unwrap()),
        "no counts: its own metrics",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pin_to_weaker_rules_must_be_allowed_and_is_one_exposure() {
    let scene = scene(&[]).await;
    for patterns in ["[email], allow: {keys: [sender]}", "[email]"] {
        scene.apply(&sensitive("mask", "").replace("[email]", patterns));
        complete(&scene, SENSITIVE).await;
    }
    let pin = "pin set old --family web --reason test";
    for revision in ["--revision 1", "--revision 2"] {
        for target in ["--agent agent-000001", "-l role=web"] {
            let refused = run(&scene, &format!("{pin} {target} {revision} --for 1h"));
            assert!(
                refused.0 != 0
                    && refused
                        .1
                        .contains("lacks the current masking of overlay pii"),
                "{refused:?}"
            );
        }
    }

    let pin = format!("{pin} --agent agent-000001 --revision 2");
    scene.cli.ok(&words(&format!("{pin} --for 1h --unmasked")));
    until(&scene, "leaks", "exposed-pinned-").await;
    // Shortening the pin exposes nothing more.
    scene.cli.ok(&words(&format!("{pin} --for 30m")));

    let incidents = report(&scene, "")["verdict"]["incidents"].take();
    assert_eq!(incidents.as_array().unwrap().len(), 1, "{incidents:#}");
}
