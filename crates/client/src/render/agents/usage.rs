//! Collectors' resource use and data flow.

pub use primitives::wording::{byte_rate, rate};
use proto::api::{self, UsageComponentKind, UsageInterval, UsageMetric};

use crate::render::agents::delivery;
use crate::render::table::{facts, table};
use crate::render::text::{age, assignment, clean, plural, thousands, timestamp};
use crate::render::{Style, Tone};

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub const NOT_COUNTED: &str = "not counted; set `telemetry: {bytes: true}` in the family";

pub fn counts_bytes(agent: &api::AgentUsage) -> bool {
    agent.current.is_some_and(|now| now.bytes.is_some())
}

pub fn has_bytes_column(response: &api::ListTopAgentsResponse, by: UsageMetric) -> bool {
    by == UsageMetric::Bytes || response.agents.iter().any(counts_bytes)
}

/// The TREND column plots the metric that the table is sorted `by`.
pub fn top(response: &api::ListTopAgentsResponse, by: UsageMetric, style: &Style) -> String {
    let mut headers = vec![
        "NAME",
        "ROLE",
        ">CPU",
        ">MEMORY",
        ">IN/S",
        ">OUT/S",
        ">FAILED/S",
        ">QUEUE",
    ];
    let has_bytes = has_bytes_column(response, by);
    headers.extend(has_bytes.then_some(">BYTES/S"));
    headers.push("TREND");
    // A server before 0.6.0 sends no status.
    let has_status = (response.agents.iter()).any(|it| it.delivery_status.is_some());
    headers.extend(has_status.then_some("DELIVERY"));
    headers.extend(style.wide.then_some("UID"));
    let row = |agent: &api::AgentUsage| {
        let now = agent.current.unwrap_or_default();
        let mut row = vec![
            clean(&agent.name),
            assignment(&agent.family, &agent.role, 0),
            cores(now.cpu_cores),
            bytes(now.rss_bytes as f64),
            rate(now.accepted),
            rate(now.sent),
            rate(now.failed),
            percent(now.queue_fill),
        ];
        row.extend(has_bytes.then(|| byte_rate(now.bytes)));
        row.push(sparkline(&agent.history, |interval| value(interval, by)));
        let status = agent.delivery_status.as_ref();
        row.extend(has_status.then(|| status.map_or("-", |it| delivery::label(it).1).to_owned()));
        row.extend(style.wide.then(|| clean(&agent.uid)));
        row
    };
    table(&headers, response.agents.iter().map(row))
}

pub fn outliers(response: &api::ListOutliersResponse, style: &Style) -> String {
    if response.outliers.is_empty() {
        return format!(
            "no outliers among {}\n",
            plural(response.compared, "compared agent")
        );
    }
    let mut headers = vec!["NAME", "PEERS", ">USES", ">EXPECTED", ">IN/S", "FINDING"];
    headers.extend(style.wide.then_some("UID"));
    let row = |outlier: &api::UsageOutlier| {
        let agent = outlier.agent.clone().unwrap_or_default();
        let amount = if outlier.metric() == UsageMetric::Cpu {
            cores
        } else {
            bytes
        };
        let mut row = vec![
            clean(&agent.name),
            clean(&outlier.peer_group),
            amount(outlier.value),
            amount(outlier.expected),
            rate(outlier.throughput),
            clean(&outlier.explanation),
        ];
        row.extend(style.wide.then(|| clean(&agent.uid)));
        row
    };
    table(&headers, response.outliers.iter().map(row))
}

/// The output of `agents usage`.
pub fn detail(response: &api::AgentUsageDetail, style: &Style) -> String {
    metrics(response, style) + &losses(response)
}

fn losses(response: &api::AgentUsageDetail) -> String {
    if response.losses.is_empty() {
        return String::new();
    }
    let losses = response.losses.iter().rev();
    let rows = losses.map(|it| {
        vec![
            timestamp(it.from_ms),
            timestamp(it.to_ms),
            clean(&it.summary),
        ]
    });
    format!("\n{}", table(&["FROM", "TO", "LOSS"], rows))
}

