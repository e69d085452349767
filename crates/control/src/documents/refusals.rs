//! Why a request is turned down. Refusals are grouped by what the caller can do about them, and the API gives each group
//! one status code.
//!
//! The enums are formatted by hand, so that each reads as a table of messages.

use std::fmt;

use fleet::governance::{actor, approval, freeze, pin, supersede, urgent};
use fleet::membership::ReachExceeded;
use fleet::revisions::{NoRollbackTarget, NotForward};
use fleet::source;
use primitives::advice::{Advice, Remedy};
use primitives::digest::Digest;
use proto::store;

/// The request names something that does not exist.
#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum NotFound {
    #[error("there is no family `{0}`: list them with `muster families list`")]
    Family(String),
    #[error("family {family} has no revision {number}: its latest is {latest}; see `muster families get {family}`")]
    Revision { family: String, number: u64, latest: u64 },
    #[error("there is no rollout `{0}`: list them with `muster rollout list`")]
    Rollout(String),
    #[error("rollout {0} has no pending manual check `{1}`: it is waiting for {2}")]
    Check(String, String, String),
    #[error("there is no tenant `{0}`: list them with `muster tenants list`")]
    Tenant(String),
    #[error("tenant {0} has no {1}: see `muster tenants get {0}`")]
    OfTenant(String, String),
    #[error("there is no plan `{0}`: list them with `muster plans list`")]
    Plan(String),
    #[error("plan `{0}` is built in and cannot be deleted")]
    BuiltInPlan(String),
    #[error("there is no plan `{0}` for source {1}: apply it first, or use `default`")]
    PlanForSource(String, String),
    #[error("there is no budget: concurrent agent updates have no fleet-wide limit")]
    Budget,
    #[error("there is no {}: list the existing objects with `muster families list` and `muster plans list`", .0.join(", no "))]
    Objects(Vec<String>),
    #[error("there is no overlay `{}`: list them with `muster overlays list`", .0.trim_start_matches(otelconfig::add::overlay::PREFIX))]
    Overlay(String),
    #[error("there is no secret `{}`: list them with `muster secrets list`", otelconfig::add::secret::unqualified(.0))]
    Secret(String),
    #[error("secret {0} has no version {1}: list them with `muster secrets get {0}`")]
    SecretVersion(String, u64),
    #[error("the overlay does not select family {0}, and the family does not have it")]
    InOverlay(String),
    #[error("there is no policy `{0}`: list them with `muster policies list`")]
    Policy(String),
    #[error("there is no source `{0}`: list them with `muster sources list`")]
    Source(String),
    #[error("there is no freeze `{0}`: list them with `muster freeze list`")]
    Freeze(String),
    #[error("there is no pin `{0}`: list them with `muster pin list`")]
    Pin(String),
    #[error("there is no token `{0}`: list them with `muster tokens list`")]
    Token(String),
    #[error("family {0} has no role `{1}`: see `muster families get {0}`, or name the family alone")]
    Role(String, String),
    #[error("there is no agent {0}: list them with `muster agents list`, or departed pods with `--state archived`")]
    Agent(proto::uid::Uid),
    #[error("there is no region `{0}`: list them with `muster cluster status`")]
    Region(String),
}

