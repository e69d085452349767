//! Finds out what each member runs now, so that its new config can be compared with that.

pub(crate) mod restarts;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use itertools::Itertools;
use otelconfig::add::variables::Mask;
use otelconfig::judge::consistency::{Consistency, compare};
use otelconfig::read::host::Removal;
use otelconfig::value::Value;
use partition::control::files;
use primitives::digest::Digest;
use proto::api;
use proto::store;
use proto::uid::Uid;

use super::changes::{Before, Cohort, RoleChanges, Written};
use super::returns::Destination;
use super::{EXAMPLES, Error, located};
use crate::context::Context;
use crate::typed::Effects;
use partition::client::agents::{GetBody, GetRecord};
use partition::client::{Located, Query, StoreError};
use partition::control::masks;
use partition::control::{Documents, role, variables};
use partition::{Candidate, Partition, body};

/// Parsed effective configs that are kept. Every agent may report a different one.
const PARSED_MAX: usize = 256;

/// Family, role, revision and rollout of a delivery. A rollout is needed for a baseline only, whose revision is 0.
type Origin = (String, String, u64, String);

/// A delivery's hash, which tells the row of the variables, and its origin. An agent that is about to join has no hash.
type Delivered = (Option<Digest>, Origin);

/// Against what a delivery is compared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Base {
    /// It runs this.
    Delivered(Delivered),
    /// It runs something else.
    Reported {
        bodies: Reported,
        /// Why it is not what was delivered last; none: nothing was.
        why: Option<String>,
    },
}

/// A partition, and the addresses there of what an agent reports to run: see [`Candidate::effective`].
type Reported = (usize, Arc<str>);

/// The deliveries of all revisions of family `own`, and of those that other families' agents normally run. The newest wins
/// where several are the same. Rendering is slow, so rows are known only for the revisions that agents normally run.
fn delivered(documents: &Documents, own: &str) -> BTreeMap<Digest, Delivered> {
    let is_recent = |family: &str, number| {
        let head = documents.families.get(family).map(|head| &head.value);
        head.is_some_and(|head| [head.stable, head.target].contains(&number))
            || documents
                .superseded(family)
                .is_some_and(|it| it.0 == number)
    };
    let revisions = documents.revisions.names().flat_map(|name| {
        documents
            .revisions
            .matching(name, move |it| name == own || is_recent(name, it.number))
    });
    let mut all = BTreeMap::new();
    for revision in revisions {
        let store::Revision { family, number, .. } = &*revision.value;
        let has_rows = revision.value.variables.is_some() && is_recent(family, *number);
        for role in &revision.value.roles {
            let rendered = has_rows
                .then(|| variables::rendered(&revision.value, role))
                .flatten();
            let rows = rendered
                .iter()
                .flat_map(|it| it.rows.all())
                .map(|(_, hash)| *hash);
            let combined = is_recent(family, *number)
                .then(|| partition::control::addons::combinations(&revision.value, role))
                .flatten();
            let with_extras = combined.iter().flat_map(|it| it.plain());
            for hash in rows
                .chain(with_extras)
                .chain([files::delivery(&role.config)])
            {
                let origin = (family.clone(), role.name.clone(), *number, String::new());
                all.insert(hash, (Some(hash), origin));
            }
        }
    }
    all
}

/// Compares what members run with what they would get.
pub(super) struct Comparer<'a> {
    cx: &'a Context,
    family: &'a str,
    /// What agents run that report these bodies and have not applied the second, which came after the first.
    unapplied: BTreeMap<(Reported, [Option<Delivered>; 2]), Option<Delivered>>,
    /// See [`delivered`].
    deliveries: OnceCell<BTreeMap<Digest, Delivered>>,
    /// What members with an unapplied offer had applied before it.
    earlier: BTreeMap<Located, Digest>,
    /// Bodies from other nodes, by partition and address.
    fetched: BTreeMap<(usize, Vec<u8>), Option<Vec<u8>>>,
    written: BTreeMap<Origin, Option<Arc<Written>>>,
    parsed: BTreeMap<Reported, Option<Arc<Value>>>,
    /// By role, what a switch to `localConfig: replace` clears. [`Comparer::restart_risks`] finds it in the configs that it reads.
    pub cleared: BTreeMap<String, BTreeSet<Removal>>,
}

