//! A policy's defaults apply to a new or changed manifest, and never alter a stored policy.

use manifest::Manifest;
use partition::control::Documents;
use partition::control::overlays::fleet_policy;

use super::objects::content;

/// Replaces each policy by the stored one, if they differ only in keys that the manifest omits.
pub(super) fn keep_unchanged(documents: &Documents, manifests: &mut [Manifest]) {
    for manifest in manifests {
        let Manifest::Policy(policy) = manifest else {
            continue;
        };
        let Some(stored) = documents.policies.get(&policy.name) else {
            continue;
        };
        let stored = fleet_policy(&stored.value);

        let mut kept = policy.clone();
        if policy.omitted.mode {
            kept.enforced = stored.enforced;
        }
        if policy.omitted.unknown_destinations {
            kept.refuses_unknown = stored.refuses_unknown;
        }

        let stored = Manifest::Policy(stored);
        if content(&Manifest::Policy(kept)) == content(&stored) {
            *manifest = stored;
        }
    }
}
