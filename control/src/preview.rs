//! What activating a revision would do, exactly: members, waves, grouped diffs against what each agent runs, who is
//! left out and why. An activation is bound to one.

mod assignment;
mod baseline;
mod groups;
mod kept;
mod matrix;
mod settings;
mod telemetry;

use std::collections::{BTreeMap, BTreeSet};

use fleet::churn::Identity;
use fleet::components;
use fleet::digest::Digest;
use fleet::family::Role;
use fleet::membership::reach_limit;
use fleet::program::OwnerChange;
use fleet::rollout::{Check, PlanSpec, Rollout};
use fleet::validate::Policy;
use fleet::waves::Size;
use fleet::wording::plural;
use prost::Message;
use proto::api;
use proto::store;
use proto::uid::Uid;

use crate::Context;
use crate::checks;
use crate::{regions, typed};
pub use assignment::{Assignment, Unassignable, assign, put_ahead};
use groups::Comparer;
pub use kept::{KEPT_MS, differences, keep, kept, shown, shown_bytes};
use manifest::{duration_text, settings_change, size_text};
pub use matrix::{candidates, lacking};
use partition::Candidate;
use partition::Partition;
use partition::client::agents::GetRow;
use partition::client::{Query, Unreadable};
use partition::control::{
    self, Documents, Settings, built_in_plan, is_draft, plan_spec, plan_to_store, policy,
    revision_settings, role,
};
use partition::ledger::now_ms;

/// Uids named as examples.
const EXAMPLES: usize = 3;

/// A person cannot weigh more conflicts than this; the number is told in full.
const CONFLICTS_SHOWN: usize = 20;

