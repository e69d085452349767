//! Shows what the lines of a log would become: a source's parsers read them, and the sample runner takes the records on.

pub(crate) mod reader;
pub(crate) mod reading;
mod shown;

use std::collections::BTreeSet;

use otelconfig::add::addon::{self, File};
use otelconfig::family::ConfigMap;
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::{Config, Kind, Pipeline};
use proto::api::RunSampleResponse;
use serde_json::Value;

use crate::collector::Collector;
use crate::otlp::{self, Input};
use crate::rig::{self, Rig};
use crate::sample::{self, SampleError};
use crate::session::TIME_MAX;
use reader::Reader;

const LOG_BYTES_MAX: usize = 256 << 10;
pub const LOG_LINES_MAX: usize = 1_000;

/// Cuts a log to the size of a sample, at the end of a line. Returns the number of lines if some were left out.
pub fn keep_first_lines(log: &mut Vec<u8>, lines_max: usize) -> Option<usize> {
    let is_large = log.len() >= LOG_BYTES_MAX;
    log.truncate(LOG_BYTES_MAX - 1);
    let breaks = log.iter().enumerate().filter(|(_, it)| **it == b'\n');
    let (lines, last) = breaks
        .take(lines_max)
        .fold((0, 0), |(lines, _), (at, _)| (lines + 1, at));
    // In UTF-16LE, a zero completes the line feed.
    let end = last + 1 + usize::from(last % 2 == 0 && log.get(last + 1) == Some(&0));

    let is_cut = lines > 0 && (is_large || lines == lines_max && end < log.len());
    is_cut.then(|| {
        log.truncate(end);
        lines
    })
}

/// Each of them reads all lines.
const RECEIVERS_MAX: usize = 8;

/// What a user wants to try.
pub enum Lines {
    Text(String),
    /// The bytes of a log file, which its source decodes.
    File(Vec<u8>),
}

impl Lines {
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Lines::Text(text) => text.as_bytes(),
            Lines::File(bytes) => bytes,
        }
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let bytes = self.bytes();
        if bytes.len() > LOG_BYTES_MAX
            || bytes.split_inclusive(|it| *it == b'\n').count() > LOG_LINES_MAX
        {
            return Err(format!(
                "The sample has more than {LOG_LINES_MAX} lines or {} KiB: use a part of it",
                LOG_BYTES_MAX >> 10
            ));
        }
        if bytes.trim_ascii().is_empty() {
            return Err("The sample has no lines".to_owned());
        }
        Ok(())
    }
}

/// Lines, with the receivers that could read them and the pipelines behind those.
pub struct Trial {
    lines: Lines,
    readers: Vec<Reader>,
    rig: Rig,
}

impl Trial {
    /// `piece` is an add-on of the role's `config`, or the name of a filter or backend.
    ///
    /// # Errors
    ///
    /// [`SampleError::Invalid`].
    pub fn new(config: &ConfigMap, piece: &str, lines: Lines) -> Result<Trial, SampleError> {
        Trial::prepare(config, piece, lines).map_err(SampleError::Invalid)
    }

    fn prepare(config: &ConfigMap, piece: &str, lines: Lines) -> Result<Trial, String> {
        lines.check()?;

        // Other add-ons may need components that this collector lacks.
        let is_addon = config.contains_key(&File::Config.of(piece));
        let (config, own) = match is_addon {
            true => (addon::with(config, &[piece]), addon::only(config, piece)),
            false => (config.clone(), config.clone()),
        };
        let (whole, own) = (rig::merged(&config)?, rig::merged(&own)?);
        let whole = Config::of(&whole);

        let mut receivers = BTreeSet::new();
        for pipeline in Config::of(&own)
            .pipelines()
            .filter(|it| it.signal() == "logs")
        {
            if is_addon || has_piece(pipeline, piece) {
                receivers.extend(pipeline.ends(Kind::Receiver));
            }
        }
        if receivers.is_empty() {
            return Err(format!(
                "No logs pipeline with a receiver has {piece}, so it gets no lines"
            ));
        }

        let readers = receivers.into_iter().take(RECEIVERS_MAX);
        let readers = readers.map(|id| Reader::of(id, whole.settings(Kind::Receiver, id), &lines));
        Ok(Trial {
            readers: readers.collect::<Result<_, _>>()?,
            rig: Rig::of(&config)?,
            lines,
        })
    }

    /// Runs two collector processes, one after the other.
    pub async fn run(&self, collector: &Collector) -> Result<RunSampleResponse, SampleError> {
        let jobs = Vec::from_iter(self.readers.iter().map(|it| (it, &self.lines)));
        let read = tokio::time::timeout(TIME_MAX, reading::read(collector, &jobs)).await;
        let read = read.map_err(|_| SampleError::TimedOut)??;

        // Such as nginx's access log and its error log: the lines are of the kind that is parsed best.
        let best = self
            .readers
            .iter()
            .zip(read)
            .rev()
            .max_by_key(|(_, exports)| parsed_fields(exports));
        let (reader, exports) =
            best.ok_or_else(|| SampleError::Broken("it has no receiver".to_owned()))?;
        let input = Input {
            requests: exports.into_iter().map(|it| (Signal::Logs, it)).collect(),
        };

        let mut response = match input.count() {
            0 => RunSampleResponse::default(),
            _ => sample::run(collector, &self.rig, Some(&reader.id), &input)
                .await?
                .response()?,
        };
        response.receiver.clone_from(&reader.id);
        response.records_read = input.count() as u64;
        for output in &mut response.outputs {
            output.logs = shown::logs(&serde_json::from_str(&output.json).unwrap_or_default());
        }
        Ok(response)
    }
}

/// A recipe names its components `TYPE/NAME`.
fn has_piece(pipeline: Pipeline<'_>, piece: &str) -> bool {
    let mut ids = pipeline.components().map(|(_, id)| id);
    ids.any(|id| id == piece || id.split_once('/').is_some_and(|(_, name)| name == piece))
}

/// How many times, severities and attributes the records have.
pub(crate) fn parsed_fields(exports: &[Value]) -> usize {
    let logs = exports.iter().flat_map(shown::logs);
    logs.map(|it| {
        usize::from(!it.time.is_empty())
            + usize::from(!it.severity.is_empty())
            + it.attributes.len()
    })
    .sum()
}

/// The log records of a request, each with its resource.
fn log_records(request: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    let [resources, scopes, records] = otlp::keys(Signal::Logs);
    otlp::items(&request[resources])
        .iter()
        .flat_map(move |resource| {
            let scopes = otlp::items(&resource[scopes]).iter();
            scopes
                .flat_map(move |it| otlp::items(&it[records]))
                .map(move |it| (it, &resource["resource"]))
        })
}
