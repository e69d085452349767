//! Finds the header, the hosts and the environments in rows of cells. A row is never dropped unless it is a title, a
//! header or a total, and a column is chosen only if no other one could be meant.

use itertools::Itertools;
use proto::api::{HostListFile, HostListFormat};

use super::rows::{self, Row};
use super::{Entry, HOSTS_MAX, HostList, host_name, is_address, quoted, too_many};

/// Headers of the host column, best first, as [`simplified`] writes them.
const HOST_HEADERS: &str = "hostname hostnames host hosts fqdn dnshostname dnsname computername servername nodename \
    k8snodename machinename vmname instancename devicename name server servers node nodes computer machine instance vm \
    virtualmachine guest privatednsname privateipdnsname";
/// Headers that could also be the name of a host, or a value such as a role.
const COMMON_WORDS: &str = "host server servers node nodes computer machine instance vm guest";
const ENVIRONMENT_HEADERS: &str =
    "environment env deploymentenvironmentname deploymentenvironment environmentname stage";
/// Values that mark the environment column of a file without a header.
const ENVIRONMENTS: &str =
    "prod production prd preprod staging stage stg dev development test qa uat";

/// What a spreadsheet writes when a formula fails. These are not comments.
const FORMULA_ERRORS: &str = "#N/A #REF! #NAME? #VALUE!";

/// Rows that may come before the header.
const TITLE_ROWS_MAX: usize = 20;
const COLUMNS_MAX: usize = 500;

struct Table {
    /// None: spaces.
    delimiter: Option<char>,
    header: Option<Row>,
    /// Not empty.
    rows: Vec<Row>,
    width: usize,
}

pub(super) fn read(
    text: &str,
    file: &HostListFile,
    list: &mut HostList,
) -> Result<Vec<Entry>, String> {
    let delimiter = rows::delimiter(text);
    let mut rows = rows::split(text, delimiter)?;
    // A spreadsheet quotes a comment like any other text.
    rows.retain(|row| row.width() > 1 || !rows::is_comment(row.cell(0)));
    // Without a delimiter, a header of two words looks like two columns.
    if let [first, rest @ ..] = rows.as_slice()
        && delimiter.is_none()
        && first.width() > 1
        && rest.iter().all(|row| row.width() == 1)
        && is_one_of(
            &simplified(&first.cells().collect::<String>()),
            HOST_HEADERS,
        )
    {
        rows.remove(0);
    }
    let header = take_header(&mut rows, &file.host_column, &mut list.notes)?;
    let is_total = |row: &mut Row| {
        row.cells()
            .find(|cell| !cell.is_empty())
            .is_some_and(|cell| simplified(cell) == "total")
    };
    let total = rows.pop_if(is_total);
    list.notes
        .extend(total.map(|row| format!("skipped the total on line {}", row.line)));
    let width = rows.iter().chain(&header).map(Row::width).max();
    let Some(width) = width.filter(|_| !rows.is_empty()) else {
        return Ok(Vec::new());
    };
    let table = Table {
        delimiter,
        header,
        rows,
        width,
    };
    table.check_footer(text)?;
    list.format = HostListFormat::Text;
    if file.host_column.is_empty() && file.environment_column.is_empty() && table.has_only_names() {
        table.check_comments(text, 1)?;
        list.notes.push("every word is a host".to_owned());
        let cells = table
            .rows
            .iter()
            .flat_map(|row| (0..row.width()).map(move |column| entry(row, column, None)));
        let entries: Vec<Entry> = cells.take(2 * HOSTS_MAX + 1).collect();
        return (entries.len() <= 2 * HOSTS_MAX)
            .then_some(entries)
            .ok_or_else(too_many);
    }
    if width > COLUMNS_MAX {
        return Err(format!(
            "the file has more than {COLUMNS_MAX} columns: write one host per line, or keep only the host and environment columns"
        ));
    }
    let host = match (table.chosen(&file.host_column)?, &table.header) {
        (Some(column), _) => column,
        (None, Some(header)) => table.host_by_header(header)?,
        (None, None) => table.host_by_values()?,
    };
    let environment = table
        .chosen(&file.environment_column)?
        .or_else(|| match &table.header {
            Some(header) => columns(header, ENVIRONMENT_HEADERS).next(),
            None => {
                (0..width).find(|column| *column != host && table.mostly(*column, is_environment))
            }
        });
    table.check_comments(text, host)?;
    table.check_widths(host, environment, file.host_column.is_empty())?;
    table.check_first_row(host, file.host_column.is_empty(), &mut list.notes)?;
    if width == 1 && file.host_column.is_empty() {
        table.check_headings()?;
    }
    if width > 1 {
        list.format = HostListFormat::Table;
        list.notes
            .push(format!("hosts are from column {}", table.name(host)));
        list.notes.push(environment.map_or_else(
            || "found no environment column; name one with --environment-column".to_owned(),
            |column| format!("environments are from column {}", table.name(column)),
        ));
    }
    let is_comment = |cell: &str| rows::is_comment(cell) && !is_one_of(cell, FORMULA_ERRORS);
    let rows = table
        .rows
        .iter()
        .filter(|row| host > 0 || !is_comment(row.cell(0)));
    rows.map(|row| {
        table
            .check_host(row, host)
            .map(|()| entry(row, host, environment))
    })
    .collect()
}

