//! Reads `allow.keys` back from the processors that were generated from it.

use regex::Regex;

use super::{branch, keys};
use crate::model::type_of;
use crate::value::{Map, Value};

/// Begins the stock engine's statement that sets a log record's allowed attributes aside.
const STATEMENT: &str = r#"keep_matching_keys(log.cache["log.attributes.allowed"],""#;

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
    Some(keys::names(&Vec::from_iter(
        globs.map(|it| it.replace("$$", "$")),
    )))
}

fn of_stock(settings: &Value) -> Option<String> {
    let groups = settings.at(&["log_statements"])?.as_list()?.iter();
    let mut statements = groups
        .filter_map(|it| it.at(&["statements"])?.as_list())
        .flatten();
    let quoted =
        statements.find_map(|it| it.as_str()?.strip_prefix(STATEMENT)?.strip_suffix("\")"))?;
    Some(quoted.replace(r"\\", r"\").replace("$$", "$"))
}
