//! A rollout plan: its waves, their gates and what happens when a gate fails.

use super::RUNNING_SOAK_MS;
use super::checks::{Check, CheckSpec};
use super::gate::Gate;
use crate::desired_state::Scope;
use crate::offer::Failure;
use crate::reasons::Cause;
use crate::waves::{self, Size};
use primitives::selector::Selector;
use primitives::share::WHOLE;

/// Keeps a plan short enough for an operator to follow.
pub const WAVES_MAX: usize = 32;

/// As long as an exporter retries by default.
const DRAIN_TIMEOUT_MS: u64 = 300_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanSpec {
    /// At least one. If they do not cover every member, an implicit last wave takes the rest.
    pub waves: Vec<WaveSpec>,
    pub on_stop: OnStop,
    /// Orders roles within each wave instead of across the whole rollout. For fleets whose parts share no gateways.
    pub interleave: bool,
    /// Ignores freezes and gets a larger budget. Its gates are shortened, never skipped.
    pub urgent: bool,
    /// As written. See [`PlanSpec::drain_ms`].
    pub drain_timeout_ms: Option<u64>,
}

/// One wave as written in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaveSpec {
    /// Cumulative.
    pub size: Size,
    /// An attribute or `label:KEY`. `size` then counts its values, and the wave takes all members of each.
    pub group_by: Option<String>,
    /// Restricts the wave to matching members.
    pub selector: Option<Selector>,
    /// Restricts the wave to members in this zone.
    pub zone: Option<String>,
    /// How long its members have to stay converged.
    pub soak_ms: u64,
    /// The most offers that may await an outcome at once; 0 means no limit.
    pub max_in_flight: u32,
    /// The most unreachable or unverifiable members with which the wave can pass. `None` means no limit, provided that
    /// some member can test the config or, for the last wave, that an earlier wave has.
    pub max_unreachable: Option<Size>,
    /// How long the wave waits for unreachable members. It then continues without them or, if there are too many, the
    /// wait starts to count towards [`super::INCONCLUSIVE_MS_MAX`].
    pub unreachable_ms: u64,
    /// The rollout pauses if the wave has not passed this long after it opened.
    pub deadline_ms: Option<u64>,
    pub gate: Gate,
}

/// What happens when a wave's gate fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnStop {
    /// Rolls back a failed first wave, and halts on a later one. If collectors crash or data stops flowing, rolls back
    /// every wave.
    Default,
    /// Halts until an operator decides.
    Hold,
    RollBackWave,
    RollBackAll,
}

/// Why a plan is invalid. Waves count from 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the plan has {0} waves: give it 1 to {WAVES_MAX}")]
    Waves(usize),
    #[error(transparent)]
    Size(#[from] waves::Error),
    #[error(
        "wave {wave}: groupBy `{key}` is not a key: use one attribute, such as k8s.cluster.name, or label:KEY"
    )]
    GroupKey { wave: usize, key: String },
    /// Sizes are cumulative, so they must count the same groups.
    #[error("the waves group by both `{0}` and `{1}`: use one key in a plan")]
    GroupKeys(String, String),
    #[error(
        "wave {wave}: success is {} %: use more than 0 % and at most 100 %; to gate on other checks alone, set `observe: true` on `converged`",
        f64::from(*percent) / 1000.0
    )]
    Success { wave: usize, percent: u32 },
    #[error(
        "wave {wave}: maxFailures is 0, which would stop the rollout before any failure: use 1 to stop at the first one"
    )]
    NoFailures { wave: usize },
    #[error("wave {wave}: check `{check}` has no {what}: write it after the check's name")]
    EmptyCheck {
        wave: usize,
        check: &'static str,
        what: &'static str,
    },
    #[error(
        "wave {wave}: every check has `observe: true`, so the gate would always pass: remove it from at least one"
    )]
    OnlyObserves { wave: usize },
    #[error(
        "wave {wave}: the deadline ({deadline_s} s) must be longer than the soak ({soak_s} s): raise the deadline"
    )]
    Deadline {
        wave: usize,
        deadline_s: u64,
        soak_s: u64,
    },
    #[error("an urgent plan needs exactly 2 waves, not {0}: a canary wave and one for the rest")]
    Urgent(usize),
    #[error(
        "an urgent plan must start with a canary: give the first wave an agent count or at most 10 %, and a soak, however short"
    )]
    UrgentCanary,
}

