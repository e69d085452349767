//! Tables without borders, as kubectl prints them.

use comfy_table::{Cell, CellAlignment, ContentArrangement, Table, presets};

/// Spaces between columns.
const GAP: u16 = 3;

/// A header that starts with `>` right-aligns its column.
pub fn table<C: Into<Cell>>(headers: &[&str], rows: impl IntoIterator<Item = Vec<C>>) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(headers.iter().map(|header| header.trim_start_matches('>')));
    for row in rows {
        table.add_row(row);
    }
    // `cell` has already decided whether to use colours, so skip comfy-table's own terminal detection.
    table.enforce_styling().style_text_only();
    for (index, header) in headers.iter().enumerate() {
        if let Some(column) = table.column_mut(index) {
            column.set_padding((0, GAP));
            if header.starts_with('>') {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
    }
    table
        .lines()
        .map(|line| format!("{}\n", line.trim_end()))
        .collect()
}

/// Like [`table`], but empty without rows, which leaves out its section.
pub fn table_if_any<C: Into<Cell>>(
    headers: &[&str],
    rows: impl IntoIterator<Item = Vec<C>>,
) -> String {
    let mut rows = rows.into_iter().peekable();
    match rows.peek() {
        Some(_) => table(headers, rows),
        None => String::new(),
    }
}

/// Aligned `name  value` lines. Lines with an empty value are omitted.
pub fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let facts: Vec<(&str, String)> = facts
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .collect();
    let width = facts
        .iter()
        .map(|(name, _)| name.chars().count())
        .max()
        .unwrap_or(0);
    facts
        .iter()
        .map(|(name, value)| format!("{name:width$}  {value}\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::{Style, Tone};

    #[test]
    fn columns_align_with_their_headers_without_borders() {
        let rows = [
            vec!["web-1".to_owned(), "9,412".to_owned()],
            vec!["a".to_owned(), "3".to_owned()],
        ];
        assert_eq!(
            table(&["NAME", ">AGENTS"], rows),
            "NAME    AGENTS\nweb-1    9,412\na            3\n"
        );
    }

    #[test]
    fn wide_characters_do_not_shift_columns() {
        let rows = [
            vec!["東京".to_owned(), "x".to_owned()],
            vec!["ab".to_owned(), "y".to_owned()],
        ];
        assert_eq!(
            table(&["HOST", "NEXT"], rows),
            "HOST   NEXT\n東京   x\nab     y\n"
        );
    }

    #[test]
    fn colours_do_not_shift_columns() {
        let style = Style {
            colour: true,
            ..Default::default()
        };
        let rows = [
            vec![style.cell(Tone::Good, "ok"), "x".into()],
            vec!["failed".into(), "y".into()],
        ];
        let text = table(&["STATE", "NEXT"], rows);
        let plain = text
            .replace("\u{1b}[38;5;2m", "")
            .replace("\u{1b}[39m", "")
            .replace("\u{1b}[0m", "");
        assert_ne!(text, plain);
        assert_eq!(plain, "STATE    NEXT\nok       x\nfailed   y\n");
    }

    #[test]
    fn facts_without_a_value_are_left_out() {
        assert_eq!(
            facts([
                ("name", "a".into()),
                ("none", String::new()),
                ("version", "1".into())
            ]),
            "name     a\nversion  1\n"
        );
    }
}
