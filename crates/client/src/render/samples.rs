//! The records that a sample's lines become.

use std::collections::BTreeMap;

use itertools::Itertools;
use proto::api;

use crate::render::text::{clean, clean_lines, cut, grouped, indent, key_values, or_dash, plural};
use crate::render::{Style, Tone};

/// Of a body or a list of attributes, except with `-o wide`.
const TEXT_CHARS_MAX: usize = 2_000;

/// Exporters that get the same records share a section.
pub fn logs(response: &api::RunSampleResponse, style: &Style) -> String {
    let read = plural(response.records_read, "record");
    let mut text = format!("{} makes {read} of the lines\n", clean(&response.receiver));

    for same in grouped(&response.outputs, |a, b| a.logs == b.logs) {
        let output = same[0];
        let title = format!(
            "To {}: {}",
            clean(&same.iter().map(|it| &it.exporter).join(", ")),
            plural(output.records, "record")
        );
        text += &format!(
            "\n{}\n{}",
            style.paint(Tone::Title, &title),
            records(&output.logs, style)
        );
    }

    if !response.bypassed.is_empty() {
        text += &format!(
            "\nNot run in a sample: {}\n",
            clean(&response.bypassed.join(", "))
        );
    }
    text
}

/// A resource is printed when it changes.
fn records(logs: &[api::SampleLog], style: &Style) -> String {
    let limit = style.limit(TEXT_CHARS_MAX);
    let (mut text, mut resource) = (String::new(), &BTreeMap::new());

    for log in logs {
        if log.resource != *resource {
            resource = &log.resource;
            text += &format!("  resource: {}\n", key_values(resource));
        }

        text += &format!("  {} {}\n", or_dash(&log.time), or_dash(&log.severity));
        text += &indent(&clean_lines(&cut(&log.body, limit)), 4);
        if !log.attributes.is_empty() {
            text += &format!(
                "    attributes: {}\n",
                cut(&key_values(&log.attributes), limit)
            );
        }
    }
    text
}
