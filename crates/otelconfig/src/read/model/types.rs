//! What each component type does. A type that is not listed has no known traits, and as an exporter sends to a backend.

use self::Trait::*;
use super::id::canonical_type;
use super::{Kind, type_of};

/// The receiver and the exporter that do nothing.
pub const NOP: &str = "nop";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trait {
    /// It receives nothing, or discards what it gets.
    Inert,
    /// It writes records to the collector's own log.
    Prints,
    WritesFile,
    /// Its `endpoint` is an address to listen on. In other types, that is a target to connect to.
    Listens,
    /// Its port is a UDP port.
    Datagrams,
    /// Its `sending_queue` is on by default, and so is `retry_on_failure` unless it has [`OwnRetries`]. Other exporters may
    /// refuse to start with those keys.
    Queues,
    /// An exporter that sends each request from its queue as one OTLP request.
    SendsOtlp,
    /// It hands records to a vendor's client, which decides about their batches and retries.
    OwnRetries,
    /// It also retries what can never succeed, so without a time limit a few such requests stop its queue.
    RetriesRejections,
    /// It splits requests by access token before its queue, where batching would mix them again.
    SplitsByToken,
    /// It hands records to exporters of its own, which have queues but no counters.
    HandsOver,
    /// It remembers how far it has read, and takes a `storage` for that.
    KeepsPosition,
    /// The same, but only some collector versions take a `storage`.
    MayKeepPosition,
    /// A receiver with `retry_on_failure`.
    Retries,
    /// It keeps this in memory, so a restart loses it.
    Holds(&'static str),
    /// A processor that never changes a record.
    OnlyDelays,
    /// A processor that acknowledges records, and passes them on later.
    Buffers,
    /// A processor that exports by itself, so that nothing after it runs.
    EndsPipeline,
    /// A connector whose output is its input.
    Forwards,
}

/// What becomes of the records that an exporter gets, from the least to the most that is left of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Output {
    Discarded,
    Printed,
    File,
    /// They wait for a scraper.
    Served,
    /// They go to a backend, which the collector may have to wait for.
    Sent,
}

const INTERVAL: Trait = Holds("the current interval's metrics");

/// The table's names have no underscores, which newer releases add to the same types.
pub fn traits(kind: Kind, id: &str) -> &'static [Trait] {
    let name = &*canonical_type(kind, type_of(id));
    match kind {
        Kind::Receiver => of_receiver(name),
        Kind::Processor => of_processor(name),
        Kind::Exporter => of_exporter(name),
        Kind::Connector => of_connector(name),
        Kind::Extension => of_extension(name),
    }
}

fn of_receiver(name: &str) -> &'static [Trait] {
    match name {
        NOP => &[Inert],
        "filelog" | "journald" | "windowseventlog" => &[KeepsPosition, Retries],
        "otlpjsonfile" => &[KeepsPosition],
        "awscloudwatch" | "azureeventhub" | "k8sevents" | "k8sobjects" => &[MayKeepPosition],
        "statsd" => &[Listens, Datagrams, INTERVAL],
        "udplog" => &[Datagrams],
        "awsfirehose"
        | "awsxray"
        | "carbon"
        | "cloudflare"
        | "collectd"
        | "datadog"
        | "envoyals"
        | "faro"
        | "fluentforward"
        | "influxdb"
        | "jaeger"
        | "libhoney"
        | "loki"
        | "opencensus"
        | "otelarrow"
        | "otlp"
        | "prometheusremotewrite"
        | "sapm"
        | "signalfx"
        | "skywalking"
        | "splunkhec"
        | "webhookevent"
        | "zipkin" => &[Listens],
        _ => &[],
    }
}

fn of_processor(name: &str) -> &'static [Trait] {
    match name {
        "batch" | "queuebatch" => &[OnlyDelays, Buffers],
        "memorylimiter" => &[OnlyDelays],
        "cumulativetodelta" => &[Holds("the last value of each series")],
        "deltatocumulative" => &[Holds("running totals")],
        "groupbytrace" | "tailsampling" => &[Holds("open traces")],
        "interval" => &[INTERVAL],
        "remotetap" => &[Listens],
        "routing" => &[EndsPipeline],
        _ => &[],
    }
}

fn of_exporter(name: &str) -> &'static [Trait] {
    match name {
        NOP => &[Inert],
        "debug" | "logging" => &[Prints],
        "file" => &[WritesFile],
        "prometheus" => &[Listens],
        "loadbalancing" => &[HandsOver],
        "otlpgrpc" | "otlphttp" => &[Queues, SendsOtlp],
        "coralogix" | "kafka" => &[Queues],
        "clickhouse" | "zipkin" => &[Queues, RetriesRejections],
        "datadog" | "googlecloud" => &[Queues, OwnRetries],
        "signalfx" | "splunkhec" => &[Queues, SplitsByToken],
        _ => &[],
    }
}

fn of_connector(name: &str) -> &'static [Trait] {
    match name {
        "failover" | "forward" | "roundrobin" | "routing" => &[Forwards],
        "servicegraph" => &[Holds("unpaired spans")],
        "spanmetrics" => &[Holds("running totals")],
        _ => &[],
    }
}

fn of_extension(name: &str) -> &'static [Trait] {
    match name {
        "datadog" | "healthcheck" | "healthcheckv2" | "pprof" | "remotetap" | "zpages" => {
            &[Listens]
        }
        _ => &[],
    }
}

impl Kind {
    /// Whether the component of this kind with this ID has the trait.
    pub fn has(self, id: &str, wanted: Trait) -> bool {
        traits(self, id).contains(&wanted)
    }
}

impl Output {
    pub fn of(exporter: &str) -> Output {
        let output = traits(Kind::Exporter, exporter)
            .iter()
            .find_map(|it| match it {
                Trait::Inert => Some(Output::Discarded),
                Trait::Prints => Some(Output::Printed),
                Trait::WritesFile => Some(Output::File),
                Trait::Listens => Some(Output::Served),
                _ => None,
            });
        output.unwrap_or(Output::Sent)
    }
}
