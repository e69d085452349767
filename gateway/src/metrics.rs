//! What the gateway counts. Each counter is one atomic, looked up by nobody on the hot path.

use latency::Latency;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::api_metrics::ApiMetrics;

type Labels = [(&'static str, &'static str); 1];

/// All metrics of one gateway. Cloning shares them.
#[derive(Clone, Debug)]
pub struct Metrics {
    check_ins: Family<Labels, Counter>,
    /// Check-ins answered from memory.
    pub memory: Counter,
    /// Check-ins that were reported to a leader.
    pub reported: Counter,
    /// Retries answered with the stored answer.
    pub retried: Counter,
    /// Messages that were merged into a later one of their agent.
    pub merged: Counter,
    refusals: Family<Labels, Counter>,
    /// Refused, by reason.
    pub refused: Refused,
    connections: Family<Labels, Gauge>,
    /// Open connections that speak HTTP.
    pub http_connections: Gauge,
    /// Open connections that speak WebSocket.
    pub ws_connections: Gauge,
    /// Bytes of messages being received and handled.
    pub in_flight_bytes: Gauge,
    /// Sessions in memory.
    pub sessions: Gauge,
    /// Reports that are under way to leaders.
    pub reports_in_flight: Gauge,
    /// Batches of handed-on sessions of which the leaders are still to be told.
    pub handed_on: Gauge,
    /// Sessions let go because another gateway serves their agents now.
    pub moved: Counter,
    /// Orders to WebSocket connections that had too many waiting. The pending bit stays.
    pub orders_dropped: Counter,
    /// Sessions given up because the table was full.
    pub evicted: Counter,
    /// Agents asked for because their leader had something for them.
    pub pushes: Counter,
    /// Offers not written because their grant had run out.
    pub grants_expired: Counter,
    /// Answers not written because they were over the limit.
    pub oversized_answers: Counter,
    /// Requests whose header named another uid than their body.
    pub uid_mismatches: Counter,
    /// WebSocket connections dropped because the peer was silent.
    pub silent: Counter,
    /// WebSocket connections closed so that they move to another gateway.
    pub rebalanced: Counter,
    /// Connections dropped because the peer took no bytes.
    pub slow: Counter,
    /// Times that accepting stopped until a connection had gone.
    pub accepting_paused: Counter,
    /// Collectors' own metrics.
    pub exports: Exports,
    pub log_exports: Exports,
    /// Round trips to leaders. Check-ins answered from memory are not timed.
    pub report_duration: Latency,
    /// Operator calls.
    pub api: ApiMetrics,
}

/// Requests with one signal. Each has exactly one of the first six outcomes.
#[derive(Clone, Debug)]
pub struct Exports {
    outcomes: Family<Labels, Counter>,
    pub accepted: Counter,
    /// Answered 200 and dropped, because of load.
    pub shed: Counter,
    /// With a resource that is not a collector with a uid.
    pub unidentified: Counter,
    pub unauthorised: Counter,
    pub malformed: Counter,
    pub too_large: Counter,
    /// Accepted samples that reached no node.
    pub undelivered: Counter,
    /// Requests that the forwarding backend accepted.
    pub forwarded: Counter,
    /// Requests that did not fit in the forwarding queue, or that the backend did not accept.
    pub unforwarded: Counter,
}

impl Default for Exports {
    fn default() -> Self {
        let outcomes = Family::<Labels, Counter>::default();
        let outcome = |value| outcomes.get_or_create_owned(&[("outcome", value)]);
        Exports {
            accepted: outcome("accepted"),
            shed: outcome("shed"),
            unidentified: outcome("unidentified"),
            unauthorised: outcome("unauthorised"),
            malformed: outcome("malformed"),
            too_large: outcome("too_large"),
            undelivered: Counter::default(),
            forwarded: Counter::default(),
            unforwarded: Counter::default(),
            outcomes,
        }
    }
}

/// Why something was refused.
#[derive(Clone, Debug)]
pub struct Refused {
    /// Missing or unknown token.
    pub unauthorised: Counter,
    /// Foreign Host or Origin.
    pub foreign: Counter,
    /// Not a message, or one over a limit of structure.
    pub malformed: Counter,
    /// Over the size limit.
    pub too_large: Counter,
    /// A request header over the size limit (HTTP/1.1; HTTP/2 answers 431 where nobody can count).
    pub header: Counter,
    /// A body in an encoding other than gzip and identity.
    pub encoding: Counter,
    /// A body or WebSocket message too slow, or not there in time.
    pub late: Counter,
    /// A body that broke off.
    pub broken: Counter,
    /// Too many agents on one WebSocket connection.
    pub agents: Counter,
    /// Over the global budget of bytes.
    pub bytes: Counter,
    /// Over the limit of reports in flight.
    pub reports: Counter,
    /// Over the limit of connections.
    pub connections: Counter,
    /// Too many messages of one agent at a time.
    pub queue: Counter,
    /// No leader.
    pub unavailable: Counter,
    /// The leader sheds load.
    pub overloaded: Counter,
    /// The part of `unavailable` for which the leader did not answer in time. Not exposed.
    pub timed_out: Counter,
}

// === impl Refused ===

impl Refused {
    /// Agents that were told to come back later, for there was too much to do.
    pub fn for_load(&self) -> u64 {
        let counters = [
            &self.bytes,
            &self.reports,
            &self.queue,
            &self.connections,
            &self.overloaded,
            &self.timed_out,
        ];
        counters.into_iter().map(Counter::get).sum()
    }
}

// === impl Metrics ===