/// The hash that an agent had applied before its last offer.
#[derive(serde::Serialize, serde::Deserialize)]
struct AppliedBefore(Uid);

partition::client::register!(AppliedBefore, "applied_before");

impl Query for AppliedBefore {
    type Reply = Result<Option<Digest>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let delivery = GetRecord(self.0)
            .run(partition)?
            .and_then(|(_, agent)| agent.delivery);
        Ok(delivery.and_then(|d| Digest::from_slice(d.earlier.first()?)))
    }
}

/// Rows keep no file names, and a bridge's resources are compared by theirs.
fn resource_key(body: &Value) -> Option<String> {
    let field = |name| body.at(&["metadata", name])?.as_str();
    Some(format!("{}/{}", field("namespace")?, field("name")?))
}

fn addresses(effective: &str) -> impl Iterator<Item = Vec<u8>> {
    effective
        .split(',')
        .map(|address| hex::decode(address).unwrap_or_default())
}

fn last_delivered(delivery: &store::Delivery) -> Delivered {
    let (family, role, revision) = (&delivery.family, &delivery.role, delivery.revision);
    let rollout = if revision == 0 { &delivery.rollout } else { "" };
    (
        Digest::from_slice(&delivery.hash),
        (family.clone(), role.clone(), revision, rollout.to_owned()),
    )
}

fn unread(error: StoreError) -> Error {
    Error::Read(error.into())
}

impl<'a> Comparer<'a> {
    pub(super) fn new(cx: &'a Context, family: &'a str) -> Self {
        Comparer {
            family,
            cx,
            unapplied: BTreeMap::new(),
            deliveries: OnceCell::new(),
            earlier: BTreeMap::new(),
            fetched: BTreeMap::new(),
            written: BTreeMap::new(),
            parsed: BTreeMap::new(),
            cleared: BTreeMap::new(),
        }
    }

    /// Reads what the comparison needs in two round trips, instead of one for each agent.
    pub(super) fn prefetch(&mut self, candidates: &[Vec<Candidate>]) -> Result<(), Error> {
        let (mut unapplied, mut bodies) = (Vec::new(), Vec::new());
        for (at, candidates) in candidates.iter().enumerate() {
            let mut reported = BTreeSet::new();
            for member in candidates
                .iter()
                .filter(|c| c.role.is_some() && c.joining.is_none())
            {
                if member.delivery.is_some() && !member.applied {
                    unapplied.push((at, AppliedBefore(member.uid)));
                }
                if !member.applied || member.drifted {
                    reported.insert(&*member.effective);
                }
            }
            if !self.cx.client(at).is_local() {
                let distinct: BTreeSet<Vec<u8>> =
                    reported.into_iter().flat_map(addresses).collect();
                bodies.extend(distinct.into_iter().map(|address| (at, GetBody(address))));
            }
        }
        for (reply, (at, query)) in self.cx.scatter(&unapplied).into_iter().zip(unapplied) {
            let hash = reply.transpose().map_err(unread)?.flatten();
            self.earlier.extend(hash.map(|hash| ((at, query.0), hash)));
        }
        self.fetch_bodies(bodies)
    }

    fn fetch_bodies(&mut self, queries: Vec<(usize, GetBody)>) -> Result<(), Error> {
        for (reply, (at, query)) in self.cx.scatter(&queries).into_iter().zip(queries) {
            let body = reply.transpose().map_err(unread)?.flatten();
            self.fetched.insert((at, query.0), body);
        }
        Ok(())
    }

