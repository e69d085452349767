//! Contexts: named servers with their credentials, and how they combine with options and environment variables.

pub mod file;

use crate::connection::Connection;
use crate::exit::Failure;
use crate::output::notice;
use crate::render::text::clean;
use file::{Context, path_variable};

/// Set for a token command, so that one that calls `muster` does not run itself again.
pub const IN_TOKEN_COMMAND: &str = "MUSTER_IN_TOKEN_COMMAND";

/// Fills in what options and environment variables leave open. Resolving the result again changes nothing.
pub fn resolve(given: &Connection) -> Result<Connection, Failure> {
    let mut given = given.clone();
    given.ca_file = given.ca_file.or_else(|| path_variable("MUSTER_CA_FILE"));
    // An explicit server ignores the current context, so that a script behaves the same for every user.
    if given.server.is_some() && given.context.is_none() {
        return Ok(given);
    }
    let contexts = file::read()?;
    let Some(name) = given.context.as_ref().or(contexts.current.as_ref()) else {
        return Ok(given);
    };
    let mut context = contexts.get(name)?.clone();
    if std::env::var_os(IN_TOKEN_COMMAND).is_some() {
        context.token_command = None;
    }
    let (resolved, warning) = combine(&given, &clean(name), context)?;
    warning.into_iter().for_each(notice);
    Ok(resolved)
}

/// Returns the settings, and a warning if the context is not used.
fn combine(
    given: &Connection,
    name: &str,
    context: Context,
) -> Result<(Connection, Option<String>), Failure> {
    let mut resolved = Connection {
        context: None,
        ..given.clone()
    };
    let server = resolved.server.get_or_insert(context.server.clone());
    if !context.is_for(server) {
        let (server, own) = (clean(server), clean(&context.server));
        // A forgotten variable must not send a command that names one fleet to another.
        if given.is_from_environment("server") && !given.is_from_environment("context") {
            return Err(Failure::usage(format!(
                "context {name} is for {own}, but MUSTER_SERVER is {server}"
            ))
            .hint("unset MUSTER_SERVER, or leave out --context"));
        }
        let warning = format!("warning: using {server} without context {name}, which is for {own}");
        return Ok((resolved, Some(warning)));
    }
    resolved.ca_file = resolved.ca_file.or(context.ca_file);
    if !given.has_token() {
        resolved.token_file = context.token_file;
        resolved.token_command = context.token_command;
    }
    Ok((resolved, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_connection;

    fn combined(options: &str) -> (Connection, Option<String>) {
        let context = Context {
            server: "https://prod.example".into(),
            ca_file: Some("prod.pem".into()),
            token_file: None,
            token_command: Some("print-token".into()),
        };
        combine(&test_connection(options), "prod", context).unwrap()
    }

    #[test]
    fn any_given_token_replaces_the_contexts() {
        let (resolved, _) = combined("--token given");
        assert_eq!(resolved.server(), "https://prod.example");
        assert_eq!(resolved.token_command, None);
        assert_eq!(resolved.ca_file, Some("prod.pem".into()));
    }

    #[test]
    fn credentials_apply_only_to_the_contexts_own_server() {
        assert!(combined("--server https://prod.example/").0.has_token());
        for other in ["http://prod.example", "https://prod.example:1"] {
            let (resolved, warning) = combined(&format!("--server {other}"));
            assert_eq!(resolved.server(), other);
            assert!(!resolved.has_token() && resolved.ca_file.is_none());
            assert!(warning.is_some());
        }
    }
}
