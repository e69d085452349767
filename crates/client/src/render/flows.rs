//! The map of flows as two tables: its edges, and the totals of its destinations.

use proto::api::{FlowEdge, FlowMap, FlowNode, FlowNodeKind, FlowTraffic};

use crate::render::Style;
use crate::render::agents::usage::{NOT_COUNTED, byte_rate, rate};
use crate::render::table::table;
use crate::render::text::{clean, plural, prefixed, thousands};

const NAME_WIDTH: usize = 48;
const COLUMNS: [&str; 4] = [">AGENTS", ">LOGS/S", ">METRICS/S", ">TRACES/S"];

pub fn map(map: &FlowMap, style: &Style) -> String {
    if map.edges.is_empty() {
        return format!("no flows among {}\n", plural(map.agents, "connected agent"));
    }
    let has_bytes = exported(map).any(|it| it.bytes_per_second.is_some());
    let mut columns = COLUMNS.to_vec();
    columns.extend(has_bytes.then_some(">BYTES/S"));
    columns.push("NOTES");
    let name = |node: &FlowNode| style.fit(clean(&node.name), NAME_WIDTH);
    let end = |at: u32| map.nodes.get(at as usize).map(name).unwrap_or_default();
    let edge = |it: &FlowEdge| {
        let via = style.fit(prefixed(" at ", &it.via.join(", ")), NAME_WIDTH);
        row(
            vec![end(it.source), end(it.target) + &via],
            it.traffic.as_ref(),
            has_bytes.then(|| match is_input(map, it) {
                true => "-".to_owned(),
                false => bytes(it.traffic.as_ref()),
            }),
        )
    };
    let destinations = map
        .nodes
        .iter()
        .filter(|it| it.kind() == FlowNodeKind::Destination);
    let totals = destinations.map(|it| {
        let traffic = it.traffic.as_ref();
        row(vec![name(it)], traffic, has_bytes.then(|| bytes(traffic)))
    });
    let edges = table(
        &[&["FROM", "TO"][..], &columns[..]].concat(),
        map.edges.iter().map(edge),
    );
    format!(
        "{edges}\n{}",
        table(&[&["DESTINATION"][..], &columns[..]].concat(), totals)
    )
}

fn is_input(map: &FlowMap, edge: &FlowEdge) -> bool {
    let source = map.nodes.get(edge.source as usize);
    source.is_some_and(|it| it.kind() == FlowNodeKind::Source)
}

/// The rates of exporters, since receivers count no bytes.
fn exported(map: &FlowMap) -> impl Iterator<Item = &FlowTraffic> {
    let edges = map.edges.iter().filter(move |it| !is_input(map, it));
    edges.filter_map(|it| it.traffic.as_ref())
}

/// With `+` if it lacks some agents.
fn bytes(traffic: Option<&FlowTraffic>) -> String {
    let bytes = traffic.and_then(|it| it.bytes_per_second);
    let is_partial = bytes.is_some() && traffic.is_some_and(|it| it.measured < it.agents);
    byte_rate(bytes) + if is_partial { "+" } else { "" }
}

fn row(
    mut cells: Vec<String>,
    traffic: Option<&FlowTraffic>,
    bytes: Option<String>,
) -> Vec<String> {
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
    cells.extend(bytes);
    let notes = [
        (traffic.losing > 0).then(|| format!("{} failing to deliver", thousands(traffic.losing))),
        (traffic.backlog > 0).then(|| format!("{} with a backlog", thousands(traffic.backlog))),
        (traffic.source_stopped > 0).then(|| {
            format!(
                "{} with a stopped source",
                thousands(traffic.source_stopped)
            )
        }),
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
        exported(map)
            .any(|it| {
                it.rates.iter().any(|it| it.per_second() > 0.0) && it.bytes_per_second.is_none()
            })
            .then(|| format!("some agents' bytes are {NOT_COUNTED}")),
        map.nodes
            .iter()
            .any(|it| it.folded > 0)
            .then(|| "smaller ones are combined; --limit 0 lists them".to_owned()),
    ];
    notes.into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_marked_if_they_lack_agents() {
        for (bytes_per_second, measured, expected) in [
            (Some(1_024.0), 2, "1.0 KiB"),
            (Some(1_024.0), 1, "1.0 KiB+"),
            (None, 2, "?"),
        ] {
            let traffic = FlowTraffic {
                bytes_per_second,
                measured,
                agents: 2,
                ..FlowTraffic::default()
            };
            assert_eq!(bytes(Some(&traffic)), expected);
        }
    }
}
