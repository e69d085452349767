//! Writes the OTTL of the masking `transform` processor.
//!
//! Each kind of record has two groups of statements. The first runs on every record: it joins the record's text, and marks
//! the record if a cheap screen matches. The second runs on marked records: it collects the matches from that text, builds
//! one regex of them as literals, and replaces that in each field. A large pattern is thus written once for each kind of
//! record, and not once for each field.

use super::built_in::{self, BuiltIn, SEPARATORS};
use super::{DEFAULT_RELEASE, FIRST_WITH_STRINGIFY, MASK, Pattern};
use crate::value::{Map, Value};

/// The attribute that carries a screen's result to the next group, which removes it. Groups do not share a cache.
const MARK: &str = r#""muster.suspect""#;

/// OTTL has no loop. In a record with more card-like numbers than this, all are masked.
const LUHN_CHECKS_MAX: usize = 4;

/// A mask where JSON had a number, alone or in an array.
const MASKED_NUMBER: &str = r#"(":[\s\[]*)[-\d.,\s*]*\*{4}[\d.]*"#;

/// The fields that one OTTL context edits.
struct Level {
    context: &'static str,
    texts: &'static [&'static str],
    /// The first one carries the mark.
    maps: &'static [&'static str],
}

/// Screened once for all its records, and masked along with the first of them.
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

/// The processor's settings, for collectors from release `oldest` on.
pub(super) fn transform(patterns: &[Pattern], oldest: (u64, u64)) -> Value {
    let writer = |level| Writer {
        level,
        patterns,
        oldest,
        statements: vec![],
    };
    let groups = |record: &'static Level, part: Option<&'static Level>| {
        let mut all = vec![
            writer(&SCOPE).screen(),
            writer(record).screen(),
            writer(record).mask(true),
        ];
        all.extend(
            part.into_iter()
                .flat_map(|it| [writer(it).screen(), writer(it).mask(false)]),
        );
        // A scope without records still has its mark.
        all.push(group(&SCOPE, vec![], vec![SCOPE.unmark()]));
        Value::List(all)
    };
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
        all.map(|it| format!("(?:{})", it.regex)).collect()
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
        let screens = self
            .built_in()
            .into_iter()
            .flat_map(|it| (it.screens)())
            .chain(self.custom());
        let matches =
            screens.map(|it| format!("IsMatch({}, {})", self.variable("text"), quoted(&it)));
        let any = matches.collect::<Vec<_>>().join(" or ");
        self.add(format!("set({}, true)", self.level.mark()), &[&any]);
        group(self.level, vec![], self.statements)
    }

    fn mask(mut self, with_scope: bool) -> Value {
        let (level, text, scope) = (self.level, self.variable("text"), self.variable("scope"));
        let mut conditions = vec![format!("{} != nil", level.mark())];
        let has_scope = format!("{scope} != nil");
        self.add(level.unmark(), &[]);
        self.join_text();
        if with_scope {
            let is_marked = format!("{} != nil", SCOPE.mark());
            self.add(format!("set({scope}, true)"), &[&is_marked]);
            self.add(SCOPE.unmark(), &[]);
            self.add(
                format!("set({text}, {})", SCOPE.joined(Some(text.clone()))),
                &[&has_scope],
            );
            conditions.push(is_marked);
        }
        self.collect_matches();
        self.mask_fields(level, &[]);
        if level.context == LOG.context {
            self.mask_body();
        }
        if with_scope {
            self.mask_fields(&SCOPE, &[&has_scope]);
        }
        group(level, conditions, self.statements)
    }

    /// Sets `found` to a regex of everything to mask. Without a match it stays unset, and the statements that use it fail.
    fn collect_matches(&mut self) {
        let [text, list, found] = ["text", "list", "found"].map(|it| self.variable(it));
        let mut lists = vec![];
        if !self.built_in().is_empty() {
            self.replace(&text, SEPARATORS, r"\n");
        }
        for pattern in self.built_in() {
            // One match on each line.
            let own = self.variable(pattern.name);
            self.add(format!("set({own}, {text})"), &[]);
            self.replace(&own, &pattern.look_alikes.join("|"), r"\n");
            self.replace(
                &own,
                &format!("(?s).*?(?:{})|.+", (pattern.finds)()),
                r"$1$2\n",
            );
            if pattern.has_check_digit {
                self.keep_valid_numbers(&own);
            }
            lists.push(own);
        }
        self.add(
            format!(
                r#"set({list}, Concat([{}], "\n"))"#,
                [&lists[..], &[quoted("")]].concat().join(", ")
            ),
            &[],
        );
        self.replace(&list, "[[:punct:]]", r"\\$0");
        self.replace(&list, " ", "[ -]");
        if !self.custom().is_empty() {
            let custom = quoted(&self.custom().join("|"));
            self.add(
                format!(r#"set({list}, Concat([{list}, {custom}], "\n"))"#),
                &[],
            );
        }
        self.replace(&list, r"^\n+|\n+$", "");
        self.replace(&list, r"\n+", "|");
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

    /// Each use of `found` compiles it, so the conditions skip what they can.
    fn mask_fields(&mut self, level: &Level, conditions: &[&str]) {
        let found = self.variable("found");
        for text in level.texts {
            let is_set = format!(r#"{text} != """#);
            let statement = format!(r#"replace_pattern({text}, {found}, "{MASK}")"#);
            self.add(statement, &[conditions, &[&is_set]].concat());
        }
        for map in level.maps {
            self.mask_map(map, conditions);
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
        self.repair_json(
            format!(r#"replace_all_patterns({map}, "value""#),
            conditions,
        );
    }

    fn mask_body(&mut self) {
        let found = self.variable("found");
        self.mask_map("log.body", &["IsMap(log.body)"]);
        let has_match = format!("IsMatch(log.body, {found})");
        self.add(
            "set(log.body, String(log.body))".to_owned(),
            &["not IsString(log.body)", "not IsMap(log.body)", &has_match],
        );
        self.add(
            format!(r#"replace_pattern(log.body, {found}, "{MASK}")"#),
            &[],
        );
        self.repair_json("replace_pattern(log.body".to_owned(), &[]);
    }

    /// Turns a masked JSON number into `null`. `call` is a statement up to its regex.
    fn repair_json(&mut self, call: String, conditions: &[&str]) {
        if self.built_in().iter().any(|it| it.has_check_digit) || !self.custom().is_empty() {
            let has_found = format!("{} != nil", self.variable("found"));
            let statement = format!(r#"{call}, {}, "$1 null")"#, quoted(MASKED_NUMBER));
            self.add(statement, &[conditions, &[&has_found]].concat());
        }
    }
}