impl Table {
    fn name(&self, column: usize) -> String {
        let header = self.header.as_ref();
        header.map_or_else(
            || (column + 1).to_string(),
            |header| quoted(header.cell(column)),
        )
    }

    /// The column that an option names. None: the option is empty.
    fn chosen(&self, option: &str) -> Result<Option<usize>, String> {
        let column = match option.parse::<usize>() {
            _ if option.is_empty() => return Ok(None),
            Ok(position) => position
                .checked_sub(1)
                .filter(|column| *column < self.width),
            Err(_) => self
                .header
                .as_ref()
                .and_then(|header| columns(header, &simplified(option)).next()),
        };
        column.map(Some).ok_or_else(|| {
            format!(
                "there is no column {}: use a header, or a position from 1 to {}",
                quoted(option),
                self.width
            )
        })
    }

    fn mostly(&self, column: usize, test: fn(&str) -> bool) -> bool {
        let passing = self.rows.iter().filter(|row| test(row.cell(column)));
        passing.count() * 2 > self.rows.len()
    }

    /// The number of different values that pass the test.
    fn distinct(&self, column: usize, test: fn(&str) -> bool) -> usize {
        let cells = self.rows.iter().map(|row| row.cell(column));
        cells.filter(|cell| test(cell)).unique().count()
    }

    /// Names on one line, as from kubectl's jsonpath, or names of one domain on several, as from the AWS CLI.
    fn has_only_names(&self) -> bool {
        let mut cells = self.rows.iter().flat_map(Row::cells);
        let domain = |name: &str| name.split_once('.').map(|(_, domain)| domain.to_owned());
        let first = domain(self.rows[0].cell(0));
        match self.rows.len() {
            _ if self.header.is_some() || self.width == 1 => false,
            1 => cells.all(is_distinctive) || self.rows[0].cells().all(is_address),
            _ => {
                matches!(self.delimiter, None | Some('\t'))
                    && first.is_some()
                    && cells.all(|cell| is_name(cell) && domain(cell) == first)
            }
        }
    }

    /// The column with the best header, unless another one names other hosts.
    fn host_by_header(&self, header: &Row) -> Result<usize, String> {
        let mut candidates = columns(header, HOST_HEADERS);
        let best = candidates.next().unwrap_or(0);
        let is_explicit = matches!(&*simplified(header.cell(best)), "hostname" | "fqdn");
        let short = |row: &Row, column| {
            let name = host_name(row.cell(column)).filter(|name| !is_address(name))?;
            name.split('.').next().map(str::to_owned)
        };
        let disagrees = |other: &usize| {
            // Beside a host name, `name` is a label for people.
            let is_label = is_explicit && simplified(header.cell(*other)) == "name";
            let mut pairs = self
                .rows
                .iter()
                .filter_map(|row| short(row, best).zip(short(row, *other)));
            !is_label && pairs.any(|(one, two)| one != two)
        };
        // Different rows with one name may be the machines of a hypervisor, or instances with one tag.
        let is_shared = !is_explicit && self.distinct(best, |_| true) < self.rows.len();
        let is_finer = |other: &usize| {
            let is_named = !is_explicit
                && simplified(header.cell(*other)).ends_with("name")
                && disagrees(other);
            (is_shared || is_named) && self.distinct(*other, is_numbered) == self.rows.len()
        };
        match candidates
            .find(disagrees)
            .or_else(|| (0..self.width).find(is_finer))
        {
            None => Ok(best),
            Some(other) => Err(format!(
                "the columns {} and {} could both hold the hosts: choose one with --host-column",
                self.name(best),
                self.name(other)
            )),
        }
    }

