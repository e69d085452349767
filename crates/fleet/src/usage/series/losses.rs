//! Enters what an export or a log shows into the agent's account.

use super::{Export, Series};
use crate::usage::account::{Before, Cause, Exit, Reading};
use crate::usage::components::{COMPONENTS_MAX, Key, Kind};

impl Series {
    /// Call it while the series still ends with the previous export.
    pub(super) fn record_losses(
        &mut self,
        export: &Export,
        [started_ms, from_ms, to_ms]: [u64; 3],
    ) {
        let (totals, is_first) = (&export.totals, started_ms == from_ms);
        let counter = if totals.start_ms == 0 {
            started_ms
        } else {
            totals.start_ms
        };
        if is_first {
            self.record_kill(started_ms, counter);
        }
        let is_last = export.without_queues && (is_first || self.had_queues);
        let failing = export
            .components
            .iter()
            .filter(|it| it.key.kind == Kind::Exporter && it.other > 0);
        let failing = failing
            .take(COMPONENTS_MAX)
            .map(|it| (Some(&it.key), it.other, it.has_overflowed));
        let rest = failing
            .clone()
            .fold(totals.items[3], |rest, it| rest.saturating_sub(it.1));
        for (key, value, has_overflowed) in failing.chain([(None, rest, false)]) {
            // On a full disk a queue also discards stored requests, so its earlier intervals do not tell what it has kept.
            let is_explained = !is_first && !has_overflowed;
            let cause = if is_last {
                Cause::Stopped(self.before_stop(key.filter(|_| is_explained), counter))
            } else {
                Cause::Dropped
            };
            self.account.record(
                Reading {
                    cause,
                    key,
                    counter,
                    value,
                    is_delta: totals.delta,
                    from_ms,
                    to_ms,
                },
                counter,
            );
        }
    }

    /// A periodic export can fall into the shutdown. The one after it then continues the same stop.
    fn before_stop(&self, key: Option<&Key>, counter: u64) -> Before {
        let last = self
            .account
            .losses()
            .iter()
            .rfind(|it| it.counter == counter && it.key.as_ref() == key);
        match last.map(|it| it.cause) {
            Some(Cause::Stopped(before)) => before,
            _ => key.map_or(Before::Neither, |it| self.components.before_stop(it)),
        }
    }

    /// Records the time since the previous process last exported, unless that was its exit.
    fn record_kill(&mut self, to_ms: u64, process: u64) {
        let Some(last) = self
            .latest()
            .filter(|it| self.account.exit_after(it.to_ms).is_none())
        else {
            return;
        };
        let reading = Reading {
            cause: Cause::Killed,
            key: None,
            counter: self.last.time_ms,
            value: 1,
            is_delta: true,
            from_ms: last.to_ms,
            to_ms,
        };
        self.account.record(reading, process);
    }

    pub(super) fn record_exit(&mut self, [started_ms, _, at_ms]: [u64; 3]) {
        let unsent = self
            .queued_records()
            .map(|(key, records)| (key.clone(), records))
            .collect();
        self.account.record_exit(Exit {
            started_ms,
            at_ms,
            unsent,
        });
    }

    /// Adds records that the collector has logged as rejected. `logged_ms` is on its own clock.
    pub fn record_rejection(
        &mut self,
        key: Option<&Key>,
        records: u64,
        logged_ms: u64,
        now_ms: u64,
    ) {
        let reading = Reading {
            cause: Cause::Rejected,
            key,
            counter: logged_ms,
            value: records,
            is_delta: true,
            from_ms: now_ms,
            to_ms: now_ms,
        };
        self.account.record(reading, self.process());
    }
}
