//! Reads a values file as spreadsheets save it. A header names the variables, and one column has the keys.
//!
//! Where a file could mean two things, it is refused.

use otelconfig::add::variables::{Values, row_name};
use primitives::table::{Splitter, StrayQuotes};

use super::header::{Header, KeyColumn, Wanted};
use super::{Rows, TABLE_BYTES_MAX, check_key, check_value, row_bytes};

/// Rows with a single cell that may stand above the header.
const TITLES_MAX: usize = 3;

/// As many as a spreadsheet can have.
const COLUMNS_MAX: usize = 16_384;

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
const FORMULA_ERRORS: [&str; 9] = [
    "#N/A", "#REF!", "#NAME?", "#VALUE!", "#DIV/0!", "#NUM!", "#NULL!", "#SPILL!", "#ERROR!",
];

/// A line number, and the cause with its fix.
type Error = (usize, String);

struct Records<'t> {
    splitter: Splitter<'t>,
    /// `None` until the header has been read.
    header: Option<Header>,
}

/// An empty file has no key column.
pub(super) fn read(text: &str, wanted: &Wanted) -> Result<(Rows, Option<KeyColumn>), Error> {
    let text = text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let mut records = Records::of(&text);
    let Some((line, cells)) = records.after_titles()? else {
        return Ok(Default::default());
    };
    let header = Header::new(cells, wanted).map_err(|why| (line, why))?;
    records.header = Some(header.clone());
    let (mut rows, mut bytes, key) = (Rows::new(), 0, header.key);
    while let Some((line, cells)) = records.next()? {
        let mut values = values(&header, &cells).map_err(|why| (line, why))?;
        // The caller refuses such a table, and needs only the number of its rows.
        if bytes > TABLE_BYTES_MAX {
            values.clear();
        }
        bytes += row_bytes((&cells[key], &values));
        if rows.insert(cells[key].clone(), values).is_some() {
            return Err((
                line,
                format!("{} is there twice: remove one", row_name(&cells[key])),
            ));
        }
        // The caller reports the limit.
        if rows.len() > 100 * otelconfig::add::variables::ROWS_MAX {
            break;
        }
    }
    Ok((
        rows,
        Some(KeyColumn {
            name: header.cells[key].clone(),
            is_guessed: header.is_key_guessed,
        }),
    ))
}

/// An empty cell defines nothing.
fn values(header: &Header, cells: &[String]) -> Result<Values, String> {
    let (key, named, variables, header) =
        (header.key, header.named, &header.variables, &header.cells);
    if cells == header {
        return Err("the header is repeated: remove this line".to_owned());
    }
    for (column, cell) in (1..).zip(cells) {
        check_cell(cell).map_err(|why| format!("column {column} {why}"))?;
    }
    // A missing delimiter would move values into the wrong columns.
    if cells.len() < named {
        return Err(format!(
            "the header has {named} columns, and this line has {}",
            cells.len()
        ));
    }
    check_key(&cells[key])?;
    let row = row_name(&cells[key]);
    let mut values = Values::new();
    for (at, cell) in cells.iter().enumerate().filter(|(_, it)| !it.is_empty()) {
        // Data frames write their index in a first column without a header.
        if at != key && at > 0 && header.get(at).is_none_or(String::is_empty) {
            return Err(format!(
                "{row} has a value in column {}, which has no header: quote values that contain the delimiter",
                at + 1
            ));
        }
        if let Some(name) = &variables[at] {
            check_value(name, cell).map_err(|why| format!("{row}: {why}"))?;
            values.insert(name.clone(), cell.clone());
        }
    }
    Ok(values)
}

/// Finds what a spreadsheet has written in place of the value that was typed.
fn check_cell(cell: &str) -> Result<(), String> {
    let is_digits = |text: &str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || ".,".contains(c))
    };
    if FORMULA_ERRORS.contains(&cell) {
        Err(format!(
            "has the formula error {cell}: fix it in the spreadsheet"
        ))
    } else if cell
        .split_once("E+")
        .is_some_and(|(digits, power)| is_digits(digits) && is_digits(power))
    {
        Err("has a number that the spreadsheet has rounded: format the column as text, and enter it again".to_owned())
    } else if cell.starts_with('“') && cell.ends_with('”') {
        Err("has curly quotes: remove them".to_owned())
    } else {
        Ok(())
    }
}

/// Whether a line starts with `#`, other than in a formula error.
fn is_comment(line: &str) -> bool {
    line.starts_with('#') && !FORMULA_ERRORS.iter().any(|error| line.starts_with(error))
}

/// Whether a line looks like a header whose first column is `#`, for row numbers.
fn numbers_rows(line: &str) -> bool {
    let rest = line
        .strip_prefix('#')
        .and_then(|it| it.strip_prefix(DELIMITERS));
    rest.is_some_and(|it| it.starts_with(char::is_alphabetic) && it.contains(DELIMITERS))
}

impl<'t> Records<'t> {
    /// The delimiter is the one that Excel's `sep=` line names, or else the last one in the header, whose variable names
    /// cannot contain any.
    fn of(text: &'t str) -> Self {
        let first = text.lines().next().unwrap_or_default();
        let declared = first.trim_start_matches('"').strip_prefix("sep=");
        let declared = declared.and_then(|it| it.chars().next());
        let in_header = || {
            let is_header =
                |it: &&str| it.trim().contains(DELIMITERS) && (!is_comment(it) || numbers_rows(it));
            let header = text.lines().find(is_header)?;
            header.trim_end().chars().rfind(|c| DELIMITERS.contains(c))
        };

        let delimiter = declared.or_else(in_header).unwrap_or(',');
        let mut splitter = Splitter::new(text, delimiter, COLUMNS_MAX, StrayQuotes::Refuse);
        if declared.is_some() {
            splitter.skip_line();
        }
        Records {
            splitter,
            header: None,
        }
    }

    /// The first row that is no title. If there are only titles, the first of them.
    fn after_titles(&mut self) -> Result<Option<(usize, Vec<String>)>, Error> {
        let mut first = None;
        for _ in 0..=TITLES_MAX {
            match self.next()? {
                Some(row) if row.1[1..].iter().all(String::is_empty) => first = first.or(Some(row)),
                row => return Ok(row.or(first)),
            }
        }
        Ok(first)
    }

    /// Whether the line is a comment. It fails if the line could also be a row.
    fn skips(&self, line: &str) -> Result<bool, String> {
        if !is_comment(line) {
            return Ok(false);
        }
        let Some(header) = &self.header else {
            return Ok(!numbers_rows(line));
        };

        // No key begins with `#`, but a value such as a chat channel can.
        let cells = line.split(self.splitter.delimiter()).count();
        let could_be_row = header.key > 0
            && (cells == header.cells.len() || cells > header.key && !line.starts_with("# "));
        match could_be_row {
            true => Err(
                "it could be a comment or a row: remove it, or put its first value in quotes"
                    .to_owned(),
            ),
            false => Ok(true),
        }
    }

    /// The next row that is not blank, a comment or a Markdown code fence, with its line.
    fn next(&mut self) -> Result<Option<(usize, Vec<String>)>, Error> {
        while let Some((line, text)) = self.splitter.peek_line() {
            if self.skips(text).map_err(|why| (line, why))? {
                self.splitter.skip_line();
                continue;
            }

            let cells = self.splitter.row().map_err(|why| (line, why.to_string()))?;
            let is_fence = matches!(&cells[..], [only] if only.starts_with("```"));
            if !is_fence && cells.iter().any(|cell| !cell.is_empty()) {
                return Ok(Some((line, cells)));
            }
        }
        Ok(None)
    }
}
