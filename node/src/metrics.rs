//! What a node measures, under the names that docs/reference/metrics.md lists.
//!
//! Apart from the latency histograms, values are read from memory when somebody asks. Only what takes
//! a look at every agent is read beforehand, by [`Metrics::refresh`]. Labels are groups, nodes and words of our own.
//! Only `throughput` has names that agents or operators choose.

mod governance;
mod latencies;
mod leaks;
mod throughput;
mod upkeep;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use control::context::tally::{Counts, STEPS};
use governance::Governance;
use latencies::Latencies;
use parking_lot::Mutex;
use partition::client::Query;
use partition::client::agents::CountLinks;
use partition::{Partition, QuotaUsage, Recorded};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeLabelSet, EncodeMetric,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use raft::{DiskUse, GroupCounts, GroupId, GroupStatus, Progress, Role};

use crate::cluster::compare::{found_differing, found_disputed};
use crate::gateways::Streams;
use crate::local::Node;
use crate::usage::delivery::{CountDeliveries, Deliveries};

/// A member that was heard within this answers: a leader speaks to each of them four times a second.
const LATELY: Duration = Duration::from_secs(5);

/// What is measured. Cloning shares it.
#[derive(Clone, Default)]
pub struct Metrics {
    known: Arc<Mutex<Known>>,
    latencies: Latencies,
    /// Connections of other nodes and of gateways; whoever accepts them counts.
    pub connections: Gauge,
}

#[derive(Clone, Default)]
struct Known {
    /// None until it runs; then everything is 0 or not there.
    node: Weak<Node>,
    agents: BTreeMap<&'static str, u64>,
    deliveries: Option<Deliveries>,
    rollouts: BTreeMap<&'static str, u64>,
    governance: Governance,
}

/// Everything at one moment.
#[derive(Default)]
struct Seen {
    known: Known,
    denied: crate::local::Totals,
    waiting: BTreeMap<&'static str, u64>,
    groups: Vec<OneGroup>,
    partitions: Vec<Arc<Partition>>,
    disk: DiskUse,
    upkeep: upkeep::Upkeep,
    streams: Streams,
    notices: usize,
    controller: Counts,
    asks: usize,
    answers: BTreeMap<&'static str, u64>,
    validations: usize,
    leaks: Vec<leaks::Overlay>,
    throughput: throughput::Throughput,
}

struct OneGroup {
    name: String,
    status: GroupStatus,
    progress: Option<Vec<Progress>>,
    quorum_silence: Option<Duration>,
    counts: GroupCounts,
    differing: usize,
    disputed: usize,
}

// === impl Metrics ===

impl Metrics {
    /// Names everything in the registry.
    pub fn register(registry: &mut Registry) -> Metrics {
        let metrics = Metrics::default();
        registry.register_collector(Box::new(metrics.clone()));
        metrics.latencies.register(registry);
        registry.register(
            "muster_node_connections",
            "Connections from other nodes and gateways",
            metrics.connections.clone(),
        );
        metrics
    }

    /// Counts the agents and rollouts of the node, and shows this node from now on. Call it every few seconds.
    pub fn refresh(&self, node: &Arc<Node>) {
        self.latencies.attach(node);
        let mut agents = BTreeMap::from(["connected", "lost", "left"].map(|link| (link, 0)));
        // The control leader counts the fleet, and any other node the agents that it stores.
        let counts: Vec<[u64; 3]> = match node.leads() {
            true => node.gather(&CountLinks).collect(),
            false => node
                .hosted()
                .iter()
                .map(|replica| CountLinks.run(replica))
                .collect(),
        };
        for counts in counts {
            for (link, count) in ["connected", "lost", "left"].into_iter().zip(counts) {
                *agents.entry(link).or_default() += count;
            }
        }

        let deliveries = match node.leads() {
            true => Some(node.deliveries(None)),
            false => (node.hosted().iter())
                .map(|replica| CountDeliveries(None).run(replica))
                .reduce(Deliveries::plus),
        };

        let mut rollouts = BTreeMap::new();
        for rollout in node.control.read().rollouts.summaries() {
            let state = partition::control::rollout_state(rollout.state);
            *rollouts.entry(state.name()).or_default() += 1;
        }
        let governance = Governance::of(&node.control.read(), partition::ledger::now_ms());
        *self.known.lock() = Known {
            node: Arc::downgrade(node),
            agents,
            deliveries,
            rollouts,
            governance,
        };
    }

