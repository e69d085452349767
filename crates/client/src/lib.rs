//! The operator commands of `muster`. They use only the public API, so this crate needs no server code.
//!
//! `operator` calls the API, `render` turns responses into text, and `output` prints it.
//!
//! Data goes to stdout, messages go to stderr, and text from agents is sanitised before it reaches a terminal.

pub mod connection;
mod contexts;
pub mod exit;
mod format;
pub mod operator;
pub mod output;
pub mod render;

/// The command line without the server commands.
#[cfg(test)]
#[derive(clap::Parser)]
#[command(name = "muster")]
struct Cli {
    #[command(flatten)]
    connection: connection::Connection,
    #[command(subcommand)]
    command: operator::Operator,
}

/// Ignores the developer's environment variables.
#[cfg(test)]
fn test_connection(options: &str) -> connection::Connection {
    let line = format!("muster {options} agents list");
    let matches =
        <Cli as clap::CommandFactory>::command().get_matches_from(line.split_whitespace());
    let cli = <Cli as clap::FromArgMatches>::from_arg_matches(&matches).unwrap();
    cli.connection.with_sources(&matches).options_only()
}
