//! `muster context`: manages named servers. No subcommand contacts a server.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use clap::Subcommand;
use serde::Serialize;

use crate::connection::Connection;
use crate::contexts::file::{self, Context, Contexts};
use crate::exit::{Code, Failure};
use crate::operator::address;
use crate::output::{Output, notice};
use crate::render::listed::Listed;
use crate::render::table::table;
use crate::render::text::clean;

const NAME_BYTES_MAX: usize = 128;

pub const EXAMPLES: &str = "\
A command uses the context of --context, else of MUSTER_CONTEXT, else the current one. Options and
environment variables take precedence over it. Its credentials are sent only to its own server.

Examples:
  muster context set prod --server https://muster.example:4321 --token-file ~/.muster-token
  muster context use prod
  muster --context staging agents list";

const SET_EXAMPLES: &str = "\
Stores --server, --ca-file, and --token-file or --token-command. Environment variables are ignored.
A context without a token uses the sign-in of `muster login`.

Examples:
  muster context set prod --server https://muster.example:4321 --ca-file ca.pem
  muster context set ci --server https://muster.example:4321 --token-command 'pass show muster'";

#[derive(Subcommand)]
pub enum Command {
    /// Create or replace a context
    #[command(after_help = SET_EXAMPLES)]
    Set {
        /// Name of the context
        #[arg(value_parser = name)]
        name: String,
    },
    /// Make a context the current one
    #[command(after_help = "Example:\n  muster context use prod")]
    Use {
        /// Name of the context
        name: String,
    },
    /// Clear the current context, so that commands must name one
    #[command(after_help = "Example:\n  muster context unset")]
    Unset,
    /// Print the name of the context that commands use
    #[command(after_help = "Example:\n  muster context current")]
    Current,
    /// List contexts
    #[command(alias = "ls", after_help = "Example:\n  muster context list")]
    List,
    /// Delete a context; its token file and saved sign-in are kept
    #[command(after_help = "Example:\n  muster context delete staging")]
    Delete {
        /// Name of the context
        name: String,
    },
}

/// It leaves out the text of a token command, which can hold a secret.
#[derive(Serialize)]
struct Row {
    name: String,
    current: bool,
    server: String,
    ca_file: Option<PathBuf>,
    token_file: Option<PathBuf>,
    has_token_command: bool,
}

#[derive(Serialize)]
struct Rows {
    contexts: Vec<Row>,
}

impl Listed for Rows {
    fn names(&self) -> Vec<String> {
        self.contexts.iter().map(|row| row.name.clone()).collect()
    }
}

pub fn run(command: Command, connection: &Connection, out: Output) -> Result<(), Failure> {
    match command {
        Command::Set { name } => set(name, connection)?,
        Command::Use { name } => {
            let server = file::update(|all| {
                let server = all.get(&name)?.server.clone();
                all.current = Some(name.clone());
                Ok(server)
            })?;
            notice(clean(&format!("the current context is {name} ({server})")));
            warn_overridden(connection);
        }
        Command::Unset => {
            file::update(|all| Ok(all.current.take()))?;
            notice("there is no current context now");
        }
        Command::Current => {
            let rows = rows(file::read()?, connection).contexts;
            let row = rows.iter().find(|row| row.current);
            let row = row.ok_or_else(|| no_current(connection))?;
            out.show(row, |row, _| clean(&row.name))?;
        }
        Command::List => out.list(&rows(file::read()?, connection), |rows, _| list(rows))?,
        Command::Delete { name } => {
            file::update(|all| {
                all.get(&name)?;
                all.current.take_if(|current| *current == name);
                Ok(all.contexts.remove(&name))
            })?;
            notice(format_args!("context {} deleted", clean(&name)));
        }
    }
    Ok(())
}

