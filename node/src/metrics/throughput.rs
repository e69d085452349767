//! The latest point of the throughput history, for the fleet, each family and each destination.

use std::fmt;

use fleet::flows::{Subject, Totals};
use partition::ledger::now_ms;

use super::Printer;
use crate::local::Node;

#[derive(Default)]
pub(super) struct Throughput {
    /// Only subjects with a series in the history, whose limits therefore bound the labels.
    totals: Vec<(Subject, Totals)>,
    history_bytes: usize,
}

impl Throughput {
    /// What is not measured has no series, so that Prometheus shows a gap too.
    pub fn of(node: &Node) -> Self {
        let history = node.throughput_history();
        let latest = history
            .latest(now_ms())
            .into_iter()
            .flat_map(|it| &it.totals);
        let measured =
            latest.filter(|(subject, totals)| totals.measured > 0 && history.has(subject));

        Throughput {
            totals: measured
                .map(|(subject, totals)| (subject.clone(), *totals))
                .collect(),
            history_bytes: history.bytes(),
        }
    }

    pub fn print(&self, print: &mut Printer<'_>) -> fmt::Result {
        let (mut fleet, mut families, mut destinations) = (Vec::new(), Vec::new(), Vec::new());
        for (subject, totals) in &self.totals {
            let stages = [
                ("received", totals.received),
                ("sent", totals.sent),
                ("failed", totals.failed),
            ];
            for (stage, rate) in stages {
                let label = ("stage", stage.to_owned());
                match (&subject.family, &subject.destination) {
                    (None, None) => fleet.push(([label], rate)),
                    (Some(family), None) => {
                        families.push(([("family", escape(family)), label], rate))
                    }
                    (None, Some(destination)) if stage != "received" => {
                        destinations.push(([("destination", escape(destination)), label], rate));
                    }
                    _ => {}
                }
            }
        }

        print.gauges(
            "muster_fleet_records_per_second",
            "Records that the fleet receives, sends to destinations and fails to send, on the control leader",
            fleet,
        )?;
        print.gauges(
            "muster_family_records_per_second",
            "The same for each family",
            families,
        )?;
        print.gauges(
            "muster_destination_records_per_second",
            "Records that are sent to each destination, or fail, on the control leader",
            destinations,
        )?;
        print.gauge(
            "muster_throughput_history_bytes",
            "Memory of the throughput history",
            i64::try_from(self.history_bytes).unwrap_or(i64::MAX),
        )
    }
}

/// The encoder writes label values as they are.
fn escape(value: &str) -> String {
    let printable = value.replace(char::is_control, " ");
    printable.replace('\\', "\\\\").replace('"', "\\\"")
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn a_destination_cannot_end_its_label_or_line() {
        assert_eq!(escape("a\\\"} 1\nb"), r#"a\\\"} 1 b"#);
    }
}
