//! The columns that judge an agent under an overlay: preview, compliance, certificate, leak report, recorder and gate.

use control::{certificate, compliance, leaks};
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;
use proto::api;
use sim::time::wall_ms;

use super::cases::parse_map;
use super::situation::{FAMILY, OVERLAY, Situation};
use super::{Answer, list_or};
use crate::standalone::host;

/// The length of the recorder's period, and of the waits before and after it.
const PERIOD_S: u64 = 12;

pub async fn answers(situation: &mut Situation<'_>) -> Vec<Answer> {
    let documents = situation.server().documents();
    if documents
        .head(OVERLAY)
        .is_none_or(|it| it.value.stable == 0)
    {
        let previews = situation.previews.iter().map(|it| ("preview", reach(it)));
        return previews
            .chain([("compliance", compliance(situation))])
            .collect();
    }
    let recorder = recorder(situation).await;
    let (compliance, leak_report) = (compliance(situation), leak_report(situation));
    // These three store revisions, so they come last. Only the gate's reaches a collector.
    let certificate = Box::pin(certificate(situation)).await;
    let preview = Box::pin(preview(situation)).await;
    let gate = Box::pin(gate(situation)).await;
    vec![
        ("preview", preview.unwrap_or_else(|why| why)),
        ("compliance", compliance),
        ("certificate", certificate.unwrap_or_else(|why| why)),
        ("leak report", leak_report),
        ("recorder", recorder),
        ("gate", gate.unwrap_or_else(|why| why)),
    ]
}

/// The previews of the steps' versions, and then of a next one with another pattern.
async fn preview(situation: &mut Situation<'_>) -> Result<String, String> {
    let patch = parse_map("sensitive: {patterns: [email, us-ssn]}");
    situation.apply_overlay(&patch).await?;
    let next = situation.preview_overlay().await?;
    let earlier = list_or("none", situation.previews.iter().map(reach));
    Ok(format!("{earlier}; next version: {}", reach(&next)))
}

fn reach(preview: &api::OverlayPreview) -> String {
    let mut parts = Vec::from_iter(preview.excluded.iter().map(|it| format!("excludes {it}")));
    for family in &preview.families {
        parts.push(match family.blocked.is_empty() {
            true => format!("changes {} of {}", family.changed, family.agents),
            false => "blocked".to_owned(),
        });
    }
    for group in &preview.escapes {
        parts.push(format!("misses {} ({:?})", group.agents, group.cause()));
    }
    parts.join(", ")
}

fn compliance(situation: &Situation<'_>) -> String {
    let selector = Selector::parse(&format!("host.name = {}", host(situation.subject.id))).unwrap();
    let mut parts = Vec::new();
    for rule in [OVERLAY, "policy/masked"] {
        let request = compliance::Request {
            selector: Some(selector.clone()),
            rule: rule.to_owned(),
            limit: 1,
            ..Default::default()
        };
        if let Ok(report) = compliance::compliance(&situation.server().cx, request) {
            parts.push(format!("{rule} {}", compliance_status(&report)));
        }
    }
    list_or("no rule", parts)
}

fn compliance_status(report: &compliance::Report) -> String {
    let counts = [
        (report.compliant, "compliant"),
        (report.violating, "violating"),
        (report.unknown, "unknown"),
        (report.absent, "absent"),
        (report.unaffected, "unaffected"),
        (report.excepted, "excepted"),
    ];
    let statuses = counts.iter().filter(|it| it.0 > 0);
    let mut text = list_or("not counted", statuses.map(|it| it.1.to_owned()));
    for (_, cause, _) in report.listed.values().flat_map(|it| &it.gaps) {
        text += &format!(" ({})", cause.name());
    }
    text
}

/// The subject's line in a new certificate. A version that only adds an exception gets one without changing any config.
async fn certificate(situation: &mut Situation<'_>) -> Result<String, String> {
    let unused = parse_map("{selector: app = none, reason: covers no agent, until: '2024-01-01'}");
    let existing = situation.overlay.get("exceptions").and_then(Value::as_list);
    let exceptions = [existing.unwrap_or_default(), &[Value::Map(unused)]].concat();
    let patch = Map::from([("exceptions".to_owned(), Value::List(exceptions))]);
    situation.apply_overlay(&patch).await?;
    let rollout = situation.complete(OVERLAY).await?;

    let view = situation.server().cx.control_ledger.view().unwrap();
    let text = certificate::read_lines(&view, &rollout.id, 0).unwrap();
    let text = text.ok_or("no certificate")?;
    let name = host(situation.subject.id);
    let line = text.lines().find(|it| it.contains(&name));
    let line: serde_json::Value = serde_json::from_str(line.ok_or("not listed")?).unwrap();
    let fields = [&line["kind"], &line["status"], &line["counts"]["status"]];
    Ok(Vec::from_iter(fields.iter().filter_map(|it| it.as_str())).join(", "))
}

fn leak_report(situation: &Situation<'_>) -> String {
    let (server, name) = (situation.server(), host(situation.subject.id));
    let request = leaks::Request {
        limit: 2,
        list_clean: true,
        ..Default::default()
    };
    let leaks = leaks::of(&server.cx, &server.documents(), OVERLAY, &request).unwrap();
    let status = match leaks.report.agents.iter().find(|it| it.name == name) {
        None => "not listed".to_owned(),
        Some(it) if it.matched > 0 || it.detail.is_empty() => it.status.name().to_owned(),
        // Advice follows the colon.
        Some(it) => format!(
            "{} ({})",
            it.status.name(),
            it.detail.split(": ").next().unwrap()
        ),
    };
    format!("{:?}; {status}", leaks.present.protection())
}

/// What the recorder has stored about both collectors, as the statement about a period without changes gives it.
async fn recorder(situation: &mut Situation<'_>) -> String {
    let since_ms = (wall_ms() / 1_000 + PERIOD_S) * 1_000;
    situation.run(3 * PERIOD_S).await;
    let request = leaks::Request {
        since_ms,
        until_ms: since_ms + PERIOD_S * 1_000,
        ..Default::default()
    };
    let server = situation.server();
    let statement =
        certificate::of_period(&server.cx, &server.documents(), OVERLAY, request, "auditor")
            .unwrap();
    let gaps = list_or("none", statement.causes.into_iter().map(|it| it.cause));
    format!(
        "{}; {} watched, {} masked, gaps: {gaps}",
        statement.headline.split(':').next().unwrap(),
        statement.watched,
        statement.masked
    )
}

/// The `leaks` check of a revision with which the subject exports matches.
async fn gate(situation: &mut Situation<'_>) -> Result<String, String> {
    situation.subject.matches_after_restart = true;
    let patch = parse_map("service: {telemetry: {logs: {level: warn}}}");
    situation.apply_config(&patch).await?;
    let rollout = situation.roll_out(FAMILY).await?;
    let waves = control::rollout::evidence::shown(&situation.server().cx, &rollout);
    let checks = waves.into_values().filter_map(|it| it.leaks);
    Ok(list_or("no check", checks.map(|it| outcome(&it))))
}

fn outcome(check: &api::CheckEvidence) -> String {
    let counts = [
        (check.failed, "failed"),
        (check.passed, "passed"),
        (check.idle, "idle"),
        (check.waiting, "waiting"),
        (check.no_baseline, "leaked before"),
        (check.no_samples, "without counts"),
    ];
    let counts = counts.iter().filter(|it| it.0 > 0);
    let counts = counts.map(|(agents, what)| format!("{agents} {what}"));
    format!("{:?} ({})", check.outcome(), list_or("no member", counts))
}
