//! An agent in the column index: what decisions, filters and counts need.

mod absence;

use std::borrow::Cow;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use fleet::desired_state::{Epoch, OldFact, Ownership, PreviousOwner};
use fleet::offer::{Failure, Offer, Reported, State, failure_of};
use fleet::restored::LastFullReport;
use fleet::rollout::loops_until;
use otelconfig::add::sensitive::exits::Exits;
use otelconfig::collector::Installed;
use otelconfig::read::bridge::{self, Managed};
use otelconfig::read::host::Overlap;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;

pub use self::absence::has_left_at;

use super::Interner;
use super::accounts::Accounting;
use super::answer::Answer;
use super::build::Build;
use super::facts::{self, Fact, Merged};
use super::record::{
    first_exits, is_healthy, last_full_report, old_facts, old_key, overlap, previous_owner,
    reported, resolved, reverted, state,
};
use super::row_wire::WireRow;
use super::upgrade::{Upgrade, accepts_packages, installed};
use super::values::Values;

/// The first of these attributes that an agent has is its name.
pub const NAME_KEYS: [&str; 3] = ["host.name", "k8s.pod.name", "service.instance.id"];

/// The keys of an agent's facts in order, each with whether it is a label. Most agents share a few of these.
pub type Shape = Arc<[(Arc<str>, bool)]>;

/// An agent's last authorised offer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Delivery {
    /// Delivery hash.
    pub hash: Digest,
    /// Where it stands.
    pub state: State,
    /// Owner's family.
    #[serde(with = "crate::wire")]
    pub family: Arc<str>,
    /// Owner's role.
    #[serde(with = "crate::wire")]
    pub role: Arc<str>,
    /// Revision; 0 = baseline.
    pub revision: u64,
    /// Rollout; empty: joined at stable.
    #[serde(with = "crate::wire")]
    pub rollout: Arc<str>,
    /// Times it was granted.
    pub offers: u32,
    /// Program in force when its time ran out; before that, the one that made it.
    pub unanswered: Epoch,
    /// Wall clock of the grant.
    pub offered_ms: u64,
    /// Until when its collector counts as one that restarts again and again, wall clock; 0: it does not.
    pub loops_until_ms: u64,
    /// Program by which its family came to own it.
    pub owned_since: u64,
    /// Health before it.
    pub was_healthy: bool,
    /// Does the effective config agree?
    pub effective: store::Match,
    /// First applied by a healthy agent, wall clock; 0 = not yet.
    pub converged_ms: u64,
    /// It was offered once more, since the agent had drifted from it.
    pub reoffered: bool,
    /// Why it failed.
    #[serde(with = "crate::wire")]
    pub error: Arc<str>,
    /// Records that the agent has lost since the first offer of its rollout.
    pub dropped: u32,
    pub accounting: Accounting,
}

impl Delivery {
    /// Whether the agent's effective config contains this delivery.
    pub fn is_effective(&self) -> bool {
        matches!(self.effective, store::Match::Yes | store::Match::More)
    }
}

/// One agent. It is boxed because uids mostly rise, which leaves the nodes of a B-tree half empty.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
#[serde(from = "WireRow", into = "WireRow")]
pub struct Row(pub(super) Box<RowFields>);

/// The fields of a [`Row`] that differ between agents. It dereferences to the others.
#[derive(Clone, Debug)]
pub struct RowFields {
    /// Identity.
    pub uid: Uid,
    /// Version of the record.
    pub version: u64,
    /// One for each key of the shape.
    pub(super) values: Values,
    /// Cached selector results.
    pub(super) matched: Answer,
    /// Cached quota usage: see [`crate::partition::occupancy::cache`].
    pub(crate) counted: Answer,
    /// Connected, lost or left.
    pub link: Link,
    /// When `link` last changed, wall clock.
    pub link_since_ms: u64,
    /// When it registered, wall clock.
    pub first_seen_ms: u64,
    /// Last reported health; agents that do not report health count as healthy.
    pub healthy: bool,
    /// When `healthy` last changed, wall clock.
    pub health_since_ms: u64,
    /// Start of the collector process, wall clock; 0 = not known.
    pub started_ms: u64,
    /// Last authorised offer.
    pub delivery: Option<Box<Delivery>>,
    /// None for most agents.
    pub(super) exceptions: Option<Box<Exceptions>>,
    /// The epoch of its last ownership override; 0 if it has none.
    pub resolved: u64,
    /// Last message that changed the record, wall clock.
    pub last_seen_ms: u64,
    /// This uid was replaced: a stub.
    pub alias: bool,
    pub(super) shared: Arc<SharedFields>,
}

