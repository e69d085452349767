//! Redaction of one scalar, for documents that differ from a known one only in some values.

use super::place::Place;
use super::{LAST_APPLIED, NAME_KEYS, RULE_KEYS, is_value_key, name_of, shapes, walk};
use crate::value::{Path, Segment, Value};

/// What [`redact`](super::redact) does with any string or number at one path of a document.
#[derive(Clone, Debug)]
pub struct ScalarRule(Place);

impl ScalarRule {
    /// `None` if the scalar there and its neighbours cannot be redacted apart, as with a flag and its argument.
    pub fn at(document: &Value, path: &Path) -> Option<Self> {
        let (mut node, mut place) = (document, Place::root());
        for segment in path.segments() {
            (node, place) = match (node, segment) {
                (Value::Map(map), Segment::Key(key)) => {
                    let name = name_of(map);
                    if place.is_redaction_processor() && RULE_KEYS.contains(&key.as_str())
                        || name.is_some() && NAME_KEYS.contains(&key.as_str())
                        || key == LAST_APPLIED
                        || shapes::redact_key(key) != *key
                    {
                        return None;
                    }
                    let below = match name.filter(|_| is_value_key(key)) {
                        Some(name) => place.key_named(key, name),
                        None => place.key(key),
                    };
                    (map.get(key)?, below)
                }
                (Value::List(list), Segment::Index(at)) => {
                    let mut texts = list.iter().filter_map(Value::as_str);
                    if texts.any(|it| it.starts_with('-')) {
                        return None;
                    }
                    (list.get(*at)?, place.item())
                }
                _ => return None,
            };
        }
        Some(ScalarRule(place))
    }

    pub fn redact(&self, scalar: &Value) -> Value {
        walk(scalar, &self.0)
    }
}
