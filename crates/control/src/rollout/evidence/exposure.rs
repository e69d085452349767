//! Finds the members of a rollout whose effective config has lost masking.

use std::collections::{BTreeMap, BTreeSet};

use fleet::offer::Reported;
use fleet::protection::Compliance;
use otelconfig::add::overlay::qualified;
use otelconfig::judge::gaps::Cause;
use partition::Partition;
use proto::store::{self, Match};
use proto::uid::Uid;
use state::inventory::Row;

use crate::leaks::Matches;
use crate::survey::scope::{Check, Scope};
use crate::survey::short;

/// For each exposed member, what its config lacks. `gates` tells which overlays count for an agent, by their counters.
/// Hold no lock.
pub(super) fn members(
    partition: &Partition,
    rollout: &store::Rollout,
    matches: &Matches,
    gates: impl Fn(u32, &Row) -> bool,
) -> BTreeMap<Uid, String> {
    let suspects = suspects(partition, rollout, matches);
    if suspects.is_empty() {
        return BTreeMap::new();
    }

    let documents = partition.control().shared();
    let snapshot = partition.snapshot();
    let masking = documents
        .revision(&rollout.family, rollout.to)
        .map_or(vec![], |it| documents.masking(&it.value));
    let checks = masking.iter().map(|(used, _)| Check {
        exceptions: vec![],
        is_masking_due: true,
        ..Check::of_overlay(&documents, &qualified(&used.name), &[used.version])
    });
    let scope = Scope::of_families(&documents, checks.collect(), |it| it == rollout.family);

    // What a superseded rollout exposed is this one's failure too.
    let replaced = rollout
        .replaced
        .iter()
        .filter_map(|it| documents.rollouts.get(&it.id));
    let started_ms = replaced
        .map(|it| it.value.started_ms)
        .fold(rollout.started_ms, u64::min);
    scope.judge().scan(
        partition,
        |row| suspects.contains(&row.uid),
        |columns, verdicts| {
            let mut exposed = BTreeMap::new();
            for row in suspects.iter().filter_map(|it| columns.row(it)) {
                for (at, (used, counter)) in masking.iter().enumerate() {
                    let judged = scope.agent(row, &snapshot).judge(at, &verdicts.of(row)[at]);
                    if matches!(judged, Compliance::Lacks(..))
                        && gates(*counter, row)
                        && !matches.was_exposed(row.uid, &used.name, started_ms)
                        && let Some((cause, detail)) = judged.gap()
                    {
                        exposed.insert(row.uid, describe(cause, detail));
                    }
                }
            }
            exposed
        },
    )
}

/// The updated members that do not run just what they were sent, or that the evidence names. Most passes judge no config.
fn suspects(partition: &Partition, rollout: &store::Rollout, matches: &Matches) -> BTreeSet<Uid> {
    let columns = partition.index().read();
    let rows = columns
        .members(&rollout.id)
        .filter_map(|(uid, _)| columns.row(uid));
    rows.filter(|row| {
        row.delivery.as_ref().is_some_and(|it| {
            (matches!(it.effective, Match::No | Match::More) || matches.is_exposed(row.uid))
                && (*it.rollout == rollout.id || it.revision == rollout.to)
                && row.reported == Some((it.hash, Reported::Applied))
        })
    })
    .map(|it| it.uid)
    .collect()
}

/// A member that has applied the revision can lack masking only through a local file, its own log or its build.
fn describe(cause: Cause, detail: &str) -> String {
    let remedy = match cause {
        Cause::LocalPipeline => {
            "set `localConfig: replace` on the role, or edit the host's local config file"
        }
        Cause::FamilyConfig => {
            "change service.telemetry.logs, or give the agent an exception in the overlay"
        }
        Cause::MissingComponent => return short(detail).to_owned(),
        _ => "edit the host's local config file",
    };
    format!("{}: {remedy}", short(detail))
}
