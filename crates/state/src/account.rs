//! The stored part of an agent's account of delivery: its losses, and the time for which they are unknown.

use fleet::usage::account::{Before, Cause, Exit, Loss};
use fleet::usage::components::{Key, Signal};
use primitives::wording::plural;
use proto::api::{self, LossKind};
use proto::store;

/// Of one agent.
const LOSSES_MAX: usize = 8;
/// Beyond this many, the counters that the leader no longer has in memory are forgotten.
const COUNTED_MAX: usize = 16;

/// The agent's latest losses, oldest first.
pub fn losses(agent: &store::Agent) -> Vec<api::Loss> {
    let shown = |it: &store::Loss| api::Loss {
        kind: it.kind,
        exporter: it.exporter.clone(),
        signal: it.signal.clone(),
        records: it.records,
        from_ms: it.from_ms,
        to_ms: it.to_ms,
        summary: describe(it),
    };
    agent
        .account
        .iter()
        .flat_map(|it| &it.losses)
        .map(shown)
        .collect()
}

pub(crate) fn kind(loss: &store::Loss) -> LossKind {
    LossKind::try_from(loss.kind).unwrap_or_default()
}

pub(crate) fn describe(loss: &store::Loss) -> String {
    let exporter = if loss.exporter.is_empty() {
        "an exporter"
    } else {
        &loss.exporter
    };
    let records = plural(
        loss.records,
        Signal::named(&loss.signal).map_or("record", Signal::noun),
    );
    match kind(loss) {
        LossKind::Dropped | LossKind::Unspecified => format!("{exporter} dropped {records}"),
        LossKind::Restart => format!("{exporter} dropped {records} in a restart"),
        LossKind::Rejected => format!("the backend of {exporter} rejected at least {records}"),
        LossKind::Stranded if loss.while_absent => format!(
            "{exporter} left about {records} in a disk queue, which are lost unless the agent returns"
        ),
        LossKind::Stranded => format!(
            "{exporter} left about {records} in a disk queue that the next config does not open"
        ),
        LossKind::Unknown if loss.records > 0 => {
            format!("{exporter} stopped with {records} that were either dropped or kept on disk")
        }
        LossKind::Unknown => "the collector stopped without reporting what it dropped".to_owned(),
    }
}

/// What the agent has lost since the first offer of its last rollout.
pub(crate) fn balance(agent: &store::Agent) -> store::Balance {
    match (agent.delivery.as_ref().map(|it| &it.loss), &agent.account) {
        // Release 0.4.0 kept it with the offer.
        (Some(Some(old)), _) => store::Balance {
            records: old.records,
            unknown: old.unknown || old.pending.is_some(),
            may_repeat: old.may_repeat,
            ..store::Balance::default()
        },
        (_, Some(account)) => account.since_offer.unwrap_or_default(),
        (delivery, None) => store::Balance {
            unknown: delivery.is_some(),
            ..store::Balance::default()
        },
    }
}

/// The agent's account, which is opened if it has none.
pub(crate) fn of(agent: &mut store::Agent) -> &mut store::Account {
    let since_offer = Some(balance(agent));
    agent.delivery.iter_mut().for_each(|it| it.loss = None);
    let account = agent.account.get_or_insert_default();
    account.since_offer = since_offer;
    account
}

fn names(key: Option<&Key>) -> (&str, &str) {
    key.map_or(("", ""), |it| (&it.id, it.signal.name()))
}

fn counts(counted: &store::Counted, loss: &Loss) -> bool {
    counted.counter == loss.counter
        && (&*counted.exporter, &*counted.signal) == names(loss.key.as_ref())
}

/// Whether the agent's record lacks some of this loss.
pub fn lacks(agent: &store::Agent, loss: &Loss) -> bool {
    !agent
        .account
        .iter()
        .flat_map(|it| &it.counted)
        .any(|it| counts(it, loss) && it.value >= loss.end)
}

