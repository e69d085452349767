//! Ordinary ways to write a collector config: each one in `forms.yaml` converges with no drift.

use std::sync::PoisonError;
use std::time::Duration;

use otelconfig::value::Value;
use serde_json::json;
use system_tests::server::free_address;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ROLLOUT, STARTING, arrives, watch};
use crate::peers::Supervisor;
use crate::site::{BASE, Site};

/// Supervisors that bootstrap at the same time.
const BATCH: usize = 8;

#[test]
fn every_config_form_converges_without_drift() {
    let table = proto::yaml::parse(include_str!("forms.yaml")).unwrap();
    let forms: Vec<_> = table.as_map().unwrap().iter().enumerate().collect();
    assert!(forms.len() >= 40);
    let site = Site::start();
    site.file("batch.yaml", "timeout: 3s");
    site.file("processors.yaml", "batch: {timeout: 3s}");
    site.file("pipeline.yaml", "{receivers: [otlp], exporters: [debug]}");

    let turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    let (mut supervisors, mut rollouts) = (Vec::new(), Vec::new());
    for batch in forms.chunks(BATCH) {
        supervisors.extend(
            batch
                .iter()
                .map(|(_, (name, form))| spawn(&site, name, form)),
        );
        for (index, (name, form)) in batch {
            arrives(&site.cli, name);
            let files = match form.as_str().or_else(|| text(form, "change")) {
                Some(change) => vec![BASE, change],
                None => vec![text(form, "whole").unwrap()],
            };
            let applied = site.apply(name, *index, &files);
            assert_eq!(applied.code, 0, "{name}: {applied:#?}");
            rollouts.push(site.roll_out(name));
        }
    }
    drop(turn);

    let failures: Vec<_> = forms
        .iter()
        .filter_map(|(_, (name, _))| failure(&site, name))
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    for rollout in &rollouts {
        watch(&site.cli, rollout).completed();
    }
    println!("{} forms converged without drift", supervisors.len());
}

fn text<'a>(form: &'a Value, key: &str) -> Option<&'a str> {
    form.at(&[key])?.as_str()
}

fn spawn(site: &Site, name: &str, form: &Value) -> Supervisor {
    let values = [
        ("LIST", "[batch]"),
        ("ID", "batch"),
        ("REGION", "eu"),
        ("NUMBER", "100"),
        ("EXTENSION", "health_check"),
    ];
    let mut env = values.map(|(key, value)| (key, value.to_owned())).to_vec();
    env.extend([
        ("SHARED", site.home.path().display().to_string()),
        ("DIR", site.home.directory(name).display().to_string()),
        ("ADDRESS", free_address().to_string()),
    ]);
    match text(form, "local") {
        Some(local) => site.spawn(
            name,
            &[
                "--config-file",
                &site.file(&format!("{name}/local.yaml"), local),
            ],
            env,
        ),
        None => site.spawn(name, &[], env),
    }
}

fn failure(site: &Site, name: &str) -> Option<String> {
    let detail = eventually_blocking(ROLLOUT, name, || {
        let detail = site.agent(name);
        let answered = detail["delivery"]["state"] == "applied" || detail["refused"] != json!([]);
        if !answered {
            std::thread::sleep(Duration::from_secs(1));
        }
        holds(answered, &detail["agent"]).map(|()| detail)
    });
    let (agent, compared) = (&detail["agent"], &detail["delivery"]["effective"]);
    let converged = agent.state_name() == "converged"
        && agent["revision"] == 1
        && detail["drift"] == json!([])
        && compared != "cannot be compared";
    (!converged).then(|| {
        format!(
            "{name}: {} {compared} {} {}",
            agent.state_name(),
            detail["drift"],
            detail["refused"]
        )
    })
}
