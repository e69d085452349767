//! Sends sample data through a config, and keeps what reaches each exporter.
//!
//! That an exporter got nothing counts only with evidence. The receiver must have accepted every request, which it does
//! after the last export has returned. And a pipeline without processors, on the same receiver, must have exported every
//! record of the input.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use http::StatusCode;
use otelconfig::judge::leak_test::Signal;
use proto::api::{RunSampleResponse, SampleOutput, TestedBinary};
use serde_json::Value;

use crate::collector::{Collector, quote};
use crate::loopback::CAPTURE_BYTES_MAX;
use crate::otlp::{self, Input, Record};
use crate::rig::{Entry, Rig};
use crate::session::{EXPORT_FAILED, Session, TIME_MAX};

/// All JSON texts of one response.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// Why there is no result. Each displays as a sentence.
#[derive(Debug, PartialEq, Eq, derive_more::Display)]
pub enum SampleError {
    /// The input does not fit the config, or the collector cannot run the config.
    #[display("{_0}")]
    Invalid(String),
    /// A processor returned this error.
    #[display("A processor rejected the input: {_0}")]
    Rejected(String),
    #[display("The output is larger than {} MiB; use a smaller sample", CAPTURE_BYTES_MAX.min(RESPONSE_BYTES_MAX) >> 20)]
    TooLarge,
    #[display("The run took more than {} s", TIME_MAX.as_secs())]
    TimedOut,
    /// The run broke for a reason that says nothing about the config.
    #[display("The collector did not finish the run: {_0}")]
    Broken(String),
}

/// What one run exported.
pub struct Sample {
    /// With a pipeline for each of the input's signals after the config's own.
    rig: Rig,
    /// How many pipelines are the config's own.
    own: usize,
    /// For each pipeline, its exports that have records.
    exports: Vec<Vec<Value>>,
    binary: TestedBinary,
}

/// What one exporter would receive.
#[derive(Default)]
pub(crate) struct Delivery {
    pub certain: Vec<Record>,
    /// Records that arrive if this connector chooses their route.
    pub routed: Vec<(String, Vec<Record>)>,
    /// Connectors that would make records of this signal from the input.
    pub converted: Vec<(String, Signal)>,
}

/// Runs one collector process. Without `receiver`, the input enters every pipeline that has a receiver.
pub async fn run(
    collector: &Collector,
    rig: &Rig,
    receiver: Option<&str>,
    input: &Input,
) -> Result<Sample, SampleError> {
    let own = rig.pipelines.len();
    let rig = rig
        .for_sample(receiver, &input.signals())
        .map_err(|why| SampleError::Invalid(format!("The sample cannot be sent: {why}")))?;
    let captured = tokio::time::timeout(TIME_MAX, send(collector, &rig, input)).await;
    let captured = captured.map_err(|_| SampleError::TimedOut)??;
    let pipelines = rig.pipelines.len();
    let exports = tokio::task::spawn_blocking(move || read(pipelines, &captured)).await;
    let exports = exports.map_err(io::Error::other)??;
    let sample = Sample {
        rig,
        own,
        exports,
        binary: collector.identity.clone(),
    };
    let (sent, read) = (
        input.count(),
        sample.input().map(otlp::count).sum::<usize>(),
    );
    if read != sent {
        return Err(SampleError::Broken(format!(
            "it read {read} of the input's {sent} records"
        )));
    }
    Ok(sample)
}

async fn send(
    collector: &Collector,
    rig: &Rig,
    input: &Input,
) -> Result<Vec<(u8, Bytes)>, SampleError> {
    let mut session = start(collector, rig).await?;
    session.sink.capture();
    for (signal, request) in &input.requests {
        send_one(&mut session, Entry::Receivers, *signal, request).await?;
    }
    Ok(session.sink.take_captured())
}

pub(crate) async fn start<'a>(
    collector: &Collector,
    rig: &'a Rig,
) -> Result<Session<'a>, SampleError> {
    let session = Session::start(collector, rig).await?;
    session.map_err(|log| SampleError::Invalid(format!("The collector did not start: {log}")))
}

pub(crate) async fn send_one<'a>(
    session: &mut Session<'a>,
    entry: Entry<'a>,
    signal: Signal,
    request: &Value,
) -> Result<(), SampleError> {
    let (status, message) = session.send(entry, signal, request).await?;
    if session.sink.is_full() {
        return Err(SampleError::TooLarge);
    }
    if status != StatusCode::OK {
        let body = serde_json::from_str::<Value>(&message).unwrap_or_default();
        let message = quote(body["message"].as_str().unwrap_or(&message));
        return Err(
            match status.is_client_error() || message.contains(EXPORT_FAILED) {
                true => SampleError::Broken(format!("HTTP {status}: {message}")),
                false => SampleError::Rejected(message),
            },
        );
    }
    Ok(())
}

