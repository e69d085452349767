//! Finds the collector configs in a file's documents.

use itertools::Itertools;
use otelconfig::read::model::{Kind, PIPELINES};
use otelconfig::value::{Path, Segment, Value};
use proto::yaml::Budget;

use super::{Form, Location};
use crate::patch::{list, text};

/// Configs that one error names.
const NAMED_MAX: usize = 10;

pub(super) fn all(documents: &[Value]) -> Vec<Location> {
    let (documents, mut budget) = (documents.iter().enumerate(), Budget::default());
    documents
        .flat_map(|(at, it)| locate(it, at, &Path::root(), &mut budget))
        .collect()
}

pub(super) fn choose(mut found: Vec<Location>, select: &str) -> Result<Location, String> {
    if found.is_empty() {
        return Err("it has no collector config: pass a config, a ConfigMap, an OpenTelemetryCollector resource, or what `helm template` or `kustomize build` prints".to_owned());
    }
    let names = found.iter().take(NAMED_MAX).map(|it| &it.name).join(", ");
    let is_exact = found.iter().any(|it| it.name == select);
    found.retain(|it| match is_exact {
        true => it.name == select,
        false => select.is_empty() || it.is_named(select),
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
    let location = |form, keys: &[&str], last: &str| Location {
        name: name(object, last),
        form,
        document,
        object: at.clone(),
        path: at.join(&Path::of(keys.iter().copied())),
        inner: Path::root(),
    };
    match text(object, &["kind"]) {
        "List" => {
            let items = list(object, &["items"]).enumerate();
            items
                .flat_map(|(index, it)| locate(it, document, &at.key("items").index(index), budget))
                .collect()
        }
        "ConfigMap" => in_data(object, budget)
            .map(|key| location(Form::ConfigMap, &["data", key], key))
            .collect(),
        "OpenTelemetryCollector" => {
            let form = if text(object, &["spec", "mode"]) == "sidecar" {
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
            let of_values = |(path, inner): (Path, Path)| {
                let whole = path.join(&inner);
                let has_defaults = whole.segments().last() == Some(&Segment::Key("config".into()));
                let found = location(Form::Helm { has_defaults }, &[], &dotted(&whole));
                Location {
                    path: at.join(&path),
                    inner,
                    ..found
                }
            };
            in_release(object, budget).map(of_values).collect()
        }
    }
}

fn name(object: &Value, last: &str) -> String {
    let keys: [&[&str]; 3] = [&["kind"], &["metadata", "namespace"], &["metadata", "name"]];
    let parts = keys.iter().filter_map(|it| object.at(it)?.as_str());
    parts.chain([last]).filter(|it| !it.is_empty()).join("/")
}

/// The keys of a ConfigMap that have a config.
fn in_data<'v>(object: &'v Value, budget: &mut Budget) -> impl Iterator<Item = &'v str> {
    let entries = object
        .at(&["data"])
        .and_then(Value::as_map)
        .into_iter()
        .flatten();
    entries.filter_map(move |(key, it)| is_config_text(it.as_str()?, budget).then_some(&**key))
}

fn in_release(object: &Value, budget: &mut Budget) -> impl Iterator<Item = (Path, Path)> {
    let nested = in_values(object, &Path::root()).into_iter();
    nested
        .map(|it| (it, Path::root()))
        .chain(in_sources(object, budget))
}

fn dotted(path: &Path) -> String {
    let parts = path.segments().iter().map(|it| match it {
        Segment::Key(key) => key.to_string(),
        Segment::Index(at) => at.to_string(),
    });
    Vec::from_iter(parts).join(".")
}

/// Values can be nested, as for a subchart or in a resource of Flux or Argo CD.
fn in_values(values: &Value, at: &Path) -> Vec<Path> {
    if let Some(key) = ["alternateConfig", "config"]
        .into_iter()
        .find(|key| values.at(&[key]).is_some_and(is_config))
    {
        return vec![at.key(key)];
    }
    let entries = values.as_map().into_iter().flatten();
    entries
        .flat_map(|(key, it)| in_values(it, &at.key(key)))
        .collect()
}

/// The configs of an Argo CD `Application` or `ApplicationSet` that are in a list or in text, with their paths in that text.
fn in_sources(object: &Value, budget: &mut Budget) -> Vec<(Path, Path)> {
    let mut found = vec![];
    for spec in [Path::of(["spec"]), Path::of(["spec", "template", "spec"])] {
        let (list, mut sources) = (spec.key("sources"), vec![spec.key("source")]);
        let listed = object
            .get(&list)
            .and_then(Value::as_list)
            .unwrap_or_default();
        for (at, source) in listed.iter().enumerate() {
            found.extend(
                in_values(source, &list.index(at))
                    .into_iter()
                    .map(|it| (it, Path::root())),
            );
            sources.push(list.index(at));
        }
        // Argo CD ignores `values` beside `valuesObject`.
        let helms = sources.iter().map(|it| it.key("helm"));
        for helm in helms.filter(|it| object.get(&it.key("valuesObject")).is_none()) {
            let path = helm.key("values");
            let inner = match object
                .get(&path)
                .and_then(Value::as_str)
                .map(|it| (it, budget.read(it)))
            {
                Some((_, Ok((values, _)))) => in_values(&values, &Path::root()),
                // So that its error is reported.
                Some((text, Err(_))) if text.contains("pipelines") => vec![Path::root()],
                _ => vec![],
            };
            found.extend(inner.into_iter().map(|it| (path.clone(), it)));
        }
    }
    found
}

/// Also true for a part of a config. Helm values have a `service` too, so that key alone says nothing.
fn is_config(value: &Value) -> bool {
    let value = Value::Map(
        value
            .as_map()
            .map(otelconfig::read::merge::expand)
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