/// No letters that look like digits.
const ID_LETTERS: &[u8] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// Why there is no preview.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No such family.
    #[error("there is no family `{0}`: list them with `muster families list`")]
    Family(String),
    /// No such revision.
    #[error("family {family} has no revision {revision}: its latest is {latest}")]
    Revision {
        /// Which.
        family: String,
        /// As given.
        revision: u64,
        /// What there is.
        latest: u64,
    },
    /// No such plan.
    #[error("there is no plan `{0}`: apply one, or leave --plan out for the default plan")]
    Plan(String),
    /// The plan does not fit the fleet.
    #[error(transparent)]
    Unassignable(#[from] Unassignable),
    /// A body cannot be read.
    #[error("the inventory cannot be read")]
    Read(#[source] partition::ledger::Fatal),
    /// A partition does not respond.
    #[error("a preview needs every partition")]
    Unreadable(#[from] Unreadable),
    /// Not stored.
    #[error("the preview was not stored")]
    Store(#[source] partition::ledger::ProposeError),
}

/// A preview, for people and for the binding.
pub struct Preview {
    /// For people.
    pub shown: api::PreviewResponse,
    /// Agents that it takes, by the family that has them.
    pub takeovers: Vec<(String, u64)>,
    /// Why its family does not let it start: agents that lack components; none: it does.
    pub blocked: Option<String>,
    /// The rollout that it would be.
    pub rollout: Rollout,
    /// What is against the revision by the agents that there are now; empty: nothing.
    pub against: Vec<String>,
    /// What is kept of it.
    pub kept: store::Preview,
}

/// The plan of this name; the default one for an empty name.
pub fn plan_of(documents: &Documents, name: &str) -> Result<PlanSpec, Error> {
    let name = if name.is_empty() { "default" } else { name };
    if let Some(plan) = built_in_plan(name) {
        return Ok(plan);
    }
    documents
        .plans
        .get(name)
        .map(|plan| plan_spec(&plan.value))
        .ok_or_else(|| Error::Plan(name.to_owned()))
}

/// Makes a preview; revision 0 is the latest, an empty plan the default one. `back`: its roles go against their order.
pub fn make(cx: &Context, asked: &api::PreviewRequest) -> Result<Preview, Error> {
    let plan = plan_of(&cx.control.read(), &asked.plan)?;
    make_with(cx, asked, plan)
}

/// Makes a preview with this plan. It leaves out the regions that are unavailable, and names those that could have members.
pub fn make_with(
    cx: &Context,
    asked: &api::PreviewRequest,
    plan: PlanSpec,
) -> Result<Preview, Error> {
    let unavailable = regions::unavailable(cx);
    let cx = regions::without(cx, |region| unavailable.contains(region));
    let mut preview = cx.complete(|| compute(&cx, asked, plan))??;
    let shown = &mut preview.shown;
    let missing = regions::left_out(&cx).into_iter();
    let missing = missing.filter(|it| regions::can_match(&cx, &shown.family, shown.revision, it));
    shown.missing_regions = missing.map(|region| region.name).collect();
    Ok(preview)
}

fn compute(cx: &Context, asked: &api::PreviewRequest, plan: PlanSpec) -> Result<Preview, Error> {
    let (family, revision, back) = (asked.family.as_str(), asked.revision, asked.back);
    let (stored, precedence, before, settings, continued) = {
        let documents = cx.control.read();
        let stored = documents
            .families
            .get(family)
            .ok_or_else(|| Error::Family(family.to_owned()))?;
        let found = documents.revision(family, revision);
        let unknown = || Error::Revision {
            family: family.to_owned(),
            revision,
            latest: stored.value.latest,
        };
        let found = found.ok_or_else(unknown)?.value.clone();
        let settings = revision_settings(&stored.value, &found);
        let before = control::settings_in_force(&stored.value);
        let precedence = documents.precedence(&found);
        let begun = documents.find_rollout(family).map(|rollout| &rollout.value);
        let begun = begun.filter(|rollout| {
            !control::rollout_state(rollout.state()).is_final() && rollout.prepared
        });
        let continued = begun.filter(|_| asked.supersede == "continue");
        let continued = continued.map(|rollout| rollout.id.clone());
        (found, precedence, before, settings, continued)
    };
    let plan_hash = Digest::of(
        "muster.preview.plan.v1",
        &[&plan_to_store("", &plan).encode_to_vec()],
    );
    let plan_hash = plan_hash.as_bytes().to_vec();
    let (mut candidates, unknown) = cx
        .complete(|| candidates(cx, family, precedence, &stored))?
        .map_err(Error::Read)?;
    if let Some(continued) = continued {
        put_ahead(cx, &continued, &mut candidates);
    }
    let failed = failed_before(&cx.control.read(), &stored);
    for candidate in candidates.iter_mut().flatten() {
        candidate.sound &= !failed.contains(candidate.uid.as_bytes().as_slice());
    }
    let roles: Vec<Role> = stored.roles.iter().filter_map(role).collect();
    let mut maker = Maker {
        cx,
        roles: &roles,
        shown: api::PreviewResponse::default(),
    };
    // A copy, so that the control group is not locked while configs are parsed.
    let documents = cx.control.read().clone();
    settings::describe(&documents, &stored, &mut maker.shown);
    if unknown > 0 {
        let message = format!(
            "{unknown} agents do not report their components: whether they can run this is unknown"
        );
        maker.shown.findings.push(checks::warning("", message));
    }
    let uids = |of: &Vec<Candidate>| {
        of.iter()
            .filter(|c| c.role.is_some())
            .map(|c| c.uid)
            .collect()
    };
    let members: Vec<BTreeSet<Uid>> = candidates.iter().map(uids).collect();
    let versions = crate::drift::versions(cx, &members);
    maker.shown.versions = versions.to_string();
    maker.shown.version_counts = typed::versions(&versions);
    let outside = crate::drift::outside(cx, family, &settings.versions, &members);
    maker.shown.findings.extend(outside);
    // What a family with approvals says counts as `ask`.
    let asks = stored.approvals > 0 || cx.control.read().asked_for(family) > 0;
    let in_force = |settings: &Settings| match asks {
        true => Settings {
            owner_change: OwnerChange::Ask,
            ..settings.clone()
        },
        false => settings.clone(),
    };
    let change = settings_change(&in_force(&before), &in_force(&settings));
    if !change.is_empty() {
        let message = format!("once it is complete, the family has {change}");
        maker.shown.findings.push(checks::warning("", message));
    }
    maker.shown.findings.extend(unanswerable(cx, &plan));
    let own_metrics = settings.telemetry.as_deref();
    maker
        .shown
        .findings
        .extend(telemetry::warning_for(cx, own_metrics, &plan, &members));
    let plan = match own_metrics {
        Some(_) => plan.with_flow(back),
        None => plan,
    };
    let refusing = candidates
        .iter()
        .flatten()
        .filter(|c| c.refuses && c.reachable)
        .count();
    if refusing > 0 {
        let message = format!(
            "{} failed with this config before, and will not be offered it again: `muster agents retry` has them try",
            plural(refusing as u64, "member")
        );
        maker.shown.findings.push(checks::warning("", message));
    }
    // Agents have changed since it was applied, and who matches two roles is a conflict.
    let policies: Vec<Policy> = stored.policies.iter().filter_map(policy).collect();
    let conditional: Vec<Policy> = policies.into_iter().filter(|p| p.only.is_some()).collect();
    let forbidden = match conditional.as_slice() {
        // What its checks have found, these rules among it.
        _ if is_draft(&stored) => checks::found(&stored),
        [] => vec![],
        some => checks::conditional(&roles, &checks::census(cx, &roles, some)),
    };
    // What is wrong with a draft is said once.
    let against = match is_draft(&stored) {
        true => vec![],
        false => checks::errors(family, &forbidden),
    };
    maker.shown.findings.extend(forbidden);
    maker
        .shown
        .findings
        .extend(baseline::warnings(&roles, &candidates));
    let assignment = assign(cx, &candidates, &stored, &plan, back)?;
    maker.roles(&candidates, &plan, &assignment);
    maker.shown.groups = Comparer::new(cx).groups(&roles, &candidates)?;
    maker.left_out(&candidates);
    maker.sums(&candidates);
    let takeovers = takeovers(&candidates);
    let blocked = match settings.missing {
        components::Policy::Exclude => None,
        components::Policy::Block => lacking(cx, &candidates),
    };
    let mut shown = maker.shown;
    let taken = takeovers.iter();
    shown.takeovers = taken
        .map(|(from, agents)| format!("{} from family {from}", plural(*agents, "agent")))
        .collect();
    for (from, agents) in &takeovers {
        shown.takeover_counts.push(api::Takeover {
            family: from.clone(),
            agents: *agents,
        });
        if !cx.control.read().families.contains_key(from) {
            let message = format!(
                "family {from} is deleted, and with it what {} ran there: a rollback gives them the baseline of their role",
                plural(*agents, "agent")
            );
            shown.findings.push(checks::warning("", message));
        }
    }
    let kept = match back {
        true => without_role(cx, family, &roles),
        false => 0,
    };
    if kept > 0 {
        let message = format!(
            "no role of revision {} matches {}, which will keep what they run: stop them (`muster agents stop`), or \
             apply a revision that has a role for them",
            stored.number,
            plural(kept as u64, "agent")
        );
        shown.findings.push(checks::warning("", message));
    }
    shown.id = format!("pv-{}", short_id());
    shown.family = family.to_owned();
    shown.revision = stored.number;
    shown.created_ms = now_ms();
    shown.request = Some(api::PreviewRequest {
        revision: stored.number,
        ..asked.clone()
    });
    shown.revision_hash = partition::control::digest(&stored.hash).to_string();
    let members = candidates.iter().flatten().filter(|c| c.role.is_some());
    let mut uids: Vec<Vec<u8>> = members.map(|c| c.uid.as_bytes().to_vec()).collect();
    uids.sort_unstable();
    let kept = store::Preview {
        id: shown.id.clone(),
        family: family.to_owned(),
        revision: stored.number,
        revision_hash: stored.hash.clone(),
        created_ms: shown.created_ms,
        diff_groups: shown
            .groups
            .iter()
            .filter_map(|group| hex::decode(&group.digest).ok())
            .collect(),
        members: uids,
        takeovers: takeovers
            .iter()
            .map(|(family, _)| {
                let taken = workloads_taken(cx, &candidates, family, &settings.identity);
                format!("{family} {taken}")
            })
            .collect(),
        // They do not hold up the way back, also where that had to wait.
        conflicts: if back {
            vec![]
        } else {
            shown.conflicts.clone()
        },
        plan_hash,
        parts: 0,
        shown: vec![],
    };
    Ok(Preview {
        shown,
        takeovers,
        blocked,
        rollout: assignment.rollout,
        against,
        kept,
    })
}

/// Agents that have failed with this revision in a rollout that was stopped for that: nobody's canary, also where the config is
/// offered to them again. Of many it is those that were named.
fn failed_before(documents: &Documents, revision: &store::Revision) -> BTreeSet<Vec<u8>> {
    let rollouts = documents.of_family(&revision.family);
    let rollouts = rollouts.filter(|rollout| rollout.value.to == revision.number);
    let errors = rollouts.flat_map(|rollout| rollout.value.stopped_errors.clone());
    errors.flat_map(|group| group.examples).collect()
}

/// Agents of the family that no role among these matches.
fn without_role(cx: &Context, family: &str, roles: &[Role]) -> usize {
    cx.gather(&WithoutRole(family.to_owned(), roles.to_vec()))
        .sum()
}

#[derive(serde::Serialize, serde::Deserialize)]
struct WithoutRole(String, Vec<Role>);

partition::client::register!(WithoutRole, "without_role");

impl Query for WithoutRole {
    type Reply = usize;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = columns.rows.values().filter(|row| {
            let owned = row.owner().is_some_and(|(owner, _)| owner == self.0);
            owned && !self.1.iter().any(|role| role.selector.matches(*row))
        });
        rows.count()
    }
}

/// Members that another family owns now, by family. Who only changes its role is nobody's loss.
fn takeovers(candidates: &[Vec<Candidate>]) -> Vec<(String, u64)> {
    let mut taken: BTreeMap<String, u64> = BTreeMap::new();
    let members = candidates
        .iter()
        .flatten()
        .filter(|c| c.role.or(c.absent_from).is_some());
    let foreign = members.filter(|c| !c.owned);
    for (family, _) in foreign.filter_map(|c| c.taken_from.as_ref()) {
        *taken.entry(family.clone()).or_default() += 1;
    }
    taken.into_iter().collect()
}

/// How many present workloads are taken from this family. A pod and its replacement count once.
fn workloads_taken(
    cx: &Context,
    candidates: &[Vec<Candidate>],
    family: &str,
    identity: &[String],
) -> usize {
    let mut queries = Vec::new();
    for (at, candidates) in candidates.iter().enumerate() {
        let foreign = candidates.iter().filter(|c| c.role.is_some() && !c.owned);
        let taken = foreign.filter(|c| c.taken_from.as_ref().is_some_and(|from| from.0 == family));
        let uids: Vec<Uid> = taken.map(|c| c.uid).collect();
        queries.push((at, Workloads(uids, identity.to_vec())));
    }
    let workloads: BTreeSet<_> = cx
        .scatter(&queries)
        .into_iter()
        .flatten()
        .flatten()
        .collect();
    workloads.len().max(1)
}

/// The identity of each of these agents by these keys, or its uid if it has none.
#[derive(serde::Serialize, serde::Deserialize)]
struct Workloads(Vec<Uid>, Vec<String>);

partition::client::register!(Workloads, "workloads");

impl Query for Workloads {
    type Reply = Vec<Result<Identity, Uid>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let workload = |uid: &Uid| {
            let row = columns.rows.get(uid);
            row.and_then(|row| Identity::of(&self.1, &row.token, row))
                .ok_or(*uid)
        };
        self.0.iter().map(workload).collect()
    }
}

struct Maker<'a> {
    cx: &'a Context,
    roles: &'a [Role],
    shown: api::PreviewResponse,
}

