//! Reads `cases.yaml`, which explains its own keys.

use std::collections::BTreeMap;
use std::path::Path;

use otelconfig::read::merge::expand;
use otelconfig::value::{Map, Value};

pub struct Defaults {
    pub manifests: String,
    pub plan: String,
    pub family: Map,
    pub config: Map,
    pub overlay: Map,
    pub attributes: BTreeMap<String, String>,
    pub references: Map,
    /// Such as `lacks mask:email`.
    pub searches: Vec<String>,
}

pub struct Case {
    pub name: String,
    pub host: Host,
    pub steps: Vec<Step>,
    /// The right answers, by column.
    pub right: BTreeMap<String, String>,
}

/// How a host differs from an ordinary one.
#[derive(Clone, Default)]
pub struct Host {
    pub attributes: BTreeMap<String, String>,
    pub only_reports: bool,
    pub hides_config: bool,
    pub sends_no_metrics: bool,
}

pub enum Step {
    Config(Map),
    Overlay(Map),
    Rename(String),
    Local(Map),
    /// A local file that takes effect with the next restart.
    Dormant(Map),
    Override(Map),
    Pin,
    Match,
    Leave,
}

pub fn read(file: &Path) -> (Defaults, Vec<Case>) {
    let root = proto::yaml::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
    let field = |key: &str| root.at(&[key]).expect(key);
    let defaults = Defaults {
        manifests: text(field("manifests")),
        plan: text(field("plan")),
        family: map(field("family")),
        config: map(field("config")),
        overlay: map(field("overlay")),
        attributes: texts(field("attributes")),
        references: map(field("references")),
        searches: list(field("searches"), text),
    };
    (defaults, list(field("cases"), case))
}

fn case(fields: &Value) -> Case {
    let (mut name, mut steps, mut right) = Default::default();
    let mut host = Host::default();
    for (key, value) in &map(fields) {
        match (key.as_str(), value.as_str()) {
            ("name", _) => name = text(value),
            ("steps", _) => steps = list(value, step),
            ("right", _) => right = texts(value),
            ("attributes", _) => host.attributes = texts(value),
            ("host", Some("only reports")) => host.only_reports = true,
            ("host", Some("hides its config")) => host.hides_config = true,
            ("host", Some("sends no metrics")) => host.sends_no_metrics = true,
            _ => panic!("a case cannot have `{key}`: {value:?}"),
        }
    }
    Case {
        name,
        host,
        steps,
        right,
    }
}

fn step(step: &Value) -> Step {
    let empty = Value::Map(Map::new());
    let (verb, argument) = match step {
        Value::String(verb) => (verb, &empty),
        Value::Map(entries) if entries.len() == 1 => entries.first_key_value().unwrap(),
        _ => panic!("a step is a word, or a map with one key: {step:?}"),
    };
    match verb.as_str() {
        "config" => Step::Config(map(argument)),
        "overlay" => Step::Overlay(map(argument)),
        "rename" => Step::Rename(text(argument)),
        "local" => Step::Local(map(argument)),
        "override" => Step::Override(map(argument)),
        "pin" => Step::Pin,
        "match" => Step::Match,
        "leave" => Step::Leave,
        _ => panic!("there is no step `{verb}`"),
    }
}

pub fn parse_map(yaml: &str) -> Map {
    map(&proto::yaml::parse(yaml).unwrap())
}

fn map(value: &Value) -> Map {
    expand(value.as_map().expect("a map"))
}

fn list<T>(value: &Value, item: fn(&Value) -> T) -> Vec<T> {
    value.as_list().expect("a list").iter().map(item).collect()
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

fn texts(value: &Value) -> BTreeMap<String, String> {
    let entries = map(value).into_iter();
    entries.map(|(key, it)| (key, text(&it))).collect()
}