    fn look(&self) -> Seen {
        let known = self.known.lock().clone();
        // After its end the last look at the fleet still stands: what is exported last must not say that nobody is there.
        let Some(node) = known.node.upgrade() else {
            return Seen {
                known,
                ..Seen::default()
            };
        };
        let mut controller = node.tally.counts();
        for step in STEPS {
            controller.steps.entry(step).or_default();
        }
        Seen {
            known,
            denied: node.denied.clone(),
            // Of another node's rollouts this one may remember what they waited for once.
            waiting: match node.leads() {
                true => node.waiting.kinds(),
                false => BTreeMap::new(),
            },
            groups: node
                .group_ids()
                .filter_map(|id| OneGroup::of(&node, GroupId(id)))
                .collect(),
            partitions: node.hosted(),
            disk: node.disk_use(),
            upkeep: upkeep::Upkeep::of(&node),
            streams: node.gateways.streams(),
            notices: node.notices_waiting(),
            controller,
            asks: node.check_runner.in_flight(),
            answers: node.check_runner.answers(),
            validations: node.otelcol.under_way(),
            leaks: leaks::totals(&node),
            throughput: throughput::Throughput::of(&node),
        }
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut print = Printer(encoder);
        let seen = self.look();
        seen.fleet(&mut print)?;
        seen.known.governance.print(&mut print)?;
        seen.denials(&mut print)?;
        seen.groups(&mut print)?;
        seen.snapshots(&mut print)?;
        seen.disk(&mut print)?;
        seen.upkeep.print(&mut print)?;
        seen.partitions(&mut print)?;
        seen.usage(&mut print)?;
        leaks::print(&seen.leaks, &mut print)?;
        seen.throughput.print(&mut print)?;
        seen.streams(&mut print)?;
        seen.controller(&mut print)
    }
}

// === impl OneGroup ===

impl OneGroup {
    fn of(node: &Node, id: GroupId) -> Option<Self> {
        let group = node.group(id)?;
        let differing = found_differing(&node.control.read(), id.0).len();
        let disputed = found_disputed(&node.control.read(), id.0).len();
        Some(OneGroup {
            name: state::layout::group_name(id.0),
            status: group.status(),
            progress: group.progress(),
            quorum_silence: group.quorum_silence(),
            counts: group.counts(),
            differing,
            disputed,
        })
    }

    fn label(&self) -> [(&'static str, String); 1] {
        [("group", self.name.clone())]
    }
}

// === impl Seen ===

impl Seen {
    fn fleet(&self, print: &mut Printer<'_>) -> fmt::Result {
        let deliveries = self.known.deliveries.iter().flat_map(|it| it.states());
        print.gauges(
            "muster_agents",
            "Agents by link state: connected, lost, left",
            labelled("state", &self.known.agents),
        )?;
        print.gauges(
            "muster_agents_delivery",
            "Connected agents by the delivery status of their telemetry",
            deliveries.map(|(state, n)| ([("state", state.name().replace(' ', "_"))], n)),
        )?;
        print.gauges(
            "muster_rollouts",
            "Rollouts by state",
            labelled("state", &self.known.rollouts),
        )?;
        print.gauges(
            "muster_rollouts_waiting",
            "Open rollouts by wait reason, on the control leader",
            labelled("for", &self.waiting),
        )
    }

    fn denials(&self, print: &mut Printer<'_>) -> fmt::Result {
        let reasons = [
            ("forbidden", &self.denied.forbidden),
            ("unauthenticated", &self.denied.unauthenticated),
        ];
        print.counters(
            "muster_requests_denied",
            "Requests of agents and operators that lacked a valid token or a permission",
            reasons.map(|(reason, count)| ([("reason", reason)], count.get())),
        )
    }

    fn usage(&self, print: &mut Printer<'_>) -> fmt::Result {
        let (agents, samples): (Vec<_>, Vec<_>) = self
            .partitions
            .iter()
            .map(|it| it.usages().counts())
            .unzip();
        let sum = |count: fn(&Recorded) -> u64| samples.iter().map(count).sum::<u64>();
        print.gauge(
            "muster_usage_agents",
            "Agents whose own metrics are in memory",
            agents.iter().sum::<usize>(),
        )?;
        let outcomes = [
            ("accepted", sum(|it| it.accepted)),
            ("unknown_agent", sum(|it| it.unknown_agent)),
            ("wrong_token", sum(|it| it.wrong_token)),
        ];
        print.counters(
            "muster_usage_samples",
            "Samples of collectors' own metrics, by outcome",
            outcomes.map(|(outcome, count)| ([("outcome", outcome)], count)),
        )
    }

