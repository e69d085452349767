//! The output of `muster plans`.

use std::time::Duration;

use primitives::duration::duration_text;
use proto::api::size::Size;
use proto::api::{self, CheckKind, OnStop};
use proto::enums::words;

use crate::render::table::table;
use crate::render::text::{clean, or_dash, short};
use crate::render::{Style, Tone};

/// The SOURCE column appears only if some plan has a source, or with `-o wide`.
pub fn plans(response: &api::ListPlansResponse, style: &Style) -> String {
    if response.plans.is_empty() {
        return "no plans; the default waves are 1, 1 %, 10 %, 50 %, rest\n".to_owned();
    }
    let sources = style.wide || response.plans.iter().any(|plan| !plan.source.is_empty());
    let mut headers = vec!["NAME", "WAVES", "ROLES", "ON STOP", "URGENT"];
    headers.extend(sources.then_some("SOURCE"));
    headers.extend(style.wide.then_some("HASH"));
    table(
        &headers,
        response.plans.iter().map(|plan| {
            let mut waves = Vec::from_iter(plan.wave_specs.iter().map(wave));
            waves.extend(plan.implicit_last_wave.then(|| "rest".to_owned()));
            let mut row = vec![
                clean(&plan.name),
                or_dash(&waves.join(" → ")),
                roles(plan.interleave).to_owned(),
                on_stop(plan).to_owned(),
                if plan.urgent { "yes" } else { "-" }.to_owned(),
            ];
            row.extend(sources.then(|| or_dash(&plan.source)));
            row.extend(style.wide.then(|| short(&plan.hash)));
            row
        }),
    )
}

pub fn plan(plan: &api::Plan, style: &Style) -> String {
    let mut text = style.paint(Tone::Title, &clean(&plan.name));
    if plan.urgent {
        text += ", urgent";
    }
    text += &format!("\nroles are updated {}\n", roles(plan.interleave));
    if plan.drain_timeout_ms > 0 {
        let timeout = duration_text(plan.drain_timeout_ms);
        text += &format!("an offer waits up to {timeout} for a backlog to drain\n");
    }
    for (number, spec) in (1..).zip(&plan.wave_specs) {
        text += &format!("  wave {number}: {}; {}\n", wave(spec), gate(spec));
    }
    if plan.implicit_last_wave {
        let last = plan.wave_specs.len();
        text += &format!(
            "  wave {}: all remaining agents, with the settings of wave {last}\n",
            last + 1
        );
    }
    text + &format!("when a gate fails: {}\n", on_stop(plan))
}

/// For example, `10% soak 5m in zone eu-1`.
fn wave(wave: &api::WaveSpec) -> String {
    let soak = duration_text(wave.soak_ms);
    format!("{} soak {soak}{}", size(wave), scope(wave))
}

/// Empty for the implicit last wave.
pub fn size(wave: &api::WaveSpec) -> String {
    match wave.size.and_then(|it| it.size) {
        Some(Size::Count(count)) => count.to_string(),
        Some(Size::Percent(percent)) => format!("{percent}%"),
        None => String::new(),
    }
}

/// The grouping, selector and zone of a wave, such as " in zone eu-1". Empty if it has none.
pub fn scope(wave: &api::WaveSpec) -> String {
    let mut text = String::new();
    if wave.size.is_some() && !wave.group_by.is_empty() {
        text += &format!(" by {}", clean(&wave.group_by));
    }
    if !wave.selector.is_empty() {
        text += &format!(" where `{}`", clean(&wave.selector));
    }
    if !wave.zone.is_empty() {
        text += &format!(" in zone {}", clean(&wave.zone));
    }
    text
}

/// When a wave passes and when it stops.
pub fn gate(wave: &api::WaveSpec) -> String {
    use CheckKind::{Converged, Healthy, NoRestartLoop};
    let Some(gate) = &wave.gate else {
        return String::new();
    };

    let mut text = format!(
        "Passes once {}% have run the new config",
        gate.success_percent
    );
    if wave.soak_ms > 0 {
        let soak = Duration::from_secs(wave.soak_ms.div_ceil(1000));
        text += &format!(" for {}", humantime::format_duration(soak));
    }
    match gate.max_failures.and_then(|it| it.size) {
        Some(Size::Count(1)) => text += "; stops at the first failure",
        Some(Size::Count(limit)) => text += &format!("; stops at {limit} failures"),
        Some(Size::Percent(limit)) => text += &format!("; stops when {limit}% fail"),
        None => {}
    }

    // Every gate has these three.
    let checks = gate.checks.iter();
    for it in checks.filter(|it| !matches!(it.kind(), Converged | Healthy | NoRestartLoop)) {
        let rule = if it.observe {
            "is not enforced"
        } else {
            "must pass"
        };
        text += &format!(". Check {} {rule}", check(it));
    }
    text
}

