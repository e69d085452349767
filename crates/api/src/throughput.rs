//! Samples the fleet's throughput on the control leader, and answers `GetThroughput` from those samples.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use control::documents::lookup;
use control::typed;
use fleet::flows::history::{DAY, HOUR, History, Point, Sample};
use fleet::flows::{Mean, Subject};
use partition::control::{Documents, rollout_state};
use partition::ledger::now_ms;
use proto::{api, store};
use state::control::history::RolloutSummary;
use tonic::Status;

use crate::operations::status;
use crate::{Actor, Api, details, heavy, teams};

/// A reading is followed by a pause this many times as long, which bounds its share of a core.
const REST_FACTOR: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(50);

/// Agents can export more often than once a step. A small fleet is read often enough to see each export, and in a large
/// one the missed exports average out. These further readings rest for longer.
const FURTHER_REST_FACTOR: u32 = 200;
const FURTHER_REST_MIN: Duration = Duration::from_secs(1);

const MARKERS_MAX: usize = 200;

/// Those of one step.
#[derive(Default)]
struct Readings {
    mean: Mean,
    is_incomplete: bool,
}

impl Api {
    /// Runs until it is dropped. Only the control leader samples, since only it keeps the partitions' catalogs current.
    pub async fn sample_throughput(self) {
        let mut last_took = Duration::ZERO;
        loop {
            let began_ms = now_ms();
            let at_ms = (began_ms / HOUR.step_ms + 1) * HOUR.step_ms;
            let pause = (last_took * FURTHER_REST_FACTOR).max(FURTHER_REST_MIN);

            let mut readings = Readings::default();
            loop {
                let left = Duration::from_millis(at_ms.saturating_sub(now_ms()).min(HOUR.step_ms));
                tokio::time::sleep(pause.min(left)).await;
                if self.node.leads() {
                    last_took = heavy::sum(|| self.read_into(&mut readings)).await;
                }
                if left <= pause {
                    break;
                }
            }

            if self.node.leads() {
                self.record(readings, began_ms, at_ms);
            } else {
                self.node.throughput_history().pause();
            }
            // At least a moment, so that a timer that fires early does not sample the same step again.
            let rest = (last_took * REST_FACTOR).clamp(Duration::from_millis(100), REST_MAX);
            tokio::time::sleep(rest).await;
        }
    }

    /// Blocks while it reads the partitions. Returns how long that took.
    fn read_into(&self, readings: &mut Readings) -> Duration {
        let began = Instant::now();
        if let (Ok(survey), unreadable) = self.node.partial(|| self.survey_connected("")) {
            readings.mean.add(survey.totals());
            readings.is_incomplete |= unreadable.iter().any(|it| it.missing);
        }
        began.elapsed()
    }

    fn record(&self, readings: Readings, began_ms: u64, at_ms: u64) {
        let documents = self.node.control.shared();
        let created_ms = |name: &str| Some(documents.families.get(name)?.value.created_ms);

        // Readings from before a family was created are those of a deleted one.
        let mut totals = readings.mean.finish();
        totals.retain(|subject, _| {
            let family = subject.family.as_deref();
            family.is_none_or(|name| created_ms(name).is_some_and(|ms| ms <= began_ms))
        });

        let mut history = self.node.throughput_history();
        history.retain_families(created_ms);
        history.record(Sample {
            at_ms,
            totals,
            is_incomplete: readings.is_incomplete,
        });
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
                return Err(details::bad_field("period_ms", "INVALID_PERIOD", message));
            }
        };
        let resolution = if period_ms <= HOUR.period_ms() {
            HOUR
        } else {
            DAY
        };
        let to_ms = now_ms();
        let period = to_ms.saturating_sub(period_ms)..to_ms;

        let documents = self.node.control.shared();
        let mut subjects = subjects(&documents, request, caller)?;

        let history = self.node.throughput_history();
        subjects.retain(|subject| {
            let family = subject
                .family
                .as_deref()
                .and_then(|name| documents.families.get(name));
            family.is_none_or(|it| !history.has_predecessor(subject, it.value.created_ms))
        });
        let points = history.read(&subjects, resolution, period.clone());
        let latest = history.latest(to_ms).map(|it| &it.totals);
        let is_measured = |subject| {
            latest
                .and_then(|it| it.get(subject))
                .is_some_and(|it| it.measured > 0)
        };
        let current = subjects.iter().any(is_measured);
        drop(history);

        let point = |(from_ms, point)| api::ThroughputPoint {
            from_ms,
            throughput: Some(to_api(point)),
        };

        Ok(api::ThroughputHistory {
            from_ms: period.start,
            to_ms,
            step_ms: resolution.step_ms,
            current,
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
            is_sender || control::documents::lookup::is_overlay(&it.family)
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

/// `None` until a sample follows the family's creation. Before that, what has its name is of a deleted family.
pub(crate) fn latest_sample_of<'h>(
    history: &'h History,
    family: &store::Family,
) -> Option<&'h Sample> {
    history
        .latest(now_ms())
        .filter(|it| family.created_ms < it.at_ms)
}

/// The series whose sum answers a request.
fn subjects(
    documents: &Documents,
    request: &api::GetThroughputRequest,
    caller: &Actor,
) -> Result<Vec<Subject>, Status> {
    let destination = Some(request.destination.as_str()).filter(|it| !it.is_empty());
    if request.family.contains('/') {
        let message = "the history is kept for whole families: leave out the role";
        return Err(details::bad_field("family", "INVALID_FAMILY", message));
    }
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
