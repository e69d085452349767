//! Turns what a simulated collector did into its exports, and reads them as a partition does.

use fleet::evidence::{Agent, Baseline, Progress, known_losses};
use fleet::queues::Exporters;
use fleet::usage::balance::{Balance, Configs};
use fleet::usage::components::{Counters, Key, Kind, Layouts, Signal};
use fleet::usage::ends::Ends;
use fleet::usage::series::{Export, Series, Totals};
use fleet::usage::status::{self, Setup, State, Trouble};
use fleet::usage::wiring::Wiring;
use otelconfig::value::{Float, Value};
use serde_json::Value as Json;

#[derive(Default)]
pub struct Reporter {
    pub series: Series,
    pub totals: Totals,
    pub version: &'static str,
    config: Parsed,
    /// With the written config, if the running one differs from it.
    on_host: Option<(Wiring, Ends)>,
    layouts: Layouts,
    components: Vec<Counters>,
}

#[derive(Default)]
pub struct Parsed {
    ends: Ends,
    exporters: Exporters,
}

pub fn exporter(id: &str, signal: Signal) -> Key {
    key(Kind::Exporter, id, signal)
}

pub fn key(kind: Kind, id: &str, signal: Signal) -> Key {
    let id = id.to_owned();
    Key { kind, id, signal }
}

fn value(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(it) => Value::Bool(*it),
        Json::Number(it) => match it.as_i64() {
            Some(whole) => Value::Int(whole),
            None => Value::Float(Float::new(it.as_f64().expect("a number"))),
        },
        Json::String(it) => Value::String(it.clone()),
        Json::Array(all) => Value::List(all.iter().map(value).collect()),
        Json::Object(all) => Value::Map(
            all.iter()
                .map(|(key, it)| (key.clone(), value(it)))
                .collect(),
        ),
    }
}

pub fn troubles(series: &Series, config: &Parsed) -> Vec<Trouble> {
    let setup = Setup {
        wiring: &config.ends.wiring,
        running: &config.exporters,
        written: &config.exporters,
    };
    let found = status::troubles(series, setup);
    let loops = |it: &Trouble| it.to_string().contains("own receiver");
    assert!(found.iter().all(loops) || status::may_have_troubles(series));
    found
}

impl Reporter {
    /// Starts a process.
    pub fn start(&mut self, start_ms: u64, config: &Json) {
        self.configure(config);
        self.components.clear();
        self.totals = Totals {
            start_ms,
            time_ms: start_ms,
            ..Totals::default()
        };
    }

    pub fn configure(&mut self, config: &Json) {
        let config = value(config);
        self.config = Parsed {
            ends: Ends::of(&config),
            exporters: Exporters::of(&config),
        };
    }

    pub fn configure_on_host(&mut self, running: &Json, written: &Json) {
        self.configure(running);
        let [running, written] = [running, written].map(value);
        self.on_host = Some((Wiring::on_host(&running, &written), Ends::of(&written)));
    }

    fn counters(&mut self, key: Key) -> &mut Counters {
        let at = self.components.iter().position(|it| it.key == key);
        let at = at.unwrap_or(self.components.len());
        if at == self.components.len() {
            self.components.push(Counters::zero(key));
        }
        &mut self.components[at]
    }

    /// A collector has no counter for a component before its first record.
    pub fn accept(&mut self, id: &str, signal: Signal, records: u64) {
        if records > 0 {
            self.counters(key(Kind::Receiver, id, signal)).passed += records;
            self.totals.items[0] += records;
        }
    }

    /// `protocol` is an index into `PROTOCOLS`.
    pub fn accept_over(&mut self, id: &str, signal: Signal, protocol: usize, records: u64) {
        self.accept(id, signal, records);
        let counts = &mut self.counters(key(Kind::Receiver, id, signal)).by_protocol;
        counts.resize(counts.len().max(protocol + 1), 0);
        counts[protocol] += records;
    }

    pub fn refuse(&mut self, id: &str, signal: Signal, records: u64) {
        self.counters(key(Kind::Receiver, id, signal)).other += records;
        self.totals.items[1] += records;
    }

    pub fn process(&mut self, id: &str, signal: Signal, incoming: u64, outgoing: u64) {
        if incoming > 0 {
            let counters = self.counters(key(Kind::Processor, id, signal));
            counters.other += incoming;
            counters.passed += outgoing;
        }
    }

    /// Each record has 100 bytes.
    pub fn send(&mut self, key: Key, sent: u64, failed: u64, queue_fill: f32) {
        let signals = self.components.iter().filter(|it| it.key.id == key.id);
        let bytes = signals.map(|it| it.bytes).max().unwrap_or(0);

        let counters = self.counters(key.clone());
        counters.passed += sent;
        counters.other += failed;
        counters.queue_fill = queue_fill;
        counters.queue_size = (queue_fill * 1000.0).ceil() as u64;
        for it in self.components.iter_mut().filter(|it| it.key.id == key.id) {
            it.bytes = bytes + 100 * (sent + failed);
        }
        self.totals.items[2] += sent;
        self.totals.items[3] += failed;
    }

    /// Ends an interval of this length.
    pub fn export(&mut self, after_ms: u64) {
        self.totals.time_ms += after_ms;
        self.record(Export {
            totals: self.totals,
            components: self.components.clone(),
            received_ms: self.totals.time_ms,
            ..Export::default()
        });
    }

    pub fn record(&mut self, export: Export) {
        self.totals = export.totals;
        self.series.record(export, &mut self.layouts);
        self.series.forget_sources(&self.config.ends.wiring);
    }

    pub fn troubles(&self) -> Vec<Trouble> {
        troubles(&self.series, &self.config)
    }

    pub fn state(&self) -> State {
        State::of(&self.series, &self.troubles(), self.totals.time_ms)
    }

    /// As it is stored when its wave opens.
    pub fn sample(&self, now_ms: u64) -> Agent {
        let mut now = Agent::default();
        self.read(&mut now);
        let baseline = Baseline::of(&now.usage, self.totals.start_ms, now_ms);
        let exporters = self.config.ends.exporters.iter();
        Agent {
            baseline,
            known_losses: known_losses(&self.series.episodes().current),
            balance_before: now.balance.filter(|_| baseline.is_some()),
            exporters: exporters.map(|it| it.0.id.clone()).collect(),
            ..Agent::default()
        }
    }

    pub fn read(&self, agent: &mut Agent) {
        agent.progress = Progress::Running {
            offered_ms: self.totals.start_ms,
            applied_ms: self.totals.start_ms,
        };
        if agent.usage.last() == self.series.latest().as_ref() {
            return;
        }

        let on_host = self.on_host.as_ref();
        let configs = Configs {
            wiring: on_host.map_or(&self.config.ends.wiring, |it| &it.0),
            running: &self.config.ends,
            written: on_host.map_or(&self.config.ends, |it| &it.1),
            version: self.version,
        };
        agent.usage = self.series.recent().collect();
        agent.episodes = self.series.episodes().clone();
        agent.balance = Balance::of(&self.series, configs);
    }
}
