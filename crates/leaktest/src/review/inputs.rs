//! Turns samples into the requests that each role gets before and after an edit.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use otelconfig::judge::leak_test::Signal;
use otelconfig::value;
use proto::api::SampleFile;
use serde_json::{Value, json};

use super::files::{self, Place};
use super::numbers::{Numbers, records_mut};
use super::side::entries;
use super::{Role, SAMPLES_MAX};
use crate::collector::Collector;
use crate::lines::reader::Reader;
use crate::lines::{LOG_LINES_MAX, Lines, keep_first_lines, parsed_fields, reading};
use crate::otlp::{self, Input, RECORDS_MAX, is_otlp_json};
use crate::sample::SampleError;

const GENERATED: &str = include_str!("generated.json");

/// Each is a receiver of one collector.
const READINGS_MAX: usize = 200;

/// The most requests for one signal. Each takes a round trip through every collector that runs.
const REQUESTS_MAX: usize = 200;

/// It stays the same when an edit joins or drops other lines.
const OFFSET: &str = "log.file.record_offset";

pub struct Samples {
    pub is_generated: bool,
    logs: Vec<(String, Lines)>,
    requests: Vec<(Signal, Value)>,
}

pub struct Request {
    pub receiver: String,
    pub signal: Signal,
    pub body: Value,
}

/// What one role gets.
#[derive(Default)]
pub struct Inputs {
    /// Before and after the edit.
    pub requests: [Vec<Request>; 2],
    pub numbers: Numbers,
    /// The receivers that have read a log, on either side.
    pub read_by: BTreeSet<String>,
    /// One of them can join lines into one record.
    pub may_join: bool,
}

/// The distinct ways in which a log is read, each with the index of that log.
#[derive(Default)]
struct Readings(Vec<(Reader, usize)>);

/// For each side, the receivers that read one log in one place, each with its index in [`Readings`].
type ReadBy = [Vec<(String, usize)>; 2];

impl Samples {
    pub fn parse(files: Vec<SampleFile>) -> Result<Samples, String> {
        if files.len() > SAMPLES_MAX {
            return Err(format!(
                "There are {} samples, and the limit is {SAMPLES_MAX}",
                files.len()
            ));
        }
        let mut samples = Samples {
            is_generated: files.is_empty(),
            logs: vec![],
            requests: vec![],
        };
        if samples.is_generated {
            samples.requests = Input::parse(GENERATED)?.requests;
        }

        for SampleFile { name, mut content } in files {
            let unusable = |why: String| format!("Sample {name} cannot be used: {why}");
            match proto::text::decode(&content)
                .ok()
                .filter(|it| is_otlp_json(it))
            {
                Some(text) => samples
                    .requests
                    .extend(Input::parse(&text).map_err(unusable)?.requests),
                None => {
                    keep_first_lines(&mut content, LOG_LINES_MAX);
                    let lines = Lines::File(content);
                    lines.check().map_err(unusable)?;
                    samples.logs.push((name, lines));
                }
            }
            if samples
                .requests
                .iter()
                .map(|it| otlp::count(&it.1))
                .sum::<usize>()
                > RECORDS_MAX
            {
                return Err(format!("The samples have more than {RECORDS_MAX} records"));
            }
        }

        samples.requests = batched(&samples.requests);
        Ok(samples)
    }

