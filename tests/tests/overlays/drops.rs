//! Filters, with and without `mayDrop`.

use muster_loadtest::Behaviour;
use system_tests::scene::BROKEN;

use super::*;

fn edge(config: &str, more: &str) -> String {
    let edge = team("agent", &config.replace("debug/", "otlphttp/"));
    system_tests::manifest::with_telemetry(&edge, &format!("{{interval: 1s, {more}}}"))
}

/// One agent that sends its own metrics, and drops all data under [`filter`].
async fn sampled_agent() -> Scene {
    let scene = Scene::disliking(1, &[Behaviour::DropsData]).await;
    scene.apply(&plan("fast", &["size: 100%, soak: 5s"], "roll back all"));
    scene.apply(&edge(&config("one"), ""));
    complete(&scene, "agent").await;
    scene
}

fn filter(more: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: quiet}}\nspec: {{\n  \
         config: 'processors: {{filter/{BROKEN}: {{}}}}', insert: [{{processor: filter/{BROKEN}}}], {more}}}\n"
    )
}

fn findings(scene: &Scene, name: &str) -> String {
    json(scene, &format!("preview {name} --plan fast"))["findings"].to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overlay_that_was_rolled_back_completes_once_it_declares_its_drops() {
    const NAME: &str = "overlay/quiet";
    let scene = sampled_agent().await;
    scene.apply(&filter(""));
    assert!(findings(&scene, NAME).contains("`spec.mayDrop: {logs: 70%}`"));
    scene.state(&start(&scene, NAME, ""), "halted").await;

    scene.apply(&filter("mayDrop: {logs: 100%}"));
    assert!(!findings(&scene, NAME).contains("new processor"));
    let again = start(&scene, NAME, "--supersede restart");
    scene.state(&again, "completed").await;
    assert_eq!(running(&scene, BROKEN), ["agent"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_familys_preview_names_the_setting_until_the_filter_or_its_signal_is_declared() {
    let scene = sampled_agent().await;
    let filtered = config("one").replace("batch", "filter");
    for (declared, warns) in [
        ("", true),
        ("mayDrop: {traces: 50%}", true),
        ("mayDrop: {agent: {otlp: 50%}}", true),
        ("mayDrop: {logs: 50%}", false),
        ("mayDrop: {agent: {filter: 50%}}", false),
    ] {
        scene.apply(&edge(&filtered, declared));
        let found = findings(&scene, "agent");
        assert_eq!(
            found.contains("`spec.mayDrop: {agent: {filter: 70%}}`"),
            warns,
            "{found}"
        );
    }

    // The share comes with its filter, so it weakens no safeguard either.
    let found = findings(&scene, "agent");
    assert!(!found.contains("mayDrop"), "{found}");
}
