//! Writes the OTTL of the two `transform` processors: one masks matches, and one marks copies of records for counting.
//!
//! Each kind of record has two groups of statements. The first runs on every record: it joins the record's text, and marks
//! the record if a cheap screen matches. The second runs on marked records, and applies the full patterns to that text.
//!
//! To mask, it builds one regex of the matches as literals, and replaces that in each field. A large pattern is thus written
//! once for each kind of record, and not once for each field.

use super::built_in::{self, BuiltIn};
use super::{DEFAULT_RELEASE, FIRST_WITH_STRINGIFY, MASK, Pattern};
use crate::value::{Map, Value};

/// The attribute that carries a screen's result to the next group, which removes it. Groups do not share a cache.
const MARK: &str = r#""muster.suspect""#;

/// The attribute in which a copy lists the patterns that it matches, each as [`label`] writes it.
pub(super) const MATCHES: &str = r#""muster.matches""#;

/// OTTL has no loop. In a record with more card-like numbers than this, all are masked.
const LUHN_CHECKS_MAX: usize = 4;

/// A mask where JSON had a number as a key's value, alone or in an array. A map's values cannot be parsed one by one.
const MASKED_VALUE: &str =
    r#"("\s*:[\s\[]*(?:(?:"[^"]*"|[-\d.]+),\s*)*)[-\d.,\s*]*\*{4}[\d.]*(\s*[,\]}])"#;

/// In valid JSON, everything up to the next mask outside a string, or else up to the end.
const UP_TO_MASK: &str = r#"(?s)((?:[^"]|"(?:[^"\\]|\\.)*")*?)(?:-?[\d.]*\*{4}[\d.]*|$)"#;

/// The fields that one OTTL context edits.
struct Level {
    context: &'static str,
    texts: &'static [&'static str],
    /// The first one carries the mark.
    maps: &'static [&'static str],
}

const SCOPE: Level = Level {
    context: "scope",
    texts: &[
        "scope.name",
        "scope.version",
        "scope.schema_url",
        "resource.schema_url",
    ],
    maps: &["scope.attributes", "resource.attributes"],
};
/// Without the body, which can have any type.
const LOG: Level = Level {
    context: "log",
    texts: &["log.severity_text", "log.event_name"],
    maps: &["log.attributes"],
};
const SPAN: Level = Level {
    context: "span",
    texts: &["span.name", "span.status.message", "span.trace_state"],
    maps: &["span.attributes"],
};
const SPAN_EVENT: Level = Level {
    context: "spanevent",
    texts: &["spanevent.name"],
    maps: &["spanevent.attributes"],
};
const DATA_POINT: Level = Level {
    context: "datapoint",
    texts: &["metric.name", "metric.description", "metric.unit"],
    maps: &["datapoint.attributes", "metric.metadata"],
};
const EXEMPLAR: Level = Level {
    context: "exemplar",
    texts: &[],
    maps: &["exemplar.filtered_attributes"],
};

/// The settings of the masking processor, for collectors from release `oldest` on.
pub(super) fn masking(patterns: &[Pattern], oldest: (u64, u64)) -> Value {
    let writer = |level| Writer {
        level,
        patterns,
        oldest,
        statements: vec![],
    };
    settings(oldest, |record, part| {
        let levels = [&SCOPE, record].into_iter().chain(part);
        let groups = levels.flat_map(|it| [writer(it).screen(), writer(it).mask()]);
        Value::List(groups.collect())
    })
}

/// The settings of the processor that sets [`MATCHES`] on scopes, log records, spans and data points.
pub(super) fn marking(patterns: &[Pattern], oldest: (u64, u64)) -> Value {
    let writer = |level| Writer {
        level,
        patterns,
        oldest,
        statements: vec![],
    };
    settings(oldest, |record, part| {
        // Only whole records are counted, so a part marks its record.
        let levels = [(&SCOPE, &SCOPE), (record, record)].into_iter();
        let levels = levels.chain(part.map(|it| (it, record)));
        let groups = levels.flat_map(|(level, marked)| {
            [writer(level).screen(), writer(level).mark_matches(marked)]
        });
        Value::List(groups.collect())
    })
}

/// Stands for the pattern at this index in [`MATCHES`].
pub(super) fn label(index: usize) -> String {
    format!("<{index}>")
}