    /// The only column of a file without a header that holds distinct host names.
    fn host_by_values(&self) -> Result<usize, String> {
        if self.width == 1 {
            return Ok(0);
        }
        let with = |test: fn(&str) -> bool| -> Vec<usize> {
            let has_most = |column: &usize| self.distinct(*column, test) * 2 > self.rows.len();
            (0..self.width).filter(has_most).collect()
        };
        let (names, numbered) = (with(is_name), with(is_numbered));
        // Words that are separated by white space, and could all be hosts, may be no table at all.
        let is_table = self.rows.len() > 1
            && (names.len() < self.width || !matches!(self.delimiter, None | Some('\t')));
        let unknown = || {
            "cannot tell which column has the hosts: if every word is a host, write one per line; otherwise name the \
             column with --host-column, or give it the header `host`"
                .to_owned()
        };
        let follows_hosts = |column| (0..column).any(|left| self.mostly(left, is_numbered));
        // One row shows no columns, so a cell that is not understood may be another host.
        let is_unclear =
            |cell: &str| cell.contains(char::is_alphabetic) && host_name(cell).is_none();
        let is_unclear = self.rows.len() == 1 && self.rows[0].cells().any(is_unclear);
        match (
            names.as_slice(),
            numbered.as_slice(),
            with(is_address).as_slice(),
        ) {
            _ if is_unclear => Err(unknown()),
            (&[column], &[_], _) | (&[], _, &[column]) => Ok(column),
            (&[column], &[], _) if !follows_hosts(column) => Ok(column),
            (&[first, ..], &[column], _) if first == column && is_table => Ok(column),
            _ => Err(unknown()),
        }
    }

    /// A database client says how many rows it has printed.
    fn check_footer(&self, text: &str) -> Result<(), String> {
        let counts = text.lines().filter_map(rows::row_count).map(u64::from);
        match counts.reduce(|sum, count| sum + count) {
            Some(count) if count != self.rows.len() as u64 => Err(format!(
                "the footer counts {count} rows, but {} were found: export the table as CSV with a column `hostname`",
                self.rows.len()
            )),
            _ => Ok(()),
        }
    }

    /// `#4711,web-1` may be a row that is commented out, or one whose first cell starts with `#`.
    fn check_comments(&self, text: &str, host: usize) -> Result<(), String> {
        let is_doubtful = |line: &str| {
            let mut cells = line
                .trim()
                .split(self.delimiter.unwrap_or(' '))
                .filter(|cell| self.delimiter.is_some() || !cell.is_empty());
            let first = cells.next().unwrap_or_default();
            if host == 0 {
                return is_one_of(first.trim(), FORMULA_ERRORS);
            }
            let first = first.trim_start_matches('#');
            let is_prose = first.is_empty()
                || first.starts_with(' ')
                    && !first.trim().starts_with(|c: char| c.is_ascii_digit());
            !is_prose
                && !is_address(first.trim())
                && cells.skip(host - 1).any(|cell| host_name(cell).is_some())
        };
        let below = self.header.as_ref().map_or(0, |header| header.line);
        let mut lines = (1..).zip(text.lines());
        match lines
            .find(|(number, line)| *number > below && rows::is_comment(line) && is_doubtful(line))
        {
            Some((number, _)) => Err(format!(
                "line {number} starts with #, and may be a comment or a row: start a comment with //, and remove the # from a row"
            )),
            None => Ok(()),
        }
    }

