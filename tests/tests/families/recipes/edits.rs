//! Looking stores nothing, an undone change stays undone, and a colleague's stored edit is not lost.

use system_tests::cli::Cli;
use system_tests::scene::Scene;

use super::scene;

const FILTER: [&str; 4] = ["add", "drop-logs", "--family=edge", "--plan=quick"];

fn latest(scene: &Scene) -> u64 {
    scene.cli.json(&["families", "get", "edge"])["family"]["latest"]
        .as_u64()
        .unwrap()
}

fn export(scene: &Scene) -> String {
    scene.cli.ok(&["families", "export", "edge"])
}

/// Stores a manifest with another backend, and returns what `apply` printed.
fn change_backend(scene: &Scene, cli: &Cli, manifest: &str) -> String {
    let file = scene.server.write(
        "edited.yaml",
        &manifest.replace("backend.example", "other.example"),
    );
    cli.ok(&["apply", "-f", file.to_str().unwrap()])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_no_a_dry_run_and_a_refusal_store_nothing() {
    let scene = scene().await;

    let declined = scene.cli.run_on_terminal(&FILTER, "n");
    assert!(
        declined.code == 1 && declined.stderr.contains("filter/low-severity"),
        "{declined:#?}"
    );

    let preview = scene.cli.json(&[&FILTER[..], &["--dry-run"]].concat());
    assert_eq!(preview["changed"], 2, "{preview}");
    assert!(
        scene
            .cli
            .ok(&["remove", "web", "--family=edge", "--dry-run"])
            .contains("otlp/web")
    );

    let refused = scene.refused(&["add", "drop-logs", "--family=edge", "--plan=nope", "--yes"]);
    assert!(refused.contains("no plan `nope`"), "{refused}");
    let refused = scene.refused(&[&FILTER[..], &["--reach=7", "--yes"]].concat());
    assert!(refused.contains("--reach 2"), "{refused}");

    assert_eq!(latest(&scene), 2);
    assert!(!export(&scene).contains("filter"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undone_change_returns_only_with_a_warning() {
    let scene = scene().await;
    let stale = export(&scene);
    scene
        .cli
        .ok(&["rollout", "undo", "edge", "--plan=quick", "--yes", "--wait"]);

    let exported = scene.cli.run(&["export", "family/edge"]);
    assert!(!exported.stdout.contains("otlp/web"), "{exported:#?}");
    assert!(
        exported.stderr.contains("The latest, r2, was undone"),
        "{exported:#?}"
    );

    let warning = "this brings back the change of r2, which was undone";
    assert!(scene.cli.ok(&["preview", "edge"]).contains(warning));
    assert!(
        super::add(&scene).contains(warning),
        "the same recipe can be added again"
    );
    scene
        .cli
        .ok(&["rollout", "undo", "edge", "--plan=quick", "--yes", "--wait"]);

    assert!(change_backend(&scene, &scene.cli, &stale).contains(warning));
    assert!(!change_backend(&scene, &scene.cli, &exported.stdout).contains(warning));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_colleagues_stored_edit_is_neither_shipped_nor_displaced_unasked() {
    let scene = scene().await;
    let (alice, bob) = (scene.cli.as_user("alice"), scene.cli.as_user("bob"));
    change_backend(&scene, &alice, &export(&scene));
    let add = |more: &[&str]| bob.run(&[&FILTER[..], &["--yes"], more].concat());

    let refused = add(&[]);
    let choices = ["alice", "`--revision 3`", "`--revision 2`"];
    assert!(
        refused.code == 4 && choices.iter().all(|it| refused.stderr.contains(it)),
        "{refused:#?}"
    );
    let edited = bob.with_env("VISUAL", "cat").ok(&["edit", "edge"]);
    assert!(
        edited.contains("alice") && edited.contains("other.example"),
        "{edited}"
    );

    let warning = "r4 lacks its change to roles.agent.config.exporters.otlp.endpoint";
    let displaced = add(&["--revision=2"]);
    assert!(
        displaced.code == 0 && displaced.stderr.contains(warning),
        "{displaced:#?}"
    );
    assert!(alice.ok(&["preview", "edge"]).contains(warning));

    let retried = add(&["--revision=2"]);
    assert!(
        retried.code == 0 && retried.stderr.contains("already has"),
        "{retried:#?}"
    );

    let both = add(&["--revision=3"]);
    assert!(
        both.code == 0 && !both.stderr.contains("lacks"),
        "{both:#?}"
    );
    assert!(
        ["other.example", "filter/low-severity"]
            .iter()
            .all(|it| export(&scene).contains(it))
    );
}
