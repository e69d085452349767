//! The options that every command takes.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};

use crate::output::Format;

const DEFAULT_SERVER: &str = "http://127.0.0.1:4321";

#[derive(Args, Clone)]
#[command(next_help_heading = "Global options")]
pub struct Connection {
    /// Context that supplies the server and credentials [default: the current one, unless --server is set]
    #[arg(long, global = true, env = "MUSTER_CONTEXT", value_name = "NAME")]
    pub context: Option<String>,
    /// URL of the server's operator API [default: the context's, or http://127.0.0.1:4321]
    #[arg(long, global = true, env = "MUSTER_SERVER", value_name = "URL")]
    pub server: Option<String>,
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
    /// Output format: table, wide (more columns), json, yaml, name (lists), markdown (diff) or github (lint)
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Table, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Format,
    /// Leave config bodies, manifests and diffs out of JSON and YAML
    #[arg(long, global = true, env = "MUSTER_NO_CONFIGS", value_parser = clap::builder::BoolishValueParser::new())]
    pub no_configs: bool,
    /// The IDs of the options whose values come from environment variables.
    #[arg(skip)]
    pub(crate) from_environment: Vec<String>,
}

impl Connection {
    /// Records which values come from environment variables.
    pub fn with_sources(mut self, matches: &ArgMatches) -> Self {
        let ids = matches.ids().map(|id| id.as_str());
        let ids = ids.filter(|id| matches.value_source(id) == Some(ValueSource::EnvVariable));
        self.from_environment = ids.map(str::to_owned).collect();
        self
    }

    /// `id` is the name of a field.
    pub fn is_from_environment(&self, id: &str) -> bool {
        self.from_environment.iter().any(|it| it == id)
    }

    /// Only what the command line says.
    pub fn options_only(&self) -> Self {
        let typed = |id| !self.is_from_environment(id);
        let all = self.clone();
        Connection {
            context: all.context.filter(|_| typed("context")),
            server: all.server.filter(|_| typed("server")),
            token: all.token.filter(|_| typed("token")),
            token_file: all.token_file.filter(|_| typed("token_file")),
            token_command: all.token_command.filter(|_| typed("token_command")),
            from_environment: Vec::new(),
            ..all
        }
    }

    pub fn server(&self) -> &str {
        self.server.as_deref().unwrap_or(DEFAULT_SERVER)
    }

    /// Whether an option or its environment variable supplies the token.
    pub fn has_token(&self) -> bool {
        self.token.is_some() || self.token_file.is_some() || self.token_command.is_some()
    }
}
