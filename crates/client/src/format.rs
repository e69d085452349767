//! The values of `-o`, and the commands that support each.

use clap::ValueEnum;
use itertools::Itertools;

use crate::exit::Failure;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable table
    Table,
    /// Table with every detail
    Wide,
    /// API response as JSON
    Json,
    /// API response as YAML
    Yaml,
    /// One name or ID per line (lists only)
    Name,
    /// Markdown for a pull request comment (diff only)
    Markdown,
    /// GitHub Actions annotations (lint only)
    Github,
}

impl Format {
    /// Checked before a command runs, so that it cannot change something and then fail to print the result.
    /// `command` has the names of the subcommands, such as `["agents", "list"]`.
    pub fn check(self, command: &[&str]) -> Result<(), Failure> {
        if self.suits(command) {
            return Ok(());
        }
        let supported = Format::value_variants().iter().copied();
        let supported = supported
            .filter(|format| format.suits(command))
            .map(value_name)
            .join(", ");
        let (command, name) = (command.join(" "), value_name(self));
        Err(
            Failure::usage(format!("`muster {command}` does not support -o {name}"))
                .hint(format!("use one of: {supported}")),
        )
    }

    fn suits(self, command: &[&str]) -> bool {
        match self {
            Format::Table | Format::Wide | Format::Json | Format::Yaml => true,
            Format::Name => matches!(command, [_, "list" | "deliveries"]),
            Format::Markdown => command == ["diff"],
            Format::Github => command == ["lint"],
        }
    }
}

/// How the command line spells `value`.
pub fn value_name(value: impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map(|it| it.get_name().to_owned()).unwrap_or_default()
}
