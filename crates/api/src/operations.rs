//! Connects the handlers to [`control::ops`]: who is calling, and the gRPC status of each error.

use control::controller::VerbError;
use control::documents::refusals::{self, Conflict, Denied, Refused};
use control::ops::{self, Caller, Error};
use control::preview;
use fleet::governance::actor::{Act, Role};
use fleet::governance::grants::Teams;
use manifest::Manifest;
use node::Actor;
use partition::chain;
use partition::control::Documents;
use proto::store;
use tonic::{Code, Request, Status};

use crate::{Api, details, teams, write_error};

/// An operator whose role has been checked.
pub(crate) struct Operator(pub Actor);

impl Caller for Operator {
    fn name(&self) -> &str {
        &self.0.name
    }

    fn role(&self) -> Role {
        self.0.role
    }

    fn teams(&self) -> Option<&Teams> {
        self.0.teams.as_ref()
    }

    fn owns_family(&self, documents: &Documents, family: &str) -> bool {
        teams::owns_family(documents, self.0.teams.as_ref(), family)
    }

    fn check_apply(
        &self,
        documents: &Documents,
        source: &str,
        manifests: &[Manifest],
    ) -> Result<(), Denied> {
        teams::check_apply(documents, &self.0, source, manifests).map_err(outside_team)
    }

    fn check_start(&self, documents: &Documents, family: &str, number: u64) -> Result<(), Denied> {
        teams::check_revision(documents, &self.0, family, number).map_err(outside_team)
    }
}

fn outside_team(refusal: Status) -> Denied {
    Denied::OutsideTeam(refusal.message().to_owned())
}

impl Api {
    pub(crate) fn operator<T>(&self, request: &Request<T>, act: Act) -> Result<Operator, Status> {
        self.require(request, act)?;
        self.caller(request).map(Operator)
    }

    /// Commits the entry that `change` returns, if any, and calls it again after a conflict.
    pub(crate) async fn update_control<T>(
        &self,
        key: &str,
        change: impl Fn(&Documents) -> Result<(Option<store::Entry>, T), Status>,
    ) -> Result<T, Status> {
        let attempt = move || change(&self.node.control.read());
        ops::transaction::propose(&self.node, key, attempt, |error| write_error(&error)).await
    }
}

/// Codes, reasons and metadata are part of the released API.
pub(crate) fn status(error: impl Into<Error>) -> Status {
    let error = error.into();
    let (mut reason, mut metadata) = (None, vec![]);
    let code = match &error {
        Error::Store(cause) | Error::Verb(VerbError::Store(cause)) => return write_error(cause),
        Error::NotFound(_) | Error::Verb(VerbError::Unknown(_)) => Code::NotFound,
        Error::Invalid(refusals::Invalid::Manifests(errors)) => {
            return details::bad_manifests(chain(&error), errors);
        }
        Error::Invalid(_) => Code::InvalidArgument,
        Error::Refused(Refused::StalePreview { .. } | Refused::PreviewPlan { .. }) => {
            reason = Some("STALE_PREVIEW");
            Code::FailedPrecondition
        }
        Error::Refused(Refused::Reach { members, .. }) => {
            reason = Some("REACH_LIMIT");
            metadata.push(("reach", members.to_string()));
            Code::FailedPrecondition
        }
        Error::Refused(_) | Error::Verb(VerbError::State { .. }) => Code::FailedPrecondition,
        Error::Denied(denied) => {
            reason = matches!(denied, Denied::OutsideTeam(_)).then_some("OUTSIDE_TEAM");
            Code::PermissionDenied
        }
        Error::Conflict(Conflict::Revision { family, latest, .. }) => {
            reason = Some("REVISION_CONFLICT");
            metadata.push(("family", family.clone()));
            metadata.push(("latest_revision", latest.to_string()));
            Code::Aborted
        }
        Error::Conflict(Conflict::Version {
            object, current, ..
        }) => {
            reason = Some("VERSION_CONFLICT");
            metadata.push(("object", object.clone()));
            metadata.push(("version", current.to_string()));
            Code::Aborted
        }
        Error::Conflict(_) => Code::Aborted,
        Error::TooLarge { .. } | Error::TooManyPins(_) | Error::TooManyFreezes(_) => {
            Code::ResourceExhausted
        }
        Error::RegionsUnavailable(..)
        | Error::Unreadable(_)
        | Error::Preview(preview::Error::Unreadable(_)) => {
            reason = Some("PARTITION_UNAVAILABLE");
            Code::Unavailable
        }
        Error::Preview(error) => preview_code(error),
        Error::NotSynced(_) => Code::Unavailable,
        Error::Read(_) | Error::Verb(VerbError::Read(_)) | Error::Interrupted(_) => Code::Internal,
    };

    let mut status = Status::new(code, chain(&error));
    if let Some(reason) = reason {
        status = details::with_reason(status, reason, &metadata);
    }
    if let Some(advice) = error.advice() {
        status = details::with_advice(status, &advice);
    }
    status
}

fn preview_code(error: &preview::Error) -> Code {
    use preview::Error::{
        Compose, Family, Overlay, Plan, Read, Revision, Store, Unassignable, Unreadable,
    };
    match error {
        Family(_) | Overlay(_) | Revision { .. } | Plan(_) => Code::NotFound,
        Compose(_) => Code::FailedPrecondition,
        Unassignable(_) => Code::InvalidArgument,
        Read(_) => Code::Internal,
        Unreadable(_) | Store(_) => Code::Unavailable,
    }
}
