//! Whether records pass the sources, filters and backends that a rollout has added.

use std::collections::{BTreeMap, BTreeSet};

use control::documents::lookup;
use control::ops::last_own_change;
use formats::recipe::{Listed, additions};
use manifest::spec_of;
use node::usage::errors::Logged;
use node::usage::queries::Scope;
use node::usage::throughput::{Measure, Throughput};
use otelconfig::read::model::Kind;
use primitives::wording::{byte_rate, plural, rate, thousands};
use proto::{api, store};
use state::control::role_metrics_interval_ms;
use tonic::Status;

use super::held::Held;
use super::targets;
use crate::operations::status;
use crate::{Api, usage};

/// Each one takes a scan of its agents.
const ADDITIONS_MAX: usize = 16;

impl Api {
    pub(crate) fn rollout_result(
        &self,
        request: &api::GetRolloutResultRequest,
    ) -> Result<api::GetRolloutResultResponse, Status> {
        let documents = self.node.control.shared();
        let named = lookup::rollout(&documents, &request.id).map_err(status)?;
        let own = last_own_change(&documents, &named.family).filter(|_| named.id != request.id);
        let rollout = own.as_ref().unwrap_or(named);
        let (name, mut response) = (&rollout.family, api::GetRolloutResultResponse::default());
        let Ok(family) = lookup::family(&documents, name) else {
            return Ok(response);
        };
        // An overlay's rollout gives the same manifest another revision number.
        let running = match lookup::is_open(rollout) {
            true => rollout.to,
            false => family.stable,
        };
        let is_in_force = documents.rank(name, running) == documents.rank(name, rollout.to);
        if !is_in_force || rollout.from == 0 || rollout.back {
            return Ok(response);
        }
        let [before, after] = [rollout.from, rollout.to]
            .map(|it| lookup::revision(&documents, name, it).map_err(status));
        let added = additions(&spec_of(family, before?), &spec_of(family, after?));
        let revision = lookup::revision(&documents, name, running).map_err(status)?;
        for addition in added.iter().take(ADDITIONS_MAX) {
            let has_metrics = role_metrics_interval_ms(revision, &addition.role).is_some();
            response.additions.push(self.addition_result(
                rollout,
                running,
                addition,
                has_metrics,
            )?);
        }
        Ok(response)
    }

    fn addition_result(
        &self,
        rollout: &store::Rollout,
        running: u64,
        addition: &Listed,
        has_metrics: bool,
    ) -> Result<api::AdditionResult, Status> {
        let (scope, seen) = self.measure(&rollout.family, running, addition)?;
        let kind = addition.kind.unwrap_or(Kind::Receiver);
        let saving = self
            .saving(rollout, &seen)
            .filter(|_| kind == Kind::Processor);
        let held = match scope.selector.is_some() && seen.active < seen.agents {
            true => targets::held(&self.node, &scope),
            false => Held::default(),
        };
        let mut sentences = vec![headline(kind, &seen, saving, has_metrics)];
        if seen.blocked > 0 {
            sentences.push(format!(
                "{} cannot send to the backend",
                plural(seen.blocked, "agent")
            ));
        }
        if seen.blocked > 0 || seen.active + held.agents < seen.measured && kind != Kind::Processor
        {
            sentences.push(self.logged_reason(rollout, addition, scope, seen.blocked > 0));
        }
        sentences.extend(held.warning());
        Ok(api::AdditionResult {
            name: addition.name.clone(),
            role: addition.role.clone(),
            agents: seen.agents,
            measured: seen.measured,
            active: seen.active,
            records_per_second: seen.records,
            bytes_per_second: saving.map(|it| it.bytes_per_second),
            blocked: seen.blocked,
            summary: format!("{}: {}", addition.name, sentences.join(". ")),
        })
    }

    /// Dropped records are often larger than the others, so their size comes from the gates' comparisons if it can.
    fn saving(&self, rollout: &store::Rollout, seen: &Throughput) -> Option<Saving> {
        let waves = control::rollout::evidence::shown(&self.node, rollout).into_values();
        let size = bytes_per_dropped(&Vec::from_iter(waves.flat_map(|it| it.volumes)));

        let estimate = (seen.sized == seen.active).then_some(seen.bytes);
        Some(Saving {
            bytes_per_second: size
                .map(|it| it * seen.records)
                .or(estimate)
                .filter(|_| seen.active > 0)?,
            is_measured: size.is_some(),
        })
    }

    /// The agents that should have a piece, and what it does on those that run this revision.
    pub(super) fn measure(
        &self,
        family: &str,
        revision: u64,
        piece: &Listed,
    ) -> Result<(Scope, Throughput), Status> {
        let selector = piece.selector.as_deref().unwrap_or_default();
        let scope = usage::scope(selector, &format!("{family}/{}", piece.role))?;

        let seen = self.node.throughput(&Measure {
            scope: scope.clone(),
            revision,
            kind: piece.kind.unwrap_or(Kind::Receiver),
            ids: piece.ids.clone(),
            exporters: piece.exporters.clone(),
        });
        Ok((scope, seen))
    }

