//! Marks that were copied from an effective config or an import, and would replace a working secret or setting.

use super::Finding;
use crate::read::redact::{HIDDEN, is_cut_statement, is_marked, rewrites_data};
use crate::value::{Path, Segment, Value};

/// What an import writes for a setting that the collector leaves out of its report.
pub(crate) const NOT_REPORTED: &str = "<not reported>";

/// Begins what an import writes for a value that belongs to one host. A description and `>` follow.
pub(crate) const OF_ONE_HOST: &str = "<differs by host: ";

/// Begins what an import writes for a secret. A name and `>` follow.
pub(crate) const SECRET: &str = "<secret: ";

pub(crate) fn check(config: &Value) -> Vec<Finding> {
    let finding = |(path, leaf): (Path, &Value)| {
        let text = leaf.as_str().unwrap_or_default();
        let is_marked_key =
            |segment: &Segment| matches!(segment, Segment::Key(key) if is_marked(key));
        let has_marked_key = path.segments().iter().any(is_marked_key);
        let message = if text == NOT_REPORTED {
            format!(
                "{path} could not be imported: copy it from the host's config, or delete it if that has none"
            )
        } else if text.contains(SECRET) {
            format!(
                "{path} had a secret: put the reference that the host's config has, such as ${{env:NAME}}, in place of the mark"
            )
        } else if text.contains(OF_ONE_HOST) {
            format!(
                "{path} had a value that belongs to one host: put a reference such as ${{env:NAME}} in place of the mark"
            )
        } else if !has_marked_key && !is_mark(&path, text) {
            return None;
        } else if is_cut_statement(&path, text) {
            format!(
                "{path} is cut off at [REDACTED], so the collector cannot parse it: copy the statement from the host's config"
            )
        } else if text.contains(HIDDEN) || !rewrites_data(&path) {
            format!(
                "{path} contains a redaction mark such as [REDACTED], which would replace the real secret: use a reference such as ${{env:NAME}}"
            )
        } else {
            return None;
        };
        Some(Finding::error(path, message))
    };
    config.leaves().into_iter().filter_map(finding).collect()
}

/// Without quotes, YAML reads `[REDACTED]` as a list. In a URL, a mark may be percent-encoded.
fn is_mark(path: &Path, text: &str) -> bool {
    // Generated statements are long and full of `%`, so decoding them is slow.
    if !text.contains("REDACTED") && !text.contains("secret") {
        return false;
    }
    let is_item = matches!(path.segments().last(), Some(Segment::Index(_)));
    let escapes = [("%5B", "["), ("%5D", "]"), ("%3C", "<"), ("%3E", ">")];
    let decoded = escapes.iter().filter(|_| text.contains('%')).fold(
        text.to_owned(),
        |text, (escape, sign)| {
            text.replace(escape, sign)
                .replace(&escape.to_ascii_lowercase(), sign)
        },
    );
    is_marked(&decoded) || is_item && is_marked(&format!("[{text}]"))
}
