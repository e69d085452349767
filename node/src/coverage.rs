//! Checks the stored expectations against the inventory.

pub mod hosts;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use control::survey::drift::Norms;
use fleet::bucket::UNHEALTHY_AFTER_MS;
use fleet::coverage::{Agent, Host, Status, fill_count, match_hosts, normalise};
use fleet::drift::Drift;
use otelconfig::family::stop_delivery;
use partition::client::Query;
use partition::ledger::{Fatal, View, now_ms, table};
use partition::{Partition, assignment_of, desired_of};
use primitives::selector::{Facts, Selector};
use proto::api::{CoverageCounts, CoverageGap, GapKind};
use proto::store::{self, Link};
use proto::uid::Uid;
use state::inventory::Row;

use crate::local::Node;

/// Expectations that can be stored. [`Matching`] has one bit for each.
pub const EXPECTATIONS_MAX: usize = 100;
/// Hosts over all lists.
pub const HOSTS_TOTAL_MAX: u64 = 500_000;

/// Attributes that a host list is matched against.
const HOST_KEYS: [&str; 2] = ["host.name", "k8s.node.name"];

/// Expectations compared with the inventory.
#[derive(Default)]
pub struct Report {
    pub total: CoverageCounts,
    pub environments: BTreeMap<String, CoverageCounts>,
    pub expectations: BTreeMap<String, CoverageCounts>,
    /// In no particular order.
    pub gaps: Vec<CoverageGap>,
    /// Connected agents that no expectation accounts for.
    pub undeclared: u64,
}

/// All expectations, by name.
pub fn expectations(view: &View) -> Result<Vec<store::Expectation>, Fatal> {
    let all = view.scan(table::EXPECTATION, &[]);
    all.map(|row| row.map(|(_, _, expectation)| expectation))
        .collect()
}

/// The stored form of a host list. Names and environments contain no control characters.
pub fn pack(hosts: &[Host]) -> std::io::Result<store::HostList> {
    let lines = hosts
        .iter()
        .flat_map(|host| [&host.name, "\t", &host.environment, "\n"]);
    let zstd = zstd::encode_all(lines.collect::<String>().as_bytes(), 0)?;
    Ok(store::HostList { zstd })
}

fn unpack(list: &store::HostList) -> Result<Vec<Host>, Fatal> {
    let bytes = zstd::decode_all(list.zstd.as_slice())
        .map_err(|error| Fatal::because("decompress a host list", error))?;
    let text = String::from_utf8_lossy(&bytes);
    let hosts = text.lines().filter_map(|line| line.split_once('\t'));
    let host = |(name, environment): (&str, &str)| Host {
        name: name.to_owned(),
        environment: environment.to_owned(),
    };
    Ok(hosts.map(host).collect())
}

/// Reads every agent. An empty filter selects everything.
pub fn report(node: &Node, expectation: &str, environment: &str) -> Result<Report, Fatal> {
    let view = node.control_ledger.view()?;
    let mut declared = expectations(&view)?;
    declared.retain(|stored| expectation.is_empty() || stored.name == expectation);
    declared.truncate(u128::BITS as usize);
    let mut report = Report::default();
    if declared.is_empty() {
        return Ok(report);
    }
    let selector = |stored: &store::Expectation| match stored.selector.as_str() {
        "" => Selector::all(),
        text => Selector::from_stored(text).with_version_spellings(),
    };
    let query = Matching {
        selectors: declared.iter().map(selector).collect(),
        norms: control::survey::drift::norms(node),
    };
    let (mut found, mut connected) = (Vec::new(), 0);
    for (agents, count) in node.gather(&query) {
        found.extend(agents);
        connected += count;
    }
    let mut accounted = HashSet::new();
    for (index, stored) in declared.iter().enumerate() {
        let matching = found.iter().filter(|(bits, _)| bits & (1 << index) != 0);
        let agents: Vec<&Agent> = matching.map(|(_, agent)| agent).collect();
        let mut check = Check {
            expectation: stored,
            only_environment: environment,
            report: &mut report,
            accounted: &mut accounted,
        };
        match view.get(table::HOST_LIST, stored.name.as_bytes())? {
            Some((_, list)) => check.hosts(&unpack(&list)?, &agents),
            None => check.count(&agents),
        }
    }
    report.undeclared = connected - accounted.len() as u64;
    Ok(report)
}

