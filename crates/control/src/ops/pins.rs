//! Sets and ends pins, which hold agents at a revision.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;

use fleet::desired_state::{PinTarget, RevisionNumber};
use fleet::governance::grants::{TEAM_LABEL, is_confined, team_term};
use fleet::governance::pin;
use otelconfig::family::check_name;
use partition::client::Located;
use partition::client::agents::GetRow;
use partition::control::overlays::uses;
use partition::control::{self, Documents};
use partition::ledger::{delete_any, now_ms, once, table};
use partition::runtime::confirmed_ms;
use primitives::selector::{Facts, Selector};
use proto::api::{RemovePinRequest, SetPinRequest};
use proto::store::Pin;
use proto::uid::Uid;

use super::error::{Error, Result};
use super::transaction::{Transaction, commit, with_reason};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, NotFound, Refused};
use crate::revisions::authority::{self, Change};
use crate::revisions::compose::with_current_secrets;
use crate::time::second;

/// Every agent is checked against each pin that has not ended.
const LIVE_MAX: usize = 1_000;

/// How long a pin is still stored after its end.
const RETENTION_MS: u64 = 90 * 24 * 3_600_000;

/// Finds the team to whose agents a family is confined, if any.
pub type TeamOf = fn(&Documents, &str) -> Option<String>;

/// Replaces a pin of the same name. `target` stands for the request's agent or selector.
pub async fn set(
    cx: &Context,
    request: &SetPinRequest,
    target: &PinTarget,
    actor: &str,
    team_of: TeamOf,
) -> Result<Pin> {
    Invalid::check_length("reason", &request.reason)?;
    Invalid::check_length("owner", &request.owner)?;
    check_name("pin", &request.name).map_err(Invalid::from)?;
    let owner = Some(request.owner.as_str()).filter(|it| !it.is_empty());
    let key = once("pin.set", &request.name, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let family = lookup::family(tx.documents, &request.family)?;
        let mut pin = Pin {
            name: request.name.clone(),
            family: family.name.clone(),
            revision: NonZero::new(request.revision).map_or(family.stable, NonZero::get),
            reason: request.reason.clone(),
            owner: owner.unwrap_or(actor).to_owned(),
            until_ms: request.until_ms,
            created_by: actor.to_owned(),
            created_ms: now_ms(),
            ..Pin::default()
        };
        match target {
            PinTarget::Agent(uid) => pin.uid = uid.to_vec(),
            PinTarget::Selected(selector) => {
                pin.selector = confine(selector, team_of(tx.documents, &family.name))
            }
        }
        check(tx.documents, &pin, family.stable)?;
        use_current_secrets(tx, &mut pin)?;
        stage(tx, &pin)?;
        Ok(pin)
    })
    .await
}

/// A pin at an earlier revision must not bring back a key that has been replaced since.
fn use_current_secrets(tx: &mut Transaction<'_>, pin: &mut Pin) -> Result<()> {
    let named = lookup::revision(tx.documents, &pin.family, pin.revision)?;
    let current = with_current_secrets(tx.documents, named).map_err(crate::preview::Error::from)?;
    crate::revisions::secrets::check_deliverable(tx.documents, &current)?;

    if current.number != named.number {
        (pin.revision, pin.earlier_forms) = (current.number, vec![named.number]);
    }
    if tx.documents.numbered(&pin.family, current.number).is_none() {
        tx.put(&current);
    }
    Ok(())
}

/// A team's pin must not keep agents from their family's overlays. Any other pin keeps them from masking only if the request
/// says so. A pin that an overlay's rollout has overtaken can still be shortened.
pub fn check_overlays(
    documents: &Documents,
    request: &SetPinRequest,
    target: &PinTarget,
    is_team: bool,
) -> Result<(), Refused> {
    let key = (request.family.clone(), request.revision);
    let Some(pinned) = documents.revisions.get(&key).map(|it| &*it.value) else {
        return Ok(());
    };
    let mut live = documents.live_pins().map(|it| &*it.value);
    let existing = live.find(|it| it.name == request.name && it.until_ms >= request.until_ms);
    let shortens = existing.and_then(control::pin).is_some_and(|it| {
        (&it.held.family, it.held.revision.0, &it.held.target) == (&key.0, key.1, target)
    });

    let mut change = Change::of_move(documents, &request.family, pinned);
    (change.exempt.returns, change.exempt.overlays) = (true, shortens);
    if is_team && !authority::missing(documents, &change).is_empty() {
        return Err(Refused::PinDropsOverlay(
            request.name.clone(),
            pinned.into(),
        ));
    }

    let stable = documents.stable_revision(&request.family);
    match stable.and_then(|it| documents.masking_beyond(it, pinned)) {
        Some(lacking) if !shortens && !request.unmasked => Err(Refused::PinUnmasks {
            pin: request.name.clone(),
            revision: pinned.into(),
            overlay: lacking.name.clone(),
        }),
        _ => Ok(()),
    }
}

/// A pin of a team's family holds only that team's agents, even if an admin sets it.
fn confine(selector: &Selector, team: Option<String>) -> String {
    match team.filter(|team| !is_confined(selector, team)) {
        None => selector.to_string(),
        Some(team) if selector.is_all() => team_term([team.as_str()]),
        Some(team) => format!("{selector}, {}", team_term([team.as_str()])),
    }
}