impl Maker<'_> {
    fn roles(&mut self, candidates: &[Vec<Candidate>], plan: &PlanSpec, assignment: &Assignment) {
        let Assignment {
            placed,
            roles,
            rollout,
        } = assignment;
        for name in rollout.roles.iter().map(|role| &role.name) {
            let Some(i) = self.roles.iter().position(|r| r.name == *name) else {
                continue;
            };
            let role = &self.roles[i];
            let mut shown = api::RolePreview {
                role: role.name.clone(),
                selector: role.selector.to_string(),
                matched: members(candidates, i).count() as u64,
                baseline_agents: baseline::agents(members(candidates, i)),
                default_baseline: role.baseline.is_empty(),
                ..api::RolePreview::default()
            };
            let mut before = 0;
            for (wave, (end, spec)) in roles[i].ends.iter().zip(&roles[i].specs).enumerate() {
                let spec = plan.waves.get(*spec as usize);
                // An implicit last wave is judged as the plan's last.
                let judged = spec.or(plan.waves.last());
                let uids = members(candidates, i)
                    .filter(|c| !c.unchanged && placed.get(&c.uid) == Some(&(wave as u32)));
                shown.waves.push(api::WavePreview {
                    agents: end - before,
                    size: spec.map(|w| size_text(w.size)).unwrap_or_default(),
                    gate: judged
                        .map(|spec| gate_text(spec, wave == 0))
                        .unwrap_or_default(),
                    spec: judged.map(|judged| match spec {
                        Some(_) => typed::wave(judged, wave == 0),
                        None => api::WaveSpec {
                            size: None,
                            selector: String::new(),
                            zone: String::new(),
                            ..typed::wave(judged, wave == 0)
                        },
                    }),
                    examples: examples(uids.map(|c| c.uid)),
                });
                before = *end;
            }
            shown.why = self.why(candidates, i, role);
            self.shown.roles.push(shown);
        }
    }

    fn why(&self, candidates: &[Vec<Candidate>], i: usize, role: &Role) -> String {
        let Some((at, member)) = located(candidates, i).next() else {
            return String::new();
        };
        let row = self.cx.client(at).query(&GetRow(member.uid)).ok().flatten();
        row.map(|row| format!("{}: {}", row.name(), role.selector.explain(&row)))
            .unwrap_or_default()
    }

    fn left_out(&mut self, candidates: &[Vec<Candidate>]) {
        let mut reasons: BTreeMap<String, api::LeftOut> = BTreeMap::new();
        let held = "pins hold them where they are: see `muster pin list`".to_owned();
        for candidate in candidates.iter().flatten() {
            let is_held = candidate.pinned && !candidate.unchanged;
            let Some(why) = candidate.left_out.as_ref().or(is_held.then_some(&held)) else {
                continue;
            };
            let group = reasons.entry(why.clone()).or_insert_with(|| api::LeftOut {
                why: why.clone(),
                ..api::LeftOut::default()
            });
            group.agents += 1;
            if group.examples.len() < EXAMPLES {
                group.examples.push(candidate.uid.to_string());
            }
        }
        self.shown.left_out = reasons.into_values().collect();
        let conflicts = candidates
            .iter()
            .flatten()
            .filter_map(|c| Some((c.uid, c.conflict.as_ref()?)));
        let conflicts: Vec<String> = conflicts
            .map(|(uid, roles)| format!("{uid} matches {}", roles.join(" and ")))
            .collect();
        self.shown.conflicts = conflicts.into_iter().take(CONFLICTS_SHOWN).collect();
    }

    fn sums(&mut self, candidates: &[Vec<Candidate>]) {
        let all = || candidates.iter().flatten();
        self.shown.members = all().filter(|c| c.role.is_some()).count() as u64;
        let changes = |c: &&Candidate| c.role.is_some() && !c.unchanged && !c.pinned;
        self.shown.changed = all().filter(changes).count() as u64;
        self.shown.absent = all().filter(|c| c.absent_from.is_some()).count() as u64;
        self.shown.owned = all().filter(|c| c.owned && c.reachable).count() as u64;
        self.shown.reach_limit = reach_limit(self.shown.owned);
    }
}

