//! Prints data to stdout, and notices and prompts to stderr. Unlike `println!`, nothing here panics on a closed pipe.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use indicatif::ProgressBar;
use proto::api::UnreadablePartition;
use serde::Serialize;

use crate::exit::{Code, Failure};
pub use crate::format::Format;
use crate::render::brief::without_configs;
use crate::render::listed::Listed;
use crate::render::names::Names;
use crate::render::text::{clean, escape_controls};
use crate::render::{Style, unreadable};

// The options of commands that delete or deactivate an object.
#[derive(clap::Args)]
pub struct DeleteOptions {
    /// Skip the confirmation prompt
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Reason to record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    pub reason: String,
}

/// Prints responses in the format chosen with `-o`.
#[derive(Clone, Copy)]
pub struct Output {
    format: Format,
    omits_configs: bool,
}

impl Output {
    pub fn new(format: Format) -> Self {
        Output {
            format,
            omits_configs: false,
        }
    }

    /// See [`without_configs`].
    pub fn omitting_configs(self, omits_configs: bool) -> Self {
        Output {
            omits_configs,
            ..self
        }
    }

    pub fn format(self) -> Format {
        self.format
    }

    /// Whether the format is JSON, YAML or names.
    pub fn is_machine_readable(self) -> bool {
        matches!(self.format, Format::Json | Format::Yaml | Format::Name)
    }

    /// The rendering options for stdout.
    pub fn style(self) -> Style {
        self.style_on(io::stdout().is_terminal())
    }

    /// The rendering options for stderr, which may be a terminal when stdout is not.
    pub fn stderr_style(self) -> Style {
        self.style_on(io::stderr().is_terminal())
    }

    /// Serialises `data` for JSON and YAML. For tables, prints what `text` renders.
    pub fn show<T: Serialize>(
        self,
        data: &T,
        text: impl FnOnce(&T, &Style) -> String,
    ) -> Result<(), Failure> {
        self.show_named(data, Names::default(), text)
    }

    /// Like [`Output::show`], with the names to display for agent UIDs.
    pub fn show_named<T: Serialize>(
        self,
        data: &T,
        names: Names,
        text: impl FnOnce(&T, &Style) -> String,
    ) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide | Format::Markdown | Format::Github => {
                let style = Style {
                    names,
                    ..self.style()
                };
                self.text(&text(data, &style))
            }
            Format::Json => self.text(&self.serialize(data, json)?),
            Format::Yaml => self.text(&self.serialize(data, yaml)?),
            Format::Name => Err(Failure::usage("this command does not support -o name")),
        }
    }

    /// Like [`Output::show`], and supports `-o name`.
    pub fn list<T: Serialize + Listed>(
        self,
        data: &T,
        text: impl FnOnce(&T, &Style) -> String,
    ) -> Result<(), Failure> {
        self.list_named(data, Names::default(), text)
    }

    /// Like [`Output::show_named`], and supports `-o name`.
    pub fn list_named<T: Serialize + Listed>(
        self,
        data: &T,
        names: Names,
        text: impl FnOnce(&T, &Style) -> String,
    ) -> Result<(), Failure> {
        if self.format != Format::Name {
            return self.show_named(data, names, text);
        }
        let lines = data.names().into_iter().map(|name| clean(&name) + "\n");
        self.text(&lines.collect::<String>())
    }

    /// Prints `data` as one item of a stream: a line of JSON, or a YAML document.
    pub fn item(self, data: Data) -> Result<(), Failure> {
        match self.format {
            Format::Yaml => self.text(&format!("---\n{}", self.serialize(data, yaml)?)),
            _ => self.text(&self.serialize(data, json_line)?),
        }
    }

    fn serialize(
        self,
        data: Data,
        write: fn(Data) -> Result<String, Failure>,
    ) -> Result<String, Failure> {
        if !self.omits_configs {
            return write(data);
        }
        let value = serde_json::to_value(data).map_err(|e| unprintable(&e))?;
        write(&without_configs(value))
    }

    /// Adds a final newline if it is missing. Empty text prints nothing.
    pub fn text(self, text: &str) -> Result<(), Failure> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(text.as_bytes())?;
        if !text.is_empty() && !text.ends_with('\n') {
            stdout.write_all(b"\n")?;
        }
        Ok(stdout.flush()?)
    }

    fn style_on(self, terminal: bool) -> Style {
        Style {
            colour: colours_on(terminal),
            wide: self.format == Format::Wide,
            now_ms: now_ms(),
            names: Names::default(),
        }
    }
}

