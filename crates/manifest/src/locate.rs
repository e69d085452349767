//! Finds the file and line that a mistake or a finding refers to.

mod outline;

use std::cell::RefCell;
use std::collections::BTreeMap;

use outline::Node;
use proto::api;

/// Of one file.
const PROBLEMS_MAX: usize = 1000;

/// A line in a manifest, or in a file that the manifest references.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// As the manifest refers to it; empty for the manifest itself.
    pub file: String,
    /// From 1; 0 if it is unknown.
    pub line: usize,
}

/// The mistakes in the structure of a manifest file.
pub fn problems(sent: &api::Manifest) -> Vec<api::ManifestProblem> {
    let Err(mistakes) = crate::parse(&sent.path, &sent.yaml, &sent.files) else {
        return vec![];
    };
    let documents = documents(sent);
    let problem = |mistake: crate::Mistake| {
        let place = match documents.get(mistake.document - 1) {
            Some(document) => document.mistake(&mistake.message),
            None => in_manifest(line_in(&mistake.message).unwrap_or(0)),
        };
        let (variable, row) = mistake.missing_value.clone().unwrap_or_default();
        api::ManifestProblem {
            kind: mistake.kind().into(),
            variable,
            row,
            field: mistake.field,
            document: u32::try_from(mistake.document).unwrap_or(u32::MAX),
            line: u32::try_from(place.line).unwrap_or(0),
            file: place.file,
            path: mistake.path,
            message: mistake.message,
        }
    };
    let mistakes = mistakes.into_iter().take(PROBLEMS_MAX);
    mistakes.map(problem).collect()
}

/// One for each manifest that [`crate::parse`] returns, in the same order.
pub fn documents(sent: &api::Manifest) -> Vec<Document<'_>> {
    let files = &sent.files;
    let roots = outline::documents(&sent.yaml).into_iter();
    let document = |root| Document {
        root,
        files,
        outlines: RefCell::default(),
    };
    roots.map(document).collect()
}

/// One document of a manifest file.
pub struct Document<'a> {
    root: Node,
    files: &'a BTreeMap<String, String>,
    /// Of configs and values files, by their text. One file can have many mistakes.
    outlines: RefCell<BTreeMap<String, Node>>,
}

