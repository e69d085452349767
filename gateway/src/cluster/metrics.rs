//! Metrics of the streams to the nodes, read at scrape time.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType::{Counter, Gauge};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::Cluster;

/// The state of one stream, or of all streams to one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StreamStats {
    /// The node that the stream last reached, or 0 if it never did.
    pub node: u64,
    pub connected: bool,
    /// The stream goes through a relay.
    pub passed_on: bool,
    /// The gateway's uptime at the node's last message.
    pub last_seen_ms: u64,
    pub reports_queued: usize,
    pub messages_queued: usize,
    /// Includes the queued reports.
    pub unanswered: usize,
    /// Unplanned disconnects.
    pub breaks: u64,
}

impl StreamStats {
    /// Adds another stream to the same node.
    fn and(self, other: StreamStats) -> StreamStats {
        StreamStats {
            node: self.node,
            connected: self.connected || other.connected,
            passed_on: self.passed_on || other.passed_on,
            last_seen_ms: self.last_seen_ms.max(other.last_seen_ms),
            reports_queued: self.reports_queued + other.reports_queued,
            messages_queued: self.messages_queued + other.messages_queued,
            unanswered: self.unanswered + other.unanswered,
            breaks: self.breaks + other.breaks,
        }
    }
}

/// Merges streams by node ID. Those that never reached a node share one series.
fn by_node(streams: impl Iterator<Item = StreamStats>) -> Vec<(String, StreamStats)> {
    let mut nodes: BTreeMap<u64, StreamStats> = BTreeMap::new();
    for stream in streams {
        let before = nodes.get(&stream.node).copied();
        let all = before.map_or(stream, |before| before.and(stream));
        nodes.insert(stream.node, all);
    }
    let name = |node: u64| match node {
        0 => "unknown".to_owned(),
        node => node.to_string(),
    };
    nodes.into_iter().map(|(n, held)| (name(n), held)).collect()
}

impl Cluster {
    pub fn register(self: &Arc<Self>, registry: &mut Registry) {
        registry.register_collector(Box::new(Streams(self.clone())));
    }
}

struct Streams(Arc<Cluster>);

impl fmt::Debug for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Streams")
    }
}

impl Collector for Streams {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        encode_streams(&self.0, &mut encoder)?;
        encode_totals(&self.0, &mut encoder)
    }
}

fn encode_streams(cluster: &Cluster, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let nodes = by_node(cluster.streams.lock().values().map(|it| it.stats()));
    let mut each = |name, help, kind, value: &dyn Fn(&StreamStats) -> Option<f64>| -> fmt::Result {
        let mut to = encoder.encode_descriptor(name, help, None, kind)?;
        for (node, stats) in &nodes {
            let Some(value) = value(stats) else { continue };
            let labels = [("node", node.as_str())];
            match kind {
                Counter => ConstCounter::new(value).encode(to.encode_family(&labels)?)?,
                _ => ConstGauge::new(value).encode(to.encode_family(&labels)?)?,
            }
        }
        Ok(())
    };
    let silence = |it: &StreamStats| {
        let silence = Duration::from_millis(cluster.now_ms().saturating_sub(it.last_seen_ms));
        it.connected.then_some(silence.as_secs_f64())
    };
    let help = "Whether the stream to the node is connected";
    each("muster_gateway_line_connected", help, Gauge, &|it| {
        Some(it.connected.into())
    })?;
    let help =
        "Whether the stream is relayed through another node because the direct route is down";
    each("muster_gateway_line_passed_on", help, Gauge, &|it| {
        Some(it.passed_on.into())
    })?;
    let help = "Time since the last message from the node, while the stream is connected";
    each("muster_gateway_line_silent_seconds", help, Gauge, &silence)?;
    let help = "Reports queued for the node";
    each("muster_gateway_line_reports_queued", help, Gauge, &|it| {
        Some(it.reports_queued as f64)
    })?;
    let help = "Other messages queued for the node";
    each("muster_gateway_line_messages_queued", help, Gauge, &|it| {
        Some(it.messages_queued as f64)
    })?;
    let help = "Reports awaiting the node's response, including queued reports";
    each(
        "muster_gateway_line_unanswered_reports",
        help,
        Gauge,
        &|it| Some(it.unanswered as f64),
    )?;
    let help = "Disconnections of the stream to the node";
    each("muster_gateway_line_breaks", help, Counter, &|it| {
        Some(it.breaks as f64)
    })
}

fn encode_totals(cluster: &Cluster, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let mut one = |name, help, kind, value: u64| -> fmt::Result {
        let to = encoder.encode_descriptor(name, help, None, kind)?;
        match kind {
            Counter => ConstCounter::new(value).encode(to),
            _ => ConstGauge::new(value).encode(to),
        }
    };
    let unreached = cluster.unreached().into();
    let queued = cluster.notices.max_capacity() - cluster.notices.capacity();
    let [held, resent] = [&cluster.held, &cluster.resent].map(|it| it.load(Ordering::Relaxed));
    let help = "Groups whose leader is unreachable from this gateway";
    one("muster_gateway_groups_unreached", help, Gauge, unreached)?;
    let help = "Notice batches from nodes queued on this gateway";
    one("muster_gateway_notices_queued", help, Gauge, queued as u64)?;
    let help = "Reports that had to wait for a leader";
    one("muster_gateway_reports_held", help, Counter, held)?;
    let help = "Reports resent after a missing response or a response from a non-leader";
    one("muster_gateway_reports_asked_again", help, Counter, resent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_lines_to_one_node_are_one_series_and_strangers_are_another() {
        let stream = |node, connected, unanswered| StreamStats {
            node,
            connected,
            unanswered,
            ..StreamStats::default()
        };
        let streams = [
            stream(2, true, 3),
            stream(0, false, 0),
            stream(2, false, 1),
            stream(0, false, 0),
        ];
        let expected = [
            ("unknown".to_owned(), stream(0, false, 0)),
            ("2".to_owned(), stream(2, true, 4)),
        ];
        assert_eq!(by_node(streams.into_iter()), expected);
    }
}
