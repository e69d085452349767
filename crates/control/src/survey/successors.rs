//! What tells that a new agent has replaced an earlier one.

use std::collections::BTreeMap;

use state::inheritance::Newcomer;

use partition::control::revision_settings;
use state::inventory::Row;

/// By family, the attributes that identify a workload.
pub(crate) fn identity_keys(
    documents: &partition::control::Documents,
) -> BTreeMap<String, Vec<String>> {
    let families = documents.families.iter().filter_map(|(name, family)| {
        let family = &family.value;
        let number = [family.stable, family.target]
            .into_iter()
            .find(|number| *number != 0)?;
        Some((
            name.clone(),
            revision_settings(family, &documents.revision(name, number)?.value).identity,
        ))
    });
    families.collect()
}

pub(crate) fn newcomer(row: &Row) -> Newcomer<'_> {
    Newcomer {
        token: &row.token,
        facts: row,
        arrived_ms: row.first_seen_ms,
    }
}