    /// A row of another width may have its values in other columns, or more hosts.
    fn check_widths(
        &self,
        host: usize,
        environment: Option<usize>,
        is_detected: bool,
    ) -> Result<(), String> {
        let first = self.header.as_ref().unwrap_or(&self.rows[0]);
        let is_read = |column: usize| column == host || Some(column) == environment;
        let is_odd = |row: &&Row| match (&self.header, self.delimiter) {
            // Spaces cannot mark an empty cell.
            (_, None) if host > 0 || environment.is_some() => row.width() != first.width(),
            (None, None) => is_detected && row.width() != first.width(),
            (None, Some(_)) => {
                let has_more = |row: &Row| {
                    (0..row.width()).any(|column| !is_read(column) && is_name(row.cell(column)))
                };
                is_detected && row.width() != first.width() && (has_more(row) || has_more(first))
            }
            (Some(_), _) if row.width() <= first.width() => false,
            // An unquoted delimiter moves the cells behind it.
            (Some(_), _) if !(0..host.max(environment.unwrap_or(0))).all(is_read) => true,
            (Some(_), _) => {
                is_read(first.width() - 1) && row.cells().skip(first.width()).any(is_name)
            }
        };
        match self.rows.iter().find(is_odd) {
            Some(odd) => Err(format!(
                "lines {} and {} have different numbers of columns: write one host per line, start comments with #, or save \
                 the file as CSV with a header",
                first.line, odd.line
            )),
            None => Ok(()),
        }
    }

    /// A first row that differs from the others may be a header of an unknown name.
    fn check_first_row(
        &self,
        host: usize,
        is_detected: bool,
        notes: &mut Vec<String>,
    ) -> Result<(), String> {
        let [first, rest @ ..] = self.rows.as_slice() else {
            return Ok(());
        };
        let (cell, rest) = (first.cell(host), rest.iter().map(|row| row.cell(host)));
        let has_capital = |cell: &str| cell.contains(|c: char| c.is_uppercase() || c == '_');
        let is_plain = !is_distinctive(cell) && !is_address(cell);
        let stands_out = rest
            .clone()
            .filter(|cell| is_distinctive(cell) || is_address(cell))
            .count()
            * 2
            > rest.len()
            || has_capital(cell) && !rest.clone().any(has_capital);
        if self.header.is_some() || rest.len() == 0 || !is_plain || !stands_out {
            return Ok(());
        }
        let (line, shown) = (first.line, quoted(cell));
        if is_detected && (self.width > 1 || has_capital(cell)) {
            return Err(format!(
                "line {line}: {shown} may be a header, a title or a host: pass a header as --host-column, start a title \
                 with #, or pass --host-column {}",
                host + 1
            ));
        }
        notes.push(format!(
            "line {line}: {shown} may be a header, but was read as a host; pass a header as --host-column"
        ));
        Ok(())
    }

    /// Refuses a word such as `Staging` between names such as `web-1`.
    fn check_headings(&self) -> Result<(), String> {
        let is_host = |cell: &str| is_distinctive(cell) || is_address(cell);
        let is_capitalised = |cell: &str| cell.starts_with(char::is_uppercase);
        let (hosts, words): (Vec<&Row>, Vec<_>) =
            self.rows.iter().partition(|row| is_host(row.cell(0)));
        let has_capitalised_host = hosts.iter().any(|row| is_capitalised(row.cell(0)));
        let is_heading = |row: &&&Row| {
            let word = row.cell(0);
            is_environment(word)
                || is_capitalised(word) && !has_capitalised_host && !super::is_null(word)
        };
        match words.iter().find(is_heading) {
            Some(row) if hosts.len() >= words.len() => Err(format!(
                "line {}: {} may be a heading or a host: start a heading with #, or pass --host-column 1",
                row.line,
                quoted(row.cell(0))
            )),
            _ => Ok(()),
        }
    }

    fn check_host(&self, row: &Row, host: usize) -> Result<(), String> {
        let (line, cell) = (row.line, row.cell(host));
        // PowerShell's Format-List writes `Name : web-1`.
        let is_field_list = self
            .header
            .as_ref()
            .is_some_and(|header| header.cell(1) == ":");
        if is_field_list
            || is_one_of(
                &simplified(cell),
                "host hosts hostname fqdn name env environment",
            )
        {
            return Err(format!(
                "line {line}: {} is the name of a field, not of a host: export one row per host below one header, as CSV",
                quoted(cell)
            ));
        }
        let mut others = self
            .header
            .iter()
            .filter(|_| cell.is_empty())
            .flat_map(|header| columns(header, HOST_HEADERS));
        match others
            .find(|other| is_name(row.cell(*other)))
            .zip(self.header.as_ref())
        {
            Some((other, header)) => Err(format!(
                "line {line} has no host name in column {}: add one, or pass --host-column {}",
                self.name(host),
                simplified(header.cell(other))
            )),
            None => Ok(()),
        }
    }
}

