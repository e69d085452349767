//! A dense copy of every agent's latest component rates and delivery state, for the map of flows and for counts.
//!
//! Reading them from the agents' series takes several cache misses for each agent, which doubles the cost of the map.

use fleet::usage::components::{Layout, Sum};
use fleet::usage::series::Series;
use fleet::usage::status::State;
use foldhash::HashMap;
use proto::uid::Uid;

#[derive(Default)]
pub(super) struct RateTable {
    rows: Vec<Row>,
    indexes: HashMap<Uid, u32>,
    /// One for each component of each row. A row that grows leaves a gap until [`RateTable::retain`].
    rates: Vec<[f32; 3]>,
}

struct Row {
    uid: Uid,
    /// `None` if the agent has no rates.
    layout: Option<Layout>,
    state: State,
    current_until_ms: u64,
    /// Its part of [`RateTable::rates`].
    start: u32,
    capacity: u32,
}

impl RateTable {
    /// Call it after each change of the series.
    pub fn copy(&mut self, uid: Uid, series: &Series, state: State) {
        let index = self.indexes.entry(uid).or_insert_with(|| {
            self.rows.push(Row {
                uid,
                layout: None,
                state,
                current_until_ms: 0,
                start: 0,
                capacity: 0,
            });
            self.rows.len() as u32 - 1
        });
        let row = &mut self.rows[*index as usize];
        (row.state, row.current_until_ms) = (state, series.current_until_ms());
        let Some((layout, rates)) = series.latest_rates() else {
            row.layout = None;
            return;
        };
        row.layout = Some(layout);
        if rates.len() > row.capacity as usize {
            (row.start, row.capacity) = (self.rates.len() as u32, rates.len() as u32);
            self.rates.resize(self.rates.len() + rates.len(), [0.0; 3]);
        }
        for (stored, rate) in self.rates[row.start as usize..].iter_mut().zip(rates) {
            *stored = rate;
        }
    }

    pub fn state(&self, uid: Uid, now_ms: u64) -> State {
        let row = self.indexes.get(&uid).map(|at| &self.rows[*at as usize]);
        let current = row.filter(|it| now_ms <= it.current_until_ms);
        current.map_or(State::Unknown, |it| it.state)
    }

    /// Also closes the gaps.
    pub fn retain(&mut self, is_kept: impl Fn(&Uid) -> bool) {
        self.rows.retain(|row| is_kept(&row.uid));
        if self.rows.len() < self.indexes.len() {
            self.indexes = self.rows.iter().map(|row| row.uid).zip(0..).collect();
        }
        let mut rates = Vec::with_capacity(self.rates.len());
        for row in &mut self.rows {
            let start = std::mem::replace(&mut row.start, rates.len() as u32);
            rates.extend_from_slice(&self.rates[start as usize..][..row.capacity as usize]);
        }
        self.rates = rates;
    }

    /// Adds up the agents' current rates. Each agent comes with the index of its group, which can get several sums.
    pub fn measure(
        &self,
        agents: &HashMap<Uid, u32>,
        groups: usize,
        now_ms: u64,
        add: &mut dyn FnMut(usize, &Sum<'_>),
    ) {
        let mut sums: Vec<Option<Sum<'_>>> = (0..groups).map(|_| None).collect();
        // `agents` was just built and is in the CPU's cache. The rows are not, so they are read in order.
        for row in &self.rows {
            let current = row
                .layout
                .as_ref()
                .filter(|_| now_ms <= row.current_until_ms);
            let (Some(layout), Some(at)) = (current, agents.get(&row.uid)) else {
                continue;
            };
            let at = *at as usize;
            if let Some(finished) = sums[at].take_if(|it| !it.has_layout(layout)) {
                add(at, &finished);
            }
            let sum = sums[at].get_or_insert_with(|| Sum::new(layout));
            sum.add(&self.rates[row.start as usize..]);
        }
        for (at, sum) in sums.iter().enumerate() {
            sum.iter().for_each(|it| add(at, it));
        }
    }
}

#[cfg(test)]
mod tests {
    use fleet::flows::{Cohort, Gateways, draw};
    use fleet::usage::components::{Counters, Key, Kind, Layouts, Signal};
    use fleet::usage::series::{Export, Totals};
    use otelconfig::read::search::Topology;

    use super::*;

    fn uid(number: u8) -> Uid {
        Uid::from_wire(&[number; 16]).unwrap()
    }

    /// A second in which the exporters `file/0`, `file/1` and so on sent these numbers of records.
    fn series(sent: &[u64], layouts: &mut Layouts) -> Series {
        let counters = |(at, passed): (usize, &u64)| Counters {
            key: Key {
                kind: Kind::Exporter,
                id: format!("file/{at}"),
                signal: Signal::Logs,
            },
            passed: *passed,
            other: 0,
            queue_fill: 0.0,
            queue_size: 0,
            has_overflowed: false,
            bytes: 0,
            by_protocol: vec![],
        };
        let export = Export {
            totals: Totals {
                uptime_seconds: 1.0,
                ..Totals::default()
            },
            components: sent.iter().enumerate().map(counters).collect(),
            received_ms: 1000,
            ..Export::default()
        };
        let mut series = Series::default();
        series.record(export, layouts);
        series
    }

    /// How many of the agents 1 to 3 have rates, and their sum.
    fn total(table: &RateTable, now_ms: u64) -> (u64, Option<f64>) {
        let config = "{exporters: {file/0: {}, file/1: {}}, service: {pipelines: {logs: {receivers: [otlp], exporters: [file/0, file/1]}}}}";
        let topology = Topology::of(&proto::yaml::parse_all(config).unwrap()[0]).unwrap();
        let mut cohorts = [Cohort::new("f/a".into(), topology.routes().clone())];
        table.measure(
            &(1..=3).map(|it| (uid(it), 0)).collect(),
            cohorts.len(),
            now_ms,
            &mut |at, sum| cohorts[at].measure(sum),
        );
        let traffic = draw(&cohorts, &Gateways::new(), 9)
            .nodes
            .last()
            .unwrap()
            .traffic;
        (traffic.measured, traffic.rates[0])
    }

    #[test]
    fn rows_grow_shrink_expire_and_go_without_changing_their_neighbours() {
        let (mut table, mut layouts) = (RateTable::default(), Layouts::default());
        for (agent, sent, expected) in [
            (1, &[1][..], (1, 1.0)),
            (2, &[20], (2, 21.0)),
            (1, &[2, 3], (2, 25.0)),
            (3, &[100, 200], (3, 325.0)),
            (1, &[7], (3, 327.0)),
            (4, &[9000], (3, 327.0)),
        ] {
            table.copy(uid(agent), &series(sent, &mut layouts), State::Flowing);
            assert_eq!(total(&table, 1000), (expected.0, Some(expected.1)));
        }
        table.retain(|it| *it != uid(2));
        assert_eq!(
            (total(&table, 1000), table.rates.len()),
            ((2, Some(307.0)), 5)
        );
        let states = [(1, 1000), (2, 1000), (1, 3_600_000)];
        assert_eq!(
            states.map(|(agent, now_ms)| table.state(uid(agent), now_ms)),
            [State::Flowing, State::Unknown, State::Unknown]
        );
        table.copy(uid(3), &Series::default(), State::Unknown);
        assert_eq!(total(&table, 1000), (1, Some(7.0)));
        assert_eq!(total(&table, 3_600_000), (0, None));
    }
}
