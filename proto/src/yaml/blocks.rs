//! Parses a large component once, however many configs contain it.
//!
//! Generated masking is about 100 KB, and the same in every role. Each large entry of a top-level section is therefore parsed
//! by itself and cached, and the rest of the text is parsed with placeholders.

use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;

use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::memo::Memo;

use super::{DEPTH_MAX, Limits, Node, STORED, TEXT_BYTES_MAX, options, parse_whole, single};

const TEXT_BYTES_MIN: usize = 16 << 10;
const BLOCK_BYTES_MIN: usize = 128;
/// A block with shorter values is not cached, because its tree would be many times its size.
const BYTES_PER_NODE_MIN: usize = 8;
const PLACEHOLDER: &str = "muster-block-";

/// A key with its value.
type Entry = Arc<(String, Value)>;

static BLOCKS: Memo<Option<Entry>, Arc<str>> = Memo::new(4 << 20);

struct Block<'t> {
    section: &'t str,
    indent: &'t str,
    bytes: Range<usize>,
}

/// `None` if the text must be parsed as a whole: it is small or invalid, or one part could change the meaning of another.
pub(super) fn parse(text: &str, limits: Limits) -> Option<Value> {
    if !(TEXT_BYTES_MIN..=TEXT_BYTES_MAX).contains(&text.len()) || text.contains('\r') {
        return None;
    }
    let (mut rest, mut copied, mut entries) = (String::new(), 0, Vec::new());
    for Block {
        section,
        indent,
        bytes,
    } in blocks(text)
    {
        let block = &text[bytes.clone()];
        let Some(entry) = BLOCKS.of_text(block, parse_block) else {
            continue;
        };
        let placeholder = format!("{PLACEHOLDER}{}", entries.len());
        rest.push_str(&text[copied..bytes.start]);
        // This is a list only in a block mapping, and not inside quotes or braces.
        writeln!(rest, "{indent}{placeholder}:\n{indent}- 0").ok()?;
        entries.push((section, placeholder, entry));
        copied = bytes.end;
    }
    rest.push_str(&text[copied..]);
    if entries.is_empty()
        || rest.matches(PLACEHOLDER).count() != entries.len()
        || may_reach_into_blocks(&rest)
    {
        return None;
    }
    let Value::Map(mut sections) = parse_rest(&rest, limits)? else {
        return None;
    };
    for (section, placeholder, entry) in entries {
        let Value::Map(section) = sections.get_mut(section)? else {
            return None;
        };
        let (key, value) = Arc::unwrap_or_clone(entry);
        if section.remove(&placeholder)?.as_list()? != [Value::Int(0)]
            || section.insert(key, value).is_some()
        {
            return None;
        }
    }
    Some(Value::Map(sections))
}

/// A stored text that is too short for blocks. Each combination of add-ons has the same few files.
pub(super) fn parse_short(text: &str) -> Option<Value> {
    (text.len() < TEXT_BYTES_MIN && !may_reach_into_blocks(text))
        .then(|| parse_rest(text, STORED))?
}

/// A short one is cached too: one report or preview reads a config several times, and families have the same generated pipelines.
fn parse_rest(rest: &str, limits: Limits) -> Option<Value> {
    const BYTES_MAX: usize = 16 << 10;
    /// So that the number of entries is limited too.
    const ENTRY_BYTES_MIN: usize = 256;
    /// Canonical bytes, weighted by the size of their text. A tree would be 16 times as large, and an overlay's rollout
    /// reads every family's files.
    static RESTS: Memo<Option<Arc<[u8]>>> = Memo::new(16 << 20);
    let parse = || parse_whole(rest, limits).and_then(single).ok();
    // Without anchors, a short text cannot reach a limit, so its result is the same for every caller.
    if rest.len() > BYTES_MAX.min(limits.nodes / 3) {
        return parse();
    }
    let hash = Digest::of("muster.yaml.rest.v1", &[rest.as_bytes()]);
    let weight = rest.len().max(ENTRY_BYTES_MIN);
    let bytes = RESTS.get_or(hash, weight, || {
        parse().map(|it| it.canonical_bytes().into())
    })?;
    Value::from_canonical_bytes(&bytes)
}

