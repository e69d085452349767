//! The size of a queue that shares its volume with the Supervisor's own files.
//!
//! Only the host knows its volume, and a config cannot divide. The Supervisor's config therefore sets one variable for
//! each of a few shares of the budget, and a queue refers to the largest share that leaves room for the others.

use std::collections::BTreeSet;

use crate::read::model::{Config, Kind, Trait};
use crate::value::Value;

/// For all queues of a host that sets no variable.
const FIXED_BUDGET_BYTES: usize = 128 << 20;

/// The smallest share is the budget divided by this.
const SHARES_MAX: usize = 32;

const VARIABLE: &str = "MUSTER_QUEUE_BYTES_";

/// The `queue_size` for each queue of this config. An exporter has one queue for each of its signals.
pub(super) fn share(config: &Value) -> Value {
    let mut queues = BTreeSet::new();
    for pipeline in Config::of(config).pipelines() {
        let exporters = pipeline.ends(Kind::Exporter);
        let queueing = exporters.filter(|id| Kind::Exporter.has(id, Trait::Queues));
        queues.extend(queueing.map(|id| (id, pipeline.signal())));
    }

    let shares = queues.len().next_power_of_two().min(SHARES_MAX);
    let fixed = FIXED_BUDGET_BYTES / shares;
    format!("${{env:{VARIABLE}{shares}:-{fixed}}}").into()
}

/// The bytes that a result of [`share`] stands for on a host that sets no variable.
pub(super) fn fixed_bytes(queue_size: &Value) -> Option<i64> {
    let reference = queue_size.as_str()?.strip_prefix("${env:")?;
    let (_, fixed) = reference.strip_prefix(VARIABLE)?.split_once(":-")?;
    fixed.strip_suffix('}')?.parse().ok()
}
