//! Turns what a simulated collector did in each minute into its exports, and reads them as a partition does.

use fleet::evidence::{Agent, Baseline, Progress, known_losses, norms};
use fleet::usage::components::{Counters, Key, Kind, Layouts, Signal};
use fleet::usage::series::{Export, Series, Totals};

use super::MINUTE;

#[derive(Default)]
pub struct Reporter {
    pub series: Series,
    pub totals: Totals,
    /// Stands for the receivers' settings.
    pub receivers: u64,
    layouts: Layouts,
    components: Vec<Counters>,
}

pub fn exporter(id: &str, signal: Signal) -> Key {
    Key {
        kind: Kind::Exporter,
        id: id.into(),
        signal,
    }
}

impl Reporter {
    pub fn start(&mut self, start_ms: u64) {
        self.totals = Totals {
            start_ms,
            time_ms: start_ms,
            ..Totals::default()
        };
        self.components.clear();
    }

    fn counters(&mut self, key: Key) -> &mut Counters {
        let at = self
            .components
            .iter()
            .position(|it| it.key == key)
            .unwrap_or(self.components.len());
        if at == self.components.len() {
            self.components.push(Counters {
                key,
                passed: 0,
                other: 0,
                queue_fill: 0.0,
                queue_size: 0,
                has_overflowed: false,
                bytes: 0,
            });
        }
        &mut self.components[at]
    }

    pub fn accept(&mut self, signal: Signal, records: u64) {
        self.counters(Key {
            kind: Kind::Receiver,
            id: "otlp".into(),
            signal,
        })
        .passed += records;
        self.totals.items[0] += records;
    }

    /// Each record has 100 bytes.
    pub fn send(&mut self, key: Key, sent: u64, failed: u64, queue_fill: f32) {
        let bytes = self
            .components
            .iter()
            .filter(|it| it.key.id == key.id)
            .map(|it| it.bytes)
            .max()
            .unwrap_or(0);
        let it = self.counters(key.clone());
        (it.passed, it.other, it.queue_fill) = (it.passed + sent, it.other + failed, queue_fill);
        it.queue_size = (queue_fill * 1000.0).ceil() as u64;
        for it in self.components.iter_mut().filter(|it| it.key.id == key.id) {
            it.bytes = bytes + 100 * (sent + failed);
        }
        self.totals.items[2] += sent;
        self.totals.items[3] += failed;
    }

    pub fn end_minute(&mut self) {
        self.totals.time_ms += MINUTE;
        let export = Export {
            totals: self.totals,
            components: self.components.clone(),
            received_ms: self.totals.time_ms,
            ..Export::default()
        };
        self.series.record(export, &mut self.layouts);
    }

    /// As it is stored when its wave opens.
    pub fn sample(&self, now_ms: u64) -> Agent {
        let mut now = Agent::default();
        self.read(&mut now);
        let baseline = Baseline::of(&now.usage, self.totals.start_ms, now_ms);
        let known = now.volumes.filter(|_| baseline.is_some());
        Agent {
            baseline,
            known_losses: known_losses(&self.series.losses().current),
            norms: known.map(|it| norms(&it)).unwrap_or_default(),
            exporters: self.components.iter().map(|it| it.key.id.clone()).collect(),
            ..Agent::default()
        }
    }

    pub fn read(&self, agent: &mut Agent) {
        let exporters = self
            .components
            .iter()
            .filter(|it| it.key.kind == Kind::Exporter);
        let configured =
            Vec::from_iter(exporters.map(|it| (it.key.clone(), format!("{}.example", it.key.id))));
        agent.progress = Progress::Running {
            offered_ms: self.totals.start_ms,
            applied_ms: self.totals.start_ms,
        };
        agent.usage = self.series.recent().collect();
        agent.losses = Some(self.series.losses().clone());
        agent.volumes = self.series.volumes(&configured, [self.receivers; 3]);
    }
}