fn outlier_lines(response: &api::AgentUsageDetail, style: &Style) -> String {
    let line = |it: &api::UsageOutlier| {
        style.paint(Tone::Bad, &format!("Outlier: {}", clean(&it.explanation))) + "\n"
    };
    response.outliers.iter().map(line).collect()
}

fn metrics(response: &api::AgentUsageDetail, style: &Style) -> String {
    let Some(usage) = &response.usage else {
        return String::new();
    };
    let Some(now) = &usage.current else {
        return format!("No metrics: {}\n", clean(&usage.reason_text));
    };
    let line = |of: fn(&UsageInterval) -> f64, show: fn(f64) -> String, unit: &str| {
        let line = sparkline(&usage.history, |it| Some(of(it)));
        format!("{line}  {}{unit}", show(of(now)))
    };
    let since_ms = usage
        .history
        .first()
        .map_or(now.from_ms, |first| first.from_ms);
    let span = age(now.to_ms.saturating_sub(since_ms));
    let volume = now.bytes.map_or(NOT_COUNTED.to_owned(), |_| {
        let line = sparkline(&usage.history, |it| it.bytes);
        format!("{line}  {}/s", byte_rate(now.bytes))
    });
    let mut text = facts([
        (
            "Delivery",
            delivery::describe(usage.delivery_status.as_ref(), style),
        ),
        ("CPU", line(|i| i.cpu_cores, cores, "")),
        ("Memory", line(|i| i.rss_bytes as f64, bytes, "")),
        ("Accepted", line(|i| i.accepted, rate, "/s")),
        ("Refused", line(|i| i.refused, rate, "/s")),
        ("Sent", line(|i| i.sent, rate, "/s")),
        ("Failed", line(|i| i.failed, rate, "/s")),
        ("Queue", line(|i| i.queue_fill, percent, "")),
        ("Bytes", volume),
        (
            "History",
            format!("{span}; last export {} ago", style.age(now.to_ms)),
        ),
    ]);
    text += &outlier_lines(response, style);
    if !response.components.is_empty() {
        text += &format!("\n{}", components(&response.components));
    }
    if response.omitted_components > 0 {
        let omitted = plural(response.omitted_components.into(), "more component");
        text += &format!("and {omitted}\n");
    }
    text
}

/// The section of `agents get`: the current figures and the components that fail, or with `-o wide` the [`detail`].
pub fn section(response: &api::AgentUsageDetail, style: &Style) -> String {
    let current = response.usage.as_ref().and_then(|it| it.current);
    let Some(now) = current.filter(|_| !style.wide) else {
        return style.sections([("Usage", detail(response, style))]);
    };
    let [accepted, refused, sent, failed] =
        [now.accepted, now.refused, now.sent, now.failed].map(rate);
    let mut text = format!(
        "Records a second: {accepted} accepted, {refused} refused, {sent} sent, {failed} failed\n\
         CPU {}, memory {}, queue {}; measured {} ago\n",
        cores(now.cpu_cores),
        bytes(now.rss_bytes as f64),
        percent(now.queue_fill),
        style.age(now.to_ms)
    );
    text += &outlier_lines(response, style);
    let mut failing = response.components.clone();
    failing.retain(|it| it.failed > 0.0);
    if !failing.is_empty() {
        text += &components(&failing);
    }
    style.sections([("Usage", text + &losses(response))])
}

fn components(all: &[api::ComponentUsage]) -> String {
    let mut headers = vec![
        "KIND",
        "COMPONENT",
        "SIGNAL",
        ">IN/S",
        ">OUT/S",
        ">FAILED/S",
        ">QUEUE",
    ];
    let has_bytes = all.iter().any(|it| it.bytes.is_some());
    headers.extend(has_bytes.then_some(">BYTES/S"));
    let row = |it: &api::ComponentUsage| {
        let mut row = component(it);
        row.extend(has_bytes.then(|| match it.kind() {
            UsageComponentKind::Exporter => byte_rate(it.bytes),
            _ => "-".to_owned(),
        }));
        row
    };
    table(&headers, all.iter().map(row))
}