/// A check's name as the server's messages have it, with its argument.
pub fn check(check: &api::Check) -> String {
    let name = match check.kind() {
        CheckKind::Resources => "resource regression".to_owned(),
        CheckKind::Manual => "person".to_owned(),
        CheckKind::Unspecified => "unknown".to_owned(),
        kind => words(kind),
    };
    match check.argument.as_str() {
        "" => name,
        argument => format!("{name} `{}`", clean(argument)),
    }
}

fn on_stop(plan: &api::Plan) -> &'static str {
    match plan.stop_action() {
        OnStop::Default => "first wave rolls back, later ones hold; crashes roll back all",
        OnStop::Hold => "hold",
        OnStop::RollBackWave => "roll back the wave",
        OnStop::RollBackAll => "roll back all",
        OnStop::Unspecified => "-",
    }
}

fn roles(interleave: bool) -> &'static str {
    if interleave {
        "wave by wave"
    } else {
        "one after the other"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(size: Size, soak_ms: u64, max_failures: Size) -> api::WaveSpec {
        api::WaveSpec {
            size: Some(api::Size { size: Some(size) }),
            soak_ms,
            gate: Some(api::Gate {
                success_percent: 99.0,
                max_failures: Some(api::Size {
                    size: Some(max_failures),
                }),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn two_waves() -> Vec<api::WaveSpec> {
        vec![
            spec(Size::Count(1), 120_000, Size::Count(1)),
            spec(Size::Percent(100.0), 0, Size::Percent(0.5)),
        ]
    }

    #[test]
    fn plan_detail_shows_its_gates() {
        let mut manual = api::Plan {
            name: "asks".into(),
            wave_specs: two_waves(),
            stop_action: OnStop::Hold.into(),
            ..Default::default()
        };
        let checks = [
            (CheckKind::Healthy, "", false),
            (CheckKind::Flow, "", true),
            (CheckKind::Manual, "sre", false),
        ];
        let checks = checks.map(|(kind, argument, observe)| api::Check {
            kind: kind.into(),
            argument: argument.into(),
            observe,
        });
        manual.wave_specs[1].gate.as_mut().unwrap().checks = checks.into();

        assert_eq!(
            plan(&manual, &Style::default()),
            "\
asks
roles are updated one after the other
  wave 1: 1 soak 2m; Passes once 99% have run the new config for 2m; stops at the first failure
  wave 2: 100% soak 0s; Passes once 99% have run the new config; stops when 0.5% fail. \
Check flow is not enforced. Check person `sre` must pass
when a gate fails: hold
"
        );
    }

    #[test]
    fn a_wave_shows_its_selector_and_zone() {
        let limited = api::WaveSpec {
            selector: "region = eu".into(),
            zone: "eu-1".into(),
            ..spec(Size::Percent(100.0), 1_000, Size::Count(1))
        };
        assert_eq!(
            wave(&limited),
            "100% soak 1s where `region = eu` in zone eu-1"
        );
    }

    #[test]
    fn plan_list_shows_waves_and_the_stop_action() {
        let careful = api::Plan {
            name: "careful".into(),
            wave_specs: two_waves(),
            stop_action: OnStop::Hold.into(),
            hash: "0123456789abcdef".into(),
            ..Default::default()
        };
        let urgent = api::Plan {
            name: "quick".into(),
            interleave: true,
            urgent: true,
            source: "git".into(),
            ..careful.clone()
        };
        let response = api::ListPlansResponse {
            plans: vec![careful, urgent],
        };
        assert_eq!(
            plans(&response, &Style::default()),
            "\
NAME      WAVES                      ROLES                 ON STOP   URGENT   SOURCE
careful   1 soak 2m → 100% soak 0s   one after the other   hold      -        -
quick     1 soak 2m → 100% soak 0s   wave by wave          hold      yes      git
"
        );
        let wide = Style::wide();
        assert!(plans(&response, &wide).contains("0123456789ab"));
        let none = plans(&api::ListPlansResponse::default(), &wide);
        assert!(none.starts_with("no plans"), "{none}");
    }
}