    fn groups(&self, print: &mut Printer<'_>) -> fmt::Result {
        let each = |value: fn(&GroupStatus) -> u64| {
            self.groups
                .iter()
                .map(move |it| (it.label(), value(&it.status)))
        };
        print.gauges(
            "muster_group_leads",
            "Whether this node leads the group",
            each(|s| u64::from(s.leadership.role == Role::Leader)),
        )?;
        print.gauges(
            "muster_group_has_leader",
            "Whether this node knows a leader of the group",
            each(|s| u64::from(s.leadership.leader.is_some())),
        )?;
        print.gauges(
            "muster_group_stopped",
            "Whether the group has stopped on this node",
            each(|s| u64::from(s.stopped.is_some())),
        )?;
        print.gauges(
            "muster_group_replicas_differing",
            "Replicas that were found to differ from the others",
            self.groups.iter().map(|it| (it.label(), it.differing)),
        )?;
        print.gauges(
            "muster_group_replicas_disputed",
            "Replicas that differ, with no majority to say which is right",
            self.groups.iter().map(|it| (it.label(), it.disputed)),
        )?;
        print.gauges(
            "muster_group_term",
            "Raft term of the group, as seen by this node",
            each(|s| s.leadership.term),
        )?;
        print.gauges(
            "muster_group_voters",
            "Voters in the group, as seen by this node",
            each(|s| s.voters.len() as u64),
        )?;
        print.gauges(
            "muster_group_last_log_index",
            "Index of the last log entry of the group on this node",
            each(|s| s.last_log.unwrap_or(0)),
        )?;
        print.gauges(
            "muster_group_applied_index",
            "Last applied log index of each group",
            each(|s| s.applied.unwrap_or(0)),
        )?;
        print.gauges(
            "muster_group_proposals",
            "Pending proposals to the group on this node",
            self.counted(|c| c.proposals),
        )?;
        print.gauges(
            "muster_group_quorum_silent_seconds",
            "Time since the group's leader last had contact with a quorum",
            self.groups.iter().filter_map(|group| {
                let silent = group.quorum_silence?;
                Some((group.label(), silent.as_secs_f64()))
            }),
        )?;
        print.gauges(
            "muster_group_replica_behind_entries",
            "Replication lag of a member in log entries, on the group's leader",
            self.followers()
                .map(|(labels, member)| (labels, member.behind)),
        )?;
        print.gauges(
            "muster_group_replica_answers",
            "Whether a member responded recently, on the group's leader",
            self.followers().map(|(labels, member)| {
                let lately = member.heard.is_some_and(|heard| heard < LATELY);
                (labels, u64::from(lately))
            }),
        )?;
        print.gauges(
            "muster_group_replica_silent_seconds",
            "Time since a member last responded, on the group's leader",
            self.followers().filter_map(|(labels, member)| {
                let heard = member.heard?;
                Some((labels, heard.as_secs_f64()))
            }),
        )
    }

    fn snapshots(&self, print: &mut Printer<'_>) -> fmt::Result {
        print.gauges(
            "muster_group_snapshots_sending",
            "Snapshots of the group that this node is currently sending",
            self.counted(|c| c.snapshots_sending),
        )?;
        print.counters(
            "muster_group_snapshots_sent",
            "Snapshots of the group sent successfully",
            self.counted(|c| c.snapshots_sent),
        )?;
        print.counters(
            "muster_group_snapshot_sent_bytes",
            "Bytes of snapshots sent successfully",
            self.counted(|c| c.snapshot_bytes_sent),
        )?;
        print.counters(
            "muster_group_snapshots_failed",
            "Snapshot transfers that failed",
            self.counted(|c| c.snapshots_failed),
        )?;
        print.counters(
            "muster_group_snapshots_installed",
            "Snapshots installed from other nodes",
            self.counted(|c| c.snapshots_installed),
        )
    }

    fn disk(&self, print: &mut Printer<'_>) -> fmt::Result {
        let DiskUse {
            queued_bytes,
            queue_bytes_max,
            syncs,
            sync_time,
            is_slow,
        } = self.disk;
        print.gauge(
            "muster_log_queue_bytes",
            "Log bytes waiting to be written to disk, across all groups",
            queued_bytes,
        )?;
        print.gauge(
            "muster_log_queue_max_bytes",
            "Limit on unwritten log bytes before backpressure applies",
            queue_bytes_max,
        )?;
        print.counter("muster_log_syncs", "Fsyncs of the log", syncs)?;
        print.counter(
            "muster_log_sync_seconds",
            "Total time spent in log fsyncs",
            sync_time.as_secs_f64(),
        )?;
        print.gauge(
            "muster_log_slow",
            "1 while log fsyncs take more than a second; leadership moves to nodes with faster disks",
            u64::from(is_slow),
        )
    }

