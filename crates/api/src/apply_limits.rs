//! Refuses an apply that would take far more memory than its size suggests, before the handler reads it.
//!
//! The reader's [`Allowance`] bounds what the manifests expand to. This adds what only a server holds: all problems, and the
//! changed configs.

use control::revisions::checks;
use manifest::{self, Allowance, FamilySpec, Manifest};
use partition::control::overlays::authored_hash;
use partition::control::{Documents, digest};
use prost::Message;
use proto::api;
use tonic::Status;

use crate::{Actor, Api, heavy};

/// The text of a request's errors and warnings.
const PROBLEM_BYTES_MAX: usize = 2 << 20;
/// The configs of changed families. The handler copies them several times before it finds that they exceed a log entry.
const CHANGED_BYTES_MAX: usize = raft::ENTRY_BYTES_MAX * 3 / 2;

// `control` cannot depend on `raft`, so it has its own copy of the limit.
const _: () = assert!(control::documents::refusals::ENTRY_BYTES_MAX == raft::ENTRY_BYTES_MAX);

impl Api {
    /// Checks an encoded request. Those of other methods, and those that do not decode, pass.
    pub async fn check_apply_limits(
        &self,
        caller: &Actor,
        method: &str,
        message: &[u8],
    ) -> Result<(), Status> {
        let queue = match method {
            "Apply" | "ExplainApply" | "RunSample" => &heavy::APPLIES,
            "DiffManifests" | "ReviewContent" => &heavy::REVIEWS,
            _ => return Ok(()),
        };
        let _permit = queue.acquire(caller).await;
        heavy::run(|| {
            let request = as_apply(method, message).unwrap_or_default();
            let documents = self.node.control.shared();
            let mut totals = Totals::default();
            for sent in &request.manifests {
                let path = if sent.path.is_empty() {
                    "manifest"
                } else {
                    &sent.path
                };
                let added = totals.add(sent, &documents);
                added.map_err(|why| Status::invalid_argument(format!("{path}: {why}")))?;
                // Each new revision stores the note and the commit.
                let notes = totals.changed * (request.note.len() + request.commit.len());
                if totals.changed_bytes + notes > CHANGED_BYTES_MAX {
                    return Err(Status::resource_exhausted(format!(
                        "the changes are too large for one apply (limit {} KiB): nothing was stored; apply them in parts, \
                         with --keep-gone for a source. Unchanged objects do not count",
                        raft::ENTRY_BYTES_MAX >> 10
                    )));
                }
            }
            Ok(())
        })
    }
}

fn as_apply(method: &str, message: &[u8]) -> Result<api::ApplyRequest, prost::DecodeError> {
    let manifests = match method {
        "DiffManifests" => api::DiffManifestsRequest::decode(message)?.manifests,
        "ReviewContent" => Vec::from_iter(api::ReviewContentRequest::decode(message)?.manifest),
        "RunSample" => Vec::from_iter(api::RunSampleRequest::decode(message)?.manifest),
        _ => return api::ApplyRequest::decode(message),
    };
    Ok(api::ApplyRequest {
        manifests,
        ..api::ApplyRequest::default()
    })
}

/// What the handler holds until the end of the request.
#[derive(Default)]
struct Totals {
    allowance: Allowance,
    problem_bytes: usize,
    /// Families that get a new revision, and the size of their configs.
    changed: usize,
    changed_bytes: usize,
    first_problem: Option<String>,
}

impl Totals {
    fn add(&mut self, sent: &api::Manifest, stored: &Documents) -> Result<(), String> {
        let parsed =
            manifest::parse_within(&sent.path, &sent.yaml, &sent.files, &mut self.allowance);
        if let Some(why) = self.allowance.refusal() {
            return Err(why.to_owned());
        }
        match parsed {
            Ok(manifests) => manifests.into_iter().try_for_each(|parsed| match parsed {
                Manifest::Family(family) => self.add_family(&family, stored),
                _ => Ok(()),
            }),
            Err(mistakes) => self.add_problems(mistakes.iter().map(ToString::to_string)),
        }
    }

    fn add_family(&mut self, family: &FamilySpec, stored: &Documents) -> Result<(), String> {
        let latest = stored.revision(&family.name, 0);
        let is_changed =
            latest.is_none_or(|it| digest(authored_hash(&it.value)) != family.revision_hash());
        if is_changed {
            let files = family
                .roles
                .iter()
                .flat_map(|it| it.config.values().chain(it.baseline.values()));
            self.changed += 1;
            self.changed_bytes += files.map(|it| it.body.len()).sum::<usize>();
        }
        let findings = checks::configs(family).into_iter();
        self.add_problems(findings.map(|found| {
            let api::Finding {
                role,
                path,
                message,
                ..
            } = found;
            format!("family {}, role {role}, `{path}`: {message}", family.name)
        }))
    }

    fn add_problems(&mut self, problems: impl Iterator<Item = String>) -> Result<(), String> {
        for problem in problems {
            self.problem_bytes += problem.len();
            let first = self.first_problem.get_or_insert(problem);
            if self.problem_bytes > PROBLEM_BYTES_MAX {
                return Err(format!(
                    "the manifests have too many errors and warnings to list: apply fewer at a time. The first is:\n{}",
                    &first[..first.floor_char_boundary(1000)]
                ));
            }
        }
        Ok(())
    }
}
