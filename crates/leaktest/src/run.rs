//! Sends a collector each leak test's records.

use std::collections::BTreeSet;
use std::io;
use std::time::SystemTime;

use http::StatusCode;
use otelconfig::judge::leak_test::{Field, LeakTest, Signal, is_integer};
use proto::api::{LeakTestResult, TestOutcome};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::collector::{Collector, quote};
use crate::finder::Finder;
use crate::loopback::Arrivals;
use crate::records::Records;
use crate::report::Observed;
use crate::rig::{Entry, Rig};
use crate::session::{EXPORT_FAILED, Session, TIME_MAX};

/// What an `alwaysKeeps` test compares its value with.
const HARMLESS_TEXT: &str = "keepsake";
const HARMLESS_NUMBER: &str = "1000003";

/// The results of one config's tests, in the order of the tests. The caller sets the family, role, origin and delivery hash.
#[derive(Clone, Debug)]
pub struct Run {
    pub results: Vec<LeakTestResult>,
    /// False if the run was cut short, as by a timeout, so that another one may have different results.
    pub is_repeatable: bool,
}

struct Prober<'a> {
    rig: &'a Rig,
    /// The attribute keys that the rig's settings name.
    keys: Vec<String>,
    records: Records,
    session: Session<'a>,
    /// Some control record did not get through.
    is_blocked: bool,
}

/// Runs the tests in one collector process. If filters drop the test's records, it runs them again without those.
pub async fn run(collector: &Collector, rig: &Rig, tests: &[LeakTest]) -> Run {
    let deadline = Instant::now() + TIME_MAX;
    let (first, is_blocked) = attempt(collector, rig, tests, deadline).await;
    if !is_blocked || !first.is_repeatable {
        return first;
    }
    let Ok(Ok(filters)) = timeout_at(deadline, dropping_filters(collector, rig)).await else {
        return Run {
            is_repeatable: false,
            ..first
        };
    };
    if filters.is_empty() {
        return first;
    }
    let (mut second, _) = attempt(collector, &rig.without(&filters), tests, deadline).await;
    for (first, second) in first.results.into_iter().zip(&mut second.results) {
        // A leak that gets past the filters is certain.
        if first.outcome() == TestOutcome::Failed {
            *second = first;
        }
    }
    second
}

/// The filters that drop a control record, each with its signal.
async fn dropping_filters(collector: &Collector, rig: &Rig) -> io::Result<Vec<(Signal, String)>> {
    let (alone, mut dropping) = (rig.filters_alone(), vec![]);
    if alone.pipelines.is_empty() {
        return Ok(dropping);
    }
    let session = Session::start(collector, &alone).await?;
    let mut prober = Prober::new(&alone, session.map_err(io::Error::other)?);
    for (signal, _) in prober.signals(Entry::Receivers) {
        let control = prober.records.control(signal);
        let (arrivals, _) = prober
            .send(Entry::Receivers, signal, &control, &mut Observed::default())
            .await?;
        let all = alone.pipelines.iter().zip(arrivals);
        let empty =
            all.filter(|(pipeline, arrivals)| pipeline.signal == signal && arrivals.exports == 0);
        dropping.extend(empty.map(|(pipeline, _)| (signal, pipeline.id.clone())));
    }
    Ok(dropping)
}

/// Also returns whether a control record did not get through.
async fn attempt(
    collector: &Collector,
    rig: &Rig,
    tests: &[LeakTest],
    deadline: Instant,
) -> (Run, bool) {
    let mut observed: Vec<Observed> = tests.iter().map(|_| Observed::default()).collect();
    let (mut finished, mut is_blocked) = (0, false);
    let all = async {
        let mut prober = match Session::start(collector, rig).await? {
            Ok(session) => Prober::new(rig, session),
            Err(refusal) => return Ok(Some(refusal)),
        };
        for (test, observed) in tests.iter().zip(&mut observed) {
            prober.test(test, observed).await?;
            finished += 1;
        }
        is_blocked = prober.is_blocked;
        io::Result::Ok(None)
    };
    let problem = match timeout_at(deadline, all).await {
        Ok(Ok(None)) => None,
        Ok(Ok(Some(log))) => Some(format!("The collector did not start: {log}")),
        Ok(Err(error)) => Some(format!("The collector did not finish the test: {error}")),
        Err(_) => Some(format!("The test took more than {} s", TIME_MAX.as_secs())),
    };
    for unfinished in &mut observed[finished..] {
        unfinished.doubt.clone_from(&problem);
    }
    let result = |(test, observed): (&LeakTest, Observed)| LeakTestResult {
        binary: Some(collector.identity.clone()),
        ..observed.result(rig, test)
    };
    let run = Run {
        results: tests.iter().zip(observed).map(result).collect(),
        is_repeatable: problem.is_none(),
    };
    (run, is_blocked)
}

