//! The approvals that a previewed rollout needs from other families.

use partition::control::Documents;

use super::Preview;
use crate::revisions::approvals::takeover_approvals;

/// The least number of approvals that the agents' current families demand of a previewed rollout. An overlay needs as many
/// as the strictest of its families. If it returns to an earlier version, each family that never had that waits by itself.
pub fn demanded(documents: &Documents, preview: &Preview, back: bool) -> u32 {
    let families = preview
        .overlay
        .iter()
        .filter(|_| !back)
        .flat_map(|it| &it.families);
    let of_families = families.map(|it| documents.asked_for(&it.family));
    of_families.fold(takeover_approvals(documents, &preview.takeovers), u32::max)
}
