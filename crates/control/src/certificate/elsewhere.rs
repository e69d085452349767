//! Report-only agents that have an overlay although Muster did not deliver it.

use std::collections::BTreeMap;

use formats::certificate::document::{Caveat, Kind, Line};
use otelconfig::add::sensitive::status::Status;
use otelconfig::judge::gaps::Cause;
use primitives::selector::Facts;
use primitives::wording::plural;
use state::inventory::Row;

/// The status of a member whose effective config has the overlay.
pub(super) const DELIVERED: &str = "delivered elsewhere";
/// The same, once its counts have arrived.
const VERIFIED: &str = "verified, delivered elsewhere";

/// The first of these attributes that an agent has names its workload.
const WORKLOAD_KEYS: [&str; 5] = [
    "k8s.deployment.name",
    "k8s.daemonset.name",
    "k8s.statefulset.name",
    "role",
    "service.name",
];
const NAMED_MAX: usize = 10;

pub(super) fn workload(row: &Row) -> String {
    let name = WORKLOAD_KEYS.iter().find_map(|key| row.get(key));
    Vec::from_iter(row.get("k8s.namespace.name").into_iter().chain(name)).join("/")
}

/// Judges a member that is [`DELIVERED`] by its counts. No leak test has run on its config, so without them it is an exception.
pub(super) fn judge(line: &mut Line, counts: Option<&crate::leaks::Agent>) {
    let detail = counts.map_or("it reports no counts", |it| &it.detail);
    let (kind, status, detail) = match counts.map(|it| it.status) {
        Some(Status::Clean | Status::Matched) => return VERIFIED.clone_into(&mut line.status),
        Some(Status::Idle | Status::Leaking | Status::Leaked) => return,
        Some(Status::Excepted) => (Kind::LeftOut, super::lines::ACCEPTED, detail.to_owned()),
        Some(Status::Uncounted | Status::Blind | Status::Waiting) | None => (
            Kind::Exception,
            Cause::ReportOnly.name(),
            format!("it has the overlay, but is not verified ({detail})"),
        ),
    };
    (line.kind, line.status, line.detail) = (kind, status.to_owned(), detail);
}

pub(super) fn caveat(lines: &[Line]) -> Option<Caveat> {
    let mut workloads: BTreeMap<&str, u64> = BTreeMap::new();
    for line in lines
        .iter()
        .filter(|it| [DELIVERED, VERIFIED].contains(&&*it.status))
    {
        *workloads.entry(&line.detail).or_default() += 1;
    }
    let named = workloads.iter().take(NAMED_MAX);
    let mut named = Vec::from_iter(
        named.map(|(name, agents)| format!("{} of {name}", plural(*agents, "agent"))),
    );
    named.extend(
        (workloads.len() > NAMED_MAX)
            .then(|| plural((workloads.len() - NAMED_MAX) as u64, "more workload")),
    );
    (!named.is_empty()).then(|| Caveat {
        by: String::new(),
        detail: "Muster did not test or stage their change, and cannot roll it back. Collectors that do not report are not listed".to_owned(),
        kind: DELIVERED.to_owned(),
        subject: named.join(", "),
    })
}
