//! Who has to agree, and what stands in the way of a change.

use std::collections::BTreeSet;

use control::approvals::{approval_request, check_approvals};
use control::checks;
use control::preview::plan_of;
use fleet::governance::actor::Act;
use fleet::governance::approval::{self, Approval};
use fleet::governance::grants::{is_confined, team_term};
use fleet::governance::{freeze, pin};
use fleet::program::RevisionNumber;
use fleet::rollout::{PlanSpec, State};
use fleet::selector::Selector;
use partition::control::{Documents, revision_key};
use partition::ledger::{ProposeError, act, entry, now_ms, once, put, table};
use proto::api;
use proto::api::governance_service_server::GovernanceService;
use proto::store::{self, RevisionState};
use proto::uid::Uid;
use tonic::{Request, Response, Status};

use super::cursor::Cursor;
use super::families::summary;
use super::pinned::Pinned;
use super::second_operator::{check_independent, with_caveat};
use super::{Api, not_stored, short, teams};

/// Tries when somebody else changes the same document.
const TRIES: usize = 5;

/// Pins, and freezes, that hold at a time: each is looked at for every agent, or every wave.
const HELD_MAX: usize = 1_000;

/// Freezes and pins that are kept after their end, for those who ask what held then.
const PAST_MS: u64 = 90 * 24 * 3_600_000;

/// So many approvals a rollout needs that takes agents of these families.
pub fn asked_by_owners(documents: &Documents, takeovers: &[(String, u64)]) -> u32 {
    let owners = takeovers.iter().map(|(family, _)| family);
    let asked = owners.map(|family| documents.asked_for(family));
    asked.max().unwrap_or(0)
}

/// May one person alone let agents of a family go to what another one has stable? Not where their own family asks for
/// more approvals than that has.
///
/// # Errors
///
/// Why not, with the way out.
pub fn check_handover(documents: &Documents, from: &str, to: &str) -> Result<(), String> {
    let needed = documents.asked_for(from);
    let stable = documents.families.get(to).map_or(0, |f| f.value.stable);
    let revision = documents.revisions.get(&(to.to_owned(), stable));
    let has = revision.map_or(0, |revision| {
        let revision = &revision.value;
        let given = revision.given.iter();
        let given = given.filter(|a| a.revision == revision.hash && a.by != revision.author);
        given.map(|a| &a.by).collect::<BTreeSet<_>>().len()
    });
    match from == to || has >= needed as usize {
        true => Ok(()),
        false => Err(format!(
            "its family {from} requires {needed} approvals, and {to} revision {stable} has {has}: roll out a \
             revision of {to} with `approvals: {needed}` first"
        )),
    }
}

/// Warns that a rollout of this revision waits for approvals of another plan than this one.
fn other_plan(
    documents: &Documents,
    revision: &store::Revision,
    (name, plan): (&str, &PlanSpec),
) -> Option<api::Finding> {
    let waiting = open_rollout(documents, revision)?;
    let started = waiting.plan.as_ref()?;
    let differs = partition::control::plan_spec(started).hash() != plan.hash();
    let message = format!(
        "rollout {} uses plan {}, not {name}, and keeps waiting: approve it with `muster approve {} --revision {} --plan {1}`",
        waiting.id, started.name, revision.family, revision.number
    );
    (differs && waiting.state() == store::RolloutState::AwaitingApproval).then(|| api::Finding {
        path: "plan".to_owned(),
        ..checks::warning("", message)
    })
}

/// A selector pin of a team's family holds only that team's agents, even if an admin sets it.
fn within_team(documents: &Documents, family: &str, selector: &str) -> String {
    let team = teams::team_of(documents, family).filter(|_| !selector.is_empty());
    let Some(team) = team else {
        return selector.to_owned();
    };
    let (parsed, term) = (Selector::from_stored(selector), team_term([team.as_str()]));
    match (is_confined(&parsed, &team), parsed.is_all()) {
        (true, _) => selector.to_owned(),
        (false, true) => term,
        (false, false) => format!("{selector}, {term}"),
    }
}

