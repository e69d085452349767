//! The stored revision that a recipe or a removal is written into.

use control::documents::lookup;
use control::ops::edits::{self, Fate};
use formats::recipe::{family_in, has_piece, roles_of};
use manifest::{FamilySpec, Manifest, inline, spec_of};
use otelconfig::family::split_owner;
use partition::control::Documents;
use primitives::advice::{Advice, Remedy};
use proto::{api, store};
use tonic::Status;

use super::{add_warnings, refused};
use crate::operations::status;
use crate::{Actor, teams};

/// How far back a repeated removal looks for its piece.
const EARLIER_MAX: usize = 8;

pub(super) struct Base<'d> {
    documents: &'d Documents,
    head: &'d store::Family,
    number: u64,
    /// The base of other edits, if the caller has named no revision and that one is not rolled out.
    waiting: Option<&'d store::Revision>,
    note: Option<String>,
    /// It is not redacted, because it is meant to be applied.
    pub manifest: api::Manifest,
}

impl<'d> Base<'d> {
    /// `named` is 0 unless the caller has chosen a revision.
    pub fn of(
        documents: &'d Documents,
        caller: &Actor,
        name: &str,
        named: u64,
    ) -> Result<Self, Status> {
        let head = lookup::family(documents, name).map_err(status)?;
        let running = edits::in_force(documents, head);
        let number = if named == 0 { running } else { named };

        if !teams::reads_secrets_of(documents, caller, name, number) {
            return Err(Status::permission_denied(format!(
                "your role may not edit the family {name}: ask its owner"
            )));
        }
        if !head.source.is_empty() {
            let problem = format!("the source {} owns the family {name}: ", head.source);
            return Err(refused(&Advice::new(problem).remedy(Remedy::Repository)));
        }
        if number == 0 {
            return Err(Status::failed_precondition(format!(
                "the family {name} has no stable revision: roll one out first"
            )));
        }

        let revision = lookup::revision(documents, name, number).map_err(status)?;
        let base =
            lookup::revision(documents, name, edits::base(documents, head)).map_err(status)?;
        let is_waiting = edits::fate(documents, head, base) == Fate::Waiting;
        Ok(Base {
            documents,
            head,
            number,
            waiting: Some(base).filter(|_| named == 0 && is_waiting),
            note: edits::note(documents, head, revision, &caller.name).filter(|_| !is_waiting),
            manifest: api::Manifest {
                path: format!("{name}.yaml"),
                yaml: exported(spec_of(head, revision)),
                ..Default::default()
            },
        })
    }

    /// Adds what the caller needs to store the edited manifest. A retried job changes nothing, and is never refused.
    pub fn complete(
        self,
        mut response: api::RenderRecipeResponse,
    ) -> Result<api::RenderRecipeResponse, Status> {
        let name = &self.head.name;
        let open = lookup::open_rollouts(self.documents, name).next();
        response.latest_revision = self.head.latest;
        response.rollout = open.map(|it| it.id.clone()).unwrap_or_default();

        // What counts is what the agents run, since the caller may have named another revision.
        let running = (name.clone(), edits::in_force(self.documents, self.head));
        if let Some(running) = self.documents.revisions.get(&running) {
            response.changed = !self.is_result(&running.value, &response);
        }
        if !response.changed {
            return Ok(response);
        }

        if let Some(open) = open {
            return Err(Status::failed_precondition(format!(
                "the family {name} has the open rollout {}: wait for it, or undo it",
                open.id
            )));
        }
        // These commands start a rollout at once, so they neither ship nor displace a stored edit unasked.
        if let Some(waiting) = self.waiting.filter(|it| !self.is_result(it, &response)) {
            let problem = format!(
                "r{} of {name}, stored by {}, is not rolled out: ",
                waiting.number, waiting.author
            );
            let advice = Advice::new(problem)
                .remedy(Remedy::Revision(waiting.number))
                .text(" to roll it out with this change, or ")
                .remedy(Remedy::Revision(self.number))
                .text(" to leave it out");
            return Err(refused(&advice));
        }

        add_warnings(&mut response, self.note);
        Ok(response)
    }

    /// Whether a recent revision had a piece, so that a job which removes it is only being retried.
    pub fn had_piece(&self, owner: &str, piece: &str) -> bool {
        let (_, role) = split_owner(owner);
        let mut recent = lookup::revisions(self.documents, &self.head.name)
            .rev()
            .take(EARLIER_MAX);

        recent.any(|revision| {
            let spec = spec_of(self.head, revision);
            roles_of(&spec, role).is_ok_and(|all| all.iter().any(|it| has_piece(it, piece)))
        })
    }

    /// Whether a revision is the edited manifest, as after an earlier attempt of the same command.
    fn is_result(&self, revision: &store::Revision, response: &api::RenderRecipeResponse) -> bool {
        let edited = response
            .manifest
            .as_ref()
            .and_then(|it| family_in(it, &self.head.name).ok());
        // Not by their hashes, which cover files that an earlier release may have generated.
        edited.is_some_and(|it| exported(it) == exported(spec_of(self.head, revision)))
    }
}

fn exported(family: FamilySpec) -> String {
    inline(&Manifest::Family(Box::new(family)))
}
