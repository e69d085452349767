//! Line diffs in bounded time.

use std::time::Instant;

const CONTEXT_LINES: usize = 3;

/// The hunks of a unified diff. Finding the smallest diff takes quadratic time, so what is left at `deadline` is shown
/// as removed and added in one block. The result is still a correct patch.
pub fn unified(old: &str, new: &str, deadline: Instant) -> String {
    similar::TextDiff::configure()
        .deadline(deadline)
        .diff_lines(old, new)
        .unified_diff()
        .context_radius(CONTEXT_LINES)
        .to_string()
}

/// The text without CRLF line endings or byte order marks, which editors add and a diff cannot show.
pub fn normalized(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\u{feff}', "")
}

/// Describes a difference that [`normalized`] hides.
pub fn invisible_change(old: &str, new: &str) -> Option<String> {
    let style = |text: &str| {
        let endings = if text.contains("\r\n") { "CRLF" } else { "LF" };
        let mark = if text.contains('\u{feff}') {
            " with a byte order mark"
        } else {
            ""
        };
        format!("{endings}{mark}")
    };
    let (before, after) = (style(old), style(new));
    let only = old != new && normalized(old) == normalized(new);
    match (only, before != after) {
        (true, true) => Some(format!("only line endings differ: {before} → {after}")),
        (true, false) => Some("only line endings differ".to_owned()),
        (false, true) if !old.is_empty() && !new.is_empty() => {
            Some(format!("line endings: {before} → {after}"))
        }
        (false, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn past_the_deadline_the_diff_is_coarse_but_complete() {
        let text =
            |mark: &str| -> String { (0..5_000).map(|n| format!("{mark}{n}\nsame\n")).collect() };
        let (old, new) = (text("a"), text("b"));
        let diff = unified(&old, &new, Instant::now());
        let side = |sign| -> String {
            diff.split_inclusive('\n')
                .filter_map(|line| line.strip_prefix([' ', sign]))
                .collect()
        };
        assert!(diff.contains("\n-same\n"));
        assert!(side('-') == old && side('+') == new);
    }
}
