//! The counts of one overlay by family and agent, and their form in the API.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use fleet::sensitive::Sensitive;
use fleet::sensitive::status::Status;
use fleet::usage::counts::{SIGNALS, Step, Subject};
use proto::api::{self, LeakStatus};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};

use super::Leaks;
use super::history::History;
use super::sources::Sources;

#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    /// The empty name has the agents without a family.
    pub families: BTreeMap<String, Counts>,
    /// Worst first.
    pub agents: Vec<Agent>,
    /// The length of `agents` without a limit.
    listable: u64,
    /// The last agent that the latest trim kept.
    #[serde(skip)]
    last: Option<Agent>,
    pub absent: u64,
    pub history: History,
    #[serde(default)]
    pub(super) sources: Sources,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Counts {
    /// In the order of [`SIGNALS`].
    signals: [Records; 3],
    /// Agents, in the order of [`Status::ALL`].
    pub(super) statuses: [u64; Status::ALL.len()],
    /// The smallest share of its records that an agent examined, if one did not examine all.
    pub sample_percent: Option<u32>,
    /// In Unix seconds.
    period: Option<(u32, u32)>,
    /// The latest start of an agent's counts. Before it, some agent's records may have left unexamined.
    #[serde(default)]
    last_from_s: u32,
    #[serde(default)]
    unreadable: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Records {
    examined: u64,
    matched: u64,
    patterns: BTreeMap<String, u64>,
    #[serde(default)]
    masked: u64,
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
    #[serde(default)]
    pub native: bool,
}

impl Agent {
    fn rank(&self) -> (Status, Reverse<u64>, &str) {
        (self.status, Reverse(self.matched), &self.name)
    }
}

impl Counts {
    /// Adds one agent's steps, oldest first.
    pub(super) fn add<'a>(&mut self, steps: impl Iterator<Item = &'a Step>, counter: &Sensitive) {
        let mut steps = steps.peekable();
        self.last_from_s = self.last_from_s.max(steps.peek().map_or(0, |it| it.from_s));
        steps.for_each(|it| self.add_step(it, counter));
    }

    fn add_step(&mut self, step: &Step, counter: &Sensitive) {
        for (records, examined) in self.signals.iter_mut().zip(step.examined) {
            records.examined += u64::from(examined);
        }
        for matches in &step.matches {
            let (records, added) = (
                &mut self.signals[usize::from(matches.signal)],
                u64::from(matches.records),
            );
            match matches.subject {
                Subject::Any => records.matched += added,
                Subject::Pattern(index) => {
                    if let Some(name) = counter.names().nth(index.into()) {
                        *records.patterns.entry(name.to_owned()).or_default() += added;
                    }
                }
                Subject::Masked => records.masked += added,
                Subject::Unreadable => self.unreadable += added,
                Subject::Source(_) => {}
            }
        }
        let sample_percent = Some(counter.sample_percent).filter(|it| *it < 100);
        self.widen(Some((step.from_s, step.to_s)), sample_percent);
    }

    fn widen(&mut self, period: Option<(u32, u32)>, sample_percent: Option<u32>) {
        let periods = self.period.into_iter().chain(period);
        self.period = periods.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        self.sample_percent = self.sample_percent.into_iter().chain(sample_percent).min();
    }

    fn merge(&mut self, other: &Counts) {
        for (own, added) in self.signals.iter_mut().zip(&other.signals) {
            own.examined += added.examined;
            own.matched += added.matched;
            own.masked += added.masked;
            for (pattern, records) in &added.patterns {
                *own.patterns.entry(pattern.clone()).or_default() += records;
            }
        }
        for (own, added) in self.statuses.iter_mut().zip(other.statuses) {
            *own += added;
        }
        self.unreadable += other.unreadable;
        self.widen(other.period, other.sample_percent);
        self.last_from_s = self.last_from_s.max(other.last_from_s);
    }

    pub fn examined(&self) -> u64 {
        self.signals.iter().map(|it| it.examined).sum()
    }

    pub fn matched(&self) -> u64 {
        self.signals.iter().map(|it| it.matched).sum()
    }

    /// By the native engine.
    pub fn masked(&self) -> u64 {
        self.signals.iter().map(|it| it.masked).sum()
    }

    /// The matches of each pattern that has any.
    pub fn patterns(&self) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        for (pattern, records) in self.signals.iter().flat_map(|it| &it.patterns) {
            *all.entry(pattern.clone()).or_default() += records;
        }
        all
    }

    pub fn agents(&self, wanted: impl Fn(Status) -> bool) -> u64 {
        let all = Status::ALL.into_iter().zip(self.statuses);
        all.filter(|(status, _)| wanted(*status))
            .map(|it| it.1)
            .sum()
    }

    /// From the start of the earliest step to the end of the latest. Zeros if there is none.
    pub fn period_ms(&self) -> [u64; 2] {
        let (from_s, to_s) = self.period.unwrap_or_default();
        [from_s, to_s].map(|it| u64::from(it) * 1000)
    }

    /// When the last agent's counts begin; 0 if there are none.
    pub fn last_from_ms(&self) -> u64 {
        u64::from(self.last_from_s) * 1000
    }

    fn to_api(&self) -> api::LeakCounts {
        let signal = |(signal, records): (&str, &Records)| api::SignalLeaks {
            signal: signal.to_owned(),
            examined: records.examined,
            matched: records.matched,
            masked: records.masked,
            patterns: records.patterns.clone().into_iter().collect(),
        };
        let signals = SIGNALS.into_iter().zip(&self.signals).rev();
        let statuses = Status::ALL
            .into_iter()
            .zip(self.statuses)
            .filter(|it| it.1 > 0);
        let statuses = statuses.map(|(it, agents)| api::StatusAgents {
            status: status(it).into(),
            agents,
        });
        let [from_ms, to_ms] = self.period_ms();
        api::LeakCounts {
            examined: self.examined(),
            matched: self.matched(),
            masked: self.masked(),
            unreadable: self.unreadable,
            signals: signals
                .filter(|(_, it)| it.examined + it.matched + it.masked > 0)
                .map(signal)
                .collect(),
            statuses: statuses.collect(),
            sample_percent: self.sample_percent.unwrap_or(100),
            from_ms,
            to_ms,
            last_from_ms: self.last_from_ms(),
        }
    }
}

