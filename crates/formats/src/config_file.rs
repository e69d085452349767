//! Finds the collector config in a file: a plain config, a ConfigMap, a resource of the Operator or Helm values.

mod locate;
pub(crate) mod marks;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use otelconfig::read::model::{Kind, PIPELINES};
use otelconfig::value::{Path, Segment, Value};

use crate::yaml_file::YamlFile;
use marks::RENDERED;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Plain,
    ConfigMap,
    Operator,
    /// A resource of the Operator, which passes the config to the pod in a variable.
    Sidecar,
    /// Upstream's chart merges `config` over its defaults, but not `alternateConfig`.
    Helm {
        has_defaults: bool,
    },
}

/// Where a config is.
#[derive(Clone)]
pub(crate) struct Location {
    pub name: String,
    form: Form,
    document: usize,
    /// Of the Kubernetes object, which can be an item of a `List`.
    object: Path,
    path: Path,
    /// Within the text at `path`, if that has values around the config.
    inner: Path,
}

impl Location {
    /// Whether `part` is its name, or some whole segments of it.
    pub fn is_named(&self, part: &str) -> bool {
        format!("/{}/", self.name).contains(&format!("/{part}/"))
    }
}

/// A file, and one config in it.
pub struct ConfigFile {
    file: YamlFile,
    location: Location,
    /// Set if the file has the config as a string.
    embedded: Option<YamlFile>,
}

impl ConfigFile {
    /// `select` is a part of the config's name, or empty if the file has only one.
    pub fn read(text: &str, select: &str) -> Result<Self, String> {
        let file = YamlFile::parse(text)?;
        let location = locate::choose(locate::all(file.documents()), select)?;
        Self::new(file, location)
    }

    /// The selected config, or all of them if `select` is empty.
    pub(crate) fn find(text: &str, select: &str) -> Result<Vec<Location>, String> {
        let all = locate::all(YamlFile::parse(text)?.documents());
        match select.is_empty() && !all.is_empty() {
            true => Ok(all),
            false => Ok(vec![locate::choose(all, select)?]),
        }
    }

    /// `text` is the one in which `location` was found, or an edit of it.
    pub(crate) fn at(text: &str, location: &Location) -> Result<Self, String> {
        Self::new(YamlFile::parse(text)?, location.clone())
    }

    fn new(file: YamlFile, location: Location) -> Result<Self, String> {
        let (name, value) = (
            &location.name,
            file.documents()[location.document].get(&location.path),
        );
        let embedded = value
            .and_then(Value::as_str)
            .map(YamlFile::parse)
            .transpose();
        let embedded = embedded.map_err(|why| format!("{name}: {why}"))?;
        if embedded
            .as_ref()
            .is_some_and(|it| it.documents().len() != 1)
        {
            return Err(format!("{name} must be one YAML map"));
        }
        if let Some(line) = file
            .ambiguous_line(location.document, &location.path)
            .filter(|_| location.form != Form::Plain)
        {
            return Err(format!(
                "line {line} has yes, no, on or off, which Kubernetes reads as a boolean and a collector as text: write true or false, or quote it"
            ));
        }
        Ok(ConfigFile {
            file,
            location,
            embedded,
        })
    }

    pub fn form(&self) -> Form {
        self.location.form
    }

    /// The Kubernetes object or the values around the config.
    pub fn object(&self) -> &Value {
        let document = &self.file.documents()[self.location.document];
        document.get(&self.location.object).unwrap_or(document)
    }

    /// The document that has [`Self::object`], and the path to it.
    pub(crate) fn object_place(&self) -> (usize, &Path) {
        (self.location.document, &self.location.object)
    }

    pub(crate) fn whole_text(&self) -> &str {
        self.file.text()
    }

    pub(crate) fn documents(&self) -> &[Value] {
        self.file.documents()
    }

    /// The map that has the config as an entry: a chart's values, or a resource's spec.
    pub(crate) fn siblings(&self) -> &Value {
        let Location {
            document,
            path,
            inner,
            ..
        } = &self.location;
        let (root, path) = match &self.embedded {
            Some(values) if !inner.is_root() => (&values.documents()[0], inner),
            _ => (&self.documents()[*document], path),
        };
        let parent = path.segments().split_last().and_then(|(_, parents)| {
            parents
                .iter()
                .try_fold(root, |node, segment| match segment {
                    Segment::Key(key) => node.at(&[key]),
                    Segment::Index(at) => node.as_list()?.get(*at),
                })
        });
        parent.unwrap_or(&Value::Null)
    }

    /// Whether it only adds settings to another config. A chart or a reference could supply pipelines.
    pub(crate) fn is_fragment(&self) -> bool {
        let expanded = self.config().as_map().map(otelconfig::read::merge::expand);
        let config = Value::Map(expanded.unwrap_or_default());
        matches!(self.form(), Form::Plain | Form::ConfigMap)
            && config.at(&PIPELINES).is_none()
            && config.at(&["service"]).and_then(Value::as_str).is_none()
    }

    pub fn config(&self) -> &Value {
        let (file, document, path) = self.innermost();
        file.documents()[document]
            .get(&path)
            .unwrap_or(&Value::Null)
    }

    /// The config alone, with its comments.
    pub fn text(&self) -> String {
        let (file, document, path) = self.innermost();
        file.extract(document, &path)
    }

    /// The components that a rendering has marked, each with the rest of its comment.
    pub(crate) fn rendered(&self) -> Vec<(Kind, String, String)> {
        let (file, document, path) = self.innermost();
        let marked = |kind: Kind| {
            let all = file.commented(document, &path.key(kind.section()), RENDERED);
            all.into_iter().map(move |(id, rest)| (kind, id, rest))
        };
        Kind::ALL.into_iter().flat_map(marked).collect()
    }

    /// The config without these components, and without what a rendering has marked.
    pub(crate) fn without(&self, mut components: BTreeSet<(Kind, String)>) -> Value {
        components.extend(self.rendered().into_iter().map(|(kind, id, _)| (kind, id)));
        let mut config = otelconfig::add::overlay::without(self.config(), &components);
        let (file, document, path) = self.innermost();
        marks::restore(&mut config, file, document, &path);
        config
    }

    /// The whole file with another config.
    pub fn with(&self, config: Value) -> Result<String, String> {
        let (file, document, path) = self.innermost();
        self.around(file.with(document, &path, config)?.text().to_owned())
    }

    /// As [`Self::with`], with these comments in place of those of an earlier rendering.
    pub(crate) fn with_marks(
        &self,
        config: Value,
        comments: &[(Path, String)],
    ) -> Result<String, String> {
        let (file, document, path) = self.innermost();
        let edited = file.with(document, &path, config)?;
        self.around(edited.with_comments(document, &path, comments, &marks::ALL)?)
    }

    /// The whole file with another innermost text.
    fn around(&self, text: String) -> Result<String, String> {
        let Some(before) = self.embedded.as_ref().map(YamlFile::text) else {
            return Ok(text);
        };
        let end = &before[before.trim_end_matches('\n').len()..];
        let text = text.trim_end_matches('\n').to_owned() + end;
        let outer = self
            .file
            .with(self.location.document, &self.location.path, text.into())?;
        Ok(outer.text().to_owned())
    }

    fn innermost(&self) -> (&YamlFile, usize, Path) {
        match &self.embedded {
            Some(embedded) => (embedded, 0, self.location.inner.clone()),
            None => (
                &self.file,
                self.location.document,
                self.location.path.clone(),
            ),
        }
    }
}