/// The value alone, and within other text, which an anchored pattern misses.
fn texts(value: &str) -> [String; 2] {
    [value.to_owned(), format!("before {value} after")]
}

impl<'a> Prober<'a> {
    fn new(rig: &'a Rig, session: Session<'a>) -> Self {
        let now_seconds = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs();
        Prober {
            rig,
            keys: rig.named_keys(),
            records: Records { now_seconds },
            session,
            is_blocked: false,
        }
    }

    async fn test(&mut self, test: &LeakTest, observed: &mut Observed) -> io::Result<()> {
        let (rig, finder) = (self.rig, Finder::any_form(&test.value));
        if Signal::ALL
            .into_iter()
            .any(|it| finder.is_in(&self.records.control(it)))
        {
            observed.doubt = Some(
                "The value also occurs in the control record; use a more distinctive one".into(),
            );
            return Ok(());
        }
        self.session.sink.look_for(finder);
        let mut unreached = rig.entries();
        for entry in &unreached {
            self.send_controls(*entry, observed).await?;
        }
        // A connector that does not run could put the value into any field, but only if the value reaches it.
        let mut reached: BTreeSet<_> = unreached
            .iter()
            .copied()
            .filter(|it| rig.is_source(*it))
            .collect();
        while let Some(entry) = reached.pop_first() {
            if !unreached.remove(&entry) {
                continue;
            }
            let fields = self
                .signals(entry)
                .into_iter()
                .flat_map(|(it, _)| it.fields());
            for field in fields.filter(|it| test.sends(*it)).collect::<Vec<_>>() {
                match test.keeps {
                    true => self.probe_damage(entry, field, test, observed).await?,
                    false => reached.extend(self.probe_leak(entry, field, test, observed).await?),
                }
            }
        }
        Ok(())
    }

    /// A control record must get through every pipeline that leads to an exporter, once for each path.
    async fn send_controls(&mut self, entry: Entry<'a>, observed: &mut Observed) -> io::Result<()> {
        for (signal, paths) in self.signals(entry) {
            let (arrivals, error) = self
                .send(entry, signal, &self.records.control(signal), observed)
                .await?;
            let mut exporting = self.rig.exporting().into_iter();
            if let Some(at) = exporting.find(|at| arrivals[*at].exports < paths[*at]) {
                let id = &self.rig.pipelines[at].id;
                let cause = error
                    .map(|error| format!(": {}", quote(&error)))
                    .unwrap_or_default();
                observed.doubt.get_or_insert(format!(
                    "The control record did not get through pipeline {id}{cause}"
                ));
                self.is_blocked = true;
            }
        }
        Ok(())
    }

