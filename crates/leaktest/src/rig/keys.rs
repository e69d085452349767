//! The attribute keys that processors' settings name. A config can treat those unlike any other.

use std::collections::BTreeSet;

use otelconfig::value::Value;

/// Each adds a record to about a third of a test's requests.
const KEYS_MAX: usize = 64;

const KEY_BYTES_MAX: usize = 128;

/// Settings whose values are keys.
const NAMING: [&str; 8] = [
    "allowed_keys",
    "from_attribute",
    "from_attributes",
    "ignored_keys",
    "key",
    "keys",
    "label",
    "new_label",
];

/// Keys that a config exempts come first, so that the limit does not cut them.
pub(super) fn named(processors: &Value) -> Vec<String> {
    let mut all = BTreeSet::new();
    collect("", processors, &mut all);
    let keys = all.into_iter().map(|(_, key)| key);
    // Generated overlays mark records with a key of this kind, and remove it.
    let keys =
        keys.filter(|it| (1..=KEY_BYTES_MAX).contains(&it.len()) && !it.starts_with("muster."));
    keys.take(KEYS_MAX).collect()
}

fn collect(setting: &str, value: &Value, all: &mut BTreeSet<(bool, String)>) {
    match value {
        Value::Map(map) => map.iter().for_each(|(key, it)| collect(key, it, all)),
        Value::List(list) => list.iter().for_each(|it| collect(setting, it, all)),
        Value::String(text) => {
            let keys = match setting {
                "ignored_key_patterns" => text.split('|').map(sample_of).collect(),
                _ if NAMING.contains(&setting) => vec![text.clone()],
                _ => in_ottl(text),
            };
            let is_exempt = setting.starts_with("allowed_") || setting.starts_with("ignored_");
            all.extend(keys.into_iter().map(|key| (!is_exempt, key)));
        }
        _ => {}
    }
}

/// A key that a simple regex matches, such as `safe.` for `^safe\..*`.
fn sample_of(regex: &str) -> String {
    let literal = regex.replace(".*", "").replace(".+", "x");
    literal.replace(['^', '$', '\\', '(', ')'], "")
}

/// The keys in `attributes["a"]` and in `keep_keys(attributes, ["a", "b"])`.
fn in_ottl(statement: &str) -> Vec<String> {
    let mut keys = vec![];
    for (at, _) in statement.match_indices("[\"") {
        let before = statement[..at].trim_end_matches([',', ' ']);
        if ["attributes", "body", "metadata"]
            .iter()
            .any(|it| before.ends_with(it))
        {
            let list = statement[at..].split(']').next().unwrap_or_default();
            keys.extend(list.split('"').skip(1).step_by(2).map(str::to_owned));
        }
    }
    keys
}
