//! Builders and strategies for the tests of this crate.

pub(crate) use super::builders::{flow, list, map, names};
use super::{Float, Value};
use proptest::prelude::*;

/// Any tree, small in each direction, over few keys so that two trees have something in common.
pub(crate) fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        (-3_i64..3).prop_map(Value::Int),
        any::<f64>().prop_map(|value| Value::Float(Float::new(value))),
        "[a-c]{0,2}".prop_map(Value::String),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::List),
            prop::collection::btree_map("[a-d]|service|extensions", inner, 0..4)
                .prop_map(Value::Map),
        ]
    })
}

/// Any tree whose root is a map, as a config has.
pub(crate) fn any_map() -> impl Strategy<Value = Value> {
    prop::collection::btree_map("[a-d]|service", any_value(), 0..5).prop_map(Value::Map)
}
