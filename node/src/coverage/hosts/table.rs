//! Host lists as plain text, CSV or aligned columns.

use std::collections::{BTreeMap, HashSet};

use proto::api::{HostListFile, HostListFormat};

use super::{Entry, HOSTS_MAX, HostList, host_name, is_address, quoted, too_many};

/// Headers of the host column, best first, as [`simplified`] writes them.
const HOST_HEADERS: [&str; 24] = [
    "hostname",
    "hostnames",
    "host",
    "hosts",
    "fqdn",
    "dnshostname",
    "dnsname",
    "computername",
    "servername",
    "nodename",
    "k8snodename",
    "machinename",
    "vmname",
    "instancename",
    "devicename",
    "name",
    "server",
    "servers",
    "node",
    "nodes",
    "computer",
    "machine",
    "instance",
    "vm",
];
const ENVIRONMENT_HEADERS: [&str; 6] = [
    "environment",
    "env",
    "deploymentenvironmentname",
    "deploymentenvironment",
    "environmentname",
    "stage",
];
/// Values that mark the environment column of a file without a header.
const ENVIRONMENTS: [&str; 12] = [
    "prod",
    "production",
    "prd",
    "preprod",
    "staging",
    "stage",
    "stg",
    "dev",
    "development",
    "test",
    "qa",
    "uat",
];

/// Rows that may come before the header.
const TITLE_ROWS_MAX: usize = 20;
/// Lines that decide the delimiter.
const SAMPLE_LINES: usize = 200;
/// These two bound the memory that a file can take.
const ROWS_MAX: usize = 2 * HOSTS_MAX;
const CELLS_MAX: usize = 5_000_000;

struct Row {
    line: u64,
    /// Trimmed, and without empty cells at the end.
    cells: Vec<String>,
}

impl Row {
    fn cell(&self, column: usize) -> &str {
        self.cells
            .get(column)
            .map_or("", |cell| without_comment(cell))
    }

    /// The column with the best of these headers.
    fn find(&self, headers: &[&str]) -> Option<usize> {
        let cells: Vec<String> = self.cells.iter().map(|cell| simplified(cell)).collect();
        headers
            .iter()
            .find_map(|header| cells.iter().position(|cell| *cell == simplified(header)))
    }

    fn entry(&self, host: usize, environment: Option<usize>) -> Entry {
        Entry {
            place: format!("line {}", self.line),
            name: self.cell(host).to_owned(),
            environment: environment
                .map_or("", |column| self.cell(column))
                .to_owned(),
        }
    }
}

pub(super) fn read(
    text: &str,
    file: &HostListFile,
    list: &mut HostList,
) -> Result<Vec<Entry>, String> {
    let delimiter = delimiter(text);
    let mut rows = rows(text, delimiter)?;
    let header = take_header(&mut rows, &file.host_column, &mut list.notes)?;
    let width = rows
        .iter()
        .chain(&header)
        .map(|row| row.cells.len())
        .max()
        .unwrap_or(0);
    list.format = if width > 1 {
        HostListFormat::Table
    } else {
        HostListFormat::Text
    };
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let is_detected = header.is_none() && file.host_column.is_empty();
    if let [only] = rows.as_slice()
        && is_detected
        && only.cells.iter().all(|cell| is_numbered_host(cell))
    {
        list.format = HostListFormat::Text;
        return Ok((0..width).map(|column| only.entry(column, None)).collect());
    }
    let host = match chosen(&file.host_column, header.as_ref(), width)? {
        Some(column) => column,
        None => match header
            .as_ref()
            .and_then(|header| header.find(&HOST_HEADERS))
        {
            Some(column) => column,
            None => detect_host_column(&rows, width)?,
        },
    };
    let environment =
        chosen(&file.environment_column, header.as_ref(), width)?.or_else(|| match &header {
            Some(header) => header.find(&ENVIRONMENT_HEADERS),
            None => {
                (0..width).find(|column| *column != host && is_environment_column(&rows, *column))
            }
        });
    // Spaces cannot mark an empty cell, so a row of another width may have its values in other columns.
    let first = header.as_ref().unwrap_or(&rows[0]);
    if delimiter.is_none()
        && (is_detected || host > 0 || environment.is_some())
        && let Some(odd) = rows.iter().find(|row| row.cells.len() != first.cells.len())
    {
        return Err(format!(
            "lines {} and {} have different numbers of words: write one host per line, start comments with #, or save the file as CSV",
            first.line, odd.line
        ));
    }
    if width > 1 {
        let name = |column: usize| {
            header.as_ref().map_or_else(
                || (column + 1).to_string(),
                |header| quoted(header.cell(column)),
            )
        };
        list.notes
            .push(format!("hosts are from column {}", name(host)));
        list.notes.push(environment.map_or_else(
            || "found no environment column; name one with --environment-column".to_owned(),
            |column| format!("environments are from column {}", name(column)),
        ));
    }
    let is_total = |row: &Row| {
        row.cells
            .iter()
            .find(|cell| !cell.is_empty())
            .is_some_and(|cell| simplified(cell) == "total")
    };
    if let Some(total) = rows.pop_if(|row| is_total(row)) {
        list.notes
            .push(format!("skipped the total on line {}", total.line));
    }
    Ok(rows
        .iter()
        .map(|row| row.entry(host, environment))
        .collect())
}

