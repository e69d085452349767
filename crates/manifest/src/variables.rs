//! `spec.variables` of a family.

mod csv;
mod header;
mod secrets;
pub(crate) mod types;
mod upload;

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::variables::{
    DEFAULT_KEY, ROWS_MAX, Reference, Values, Variables, is_name, may_refer, references, row_name,
    row_names,
};
use otelconfig::family::{ConfigMap, Role};
use otelconfig::value::{Map, Value};
use primitives::wording::thousands;
use proto::{api, store};
use state::control::variables::Template;

pub use header::KeyColumn;
use header::Wanted;
pub(crate) use secrets::redacted;
pub use secrets::{hide_in_revision, hide_in_spec, secret_warning, secrets};
pub use upload::read_upload;

use super::Mistake;
use super::fields::{given, text};
use super::reader::Reader;

const AT: &str = "spec.variables";
const KEY_BYTES_MAX: usize = 255;
/// Keys, names and values together. An exported manifest has to stay below the YAML reader's limit.
const TABLE_BYTES_MAX: usize = 512 << 10;
/// Rows times the roles that use variables. A certificate lists the hash of each.
const CONFIGS_MAX: usize = 8_000;
/// All rendered configs together. Every node renders and hashes them once.
pub(crate) const RENDERED_BYTES_MAX: usize = 64 << 20;
/// A wrong column would otherwise be reported once for every row.
const MISTAKES_MAX: usize = 20;

/// Numbers lose their spelling if any part of the file has the wrong shape. That other mistake is the one to fix.
const NOT_AS_WRITTEN: &str = "cannot be read as written: put it in quotes";

type Rows = BTreeMap<String, Values>;

/// `None` if the family has no variables, or they have a mistake.
pub(super) fn read(
    spec: &Map,
    roles: &[Option<Role>],
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Variables> {
    let fields = reader.map(spec.get("variables")?, AT)?;
    let before = reader.mistakes.len();
    reader.known(
        fields,
        AT,
        &["by", "values", "valuesFile", "keyColumn", "default"],
    );
    let by = reader.text(fields, AT, "by");
    if let Some(by) = by.as_ref().filter(|by| !fleet::waves::is_key(by)) {
        reader.mistake(
            format!("{AT}.by"),
            format!("is `{by}`: use one attribute, such as k8s.cluster.name, or label:KEY"),
        );
    }
    let wanted = Wanted {
        by: by.as_deref().unwrap_or_default(),
        key_column: reader.optional(fields, AT, "keyColumn"),
        used: names(roles.iter().flatten().map(|it| &it.config)),
    };
    if wanted.key_column.is_some() && !fields.contains_key("valuesFile") {
        reader.mistake(
            format!("{AT}.keyColumn"),
            "has no effect without valuesFile: remove it",
        );
    }
    let rows = match (
        fields.get("values"),
        reader.optional(fields, AT, "valuesFile"),
    ) {
        (Some(_), Some(_)) => {
            reader.mistake(AT, "has both values and valuesFile: use one");
            Rows::new()
        }
        (Some(values), None) => rows(values, &format!("{AT}.values"), reader),
        (None, Some(path)) => file(&path, &wanted, files, reader),
        (None, None) => Rows::new(),
    };
    let default = fields
        .get("default")
        .map(|it| row(it, &format!("{AT}.default"), reader));
    if reader.mistakes[before..]
        .iter()
        .any(|it| !it.message.ends_with(NOT_AS_WRITTEN))
    {
        reader
            .mistakes
            .retain(|it| !it.message.ends_with(NOT_AS_WRITTEN));
    }
    reader.mistakes.truncate(before + MISTAKES_MAX);
    let variables = Variables {
        by: by?,
        rows,
        default,
    };
    if reader.mistakes.len() == before {
        check_size(&variables, reader);
    }
    (reader.mistakes.len() == before).then_some(variables)
}

/// The variables that these configs use.
fn names<'c>(configs: impl Iterator<Item = &'c ConfigMap>) -> BTreeSet<String> {
    let templates = configs.filter_map(Template::of);
    let mut names = BTreeSet::new();
    for template in templates {
        for reference in template.references() {
            names.insert(reference.name.clone());
        }
    }
    names
}