    /// Sends the value in one field. Returns the connectors that it reached, unless the field is accepted.
    async fn probe_leak(
        &mut self,
        entry: Entry<'a>,
        field: Field,
        test: &LeakTest,
        observed: &mut Observed,
    ) -> io::Result<Vec<Entry<'a>>> {
        let (rig, is_accepted) = (self.rig, test.accepts(field));
        observed.sent.insert(field);
        let probes = self
            .records
            .probes(field, &texts(&test.value).each_ref().map(String::as_str));
        let mut leaking = self.reached_by(entry, field, &probes, observed).await?;
        let named = Vec::from_iter(self.records.under_keys(field, &test.value, &self.keys));
        let by_key = &self.reached_by(entry, field, &named, observed).await? - &leaking;
        let exports = |at: &usize| rig.exporters(*at).next().is_some();
        if !is_accepted && observed.key.is_none() && by_key.iter().any(exports) {
            observed.key = self.leaking_key(entry, field, &test.value, &by_key).await?;
        }
        leaking.extend(by_key);
        for at in leaking.iter().copied().filter(exports) {
            if let Some(id) = rig.unknown_before(at).filter(|_| !is_accepted) {
                observed.doubt = Some(format!(
                    "The value was exported, but processor {id} did not run, because it has a setting that is not known here"
                ));
                continue;
            }
            for exporter in rig.exporters(at) {
                observed
                    .exported
                    .entry(exporter.to_owned())
                    .or_default()
                    .insert(field);
            }
        }
        let converters = leaking.into_iter().flat_map(|at| rig.converters(at));
        Ok(converters.filter(|_| !is_accepted).collect())
    }

    /// The first named key under which the value gets to one of these pipelines' ends.
    async fn leaking_key(
        &mut self,
        entry: Entry<'a>,
        field: Field,
        value: &str,
        pipelines: &BTreeSet<usize>,
    ) -> io::Result<Option<String>> {
        for key in self.keys.clone() {
            let probe = Vec::from_iter(self.records.under_keys(
                field,
                value,
                std::slice::from_ref(&key),
            ));
            let reached = self
                .reached_by(entry, field, &probe, &mut Observed::default())
                .await?;
            if !reached.is_disjoint(pipelines) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// A config may remove a field whatever it holds, so the value counts as changed only where a harmless one arrives.
    async fn probe_damage(
        &mut self,
        entry: Entry<'a>,
        field: Field,
        test: &LeakTest,
        observed: &mut Observed,
    ) -> io::Result<()> {
        if test.accepts(field) {
            return Ok(());
        }
        let harmless = if is_integer(&test.value) {
            HARMLESS_NUMBER
        } else {
            HARMLESS_TEXT
        };
        let expected = self.kept_by(entry, field, harmless, observed).await?;
        let kept = self.kept_by(entry, field, &test.value, observed).await?;
        for at in expected {
            for exporter in self.rig.exporters(at) {
                observed.sent.insert(field);
                if !kept.contains(&at) {
                    observed
                        .exported
                        .entry(exporter.to_owned())
                        .or_default()
                        .insert(field);
                }
            }
        }
        Ok(())
    }

    /// The pipelines at whose end the value arrives unchanged from every probe of the field.
    async fn kept_by(
        &mut self,
        entry: Entry<'a>,
        field: Field,
        value: &str,
        observed: &mut Observed,
    ) -> io::Result<BTreeSet<usize>> {
        self.session.sink.look_for(Finder::exact(value));
        let mut kept: BTreeSet<usize> = (0..self.rig.pipelines.len()).collect();
        for text in texts(value) {
            for probe in self.records.probes(field, &[&text]) {
                kept = &kept & &self.reached_by(entry, field, &[probe], observed).await?;
            }
        }
        Ok(kept)
    }

    /// The pipelines at whose end the sink finds its value, from any of the requests.
    async fn reached_by(
        &mut self,
        entry: Entry<'a>,
        field: Field,
        requests: &[Value],
        observed: &mut Observed,
    ) -> io::Result<BTreeSet<usize>> {
        let mut reached = BTreeSet::new();
        for request in requests {
            let (arrivals, _) = self.send(entry, field.signal, request, observed).await?;
            reached.extend((0..arrivals.len()).filter(|at| arrivals[*at].has_value));
        }
        Ok(reached)
    }

    /// The signals that an entry takes, with their [`Rig::paths`].
    fn signals(&self, entry: Entry<'a>) -> Vec<(Signal, Vec<u64>)> {
        let all = Signal::ALL
            .into_iter()
            .map(|it| (it, self.rig.paths(entry, it)));
        all.filter(|(_, paths)| paths.iter().any(|it| *it > 0))
            .collect()
    }

    /// Returns what reached the end of each pipeline, and the error of a processor that rejected the request.
    async fn send(
        &mut self,
        entry: Entry<'a>,
        signal: Signal,
        request: &Value,
        observed: &mut Observed,
    ) -> io::Result<(Vec<Arrivals>, Option<String>)> {
        let (status, message) = self.session.send(entry, signal, request).await?;
        let arrivals = self.session.sink.take(self.rig.pipelines.len());
        // A processor's error drops the record as it would in production. These errors say nothing about the config.
        let export_failed = message.contains(EXPORT_FAILED);
        if status.is_client_error() || export_failed || arrivals.iter().any(|it| it.unreadable) {
            observed.doubt.get_or_insert(format!(
                "A record could not be sent or read back (HTTP {status})"
            ));
        }
        Ok((arrivals, (status != StatusCode::OK).then_some(message)))
    }
}