/// `groups` gets a signal's kind of record, and the parts that such a record has.
fn settings(
    oldest: (u64, u64),
    groups: impl Fn(&'static Level, Option<&'static Level>) -> Value,
) -> Value {
    let exemplars = (oldest >= DEFAULT_RELEASE).then_some(&EXEMPLAR);
    let settings = [
        // A statement that does not apply to a record fails, and an error message could quote the record.
        ("error_mode", "silent".into()),
        ("log_statements", groups(&LOG, None)),
        ("trace_statements", groups(&SPAN, Some(&SPAN_EVENT))),
        ("metric_statements", groups(&DATA_POINT, exemplars)),
    ];
    Value::Map(settings.map(|(key, value)| (key.to_owned(), value)).into())
}

fn group(level: &Level, conditions: Vec<String>, statements: Vec<String>) -> Value {
    // The collector reads `$$` as `$`, and would take a user's `${…}` for a reference.
    let list =
        |all: Vec<String>| Value::List(all.iter().map(|it| it.replace('$', "$$").into()).collect());
    let mut group = Map::from([
        ("context".to_owned(), level.context.into()),
        ("statements".to_owned(), list(statements)),
    ]);
    group.extend((!conditions.is_empty()).then(|| ("conditions".to_owned(), list(conditions))));
    Value::Map(group)
}

/// An OTTL string.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

/// Lets a custom regex that begins with `\b` match after `\n` or `%3D`, which end in a letter or digit. RE2 has no
/// lookbehind, so that escape is masked too.
fn after_escapes(regex: &str) -> String {
    match regex.strip_prefix(r"\b") {
        Some(rest) => format!(r"(?:\b|\\+[nrt]|%[[:xdigit:]]{{2}}){rest}"),
        None => regex.to_owned(),
    }
}

/// A map as text. Unlike its JSON, this also works with a NaN among the values. Form feeds are white space to a pattern.
fn pairs(map: &str) -> String {
    format!(r#"ToKeyValueString({map}, "\f", "\f\f")"#)
}

impl Level {
    fn mark(&self) -> String {
        format!("{}[{MARK}]", self.maps[0])
    }

    fn unmark(&self) -> String {
        format!("delete_key({}, {MARK})", self.maps[0])
    }

    /// All its fields as one text, after `first`.
    fn joined(&self, first: Option<String>) -> String {
        let texts = self.texts.iter().map(|it| (*it).to_owned());
        let all = first
            .into_iter()
            .chain(texts)
            .chain(self.maps.iter().map(|it| pairs(it)));
        format!(
            r#"Concat([{}], "\f\f")"#,
            all.collect::<Vec<_>>().join(", ")
        )
    }
}

/// Writes one group of statements.
struct Writer<'a> {
    level: &'static Level,
    patterns: &'a [Pattern],
    oldest: (u64, u64),
    statements: Vec<String>,
}

