//! The statements that replace matches in a record's fields.

use super::group::{Group, LOG, pairs, quoted};
use crate::add::sensitive::{FIRST_WITH_STRINGIFY, MASK, keys};

/// A mask where JSON had a number as a key's value, alone or in an array. A map's values cannot be parsed one by one.
const MASKED_VALUE: &str =
    r#"("\s*:[\s\[]*(?:(?:"[^"]*"|[-\d.]+),\s*)*)[-\d.,\s*]*\*{4}[\d.]*(\s*[,\]}])"#;

/// In valid JSON, everything up to the next mask outside a string, or else up to the end.
const UP_TO_MASK: &str = r#"(?s)((?:[^"]|"(?:[^"\\]|\\.)*")*?)(?:-?[\d.]*\*{4}[\d.]*|$)"#;

impl Group<'_> {
    pub(super) fn mask(&mut self) {
        self.collect_matches(&self.variable("found"));
        for text in self.level.texts {
            self.add(format!("replace_pattern({text}, {})", self.replacement()));
        }
        for map in self.level.maps {
            self.mask_map(map);
        }
        if self.level.context == LOG.context {
            self.mask_map("log.body");
            self.mask_other_body();
        }
    }

    /// The last two arguments of a call that masks.
    fn replacement(&self) -> String {
        let with = self
            .of_keys()
            .map_or(MASK.to_owned(), |_| keys::replacement());
        format!(r#"{}, "{with}""#, self.variable("found"))
    }

    fn mask_entries(&self, map: &str, part: &str) -> String {
        format!(
            r#"replace_all_patterns({map}, "{part}", {})"#,
            self.replacement()
        )
    }

    fn mask_map(&mut self, map: &str) {
        let rules = &self.sensitive.rules;
        let [allowed, named] = ["allowed", "named"].map(|it| self.variable(&format!("{map}.{it}")));
        if !rules.allowed_keys.is_empty() {
            self.add(format!("set({allowed}, {map})"));
            self.add(format!(
                "keep_matching_keys({allowed}, {})",
                quoted(&keys::Names::of(&rules.allowed_keys).whole())
            ));
        }
        if let Some((own, names)) = self.of_keys().zip(self.sensitive.masked_names()) {
            self.add(format!("set({named}, {map}) where {own} != nil"));
            self.add(format!(
                "keep_matching_keys({named}, {})",
                quoted(&names.whole())
            ));
            self.add(format!("stringify_all({named})"));
            self.add(format!(
                r#"replace_all_patterns({named}, "value", "(?s).+", "{MASK}")"#
            ));
            self.add(format!(r#"merge_maps({map}, {named}, "update")"#));
        }
        // Older collectors convert only two values, so strings must not be among those with a match.
        if self.oldest < FIRST_WITH_STRINGIFY {
            self.add(self.mask_entries(map, "value"));
        }
        self.stringify_matching(map);
        self.add(self.mask_entries(map, "value"));
        self.add(self.mask_entries(map, "key"));
        if let Some(condition) = self.may_have_masked_number() {
            let regex = quoted(MASKED_VALUE);
            self.add(format!(
                r#"replace_all_patterns({map}, "value", {regex}, "$1 null$2") where {condition}"#
            ));
        }
        if !rules.allowed_keys.is_empty() {
            self.add(format!(r#"merge_maps({map}, {allowed}, "update")"#));
        }
    }

    /// OTTL edits only a map's own strings, so any other value with a match must become one. That happens in a copy which
    /// has just those entries, so that the others keep their types.
    fn stringify_matching(&mut self, map: &str) {
        let [found, copy, names] = ["found", map, "names"].map(|it| self.variable(it));
        self.add(format!("set({copy}, {map})"));
        self.add(format!("set({names}, {})", pairs(map)));
        let entry = format!(r#"Format("(?s:.*?)([^\f]+)\f[^\f]*?(?:%s)|(?s:.+)", [{found}])"#);
        self.add(format!(
            r#"replace_pattern({names}, {entry}, "|^\\Q$1\\E$")"#
        ));
        let names = format!(r#"Format("^$%s", [{names}])"#);
        self.add(format!("keep_matching_keys({copy}, {names})"));
        if self.oldest >= FIRST_WITH_STRINGIFY {
            self.add(format!("stringify_all({copy})"));
        } else {
            self.stringify_some(&copy);
            self.add(format!("delete_matching_keys({map}, {names})"));
        }
        self.add(format!(r#"merge_maps({map}, {copy}, "upsert")"#));
    }

    /// For collectors without `stringify_all`: two values become strings, and the others are flattened.
    fn stringify_some(&mut self, map: &str) {
        let [all, key] = ["all", "key"].map(|it| self.variable(it));
        self.add(format!("set({all}, Keys({map}))"));
        for at in 0..2 {
            self.add(format!("set({key}, {all}[{at}])"));
            self.add(format!(
                "set({map}[{key}], String({map}[{key}])) where {map}[{key}] != nil"
            ));
        }
        self.add(format!("flatten({map})"));
    }

    /// For a body that is not a map.
    fn mask_other_body(&mut self) {
        let [found, json] = ["found", "json"].map(|it| self.variable(it));
        self.add(format!(
            "set(log.body, String(log.body)) where (IsList(log.body) or IsInt(log.body) or IsDouble(log.body)) and IsMatch(log.body, {found})"
        ));
        let mask = format!("replace_pattern(log.body, {})", self.replacement());
        let Some(condition) = self.may_have_masked_number() else {
            return self.add(mask);
        };
        self.add(format!(
            "set({json}, true) where {condition} and ParseJSON(log.body) != nil"
        ));
        self.add(mask);
        // A masked number becomes `null`. The first replacement also adds one at the end.
        for (regex, with) in [(UP_TO_MASK, "$1 null"), (" null$", "")] {
            self.add(format!(
                r#"replace_pattern(log.body, {}, "{with}") where {json} == true"#,
                quoted(regex)
            ));
        }
    }

    /// A condition. `None` if no pattern matches a number.
    fn may_have_masked_number(&self) -> Option<String> {
        let patterns = self.sensitive.patterns.iter().enumerate();
        let numeric = patterns.filter(|(_, it)| {
            !it.is_credentials() && it.built_in().is_none_or(|it| it.has_check_digit)
        });
        let variables = numeric
            .map(|(index, _)| self.of_pattern(index))
            .chain(self.of_keys());
        let found = self.variable("found");
        match &Vec::from_iter(variables)[..] {
            [] => None,
            [only] => Some(format!("{found} != nil and {only} != nil")),
            _ => Some(format!("{found} != nil")),
        }
    }
}