impl Metrics {
    /// Registers everything, under `muster_gateway_` and `muster_api_`.
    #[expect(clippy::too_many_lines, reason = "a list of metrics")]
    pub fn register(&self, registry: &mut Registry) {
        self.api.register(registry);
        self.report_duration.register(registry);
        let registry = registry.sub_registry_with_prefix("muster_gateway");
        registry.register(
            "check_ins",
            "Agent messages, by outcome",
            self.check_ins.clone(),
        );
        registry.register("refused", "Refusals, by reason", self.refusals.clone());
        registry.register("connections", "Open connections", self.connections.clone());
        registry.register(
            "in_flight_bytes",
            "Bytes of messages being handled",
            self.in_flight_bytes.clone(),
        );
        registry.register("sessions", "Sessions in memory", self.sessions.clone());
        registry.register(
            "reports_in_flight",
            "Reports in flight to leaders",
            self.reports_in_flight.clone(),
        );
        registry.register(
            "handed_on_queued",
            "Batches of handed-over sessions not yet reported to leaders",
            self.handed_on.clone(),
        );
        registry.register(
            "exports",
            "Requests with collectors' own metrics, by outcome",
            self.exports.outcomes.clone(),
        );
        registry.register(
            "log_exports",
            "Requests with collectors' own logs, by outcome",
            self.log_exports.outcomes.clone(),
        );
        let counters = [
            (
                "samples_dropped",
                "Samples of collectors' own metrics and logs that reached no node",
                &self.exports.undelivered,
            ),
            (
                "exports_forwarded",
                "Metrics requests that the forwarding backend accepted",
                &self.exports.forwarded,
            ),
            (
                "exports_not_forwarded",
                "Metrics requests dropped because the forwarding backend was slow or failed",
                &self.exports.unforwarded,
            ),
            (
                "sessions_evicted",
                "Sessions evicted because the table was full",
                &self.evicted,
            ),
            (
                "sessions_moved",
                "Sessions released because their agents moved to another gateway",
                &self.moved,
            ),
            (
                "orders_dropped",
                "Commands dropped because a WebSocket connection had a full queue",
                &self.orders_dropped,
            ),
            (
                "pushes",
                "Requests made for agents because their leader had a pending update",
                &self.pushes,
            ),
            (
                "grants_expired",
                "Offers dropped because their grant had expired",
                &self.grants_expired,
            ),
            (
                "oversized_answers",
                "Responses dropped for exceeding the size limit",
                &self.oversized_answers,
            ),
            (
                "uid_mismatches",
                "Requests whose header and body had different UIDs",
                &self.uid_mismatches,
            ),
            (
                "silent_connections",
                "WebSocket connections dropped after a read timeout",
                &self.silent,
            ),
            (
                "rebalanced_connections",
                "WebSocket connections closed to move them to another gateway",
                &self.rebalanced,
            ),
            (
                "slow_connections",
                "Connections dropped after a write timeout",
                &self.slow,
            ),
            (
                "accepting_paused",
                "Times that accepting was paused at the connection limit",
                &self.accepting_paused,
            ),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        let check_ins = Family::<Labels, Counter>::default();
        let path = |value| check_ins.get_or_create_owned(&[("path", value)]);
        let refusals = Family::<Labels, Counter>::default();
        let connections = Family::<Labels, Gauge>::default();
        let transport = |value| connections.get_or_create_owned(&[("transport", value)]);
        Metrics {
            memory: path("memory"),
            reported: path("reported"),
            retried: path("retry"),
            merged: path("merged"),
            refused: Refused::of(&refusals),
            http_connections: transport("http"),
            ws_connections: transport("websocket"),
            in_flight_bytes: Gauge::default(),
            sessions: Gauge::default(),
            reports_in_flight: Gauge::default(),
            handed_on: Gauge::default(),
            moved: Counter::default(),
            orders_dropped: Counter::default(),
            evicted: Counter::default(),
            pushes: Counter::default(),
            grants_expired: Counter::default(),
            oversized_answers: Counter::default(),
            uid_mismatches: Counter::default(),
            silent: Counter::default(),
            rebalanced: Counter::default(),
            slow: Counter::default(),
            accepting_paused: Counter::default(),
            exports: Exports::default(),
            log_exports: Exports::default(),
            report_duration: Latency::new(
                "muster_gateway_report_duration_seconds",
                "Time from sending a report to its partition leader until the response or failure",
            ),
            api: ApiMetrics::default(),
            check_ins,
            refusals,
            connections,
        }
    }
}

// === impl Refused ===

impl Refused {
    fn of(family: &Family<Labels, Counter>) -> Self {
        let reason = |value| family.get_or_create_owned(&[("reason", value)]);
        Refused {
            unauthorised: reason("unauthorised"),
            foreign: reason("foreign"),
            malformed: reason("malformed"),
            too_large: reason("too_large"),
            header: reason("header"),
            encoding: reason("encoding"),
            late: reason("late"),
            broken: reason("broken"),
            agents: reason("agents"),
            bytes: reason("bytes"),
            reports: reason("reports"),
            connections: reason("connections"),
            queue: reason("queue"),
            unavailable: reason("unavailable"),
            overloaded: reason("overloaded"),
            timed_out: Counter::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_prints_every_metric_with_its_labels() {
        let metrics = Metrics::default();
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        metrics.memory.inc();
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(
            text.contains("muster_gateway_check_ins_total{path=\"memory\"} 1"),
            "{text}"
        );
        assert!(
            text.contains("muster_gateway_refused_total{reason=\"bytes\"} 0"),
            "{text}"
        );
        assert!(
            text.contains("muster_gateway_connections{transport=\"websocket\"} 0"),
            "{text}"
        );
    }
}