/// The fields of a [`Row`] that are the same for agents of one kind in one state, and are kept once for all of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SharedFields {
    /// The keys of its labels and attributes. A label hides an attribute with the same key.
    pub(super) shape: Shape,
    pub(super) many_collectors: bool,
    pub(super) sdk: bool,
    /// Enrolment token.
    pub token: Arc<str>,
    /// Capability mask.
    pub capabilities: u64,
    /// It has operator labels or refusals that no successor has inherited.
    pub inheritable: bool,
    /// It has inherited from a predecessor.
    pub inherited: bool,
    /// The status text of its last health report.
    pub health_status: Arc<str>,
    /// The error of its last health report.
    pub health_error: Arc<str>,
    /// Last reported hash and status.
    pub reported: Option<(Digest, Reported)>,
    /// Error of the last status.
    pub config_error: Arc<str>,
    /// Hashes it is not offered again.
    pub refused: Box<[Digest]>,
    /// Two agents, one uid.
    pub duplicate: bool,
    /// See [`LastFullReport::heard_in`].
    pub(super) heard_in: u16,
    /// It runs what it had applied before its last delivery again: see [`fleet::drift::reverted`].
    pub reverted: bool,
    /// The owner that an ownership override names.
    pub granted: Option<super::Owner>,
    /// See [`Row::previous_owner`].
    pub(super) previous_owner: Option<super::Owner>,
    /// An operator has stopped its collector.
    pub stopped: bool,
    /// A restart has been ordered and not sent.
    pub restart_pending: bool,
    /// Transport of the last record change.
    pub websocket: bool,
    /// Its component list; none: it names none.
    pub build: Option<Arc<Build>>,
    /// Like `build`, it is not sent to other nodes.
    pub installed: Option<Installed>,
    /// Addresses of the bodies of its effective config, in hex and in order; agents that run the same share it.
    pub effective: Arc<str>,
    /// What its host's local files shared with its first config.
    pub overlap: Overlap,
    /// Where records left it before its first offer, if that is known.
    pub first_exits: Option<Exits>,
}

/// What few agents have, kept out of the row to keep it small.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(super) struct Exceptions {
    /// For each refused hash: the epoch in which it was offered, and how it failed.
    refusals: Vec<(Epoch, Failure)>,
    conflict: Option<Digest>,
    kept_from: Vec<String>,
    managed: Option<Managed>,
    dropped_attributes: bool,
    exports_nothing: bool,
    old_key: Option<(String, String)>,
    old_facts: Vec<OldFact>,
    pub(super) upgrade: Option<Upgrade>,
    crashed: Option<Epoch>,
    pub(super) draining: Option<(String, u64)>,
    leftover: Option<Box<Leftover>>,
    pub(super) estimate: Option<u64>,
    lost_config_ms: u64,
    is_replaced: bool,
    #[serde(default)]
    has_vanished: bool,
}

/// Something that the agent's applied delivery removes, and that a local file keeps.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Leftover {
    /// With the remedy.
    pub text: String,
    pub found: Epoch,
    pub found_ms: u64,
}

// === impl Row ===

impl Deref for Row {
    type Target = RowFields;

    #[inline]
    fn deref(&self) -> &RowFields {
        &self.0
    }
}

impl DerefMut for Row {
    fn deref_mut(&mut self) -> &mut RowFields {
        &mut self.0
    }
}

impl Deref for RowFields {
    type Target = SharedFields;

    #[inline]
    fn deref(&self) -> &SharedFields {
        &self.shared
    }
}

