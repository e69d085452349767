//! The output of `muster plans`.

use proto::api;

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
            let mut waves = waves(plan);
            waves.extend(plan.implicit_last_wave.then(|| "rest".to_owned()));
            let mut row = vec![
                clean(&plan.name),
                or_dash(&waves.join(" → ")),
                roles(plan.interleave).to_owned(),
                or_dash(&plan.on_stop),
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
        let timeout = primitives::duration::duration_text(plan.drain_timeout_ms);
        text += &format!("an offer waits up to {timeout} for a backlog to drain\n");
    }
    for (index, wave) in waves(plan).iter().enumerate() {
        let gate = plan.gates.get(index).map(|gate| clean(gate));
        let gate = gate.unwrap_or_default();
        text += &format!("  wave {}: {wave}; {gate}\n", index + 1);
    }
    if plan.implicit_last_wave {
        let last = plan.waves.len();
        text += &format!(
            "  wave {}: all remaining agents, with the settings of wave {last}\n",
            last + 1
        );
    }
    text + &format!("when a gate fails: {}\n", clean(&plan.on_stop))
}

fn waves(plan: &api::Plan) -> Vec<String> {
    let waves = plan.waves.iter().enumerate();
    waves
        .map(|(at, wave)| clean(wave) + &scope(plan.wave_specs.get(at)))
        .collect()
}

/// The grouping, selector and zone of a wave, such as " in zone eu-1". Empty if it has none.
pub fn scope(wave: Option<&api::WaveSpec>) -> String {
    let mut text = String::new();
    if let Some(wave) = wave.filter(|wave| wave.size.is_some() && !wave.group_by.is_empty()) {
        text += &format!(" by {}", clean(&wave.group_by));
    }
    if let Some(wave) = wave.filter(|wave| !wave.selector.is_empty()) {
        text += &format!(" where `{}`", clean(&wave.selector));
    }
    if let Some(wave) = wave.filter(|wave| !wave.zone.is_empty()) {
        text += &format!(" in zone {}", clean(&wave.zone));
    }
    text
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

    #[test]
    fn plan_detail_shows_its_gates() {
        let manual = api::Plan {
            name: "asks".into(),
            waves: vec!["1 soak 1s".into(), "100% soak 0s".into()],
            gates: vec![
                "99% converged, person `ben` passes".into(),
                "99% converged".into(),
            ],
            on_stop: "hold".into(),
            ..Default::default()
        };
        assert_eq!(
            plan(&manual, &Style::default()),
            "asks\nroles are updated one after the other\n  wave 1: 1 soak 1s; 99% converged, person `ben` passes\n  \
             wave 2: 100% soak 0s; 99% converged\nwhen a gate fails: hold\n"
        );
    }

    #[test]
    fn a_wave_shows_its_selector_and_zone() {
        let limited = api::Plan {
            waves: vec!["100% soak 1s".into()],
            wave_specs: vec![api::WaveSpec {
                selector: "region = eu".into(),
                zone: "eu-1".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let text = plan(&limited, &Style::default());
        let wave = "wave 1: 100% soak 1s where `region = eu` in zone eu-1;";
        assert!(text.contains(wave), "{text}");
    }

    #[test]
    fn plan_list_shows_waves_and_the_stop_action() {
        let careful = api::Plan {
            name: "careful".into(),
            waves: vec!["1 soak 2m".into(), "100 % soak 0s".into()],
            on_stop: "hold".into(),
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
NAME      WAVES                       ROLES                 ON STOP   URGENT   SOURCE
careful   1 soak 2m → 100 % soak 0s   one after the other   hold      -        -
quick     1 soak 2m → 100 % soak 0s   wave by wave          hold      yes      git
"
        );
        let wide = Style::wide();
        assert!(plans(&response, &wide).contains("0123456789ab"));
        let none = plans(&api::ListPlansResponse::default(), &wide);
        assert!(none.starts_with("no plans"), "{none}");
    }
}
