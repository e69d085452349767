//! The counts of sensitive data, summed over overlays.

use std::fmt;

use control::leaks::Counts;
use otelconfig::sensitive::status::Status;

use super::Printer;
use crate::local::Node;
use crate::replicas::lock;

/// Each overlay's counts, with whether it masks.
pub(super) fn totals(node: &Node) -> Vec<(bool, Counts)> {
    let scan = lock(&node.leak_scan).clone();
    let overlays = scan.iter().flat_map(|it| &it.overlays);
    overlays.map(|it| (it.masks(), it.report.total())).collect()
}

/// Without totals there are no series: a zero would be a claim.
pub(super) fn print(totals: &[(bool, Counts)], print: &mut Printer<'_>) -> fmt::Result {
    let by_action = |records: fn([u64; 2]) -> u64| {
        let actions = [(true, "mask"), (false, "count")].into_iter();
        actions.filter_map(move |(masks, action)| {
            let own = totals
                .iter()
                .filter(|it| it.0 == masks)
                .map(|it| records(it.1.under(masks)));
            Some(([("action", action)], own.reduce(u64::saturating_add)?))
        })
    };
    print.gauges(
        "muster_leak_examined_records",
        "Exported records that collectors examined for sensitive data in the last hour, on the control leader",
        by_action(|[examined, _]| examined),
    )?;
    print.gauges(
        "muster_leak_matched_records",
        "Those that matched a pattern",
        by_action(|[_, matched]| matched),
    )?;
    let agents = |status: Status| {
        let own = totals.iter().map(|it| it.1.agents(|it| it == status));
        Some((
            [("status", status.name())],
            own.reduce(u64::saturating_add)?,
        ))
    };
    print.gauges(
        "muster_leak_agents",
        "Agents by what their counts show, once for each overlay, on the control leader",
        Status::ALL.into_iter().filter_map(agents),
    )
}
