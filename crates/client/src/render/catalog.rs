//! The output of `muster agents diff`.

use primitives::wording::plural;
use proto::api::{self, CatalogChangeKind, CatalogEntry};
use proto::enums::words;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, or_dash, timestamp};

pub fn changes(diff: &api::DiffCatalogResponse, style: &Style) -> String {
    let title = format!(
        "{} changed from {} to {}\n",
        plural(diff.changes.len() as u64, "agent"),
        timestamp(diff.from_ms),
        timestamp(diff.to_ms)
    );
    if diff.changes.is_empty() {
        return title;
    }
    let mut headers = vec!["NAME", "CHANGE", "BEFORE", "AFTER"];
    headers.extend(style.wide.then_some("UID"));
    let rows = diff.changes.iter().flat_map(|change| {
        change.kinds().map(move |kind| {
            let agent = change.after.as_ref().and_then(|entry| entry.agent.as_ref());
            let side = |entry: &Option<CatalogEntry>| {
                or_dash(
                    &entry
                        .as_ref()
                        .map(|entry| value(kind, entry))
                        .unwrap_or_default(),
                )
            };
            let mut row = vec![
                or_dash(agent.map_or("", |agent| &agent.name)),
                words(kind),
                side(&change.before),
                side(&change.after),
            ];
            row.extend(
                style
                    .wide
                    .then(|| clean(agent.map_or("", |agent| &agent.uid))),
            );
            row
        })
    });
    title + &table(&headers, rows)
}

fn value(kind: CatalogChangeKind, entry: &CatalogEntry) -> String {
    let Some(agent) = &entry.agent else {
        return String::new();
    };
    match kind {
        _ if !agent.note.is_empty() => agent.note.clone(),
        CatalogChangeKind::State => agent.state.clone(),
        CatalogChangeKind::Version => entry.version.clone(),
        CatalogChangeKind::Health => agent.health.clone(),
        CatalogChangeKind::Connection => agent.link.clone(),
        _ if agent.family.is_empty() => "unassigned".to_owned(),
        _ if agent.revision == 0 => format!("{}/{} baseline", agent.family, agent.role),
        _ => format!("{}/{} r{}", agent.family, agent.role, agent.revision),
    }
}
