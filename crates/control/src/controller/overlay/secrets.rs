//! The last step of a secret's rollout, for the agents that no family's waves had.
//!
//! The old key is revoked once the rollout has ended. So pins are moved to the new one, which their families have proven,
//! and the rollout waits for those agents and for late joiners.

use std::collections::BTreeMap;

use fleet::reasons::Waiting;
use partition::control::Documents;
use partition::control::overlays::is_behind;
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use proto::store::{self, Entry};

use crate::context::Context;
use crate::revisions::compose::with_version;
use crate::revisions::overlay_progress::{listed, newest_children};
use crate::survey::holders::CountHolders;

/// How long after its last family the rollout waits for agents that are updating. The certificate names any that remain.
const WAIT_MS: u64 = 180_000;

/// The earlier forms of its revision that a pin remembers.
const FORMS_MAX: usize = 4;

/// Whether a parent whose families have all settled must not end yet.
pub(super) async fn awaits_holders(
    cx: &Context,
    documents: &Documents,
    parent: &store::Rollout,
) -> Result<bool, ProposeError> {
    if !otelconfig::add::secret::is_qualified(&parent.family) {
        return Ok(false);
    }
    let wanted = if parent.roll_back.is_some() {
        parent.from
    } else {
        parent.to
    };
    let query = CountHolders {
        secret: parent.family.clone(),
        wanted,
        families: None,
    };
    // A partition that has yet to see the moved pins would count no agent as updating.
    cx.sync_all().await;
    let shared = cx.clone();
    let read = partition::runtime::unblock(move || query.read(&shared));
    let holders = read.await.unwrap_or_default();

    // The others may have been pinned since the start, so that no agent has tested the version.
    let is_tested = parent.roll_back.is_some()
        || holders.by_version.contains_key(&wanted)
        || holders.behind_total == 0;
    if let Some(change) = is_tested
        .then(|| move_pins(documents, parent, wanted))
        .flatten()
    {
        cx.propose_in_turn(change).await?;
        return Ok(true);
    }

    let ends = newest_children(documents, parent).map(|it| it.value.ended_ms);
    if now_ms() > ends.fold(parent.started_ms, u64::max) + WAIT_MS {
        return Ok(false);
    }
    let agents = holders.updating;
    if agents > 0 {
        cx.waiting.write(
            &parent.id,
            vec![Waiting::Remainder { agents, failed: 0 }.into()],
        );
    }
    Ok(agents > 0)
}

/// The entry that gives pins this version. It has one revision of each family, because a new one takes the next number.
fn move_pins(documents: &Documents, parent: &store::Rollout, wanted: u64) -> Option<Entry> {
    let (name, version) = (&parent.family, documents.overlay(&parent.family, wanted)?);
    let is_skipped = |family: &str| {
        listed(parent)
            .iter()
            .any(|it| it.family == family && !it.skipped_by.is_empty())
    };

    let mut change = entry(vec![], vec![]);
    let mut chosen = BTreeMap::new();
    for doc in documents
        .live_pins()
        .filter(|it| !is_skipped(&it.value.family))
    {
        let mut pin = store::Pin::clone(&doc.value);
        let pinned = documents
            .numbered(&pin.family, pin.revision)
            .filter(|it| is_behind(it, name, wanted));
        // A revision that can no longer be composed keeps its version, and the certificate names its agents.
        let Some(next) =
            pinned.and_then(|it| with_version(documents, it, name, Some((wanted, &version))).ok())
        else {
            continue;
        };
        let is_first = !chosen.contains_key(&pin.family);
        if *chosen.entry(pin.family.clone()).or_insert(pin.revision) != pin.revision {
            continue;
        }

        let detail = format!(
            "revision {} replaces revision {}, with version {wanted} of {name}",
            next.number, pin.revision
        );
        pin.earlier_forms.retain(|it| *it != next.number);
        pin.earlier_forms.insert(0, pin.revision);
        pin.earlier_forms.truncate(FORMS_MAX);
        pin.revision = next.number;
        if is_first && documents.numbered(&pin.family, next.number).is_none() {
            documents.put_revision(next, &mut change.writes);
        }
        change
            .writes
            .push(put(table::PIN, pin.name.as_str(), doc.version, &pin));
        change.acts.push(act(
            "controller",
            "pin.set",
            format!("pin/{}", pin.name),
            detail,
        ));
        if prost::Message::encoded_len(&change) > super::BATCH_BYTES {
            break;
        }
    }
    (!change.writes.is_empty()).then_some(change)
}
