//! A chosen canary, and its promotion.

use super::*;
use primitives::selector::Selector;

const HOUR_MS: u64 = 3_600_000;

/// A role with these numbers of members in the canary and outside it.
fn split(name: &str, after: &[&str], sizes: [u64; 2]) -> Role {
    let waves = (0..).zip([sizes[0], sizes[0] + sizes[1]]);
    let (wave_specs, ends): (_, Vec<_>) = waves.filter(|(at, _)| sizes[*at as usize] > 0).unzip();
    Role {
        wave_specs,
        ..role(name, after, &ends, 0)
    }
}

fn staged(roles: Vec<Role>) -> Rollout {
    let mut canary = WaveSpec::of(Size::Count(10), 60_000);
    canary.selector = Selector::parse("env = staging").ok();
    canary.deadline_ms = Some(2 * HOUR_MS);
    canary.gate.checks.push(CheckSpec::gate(Check::Promote));
    Rollout {
        plan: PlanSpec::of(vec![canary, WaveSpec::default()]),
        ..rollout(roles)
    }
}

/// Runs the rollout with agents that converge at once. Its operator promotes only after being asked for several hours.
/// Returns the opened waves in order, with `None` for each promotion.
fn play(mut r: Rollout) -> Vec<Option<(String, u32)>> {
    let mut observed = seen("", vec![]);
    for role in &r.roles {
        let waves = (0..).take(role.wave_ends.len());
        let waves = waves.map(|at| counts(&[(Bucket::Converged, role.wave_size(at))]));
        observed = observed.with(&role.name, waves.collect());
    }
    let (mut events, mut asked) = (vec![], 0);
    for _ in 0..200 {
        let next = plan(&r, &observed, HOUR_MS);
        for role in &mut r.roles {
            role.soaked_ms = next.soaked_ms.get(&role.name).copied().unwrap_or(0);
            role.clock = next.clocks.get(&role.name).copied().unwrap_or_default();
        }
        asked += u32::from(
            next.waiting
                .iter()
                .any(|it| it.reason == Waiting::Promotion),
        );
        if asked == 5 {
            asked = 0;
            events.push(None);
            for role in r.roles.iter().filter(|it| it.open_waves == 1) {
                let passed = Finding::new(Check::Promote, CheckResult::Pass, HOUR_MS);
                observed
                    .findings
                    .insert((role.name.clone(), 0), vec![passed]);
            }
        }
        for step in next.steps {
            let mut roles = r.roles.iter_mut();
            match step {
                Step::OpenWave { role, wave } => {
                    roles.find(|it| it.name == role).unwrap().open_waves = wave + 1;
                    events.push(Some((role, wave)));
                }
                Step::FinishRole { role } => roles.find(|it| it.name == role).unwrap().done = true,
                Step::Complete => return events,
                step => panic!("{step:?}"),
            }
        }
    }
    panic!("deadlock after {events:?}");
}

fn order(r: &Rollout) -> String {
    let text =
        |it: Option<(String, u32)>| it.map_or("promote".into(), |(role, at)| format!("{role}{at}"));
    Vec::from_iter(play(r.clone()).into_iter().map(text)).join(" ")
}

#[test]
fn role_order_goes_before_the_canary_unless_roles_are_interleaved() {
    let mut r = staged(vec![
        split("g", &[], [1, 2]),
        split("c", &["g"], [0, 1]),
        split("a", &["g"], [3, 9]),
    ]);
    assert_eq!(r.before_canary(), [("g", 2)]);
    assert_eq!(order(&r), "g0 promote g1 a0 promote c0 a1");
    assert!(
        schedule(&r)
            .to_string()
            .contains("4. c wave 1/1: 1 agent, after g and the canary")
    );
    r.plan.interleave = true;
    assert_eq!(r.before_canary(), []);
    assert_eq!(order(&r), "g0 a0 promote g1 c0 a1");
}

#[test]
fn a_role_that_an_older_release_started_waits_before_its_next_wave() {
    let begun = Role {
        wave_specs: vec![1, 2],
        ..role("g", &[], &[1, 2], 1)
    };
    assert_eq!(
        order(&staged(vec![begun, split("a", &[], [1, 1])])),
        "a0 promote g1 a1"
    );
}

#[test]
fn a_promotion_does_not_replace_a_manual_approval() {
    let mut gate = Gate::default();
    gate.checks
        .extend([Check::Manual("sre".into()), Check::Promote].map(CheckSpec::gate));
    let verdict = judge(&gate, &counts(&[(Bucket::Converged, 1)]), true, 0);
    assert_eq!(verdict.to_string(), "inconclusive: Needs approval from sre");
}

proptest! {
    #[test]
    fn any_roles_finish_and_only_the_announced_agents_precede_the_canary(
        roles in proptest::collection::vec((0u64..2, 0u64..3, any::<[bool; 5]>()), 1..6),
        interleave: bool,
        back: bool,
    ) {
        const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
        let roles = roles.iter().enumerate().map(|(at, (inside, outside, after))| {
            let after: Vec<_> = (0..at).filter(|it| after[*it]).map(|it| NAMES[it]).collect();
            split(NAMES[at], &after, [*inside, *outside])
        });
        let mut r = staged(roles.collect());
        r.plan.interleave = interleave;
        r.direction = if back { Direction::Back } else { Direction::Forward };
        let events = play(r.clone());
        let passed = events.iter().rposition(Option::is_none).unwrap_or(0);
        let outside = events[..passed].iter().flatten().map(|(name, wave)| {
            let role = r.roles.iter().find(|it| it.name == *name).unwrap();
            u64::from(role.wave_specs[*wave as usize]) * role.wave_size(*wave)
        });
        let announced: u64 = r.before_canary().iter().map(|it| it.1).sum();
        prop_assert_eq!(outside.sum::<u64>(), announced);
    }
}