    fn partitions(&self, print: &mut Printer<'_>) -> fmt::Result {
        let led = || self.partitions.iter().filter(|partition| partition.leads());
        let quotas = self
            .partitions
            .iter()
            .filter_map(|p| Some((label(p), p.quota_usage()?)));
        let quotas: Vec<_> = quotas.collect();
        let quota_usage = |value: fn(&QuotaUsage) -> u64| {
            quotas
                .iter()
                .map(move |(label, it)| (label.clone(), value(it)))
        };
        print.gauges(
            "muster_partition_evidence_age_seconds",
            "Age of this node's view of a partition's agents",
            self.partitions
                .iter()
                .map(|p| (label(p), seconds(p.evidence_age_ms()))),
        )?;
        print.gauges(
            "muster_partition_may_offer",
            "Whether the partition's leader has a confirmed desired-state snapshot, on that leader",
            led().map(|p| (label(p), u64::from(p.has_lease()))),
        )?;
        print.counters(
            "muster_partition_recalls",
            "Sessions requested from other gateways",
            self.partitions.iter().map(|p| (label(p), p.recalls().0)),
        )?;
        print.counters(
            "muster_partition_recalls_unanswered",
            "Sessions that no gateway supplied in time, causing a full state request",
            self.partitions.iter().map(|p| (label(p), p.recalls().1)),
        )?;
        print.counters(
            "muster_partition_registrations_shed",
            "Reports of unknown agents refused under load",
            self.partitions
                .iter()
                .map(|p| (label(p), p.registrations_shed())),
        )?;
        print.gauges(
            "muster_partition_full_state_waiting_agents",
            "Agents queued for a full state request after a lost message, on the leader",
            led().map(|p| (label(p), p.postponed_full_state_requests())),
        )?;
        print.gauges(
            "muster_quota_agents",
            "Agents allowed in flight under a budget or wave limit",
            quota_usage(|r| r.quota),
        )?;
        print.gauges(
            "muster_quota_in_flight_agents",
            "Upper bound on agents in flight under a budget or wave limit",
            quota_usage(|r| r.in_flight),
        )?;
        print.gauges(
            "muster_quota_waiting_agents",
            "Agents with a pending update under a budget or wave limit",
            quota_usage(|r| r.wanted),
        )
    }

    fn streams(&self, print: &mut Printer<'_>) -> fmt::Result {
        let Streams {
            streams,
            reports,
            answers,
            messages,
            signs,
            shed,
            missed,
            unnoted,
        } = self.streams;
        print.gauge(
            "muster_edge_streams",
            "Gateway streams connected to this node",
            streams,
        )?;
        print.gauge(
            "muster_edge_reports",
            "Gateway reports in flight on this node",
            reports,
        )?;
        print.gauge(
            "muster_edge_answers_queued",
            "Responses queued for gateways",
            answers,
        )?;
        print.gauge(
            "muster_edge_messages_queued",
            "Messages not yet read by gateways",
            messages,
        )?;
        print.counter(
            "muster_edge_reports_shed",
            "Reports refused because their gateway had too many in flight on this node",
            shed,
        )?;
        print.gauge(
            "muster_edge_notices_queued",
            "Notice batches queued for the slowest gateway",
            self.notices,
        )?;
        print.counter(
            "muster_edge_notices_missed",
            "Notice batches missed by slow gateways, causing pending agents to be resent",
            missed,
        )?;
        print.gauge(
            "muster_edge_signs_queued",
            "Agent reconnects and disconnects waiting to be stored",
            signs,
        )?;
        print.counter(
            "muster_edge_signs_dropped",
            "Agent reconnects and disconnects that overflowed the write queue",
            unnoted,
        )
    }