    /// In the order of `roles`.
    pub async fn inputs(
        &self,
        collector: &Collector,
        roles: &[Role],
    ) -> Result<Vec<Inputs>, SampleError> {
        let mut readings = Readings::default();
        let candidates = (0..self.logs.len()).map(|at| self.candidates(at, roles, &mut readings));
        let candidates: Vec<_> = candidates
            .collect::<Result<_, _>>()
            .map_err(SampleError::Invalid)?;

        let jobs = Vec::from_iter(
            readings
                .0
                .iter()
                .map(|(reader, at)| (reader, &self.logs[*at].1)),
        );
        let read = match jobs.len() {
            0 => vec![],
            1..=READINGS_MAX => reading::read(collector, &jobs).await?,
            _ => {
                return Err(SampleError::Invalid(
                    "The samples have too many receivers: use fewer files".to_owned(),
                ));
            }
        };

        let mut all = Vec::from_iter(roles.iter().map(|_| Inputs::default()));
        let mut by_receiver =
            Vec::from_iter(roles.iter().map(|_| [BTreeMap::new(), BTreeMap::new()]));
        for (sample, of_roles) in candidates.iter().enumerate() {
            let chosen = Vec::from_iter(of_roles.iter().map(|it| best(it, &read)));
            let sent = chosen.iter().flatten().flat_map(|it| &it[0]).next();
            let sent = sent.map_or_else(
                || vec![as_bodies(&self.logs[sample].1)],
                |it| read[it.1].clone(),
            );

            for (at, role) in roles.iter().enumerate() {
                match chosen[at] {
                    Some(read_by) => {
                        all[at].add_log(sample, read_by, (&readings, &read), &mut by_receiver[at])
                    }
                    // It gets the records from the role that reads them.
                    None => {
                        all[at].add_sent(role, sample, sent.iter().map(|it| (Signal::Logs, it)))
                    }
                }
            }
        }

        for ((inputs, role), sides) in all.iter_mut().zip(roles).zip(by_receiver) {
            inputs.add_sent(
                role,
                self.logs.len(),
                self.requests.iter().map(|it| (it.0, &it.1)),
            );
            for (requests, batches) in inputs.requests.iter_mut().zip(sides) {
                requests.extend(batches.into_iter().map(|(receiver, parts)| Request {
                    receiver,
                    signal: Signal::Logs,
                    body: as_one_batch(&parts),
                }));
            }
        }
        Ok(all)
    }

    /// For each role, the ways in which it could read one log.
    fn candidates(
        &self,
        sample: usize,
        roles: &[Role],
        readings: &mut Readings,
    ) -> Result<Vec<Vec<ReadBy>>, String> {
        let (name, lines) = &self.logs[sample];
        let mut places = Vec::from_iter(roles.iter().map(|it| files::by_name(&it.sides, name)));
        if places.iter().all(Vec::is_empty) {
            places = roles.iter().map(|it| files::any(&it.sides)).collect();
        }

        let mut of_place = |role: &Role, place: &Place| {
            let mut read_by = ReadBy::default();
            for (side, own) in role.sides.iter().zip(&mut read_by) {
                for id in place.readers(side, &role.sides[0]) {
                    let reader = Reader::of(id, side.readers.get(id), lines)?;
                    own.push((id.clone(), readings.add(reader, place, sample)));
                }
            }
            Ok::<_, String>(read_by)
        };
        let of_roles = roles.iter().zip(&places);
        of_roles
            .map(|(role, places)| places.iter().map(|it| of_place(role, it)).collect())
            .collect()
    }
}

impl Readings {
    fn add(&mut self, mut reader: Reader, place: &Place, sample: usize) -> usize {
        if let Place::File(path) = place {
            reader.set_path(path);
        }
        reader.id.clear();
        reader.settings.insert(
            "include_file_record_offset".to_owned(),
            value::Value::Bool(true),
        );

        let reading = (reader, sample);
        self.0
            .iter()
            .position(|it| *it == reading)
            .unwrap_or_else(|| {
                self.0.push(reading);
                self.0.len() - 1
            })
    }
}

/// Joins neighbouring requests of a signal that has too many, as a `batch` processor would.
fn batched(requests: &[(Signal, Value)]) -> Vec<(Signal, Value)> {
    let of_signal = |signal: Signal| {
        let own = Vec::from_iter(requests.iter().filter(|it| it.0 == signal));
        let key = otlp::keys(signal)[0];
        let joined = |chunk: &[&(Signal, Value)]| {
            let resources = chunk.iter().flat_map(|it| otlp::items(&it.1[key]));
            (signal, json!({key: resources.collect_vec()}))
        };
        own.chunks(own.len().div_ceil(REQUESTS_MAX).max(1))
            .map(joined)
            .collect_vec()
    };
    Signal::ALL.into_iter().flat_map(of_signal).collect()
}

/// The one that parses most fields, or the first of those.
fn best<'a>(candidates: &'a [ReadBy], read: &[Vec<Value>]) -> Option<&'a ReadBy> {
    let fields =
        |side: &Vec<(String, usize)>| side.iter().map(|it| parsed_fields(&read[it.1])).max();
    candidates
        .iter()
        .rev()
        .max_by_key(|it| it.each_ref().map(fields))
}

impl Inputs {
    /// The receivers that get records on either side, with their signals.
    pub fn fed(&self) -> BTreeSet<(&str, Signal)> {
        let all = self.requests.iter().flatten();
        all.map(|it| (it.receiver.as_str(), it.signal)).collect()
    }