pub(crate) fn read(pipelines: usize, captured: &[(u8, Bytes)]) -> io::Result<Vec<Vec<Value>>> {
    let mut exports = vec![vec![]; pipelines];
    for (pipeline, body) in captured {
        let export: Value = serde_json::from_slice(body)?;
        if let Some(exports) = exports
            .get_mut(usize::from(*pipeline))
            .filter(|_| otlp::count(&export) > 0)
        {
            exports.push(export);
        }
    }
    Ok(exports)
}

impl Sample {
    /// The input as the collector read it.
    fn input(&self) -> impl Iterator<Item = &Value> {
        self.exports[self.own..].iter().flatten()
    }

    pub(crate) fn delivery(&self, exporter: &str) -> Delivery {
        let has_records = |at: usize| !self.exports[at].is_empty();
        let (routers, converters) = (
            self.rig.routers(has_records),
            self.rig.converters_before(has_records),
        );
        let mut delivery = Delivery::default();
        for at in (0..self.own).filter(|at| self.rig.exporters(*at).any(|it| it == exporter)) {
            let records = self.exports[at].iter().flat_map(otlp::records);
            match routers.get(&at) {
                Some(router) => delivery
                    .routed
                    .push(((*router).to_owned(), records.collect())),
                None => delivery.certain.extend(records),
            }
            let signal = self.rig.pipelines[at].signal;
            delivery
                .converted
                .extend(converters.get(&at).map(|it| ((*it).to_owned(), signal)));
        }
        delivery
    }

    /// The input and each exporter's records as indented JSON.
    ///
    /// # Errors
    ///
    /// [`SampleError::TooLarge`].
    pub fn response(&self) -> Result<RunSampleResponse, SampleError> {
        let signals: Vec<_> = self.rig.pipelines[self.own..]
            .iter()
            .map(|it| it.signal)
            .collect();
        let mut by_exporter: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for at in (0..self.own).filter(|at| signals.contains(&self.rig.pipelines[*at].signal)) {
            for exporter in self.rig.exporters(at) {
                by_exporter
                    .entry(exporter)
                    .or_default()
                    .extend(&self.exports[at]);
            }
        }
        let mut buffer = vec![0; RESPONSE_BYTES_MAX];
        let mut room = RESPONSE_BYTES_MAX;
        let mut text = |requests: &[&Value]| {
            let text = pretty(requests, &mut buffer[..room])?;
            room -= text.len();
            Ok::<_, SampleError>(text)
        };
        let input = text(&Vec::from_iter(self.input()))?;
        let mut outputs = vec![];
        for (exporter, requests) in by_exporter {
            outputs.push(SampleOutput {
                exporter: exporter.to_owned(),
                json: text(&requests)?,
                records: requests.iter().map(|it| otlp::count(it) as u64).sum(),
                logs: vec![],
            });
        }
        Ok(RunSampleResponse {
            outputs,
            bypassed: self.rig.not_run(),
            binary: Some(self.binary.clone()),
            input,
            ..RunSampleResponse::default()
        })
    }
}

/// The requests as one. Indentation can make deep values a hundred times larger, so the text must fit in `buffer`.
fn pretty(requests: &[&Value], buffer: &mut [u8]) -> Result<String, SampleError> {
    if requests.is_empty() {
        return Ok(String::new());
    }
    let mut merged = BTreeMap::new();
    for key in Signal::ALL.map(|it| otlp::keys(it)[0]) {
        let resources: Vec<_> = requests
            .iter()
            .flat_map(|it| otlp::items(&it[key]))
            .collect();
        if !resources.is_empty() {
            merged.insert(key, resources);
        }
    }
    let mut text = io::Cursor::new(buffer);
    serde_json::to_writer_pretty(&mut text, &merged).map_err(|_| SampleError::TooLarge)?;
    Ok(String::from_utf8_lossy(&text.get_ref()[..text.position() as usize]).into_owned())
}

impl Delivery {
    /// A connector that does not run, and could add such a record to the certain ones.
    pub fn doubt(
        &self,
        matches: impl Fn(&Record) -> bool,
        can_match: impl Fn(Signal) -> bool,
    ) -> Option<&str> {
        let routed = self
            .routed
            .iter()
            .filter(|(_, records)| records.iter().any(&matches));
        let converted = self
            .converted
            .iter()
            .filter(|(_, signal)| can_match(*signal));
        let mut connectors = routed.map(|(it, _)| it).chain(converted.map(|(it, _)| it));
        connectors.next().map(String::as_str)
    }
}

impl From<io::Error> for SampleError {
    fn from(error: io::Error) -> Self {
        SampleError::Broken(error.to_string())
    }
}