/// The rollout of a revision that is open or waits for its approvals.
fn open_rollout<'d>(
    documents: &'d Documents,
    revision: &store::Revision,
) -> Option<&'d store::Rollout> {
    let mut rollouts = documents.of_family(&revision.family).map(|r| &*r.value);
    rollouts.find(|rollout| {
        rollout.to == revision.number
            && !partition::control::rollout_state(rollout.state()).is_final()
    })
}

/// The revision with this hash that a rollout of the family waits for approvals of; 0: none does.
fn awaiting(documents: &Documents, family: &str, hash: &str) -> u64 {
    let mut rollouts = documents.of_family(family).map(|r| &r.value);
    let waits =
        rollouts.find(|r| partition::control::rollout_state(r.state()) == State::AwaitingApproval);
    let revision = waits.and_then(|waits| documents.revision(family, waits.to));
    let meant = revision.filter(|r| hex::encode(&r.value.hash).starts_with(hash));
    meant.map_or(0, |revision| revision.value.number)
}

/// A plan may have been changed since a rollout was started with it. Who approves it by its name would approve another one
/// than he looked at, or than the rollout has.
fn check_plan(open: &store::Rollout, name: &str, plan: &PlanSpec) -> Result<(), Status> {
    let started = open.plan.as_ref().filter(|started| started.name == name);
    match started
        .is_some_and(|started| partition::control::plan_spec(started).hash() != plan.hash())
    {
        false => Ok(()),
        true => Err(Status::failed_precondition(format!(
            "plan `{name}` was changed after rollout {} started, and the rollout still uses the old version: restart \
             it with `muster rollout start {} --plan {name} --supersede restart`, or revert the plan, then review \
             and approve it",
            open.id, open.family
        ))),
    }
}

/// A revision for display, with the caveats of its approvals among its findings.
fn with_caveats(revision: &store::Revision) -> store::Revision {
    let caveats = revision.given.iter().map(|given| given.caveat.as_str());
    let caveats: BTreeSet<&str> = caveats.filter(|caveat| !caveat.is_empty()).collect();
    let mut shown = revision.clone();
    shown
        .findings
        .extend(caveats.into_iter().map(|caveat| store::Finding {
            severity: "warning".to_owned(),
            path: "approver".to_owned(),
            message: caveat.to_owned(),
            role: String::new(),
        }));
    shown
}

/// A revision as it counts now: an edit of the plan with which it was approved has made that void.
pub fn as_it_counts(documents: &Documents, revision: &store::Revision) -> store::Revision {
    let mut revision = with_caveats(revision);
    let holds = |given: &store::Approval| {
        let plan = plan_of(documents, &given.plan_name);
        plan.is_ok_and(|plan| check_approvals(documents, &revision, &plan, (0, false)).is_ok())
    };
    if revision.state() == RevisionState::Approved && !revision.given.iter().any(holds) {
        revision.set_state(RevisionState::Validated);
    }
    revision
}

fn unknown_revision(family: &str, revision: u64) -> Status {
    Status::not_found(match revision {
        0 => format!("there is no family `{family}`: list them with `muster families list`"),
        number => {
            format!("family {family} has no revision {number}: see `muster families get {family}`")
        }
    })
}

fn freeze_view(stored: &store::Freeze, now: u64) -> api::Freeze {
    let (state, typed) = match (stored.from_ms > now, stored.until_ms > now) {
        (_, false) => ("over", api::WindowState::Ended),
        (true, true) => ("coming", api::WindowState::Scheduled),
        (false, true) => ("holds", api::WindowState::Active),
    };
    api::Freeze {
        name: stored.name.clone(),
        reason: stored.reason.clone(),
        from_ms: stored.from_ms,
        until_ms: stored.until_ms,
        families: stored.families.clone(),
        created_by: stored.created_by.clone(),
        state: state.to_owned(),
        freeze_state: typed.into(),
    }
}

impl Api {
    /// Proposes what `change` makes of the documents; again when somebody else was quicker. None: nothing to do.
    pub(super) async fn decide<T>(
        &self,
        key: &str,
        change: impl Fn(&Documents) -> Result<(Option<store::Entry>, T), Status>,
    ) -> Result<T, Status> {
        let mut tries = 0;
        loop {
            tries += 1;
            let (entry, done) = change(&self.node.control.read())?;
            let Some(entry) = entry else { return Ok(done) };
            let entry = store::Entry {
                idempotency_key: key.to_owned(),
                ..entry
            };
            match self.node.control_ledger.propose(entry).await {
                Ok(_) => return Ok(done),
                Err(ProposeError::Conflict(_)) if tries < TRIES => {}
                Err(error) => return Err(not_stored(&error)),
            }
        }
    }

