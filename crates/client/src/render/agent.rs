//! The output of `muster agents get` and `agents history`.

use itertools::Itertools;
use proto::api;
use proto::enums::words;

use crate::render::agents::{delivery, health, last_seen};
use crate::render::beside::commands::for_condition;
use crate::render::health::{problems, tree};
use crate::render::table::{facts, table};
use crate::render::text::{
    assignment, clean, clean_lines, lines, or_dash, plural, prefixed, revision, short, timestamp,
};
use crate::render::{Style, Tone};

const MORE: &str = "-o wide adds attributes, components and history; --effective prints the config";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    All,
    Effective,
    /// The config that the server last sent to the agent.
    Delivered,
}

pub fn detail(response: &api::AgentDetail, part: Part, style: &Style) -> String {
    match part {
        Part::Effective => files(&formats::import::in_effect(&response.effective)),
        Part::Delivered => files(&response.delivered),
        Part::All => full(response, "", style),
    }
}

/// Explains why each role's selector does or does not match the agent.
pub fn why(response: &api::AgentDetail) -> String {
    let roles = response.why.iter();
    roles
        .map(|role| format!("{}: {}\n", clean(&role.role), clean(&role.why)))
        .collect()
}

pub fn history(transitions: &[api::Transition], style: &Style) -> String {
    if transitions.is_empty() {
        return "nothing recorded\n".to_owned();
    }
    table(
        &["TIME", "AGE", "WHAT", "FROM", "TO", "DETAIL"],
        transitions.iter().map(|t| {
            let changes = [
                ("by", std::slice::from_ref(&t.author)),
                ("gained", &t.gained),
                ("lost", &t.lost),
            ];
            let changes = changes
                .into_iter()
                .filter(|(_, all)| all.iter().any(|it| !it.is_empty()));
            let changes = changes.map(|(verb, all)| {
                format!(
                    "; {verb} {}",
                    primitives::wording::first_few(all, style.limit(4))
                )
            });
            let detail = clean(&(t.detail.clone() + &String::from_iter(changes)));
            vec![
                timestamp(t.at_ms),
                style.age(t.at_ms),
                clean(&t.kind),
                or_dash(&t.from),
                or_dash(&t.to),
                detail,
            ]
        }),
    )
}

/// The agent's status and whatever is wrong with it, and with `-o wide` all that it reports.
/// `usage` is the rendered usage section, or empty.
pub fn full(response: &api::AgentDetail, usage: &str, style: &Style) -> String {
    let empty = api::Agent::default();
    let agent = response.agent.as_ref().unwrap_or(&empty);
    let refusal = |it: &api::Refusal| {
        let (age, hash) = (style.age(it.at_ms), short(&it.hash));
        format!("{age}  {hash}: {}\n", clean(&it.why))
    };
    let health = match style.wide {
        true => response.health.clone(),
        false => response.health.as_ref().and_then(problems),
    };
    let health = health.map(|health| tree(&health, style));
    let own_claim = response
        .agent
        .as_ref()
        .map(|it| format!("{}: {}", it.family, it.role));
    let claims = match response.claims == own_claim.as_slice() {
        true => style.if_wide(lines(&response.claims)),
        false => lines(&response.claims),
    };
    let recent = (!response.history.is_empty()).then(|| history(&response.history, style));
    let effective = (!response.effective.is_empty())
        .then(|| format!("muster agents get {} --effective\n", clean(&agent.uid)));
    let sections = [
        (
            "Logged",
            super::logged::of_agents(&response.collector_errors, style),
        ),
        ("Claims", claims),
        (
            "Collectors",
            super::bridge::collectors(&response.collectors),
        ),
        ("Config", config(response, style)),
        ("Add-ons", super::addons::of_agent(&response.addons)),
        ("Drift", response.drift.iter().map(drift).collect()),
        ("Refused", response.refused.iter().map(refusal).collect()),
        ("Health", health.unwrap_or_default()),
        ("Labels", labels(response)),
    ];
    let details = [
        ("Attributes", attributes(response)),
        ("Components", components(response)),
        ("Effective config", effective.unwrap_or_default()),
        ("Last transitions", recent.unwrap_or_default()),
    ];
    let more = match style.wide {
        true => style.sections(details),
        false => format!("\n{}\n", style.paint(Tone::Quiet, MORE)),
    };
    head(agent, response, style) + usage + &style.sections(sections) + &more
}

