//! Sends a collector each leak test's records.

use std::collections::BTreeSet;
use std::io;
use std::time::SystemTime;

use fleet::leak_test::{LeakTest, Signal};
use http::StatusCode;
use proto::api::LeakTestResult;
use serde_json::Value;

use crate::collector::{Collector, quote};
use crate::loopback::Arrivals;
use crate::records::{self, Records};
use crate::report::Observed;
use crate::rig::{Entry, Rig};
use crate::session::{EXPORT_FAILED, Session, TIME_MAX};

/// The results of one config's tests, in the order of the tests. The caller sets the family, role, origin and delivery hash.
#[derive(Clone, Debug)]
pub struct Run {
    pub results: Vec<LeakTestResult>,
    /// False if the run was cut short, as by a timeout, so that another one may have different results.
    pub is_repeatable: bool,
}

struct Prober<'a> {
    rig: &'a Rig,
    records: Records,
    session: Session<'a>,
}

/// Runs the tests in one collector process.
pub async fn run(collector: &Collector, rig: &Rig, tests: &[LeakTest]) -> Run {
    let mut observed: Vec<Observed> = tests.iter().map(|_| Observed::default()).collect();
    let mut finished = 0;
    let all = async {
        let session = match Session::start(collector, rig).await? {
            Ok(session) => session,
            Err(refusal) => return Ok(Some(refusal)),
        };
        let now_seconds = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs();
        let mut prober = Prober {
            rig,
            records: Records { now_seconds },
            session,
        };
        for (test, observed) in tests.iter().zip(&mut observed) {
            prober.test(test, observed).await?;
            finished += 1;
        }
        io::Result::Ok(None)
    };
    let (problem, is_repeatable) = match tokio::time::timeout(TIME_MAX, all).await {
        Ok(Ok(None)) => (None, true),
        Ok(Ok(Some(log))) => (Some(format!("The collector did not start: {log}")), false),
        Ok(Err(error)) => (
            Some(format!("The collector did not finish the test: {error}")),
            false,
        ),
        Err(_) => (
            Some(format!("The test took more than {} s", TIME_MAX.as_secs())),
            false,
        ),
    };
    for unfinished in &mut observed[finished..] {
        unfinished.doubt.clone_from(&problem);
    }
    let result = |(test, observed): (&LeakTest, Observed)| LeakTestResult {
        binary: Some(collector.identity.clone()),
        ..observed.result(rig, test)
    };
    let results = tests.iter().zip(observed).map(result).collect();
    Run {
        results,
        is_repeatable,
    }
}

impl<'a> Prober<'a> {
    async fn test(&mut self, test: &LeakTest, observed: &mut Observed) -> io::Result<()> {
        let (rig, value) = (self.rig, &test.never_exports);
        let in_control = |signal| records::contains(&self.records.control(signal), value);
        if Signal::ALL.into_iter().any(in_control) {
            observed.doubt = Some(
                "The value also occurs in the control record; use a more distinctive one".into(),
            );
            return Ok(());
        }
        self.session.sink.look_for(value);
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
            if unreached.remove(&entry) {
                reached.extend(self.send_probes(entry, test, observed).await?);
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
            }
        }
        Ok(())
    }

    /// Sends the value in every field. Returns the connectors that it reached in a field that is not accepted.
    async fn send_probes(
        &mut self,
        entry: Entry<'a>,
        test: &LeakTest,
        observed: &mut Observed,
    ) -> io::Result<BTreeSet<Entry<'a>>> {
        let mut reached = BTreeSet::new();
        for field in self
            .signals(entry)
            .into_iter()
            .flat_map(|(it, _)| it.fields())
        {
            observed.sent.insert(field);
            for probe in self.records.probes(field, &test.never_exports) {
                let (arrivals, _) = self.send(entry, field.signal, &probe, observed).await?;
                for at in (0..arrivals.len()).filter(|at| arrivals[*at].has_value) {
                    for exporter in self.rig.exporters(at) {
                        observed
                            .exported
                            .entry(exporter.to_owned())
                            .or_default()
                            .insert(field);
                    }
                    reached.extend(self.rig.converters(at).filter(|_| !test.accepts(field)));
                }
            }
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