impl DerefMut for RowFields {
    fn deref_mut(&mut self) -> &mut SharedFields {
        Arc::make_mut(&mut self.shared)
    }
}

impl Row {
    /// It was never sent a config and accepts none, like a collector with the `opamp` extension and no Supervisor.
    pub fn is_report_only(&self) -> bool {
        self.delivery.is_none() && !self.can(AgentCapabilities::AcceptsRemoteConfig)
    }

    /// Connected and healthy. The last report of an absent agent says nothing about the present.
    pub fn counts_as_healthy(&self) -> bool {
        self.healthy && self.link == Link::Connected
    }

    /// From a stored record.
    pub fn new(uid: Uid, version: u64, agent: &store::Agent, interner: &mut Interner) -> Self {
        Row::with_facts(uid, version, agent, &facts::merged(agent, vec![]), interner)
    }

    pub(super) fn with_facts(
        uid: Uid,
        version: u64,
        agent: &store::Agent,
        facts: &[Fact<'_>],
        interner: &mut Interner,
    ) -> Self {
        let health = agent.health.as_ref();
        let LastFullReport { heard_in, conflict } = last_full_report(agent);
        let exceptions = Exceptions {
            estimate: super::accounts::estimate(agent),
            refusals: refused(agent).map(|(_, of)| of).collect(),
            conflict,
            kept_from: agent.kept_from.clone(),
            managed: crate::bridge::managed(agent),
            dropped_attributes: agent.attributes_dropped > 0,
            exports_nothing: agent.exports_nothing,
            old_key: old_key(agent, &Merged(facts)).map(|(by, key)| (by.into(), key.into())),
            old_facts: old_facts(agent),
            upgrade: Upgrade::of(agent, &Merged(facts)),
            crashed: (agent.delivery.as_ref().map(|it| Epoch(it.crashed_epoch)))
                .filter(|epoch| epoch.0 != 0),
            draining: (agent.drain.as_ref().filter(|it| it.until_ms != 0))
                .map(|it| (it.rollout.clone(), it.until_ms)),
            leftover: leftover(agent),
            lost_config_ms: agent.lost_config.as_ref().map_or(0, |it| it.seen_ms),
            is_replaced: has_left_at(agent, agent.replaced_since_ms),
            has_vanished: has_left_at(agent, agent.vanished_since_ms),
        };
        let (shape, template) = interner.shape(facts);
        let shared = shared_fields(agent, facts, shape, heard_in, interner);
        Row(Box::new(RowFields {
            uid,
            version,
            values: Values::new(facts.iter().map(|(_, value, _)| *value), template),
            matched: Answer::default(),
            counted: Answer::default(),
            link: agent.link(),
            link_since_ms: agent.link_since_ms,
            first_seen_ms: agent.first_seen_ms,
            healthy: is_healthy(agent),
            health_since_ms: health.map_or(agent.first_seen_ms, |h| h.since_ms),
            started_ms: agent.started_ms,
            delivery: delivery(agent, interner).map(Box::new),
            exceptions: (exceptions != Exceptions::default()).then(|| Box::new(exceptions)),
            resolved: agent.resolved_epoch,
            last_seen_ms: agent.last_seen_ms,
            alias: !agent.alias_of.is_empty(),
            shared: interner.fields(shared),
        }))
    }

    /// What its record says about a restore.
    pub fn last_full_report(&self) -> LastFullReport {
        LastFullReport {
            heard_in: self.heard_in,
            conflict: self.exceptions.as_ref().and_then(|rare| rare.conflict),
        }
    }

    /// See [`fleet::desired_state::Subject::old_key`].
    pub fn old_key(&self) -> Option<(&str, &str)> {
        let (by, key) = self.exceptions.as_ref()?.old_key.as_ref()?;
        Some((by, key))
    }

    /// See [`fleet::desired_state::Subject::old_facts`].
    pub fn old_facts(&self) -> &[OldFact] {
        self.exceptions
            .as_ref()
            .map_or(&[], |it| it.old_facts.as_slice())
    }

    /// See [`fleet::bucket::LastOffer::crashed`].
    pub fn crashed(&self) -> Option<Epoch> {
        self.exceptions.as_ref()?.crashed
    }

    pub fn leftover(&self) -> Option<&Leftover> {
        self.exceptions.as_ref()?.leftover.as_deref()
    }

    /// The rollout whose offer waits for its backlog, and until when.
    pub fn draining(&self) -> Option<(&str, u64)> {
        let (rollout, until_ms) = self.exceptions.as_ref()?.draining.as_ref()?;
        (self.link == Link::Connected).then_some((rollout, *until_ms))
    }

    pub fn previous_owner(&self) -> PreviousOwner<'_> {
        previous_owner(self.previous_owner.as_ref().map(|it| (&*it.0, &*it.1)))
    }

