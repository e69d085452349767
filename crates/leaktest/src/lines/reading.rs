//! Runs the collector that turns lines into records.
//!
//! A receiver does not say when it has read a file. So each one also watches for marks: files with one line that skips its
//! operators. The receiver reads all its files in each poll, so a mark's arrival shows that the poll before it is over.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use otelconfig::judge::leak_test::Signal;
use otelconfig::value::build::map;
use otelconfig::value::{Map, Value};

use super::Lines;
use super::reader::Reader;
use crate::collector::Collector;
use crate::loopback::Sink;
use crate::otlp;
use crate::rig::render::{exporter, service};
use crate::sample::{self, SampleError};

const POLL: Duration = Duration::from_millis(25);

/// After this long, a receiver sends the last record of a file although more lines could follow.
const FLUSH: Duration = Duration::from_millis(100);

/// For each reader, the OTLP JSON requests that it made of its lines.
pub async fn read(
    collector: &Collector,
    jobs: &[(&Reader, &Lines)],
) -> Result<Vec<Vec<serde_json::Value>>, SampleError> {
    let readers = &Vec::from_iter(jobs.iter().map(|it| it.0));

    // Only the owner can read it, and it is deleted when this returns.
    let directory = tempfile::Builder::new()
        .prefix("muster-sample-")
        .tempdir()?;
    let root = directory.path();
    let mark = root
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .replace('-', "_");

    let now = humantime::format_rfc3339_nanos(SystemTime::now()).to_string();
    let mut holds_records = false;
    for (at, (reader, lines)) in jobs.iter().enumerate() {
        let (path, content) = (
            home(root, at).join(&reader.path),
            reader.content(lines, &now),
        );
        holds_records |= reader.holds_records(&content);
        std::fs::create_dir_all(path.parent().unwrap_or(root))?;
        std::fs::write(path, content)?;
    }

    let sink = Sink::start().await?;
    sink.capture();
    let started = collector
        .start(&config(readers, root, &mark, &sink))
        .await?;
    let _process = started
        .map_err(|log| SampleError::Invalid(format!("The collector did not start: {log}")))?;

    // The lines are read, then the last record is flushed, then the operators give up what they hold.
    let delay = readers.iter().map(|it| it.delay).max().unwrap_or_default();
    let pauses: &[Duration] = match holds_records {
        true => &[Duration::ZERO, 2 * FLUSH, Duration::ZERO, delay + 2 * FLUSH],
        false => &[Duration::ZERO; 2],
    };
    for (number, pause) in pauses.iter().enumerate() {
        tokio::time::sleep(*pause).await;
        let line = format!("{mark} {number}");
        for (at, reader) in readers.iter().enumerate() {
            let path = home(root, at).join(format!("{number}.mark"));
            std::fs::write(path, reader.encode(&format!("{line}\n")))?;
        }

        while sink.pipelines_with(&line) < readers.len() {
            if sink.is_full() {
                return Err(SampleError::TooLarge);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    let captured = Vec::from_iter(sink.take_captured().into_iter().map(|(at, body)| {
        let home = home(root, usize::from(at)).display().to_string();
        (
            at,
            Bytes::from(String::from_utf8_lossy(&body).replace(&home, "")),
        )
    }));
    let mut exports = sample::read(readers.len(), &captured)?;
    for requests in &mut exports {
        requests.iter_mut().for_each(|it| remove_marks(it, &mark));
        requests.retain(|it| otlp::count(it) > 0);
    }
    Ok(exports)
}

fn home(root: &Path, reader: usize) -> PathBuf {
    root.join(reader.to_string())
}

/// Reader `N` exports to the path `/N` of the sink.
fn config(readers: &[&Reader], root: &Path, mark: &str, sink: &Sink) -> String {
    let (mut receivers, mut exporters, mut pipelines) = (Map::new(), Map::new(), Map::new());
    for (at, reader) in readers.iter().enumerate() {
        let (receiver_id, exporter_id) = (format!("filelog/{at}"), format!("otlphttp/{at}"));
        let files = [&reader.path, "*.mark"].map(|it| home(root, at).join(it));
        receivers.insert(receiver_id.clone(), receiver(reader, &files, mark));
        exporters.insert(
            exporter_id.clone(),
            exporter(format!("http://{}/{at}", sink.address)),
        );

        let [receivers, exporters] =
            [receiver_id, exporter_id].map(|it| Value::List(vec![it.into()]));
        pipelines.insert(
            format!("logs/{at}"),
            map([("receivers", receivers), ("exporters", exporters)]),
        );
    }

    proto::yaml::to_yaml(&map([
        ("receivers", Value::Map(receivers)),
        ("exporters", Value::Map(exporters)),
        ("service", service(pipelines)),
    ]))
}

fn receiver(reader: &Reader, files: &[PathBuf], mark: &str) -> Value {
    let (start, end) = (format!("{mark}_start"), format!("{mark}_end"));
    let label = |id: &str| map([("type", "noop".into()), ("id", id.into())]);
    let skip = map([
        ("expr", format!("body startsWith '{mark}'").into()),
        ("output", end.as_str().into()),
    ]);
    let router = map([
        ("type", "router".into()),
        ("id", mark.into()),
        ("routes", Value::List(vec![skip])),
        ("default", start.as_str().into()),
    ]);
    let operators = [
        &[router, label(&start)],
        &reader.operators[..],
        &[label(&end)],
    ]
    .concat();

    let milliseconds = |it: Duration| Value::from(format!("{}ms", it.as_millis()));
    let own = [
        (
            "include",
            Value::List(
                files
                    .iter()
                    .map(|it| it.display().to_string().into())
                    .collect(),
            ),
        ),
        ("start_at", "beginning".into()),
        ("poll_interval", milliseconds(POLL)),
        ("force_flush_period", milliseconds(FLUSH)),
        ("operators", Value::List(operators)),
    ];
    let mut settings = reader.settings.clone();
    settings.extend(own.map(|(key, value)| (key.to_owned(), value)));
    Value::Map(settings)
}

fn remove_marks(request: &mut serde_json::Value, mark: &str) {
    fn items<'v>(
        parent: &'v mut serde_json::Value,
        key: &str,
    ) -> Option<&'v mut Vec<serde_json::Value>> {
        parent.get_mut(key)?.as_array_mut()
    }
    let [resources, scopes, records] = otlp::keys(Signal::Logs);

    for resource in items(request, resources).into_iter().flatten() {
        for scope in items(resource, scopes).into_iter().flatten() {
            if let Some(all) = items(scope, records) {
                all.retain(|it| {
                    !it["body"]["stringValue"]
                        .as_str()
                        .is_some_and(|body| body.starts_with(mark))
                });
            }
        }
    }
}
