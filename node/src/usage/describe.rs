//! Agents' usage as the API shows it, with the reason where there is none.

use std::collections::HashMap;
use std::sync::Arc;

use fleet::usage::Usage;
use fleet::usage::components::{Kind, Rates};
use otelconfig::add::telemetry::{DEFAULT_INTERVAL_MS, Silence, why_ignored, why_silent};
use otelconfig::value::Value;
use partition::client::Query;
use partition::client::agents::merged_effective;
use partition::ledger::now_ms;
use partition::{Partition, Usages};
use proto::api::{self, NoUsageReason};
use proto::store::Link;
use proto::uid::Uid;
use proto::wire::Encoded;
use state::inventory::Row;

use super::queries::live_series;

/// Added to the export interval before an export counts as missing: the time to apply a config and start.
const START_MS: u64 = 10_000;

/// The usage of those of these agents that the partition has.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Describe {
    pub uids: Vec<Uid>,
    /// With the whole history, the components and the stored losses.
    pub in_full: bool,
}

partition::client::register!(Describe, "describe_usage");

impl Query for Describe {
    type Reply = Vec<(Uid, Encoded<api::AgentUsageDetail>)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let now_ms = now_ms();
        let described: Vec<_> = {
            let (columns, usages) = (partition.index().read(), partition.usages());
            let rows = self.uids.iter().filter_map(|uid| columns.agent(uid));
            rows.map(|row| (row.uid, self.describe(row, &usages, now_ms)))
                .collect()
        };
        // Configs are on disk, so they are read without the locks, and once for all agents that share one.
        let mut readers = HashMap::new();
        let explain = |(uid, (mut detail, absence)): (Uid, (api::AgentUsageDetail, _))| {
            if self.in_full
                && let Ok(Some((_, agent))) = partition.agent(uid)
            {
                detail.losses = state::account::losses(&agent);
            }
            let (reason, text) = match absence {
                None => return (uid, detail),
                Some(Absence::Known(reason, text)) => (reason, text.to_owned()),
                Some(Absence::SeeConfig {
                    config,
                    since_ms,
                    is_report_only,
                }) => {
                    let reader = readers
                        .entry(config)
                        .or_insert_with(|| reader(partition, uid));
                    let since_ms = since_ms.max(partition.usage_since_ms());
                    reader.reason(now_ms.saturating_sub(since_ms), is_report_only)
                }
            };
            let usage = detail.usage.get_or_insert_default();
            (usage.reason, usage.reason_text) = (reason.into(), text);
            (uid, detail)
        };
        described
            .into_iter()
            .map(explain)
            .map(|(uid, detail)| (uid, Encoded(detail)))
            .collect()
    }
}

impl Describe {
    fn describe(
        &self,
        row: &Row,
        usages: &Usages,
        now_ms: u64,
    ) -> (api::AgentUsageDetail, Option<Absence>) {
        let (family, role) = row.owner().unwrap_or_default();
        let live = live_series(usages, row, now_ms);
        let history = match usages.series(row.uid) {
            None => Vec::new(),
            Some(series) if self.in_full => series.history().map(interval).collect(),
            Some(series) => series.recent().map(interval).collect(),
        };
        let components = live.filter(|_| self.in_full);
        let (components, omitted_components) =
            components.map_or_else(Default::default, |(series, _)| series.components());
        let detail = api::AgentUsageDetail {
            usage: Some(api::AgentUsage {
                uid: row.uid.to_string(),
                name: row.name(),
                family: family.to_owned(),
                role: role.to_owned(),
                current: live.map(|(_, current)| interval(current)),
                history,
                connection: control::typed::connection(row.link).into(),
                delivery_status: Some(super::delivery::status(usages, row, now_ms)),
                ..Default::default()
            }),
            components: components.into_iter().map(component).collect(),
            omitted_components,
            outliers: Vec::new(),
            losses: Vec::new(),
        };
        (detail, live.is_none().then(|| Absence::of(row, usages)))
    }
}

