//! Which certificates make room for a new one.

use std::collections::BTreeSet;

use partition::control::Documents;
use partition::ledger::{Fatal, View, delete_any, table};
use proto::store::{self, Write};

use super::{KEPT, LINES_KEPT, lines_key};

/// For each stable revision, the IDs of the first and the last rollout that completed it.
pub(super) fn of_stable(documents: &Documents) -> BTreeSet<String> {
    let heads = documents
        .families
        .values()
        .chain(documents.overlays.values())
        .chain(documents.secrets.values());
    let ends = heads.flat_map(|head| {
        let all = documents.rollouts.summaries_of(&head.value.name);
        let mut completed = all.filter(|it| it.to == head.value.stable && it.is_completed());
        [completed.next(), completed.next_back()]
    });
    ends.flatten().map(|it| it.id.to_string()).collect()
}

/// Deletes an earlier attempt for this rollout, and the oldest certificates beyond the limits, except for those in `stable`.
pub(super) fn removals(
    view: &View,
    rollout: &str,
    new: &store::Certificate,
    stable: &BTreeSet<String>,
) -> Result<Vec<Write>, Fatal> {
    let mut all: Vec<(Vec<u8>, u64, store::Certificate)> = view
        .scan(table::CERTIFICATE, &[])
        .collect::<Result<_, _>>()?;
    all.sort_by_key(|(_, version, _)| std::cmp::Reverse(*version));
    // Counted apart, because one overlay's rollout can add a certificate for each of hundreds of families.
    let class =
        |it: &store::Certificate| usize::from(crate::documents::lookup::is_overlay(&it.family));
    let (mut kept, mut lines) = ([0; 2], new.agents);
    kept[class(new)] = 1;
    let mut writes = Vec::new();
    for (key, _, certificate) in all {
        let id = String::from_utf8_lossy(&key);
        if stable.contains(&*id) {
            continue;
        }
        if id != rollout {
            let kept = &mut kept[class(&certificate)];
            *kept += 1;
            lines += certificate.agents;
            if *kept <= KEPT && lines <= LINES_KEPT {
                continue;
            }
            writes.push(delete_any(table::CERTIFICATE, key.as_slice()));
        }
        let chunks = (0..certificate.chunks).map(|number| lines_key(&id, number));
        writes.extend(chunks.map(|key| delete_any(table::CERTIFICATE_LINES, key)));
    }
    Ok(writes)
}

#[cfg(test)]
mod tests {
    use partition::ledger::{entry, put_any};

    use super::*;

    #[tokio::test]
    async fn the_certificate_of_a_stable_revision_outlasts_newer_ones() {
        let cx = crate::context::Context::in_memory().await;
        let large = store::Certificate {
            agents: LINES_KEPT,
            ..Default::default()
        };
        for (id, name, to) in [
            ("ro-1", "quiet", 1),
            ("ro-2", "busy", 1),
            ("ro-3", "busy", 2),
        ] {
            let family = store::Family {
                name: name.into(),
                stable: to,
                ..Default::default()
            };
            let state = store::RolloutState::Completed.into();
            let rollout = store::Rollout {
                id: id.into(),
                family: name.into(),
                to,
                state,
                ..Default::default()
            };
            let writes = vec![
                put_any(table::FAMILY, name, &family),
                put_any(table::ROLLOUT, id, &rollout),
                put_any(table::CERTIFICATE, id, &large),
            ];
            cx.control_ledger
                .propose(entry(writes, vec![]))
                .await
                .unwrap();
        }
        let stable = of_stable(&cx.control.read());
        let removed = removals(&cx.control_ledger.view().unwrap(), "ro-4", &large, &stable);
        assert_eq!(removed.unwrap(), [delete_any(table::CERTIFICATE, "ro-2")]);
    }
}
