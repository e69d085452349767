//! Keeps one host's address and names out of a config that all hosts like it will get.

use std::collections::{BTreeMap, BTreeSet};

use super::Source;
use crate::judge::diff::bound_addresses;
use crate::judge::validate::marks::OF_ONE_HOST;
use crate::read::model::{EXTENSIONS, PIPELINES};
use crate::value::{Path, Value};

/// The attribute in which an agent names the variables that hold its other attributes, as in `k8s.pod.ip=MY_POD_IP,…`.
pub const REFERENCES_ATTRIBUTE: &str = "muster.references";

/// Attributes whose values belong to one host. Of two with the same value, the first names it.
const OWN_KEYS: [&str; 11] = [
    "k8s.pod.ip",
    "k8s.pod.name",
    "k8s.pod.uid",
    "k8s.node.ip",
    "k8s.node.name",
    "k8s.node.uid",
    "host.ip",
    "host.name",
    "host.id",
    "container.id",
    "service.instance.id",
];

/// Paths that one warning names.
const PATHS_MAX: usize = 5;

/// One agent's config, and what stands in for each of the values that are its own.
pub(super) struct Host<'s> {
    pub name: &'s str,
    pub config: Value,
    replacements: BTreeMap<String, String>,
}

impl<'s> Host<'s> {
    pub fn new(source: &Source<'s>, config: Value) -> Self {
        let references = source.attributes.get(REFERENCES_ATTRIBUTE).unwrap_or(&"");
        let references = references.split(',').filter_map(|it| it.split_once('='));
        let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let references: BTreeMap<_, _> = references.filter(|(_, name)| is_name(name)).collect();
        let mut own: Vec<(&str, String)> = (OWN_KEYS.iter())
            .filter_map(|key| Some((*key, (*source.attributes.get(key)?).to_owned())))
            .filter(|(_, value)| !["", "localhost", "127.0.0.1"].contains(&value.as_str()))
            .collect();
        own.sort_by_key(|(key, _)| !references.contains_key(key));
        let bound = bound_addresses(&config).into_iter();
        own.extend(bound.map(|it| ("its IP address", it.to_string())));
        let replacement = |(key, value): (&str, String)| match references.get(key) {
            Some(name) => (value, format!("${{env:{name}}}")),
            None => (value, format!("{OF_ONE_HOST}{key}>")),
        };
        Host {
            name: source.name,
            config,
            replacements: own.into_iter().rev().map(replacement).collect(),
        }
    }

    /// The text with references or marks for the own values, where they stand as whole words.
    fn replaced(&self, text: &str) -> String {
        let is_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
        let (mut done, mut at) = (String::new(), 0);
        while let Some(next) = text[at..].chars().next() {
            let begins = !text[..at].ends_with(|c| is_word(c) || c == '.');
            let mut longest_first = self.replacements.iter().rev().filter(|_| begins);
            let found = longest_first.find(|(value, _)| {
                (text[at..].strip_prefix(*value)).is_some_and(|rest| !rest.starts_with(is_word))
            });
            match found {
                Some((_, replacement)) => done += replacement,
                None => done.push(next),
            }
            at += found.map_or(next.len_utf8(), |(value, _)| value.len());
        }
        done
    }
}

/// The config of `host` without the values that are its own, or that differ on one of its `peers`. Also returns a warning for
/// each peer that has other settings altogether.
pub(super) fn shared(host: &Host<'_>, peers: &[Host<'_>]) -> (Value, Vec<String>) {
    let paths = |it: &Host<'_>| BTreeSet::from_iter(it.config.leaves().into_iter().map(|it| it.0));
    let (own, mut alike, mut warnings) = (paths(host), vec![], vec![]);
    for peer in peers {
        let other = paths(peer);
        let different = own.symmetric_difference(&other).take(PATHS_MAX);
        match Vec::from_iter(different.map(Path::to_string)).join(", ") {
            paths if paths.is_empty() => alike.push(peer),
            paths => warnings.push(format!(
                "{} also matches the selector, but has other settings, such as {paths}: the family would change them"
            , peer.name)),
        }
    }
    let mut config = host.config.clone();
    share(&mut config, &Path::root(), host, &alike);
    (config, warnings)
}

