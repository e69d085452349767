//! What one export adds to the stored volume of teams, sources and destinations.

use std::borrow::Cow;

use otelconfig::add::tenant::{NO_TEAM, in_own_terms, team_of};

use super::components::{Key, Kind, Signal};
use super::series::Series;
use super::tenants::{self, Step};

/// Its numbers are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum By {
    Team = 0,
    Source = 1,
    Destination = 2,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Counts {
    pub records: f64,
    pub dropped: f64,
    pub failed: f64,
    pub bytes: f64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Entry<'a> {
    pub by: By,
    /// `None` for the team of the agent.
    pub tenant: Option<&'a str>,
    /// Of a receiver or an exporter.
    pub name: Cow<'a, str>,
    pub signal: Signal,
    /// Per second.
    pub rates: Counts,
}

impl Counts {
    pub fn add(&mut self, other: Counts, factor: f64) {
        self.records += other.records * factor;
        self.dropped += other.dropped * factor;
        self.failed += other.failed * factor;
        self.bytes += other.bytes * factor;
    }
}

/// The rates of a collector's latest interval.
pub fn entries(series: &Series) -> Vec<Entry<'_>> {
    let steps = series.tenants();
    let own = Vec::from_iter(
        series
            .pipeline()
            .keyed_rates()
            .filter(|(key, _)| !key.is_local()),
    );
    let of_tenants = steps
        .iter()
        .map(|it| (&*it.key, [it.rates[0], it.rates[1], bytes_part(steps, it)]));
    let mut entries = Vec::from_iter(
        own.iter()
            .copied()
            .chain(of_tenants)
            .filter_map(of_component),
    );

    let balances = tenants::balances(steps);
    let team = |tenant, signal, rates| Entry {
        by: By::Team,
        tenant,
        name: "".into(),
        signal,
        rates,
    };
    for ((name, signal), it) in &balances {
        let rates = Counts {
            records: it.kept(),
            dropped: it.dropped,
            failed: it.failed,
            bytes: 0.0,
        };
        entries.push(team(
            Some(*name).filter(|it| *it != NO_TEAM),
            *signal,
            rates,
        ));
    }

    let unrouted = Signal::ALL
        .into_iter()
        .filter(|it| balances.keys().all(|(_, routed)| routed != it));
    entries.extend(unrouted.map(|signal| team(None, signal, of_collector(&own, signal))));
    entries.retain(|it| it.rates != Counts::default());
    entries
}

fn of_component((key, rates): (&Key, [f32; 3])) -> Option<Entry<'_>> {
    let by = match key.kind {
        Kind::Receiver => By::Source,
        Kind::Exporter => By::Destination,
        Kind::Processor => return None,
    };
    let tenant = team_of(&key.id);
    Some(Entry {
        by,
        tenant,
        name: tenant.map_or(Cow::from(&key.id), |team| {
            in_own_terms(team, &key.id).into()
        }),
        signal: key.signal,
        rates: counts(rates),
    })
}

fn counts(rates: [f32; 3]) -> Counts {
    // Bytes that are not counted are NaN, which `max` drops.
    let [records, failed, bytes] = rates.map(|it| f64::from(it).max(0.0));
    Counts {
        records,
        dropped: 0.0,
        failed,
        bytes,
    }
}

/// Several exporters usually get the same records, so the busiest stands for all.
fn of_collector(components: &[(&Key, [f32; 3])], signal: Signal) -> Counts {
    let of_kind = |kind| {
        components
            .iter()
            .filter(move |(key, _)| (key.kind, key.signal) == (kind, signal))
            .map(|it| it.1)
    };
    let busiest = of_kind(Kind::Exporter).max_by(|a, b| a[0].total_cmp(&b[0]));
    Counts {
        dropped: of_kind(Kind::Processor)
            .map(|[passed, taken, _]| f64::from(taken - passed).max(0.0))
            .sum(),
        ..busiest.map(counts).unwrap_or_default()
    }
}

/// An exporter has one counter of bytes for all its signals, which get a part each by their records.
fn bytes_part(all: &[Step], step: &Step) -> f32 {
    if step.rates[2] == 0.0 {
        return 0.0;
    }
    let signals = all.iter().filter(|it| it.key.id == step.key.id);
    step.rates[2] * step.rates[0] / signals.map(|it| it.rates[0]).sum::<f32>()
}