/// Enters what is new of the `seen` losses, and returns what it has added. `persistent` are the exporters that had a
/// disk queue.
pub(crate) fn enter(
    account: &mut store::Account,
    seen: &[Loss],
    persistent: &[String],
) -> Vec<store::Loss> {
    let mut added = Vec::new();
    for loss in seen {
        let Some(new) = advance_counter(account, loss) else {
            continue;
        };
        let (exporter, signal) = names(loss.key.as_ref());
        let (exporter, signal) = (exporter.to_owned(), signal.to_owned());
        let is_stranded = account
            .stop
            .as_ref()
            .is_some_and(|it| it.abandoned.contains(&exporter));
        let kind = match (cause(account, loss), persistent.contains(&exporter)) {
            (Cause::Dropped, _) => LossKind::Dropped,
            (Cause::Rejected, _) => LossKind::Rejected,
            (Cause::Stopped(_), false) | (Cause::Stopped(Before::Dropping), true) => {
                LossKind::Restart
            }
            (Cause::Stopped(before), true) if before == Before::Waiting || is_stranded => {
                account
                    .stop
                    .iter_mut()
                    .for_each(|it| it.backlogged.push(exporter.clone()));
                continue;
            }
            (Cause::Stopped(_) | Cause::Killed, _) => LossKind::Unknown,
        };
        let records = if loss.cause == Cause::Killed { 0 } else { new };
        added.push(add(
            account,
            store::Loss {
                kind: kind.into(),
                exporter,
                signal,
                records,
                from_ms: loss.from_ms,
                to_ms: loss.to_ms,
                while_absent: false,
            },
        ));
    }
    if account.counted.len() > COUNTED_MAX {
        account
            .counted
            .retain(|it| seen.iter().any(|loss| counts(it, loss)));
    }
    added
}

/// Notes that the loss has been entered, and returns how much of it is new.
fn advance_counter(account: &mut store::Account, loss: &Loss) -> Option<u64> {
    let entered = account
        .counted
        .iter()
        .find(|it| counts(it, loss))
        .map_or(0, |it| it.value);
    let new = loss.end.checked_sub(entered).filter(|it| *it > 0)?;
    let (exporter, signal) = names(loss.key.as_ref());
    account.counted.retain(|it| !counts(it, loss));
    account.counted.push(store::Counted {
        counter: loss.counter,
        exporter: exporter.to_owned(),
        signal: signal.to_owned(),
        value: loss.end,
    });
    Some(new)
}

/// A periodic export can fall into a stop, before the collector has removed its queues.
fn cause(account: &store::Account, loss: &Loss) -> Cause {
    match account
        .stop
        .as_ref()
        .filter(|it| loss.cause == Cause::Dropped && loss.seen_ms >= it.ordered_ms)
    {
        Some(stop)
            if stop
                .backlogged
                .iter()
                .any(|it| it == names(loss.key.as_ref()).0) =>
        {
            Cause::Stopped(Before::Waiting)
        }
        Some(_) => Cause::Stopped(Before::Dropping),
        None => loss.cause,
    }
}

/// A rollback opens the disk queues that its rollout had abandoned.
pub(crate) fn reopen_queues(account: &mut store::Account) {
    account.since_offer.get_or_insert_default().stranded = 0;
    account
        .losses
        .retain(|it| kind(it) != LossKind::Stranded || it.to_ms < account.opened_ms);
}

/// Remembers the disk queues that a stop leaves behind, until a collector has opened and emptied them.
pub(crate) fn note_abandoned(account: &mut store::Account, stop: &store::Stop, now_ms: u64) {
    const ABANDONED_MAX: usize = 32;

    let is_empty = |id: &String| {
        stop.persistent.contains(id)
            && !stop.backlogged.contains(id)
            && !stop.abandoned.contains(id)
    };
    account.abandoned.retain(|it| !is_empty(&it.exporter));

    for id in &stop.abandoned {
        // The earlier time stays, because the oldest records may still be there.
        if account.abandoned.len() < ABANDONED_MAX
            && account.abandoned.iter().all(|it| it.exporter != *id)
        {
            account.abandoned.push(store::AbandonedQueue {
                exporter: id.clone(),
                at_ms: now_ms,
            });
        }
    }
}

/// Enters the backlog that an agent left on its disk at `left_ms`.
pub(crate) fn strand(
    account: &mut store::Account,
    backlog: &[(Key, u64)],
    left_ms: u64,
) -> Vec<store::Loss> {
    let mut added = Vec::new();
    for (key, records) in backlog {
        let loss = store::Loss {
            kind: LossKind::Stranded.into(),
            exporter: key.id.clone(),
            signal: key.signal.name().to_owned(),
            records: *records,
            from_ms: left_ms,
            to_ms: left_ms,
            while_absent: true,
        };
        added.push(add(account, loss));
    }
    added
}

