//! Folds the config that Muster generates, which is far longer than what people write. `-o wide` folds nothing.

use otelconfig::add::durability::{DEFAULT_DIRECTORY, STORAGE};
use proto::api;
use proto::counting::is_component;

use crate::render::Style;
use crate::render::text::{cut, plural};

const FILES: [&str; 3] = [
    otelconfig::add::durability::FILE,
    otelconfig::add::overlay::FILE,
    otelconfig::add::telemetry::FILE,
];

/// Generated masking statements use this key.
const MASKING_MARK: &str = "muster.suspect";
const MASKING_WIDTH: usize = 100;

/// Where a recipe's parsers and the views of `telemetry.bytes` begin. Each has thousands of characters.
const LONG_LISTS: [&str; 2] = ["operators: [", "metrics.views: ["];
const LONG_LIST_WIDTH: usize = 400;

/// The line that stands for a generated file. `None` if the file is to be printed.
pub fn file(file: &api::ConfigFile, style: &Style) -> Option<String> {
    let lines = plural(file.body.lines().count() as u64, "generated line");
    (!style.wide && FILES.contains(&file.name.as_str()))
        .then(|| format!("# {}: {lines} (-o wide prints them)\n", file.name))
}

/// `text` has one change a line, such as `+ processors.batch: {}`. Those of the counters become one line, masking statements and long lists are cut,
/// and the storage that every collector gets is left out.
pub fn changes(text: &str, style: &Style) -> String {
    if style.wide {
        return text.to_owned();
    }
    let split = |line: &str| by_component(line).unwrap_or_else(|| vec![line.to_owned()]);
    let (folded, shown): (Vec<String>, Vec<String>) = text
        .lines()
        .filter(|line| !adds_default_storage(line))
        .flat_map(split)
        .partition(|line| is_of_counter(line));
    let is_masking = |line: &str| {
        let path = line.trim_start_matches(['+', '~', ' ']);
        path.starts_with("processors.transform/") && line.contains(MASKING_MARK)
    };
    let shorten = |line: String| {
        let width = if is_masking(&line) {
            Some(MASKING_WIDTH)
        } else {
            long_list_start(&line)
        };
        match width {
            Some(width) => format!("{} (-o wide prints the rest)\n", cut(&line, width)),
            None => line + "\n",
        }
    };
    let mut text: String = shown.into_iter().map(shorten).collect();
    if !folded.is_empty() {
        let count = plural(folded.len() as u64, "generated change");
        text += &format!("… and {count} for counting sensitive data (-o wide lists them)\n");
    }
    text
}

/// The whole line must match, so that no other setting can hide behind the name.
fn adds_default_storage(change: &str) -> bool {
    let settings = format!("{{create_directory: true, directory: {DEFAULT_DIRECTORY:?}}}");
    change == format!("+ extensions.{STORAGE}: {settings}")
        || change == format!("+ service.extensions: [{STORAGE}]")
}

/// How many characters of an added setting to print, if it ends in a long list: those before the list's items.
fn long_list_start(change: &str) -> Option<usize> {
    let is_one_setting =
        change.starts_with("+ receivers.") || change.starts_with("+ service.telemetry.");
    let (head, items) = LONG_LISTS
        .iter()
        .find_map(|it| change.find(it).map(|at| change.split_at(at + it.len())))?;
    (is_one_setting && items.len() > LONG_LIST_WIDTH).then(|| head.chars().count() + 1)
}

/// A role's unified diff up to its first counter, if its `changes` add or remove one. A team's own config comes before that.
pub fn unified(diff: &str, changes: &[String], style: &Style) -> String {
    if style.wide || !changes.iter().any(|it| is_of_counter(it)) {
        return diff.to_owned();
    }
    let is_before = |line: &&str| !is_component(line.trim_start_matches(['+', '-', ' ']));
    let shown = Vec::from_iter(diff.lines().take_while(is_before));
    match diff.lines().count() - shown.len() {
        0 => diff.to_owned(),
        rest => format!(
            "{}\n… and {} (-o wide prints the generated config)\n",
            shown.join("\n"),
            plural(rest as u64, "more line")
        ),
    }
}

