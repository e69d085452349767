//! Keeps a pod from claiming another team's namespace.
//!
//! `k8s_attributes` keeps the namespace that a sender has set, and finds the pod by attributes that the sender can set
//! too. On a node's own collector the connection identifies the pod, so those attributes are deleted first. A gateway
//! cannot do that, because its senders are other collectors.

use std::collections::BTreeSet;

use super::RESERVED;
use super::grant::NAMESPACE;
use crate::read::model::{Config, Kind, is_same_type, type_of};
use crate::value::Value;
use crate::value::build::map;

/// What the processor finds a pod by if it has no `pod_association`, apart from the connection.
const DEFAULT_KEYS: [&str; 2] = ["k8s.pod.ip", "ip"];

/// A processor that deletes a sender's claims.
pub(super) struct Unclaim {
    /// Its place among the pipeline's processors.
    pub position: usize,
    pub id: String,
    pub settings: Value,
}

/// `None` unless one of the processors looks up the pods of its own node by their connection.
pub(super) fn unclaim(config: Config<'_>, processors: &[&str]) -> Option<Unclaim> {
    let is_lookup = |id: &&str| is_same_type(Kind::Processor, type_of(id), "k8s_attributes");
    let position = processors.iter().position(is_lookup)?;
    let lookup = config.settings(Kind::Processor, processors[position])?;
    let is_local = ["node", "node_from_env_var"]
        .iter()
        .any(|it| lookup.at(&["filter", it]).is_some());

    let associations = lookup.list_at(&["pod_association"]);
    let sources = associations.iter().flat_map(|it| it.list_at(&["sources"]));
    let texts = |key| {
        sources
            .clone()
            .filter_map(move |it| it.at(&[key])?.as_str())
    };
    if !is_local || !associations.is_empty() && texts("from").all(|it| it != "connection") {
        return None;
    }

    let keys = BTreeSet::from_iter(texts("name").chain(DEFAULT_KEYS).chain([NAMESPACE]));
    let delete = |key: &str| map([("key", key.into()), ("action", "delete".into())]);
    Some(Unclaim {
        position,
        id: format!(
            "resource/{RESERVED}s.{}",
            processors[position].replace('/', ".")
        ),
        settings: map([(
            "attributes",
            Value::List(keys.into_iter().map(delete).collect()),
        )]),
    })
}
