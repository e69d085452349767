//! Predicts a host's effective config after a delivery.

use crate::read::merge::over;
use crate::value::{Map, Value};

/// What a host runs before and after `next` replaces `delivered`, which is null if it was sent nothing.
///
/// The change is applied to its `effective` config. Local files, defaults and the values of unchanged references are then
/// the same on both sides.
pub fn on_host(delivered: &Value, next: &Value, effective: Option<&Value>) -> [Value; 2] {
    let Some(effective) = effective.and_then(Value::as_map) else {
        return [delivered.clone(), next.clone()];
    };
    // Collectors leave some settings out of their reports.
    let before = over(delivered.as_map().cloned().unwrap_or_default(), effective);
    let mut after = before.clone();
    apply(&mut after, delivered, next);
    [before, after].map(Value::Map)
}

fn apply(running: &mut Map, old: &Value, new: &Value) {
    let keys = old
        .as_map()
        .into_iter()
        .chain(new.as_map())
        .flat_map(Map::keys);
    for key in std::collections::BTreeSet::from_iter(keys) {
        match (running.get_mut(key), old.at(&[key]), new.at(&[key])) {
            (_, old, new) if old == new => {}
            (
                Some(Value::Map(inner)),
                old @ (None | Some(Value::Map(_))),
                new @ (None | Some(Value::Map(_))),
            ) => {
                apply(
                    inner,
                    old.unwrap_or(&Value::Null),
                    new.unwrap_or(&Value::Null),
                );
            }
            (_, _, Some(new)) => {
                running.insert(key.clone(), new.clone());
            }
            (_, _, None) => {
                running.remove(key);
            }
        }
    }
}
