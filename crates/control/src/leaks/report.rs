//! The counts of one overlay by family and agent, and their form in the API.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::Protection;
use fleet::protection::incident::{self, Incident};
use fleet::protection::period::{Extent, Graded};
use otelconfig::add::sensitive::status::Status;
use otelconfig::add::sensitive::{Engines, Sensitive};
use proto::api;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};

use super::counts::{Counts, protection, status};
use super::sources::Sources;
use super::timeline::Timeline;
use super::{Leaks, Request};

#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    /// The empty name has the agents without a family.
    pub families: BTreeMap<String, Counts>,
    /// Worst first.
    pub agents: Vec<Agent>,
    /// The length of `agents` without a limit.
    pub(super) listable: u64,
    /// The last agent that the latest trim kept.
    #[serde(skip)]
    pub(super) last: Option<Agent>,
    pub absent: u64,
    pub(super) sources: Sources,
    pub(super) timeline: Timeline,
    /// Those of whole partitions, by the number of their cause and by region.
    pub(super) gaps: BTreeMap<(u32, String), Extent>,
    /// The time for which the number of agents is unknown, summed over `partitions`.
    pub(super) unrecorded_s: u64,
    pub(super) partitions: u64,
    /// Counts for the time after this are still to arrive.
    pub(super) complete_s: Option<u64>,
    /// Since then, some agent has not reported, and may yet turn out to be lost or to have vanished.
    pub(super) unheard_s: Option<u64>,
    /// The gaps of whole partitions.
    pub(super) graded: Graded,
    /// When a partition did not record, oldest first. The agents' own time says whether that left a gap.
    pub(super) outages: Vec<[u64; 2]>,
    pub(super) collectors: Collectors,
    /// Exposed ones first.
    pub(super) named: Vec<NamedGap>,
    /// Worst first.
    pub incidents: Vec<Incident>,
    /// The receivers whose text the engine cannot read now, each as a sentence with its number of agents.
    pub(super) unreadable_sources: BTreeMap<String, u64>,
}

/// Beyond this, the oldest two become one.
const OUTAGES_MAX: usize = 50;

/// An agent that two joined incidents do not list is counted twice, so they list at least this many.
const INCIDENT_AGENTS_MIN: usize = 100;

/// Numbers of collectors.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Collectors {
    /// That ran in the period, and have not been forgotten.
    pub all: u64,
    /// That their config exposed at some time.
    pub exposed: u64,
    pub exposed_now: u64,
    /// That are lost, and whose last config did not mask.
    pub silent_now: u64,
    /// That have the status `uncounted`, and a config that masks.
    pub masked_uncounted_now: u64,
    /// That only count now.
    pub counting_now: u64,
    /// The records that the running processes of protected collectors have examined.
    pub examined_now: u64,
    /// That run each engine now.
    #[serde(default)]
    pub stock_now: u64,
    #[serde(default)]
    pub native_now: u64,
    /// That are lost and may still run, whatever their last config.
    #[serde(default)]
    pub assumed_now: u64,
    /// By family, those that the first masking has yet to reach.
    #[serde(default)]
    pub unmasked_now: BTreeMap<String, u64>,
    /// The workloads whose pods have all left.
    #[serde(default)]
    pub vanished: BTreeSet<String>,
}

/// Time in which one agent was exposed by its config, or unknown.
#[derive(Serialize, Deserialize)]
pub(super) struct NamedGap {
    pub uid: Uid,
    pub name: String,
    pub family: String,
    pub protection: Protection,
    pub cause: u32,
    pub detail: String,
    pub from_s: u64,
    pub to_s: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Agent {
    pub uid: Uid,
    pub name: String,
    pub family: String,
    pub status: Status,
    pub examined: u64,
    pub matched: u64,
    pub detail: String,
    pub native: bool,
    /// The time of its stored matches.
    pub matched_s: Option<(u64, u64)>,
    pub protection: Protection,
}

impl Agent {
    fn rank(&self) -> (Status, Reverse<u64>, &str) {
        (self.status, Reverse(self.matched), &self.name)
    }
}

impl Report {
    /// The engines that its collectors run now.
    pub fn engines(&self) -> Engines {
        Engines {
            stock: self.collectors.stock_now > 0,
            native: self.collectors.native_now > 0,
        }
    }

    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.families.values().for_each(|it| total.merge(it));
        total
    }

    /// The gaps of partitions and of families.
    pub(super) fn all_graded(&self) -> Graded {
        let mut all = self.graded.clone();
        self.families
            .values()
            .flat_map(|it| &it.graded)
            .for_each(|(key, it)| it.add_to(&mut all, *key));
        all
    }

    pub(super) fn add_outage(&mut self, times: [u64; 2]) {
        self.outages.push(times);
        self.outages.sort_unstable();
        self.outages.dedup_by(|next, kept| {
            let overlaps = next[0] < kept[1];
            if overlaps {
                kept[1] = kept[1].max(next[1]);
            }
            overlaps
        });
        if self.outages.len() > OUTAGES_MAX {
            self.outages[0][1] = self.outages.remove(1)[1];
        }
    }

    pub(super) fn family(&mut self, name: &str) -> &mut Counts {
        self.families.entry(name.to_owned()).or_default()
    }