    fn logged_reason(
        &self,
        rollout: &store::Rollout,
        addition: &Listed,
        scope: Scope,
        is_blocked: bool,
    ) -> String {
        let (kind, ids) = match is_blocked {
            true => (Kind::Exporter, &addition.exporters),
            false => (addition.kind.unwrap_or(Kind::Receiver), &addition.ids),
        };
        let logged = self.node.logged(&Logged {
            scope,
            uids: None,
            during_ms: Some((rollout.started_ms, u64::MAX)),
        });
        match newest(&logged, kind, ids) {
            Some(it) if it.cause.is_empty() => format!("{} reports: {}", it.component, it.message),
            Some(it) => format!("{} reports: {}", it.component, it.cause),
            None if !self.node.collects_errors(&rollout.family, rollout.to) => {
                "The family does not collect its collectors' errors".to_owned()
            }
            None if kind == Kind::Receiver => {
                "The collectors report no error: check that the source exists and has new records"
                    .to_owned()
            }
            None => "The collectors report no error yet".to_owned(),
        }
    }
}

fn newest<'e>(
    logged: &'e [api::CollectorError],
    kind: Kind,
    ids: &BTreeSet<String>,
) -> Option<&'e api::CollectorError> {
    let kind = kind.to_string();
    let own = logged
        .iter()
        .filter(|it| it.kind == kind && ids.contains(&it.component));
    own.max_by_key(|it| (it.last_ms, !it.warning))
}

/// What a filter keeps from all backends together.
#[derive(Clone, Copy)]
struct Saving {
    bytes_per_second: f64,
    is_measured: bool,
}

/// The bytes that the backends no longer get for each record that one of them no longer gets. `None` unless bytes were
/// counted both before and after.
fn bytes_per_dropped(volumes: &[api::VolumeChange]) -> Option<f64> {
    let mut fewer: BTreeMap<_, f64> = BTreeMap::new();
    for it in volumes {
        *fewer.entry(&it.destination).or_default() += it.records_before - it.records_after;
    }

    let records = fewer.into_values().fold(0.0, f64::max);
    let bytes: f64 = volumes
        .iter()
        .filter_map(|it| Some(it.bytes_before? - it.bytes_after?))
        .sum();
    (records > 0.0 && bytes > 0.0).then(|| bytes / records)
}

fn headline(kind: Kind, seen: &Throughput, saving: Option<Saving>, has_metrics: bool) -> String {
    let (all, records) = (plural(seen.agents, "agent"), rate(seen.records));
    let [active, measured] =
        [seen.active, seen.measured].map(|it| format!("{} of {all}", thousands(it)));
    match kind {
        _ if seen.agents == 0 => "none of its agents is connected".to_owned(),
        _ if seen.measured == 0 && has_metrics => format!("no metrics yet from {all}"),
        _ if seen.measured == 0 => {
            "not measured, because the family turns `telemetry` off".to_owned()
        }
        Kind::Processor if seen.active == 0 => format!("drops nothing on {measured}"),
        Kind::Processor => {
            let share = 100.0 * seen.records / seen.incoming;
            let text = format!(
                "drops {records} of {} records a second ({share:.0}%) on {active}",
                rate(seen.incoming)
            );
            match saving {
                None => format!(
                    "{text}. The saving in bytes needs `telemetry.bytes`, and some exported records"
                ),
                Some(it) => format!(
                    "{text}, which saves about {} a second{}",
                    byte_rate(Some(it.bytes_per_second)),
                    if it.is_measured {
                        ""
                    } else {
                        " for each backend, if they are as large as the others"
                    }
                ),
            }
        }
        _ if seen.active == 0 => format!("nothing has arrived from {measured}"),
        _ => format!("{records} records a second from {active}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_the_newest_error_of_the_component() {
        let logged = [("otlp", 1), ("otlp", 3), ("otlp", 2), ("kafka", 4)].map(|(id, last_ms)| {
            api::CollectorError {
                kind: "exporter".into(),
                component: id.into(),
                last_ms,
                ..Default::default()
            }
        });
        let found = newest(&logged, Kind::Exporter, &["otlp".to_owned()].into());
        assert_eq!(found.unwrap().last_ms, 3);
    }

    #[test]
    fn unknown_is_not_shown_as_nothing() {
        let line = |measured, active, has_metrics| {
            let seen = Throughput {
                agents: 2,
                measured,
                active,
                records: 41.2,
                ..Throughput::default()
            };
            headline(Kind::Receiver, &seen, None, has_metrics)
        };
        assert_eq!(line(2, 2, true), "41 records a second from 2 of 2 agents");
        assert_eq!(line(1, 0, true), "nothing has arrived from 1 of 2 agents");
        assert_eq!(line(0, 0, true), "no metrics yet from 2 agents");
        assert!(line(0, 0, false).starts_with("not measured"));
    }

    #[test]
    fn a_saving_adds_up_the_backends_and_needs_bytes_from_before() {
        let volume = |destination: &str, bytes_before| api::VolumeChange {
            destination: destination.to_owned(),
            records_before: 50.0,
            records_after: 40.0,
            bytes_before,
            bytes_after: Some(4_700.0),
            ..Default::default()
        };

        assert_eq!(
            bytes_per_dropped(&[volume("a", Some(9_400.0)), volume("b", Some(9_400.0))]),
            Some(940.0)
        );
        assert_eq!(bytes_per_dropped(&[volume("a", None)]), None);
    }
}
