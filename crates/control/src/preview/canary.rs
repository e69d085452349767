//! What an operator must know about a plan's chosen canary and manual checks before the start.

use std::collections::BTreeSet;

use fleet::rollout::{Check, PlanSpec};
use primitives::wording::plural;
use proto::api::{BeforeCanary, Finding, FindingKind};

use crate::revisions::checks::warning;

const ROLES_SHOWN: usize = 10;

/// `roles` come from [`fleet::rollout::Rollout::before_canary`].
pub(crate) fn before_canary(roles: &[(impl ToString, u64)]) -> Option<BeforeCanary> {
    let agents: u64 = roles.iter().map(|(_, agents)| agents).sum();
    let names: Vec<_> = roles
        .iter()
        .take(ROLES_SHOWN)
        .map(|it| it.0.to_string())
        .collect();
    let message = format!(
        "{} outside the canary {} first, because of role order ({}{})",
        plural(agents, "agent"),
        if agents == 1 { "changes" } else { "change" },
        names.join(", "),
        if roles.len() > ROLES_SHOWN {
            ", …"
        } else {
            ""
        },
    );
    (agents > 0).then_some(BeforeCanary {
        agents,
        roles: names,
        message,
    })
}

/// One warning for each manual check that the starter cannot pass.
pub(crate) fn second_operator(plan: &PlanSpec) -> impl Iterator<Item = Finding> {
    let enforced = plan.checks().filter(|it| !it.observe).map(|it| &it.check);
    let manual: BTreeSet<_> = enforced
        .filter(|it| matches!(it, Check::Manual(_)))
        .collect();
    manual.into_iter().map(|check| {
        let message = format!(
            "check {check} needs a second operator: whoever starts the rollout cannot pass it. For a step of your own, \
             use `promote` in the plan"
        );
        warning(FindingKind::Plan, "", message)
    })
}
