//! The options that every command takes.

use std::path::PathBuf;

use clap::Args;

use crate::output::Format;

#[derive(Args, Clone)]
#[command(next_help_heading = "Global options")]
pub struct Connection {
    /// URL of the server's operator API
    #[arg(
        long,
        global = true,
        env = "MUSTER_SERVER",
        value_name = "URL",
        default_value = "http://127.0.0.1:4321"
    )]
    pub server: String,
    /// Operator token. Prefer --token-file: other users of this host can read command lines
    #[arg(
        long,
        global = true,
        env = "MUSTER_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN"
    )]
    pub token: Option<String>,
    /// File containing the operator token; takes precedence over --token
    #[arg(long, global = true, env = "MUSTER_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Shell command that prints a token, run again when the token expires; takes precedence over --token-file
    #[arg(
        long,
        global = true,
        env = "MUSTER_TOKEN_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND"
    )]
    pub token_command: Option<String>,
    // Not `env = ...`: clap would also apply the variable to `supervisor-config --ca-file`, a path on another host.
    /// CA certificates (PEM) to trust for an https server, instead of the system's [env: MUSTER_CA_FILE=]
    #[arg(long, global = true, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Output format: table, wide (more columns), json or yaml
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Table, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Format,
}

impl Connection {
    /// Whether an option or its environment variable supplies the token.
    pub fn has_token(&self) -> bool {
        self.token.is_some() || self.token_file.is_some() || self.token_command.is_some()
    }
}