    /// Adds the diffs, their effects and the warnings about local files. Identical diffs count as one. Needs [`Comparer::prefetch`].
    pub(super) fn compare(
        &mut self,
        destinations: &[Destination<'_>],
        shown: &mut api::PreviewResponse,
    ) -> Result<(), Error> {
        let mut effects = Effects::default();
        for (revision, candidates) in destinations {
            self.compare_with(revision, candidates, &mut effects, shown)?;
        }
        shown
            .groups
            .sort_by_key(|group| std::cmp::Reverse(group.agents));
        shown.effects = effects.finish();
        Ok(())
    }

    fn compare_with(
        &mut self,
        revision: &store::Revision,
        candidates: &[Vec<Candidate>],
        effects: &mut Effects,
        shown: &mut api::PreviewResponse,
    ) -> Result<(), Error> {
        let mask = self.mask(revision, candidates);
        for (index, stored) in revision.roles.iter().enumerate() {
            let to = Written::of_role(String::new(), revision, stored);

            let mut changes = RoleChanges::new(&stored.name, to, &mask);
            let combinations =
                BTreeSet::from_iter(located(candidates, index).map(|(_, it)| it.addons));
            changes.combinations = combinations.len();
            for (base, cohort) in self.cohorts(index, candidates)? {
                let (before, against) = self.before(&base)?;
                // An outline leaves every setting to the local files, so what it lacks says nothing about the effects.
                match stored.config.contains_key(otelconfig::family::OUTLINE_MARK) {
                    true => changes.add(cohort, &before, against, &mut Effects::default()),
                    false => changes.add(cohort, &before, against, effects),
                }
            }
            // A baseline is meant to uncover the local files.
            if revision.baseline_of == 0 {
                shown
                    .findings
                    .extend(changes.local_files.finding(&stored.name));
            }
            shown.groups.extend(changes.finish());
        }
        Ok(())
    }

    /// The secret variable values of the new revision and of what the members may run now.
    fn mask(&self, revision: &store::Revision, candidates: &[Vec<Candidate>]) -> Mask {
        let mut origins = BTreeSet::new();
        for candidate in candidates.iter().flatten() {
            origins.extend(
                candidate
                    .delivery
                    .iter()
                    .map(|it| (&it.family, it.revision)),
            );
            origins.extend(
                candidate
                    .joining
                    .iter()
                    .map(|(family, _, number)| (family, *number)),
            );
        }
        let documents = self.cx.control.shared();
        let mut mask = masks::of_revision(revision);
        for (family, number) in origins {
            mask.extend(&masks::of_family(&documents, family, number));
        }
        mask
    }

    /// In the order of their first members.
    fn cohorts(
        &mut self,
        role: usize,
        candidates: &[Vec<Candidate>],
    ) -> Result<Vec<(Base, Cohort)>, Error> {
        let mut cohorts: BTreeMap<_, Cohort> = BTreeMap::new();
        // A pinned agent gets nothing.
        let members = located(candidates, role).filter(|(_, c)| c.unchanged || !c.pinned);
        for (position, (partition, member)) in members.enumerate() {
            let base = self.base(partition, member)?;
            let key = (
                (
                    member.row,
                    member.addons,
                    member.abilities,
                    member.overlap,
                    member.extended,
                ),
                base,
            );
            let cohort = cohorts.entry(key).or_insert_with(|| Cohort {
                row: member.row,
                addons: member.addons,
                abilities: member.abilities,
                unchanged: member.unchanged,
                overlap: member.overlap,
                extended: member.extended,
                is_new: member.delivery.is_none(),
                ..Cohort::default()
            });
            cohort.agents += 1;
            cohort.changed += u64::from(!member.unchanged);
            if cohort.examples.len() < EXAMPLES {
                cohort.examples.push((position, member.uid));
            }
        }
        let cohorts = cohorts.into_iter().map(|((_, base), it)| (base, it));
        Ok(cohorts
            .sorted_by_key(|(_, it)| it.examples.first().copied())
            .collect())
    }

    /// What an agent runs now: what it said it applied, unless it has drifted from that, else what it reports to run.
    fn base(&mut self, partition: usize, candidate: &Candidate) -> Result<Base, Error> {
        let hash = candidate
            .delivery
            .as_ref()
            .and_then(|it| Digest::from_slice(&it.hash));
        if let Some((family, role, revision)) = candidate.joining.clone() {
            return Ok(Base::Delivered((
                hash,
                (family, role, revision, String::new()),
            )));
        }
        let bodies = (partition, candidate.effective.clone());
        let Some(delivery) = &candidate.delivery else {
            return Ok(Base::Reported { bodies, why: None });
        };
        let (family, role, revision) = (&delivery.family, &delivery.role, delivery.revision);
        let last = last_delivered(delivery);
        // Who is sent nothing is no change that somebody has to see.
        let drifted = candidate.drifted && !candidate.unchanged;
        let runs = match (candidate.applied, drifted) {
            (true, false) => Some(last),
            (true, true) => None,
            (false, _) => self.runs_unapplied(candidate.uid, &bodies, last)?,
        };
        let why = || match candidate.applied {
            true => format!("it has drifted from {family}/{role} r{revision}"),
            false => format!("{family}/{role} r{revision} was offered and is not applied"),
        };
        Ok(match runs {
            Some(delivered) => Base::Delivered(delivered),
            None => Base::Reported {
                bodies,
                why: Some(why()),
            },
        })
    }

    /// What an agent runs that has not said that it applied the last delivery: the one before it or, if its answer got
    /// lost, this one, whichever it reports. None: neither, or nothing that there is a revision of.
    fn runs_unapplied(
        &mut self,
        uid: Uid,
        bodies: &Reported,
        last: Delivered,
    ) -> Result<Option<Delivered>, Error> {
        let asked = (
            bodies.clone(),
            [self.before_offer((bodies.0, uid)), Some(last)],
        );
        if let Some(known) = self.unapplied.get(&asked) {
            return Ok(known.clone());
        }
        let runs = match self.running(bodies)? {
            // It does not say what it runs. What it applied before it has said.
            None => asked.1[0].clone(),
            Some(running) => {
                let [before, last] = asked.1.each_ref().map(|delivered| {
                    let (hash, origin) = delivered.as_ref()?;
                    let config = self.written(origin)?.document(*hash);
                    let runs = compare(&config, &running) != Consistency::Contradicts;
                    runs.then_some((delivered, config))
                });
                match (before, last) {
                    // All of one is in the other one, too.
                    (Some((before, smaller)), Some((last, larger))) => {
                        match compare(&smaller, &larger) {
                            Consistency::Contradicts => before.clone(),
                            Consistency::Agrees | Consistency::Unknown => last.clone(),
                        }
                    }
                    (before, last) => before.or(last).and_then(|(delivered, _)| delivered.clone()),
                }
            }
        };
        self.unapplied.insert(asked, runs.clone());
        Ok(runs)
    }

    /// What an agent had applied before its last offer; none: nothing that there is a revision of.
    fn before_offer(&self, agent: Located) -> Option<Delivered> {
        let before = self.earlier.get(&agent)?;
        // Everybody waits for who holds the documents: they are hashed without.
        let all = || {
            let documents = self.cx.control.shared();
            delivered(&documents, self.family)
        };
        let listed = self.deliveries.get_or_init(all).get(before).cloned();
        listed.or_else(|| self.with_addons(*before))
    }

    /// Combinations of add-ons cannot be listed, so each revision that agents can run is asked.
    fn with_addons(&self, hash: Digest) -> Option<Delivered> {
        let snapshot = self.cx.snapshot();
        let mut revisions = snapshot.family(self.family)?.revisions.iter().rev();
        revisions.find_map(|(number, roles)| {
            let role = roles
                .iter()
                .find(|it| it.combinations().is_some() && it.delivers(hash))?;
            Some((
                Some(hash),
                (
                    self.family.to_owned(),
                    role.name.clone(),
                    number.0,
                    String::new(),
                ),
            ))
        })
    }

    /// The config that a base stands for, and how the preview names it.
    fn before(&mut self, base: &Base) -> Result<(Before, String), Error> {
        Ok(match base {
            Base::Delivered((hash, origin)) => match self.written(origin) {
                Some(written) => (
                    Before::Written(written.clone(), *hash),
                    written.name.clone(),
                ),
                None => {
                    let against = "an empty config (the old one is unknown)";
                    (Before::Unknown { reported: false }, against.to_owned())
                }
            },
            Base::Reported { bodies, why } => {
                let (before, what) = match self.running(bodies)? {
                    Some(running) => (Before::Reported(running), "what it runs now"),
                    None => (
                        Before::Unknown { reported: true },
                        "an empty config (none is reported)",
                    ),
                };
                (
                    before,
                    why.as_ref()
                        .map_or_else(|| what.to_owned(), |why| format!("{what}; {why}")),
                )
            }
        })
    }

    fn running(&mut self, bodies: &Reported) -> Result<Option<Arc<Value>>, Error> {
        if let Some(parsed) = self.parsed.get(bodies) {
            return Ok(parsed.clone());
        }
        if self.parsed.len() == PARSED_MAX {
            self.parsed.clear();
        }
        let parsed = self
            .parse(bodies)?
            .map(|it| Arc::new(otelconfig::read::import::without_disabled_protocols(&it)));
        self.parsed.insert(bodies.clone(), parsed.clone());
        Ok(parsed)
    }

    /// The merged effective config of agents that report these bodies; none: it is not kept, or no YAML.
    fn parse(&self, (partition, effective): &Reported) -> Result<Option<Value>, Error> {
        let mut files = BTreeMap::new();
        for (i, address) in addresses(effective).enumerate() {
            let bytes = match self.fetched.get(&(*partition, address.clone())) {
                Some(bytes) => bytes.clone(),
                None => self
                    .cx
                    .client(*partition)
                    .query(&GetBody(address))?
                    .map_err(unread)?,
            };
            let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
            let Some(Ok(parsed)) = text.map(|t| proto::yaml::parse(&body::anonymous(t))) else {
                return Ok(None);
            };
            let name = resource_key(&parsed).unwrap_or_else(|| format!("{i:04}"));
            files.insert(name, parsed);
        }
        Ok(otelconfig::read::merge::into_merged(files).ok())
    }

    /// `None` if the revision is no longer stored.
    fn written(&mut self, origin: &Origin) -> Option<Arc<Written>> {
        let (family, name, number, rollout) = origin;
        let load = || {
            let revision = {
                let documents = self.cx.control.read();
                let number = match number {
                    0 => documents.rollouts.get(rollout)?.value.to,
                    number => *number,
                };
                documents.revision(family, number)?.value.clone()
            };
            let stored = revision.roles.iter().find(|it| it.name == *name)?;
            match number {
                0 => Written::new(
                    format!("{family}/{name} baseline"),
                    &role(stored)?.baseline(),
                    None,
                ),
                _ => Written::of_role(format!("{family}/{name} r{number}"), &revision, stored),
            }
        };
        self.written
            .entry(origin.clone())
            .or_insert_with(|| load().map(Arc::new))
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::super::changes::group_digest;
    use super::*;
    use partition::control;
    use partition::ledger::table;

    #[test]
    fn a_delivery_is_known_by_its_hash_and_a_group_by_its_role_and_its_diff() {
        let control = control::Control::default();
        let mut mirror = control.mirror();
        let file = files::of("a: 1", "");
        let role = store::Role {
            name: "agent".into(),
            selector: "*".into(),
            config: [(String::new(), file)].into(),
            ..store::Role::default()
        };
        let delivery = files::delivery(&role.config);
        for number in [1, 2] {
            let revision = store::Revision {
                family: "edge".into(),
                number,
                roles: vec![role.clone()],
                ..store::Revision::default()
            };
            let key = control::revision_key("edge", number);
            let value = revision.encode_to_vec();
            partition::ledger::Mirror::put(&mut mirror, table::REVISION, &key, number, &value);
        }
        partition::ledger::Mirror::publish(&mut mirror);
        let known = delivered(&control.read(), "edge");
        let newest = ("edge".into(), "agent".into(), 2, String::new());
        assert_eq!(known[&delivery], (Some(delivery), newest));
        assert_eq!(group_digest("agent", "+ a"), group_digest("agent", "+ a"));
        assert_ne!(group_digest("agent", "+ a"), group_digest("gateway", "+ a"));
        assert_ne!(group_digest("agent", "+ a"), group_digest("agent", "+ b"));
    }
}