    fn pin_view(&self, stored: &store::Pin) -> api::Pin {
        let held = partition::control::pin(stored).filter(|_| !stored.ended);
        let (mut agents, mut elsewhere, mut unreadable) = (0, 0, vec![]);
        if let Some(pin) = held {
            let query = Pinned {
                stored: stored.clone(),
                target: pin.held.target.clone(),
            };
            let replies;
            (replies, unreadable) = self.node.partial(|| self.node.gather(&query));
            for (held, behind) in replies {
                agents += held;
                elsewhere += behind;
            }
        }
        api::Pin {
            name: stored.name.clone(),
            family: stored.family.clone(),
            agent: Uid::from_wire(&stored.uid).map_or_else(|_| String::new(), |u| u.to_string()),
            selector: stored.selector.clone(),
            revision: stored.revision,
            reason: stored.reason.clone(),
            owner: stored.owner.clone(),
            until_ms: stored.until_ms,
            created_by: stored.created_by.clone(),
            state: if stored.ended { "over" } else { "holds" }.to_owned(),
            pin_state: match stored.ended {
                true => api::WindowState::Ended.into(),
                false => api::WindowState::Active.into(),
            },
            agents,
            elsewhere,
            unreadable,
        }
    }

    /// Whom a pin is about: one agent, or a selector that stands in its canonical form.
    fn pin_target(&self, request: &api::SetPinRequest) -> Result<(Vec<u8>, String), Status> {
        let (agent, text) = (request.agent.as_str(), request.selector.as_str());
        match (agent.is_empty(), super::selector(text)?) {
            (false, None) => Ok((self.find(agent)?.1.as_bytes().to_vec(), String::new())),
            (true, Some(selector)) => Ok((vec![], selector.to_string())),
            _ => Err(Status::invalid_argument(format!(
                "pin {} needs either one agent or a selector: use --agent or --selector",
                request.name
            ))),
        }
    }
}

/// The old documents of a kind that nobody asks for any more.
fn past<T: prost::Message + Default>(
    all: &std::collections::BTreeMap<String, partition::control::Doc<T>>,
    table: u8,
    until: impl Fn(&T) -> u64,
) -> Vec<store::Write> {
    let before = now_ms().saturating_sub(PAST_MS);
    let old = all.iter().filter(|(_, doc)| until(&doc.value) < before);
    old.map(|(name, _)| partition::ledger::delete_any(table, name.as_str()))
        .collect()
}

