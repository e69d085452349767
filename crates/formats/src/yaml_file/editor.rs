//! Copies a file's lines from top to bottom, and changes those of the entries that differ.

use std::collections::BTreeMap;

use otelconfig::value::{Map, Value};

use super::annotations::Comment;
use super::flow::Style;
use super::outline::{Entry, indentation};
use super::{flow, write};

pub(super) struct Editor<'t> {
    lines: Vec<&'t str>,
    /// Otherwise a changed list, flow map or text is written again as a whole.
    in_place: bool,
    style: Style,
    /// Those to keep when their entry is rewritten or removed.
    kept: &'t [Comment],
    next: usize,
    text: String,
}

impl<'t> Editor<'t> {
    pub fn new(text: &'t str, in_place: bool, style: Style, kept: &'t [Comment]) -> Self {
        Editor {
            lines: text.lines().collect(),
            in_place,
            style,
            kept,
            next: 0,
            text: String::new(),
        }
    }

    pub fn finish(mut self) -> String {
        self.copy_until(self.lines.len());
        self.text
    }

    fn copy_until(&mut self, end: usize) {
        for line in self.lines.get(self.next..end).unwrap_or_default() {
            self.text.extend([line, "\n"]);
        }
        self.next = self.next.max(end);
    }

    pub fn replace(&mut self, entry: &Entry, text: &str) {
        self.copy_until(entry.lines.start);
        self.text += text;
        self.next = entry.lines.end;
    }

    /// Edits a document in flow style or JSON. Returns whether that was possible.
    pub fn flow_document(&mut self, root: &Entry, old: &Value, new: &Value) -> bool {
        if !self.in_place || self.style == Style::Block {
            return false;
        }

        let text = self.lines[root.lines.clone()].join("\n") + "\n";
        let edited = flow::edit(&text, old, new, self.style);
        edited.inspect(|it| self.replace(root, it)).is_some()
    }

    /// `parent` is a block map.
    pub fn map(&mut self, parent: &Entry, old: &Map, new: &Map) {
        let changed = new.iter().filter(|(key, it)| old.get(*key) != Some(it));
        let mut changed = BTreeMap::from_iter(changed);
        for entry in &parent.children {
            match (old.get(&entry.key), changed.remove(&entry.key)) {
                (Some(_), None) if !new.contains_key(&entry.key) => {
                    let comments = self.with_kept(entry, "");
                    self.replace(entry, &comments);
                }
                (_, None) => {}
                (old, Some(new)) => self.change(entry, old.unwrap_or(&Value::Null), new),
            }
        }
        self.copy_until(parent.lines.end);
        for (key, value) in changed {
            self.text += &write::entry(key, value, parent.children[0].column);
        }
    }

    /// The entry's new text with its comments. The one after its key stays there, and the others move above it.
    fn with_kept(&self, entry: &Entry, written: &str) -> String {
        let (mut above, mut written) = (String::new(), written.to_owned());
        for comment in self.kept.iter().filter(|it| entry.lines.contains(&it.line)) {
            match written
                .find('\n')
                .filter(|_| comment.line == entry.lines.start)
            {
                Some(end) => written.insert_str(end, &format!(" {}", comment.text)),
                None => above += &format!("{}{}\n", " ".repeat(entry.column), comment.text),
            }
        }
        above + &written
    }

    fn change(&mut self, entry: &Entry, old: &Value, new: &Value) {
        match (old, new) {
            (Value::Map(old), Value::Map(new)) if !entry.children.is_empty() && !new.is_empty() => {
                self.map(entry, old, new)
            }
            (Value::List(old), Value::List(new))
                if self.in_place && has_same_maps(entry, old, new) =>
            {
                for (item, pair) in entry.items.iter().zip(old.iter().zip(new)) {
                    if let (Value::Map(old), Value::Map(new)) = pair
                        && old != new
                    {
                        self.map(item, old, new);
                    }
                }
            }
            _ => {
                let lines = self.lines.get(entry.lines.clone()).unwrap_or_default();
                let edited = self
                    .in_place
                    .then(|| edit(entry, lines, old, new, self.style));
                let text = edited.flatten().unwrap_or_else(|| {
                    let written = write::entry(&entry.key, new, entry.column);
                    match self.kept.is_empty() {
                        true => comments(entry, lines) + &written,
                        false => self.with_kept(entry, &written),
                    }
                });
                self.replace(entry, &text);
            }
        }
    }
}

