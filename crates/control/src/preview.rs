//! Previews a rollout: its members and waves, grouped diffs against what each agent runs, and the agents that it leaves out.
//!
//! A rollout is started against a preview, and is refused if the fleet has changed too much since.

mod abandoned;
mod addons;
pub(crate) mod approvals;
mod assignment;
pub(crate) mod backlog;
mod baseline;
pub(crate) mod canary;
mod changes;
mod defaults;
mod findings;
mod groups;
mod kept;
mod keys;
mod local_files;
mod lost;
mod matrix;
pub mod overlay;
pub mod quota;
mod returns;
mod settings;
mod summary;
mod takeovers;
mod telemetry;
mod traffic;
mod upgrades;

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::rollout::{PlanSpec, Rollout};
use otelconfig::family::Role;
use otelconfig::judge::components;
use partition::Candidate;
use partition::client::Unreadable;
use partition::control::{self, Documents, Settings, plan_to_store};
use partition::ledger::now_ms;
use primitives::digest::Digest;
use prost::Message;
use proto::{api, store};

use crate::context::Context;
use crate::documents::lookup;
use crate::regions;
use crate::revisions::baseline::Outlines;
use crate::revisions::compose;

pub(crate) use assignment::from_counts;
pub use assignment::{Assignment, Unassignable, assign, mark_ahead};
pub(crate) use findings::impossible_checks;
use groups::Comparer;
pub(crate) use groups::restarts;
pub use kept::{KEPT_MS, differences, is_shown, keep, kept, shown, shown_bytes};
pub use lost::lost_before;
pub use matrix::{Found, ask_candidates, candidates, lacking};
pub(crate) use telemetry::own_metrics_check;

/// How many agents are named for each group.
const EXAMPLES: usize = 3;

