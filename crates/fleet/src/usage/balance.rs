//! An agent's balance: for each signal, what its sources accept, its filters remove and its destinations get.
//!
//! It covers the running collector process. Rates are records per second over the last minutes, and `records` are totals
//! since the start. Fields named as in [`super::wiring`] are its fingerprints.

mod measure;

use serde::{Deserialize, Serialize};

pub use self::measure::Configs;
use super::components::Signal;
use super::stream::Level;

/// Two export intervals can differ by this much.
const JITTER_SECONDS: f32 = 0.5;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Balance {
    /// A fingerprint of the collector's version.
    pub version: u32,
    pub age_seconds: f32,
    /// Only those that the config has pipelines for.
    pub signals: Vec<SignalBalance>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SignalBalance {
    pub signal: Signal,
    pub sources: Vec<Source>,
    pub filters: Vec<Filter>,
    pub destinations: Vec<Destination>,
    /// `None` while a backlog or a sampler without counters hides it.
    pub remainder: Option<Remainder>,
    /// How long a record can wait inside the collector while all is well.
    pub hold_seconds: f32,
    /// The part of that in an exporter's queue.
    pub queue_hold_seconds: f32,
}

/// How many records come, and how regularly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Traffic {
    pub rate: Level,
    /// The longest that it has lately gone without records, or could have without an export showing it.
    pub pause_seconds: f32,
    /// For how long it has had records, also in earlier processes.
    pub observed_seconds: f32,
    pub silent_seconds: f32,
    pub records: f32,
    /// The rate of its latest minute or so.
    pub latest_rate: f32,
}

/// A receiver.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Source {
    pub id: String,
    pub settings: u32,
    pub schedule: u32,
    pub traffic: Traffic,
    /// The most copies of one record that a backend gets. 0 if none reaches an exporter.
    pub copies: u32,
    /// That backend.
    pub copied_to: String,
    /// 0 unless it scrapes.
    pub period_seconds: f32,
    pub reads_files: bool,
    pub starts_at_beginning: bool,
    pub position: u32,
    pub is_local: bool,
    #[serde(default)]
    pub listens: bool,
    #[serde(default)]
    pub is_shared: bool,
    /// Those that Muster has delivered, or that have had records.
    #[serde(default)]
    pub protocols: Vec<Protocol>,
}

/// One way in which senders reach a listener.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Protocol {
    pub name: String,
    /// 0 unless Muster has delivered it.
    pub settings: u32,
    pub traffic: Traffic,
}

/// A processor that could remove records.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Filter {
    pub id: String,
    pub settings: u32,
    pub upstream: u32,
    /// The rate that reaches it, and their total.
    pub input: f32,
    pub records: f32,
    /// The share of that which it passes on.
    pub kept: Level,
    pub latest_kept: f32,
    /// `kept` rests on more than the first records after the start.
    pub is_settled: bool,
    /// The IDs of those before it.
    pub sources: Vec<String>,
    /// The records that it does not pass on go back to their senders with an error.
    #[serde(default)]
    pub returns_errors: bool,
}

/// The exporters that send one signal to the same hosts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Destination {
    /// The hosts, or an exporter's ID.
    pub name: String,
    pub route: u32,
    pub upstream: u32,
    /// What the exporters send or drop.
    pub traffic: Traffic,
    /// Its records for each one that its sources accept. 0 if a connector makes some of them.
    pub share: f32,
    /// Per second. An exporter with several signals has one counter, so only the sum over those is exact.
    pub bytes: Option<f32>,
    pub has_shared_bytes: bool,
    /// A queue has requests, so what leaves says little about what arrives.
    pub has_queued: bool,
    pub is_derived: bool,
    #[serde(default)]
    pub hides_delivery: bool,
    /// The IDs of its own exporters, and of the components before them.
    pub exporters: Vec<String>,
    pub sources: Vec<String>,
    pub filters: Vec<String>,
}

/// The accepted records that no filter has removed and no exporter has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Remainder {
    /// Of those that should have reached an exporter.
    pub share: f32,
    /// As much of that share can simply be on its way.
    pub error: f32,
    /// The records that should have reached an exporter.
    pub records: f32,
    /// A router, or a processor without counters, can lose records unseen.
    pub is_possible: bool,
}

impl Balance {
    pub fn signal(&self, signal: Signal) -> Option<&SignalBalance> {
        self.signals.iter().find(|it| it.signal == signal)
    }

    /// Whether some of its records go to an exporter whose counters cannot show that they arrive.
    pub fn hides_delivery(&self) -> bool {
        let mut destinations = self.signals.iter().flat_map(|it| &it.destinations);
        destinations.any(|it| it.hides_delivery && it.traffic.records > 0.0)
    }
}

impl SignalBalance {
    pub fn empty(signal: Signal) -> Self {
        SignalBalance {
            signal,
            sources: vec![],
            filters: vec![],
            destinations: vec![],
            remainder: None,
            hold_seconds: 0.0,
            queue_hold_seconds: 0.0,
        }
    }

    pub fn source(&self, id: &str) -> Option<&Source> {
        self.sources.iter().find(|it| it.id == id)
    }

    /// Of a source, or of a [protocol of one](Source::name_over).
    pub fn inflow(&self, name: &str) -> Option<&Traffic> {
        let of_protocol = || {
            self.sources.iter().find_map(|source| {
                let mut protocols = source.protocols.iter();
                protocols.find(|it| source.name_over(it) == name)
            })
        };
        let own = self.source(name).map(|it| &it.traffic);
        own.or_else(|| Some(&of_protocol()?.traffic))
    }

    pub fn filter(&self, id: &str) -> Option<&Filter> {
        self.filters.iter().find(|it| it.id == id)
    }

    pub fn destination(&self, name: &str) -> Option<&Destination> {
        self.destinations.iter().find(|it| it.name == name)
    }

    /// The rate that all sources accept.
    pub fn input(&self) -> f32 {
        self.sources.iter().map(|it| it.traffic.rate.mean).sum()
    }
}

impl Source {
    /// Such as `otlp over http`.
    pub fn name_over(&self, protocol: &Protocol) -> String {
        format!("{} over {}", self.id, protocol.name)
    }
}

impl Traffic {
    /// Whether it has records, and is not in a longer pause than usual.
    pub fn is_active(&self) -> bool {
        self.rate.mean > 0.0 && self.silent_seconds + JITTER_SECONDS < self.pause_seconds
    }

    /// About how many records its rate and its pauses rest on.
    pub fn seen(&self) -> f32 {
        self.rate.mean * self.observed_seconds.max(self.pause_seconds)
    }

    /// Whether it has been active for long enough to know its pauses.
    pub fn is_steady(&self) -> bool {
        self.is_active() && self.observed_seconds >= 1.9 * self.pause_seconds
    }
}

impl Filter {
    /// [`Filter::kept`] of one that has removed nothing.
    pub const ALL_KEPT: Level = Level {
        mean: 1.0,
        floor: 1.0,
        ceiling: 1.0,
    };

    /// Per second.
    pub fn removed(&self) -> f32 {
        self.input * (1.0 - self.kept.mean)
    }
}