impl Report {
    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.families.values().for_each(|it| total.merge(it));
        total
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
    }

    pub(super) fn merge(mut self, other: Report, limit: usize) -> Report {
        for (name, counts) in &other.families {
            self.family(name).merge(counts);
        }
        self.agents.extend(other.agents);
        self.trim(limit);
        self.listable += other.listable;
        self.absent += other.absent;
        self.history.merge(&other.history);
        self.sources.merge(other.sources);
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
            limits: self.overlay.limits().unwrap_or_default(),
            history: report.history.intervals(),
            sources: report.sources.to_api(),
            outdated: self.outdated.unwrap_or_default().to_owned(),
        }
    }
}

fn status(status: Status) -> LeakStatus {
    match status {
        Status::Leaking => LeakStatus::Leaking,
        Status::Leaked => LeakStatus::Leaked,
        Status::Matched => LeakStatus::Matched,
        Status::Uncounted => LeakStatus::Uncounted,
        Status::Blind => LeakStatus::Blind,
        Status::Waiting => LeakStatus::Waiting,
        Status::Idle => LeakStatus::Idle,
        Status::Excepted => LeakStatus::Excepted,
        Status::Clean => LeakStatus::Clean,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_states_when_the_last_agents_counts_begin() {
        let counter = Sensitive {
            patterns: vec![],
            masks: true,
            sample_percent: 100,
            ..Sensitive::default()
        };
        let agent = |starts: &[u32]| {
            let step = |from_s: &u32| Step {
                from_s: *from_s,
                to_s: from_s + 60,
                ..Step::default()
            };
            let mut counts = Counts::default();
            let steps: Vec<Step> = starts.iter().map(step).collect();
            counts.add(steps.iter(), &counter);
            counts
        };
        let mut total = agent(&[100, 160, 220, 280]);
        assert_eq!(total.last_from_ms(), 100_000);
        for other in [agent(&[200, 260]), agent(&[]), agent(&[130])] {
            total.merge(&other);
        }
        let shown = total.to_api();
        let times = [shown.from_ms, shown.last_from_ms, shown.to_ms];
        assert_eq!(times, [100_000, 200_000, 340_000]);
    }
}