/// Why an agent has no usage, as far as its row tells.
enum Absence {
    Known(NoUsageReason, &'static str),
    SeeConfig {
        /// Equal for agents with the same effective config.
        config: Arc<str>,
        /// When it connected or was last offered a config.
        since_ms: u64,
        is_report_only: bool,
    },
}

impl Absence {
    fn of(row: &Row, usages: &Usages) -> Absence {
        if row.link != Link::Connected {
            Absence::Known(NoUsageReason::NotConnected, "the agent is not connected")
        } else if row.stopped {
            let text = "its collector is stopped: start it with `muster agents start`";
            Absence::Known(NoUsageReason::NotRunning, text)
        } else if usages.has_wrong_token(row.uid) {
            let text = "its exports carry a token that it did not enrol with: give the collector the Supervisor's token";
            Absence::Known(NoUsageReason::WrongToken, text)
        } else {
            let offered_ms = row.delivery.as_ref().map_or(0, |offer| offer.offered_ms);
            Absence::SeeConfig {
                config: row.effective.clone(),
                since_ms: offered_ms.max(row.link_since_ms),
                is_report_only: row.is_report_only(),
            }
        }
    }
}

/// What an effective config says about own metrics.
enum Reader {
    Unknown,
    Silent(Silence),
    Every { interval_ms: u64 },
}

impl Reader {
    fn reason(&self, waited_ms: u64, is_report_only: bool) -> (NoUsageReason, String) {
        let fix = "add what `muster supervisor-config --for extension` prints to its config";
        match *self {
            Reader::Silent(Silence::NoReader | Silence::EndpointNotSet) if is_report_only => (
                NoUsageReason::NotConfigured,
                format!("its config has no reader for own metrics: {fix}"),
            ),
            Reader::Silent(Silence::OwnInstanceId) if is_report_only => (
                NoUsageReason::OwnInstanceId,
                format!("its metrics need its opamp extension's instance_uid as service.instance.id: {fix}"),
            ),
            Reader::Unknown => (
                NoUsageReason::ConfigUnknown,
                "no metrics arrive, and the agent reports no effective config that would show why".to_owned(),
            ),
            Reader::Silent(silence @ (Silence::LevelNone | Silence::Views)) => (NoUsageReason::Disabled, silence.to_string()),
            Reader::Silent(silence @ Silence::OwnInstanceId) => (NoUsageReason::OwnInstanceId, silence.to_string()),
            Reader::Silent(silence) => (NoUsageReason::NotConfigured, silence.to_string()),
            Reader::Every { interval_ms } if waited_ms < interval_ms.saturating_add(START_MS) => (
                NoUsageReason::Waiting,
                format!("waiting for its first export, which is due every {} s", interval_ms.div_ceil(1000)),
            ),
            Reader::Every { .. } => (
                NoUsageReason::NotArriving,
                "its config has a reader for own metrics, but none arrive: check that the reader's endpoint is Muster, and look for TLS or token errors in the collector's log".to_owned(),
            ),
        }
    }
}

fn reader(partition: &Partition, uid: Uid) -> Reader {
    let Some(config) = effective_config(partition, uid) else {
        return Reader::Unknown;
    };
    if let Some(silence) = why_silent(&config).or_else(|| why_ignored(&config, &uid.to_string())) {
        return Reader::Silent(silence);
    }
    let readers = config.at(&["service", "telemetry", "metrics", "readers"]);
    let readers = readers.and_then(Value::as_list).into_iter().flatten();
    let intervals = readers.filter_map(|reader| match reader.at(&["periodic", "interval"])? {
        Value::Int(ms) => u64::try_from(*ms).ok(),
        _ => None,
    });
    let interval_ms = intervals.max().unwrap_or(DEFAULT_INTERVAL_MS);
    Reader::Every { interval_ms }
}

/// None if the agent reports none, or it cannot be read.
fn effective_config(partition: &Partition, uid: Uid) -> Option<Value> {
    let (_, agent) = partition.agent(uid).ok()??;
    let effective = agent.effective.filter(|config| !config.files.is_empty())?;
    merged_effective(partition, &effective)
}

fn interval(usage: Usage) -> api::UsageInterval {
    api::UsageInterval {
        from_ms: usage.from_ms,
        to_ms: usage.to_ms,
        started_ms: usage.started_ms,
        cpu_cores: usage.cpu_cores,
        rss_bytes: usage.rss_bytes,
        accepted: usage.accepted,
        refused: usage.refused,
        sent: usage.sent,
        failed: usage.failed,
        queue_fill: usage.queue_fill,
        bytes: usage.bytes,
    }
}

pub fn component_kind(kind: Kind) -> api::UsageComponentKind {
    match kind {
        Kind::Receiver => api::UsageComponentKind::Receiver,
        Kind::Processor => api::UsageComponentKind::Processor,
        Kind::Exporter => api::UsageComponentKind::Exporter,
    }
}

pub fn component(rates: Rates) -> api::ComponentUsage {
    api::ComponentUsage {
        kind: component_kind(rates.key.kind).into(),
        id: rates.key.id,
        signal: rates.key.signal.name().to_owned(),
        incoming: rates.incoming,
        outgoing: rates.outgoing,
        failed: rates.failed,
        queue_fill: rates.queue_fill,
        bytes: rates.bytes,
    }
}