/// The largest canary of an urgent plan, in thousandths of a percent. A size given as a count is left to wave
/// assignment, which never puts every member in the canary.
const CANARY_MAX: u32 = 10_000;

/// 1 → 1 % → 10 % → 50 % → rest. Each soak is long enough to reveal a crash after the Supervisor's apply timeout.
pub fn default_plan() -> PlanSpec {
    PlanSpec::of(vec![
        WaveSpec::of(Size::Count(1), 60_000),
        WaveSpec::of(Size::Percent(1_000), 120_000),
        WaveSpec::of(Size::Percent(10_000), 300_000),
        WaveSpec::of(Size::Percent(50_000), 300_000),
        WaveSpec::of(Size::Percent(WHOLE), 60_000),
    ])
}

/// One canary, then all other agents. The soak is as long as the apply timeout that `muster supervisor-config` sets.
pub fn quick_plan() -> PlanSpec {
    PlanSpec::of(vec![
        WaveSpec::of(Size::Count(1), 30_000),
        WaveSpec::of(Size::Percent(WHOLE), 30_000),
    ])
}

/// For a fix that cannot wait for a freeze or a backlog. A crash after its short soak still rolls it back, but no longer
/// stops at the canary.
pub fn urgent_plan() -> PlanSpec {
    let waves = vec![
        WaveSpec::of(Size::Count(1), RUNNING_SOAK_MS),
        WaveSpec::of(Size::Percent(WHOLE), RUNNING_SOAK_MS),
    ];
    PlanSpec {
        urgent: true,
        ..PlanSpec::of(waves)
    }
}

/// For a return to an earlier revision. It is fast because that revision has run before, but still has a canary.
pub fn rollback_plan() -> PlanSpec {
    PlanSpec {
        on_stop: OnStop::Hold,
        ..quick_plan()
    }
}

// === impl PlanSpec ===

impl PlanSpec {
    /// A plan with default options.
    pub fn of(waves: Vec<WaveSpec>) -> Self {
        PlanSpec {
            waves,
            on_stop: OnStop::Default,
            interleave: false,
            urgent: false,
            drain_timeout_ms: None,
        }
    }

    /// How long an offer waits for a backlog in memory to drain.
    pub fn drain_ms(&self) -> u64 {
        match self.urgent {
            true => 0,
            false => self.drain_timeout_ms.unwrap_or(DRAIN_TIMEOUT_MS),
        }
    }

    /// Adds the `flow` check to each gate that lacks it, for a revision with telemetry. The return of an overlay only
    /// observes it, because that also undoes the overlay's open rollout, which must never ask.
    #[must_use]
    pub fn with_flow(self, returns_overlay: bool) -> Self {
        self.with(&Check::Flow, returns_overlay)
    }

    /// As [`PlanSpec::with_flow`], for a revision whose matches an overlay masks. Every return only observes it.
    #[must_use]
    pub fn with_leaks(self, back: bool) -> Self {
        self.with(&Check::Leaks, back)
    }

    fn with(mut self, check: &Check, observe: bool) -> Self {
        for checks in self.waves.iter_mut().map(|wave| &mut wave.gate.checks) {
            if checks.iter().all(|spec| spec.check != *check) {
                let check = check.clone();
                checks.push(CheckSpec { check, observe });
            }
        }
        self
    }

    /// The checks of all its gates.
    pub fn checks(&self) -> impl Iterator<Item = &CheckSpec> {
        self.waves.iter().flat_map(|wave| &wave.gate.checks)
    }

    pub fn sizes(&self) -> Vec<Size> {
        self.waves.iter().map(|wave| wave.size).collect()
    }

