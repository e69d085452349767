//! Which processors of a config mask which patterns, for searches, policies and the map of flows.
//!
//! Processors are recognised by their IDs and patterns. An overlay's compliance check compares their settings.

use super::KEYS;
use super::branch::{Id, NATIVE, UNREADABLE};
use crate::components::type_of;
use crate::value::{Map, Value};

/// Stands before a pattern where a processor is expected, as in `mask:email`. No component ID has a colon in its type.
pub const PREFIX: &str = "mask:";
/// In place of a pattern's name.
pub const ANY: &str = "*";
/// From `deploy/overlays/mask-emails.yaml`, which was released before `sensitive`.
const MASK_EMAILS: &str = "redaction/mask-emails";

/// Whether this can follow [`PREFIX`].
pub fn is_pattern(name: &str) -> bool {
    name == ANY || crate::family::check_name("pattern", name).is_ok()
}

/// Any other name is a custom pattern, or a typing error.
pub fn is_built_in(name: &str) -> bool {
    [ANY, KEYS].contains(&name) || super::built_in_names().contains(&name)
}

/// The patterns that this processor masks. `config` must still have its counting branches.
pub(crate) fn patterns<'c>(config: &'c Value, processor: &str) -> Vec<&'c str> {
    match processor.split_once('/') {
        Some(("transform", overlay)) => of_stock_engine(config, overlay),
        _ if processor == MASK_EMAILS && blocks_addresses(config) => vec!["email"],
        _ if type_of(processor) == NATIVE => config
            .at(&["processors", processor])
            .map_or(vec![], of_native_engine),
        _ => vec![],
    }
}

fn blocks_addresses(config: &Value) -> bool {
    let blocked = config
        .at(&["processors", MASK_EMAILS, "blocked_values"])
        .and_then(Value::as_list);
    blocked
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .any(|it| it.contains('@'))
}

/// The masking statements do not name their patterns, but the filters of the same overlay's counter do.
fn of_stock_engine<'c>(config: &'c Value, overlay: &str) -> Vec<&'c str> {
    let ids = config
        .at(&["processors"])
        .and_then(Value::as_map)
        .into_iter()
        .flat_map(Map::keys);
    let filters = ids.filter_map(|id| Some((Id::of_filter(id)?, id.rsplit('.').next()?)));
    let Some((own, _)) = filters
        .clone()
        .find(|(id, label)| id.pattern.is_none() && *label == overlay)
    else {
        return vec![];
    };
    filters
        .filter(|(id, _)| {
            id.counter == own.counter && id.pattern.is_some_and(|it| it != UNREADABLE)
        })
        .map(|(_, label)| label)
        .collect()
}

fn of_native_engine(settings: &Value) -> Vec<&str> {
    if settings
        .at(&["action"])
        .is_some_and(|it| it.as_str() != Some("mask"))
    {
        return vec![];
    }
    let list = |key| {
        settings
            .at(&[key])
            .and_then(Value::as_list)
            .unwrap_or_default()
    };
    let custom = list("custom_patterns")
        .iter()
        .filter_map(|it| it.at(&["name"]));
    let names = list("patterns")
        .iter()
        .chain(custom)
        .filter_map(Value::as_str);
    names
        .chain((!list("keys").is_empty()).then_some(KEYS))
        .collect()
}