#[tonic::async_trait]
impl GovernanceService for Api {
    async fn approve(
        &self,
        request: Request<api::ApproveRequest>,
    ) -> Result<Response<api::RevisionSummary>, Status> {
        let actor = self.actor(&request, Act::Approve)?;
        let request = request.into_inner();
        let key = once(
            "revision.approve",
            &request.family,
            &request.idempotency_key,
        );
        let approved = self.decide(&key, |documents| {
            // Where none is named it is the one that somebody waits for, and not what was written since.
            let number = match request.revision {
                0 => awaiting(documents, &request.family, &request.revision_hash),
                number => number,
            };
            let found = documents
                .revision(&request.family, number)
                .ok_or_else(|| unknown_revision(&request.family, number))?;
            let revision = &found.value;
            let open = open_rollout(documents, revision);
            let of_open = open.and_then(|open| Some(open.plan.as_ref()?.name.as_str()));
            let plan_name = match request.plan.as_str() {
                "" => of_open.unwrap_or("default"),
                name => name,
            };
            let plan = plan_of(documents, plan_name)
                .map_err(|error| Status::not_found(error.to_string()))?;
            if let Some(open) = open {
                check_plan(open, plan_name, &plan)?;
            }
            let needs = open.map_or((0, false), |open| (open.approvals, open.back));
            let wanted = approval_request(documents, revision, &plan, needs);
            if !revision.rejected.is_empty() {
                return Err(Status::failed_precondition(format!(
                    "{} was rejected {}: apply a new revision",
                    wanted.what, revision.rejected
                )));
            }
            if let Some(why) = checks::draft_refusal(revision) {
                return Err(Status::failed_precondition(why));
            }
            let seen = request.revision_hash.as_str();
            if !hex::encode(&revision.hash).starts_with(seen) {
                return Err(Status::failed_precondition(format!(
                    "{} has hash {}, not {seen}: review it again before approving",
                    wanted.what, wanted.revision
                )));
            }
            let given: Vec<Approval> = revision
                .given
                .iter()
                .map(partition::control::approval)
                .collect();
            let approval = Approval {
                by: actor.clone(),
                revision: wanted.revision,
                plan: wanted.plan,
            };
            let mismatch = other_plan(documents, revision, (plan_name, &plan));
            let response = |revision: &store::Revision| {
                let mut response = summary(&with_caveats(revision));
                // By the stable revision, or for agents of other families, it may be more than it asks for itself.
                response.approvals = wanted.needed;
                response.findings.extend(mismatch.clone());
                response
            };
            match wanted.add(&given, &approval) {
                Err(approval::Refused::Twice { .. }) => return Ok((None, response(revision))),
                Err(refused) => return Err(Status::failed_precondition(refused.to_string())),
                Ok(()) => {}
            }
            let earlier = given.iter().filter(|it| wanted.covers(it));
            let others = [revision.author.as_str()]
                .into_iter()
                .chain(earlier.map(|it| it.by.as_str()));
            let what = format!("approve {}", wanted.what);
            let caveat = check_independent(documents, &actor, others, &what)?;
            let mut next = store::Revision::clone(revision);
            next.given.push(store::Approval {
                by: actor.clone(),
                revision: wanted.revision.as_bytes().to_vec(),
                plan: wanted.plan.as_bytes().to_vec(),
                plan_name: plan_name.to_owned(),
                at_ms: now_ms(),
                reason: request.reason.clone(),
                caveat: caveat.clone(),
            });
            if check_approvals(documents, &next, &plan, needs).is_ok()
                && next.state() == RevisionState::Validated
            {
                next.set_state(RevisionState::Approved);
            }
            let write = put(
                table::REVISION,
                revision_key(&next.family, next.number),
                found.version,
                &next,
            );
            let detail = format!(
                "revision {} ({}) with plan {plan_name} ({}){}",
                next.number,
                wanted.revision,
                wanted.plan,
                because(&request.reason)
            );
            let object = format!("family/{}", next.family);
            let detail = with_caveat(detail, &caveat);
            let acts = vec![act(&actor, "revision.approve", object, detail)];
            Ok((Some(entry(vec![write], acts)), response(&next)))
        });
        Ok(Response::new(approved.await?))
    }

    async fn approve_deletion(
        &self,
        request: Request<api::ApproveDeletionRequest>,
    ) -> Result<Response<api::ApproveDeletionResponse>, Status> {
        let actor = self.actor(&request, Act::Approve)?;
        let request = request.into_inner();
        let key = once(
            "family.approve-deletion",
            &request.family,
            &request.idempotency_key,
        );
        let approved = self.decide(&key, |documents| {
            super::deletion::approve(documents, &request, &actor)
        });
        Ok(Response::new(approved.await?))
    }

    async fn reject(
        &self,
        request: Request<api::RejectRequest>,
    ) -> Result<Response<api::RevisionSummary>, Status> {
        let actor = self.actor(&request, Act::Approve)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        if request.reason.trim().is_empty() {
            return Err(Status::invalid_argument(
                "a rejection needs a reason: pass --reason",
            ));
        }
        let key = once("revision.reject", &request.family, &request.idempotency_key);
        let rejected = self.decide(&key, |documents| {
            let found = documents
                .revision(&request.family, request.revision)
                .ok_or_else(|| unknown_revision(&request.family, request.revision))?;
            let mut next = store::Revision::clone(&found.value);
            let what = format!("{} revision {}", next.family, next.number);
            if matches!(
                next.state(),
                RevisionState::Active | RevisionState::Superseded
            ) {
                return Err(Status::failed_precondition(format!(
                    "{what} is or was active: return to an earlier revision with `muster rollout back {} REVISION`",
                    next.family
                )));
            }
            if !next.rejected.is_empty() {
                return Ok((None, next));
            }
            let open = documents
                .rollouts
                .values()
                .map(|r| &r.value)
                .find(|r| r.family == next.family && r.to == next.number && has_begun(r));
            if let Some(open) = open {
                return Err(Status::failed_precondition(format!(
                    "{what} is being rolled out by {0}: roll it back first with `muster rollout rollback {0}`",
                    open.id
                )));
            }
            next.set_state(RevisionState::Rejected);
            next.rejected = format!("by {actor}: {}", request.reason);
            let write = put(
                table::REVISION,
                revision_key(&next.family, next.number),
                found.version,
                &next,
            );
            let detail = format!("revision {}{}", next.number, because(&request.reason));
            let object = format!("family/{}", next.family);
            let acts = vec![act(&actor, "revision.reject", object, detail)];
            Ok((Some(entry(vec![write], acts)), next))
        });
        Ok(Response::new(summary(&rejected.await?)))
    }

