//! Evidence outlives agents, processes and versions of the overlay, and a team cannot get around it.

use std::time::Duration;

use muster_loadtest::{Fleet, FleetConfig};
use system_tests::clock::Clock;
use system_tests::server::Server;
use system_tests::states::StateName;

use super::*;

pub(super) async fn masked() -> Scene {
    let scene = scene(&[]).await;
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    scene
}

pub(super) async fn until(scene: &Scene, line: &str, text: &str) {
    eventually(SOON, text, async || {
        let (_, found) = run(scene, line);
        holds(found.contains(text), found)
    })
    .await;
}

pub(super) fn report(scene: &Scene, options: &str) -> Value {
    let output = scene.cli.run(&words(&format!("leaks -o json {options}")));
    serde_json::from_str::<Value>(&output.stdout).unwrap()["overlays"][0].take()
}

/// Has an agent leak for a while, and returns its matches once all are stored.
pub(super) async fn leak(scene: &Scene, agent: usize) -> Value {
    let agent = scene.fleet.agent(agent);
    agent.follow(Script::new([Behaviour::UnmaskableData])).await;
    until(scene, "leaks", "1 leaking").await;
    agent.follow(Script::default()).await;
    until(scene, "leaks --since 3s", "3 clean").await;
    report(scene, "")["total"]["matched"].take()
}

