//! Rewrites a receiver into one that reads a sample's file. Only its parsers come from the author.

use std::time::Duration;

use otelconfig::read::model::{Kind, is_same_type, type_of};
use otelconfig::value::build::map;
use otelconfig::value::{Map, Value};

use super::Lines;
use crate::references;

/// Operators that name no file or address. They are listed so that one which a later release adds does not run unchecked.
const OPERATORS: &str = "add assign_keys container copy csv_parser filter flatten json_array_parser json_parser \
    key_value_parser move noop recombine regex_parser regex_replace remove retain router sanitize_utf8 scope_name_parser \
    severity_parser syslog_parser time_parser trace_parser unquote uri_parser";

/// The settings that decide what a line becomes.
const SETTINGS: [&str; 8] = [
    "attributes",
    "resource",
    "multiline",
    "max_log_size",
    "include_file_name",
    "include_file_path",
    "preserve_leading_whitespaces",
    "preserve_trailing_whitespaces",
];

/// A file has no pauses, so the operators that wait for more lines need only a part of their time.
const HASTE: u32 = 5;
/// The `force_flush_period` of a `recombine` operator that sets none.
const JOIN_TIME_DEFAULT: Duration = Duration::from_secs(5);

/// Where the kubelet would keep the lines. The `container` operator reads the pod's names from this path.
const POD_LOG: &str = "pods/default_sample_00000000-0000-0000-0000-000000000000/app/0.log";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Text,
    /// As a container runtime writes them, or as `kubectl logs` prints them.
    Pod,
    /// As `journalctl -o json` prints them, or only their messages.
    Journal,
}

#[derive(PartialEq)]
pub struct Reader {
    /// Of the receiver that it stands for.
    pub id: String,
    format: Format,
    pub settings: Map,
    pub operators: Vec<Value>,
    /// How long its operators can hold a record back.
    pub delay: Duration,
    /// Of its file, below a directory of its own.
    pub path: String,
}

impl Reader {
    /// A receiver without parsers, such as `otlp`, makes each line the body of a record.
    pub fn of(id: &str, written: Option<&Value>, lines: &Lines) -> Result<Reader, String> {
        let written = references::remove(written.unwrap_or(&Value::Null), &mut false);
        let is = |name: &str| is_same_type(Kind::Receiver, name, type_of(id));
        let listed = written.list_at(&["operators"]);

        let mut reader = Reader {
            id: id.to_owned(),
            format: Format::Text,
            settings: Map::from_iter(
                SETTINGS
                    .iter()
                    .filter_map(|key| Some(((*key).to_owned(), written.at(&[key])?.clone()))),
            ),
            operators: Vec::new(),
            delay: Duration::ZERO,
            path: "sample.log".to_owned(),
        };
        if !is("file_log") {
            reader
                .settings
                .insert("include_file_name".to_owned(), Value::Bool(false));
        }

        // These receivers parse before their operators run.
        if is("journald") {
            reader.format = Format::Journal;
            reader.operators.extend(journal_parser());
        } else if is("syslog") {
            reader.operators.push(syslog_parser(&written));
        }

        for operator in listed {
            reader.add(operator.clone())?;
        }

        let encoding = written.at(&["encoding"]).and_then(Value::as_str);
        if let (Some(encoding), Lines::File(_), Format::Text) = (encoding, lines, reader.format) {
            reader
                .settings
                .insert("encoding".to_owned(), encoding.into());
        }
        Ok(reader)
    }

    fn add(&mut self, mut operator: Value) -> Result<(), String> {
        let name = operator
            .at(&["type"])
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned();
        if !OPERATORS.split(' ').any(|it| it == name) {
            return Err(format!(
                "The operator `{name}` of receiver {} does not run in a sample",
                self.id
            ));
        }

        if name == "container" {
            (self.format, self.path) = (Format::Pod, POD_LOG.to_owned());
        }
        if let ("recombine", Value::Map(settings)) = (name.as_str(), &mut operator) {
            let own = settings.get("force_flush_period").and_then(Value::as_str);
            let own = own.and_then(|it| humantime::parse_duration(it).ok());
            let period = own.unwrap_or(JOIN_TIME_DEFAULT).min(JOIN_TIME_DEFAULT) / HASTE;
            settings.insert(
                "force_flush_period".to_owned(),
                format!("{}ms", period.as_millis().max(1)).into(),
            );
            // It looks for expired records once in each period.
            self.delay += 2 * period;
        }

        self.operators.push(operator);
        Ok(())
    }

    /// Gives its file the path that it has on a host, since operators can depend on that.
    pub fn set_path(&mut self, on_host: &str) {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
        let names = on_host
            .split('/')
            .filter(|it| !it.trim_matches('.').is_empty());
        let names = Vec::from_iter(names.map(|it| it.replace(|it| !is_plain(it), "_")));

        let is_of_pod = names
            .iter()
            .nth_back(2)
            .is_some_and(|it| it.matches('_').count() == 2);
        if !names.is_empty() && (self.format != Format::Pod || is_of_pod) {
            self.path = names.join("/");
        }
    }

