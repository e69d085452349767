//! The values of `-o`, and the commands that support each.

use clap::ValueEnum;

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
        let supported = Format::value_variants().iter();
        let supported: Vec<_> = supported
            .filter(|format| format.suits(command))
            .map(|format| format.name())
            .collect();
        let (command, name) = (command.join(" "), self.name());
        Err(
            Failure::usage(format!("`muster {command}` does not support -o {name}"))
                .hint(format!("use one of: {}", supported.join(", "))),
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

    fn name(self) -> String {
        let value = self.to_possible_value();
        value.map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}
