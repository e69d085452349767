//! Stores the balance that a sampled agent had before its wave, and reads it back.

use fleet::usage::balance::{
    Balance, Destination, Filter, Protocol, Remainder, SignalBalance, Source, Traffic,
};
use fleet::usage::components::Signal;
use fleet::usage::stream::Level;
use prost::Message;
use proto::store;

/// Of a wave's members, and of its control group. All samples of a rollout must fit in one document.
const BYTES_MAX: [usize; 2] = [64 << 10, 24 << 10];

/// A member that loses its balance here is compared with an agent of the control group.
pub(super) fn limit_size(sample: &mut store::WaveSample) {
    for (group, mut left) in [&mut sample.members, &mut sample.control]
        .into_iter()
        .zip(BYTES_MAX)
    {
        for agent in group {
            agent.balance.take_if(|it| it.encoded_len() > left);
            left -= agent.balance.as_ref().map_or(0, Message::encoded_len);
        }
    }
}

pub(super) fn to_store(balance: Balance) -> store::FlowBalance {
    let protocol = |it: Protocol| {
        (it.traffic.rate.mean > 0.0).then(|| store::ProtocolBalance {
            name: it.name,
            settings: it.settings,
            traffic: Some(traffic_to_store(it.traffic)),
        })
    };

    let source = |it: Source| store::SourceBalance {
        id: it.id,
        settings: it.settings,
        schedule: it.schedule,
        traffic: Some(traffic_to_store(it.traffic)),
        copies: it.copies,
        period_seconds: it.period_seconds,
        starts_at_beginning: it.starts_at_beginning,
        position: it.position,
        is_local: it.is_local,
        listens: it.listens,
        protocols: it.protocols.into_iter().filter_map(protocol).collect(),
    };

    let filter = |it: Filter| store::FilterBalance {
        id: it.id,
        settings: it.settings,
        upstream: it.upstream,
        input: it.input,
        kept: (it.kept != Filter::ALL_KEPT).then(|| level_to_store(it.kept)),
    };

    let destination = |it: Destination| store::DestinationBalance {
        name: it.name,
        route: it.route,
        upstream: it.upstream,
        traffic: Some(traffic_to_store(it.traffic)),
        share: it.share,
        bytes: it.bytes,
        has_shared_bytes: it.has_shared_bytes,
    };

    let signal = |it: SignalBalance| store::SignalBalance {
        signal: it.signal.name().to_owned(),
        sources: it.sources.into_iter().map(source).collect(),
        filters: it.filters.into_iter().map(filter).collect(),
        destinations: it.destinations.into_iter().map(destination).collect(),
        remainder: it.remainder.map(|it| it.share),
        remainder_error: it.remainder.map_or(0.0, |it| it.error),
    };
    store::FlowBalance {
        version: balance.version,
        signals: balance.signals.into_iter().map(signal).collect(),
    }
}

pub(super) fn from_store(stored: store::FlowBalance) -> Balance {
    let protocol = |it: store::ProtocolBalance| Protocol {
        name: it.name,
        settings: it.settings,
        traffic: traffic(it.traffic.unwrap_or_default()),
    };

    let source = |it: store::SourceBalance| Source {
        id: it.id,
        settings: it.settings,
        schedule: it.schedule,
        traffic: traffic(it.traffic.unwrap_or_default()),
        copies: it.copies,
        period_seconds: it.period_seconds,
        starts_at_beginning: it.starts_at_beginning,
        position: it.position,
        is_local: it.is_local,
        listens: it.listens,
        protocols: it.protocols.into_iter().map(protocol).collect(),
        ..Source::default()
    };

    let filter = |it: store::FilterBalance| Filter {
        id: it.id,
        settings: it.settings,
        upstream: it.upstream,
        input: it.input,
        kept: it.kept.map_or(Filter::ALL_KEPT, level),
        ..Filter::default()
    };

    let destination = |it: store::DestinationBalance| Destination {
        name: it.name,
        route: it.route,
        upstream: it.upstream,
        traffic: traffic(it.traffic.unwrap_or_default()),
        share: it.share,
        bytes: it.bytes,
        has_shared_bytes: it.has_shared_bytes,
        ..Destination::default()
    };

    let signal = |it: store::SignalBalance| {
        let empty = SignalBalance::empty(Signal::named(&it.signal)?);
        Some(SignalBalance {
            sources: it.sources.into_iter().map(source).collect(),
            filters: it.filters.into_iter().map(filter).collect(),
            destinations: it.destinations.into_iter().map(destination).collect(),
            remainder: it.remainder.map(|share| Remainder {
                share,
                error: it.remainder_error,
                ..Remainder::default()
            }),
            ..empty
        })
    };

    Balance {
        version: stored.version,
        signals: stored.signals.into_iter().filter_map(signal).collect(),
        ..Balance::default()
    }
}

fn traffic_to_store(traffic: Traffic) -> store::FlowTraffic {
    store::FlowTraffic {
        rate: Some(level_to_store(traffic.rate)),
        pause_seconds: traffic.pause_seconds,
        observed_seconds: traffic.observed_seconds,
        silent_seconds: traffic.silent_seconds,
    }
}

fn traffic(stored: store::FlowTraffic) -> Traffic {
    Traffic {
        rate: level(stored.rate.unwrap_or_default()),
        pause_seconds: stored.pause_seconds,
        observed_seconds: stored.observed_seconds,
        silent_seconds: stored.silent_seconds,
        ..Traffic::default()
    }
}

fn level_to_store(
    Level {
        mean,
        floor,
        ceiling,
    }: Level,
) -> store::FlowLevel {
    store::FlowLevel {
        mean,
        floor,
        ceiling,
    }
}

fn level(
    store::FlowLevel {
        mean,
        floor,
        ceiling,
    }: store::FlowLevel,
) -> Level {
    Level {
        mean,
        floor,
        ceiling,
    }
}