/// Removes the header, the titles above it, and its repetitions in concatenated files.
fn take_header(
    rows: &mut Vec<Row>,
    wanted: &str,
    notes: &mut Vec<String>,
) -> Result<Option<Row>, String> {
    let is_named = !wanted.is_empty() && wanted.parse::<usize>().is_err();
    let headers = if is_named {
        &simplified(wanted)
    } else {
        HOST_HEADERS
    };
    let is_header = |(index, row): &(usize, &Row)| {
        let Some(column) = columns(row, headers).next() else {
            return false;
        };
        let (above, below) = (&rows[..*index], &rows[index + 1..]);
        // `server` may be a host or a role, and a title may contain the word `hosts`.
        let is_common = is_one_of(&simplified(row.cell(column)), COMMON_WORDS);
        let repeats = is_common
            && below
                .iter()
                .any(|other| other.cell(column) == row.cell(column) && !other.is_same(row));
        let is_host = |cell: &str| {
            is_numbered(cell)
                || is_address(cell)
                || is_common && is_name(cell) && cell == cell.to_lowercase()
        };
        let follows_hosts = above.iter().any(|other| {
            (other.width() == 1 || other.width() >= row.width()) && is_host(other.cell(0))
        });
        let is_title = below.first().is_some_and(|next| {
            let is_value = is_numbered(next.cell(column))
                || next.width() == 1
                    && row.width() == 1
                    && is_one_of(next.cell(0), COMMON_WORDS)
                    && !is_one_of(next.cell(0), "host");
            columns(next, headers).next().is_some() && !next.is_same(row) && !is_value
        });
        is_named
            || !(repeats || follows_hosts || is_title || column > 0 && is_numbered(row.cell(0)))
    };
    let Some((index, _)) = rows.iter().enumerate().take(TITLE_ROWS_MAX).find(is_header) else {
        return match is_named {
            true => Err(format!(
                "there is no column {}: give --host-column a header, or a position from 1",
                quoted(wanted)
            )),
            false => Ok(None),
        };
    };
    let header = rows.drain(..=index).next_back().unwrap_or_default();
    rows.retain(|row| !row.is_same(&header));
    let titles = if index > 0 {
        "; the lines above it were skipped"
    } else {
        ""
    };
    notes.push(format!("line {} is the header{titles}", header.line));
    Ok(Some(header))
}

/// The columns that have one of these headers, in the order of `headers`.
fn columns(row: &Row, headers: &str) -> impl Iterator<Item = usize> + use<> {
    let rank = |cell: &str| headers.split_whitespace().position(|header| header == cell);
    let cells = row.cells().take(COLUMNS_MAX).enumerate();
    let found = cells.filter_map(|(column, cell)| Some((rank(&simplified(cell))?, column)));
    found.sorted_unstable().map(|(_, column)| column)
}

fn entry(row: &Row, host: usize, environment: Option<usize>) -> Entry {
    Entry {
        place: format!("line {}", row.line),
        name: row.cell(host).to_owned(),
        environment: environment.map_or("", |column| row.cell(column)).to_owned(),
    }
}

fn simplified(header: &str) -> String {
    let letters = header.chars().filter(|c| c.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

fn is_one_of(word: &str, words: &str) -> bool {
    words
        .split_whitespace()
        .any(|known| known.eq_ignore_ascii_case(word))
}

fn is_environment(cell: &str) -> bool {
    is_one_of(cell, ENVIRONMENTS)
}

/// A host name that is neither an address nor a well-known environment.
fn is_name(cell: &str) -> bool {
    host_name(cell).is_some_and(|name| !is_address(&name) && !is_environment(&name))
}

/// A name that is not a plain word.
fn is_distinctive(cell: &str) -> bool {
    cell.contains('-') && is_name(cell) && !is_one_of(&simplified(cell), HOST_HEADERS)
        || is_numbered(cell)
}

/// A name that is unlikely to be a header or another kind of value.
fn is_numbered(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit() || c == '.')
        && is_name(cell)
        && !is_one_of(&simplified(cell), HOST_HEADERS)
}
