//! Gives a rollout that has not begun the overlays and secrets that its family has got while it waited.

use partition::control::Documents;
use partition::control::tenants::tenants_of;
use partition::ledger::{self, act, put, table};
use proto::store;

use super::{NotOpened, Target};
use crate::controller::beside::retarget;
use crate::revisions::compose::{Uses, deliverable, with_tenants};

/// `None` if its target has those overlays. Approvals belong to the original revision, so they still hold.
pub(super) fn entry(
    documents: &Documents,
    (version, stored): (u64, &store::Rollout),
    Target { family, revision }: &Target,
) -> Result<Option<store::Entry>, NotOpened> {
    if !stored.parent.is_empty() {
        return Ok(None);
    }
    let composed = match stored.train {
        Some(_) => with_tenants(documents, revision, tenants_of(revision)),
        None => deliverable(documents, revision),
    };
    let composed = composed.map_err(|it| NotOpened::Abort(it.to_string()))?;
    if Uses::of(&composed) == Uses::of(revision) {
        return Ok(None);
    }

    let mut next = stored.clone();
    retarget(documents, &mut next, &composed);
    let head = store::Family {
        target: next.to,
        ..store::Family::clone(&family.value)
    };
    let mut writes = vec![
        put(table::ROLLOUT, next.id.as_str(), version, &next),
        put(table::FAMILY, next.family.as_str(), family.version, &head),
    ];
    if documents.numbered(&next.family, next.to).is_none() {
        documents.put_revision(composed, &mut writes);
    }

    let detail = format!(
        "revision {} replaces revision {}, with the family's present overlays",
        next.to, stored.to
    );
    let event = act(
        "controller",
        "rollout.recompose",
        format!("rollout/{}", next.id),
        detail,
    );
    Ok(Some(ledger::entry(writes, vec![event])))
}