/// The statement of the last day's certificate, after verifying that offline.
pub(super) fn certified(scene: &Scene) -> Value {
    let key = scene
        .server
        .write("key.pem", &scene.cli.ok(&["rollout", "signing-key"]));
    let file = key.with_file_name("period.json");
    let (key, file) = (key.display(), file.display());
    expect(
        scene,
        &format!("leaks --since 1d --certificate {file}"),
        0,
        "Masks",
    );
    json(scene, &format!("rollout verify {file} --key {key}"))["statement"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_match_outlives_the_server_its_pod_and_its_overlay_and_is_in_a_backup() {
    let mut scene = masked().await;
    let matched = leak(&scene, 1).await;
    let assert_kept = |scene: &Scene| {
        expect(scene, "leaks", 9, "agent-000001");
        let (report, statement) = (report(scene, ""), certified(scene));
        let found = [
            &report["total"]["matched"],
            &report["agents"][0]["matched"],
            &statement["total"]["leaked"],
            &statement["agents"][0]["matched"],
        ];
        assert_eq!(found, [&matched; 4]);
    };
    // The collector sends its totals again.
    scene.server.kill_and_restart();
    until(&scene, "leaks", "1 leaking, 2 clean").await;
    until(&scene, "leaks --since 2s", "3 clean").await;
    expect(&scene, "compliance", 9, &format!("{matched} of "));
    expect(&scene, "leaks", 9, "Outage: Muster was down");
    assert_kept(&scene);

    scene.fleet.agent(1).stop().await;
    until(&scene, "leaks", "1 absent").await;
    scene.cli.ok(&words("agents forget --state absent --yes"));
    expect(&scene, "leaks -l host.name=agent-000001", 9, "1 leaked");
    expect(&scene, "leaks -l host.name=agent-000000", 0, "1 clean");
    scene.apply(&sensitive("mask", "").replace("[email]", "[card, email]"));
    complete(&scene, SENSITIVE).await;
    assert_kept(&scene);
    complete(&scene, SENSITIVE).await;
    let fresh = json(&scene, "rollout certificate overlay/pii")["statement"].take();
    assert_eq!(
        fresh["overlay"]["counts"]["total"]["patterns"]["email"],
        matched
    );
    assert!(
        fresh["caveats"]
            .to_string()
            .contains("traffic of agent-000001"),
        "{fresh:#}"
    );

    scene.cli.ok(&words("overlays delete pii --yes"));
    complete(&scene, SENSITIVE).await;
    // Agents were exposed until the removal completed.
    until(&scene, "leaks pii --since 1s", "no longer counts").await;
    expect(&scene, "leaks pii --since 1s", 3, "has been removed");
    let page = scene.server.write("page.html", "");
    expect(
        &scene,
        &format!("leaks --html {}", page.display()),
        0,
        "until version 3 ended masking",
    );
    let backup = scene
        .server
        .data
        .with_file_name("all.bak")
        .display()
        .to_string();
    scene.cli.ok(&["backup", &backup]);
    scene.server.stop();
    std::fs::remove_dir_all(&scene.server.data).unwrap();
    scene.cli.ok(&[
        "restore",
        &backup,
        "--data-dir",
        scene.server.data.to_str().unwrap(),
    ]);
    scene.server.again();
    assert_kept(&scene);
    assert_eq!(certified(&scene)["versions"].as_array().unwrap().len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_leaks_while_a_later_wave_soaks_stops_the_rollout_also_after_a_restart() {
    let mut scene = masked().await;
    scene.apply(
        &(plan("long", &["size: 1", "size: 100%, soak: 1h"], "hold") + "---\n" + &web("second")),
    );
    let hash = scene.api.delivery_hash("web", "agent").await;
    let id = start(&scene, "web", "--plan long");
    let canary = *scene.until_offered(&hash, 1).await.first().unwrap();
    scene.until_offered(&hash, 3).await;
    scene.cli.ok(&words("rollout pause web"));
    leak(&scene, canary).await;
    scene.fleet.agent(canary).stop().await;
    scene.server.kill_and_restart();
    until(&scene, "leaks", "1 leaked, 2 clean").await;
    scene.cli.ok(&words("rollout resume web --yes"));
    scene.state(&id, "halted").await;
    expect(
        &scene,
        "rollout get web -o json",
        0,
        "left 1 agent unmasked after the update",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn after_counting_the_zero_begins_at_the_last_match() {
    let scene = scene(&[]).await;
    scene
        .fleet
        .agent(0)
        .follow(Script::new([Behaviour::SensitiveData]))
        .await;
    for action in ["count", "mask"] {
        scene.apply(&sensitive(action, ""));
        complete(&scene, SENSITIVE).await;
    }
    until(&scene, "leaks", " records since").await;
    // A leak would be named at the end of this line.
    expect(&scene, "leaks", 0, " examined records\n");
    let (report, statement) = (report(&scene, ""), certified(&scene));
    assert!(
        report["total"]["matched"] != 0
            && report["total"]["matched"] == statement["total"]["matched"]
    );
    let headline = format!(
        "Last match at {}. In all, ",
        statement["total"]["last_match"].as_str().unwrap()
    );
    complete(&scene, SENSITIVE).await;
    expect(&scene, "rollout certificate overlay/pii", 0, &headline);
    until(&scene, "leaks", "records since 2").await;
    let (_, text) = run(&scene, "leaks");
    let since = text.lines().next().unwrap().rsplit(' ').nth(1).unwrap();
    assert!(
        text.starts_with("Protected: 3 collectors")
            && Some(since) >= statement["total"]["last_match"].as_str(),
        "{text}"
    );
    // The metric comes from a scan that runs every 30 s.
    eventually(2 * SOON, "no match under mask", async || {
        let matched =
            Exposed::at(scene.server.api).value("muster_leak_matched_records{action=\"mask\"}");
        holds(matched == Some(0.0), matched)
    })
    .await;

    for (options, code, text) in [
        ("--since 1h --until 2h", 1, "ends before it begins"),
        ("--since 2999-01-01", 1, "begins in the future"),
        ("--since 1h --until 2999-01-01", 1, "ends in the future"),
        ("--since 2d -l a=b", 1, "only read the last hour"),
        ("--since 2001-01-01 --until 2002-01-01", 10, "not recorded"),
        ("--since 1s --until 0s", 10, "pending"),
        ("--since 2h --until 1h", 10, "pii r1 counts email\n"),
        ("", 0, "pii r2 masks email; the period also had r1"),
        ("--since 500d", 10, "counted 0% of agent time"),
    ] {
        expect(&scene, &format!("leaks {options}"), code, text);
    }
}

/// Starts a rollout whose canary crashes once, and returns when it has halted.
async fn crash_canary(scene: &Scene, name: &str, text: &str) -> String {
    scene.apply(&plan(
        "soaked",
        &["size: 1, soak: 5s", "size: 100%"],
        "hold",
    ));
    let id = start(scene, name, "--plan soaked");
    let canary = eventually(SOON, "a canary", async || {
        let mut agents = scene.fleet.agents().into_iter();
        agents
            .find(|it| it.effective_config().contains(text))
            .ok_or("none".to_owned())
    })
    .await;
    let applied = scene.until(&id, "the soak", |rollout| {
        let total = rollout.total.unwrap_or_default();
        total.soaking + total.converged > 0
    });
    applied.await;
    canary.crash().await;
    scene.state(&id, "halted").await;
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_crash_survives_a_fresh_certificate_and_edits_of_the_overlay() {
    let scene = scene(&[]).await;
    scene.apply(&sensitive("mask", ""));
    let id = crash_canary(&scene, SENSITIVE, "transform/pii").await;
    scene.cli.ok(&words(
        "rollout resume overlay/pii --reason known-flake --yes",
    ));
    scene.state(&id, "completed").await;
    let excepted = sensitive(
        "mask",
        "exceptions: [{family: lab, reason: retired, until: 2999-01-01}]",
    );
    for overlay in [
        sensitive("mask", ""),
        excepted.clone(),
        excepted.replace("[email]", "[email, card]"),
    ] {
        scene.apply(&overlay);
        complete(&scene, SENSITIVE).await;
        expect(
            &scene,
            "rollout certificate overlay/pii -o json",
            0,
            "known-flake",
        );
    }
    let caveats = certified(&scene)["caveats"].to_string();
    assert!(
        caveats.contains("known-flake") && caveats.contains("retired, until 2999-01-01"),
        "{caveats}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_of_the_overlay_does_not_clear_the_crash_of_a_teams_revision() {
    let scene = masked().await;
    scene.apply(&web("fragile"));
    let crashed = crash_canary(&scene, "web", "fragile").await;
    scene
        .cli
        .ok(&words("rollout rollback web --reason crash --wait"));
    scene.apply(&sensitive(
        "mask",
        "exceptions: [{family: lab, reason: retired, until: 2999-01-01}]",
    ));
    complete(&scene, SENSITIVE).await;
    run(&scene, "agents retry -l role=agent --yes");
    complete(&scene, "web").await;
    expect(
        &scene,
        "rollout certificate web -o json",
        0,
        &format!("earlier rollout {crashed}"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_that_sends_its_counts_elsewhere_does_not_pass() {
    let scene = masked().await;
    let elsewhere = Receiver::start(200).await;
    scene.apply(&web("second").replace(
        "interval: 1s",
        &format!(
            "interval: 1s, endpoint: 'http://{}/v1/metrics'",
            elsewhere.host
        ),
    ));
    for options in ["", "--supersede restart"] {
        let id = start(&scene, "web", options);
        until(
            &scene,
            &format!("rollout get {id}"),
            "1 agent sent counts before the update",
        )
        .await;
        // The flow check hears nothing either, so it asks.
        until(&scene, &format!("rollout get {id}"), "paused").await;
        assert_eq!(json(&scene, "rollout get web").state_name(), "paused");
    }
    until(&scene, "leaks -o wide", "no counts").await;
    expect(&scene, "rollout rollback web --reason blind --wait", 0, "");
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::too_many_lines, reason = "one scenario")]
async fn a_team_cannot_label_itself_into_an_exception_and_sees_only_its_own_evidence() {
    let server = Server::start(&["--require-tokens"]);
    let admin = server.cli().with_token(
        std::fs::read_to_string(server.data.join("admin.token"))
            .unwrap()
            .trim(),
    );
    let token = |options: &str| {
        admin
            .ok(&words(&format!("tokens create {options}")))
            .trim()
            .to_owned()
    };
    let [team, other] = ["tests", "other"].map(|it| {
        admin.with_token(&token(&format!(
            "{it} --kind operator --role editor --team {it}"
        )))
    });
    let mut agents = FleetConfig::fast(server.http_url(), 2);
    agents.token = Some(token("hosts --label team=tests"));
    let fleet = Fleet::start(agents).unwrap();
    fleet.connected(SOON).await.unwrap();
    fleet
        .agent(0)
        .follow(Script::new([Behaviour::UnmaskableData]))
        .await;
    let overlay = sensitive(
        "mask",
        "exceptions: [{selector: 'label:env = lab', reason: lab, until: 2999-01-01}, \
         {family: legacy, reason: old, until: 2999-01-01}], exclude: [lab]",
    );
    let manifests = [
        plan("fast", &["size: 1", "size: 100%"], ""),
        web("first"),
        overlay,
    ];
    admin.apply(&server.write("all.yaml", &manifests.join("---\n")));
    admin.ok(&words("rollout start web --plan fast --yes --wait"));
    assert_eq!(
        admin
            .run(&words("rollout start overlay/pii --plan fast --yes --wait"))
            .code,
        9
    );

    let label = words("agents label agent-000000 env=lab");
    let refused = team.run(&label);
    assert!(
        refused.code != 0 && refused.stderr.contains("exception of overlay/pii"),
        "{refused:#?}"
    );
    team.ok(&words("agents label agent-000000 env=prod"));
    let quarter = words("leaks --since 90d -o json");
    assert_eq!(
        [
            team.run(&["leaks"]).code,
            team.run(&["compliance"]).code,
            team.run(&quarter).code
        ],
        [9; 3]
    );
    let foreign = other.run(&quarter);
    assert!(
        foreign.code == 10
            && !foreign.stdout.contains("agent-0")
            && !foreign.stdout.contains("\"web\""),
        "{foreign:#?}"
    );
    let claim = |name: &str, more: &str, marker: &str| {
        let selector = format!("label:team = tests{more}");
        let manifest = family(
            name,
            name.len() as i64,
            &[role("agent", &selector, &config(marker))],
        );
        team.apply(&server.write("claim.yaml", &manifest));
        team.run(&words(&format!(
            "rollout start {name} --plan fast --yes --wait"
        )))
    };
    fleet.spawn(SPARE, Script::default());
    eventually(SOON, "the spare agent", async || {
        holds(admin.json(&["agents", "list"])["total"] == 3, "two agents")
    })
    .await;
    let mut refusals = vec![
        claim("legacy", ", role = spare", "one"),
        claim("lab", ", role = spare", "one"),
    ];
    admin.ok(&words("rollout start lab --plan fast --yes --wait"));
    assert_eq!(claim("lab", ", role = spare", "two").code, 0);
    refusals.push(claim("lab", ", role in (spare, future)", "two"));
    assert!(
        refusals
            .iter()
            .all(|it| it.code == 6 && it.stderr.contains("is exempt from overlay/pii")),
        "{refusals:#?}"
    );
    eventually(SOON, "the excluded agent's time", async || {
        let output = admin.run(&["leaks"]);
        holds(output.stdout.contains("Not selected"), output)
    })
    .await;

    // An exception does not reach back.
    admin.ok(&label);
    assert_eq!([team.run(&["leaks"]).code, team.run(&quarter).code], [0, 9]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_with_a_wrong_date_erases_no_evidence_and_affects_no_later_period() {
    let mut scene = masked().await;
    let matched = leak(&scene, 1).await;
    scene.fleet.agent(1).stop().await;
    scene
        .cli
        .ok(&words("freeze set sale --reason sale --for 2h"));
    let clock = &Clock::several(scene.server.data.parent().unwrap(), 1)[0];

    for hours in [2 * 365 * 24, 9, -9] {
        scene.server.stop();
        clock.is_ahead(hours * 3600);
        scene.server.again_in(&clock.variables());
        tokio::time::sleep(Duration::from_secs(14)).await; // longer than the collectors are heard
        until(&scene, "status", "clock").await;
        expect(&scene, "freeze list -o json", 0, "WINDOW_STATE_ACTIVE");
        scene.server.stop();
        scene.server.again_in(&[]);

        expect(&scene, "leaks", 9, "agent-000001");
        assert_eq!(report(&scene, "")["total"]["matched"], matched);
        expect(&scene, "freeze list", 0, "sale");
        eventually(SOON, "a period without an outage", async || {
            let (code, text) = run(&scene, "leaks --since 3s");
            holds(code == 0 && !text.contains("Outage"), text)
        })
        .await;
    }
}
