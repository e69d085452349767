//! The operator commands of `muster`. They use only the public API, so this crate needs no server code.
//!
//! `operator` calls the API, `render` turns responses into text, and `output` prints it.

mod compat;
pub mod connection;
pub mod exit;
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

#[cfg(test)]
fn test_connection(options: &str) -> connection::Connection {
    let line = format!("muster {options} agents list");
    <Cli as clap::Parser>::parse_from(line.split_whitespace()).connection
}