    /// Whether it can join lines into one record.
    pub fn joins_lines(&self) -> bool {
        !self.delay.is_zero() || self.settings.contains_key("multiline")
    }

    /// Whether a record can leave it long after its line was read.
    pub fn holds_records(&self, content: &[u8]) -> bool {
        self.joins_lines() || self.format == Format::Pod || !content.ends_with(&self.encode("\n"))
    }

    /// The lines as its receiver would get them. `now` is in RFC 3339.
    pub fn content(&self, lines: &Lines, now: &str) -> Vec<u8> {
        let text = String::from_utf8_lossy(lines.bytes());
        let is_native = |test: fn(&str) -> bool| text.lines().filter(|it| !it.is_empty()).all(test);

        let wrapped: Vec<String> = match self.format {
            Format::Pod if !is_native(is_from_runtime) => text
                .lines()
                .map(|it| format!("{now} stdout F {it}\n"))
                .collect(),
            Format::Journal if !is_native(is_from_journal) => text
                .lines()
                .map(|it| format!("{}\n", serde_json::json!({"MESSAGE": it})))
                .collect(),
            _ => return lines.bytes().to_vec(),
        };
        wrapped.concat().into_bytes()
    }

    /// A text of ASCII characters in its encoding.
    pub fn encode(&self, text: &str) -> Vec<u8> {
        let encoding = self.settings.get("encoding").and_then(Value::as_str);
        match encoding.unwrap_or_default().to_ascii_lowercase().as_str() {
            "utf-16be" => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            "utf-16" | "utf16" | "utf-16le" => {
                text.encode_utf16().flat_map(u16::to_le_bytes).collect()
            }
            _ => text.as_bytes().to_vec(),
        }
    }
}

fn is_from_runtime(line: &str) -> bool {
    let is_docker = line.starts_with("{\"log\":");
    is_docker || matches!(line.split(' ').nth(1), Some("stdout" | "stderr"))
}

fn is_from_journal(line: &str) -> bool {
    line.starts_with('{') && line.contains("\"MESSAGE\"")
}

/// What the `journald` receiver does to the output of `journalctl`.
fn journal_parser() -> [Value; 3] {
    let (time, has_time) = (
        "body.__REALTIME_TIMESTAMP",
        "body.__REALTIME_TIMESTAMP != nil",
    );
    [
        map([("type", "json_parser".into()), ("parse_to", "body".into())]),
        map([
            ("type", "time_parser".into()),
            ("if", has_time.into()),
            ("parse_from", time.into()),
            ("layout_type", "epoch".into()),
            ("layout", "us".into()),
        ]),
        map([
            ("type", "remove".into()),
            ("if", has_time.into()),
            ("field", time.into()),
        ]),
    ]
}

/// The parser inside a `syslog` receiver with these settings.
fn syslog_parser(receiver: &Value) -> Value {
    let mut parser = Map::from([("type".to_owned(), "syslog_parser".into())]);
    for key in ["protocol", "location", "allow_skip_pri_header", "on_error"] {
        parser.extend(receiver.at(&[key]).map(|it| (key.to_owned(), it.clone())));
    }
    Value::Map(parser)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(id: &str, settings: &str) -> Result<Reader, String> {
        Reader::of(
            id,
            Some(&proto::yaml::parse(settings).unwrap()),
            &Lines::File(vec![]),
        )
    }

    #[test]
    fn nothing_that_names_a_file_or_an_address_runs() {
        let settings =
            "{include: [/a], storage: s, header: {pattern: a}, resource: {a: '${file:/b}'}}";
        let kept = reader("filelog/a", settings).unwrap().settings;
        assert_eq!(Value::Map(kept).to_string(), "{resource: {a: unresolved}}");

        for name in ["file_output", "stdout", "tcp_input", ""] {
            let error = reader("file_log", &format!("{{operators: [{{type: '{name}'}}]}}")).err();
            assert!(error.unwrap().contains("does not run"), "{name}");
        }
    }

    #[test]
    fn printed_lines_get_the_wrapping_of_their_source() {
        let pods = reader("file_log", "{operators: [{type: container}]}").unwrap();
        let journal = reader("journald", "{}").unwrap();
        for (reader, line, expected) in [
            (&pods, "started", "T stdout F started"),
            (&pods, "U stderr F started", "U stderr F started"),
            (&journal, "started", r#"{"MESSAGE":"started"}"#),
            (&journal, r#"{"MESSAGE":"a"}"#, r#"{"MESSAGE":"a"}"#),
        ] {
            let content = reader.content(&Lines::Text(format!("{line}\n")), "T");
            assert_eq!(content, format!("{expected}\n").into_bytes());
        }
    }
}