    /// Adds an agent with this status, number of matches and name, unless `limit` worse ones are known.
    pub(super) fn list(
        &mut self,
        limit: usize,
        (status, matched, name): (Status, u64, &str),
        agent: impl FnOnce() -> Agent,
    ) {
        self.listable += 1;
        let is_beyond = |last: &Agent| (status, Reverse(matched), name) >= last.rank();
        if limit == 0 || self.last.as_ref().is_some_and(is_beyond) {
            return;
        }
        self.agents.push(agent());
        if self.agents.len() / 2 >= limit {
            self.trim(limit);
            self.last = self.agents.last().cloned();
        }
    }

    pub(super) fn trim(&mut self, limit: usize) {
        self.agents.sort_by(|a, b| a.rank().cmp(&b.rank()));
        self.agents.truncate(limit);
        self.named
            .sort_by_key(|it| (it.protection, Reverse(it.to_s), it.uid));
        self.named.truncate(limit);
    }

    pub(super) fn join_incidents(&mut self, request: &Request) {
        self.incidents = incident::join(std::mem::take(&mut self.incidents));
        for incident in &mut self.incidents {
            incident.shorten(request.limit.max(INCIDENT_AGENTS_MIN));
        }
    }

    pub(super) fn merge(mut self, other: Report, limit: usize) -> Report {
        for (name, counts) in &other.families {
            self.family(name).merge(counts);
        }
        self.agents.extend(other.agents);
        self.named.extend(other.named);
        self.incidents.extend(other.incidents);
        for (sentence, agents) in other.unreadable_sources {
            *self.unreadable_sources.entry(sentence).or_default() += agents;
        }
        self.trim(limit);
        self.listable += other.listable;
        self.absent += other.absent;
        self.sources.merge(other.sources);
        self.timeline.merge(&other.timeline);
        for (key, extent) in other.gaps {
            extent.add_to(&mut self.gaps, key);
        }
        for (key, extent) in other.graded {
            extent.add_to(&mut self.graded, key);
        }
        other.outages.into_iter().for_each(|it| self.add_outage(it));
        self.collectors.all += other.collectors.all;
        self.collectors.exposed += other.collectors.exposed;
        self.collectors.exposed_now += other.collectors.exposed_now;
        self.collectors.silent_now += other.collectors.silent_now;
        self.collectors.masked_uncounted_now += other.collectors.masked_uncounted_now;
        self.collectors.counting_now += other.collectors.counting_now;
        self.collectors.examined_now += other.collectors.examined_now;
        self.collectors.stock_now += other.collectors.stock_now;
        self.collectors.native_now += other.collectors.native_now;
        self.collectors.assumed_now += other.collectors.assumed_now;
        self.collectors.vanished.extend(other.collectors.vanished);
        for (family, collectors) in other.collectors.unmasked_now {
            *self.collectors.unmasked_now.entry(family).or_default() += collectors;
        }
        self.unrecorded_s += other.unrecorded_s;
        self.partitions += other.partitions;
        self.unheard_s = self.unheard_s.into_iter().chain(other.unheard_s).min();
        self.complete_s = self.complete_s.into_iter().chain(other.complete_s).min();
        self
    }
}

impl Leaks {
    pub fn masks(&self) -> bool {
        self.overlay.sensitive.as_ref().is_some_and(|it| it.masks)
    }

    pub fn patterns(&self) -> Vec<String> {
        let patterns = self.overlay.sensitive.iter().flat_map(Sensitive::names);
        patterns.map(str::to_owned).collect()
    }

    pub fn history(&self) -> Vec<api::LeakInterval> {
        self.report.timeline.intervals(self.report.partitions)
    }

    pub fn to_api(&self) -> api::OverlayLeaks {
        let report = &self.report;
        let mut families: Vec<_> = report.families.iter().collect();
        families.sort_by_key(|(_, counts)| Reverse(counts.matched()));
        let family = |(family, counts): (&String, &Counts)| api::FamilyLeaks {
            family: family.clone(),
            counts: Some(counts.to_api()),
        };
        let agent = |it: &Agent| api::AgentLeaks {
            uid: it.uid.to_string(),
            name: it.name.clone(),
            family: it.family.clone(),
            status: status(it.status).into(),
            examined: it.examined,
            matched: it.matched,
            detail: it.detail.clone(),
            native: it.native,
            protection: protection(it.protection).into(),
            first_match_ms: it.matched_s.map_or(0, |it| it.0 * 1000),
            last_match_ms: it.matched_s.map_or(0, |it| it.1 * 1000),
        };
        api::OverlayLeaks {
            name: self.overlay.name.clone(),
            version: self.version,
            masks: self.masks(),
            patterns: self.patterns(),
            total: Some(report.total().to_api()),
            families: families.into_iter().map(family).collect(),
            agents: report.agents.iter().map(agent).collect(),
            unlisted: report.listable - report.agents.len() as u64,
            absent: report.absent,
            // Its period can have collectors that have since left or changed their engine.
            limits: self.overlay.limits(Engines::default()).unwrap_or_default(),
            history: self.history(),
            period: Some(self.period.clone()),
            removed: self.is_removed,
            verdict: Some(self.verdict.clone()),
            sources: report.sources.to_api(),
            outdated: self.outdated.unwrap_or_default().to_owned(),
        }
    }
}
