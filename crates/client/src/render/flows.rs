//! The map of flows as two tables: its edges, and the totals of its destinations.

use proto::api::{FlowEdge, FlowMap, FlowNode, FlowNodeKind, FlowTraffic};

use crate::render::Style;
use crate::render::agents::usage::rate;
use crate::render::table::table;
use crate::render::text::{clean, plural, prefixed, thousands};

const NAME_WIDTH: usize = 48;
const COLUMNS: [&str; 5] = [">AGENTS", ">LOGS/S", ">METRICS/S", ">TRACES/S", "NOTES"];

pub fn map(map: &FlowMap, style: &Style) -> String {
    if map.edges.is_empty() {
        return format!("no flows among {}\n", plural(map.agents, "connected agent"));
    }
    let name = |node: &FlowNode| style.fit(clean(&node.name), NAME_WIDTH);
    let end = |at: u32| map.nodes.get(at as usize).map(name).unwrap_or_default();
    let edge = |it: &FlowEdge| {
        let via = style.fit(prefixed(" at ", &it.via.join(", ")), NAME_WIDTH);
        row(
            vec![end(it.source), end(it.target) + &via],
            it.traffic.as_ref(),
        )
    };
    let destinations = map
        .nodes
        .iter()
        .filter(|it| it.kind() == FlowNodeKind::Destination);
    let totals = destinations.map(|it| row(vec![name(it)], it.traffic.as_ref()));
    let edges = table(
        &[&["FROM", "TO"][..], &COLUMNS].concat(),
        map.edges.iter().map(edge),
    );
    format!(
        "{edges}\n{}",
        table(&[&["DESTINATION"][..], &COLUMNS].concat(), totals)
    )
}

fn row(mut cells: Vec<String>, traffic: Option<&FlowTraffic>) -> Vec<String> {
    let Some(traffic) = traffic else {
        return cells;
    };
    let of_signal = |signal| {
        traffic
            .rates
            .iter()
            .find(|it| it.signal == signal)
            .map(|it| it.per_second)
    };
    let more = if traffic.measured < traffic.agents {
        "+"
    } else {
        ""
    };
    cells.push(thousands(traffic.agents));
    cells.extend(
        ["logs", "metrics", "traces"].map(|signal| match of_signal(signal) {
            None => "-".to_owned(),
            Some(None) => "?".to_owned(),
            Some(Some(per_second)) => rate(per_second) + more,
        }),
    );
    let notes = [
        (traffic.losing > 0).then(|| format!("{} losing data", thousands(traffic.losing))),
        (traffic.failed > 0.0).then(|| format!("{}/s failed", rate(traffic.failed))),
        (traffic.unmasked > 0).then(|| format!("{} not masked", thousands(traffic.unmasked))),
        of_signal("profiles").map(|_| "has profiles".to_owned()),
    ];
    cells.push(Vec::from_iter(notes.into_iter().flatten()).join(", "));
    cells
}

/// What the tables leave out.
pub fn omissions(map: &FlowMap) -> impl Iterator<Item = String> {
    let agents = |count| (count > 0).then(|| plural(count, "agent"));
    let notes = [
        agents(map.agents.saturating_sub(map.measured))
            .map(|it| format!("no metrics from {it}; `muster agents usage AGENT` says why")),
        agents(map.unknown_config).map(|it| {
            format!("the config of {it} is unknown; see `muster agents list --unknown-config`")
        }),
        map.nodes
            .iter()
            .any(|it| it.folded > 0)
            .then(|| "smaller ones are combined; --limit 0 lists them".to_owned()),
    ];
    notes.into_iter().flatten()
}