/// Comments, Excel's `sep=` line and the rules that tools draw under a header.
fn is_ignored(line: &str) -> bool {
    let line = line.trim();
    line.trim_start_matches('"').starts_with('#')
        && !line.starts_with("#,")
        && !line.starts_with("#;")
        && !line.starts_with("#\t")
        || line.starts_with("//")
        || line.trim_matches('"').starts_with("sep=")
        || line.chars().all(|c| "-=+|:,;\" \t".contains(c))
}

fn without_comment(text: &str) -> &str {
    let start = [" #", "\t#", " //"]
        .iter()
        .filter_map(|mark| text.find(mark))
        .min();
    text[..start.unwrap_or(text.len())].trim_end()
}

fn simplified(header: &str) -> String {
    header
        .to_lowercase()
        .chars()
        .filter(|c| c.is_alphanumeric())
        .collect()
}

fn reader(text: &str, delimiter: u8) -> csv::Reader<&[u8]> {
    csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes())
}

/// The delimiter that splits the most lines alike. None: columns are separated by spaces.
fn delimiter(text: &str) -> Option<u8> {
    let lines = text.lines().filter(|line| !is_ignored(line));
    let lines: Vec<&str> = lines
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
    let score = |delimiter: u8| {
        let mut widths: BTreeMap<usize, usize> = BTreeMap::new();
        for record in reader(&sample, delimiter).records().flatten() {
            *widths.entry(record.len()).or_default() += 1;
        }
        let single = widths.remove(&1).unwrap_or(0);
        // Titles above a short table may outnumber its rows.
        let is_table = widths.values().sum::<usize>() * 3 >= single;
        widths.into_values().max().filter(|_| is_table)
    };
    // The last of equals wins: commas also occur in the values of files with other delimiters.
    let scored = [b',', b'|', b';', b'\t']
        .into_iter()
        .filter_map(|delimiter| Some((score(delimiter)?, delimiter)));
    scored
        .max_by_key(|(score, _)| *score)
        .map(|(_, delimiter)| delimiter)
}

fn rows(text: &str, delimiter: Option<u8>) -> Result<Vec<Row>, String> {
    let (mut rows, mut total) = (Vec::new(), 0);
    let mut add = |line: u64, cells: &mut dyn Iterator<Item = &str>| {
        let cells = cells.take(CELLS_MAX + 1 - total);
        let mut cells: Vec<String> = cells
            .map(|cell| cell.trim().trim_matches('"').to_owned())
            .collect();
        total += cells.len();
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        rows.extend((!cells.is_empty()).then_some(Row { line, cells }));
        match (rows.len() > ROWS_MAX, total > CELLS_MAX) {
            (true, _) => Err(too_many()),
            (_, true) => Err(format!(
                "the file has more than {CELLS_MAX} cells: keep only the host and environment columns"
            )),
            _ => Ok(()),
        }
    };
    let Some(delimiter) = delimiter else {
        for (number, line) in (1..)
            .zip(text.lines())
            .filter(|(_, line)| !is_ignored(line))
        {
            let line = without_comment(line.trim())
                .trim_start_matches(['-', '*', '•'])
                .trim_end_matches([',', ';']);
            add(number, &mut line.split_whitespace())?;
        }
        return Ok(rows);
    };
    // An ignored line becomes an empty record, which keeps the line numbers. Inside a quoted cell it is left alone.
    let (mut cleaned, mut open_quote) = (String::with_capacity(text.len()), None);
    for (number, line) in (1..).zip(text.lines()) {
        let line = if open_quote.is_none() && is_ignored(line) {
            " "
        } else {
            line
        };
        if line.matches('"').count() % 2 == 1 {
            let opens = line
                .split(char::from(delimiter))
                .any(|cell| cell.starts_with('"'));
            open_quote = (open_quote.is_none() && opens).then_some(number);
        }
        cleaned.extend([line, "\n"]);
    }
    if let Some(number) = open_quote {
        return Err(format!(
            "line {number} opens a quote that is never closed: close or remove it"
        ));
    }
    for record in reader(&cleaned, delimiter).records() {
        let record = record.map_err(|error| error.to_string())?;
        add(
            record.position().map_or(0, csv::Position::line),
            &mut record.iter(),
        )?;
    }
    Ok(rows)
}