    pub fn upgrade(&self) -> Option<&Upgrade> {
        self.exceptions.as_ref()?.upgrade.as_ref()
    }

    /// Whether it reports another collector version than its delivery names.
    pub fn runs_other_version(&self) -> bool {
        self.upgrade().is_some_and(|it| it.is_behind)
    }

    pub fn accepts_packages(&self) -> bool {
        accepts_packages(self.capabilities)
    }

    /// The families that claimed it when an operator let it keep its owner.
    pub fn kept_from(&self) -> &[String] {
        self.exceptions.as_ref().map_or(&[], |rare| &rare.kept_from)
    }

    /// Whether it is a running, managed collector with no exporter in use.
    pub fn exports_nothing(&self) -> bool {
        self.exceptions
            .as_ref()
            .is_some_and(|it| it.exports_nothing)
            && self.link == store::Link::Connected
            && self.delivery.is_some()
            && !self.stopped
            && !self.is_sdk()
    }

    /// Whether it reported more attributes than are kept.
    pub fn dropped_attributes(&self) -> bool {
        self.exceptions
            .as_ref()
            .is_some_and(|rare| rare.dropped_attributes)
    }

    /// Every fact, by key.
    pub fn facts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.facts_with_origin()
            .map(|(key, value, _)| (&**key, value))
    }

    /// Every fact by key, with whether it is a label.
    pub fn facts_with_origin(&self) -> impl ExactSizeIterator<Item = (&Arc<str>, &str, bool)> {
        let facts = self.shape.iter().zip(self.values.iter());
        facts.map(|((key, is_label), value)| (key, value, *is_label))
    }

    /// The agent's own error that explains its state; empty: none.
    pub fn error(&self) -> &Arc<str> {
        let delivery = self.delivery.as_ref();
        let failed = delivery.map(|d| &d.error).filter(|e| !e.is_empty());
        // A Supervisor reports its own shutdown as a health error.
        let otherwise = match self.healthy || self.link == Link::Left {
            true => &self.config_error,
            false => &self.health_error,
        };
        failed.unwrap_or(otherwise)
    }

    /// Whether its collector keeps restarting.
    pub fn in_restart_loop(&self, now_ms: u64) -> bool {
        let delivery = self.delivery.as_ref();
        delivery.is_some_and(|delivery| delivery.loops_until_ms > now_ms)
    }

    /// What the control plane set, by key.
    pub fn labels(&self) -> impl Iterator<Item = (String, String)> + '_ {
        let labels = self.facts_with_origin().filter(|(.., is_label)| *is_label);
        labels.map(|(key, value, _)| (key.to_string(), value.to_owned()))
    }

    /// A copy of a fact's value.
    pub fn copied(&self, key: &str) -> Option<Arc<str>> {
        self.get(key).map(Arc::from)
    }

    pub(crate) fn shape(&self) -> &Shape {
        &self.shape
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.shape.binary_search_by(|(k, _)| (**k).cmp(key)).ok()
    }

    /// Owner: family and role of the last authorised offer.
    pub fn owner(&self) -> Option<(&str, &str)> {
        self.delivery.as_ref().map(|d| (&*d.family, &*d.role))
    }

    /// When the agent converged or, if it has not, when it was offered what it runs.
    pub fn applied_ms(&self) -> u64 {
        let delivery = self.delivery.as_ref();
        delivery.map_or(0, |it| it.converged_ms.max(it.offered_ms))
    }

    /// Whose it is, and what a person has said last about that.
    pub fn ownership(&self) -> Ownership<'_> {
        Ownership {
            owner: self.owner(),
            granted: self.granted.as_ref().map(|to| (&*to.0, &*to.1)),
            resolved: resolved(self.resolved),
        }
    }

    /// Does it refuse this hash: by which program was it offered, and how has it failed?
    pub fn refusal(&self, hash: Digest) -> Option<(Epoch, Failure)> {
        let at = self.refused.iter().position(|refused| *refused == hash)?;
        self.exceptions.as_ref()?.refusals.get(at).copied()
    }

    /// Last authorised offer, for [`fleet::offer`]. Its stamp may be of another node, whose clock goes before this one's: then
    /// it is as old as it is ahead.
    pub fn offer(&self, now_ms: u64) -> Option<Offer> {
        self.delivery.as_ref().map(|d| Offer {
            hash: d.hash,
            state: d.state,
            grants: d.offers,
            age_ms: now_ms.abs_diff(self.upgrade().map_or(d.offered_ms, |it| it.since_ms)),
        })
    }

    /// Name for people: host, else instance id, else uid.
    pub fn name(&self) -> String {
        self.name_text().into_owned()
    }

    /// As [`Row::name`], without a copy.
    pub fn name_text(&self) -> Cow<'_, str> {
        let named = NAME_KEYS.iter().find_map(|key| self.get(key));
        named.map_or_else(|| self.uid.to_string().into(), Cow::Borrowed)
    }

    /// Has it converged on its last offer at some time? Without config statuses, its effective config is the evidence.
    pub fn has_converged(&self) -> bool {
        self.delivery.as_ref().is_some_and(|d| {
            match self.can(AgentCapabilities::ReportsRemoteConfig) {
                true => d.converged_ms != 0,
                false => d.is_effective(),
            }
        })
    }

    /// Does it declare this capability?
    pub fn can(&self, capability: AgentCapabilities) -> bool {
        self.capabilities & capability as u64 != 0
    }

    /// One agent for many collectors.
    pub fn many_collectors(&self) -> bool {
        self.many_collectors
    }

    /// An application with an OpAMP client, which runs no collector config.
    pub fn is_sdk(&self) -> bool {
        self.sdk
    }

    /// When it last started without the config that it had applied; 0 if never.
    pub fn lost_config_ms(&self) -> u64 {
        self.exceptions.as_ref().map_or(0, |it| it.lost_config_ms)
    }

    /// The collectors that a bridge may delete, once it has listed them.
    pub fn managed(&self) -> Option<&Managed> {
        self.exceptions.as_ref()?.managed.as_ref()
    }

    /// What makes agents alike for a canary.
    pub fn stratum(&self) -> String {
        let part = |key| self.get(key).unwrap_or("");
        format!(
            "{}|{}|{}",
            part("service.version"),
            part("os.type"),
            part("host.arch")
        )
    }
}