    fn controller(&self, print: &mut Printer<'_>) -> fmt::Result {
        let counts = &self.controller;
        print.counter(
            "muster_controller_looks",
            "Reconcile passes over all open rollouts, on the control leader",
            counts.passes,
        )?;
        print.counter(
            "muster_controller_look_seconds",
            "Total time spent in reconcile passes",
            counts.pass_time.as_secs_f64(),
        )?;
        print.counters(
            "muster_controller_unread",
            "Reconcile passes in which the partition could not be read: gates that need it are inconclusive",
            self.partitions.iter().map(|p| {
                let unread = counts.unread.get(p.ledger.name()).copied().unwrap_or(0);
                (label(p), unread)
            }),
        )?;
        print.counter(
            "muster_controller_steps_failed",
            "Rollout reconcile errors; each is retried",
            counts.failed,
        )?;
        print.counters(
            "muster_rollout_steps",
            "Rollout steps stored",
            counts.steps.iter().map(|(step, n)| ([("step", *step)], *n)),
        )?;
        let gates = counts.gates;
        let verdicts = [
            ("pass", gates.pass),
            ("fail", gates.fail),
            ("inconclusive", gates.inconclusive),
        ];
        print.gauges(
            "muster_gates",
            "Active gates, by their verdict in the last reconcile pass",
            verdicts.map(|(verdict, n)| ([("verdict", verdict)], n)),
        )?;
        print.gauges(
            "muster_checks",
            "Active external checks, by their latest result",
            labelled("answer", &self.answers),
        )?;
        print.gauge(
            "muster_checks_asking",
            "External check requests in flight",
            self.asks,
        )?;
        print.gauge(
            "muster_validations",
            "Configs being validated with a collector binary",
            self.validations,
        )
    }

    fn counted(
        &self,
        value: fn(&GroupCounts) -> u64,
    ) -> impl Iterator<Item = ([(&'static str, String); 1], u64)> {
        let of = move |group: &OneGroup| (group.label(), value(&group.counts));
        self.groups.iter().map(of)
    }

    /// Members of the groups that are led here, without this node itself.
    fn followers(&self) -> impl Iterator<Item = ([(&'static str, String); 2], &Progress)> {
        self.groups.iter().flat_map(|group| {
            let members = group.progress.iter().flatten();
            let others = members.filter(|member| member.node != group.status.node);
            others.map(|member| {
                let node = member.node.0.to_string();
                ([("group", group.name.clone()), ("node", node)], member)
            })
        })
    }
}

fn label(partition: &Partition) -> [(&'static str, String); 1] {
    [("group", partition.ledger.name().to_owned())]
}

fn labelled(
    label: &'static str,
    counts: &BTreeMap<&'static str, u64>,
) -> impl Iterator<Item = ([(&'static str, &'static str); 1], u64)> {
    counts.iter().map(move |(value, n)| ([(label, *value)], *n))
}

fn seconds(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64()
}

/// Writes metrics under their names, also those that have no value now.
struct Printer<'a>(DescriptorEncoder<'a>);

impl Printer<'_> {
    fn gauge<V: EncodeGaugeValue>(&mut self, name: &str, help: &str, value: V) -> fmt::Result {
        self.single(name, help, ConstGauge::new(value))
    }

    fn counter<V: EncodeCounterValue>(&mut self, name: &str, help: &str, value: V) -> fmt::Result {
        self.single(name, help, ConstCounter::new(value))
    }

    fn single(&mut self, name: &str, help: &str, value: impl EncodeMetric) -> fmt::Result {
        let kind = value.metric_type();
        value.encode(self.0.encode_descriptor(name, help, None, kind)?)
    }

    fn gauges<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        let samples = samples.into_iter().map(|(l, v)| (l, ConstGauge::new(v)));
        self.family((name, help), samples, MetricType::Gauge)
    }

    fn counters<L: EncodeLabelSet, V: EncodeCounterValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        let samples = samples.into_iter().map(|(l, v)| (l, ConstCounter::new(v)));
        self.family((name, help), samples, MetricType::Counter)
    }

    fn family<L: EncodeLabelSet, M: EncodeMetric>(
        &mut self,
        (name, help): (&str, &str),
        samples: impl Iterator<Item = (L, M)>,
        kind: MetricType,
    ) -> fmt::Result {
        let mut to = self.0.encode_descriptor(name, help, None, kind)?;
        for (labels, value) in samples {
            value.encode(to.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_does_not_run_yet_has_every_name_and_no_group() {
        let mut registry = Registry::default();
        Metrics::register(&mut registry);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.contains("# TYPE muster_group_leads gauge"), "{text}");
        assert!(text.contains("muster_edge_reports_shed_total 0"), "{text}");
        assert!(!text.contains("group="), "{text}");
    }
}
