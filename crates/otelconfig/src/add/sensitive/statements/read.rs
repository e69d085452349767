//! Reads which patterns generated statements mask, where no counter names them.

use super::group::{DATA_POINT, EXEMPLAR, LOG, Level, SCOPE, SPAN, SPAN_EVENT, quoted};
use super::search::SCREENED;
use crate::add::sensitive::{KEYS, MASK, built_in, credentials};
use crate::value::Value;

/// The two groups of statements of one level.
struct Pair<'v> {
    screens: Vec<&'v str>,
    masks: Vec<&'v str>,
}

/// The built-in patterns that these groups mask in one signal. `None` unless they have the form that Muster writes.
pub(in crate::add::sensitive) fn masked(
    groups: &[Value],
    signal: &str,
) -> Option<Vec<&'static str>> {
    let levels: &[&Level] = match (signal, groups.len()) {
        ("logs", 4) => &[&SCOPE, &LOG],
        ("traces", 6) => &[&SCOPE, &SPAN, &SPAN_EVENT],
        ("metrics", 4 | 6) => &[&SCOPE, &DATA_POINT, &EXEMPLAR],
        _ => return None,
    };
    let pairs = levels.iter().zip(groups.chunks_exact(2));
    let pairs: Option<Vec<Pair<'_>>> = pairs.map(|(level, it)| Pair::read(level, it)).collect();
    let pairs = pairs?;
    let found = built_in::ALL.iter().filter(|pattern| {
        let regex = quoted(&(pattern.finds)());
        pairs.iter().all(|it| it.finds(regex.trim_matches('"')))
    });
    let has_keys = |pair: &Pair<'_>| pair.masks.iter().any(|it| it.contains("$muster_name"));
    let keys = pairs.iter().all(has_keys).then_some(KEYS);
    let has_credentials = |pair: &Pair<'_>| {
        let mut statements = pair.masks.iter();
        statements.any(|it| it.contains(credentials::NAMES))
    };
    let credentials = pairs
        .iter()
        .all(has_credentials)
        .then_some(credentials::NAME);
    Some(
        found
            .map(|it| it.name)
            .chain(credentials)
            .chain(keys)
            .collect(),
    )
}

impl<'v> Pair<'v> {
    /// `None` unless each record is screened, and each field of a suspect is masked.
    fn read(level: &Level, groups: &'v [Value]) -> Option<Self> {
        let texts = |at: usize, key| {
            let list = groups[at].at(&[key]).and_then(Value::as_list);
            Vec::from_iter(list.into_iter().flatten().filter_map(Value::as_str))
        };
        let (screens, masks) = (texts(0, "statements"), texts(1, "statements"));
        let suspect = format!("{}[{SCREENED}]", level.maps[0]);
        let body = (level.context == LOG.context).then_some(&"log.body");
        let of_texts = level.texts.iter().chain(body);
        let of_maps = level.maps.iter().chain(body);
        let mut calls = of_texts
            .map(|it| format!("replace_pattern({it},"))
            .chain(of_maps.map(|it| format!("replace_all_patterns({it},\"value\",")));
        let is_intact = texts(0, "conditions").is_empty()
            && texts(1, "conditions") == [format!("{suspect}!=nil")]
            && screens.last()?.starts_with(&format!("set({suspect},"))
            && calls.all(|call| {
                (masks.iter())
                    .any(|it| it.starts_with(&call) && it.contains(MASK) && it.ends_with("\")"))
            });
        is_intact.then_some(Pair { screens, masks })
    }

    /// Whether it applies this regex to a variable that a screen sets.
    fn finds(&self, regex: &str) -> bool {
        let applied = self.masks.iter().find(|it| it.contains(regex));
        let variable =
            applied.and_then(|it| it.strip_prefix("replace_pattern(")?.split(',').next());
        variable
            .map(|it| format!("set({it},"))
            .is_some_and(|set| self.screens.iter().any(|it| it.starts_with(&set)))
    }
}
