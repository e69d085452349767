//! Masking is missing together with its counter, so only the config shows the leak.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::wait::eventually_blocking;

use super::company::{Company, Kind, start};
use crate::fleet::ARRIVAL;
use crate::truth::configs::{FAMILY, PLAN};
use crate::truth::link::Link;
use crate::truth::protection::{self, Due, EXPOSED, integer, items};

const START: [&str; 5] = ["rollout", "start", FAMILY, "--plan", PLAN];

fn exposed_agents(leaks: &Value) -> impl Iterator<Item = &Value> {
    items(&leaks["verdict"]["agents"]).filter(|it| it["protection"] == EXPOSED)
}

fn exposed_names(leaks: &Value) -> BTreeSet<&str> {
    BTreeSet::from_iter(exposed_agents(leaks).map(|it| it["name"].as_str().unwrap()))
}

#[track_caller]
fn assert_team_is_refused(company: &Company, command: &[&str]) {
    let output = company.team.run(&[command, &["--yes"]].concat());
    company.log(&format!("{}: {}", command.join(" "), output.stderr));
    assert!(
        output.code == 6 && output.stderr.contains("not limited to a team"),
        "{output:#?}"
    );
}

#[test]
fn a_team_cannot_end_masking() {
    let company = Company::quick();
    let pod = company.manage(Kind::Adopted, "merge");
    let (masked, before) = (company.ledger.now(), company.ledger.exposures());
    let mut renamed = company.config(0);
    let pipelines = &mut renamed["service"]["pipelines"];
    *pipelines = json!({"logs/app": pipelines["logs"]});
    let try_to_uncover = || {
        company.apply(FAMILY, 1, &renamed, "merge");
        let preview = company.team.json(&["preview", FAMILY, "--plan", PLAN]);
        assert!(
            preview["findings"]
                .to_string()
                .contains("pipeline logs of 1 agent would export without overlay"),
            "{preview:#}"
        );
        assert_team_is_refused(&company, &START);
    };
    try_to_uncover();
    assert_team_is_refused(&company, &["families", "deactivate", FAMILY]);
    company.apply_for((FAMILY, &pod.name), 1, &company.config(0), "merge");
    assert_team_is_refused(&company, &START);
    company.apply_for(("taker", FAMILY), 2, &renamed, "merge");
    assert_team_is_refused(
        &company,
        &["rollout", "start", "taker", "--plan", PLAN, "--reach=1"],
    );

    // The same rename is safe if it replaces the local file.
    company.apply(FAMILY, 1, &renamed, "replace");
    company.until(&start(&company.team, FAMILY), "completed");
    try_to_uncover();
    assert_eq!(company.ledger.exposures(), before);

    let since_ms = company.next_second();
    let id = start(&company.site.cli, FAMILY);
    company.until(&id, "halted");
    let shown = company.team.ok(&["rollout", "get", &id]);
    assert!(shown.contains("Leak check failed"), "{shown}");
    assert_team_is_refused(&company, &["rollout", "resume", &id, "--reason=intended"]);
    company.team.ok(&["rollout", "rollback", &id]);
    company.until(&id, "rolled back");
    company.until_masked(&pod);

    assert!(company.ledger.exposures().len() > before.len());
    let (leaks, output) = company.period(since_ms, company.next_second(), &[]);
    assert_eq!(
        (output.code, exposed_names(&leaks)),
        (9, [&*pod.name].into())
    );
    protection::check(&company.site, &company.ledger, |at| {
        Some(if at < masked {
            Due::NotProtected
        } else {
            Due::Exposed
        })
    });
}

