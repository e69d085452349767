//! The counts of sensitive data, summed over overlays.

use std::fmt;

use control::leaks::{Counts, Leaks};
use otelconfig::add::sensitive::status::Status;
use partition::ledger::now_ms;
use proto::api::Protection;

use super::Printer;
use crate::local::Node;

/// The last hour of one overlay.
pub(super) struct Overlay {
    masks: bool,
    counts: Counts,
    /// The verdict of each incident that goes on, or ended within [`RECENT_MS`].
    incidents: Vec<Protection>,
}

/// An incident can be shorter than the time between two scrapes.
const RECENT_MS: u64 = 300_000;

pub(super) fn totals(node: &Node) -> Vec<Overlay> {
    let scan = node.leak_scan.lock().clone();
    let of = |leaks: &Leaks| {
        let recent = leaks
            .verdict
            .incidents
            .iter()
            .filter(|it| it.ongoing || it.to_ms + RECENT_MS > now_ms());
        Overlay {
            masks: leaks.masks(),
            counts: leaks.report.total(),
            incidents: recent.map(|it| it.protection()).collect(),
        }
    };
    scan.iter().flat_map(|it| &it.overlays).map(of).collect()
}

/// Without totals there are no series: a zero would be a claim.
pub(super) fn print(totals: &[Overlay], print: &mut Printer<'_>) -> fmt::Result {
    let by_action = |records: fn([u64; 2]) -> u64| {
        let actions = [(true, "mask"), (false, "count")].into_iter();
        actions.filter_map(move |(masks, action)| {
            let own = totals
                .iter()
                .filter(|it| it.masks == masks)
                .map(|it| records(it.counts.under(masks)));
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

    let incidents = |(wanted, name): (Protection, &'static str)| {
        let own = totals
            .iter()
            .map(|it| it.incidents.iter().filter(|it| **it == wanted).count() as u64);
        Some(([("verdict", name)], own.reduce(u64::saturating_add)?))
    };
    print.gauges(
        "muster_leak_incidents",
        "Incidents that go on or ended in the last five minutes, on the control leader",
        [
            (Protection::Exposed, "exposed"),
            (Protection::Unknown, "unknown"),
        ]
        .into_iter()
        .filter_map(incidents),
    )?;

    let agents = |status: Status| {
        let own = totals.iter().map(|it| it.counts.agents(|it| it == status));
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
