//! Reads a values file as spreadsheets save it. A header names the variables, and one column has the keys.
//!
//! Where a file could mean two things, it is refused. That is why this does not use the `csv` crate, which accepts a
//! stray quote and then joins the rows behind it.

use otelconfig::variables::{Values, row_name};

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
    rest: &'t str,
    /// Of the start of `rest`.
    line: usize,
    delimiter: char,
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
        if rows.len() > 100 * otelconfig::variables::ROWS_MAX {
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
    rest.and_then(|it| it.lines().next())
        .is_some_and(|it| it.starts_with(char::is_alphabetic) && it.contains(DELIMITERS))
}

impl<'t> Records<'t> {
    /// The delimiter is the one that Excel's `sep=` line names, or else the last one in the header, whose variable names
    /// cannot contain any.
    fn of(text: &'t str) -> Self {
        let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
        let declared = first.trim_start_matches('"').strip_prefix("sep=");
        if let Some(delimiter) = declared.and_then(|it| it.chars().next()) {
            return Records {
                rest,
                line: 2,
                delimiter,
                header: None,
            };
        }
        let header = text
            .lines()
            .find(|it| it.trim().contains(DELIMITERS) && (!is_comment(it) || numbers_rows(it)));
        let mut header = header.unwrap_or_default().trim_end().chars().rev();
        Records {
            rest: text,
            line: 1,
            delimiter: header.find(|c| DELIMITERS.contains(c)).unwrap_or(','),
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

    /// Moves to the end of the line if it is a comment.
    fn skip_comment(&mut self) -> Result<(), String> {
        if !is_comment(self.rest) || self.header.is_none() && numbers_rows(self.rest) {
            return Ok(());
        }
        let (line, rest) = self
            .rest
            .split_at(self.rest.find('\n').unwrap_or(self.rest.len()));
        // No key begins with `#`, but a value such as a chat channel can.
        let cells = line.split(self.delimiter).count();
        let could_be_row = |it: &Header| {
            it.key > 0 && (cells == it.cells.len() || cells > it.key && !line.starts_with("# "))
        };
        if self.header.as_ref().is_some_and(could_be_row) {
            return Err(
                "it could be a comment or a row: remove it, or put its first value in quotes"
                    .to_owned(),
            );
        }
        self.rest = rest;
        Ok(())
    }

    /// The next row that is not blank, a comment or a Markdown code fence, with its line.
    fn next(&mut self) -> Result<Option<(usize, Vec<String>)>, Error> {
        while !self.rest.is_empty() {
            let (line, mut cells) = (self.line, Vec::new());
            self.skip_comment().map_err(|why| (line, why))?;
            loop {
                if cells.len() == COLUMNS_MAX {
                    return Err((
                        line,
                        format!(
                            "it has more than {COLUMNS_MAX} columns: remove those that no config uses"
                        ),
                    ));
                }
                cells.push(self.cell().map_err(|why| (line, why.to_owned()))?);
                match self.rest.strip_prefix(self.delimiter) {
                    Some(rest) => self.rest = rest,
                    None => break,
                }
            }
            self.rest = self.rest.strip_prefix('\n').unwrap_or(self.rest);
            self.line += 1;
            let is_fence = matches!(&cells[..], [only] if only.starts_with("```"));
            if !is_fence && cells.iter().any(|cell| !cell.is_empty()) {
                return Ok(Some((line, cells)));
            }
        }
        Ok(None)
    }

    /// Reads up to the next delimiter or line end. Spaces around an unquoted value are dropped.
    fn cell(&mut self) -> Result<String, &'static str> {
        let ends = [self.delimiter, '\n'];
        let is_space = |c: char| c.is_whitespace() && !ends.contains(&c);
        let start = self.rest.trim_start_matches(is_space);
        // Exports write `="007"` to keep a spreadsheet from reading a number.
        let Some(mut rest) = start
            .strip_prefix('"')
            .or_else(|| start.strip_prefix("=\""))
        else {
            let (cell, rest) = start.split_at(start.find(ends).unwrap_or(start.len()));
            self.rest = rest;
            return Ok(cell.trim_end().to_owned());
        };
        let mut cell = String::new();
        loop {
            let (part, behind) = rest
                .split_once('"')
                .ok_or("a quote is never closed: close or remove it")?;
            cell.push_str(part);
            rest = behind;
            match rest.strip_prefix('"') {
                Some(behind) => rest = behind,
                None => break,
            }
            cell.push('"');
        }
        self.rest = rest.trim_start_matches(is_space);
        self.line += cell.matches('\n').count();
        if !self.rest.is_empty() && !self.rest.starts_with(ends) {
            return Err(
                "text follows a closing quote: close every quote, and double a quote inside a quoted value",
            );
        }
        let formula = cell.strip_prefix("=\"").and_then(|it| it.strip_suffix('"'));
        Ok(formula.map_or_else(|| cell.clone(), str::to_owned))
    }
}
