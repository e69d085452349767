//! One family in a manifest file, with the configs that it holds or refers to. Edits keep the comments of both.

use std::collections::BTreeMap;

use otelconfig::merge;
use otelconfig::value::{Map, Path, Value};
use proto::api::Manifest;

use crate::yaml_file::YamlFile;

pub(super) struct FamilyFile<'m> {
    original: &'m Manifest,
    yaml: YamlFile,
    is_edited: bool,
    document: usize,
    files: BTreeMap<String, String>,
}

/// Where the text of a config is.
enum Place {
    Inline(Path),
    File(String),
}

impl<'m> FamilyFile<'m> {
    pub fn open(original: &'m Manifest, family: &str) -> Result<Self, String> {
        let path = &original.path;
        let yaml =
            YamlFile::parse(&original.yaml).map_err(|why| format!("cannot read {path}: {why}"))?;
        let is_family = |it: &Value| {
            it.at(&["kind"]).and_then(Value::as_str) == Some("Family")
                && it.at(&["metadata", "name"]).and_then(Value::as_str) == Some(family)
        };
        let document = yaml.documents().iter().position(is_family);
        let document = document.ok_or_else(|| {
            format!("{path} does not have the family {family}: pass its manifest to `-f`")
        })?;
        Ok(FamilyFile {
            original,
            yaml,
            is_edited: false,
            document,
            files: original.files.clone(),
        })
    }

    pub fn finish(self) -> Manifest {
        let yaml = match self.is_edited {
            true => with_endings_of(&self.original.yaml, self.yaml.text()),
            false => self.original.yaml.clone(),
        };
        Manifest {
            path: self.original.path.clone(),
            yaml,
            files: self.files,
        }
    }

    pub fn get(&self, path: &Path) -> Option<&Value> {
        self.yaml.documents()[self.document].get(path)
    }

    /// Empty unless there is a string.
    pub fn text(&self, path: &Path) -> &str {
        self.get(path).and_then(Value::as_str).unwrap_or_default()
    }

    /// By name.
    pub fn roles(&self) -> BTreeMap<String, Path> {
        self.named(&Path::of(["spec", "roles"]))
    }

    /// By name.
    pub fn addons(&self, role: &Path) -> BTreeMap<String, Path> {
        self.named(&role.key("addons"))
    }

    /// Sets the value under `keys`, which are created below `parent` if they are missing.
    pub fn set(&mut self, parent: &Path, keys: &[&str], value: Value) -> Result<(), String> {
        let mut new = self.get(parent).cloned().unwrap_or_default();
        put(&mut new, keys, value);
        if self.get(parent) != Some(&new) {
            self.yaml = self.yaml.with_lossless(self.document, parent, new)?;
            self.is_edited = true;
        }
        Ok(())
    }

    pub fn push_addon(&mut self, role: &Path, addon: Value) -> Result<(), String> {
        if self.addons(role).is_empty() {
            return self.set(role, &["addons"], Value::List(vec![addon]));
        }
        self.yaml = self
            .yaml
            .with_item(self.document, &role.key("addons"), addon)?;
        self.is_edited = true;
        Ok(())
    }

    /// The merged config of a role or an add-on.
    pub fn config(&self, owner: &Path) -> Result<Value, String> {
        let mut merged = Map::new();
        for place in self.places(owner) {
            for body in YamlFile::parse(self.read(&place)?)?
                .documents()
                .iter()
                .filter_map(Value::as_map)
            {
                merged = merge::over(merged, &merge::expand(body));
            }
        }
        Ok(Value::Map(merged))
    }

    /// Sets a value in the config of a role or an add-on: in the last of its files that have the most of `keys`.
    pub fn set_in_config(
        &mut self,
        owner: &Path,
        keys: &[&str],
        value: &Value,
    ) -> Result<(), String> {
        if self.config(owner)?.at(keys) == Some(value) {
            return Ok(());
        }
        let mut files = Vec::new();
        for place in self.places(owner) {
            let file = YamlFile::parse(self.read(&place)?)?;
            if let Some(root) = file.documents().first().cloned() {
                files.push((place, file, root));
            }
        }
        let depth = |root: &Value| (0..=keys.len()).rfind(|end| root.at(&keys[..*end]).is_some());
        let chosen = files.into_iter().max_by_key(|(_, _, root)| depth(root));
        let (place, file, mut root) = chosen.ok_or_else(|| format!("{owner} has no config"))?;
        put(&mut root, keys, value.clone());
        self.write(place, file.with_lossless(0, &Path::root(), root)?.text())?;
        match self.config(owner)?.at(keys) == Some(value) {
            true => Ok(()),
            false => Err(format!(
                "{owner} sets `{}` in several places: write it once, without `::`",
                keys.join(".")
            )),
        }
    }

    fn named(&self, list: &Path) -> BTreeMap<String, Path> {
        let items = self.get(list).and_then(Value::as_list).unwrap_or_default();
        let paths = (0..items.len()).map(|at| list.index(at));
        paths
            .map(|it| (self.text(&it.key("name")).to_owned(), it))
            .collect()
    }

    /// In merge order.
    fn places(&self, owner: &Path) -> Vec<Place> {
        let inline = owner.key("config");
        match self.get(&inline) {
            Some(Value::Map(named)) => {
                let names = merge::order(named.keys().map(String::as_str)).into_iter();
                names.map(|it| Place::Inline(inline.key(it))).collect()
            }
            Some(_) => vec![Place::Inline(inline)],
            None => vec![Place::File(self.text(&owner.key("configFile")).to_owned())],
        }
    }

    fn read(&self, place: &Place) -> Result<&str, String> {
        match place {
            Place::Inline(path) => Ok(self.text(path)),
            Place::File(name) => {
                let text = self.files.get(name).map(String::as_str);
                text.ok_or_else(|| format!("configFile `{name}` was not found"))
            }
        }
    }

    fn write(&mut self, place: Place, text: &str) -> Result<(), String> {
        let text = with_endings_of(self.read(&place)?, text);
        let name = match place {
            Place::Inline(path) => return self.set(&path, &[], text.into()),
            Place::File(name) => name,
        };
        let leaves = self.yaml.documents().iter().flat_map(Value::leaves);
        let texts = leaves.filter_map(|(_, it)| it.as_str());
        if texts
            .filter(|it| it.trim_start_matches("./") == name.trim_start_matches("./"))
            .count()
            > 1
        {
            return Err(format!(
                "the manifest uses `{name}` more than once, so an edit would change other agents: give this role its own copy"
            ));
        }
        self.files.insert(name, text);
        Ok(())
    }
}

/// Anything on the way that is not a map becomes one.
pub(super) fn put(root: &mut Value, keys: &[&str], value: Value) {
    let Some((first, rest)) = keys.split_first() else {
        *root = value;
        return;
    };
    let mut map = match std::mem::take(root) {
        Value::Map(map) => map,
        _ => Map::new(),
    };
    put(map.entry((*first).to_owned()).or_default(), rest, value);
    *root = Value::Map(map);
}

pub(super) fn list(ids: &[&str]) -> Value {
    Value::List(ids.iter().copied().map(Value::from).collect())
}

fn with_endings_of(original: &str, text: &str) -> String {
    match original.contains("\r\n") {
        true => text.replace('\n', "\r\n"),
        false => text.to_owned(),
    }
}
