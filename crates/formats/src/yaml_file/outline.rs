//! Finds the lines on which each entry of a block map or list is written.

use std::ops::Range;

use otelconfig::value::Value;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, Span, StructureStyle};

/// A key with its value, or a whole document.
#[derive(Default)]
pub(super) struct Entry {
    pub key: String,
    pub column: usize,
    /// From 0, without the comments that precede the next entry.
    pub lines: Range<usize>,
    /// Empty unless the value is a block map.
    pub children: Vec<Entry>,
    /// Empty unless the value is a block list.
    pub items: Vec<Entry>,
    /// The value is a list of scalars.
    pub is_list: bool,
    /// From 1. See [`super::YamlFile::ambiguous_line`].
    pub ambiguous_line: Option<usize>,
}

/// One for each document that is a map. `text` has been parsed before, which bounds its depth.
pub(super) fn of_documents(text: &str) -> Vec<Entry> {
    let lines = Vec::from_iter(text.lines());
    let events = Parser::new_from_str(text).map_while(Result::ok);
    let mut events = events.filter(|(it, _)| it.is_node() || is_end(it));
    let mut documents = vec![];
    while let Some((event, span)) = events.next() {
        let mut root = read(&event, &span, &mut events);
        if matches!(event, Event::MappingStart(..)) {
            let is_marker =
                |at: &usize| matches!(lines[*at].split(' ').next(), Some("---" | "..."));
            let end = (root.lines.start + 1..lines.len()).find(is_marker);
            set_end(&mut root, end.unwrap_or(lines.len()), &lines);
            documents.push(root);
        }
    }
    documents
}

/// The lines of the keys and of the names in lists that an entry has as `old` and lacks as `new`.
pub(super) fn removed_lines(entry: &Entry, old: &Value, new: &Value) -> Vec<Range<usize>> {
    let mut removed = Vec::new();
    for child in &entry.children {
        match [old, new].map(|it| it.at(&[&child.key])) {
            [Some(old), Some(new)] => removed.extend(removed_lines(child, old, new)),
            [Some(_), None] => removed.push(child.lines.clone()),
            [None, _] => {}
        }
    }

    let kept = new.as_list().unwrap_or_default();
    for (item, value) in entry.items.iter().zip(old.as_list().unwrap_or_default()) {
        if entry.is_list && !kept.contains(value) {
            removed.push(item.lines.clone());
        }
    }
    removed
}

pub(super) fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

fn is_end(event: &Event<'_>) -> bool {
    matches!(event, Event::MappingEnd | Event::SequenceEnd)
}

/// Consumes the node that `first` begins.
fn read<'t>(
    first: &Event<'t>,
    span: &Span,
    events: &mut impl Iterator<Item = (Event<'t>, Span)>,
) -> Entry {
    let line = span.start.line();
    let mut entry = Entry {
        column: span.start.col(),
        lines: line.saturating_sub(1)..line,
        is_list: matches!(first, Event::SequenceStart(..)),
        ..Entry::default()
    };
    if let Some((text, style)) = first.scalar() {
        let is_word = ["yes", "no", "on", "off"]
            .iter()
            .any(|it| text.eq_ignore_ascii_case(it));
        entry.ambiguous_line = (is_word && style == ScalarStyle::Plain).then_some(line);
        text.clone_into(&mut entry.key);
    }
    if !matches!(first, Event::MappingStart(..) | Event::SequenceStart(..)) {
        return entry;
    }
    let is_block_list = matches!(first, Event::SequenceStart(StructureStyle::Block, ..));
    let mut key = None;
    while let Some((event, span)) = events.next().filter(|(it, _)| !is_end(it)) {
        let node = read(&event, &span, events);
        entry.ambiguous_line = entry.ambiguous_line.or(node.ambiguous_line);
        entry.is_list &= event.scalar().is_some();
        match key.take() {
            Some(Entry {
                key, column, lines, ..
            }) => entry.children.push(Entry {
                key,
                column,
                lines,
                ..node
            }),
            None if is_block_list => entry.items.push(node),
            None => {
                key =
                    matches!(first, Event::MappingStart(StructureStyle::Block, ..)).then_some(node)
            }
        }
    }
    entry
}

fn set_end(entry: &mut Entry, limit: usize, lines: &[&str]) {
    let is_content = |at: &usize| {
        let line = lines[*at].trim();
        !line.is_empty() && (!line.starts_with('#') || indentation(lines[*at]) > entry.column)
    };
    entry.lines.end = (entry.lines.start..limit)
        .rfind(is_content)
        .map_or(limit, |last| last + 1);
    let mut limit = entry.lines.end;
    for child in entry.children.iter_mut().chain(&mut entry.items).rev() {
        set_end(child, limit, lines);
        limit = child.lines.start;
    }
}