/// Any response. Hiding its type lets each serializer be compiled once.
type Data<'a> = &'a dyn erased_serde::Serialize;

fn json_line(data: Data) -> Result<String, Failure> {
    let text = serde_json::to_string(data).map_err(|e| unprintable(&e))?;
    Ok(escape_controls(&text))
}

fn json(data: Data) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(data).map_err(|e| unprintable(&e))?;
    Ok(escape_controls(&text))
}

fn yaml(data: Data) -> Result<String, Failure> {
    let text = serde_saphyr::to_string(&data).map_err(|e| unprintable(&e))?;
    if escape_controls(&text) == text {
        return Ok(text);
    }
    // YAML has escapes only in double quotes, and the serializer cannot be made to use them. JSON is valid YAML.
    json(data)
}

/// Colours need a terminal, and are turned off by `NO_COLOR` or `TERM=dumb`.
pub fn colours_on(terminal: bool) -> bool {
    let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    terminal && !dumb && !unwanted
}

/// Prints a line to stderr, so that it does not mix with the data on stdout.
pub fn notice(message: impl Display) {
    // A closed stderr cannot be reported anywhere.
    let _ = writeln!(io::stderr().lock(), "{message}");
}

/// Draws on stderr, and only if that is a terminal.
pub fn spinner(message: &str) -> ProgressBar {
    let spinner = ProgressBar::new_spinner().with_message(message.to_owned());
    spinner.enable_steady_tick(std::time::Duration::from_millis(100));
    spinner
}

/// Adds the partitions that one more page could not read to those of the earlier pages.
pub fn merge_unreadable(all: &mut Vec<UnreadablePartition>, page: Vec<UnreadablePartition>) {
    for partition in page {
        if !all.contains(&partition) {
            all.push(partition);
        }
    }
}

/// Warns that a response lacks the agents of these partitions, or has stale data about them.
pub fn warn_unreadable<'a>(partitions: impl IntoIterator<Item = &'a UnreadablePartition>) {
    unreadable_warnings(partitions).into_iter().for_each(notice);
}

pub fn unreadable_warnings<'a>(
    partitions: impl IntoIterator<Item = &'a UnreadablePartition>,
) -> Vec<String> {
    let partitions: Vec<_> = partitions.into_iter().cloned().collect();
    unreadable::warnings(&partitions)
}

/// Asks a yes/no question whose default is no. Returns `None` without a terminal.
pub fn ask(question: &str) -> Option<bool> {
    if !can_ask() {
        return None;
    }
    let mut stderr = io::stderr().lock();
    write!(stderr, "{question} [y/N] ")
        .and_then(|()| stderr.flush())
        .ok()?;
    let mut reply = String::new();
    io::stdin().read_line(&mut reply).ok()?;
    Some(matches!(
        reply.trim().to_ascii_lowercase().as_str(),
        "y" | "yes"
    ))
}

pub fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Succeeds at once if `yes` is set. Otherwise prompts, and fails if the user declines or there is no terminal.
pub fn confirm(yes: bool, question: &str) -> Result<(), Failure> {
    match yes.then_some(true).or_else(|| ask(question)) {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::new(
            Code::Failed,
            "not confirmed, nothing was changed",
        )),
        None => Err(
            Failure::usage("this command needs confirmation, but there is no terminal")
                .hint("pass --yes to skip the confirmation"),
        ),
    }
}

/// Unix time in milliseconds.
pub fn now_ms() -> u64 {
    let since = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

fn unprintable(error: &dyn Display) -> Failure {
    Failure::new(Code::Failed, format!("cannot print the response: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_need_a_terminal() {
        assert!(!colours_on(false));
    }
}