/// Adds one expectation to a report.
struct Check<'a> {
    expectation: &'a store::Expectation,
    only_environment: &'a str,
    report: &'a mut Report,
    /// Connected agents that some expectation is about.
    accounted: &'a mut HashSet<[u8; 16]>,
}

impl Check<'_> {
    fn hosts(&mut self, hosts: &[Host], agents: &[&Agent]) {
        for (host, found) in hosts.iter().zip(match_hosts(hosts, agents)) {
            // Never the agent's own environment: a missing host has none, and would drop out of a filtered report.
            let environment = match host.environment.as_str() {
                "" => &self.expectation.environment,
                own => own,
            };
            if self.skips(environment) {
                continue;
            }
            self.account(&found.agents);
            let gap = match found.best() {
                Some(agent) => gap_of(agent),
                None if found.ambiguous => Some(missing(
                    1,
                    "an agent reports only the short name, which several listed hosts share",
                )),
                None => Some(missing(1, "no matching agent reports this host")),
            };
            self.add(environment, &host.name, gap);
        }
    }

    fn count(&mut self, agents: &[&Agent]) {
        let store::Expectation {
            environment,
            expected,
            ..
        } = self.expectation;
        if self.skips(environment) {
            return;
        }
        self.account(agents);
        let filled = fill_count(*expected, agents);
        for agent in &filled {
            self.add(environment, &agent.name, gap_of(agent));
        }
        let known = filled.len() as u64;
        if known < *expected {
            let detail = format!("expected {expected}, but the inventory has {known}");
            self.add(environment, "", Some(missing(expected - known, &detail)));
        }
    }

    fn skips(&self, environment: &str) -> bool {
        !self.only_environment.is_empty() && environment != self.only_environment
    }

    fn account(&mut self, agents: &[&Agent]) {
        let connected = agents.iter().filter(|agent| agent.is_connected());
        self.accounted.extend(connected.map(|agent| agent.uid));
    }

    /// Counts a gap, or one covered collector.
    fn add(&mut self, environment: &str, name: &str, gap: Option<CoverageGap>) {
        let report = &mut *self.report;
        let agents = gap.as_ref().map_or(1, |gap| gap.agents);
        for counts in [
            &mut report.total,
            report
                .environments
                .entry(environment.to_owned())
                .or_default(),
            report
                .expectations
                .entry(self.expectation.name.clone())
                .or_default(),
        ] {
            counts.expected += agents;
            *match gap.as_ref().map(CoverageGap::kind) {
                None => &mut counts.covered,
                Some(GapKind::Missing | GapKind::Unspecified) => &mut counts.missing,
                Some(GapKind::Silent) => &mut counts.silent,
                Some(GapKind::Outdated) => &mut counts.outdated,
                Some(GapKind::Unmanaged) => &mut counts.unmanaged,
            } += agents;
        }
        report.gaps.extend(gap.map(|gap| CoverageGap {
            expectation: self.expectation.name.clone(),
            environment: environment.to_owned(),
            name: name.to_owned(),
            ..gap
        }));
    }
}

fn missing(agents: u64, detail: &str) -> CoverageGap {
    CoverageGap {
        kind: GapKind::Missing.into(),
        agents,
        detail: detail.to_owned(),
        ..CoverageGap::default()
    }
}