impl Writer<'_> {
    /// A variable that lasts for one record in this group.
    fn variable(&self, name: &str) -> String {
        format!("{}.cache[\"{name}\"]", self.level.context)
    }

    /// Adds a statement that runs if all the conditions hold.
    fn add(&mut self, statement: String, conditions: &[&str]) {
        self.statements.push(match conditions {
            [] => statement,
            all => format!("{statement} where {}", all.join(" and ")),
        });
    }

    fn replace(&mut self, text: &str, regex: &str, with: &str) {
        self.add(
            format!("replace_pattern({text}, {}, \"{with}\")", quoted(regex)),
            &[],
        );
    }

    fn built_in(&self) -> Vec<&'static BuiltIn> {
        self.patterns
            .iter()
            .filter_map(|it| built_in::named(&it.name))
            .collect()
    }

    fn custom(&self) -> Vec<String> {
        let all = self.patterns.iter().filter(|it| !it.regex.is_empty());
        all.map(|it| format!("(?:{})", after_escapes(&it.regex)))
            .collect()
    }

    fn join_text(&mut self) {
        let (level, text) = (self.level, self.variable("text"));
        let set = |first| format!("set({text}, {})", level.joined(first));
        if level.context == LOG.context {
            self.add(set(Some("log.body".to_owned())), &["not IsMap(log.body)"]);
            self.add(set(Some(pairs("log.body"))), &["IsMap(log.body)"]);
        } else {
            self.add(set(None), &[]);
        }
    }

    fn screen(mut self) -> Value {
        self.join_text();
        let text = self.variable("text");
        let matches = |regex: String| format!("IsMatch({text}, {})", quoted(&regex));
        let passes = |pattern: &BuiltIn| {
            let any = Vec::from_iter((pattern.screens)().into_iter().map(matches)).join(" or ");
            match pattern.second_screen {
                Some(second) => format!("(({any}) and {})", matches(second())),
                None => any,
            }
        };
        let built_in = self.built_in().into_iter().map(passes);
        let any =
            Vec::from_iter(built_in.chain(self.custom().into_iter().map(matches))).join(" or ");
        self.add(format!("set({}, true)", self.level.mark()), &[&any]);
        group(self.level, vec![], self.statements)
    }

    fn mark_matches(mut self, marked: &Level) -> Value {
        let (level, text, own) = (self.level, self.variable("text"), self.variable("own"));
        let matches = format!("{}[{MATCHES}]", marked.maps[0]);
        self.add(level.unmark(), &[]);
        self.join_text();
        let mark = |writer: &mut Self, index, text: &str, regex: &str| {
            let statement = format!(
                r#"set({matches}, Concat([{matches}, "{}"], ""))"#,
                label(index)
            );
            writer.add(statement, &[&format!("IsMatch({text}, {})", quoted(regex))]);
        };
        let patterns = self.patterns.iter().enumerate();
        for (index, custom) in patterns.clone().filter(|(_, it)| !it.regex.is_empty()) {
            mark(&mut self, index, &text, &after_escapes(&custom.regex));
        }
        for (index, pattern) in
            patterns.filter_map(|(at, it)| Some((at, built_in::named(&it.name)?)))
        {
            if pattern.has_check_digit {
                self.list_matches(pattern, &own);
                mark(&mut self, index, &own, r"\d");
            } else {
                self.rewrite(pattern, &own);
                mark(&mut self, index, &own, &(pattern.finds)());
            }
        }
        group(
            level,
            vec![format!("{} != nil", level.mark())],
            self.statements,
        )
    }

    /// Sets the variable `own` to the record's text as the pattern rewrites it.
    fn rewrite(&mut self, pattern: &BuiltIn, own: &str) {
        self.add(format!("set({own}, {})", self.variable("text")), &[]);
        for (regex, with) in (pattern.rewrites)() {
            self.replace(own, &regex, with);
        }
    }

    /// Sets the variable `own` to the pattern's matches, one on each line.
    fn list_matches(&mut self, pattern: &BuiltIn, own: &str) {
        self.rewrite(pattern, own);
        let others = format!("(?s).*?(?:{})|.+", (pattern.finds)());
        self.replace(own, &others, r"$1$2\n");
        if pattern.has_check_digit {
            self.keep_valid_numbers(own);
        }
    }

    fn mask(mut self) -> Value {
        let (level, found) = (self.level, self.variable("found"));
        self.add(level.unmark(), &[]);
        self.join_text();
        self.collect_matches();
        // Each use of `found` compiles it, so conditions skip what they can.
        for text in level.texts {
            let statement = format!(r#"replace_pattern({text}, {found}, "{MASK}")"#);
            self.add(statement, &[&format!(r#"{text} != """#)]);
        }
        for map in level.maps {
            self.mask_map(map, &[]);
        }
        if level.context == LOG.context {
            self.mask_body();
        }
        group(
            level,
            vec![format!("{} != nil", level.mark())],
            self.statements,
        )
    }

    /// Sets `found` to a regex of everything to mask. Without a match it stays unset, and the statements that use it fail.
    fn collect_matches(&mut self) {
        let [list, found] = ["list", "found"].map(|it| self.variable(it));
        let mut lists = vec![];
        for pattern in self.built_in() {
            let own = self.variable(pattern.name);
            self.list_matches(pattern, &own);
            lists.push(own);
        }
        lists.push(quoted(""));
        self.add(
            format!(r#"set({list}, Concat([{}], "\n"))"#, lists.join(", ")),
            &[],
        );
        self.replace(&list, "[[:punct:]]", r"\\$0");
        // The forms that a match has once a nested value is JSON, and those of a card's separators.
        self.replace(&list, r"\\&", r"(?:&|\\\\u0026)");
        self.replace(&list, " ", r"(?:[\\x20-]|%20)");
        // The first alternative wins, so a match must come before those that it begins with. This gives `[b a]`.
        let sorted = format!(r#"Format("%v", [Sort(Split({list}, "\n"), "desc")])"#);
        self.add(format!("set({list}, {sorted})"), &[]);
        self.replace(&list, r"^\[\s*|\s*\]$", "");
        self.replace(&list, r"\s+", "|");
        if !self.custom().is_empty() {
            let custom = quoted(&self.custom().join("|"));
            self.add(
                format!(r#"set({list}, Concat([{list}, {custom}], "|"))"#),
                &[],
            );
            self.replace(&list, r"^\|", "");
        }
        self.add(
            format!(r#"set({found}, Concat(["(?:", {list}, ")"], ""))"#),
            &[&format!(r#"{list} != """#)],
        );
    }

    fn keep_valid_numbers(&mut self, list: &str) {
        let numbers = self.variable("numbers");
        // `IsValidLuhn` accepts spaces only.
        self.replace(list, "-", " ");
        self.add(format!(r#"set({numbers}, Split({list}, "\n"))"#), &[]);
        let too_many = quoted(&format!(r"(.+\n){{{}}}", LUHN_CHECKS_MAX + 1));
        self.add(
            format!(r#"set({list}, "")"#),
            &[&format!("not IsMatch({list}, {too_many})")],
        );
        for at in 0..LUHN_CHECKS_MAX {
            let keep = format!(r#"set({list}, Concat([{list}, {numbers}[{at}]], "\n"))"#);
            self.add(keep, &[&format!("IsValidLuhn({numbers}[{at}])")]);
        }
    }

    /// OTTL edits only a map's own strings. Any other value with a match must first become a string, as JSON.
    fn mask_map(&mut self, map: &str, conditions: &[&str]) {
        let [found, left, key] = ["found", "left", "key"].map(|it| self.variable(it));
        let mask = |part| format!(r#"replace_all_patterns({map}, "{part}", {found}, "{MASK}")"#);
        let (has_match, is_left) = (
            format!("IsMatch({}, {found})", pairs(map)),
            format!("{left} == true"),
        );
        self.add(mask("value"), conditions);
        self.add(format!("set({left}, {has_match})"), conditions);
        self.add(mask("key"), &[&is_left]);
        // Values are converted one by one at first, so that the others keep their types.
        let alone = if self.oldest >= FIRST_WITH_STRINGIFY {
            1
        } else {
            2
        };
        for _ in 0..alone {
            let entry = format!(r#"Concat(["(?:^|\f\f)(?P<key>[^\f]+)\f[^\f]*", {found}], "")"#);
            self.add(
                format!(
                    r#"set({key}, ExtractPatterns({}, {entry})["key"])"#,
                    pairs(map)
                ),
                &[&is_left],
            );
            let value = format!("{map}[{key}]");
            self.add(
                format!("set({value}, String({value}))"),
                &[&is_left, &format!("{value} != nil")],
            );
            self.add(mask("value"), &[&is_left]);
        }
        if self.oldest >= FIRST_WITH_STRINGIFY {
            self.add(format!("stringify_all({map})"), &[&is_left, &has_match]);
        } else {
            self.add(format!("flatten({map})"), &[&is_left, &has_match]);
            self.add(mask("key"), &[&is_left]);
        }
        self.add(mask("value"), &[&is_left]);
        if self.can_mask_numbers() {
            let repair = format!(
                r#"replace_all_patterns({map}, "value", {}, "$1 null$2")"#,
                quoted(MASKED_VALUE)
            );
            self.add(
                repair,
                &[conditions, &[&format!("{found} != nil")]].concat(),
            );
        }
    }

    fn mask_body(&mut self) {
        let [found, json] = ["found", "json"].map(|it| self.variable(it));
        self.mask_map("log.body", &["IsMap(log.body)"]);
        let has_match = format!("IsMatch(log.body, {found})");
        self.add(
            "set(log.body, String(log.body))".to_owned(),
            &["not IsString(log.body)", "not IsMap(log.body)", &has_match],
        );
        let repairs = self.can_mask_numbers();
        if repairs {
            let conditions = [&*format!("{found} != nil"), "ParseJSON(log.body) != nil"];
            self.add(format!("set({json}, true)"), &conditions);
        }
        self.add(
            format!(r#"replace_pattern(log.body, {found}, "{MASK}")"#),
            &[],
        );
        // A masked number becomes `null`. The first replacement also adds one at the end.
        for (regex, with) in [(UP_TO_MASK, "$1 null"), (" null$", "")]
            .into_iter()
            .filter(|_| repairs)
        {
            let statement = format!(r#"replace_pattern(log.body, {}, "{with}")"#, quoted(regex));
            self.add(statement, &[&format!("{json} == true")]);
        }
    }

    fn can_mask_numbers(&self) -> bool {
        self.built_in().iter().any(|it| it.has_check_digit) || !self.custom().is_empty()
    }
}
