//! Reads `allow.keys` back from the processors that were generated from it.

use regex::Regex;

use super::{branch, keys};
use crate::add::overlay::signals;
use crate::read::model::type_of;
use crate::value::{Map, Value};

/// The stock engine sets allowed attributes aside with `keep_matching_keys(log.cache["log.attributes.allowed"],"…")`.
/// These texts stand before and after the names of the record and the map.
const STATEMENT: [&str; 2] = ["keep_matching_keys(", r#".attributes.allowed"],""#];

/// For each generated masking processor with allowed keys, a regex of their names.
pub fn allowed_names(processors: &Map) -> Vec<Regex> {
    let regexes = processors
        .iter()
        .filter_map(|(id, settings)| match type_of(id) {
            branch::NATIVE if branch::native_counter(id).is_some() => of_native(settings),
            "transform" => of_stock(settings),
            _ => None,
        });
    regexes.filter_map(|it| Regex::new(&it).ok()).collect()
}

fn of_native(settings: &Value) -> Option<String> {
    let globs = settings
        .at(&["allow", "keys"])?
        .as_list()?
        .iter()
        .filter_map(Value::as_str);
    let globs = Vec::from_iter(globs.map(|it| it.replace("$$", "$")));
    Some(keys::Names::of(&globs).whole())
}

fn of_stock(settings: &Value) -> Option<String> {
    let groups = signals::KEYS
        .iter()
        .flat_map(|(signal, _)| signals::statements(settings, signal));
    let mut statements = groups
        .filter_map(|it| it.at(&["statements"])?.as_list())
        .flatten();
    let quoted = statements.find_map(|it| {
        let arguments = it.as_str()?.strip_prefix(STATEMENT[0])?;
        arguments.split_once(STATEMENT[1])?.1.strip_suffix("\")")
    })?;
    Some(quoted.replace(r"\\", r"\").replace("$$", "$"))
}