/// Removes and returns what [`strand`] has entered.
pub(crate) fn take_back_absence(account: &mut store::Account) -> Vec<store::Loss> {
    let taken = Vec::from_iter(account.losses.extract_if(.., |it| it.while_absent));
    if let Some(balance) = &mut account.since_offer {
        for loss in taken.iter().filter(|it| it.to_ms >= account.opened_ms) {
            balance.stranded = balance.stranded.saturating_sub(loss.records);
        }
    }
    taken
}

/// Removes the unknown loss that was entered for a stop which was ordered at `ordered_ms`, and did not happen.
pub(crate) fn take_back_stop(account: &mut store::Account, ordered_ms: u64) {
    let is_unknown = |it: &store::Loss| kind(it) == LossKind::Unknown;
    let is_own = |it: &store::Loss| is_unknown(it) && it.from_ms == ordered_ms;
    let Some(at) = account.losses.iter().position(is_own) else {
        return;
    };

    // A full list may have dropped an earlier loss that the balance still counts.
    let may_lack_one =
        account.losses.len() == LOSSES_MAX && account.losses[0].to_ms >= account.opened_ms;
    account.losses.remove(at);

    let mut since_offer = account
        .losses
        .iter()
        .filter(|it| it.to_ms >= account.opened_ms);
    if let Some(balance) = &mut account.since_offer {
        balance.unknown = may_lack_one || since_offer.any(is_unknown);
    }
}

/// Ends the wait for a stopped collector's last export. `exit` is `None` if it has sent none.
pub(crate) fn close(account: &mut store::Account, exit: Option<&Exit>, now_ms: u64) {
    let stop = account.stop.take().unwrap_or_default();
    let (stranded, kept): (Vec<_>, Vec<_>) = stop
        .backlogged
        .iter()
        .partition(|it| stop.abandoned.contains(it));
    account.since_offer.get_or_insert_default().may_repeat |= !kept.is_empty();
    let entry = |kind: LossKind, key, records| store::Loss {
        kind: kind.into(),
        exporter: names(key).0.to_owned(),
        signal: names(key).1.to_owned(),
        records,
        from_ms: stop.ordered_ms,
        to_ms: now_ms,
        while_absent: false,
    };
    let unsent = exit
        .iter()
        .flat_map(|it| &it.unsent)
        .filter(|(key, _)| stranded.contains(&&key.id));
    let mut losses =
        Vec::from_iter(unsent.map(|(key, records)| entry(LossKind::Stranded, Some(key), *records)));
    if exit.is_none() || losses.is_empty() && !stranded.is_empty() {
        losses.push(entry(LossKind::Unknown, None, 0));
    }
    for loss in losses {
        add(account, loss);
    }
}

pub(crate) fn add(account: &mut store::Account, loss: store::Loss) -> store::Loss {
    // A kill shows only in the next process's first export, by when another rollout may have begun.
    if loss.to_ms >= account.opened_ms {
        let balance = account.since_offer.get_or_insert_default();
        match kind(&loss) {
            LossKind::Unknown => balance.unknown = true,
            LossKind::Stranded => balance.stranded = balance.stranded.saturating_add(loss.records),
            _ => balance.records = balance.records.saturating_add(loss.records),
        }
        balance.rejected |= kind(&loss) == LossKind::Rejected;
    }
    let continues = |it: &&mut store::Loss| {
        (it.kind, &it.exporter, &it.signal) == (loss.kind, &loss.exporter, &loss.signal)
            && it.while_absent == loss.while_absent
            && it.to_ms >= loss.from_ms
    };
    if let Some(last) = account.losses.iter_mut().rfind(continues) {
        (last.records, last.to_ms) = (
            last.records.saturating_add(loss.records),
            last.to_ms.max(loss.to_ms),
        );
        return loss;
    }
    account.losses.push(loss.clone());
    account
        .losses
        .drain(..account.losses.len().saturating_sub(LOSSES_MAX));
    loss
}