fn file(
    path: &str,
    wanted: &Wanted,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Rows {
    let at = format!("{AT}.valuesFile `{path}`");
    let extension = path
        .rsplit('.')
        .next()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let read = match (files.get(path), extension.as_str()) {
        (None, _) => Err(format!(
            "{at} was not found: it is read relative to the manifest"
        )),
        (Some(text), "csv" | "tsv" | "txt") => match csv::read(text, wanted) {
            Ok((rows, key_column)) => {
                reader.key_column = key_column;
                Ok(rows)
            }
            Err((line, why)) => Err(format!("{at}, line {line}: {why}")),
        },
        (Some(text), "yaml" | "yml" | "json") => {
            match proto::yaml::parse_rows(text, &mut reader.allowance.budget) {
                Ok(Value::Null) => Ok(Rows::new()),
                Ok(values) => Ok(rows(&values, &at, reader)),
                Err(error) => Err(format!("{at}, {error}")),
            }
        }
        (Some(_), _) => Err(format!(
            "{at} has an unknown type: use a .csv, .tsv, .yaml or .json file"
        )),
    };
    // With a default row, an emptied file would otherwise move every agent to it.
    let read = read.and_then(|rows| match rows.is_empty() {
        true => Err(format!("{at} has no rows")),
        false => Ok(rows),
    });
    read.map_err(|why| reader.mistake_in(&format!("{AT}.valuesFile"), why))
        .unwrap_or_default()
}

fn rows(values: &Value, at: &str, reader: &mut Reader) -> Rows {
    let Some(by_key) = values.as_map() else {
        reader.mistake(
            at,
            format!(
                "is {}: expected a map of rows, such as `prod-eu: {{endpoint: eu.example.com}}`",
                values.kind()
            ),
        );
        return Rows::new();
    };
    let entry = |(key, values): (&String, _)| {
        let at = format!("{at} {}", row_name(key));
        if let Err(why) = check_key(key) {
            reader.mistake(&at, format!(": {why}"));
        }
        (key.clone(), row(values, &at, reader))
    };
    by_key.iter().map(entry).collect()
}

fn row(values: &Value, at: &str, reader: &mut Reader) -> Values {
    let mut row = Values::new();
    for (name, value) in reader.map(values, at).into_iter().flatten() {
        let checked = check_name(name).and_then(|()| match value {
            Value::String(text) => check_value(name, text).map(|()| Some(text)),
            // Like an empty cell.
            Value::Null => Ok(None),
            Value::List(_) | Value::Map(_) => Err(format!(
                "`{name}` is {}: a value must be a string, a number or a boolean",
                value.kind()
            )),
            _ => Err(format!("`{name}` {NOT_AS_WRITTEN}")),
        });
        match checked {
            Ok(text) => row.extend(text.map(|text| (name.clone(), text.clone()))),
            Err(why) => reader.mistake(at, format!(": {why}")),
        }
    }
    row
}

fn check_key(key: &str) -> Result<(), String> {
    if key == DEFAULT_KEY {
        return Err("the key is empty: put the default row in spec.variables.default".to_owned());
    }
    if key.len() > KEY_BYTES_MAX {
        return Err(format!("the key is longer than {KEY_BYTES_MAX} bytes"));
    }
    match key.trim() != key || key.contains(|c: char| c.is_control() || is_invisible(c)) {
        true => Err(format!(
            "the key {key:?} has an invisible character: remove it"
        )),
        false => Ok(()),
    }
}

fn check_name(name: &str) -> Result<(), String> {
    // The text is not quoted, because the first row of a file without a header can hold a secret.
    match is_name(name) {
        true => Ok(()),
        false => Err("a variable's name must have 1 to 63 ASCII letters, digits, `_`, `-` or `.`, and begin with a letter or `_`".to_owned()),
    }
}

/// No message quotes the value, which can be a secret.
fn check_value(name: &str, value: &str) -> Result<(), String> {
    if may_refer(value) {
        return Err(format!(
            "the value of `{name}` refers to a variable: write it out"
        ));
    }
    match value
        .chars()
        .find(|c| is_invisible(*c) || c.is_control() && !"\n\r\t".contains(*c))
    {
        Some(c) => Err(format!(
            "the value of `{name}` has the invisible character U+{:04X}: remove it, or replace it with a space",
            u32::from(c)
        )),
        None => Ok(()),
    }
}

/// Characters that come along when text is copied from a page, or that stand for lost ones.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{a0}' | '\u{202f}' | '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'
            ..='\u{202e}' | '\u{2060}' | '\u{feff}' | '\u{fffd}'
    )
}