    /// The key that its waves group by, if any does.
    pub fn group_by(&self) -> Option<&str> {
        self.waves.iter().find_map(|wave| wave.group_by.as_deref())
    }

    /// Every error that can be found without knowing the fleet.
    pub fn check(&self) -> Vec<Error> {
        let mut errors = Vec::new();
        if self.waves.is_empty() || self.waves.len() > WAVES_MAX {
            errors.push(Error::Waves(self.waves.len()));
        }
        let wrong = waves::check(&self.sizes()).and_then(|()| waves::check_growing(&self.waves));
        errors.extend(wrong.err().map(Error::Size));
        let mut keys = self.waves.iter().filter_map(|wave| wave.group_by.as_ref());
        if let Some(first) = keys.next()
            && let Some(other) = keys.find(|key| *key != first)
        {
            errors.push(Error::GroupKeys(first.clone(), other.clone()));
        }
        let is_canary = |wave: &WaveSpec| {
            let small = !matches!(wave.size, Size::Percent(percent) if percent > CANARY_MAX);
            small && wave.soak_ms > 0
        };
        match &self.waves[..] {
            [canary, _] if self.urgent && !is_canary(canary) => errors.push(Error::UrgentCanary),
            [_, _] => {}
            waves if self.urgent => errors.push(Error::Urgent(waves.len())),
            _ => {}
        }
        for (at, wave) in self.waves.iter().enumerate() {
            wave.check(at + 1, &mut errors);
        }
        errors
    }
}

// === impl WaveSpec ===

impl Default for WaveSpec {
    fn default() -> Self {
        WaveSpec::of(Size::Percent(WHOLE), 0)
    }
}

impl WaveSpec {
    /// A wave with default options.
    pub fn of(size: Size, soak_ms: u64) -> Self {
        WaveSpec {
            size,
            group_by: None,
            selector: None,
            zone: None,
            soak_ms,
            max_in_flight: 0,
            max_unreachable: None,
            unreachable_ms: 0,
            deadline_ms: None,
            gate: Gate::default(),
        }
    }

    fn check(&self, wave: usize, errors: &mut Vec<Error>) {
        if let Some(key) = self.group_by.clone().filter(|key| !waves::is_key(key)) {
            errors.push(Error::GroupKey { wave, key });
        }
        let gate = &self.gate;
        if gate.success == 0 || gate.success > WHOLE {
            errors.push(Error::Success {
                wave,
                percent: gate.success,
            });
        }
        if matches!(gate.max_failures, Some(Size::Count(0) | Size::Percent(0))) {
            errors.push(Error::NoFailures { wave });
        }
        if gate.effective_checks().all(|spec| spec.observe) {
            errors.push(Error::OnlyObserves { wave });
        }
        for spec in &gate.checks {
            let (text, what) = match &spec.check {
                Check::PromQl(query) => (query, "query"),
                Check::Webhook(url) => (url, "URL"),
                Check::Manual(approver) => (approver, "person or team"),
                _ => continue,
            };
            if text.trim().is_empty() {
                errors.push(Error::EmptyCheck {
                    wave,
                    check: spec.check.name(),
                    what,
                });
            }
        }
        if let Some(deadline) = self.deadline_ms.filter(|d| *d <= self.soak_ms) {
            errors.push(Error::Deadline {
                wave,
                deadline_s: deadline / 1000,
                soak_s: self.soak_ms / 1000,
            });
        }
    }
}

// === impl OnStop ===

