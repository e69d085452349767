//! Host lists from `kubectl get nodes -o json`.

use std::collections::BTreeMap;

use fleet::coverage::ENVIRONMENT_KEYS;
use proto::api::HostListFormat;
use serde::Deserialize;

use super::{Entry, HostList, quoted};

/// A node, or a list of nodes.
#[derive(Deserialize)]
struct Object {
    kind: Option<String>,
    metadata: Option<Metadata>,
    items: Option<Vec<Object>>,
}

#[derive(Default, Deserialize)]
struct Metadata {
    name: Option<String>,
    labels: Option<BTreeMap<String, Option<String>>>,
}

pub(super) fn read(text: &str, label: &str, list: &mut HostList) -> Result<Vec<Entry>, String> {
    list.format = HostListFormat::Kubernetes;
    let invalid =
        |error| format!("the file is not the output of `kubectl get nodes -o json`: {error}");
    let mut objects: Vec<Object> = Vec::new();
    if text.trim_start().starts_with('[') {
        objects = serde_json::from_str(text).map_err(invalid)?;
    } else {
        // The output for several clusters may have been appended to one file.
        for object in serde_json::Deserializer::from_str(text).into_iter() {
            objects.push(object.map_err(invalid)?);
        }
    }
    let mut nodes = Vec::new();
    for mut object in objects {
        // The API server's own lists leave out the kind of their items.
        let of_list = object
            .kind
            .as_deref()
            .and_then(|kind| kind.strip_suffix("List"));
        let of_list = of_list.filter(|kind| !kind.is_empty()).map(str::to_owned);
        for item in object.items.take().unwrap_or_else(|| vec![object]) {
            if let Some(kind) = item
                .kind
                .as_ref()
                .or(of_list.as_ref())
                .filter(|kind| *kind != "Node")
            {
                return Err(format!(
                    "item {} is a {}, not a Node: save `kubectl get nodes -o json`",
                    nodes.len() + 1,
                    quoted(kind)
                ));
            }
            nodes.push(item.metadata.unwrap_or_default());
        }
    }
    let value = |node: &Metadata, key: &str| node.labels.as_ref()?.get(key)?.clone();
    let is_used = |key: &&str| nodes.iter().any(|node| value(node, key).is_some());
    let keys: Vec<&str> = match label {
        "" => ENVIRONMENT_KEYS.into_iter().filter(is_used).collect(),
        label if is_used(&label) => vec![label],
        label => {
            return Err(format!(
                "no node has the label {}: check --environment-column",
                quoted(label)
            ));
        }
    };
    list.notes.extend(
        keys.iter()
            .map(|key| format!("environments are from the label {}", quoted(key))),
    );
    let entry = |(number, node): (usize, &Metadata)| {
        let name = node.name.clone().ok_or_else(|| {
            format!("item {number} has no metadata.name: save `kubectl get nodes -o json`")
        })?;
        Ok(Entry {
            place: format!("item {number}"),
            name,
            environment: keys
                .iter()
                .find_map(|key| value(node, key))
                .unwrap_or_default(),
        })
    };
    (1..).zip(&nodes).map(entry).collect()
}
