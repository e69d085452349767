//! Reads one component's settings for what the balance needs of them.

use otelconfig::model::{Config, Kind, type_of};
use otelconfig::value::{Segment, Value};
use primitives::digest::Digest;

/// The default of scrapers and of Prometheus jobs.
const SCRAPE_SECONDS: f32 = 60.0;

/// A shorter wait between two polls, or before the first, is no pause worth knowing.
const DELAY_SECONDS_MIN: f32 = 5.0;

/// An exporter's settings that do not change where its records end up.
const TRANSPORT: [&str; 4] = [
    "sending_queue",
    "retry_on_failure",
    "timeout",
    "compression",
];

/// By type without underscores: the setting that says how long it holds records, and its default in seconds.
const HOLDS: [(&str, &str, f32); 9] = [
    ("batch", "timeout", 0.2),
    ("queuebatch", "flush_timeout", 0.2),
    ("tailsampling", "decision_wait", 30.0),
    ("groupbytrace", "wait_duration", 1.0),
    ("interval", "interval", 60.0),
    ("logdedup", "interval", 10.0),
    ("spanmetrics", "metrics_flush_interval", 60.0),
    ("servicegraph", "metrics_flush_interval", 60.0),
    ("exceptions", "metrics_flush_interval", 60.0),
];

pub(super) struct Settings<'a> {
    config: Config<'a>,
    kind: Kind,
    pub id: &'a str,
    pub value: &'a Value,
}

pub fn fingerprint<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u32 {
    let digest = Digest::of("muster.wiring.v1", &Vec::from_iter(parts));
    u32::from_be_bytes(std::array::from_fn(|at| digest.as_bytes()[at]))
}

/// Adds one member to the fingerprint of a set, whose order does not matter. The empty set has 0.
pub fn combine<const N: usize>(set: u32, member: [u32; N]) -> u32 {
    // The parts are hashes already, so they only have to be mixed.
    let mix = |hash: u64, part: u32| {
        (hash.rotate_left(29) ^ u64::from(part)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    set.wrapping_add((member.into_iter().fold(1, mix) >> 32) as u32)
}

/// A duration as a config has it, or in nanoseconds as some collectors report it.
fn seconds(value: &Value) -> Option<f32> {
    match value {
        Value::Int(nanoseconds) => Some(*nanoseconds as f32 / 1e9),
        _ => Some(
            humantime::parse_duration(value.as_str()?)
                .ok()?
                .as_secs_f32(),
        ),
    }
}

impl<'a> Settings<'a> {
    pub fn of(config: Config<'a>, kind: Kind, id: &'a str) -> Self {
        Settings {
            config,
            kind,
            id,
            value: config.settings(kind, id).unwrap_or(&Value::Null),
        }
    }

    /// Newer collectors add underscores to the same types.
    pub fn type_name(&self) -> String {
        type_of(self.id).replace('_', "")
    }

    fn fingerprint_of(&self, value: &Value) -> u32 {
        let mut parts = vec![self.type_name().into_bytes(), value.canonical_bytes()];
        for (_, leaf) in value.leaves() {
            let named = leaf
                .as_str()
                .and_then(|id| self.config.settings(Kind::Extension, id));
            parts.extend(named.map(Value::canonical_bytes));
        }
        fingerprint(parts.iter().map(Vec::as_slice))
    }

    pub fn fingerprint(&self) -> u32 {
        self.fingerprint_of(self.value)
    }

    /// Of a receiver's files, or else of all its settings.
    pub fn origin(&self) -> u32 {
        let files = self
            .value
            .at(&["include"])
            .filter(|it| it.as_list().is_some());
        let Some(files) = files else {
            return self.fingerprint();
        };
        let excluded = self.value.at(&["exclude"]).cloned().unwrap_or_default();
        self.fingerprint_of(&Value::List(vec![files.clone(), excluded]))
    }

    /// Of the settings that say where an exporter writes.
    pub fn target(&self) -> u32 {
        let mut own = self.value.as_map().cloned().unwrap_or_default();
        own.retain(|key, _| !TRANSPORT.contains(&key.as_str()));
        self.fingerprint_of(&Value::Map(own))
    }

    /// In seconds. Empty unless the receiver scrapes, or seldom polls.
    pub fn scrape_periods(&self) -> Vec<f32> {
        let mut periods = Vec::new();
        for (path, value) in self.value.leaves() {
            let Some(Segment::Key(key)) = path.segments().last() else {
                continue;
            };
            periods.extend(match key.as_str() {
                "collection_interval" | "scrape_interval" => {
                    seconds(value).or(Some(SCRAPE_SECONDS))
                }
                "poll_interval" | "initial_delay" => {
                    seconds(value).filter(|it| *it >= DELAY_SECONDS_MIN)
                }
                _ => None,
            });
        }

        let scrapes = self.value.at(&["scrapers"]).is_some()
            || self.value.at(&["config", "scrape_configs"]).is_some();
        if periods.is_empty() && scrapes {
            periods.push(SCRAPE_SECONDS);
        }
        periods
    }

    /// How long a record can wait in it, while all is well.
    pub fn hold_seconds(&self) -> f32 {
        if self.kind == Kind::Exporter {
            let timeout = self.value.at(&["sending_queue", "batch", "flush_timeout"]);
            return timeout.and_then(seconds).unwrap_or(0.0);
        }

        let name = self.type_name();
        let Some((_, key, default)) = HOLDS.iter().find(|it| it.0 == name) else {
            return 0.0;
        };
        self.value.at(&[key]).and_then(seconds).unwrap_or(*default)
    }
}
