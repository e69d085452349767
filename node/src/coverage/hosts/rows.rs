//! Splits plain text, CSV or aligned columns into rows of cells.

use std::collections::BTreeMap;

use primitives::table::{Splitter, StrayQuotes};

use super::{HOSTS_MAX, shortened, too_many};

/// The start of the file that decides the delimiter.
const SAMPLE_LINES: usize = 200;
const SAMPLE_BYTES: usize = 256 << 10;
// These three bound the memory that a file can take.
const ROWS_MAX: usize = 2 * HOSTS_MAX;
const CELLS_MAX: usize = 5_000_000;
/// One line can list every host.
const ROW_CELLS_MAX: usize = 2 * HOSTS_MAX;

/// A line that is not blank, a comment or a rule.
#[derive(Default)]
pub(super) struct Row {
    pub line: u64,
    /// The trimmed cells, without empty ones at the end.
    text: String,
    ends: Vec<u32>,
}

impl Row {
    fn new<'a>(line: u64, cells: impl Iterator<Item = &'a str>) -> Self {
        let (mut text, mut ends) = (String::new(), Vec::new());
        let mut width = 0;
        for cell in cells.map(|cell| shortened(cell.trim().trim_matches('"'))) {
            text.push_str(without_comment(cell));
            ends.push(u32::try_from(text.len()).unwrap_or(u32::MAX));
            width = if cell.is_empty() { width } else { ends.len() };
        }
        ends.truncate(width);
        ends.shrink_to_fit();
        text.shrink_to_fit();
        Row { line, text, ends }
    }

    pub fn width(&self) -> usize {
        self.ends.len()
    }

    /// Empty beyond the end of the row.
    pub fn cell(&self, column: usize) -> &str {
        let end = |column: usize| {
            self.ends
                .get(column)
                .map_or(self.text.len(), |end| *end as usize)
        };
        &self.text[column.checked_sub(1).map_or(0, end)..end(column)]
    }

    pub fn cells(&self) -> impl Iterator<Item = &str> {
        (0..self.width()).map(|column| self.cell(column))
    }

    pub fn is_same(&self, other: &Row) -> bool {
        self.text == other.text && self.ends == other.ends
    }
}

/// The delimiter that splits the most lines alike. None: columns are separated by spaces.
pub(super) fn delimiter(text: &str) -> Option<char> {
    let start = &text[..text.floor_char_boundary(SAMPLE_BYTES)];
    let lines: Vec<&str> = start
        .lines()
        .filter(|line| !is_ignored(line))
        .map(|line| without_comment(line.trim_start_matches(' ')))
        .take(SAMPLE_LINES)
        .collect();
    // kubectl's table, whose roles and labels contain commas.
    if lines
        .first()
        .is_some_and(|line| line.starts_with("NAME  ") && !line.contains([',', ';', '|']))
    {
        return None;
    }
    let sample = lines.join("\n");
    let score = |delimiter: char| {
        let mut widths: BTreeMap<usize, usize> = BTreeMap::new();
        let mut splitter = Splitter::new(&sample, delimiter, ROW_CELLS_MAX, StrayQuotes::AreText);
        while splitter.peek_line().is_some() {
            match splitter.row() {
                Ok(cells) => *widths.entry(cells.len()).or_default() += 1,
                Err(_) => splitter.skip_line(),
            }
        }
        let single = widths.remove(&1).unwrap_or(0);
        // Titles above a short table may outnumber its rows.
        let is_table = widths.values().sum::<usize>() * 3 >= single;
        widths.into_values().max().filter(|_| is_table)
    };
    // The last of equals wins: commas also occur in the values of files with other delimiters.
    let scored = [',', '|', ';', '\t']
        .into_iter()
        .filter_map(|delimiter| Some((score(delimiter)?, delimiter)));
    scored
        .max_by_key(|(score, _)| *score)
        .map(|(_, delimiter)| delimiter)
}

pub(super) fn split(text: &str, delimiter: Option<char>) -> Result<Vec<Row>, String> {
    let cells = match delimiter {
        Some(delimiter) => text.matches(delimiter).count(),
        None => text.split_whitespace().count(),
    };
    if cells > CELLS_MAX {
        return Err(format!(
            "the file has more than {CELLS_MAX} cells: keep only the host and environment columns"
        ));
    }
    let mut rows = Vec::new();
    let mut add = |row: Row| {
        rows.extend((row.width() > 0).then_some(row));
        (rows.len() <= ROWS_MAX).then_some(()).ok_or_else(too_many)
    };
    let Some(delimiter) = delimiter else {
        for (number, line) in (1..)
            .zip(text.lines())
            .filter(|(_, line)| !is_ignored(line))
        {
            let line = without_comment(line.trim())
                .trim_start_matches(['-', '*', '•'])
                .trim_end_matches([',', ';']);
            add(Row::new(number, line.split_whitespace()))?;
        }
        return Ok(rows);
    };

    let mut splitter = Splitter::new(text, delimiter, ROW_CELLS_MAX, StrayQuotes::AreText);
    while let Some((number, line)) = splitter.peek_line() {
        if is_ignored(line) {
            splitter.skip_line();
            continue;
        }
        let cells = splitter.row();
        let cells = cells.map_err(|why| format!("line {number}: {why}"))?;
        add(Row::new(number as u64, cells.iter().map(String::as_str)))?;
    }
    Ok(rows)
}

/// Whether a line starts with `#`, other than in a column of that name.
pub(super) fn is_comment(line: &str) -> bool {
    let rest = line.trim().strip_prefix('#');
    rest.is_some_and(|rest| !rest.starts_with([',', ';', '\t']))
}

/// The number in a database client's footer, such as `(3 rows)` or `3 rows in set`.
pub(super) fn row_count(line: &str) -> Option<u32> {
    let mut words = line.trim().trim_start_matches('(').split([' ', ')']);
    let count = words.next()?.parse().ok()?;
    matches!(words.next()?, "row" | "rows").then_some(count)
}

/// Comments, footers, Excel's `sep=` line and the rules that tools draw under a header.
fn is_ignored(line: &str) -> bool {
    let line = line.trim();
    line.chars().all(|c| "-=+|:,;\" \t".contains(c))
        || is_comment(line)
        || line.starts_with("//")
        || line.trim_matches('"').starts_with("sep=")
        || row_count(line).is_some()
}

fn without_comment(text: &str) -> &str {
    let start = [" #", "\t#", " //"]
        .iter()
        .filter_map(|mark| text.find(mark))
        .min();
    text[..start.unwrap_or(text.len())].trim_end()
}
