//! Finds the collector config in a file: a plain config, a ConfigMap, a resource of the Operator or Helm values.

#[cfg(test)]
mod tests;

use otelconfig::model::{Kind, PIPELINES};
use otelconfig::value::{Path, Value};
use proto::yaml::Budget;

use crate::yaml_file::YamlFile;

/// Follows the ID of each component that [`crate::render`] adds, so that the next rendering can remove it.
const RENDERED: &str = "# added by muster overlays render";

/// Configs that one error names.
const NAMED_MAX: usize = 10;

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
struct Location {
    name: String,
    form: Form,
    document: usize,
    /// Of the Kubernetes object, which can be an item of a `List`.
    object: Path,
    path: Path,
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
        let documents = file.documents().iter().enumerate();
        let mut budget = Budget::default();
        let location = choose(
            documents
                .flat_map(|(at, it)| locate(it, at, &Path::root(), &mut budget))
                .collect(),
            select,
        )?;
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

    /// The config without what an earlier rendering added.
    pub fn unrendered(&self) -> Value {
        let (file, document, path) = self.innermost();
        let marked = |kind: Kind| {
            file.commented(document, &path.key(kind.section()), RENDERED)
                .into_iter()
                .map(move |id| (kind, id))
        };
        otelconfig::overlay::without(
            self.config(),
            &Kind::ALL.into_iter().flat_map(marked).collect(),
        )
    }

    /// The whole file with another config. `rendered` are the paths of the components to mark.
    pub fn with(&self, config: Value, rendered: &[Path]) -> Result<String, String> {
        let (file, document, path) = self.innermost();
        let rendered = Vec::from_iter(rendered.iter().map(|it| path.join(it)));
        let text = file
            .with(document, &path, config)?
            .with_comments(document, &rendered, RENDERED);
        if self.embedded.is_none() {
            return Ok(text);
        }
        let text = text.trim_end_matches('\n').to_owned() + "\n";
        let outer = self
            .file
            .with(self.location.document, &self.location.path, text.into())?;
        Ok(outer.text().to_owned())
    }

    fn innermost(&self) -> (&YamlFile, usize, Path) {
        match &self.embedded {
            Some(embedded) => (embedded, 0, Path::root()),
            None => (
                &self.file,
                self.location.document,
                self.location.path.clone(),
            ),
        }
    }
}

fn choose(mut found: Vec<Location>, select: &str) -> Result<Location, String> {
    if found.is_empty() {
        return Err("it has no collector config: pass a config, a ConfigMap, an OpenTelemetryCollector resource, or what `helm template` prints".to_owned());
    }
    let names = Vec::from_iter(found.iter().take(NAMED_MAX).map(|it| &*it.name)).join(", ");
    let is_exact = found.iter().any(|it| it.name == select);
    found.retain(|it| match is_exact {
        true => it.name == select,
        false => select.is_empty() || format!("/{}/", it.name).contains(&format!("/{select}/")),
    });
    match found.len() {
        0 => Err(format!(
            "it has no config `{select}`: pass --select with one of {names}"
        )),
        1 => Ok(found.remove(0)),
        several => Err(format!(
            "it has {several} configs: pass --select with one of {names}"
        )),
    }
}

fn locate(object: &Value, document: usize, at: &Path, budget: &mut Budget) -> Vec<Location> {
    let text = |keys: &[&str]| object.at(keys).and_then(Value::as_str).unwrap_or_default();
    let location = |form, keys: &[&str], last: &str| {
        let parts = [
            text(&["kind"]),
            text(&["metadata", "namespace"]),
            text(&["metadata", "name"]),
            last,
        ];
        let name = Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join("/");
        Location {
            name,
            form,
            document,
            object: at.clone(),
            path: at.join(&Path::of(keys.iter().copied())),
        }
    };
    match text(&["kind"]) {
        "List" => {
            let items = object
                .at(&["items"])
                .and_then(Value::as_list)
                .unwrap_or_default();
            let items = items.iter().enumerate();
            items
                .flat_map(|(index, it)| locate(it, document, &at.key("items").index(index), budget))
                .collect()
        }
        "ConfigMap" => {
            let entries = object
                .at(&["data"])
                .and_then(Value::as_map)
                .into_iter()
                .flatten();
            let configs =
                entries.filter(|(_, it)| it.as_str().is_some_and(|it| is_config_text(it, budget)));
            configs
                .map(|(key, _)| location(Form::ConfigMap, &["data", key], key))
                .collect()
        }
        "OpenTelemetryCollector" => {
            let form = if text(&["spec", "mode"]) == "sidecar" {
                Form::Sidecar
            } else {
                Form::Operator
            };
            let has_config = object.at(&["spec", "config"]).is_some();
            Vec::from_iter(has_config.then(|| location(form, &["spec", "config"], "")))
        }
        "" if is_config(object) => vec![location(
            Form::Plain,
            &[],
            &format!("document-{}", document + 1),
        )],
        _ => {
            let form = |keys: &[&str]| Form::Helm {
                has_defaults: keys.last() == Some(&"config"),
            };
            in_values(object)
                .iter()
                .map(|keys| location(form(keys), keys, &keys.join(".")))
                .collect()
        }
    }
}

/// Values can be nested, as for a subchart or in a resource of Flux or Argo CD.
fn in_values(values: &Value) -> Vec<Vec<&str>> {
    if let Some(key) = ["alternateConfig", "config"]
        .into_iter()
        .find(|key| values.at(&[key]).is_some_and(is_config))
    {
        return vec![vec![key]];
    }
    let entries = values.as_map().into_iter().flatten();
    entries
        .flat_map(|(key, it)| {
            in_values(it)
                .into_iter()
                .map(move |keys| [vec![key.as_str()], keys].concat())
        })
        .collect()
}

/// Also true for a part of a config. Helm values have a `service` too, so that key alone says nothing.
fn is_config(value: &Value) -> bool {
    let value = Value::Map(
        value
            .as_map()
            .map(otelconfig::merge::expand)
            .unwrap_or_default(),
    );
    let has_components = |kind: &Kind| {
        value
            .at(&[kind.section()])
            .is_some_and(|it| it.as_map().is_some())
    };
    Kind::ALL.iter().any(has_components)
        || [PIPELINES, ["service", "telemetry"]]
            .iter()
            .any(|path| value.at(path).is_some())
}

/// A broken config counts, so that its error is reported.
fn is_config_text(text: &str, budget: &mut Budget) -> bool {
    budget
        .read(text)
        .map_or_else(|_| text.contains("pipelines"), |(it, _)| is_config(&it))
}
