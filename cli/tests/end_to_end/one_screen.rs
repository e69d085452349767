//! The default output of everyday commands, on a healthy masked fleet with three roles.

use system_tests::cli::Cli;
use system_tests::scene::Scene;
use system_tests::wait::{SOON, eventually_blocking, holds};

const PLAN: &str = include_str!("../../../deploy/demo/plan.yaml");
const FAMILY: &str = include_str!("../../../deploy/demo/kubernetes.yaml");
const MASK: &str = include_str!("../../../deploy/overlays/personal-data.yaml");

const LINES_MAX: usize = 30;
/// So that generated config cannot pass as one line.
const WIDTH_MAX: usize = 240;

/// Both streams of a command, which must succeed.
fn printed(cli: &Cli, line: &str) -> String {
    let output = cli.run(&Vec::from_iter(line.split(' ')));
    assert_eq!(output.code, 0, "muster {line}: {output:#?}");
    output.stdout + &output.stderr
}

fn start(name: &str) -> String {
    format!("rollout start {name} --plan demo --yes --wait")
}

async fn masked_fleet() -> Scene {
    let roles = [("gateway", 2), ("cluster", 2), ("agent", 4)];
    let roles = roles.map(|(name, agents)| (name.to_owned(), agents));
    let scene = Scene::with(roles.into(), &[]).await;
    scene.apply(&[PLAN, FAMILY].join("---\n"));
    printed(&scene.cli, &start("kubernetes"));
    scene.apply(MASK);
    let masking = printed(&scene.cli, &start("overlay/personal-data"));
    assert!(
        masking.contains("note: the stock engine") && !masking.contains("warning"),
        "{masking}"
    );
    eventually_blocking(SOON, "counts from every agent", || {
        let leaks = scene.cli.run(&["leaks"]);
        holds(leaks.code == 0 && leaks.stdout.contains("8 clean"), leaks)
    });
    scene
}

/// A change to every role, and a new source.
fn assert_changes_fit(scene: &Scene) {
    scene.apply(&FAMILY.replace("limit_percentage: 80", "limit_percentage: 75"));
    let add = "add log-file --set path=/var/log/shop.log -l role=agent --plan demo --yes";
    for command in [start("kubernetes").as_str(), add] {
        let text = printed(&scene.cli, command);
        let is_diff = |line: &str| line.trim_start().starts_with(['+', '-', '~']);
        let lines = text.lines().filter(|it| !is_diff(it)).count();
        assert!(lines <= LINES_MAX, "too long: muster {command}\n{text}");
        assert!(text.contains("agent wave 2 passed"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commonest_commands_answer_within_a_screen_and_without_a_warning() {
    let scene = masked_fleet().await;
    let changed = FAMILY.replace("30s, scrapers", "15s, scrapers");
    let apply = format!(
        "apply -f {}",
        scene.server.write("changed.yaml", &changed).display()
    );
    let roll_out = start("kubernetes");
    for (command, answer) in [
        ("agents list", "converged"),
        ("agents get agent-000004", "Records a second: "),
        ("flows", "telemetry.example.com"),
        ("leaks", "Protected: 8 collectors"),
        ("compliance", "8 compliant"),
        (apply.as_str(), "r3 new revision"),
        ("preview kubernetes", "collection_interval"),
        (roll_out.as_str(), "r2 → r3 completed"),
        ("rollout get kubernetes", "completed"),
        ("rollout list", "overlay/personal-data"),
        ("families list", "kubernetes"),
        ("families get kubernetes", "8 owned"),
    ] {
        let text = printed(&scene.cli, command);
        let shown = format!("muster {command}\n{text}");
        assert!(text.contains(answer), "no `{answer}`: {shown}");
        assert!(text.lines().count() <= LINES_MAX, "too long: {shown}");
        assert!(
            text.lines().all(|it| it.chars().count() <= WIDTH_MAX),
            "too wide: {shown}"
        );
        assert!(!text.to_lowercase().contains("warning"), "{shown}");
    }

    for command in [
        "agents get agent-000004",
        "families get kubernetes --config",
        "families diff kubernetes --from 1 --to 2",
    ] {
        for (option, has_counters) in [("", false), (" -o wide", true)] {
            let text = printed(&scene.cli, &format!("{command}{option}"));
            assert_eq!(
                text.contains("filter/muster.count."),
                has_counters,
                "muster {command}{option}\n{text}"
            );
        }
    }
    assert_changes_fit(&scene);
}