    async fn set_freeze(
        &self,
        request: Request<api::SetFreezeRequest>,
    ) -> Result<Response<api::Freeze>, Status> {
        let actor = self.actor(&request, Act::Freeze)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        fleet::family::check_name("freeze", &request.name)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let now = now_ms();
        let stored = store::Freeze {
            name: request.name.clone(),
            reason: request.reason.clone(),
            from_ms: if request.from_ms == 0 {
                now
            } else {
                request.from_ms
            },
            until_ms: request.until_ms,
            families: request.families.clone(),
            created_by: actor.clone(),
            created_ms: now,
        };
        partition::control::freeze(&stored)
            .check(now)
            .map_err(|error: freeze::Error| Status::invalid_argument(error.to_string()))?;
        let key = once("freeze.set", &request.name, &request.idempotency_key);
        self.decide(&key, |documents| {
            if let Some(unknown) = stored
                .families
                .iter()
                .find(|f| !documents.families.contains_key(*f))
            {
                return Err(unknown_revision(unknown, 0));
            }
            let live = documents
                .freezes
                .values()
                .filter(|f| f.value.until_ms > now);
            check_held(live.count(), "freezes", "muster freeze end")?;
            let before = documents.freezes.get(&stored.name);
            let mut writes = past(&documents.freezes, table::FREEZE, |f| f.until_ms);
            writes.push(put(
                table::FREEZE,
                stored.name.as_str(),
                before.map_or(0, |b| b.version),
                &stored,
            ));
            let about = match stored.families.as_slice() {
                [] => "all families".to_owned(),
                families => families.join(", "),
            };
            let detail = format!(
                "{about}, from {} until {}{}",
                time_text(stored.from_ms),
                time_text(stored.until_ms),
                because(&stored.reason)
            );
            let acts = vec![act(
                &actor,
                "freeze.set",
                format!("freeze/{}", stored.name),
                detail,
            )];
            Ok((Some(entry(writes, acts)), ()))
        })
        .await?;
        Ok(Response::new(freeze_view(&stored, now)))
    }

    async fn end_freeze(
        &self,
        request: Request<api::EndFreezeRequest>,
    ) -> Result<Response<api::Freeze>, Status> {
        let actor = self.actor(&request, Act::Freeze)?;
        let request = request.into_inner();
        let key = once("freeze.end", &request.name, &request.idempotency_key);
        let now = now_ms();
        let ended = self.decide(&key, |documents| {
            let found = documents.freezes.get(&request.name).ok_or_else(|| {
                Status::not_found(format!(
                    "there is no freeze `{}`: list them with `muster freeze list`",
                    request.name
                ))
            })?;
            let mut next = store::Freeze::clone(&found.value);
            if next.until_ms <= now {
                return Ok((None, next));
            }
            (next.from_ms, next.until_ms) = (next.from_ms.min(now), now);
            let write = put(table::FREEZE, next.name.as_str(), found.version, &next);
            let object = format!("freeze/{}", next.name);
            let acts = vec![act(&actor, "freeze.end", object, String::new())];
            Ok((Some(entry(vec![write], acts)), next))
        });
        Ok(Response::new(freeze_view(&ended.await?, now)))
    }

