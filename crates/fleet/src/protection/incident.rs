//! Groups exposed and unknown time into incidents: one stretch with one cause, over all the agents that share it.
//!
//! Incidents are not stored. They follow from the stored gaps and matches, so every period has them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::Cause;
use serde::{Deserialize, Serialize};

use super::Protection;

/// Stretches that are at most this far apart are one incident.
pub const PAUSE_S: u64 = 60;

/// Incidents of one kind in a period. Beyond this, those that are closest in time become one.
const OF_KIND_MAX: usize = 50;

/// What happened and what to do, for the causes that come from compliance.
#[rustfmt::skip]
const CAUSES: [(Cause, &str, &str); 11] = [
    (Cause::Leaking, "matches left despite masking", "fix the source that sends them, or use the native engine"),
    (Cause::Unassigned, "agents ran a config that no family manages", "add them to a family, or accept an exception"),
    (Cause::Pinned, "agents were pinned to a revision without the stable overlay", "remove the pin"),
    (Cause::Skipped, "a family's config lacked the stable overlay", "finish or roll back the overlay's open rollout, or else start its stable revision again"),
    (Cause::FamilyConfig, "a family's own config let records past the overlay", "roll the family back"),
    (Cause::MissingComponent, "collectors lacked a component that the overlay needs", "upgrade them"),
    (Cause::NotApplied, "agents had not applied their family's config", "see why with `muster compliance`"),
    (Cause::Drifted, "agents ran other settings than they were sent", "edit the hosts' local config files"),
    (Cause::LocalPipeline, "a local file added a pipeline without masking", "set `localConfig: replace` on the role"),
    (Cause::UnknownConfig, "agents reported no readable effective config", "turn on `reports_effective_config`"),
    (Cause::ReportOnly, "agents that only report lacked the overlay", "add it with `muster overlays render`"),
];

/// Times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// Exposed or unknown.
    pub protection: Protection,
    /// The name of a [`Cause`] or a [`Gap`].
    pub cause: String,
    pub from_s: u64,
    pub to_s: u64,
    pub is_ongoing: bool,
    /// It joins stretches that are more than [`PAUSE_S`] apart.
    pub is_intermittent: bool,
    /// Within the period, summed over the agents.
    pub agent_s: u64,
    /// The matches that were counted as they left.
    pub records: u64,
    pub families: BTreeSet<String>,
    /// Their names, by uid.
    pub agents: BTreeMap<String, String>,
    /// Agents that [`Incident::shorten`] has removed from that list.
    pub unlisted: u64,
    /// It has further agents, whose names were never stored.
    pub has_unnamed: bool,
    /// Its agents' names on the [roster](super::roster).
    pub listed_as: BTreeSet<String>,
}

impl Incident {
    /// Its verdict and its cause, such as `exposed-local-pipeline`.
    pub fn kind(&self) -> String {
        let verdict = match self.protection {
            Protection::Exposed => "exposed",
            _ => "unknown",
        };
        format!("{verdict}-{}", self.cause.replace(' ', "-"))
    }

    /// Its kind and its start. Late evidence can move the start, so any second of the incident identifies it.
    pub fn id(&self) -> String {
        format!("{}-{}", self.kind(), self.from_s)
    }

    /// The kind and the second in an ID.
    pub fn parse_id(id: &str) -> Option<(&str, u64)> {
        let (kind, second) = id.rsplit_once('-')?;
        Some((kind, second.parse::<u32>().ok()?.into()))
    }

    pub fn overlaps(&self, from_s: u64, to_s: u64) -> bool {
        self.from_s <= to_s && from_s <= self.to_s
    }

    pub fn is_leak(&self) -> bool {
        self.cause == Cause::Leaking.name()
    }

    /// What happened, and what ends it. The second is empty if it ends by itself.
    pub fn words(&self) -> (&'static str, &'static str) {
        if let Some((_, detail, remedy)) = CAUSES.iter().find(|it| it.0.name() == self.cause) {
            return (detail, remedy);
        }

        let gap = Gap::named(&self.cause);
        let remedy = match gap {
            Some(Gap::Silent) => "reconnect them, or declare them gone with `muster agents forget`",
            Some(Gap::DebugLog) => "set the log level to `info`, or accept an exception",
            Some(Gap::ExportedLog) => {
                "remove the exporter from `service.telemetry.logs`, or accept an exception"
            }
            Some(Gap::Vanished) => {
                "connect the workload again, or retire it with `muster agents forget` or `muster families deactivate`"
            }
            Some(Gap::Unreadable) => "use the native engine",
            Some(Gap::OlderVersion) => "see why with `muster compliance`",
            _ => "",
        };
        (Gap::words(gap.map_or(0, |it| it as u32)).1, remedy)
    }

    pub fn shorten(&mut self, limit: usize) {
        while self.agents.len() > limit {
            self.agents.pop_last();
            self.unlisted += 1;
        }
    }

    /// Whether its cause is also a step in the repair of any other: the agent applies its config, and then empties its queue.
    fn may_be_repair(&self) -> bool {
        [
            Cause::NotApplied.name(),
            Gap::Starting.name(),
            Gap::Backlog.name(),
        ]
        .contains(&self.cause.as_str())
    }

    fn is_like(&self, other: &Incident) -> bool {
        self.protection == other.protection && self.cause == other.cause
    }