impl OnStop {
    /// What to roll back when this wave stops; `None` halts the rollout. `open_waves` is the role's.
    pub fn scope(self, role: &str, wave: u32, open_waves: u32, cause: &Cause) -> Option<Scope> {
        let only = |wave| Scope::Wave {
            role: role.to_owned(),
            wave,
        };
        let is_harmful = cause.failure().is_some_and(Failure::is_harmful);
        match self {
            OnStop::Hold => None,
            OnStop::RollBackWave => Some(only(wave)),
            OnStop::RollBackAll => Some(Scope::All),
            OnStop::Default if is_harmful => Some(Scope::All),
            OnStop::Default if open_waves == 1 => Some(only(0)),
            OnStop::Default => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(plan: &PlanSpec) -> Vec<String> {
        plan.check().iter().map(Error::to_string).collect()
    }

    #[test]
    fn the_built_in_plans_are_valid() {
        for plan in [default_plan(), quick_plan(), urgent_plan(), rollback_plan()] {
            assert_eq!(messages(&plan), [""; 0]);
        }
        assert!(urgent_plan().urgent && !quick_plan().urgent && !rollback_plan().urgent);
    }

    #[test]
    fn an_urgent_plan_begins_with_a_canary_that_soaks() {
        let urgent = |size, soak_ms| PlanSpec {
            urgent: true,
            ..PlanSpec::of(vec![WaveSpec::of(size, soak_ms), WaveSpec::default()])
        };
        assert_eq!(urgent(Size::Count(3), 1_000).check(), []);
        assert_eq!(urgent(Size::Percent(10_000), 1_000).check(), []);
        for (size, soak_ms) in [(Size::Percent(99_000), 1_000), (Size::Count(1), 0)] {
            assert_eq!(
                messages(&urgent(size, soak_ms)),
                [
                    "an urgent plan must start with a canary: give the first wave an agent count or at most 10 %, and a soak, \
                     however short"
                ]
            );
        }
    }

    #[test]
    fn every_plan_error_names_its_fix() {
        assert_eq!(
            messages(&PlanSpec::of(vec![])),
            ["the plan has 0 waves: give it 1 to 32"]
        );
        let observed = |check| CheckSpec {
            check,
            observe: true,
        };
        let gate = Gate {
            success: 0,
            max_failures: Some(Size::Count(0)),
            checks: vec![
                observed(Check::Converged),
                observed(Check::PromQl(" ".into())),
            ],
            ..Gate::default()
        };
        let wave = WaveSpec {
            gate,
            deadline_ms: Some(5_000),
            ..WaveSpec::of(Size::Percent(0), 60_000)
        };
        let plan = PlanSpec {
            urgent: true,
            ..PlanSpec::of(vec![wave])
        };
        assert_eq!(
            messages(&plan),
            [
                "wave 1: 0 % is out of range: use more than 0 % and at most 100 %",
                "an urgent plan needs exactly 2 waves, not 1: a canary wave and one for the rest",
                "wave 1: success is 0 %: use more than 0 % and at most 100 %; to gate on other checks alone, set `observe: true` on `converged`",
                "wave 1: maxFailures is 0, which would stop the rollout before any failure: use 1 to stop at the first one",
                "wave 1: every check has `observe: true`, so the gate would always pass: remove it from at least one",
                "wave 1: check `promql` has no query: write it after the check's name",
                "wave 1: the deadline (5 s) must be longer than the soak (60 s): raise the deadline",
            ]
        );
    }

    #[test]
    fn the_plan_hash_covers_every_wave_and_option() {
        let plan = default_plan();
        assert_eq!(plan.hash(), default_plan().hash());
        let mut other = plan.clone();
        other.interleave = true;
        assert_ne!(plan.hash(), other.hash());
        let mut other = plan.clone();
        other.waves[2].soak_ms += 1;
        assert_ne!(plan.hash(), other.hash());
        let mut other = plan.clone();
        other.waves[0].gate.checks.push(CheckSpec {
            check: Check::Flow,
            observe: true,
        });
        assert_ne!(plan.hash(), other.hash());
    }

    /// Stored approvals hold these hashes, so never edit one.
    #[test]
    fn the_plan_hash_is_frozen() {
        let checks = [
            Check::Converged,
            Check::Healthy,
            Check::NoRestartLoop,
            Check::Flow,
            Check::Resources,
            Check::PromQl("up == 1".into()),
            Check::Webhook("https://a/b".into()),
            Check::Manual("oncall".into()),
        ];
        let checks = checks.map(|check| CheckSpec {
            check,
            observe: false,
        });
        let plain = WaveSpec {
            gate: Gate {
                success: 100_000,
                max_failures: None,
                min_sample: 0,
                checks: vec![],
            },
            ..WaveSpec::of(Size::Count(1), 0)
        };
        let wave = WaveSpec {
            size: Size::Percent(10_000),
            selector: Some(Selector::parse("env = prod").unwrap()),
            group_by: None,
            zone: Some("a".into()),
            soak_ms: 60_000,
            max_in_flight: 20,
            max_unreachable: Some(Size::Count(3)),
            unreachable_ms: 120_000,
            deadline_ms: Some(3_600_000),
            gate: Gate {
                success: 99_000,
                max_failures: Some(Size::Percent(1_000)),
                min_sample: 5,
                checks: checks.to_vec(),
            },
        };
        for (on_stop, hash) in [
            (
                OnStop::Default,
                "9d029ec4d4a5bdc340e5f17c98fc0e6f70b5ee8480864761611f5599c693d7ed",
            ),
            (
                OnStop::Hold,
                "d479ed84b54f697a6067692091e34e731713a8b08984abfc54b8ffb8e822a7c3",
            ),
            (
                OnStop::RollBackWave,
                "ce60ef644786ed0d5940b4c97f14dda07b7d587e5e58c61c5f96e1b41b7f6e7c",
            ),
            (
                OnStop::RollBackAll,
                "5b51184409f9d43d785290ef89b73d59dcdf1f1a6bae13698f2f7713c5e9ce9c",
            ),
        ] {
            let plan = PlanSpec {
                drain_timeout_ms: None,
                waves: vec![plain.clone(), wave.clone()],
                on_stop,
                interleave: true,
                urgent: false,
            };
            assert_eq!(plan.hash().to_hex(), hash, "{on_stop:?}");
        }
    }

    #[test]
    fn the_rollback_scope_follows_the_policy_and_the_cause() {
        let cause = |status| Cause::Failures {
            status,
            agents: 1,
            failed: 1,
        };
        let wave = |wave| {
            Some(Scope::Wave {
                role: "a".into(),
                wave,
            })
        };
        let rejected = cause(Failure::Rejected);
        let flow = Cause::FlowRegression {
            agents: 1,
            total: 1,
            detail: String::new(),
        };
        assert_eq!(OnStop::Default.scope("a", 0, 1, &rejected), wave(0));
        assert_eq!(OnStop::Default.scope("a", 1, 2, &rejected), None);
        assert_eq!(OnStop::Default.scope("a", 1, 2, &flow), Some(Scope::All));
        assert_eq!(OnStop::Hold.scope("a", 0, 1, &flow), None);
        assert_eq!(OnStop::RollBackWave.scope("a", 1, 2, &flow), wave(1));
        assert_eq!(
            OnStop::RollBackAll.scope("a", 1, 2, &rejected),
            Some(Scope::All)
        );
    }

    #[test]
    fn a_plan_groups_by_one_key_and_its_hash_covers_that() {
        let plan = |keys: [Option<&str>; 2]| {
            let waves = [5, 1].into_iter().zip(keys).map(|(count, key)| WaveSpec {
                group_by: key.map(str::to_owned),
                ..WaveSpec::of(Size::Count(count), 0)
            });
            PlanSpec::of(waves.collect())
        };
        // One site is more than five agents.
        assert_eq!(messages(&plan([None, Some("label:site")])), [""; 0]);
        assert!(messages(&plan([Some("site"); 2]))[0].starts_with("wave 2 is smaller"));
        assert!(messages(&plan([Some("a"), Some("b")]))[0].contains("both `a` and `b`"));
        for key in ["", "a = b", "a, b", "!a", "*", " a", "label:"] {
            assert!(
                messages(&plan([None, Some(key)]))[0].contains("is not a key"),
                "{key}"
            );
        }
        let hashes = [None, Some("a"), Some("b")].map(|key| plan([None, key]).hash());
        assert!(hashes[0] != hashes[1] && hashes[1] != hashes[2]);
    }
}
