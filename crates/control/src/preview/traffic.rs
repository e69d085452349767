//! Which members of a rollout have the traffic to test its change.

use std::collections::BTreeMap;

use fleet::usage::touched::{carried, is_even, touched};
use fleet::usage::wiring::Wiring;
use otelconfig::add::secret;
use partition::control::config_map;
use partition::{Candidate, merged_config};
use proto::store;
use proto::uid::Uid;

/// For the members that could be canaries, a bit for each touched part of their role's traffic that they carry. A role
/// whose members are alike has no entries.
pub(super) type Carried = BTreeMap<Uid, u32>;

/// `members` are those of `role` that change.
pub(super) fn of_role<'a>(
    members: impl Iterator<Item = &'a Candidate>,
    role: &store::Role,
    stable: Option<&store::Revision>,
) -> Carried {
    let can_test =
        |it: &&Candidate| it.reachable && it.healthy && !it.refuses && !it.is_in_conflict;
    let (uids, inflows): (Vec<Uid>, Vec<_>) = members
        .filter(can_test)
        .map(|it| (it.uid, it.inflows.as_slice()))
        .unzip();
    if is_even(&inflows) {
        return Carried::new();
    }

    let before = stable.and_then(|it| it.roles.iter().find(|it| it.name == role.name));
    let [old, new] =
        [before, Some(role)].map(|it| it.map(|it| config_map(&it.config)).unwrap_or_default());
    let mut unproven = merged_config(&old).unwrap_or_default();
    // An exporter with a new key is as untested as a new one.
    for replaced in secret::marked(&old).difference(&secret::marked(&new)) {
        secret::remove_exporters(&mut unproven, &replaced.name);
    }
    let before = before.map(|_| Wiring::of(&unproven)).unwrap_or_default();
    let parts = touched(
        &before,
        &Wiring::of(&merged_config(&new).unwrap_or_default()),
    );
    uids.into_iter().zip(carried(&parts, &inflows)).collect()
}