/// Whether the two lists differ only within items that are block maps and keep their first key.
fn has_same_maps(entry: &Entry, old: &[Value], new: &[Value]) -> bool {
    let is_editable = |(item, (old, new)): (&Entry, (&Value, &Value))| {
        old == new
            || item
                .children
                .first()
                .is_some_and(|it| new.at(&[&it.key]).is_some())
    };
    [old.len(), new.len()] == [entry.items.len(); 2]
        && entry.items.iter().zip(old.iter().zip(new)).all(is_editable)
}

/// The entry's lines with the new value in the style of the old one.
fn edit(entry: &Entry, lines: &[&str], old: &Value, new: &Value, style: Style) -> Option<String> {
    let text = lines.join("\n") + "\n";
    let (head, value) = flow::after_key(&text)?;
    if style != Style::Block
        && let Some(edited) = flow::edit(value, old, new, style)
    {
        return Some(head.to_owned() + &edited);
    }

    match (old, new) {
        (Value::Map(_), _) if is_empty(new) => Some(with_body(entry, lines, new)),
        (_, Value::Map(_)) if is_empty(old) => Some(with_body(entry, lines, new)),
        (Value::String(_), Value::String(new)) if value.starts_with('|') => literal(lines, new),
        (Value::List(old), Value::List(new)) if entry.is_list && !entry.items.is_empty() => {
            block_list(entry, lines, old, new)
        }
        _ => Some(head.to_owned() + &flow::edit(value, old, new, Style::Block)?),
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_map().is_some_and(Map::is_empty)
}

/// A map that was or becomes empty, with the comment after its key and those on lines of their own.
fn with_body(entry: &Entry, lines: &[&str], new: &Value) -> String {
    let written = write::entry(&entry.key, new, entry.column);
    let (head, body) = written.split_once('\n').unwrap_or_default();
    let comment = lines[0]
        .split_once(" #")
        .map_or("", |(code, _)| &lines[0][code.trim_end().len()..]);
    let below = lines[1..]
        .iter()
        .filter(|it| it.trim_start().starts_with('#'));
    let below = String::from_iter(below.flat_map(|it| [it, "\n"]));
    format!("{}{comment}\n{below}{body}", head.trim_end_matches(" null"))
}

fn literal(lines: &[&str], text: &str) -> Option<String> {
    let first = lines.iter().skip(1).find(|it| !it.trim().is_empty())?;
    let body = write::indented(text.trim_end_matches('\n'), indentation(first));
    Some(format!("{}\n{body}", lines[0]))
}

/// An item keeps the comments above it.
fn block_list(entry: &Entry, lines: &[&str], old: &[Value], new: &[Value]) -> Option<String> {
    if new.is_empty() || new.iter().any(Value::is_container) || old.len() > flow::ITEMS_MAX {
        return None;
    }
    let line_of = |at: usize| {
        entry
            .items
            .get(at)?
            .lines
            .start
            .checked_sub(entry.lines.start)
    };
    let dash = lines.get(line_of(0)?)?.get(..entry.items[0].column)?;
    let mut edited = vec![lines[0].to_owned()];
    let above = |at: usize| {
        let start = at.checked_sub(1).map_or(Some(0), line_of)? + 1;
        Some(
            lines
                .get(start..line_of(at)?)?
                .iter()
                .map(|it| (*it).to_owned()),
        )
    };
    for item in new {
        match old.iter().position(|it| it == item) {
            Some(at) => edited.extend(above(at)?.chain([(*lines.get(line_of(at)?)?).to_owned()])),
            None => edited.push(format!("{dash}{item}")),
        }
    }
    for at in (0..old.len()).filter(|at| !new.contains(&old[*at])) {
        edited.extend(above(at)?);
    }
    let rest = lines.get(line_of(old.len().checked_sub(1)?)? + 1..)?;
    edited.extend(rest.iter().map(|it| (*it).to_owned()));
    Some(edited.join("\n") + "\n")
}

/// The comments within a list of names, which move above it when it is rewritten.
fn comments(entry: &Entry, lines: &[&str]) -> String {
    let lines = lines.iter().filter(|_| entry.is_list);
    let comments = lines.filter_map(|it| it.split_once(" #"));
    let unquoted = comments.filter(|(before, _)| !before.contains(['"', '\'']));
    unquoted
        .map(|(_, text)| format!("{}#{text}\n", " ".repeat(entry.column)))
        .collect()
}
