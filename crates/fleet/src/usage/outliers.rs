//! Finds the agents in a peer group that use much more CPU or memory than their load explains.
//!
//! Agents are sorted by throughput, and each is compared with its neighbours in that order. A line through the
//! neighbours' medians gives the expected use at the agent's load. The median absolute deviation (MAD) from that line,
//! on a log scale, says how much the neighbours differ among themselves.
//!
//! 1. Peers are the agents with the same family and role. Unassigned agents are grouped by `service.name` and
//!    `service.version`.
//! 2. Each agent's CPU, memory and throughput are averaged over its last eight intervals. The first interval after a
//!    start is left out.
//! 3. The agent is compared with the peers nearest to it in throughput: a fifth of the group, but 40 to 400 agents. A
//!    line through their medians gives the expected use at its load.
//! 4. It is an outlier if it uses at least 1.8× the expected amount, at least 5 millicores or 16 MiB more, and lies
//!    three standard deviations above its peers.

use super::Usage;

/// The smallest group whose medians one outlier cannot move.
pub const GROUP_MIN: usize = 6;

/// Intervals that an agent needs before it is compared, so that one burst does not make an outlier.
pub const INTERVALS_MIN: usize = 3;

/// An agent is compared with a fifth of its group, within these bounds.
const WINDOW: (usize, usize) = (40, 400);

/// An outlier is this many robust standard deviations above its peers.
const DEVIATIONS_MIN: f64 = 3.0;

/// Among near-identical peers a small difference is many deviations, and still of no interest.
const RATIO_MIN: f64 = 1.8;

/// Converts a MAD to the standard deviation of a normal distribution.
const MAD_TO_SIGMA: f64 = 1.4826;

/// What is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Cpu,
    Memory,
}

impl Resource {
    /// For sentences.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Cpu => "CPU",
            Resource::Memory => "memory",
        }
    }

    /// Use that is too small to matter, in cores or bytes. An outlier exceeds its peers by at least this.
    fn negligible(self) -> f64 {
        match self {
            Resource::Cpu => 0.005,
            Resource::Memory => f64::from(16 << 20),
        }
    }

    /// Never zero, so that ratios exist.
    fn of(self, profile: &Profile) -> f64 {
        let value = match self {
            Resource::Cpu => profile.cpu_cores,
            Resource::Memory => profile.rss_bytes,
        };
        value.max(self.negligible() / 10.0)
    }
}

/// An agent's averages over its recent intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Profile {
    /// Items accepted per second.
    pub throughput: f64,
    pub cpu_cores: f64,
    pub rss_bytes: f64,
}

impl Profile {
    /// None with fewer than [`INTERVALS_MIN`]. A process's first interval includes its startup and does not count.
    pub fn of(recent: impl IntoIterator<Item = Usage>) -> Option<Profile> {
        let (mut sum, mut total_ms, mut intervals) = (Profile::default(), 0.0, 0);
        for usage in (recent.into_iter()).filter(|usage| usage.from_ms != usage.started_ms) {
            let ms = usage.to_ms.saturating_sub(usage.from_ms).max(1) as f64;
            sum.throughput += usage.accepted * ms;
            sum.cpu_cores += usage.cpu_cores * ms;
            sum.rss_bytes += usage.rss_bytes as f64 * ms;
            total_ms += ms;
            intervals += 1;
        }
        (intervals >= INTERVALS_MIN).then(|| Profile {
            throughput: sum.throughput / total_ms,
            cpu_cores: sum.cpu_cores / total_ms,
            rss_bytes: sum.rss_bytes / total_ms,
        })
    }
}

/// An agent's excessive use of one resource.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Finding {
    pub resource: Resource,
    /// Cores or bytes.
    pub value: f64,
    /// What its peers use at its load.
    pub expected: f64,
    pub throughput: f64,
    pub peers: usize,
}

impl Finding {
    /// Its use as a multiple of the expected one.
    pub fn ratio(&self) -> f64 {
        self.value / self.expected
    }

