//! Reads one component's settings for what the balance needs of them.

use otelconfig::read::model::{Config, Kind, type_of};
use otelconfig::read::redact::is_marked;
use otelconfig::read::search::AGENT_SPECIFIC;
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
    ("queuebatch", "batch.flush_timeout", 0.2),
    ("tailsampling", "decision_wait", 30.0),
    ("groupbytrace", "wait_duration", 1.0),
    ("interval", "interval", 60.0),
    ("logdedup", "interval", 10.0),
    ("spanmetrics", "metrics_flush_interval", 60.0),
    ("servicegraph", "metrics_flush_interval", 60.0),
    ("exceptions", "metrics_flush_interval", 60.0),
];

/// The config that an agent runs, and the part of it that Muster has delivered.
#[derive(Clone, Copy)]
pub(super) struct Documents<'a> {
    pub running: Config<'a>,
    pub written: Config<'a>,
}

pub(super) struct Settings<'a> {
    configs: Documents<'a>,
    kind: Kind,
    pub id: &'a str,
    /// As it runs.
    pub value: &'a Value,
    /// `None` if only a local file has the component.
    written: Option<&'a Value>,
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

fn scrape_periods(receiver: &Value) -> Vec<f32> {
    let mut periods = Vec::new();
    for (path, value) in receiver.leaves() {
        let Some(Segment::Key(key)) = path.segments().last() else {
            continue;
        };
        periods.extend(match key.as_str() {
            "collection_interval" | "scrape_interval" => seconds(value).or(Some(SCRAPE_SECONDS)),
            "poll_interval" | "initial_delay" => {
                seconds(value).filter(|it| *it >= DELAY_SECONDS_MIN)
            }
            _ => None,
        });
    }

    let scrapes = receiver.at(&["scrapers"]).is_some()
        || receiver.at(&["config", "scrape_configs"]).is_some();
    if periods.is_empty() && scrapes {
        periods.push(SCRAPE_SECONDS);
    }
    periods
}

impl<'a> Settings<'a> {
    pub fn of(configs: Documents<'a>, kind: Kind, id: &'a str) -> Self {
        Settings {
            configs,
            kind,
            id,
            value: configs.running.settings(kind, id).unwrap_or(&Value::Null),
            written: configs.written.settings(kind, id),
        }
    }

    /// Newer collectors add underscores to the same types.
    pub fn type_name(&self) -> String {
        type_of(self.id).replace('_', "")
    }

    fn fingerprint_of(&self, value: &Value) -> u32 {
        let mut parts = vec![self.type_name().into_bytes(), value.canonical_bytes()];
        for text in value.strings() {
            let named = self.configs.written.settings(Kind::Extension, text);
            parts.extend(named.map(Value::canonical_bytes));
        }
        fingerprint(parts.iter().map(Vec::as_slice))
    }

    /// Of the written settings, which are all that a rollout changes. The running ones can differ without an edit, because
    /// a value that is special to one agent is replaced by a placeholder once a second agent has reported the config.
    pub fn fingerprint(&self) -> u32 {
        self.fingerprint_of(self.written.unwrap_or(&Value::Null))
    }

    /// Equal for two components of one config if `part` of their settings is. Where the running settings hide a secret or
    /// an agent's own value, the written ones must be equal too, so a component that has none equals no other.
    fn identity(&self, part: fn(&Value) -> Value) -> u32 {
        let running = part(self.value);
        let is_hidden = |text: &str| is_marked(text) || text.contains(AGENT_SPECIFIC);
        if !running.strings().into_iter().any(is_hidden) {
            return self.fingerprint_of(&running);
        }

        match self.written {
            Some(written) => combine(
                0,
                [&part(written), &running].map(|it| self.fingerprint_of(it)),
            ),
            None => fingerprint([self.id.as_bytes()]),
        }
    }

    /// Whether only a local file puts this receiver into a pipeline.
    pub fn is_local(&self) -> bool {
        let mut pipelines = self.configs.written.pipelines();
        !pipelines.any(|it| it.ends(self.kind).any(|id| id == self.id))
    }

    /// Of the written settings of one of a receiver's protocols. 0 if it has none.
    pub fn protocol(&self, name: &str) -> u32 {
        let written = self.written.and_then(|it| it.at(&["protocols", name]));
        written.map_or(0, |it| self.fingerprint_of(it))
    }

    /// Whether an election, a target allocator or a consumer group decides which collector gets a receiver's records.
    pub fn is_shared(&self) -> bool {
        let is_set = |key: &str| self.value.at(&[key]).is_some_and(|it| !it.is_blank());
        is_set("k8s_leader_elector") || is_set("target_allocator") || self.type_name() == "kafka"
    }

    /// As it runs, and as it was written. An effective config leaves out a section that is turned off.
    pub fn both(&self) -> impl Iterator<Item = &'a Value> {
        [Some(self.value), self.written].into_iter().flatten()
    }

    /// Whether a receiver without a stored position may read all that its files hold. A variable can stand for `beginning`.
    pub fn starts_at_beginning(&self) -> bool {
        let start_at = self.value.at(&["start_at"]).and_then(Value::as_str);
        start_at.is_some_and(|it| it != "end")
    }

    /// Of the file in which a receiver stores its position, which is named after its ID. 0 if it has none.
    pub fn position(&self) -> u32 {
        let Some(storage) = self.value.at(&["storage"]).and_then(Value::as_str) else {
            return 0;
        };

        let extension = self.configs.written.settings(Kind::Extension, storage);
        let directory = extension.and_then(|it| it.at(&["directory"])?.as_str());
        fingerprint([self.id, directory.unwrap_or_default()].map(str::as_bytes))
    }

    /// Of a receiver's files, or else of all its settings.
    pub fn origin(&self) -> u32 {
        self.identity(|value| match value.at(&["include"]) {
            Some(files @ Value::List(_)) => {
                let excluded = value.at(&["exclude"]).cloned().unwrap_or_default();
                Value::List(vec![files.clone(), excluded])
            }
            _ => value.clone(),
        })
    }

    /// Of the settings that say where an exporter writes.
    pub fn target(&self) -> u32 {
        self.identity(|value| {
            let mut own = value.as_map().cloned().unwrap_or_default();
            own.retain(|key, _| !TRANSPORT.contains(&key.as_str()));
            Value::Map(own)
        })
    }

    /// The longest time between two scrapes, in seconds. 0 unless the receiver scrapes, or seldom polls.
    pub fn period_seconds(&self) -> f32 {
        scrape_periods(self.value).into_iter().fold(0.0, f32::max)
    }

    /// Of the written scrape intervals.
    pub fn schedule(&self) -> u32 {
        let periods = self.written.map(scrape_periods).unwrap_or_default();
        let bytes = Vec::from_iter(periods.iter().map(|it| it.to_be_bytes()));
        fingerprint(bytes.iter().map(|it| &it[..]))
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
        let value = self.value.at(&Vec::from_iter(key.split('.')));
        value.and_then(seconds).unwrap_or(*default)
    }
}