    fn add_log(
        &mut self,
        sample: usize,
        read_by: &ReadBy,
        (readings, read): (&Readings, &[Vec<Value>]),
        by_receiver: &mut [BTreeMap<String, Vec<Value>>; 2],
    ) {
        let mut copies = Vec::new();
        for (side, readers) in read_by.iter().enumerate() {
            for (id, at) in readers {
                let mut requests = read[*at].clone();
                let records = requests
                    .iter_mut()
                    .flat_map(|it| records_mut(Signal::Logs, it));
                let offsets: Vec<_> = records.map(take_offset).collect();
                copies.push((side, id, requests, offsets));
                self.read_by.insert(id.clone());
                self.may_join |= readings.0[*at].0.joins_lines();
            }
        }

        // An operator such as `retain` removes the offset. Only the order of the records is left then.
        let has_offsets = copies.iter().all(|it| it.3.iter().all(Option::is_some));
        for (side, id, mut requests, offsets) in copies {
            let records = requests
                .iter_mut()
                .flat_map(|it| records_mut(Signal::Logs, it));
            for ((position, record), offset) in (0..).zip(records).zip(offsets) {
                record["observedTimeUnixNano"] = "1".into();
                let position = offset.filter(|_| has_offsets).unwrap_or(position);
                self.numbers.mark(Signal::Logs, record, (sample, position));
            }
            by_receiver[side]
                .entry(id.clone())
                .or_default()
                .extend(requests);
        }
    }

    /// Adds requests that reach the role from a sender, and so are the same before and after.
    fn add_sent<'a>(
        &mut self,
        role: &Role,
        sample: usize,
        requests: impl Iterator<Item = (Signal, &'a Value)>,
    ) {
        let mut positions = 0..;
        for (signal, request) in requests {
            let (entries, mut body) = (entries(&role.sides, signal), request.clone());
            if entries == [None; 2] {
                continue;
            }

            for (record, position) in records_mut(signal, &mut body)
                .into_iter()
                .zip(&mut positions)
            {
                take_offset(record);
                self.numbers.mark(signal, record, (sample, position));
            }
            for (requests, receiver) in self.requests.iter_mut().zip(entries) {
                requests.extend(receiver.cloned().map(|receiver| Request {
                    receiver,
                    signal,
                    body: body.clone(),
                }));
            }
        }
    }
}

fn take_offset(record: &mut Value) -> Option<u64> {
    let attributes = record.get_mut("attributes")?.as_array_mut()?;
    let at = attributes.iter().position(|it| it["key"] == OFFSET)?;
    otlp::any(&attributes.remove(at)["value"]).as_u64()
}

/// For a log that no role reads.
fn as_bodies(lines: &Lines) -> Value {
    let text = String::from_utf8_lossy(lines.bytes());
    let records = Vec::from_iter(text.lines().map(|it| json!({"body": {"stringValue": it}})));
    json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]})
}

/// A receiver sends the lines of all its files together, and records with equal resources share one. A processor that
/// writes to a resource then changes them all.
fn as_one_batch(requests: &[Value]) -> Value {
    let mut by_resource: BTreeMap<String, (&Value, Vec<&Value>)> = BTreeMap::new();
    for part in requests
        .iter()
        .flat_map(|it| otlp::items(&it["resourceLogs"]))
    {
        let key = otlp::attributes(&part["resource"]["attributes"]).to_string();
        let shared = by_resource
            .entry(key)
            .or_insert((&part["resource"], vec![]));
        shared.1.extend(otlp::items(&part["scopeLogs"]));
    }

    let part = |(resource, scopes): (&Value, Vec<&Value>)| json!({"resource": {"attributes": otlp::items(&resource["attributes"])}, "scopeLogs": scopes});
    json!({"resourceLogs": Vec::from_iter(by_resource.into_values().map(part))})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_requests_are_joined_and_keep_their_records() {
        let line =
            r#"{"resourceLogs": [{"scopeLogs": [{"logRecords": [{"severityText": "INFO"}]}]}]}"#;
        for (lines, requests) in [(200, 200), (1_001, 167)] {
            let file = SampleFile {
                name: "logs.jsonl".to_owned(),
                content: line.repeat(lines).into(),
            };
            let joined = Samples::parse(vec![file]).unwrap().requests;
            let records: usize = joined.iter().map(|it| otlp::count(&it.1)).sum();
            assert_eq!((joined.len(), records), (requests, lines));
        }
    }
}
