//! What changes for whom: each member's new config against what it runs now, identical changes grouped.

use std::cell::OnceCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::consistency::{Consistency, compare};
use fleet::diff::{Change, Kind, diff};
use fleet::digest::Digest;
use fleet::drift::{Difference, Sort, content};
use fleet::family::{ConfigMap, Role, delivery_hash};
use fleet::redact::redact_changes;
use fleet::value::Value;
use proto::api;
use proto::store;
use proto::uid::Uid;

use super::{EXAMPLES, Error, located};
use crate::Context;
use partition::client::agents::{GetBody, GetRecord};
use partition::client::{Located, Query, StoreError};
use partition::control::{self, config_map, role};
use partition::{Candidate, Partition, body, merged_config};

/// Family, role, revision and rollout of a delivery. A rollout is needed for a baseline only, whose revision is 0.
type Delivered = (String, String, u64, String);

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

#[derive(Clone)]
struct Compared {
    digest: Digest,
    text: String,
    changes: Arc<[Change]>,
    same: bool,
    against: String,
}

fn nothing() -> Value {
    Value::Map(fleet::value::Map::new())
}

/// What changes for an agent that runs this now. Keys that its supervisor or its components add by themselves are not
/// named: they stay, or are a component's defaults.
fn from_running(running: &Value, to: &Value) -> Vec<Change> {
    let content = content(to, running, &[]);
    let change = |d: &Difference| Change {
        path: d.path.clone(),
        kind: match (d.sort, &d.effective) {
            // Also what a component may have and not print.
            (Sort::Missing, _) | (Sort::NotComparable, None) => Kind::Added,
            (Sort::Extra, _) => Kind::Removed,
            (Sort::Changed, _) => Kind::Changed,
            (Sort::NotComparable, Some(_)) => Kind::NotComparable,
        },
        before: d.effective.clone(),
        after: d.delivered.clone(),
    };
    let named = |d: &&Difference| d.is_drift() || d.sort == Sort::NotComparable;
    content.all().iter().filter(named).map(change).collect()
}

/// What makes two changes one group: whatever they are compared with, they are seen as one change of one role.
fn group_digest(role: &str, diff: &str) -> Digest {
    Digest::of(
        "muster.preview.group.v2",
        &[role.as_bytes(), diff.as_bytes()],
    )
}

/// Each delivery that there is a revision of; the newest where several are the same.
fn delivered(
    revisions: &BTreeMap<(String, u64), control::Doc<store::Revision>>,
) -> BTreeMap<Digest, Delivered> {
    let mut all = BTreeMap::new();
    for ((family, number), revision) in revisions {
        for role in &revision.value.roles {
            let delivery = delivery_hash(&config_map(&role.config));
            let name = (family.clone(), role.name.clone(), *number, String::new());
            all.insert(delivery, name);
        }
    }
    all
}

/// Compares what members run with what they would get.
pub(super) struct Comparer<'a> {
    cx: &'a Context,
    /// What agents run that report these bodies and have not applied the second, which came after the first.
    unapplied: BTreeMap<(Reported, [Option<Delivered>; 2]), Option<Delivered>>,
    /// Every delivery that there is a revision of, once somebody asks.
    deliveries: OnceCell<BTreeMap<Digest, Delivered>>,
    /// What members with an unapplied offer had applied before it.
    earlier: BTreeMap<Located, Digest>,
    /// Bodies from other nodes, by partition and address.
    fetched: BTreeMap<(usize, Vec<u8>), Option<Vec<u8>>>,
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

fn unread(error: StoreError) -> Error {
    Error::Read(error.into())
}

impl<'a> Comparer<'a> {
    pub(super) fn new(cx: &'a Context) -> Self {
        Comparer {
            cx,
            unapplied: BTreeMap::new(),
            deliveries: OnceCell::new(),
            earlier: BTreeMap::new(),
            fetched: BTreeMap::new(),
        }
    }

    /// Reads what the comparison needs in two round trips, instead of one for each agent.
    fn prefetch(&mut self, candidates: &[Vec<Candidate>]) -> Result<(), Error> {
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
        for (reply, (at, query)) in self.cx.scatter(&bodies).into_iter().zip(bodies) {
            self.fetched
                .insert((at, query.0), reply.transpose().map_err(unread)?.flatten());
        }
        Ok(())
    }