    /// For example "6.2× the memory of 412 peers at similar load".
    pub fn explanation(&self) -> String {
        let (ratio, resource, peers) = (self.ratio(), self.resource.name(), self.peers);
        format!("{ratio:.1}× the {resource} of {peers} peers at similar load")
    }
}

/// The outliers of one peer group, each with its index in `group`. A group below [`GROUP_MIN`] has none.
pub fn find(group: &[Profile]) -> Vec<(usize, Finding)> {
    if group.len() < GROUP_MIN {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..group.len()).collect();
    order.sort_by(|a, b| group[*a].throughput.total_cmp(&group[*b].throughput));
    let sorted: Vec<Profile> = order.iter().map(|at| group[*at]).collect();
    let width = (group.len() / 5).clamp(WINDOW.0, WINDOW.1).min(group.len());
    // Neighbours share one fit, which keeps the work linear in the size of the group.
    let step = width.div_ceil(4);
    let mut found = Vec::new();
    for (block, members) in order.chunks(step).enumerate() {
        let centre = block * step + members.len() / 2;
        let from = centre.saturating_sub(width / 2).min(group.len() - width);
        for resource in [Resource::Cpu, Resource::Memory] {
            let fit = Fit::new(&sorted[from..from + width], resource);
            let judged = members
                .iter()
                .map(|at| Some((*at, fit.judge(&group[*at])?)));
            found.extend(judged.flatten());
        }
    }
    found
}

/// Use as a function of load, among agents with similar load.
struct Fit {
    resource: Resource,
    peers: usize,
    /// The loads between which the line is trusted.
    loads: (f64, f64),
    base: f64,
    slope: f64,
    /// Robust standard deviation of the logarithm of use / expected use.
    sigma: f64,
}

impl Fit {
    /// `window` is sorted by throughput.
    fn new(window: &[Profile], resource: Resource) -> Fit {
        let centre = |half: &[Profile]| {
            let load = median(half.iter().map(|profile| profile.throughput));
            (
                load,
                median(half.iter().map(|profile| resource.of(profile))),
            )
        };
        let (lower, upper) = window.split_at(window.len() / 2);
        let ((low, low_use), (high, high_use)) = (centre(lower), centre(upper));
        // Use neither falls with load nor grows faster than it.
        let slope = match high > low {
            true => ((high_use - low_use) / (high - low)).clamp(0.0, high_use / high),
            false => 0.0,
        };
        let mut fit = Fit {
            resource,
            peers: window.len() - 1,
            loads: (low, high + 3.0 * (high - low)),
            base: (low_use + high_use - slope * (low + high)) / 2.0,
            slope,
            sigma: 0.0,
        };
        let residual =
            |fit: &Fit, peer: &Profile| resource.of(peer) / fit.expected(peer.throughput);
        let offset = median(window.iter().map(|peer| residual(&fit, peer)));
        fit.base *= offset;
        fit.slope *= offset;
        let deviations = window.iter().map(|peer| residual(&fit, peer).ln().abs());
        fit.sigma = MAD_TO_SIGMA * median(deviations);
        fit
    }

    /// Outside the loads that its peers cover, an agent gets the benefit of the doubt: below them it may use as much
    /// as they do, and above them its use may grow in proportion to its load.
    fn expected(&self, load: f64) -> f64 {
        let (low, high) = self.loads;
        let line = self.base + self.slope * load.clamp(low, high);
        let beyond = (load / high.max(1.0)).max(1.0);
        (line * beyond).max(self.resource.negligible() / 10.0)
    }

    fn judge(&self, agent: &Profile) -> Option<Finding> {
        let finding = Finding {
            resource: self.resource,
            value: self.resource.of(agent),
            expected: self.expected(agent.throughput),
            throughput: agent.throughput,
            peers: self.peers,
        };
        let is_outlier = finding.ratio() >= RATIO_MIN
            && finding.ratio().ln() >= DEVIATIONS_MIN * self.sigma
            && finding.value - finding.expected >= self.resource.negligible();
        is_outlier.then_some(finding)
    }
}

/// Of at least one value.
fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    let middle = (values.len() - 1) / 2;
    *values.select_nth_unstable_by(middle, f64::total_cmp).1
}

#[cfg(test)]
mod tests;
