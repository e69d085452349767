//! A YAML or JSON file that people maintain. An edit rewrites only the entries that change, so comments and order stay.

mod annotations;
mod editor;
mod flow;
mod outline;
pub mod write;

use annotations::{Annotations, Comment};
use editor::Editor;
use flow::Style;
use otelconfig::value::{Path, Segment, Value};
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

    /// The keys of the map at `path` whose lines have this comment, each with the rest of its line.
    pub fn commented(&self, document: usize, path: &Path, comment: &str) -> Vec<(String, String)> {
        let lines = Vec::from_iter(self.text.lines());
        let entries = self
            .entry(document, path)
            .into_iter()
            .flat_map(|it| &it.children);
        let read = |it: &Entry| {
            let (_, rest) = split_comment(lines[it.lines.start], comment)?;
            Some((it.key.clone(), rest.trim_end().to_owned()))
        };
        entries.filter_map(read).collect()
    }

    /// The text with a comment on the line of each of these keys below `path`, in place of the comments there that begin
    /// like one of `replaced`. JSON gets none.
    pub fn with_comments(
        &self,
        document: usize,
        path: &Path,
        comments: &[(Path, String)],
        replaced: &[&str],
    ) -> Result<String, String> {
        let mut lines = Vec::from_iter(self.text.lines().map(str::to_owned));
        let mut entries = Vec::from_iter(self.entry(document, path));
        while let Some(entry) = entries.pop() {
            let line = &mut lines[entry.lines.start];
            if let Some((kept, _)) = replaced.iter().find_map(|it| split_comment(line, it)) {
                *line = kept
                    .strip_suffix("  ")
                    .unwrap_or(kept.trim_end())
                    .to_owned();
            }
            entries.extend(&entry.children);
        }
        for (key, comment) in comments {
            if let Some(entry) = self.entry(document, &path.join(key)) {
                lines[entry.lines.start] += &format!("  {comment}");
            }
        }
        Ok(Self::checked(&(lines.join("\n") + "\n"), &self.documents)?.text)
    }

    /// The file with another value at `path`. The result is read again, so an edit cannot change anything else.
    pub fn with(&self, document: usize, path: &Path, value: Value) -> Result<YamlFile, String> {
        self.edited(document, path, value, Style::Block, &[])
    }

    /// As [`Self::with`], but it keeps every comment and alias, or fails.
    pub fn with_lossless(
        &self,
        document: usize,
        path: &Path,
        value: Value,
    ) -> Result<YamlFile, String> {
        self.annotated(
            document,
            path,
            value,
            Style::Block,
            Annotations::of(&self.text),
        )
    }

    /// As [`Self::with_lossless`] for a file of one document. It also keeps flow style, so that the opposite edit restores
    /// the text, and with it the text's hash. A removed entry takes its own comments and aliases along.
    pub fn with_reversible(&self, root: Value) -> Result<YamlFile, String> {
        let style = if self.is_json() {
            Style::Json
        } else {
            Style::Flow
        };
        let removed = outline::removed_lines(&self.outlines[0], &self.documents[0], &root);
        self.annotated(
            0,
            &Path::root(),
            root,
            style,
            Annotations::of(&self.text).without(&removed),
        )
    }

    fn is_json(&self) -> bool {
        serde_json::from_str::<serde::de::IgnoredAny>(&self.text).is_ok()
    }

    fn annotated(
        &self,
        document: usize,
        path: &Path,
        value: Value,
        style: Style,
        kept: Annotations,
    ) -> Result<YamlFile, String> {
        let edited = self.edited(document, path, value, style, &kept.comments)?;
        kept.check_kept(&edited.text)?;
        Ok(edited)
    }

    fn edited(
        &self,
        document: usize,
        path: &Path,
        value: Value,
        style: Style,
        comments: &[Comment],
    ) -> Result<YamlFile, String> {
        let mut wanted = self.documents.clone();
        *wanted[document]
            .get_mut(path)
            .ok_or_else(|| format!("it has no {path}"))? = value;
        let root = &self.outlines[document];
        let edit = |in_place: bool| {
            // Rewriting whole lists would move comments far from their subjects.
            let kept = if in_place { comments } else { &[] };
            let mut editor = Editor::new(&self.text, in_place, style, kept);
            match (&self.documents[document], &wanted[document]) {
                (Value::Map(old), Value::Map(new)) if !root.children.is_empty() => {
                    editor.map(root, old, new)
                }
                (old, new) if editor.flow_document(root, old, new) => {}
                (_, new) if self.is_json() => editor.replace(root, &write::json(new)),
                (_, new) => editor.replace(root, &write::document(new)),
            }
            Self::checked(&editor.finish(), &wanted)
        };
        edit(true).or_else(|_| edit(false))
    }

    /// The file with one more item at the end of the list at `path`. The lines of a block list stay as they are.
    pub fn with_item(&self, document: usize, path: &Path, item: Value) -> Result<YamlFile, String> {
        let mut wanted = self.documents.clone();
        let Some(Value::List(items)) = wanted[document].get_mut(path) else {
            return Err(format!("{path} is not a list"));
        };
        items.push(item.clone());
        let Some(list) = self.entry(document, path).filter(|it| !it.items.is_empty()) else {
            return self.with_lossless(document, path, Value::List(items.clone()));
        };
        let mut lines = Vec::from_iter(self.text.lines().map(|it| format!("{it}\n")));
        let dash = lines[list.lines.clone()]
            .iter()
            .skip(1)
            .find(|it| it.trim_start().starts_with('-'));
        let indent = dash.map_or(list.column, |it| outline::indentation(it));
        lines.insert(list.lines.end, write::item(&item, indent));
        Self::checked(&lines.concat(), &wanted)
    }

    /// The file without one item of the list at `path`, and without the comments inside that item.
    pub fn without_item(
        &self,
        document: usize,
        path: &Path,
        at: usize,
    ) -> Result<YamlFile, String> {
        let mut wanted = self.documents.clone();
        let Some(Value::List(items)) = wanted[document].get_mut(path) else {
            return Err(format!("{path} is not a list"));
        };
        items.remove(at);
        let rest = Value::List(items.clone());
        let is_last = items.is_empty();

        let Some(item) = self.entry(document, &path.index(at)).filter(|_| !is_last) else {
            return self.with_lossless(document, path, rest);
        };
        let mut lines = Vec::from_iter(self.text.lines().map(|it| format!("{it}\n")));
        lines.drain(item.lines.clone());
        Self::checked(&lines.concat(), &wanted)
            .or_else(|_| self.with_lossless(document, path, rest))
    }

    fn checked(text: &str, wanted: &[Value]) -> Result<YamlFile, String> {
        if text.len() > proto::yaml::TEXT_BYTES_MAX {
            return Err("the result would exceed 1 MiB: split the file".to_owned());
        }
        let edited = YamlFile::parse(text)
            .ok()
            .filter(|it| it.documents == wanted);
        edited.ok_or_else(|| match proto::yaml::parse_all(text) {
            Err(error) if error.is_over_budget() => {
                "the result would have too many values: split the file".to_owned()
            }
            _ => annotations::SHARED.to_owned(),
        })
    }

    fn entry(&self, document: usize, path: &Path) -> Option<&Entry> {
        path.segments()
            .iter()
            .try_fold(&self.outlines[document], |entry, segment| match segment {
                Segment::Key(key) => entry.children.iter().find(|it| it.key == *key),
                Segment::Index(at) => entry.items.get(*at),
            })
    }
}

/// The text before and after a comment. With a quote after it, it may be a part of a string.
fn split_comment<'l>(line: &'l str, comment: &str) -> Option<(&'l str, &'l str)> {
    line.split_once(comment)
        .filter(|(_, rest)| !rest.contains(['"', '\'']))
}
