//! Which processors of a config mask which patterns, for searches, policies and the map of flows.
//!
//! A processor is recognised by what Muster has generated, since a team can give its own any name. An overlay's compliance
//! check compares all settings.

use std::collections::BTreeSet;

use super::branch::{self, Id, NATIVE, UNREADABLE};
use super::{KEYS, compile_re2, statements};
use crate::add::overlay::signals;
use crate::read::model::{Config, Kind, type_of};
use crate::value::Value;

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

/// The patterns that this processor masks in one signal. `config` must still have its counting branches.
pub fn patterns<'c>(config: Config<'c>, processor: &str, signal: &str) -> Vec<&'c str> {
    let Some(settings) = config.settings(Kind::Processor, processor) else {
        return vec![];
    };
    match type_of(processor) {
        "transform" => of_stock_engine(
            config,
            processor,
            signals::statements(settings, signal),
            signal,
        ),
        NATIVE => of_native_engine(settings),
        _ if processor == MASK_EMAILS && blocks_addresses(settings) => vec!["email"],
        _ => vec![],
    }
}

/// The processors of a config that `spec.sensitive` has generated.
pub fn generated(merged: &Value) -> BTreeSet<(Kind, String)> {
    let config = Config::of(merged);
    let ids = config
        .defined(Kind::Processor)
        .filter(|id| match type_of(id) {
            "transform" => config
                .settings(Kind::Processor, id)
                .is_some_and(statements::is_generated),
            name => name == NATIVE && branch::native_counter(id).is_some(),
        });
    ids.map(|id| (Kind::Processor, id.to_owned())).collect()
}

/// Users have adapted that overlay's regex, so it is tried instead of compared.
fn blocks_addresses(settings: &Value) -> bool {
    /// An agent can report any number, and compiling one is slow.
    const TRIED_MAX: usize = 4;
    let blocked = settings.at(&["blocked_values"]).and_then(Value::as_list);
    let regexes = blocked
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .filter(|it| it.contains('@'));
    regexes
        .take(TRIED_MAX)
        .any(|it| compile_re2(it).is_ok_and(|it| it.is_match("jane@example.com")))
}

/// The masking statements do not name their patterns, but the filters of the same overlay's counter do. Without
/// one, a custom pattern has no name, and [`ANY`] stands for it.
fn of_stock_engine<'c>(
    config: Config<'c>,
    processor: &str,
    masking: &[Value],
    signal: &str,
) -> Vec<&'c str> {
    if masking.len() < 2 {
        return vec![];
    }
    let filters = config
        .defined(Kind::Processor)
        .filter_map(|id| Some((Id::of_filter(id)?, id.rsplit('.').next()?)));
    let is_own = |counter: &u32| {
        let marking = config.settings(
            Kind::Processor,
            &format!("transform/{}", branch::name(*counter)),
        );
        marking.is_some_and(|it| {
            statements::masks_what_is_marked(masking, signals::statements(it, signal))
        })
    };
    let mut counters = filters
        .clone()
        .filter(|(id, _)| id.pattern.is_none())
        .map(|(id, _)| id.counter);
    let own = counters.find(is_own);
    // Statements that disagree with their own counter were edited.
    let overlay = processor.strip_prefix("transform/");
    let has_counter = filters
        .clone()
        .any(|(id, label)| id.pattern.is_none() && Some(label) == overlay);
    if own.is_none() && !has_counter {
        return match statements::masked(masking, signal) {
            Some(names) if names.is_empty() => vec![ANY],
            names => names.unwrap_or_default(),
        };
    }
    filters
        .filter(|(id, _)| Some(id.counter) == own && id.pattern.is_some_and(|it| it != UNREADABLE))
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
    let list = |key| settings.list_at(&[key]);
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