/// Removes the header, the titles above it, and its repetitions in concatenated files.
fn take_header(
    rows: &mut Vec<Row>,
    wanted: &str,
    notes: &mut Vec<String>,
) -> Result<Option<Row>, String> {
    let is_named = !wanted.is_empty() && wanted.parse::<usize>().is_err();
    let headers = if is_named {
        &[wanted][..]
    } else {
        &HOST_HEADERS[..]
    };
    let is_header = |(index, row): &(usize, &Row)| {
        let Some(column) = row.find(headers) else {
            return false;
        };
        // `server` or `node` may be a value, such as a role, and a title may contain the word `hosts`.
        let below = &rows[index + 1..];
        let repeats = below
            .iter()
            .any(|other| other.cell(column) == row.cell(column) && other.cells != row.cells);
        let follows_hosts = rows[..*index]
            .iter()
            .any(|above| above.cells.len() >= row.cells.len() && is_numbered_host(above.cell(0)));
        let is_title = below
            .first()
            .is_some_and(|next| next.find(headers).is_some() && next.cells != row.cells);
        is_named
            || !(repeats
                || follows_hosts
                || is_title
                || column > 0 && is_numbered_host(row.cell(0)))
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
    let header = rows.drain(..=index).next_back();
    if let Some(header) = &header {
        rows.retain(|row| row.cells != header.cells);
        notes.push(format!("line {} is the header", header.line));
    }
    Ok(header)
}

/// The column that an option names. None: the option is empty.
fn chosen(option: &str, header: Option<&Row>, width: usize) -> Result<Option<usize>, String> {
    if option.is_empty() {
        return Ok(None);
    }
    let column = match option.parse::<usize>() {
        Ok(position) => position.checked_sub(1).filter(|column| *column < width),
        Err(_) => header.and_then(|header| header.find(&[option])),
    };
    let unknown = || {
        format!(
            "there is no column {}: use a header, or a position from 1 to {width}",
            quoted(option)
        )
    };
    column.map(Some).ok_or_else(unknown)
}

/// A host name that is unlikely to be a header or another kind of value.
fn is_numbered_host(cell: &str) -> bool {
    host_name(cell).is_some_and(|name| {
        name.contains(|c: char| c.is_ascii_digit() || c == '.')
            && !HOST_HEADERS.contains(&simplified(cell).as_str())
    })
}

fn is_environment_column(rows: &[Row], column: usize) -> bool {
    let known = rows
        .iter()
        .filter(|row| ENVIRONMENTS.contains(&row.cell(column).to_lowercase().as_str()));
    known.count() * 2 > rows.len()
}

/// The only column of a file without a header that holds distinct host names.
fn detect_host_column(rows: &[Row], width: usize) -> Result<usize, String> {
    if width == 1 {
        return Ok(0);
    }
    let share = |column: usize, test: fn(&str) -> bool| {
        let distinct: HashSet<&str> = rows
            .iter()
            .map(|row| row.cell(column))
            .filter(|cell| test(cell))
            .collect();
        distinct.len() * 2 > rows.len()
    };
    let tests: [fn(&str) -> bool; 3] = [
        |cell| is_numbered_host(cell) && !is_address(cell),
        |cell| {
            host_name(cell).is_some()
                && !is_address(cell)
                && !ENVIRONMENTS.contains(&cell.to_lowercase().as_str())
        },
        is_address,
    ];
    let mut candidates = tests.into_iter().map(|test| {
        (0..width.min(100))
            .filter(|column| share(*column, test))
            .collect::<Vec<_>>()
    });
    let first = &rows[0];
    match candidates.find(|columns| !columns.is_empty()).as_deref() {
        Some(&[column]) if !is_numbered_host(first.cell(column)) && share(column, is_numbered_host) => Err(format!(
            "line {}: {} may be a header, a title or a host: pass a header as --host-column, start a title with #, or pass --host-column {}",
            first.line,
            quoted(first.cell(column)),
            column + 1
        )),
        Some(&[column]) => Ok(column),
        _ => Err("cannot tell which column has the hosts: name it with --host-column, or give it the header `host`".to_owned()),
    }
}
