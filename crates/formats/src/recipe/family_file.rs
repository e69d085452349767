//! One family in a manifest file, with the configs that it holds or refers to. Edits keep the comments of both.

use std::collections::BTreeMap;

use manifest::FamilySpec;
use otelconfig::read::merge;
use otelconfig::value::{Map, Path, Value};
use proto::api::Manifest;

use crate::yaml_file::YamlFile;

pub(crate) struct FamilyFile<'m> {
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
        let document = document.ok_or_else(|| lacks_family(path, family))?;
        Ok(FamilyFile {
            original,
            yaml,
            is_edited: false,
            document,
            files: original.files.clone(),
        })
    }

    /// The family as it is now, with its generated files.
    pub fn spec(&self) -> Result<FamilySpec, String> {
        let name = self.text(&Path::of(["metadata", "name"]));
        family_in(&self.manifest(), name)
    }

    pub fn manifest(&self) -> Manifest {
        let yaml = match self.is_edited {
            // The last line break may be part of a config's text.
            true => with_endings_of(&format!("{}\n", self.original.yaml), self.yaml.text()),
            false => self.original.yaml.clone(),
        };
        Manifest {
            path: self.original.path.clone(),
            yaml,
            files: self.files.clone(),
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
        self.replace(parent, new)
    }

    /// Removes the value under `keys`, and the maps below `parent` that it leaves empty.
    pub fn unset(&mut self, parent: &Path, keys: &[&str]) -> Result<(), String> {
        let mut new = self.get(parent).cloned().unwrap_or_default();
        if new.at(keys).is_none() {
            return Ok(());
        }

        delete(&mut new, keys);
        for end in (1..keys.len()).rev() {
            if new.at(&keys[..end]).is_some_and(is_empty) {
                delete(&mut new, &keys[..end]);
            }
        }
        self.replace(parent, new)
    }

    fn replace(&mut self, parent: &Path, new: Value) -> Result<(), String> {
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

    pub fn remove_addon(&mut self, role: &Path, name: &str) -> Result<(), String> {
        let (list, addons) = (role.key("addons"), self.addons(role));
        let at = (0..addons.len()).find(|at| addons.get(name) == Some(&list.index(*at)));
        let at = at.ok_or_else(|| format!("{role} has no add-on {name}"))?;
        if addons.len() == 1 {
            return self.unset(role, &["addons"]);
        }

        self.yaml = self.yaml.without_item(self.document, &list, at)?;
        self.is_edited = true;
        Ok(())
    }

    /// The role's path, then those of its add-ons.
    pub fn owners(&self, role: &Path) -> Vec<Path> {
        let addons = self.addons(role).into_values();
        [role.clone()].into_iter().chain(addons).collect()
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
        let depth = |root: &Value| (0..=keys.len()).rfind(|end| root.at(&keys[..*end]).is_some());
        let chosen = self
            .parsed(owner)?
            .into_iter()
            .max_by_key(|(_, _, root)| depth(root));
        let (place, file, mut root) = chosen.ok_or_else(|| format!("{owner} has no config"))?;
        put(&mut root, keys, value.clone());
        self.write(place, file.with_reversible(root)?.text())?;
        match self.config(owner)?.at(keys) == Some(value) {
            true => Ok(()),
            false => Err(scattered(owner, keys)),
        }
    }

    /// Removes an entry of a map from every file of a role's or an add-on's config.
    pub fn unset_in_config(&mut self, owner: &Path, keys: &[&str]) -> Result<(), String> {
        let parent = &keys[..keys.len() - 1];
        for (place, file, mut root) in self.parsed(owner)? {
            if root.at(keys).is_none() {
                continue;
            }

            delete(&mut root, keys);
            let edited = match root.at(parent).filter(|it| is_empty(it)) {
                Some(empty) => emptied(&file, parent, empty)?,
                None => file.with_reversible(root)?,
            };
            self.write(place, edited.text())?;
        }

        match self.config(owner)?.at(keys) {
            None => Ok(()),
            Some(_) => Err(scattered(owner, keys)),
        }
    }

    /// Sets one list of a pipeline.
    pub fn set_stage(&mut self, owner: &Path, keys: &[&str], ids: &[&str]) -> Result<(), String> {
        let mut files = self.parsed(owner)?;
        files.retain(|(_, _, root)| root.at(keys).is_some());

        // With several files, leaving the key out would uncover another file's list.
        match files.pop().filter(|_| ids.is_empty() && files.is_empty()) {
            Some((place, file, _)) => self.write(place, emptied(&file, keys, &list(ids))?.text()),
            None => self.set_in_config(owner, keys, &list(ids)),
        }
    }

    /// The text of the first file of a role's or an add-on's config.
    pub fn first_text(&self, owner: &Path) -> Result<&str, String> {
        self.read(&self.first_place(owner)?)
    }

    pub fn set_first_text(&mut self, owner: &Path, text: &str) -> Result<(), String> {
        self.write(self.first_place(owner)?, text)
    }

    fn first_place(&self, owner: &Path) -> Result<Place, String> {
        let first = self.places(owner).into_iter().next();
        first.ok_or_else(|| format!("{owner} has no config"))
    }

    /// The files of a config in merge order, each with its content.
    fn parsed(&self, owner: &Path) -> Result<Vec<(Place, YamlFile, Value)>, String> {
        let mut files = Vec::new();
        for place in self.places(owner) {
            let file = YamlFile::parse(self.read(&place)?)?;
            if let Some(root) = file.documents().first().cloned() {
                files.push((place, file, root));
            }
        }
        Ok(files)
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

/// The only family of this name in a manifest file.
pub fn family_in(file: &Manifest, name: &str) -> Result<FamilySpec, String> {
    let documents = manifest::parse(&file.path, &file.yaml, &file.files)
        .map_err(|all| all.first().map(ToString::to_string).unwrap_or_default())?;
    let found = documents.into_iter().find_map(|it| match it {
        manifest::Manifest::Family(spec) if spec.name == name => Some(*spec),
        _ => None,
    });
    found.ok_or_else(|| lacks_family(&file.path, name))
}

fn lacks_family(path: &str, family: &str) -> String {
    format!("{path} does not have the family {family}: pass its manifest to `-f`")
}

fn scattered(owner: &Path, keys: &[&str]) -> String {
    format!(
        "{owner} sets `{}` in several places: write it once, without `::`",
        keys.join(".")
    )
}

/// The file without the entries under `keys`.
///
/// The key can be left out, or stay as `empty` or null. A delivery hash covers the text, so this takes the spelling from
/// which adding the entries again gives today's text: that is most likely how the file looked before.
fn emptied(file: &YamlFile, keys: &[&str], empty: &Value) -> Result<YamlFile, String> {
    let root = &file.documents()[0];
    let spelled = |value: Option<Value>| {
        let mut root = root.clone();
        match value {
            Some(value) => put(&mut root, keys, value),
            None => delete(&mut root, keys),
        }
        file.with_reversible(root)
    };
    let leads_back = |earlier: &YamlFile| {
        let again = earlier.with_reversible(root.clone());
        again.is_ok_and(|it| it.text().trim_end() == file.text().trim_end())
    };

    let spellings = [None, Some(empty.clone()), Some(Value::Null)].into_iter();
    let earlier = spellings.filter_map(|it| spelled(it).ok()).find(leads_back);
    earlier.map_or_else(|| spelled(Some(empty.clone())), Ok)
}

fn is_empty(value: &Value) -> bool {
    value.as_map().is_some_and(Map::is_empty)
}

fn delete(root: &mut Value, keys: &[&str]) {
    if let Some((last, parent)) = keys.split_last()
        && let Some(Value::Map(map)) = root.at_mut(parent)
    {
        map.remove(*last);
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

/// The edited text with the original's byte order mark and line endings, also at its end.
pub(crate) fn with_endings_of(original: &str, text: &str) -> String {
    let mark = if original.starts_with('\u{feff}') {
        "\u{feff}"
    } else {
        ""
    };
    let text = match original.ends_with('\n') {
        true => text,
        false => text.strip_suffix('\n').unwrap_or(text),
    };

    match original.contains("\r\n") {
        true => mark.to_owned() + &text.replace('\n', "\r\n"),
        false => mark.to_owned() + text,
    }
}
