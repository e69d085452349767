//! Finds a check that cannot pass before any agent has the config.

use std::collections::BTreeMap;

use fleet::rollout::{Check, CheckResult, Rollout, UNREADABLE};
use tokio::sync::Semaphore;

use super::promql::Assertion;
use super::{CheckRequest, CheckRunner, Wave, prometheus};

/// Distinct expressions that one preview evaluates.
const EXPRESSIONS_MAX: usize = 8;

/// Previews have their own limit, so they cannot starve the checks of running rollouts.
static PERMITS: Semaphore = Semaphore::const_new(EXPRESSIONS_MAX);

/// Rejects a check that no server could evaluate.
pub fn validate(check: &Check) -> Result<(), String> {
    let example = Wave {
        rollout: "rollout",
        family: "family",
        revision: 1,
        role: "role",
        number: 1,
    };
    match check {
        Check::PromQl(text) => Assertion::parse(&prometheus::expand(text, &example)).map(drop),
        Check::Unknown { .. } => Err(UNREADABLE.to_owned()),
        _ => Ok(()),
    }
}

impl CheckRunner {
    /// Evaluates the plan's PromQL checks once, and returns a warning for each that does not pass now. Webhooks are not
    /// called, because they may have side effects.
    pub async fn preflight(&self, family: &str, revision: u64, rollout: &Rollout) -> Vec<String> {
        let mut expressions = BTreeMap::new();
        for role in &rollout.roles {
            for (number, spec) in (1..).zip(&rollout.plan.waves) {
                let wave = Wave {
                    rollout: "preview",
                    family,
                    revision,
                    role: &role.name,
                    number,
                };
                for check in spec.gate.checks.iter().map(|spec| &spec.check) {
                    if let (Check::PromQl(text), None) = (check, self.missing_option(check))
                        && expressions.len() < EXPRESSIONS_MAX
                    {
                        expressions.insert(prometheus::expand(text, &wave), check);
                    }
                }
            }
        }

        let mut pending = Vec::new();
        for (expression, check) in expressions {
            pending.push(async move {
                match self
                    .0
                    .send_with_timeout(&CheckRequest::Expression(expression), &PERMITS)
                    .await
                {
                    CheckResult::Pass => None,
                    CheckResult::Fail(why) => Some(format!("check {check} fails now: {why}")),
                    CheckResult::Inconclusive(why) => {
                        Some(format!("check {check} is inconclusive now: {why}"))
                    }
                }
            });
        }
        let warnings = futures::future::join_all(pending).await;
        warnings.into_iter().flatten().collect()
    }
}
