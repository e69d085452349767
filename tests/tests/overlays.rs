//! Overlays and policies: one change in every family, through the command line.

pub mod compliance;
mod control;
mod drops;
mod exceptions;
mod fit;
mod growth;
mod keeping;
mod leaks;
mod policies;
mod restart_risks;
mod secrets;
mod staging;
mod teams;

use std::collections::BTreeSet;

use proto::api::{FamilyProgress, FamilyStatus, Rollout};
use serde_json::Value;
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::Scene;
use system_tests::wait::{SOON, eventually, holds};

/// Each has two agents, whose `role` attribute is the family's name.
const FAMILIES: [&str; 3] = ["api", "db", "web"];
/// The `role` of one more agent, which no family claims at first.
const SPARE: &str = "spare";

const OVERLAY: &str = "overlay/mask";
/// Occurs in an effective config only if the overlay's processor is defined as the overlay defines it.
const PATTERN: &str = "secret-pattern";

/// `more` is further keys of `spec`, in flow style.
fn overlay(pattern: &str, more: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: mask, owner: security}}\nspec: {{\n  \
         config: 'processors: {{redaction/mask: {{allow_all_keys: true, blocked_values: [{pattern}]}}}}',\n  \
         insert: [{{processor: redaction/mask, pipelines: [logs]}}], {more}}}\n"
    )
}

/// A family for the agents whose `role` is its name.
fn team(name: &str, config: &str) -> String {
    let precedence = FAMILIES.iter().position(|it| *it == name).unwrap_or(9);
    let selector = format!("role = {name}");
    family(name, precedence as i64, &[role("agent", &selector, config)])
}

/// A config that defines the overlay's processor so that it masks nothing.
fn with_same_id() -> String {
    let own = "processors: {batch: {}, redaction/mask: {allow_all_keys: true}}";
    config("own").replace("processors: {batch: {}}", own)
}

/// Three families that run their first revision.
async fn three_families() -> Scene {
    let roles = FAMILIES.map(|name| (name.to_owned(), 2));
    let scene = Scene::with([&roles[..], &[(SPARE.to_owned(), 1)]].concat(), &[]).await;
    let plans = [
        plan("fast", &["size: 1", "size: 100%"], "hold"),
        plan("held", &["size: 1, soak: 1h", "size: 100%"], "hold"),
    ];
    let families = FAMILIES.map(|name| team(name, &config("first")));
    scene.apply(&[&plans[..], &families].concat().join("---\n"));
    for id in FAMILIES.map(|name| start(&scene, name, "")) {
        scene.state(&id, "completed").await;
    }
    scene
}

/// As [`three_families`], with the overlay rolled out.
async fn masked_families() -> Scene {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    complete(&scene, OVERLAY).await;
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    scene
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn json(scene: &Scene, line: &str) -> Value {
    scene.cli.json(&words(line))
}

/// Returns the rollout's ID. The plan is `fast`, unless `options` has another.
fn start(scene: &Scene, name: &str, options: &str) -> String {
    let plan = match options.contains("--plan") {
        true => "",
        false => "--plan fast",
    };
    let started = json(
        scene,
        &format!("rollout start {name} --yes {plan} {options}"),
    );
    started["id"].as_str().unwrap().to_owned()
}

async fn complete(scene: &Scene, name: &str) -> Rollout {
    scene.state(&start(scene, name, ""), "completed").await
}

/// The `role` attributes of the agents that have `text` in their effective config. Agents of one role must agree.
#[track_caller]
fn running(scene: &Scene, text: &str) -> Vec<String> {
    let (mut with, mut without) = (BTreeSet::new(), BTreeSet::new());
    for agent in scene.fleet.agents() {
        let has = agent.effective_config().contains(text);
        (if has { &mut with } else { &mut without }).insert(agent.role().to_owned());
    }
    assert!(with.is_disjoint(&without), "{with:?} and {without:?}");
    with.into_iter().collect()
}

/// The number of agents that export logs without passing the overlay's processor.
fn leaking(scene: &Scene) -> usize {
    let line = "agents list --lacks processor:redaction/mask --pipeline logs";
    json(scene, line)["agents"].as_array().unwrap().len()
}

fn progress<'r>(rollout: &'r Rollout, family: &str) -> &'r FamilyProgress {
    let mut families = rollout.overlay.as_ref().unwrap().families.iter();
    families.find(|it| it.family == family).unwrap()
}

fn statuses(rollout: &Rollout) -> [FamilyStatus; 3] {
    FAMILIES.map(|name| progress(rollout, name).status())
}

/// Applies a manifest that must be refused, and returns the error.
fn refused(scene: &Scene, manifest: &str) -> String {
    let file = scene.server.write("refused.yaml", manifest);
    scene.refused(&["apply", "-f", file.to_str().unwrap()])
}