fn check(documents: &Documents, stored: &Pin, stable: u64) -> Result<()> {
    let (pin, family) = (stored.name.clone(), stored.family.clone());
    let known: Vec<_> = documents
        .revisions
        .summaries(&family)
        .map(|it| RevisionNumber(it.number))
        .collect();
    match control::pin(stored).map(|parsed| parsed.check(now_ms(), &known)) {
        Some(Err(pin::Error::Revision { revision: 0, .. })) => {
            return Err(Refused::PinWithoutStable { pin, family }.into());
        }
        None | Some(Ok(()) | Err(pin::Error::Revision { .. })) => {}
        Some(Err(error)) => return Err(Invalid::from(error).into()),
    }
    // A pin can move an agent without waves, so its revision must have passed approvals and a rollout.
    let revision = lookup::revision(documents, &family, stored.revision)?;
    let has_run_with_other_secrets = |it: &proto::store::Revision| {
        let original = documents.original_number(&family, revision.number);
        lookup::was_active(it)
            && documents.original_number(&family, it.number) == original
            && uses(it) == uses(revision)
    };
    if !lookup::was_active(revision)
        && !lookup::revisions(documents, &family).any(has_run_with_other_secrets)
    {
        return Err(Refused::PinNeverActive(pin, revision.into()).into());
    }
    if !stored.uid.is_empty() && stable == 0 {
        return Err(Refused::PinDeactivated { pin, family }.into());
    }
    Ok(())
}

pub(super) fn stage(tx: &mut Transaction<'_>, pin: &Pin) -> Result<()> {
    let (documents, now) = (tx.documents, now_ms());
    let live = documents.live_pins().count();
    if live >= LIVE_MAX {
        return Err(Error::TooManyPins(live));
    }
    // A lapsed pin still keeps its agents from moving outside a rollout, so it is kept however old it is.
    let all = documents.pins.values().map(|doc| &*doc.value);
    for old in all.filter(|it| confirmed_ms().saturating_sub(it.until_ms) > RETENTION_MS) {
        if !documents.is_lapsed(old) {
            tx.writes.push(delete_any(table::PIN, old.name.as_str()));
        }
    }
    // For the same reason, the pin that this one replaces is kept under another name.
    if let Some(replaced) = documents.pins.get(&pin.name).filter(|doc| !doc.value.ended) {
        let name = format!("{} until {now}", pin.name);
        tx.put(&Pin {
            name,
            ended: true,
            until_ms: now,
            ..Pin::clone(&replaced.value)
        });
    }
    let agents = match Uid::from_wire(&pin.uid) {
        Ok(uid) => format!("agent {uid}"),
        Err(_) => format!("agents with `{}`", pin.selector),
    };
    let (family, revision, until) = (&pin.family, pin.revision, second(pin.until_ms));
    let detail = format!(
        "{agents} at {family} revision {revision} until {until}, owner {}",
        pin.owner
    );
    tx.save(pin, "pin.set", with_reason(detail, &pin.reason));
    Ok(())
}

pub async fn remove(cx: &Context, request: &RemovePinRequest, actor: &str) -> Result<Pin> {
    let key = once("pin.remove", &request.name, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        match tx.documents.pins.get(&request.name) {
            None => Err(NotFound::Pin(request.name.clone()).into()),
            Some(doc) if doc.value.ended => Ok(Pin::clone(&doc.value)),
            Some(doc) => Ok(end(tx, &doc.value, "")),
        }
    })
    .await
}

fn end(tx: &mut Transaction<'_>, pin: &Pin, why: &str) -> Pin {
    let ended = Pin {
        ended: true,
        until_ms: pin.until_ms.min(now_ms()),
        ..pin.clone()
    };
    tx.save(&ended, "pin.remove", why);
    ended
}

pub(super) fn end_all(tx: &mut Transaction<'_>, family: &str, why: &str) {
    let live = tx.documents.live_pins();
    for doc in live.filter(|doc| doc.value.family == family) {
        end(tx, &doc.value, why);
    }
}

/// Ends a team's pins on those of these agents that have left the team, since their new team could neither see nor remove
/// the pins. Returns whether any ended.
pub async fn end_outside_team(
    cx: &Context,
    agents: &[Located],
    actor: &str,
    team_of: TeamOf,
) -> Result<bool> {
    commit(cx, actor, "", |tx| {
        let documents = tx.documents;
        let pins = || documents.live_pins().map(|doc| &*doc.value);
        let pinned: BTreeSet<Uid> = pins().flat_map(|pin| Uid::from_wire(&pin.uid)).collect();
        let agents = agents.iter().filter(|(_, uid)| pinned.contains(uid));
        let queries: Vec<_> = agents.map(|(at, uid)| (*at, GetRow(*uid))).collect();
        let rows = cx.scatter(&queries).into_iter().flatten().flatten();
        let rows: BTreeMap<Uid, _> = rows.map(|row| (row.uid, row)).collect();
        for pin in pins() {
            if let Ok(uid) = Uid::from_wire(&pin.uid)
                && let Some(row) = rows.get(&uid)
                && let Some(team) = team_of(documents, &pin.family)
                && row.label(TEAM_LABEL) != Some(team.as_str())
            {
                end(tx, pin, &format!("agent {uid} left team {team}"));
            }
        }
        Ok(!tx.writes.is_empty())
    })
    .await
}