    fn absorb(&mut self, other: Incident) {
        self.is_intermittent |= other.is_intermittent || other.from_s > self.to_s + PAUSE_S;
        self.from_s = self.from_s.min(other.from_s);
        self.to_s = self.to_s.max(other.to_s);
        self.is_ongoing |= other.is_ongoing;

        self.agent_s += other.agent_s;
        self.records += other.records;
        self.families.extend(other.families);
        self.agents.extend(other.agents);
        self.unlisted += other.unlisted;
        self.has_unnamed |= other.has_unnamed;
        self.listed_as.extend(other.listed_as);
    }
}

pub fn cause_named(name: &str) -> Option<Cause> {
    CAUSES.iter().map(|it| it.0).find(|it| it.name() == name)
}

/// Gives the stretches of one agent their root causes. A config that lacks masking explains the matches of its time.
pub fn of_agent(stretches: Vec<Incident>) -> Vec<Incident> {
    let (leaks, mut all): (Vec<_>, Vec<_>) = stretches.into_iter().partition(Incident::is_leak);
    for leak in leaks {
        let explains = |it: &&mut Incident| {
            it.protection == Protection::Exposed
                && it.cause != Gap::Backlog.name()
                && !it.is_leak()
                && it.from_s <= leak.from_s + PAUSE_S
                && leak.to_s <= it.to_s + PAUSE_S
        };
        match all.iter_mut().find(explains) {
            Some(exposure) => exposure.records += leak.records,
            None => all.push(leak),
        }
    }

    all.sort_by_key(|it| it.from_s);
    all.dedup_by(|next, earlier| {
        let continues = next.may_be_repair()
            && next.protection == earlier.protection
            && next.from_s <= earlier.to_s + PAUSE_S;
        if continues {
            earlier.absorb(std::mem::take(next));
        }
        continues
    });
    all
}

/// Joins the stretches of any agents, and returns the worst first. It drops none.
pub fn join(mut all: Vec<Incident>) -> Vec<Incident> {
    all.sort_by(|a, b| (a.protection, &a.cause, a.from_s).cmp(&(b.protection, &b.cause, b.from_s)));
    all.dedup_by(|next, earlier| {
        let continues = next.is_like(earlier) && next.from_s <= earlier.to_s + PAUSE_S;
        if continues {
            earlier.absorb(std::mem::take(next));
        }
        continues
    });

    let mut joined: Vec<Incident> = Vec::new();
    for kind in all.chunk_by_mut(Incident::is_like) {
        // Only the longest pauses separate two incidents.
        let mut starts = Vec::from_iter(1..kind.len());
        starts.sort_by_key(|at| Reverse(kind[*at].from_s - kind[at - 1].to_s));
        starts.truncate(OF_KIND_MAX - 1);

        for (at, next) in kind.iter_mut().map(std::mem::take).enumerate() {
            match joined.last_mut() {
                Some(earlier) if at > 0 && !starts.contains(&at) => earlier.absorb(next),
                _ => joined.push(next),
            }
        }
    }

    joined.sort_by_key(|it| (it.protection, Reverse((it.records, it.agent_s, it.to_s))));
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exposed(cause: &str, agent: &str, from_s: u64, to_s: u64) -> Incident {
        Incident {
            protection: Protection::Exposed,
            cause: cause.to_owned(),
            from_s,
            to_s,
            agent_s: to_s - from_s,
            records: if cause == "leaking" { 7 } else { 0 },
            agents: [(agent.to_owned(), agent.to_owned())].into(),
            ..Incident::default()
        }
    }

    fn described(all: &[Incident]) -> Vec<String> {
        let line = |it: &Incident| {
            format!(
                "{} to {}: {} agents, {} records",
                it.id(),
                it.to_s,
                it.agents.len(),
                it.records
            )
        };
        all.iter().map(line).collect()
    }

    #[test]
    fn agents_share_an_incident_while_its_cause_lasts() {
        let all = join(vec![
            exposed("pinned", "a", 1_000, 1_010),
            exposed("pinned", "b", 250, 400),
            exposed("pinned", "a", 100, 200),
            exposed("leaking", "c", 150, 160),
        ]);
        assert_eq!(
            described(&all),
            [
                "exposed-leaking-150 to 160: 1 agents, 7 records",
                "exposed-pinned-100 to 400: 2 agents, 0 records",
                "exposed-pinned-1000 to 1010: 1 agents, 0 records",
            ]
        );
    }

    #[test]
    fn an_exposure_includes_its_matches_and_its_repair() {
        let all = of_agent(vec![
            exposed("leaking", "a", 95, 200),
            exposed("drifted", "a", 100, 200),
            exposed("not applied", "a", 200, 205),
            exposed("backlog", "a", 205, 265),
            exposed("leaking", "a", 900, 960),
        ]);
        assert_eq!(
            described(&all),
            [
                "exposed-drifted-100 to 265: 1 agents, 7 records",
                "exposed-leaking-900 to 960: 1 agents, 7 records",
            ]
        );
    }

    #[test]
    fn a_frequent_cause_keeps_all_its_time_and_displaces_no_other() {
        let starts = (0..5_000).map(|at| exposed("starting", "pod", at * 600, at * 600 + 5));
        let all = join(starts.chain([exposed("pinned", "a", 7, 8)]).collect());

        assert_eq!(all.len(), OF_KIND_MAX + 1);
        assert_eq!(all.iter().map(|it| it.agent_s).sum::<u64>(), 25_001);
        assert!(all[0].is_intermittent);
        assert_eq!(all[OF_KIND_MAX].id(), "exposed-pinned-7");
    }
}
