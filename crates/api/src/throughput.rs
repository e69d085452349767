//! Samples the fleet's throughput on the control leader, and answers `GetThroughput` from those samples.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use control::documents::lookup;
use control::typed;
use fleet::flows::Subject;
use fleet::flows::history::{DAY, HOUR, Point, Sample};
use otelconfig::overlay::PREFIX;
use partition::control::{Documents, rollout_state};
use partition::ledger::now_ms;
use proto::api;
use state::control::history::RolloutSummary;
use tonic::Status;

use crate::operations::status;
use crate::{Actor, Api, details, heavy, teams};

/// A sample is followed by a pause this many times as long, which bounds its share of a core.
const REST_FACTOR: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(50);

const MARKERS_MAX: usize = 200;

impl Api {
    /// Runs until it is dropped. Only the control leader samples, since only it keeps the partitions' catalogs current.
    pub async fn sample_throughput(self) {
        loop {
            let until_next_step = HOUR.step_ms - now_ms() % HOUR.step_ms;
            tokio::time::sleep(Duration::from_millis(until_next_step)).await;
            if !self.node.leads() {
                self.node.throughput_history().pause();
                continue;
            }

            let took = heavy::sum(|| {
                let began = Instant::now();
                self.take_sample();
                began.elapsed()
            });
            // At least a second, so that a timer that fires early does not sample the same step again.
            let rest = (took.await * REST_FACTOR).clamp(Duration::from_secs(1), REST_MAX);
            tokio::time::sleep(rest).await;
        }
    }

    fn take_sample(&self) {
        let at_ms = (now_ms() + HOUR.step_ms / 10) / HOUR.step_ms * HOUR.step_ms;
        let (survey, unreadable) = self.node.partial(|| self.survey_connected(""));
        let Ok(survey) = survey else {
            return;
        };
        let sample = Sample {
            at_ms,
            totals: survey.totals(),
            is_incomplete: unreadable.iter().any(|it| it.missing),
        };

        let documents = self.node.control.read().clone();
        let mut history = self.node.throughput_history();
        history.record(sample);
        history.retain_families(|name| documents.families.contains_key(name));
    }

    pub(crate) fn throughput(
        &self,
        request: &api::GetThroughputRequest,
        caller: &Actor,
    ) -> Result<api::ThroughputHistory, Status> {
        let period_ms = match request.period_ms {
            0 => HOUR.period_ms(),
            ms if ms <= DAY.period_ms() => ms,
            _ => {
                let message =
                    "the server keeps one day of throughput: ask Prometheus for a longer period";
                return Err(details::bad_field(
                    "period_ms",
                    "INVALID_PERIOD",
                    message.to_owned(),
                ));
            }
        };
        let resolution = if period_ms <= HOUR.period_ms() {
            HOUR
        } else {
            DAY
        };
        let to_ms = now_ms();
        let period = to_ms.saturating_sub(period_ms)..to_ms;

        let documents = self.node.control.read().clone();
        let subjects = subjects(&documents, request, caller)?;
        let points = (self.node.throughput_history()).read(&subjects, resolution, period.clone());
        let point = |(from_ms, point)| api::ThroughputPoint {
            from_ms,
            throughput: Some(to_api(point)),
        };

        Ok(api::ThroughputHistory {
            from_ms: period.start,
            to_ms,
            step_ms: resolution.step_ms,
            points: points.into_iter().map(point).collect(),
            rollouts: self.markers(&documents, request, caller, period),
        })
    }

    fn markers(
        &self,
        documents: &Documents,
        request: &api::GetThroughputRequest,
        caller: &Actor,
        period: Range<u64>,
    ) -> Vec<api::RolloutMarker> {
        let senders = (!request.destination.is_empty())
            .then(|| self.senders(documents, &request.destination));
        let can_matter = |it: &RolloutSummary| {
            let is_sender = senders.as_ref().is_none_or(|all| all.contains(&*it.family));
            is_sender || it.family.starts_with(PREFIX)
        };

        let mut markers = Vec::new();
        for rollout in documents.rollouts.summaries().rev() {
            if markers.len() == MARKERS_MAX {
                break;
            }
            if rollout.started_ms >= period.start
                && can_matter(rollout)
                && teams::lists_rollout(documents, rollout, &request.family, caller.teams.as_ref())
            {
                markers.push(api::RolloutMarker {
                    id: rollout.id.to_string(),
                    family: rollout.family.to_string(),
                    revision: rollout.to,
                    started_ms: rollout.started_ms,
                    ended_ms: rollout.ended_ms,
                    state: typed::rollout_state(rollout_state(rollout.state)).into(),
                });
            }
        }
        markers.sort_by_key(|it| it.started_ms);
        markers
    }

    /// The families that have sent to a destination during the last day.
    fn senders<'d>(&self, documents: &'d Documents, destination: &str) -> BTreeSet<&'d str> {
        let history = self.node.throughput_history();
        let names = documents.families.keys().map(|it| &**it);
        names
            .filter(|name| history.has(&Subject::new(Some(name), Some(destination))))
            .collect()
    }
}

/// The series whose sum answers a request.
fn subjects(
    documents: &Documents,
    request: &api::GetThroughputRequest,
    caller: &Actor,
) -> Result<Vec<Subject>, Status> {
    let destination = Some(request.destination.as_str()).filter(|it| !it.is_empty());
    if !request.family.is_empty() {
        teams::check_family(documents, caller, &request.family)?;
        lookup::family(documents, &request.family).map_err(status)?;
        return Ok(vec![Subject::new(Some(&request.family), destination)]);
    }
    if caller.teams.is_none() {
        return Ok(vec![Subject::new(None, destination)]);
    }

    let names = documents.families.keys();
    let own = names.filter(|name| teams::owns_family(documents, caller.teams.as_ref(), name));
    Ok(own
        .map(|name| Subject::new(Some(name), destination))
        .collect())
}

pub(crate) fn to_api(point: Point) -> api::Throughput {
    api::Throughput {
        received: point.received.into(),
        sent: point.sent.into(),
        failed: point.failed.into(),
        measured_share: f64::from(point.measured_percent) / 100.0,
        incomplete: point.is_incomplete,
    }
}
