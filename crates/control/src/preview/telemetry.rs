//! Warns when members cannot send own metrics, or a plan's checks need metrics that the revision does not send.

use std::collections::BTreeSet;

use fleet::rollout::{Check, PlanSpec};
use otelconfig::add::telemetry::{READY_ATTRIBUTE, Telemetry};
use primitives::selector::Facts;
use primitives::wording::plural;
use proto::api::{Finding, FindingKind};
use proto::uid::Uid;

use crate::context::Context;
use crate::revisions::checks::warning;
use partition::Partition;
use partition::client::Query;

/// Counts the members that send no metrics now, and do not report that they have the reader's variables.
#[derive(serde::Serialize, serde::Deserialize)]
struct Unprepared(BTreeSet<Uid>);

partition::client::register!(Unprepared, "unprepared");

impl Query for Unprepared {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> u64 {
        let unmarked: Vec<Uid> = {
            let columns = partition.index().read();
            let rows = columns
                .agents()
                .filter(|row| row.get(READY_ATTRIBUTE).is_none());
            rows.map(|row| row.uid)
                .filter(|uid| self.0.contains(uid))
                .collect()
        };
        unmarked
            .into_iter()
            .filter(|uid| partition.usage(*uid).is_empty())
            .count() as u64
    }
}

/// A check of the plan that cannot pass without `telemetry`.
pub(crate) fn own_metrics_check(plan: &PlanSpec) -> Option<&Check> {
    let mut checks = plan.waves.iter().flat_map(|wave| &wave.gate.checks);
    // The overlay that brings the `leaks` check also brings the metrics.
    let spec =
        checks.find(|it| it.check.uses_own_metrics() && it.check != Check::Leaks && !it.observe)?;
    Some(&spec.check)
}

pub(super) fn warning_for(
    cx: &Context,
    telemetry: Option<&Telemetry>,
    plan: &PlanSpec,
    members: &[BTreeSet<Uid>],
) -> Option<Finding> {
    let message = match telemetry {
        None => {
            format!(
                "check {} of the plan needs the collectors' own metrics, which this revision does not send",
                own_metrics_check(plan)?
            )
        }
        Some(Telemetry {
            endpoint: Some(_), ..
        }) => return None,
        Some(_) => {
            let queries: Vec<_> = members
                .iter()
                .cloned()
                .map(Unprepared)
                .enumerate()
                .collect();
            let agents = Some(cx.scatter(&queries).into_iter().flatten().sum::<u64>())
                .filter(|agents| *agents > 0)?;
            format!(
                "{} will run this revision but may send no own metrics, as the attribute {READY_ATTRIBUTE} is missing: \
                 generate the Supervisor config again with `muster supervisor-config`, or set `telemetry.endpoint`",
                plural(agents, "member")
            )
        }
    };
    Some(warning(FindingKind::Agents, "", message))
}
