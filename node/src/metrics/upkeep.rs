//! Metrics of differing settings, free disk, the storage format, the clock and repair.

use std::fmt;

use partition::clock::CLOCK;

use super::Printer;
use crate::disk::DiskSpace;
use crate::local::Node;

#[derive(Default)]
pub(super) struct Upkeep {
    differing: Vec<String>,
    disk: DiskSpace,
    format: u64,
    is_unreachable: bool,
    is_repair_held: bool,
}

impl Upkeep {
    pub(super) fn of(node: &Node) -> Self {
        let disk = node.disk_space().unwrap_or_default();
        let is_unreachable = node.is_unreachable();
        let hold = membership::repair::hold(&node.control_ledger);
        let documents = node.control.read();
        Upkeep {
            is_unreachable,
            is_repair_held: hold.is_ok_and(|it| it.is_some()),
            differing: membership::settings::differences(&documents)
                .into_keys()
                .collect(),
            disk,
            format: documents.format().into(),
        }
    }

    pub(super) fn print(&self, print: &mut Printer<'_>) -> fmt::Result {
        let flags = self.differing.iter();
        print.gauges(
            "muster_setting_differs",
            "Flags whose values differ between nodes",
            flags.map(|flag| ([("flag", flag.as_str())], 1_u64)),
        )?;
        print.gauge(
            "muster_disk_free_bytes",
            "Free space on the volume of the data directory",
            self.disk.free,
        )?;
        print.gauge(
            "muster_disk_low",
            "Whether that volume is nearly full",
            u64::from(self.disk.is_low()),
        )?;
        print.gauge(
            "muster_node_clock_ahead_seconds",
            "How far the system's clock is ahead of a majority's; 0 while it agrees",
            CLOCK.ahead_ms() as f64 / 1000.0,
        )?;
        print.gauge(
            "muster_node_clock_confirmed",
            "0 while a jump of the clock since the last run is not confirmed",
            u64::from(CLOCK.is_confirmed()),
        )?;
        print.gauge(
            "muster_node_unreachable",
            "Whether a majority or the control leader cannot call this node",
            u64::from(self.is_unreachable),
        )?;
        print.gauge(
            "muster_repair_held",
            "Whether an operator holds automatic repair",
            u64::from(self.is_repair_held),
        )?;
        print.gauge(
            "muster_storage_format",
            "Format of the stored data",
            self.format,
        )
    }
}