    /// Identical diffs count as one.
    pub(super) fn groups(
        &mut self,
        roles: &[Role],
        candidates: &[Vec<Candidate>],
    ) -> Result<Vec<api::DiffGroup>, Error> {
        self.prefetch(candidates)?;
        let mut known: BTreeMap<(usize, Base), Compared> = BTreeMap::new();
        let mut groups: BTreeMap<(usize, Digest), api::DiffGroup> = BTreeMap::new();
        for (i, role) in roles.iter().enumerate() {
            let to = merged_config(&role.config).unwrap_or_else(nothing);
            // Whom a pin holds gets nothing.
            for (partition, candidate) in
                located(candidates, i).filter(|(_, c)| c.unchanged || !c.pinned)
            {
                let base = self.base(partition, candidate)?;
                let Compared {
                    digest,
                    text,
                    changes,
                    same,
                    against,
                } = match known.entry((i, base)) {
                    Entry::Occupied(known) => known.get().clone(),
                    Entry::Vacant(new) => {
                        let compared = self.compare(&role.name, &new.key().1, &to)?;
                        new.insert(compared).clone()
                    }
                };
                let group = groups.entry((i, digest)).or_insert_with(|| api::DiffGroup {
                    role: role.name.clone(),
                    digest: digest.to_hex(),
                    diff: text,
                    changes: changes.iter().map(crate::typed::change).collect(),
                    unchanged: same || candidate.unchanged,
                    against,
                    ..api::DiffGroup::default()
                });
                group.agents += 1;
                if group.examples.len() < EXAMPLES {
                    group.examples.push(candidate.uid.to_string());
                }
            }
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.agents));
        Ok(groups)
    }

    /// What an agent runs now: what it said it applied, unless it has drifted from that, else what it reports to run.
    fn base(&mut self, partition: usize, candidate: &Candidate) -> Result<Base, Error> {
        if let Some((family, role, revision)) = candidate.joining.clone() {
            return Ok(Base::Delivered((family, role, revision, String::new())));
        }
        let bodies = (partition, candidate.effective.clone());
        let Some(delivery) = &candidate.delivery else {
            return Ok(Base::Reported { bodies, why: None });
        };
        let (family, role, revision) = (&delivery.family, &delivery.role, delivery.revision);
        let last = (
            family.clone(),
            role.clone(),
            revision,
            delivery.rollout.clone(),
        );
        // Who is sent nothing is no change that somebody has to see.
        let drifted = candidate.drifted && !candidate.unchanged;
        let runs = match (candidate.applied, drifted) {
            (true, false) => Some(last),
            (true, true) => None,
            (false, _) => self.runs_unapplied(candidate.uid, &bodies, last)?,
        };
        let why = match candidate.applied {
            true => format!("it has drifted from {family}/{role} r{revision}"),
            false => format!("{family}/{role} r{revision} was offered and is not applied"),
        };
        Ok(match runs {
            Some(delivered) => Base::Delivered(delivered),
            None => Base::Reported {
                bodies,
                why: Some(why),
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
                    let config = self.config(delivered.as_ref()?)?;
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
            let revisions = self.cx.control.read().revisions.clone();
            delivered(&revisions)
        };
        self.deliveries.get_or_init(all).get(before).cloned()
    }

    fn compare(&mut self, role: &str, base: &Base, to: &Value) -> Result<Compared, Error> {
        let (against, changes, before) = match base {
            Base::Delivered(key) => {
                let (family, role, revision, _) = key;
                let before = self.config(key);
                let against = match (&before, revision) {
                    (None, _) => "an empty config (the old one is unknown)".to_owned(),
                    (Some(_), 0) => format!("{family}/{role} baseline"),
                    (Some(_), revision) => format!("{family}/{role} r{revision}"),
                };
                let before = before.unwrap_or_else(nothing);
                (against, diff(&before, to).changes().to_vec(), before)
            }
            Base::Reported { bodies, why } => {
                let running = self.running(bodies)?;
                let what = match &running {
                    Some(_) => "what it runs now",
                    None => "an empty config (none is reported)",
                };
                let against = match why {
                    Some(why) => format!("{what}; {why}"),
                    None => what.to_owned(),
                };
                let changes = match &running {
                    Some(running) => from_running(running, to),
                    None => diff(&nothing(), to).changes().to_vec(),
                };
                (against, changes, running.unwrap_or_else(nothing))
            }
        };
        let mut text: String = changes.iter().map(|change| format!("{change}\n")).collect();
        // Not everything can be seen in what an agent reports.
        let reported = matches!(base, Base::Reported { .. });
        if reported && changes.is_empty() {
            text = "? nothing differs that it reports\n".to_owned();
        }
        // Taken before redaction, so that changes of different secrets stay different groups.
        let digest = group_digest(role, &text);
        let changes = redact_changes(&changes, &before, to);
        if !changes.is_empty() {
            text = changes.iter().map(|change| format!("{change}\n")).collect();
        }
        Ok(Compared {
            digest,
            same: changes.is_empty() && !reported,
            text,
            changes: changes.into(),
            against,
        })
    }

    /// The merged effective config of agents that report these bodies; none: it is not kept, or no YAML.
    fn running(&self, (partition, effective): &Reported) -> Result<Option<Value>, Error> {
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
        Ok(fleet::merge::merge(&files).ok())
    }

    /// The merged config of a delivery; none: it is not known any more.
    fn config(&self, key: &Delivered) -> Option<Value> {
        let (family, role_name, revision, rollout) = key;
        let documents = self.cx.control.read();
        let (number, baseline) = if *revision == 0 {
            (documents.rollouts.get(rollout)?.value.to, true)
        } else {
            (*revision, false)
        };
        let stored = documents
            .revision(family, number)?
            .value
            .roles
            .iter()
            .find(|r| r.name == *role_name)?
            .clone();
        let map: ConfigMap = if baseline {
            role(&stored)?.baseline()
        } else {
            config_map(&stored.config)
        };
        merged_config(&map)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use partition::ledger::table;

    #[test]
    fn a_delivery_is_known_by_its_hash_and_a_group_by_its_role_and_its_diff() {
        let control = control::Control::default();
        let mut mirror = control.mirror();
        let file = store::ConfigFile {
            body: "a: 1".into(),
            ..store::ConfigFile::default()
        };
        let role = store::Role {
            name: "agent".into(),
            selector: "*".into(),
            config: [(String::new(), file)].into(),
            ..store::Role::default()
        };
        let delivery = delivery_hash(&config_map(&role.config));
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
        let known = delivered(&control.read().revisions);
        let newest = ("edge".into(), "agent".into(), 2, String::new());
        assert_eq!(known[&delivery], newest);
        assert_eq!(group_digest("agent", "+ a"), group_digest("agent", "+ a"));
        assert_ne!(group_digest("agent", "+ a"), group_digest("gateway", "+ a"));
        assert_ne!(group_digest("agent", "+ a"), group_digest("agent", "+ b"));
    }
}
