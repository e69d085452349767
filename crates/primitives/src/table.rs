//! Splits delimited text, such as CSV, into rows of cells.
//!
//! This does not use the `csv` crate, which accepts a stray quote and then joins the rows behind it.

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    #[error("a quote is never closed: close or remove it")]
    OpenQuote,
    #[error(
        "text follows a closing quote: close every quote, and double a quote inside a quoted value"
    )]
    TextAfterQuote,
    #[error("it has more than {0} columns: remove those that are not needed")]
    TooWide(usize),
}

/// How to read a quote that is not valid CSV.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StrayQuotes {
    Refuse,
    /// For the tables of tools such as psql, which pad their cells and escape nothing. A quote is still refused where
    /// it could join rows.
    AreText,
}

/// Reads a text with Unix line endings from the top. The caller skips the lines that are not rows, such as comments.
pub struct Splitter<'t> {
    rest: &'t str,
    /// The line on which `rest` starts, from 1.
    line: usize,
    delimiter: char,
    columns_max: usize,
    stray_quotes: StrayQuotes,
}

impl<'t> Splitter<'t> {
    pub fn new(
        text: &'t str,
        delimiter: char,
        columns_max: usize,
        stray_quotes: StrayQuotes,
    ) -> Self {
        Splitter {
            rest: text,
            line: 1,
            delimiter,
            columns_max,
            stray_quotes,
        }
    }

    pub fn delimiter(&self) -> char {
        self.delimiter
    }

    /// The number and the text of the line on which the next row starts. `None` at the end.
    pub fn peek_line(&self) -> Option<(usize, &'t str)> {
        Some((self.line, self.rest.lines().next()?))
    }

    pub fn skip_line(&mut self) {
        self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
        self.line += 1;
    }

    /// Reads one row, which has at least one cell. After an error, the splitter is still at the start of that row.
    pub fn row(&mut self) -> Result<Vec<String>, RowError> {
        let (mut cells, mut rest) = (Vec::new(), self.rest);
        loop {
            if cells.len() == self.columns_max {
                return Err(RowError::TooWide(self.columns_max));
            }
            let (cell, after) = cell(rest, self.delimiter, self.stray_quotes)?;
            cells.push(cell);

            let Some(next) = after.strip_prefix(self.delimiter) else {
                // A quoted cell can span lines.
                self.line += cells.iter().flat_map(|it| it.matches('\n')).count();
                self.rest = after;
                self.skip_line();
                return Ok(cells);
            };
            rest = next;
        }
    }
}

/// The first cell, and the text from the delimiter or line end behind it. Spaces outside quotes are dropped.
fn cell(
    padded: &str,
    delimiter: char,
    stray_quotes: StrayQuotes,
) -> Result<(String, &str), RowError> {
    let ends = [delimiter, '\n'];
    let text = padded.trim_start_matches(|c: char| c.is_whitespace() && !ends.contains(&c));
    let bare = || {
        let (cell, rest) = text.split_at(text.find(ends).unwrap_or(text.len()));
        (cell.trim_end().to_owned(), rest)
    };

    // Exports write `="007"` to keep a spreadsheet from reading a number.
    let Some(quoted) = text.strip_prefix('"').or_else(|| text.strip_prefix("=\"")) else {
        return Ok(bare());
    };

    let unquoted = unquote(quoted);
    let closes_on_its_line = matches!(&unquoted, Ok((cell, _)) if !cell.contains('\n'));
    let is_lenient = stray_quotes == StrayQuotes::AreText;
    // CSV does not pad its cells, so a quote behind padding never joins lines.
    if is_lenient && !closes_on_its_line && text.len() < padded.len() {
        return Ok(bare());
    }

    let (cell, rest) = unquoted?;
    let (tail, rest) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
    match tail.trim_end() {
        "" => {
            let formula = cell.strip_prefix("=\"").and_then(|it| it.strip_suffix('"'));
            Ok((formula.map(str::to_owned).unwrap_or(cell), rest))
        }
        tail if is_lenient && closes_on_its_line => Ok((cell + tail, rest)),
        _ => Err(RowError::TextAfterQuote),
    }
}

/// The text before the closing quote, in which two quotes stand for one, and the text after it.
fn unquote(mut text: &str) -> Result<(String, &str), RowError> {
    let mut cell = String::new();
    loop {
        let (part, rest) = text.split_once('"').ok_or(RowError::OpenQuote)?;
        cell.push_str(part);

        let Some(rest) = rest.strip_prefix('"') else {
            return Ok((cell, rest));
        };
        cell.push('"');
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_keep_delimiters_spaces_and_line_ends() {
        let text = "a , \" b,\"\"c\"\"\n\" ,=\"007\"\n5\" disk,\n";
        let mut splitter = Splitter::new(text, ',', 3, StrayQuotes::Refuse);

        assert_eq!(splitter.row().unwrap(), ["a", " b,\"c\"\n", "007"]);
        assert_eq!(splitter.peek_line(), Some((3, "5\" disk,")));
        assert_eq!(splitter.row().unwrap(), ["5\" disk", ""]);
        assert_eq!(splitter.peek_line(), None);
    }

    #[test]
    fn a_broken_row_is_refused_and_not_consumed() {
        for (text, error) in [
            ("a,\"1\nb,2", RowError::OpenQuote),
            ("a,\"1\nb,\"2", RowError::TextAfterQuote),
            ("a, \"1\nb,2", RowError::OpenQuote),
            ("a,\"1\" 2", RowError::TextAfterQuote),
            ("a,b,c\nb", RowError::TooWide(2)),
        ] {
            let mut splitter = Splitter::new(text, ',', 2, StrayQuotes::Refuse);
            assert_eq!(splitter.row(), Err(error));
            assert_eq!(splitter.peek_line(), text.lines().next().map(|it| (1, it)));
        }
    }
}