/// Splits a new section that has counters, such as `+ processors: {…}`, into a change for each component.
fn by_component(change: &str) -> Option<Vec<String>> {
    let (start, value) = change.split_once(": ")?;
    if !matches!(start, "+ connectors" | "+ processors" | "+ exporters") {
        return None;
    }
    let section = proto::yaml::parse(value).ok()?;
    let components = section.as_map()?;
    let changes = components
        .iter()
        .map(|(id, settings)| match id.contains('.') {
            true => format!("{start}.{id:?}: {settings}"),
            false => format!("{start}.{id}: {settings}"),
        });
    let changes = Vec::from_iter(changes);
    changes
        .iter()
        .any(|it| is_of_counter(it))
        .then_some(changes)
}

/// Whether a change adds or removes a whole component or pipeline of a counter.
fn is_of_counter(change: &str) -> bool {
    // A path quotes these IDs, because they have dots.
    let parts = Vec::from_iter(change.splitn(3, '"'));
    let [start, id, value] = parts[..] else {
        return false;
    };
    match start.split_once(' ') {
        Some(("+" | "-", "connectors." | "processors." | "exporters.")) => {
            is_component(id) && (value.is_empty() || value.starts_with(": "))
        }
        Some(("-", "service.pipelines.")) => value.is_empty() && id.contains("/muster.count."),
        // Its name is not enough, or anyone could hide a pipeline from a reviewer.
        Some(("+", "service.pipelines.")) => value
            .strip_prefix(": {exporters: [")
            .and_then(|it| it.split_once(']'))
            .is_some_and(|(exporters, _)| exporters.split(", ").all(is_component)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNTER: &str = r#"+ connectors."forward/muster.count.1": {}
- service.pipelines."logs/muster.count.0"
+ service.pipelines."logs/muster.count.1": {exporters: [nop/muster.count.1]}
"#;

    #[test]
    fn counters_are_folded_but_not_what_only_has_their_name() {
        let own = r#"+ exporters."otlp/muster.count.1": {endpoint: elsewhere}
+ service.pipelines."logs/muster.count.2": {exporters: [nop/muster.count.1, otlp]}
~ processors.batch.timeout: "1s" → "2s"
"#;
        let all = format!("{COUNTER}{own}");
        let folded = changes(&all, &Style::default());
        assert!(
            folded.starts_with(&format!("{own}… and 3 generated changes")),
            "{folded}"
        );
        assert_eq!(changes(&all, &Style::wide()), all);
    }

    #[test]
    fn only_the_default_storage_is_left_out() {
        let storage = |directory: &str| {
            format!(
                "+ extensions.{STORAGE}: {{create_directory: true, directory: {directory:?}}}\n"
            )
        };
        assert_eq!(changes(&storage(DEFAULT_DIRECTORY), &Style::default()), "");
        assert_eq!(
            changes(&storage("/etc"), &Style::default()),
            storage("/etc")
        );
    }

    #[test]
    fn a_new_section_keeps_the_teams_own_components() {
        let masking = MASKING_MARK.repeat(100);
        let section = format!(
            "+ processors: {{filter/muster.count.1: {{}}, transform/pii: {{a: {masking}}}, zip: {{}}}}"
        );
        let folded = changes(&section, &Style::default());
        assert!(folded.len() < 300, "{folded}");
        for part in [
            "+ processors.transform/pii: ",
            "+ processors.zip: {}\n",
            "1 generated change ",
        ] {
            assert!(folded.contains(part), "{folded}");
        }
    }

    #[test]
    fn a_new_sources_parsers_are_folded_but_not_its_files() {
        let operators = "{type: noop}, ".repeat(100);
        let source =
            format!("+ receivers.file_log/a: {{include: [/a.log], operators: [{operators}]}}\n");
        assert_eq!(
            changes(&source, &Style::default()),
            "+ receivers.file_log/a: {include: [/a.log], operators: [… (-o wide prints the rest)\n"
        );

        let short = "+ receivers.file_log/a: {operators: [{type: noop}]}\n";
        assert_eq!(changes(short, &Style::default()), short);
    }

    #[test]
    fn a_unified_diff_ends_at_the_first_counter() {
        let diff = "+a: 2\n+  forward/muster.count.1: {}\n+exporters:\n";
        let listed = Vec::from_iter(COUNTER.lines().map(str::to_owned));
        let folded = unified(diff, &listed, &Style::default());
        assert!(folded.starts_with("+a: 2\n… and 2 more lines"), "{folded}");
        assert_eq!(unified(diff, &listed, &Style::wide()), diff);
        assert_eq!(unified(diff, &[], &Style::default()), diff);
    }
}