fn members(candidates: &[Vec<Candidate>], role: usize) -> impl Iterator<Item = &Candidate> {
    candidates
        .iter()
        .flatten()
        .filter(move |c| c.role.is_some_and(|r| r as usize == role))
}

/// A role's members, each with the index of its partition.
fn located(
    candidates: &[Vec<Candidate>],
    role: usize,
) -> impl Iterator<Item = (usize, &Candidate)> {
    let partitions = candidates.chunks(1).enumerate();
    partitions.flat_map(move |(at, of)| members(of, role).map(move |member| (at, member)))
}

fn examples(uids: impl Iterator<Item = Uid>) -> Vec<String> {
    uids.take(EXAMPLES).map(|uid| uid.to_string()).collect()
}

/// A wave's gate in words.
pub fn gate_text(wave: &fleet::rollout::WaveSpec, first: bool) -> String {
    let failures = match wave.gate.max_failures {
        None if first => "1 failure".to_owned(),
        None => "1% failures".to_owned(),
        Some(Size::Count(1)) => "1 failure".to_owned(),
        Some(size) => format!("{} failures", size_text(size)),
    };
    let external = wave
        .gate
        .checks
        .iter()
        .filter(|spec| spec.check.is_external());
    let external: String = external
        .map(|spec| match spec.observe {
            false => format!(", {} passes", spec.check),
            true => format!(", {} is shown", spec.check),
        })
        .collect();
    format!(
        "{}% converged for {}{external}, stop at {failures}",
        f64::from(wave.gate.success) / 1000.0,
        duration_text(wave.soak_ms)
    )
}

/// Checks of a plan that can never pass here, each once.
fn unanswerable(cx: &Context, plan: &PlanSpec) -> Vec<api::Finding> {
    let checks = plan.waves.iter().flat_map(|wave| &wave.gate.checks);
    let checks = checks.filter(|spec| !spec.observe);
    let why = |check: &Check| {
        let why = cx.asker.cannot_ask(check)?;
        Some(format!(
            "check {check} of the plan never passes here: {why}"
        ))
    };
    let found: BTreeSet<String> = checks.filter_map(|spec| why(&spec.check)).collect();
    found
        .into_iter()
        .map(|why| checks::warning("", why))
        .collect()
}

/// Eight characters that are unlikely to have been used.
pub fn short_id() -> String {
    let letter = |_| ID_LETTERS[partition::runtime::random() as usize % ID_LETTERS.len()];
    (0..8).map(letter).map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use partition::control::Doc;

    #[test]
    fn who_has_failed_with_a_revision_is_known_the_next_time_and_nobody_else_is() {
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
        documents.rollouts.extend(ran);
        let revision = store::Revision {
            family: "web".into(),
            number: 2,
            ..store::Revision::default()
        };
        assert_eq!(failed_before(&documents, &revision), [vec![1; 16]].into());
    }
}
