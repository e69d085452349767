//! The statements that find matches in a scratch copy of a record's text.

use super::group::{Group, LOG, Level, is_match, pairs, quoted};
use super::{MATCHES, label};
use crate::add::sensitive::built_in::{BuiltIn, ENCODED_SPACE};
use crate::add::sensitive::keys::Names;
use crate::add::sensitive::{Pattern, credentials, parameters};

/// The attribute that carries the screens' variables to the next group, which removes it. Groups do not share a cache.
pub(super) const SCREENED: &str = r#""muster.suspect""#;

/// OTTL has no loop, so further card-like numbers in one record are masked unchecked.
const LUHN_CHECKS_MAX: usize = 4;

/// Lets a custom regex that begins with `\b` match after `\n` or `%3D`, which end in a letter or digit. RE2 has no
/// lookbehind, so that escape is masked too.
fn after_escapes(regex: &str) -> String {
    match regex.strip_prefix(r"\b") {
        Some(rest) => format!(r"(?:\b|\\+[nrt]|%[[:xdigit:]]{{2}}){rest}"),
        None => regex.to_owned(),
    }
}

impl Group<'_> {
    /// It is set if the screen of the pattern at this index has passed.
    pub(super) fn of_pattern(&self, index: usize) -> String {
        self.variable(&index.to_string())
    }

    /// As [`Self::of_pattern`], for the names of `keys` and `credentials`. They share their statements, which are long.
    pub(super) fn of_keys(&self) -> Option<String> {
        let index = self.sensitive.patterns.len();
        self.sensitive
            .masked_names()
            .map(|_| self.of_pattern(index))
    }

    pub(super) fn screen(&mut self) {
        let (sensitive, text) = (self.sensitive, self.variable("text"));
        self.join_fields(&text);
        if !sensitive.rules.allowed_keys.is_empty() {
            for regex in Names::of(&sensitive.rules.allowed_keys).whole_values() {
                self.replace(&text, &regex, "$1");
            }
        }
        for (index, pattern) in sensitive.patterns.iter().enumerate() {
            self.screen_pattern(pattern, &self.of_pattern(index), &text);
        }
        if let Some((own, names)) = self.of_keys().zip(sensitive.masked_names()) {
            // A regex that ignores case has no literal prefix.
            self.add(format!("set({text}, ToLowerCase({text}))"));
            let any = any_match(&text, &names.screens());
            let named = is_match(&text, &names.before_sign());
            self.add(format!("set({own}, {text}) where ({any}) and {named}"));
        }
        let (map, cache) = (self.level.maps[0], self.cache());
        self.add(format!(
            "set({map}[{SCREENED}], {cache}) where Len({cache}) > 1"
        ));
    }

    fn join_fields(&mut self, text: &str) {
        let level = self.level;
        let mut fields = Vec::from_iter(level.texts.iter().map(|it| (*it).to_owned()));
        // Every entry of a map must follow a delimiter.
        if fields.is_empty() {
            fields.push(quoted(""));
        }
        fields.extend(level.maps.iter().map(|it| pairs(it)));
        let set = |more: &str| {
            format!(
                r#"set({text}, Concat([{}{more}], "\f\f"))"#,
                fields.join(", ")
            )
        };
        if level.context == LOG.context {
            // `IsMap` builds an error for any other type, which is slow.
            self.add(set(", log.body") + " where IsString(log.body) or not IsMap(log.body)");
            self.add(set(&format!(", {}", pairs("log.body"))) + &format!(" where {text} == nil"));
        } else {
            self.add(set(""));
        }
    }

    fn screen_pattern(&mut self, pattern: &Pattern, own: &str, text: &str) {
        if pattern.is_credentials() {
            let any = any_match(text, &credentials::FORM_SCREENS.map(str::to_owned));
            return self.add(format!("set({own}, {text}) where {any}"));
        }
        let Some(built_in) = pattern.built_in() else {
            let matches = is_match(text, &after_escapes(&pattern.regex));
            return self.add(format!("set({own}, true) where {matches}"));
        };

        let mut any = any_match(text, &(built_in.screens)());
        if built_in.has_parameters {
            let value = any_match(text, &parameters::value_screens());
            let name = any_match(text, &parameters::name_screens());
            let field = any_match(text, &parameters::field_screens());
            any += &format!(" or {field} or ({value}) and ({name})");
        }

        self.add(match built_in.second_screen {
            Some(second) => format!(
                "set({own}, {text}) where ({any}) and {}",
                is_match(text, &second())
            ),
            None => format!("set({own}, {text}) where {any}"),
        });
    }

    /// Limits the group to records that passed a screen, and takes over the screens' variables.
    pub(super) fn take_screened(&mut self) {
        let map = self.level.maps[0];
        self.condition = Some(format!("{map}[{SCREENED}] != nil"));
        self.add(format!("set({}, {map}[{SCREENED}])", self.cache()));
        self.add(format!("delete_key({map}, {SCREENED})"));
    }

    /// Only whole records are counted, so a span's event marks its span.
    pub(super) fn mark_matches(&mut self, record: &Level) {
        let matches = format!("{}[{MATCHES}]", record.maps[0]);
        let sensitive = self.sensitive;
        if let Some((own, names)) = self.of_keys().zip(sensitive.masked_names()) {
            let (cache, index) = (self.cache(), sensitive.patterns.len());
            let regex = quoted(&names.unmasked());
            self.add(format!(
                r#"delete_key({cache}, "{index}") where IsMatch({own}, {regex}) == false"#
            ));
        }

        for index in 0..sensitive.names().count() {
            let own = self.of_pattern(index);
            let pattern = sensitive.patterns.get(index);
            let condition = match (pattern, pattern.and_then(Pattern::built_in)) {
                (_, Some(built_in)) => self.has_match(built_in, &own),
                (Some(it), _) if it.is_credentials() => self.has_credential(&own),
                (Some(_), _) => format!("{own} != nil"),
                (None, _) => self.has_key(&own, &matches),
            };
            let label = label(index);
            self.add(format!(
                r#"set({matches}, Concat([{matches}, "{label}"], "")) where {condition}"#
            ));
        }
    }

    /// A condition. If there are `keys` too, the shared variable does not say whose name matched.
    fn has_credential(&self, own: &str) -> String {
        let named = self.of_pattern(self.sensitive.patterns.len());
        let names = Names {
            globs: &[],
            has_credentials: true,
        };
        let by_name = match self.sensitive.rules.keys.is_empty() {
            true => format!("{named} != nil"),
            false => is_match(&named, &names.before_value()),
        };
        format!("{} or {by_name}", is_match(own, &credentials::by_form()))
    }

    /// A condition. `keys` comes last, and takes a match by name that no pattern has claimed, so that the total stays exact.
    fn has_key(&self, named: &str, matches: &str) -> String {
        if !self.sensitive.has_built_in(credentials::NAME) {
            return format!("{named} != nil");
        }
        let names = Names::of(&self.sensitive.rules.keys);
        let is_own = is_match(named, &names.before_value());
        format!("{named} != nil and ({matches} == nil or {is_own})")
    }

    /// Returns a condition, after adding the statements that it depends on.
    fn has_match(&mut self, pattern: &BuiltIn, own: &str) -> String {
        if !pattern.has_check_digit && self.sensitive.rules.allowed_values.is_empty() {
            self.rewrite(pattern, own);
            return is_match(own, &pattern.search().0);
        }
        self.list_matches(pattern, own);
        if !pattern.has_check_digit {
            return is_match(own, r"\S");
        }
        let checks = (0..LUHN_CHECKS_MAX).map(|at| format!("IsValidLuhn({own}[{at}]) == true or "));
        format!(
            r#"{}{own}[{LUHN_CHECKS_MAX}] > """#,
            String::from_iter(checks)
        )
    }

    fn rewrite(&mut self, pattern: &BuiltIn, own: &str) {
        for (regex, with) in (pattern.rewrites)() {
            self.replace(own, &regex, with);
        }
    }

    /// Reduces the text in `own` to the pattern's matches: as lines, or as a list if they have a check digit.
    fn list_matches(&mut self, pattern: &BuiltIn, own: &str) {
        self.rewrite(pattern, own);
        let (regex, value) = pattern.search();
        let others = format!("(?s).*?(?:{regex})|.+");
        self.replace(own, &others, &format!(r"{value}\n"));
        self.remove_allowed(own);
        if pattern.has_check_digit {
            // `IsValidLuhn` accepts spaces only.
            self.replace(own, "-", " ");
            self.add(format!(r#"set({own}, Split({own}, "\n"))"#));
        }
    }

    /// Each line becomes an entry of a map first, because a regex such as `[^@]+@a\.org` could span lines.
    fn remove_allowed(&mut self, own: &str) {
        let allowed = self.sensitive.rules.allowed_values.join(")|(?:");
        if allowed.is_empty() {
            return;
        }
        let allowed = quoted(&format!("^(?:(?:{allowed}))$"));
        let lines = self.variable("lines");
        self.add(format!("set({lines}, {{}})"));
        self.add(format!(r#"set({lines}["a"], Split({own}, "\n"))"#));
        self.add(format!("flatten({lines})"));
        self.add(format!(
            r#"replace_all_patterns({lines}, "value", {allowed}, "")"#
        ));
        self.add(format!(
            r#"set({own}, ToKeyValueString({lines}, "\f", "\n")) where {own} != nil"#
        ));
        self.replace(own, r"a\.\d+\f\n?", "");
    }

    /// Sets `found` to a regex of everything to mask. Without a match it stays unset.
    pub(super) fn collect_matches(&mut self, found: &str) {
        let (sensitive, list) = (self.sensitive, self.variable("list"));
        let (mut lists, mut regexes) = (vec![], vec![]);
        for (index, pattern) in sensitive.patterns.iter().enumerate() {
            let own = self.of_pattern(index);
            let Some(built_in) = pattern.built_in() else {
                let regex = match pattern.is_credentials() {
                    true => credentials::by_form(),
                    false => after_escapes(&pattern.regex),
                };
                regexes.push((own, regex));
                continue;
            };
            self.list_matches(built_in, &own);
            for at in (0..LUHN_CHECKS_MAX).filter(|_| built_in.has_check_digit) {
                self.add(format!(
                    r#"set({own}[{at}], "") where IsValidLuhn({own}[{at}]) == false"#
                ));
            }
            lists.push(own);
        }
        let by_name = sensitive.masked_names().map(Names::in_text);
        regexes.extend(self.of_keys().zip(by_name));
        self.join_literals(&list, &lists);
        for (own, regex) in &regexes {
            let regex = quoted(&format!("(?:{regex})"));
            self.add(format!(
                r#"set({list}, Concat([{list}, {regex}], "|")) where {own} != nil"#
            ));
        }
        if !regexes.is_empty() {
            self.replace(&list, r"^\|", "");
        }
        self.add(format!(r#"set({found}, {list}) where {list} != """#));
    }

    /// Sets `list` to an alternation of the matches in these variables.
    fn join_literals(&mut self, list: &str, variables: &[String]) {
        if variables.is_empty() {
            return self.add(format!(r#"set({list}, "")"#));
        }
        self.add(format!(
            r#"set({list}, Concat([{}], "\n"))"#,
            variables.join(", ")
        ));
        // What `Concat` writes for an unset variable, and for a list.
        self.replace(list, r#"<nil>|[\[\]",]"#, r"\n");
        self.replace(list, "[[:punct:]]", r"\\$0");

        // Only a card has spaces. Other overlays keep their released text, so that they need no refresh.
        let space = match self.sensitive.has_built_in("card") {
            true => ENCODED_SPACE,
            false => "%20",
        };
        // A card's separators, and what JSON escapes in a nested value. Go reads a byte that is not UTF-8 as U+FFFD.
        self.replace(
            list,
            r" |\\&|\x{FFFD}",
            &format!(r"(?:[\\x20&\\x{{FFFD}}-]|{space}|\\\\u0026|\\\\ufffd)"),
        );
        // The first alternative wins, so a match must come before those that it begins with. This gives `[b a]`.
        self.add(format!(
            r#"set({list}, Format("%v", [Sort(Split({list}, "\n"), "desc")]))"#
        ));
        self.replace(list, r"^\[\s*|\s*\]$", "");
        self.replace(list, r"\s+", "|");
    }
}

fn any_match(text: &str, regexes: &[String]) -> String {
    Vec::from_iter(regexes.iter().map(|it| is_match(text, it))).join(" or ")
}