fn head(agent: &api::Agent, response: &api::AgentDetail, style: &Style) -> String {
    let version = format!(
        "{} {} on {}/{}",
        clean(&agent.service),
        clean(&agent.version),
        or_dash(&agent.os),
        or_dash(&agent.arch)
    );
    let (tone, health) = health(agent);
    let mut fixes = agent
        .condition_reasons
        .iter()
        .filter_map(|it| for_condition(&agent.uid, it));
    let connection = format!("{} {}", agent.transport, response.peer);
    facts([
        ("Agent", style.paint(Tone::Title, &clean(&agent.name))),
        ("Uid", clean(&agent.uid)),
        ("Runs", version.trim().to_owned()),
        (
            "Role",
            assignment(&agent.family, &agent.role, agent.revision),
        ),
        ("State", style.state(&words(agent.agent_state()))),
        ("Health", style.paint(tone, &health)),
        ("Error", style.paint(Tone::Bad, &clean(&agent.error))),
        (
            "Delivery",
            delivery::describe(agent.delivery_status.as_ref(), style),
        ),
        (
            "Conditions",
            clean(&delivery::other_conditions(agent).join("; ")),
        ),
        ("To fix", clean(&fixes.join("; "))),
        ("Last seen", last_seen(agent)),
        (
            "First seen",
            style.if_wide(timestamp(response.first_seen_ms)),
        ),
        ("Connection", style.if_wide(clean(connection.trim_start()))),
        ("Token", clean(&response.token)),
        (
            "Capabilities",
            style.if_wide(clean(&response.capabilities.join(", "))),
        ),
    ])
}

fn config(response: &api::AgentDetail, style: &Style) -> String {
    let mut lines = Vec::new();
    if let Some(d) = &response.delivery {
        let offers = if d.offers > 1 {
            format!(", {} offers", d.offers)
        } else {
            String::new()
        };
        let answered = if d.answered_ms == 0 {
            "no answer yet".into()
        } else {
            format!("answered {} ago", style.age(d.answered_ms))
        };
        let what = format!(
            "{}/{} {} {}",
            clean(&d.family),
            clean(&d.role),
            revision(d.revision),
            short(&d.hash)
        );
        lines.push((
            "Delivered",
            format!(
                "{what}, offered {} ago{offers}, {answered}",
                style.age(d.offered_ms)
            ),
        ));
        lines.push(("State", style.state(&d.state)));
        lines.push(("Rollout", clean(&d.rollout)));
        lines.push(("Effective", clean(&d.effective)));
        lines.push(("Error", style.paint(Tone::Bad, &clean(&d.error))));
    }
    if let Some(s) = response.status.as_ref().filter(|s| s.state != "unset") {
        let error = prefixed(": ", &s.error);
        lines.push((
            "Reported",
            format!(
                "{} {} since {}{error}",
                clean(&s.state),
                short(&s.hash),
                style.age(s.since_ms)
            ),
        ));
    }
    facts(lines)
}

fn drift(drift: &api::Drift) -> String {
    let mut text = format!("{}: {}\n", words(drift.drift_kind()), clean(&drift.text));
    for difference in &drift.differences {
        text += &format!("  {}\n", clean(difference));
    }
    if !drift.answer.is_empty() {
        text += &format!("  → {}\n", clean(&drift.answer));
    }
    text
}

fn labels(response: &api::AgentDetail) -> String {
    let by_operator = response
        .operator_labels
        .iter()
        .map(|(k, v)| format!("{}={}\n", clean(k), clean(v)));
    let by_token = response
        .token_labels
        .iter()
        .map(|(k, v)| format!("{}={} (by token)\n", clean(k), clean(v)));
    by_operator.chain(by_token).collect()
}

fn attributes(response: &api::AgentDetail) -> String {
    let line = |a: &api::KeyValue| {
        format!(
            "{}={}{}\n",
            clean(&a.key),
            clean(&a.value),
            if a.identifying { " (identifying)" } else { "" }
        )
    };
    response.attributes.iter().map(line).collect()
}