/// Omits characters that are easily confused: `l`, `1`, `o` and `0`.
const ID_LETTERS: &[u8] = b"abcdefghijkmnpqrstuvwxyz23456789";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no family `{0}`: list them with `muster families list`")]
    Family(String),
    #[error("there is no `{0}`: list them with `muster {kind}s list`", kind = .0.split('/').next().unwrap_or_default())]
    Overlay(String),
    #[error(transparent)]
    Compose(#[from] manifest::ComposeError),
    #[error("family {family} has no revision {revision}: its latest is {latest}")]
    Revision {
        family: String,
        revision: u64,
        latest: u64,
    },
    #[error("there is no plan `{0}`: apply one, or leave --plan out for the default plan")]
    Plan(String),
    #[error(transparent)]
    Unassignable(#[from] Unassignable),
    #[error("the inventory cannot be read")]
    Read(#[source] partition::ledger::Fatal),
    #[error("a preview needs every partition")]
    Unreadable(#[from] Unreadable),
    #[error("the preview was not stored")]
    Store(#[source] partition::ledger::ProposeError),
}

pub struct Preview {
    /// The API response.
    pub shown: api::PreviewResponse,
    /// How many agents the rollout takes from each other family.
    pub takeovers: Vec<(String, u64)>,
    /// Describes the agents that lack components, if the family's settings make that block the rollout.
    pub blocked: Option<String>,
    /// Describes how it would end masking. Only a fleet-wide role may start it then.
    pub ends_masking: Option<String>,
    /// The local pipelines that a return to the default baseline must mask.
    pub(crate) outlines: Outlines,
    /// The rollout as it would start.
    pub rollout: Rollout,
    /// Violations of policies that apply only to some agents. The fleet may have changed since the revision was applied.
    pub against: Vec<String>,
    /// The record that a later start is compared with.
    pub kept: store::Preview,
    /// What would be delivered: the requested revision, with the overlays that its family has now.
    pub revision: Arc<store::Revision>,
    /// Set in the preview of an overlay.
    pub overlay: Option<overlay::OverlayStart>,
}

/// The revision to preview and the agents that it affects.
struct Inputs<'a> {
    cx: &'a Context,
    request: &'a api::PreviewRequest,
    /// A snapshot, so that the control group is not locked while partitions are read and configs are parsed.
    documents: Arc<Documents>,
    revision: Arc<store::Revision>,
    roles: Vec<Role>,
    current_settings: Settings,
    new_settings: Settings,
    /// By partition index.
    candidates: Vec<Vec<Candidate>>,
    /// How many of the candidates do not report their components.
    unknown_builds: u64,
    outlines: Outlines,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Purpose {
    Show,
    /// It is only compared with a saved preview, so it may lack what merely informs a reader.
    Verify,
}

/// An empty name means the default plan.
pub fn plan_of(documents: &Documents, name: &str) -> Result<PlanSpec, Error> {
    let name = if name.is_empty() { "default" } else { name };
    let plan = documents.plan(name);
    plan.ok_or_else(|| Error::Plan(name.to_owned()))
}

/// Revision 0 in the request means the latest. Unavailable regions are left out, and named if they could have members.
pub fn make(
    cx: &Context,
    request: &api::PreviewRequest,
    plan: PlanSpec,
    purpose: Purpose,
) -> Result<Preview, Error> {
    let unavailable = regions::unavailable(cx);
    let cx = regions::without(cx, |region| unavailable.contains(region));
    let mut preview = cx.complete(|| compute(&cx, request, plan, purpose))??;
    let shown = &mut preview.shown;
    let missing = regions::left_out(&cx).into_iter();
    let missing = missing.filter(|it| regions::can_match(&cx, &shown.family, shown.revision, it));
    shown.missing_regions = missing.map(|region| region.name).collect();
    Ok(preview)
}

fn compute(
    cx: &Context,
    request: &api::PreviewRequest,
    plan: PlanSpec,
    purpose: Purpose,
) -> Result<Preview, Error> {
    if lookup::is_overlay(&request.family) {
        return overlay::compute(cx, request, plan, purpose);
    }
    let inputs = Inputs::load(cx, request)?;
    let (revision, candidates) = (&inputs.revision, &inputs.candidates);
    let mut shown = inputs.empty_response();
    inputs.check_revision(&plan, &mut shown);
    let mut against = inputs.check_policies(&mut shown);
    let keys = Vec::from_iter(inputs.unused_rows());
    against.extend(crate::revisions::checks::errors(&request.family, &keys));
    shown.findings.extend(keys);
    shown.findings.extend(inputs.baseline_warnings());

    // The hash covers the plan as requested, without the checks that telemetry and overlays add.
    let stored_plan = plan_to_store("", &plan).encode_to_vec();
    let plan_hash = Digest::of("muster.preview.plan.v1", &[&stored_plan]);
    let plan = with_implied_checks(&inputs.documents, revision, plan, request);
    let assignment = assign(cx, candidates, revision, &plan, request.back)?;
    inputs.summarise(&plan, &assignment, &mut shown);
    inputs.describe_addons(&assignment, &mut shown);
    (shown.findings).extend(lost::warnings(&assignment.rollout, revision, candidates));
    inputs.compare_configs(&mut shown)?;
    let backlogs = backlog::of_members(cx, candidates, &shown.restart_risks, &plan, request.back);
    shown.findings.extend(backlogs);
    let reopened = abandoned::reopened_queues(cx, &inputs.documents, revision, candidates);
    shown.findings.extend(reopened);

    inputs.describe_upgrades(&mut shown);
    shown.returns = inputs.returns();
    let takeovers = inputs.takeovers();
    inputs.describe_takeovers(&takeovers, &mut shown);
    let ends_masking = inputs.check_masking(&takeovers, &mut shown);
    shown.findings.extend(inputs.unmatched_agents());
    let mask = control::masks::of_revision(revision);
    let messages = shown.findings.iter_mut().map(|it| &mut it.message);
    (messages.chain(&mut against)).for_each(|it| mask.hide_in_text(it));
    let blocked = match inputs.new_settings.missing {
        components::Policy::Exclude => None,
        components::Policy::Block => lacking(cx, candidates),
    };
    (shown.id, shown.created_ms) = (format!("pv-{}", short_id()), now_ms());
    Ok(Preview {
        kept: inputs.record(&shown, &takeovers, plan_hash),
        shown,
        takeovers,
        blocked,
        ends_masking,
        outlines: inputs.outlines.clone(),
        rollout: assignment.rollout,
        against,
        revision: revision.clone(),
        overlay: None,
    })
}

/// Adds the checks that a composed revision's metrics and overlays bring.
pub(crate) fn with_implied_checks(
    documents: &Documents,
    revision: &store::Revision,
    plan: PlanSpec,
    request: &api::PreviewRequest,
) -> PlanSpec {
    let parent = Some(request.family.as_str()).filter(|it| lookup::is_overlay(it));
    let plan = match control::metrics_interval_ms(revision) {
        Some(_) => plan.with_flow(request.back && parent.is_some()),
        None => plan,
    };
    match crate::rollout::evidence::checks_leaks(documents, revision, parent.unwrap_or("")) {
        true => plan.with_leaks(request.back),
        false => plan,
    }
}

impl<'a> Inputs<'a> {
    fn load(cx: &'a Context, request: &'a api::PreviewRequest) -> Result<Self, Error> {
        let name = &request.family;
        let documents = cx.control.shared();
        let family = documents.families.get(name);
        let family = &family.ok_or_else(|| Error::Family(name.clone()))?.value;
        let unknown = || Error::Revision {
            family: name.clone(),
            revision: request.revision,
            latest: family.latest,
        };
        let revision = documents.revision(name, request.revision);
        let requested = &revision.ok_or_else(unknown)?.value;
        let outlines = match request.baseline {
            true => crate::survey::starts::outlines(cx, &documents, name),
            false => Outlines::new(),
        };
        // A revision that must be composed again gets its own number only when its rollout starts.
        let target = crate::revisions::baseline::target(
            &documents,
            requested,
            request.baseline,
            request.with_defaults,
            &outlines,
        );
        let revision = Arc::new(store::Revision {
            number: requested.number,
            ..target?
        });

        let (mut candidates, unknown_builds) = cx
            .complete(|| candidates(cx, &revision))?
            .map_err(Error::Read)?;
        if let Some(open) = documents.find_rollout(name).map(|rollout| &rollout.value)
            && request.supersede == "continue"
            && open.prepared
            && !control::rollout_state(open.state()).is_final()
        {
            mark_ahead(cx, &open.id, &mut candidates);
        }
        let failed = failed_before(&documents, &revision);
        for candidate in candidates.iter_mut().flatten() {
            candidate.sound &= !failed.contains(candidate.uid.as_bytes().as_slice());
        }
        Ok(Inputs {
            cx,
            request,
            roles: revision.roles.iter().filter_map(control::role).collect(),
            current_settings: control::settings_in_force(family),
            new_settings: control::revision_settings(family, &revision),
            documents,
            revision,
            candidates,
            unknown_builds,
            outlines,
        })
    }

    fn compare_configs(&self, shown: &mut api::PreviewResponse) -> Result<(), Error> {
        let (revision, candidates) = (&self.revision, &self.candidates);
        let mut comparer = Comparer::new(self.cx, &revision.family);
        let destinations = returns::destinations(&self.documents, revision, candidates);
        comparer.prefetch(candidates)?;
        comparer.compare(&destinations, shown)?;
        shown.restart_risks = comparer.restart_risks(&destinations)?.into_api();
        for (role, cleared) in &comparer.cleared {
            if let Some(message) = otelconfig::read::host::describe_cleared(cleared) {
                shown.findings.push(crate::revisions::checks::warning(
                    api::FindingKind::Agents,
                    role,
                    message,
                ));
            }
        }
        Ok(())
    }

    /// Warns if the rollout would end masking, and returns that warning.
    fn check_masking(
        &self,
        takeovers: &[(String, u64)],
        shown: &mut api::PreviewResponse,
    ) -> Option<String> {
        let by_target = || {
            crate::survey::starts::ends_masking(
                self.cx,
                &self.documents,
                &self.revision,
                takeovers,
                self.request.back,
            )
        };
        let how = match self.overlay_lost_by_return() {
            Some(how) => how,
            None if self.only_returns() => return None,
            None => by_target()?,
        };
        shown.findings.push(crate::revisions::checks::warning(
            api::FindingKind::Overlay,
            "",
            how.clone(),
        ));
        Some(how)
    }

    fn all_candidates(&self) -> impl Iterator<Item = &Candidate> {
        self.candidates.iter().flatten()
    }

    fn empty_response(&self) -> api::PreviewResponse {
        api::PreviewResponse {
            family: self.request.family.clone(),
            revision: self.revision.number,
            revision_hash: control::digest(&self.revision.hash).to_string(),
            overlays: compose::refs(&self.revision),
            request: Some(api::PreviewRequest {
                revision: self.revision.number,
                ..self.request.clone()
            }),
            ..api::PreviewResponse::default()
        }
    }

    fn record(
        &self,
        shown: &api::PreviewResponse,
        takeovers: &[(String, u64)],
        plan_hash: Digest,
    ) -> store::Preview {
        let members = self.all_candidates().filter(|c| c.role.is_some());
        let mut members: Vec<Vec<u8>> = members.map(|c| c.uid.as_bytes().to_vec()).collect();
        members.sort_unstable();
        let digests = shown.groups.iter().map(|group| hex::decode(&group.digest));
        let taken = |family: &str| format!("{family} {}", self.workloads_taken(family));
        store::Preview {
            id: shown.id.clone(),
            family: shown.family.clone(),
            revision: shown.revision,
            revision_hash: self.revision.hash.clone(),
            created_ms: shown.created_ms,
            diff_groups: digests.filter_map(Result::ok).collect(),
            members,
            takeovers: takeovers.iter().map(|(family, _)| taken(family)).collect(),
            // Role conflicts must not block a return to an earlier revision.
            conflicts: match self.request.back {
                true => vec![],
                false => shown.conflicts.clone(),
            },
            plan_hash: plan_hash.as_bytes().to_vec(),
            parts: 0,
            shown: vec![],
        }
    }
}

/// The uids of agents whose failure stopped an earlier rollout of this revision, so that they are not chosen as canaries.
/// A rollout records only a few agents for each error.
fn failed_before(documents: &Documents, revision: &store::Revision) -> BTreeSet<Vec<u8>> {
    let rollouts = documents
        .rollouts
        .matching(&revision.family, |it| it.to == revision.number)
        .rev();
    let errors = rollouts.flat_map(|rollout| rollout.value.stopped_errors.clone());
    errors.flat_map(|group| group.examples).collect()
}

fn members(candidates: &[Vec<Candidate>], role: usize) -> impl Iterator<Item = &Candidate> {
    let all = candidates.iter().flatten();
    all.filter(move |c| c.role.is_some_and(|r| r as usize == role))
}

/// A role's members, each with the index of its partition.
fn located(
    candidates: &[Vec<Candidate>],
    role: usize,
) -> impl Iterator<Item = (usize, &Candidate)> {
    let partitions = candidates.chunks(1).enumerate();
    partitions.flat_map(move |(at, of)| members(of, role).map(move |member| (at, member)))
}

/// Eight random characters. Uniqueness is likely, but not checked.
pub fn short_id() -> String {
    let letter = |_| ID_LETTERS[partition::runtime::random() as usize % ID_LETTERS.len()];
    (0..8).map(letter).map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use partition::control::Doc;

    #[test]
    fn earlier_failures_count_only_for_the_same_family_and_revision() {
        let group = |uid: u8| store::ErrorGroup {
            examples: vec![vec![uid; 16]],
            ..store::ErrorGroup::default()
        };
        let rollout = |family: &str, to, uid| store::Rollout {
            family: family.into(),
            to,
            stopped_errors: vec![group(uid)],
            ..store::Rollout::default()
        };
        let ran = [
            rollout("web", 2, 1),
            rollout("web", 1, 2),
            rollout("db", 2, 3),
        ];
        let ran = ran.into_iter().enumerate().map(|(at, rollout)| {
            let doc = Doc {
                version: 1,
                value: Arc::new(rollout),
            };
            (format!("ro-{at}"), doc)
        });
        let mut documents = Documents::default();
        for (id, doc) in ran {
            documents.rollouts.insert(&id, doc);
        }
        let revision = store::Revision {
            family: "web".into(),
            number: 2,
            ..store::Revision::default()
        };
        assert_eq!(failed_before(&documents, &revision), [vec![1; 16]].into());
    }
}