/// What a row counts towards [`TABLE_BYTES_MAX`].
fn row_bytes((key, values): (&str, &Values)) -> usize {
    let cell = |(name, value): (&String, &String)| name.len() + value.len() + 16;
    key.len() + values.iter().map(cell).sum::<usize>()
}

fn check_size(variables: &Variables, reader: &mut Reader) {
    if variables.all().next().is_none() {
        reader.mistake(AT, "has no rows: give `values` or `valuesFile`");
    } else if variables.rows.len() > ROWS_MAX {
        reader.mistake(AT, format!("has {} rows, over the limit of {}: split the family, or use ${{env:NAME}} for values per host", thousands(variables.rows.len() as u64),
            thousands(ROWS_MAX as u64)));
    } else if variables.all().map(row_bytes).sum::<usize>() > TABLE_BYTES_MAX {
        reader.mistake(
            AT,
            format!(
                "is larger than {} KiB: remove unused variables, or split the family",
                TABLE_BYTES_MAX >> 10
            ),
        );
    }
}

/// Checks that every reference in the roles has a value in every row.
pub(super) fn check(roles: &[Role], variables: Option<&Variables>, reader: &mut Reader) {
    let (mut configs, mut bytes) = (0, 0);
    for (index, role) in roles.iter().enumerate() {
        let at = format!("spec.roles[{index}]");
        if let Some(Reference { name, .. }) =
            used(&role.baseline, &format!("{at}.baseline"), reader).first()
        {
            reader.mistake(format!("{at}.baseline"), format!("uses `${{var:{name}}}`: a baseline also serves agents without a row, so write the value out"));
        }
        let mut names = BTreeSet::new();
        let found = used(&role.config, &format!("{at}.config"), reader);
        let distinct = found.iter().filter(|it| names.insert(&it.name));
        let undefined = distinct.filter_map(|it| undefined(it, variables));
        for (why, missing_value) in undefined.take(MISTAKES_MAX) {
            reader.mistakes.push(Mistake {
                field: format!("{at}.config"),
                message: format!("{at}.config {why}"),
                missing_value,
                ..Mistake::default()
            });
        }
        if let Some((variables, template)) = variables.zip(Template::of(&role.config)) {
            configs += variables.all().count();
            bytes += rendered_bytes(&template, variables, &at, reader);
        }
    }
    if configs > CONFIGS_MAX || bytes > RENDERED_BYTES_MAX {
        reader.mistake(AT, format!("renders {} configs with {} MiB in all, and the limits are {} and {} MiB: split the family", thousands(configs as u64),
            bytes.div_ceil(1 << 20),
            thousands(CONFIGS_MAX as u64),
            RENDERED_BYTES_MAX >> 20));
    }
}

