//! `native`, `keys`, `allow` and `hash` of `spec.sensitive`.

use otelconfig::add::sensitive::{NO_FAMILY, Rules, Sensitive};
use otelconfig::value::{Map, Value};

use super::{AT, pattern};
use crate::fields::{text, texts};
use crate::overlay::check_family_globs;
use crate::reader::Reader;

/// Of each list but `native`. The stock engine's config repeats them for each kind of record.
const ENTRIES_MAX: usize = 32;
const KEY_BYTES_MAX: usize = 64;

pub(super) fn read(fields: &Map, reader: &mut Reader) -> Rules {
    let mut rules = Rules {
        native: native(fields, reader),
        keys: entries(fields, (AT, "keys"), check_key, reader),
        ..Rules::default()
    };
    let at = &*format!("{AT}.allow");
    if let Some(allow) = fields.get("allow").and_then(|it| reader.map(it, at)) {
        reader.known(allow, at, &["keys", "values"]);
        rules.allowed_keys = entries(allow, (at, "keys"), check_key, reader);
        rules.allowed_values = entries(allow, (at, "values"), pattern::check_allowed, reader);
    }
    let at = &*format!("{AT}.hash");
    if let Some(hash) = fields.get("hash").and_then(|it| reader.map(it, at)) {
        reader.known(hash, at, &["patterns", "key"]);
        rules.hashed = entries(hash, (at, "patterns"), |_| Ok(()), reader);
        if rules.hashed.is_empty() {
            reader.mistake(
                format!("{at}.patterns"),
                "is empty: list the patterns to hash, such as [email]",
            );
        }
        match hash.get("key").and_then(Value::as_str).filter(|it| is_variable(it)) {
            Some(reference) => rules.hash_key = reference.to_owned(),
            None => reader.mistake(format!("{at}.key"), "must name an environment variable of the collectors, such as \"${env:PSEUDONYM_KEY}\": Muster does not store the key"),
        }
    }
    rules
}

fn native(fields: &Map, reader: &mut Reader) -> Vec<String> {
    if fields.get("native") == Some(&Value::Bool(false)) {
        return vec![NO_FAMILY.to_owned()];
    }
    let globs = reader.words(fields, AT, "native");
    check_family_globs(&format!("{AT}.native"), &globs, reader);
    globs
}

fn entries(
    fields: &Map,
    (at, key): (&str, &str),
    check: fn(&str) -> Result<(), String>,
    reader: &mut Reader,
) -> Vec<String> {
    let all = reader.words(fields, at, key);
    if all.len() > ENTRIES_MAX {
        reader.mistake(
            format!("{at}.{key}"),
            format!("has {} entries: use at most {ENTRIES_MAX}", all.len()),
        );
        return vec![];
    }
    for entry in &all {
        if let Err(why) = check(entry) {
            reader.mistake(format!("{at}.{key}"), format!("has {entry:?}, but {why}"));
        }
    }
    all
}

fn check_key(glob: &str) -> Result<(), String> {
    let is_odd = |it: char| it.is_control() || "\"'\\=".contains(it);
    if glob.len() > KEY_BYTES_MAX || glob.contains(is_odd) || glob.trim() != glob {
        Err(format!(
            "a name has at most {KEY_BYTES_MAX} bytes, and no quotes, backslashes, = or outer spaces; only * is a wildcard"
        ))
    } else if !glob.contains(char::is_alphanumeric) {
        Err("a name needs a letter or a digit, as in \"*secret*\"".to_owned())
    } else {
        Ok(())
    }
}

fn is_variable(text: &str) -> bool {
    let name = text
        .strip_prefix("${env:")
        .and_then(|it| it.strip_suffix('}'));
    name.is_some_and(|name| {
        name.starts_with(|it: char| !it.is_ascii_digit())
            && name
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || it == b'_')
    })
}

/// Checks the rules against the patterns.
pub(super) fn check(sensitive: &Sensitive, reader: &mut Reader) {
    let names = Vec::from_iter(sensitive.names());
    match names.split_last() {
        None => reader.mistake(
            AT,
            "has nothing to look for: add `patterns`, such as [email, card], or `keys`",
        ),
        Some((last, others)) if others.contains(last) => {
            reader.mistake(
                format!("{AT}.keys"),
                format!("is counted as the pattern `{last}`: rename the pattern of that name"),
            );
        }
        Some(_) => {}
    }
    for name in sensitive
        .rules
        .hashed
        .iter()
        .filter(|it| !names.contains(&it.as_str()))
    {
        reader.mistake(
            format!("{AT}.hash.patterns"),
            format!(
                "has `{name}`, which is not in use: choose from {}",
                names.join(", ")
            ),
        );
    }
}

pub(super) fn write(rules: &Rules) -> impl Iterator<Item = (String, Value)> {
    let section = |key: &str, fields: [Option<(String, Value)>; 2]| {
        let fields = Map::from_iter(fields.into_iter().flatten());
        (!fields.is_empty()).then(|| (key.to_owned(), Value::Map(fields)))
    };
    let key = (!rules.hashed.is_empty()).then(|| ("key".to_owned(), text(&rules.hash_key)));
    let native = match rules.native == [NO_FAMILY] {
        true => Some(("native".to_owned(), Value::Bool(false))),
        false => texts("native", &rules.native),
    };
    let all = [
        native,
        texts("keys", &rules.keys),
        section(
            "allow",
            [
                texts("keys", &rules.allowed_keys),
                texts("values", &rules.allowed_values),
            ],
        ),
        section("hash", [texts("patterns", &rules.hashed), key]),
    ];
    all.into_iter().flatten()
}