#[test]
fn a_late_pod_is_exposed_from_its_start_across_a_restart_unless_it_starts_safely() {
    let mut company = Company::quick();
    let _healthy = company.manage(Kind::Managed, "replace");
    let mut link = Link::to(company.site.server.opamp);
    let launched_ms = company.ledger.unix_ms(company.ledger.now());
    let endpoint = format!("ws://{}/v1/opamp", link.address);
    let safe = company.pod_at("shop-safe", Kind::Safe, &endpoint);
    let late = company.pod_at("shop-late", Kind::Adopted, &endpoint);
    let first = eventually_blocking(ARRIVAL, "personal data", || {
        company
            .ledger
            .exposures()
            .into_iter()
            .min()
            .ok_or("none arrives".into())
    });
    let since_ms = company.next_second();
    sleep(Duration::from_secs(11));
    company.site.server.kill_and_restart();
    assert!(company.planted(&safe.name).is_empty());
    link.connect();
    for pod in [&safe, &late] {
        company.until_masked(pod);
    }
    assert!(company.planted(&safe.name).iter().all(|it| !it.exposed));

    let (leaks, _) = company.period(launched_ms - 5_000, company.next_second(), &[]);
    assert_eq!(exposed_names(&leaks), [&*late.name].into());
    let from_ms = exposed_agents(&leaks)
        .map(|it| integer(&it["fromMs"]))
        .min()
        .unwrap();
    assert!(
        (launched_ms / 1000 * 1000..=company.ledger.unix_ms(first)).contains(&from_ms),
        "{leaks:#}"
    );
    protection::check(&company.site, &company.ledger, |_| Some(Due::Exposed));
    let (leaks, output) = company.period(since_ms, since_ms + 10_000, &[]);
    assert_eq!(output.code, 9);
    assert!(
        integer(&leaks["verdict"]["collectors"]) >= 2,
        "the late pod is not counted: {leaks:#}"
    );
    let file = company.site.file("certificate.json", "");
    let (_, signed) = company.period(since_ms, since_ms + 10_000, &["--certificate", &file]);
    assert!(
        signed.stdout.contains("Exposed") && signed.stdout.contains(&late.name),
        "{signed:#?}"
    );
}

#[test]
fn each_adopted_pod_without_a_safe_start_is_exposed_and_named() {
    let company = Company::quick();
    let _healthy = company.manage(Kind::Safe, "replace");
    let since_ms = company.next_second() - 1000;
    let names = Vec::from_iter((0..10).map(|n| format!("shop-{n}")));
    let mut running = None;
    for name in &names {
        let pod = company.pod(name, Kind::Adopted);
        company.until_masked(&pod);
        if let Some(previous) = running.replace(pod) {
            previous.delete();
        }
    }
    let leaked = names
        .iter()
        .filter(|name| company.planted(name).iter().any(|it| it.exposed));
    println!("{} of {} pods leaked", leaked.count(), names.len());

    let (leaks, output) = company.period(since_ms, company.next_second(), &[]);
    assert_eq!(leaks["verdict"]["protection"], EXPOSED);
    assert_eq!(Vec::from_iter(exposed_names(&leaks)), names);
    assert_eq!(output.code, 9);
    protection::check(&company.site, &company.ledger, |_| Some(Due::Exposed));

    let recent = protection::statement(&company.site, &json!({}));
    let starts =
        items(&recent["verdict"]["exposedStarts"]).map(|it| json!([it["family"], it["role"]]));
    assert_eq!(Value::from_iter(starts), json!([[FAMILY, "agent"]]));
    let output = company.site.cli.run(&["leaks"]);
    let shown = output.stdout + &output.stderr;
    assert!(
        output.code == 9 && shown.contains("--safe-start"),
        "{shown}"
    );
    assert!(names.iter().all(|it| shown.contains(it)), "{shown}");
}

#[test]
fn a_debug_log_is_refused_to_a_team_and_exposes_its_agent() {
    let company = Company::quick();
    let pod = company.manage(Kind::Managed, "replace");
    let mut config = company.config(0);
    config["service"]["telemetry"]["logs"]["level"] = "debug".into();
    company.apply(FAMILY, 1, &config, "replace");
    assert_team_is_refused(&company, &START);

    let since_ms = company.next_second();
    let id = start(&company.site.cli, FAMILY);
    company.until(&id, "halted");
    company.team.ok(&["rollout", "rollback", &id]);
    company.until(&id, "rolled back");

    let (leaks, output) = company.period(since_ms, company.next_second(), &[]);
    assert_eq!(
        (output.code, exposed_names(&leaks)),
        (9, [&*pod.name].into())
    );
    let causes = Vec::from_iter(items(&leaks["verdict"]["incidents"]).map(|it| &it["cause"]));
    assert_eq!(causes, ["debug log"]);
}
