//! Finds the file and line that a mistake or a finding refers to.

mod outline;

use std::collections::BTreeMap;

use outline::Node;
use proto::api;

/// Of one file. Locating each takes a pass over the file.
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
        api::ManifestProblem {
            field: mistake.field().to_owned(),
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
    roots.map(|root| Document { root, files }).collect()
}

/// One document of a manifest file.
pub struct Document<'a> {
    root: Node,
    files: &'a BTreeMap<String, String>,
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

    /// A message begins with its field, and quotes the offending key or value in backticks.
    pub fn mistake(&self, message: &str) -> Place {
        let text = message.strip_prefix("an entry of ").unwrap_or(message);
        let (node, rest) = self.root.follow(text);
        let word = quoted(rest);
        let config = match text.starts_with("spec.config ") {
            true => self.configs(self.root.child("spec"), "config").pop(),
            false => None,
        };
        if let Some(config) = config {
            let outline = config.outline();
            let line = line_in(rest).or_else(|| Some(outline.find(word?)?.line));
            return config.place(line.unwrap_or(1));
        }
        if node.key == "valuesFile" && self.files.contains_key(&*node.text) {
            let (file, line) = (node.text.to_string(), line_in(rest).unwrap_or(1));
            return Place { file, line };
        }
        let named = word.and_then(|word| node.find(word));
        in_manifest(named.unwrap_or(node).line)
    }

    /// The place of a finding in its role's `config` or `baseline`, which is `key`.
    pub fn finding(&self, finding: &api::Finding, key: &str) -> Place {
        let mut roles = self.root.follow("spec.roles").0.children.iter();
        let role = roles.find(|it| it.child("name").is_some_and(|it| *it.text == finding.role));
        let Some(role) = role else {
            return self.mistake(&finding.message);
        };
        let configs = self.configs(Some(role), key);
        let name = quoted(&finding.message);
        let named = configs.iter().find(|it| Some(it.name) == name);
        let stated = Some(finding.line as usize).filter(|line| *line > 0);
        if let Some(config) = named {
            let line = stated.or_else(|| line_in(&finding.message));
            return config.place(line.unwrap_or_else(|| config.search(&finding.path).1));
        }
        // The Supervisor merges a role's files in the order of their names, and the last one wins.
        let found = configs
            .iter()
            .rev()
            .map(|it| (it, it.search(&finding.path)));
        match found.min_by_key(|(_, (missing, _))| *missing) {
            Some((config, (_, line))) => config.place(line),
            None => in_manifest(role.line),
        }
    }

    /// The place of a component's key in an overlay's config, if the overlay has that key.
    pub fn in_overlay(&self, path: &str) -> Option<Place> {
        let config = self.configs(self.root.child("spec"), "config").pop()?;
        let (missing, line) = config.search(path);
        let is_component = path.contains('.');
        (missing == 0 && is_component).then(|| config.place(line))
    }

    /// The files under `key` or `{key}File`, sorted by name.
    fn configs<'s>(&'s self, parent: Option<&'s Node>, key: &str) -> Vec<Config<'s>> {
        let field = |key: &str| parent?.child(key);
        let path = field(&format!("{key}File"));
        if let Some((name, body)) = path.and_then(|it| self.files.get_key_value(&*it.text)) {
            let inline = None;
            return vec![Config { name, body, inline }];
        }
        let inline = |name, node: &'s Node| Config {
            name,
            body: &node.text,
            inline: Some(node),
        };
        let mut configs: Vec<Config<'s>> = match field(key) {
            None => vec![],
            Some(node) if node.children.is_empty() => {
                vec![inline(crate::family::CONFIG_NAME, node)]
            }
            Some(map) => map.children.iter().map(|it| inline(&it.key, it)).collect(),
        };
        configs.sort_by_key(|config| config.name);
        configs
    }
}

/// One config file, referenced or inline.
struct Config<'a> {
    name: &'a str,
    body: &'a str,
    inline: Option<&'a Node>,
}

impl Config<'_> {
    fn outline(&self) -> Node {
        outline::documents(self.body).pop().unwrap_or_default()
    }

    /// How many bytes of `path` it lacks, and the line of the part that it has.
    fn search(&self, path: &str) -> (usize, usize) {
        let outline = self.outline();
        let (node, rest) = outline.follow(path);
        (rest.len(), node.line.max(1))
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

/// The first text in backticks.
fn quoted(message: &str) -> Option<&str> {
    message.split('`').nth(1)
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