/// The request is wrong, whatever the state of the fleet.
#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum Invalid {
    #[error("{}", Vec::from_iter(.0.iter().map(|it| it.message.as_str())).join("\n"))]
    Manifests(Vec<proto::api::Finding>),
    #[error("the {field} has {bytes} bytes, but the limit is {TEXT_BYTES_MAX}: shorten it and link to the details")]
    TooLong { field: &'static str, bytes: usize },
    #[error("{0} needs a reason: pass --reason")]
    NoReason(&'static str),
    #[error("no family is named: give FAMILY or FAMILY/ROLE")]
    NoRoles,
    #[error("an overlay accepts no tokens: name a family with `muster tokens accept`")]
    TokensOfOverlay,
    #[error("a review needs a note: describe the findings with --note")]
    NoNote,
    #[error("drafts cannot be activated: omit either --activate or --draft")]
    ActivatedDraft,
    #[error("--keep-gone applies only to a source: add --source or omit --keep-gone")]
    KeepGoneWithoutSource,
    #[error("commit {0} was given without a source: add --source")]
    CommitWithoutSource(String),
    #[error("no manifests were given for source {0}, which would remove everything it owns: to retire a source, release \
             its objects with `muster adopt`")]
    EmptySource(String),
    #[error("the commit of source {name} is invalid: use at most {limit} characters on one line")]
    Commit { name: String, limit: usize },
    #[error("expected_revisions names family `{0}`, which is in none of the manifests: use the manifest's name")]
    ExpectedFamily(String),
    #[error("expected_versions names `{0}`, which is in none of the manifests: use `plan/NAME`, `policy/NAME` or `budget`")]
    ExpectedObject(String),
    #[error("no objects specified: list the families and plans to transfer")]
    NothingToAdopt,
    #[error("supersede is `{0}`: use `restart` or `continue`")]
    Supersede(String),
    #[error("nothing can be skipped in this request for {0}: name `overlay/NAME` and the families to leave out")]
    NotOverlay(String),
    #[error("the value has {0} bytes: a secret has {min} to {max}, and no NUL", min = otelconfig::add::secret::VALUE_BYTES_MIN,
            max = otelconfig::add::secret::VALUE_BYTES_MAX)]
    SecretValue(usize),
    #[error("secret {0} is new, so it needs a value and the hosts that may get it: pass --from-file FILE and --for HOST")]
    NewSecret(String),
    #[error("the hosts of a secret are up to {0} names or globs, such as api.example.com or *.example.com:4317")]
    SecretHosts(usize),
    #[error("no label changes specified: use KEY=VALUE to set a label and KEY- to remove one")]
    NoLabels,
    #[error("`{0}` is not a valid label key: use letters, digits and . _ / -")]
    LabelKey(String),
    #[error("label `{0}` is too long: keys have 1 to 128 bytes, values up to 256")]
    LabelLength(String),
    #[error("stopping collectors needs a reason: they collect no telemetry until they are started again")]
    StopWithoutReason,
    #[error("preview {0} is for family {1}, not {2}")]
    PreviewFamily(String, String, String),
    #[error(transparent)]
    Name(#[from] otelconfig::family::Error),
    #[error(transparent)]
    Freeze(#[from] freeze::Error),
    #[error(transparent)]
    Pin(#[from] pin::Error),
}

/// The request is well formed, but the current state does not allow it.
#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum Refused {
    #[error("tenant {0} already has another step named {1}: pass --replace to overwrite it, or --name to add a second one")]
    StepExists(String, String),
    #[error("r{1} of tenant {0} is stored but was not started, and this change would drop it: start it with `muster rollout start tenant/{0}`")]
    UnstartedTenant(String, u64),
    // Revisions and plans.
    #[error("{0} was rejected {1}: apply a new revision")]
    Rejected(RevisionName, String),
    /// From [`crate::revisions::checks::draft_refusal`].
    #[error("{0}")]
    Draft(String),
    #[error("{0} was written for a newer server: apply it again")]
    NewerFormat(RevisionName),
    #[error("{}", .0.join("\n"))]
    UnusablePlan(Vec<String>),

    // Starting a rollout.
    #[error("preview `{id}` has expired or does not exist: create one with `{command}`")]
    PreviewExpired { id: String, command: String },
    #[error("preview {id} is stale: {}; create a new one with `{command}`", changes.join("; "))]
    StalePreview { id: String, changes: Vec<String>, command: String },
    #[error("preview {id} used plan `{plan}`: pass `--plan {plan}`, or create a new preview with `{command}`")]
    PreviewPlan { id: String, plan: String, command: String },
    #[error("{error}")]
    Reach { error: ReachExceeded, members: u64, taken_from: Vec<String> },
    #[error("family {0} cannot be rolled out while agents lack components: {1}")]
    MissingComponents(String, String),
    #[error("{0} cannot be rolled out to the agents that it now matches: {1}; apply a revision that corrects this, or \
             exclude those agents in its selectors")]
    Policy(RevisionName, String),
    #[error("two roles match the same agent: {agents}; make the selectors of family {family} mutually exclusive")]
    RolesOverlap { family: String, agents: String },
    #[error("revision {} of family {} has no agents to roll out to: {why}; start it after a matching agent registers \
             (`muster preview {}`){hint}", revision.number, revision.family, revision.family)]
    NoAgents { revision: RevisionName, why: String, hint: &'static str },
    #[error("role {1} failed a flow, resource or leak check in rollout {0}, and this revision has the same config for it: accept \
             the failure with `muster rollout resume {0}`, or roll back with `muster rollout undo {0}`")]
    SameRegression(String, String),
    #[error("role {1} failed with this config in rollout {0}, and has no agent to test it again: start it once one is connected")]
    FailedWithoutAgents(String, String),
    #[error("token `{0}` is revoked or belongs to an operator: a role accepts agent and enrolment tokens")]
    NoAgentToken(String),
    #[error("every role of family {family} accepts token `{token}`: withdraw it from {family}, then accept it for the other roles")]
    AcceptedByEveryRole { token: String, family: String },
    #[error("family {0} would accept more than {1} tokens: withdraw unused ones, or let hosts share an enrolment token")]
    TooManyTokens(String, usize),
    #[error("{0} families that do not exist have accepted tokens, which is the limit: apply the family first, or withdraw unused tokens")]
    TooManyFutureFamilies(usize),
    #[error("--without-region names only regions that are available. Unavailable: {}", .0.join(", "))]
    RegionsAvailable(Vec<String>),
    #[error(transparent)]
    Rollback(#[from] NoRollbackTarget),
    #[error(transparent)]
    OlderRevision(#[from] NotForward),
    #[error(transparent)]
    OpenRollout(#[from] supersede::Refused),
    #[error(transparent)]
    BreakGlass(urgent::Refused),

    // Overlays.
    #[error("node {0} runs Muster {1}, which has no {2}: finish the upgrade first")]
    OldNode(String, String, &'static str),
    #[error("{0}. Fix that, or leave the families out with `--skip {families} --reason …`", families = .1.join(" --skip "))]
    BlockedFamilies(String, Vec<String>),
    #[error("rollout {0} has finished with family {1}: to remove the overlay from it, add it to spec.exclude and roll that out")]
    TooLateToSkip(String, String),
    #[error("family {family} is receiving {overlay} in rollout {id}: wait for it, or have a fleet-wide role run `muster rollout \
             skip {overlay} {family} --reason …`")]
    ReceivingOverlay { family: String, overlay: String, id: String },
    #[error("family {to} lacks overlay {overlay}, so it cannot take agents from family {from}, which has it: have a \
             fleet-wide role roll the overlay out to {to} first")]
    TakeoverDropsOverlay { to: String, from: String, overlay: String },
    #[error("pin {0}: {1} has other overlays than the stable revision: pin agents to the stable revision, or ask an operator \
             whose role is not limited to a team. An existing pin can be shortened, but not extended")]
    PinDropsOverlay(String, RevisionName),
    #[error("pin {pin}: {revision} lacks the current masking of overlay {overlay}, so its agents would export sensitive \
             data: pin them to a revision that has it, or allow an unmasked revision (`--unmasked`)")]
    PinUnmasks { pin: String, revision: RevisionName, overlay: String },

    // Secrets.
    #[error("{0}")]
    SecretUse(String),
    #[error("version {1} of secret {0} is retired, so it cannot be delivered: store a value with `muster secrets set {0}`")]
    RetiredSecret(String, u64),
    #[error("version {1} of secret {0} is still delivered to {2}: replace it first with `muster rollout start secret/{0} --wait`")]
    SecretInUse(String, u64, String),
    #[error("secret {0} has the open rollout {1}: let it end, or undo it with `muster rollout undo {1}`")]
    SecretRolling(String, String),
    #[error("secret {0} has {1} versions that are not retired, which is the limit: erase old ones with `muster secrets retire`")]
    TooManyVersions(String, usize),
    #[error("there are {0} secrets, which is the limit: retire the versions of those that no family uses")]
    TooManySecrets(usize),

    // Starting a rollout from an apply.
    #[error("rollout {id} was {state} by an operator: check the cause, then replace it with `muster rollout start {family} \
             --supersede restart`")]
    StoppedByOperator { id: String, family: String, state: &'static str },
    #[error("rollout {id} is returning family {family} to an earlier revision: check the cause, then replace it with \
             `muster rollout start {family} --supersede restart`")]
    ReturningToEarlier { id: String, family: String },
    #[error("{revision} was already tried, and its rollout {id} was {state}: commit a change, or start it again with \
             `muster rollout start {}`", revision.family)]
    AlreadyTried { revision: RevisionName, id: String, state: &'static str },

    // Approvals and reviews.
    #[error(transparent)]
    Approval(#[from] approval::Refused),
    #[error("{0} has hash {1}, not {2}: review it again before approving")]
    HashMismatch(RevisionName, Digest, String),
    #[error("plan `{plan}` was changed after rollout {id} started, and the rollout still uses the old version: restart it \
             with `muster rollout start {family} --plan {plan} --supersede restart`, or revert the plan, then review and \
             approve it")]
    PlanChanged { plan: String, id: String, family: String },
    #[error("{actor} cannot {action}: {why}, so they count as one operator. Ask an operator whose token another admin \
             issued, or who signs in")]
    SameOperator { actor: String, action: String, why: String },
    #[error("{} is or was active: return to an earlier revision with `muster rollout back {} REVISION`", .0, .0.family)]
    RejectActive(RevisionName),
    #[error("{0} is being rolled out by {1}: roll it back first with `muster rollout undo {1}`")]
    RejectRolling(RevisionName, String),
    #[error("rollout {0} has no pending review: list those that do with `muster rollout list --unreviewed`")]
    NoPendingReview(String),

    // Undo.
    #[error("{}", nothing_to_undo(.0))]
    NothingToUndo(String),
    #[error("{}", not_last_change(.0, .1))]
    NotLastChange(String, String),
    #[error("rollout {0} is itself an undo, or part of an overlay's rollout: roll it back with `muster rollout rollback {0}`")]
    NotAChange(String),

    // Baselines.
    #[error("{0} has no baseline: remove it with `muster overlays delete {0}`, then roll that out")]
    OverlayBaseline(String),
    #[error("{}", no_baseline(.0))]
    NoBaseline(String),
    #[error("family {0} can return only to the baseline of its stable revision, which is now {1}: run `muster rollout back \
             {0} --baseline`")]
    OtherBaseline(String, u64),
    #[error("family {0} is at its baseline already: go forward with `muster rollout start {0}`")]
    AtBaseline(String),
    #[error("the baseline of {0}/{1} would export unmasked data, because its agents' local pipelines differ or are unknown: \
             roll out a `baseline` for the role, or give the family an exception in the overlay")]
    UnmaskedBaseline(String, String),
    #[error("{} is a baseline: return to it with `muster rollout back {} --baseline`", .0, .0.family)]
    ForwardToBaseline(RevisionName),

    // Manual checks.
    #[error("{0} started rollout {1}: another operator must approve this manual check")]
    OwnCheck(String, String),
    #[error("rollout {0} is {1} and has no pending manual check: `muster rollout get {0}` shows the next step")]
    ChecksClosed(String, &'static str),
    #[error("rollout {0} has no pending manual check: `muster rollout get {0}` shows what it waits for")]
    NoPendingCheck(String),
    #[error("rollout {0} has no open wave to promote: `muster rollout get {0}` shows what it waits for")]
    NothingToPromote(String),
    #[error("rollout {0} has a `promote` step and no manual approval: use `muster rollout promote {0}` or `muster rollout \
             undo {0}`")]
    OnlyPromotion(String),
    #[error("rollout {0} has several pending manual checks: use --check with one of {1}")]
    SeveralChecks(String, String),

    // Sources and deletion.
    #[error(transparent)]
    Source(#[from] source::Refused),
    #[error("source {name} has moved on from commit {commit} to {latest}, so applying it would undo later changes: revert \
             them in a new commit, or pass --allow-earlier-commit")]
    EarlierCommit { name: String, commit: String, latest: String },
    /// One line for each object, then the patches to commit instead. Clients cut the patches off the end.
    #[error("{}", .0.join("\n"))]
    Ownership(Vec<String>),
    #[error("family {0} is owned by source {1}: take it back with `muster adopt {0} --to-api` first, or remove it from the \
             source")]
    OwnedBySource(String, String),
    #[error("source {0} activates with plan {1}: change its plan with `muster sources set {0} --plan PLAN` first")]
    PlanInUse(String, String),
    #[error("family {0} cannot be {1} while {2}: roll it back or let it end first")]
    RolloutOpen(String, &'static str, String),
    #[error("family {0} cannot be {1} while {2}: let it end first. If it was rolled back, wait for \
             unreachable agents and retry those that refused their previous config (`muster agents retry UID`), keep them \
             in their current family (`muster agents owner UID --keep`), or forget them (`muster agents forget UID`)")]
    AgentsTakenOver(String, &'static str, String),
    #[error("family {0} is not active: it has no stable revision and claims no agents; `muster rollout start {0}` activates one")]
    NotActive(String),
    /// From [`state::control::deletion::check`].
    #[error("{0}")]
    DeletionNotApproved(String),
    #[error("family {0} can be deleted without approval: run `muster families delete {0}`")]
    DeletionNeedsNoApproval(String),

    // Agents.
    #[error("{0}")]
    Agent(String),

    // Pins.
    #[error("pin {pin}: family {family} has no stable revision to pin agents to: complete a rollout first")]
    PinWithoutStable { pin: String, family: String },
    #[error("pin {}: revision {} of family {} was never active: pin agents to one that was, or roll it out", .0, .1.number, .1.family)]
    PinNeverActive(String, RevisionName),
    #[error("pin {pin}: family {family} is deactivated, so nothing is sent to its agents: roll a revision out first")]
    PinDeactivated { pin: String, family: String },
}

impl Refused {
    /// For the refusals that the console's dialogs can meet, and resolve in their own way.
    pub fn advice(&self) -> Option<Advice> {
        match self {
            Refused::Reach { error, .. } => Some(error.advice()),
            Refused::NothingToUndo(family) => Some(nothing_to_undo(family)),
            Refused::NotLastChange(rollout, family) => Some(not_last_change(rollout, family)),
            Refused::NoBaseline(family) => Some(no_baseline(family)),
            _ => None,
        }
    }
}

fn nothing_to_undo(family: &str) -> Advice {
    Advice::new(format!(
        "{family} has no change to undo: list its rollouts "
    ))
    .remedy(Remedy::ListRollouts(family.to_owned()))
}

fn not_last_change(rollout: &str, family: &str) -> Advice {
    Advice::new(format!(
        "rollout {rollout} is not the last change of {family}: undo that one "
    ))
    .remedy(Remedy::Undo(family.to_owned()))
}

fn no_baseline(family: &str) -> Advice {
    Advice::new(format!(
        "family {family} has no stable revision to go back from: undo an open rollout "
    ))
    .remedy(Remedy::Undo(family.to_owned()))
}

/// This operator may not do it, but another may.
#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum Denied {
    #[error(transparent)]
    Role(#[from] actor::Refused),
    #[error("{0}")]
    OutsideTeam(String),
    #[error("{0} may not proceed without a region: ask an admin")]
    SkipRegion(String),
    #[error("source {name} is applied by {}, not by {actor}: commit the change there; an admin can change this with \
             `muster sources set {name} --by NAME`", appliers.join(", "))]
    NotApplier { name: String, actor: String, appliers: Vec<String> },
}

/// Something changed after the caller, or this action, read it.
#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum Conflict {
    /// 0 stands for a family that does not exist.
    #[error("family {family} {}", revision_conflict(*expected, *latest))]
    Revision { family: String, expected: u64, latest: u64 },
    #[error("{object} {}", version_conflict(*expected, *current))]
    Version { object: String, expected: u64, current: u64 },
    #[error("family {0} was modified concurrently: review it and apply again")]
    Family(String),
    #[error("the revision no longer exists: check the family and retry")]
    RevisionDeleted,
    #[error("the agent changed after it was selected: run the command again")]
    Agent,
}

fn revision_conflict(expected: u64, latest: u64) -> String {
    match (expected, latest) {
        (0, _) => format!("already exists: choose another name, or edit its revision {latest}"),
        (_, 0) => format!("was deleted after revision {expected}: create it as a new family"),
        _ => format!("is at revision {latest}, not {expected}: load it again and repeat the edit"),
    }
}

fn version_conflict(expected: u64, current: u64) -> &'static str {
    match (expected, current) {
        (0, _) => "already exists: load it and edit that",
        (_, 0) => "was deleted after you loaded it: create it again",
        _ => "was changed after you loaded it: load it again and repeat the edit",
    }
}

/// Displays as `web revision 2`.
#[derive(Debug)]
pub struct RevisionName {
    pub family: String,
    pub number: u64,
}

impl From<&store::Revision> for RevisionName {
    fn from(revision: &store::Revision) -> Self {
        let family = revision.family.clone();
        let number = revision.number;
        RevisionName { family, number }
    }
}

impl fmt::Display for RevisionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} revision {}", self.family, self.number)
    }
}

/// The most that the log accepts in one entry.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;

/// Free text is copied into the audit log, in some actions once for each agent.
const TEXT_BYTES_MAX: usize = 1_000;

impl Invalid {
    pub fn check_length(field: &'static str, text: &str) -> Result<(), Invalid> {
        match text.len() {
            0..=TEXT_BYTES_MAX => Ok(()),
            bytes => Err(Invalid::TooLong { field, bytes }),
        }
    }

    /// For a reason that `action` cannot do without.
    pub(crate) fn check_reason(action: &'static str, reason: &str) -> Result<(), Invalid> {
        Invalid::check_length("reason", reason)?;
        match reason.trim().is_empty() {
            true => Err(Invalid::NoReason(action)),
            false => Ok(()),
        }
    }
}