impl Document<'_> {
    /// The place of a field such as `spec.roles[0].name`, or of its closest parent.
    pub fn field(&self, path: &str) -> Place {
        in_manifest(self.root.follow(path).0.line)
    }

    /// The line on which the manifest references a file.
    pub fn reference(&self, file: &str) -> Option<Place> {
        Some(in_manifest(self.root.find(file)?.line))
    }

    /// A message begins with its field, and quotes the offending keys or values in backticks.
    pub fn mistake(&self, message: &str) -> Place {
        let text = message
            .strip_prefix(crate::reader::ENTRY)
            .unwrap_or(message);
        if let Some(place) = self.in_config(text) {
            return place;
        }
        let (node, rest) = self.root.follow(text);
        match self.files.get(&*node.text) {
            Some(body) if node.key == "valuesFile" => {
                let rows = self.outline(body);
                let line = line_in(rest).unwrap_or(rows.named(quoted(rest).skip(1)).line);
                let (file, line) = (node.text.to_string(), line.max(1));
                Place { file, line }
            }
            _ => in_manifest(node.named(quoted(rest)).line),
        }
    }

    /// `None` unless the message is about the text of a `config` or a `baseline`.
    fn in_config(&self, message: &str) -> Option<Place> {
        let (field, rest) = message.split_once([' ', ':'])?;
        let (parent, key) = field.rsplit_once('.')?;
        let configs = match key {
            "config" | "baseline" => self.role_configs(self.root.follow(parent).0, key),
            _ => return None,
        };
        if let Some((_, path)) = rest.split_once(" at `") {
            return closest(&configs, path.split('`').next()?);
        }
        let mentions =
            |config: &&Config<'_>| quoted(rest).take(1).any(|it| config.body.contains(it));
        let config = configs.iter().rfind(mentions).or(configs.last())?;
        let line = line_in(rest).unwrap_or(config.outline.named(quoted(rest)).line);
        Some(config.place(line))
    }

    /// The place of a finding in its role's `config` or `baseline`, which is `key`.
    pub fn finding(&self, finding: &api::Finding, key: &str) -> Place {
        let mut roles = self.root.follow("spec.roles").0.children.iter();
        let role = roles.find(|it| it.child("name").is_some_and(|it| *it.text == finding.role));
        let Some(role) = role else {
            return self.mistake(&finding.message);
        };
        let configs = self.role_configs(role, key);
        let file = otelconfig::add::addon::owner(&finding.file).unwrap_or(&finding.file);
        let stated = Some(finding.line as usize).filter(|line| *line > 0);
        match configs
            .iter()
            .find(|it| !file.is_empty() && it.name == file)
        {
            Some(config) => {
                let line = stated.or_else(|| line_in(&finding.message));
                config.place(line.unwrap_or_else(|| config.search(&finding.path).1))
            }
            None => closest(&configs, &finding.path).unwrap_or(in_manifest(role.line)),
        }
    }

    /// The place of a component's key in an overlay's config, if the overlay has that key.
    pub fn in_overlay(&self, path: &str) -> Option<Place> {
        let config = self.configs(self.root.child("spec"), "config").pop()?;
        let (missing, line) = config.search(path);
        let is_component = path.contains('.');
        (missing == 0 && is_component).then(|| config.place(line))
    }

    /// As [`Self::configs`], followed by those of the add-ons. An inline one has its add-on's name.
    fn role_configs<'s>(&'s self, role: &'s Node, key: &str) -> Vec<Config<'s>> {
        let mut configs = self.configs(Some(role), key);
        for addon in role
            .child(crate::addons::KEY)
            .into_iter()
            .flat_map(|it| it.children.iter())
        {
            for mut config in self.configs(Some(addon), key) {
                if let Some(name) = addon.child("name").filter(|_| config.inline.is_some()) {
                    config.name = &name.text;
                }
                configs.push(config);
            }
        }
        configs
    }

    /// The files under `key` or `{key}File`, sorted by name.
    fn configs<'s>(&'s self, parent: Option<&'s Node>, key: &str) -> Vec<Config<'s>> {
        let field = |key: &str| parent?.child(key);
        let config = |name, body, inline| Config {
            name,
            body,
            inline,
            outline: self.outline(body),
        };
        let path = field(&format!("{key}File"));
        if let Some((name, body)) = path.and_then(|it| self.files.get_key_value(&*it.text)) {
            return vec![config(name.as_str(), body.as_str(), None)];
        }
        let inline = |name, node: &'s Node| config(name, &*node.text, Some(node));
        let mut configs: Vec<Config<'s>> = match field(key) {
            None => vec![],
            Some(node) if node.children.is_empty() => {
                vec![inline(crate::config_files::CONFIG_NAME, node)]
            }
            Some(map) => map.children.iter().map(|it| inline(&it.key, it)).collect(),
        };
        configs.sort_by_key(|config| config.name);
        configs
    }

    fn outline(&self, text: &str) -> Node {
        let mut outlines = self.outlines.borrow_mut();
        if let Some(known) = outlines.get(text) {
            return known.clone();
        }
        let outline = outline::documents(text).pop().unwrap_or_default();
        outlines.insert(text.to_owned(), outline.clone());
        outline
    }
}

/// The config that has most of `path`. The Supervisor merges files in the order of their names, so the last wins a tie.
fn closest(configs: &[Config<'_>], path: &str) -> Option<Place> {
    let found = configs.iter().rev().map(|it| (it, it.search(path)));
    let (config, (_, line)) = found.min_by_key(|(_, (missing, _))| *missing)?;
    Some(config.place(line))
}

/// One config file, referenced or inline.
struct Config<'a> {
    name: &'a str,
    body: &'a str,
    inline: Option<&'a Node>,
    outline: Node,
}

impl Config<'_> {
    /// How many bytes of `path` it lacks, and the line of the part that it has.
    fn search(&self, path: &str) -> (usize, usize) {
        let (node, rest) = self.outline.follow(path);
        (rest.len(), node.line)
    }

    /// `line` counts from the start of the config.
    fn place(&self, line: usize) -> Place {
        // A parser reports a truncated config on the line after its last.
        let line = line.clamp(1, self.body.lines().count().max(1));
        match self.inline {
            Some(node) => in_manifest(node.block_line.map_or(node.line, |it| it + line - 1)),
            None => Place {
                file: self.name.to_owned(),
                line,
            },
        }
    }
}

fn in_manifest(line: usize) -> Place {
    let file = String::new();
    Place { file, line }
}

/// The texts in backticks.
fn quoted(message: &str) -> impl Iterator<Item = &str> {
    message.split('`').skip(1).step_by(2)
}

/// The number in the first `line N` that is not in backticks.
fn line_in(message: &str) -> Option<usize> {
    let unquoted = message.split('`').step_by(2);
    let words: Vec<&str> = unquoted.flat_map(|it| it.split([' ', ',', ':'])).collect();
    let mut pairs = words.windows(2).filter(|pair| pair[0] == "line");
    pairs.find_map(|pair| pair[1].parse().ok())
}

#[cfg(test)]
mod tests;
