//! The part of the `flow` check that judges each tenant by its own balance, summed over a wave's sample.
//!
//! A changed step fails if it drops far more than it declares, or if its backend takes nothing. An unchanged one fails
//! only if the control group shows that it works without the revision, so a backend that is down holds up no other team.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::tenant::{NO_TEAM, team_of};
use primitives::wording::{first_few, plural, thousands};

use super::{Agent, Report, Wave};
use crate::rollout::CheckResult;
use crate::usage::components::{Key, Kind};
use crate::usage::tenants::Totals;

/// Fewer records could have stopped by chance when a collector restarted.
const EXPECTED_MIN: f32 = 200.0;

/// What a rollout does to a role's tenants.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// By the ID of a processor or an exporter.
    pub steps: BTreeMap<String, Step>,
    /// The teams whose records a change of the platform's pipelines must go on routing.
    pub routed: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Step {
    pub team: String,
    pub name: String,
    /// From 0 to 1.
    pub may_drop: f64,
    pub is_changed: bool,
}

fn sums<'a>(agents: impl Iterator<Item = &'a Agent>) -> BTreeMap<&'a Key, Totals> {
    let mut all: BTreeMap<_, Totals> = BTreeMap::new();
    for (key, totals) in agents.flat_map(|it| &it.tenants) {
        all.entry(key).or_default().add(totals);
    }
    all
}

pub(super) fn judge(wave: &Wave, mut report: Report) -> Report {
    let members = sums(wave.members.iter().filter(|it| !it.updated().is_empty()));
    let control = sums(
        wave.control
            .iter()
            .filter(|_| !wave.control_updated && !wave.has_passed),
    );

    let (mut problems, mut untested) = (Vec::from_iter(unrouted(&wave.tenants, &members)), vec![]);
    for (key, totals) in &members {
        let Some(step) = wave.tenants.steps.get(&key.id) else {
            continue;
        };
        let works_elsewhere = || control.get(key).is_some_and(|it| works(key, step, it));

        match problem(key, step, totals) {
            Some(problem) if step.is_changed => {
                problems.push(format!("Tenant {}: {problem}", step.team));
                report.tenants.push((step.team.clone(), problem));
            }
            Some(problem) if works_elsewhere() => {
                problems.push(format!(
                    "Tenant {} did not change, but {problem}",
                    step.team
                ));
            }
            None if step.is_changed && totals.passed == 0 && totals.is_waiting => {
                untested.push(&step.team)
            }
            _ => {}
        }
    }

    match report.answer {
        _ if !problems.is_empty() => {
            report.asks = false;
            report.with(CheckResult::Fail, first_few(problems, 3))
        }
        CheckResult::Pass if !untested.is_empty() => {
            let summary = format!(
                "Waiting for the new backend of tenant {} to take records",
                first_few(untested, 3)
            );
            report.tally.collecting += 1;
            report.with(CheckResult::Inconclusive, summary)
        }
        _ => report,
    }
}

fn problem(key: &Key, step: &Step, totals: &Totals) -> Option<String> {
    let (name, noun) = (&step.name, key.signal.noun());
    if key.kind == Kind::Exporter {
        let is_dead = totals.passed == 0 && (totals.other > 0 || totals.is_stalled);
        return is_dead.then(|| format!("the backend of step {name} takes no {noun}s"));
    }

    // Less than half of what it should keep, and three standard deviations less.
    let (expected, kept) = (
        totals.other as f64 * (1.0 - step.may_drop),
        totals.passed as f64,
    );
    (kept < expected / 2.0 && expected - kept > 3.0 * expected.sqrt()).then(|| {
        format!(
            "step {name} drops {} of {}, far more than its share of {:.0}%",
            thousands(totals.other - totals.passed),
            plural(totals.other, noun),
            step.may_drop * 100.0
        )
    })
}

/// Other nodes run other pods, so a filter that is near its share there proves nothing about these.
fn works(key: &Key, step: &Step, totals: &Totals) -> bool {
    match key.kind {
        Kind::Exporter => totals.passed > 0 && totals.other == 0 && !totals.is_waiting,
        _ => {
            totals.passed > 0
                && totals.passed as f64 >= totals.other as f64 * (1.0 - step.may_drop / 2.0)
        }
    }
}

