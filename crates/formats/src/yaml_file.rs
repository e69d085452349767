//! A YAML or JSON file that people maintain. An edit rewrites only the entries that change, so comments and order stay.

mod outline;
pub mod write;

use otelconfig::value::{Map, Path, Segment, Value};
use outline::Entry;

pub struct YamlFile {
    /// With Unix line endings.
    text: String,
    /// The documents that are maps.
    documents: Vec<Value>,
    outlines: Vec<Entry>,
}

impl YamlFile {
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text
            .trim_start_matches('\u{feff}')
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        let mut documents =
            proto::yaml::parse_all(&text).map_err(|error| match error.is_over_budget() {
                true => error.to_string(),
                false => format!("it is not valid YAML: {error}"),
            })?;
        if let Some(mistake) = proto::yaml::paste_mistake(&text) {
            return Err(mistake);
        }
        documents.retain(|it| it.as_map().is_some());
        let outlines = outline::of_documents(&text);
        if outlines.len() != documents.len() {
            return Err("one of its documents is not a plain YAML map".to_owned());
        }
        Ok(YamlFile {
            text,
            documents,
            outlines,
        })
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn documents(&self) -> &[Value] {
        &self.documents
    }

    /// The map at `path` as a file of its own. It has its comments, unless it is in flow style or depends on an anchor outside it.
    pub fn extract(&self, document: usize, path: &Path) -> String {
        let value = self.documents[document].get(path).unwrap_or(&Value::Null);
        let block = |entry: &Entry| {
            let indent = entry.children.first()?.column;
            let lines = self
                .text
                .split_inclusive('\n')
                .take(entry.lines.end)
                .skip(entry.lines.start + 1);
            Some(String::from_iter(
                lines.map(|it| &it[outline::indentation(it).min(indent)..]),
            ))
        };
        let text = match path.is_root() {
            true => Some(self.text.clone()),
            false => self.entry(document, path).and_then(block),
        };
        let is_faithful = |text: &String| proto::yaml::parse(text).is_ok_and(|it| it == *value);
        text.filter(is_faithful)
            .unwrap_or_else(|| write::document(value))
    }

    /// The line of an unquoted `yes`, `no`, `on` or `off` below `path`, or in the flow map around it. Kubernetes and Helm read a boolean there.
    pub fn ambiguous_line(&self, document: usize, path: &Path) -> Option<usize> {
        let entry = self
            .entry(document, path)
            .unwrap_or(&self.outlines[document]);
        entry.ambiguous_line
    }

    /// The keys of the map at `path` whose lines end with this comment.
    pub fn commented(&self, document: usize, path: &Path, comment: &str) -> Vec<String> {
        let lines = Vec::from_iter(self.text.lines());
        let entries = self
            .entry(document, path)
            .into_iter()
            .flat_map(|it| &it.children);
        let has_it = |it: &&Entry| lines[it.lines.start].trim_end().ends_with(comment);
        entries.filter(has_it).map(|it| it.key.clone()).collect()
    }

    /// The text with a comment on the line of each of these keys. JSON gets none.
    pub fn with_comments(&self, document: usize, paths: &[Path], comment: &str) -> String {
        let mut lines = Vec::from_iter(self.text.lines().map(str::to_owned));
        for entry in paths.iter().filter_map(|it| self.entry(document, it)) {
            let line = &mut lines[entry.lines.start];
            if !line.trim_end().ends_with(comment) {
                *line += &format!("  {comment}");
            }
        }
        lines.join("\n") + "\n"
    }

    /// The file with another value at `path`. The result is read again, so an edit cannot change anything else.
    pub fn with(&self, document: usize, path: &Path, value: Value) -> Result<YamlFile, String> {
        let mut wanted = self.documents.clone();
        *wanted[document]
            .get_mut(path)
            .ok_or_else(|| format!("it has no {path}"))? = value;
        let (root, lines) = (&self.outlines[document], Vec::from_iter(self.text.lines()));
        let mut editor = Editor {
            lines: &lines,
            next: 0,
            text: String::new(),
        };
        match (&self.documents[document], &wanted[document]) {
            (Value::Map(old), Value::Map(new)) if !root.children.is_empty() => {
                editor.map(root, old, new)
            }
            (_, new) if serde_json::from_str::<serde::de::IgnoredAny>(&self.text).is_ok() => {
                editor.replace(root, &write::json(new))
            }
            (_, new) => editor.replace(root, &write::document(new)),
        }
        editor.copy_until(lines.len());
        if editor.text.len() > proto::yaml::TEXT_BYTES_MAX {
            return Err("the result would exceed 1 MiB: split the file".to_owned());
        }
        let edited = YamlFile::parse(&editor.text)
            .ok()
            .filter(|it| it.documents == wanted);
        edited.ok_or_else(|| match proto::yaml::parse_all(&editor.text) {
            Err(error) if error.is_over_budget() => {
                "the result would have too many values: split the file".to_owned()
            }
            _ => "a part that must change is shared through a YAML anchor: write that part out"
                .to_owned(),
        })
    }

    fn entry(&self, document: usize, path: &Path) -> Option<&Entry> {
        path.segments()
            .iter()
            .try_fold(&self.outlines[document], |entry, segment| match segment {
                Segment::Key(key) => entry.children.iter().find(|it| it.key == *key),
                Segment::Index(_) => None,
            })
    }
}

/// Copies lines from top to bottom.
struct Editor<'t> {
    lines: &'t [&'t str],
    next: usize,
    text: String,
}

impl Editor<'_> {
    fn copy_until(&mut self, end: usize) {
        for line in self.lines.get(self.next..end).unwrap_or_default() {
            self.text.extend([line, "\n"]);
        }
        self.next = self.next.max(end);
    }

    fn replace(&mut self, entry: &Entry, text: &str) {
        self.copy_until(entry.lines.start);
        self.text += text;
        self.next = entry.lines.end;
    }

    /// `parent` is a block map.
    fn map(&mut self, parent: &Entry, old: &Map, new: &Map) {
        let mut changed: std::collections::BTreeMap<_, _> = new
            .iter()
            .filter(|(key, it)| old.get(*key) != Some(it))
            .collect();
        for entry in &parent.children {
            match (old.get(&entry.key), changed.remove(&entry.key)) {
                (Some(_), None) if !new.contains_key(&entry.key) => self.replace(entry, ""),
                (_, None) => {}
                (Some(Value::Map(old)), Some(Value::Map(new)))
                    if !entry.children.is_empty() && !new.is_empty() =>
                {
                    self.map(entry, old, new)
                }
                (_, Some(new)) => self.replace(
                    entry,
                    &(self.comments(entry) + &write::entry(&entry.key, new, entry.column)),
                ),
            }
        }
        self.copy_until(parent.lines.end);
        for (key, value) in changed {
            self.text += &write::entry(key, value, parent.children[0].column);
        }
    }

    /// The comments within a list of names, which move above it when it is rewritten.
    fn comments(&self, entry: &Entry) -> String {
        let lines = self
            .lines
            .get(entry.lines.clone())
            .filter(|_| entry.is_list)
            .unwrap_or_default();
        let comments = lines.iter().filter_map(|it| it.split_once(" #"));
        let unquoted = comments.filter(|(before, _)| !before.contains(['"', '\'']));
        unquoted
            .map(|(_, text)| format!("{}#{text}\n", " ".repeat(entry.column)))
            .collect()
    }
}
