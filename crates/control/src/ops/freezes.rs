//! Sets and ends freezes: windows in which no wave starts.

use std::num::NonZero;

use fleet::governance::freeze::NO_END_MS;
use otelconfig::family::check_name;
use partition::ledger::{delete_any, now_ms, once, table};
use partition::runtime::confirmed_ms;
use proto::api::{EndFreezeRequest, SetFreezeRequest};
use proto::store::Freeze;

use super::error::{Error, Result};
use super::transaction::{Transaction, commit, with_reason};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, NotFound};
use crate::time::second;

/// Every wave is checked against each freeze that has not ended.
const LIVE_MAX: usize = 1_000;

/// How long a freeze is still listed after its end.
const RETENTION_MS: u64 = 90 * 24 * 3_600_000;

/// Replaces a freeze of the same name.
pub async fn set(cx: &Context, request: &SetFreezeRequest, actor: &str) -> Result<Freeze> {
    Invalid::check_length("reason", &request.reason)?;
    check_name("freeze", &request.name).map_err(Invalid::from)?;
    let now = now_ms();
    let weekly = request
        .weekly
        .as_ref()
        .map(|it| state::freezes::parse(&it.start, &it.end, &it.time_zone));
    let weekly = weekly.transpose().map_err(Invalid::from)?;
    let freeze = Freeze {
        name: request.name.clone(),
        reason: request.reason.clone(),
        from_ms: NonZero::new(request.from_ms).map_or(now, NonZero::get),
        until_ms: match (&weekly, request.until_ms) {
            (Some(_), 0 | NO_END_MS..) => NO_END_MS,
            (_, until_ms) => until_ms,
        },
        families: request.families.clone(),
        created_by: actor.to_owned(),
        created_ms: now,
        weekly,
    };
    state::freezes::freeze(&freeze, now)
        .check(now)
        .map_err(Invalid::from)?;
    let key = once("freeze.set", &request.name, &request.idempotency_key);
    commit(cx, actor, &key, |tx| stage(tx, &freeze)).await?;
    Ok(freeze)
}

pub(super) fn stage(tx: &mut Transaction<'_>, freeze: &Freeze) -> Result<()> {
    let (documents, now) = (tx.documents, freeze.created_ms);
    let weekly = freeze.weekly.as_ref().map(state::freezes::describe);
    for family in &freeze.families {
        lookup::family(documents, family)?;
    }
    let all = || documents.freezes.values().map(|doc| &doc.value);
    let live = all().filter(|it| it.until_ms > now).count();
    if live >= LIVE_MAX {
        return Err(Error::TooManyFreezes(live));
    }
    let expired = all().filter(|it| it.until_ms < confirmed_ms().saturating_sub(RETENTION_MS));
    tx.writes
        .extend(expired.map(|it| delete_any(table::FREEZE, it.name.as_str())));
    let families = match freeze.families.as_slice() {
        [] => "all families".to_owned(),
        families => families.join(", "),
    };
    let weekly = weekly.map_or(String::new(), |it| format!(", every {it}"));
    let until = match freeze.until_ms {
        NO_END_MS => String::new(),
        until_ms => format!(" until {}", second(until_ms)),
    };
    let detail = format!("{families}{weekly}, from {}{until}", second(freeze.from_ms));
    tx.save(freeze, "freeze.set", with_reason(detail, &freeze.reason));
    Ok(())
}

pub async fn end(cx: &Context, request: &EndFreezeRequest, actor: &str) -> Result<Freeze> {
    let key = once("freeze.end", &request.name, &request.idempotency_key);
    // A freeze holds until its end has certainly come.
    let now = confirmed_ms();
    commit(cx, actor, &key, |tx| {
        let doc = tx.documents.freezes.get(&request.name);
        let doc = doc.ok_or_else(|| NotFound::Freeze(request.name.clone()))?;
        let mut freeze = Freeze::clone(&doc.value);
        if freeze.until_ms > now {
            (freeze.from_ms, freeze.until_ms) = (freeze.from_ms.min(now), now);
            tx.save(&freeze, "freeze.end", "");
        }
        Ok(freeze)
    })
    .await
}