/// Records that lose their namespace reach the role's backend, so no total shows that they miss their teams' steps.
fn unrouted(rules: &Rules, members: &BTreeMap<&Key, Totals>) -> Option<String> {
    let mut by_signal = BTreeMap::new();
    for (key, totals) in members
        .iter()
        .filter(|(key, _)| key.kind == Kind::Processor)
    {
        let [routed, rest]: &mut [Totals; 2] = by_signal.entry(key.signal).or_default();
        match team_of(&key.id) {
            Some(NO_TEAM) => rest.add(totals),
            Some(team) if rules.routed.contains(team) => routed.add(totals),
            _ => {}
        }
    }

    let has_moved = |[routed, rest]: &[Totals; 2]| {
        routed.other == 0
            && routed.expected >= EXPECTED_MIN
            && rest.other as f32 - rest.expected >= routed.expected / 2.0
    };
    let (signal, _) = by_signal.into_iter().find(|(_, it)| has_moved(it))?;
    Some(format!(
        "No tenant gets {}s any more: check that they still have k8s.namespace.name",
        signal.noun()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::{Progress, flow};
    use crate::usage::Usage;
    use crate::usage::components::Signal;

    const FILTER: &str = "filter/muster.tenant.shop.noise";
    const BACKEND: &str = "otlp_http/muster.tenant.shop.own";

    fn agent(counters: &[(&str, Totals)]) -> Agent {
        let key = |id: &str| Key {
            kind: if id == BACKEND {
                Kind::Exporter
            } else {
                Kind::Processor
            },
            id: id.to_owned(),
            signal: Signal::Logs,
        };
        let usage = Usage {
            started_ms: 10_000,
            from_ms: 10_000,
            to_ms: 20_000,
            ..Usage::default()
        };
        Agent {
            progress: Progress::Running {
                offered_ms: 9_000,
                applied_ms: 10_000,
            },
            usage: vec![usage],
            tenants: counters.iter().map(|(id, it)| (key(id), *it)).collect(),
            ..Agent::default()
        }
    }

    fn counted(passed: u64, other: u64) -> Totals {
        Totals {
            passed,
            other,
            ..Totals::default()
        }
    }

    /// Whether it fails, and whether the team is blamed.
    fn verdict(
        is_changed: bool,
        member: &[(&str, Totals)],
        control: &[(&str, Totals)],
    ) -> (bool, bool) {
        let step = Step {
            team: "shop".to_owned(),
            name: "a".to_owned(),
            may_drop: 0.9,
            is_changed,
        };
        let report = flow(&Wave {
            members: vec![agent(member)],
            control: vec![agent(control)],
            tenants: Rules {
                steps: [FILTER, BACKEND]
                    .map(|id| (id.to_owned(), step.clone()))
                    .into(),
                routed: ["shop".to_owned()].into(),
            },
            ..Wave::default()
        });
        (
            matches!(report.answer, CheckResult::Fail(_)),
            !report.tenants.is_empty(),
        )
    }

    #[test]
    fn a_changed_filter_fails_once_chance_cannot_explain_what_it_drops() {
        for (kept, of, fails) in [
            (0, 50, false),
            (0, 100, true),
            (4, 100, false),
            (400, 10_000, true),
            (600, 10_000, false),
        ] {
            assert_eq!(
                verdict(true, &[(FILTER, counted(kept, of))], &[]),
                (fails, fails),
                "{kept} of {of}"
            );
        }
    }

    #[test]
    fn a_dead_backend_fails_only_the_change_that_has_caused_it() {
        let dead = [(
            BACKEND,
            Totals {
                is_waiting: true,
                is_stalled: true,
                ..Totals::default()
            },
        )];
        let died_lately = [(
            BACKEND,
            Totals {
                passed: 900,
                ..dead[0].1
            },
        )];

        assert_eq!(verdict(true, &dead, &[]), (true, true));
        assert_eq!(verdict(false, &dead, &[]), (false, false));
        assert_eq!(verdict(false, &dead, &died_lately), (false, false));
        assert_eq!(
            verdict(false, &dead, &[(BACKEND, counted(900, 0))]),
            (true, false)
        );
    }

    #[test]
    fn records_that_miss_their_tenant_fail_but_a_job_that_has_ended_does_not() {
        let silent = (
            FILTER,
            Totals {
                expected: 1000.0,
                ..Totals::default()
            },
        );
        let rest = |records| {
            (
                "filter/muster.tenant._",
                Totals {
                    expected: 100.0,
                    ..counted(records, records)
                },
            )
        };

        assert_eq!(verdict(false, &[silent, rest(1100)], &[]), (true, false));
        assert_eq!(verdict(false, &[silent, rest(100)], &[]), (false, false));
    }
}