/// A file that is not YAML is left to validation.
fn used(config: &ConfigMap, at: &str, reader: &mut Reader) -> Vec<Reference> {
    let files = config.values().filter(|file| may_refer(&file.body));
    let documents = files.filter_map(|file| proto::yaml::parse(&file.body).ok());
    let found = documents.map(|document| references(&document));
    let found = found.filter_map(|it| {
        it.map_err(|why| reader.mistake(at, format!(": {why}")))
            .ok()
    });
    found.flatten().collect()
}

/// Why a reference has no value and, if only some rows lack one, [`Mistake::missing_value`].
fn undefined(
    Reference { name, path }: &Reference,
    variables: Option<&Variables>,
) -> Option<(String, Option<(String, String)>)> {
    let uses = format!("uses `${{var:{name}}}` at `{path}`");
    let Some(variables) = variables else {
        return Some((format!("{uses}, but the family has no {AT}"), None));
    };
    let lacking = variables
        .all()
        .filter(|(_, values)| !values.contains_key(name));
    let keys: Vec<&str> = lacking.map(|(key, _)| key).collect();
    if keys.len() < variables.all().count() {
        let missing = (name.clone(), (*keys.first()?).to_owned());
        return Some((
            format!("{uses}, which has no value in {}", row_names(&keys)),
            Some(missing),
        ));
    }
    let defined: BTreeSet<&str> = variables
        .all()
        .flat_map(|(_, it)| it.keys())
        .map(String::as_str)
        .collect();
    let defined: Vec<&str> = defined.into_iter().take(MISTAKES_MAX).collect();
    let why = match defined.is_empty() {
        true => format!("{uses}, which no row defines"),
        false => format!(
            "{uses}, which no row defines: the variables are {}",
            defined.join(", ")
        ),
    };
    Some((why, None))
}

/// An upper bound for all rows, found without rendering them.
fn rendered_bytes(
    template: &Template,
    variables: &Variables,
    at: &str,
    reader: &mut Reader,
) -> usize {
    let fixed: usize = template
        .render(&Values::new())
        .values()
        .map(|file| file.body.len())
        .sum();
    let mut uses: BTreeMap<&str, usize> = BTreeMap::new();
    for reference in template.references() {
        *uses.entry(&reference.name).or_default() += 1;
    }
    // An escape at most doubles a value.
    let added =
        |(name, value): (&String, &String)| 2 * value.len() * uses.get(&**name).unwrap_or(&0);
    let size = |(key, values): (_, &Values)| (fixed + values.iter().map(added).sum::<usize>(), key);
    let sizes: Vec<(usize, &str)> = variables.all().map(size).collect();
    if let Some((_, key)) = sizes
        .iter()
        .find(|(size, _)| *size > proto::yaml::TEXT_BYTES_MAX)
    {
        reader.mistake(
            format!("{at}.config"),
            format!(
                "can exceed 1 MiB for {}: shorten the config or the values",
                row_name(key)
            ),
        );
    }
    sizes.iter().map(|(size, _)| size).sum()
}

/// The rows are written inline, whatever file they were read from.
pub(super) fn write(variables: &Variables) -> Value {
    let row = |values: &Values| {
        Value::Map(
            values
                .iter()
                .map(|(name, value)| (name.clone(), text(value)))
                .collect(),
        )
    };
    let rows = variables
        .rows
        .iter()
        .map(|(key, values)| (key.clone(), row(values)));
    Value::Map(given([
        ("by", Some(text(&variables.by))),
        ("values", Some(Value::Map(rows.collect()))),
        ("default", variables.default.as_ref().map(row)),
    ]))
}

/// With secrets: see [`hide_in_revision`].
pub fn to_api(stored: &store::Variables) -> api::Variables {
    let store::Variables {
        by,
        rows,
        default_row,
    } = stored.clone();
    let row = |store::VariableRow { key, values }| api::VariableRow { key, values };
    api::Variables {
        by,
        rows: rows.into_iter().map(row).collect(),
        default_row: default_row.map(row),
    }
}

#[cfg(test)]
mod tests;