    async fn list_freezes(
        &self,
        request: Request<api::ListFreezesRequest>,
    ) -> Result<Response<api::ListFreezesResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let own = self.caller(&request)?.teams;
        let request = request.into_inner();
        let (past, now) = (request.past, now_ms());
        let mut freezes: Vec<api::Freeze> = {
            let documents = self.node.control.read();
            let all = documents
                .freezes
                .values()
                .filter(|f| teams::covers_freeze(&documents, own.as_ref(), &f.value))
                .map(|f| freeze_view(&f.value, now));
            all.filter(|f| past || f.state != "over").collect()
        };
        freezes.sort_by_key(|f| f.from_ms);
        let (freezes, next_page_token) = Cursor::new(&["freezes", &past.to_string()]).page(
            freezes,
            |freeze| format!("{:020}{}", freeze.from_ms, freeze.name),
            false,
            (request.page_size, &request.page_token),
        )?;
        Ok(Response::new(api::ListFreezesResponse {
            freezes,
            next_page_token,
        }))
    }

    async fn set_pin(
        &self,
        request: Request<api::SetPinRequest>,
    ) -> Result<Response<api::Pin>, Status> {
        let actor = self.actor(&request, Act::Pin)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        short("owner", &request.owner)?;
        fleet::family::check_name("pin", &request.name)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (uid, selector) = self.pin_target(&request)?;
        let key = once("pin.set", &request.name, &request.idempotency_key);
        let pinned = self.decide(&key, |documents| {
            let family = documents
                .families
                .get(&request.family)
                .ok_or_else(|| unknown_revision(&request.family, 0))?;
            let revision = match request.revision {
                0 => family.value.stable,
                number => number,
            };
            let stored = store::Pin {
                name: request.name.clone(),
                family: request.family.clone(),
                uid: uid.clone(),
                selector: within_team(documents, &request.family, &selector),
                revision,
                reason: request.reason.clone(),
                owner: match request.owner.as_str() {
                    "" => actor.clone(),
                    owner => owner.to_owned(),
                },
                until_ms: request.until_ms,
                created_by: actor.clone(),
                created_ms: now_ms(),
                ended: false,
                predecessors: vec![],
            };
            let known = (request.family.clone(), 0)..=(request.family.clone(), u64::MAX);
            let known = documents.revisions.range(known);
            let known: Vec<RevisionNumber> = known
                .map(|((_, number), _)| RevisionNumber(*number))
                .collect();
            if let Some(pin) = partition::control::pin(&stored) {
                pin.check(now_ms(), &known).map_err(|error| match error {
                    pin::Error::Revision { revision: 0, .. } => Status::failed_precondition(format!(
                        "pin {}: family {} has no stable revision to pin agents to: complete a rollout first",
                        stored.name, stored.family
                    )),
                    pin::Error::Revision { .. } => Status::not_found(error.to_string()),
                    error => Status::invalid_argument(error.to_string()),
                })?;
            }
            // One agent, and whoever is new in a selection, is brought there at once, without waves: to what has had its
            // approvals and its rollout.
            let ran = documents.revision(&stored.family, revision).is_some_and(|r| {
                matches!(
                    r.value.state(),
                    RevisionState::Active | RevisionState::Superseded
                )
            });
            if !ran {
                return Err(Status::failed_precondition(format!(
                    "pin {}: revision {revision} of family {} was never active: pin agents to one that was, or roll it out",
                    stored.name, stored.family
                )));
            }
            if !stored.uid.is_empty() && family.value.stable == 0 {
                return Err(Status::failed_precondition(format!(
                    "pin {}: family {} is deactivated, so nothing is sent to its agents: roll a revision out first",
                    stored.name, stored.family
                )));
            }
            let held = documents.pins.values().filter(|pin| !pin.value.ended);
            check_held(held.count(), "pins", "muster pin remove")?;
            let before = documents.pins.get(&stored.name);
            let mut writes = past(&documents.pins, table::PIN, |pin| {
                match documents.is_lapsed(pin) {
                    true => u64::MAX,
                    false => pin.until_ms,
                }
            });
            // Whom the pin of this name has held until now, and no longer does, is not brought elsewhere at once.
            if let Some(before) = before.filter(|before| !before.value.ended) {
                let over = store::Pin {
                    name: format!("{} until {}", stored.name, now_ms()),
                    ended: true,
                    until_ms: now_ms(),
                    ..store::Pin::clone(&before.value)
                };
                writes.push(put(table::PIN, over.name.as_str(), 0, &over));
            }
            writes.push(put(
                table::PIN,
                stored.name.as_str(),
                before.map_or(0, |b| b.version),
                &stored,
            ));
            let whom = match Uid::from_wire(&uid) {
                Ok(uid) => format!("agent {uid}"),
                Err(_) => format!("agents with `{}`", stored.selector),
            };
            let detail = format!(
                "{whom} at {} revision {revision} until {}, {} answers for it{}",
                stored.family,
                time_text(stored.until_ms),
                stored.owner,
                because(&stored.reason)
            );
            let acts = vec![act(
                &actor,
                "pin.set",
                format!("pin/{}", stored.name),
                detail,
            )];
            Ok((Some(entry(writes, acts)), stored))
        });
        Ok(Response::new(self.pin_view(&pinned.await?)))
    }

    async fn remove_pin(
        &self,
        request: Request<api::RemovePinRequest>,
    ) -> Result<Response<api::Pin>, Status> {
        let actor = self.actor(&request, Act::Pin)?;
        let request = request.into_inner();
        let key = once("pin.remove", &request.name, &request.idempotency_key);
        let removed = self.decide(&key, |documents| {
            let found = documents.pins.get(&request.name).ok_or_else(|| {
                Status::not_found(format!(
                    "there is no pin `{}`: list them with `muster pin list`",
                    request.name
                ))
            })?;
            let mut next = store::Pin::clone(&found.value);
            if next.ended {
                return Ok((None, next));
            }
            (next.ended, next.until_ms) = (true, next.until_ms.min(now_ms()));
            let write = put(table::PIN, next.name.as_str(), found.version, &next);
            let object = format!("pin/{}", next.name);
            let acts = vec![act(&actor, "pin.remove", object, String::new())];
            Ok((Some(entry(vec![write], acts)), next))
        });
        Ok(Response::new(self.pin_view(&removed.await?)))
    }

    async fn list_pins(
        &self,
        request: Request<api::ListPinsRequest>,
    ) -> Result<Response<api::ListPinsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let own = self.caller(&request)?.teams;
        let request = request.into_inner();
        let family = request.family;
        let stored: Vec<_> = {
            let documents = self.node.control.read();
            let wanted = |p: &&partition::control::Doc<store::Pin>| {
                !p.value.ended
                    && (family.is_empty() || p.value.family == family)
                    && teams::owns_family(&documents, own.as_ref(), &p.value.family)
            };
            let wanted = documents.pins.values().filter(wanted);
            wanted.map(|p| p.value.clone()).collect()
        };
        let (stored, next_page_token) = Cursor::new(&["pins", &family]).page(
            stored,
            |pin| pin.name.clone(),
            false,
            (request.page_size, &request.page_token),
        )?;
        let pins = stored.iter().map(|p| self.pin_view(p)).collect();
        Ok(Response::new(api::ListPinsResponse {
            pins,
            next_page_token,
        }))
    }
}

/// What only waits for its approvals ends by the rejection.
fn has_begun(rollout: &store::Rollout) -> bool {
    rollout.prepared && !partition::control::rollout_state(rollout.state()).is_final()
}

/// May there be one more beside so many?
fn check_held(held: usize, what: &str, end: &str) -> Result<(), Status> {
    if held < HELD_MAX {
        return Ok(());
    }
    Err(Status::resource_exhausted(format!(
        "there are {held} {what}: end one with `{end}`, or cover more agents or families in one"
    )))
}

fn because(reason: &str) -> String {
    match reason {
        "" => String::new(),
        reason => format!(": {reason}"),
    }
}

/// For the audit chain: RFC 3339, to the second.
fn time_text(ms: u64) -> String {
    let at = std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(at).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_pins_or_freezes_hold_at_a_time_and_the_next_is_told_the_way_out() {
        let check = |held| check_held(held, "pins", "muster pin remove");
        assert!(check(HELD_MAX - 1).is_ok());
        let refused = check(HELD_MAX).unwrap_err();
        assert_eq!(
            refused.message(),
            "there are 1000 pins: end one with `muster pin remove`, or cover more agents or families in one"
        );
    }
}