fn gap_of(agent: &Agent) -> Option<CoverageGap> {
    let (kind, since_ms, detail) = match &agent.status {
        Status::Covered => return None,
        Status::Outdated(why) => (GapKind::Outdated, 0, why.as_str()),
        Status::Unmanaged => (
            GapKind::Unmanaged,
            0,
            "no family owns this agent: select it in one, and run it under a Supervisor if it only reports",
        ),
        Status::Silent(since) => {
            let detail = agent.down.as_deref();
            (
                GapKind::Silent,
                since.0,
                detail.unwrap_or("the agent stopped reporting"),
            )
        }
    };
    Some(CoverageGap {
        kind: kind.into(),
        uid: Uid::from_wire(&agent.uid)
            .map(|uid| uid.to_string())
            .unwrap_or_default(),
        agents: 1,
        since_ms,
        detail: detail.to_owned(),
        ..CoverageGap::default()
    })
}

/// The agents that match any selector, each with a bit per matching selector, and the number of all connected agents.
#[derive(serde::Serialize, serde::Deserialize)]
struct Matching {
    selectors: Vec<Selector>,
    norms: Norms,
}

partition::client::register!(Matching, "coverage");

impl Query for Matching {
    type Reply = (Vec<(u128, Agent)>, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();
        let status = |row: &Row| {
            if row.link != Link::Connected {
                return Status::Silent(Reverse(row.link_since_ms));
            }
            if row.owner().is_none() {
                return Status::Unmanaged;
            }
            let assignment = assignment_of(&columns, &snapshot, row.uid, row.ownership());
            let drift = self
                .norms
                .drift(row, &desired_of(row, assignment, &snapshot));
            drift
                .iter()
                .find_map(outdated)
                .map_or(Status::Covered, Status::Outdated)
        };
        let (mut agents, mut connected, now_ms) = (Vec::new(), 0, now_ms());
        for row in columns.agents().filter(|row| !row.is_sdk()) {
            connected += u64::from(row.link == Link::Connected);
            let matching = self
                .selectors
                .iter()
                .enumerate()
                .filter(|(_, selector)| selector.matches(row));
            let bits = matching.fold(0, |bits, (index, _)| bits | (1u128 << index));
            if bits != 0 {
                let down = down(row, now_ms);
                let agent = Agent {
                    uid: *row.uid.as_bytes(),
                    name: row.name(),
                    hosts: HOST_KEYS
                        .iter()
                        .filter_map(|key| row.get(key))
                        .map(normalise)
                        .collect(),
                    status: down
                        .map_or_else(|| status(row), |(_, since)| Status::Silent(Reverse(since))),
                    down: down.map(|(why, _)| why.to_owned()),
                };
                agents.push((bits, agent));
            }
        }
        (agents, connected)
    }
}

/// Why the collector of a connected agent does not work, and since when (0: unknown).
fn down(row: &Row, now_ms: u64) -> Option<(&'static str, u64)> {
    let delivery = row.delivery.as_ref();
    let stop = delivery.filter(|delivery| delivery.hash == stop_delivery());
    if row.link != Link::Connected {
        None
    } else if row.stopped || stop.is_some() {
        let since_ms = stop.map_or(0, |stop| stop.offered_ms);
        Some(("the collector was stopped", since_ms))
    } else if !row.healthy && now_ms.saturating_sub(row.health_since_ms) >= UNHEALTHY_AFTER_MS {
        Some(("the collector became unhealthy", row.health_since_ms))
    } else {
        let loops = row.in_restart_loop(now_ms);
        loops.then_some(("the collector keeps restarting", 0))
    }
}

fn outdated(drift: &Drift) -> Option<String> {
    match drift {
        Drift::Version(violation) => Some(violation.to_string()),
        Drift::Assignment { should, .. } => Some(format!("it does not run revision {}", should.0)),
        Drift::Fallback { .. } => Some("it runs its last good config".to_owned()),
        Drift::Content(_) | Drift::Identity(_) => None,
    }
}
