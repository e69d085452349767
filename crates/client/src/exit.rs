//! Exit codes, and the error type that every command returns.
//!
//! An error names the action, the object and the fix. A closed stdout (`muster agents list | head`) is not an error.

use std::fmt;
use std::io::{self, Write};
use std::process::ExitCode;

use tonic::Status;

use crate::render::text::clean;

pub const HELP: &str = "\
Exit codes:
  0    success
  1    failed, or refused by the server
  2    invalid usage
  3    object not found
  4    conflict or failed precondition: stale preview, reach limit, wrong state
  5    server unreachable
  6    authentication failed or permission denied
  7    rollout did not complete (rollout watch, rollout start --wait, apply --wait)
  8    audit log or certificate verification failed
  9    coverage has gaps, a test failed, an agent violates a policy or an overlay,
       sensitive data leaks, a rendered file is out of date, an upgrade is blocked,
       or `status --check` found an error
  10   partial result: unreadable partitions, agents that cannot be judged,
       an inconclusive test, an incomplete export, or a warning in `status --check`
  130  interrupted";

/// Scripts rely on these numbers, so a released one never changes its meaning. [`HELP`] describes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    Ok = 0,
    Failed = 1,
    Usage = 2,
    NotFound = 3,
    Conflict = 4,
    Unreachable = 5,
    Permission = 6,
    NotCompleted = 7,
    NotIntact = 8,
    NotCovered = 9,
    Partial = 10,
    Interrupted = 130,
}

#[derive(Debug)]
pub struct Failure {
    code: Code,
    message: String,
    hint: Option<String>,
    attachment: Option<String>,
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        ExitCode::from(code as u8)
    }
}

impl From<tonic::Code> for Code {
    fn from(code: tonic::Code) -> Self {
        match code {
            tonic::Code::Ok => Code::Ok,
            tonic::Code::NotFound => Code::NotFound,
            tonic::Code::FailedPrecondition | tonic::Code::Aborted | tonic::Code::AlreadyExists => {
                Code::Conflict
            }
            tonic::Code::Unavailable | tonic::Code::DeadlineExceeded => Code::Unreachable,
            tonic::Code::PermissionDenied | tonic::Code::Unauthenticated => Code::Permission,
            tonic::Code::Cancelled
            | tonic::Code::Unknown
            | tonic::Code::InvalidArgument
            | tonic::Code::ResourceExhausted
            | tonic::Code::OutOfRange
            | tonic::Code::Unimplemented
            | tonic::Code::Internal
            | tonic::Code::DataLoss => Code::Failed,
        }
    }
}

impl Failure {
    /// `message` is one sentence without a full stop.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Failure {
            code,
            message: message.into(),
            hint: None,
            attachment: None,
        }
    }

    pub fn usage(message: impl Into<String>) -> Self {
        Failure::new(Code::Usage, message)
    }

    /// Sets the suggested fix, which is printed indented below the message.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Appends text without indentation, so that it can be copied. Used for patches.
    pub fn attach(mut self, text: impl Into<String>) -> Self {
        self.attachment = Some(text.into());
        self
    }

    /// `action` completes the sentence "cannot …", for example "read agent web-1".
    pub fn from_status(action: &str, status: &Status) -> Self {
        let message = match status.message() {
            "" => status.code().description().to_owned(),
            message => clean(message),
        };
        Failure {
            hint: default_hint(status.code()).map(str::to_owned),
            ..Failure::new(status.code().into(), format!("cannot {action}: {message}"))
        }
    }

    pub fn code(&self) -> Code {
        self.code
    }

    /// Prints the error to stderr and returns the exit code. Prints nothing for `Code::Ok`.
    pub fn report(&self) -> Code {
        if self.code != Code::Ok {
            // A closed stderr cannot be reported anywhere.
            let _ = writeln!(io::stderr().lock(), "{self}");
        }
        self.code
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.message)?;
        if let Some(hint) = &self.hint {
            write!(f, "\n  {}", hint.replace('\n', "\n  "))?;
        }
        match &self.attachment {
            Some(text) => write!(f, "\n\n{}", text.trim_end_matches('\n')),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Failure {}

/// For errors writing to stdout. A closed pipe, as with `| head`, counts as success.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::new(Code::Ok, ""),
            _ => Failure::new(Code::Failed, format!("cannot write the output: {error}")),
        }
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Failure::new(Code::Failed, format!("{error:#}"))
    }
}

fn default_hint(code: tonic::Code) -> Option<&'static str> {
    match code {
        tonic::Code::Unauthenticated => Some("give a token: --token-file FILE, or MUSTER_TOKEN"),
        tonic::Code::PermissionDenied => {
            Some("the token's role does not allow this; use a token of a role that does")
        }
        tonic::Code::Unavailable => {
            Some("try again in a moment; if the problem persists, run: muster cluster status")
        }
        tonic::Code::Unimplemented => Some("the server and client versions differ"),
        tonic::Code::ResourceExhausted => Some("try again later, or send a smaller request"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_has_the_documented_exit_code() {
        for (status, code) in [
            (Status::not_found("x"), 3),
            (Status::failed_precondition("x"), 4),
            (Status::aborted("x"), 4),
            (Status::already_exists("x"), 4),
            (Status::unavailable("x"), 5),
            (Status::deadline_exceeded("x"), 5),
            (Status::permission_denied("x"), 6),
            (Status::unauthenticated("x"), 6),
            (Status::invalid_argument("x"), 1),
            (Status::internal("x"), 1),
        ] {
            assert_eq!(
                Failure::from_status("do it", &status).code() as u8,
                code,
                "{status}"
            );
        }
    }

    #[test]
    fn failure_names_the_action_the_object_and_the_fix() {
        let failure = Failure::from_status(
            "read agent web-1",
            &Status::unauthenticated("a token is needed"),
        );
        assert_eq!(
            failure.to_string(),
            "error: cannot read agent web-1: a token is needed\n  give a token: --token-file FILE, or MUSTER_TOKEN"
        );
    }

    #[test]
    fn closed_pipe_is_success() {
        assert_eq!(
            Failure::from(io::Error::from(io::ErrorKind::BrokenPipe)).code(),
            Code::Ok
        );
        assert_eq!(
            Failure::from(io::Error::from(io::ErrorKind::StorageFull)).code(),
            Code::Failed
        );
    }

    #[test]
    fn help_lists_every_code() {
        for code in [
            Code::Ok,
            Code::Failed,
            Code::Usage,
            Code::NotFound,
            Code::Conflict,
            Code::Unreachable,
            Code::Permission,
            Code::NotCompleted,
            Code::NotIntact,
            Code::NotCovered,
            Code::Partial,
            Code::Interrupted,
        ] {
            assert!(
                HELP.contains(&format!("\n  {:<3}  ", code as u8)),
                "{code:?}"
            );
        }
    }
}
