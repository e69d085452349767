//! Property: after random steps, every feature gives the same answer to "can this collector export unmasked data?".

use std::collections::BTreeMap;
use std::path::Path;

use sim::chance::Chance;

use super::cases::{self, Case, Host, Step, parse_map};
use crate::standalone;

const SEEDS: u64 = 40;

/// What a host can do beside its family's config. Each has whether that exposes it.
const HOSTS: [(&str, bool); 7] = [
    ("{}", false),
    ("exporters::otlphttp::timeout: 9s", false),
    (
        "{exporters::nop/drop: {}, service::pipelines::logs/local: {receivers: [otlp], exporters: [nop/drop]}}",
        false,
    ),
    (
        "service::pipelines::logs/local: {receivers: [otlp], exporters: [otlphttp]}",
        true,
    ),
    (
        "service::pipelines::traces/local: {receivers: [otlp], exporters: [otlphttp]}",
        true,
    ),
    (
        "{exporters::debug: {}, service::pipelines::logs/local: {receivers: [otlp], exporters: [debug]}}",
        true,
    ),
    (
        "{connectors::forward/in: {}, service::pipelines: {logs/in: {receivers: [otlp], exporters: [forward/in]}, logs/raw: {receivers: [forward/in], exporters: [otlphttp]}}}",
        true,
    ),
];

const CONFIGS: [&str; 3] = [
    "{processors::batch: {}, service::pipelines::logs::processors: [batch]}",
    "service::pipelines::metrics: {receivers: [otlp], exporters: [otlphttp]}",
    "{connectors::forward: {}, service::pipelines: {logs: {exporters: [forward]}, logs/out: {receivers: [forward], exporters: [otlphttp]}}}",
];

const OVERLAYS: [&str; 4] = [
    "{}",
    "roles: [agent]",
    "sensitive::native: ['*']",
    "{roles: [agent], sensitive::native: ['*']}",
];

/// The steps, and whether they leave the subject exposed.
fn draw(chance: &mut Chance) -> (Vec<Step>, bool) {
    let (is_pinned, (local, exposes)) = (chance.one_in(6), chance.pick(&HOSTS));
    let mut steps = Vec::from_iter(is_pinned.then_some(Step::Pin));
    steps.push(Step::Overlay(parse_map(chance.pick(&OVERLAYS))));
    for _ in 0..chance.below(4) {
        steps.push(match chance.below(3) {
            0 => Step::Rename(format!("edge-{}", steps.len())),
            1 => Step::Overlay(parse_map("sensitive::patterns: [email, card]")),
            _ => Step::Config(parse_map(chance.pick(&CONFIGS))),
        });
    }
    steps.insert(
        chance.below(steps.len() as u64 + 1) as usize,
        Step::Local(parse_map(local)),
    );
    (steps, is_pinned || exposes)
}

fn play(steps: Vec<Step>) -> BTreeMap<&'static str, String> {
    let (defaults, _) =
        cases::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/answers/cases.yaml"));
    let case = Case {
        name: String::new(),
        host: Host::default(),
        steps,
        right: BTreeMap::new(),
    };
    standalone::run(async |script| super::play(script, &defaults, &case).await)
        .into_iter()
        .collect()
}

#[test]
fn all_callers_agree_on_whether_a_collector_is_exposed() {
    for seed in 0..SEEDS {
        let (steps, is_exposed) = draw(&mut Chance::new(seed));
        let answers = play(steps);
        let verdict = if is_exposed { "Exposed" } else { "Protected" };
        let says = [
            answers["policy"] != "met",
            answers["search"].contains("lacks mask:email"),
            answers["flows"].contains("not masked"),
            answers["preview"]
                .rsplit("next version")
                .next()
                .unwrap()
                .contains("misses"),
            answers["compliance"].starts_with("overlay/pii violating"),
            answers["certificate"].starts_with("exception"),
            !answers["recorder"].contains("100% masked"),
        ];
        assert!(
            says == [is_exposed; 7]
                && ["recorder", "leak report"]
                    .iter()
                    .all(|it| answers[it].starts_with(verdict))
                && !answers.contains_key("failed step"),
            "seed {seed} is {verdict}: {answers:#?}"
        );
    }
}

/// The local file appears while the subject runs, and takes effect with the rollout's restart.
#[test]
fn the_gate_fails_exactly_the_members_that_become_exposed() {
    for (overlay, (local, exposes)) in OVERLAYS.iter().cycle().zip(HOSTS) {
        let answers = play(vec![
            Step::Overlay(parse_map(overlay)),
            Step::Dormant(parse_map(local)),
            Step::Config(parse_map(CONFIGS[0])),
        ]);
        let has_failed = answers
            .get("failed step")
            .map(|it| it.contains("1 agent can export without masking"));
        assert_eq!(has_failed, exposes.then_some(true), "{local}: {answers:#?}");
    }
}
