//! Decides which column of a values file has the keys, and which variable each of the others holds.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::variables::is_name;

use super::check_name;

const FIX: &str =
    "the first row must name the key column and then the variables, as in `cluster,endpoint`";

/// Words of an attribute's name that do not say what it describes.
const FILLERS: [&str; 3] = ["k8s", "name", "id"];

/// What the manifest expects of the file.
pub(super) struct Wanted<'a> {
    pub by: &'a str,
    pub key_column: Option<String>,
    /// The variables that the configs use.
    pub used: BTreeSet<String>,
}

/// The column of a values file that has the keys.
pub struct KeyColumn {
    pub name: String,
    /// Nothing named it, so it is the first.
    pub is_guessed: bool,
}

#[derive(Clone)]
pub(super) struct Header {
    pub cells: Vec<String>,
    /// The number of columns up to the last one with a name.
    pub named: usize,
    pub key: usize,
    /// Nothing named the key column, so it is the first.
    pub is_key_guessed: bool,
    /// For each cell. `None` for a column that defines no variable.
    pub variables: Vec<Option<String>>,
}

impl Header {
    pub fn new(cells: Vec<String>, wanted: &Wanted) -> Result<Self, String> {
        let mut counts = BTreeMap::<&String, usize>::new();
        for cell in &cells {
            *counts.entry(cell).or_default() += 1;
        }
        let mut respelled = BTreeMap::new();
        for name in wanted.used.iter().filter(|it| !counts.contains_key(it)) {
            respelled.entry(words(name)).or_insert(name);
        }
        let used = |cell: &String| {
            let exact = wanted.used.get(cell);
            exact
                .or_else(|| respelled.get(&words(cell)).copied())
                .cloned()
        };
        let mut variables: Vec<_> = cells.iter().map(used).collect();
        let named = key_column(&cells, &variables, wanted)?;
        let key = named.unwrap_or(0);
        let others = cells.iter().enumerate();
        let others: Vec<_> = others
            .filter(|(at, it)| *at != key && !it.is_empty())
            .collect();
        if others.is_empty() {
            return Err(format!("there is only one column: {FIX}"));
        }
        // Otherwise this may be the first row of a file that has no header.
        let is_header = variables.iter().any(Option::is_some);
        for (at, cell) in others {
            if let (Err(why), false) = (check_name(cell), is_header) {
                return Err(format!(
                    "column {} has an invalid header: {why}; {FIX}",
                    at + 1
                ));
            }
            let name = variables[at].take();
            variables[at] =
                name.or_else(|| (is_name(cell) && counts[cell] == 1).then(|| cell.clone()));
        }
        // As in `host,host`, whose first column has the keys.
        if variables.iter().filter(|it| **it == variables[key]).count() > 1 {
            variables[key] = None;
        }
        let mut seen = BTreeSet::new();
        if let Some(name) = variables.iter().flatten().find(|it| !seen.insert(*it)) {
            return Err(format!("the column `{name}` is there twice: remove one"));
        }
        Ok(Header {
            named: cells.iter().rposition(|it| !it.is_empty()).unwrap_or(0) + 1,
            cells,
            key,
            is_key_guessed: named.is_none(),
            variables,
        })
    }
}

/// The column that the manifest names, or that is named like `by`.
fn key_column(
    cells: &[String],
    used: &[Option<String>],
    wanted: &Wanted,
) -> Result<Option<usize>, String> {
    let named = |name: &str| cells.iter().position(|it| it.eq_ignore_ascii_case(name));
    if let Some(name) = &wanted.key_column {
        return named(name)
            .map(Some)
            .ok_or_else(|| format!("no column is named `{name}`: correct `keyColumn`"));
    }
    let by = wanted.by.strip_prefix("label:").unwrap_or(wanted.by);
    let telling = |text: &str| {
        let mut words = words(text);
        words.retain(|it| !FILLERS.contains(&it.as_str()));
        words
    };
    let whole = telling(by);
    // `cluster` and `Cluster Name` abbreviate `k8s.cluster.name`.
    let abbreviates = |at: &usize| {
        let cell = telling(&cells[*at]);
        !cell.is_empty() && whole.ends_with(&cell) && (*at == 0 || used[*at].is_none())
    };
    Ok(named(by).or_else(|| (0..cells.len()).find(abbreviates)))
}

fn words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric());
    words
        .filter(|it| !it.is_empty())
        .map(str::to_lowercase)
        .collect()
}