fn component(component: &api::ComponentUsage) -> Vec<String> {
    let (kind, queue) = match component.kind() {
        UsageComponentKind::Receiver => ("receiver", None),
        UsageComponentKind::Processor => ("processor", None),
        UsageComponentKind::Exporter => ("exporter", Some(percent(component.queue_fill))),
        UsageComponentKind::Unspecified => ("-", None),
    };
    vec![
        kind.to_owned(),
        clean(&component.id),
        clean(&component.signal),
        rate(component.incoming),
        rate(component.outgoing),
        rate(component.failed),
        queue.unwrap_or_else(|| "-".to_owned()),
    ]
}

fn value(interval: &UsageInterval, metric: UsageMetric) -> Option<f64> {
    Some(match metric {
        UsageMetric::Unspecified | UsageMetric::Cpu => interval.cpu_cores,
        UsageMetric::Memory => interval.rss_bytes as f64,
        UsageMetric::Throughput => interval.accepted,
        UsageMetric::Failed => interval.failed,
        UsageMetric::Queue => interval.queue_fill,
        UsageMetric::Bytes => interval.bytes?,
    })
}

/// One bar for each interval, scaled from zero to the highest value. An unknown value leaves a gap.
fn sparkline(history: &[UsageInterval], of: impl Fn(&UsageInterval) -> Option<f64>) -> String {
    let highest = history
        .iter()
        .filter_map(&of)
        .fold(f64::MIN_POSITIVE, f64::max);
    let bar = |value: f64| BARS[(value / highest * 7.0).round().clamp(0.0, 7.0) as usize];
    history.iter().map(|it| of(it).map_or(' ', bar)).collect()
}

/// Formats CPU use in millicores, as Kubernetes does.
fn cores(cores: f64) -> String {
    format!("{:.0}m", cores * 1000.0)
}

fn bytes(bytes: f64) -> String {
    format!(
        "{} MiB",
        thousands((bytes / f64::from(1 << 20)).round() as u64)
    )
}

fn percent(share: f64) -> String {
    format!("{:.0}%", share * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparklines_start_at_zero() {
        let line = |values: &[f64]| {
            let interval = |&sent| UsageInterval {
                sent,
                ..Default::default()
            };
            sparkline(&values.iter().map(interval).collect::<Vec<_>>(), |i| {
                Some(i.sent)
            })
        };
        assert_eq!(line(&[0.0, 40.0, 69.0, 70.0]), "▁▅██");
        assert_eq!(line(&[0.0, 0.0]), "▁▁");
    }

    #[test]
    fn small_rates_stay_visible() {
        assert_eq!(
            [0.0, 0.02, 2.54, 12_345.6].map(rate),
            ["0", "<0.1", "2.5", "12,346"]
        );
    }

    #[test]
    fn unknown_bytes_are_not_zero() {
        let values = [None, Some(0.0), Some(1_536.0), Some(3e7)];
        assert_eq!(values.map(byte_rate), ["?", "0 B", "1.5 KiB", "29 MiB"]);
        let history = values.map(|bytes| UsageInterval {
            bytes,
            ..Default::default()
        });
        assert_eq!(sparkline(&history, |it| it.bytes), " ▁▁█");
    }

    #[test]
    fn losses_are_shown_without_current_usage() {
        let summary = "otlp_http dropped 775 logs in a restart";
        let response = api::AgentUsageDetail {
            usage: Some(api::AgentUsage::default()),
            losses: vec![api::Loss {
                summary: summary.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let shown = detail(&response, &Style::default());
        assert!(
            shown.starts_with("No metrics") && shown.contains(summary),
            "{shown}"
        );
    }
}
