//! The one pass over the fleet that every agent query makes.

use std::cell::OnceCell;

use fleet::program::{Desired, Place, Program};
use proto::uid::Uid;
use tonic::Status;

use super::filter::Filter;
use super::show::conditions_beside;
use crate::api::Api;
use crate::drift::Norms;
use crate::inventory::{Columns, Row};
use crate::ledger::now_ms;
use crate::partition::{Beside, Partition, desired_of, place_of, state_of};

/// What the agents of one partition share during a scan.
struct Context<'a> {
    columns: &'a Columns,
    program: &'a Program,
    /// Sorted.
    silent: &'a [Uid],
    now_ms: u64,
}

/// One agent. Its desired state costs more than all else, so it is computed only for queries that ask.
pub(super) struct Seen<'a> {
    pub row: &'a Row,
    context: &'a Context<'a>,
    desired: OnceCell<(Option<Place<'a>>, Desired)>,
}

impl<'a> Seen<'a> {
    fn desired(&self) -> &(Option<Place<'a>>, Desired) {
        self.desired.get_or_init(|| {
            let Context {
                columns, program, ..
            } = self.context;
            let place = place_of(columns, program, self.row.uid, self.row.whose());
            (place, desired_of(self.row, place, program))
        })
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.context.now_ms
    }

    pub(super) fn state(&self) -> &'static str {
        let Context {
            columns,
            program,
            silent,
            now_ms,
        } = self.context;
        let (uid, (place, desired)) = (self.row.uid, self.desired());
        let silent = silent.binary_search(&uid).is_ok();
        state_of(
            self.row,
            desired,
            Beside::of(columns, program, uid, place.as_ref(), silent, *now_ms),
        )
    }

    pub(super) fn conditions(&self) -> impl Iterator<Item = &'static str> {
        let (place, desired) = self.desired();
        let beside = conditions_beside(self.row, self.context.program, *place, desired);
        let own = desired.conditions.iter().map(|condition| condition.name());
        own.chain(beside.into_iter().map(|condition| condition.name()))
    }

    pub(super) fn drift(&self, norms: &Norms) -> impl Iterator<Item = &'static str> + use<> {
        norms
            .drift(self.row, &self.desired().1)
            .into_iter()
            .map(|drift| drift.kind())
    }
}

impl Api {
    /// Visits every matching agent.
    pub(super) fn each(&self, filter: &Filter, mut visit: impl FnMut(&Seen<'_>)) {
        let norms = match filter.asks_for_drift() {
            true => crate::drift::norms(&self.node),
            false => Norms::default(),
        };
        for partition in self.node.partitions.iter() {
            scan(partition, filter, &norms, &mut visit);
        }
    }

    /// The matching agents, with the versions of their records.
    pub(super) fn versions(&self, filter: &Filter) -> Vec<(Uid, u64)> {
        let mut found = Vec::new();
        self.each(filter, |seen| found.push((seen.row.uid, seen.row.version)));
        found
    }

    /// The agents a person means: these uids, or those that match.
    pub(super) fn chosen(&self, uids: &[String], selector_text: &str) -> Result<Vec<Uid>, Status> {
        if uids.is_empty() && selector_text.trim().is_empty() {
            return Err(Status::invalid_argument(
                "no agents specified: provide UIDs or a selector (`*` for all)",
            ));
        }
        if !uids.is_empty() {
            return uids.iter().map(|uid| self.find(uid)).collect();
        }
        let filter = Filter::new(selector_text, "", "")?;
        Ok(self
            .versions(&filter)
            .into_iter()
            .map(|(uid, _)| uid)
            .collect())
    }
}

fn scan(partition: &Partition, filter: &Filter, norms: &Norms, visit: &mut impl FnMut(&Seen<'_>)) {
    let (program, silent) = (partition.program(), partition.all_silent());
    let columns = partition.index().read();
    let context = Context {
        columns: &columns,
        program: &program,
        silent: &silent,
        now_ms: now_ms(),
    };
    for row in columns.rows.values().filter(|row| filter.takes(row)) {
        let seen = Seen {
            row,
            context: &context,
            desired: OnceCell::new(),
        };
        if filter.admits(&seen, norms) {
            visit(&seen);
        }
    }
}