fn shared_fields(
    agent: &store::Agent,
    facts: &[Fact<'_>],
    shape: Shape,
    heard_in: u16,
    interner: &mut Interner,
) -> SharedFields {
    let is_bridge =
        |(key, value, _): &Fact<'_>| (*key, *value) == ("service.name", bridge::SERVICE);
    let many_collectors = agent.bridge.is_some() || facts.iter().any(is_bridge);
    let health = agent.health.as_ref();
    let (status, delivery) = (agent.status.as_ref(), agent.delivery.as_ref());
    SharedFields {
        shape,
        many_collectors,
        sdk: crate::bridge::is_sdk(agent, &Merged(facts)),
        token: interner.get(&agent.token),
        capabilities: agent.capabilities,
        inheritable: agent.successor.is_empty()
            && !(agent.operator_labels.is_empty() && agent.refused.is_empty()),
        inherited: !agent.predecessor.is_empty(),
        health_status: interner.get(health.map_or("", |h| h.status.as_str())),
        health_error: interner.get(short(health.map_or("", |h| h.last_error.as_str()))),
        reported: status.and_then(reported),
        config_error: interner.get(short(status.map_or("", |s| s.error.as_str()))),
        refused: refused(agent).map(|(hash, _)| hash).collect(),
        duplicate: agent.duplicate,
        heard_in,
        reverted: reverted(agent).is_some(),
        granted: owner(agent.granted.as_ref(), interner),
        previous_owner: owner(delivery.and_then(|it| it.previous_owner.as_ref()), interner),
        stopped: agent.stopped,
        restart_pending: agent.restart_pending,
        websocket: agent.transport == "websocket",
        build: agent
            .components
            .as_ref()
            .and_then(|c| interner.build(&c.hash)),
        effective: interner.get(&effective_key(agent)),
        overlap: delivery.map_or(Overlap::Unknown, overlap),
        first_exits: first_exits(agent),
        installed: installed(agent),
    }
}

/// Kept of an error text in memory; the record has more. A collector says what is wrong at the end of a chain of 300
/// bytes and more.
const ERROR_BYTES: usize = 512;

fn short(text: &str) -> &str {
    &text[..text.floor_char_boundary(ERROR_BYTES)]
}

impl Facts for Row {
    fn get(&self, key: &str) -> Option<&str> {
        Some(self.values.get(self.position(key)?))
    }

    fn label(&self, key: &str) -> Option<&str> {
        let at = self.position(key)?;
        self.shape[at].1.then(|| self.values.get(at))
    }
}

/// Each hash that it refuses, with the program by which it was offered and how it failed.
fn refused(agent: &store::Agent) -> impl Iterator<Item = (Digest, (Epoch, Failure))> {
    agent.refused.iter().filter_map(|refused| {
        let of = (Epoch(refused.epoch), failure_of(&refused.why));
        Some((Digest::from_slice(&refused.hash)?, of))
    })
}

/// A stored owner.
pub(super) fn owner(
    stored: Option<&store::Owner>,
    interner: &mut Interner,
) -> Option<super::Owner> {
    let owner = stored?;
    Some(Box::new((
        interner.get(&owner.family),
        interner.get(&owner.role),
    )))
}

/// The value of [`Row::effective`] for this record.
pub fn effective_key(agent: &store::Agent) -> String {
    let files = agent
        .effective
        .iter()
        .flat_map(|e| otelconfig::read::merge::in_effect(&e.files, |file| &file.name));
    // `hex::encode` appends character by character, which slows down a restart.
    let mut key = Vec::with_capacity(64);
    for file in files.filter(|file| !file.body.is_empty()) {
        key.extend((!key.is_empty()).then_some(b','));
        let start = key.len();
        key.resize(start + 2 * file.body.len(), 0);
        hex::encode_to_slice(&file.body, &mut key[start..])
            .expect("the slice has twice the length");
    }
    String::from_utf8(key).expect("hex is ASCII")
}

fn delivery(agent: &store::Agent, interner: &mut Interner) -> Option<Delivery> {
    let d = agent.delivery.as_ref()?;
    Some(Delivery {
        hash: Digest::from_slice(&d.hash)?,
        state: state(d.state())?,
        family: interner.get(&d.family),
        role: interner.get(&d.role),
        revision: d.revision,
        rollout: interner.get(&d.rollout),
        offers: d.offers,
        unanswered: Epoch(match d.unanswered_epoch {
            0 => d.epoch,
            epoch => epoch,
        }),
        offered_ms: d.offered_ms,
        loops_until_ms: loops_until(&d.restarted_ms),
        owned_since: d.owned_since,
        was_healthy: d.was_healthy,
        effective: d.effective(),
        converged_ms: d.converged_ms,
        reoffered: d.reoffered,
        error: interner.get(short(&d.error)),
        dropped: u32::try_from(crate::account::balance(agent).records).unwrap_or(u32::MAX),
        accounting: Accounting::of(agent),
    })
}

fn leftover(agent: &store::Agent) -> Option<Box<Leftover>> {
    let check = agent.delivery.as_ref()?.removal_check.as_ref()?;
    (!check.leftover.is_empty()).then(|| {
        Box::new(Leftover {
            text: check.leftover.clone(),
            found: Epoch(check.found_epoch),
            found_ms: check.found_ms,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(attributes: &[&str], token: &[&str], operator: &[&str], interner: &mut Interner) -> Row {
        let labels = |keys: &[&str], value: &str| {
            keys.iter()
                .map(|key| ((*key).to_owned(), value.to_owned()))
                .collect()
        };
        let attribute = |key: &&str| store::Attribute {
            key: (*key).to_owned(),
            value: "agent".to_owned(),
            identifying: false,
        };
        let agent = store::Agent {
            attributes: attributes.iter().map(attribute).collect(),
            token_labels: labels(token, "token"),
            operator_labels: labels(operator, "operator"),
            ..store::Agent::default()
        };
        Row::new(Uid::from_wire(&[1; 16]).unwrap(), 1, &agent, interner)
    }

    #[test]
    fn a_row_and_its_delivery_fit_their_allocator_size_classes() {
        assert!(size_of::<RowFields>() <= 160, "{}", size_of::<RowFields>());
        assert!(size_of::<Delivery>() <= 160, "{}", size_of::<Delivery>());
    }

    #[test]
    fn the_stop_of_a_restart_for_a_config_is_no_clean_stop() {
        for (status, effective, is_clean) in [
            (Reported::Applying, store::Match::Unknown, false),
            (Reported::Applying, store::Match::No, false),
            (Reported::Applying, store::Match::Yes, true),
            (Reported::Applied, store::Match::Unknown, true),
        ] {
            let hash = Digest::of("test", &[b"config"]);
            let state = match status {
                Reported::Applied => store::DeliveryState::Applied,
                _ => store::DeliveryState::Applying,
            };
            let agent = store::Agent {
                link: Link::Lost.into(),
                delivery: Some(store::Delivery {
                    hash: hash.as_bytes().to_vec(),
                    state: state.into(),
                    effective: effective.into(),
                    ..store::Delivery::default()
                }),
                ..store::Agent::default()
            };
            let uid = Uid::from_wire(&[1; 16]).unwrap();
            let mut row = Row::new(uid, 1, &agent, &mut Interner::default());
            row.reported = Some((hash, status));
            row.healthy = false;
            row.health_status = "StatusStopping".into();

            assert_eq!(
                (row.has_stopped_cleanly(), row.may_run_unseen()),
                (is_clean, !is_clean),
                "{status:?}, {effective:?}"
            );
        }
    }

    #[test]
    fn operator_labels_override_token_labels_which_override_attributes() {
        let row = row(
            &["d", "c", "b"],
            &["b", "c"],
            &["a", "b"],
            &mut Interner::default(),
        );
        let expected = [
            ("a", "operator"),
            ("b", "operator"),
            ("c", "token"),
            ("d", "agent"),
        ];
        assert_eq!(row.facts().collect::<Vec<_>>(), expected);
        assert_eq!(
            ["c", "d", "e"].map(|key| row.label(key)),
            [Some("token"), None, None]
        );
        assert_eq!(row.labels().count(), 3);
    }

    #[test]
    fn a_shape_is_shared_only_with_the_same_keys_and_origins_and_is_freed_with_its_rows() {
        let interner = &mut Interner::default();
        let first = row(&["a", "bc"], &[], &[], interner);
        assert!(Arc::ptr_eq(
            &first.shape,
            &row(&["bc", "a"], &[], &[], interner).shape
        ));
        assert_ne!(first.shape, row(&["ab", "c"], &[], &[], interner).shape);
        assert_ne!(first.shape, row(&["a"], &["bc"], &[], interner).shape);
        interner.sweep();
        assert_eq!(interner.counts()[..2], [1, 1]);
        drop(first);
        interner.sweep();
        assert_eq!(interner.counts(), [0, 0, 0]);
    }
}