fn set(name: String, connection: &Connection) -> Result<(), Failure> {
    let context = from_options(&connection.options_only())?;
    if let Some(path) = &context.token_file {
        match path.metadata() {
            Ok(metadata) if metadata.permissions().mode() & 0o004 == 0 => {}
            Ok(_) => notice(format_args!(
                "warning: every user can read {}; set its mode to 600 with chmod",
                path.display()
            )),
            Err(error) => notice(format_args!("warning: {}: {error}", path.display())),
        }
    }
    let (old, is_current) = file::update(|all| {
        let old = all.contexts.insert(name.clone(), context);
        Ok((old, all.current.as_ref() == Some(&name)))
    })?;
    let change = old.map_or("created", |_| "replaced");
    match is_current {
        true => notice(format_args!("context {name} {change}")),
        false => notice(format_args!(
            "context {name} {change}; next: muster context use {name}"
        )),
    }
    Ok(())
}

fn from_options(options: &Connection) -> Result<Context, Failure> {
    if options.token.is_some() {
        return Err(Failure::usage("a context does not store a token")
            .hint("use --token-file or --token-command, or run `muster login` afterwards"));
    }
    if options.token_file.is_some() && options.token_command.is_some() {
        return Err(Failure::usage(
            "a context takes --token-file or --token-command, not both",
        ));
    }
    let server = options.server.clone().ok_or_else(|| {
        Failure::usage("a context needs --server URL")
            .hint("`context set` replaces the whole context, so give all of its options")
    })?;
    address::check(&server)?;
    if let Some(path) = &options.ca_file {
        address::roots(Some(path))?;
    }
    let absolute = |path: &Option<PathBuf>| {
        let path = path.as_ref().map(std::path::absolute).transpose();
        path.map_err(|error| Failure::usage(format!("cannot resolve a path: {error}")))
    };
    Ok(Context {
        server,
        ca_file: absolute(&options.ca_file)?,
        token_file: absolute(&options.token_file)?,
        token_command: options.token_command.clone(),
    })
}

fn warn_overridden(connection: &Connection) {
    for id in ["context", "server", "token", "token_file", "token_command"] {
        if connection.is_from_environment(id) {
            let variable = id.to_uppercase();
            notice(format_args!(
                "warning: MUSTER_{variable} is set, and takes precedence"
            ));
        }
    }
}

fn no_current(connection: &Connection) -> Failure {
    match (&connection.server, &connection.context) {
        (None, Some(name)) => file::unknown(name),
        (Some(_), _) => Failure::new(
            Code::NotFound,
            "no context is in use, because --server or MUSTER_SERVER is set",
        ),
        (None, None) => Failure::new(Code::NotFound, "there is no current context")
            .hint("choose one: muster context use NAME"),
    }
}

/// Marks the context that another command with these options would use.
fn rows(all: Contexts, connection: &Connection) -> Rows {
    let stored = all.current.filter(|_| connection.server.is_none());
    let selected = connection.context.clone().or(stored);
    let row = |(name, context): (String, Context)| Row {
        current: selected.as_ref() == Some(&name)
            && connection.server.iter().all(|it| context.is_for(it)),
        name,
        server: context.server,
        ca_file: context.ca_file,
        token_file: context.token_file,
        has_token_command: context.token_command.is_some(),
    };
    let contexts = all.contexts.into_iter().map(row).collect();
    Rows { contexts }
}

fn list(rows: &Rows) -> String {
    if rows.contexts.is_empty() {
        return "no contexts; `muster context set NAME --server URL` creates one\n".to_owned();
    }
    let path = |path: &PathBuf| clean(&path.display().to_string());
    let row = |row: &Row| {
        let token = match &row.token_file {
            _ if row.has_token_command => "command".to_owned(),
            Some(file) => path(file),
            None => "login".to_owned(),
        };
        vec![
            if row.current { "*" } else { "" }.to_owned(),
            clean(&row.name),
            clean(&row.server),
            token,
            row.ca_file.as_ref().map_or("-".to_owned(), path),
        ]
    };
    let headers = ["CURRENT", "NAME", "SERVER", "TOKEN", "CA FILE"];
    table(&headers, rows.contexts.iter().map(row))
}

fn name(text: &str) -> Result<String, String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:@/".contains(c);
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(allowed)
        && text.len() <= NAME_BYTES_MAX;
    is_valid.then(|| text.to_owned()).ok_or_else(|| {
        format!(
            "use up to {NAME_BYTES_MAX} letters, digits and -_.:@/, starting with a letter or digit"
        )
    })
}