fn share(value: &mut Value, path: &Path, host: &Host<'_>, peers: &[&Host<'_>]) {
    match value {
        Value::Map(map) => {
            (map.iter_mut()).for_each(|(key, it)| share(it, &path.key(key), host, peers))
        }
        Value::List(items) => (items.iter_mut().enumerate())
            .for_each(|(at, it)| share(it, &path.index(at), host, peers)),
        leaf => {
            let replaced = |of: &Host<'_>| match of.config.get(path) {
                Some(Value::String(text)) if !names_components(path) => of.replaced(text).into(),
                other => other.cloned().unwrap_or_default(),
            };
            let own = replaced(host);
            // All hosts can send to one whose name is this host's.
            let is_constant = peers.iter().all(|it| it.config.get(path) == Some(leaf));
            match peers.iter().find(|it| replaced(it) != own) {
                None => *leaf = own,
                Some(_) if is_constant => {}
                Some(peer) => {
                    *leaf = format!("{OF_ONE_HOST}another value on {}>", peer.name).into()
                }
            }
        }
    }
}

fn names_components(path: &Path) -> bool {
    let lists = [PIPELINES, EXTENSIONS].map(Path::of);
    lists
        .iter()
        .any(|it| path.segments().starts_with(it.segments()))
}

/// A warning for each mark that is left.
pub(super) fn warnings(config: &Value) -> Vec<String> {
    let warning = |(path, leaf): (Path, &Value)| {
        let (_, rest) = leaf.as_str()?.split_once(OF_ONE_HOST)?;
        let what = rest.split('>').next()?;
        Some(format!(
            "{path} differs by host ({what}): put a reference such as ${{env:NAME}} in place of the mark"
        ))
    };
    config.leaves().into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{Import, import};
    use super::*;
    use crate::value::testing::flow;

    /// Each pod is its address, its name and the value of a setting.
    fn imported(references: &'static str, pods: &[[&'static str; 3]]) -> Import {
        let source = |[address, name, setting]: [&'static str; 3]| Source {
            name,
            effective: flow(&format!(
                r#"{{receivers: {{otlp: {{protocols: {{http: {{endpoint: "{address}:4318"}}}}}}}}, exporters: {{a: {{b: "{setting}"}}}},
                    service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [a]}}}}}}}}"#
            )),
            attributes: BTreeMap::from([
                ("k8s.pod.name", name),
                ("host.name", name),
                (REFERENCES_ATTRIBUTE, references),
            ]),
            is_raw: false,
        };
        let mut sources: Vec<_> = pods.iter().copied().map(source).collect();
        if !references.is_empty() {
            for (source, pod) in sources.iter_mut().zip(pods) {
                source.attributes.insert("k8s.pod.ip", pod[0]);
            }
        }
        import(&sources[0], &sources[1..], &Value::Null)
    }

    fn settings(import: &Import) -> [&str; 2] {
        let endpoint = ["receivers", "otlp", "protocols", "http", "endpoint"];
        [&endpoint[..], &["exporters", "a", "b"]]
            .map(|it| import.config.at(it).unwrap().as_str().unwrap())
    }

    #[test]
    fn own_values_become_the_references_that_the_agent_names() {
        let pods = [
            ["10.0.0.1", "a", "/a.log 10.0.0.12 a-1"],
            ["10.0.0.2", "b", "/b.log 10.0.0.12 a-1"],
        ];
        for pods in [&pods[..1], &pods] {
            let import = imported("k8s.pod.ip=IP,k8s.pod.name=POD", pods);
            assert_eq!(
                settings(&import),
                ["${env:IP}:4318", "/${env:POD}.log 10.0.0.12 a-1"]
            );
            assert_eq!(import.warnings, [""; 0]);
        }
    }

    #[test]
    fn without_references_they_are_refused_by_name() {
        let import = imported("", &[["10.0.0.1", "a", "a"]]);
        let marks = [
            "<differs by host: its IP address>:4318",
            "<differs by host: k8s.pod.name>",
        ];
        assert_eq!((settings(&import), import.warnings.len()), (marks, 2));
        assert_eq!(
            crate::judge::validate::marks::check(&import.config).len(),
            2
        );
    }

    #[test]
    fn peers_show_what_else_differs_and_what_only_looks_like_a_name() {
        let with = |own, other| imported("", &[["0.0.0.0", "a", own], ["0.0.0.0", "b", other]]);
        assert_eq!(
            settings(&with("eu", "us"))[1],
            "<differs by host: another value on b>"
        );
        assert_eq!(
            settings(&with("http://a:1", "http://a:1")),
            ["0.0.0.0:4318", "http://a:1"]
        );
    }
}