fn components(response: &api::AgentDetail) -> String {
    facts(response.components.iter().map(|kind| {
        let count = plural(kind.components.len() as u64, "type");
        let names = kind.components.iter().map(|name| clean(name)).join(", ");
        (kind.kind.as_str(), format!("{count}: {names}"))
    }))
}

/// Prints config files. Names and notes are written as YAML comments, so that the output stays valid YAML.
fn files(files: &[api::ConfigFile]) -> String {
    let mut text = String::new();
    for file in files {
        if files.len() > 1 || !file.note.is_empty() {
            let name = if file.name.is_empty() {
                "(unnamed)".to_owned()
            } else {
                clean(&file.name)
            };
            text += &format!("# {name}{}\n", prefixed(": ", &file.note));
        }
        text += clean_lines(&file.body).trim_end();
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detail_names_delivery_refusals_and_labels() {
        let response = api::AgentDetail {
            agent: Some(crate::render::agents::tests::agent()),
            operator_labels: [("env".to_owned(), "prod".to_owned())].into(),
            delivery: Some(api::Delivery {
                hash: "abcdef0123456789".into(),
                family: "pii".into(),
                role: "agent".into(),
                revision: 7,
                offered_ms: 40_000,
                offers: 2,
                state: "applying".into(),
                ..Default::default()
            }),
            refused: vec![api::Refusal {
                hash: "ffff".into(),
                why: "crashed".into(),
                at_ms: 70_000,
            }],
            ..Default::default()
        };
        let text = detail(
            &response,
            Part::All,
            &Style {
                wide: true,
                ..Style::at(100_000)
            },
        );
        for line in [
            "Role        pii/agent r7\n",
            "  Delivered  pii/agent r7 abcdef012345, offered 1m ago, 2 offers, no answer yet\n",
            "  30s  ffff: crashed\n",
            "  env=prod\n",
        ] {
            assert!(text.contains(line), "{line} in\n{text}");
        }
        assert!(!text.contains("Components"), "empty sections are left out");
    }

    #[test]
    fn drift_shows_its_keys_and_the_servers_reaction() {
        let content = api::Drift {
            drift_kind: api::DriftKind::Content.into(),
            text: "1 key differs".into(),
            differences: vec!["exporters.otlp.endpoint: a → b (edited by hand)".into()],
            answer: "reported".into(),
        };
        let response = api::AgentDetail {
            drift: vec![content],
            ..Default::default()
        };
        let text = detail(&response, Part::All, &Style::default());
        assert!(
            text.contains("\nDrift\n  content: 1 key differs\n    exporters.otlp.endpoint: a → b (edited by hand)\n    → reported\n"),
            "{text}"
        );
    }

    #[test]
    fn one_config_is_printed_as_it_is_and_several_under_their_names() {
        let file = |name: &str| api::ConfigFile {
            name: name.into(),
            body: "a: 1\n".into(),
            ..Default::default()
        };
        let one = api::AgentDetail {
            effective: vec![file("")],
            ..Default::default()
        };
        assert_eq!(detail(&one, Part::Effective, &Style::default()), "a: 1\n");
        let all = detail(&one, Part::All, &Style::default());
        assert!(
            all.contains("--effective") && !all.contains("a: 1"),
            "{all}"
        );
        let two = api::AgentDetail {
            delivered: vec![file("a"), file("b")],
            ..Default::default()
        };
        assert_eq!(
            detail(&two, Part::Delivered, &Style::default()),
            "# a\na: 1\n# b\na: 1\n"
        );
    }

    #[test]
    fn transition_is_a_line() {
        let t = api::Transition {
            at_ms: 1_788_271_320_000,
            kind: "config".into(),
            from: "applying".into(),
            to: "failed".into(),
            detail: "bad key".into(),
            ..Default::default()
        };
        let text = history(&[t], &Style::at(1_788_271_380_000));
        assert!(
            text.ends_with("2026-09-01T14:02:00Z   1m    config   applying   failed   bad key\n"),
            "{text}"
        );
    }
}