/// Whether the text may have an anchor or a directive.
fn may_reach_into_blocks(text: &str) -> bool {
    let starts_token = |at: usize| !text[..at].ends_with(|it: char| it.is_ascii_alphanumeric());
    text.match_indices('&').any(|(at, _)| starts_token(at))
        || text
            .lines()
            .any(|it| it.trim_start_matches('\u{feff}').starts_with('%'))
}

fn parse_block(block: &str) -> Option<Entry> {
    let mut options = options(Limits {
        nodes: block.len() / BYTES_PER_NODE_MIN,
        ..STORED
    });
    options.budget.as_mut()?.max_aliases = 0;
    let Node(Value::Map(mut map)) = serde_saphyr::from_str_with_options(block, options).ok()?
    else {
        return None;
    };
    let entry = map.pop_first()?;
    (map.is_empty() && entry.1.depth() + 2 < DEPTH_MAX).then(|| Arc::new(entry))
}

/// What look like the large entries of top-level sections, judging by indentation.
fn blocks(text: &str) -> Vec<Block<'_>> {
    let (mut found, mut open) = (Vec::new(), None::<Block<'_>>);
    let (mut section, mut entry_indent, mut end) = (None, None, 0);
    for line in text.split_inclusive('\n') {
        let (start, content) = (end, line.trim_start_matches(' '));
        end += line.len();
        let indent = &line[..line.len() - content.len()];
        if content == "\n" || entry_indent.is_some_and(|it| indent.len() > it) {
            open.iter_mut().for_each(|it| it.bytes.end = end);
            continue;
        }
        found.extend(open.take());
        if indent.is_empty() {
            (section, entry_indent) = (bare_key(content), None);
        } else {
            entry_indent = Some(indent.len());
            let bytes = start..end;
            open = bare_key(content).and(section).map(|section| Block {
                section,
                indent,
                bytes,
            });
        }
    }
    found.extend(open);
    found.retain(|it| it.bytes.len() >= BLOCK_BYTES_MIN);
    found
}

/// The key of a line that has nothing after its colon.
fn bare_key(line: &str) -> Option<&str> {
    let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"_-./".contains(&it);
    line.strip_suffix(":\n")
        .filter(|key| key.bytes().all(is_plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(key: &str) -> String {
        let rule = format!("      - \"{}\"\n", "set(a, b) & *c ".repeat(300));
        format!("  {key}:\n    rules:\n{}", rule.repeat(4))
    }

    #[test]
    fn a_config_with_large_components_is_read_in_blocks() {
        let text = format!(
            "# note\nprocessors:\n{}  batch:\n\n{}service: {{}}\n",
            block("a/1"),
            block("b")
        );
        assert_eq!(blocks(&text).len(), 2);
        assert_eq!(
            parse(&text, STORED),
            Some(parse_whole(&text, STORED).and_then(single).unwrap())
        );
    }

    #[test]
    fn no_surroundings_make_the_result_differ_from_a_whole_parse() {
        let before = [
            "p:\n",
            "p: |\n",
            "p:\n |\n",
            "p: &x\n",
            "p:\n  {\n",
            "q: '\np:\n",
            "q: &x 1\np:\n",
            "p:\n  a: 1\n",
            "p:\n  <<: {a: 1}\n",
            "<<:\n",
            "p:\n  - 1\n",
            "p:\n b:\n",
            "p:\n   b: 1\n",
            "q: 1\n---\np:\n",
            "---\np:\n",
        ];
        let after = [
            "",
            "  }\n",
            "'\n",
            "r: *x\n",
            "    s: &x 2\nr: *x\n",
            "    s: *x\n",
            "# c\n    s: 1\n",
            "  - 1\n",
            "  a: 2\n",
            "    s: |+\n      t\n\n\nr: 1\n",
            "    s: \"t\n  u\"\n",
            "\tr: 1\n",
            "\t\n    s: 1\n",
            "p: 1\n",
            "    s: |\n      t",
        ];
        let mut in_blocks = 0;
        for (before, after) in before.iter().flat_map(|it| after.map(|after| (it, after))) {
            let text = format!("{before}{}{after}", block("a"));
            if let Some(value) = parse(&text, STORED) {
                assert!(
                    Ok(value) == parse_whole(&text, STORED).and_then(single),
                    "{before:?} {after:?}"
                );
                in_blocks += 1;
            }
        }
        assert!(in_blocks >= 4, "{in_blocks}");
    }
}
