//! Finds the agents of a partition that a rollout could list, and what it would do with each.

use std::sync::Arc;

use fleet::desired_state::{Earlier, Epoch, RevisionNumber, Snapshot, SnapshotRole, matching};
use fleet::governance::pin;
use fleet::membership::enlist::{Applicant, LeftOut, Listed, enlist};
use fleet::offer::State;
use fleet::usage::touched::Inflow;
use fleet::waves;
use otelconfig::add::addon::Set;
use otelconfig::collector::{self, Need};
use otelconfig::family::ability::Abilities;
use otelconfig::read::host::Overlap;
use primitives::digest::Digest;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::bridge;
use state::inventory::{Build, Columns, List, Row};
use state::partition::assignment::came_from;
use state::partition::subject_of;

use super::{Partition, desired_of};
use crate::control::{bridge_resources, snapshot_roles};

/// A replacement may register this long before the agent that it replaces is marked lost, as in a rolling update.
const SURGE_MS: u64 = 600_000;

/// An agent as a rollout's preview and preparation see it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Candidate {
    pub uid: Uid,
    /// Index of its role in the revision. `None` if it is left out.
    pub role: Option<u32>,
    /// Position of its row in [`fleet::desired_state::Rows::all`], if its role uses variables.
    pub row: Option<u32>,
    /// Those of its role that select it.
    pub addons: Set,
    /// Those of them that the stable revision does not give it with the same files.
    pub new_addons: Set,
    /// Which of its role's extras it can run.
    #[serde(default)]
    pub abilities: Abilities,
    /// Why it is left out.
    pub left_out: Option<String>,
    /// The role that it would have if it were connected.
    pub absent_from: Option<u32>,
    /// Family, role and revision of the config that it is about to run, if it has only just joined.
    pub joining: Option<(String, String, u64)>,
    /// The components that its role's config needs and its build lacks.
    pub lacks: Option<String>,
    /// The roles that it matches, if there are several.
    pub conflict: Option<Vec<String>>,
    /// It runs the target, and the stable revision gives it the same.
    pub unchanged: bool,
    pub reachable: bool,
    /// It is healthy, delivers its data and has not failed with the target, so it can be a canary.
    pub sound: bool,
    #[serde(default)]
    pub healthy: bool,
    /// It has failed with the target, and is not offered it again.
    pub refuses: bool,
    /// Version, OS and architecture.
    pub stratum: String,
    /// Its last offer: only the hash, family, role, revision and rollout.
    pub delivery: Option<store::Delivery>,
    /// It has reported that offer as applied.
    pub applied: bool,
    /// It has no offer yet, and runs a config from another OpAMP server.
    #[serde(default)]
    pub runs_foreign_config: bool,
    /// Its effective config contradicts that offer.
    pub drifted: bool,
    /// Its effective config has all of that offer, and components or pipelines from a local file.
    pub extended: bool,
    pub overlap: Overlap,
    /// As in [`Row::effective`].
    #[serde(with = "state::wire")]
    pub effective: Arc<str>,
    #[serde(skip)]
    pub build: Option<Arc<Build>>,
    /// The rollout's family owns it.
    pub owned: bool,
    /// Its wave has passed in the rollout that this one continues.
    pub ahead: bool,
    /// A pin holds it at another revision. It is a member, but never a canary.
    pub pinned: bool,
    /// After a restore, it runs a config that the backup lacks, and that is not the target. It gets no offer.
    #[serde(default)]
    pub is_in_conflict: bool,
    /// Its previous owner, if the rollout would move it from another family or role.
    pub taken_from: Option<(String, String)>,
    /// `None` if its role names no collector version.
    pub need: Option<Need>,
    /// Its current delivery has a package for its platform, which a rollback can offer.
    pub has_earlier_package: bool,
    /// The version that its current delivery names, if it runs that version from a package.
    pub installed_version: Option<String>,
    pub first_seen_ms: u64,
    /// Set if it is lost without a clean stop. An agent that registered after this time may be its replacement.
    pub lost_after_ms: Option<u64>,
    /// Set if it returns to the family that it was taken from: that family, its revision and the index of the role there.
    /// `row` and `need` then describe that role.
    pub returns_to: Option<Box<(String, u64, u32)>>,
    /// Its token, if its role in the revision has yet to accept that.
    #[serde(default)]
    pub new_token: Option<String>,
    /// What its receivers accept now.
    #[serde(default)]
    pub inflows: Vec<Inflow>,
}

/// The rollout for which candidates are chosen.
struct Selection<'a> {
    snapshot: &'a Snapshot,
    family: &'a str,
    /// The one that the target gives the family.
    precedence: i64,
    roles: &'a [SnapshotRole],
    /// See [`store::Revision::returns_to`].
    returns_to: &'a [String],
}

/// When the family's last rollout opened, and its list that has the agent. `None` if that rollout has completed.
type LastList<'a> = Option<(Epoch, &'a List)>;

impl Partition {
    /// The agents that the family owns or a role of the revision matches.
    pub fn candidates(
        &self,
        family: &str,
        precedence: i64,
        revision: &store::Revision,
        among: impl Fn(&Columns, &Row) -> bool,
    ) -> Vec<Candidate> {
        let mut snapshot = self.snapshot();
        // The snapshot does not have this revision yet.
        for (hash, keys) in bridge_resources(revision) {
            Arc::make_mut(&mut snapshot).resources.insert(hash, keys);
        }
        let roles = &snapshot_roles(revision);
        let selection = Selection {
            snapshot: &snapshot,
            family,
            precedence,
            roles,
            returns_to: &revision.returns_to,
        };
        let concerned = self.concerned(family, roles);
        let columns = self.index.read();
        let last = snapshot.family(family).and_then(|it| it.rollout.as_ref());
        let last_list = |row: &Row| {
            let mut lists = columns.lists_with_absent(&last?.id);
            let list = lists.find(|list| list.get(&row.uid).is_some())?;
            Some((last?.opened, list))
        };
        let rows = concerned.agents(&columns);
        let mut candidates: Vec<_> = rows
            .filter(|row| among(&columns, row))
            .filter_map(|row| selection.candidate(row, last_list(row)))
            .collect();
        let (usages, now_ms) = (self.usages(), crate::ledger::now_ms());
        for candidate in &mut candidates {
            // The flow check could not judge a canary that sends no metrics. One that lacks the default can have its family's.
            let series = usages.series(candidate.uid);
            let role = candidate
                .role
                .and_then(|at| roles.get(at as usize)?.combinations());
            let lacking = role.map_or(Abilities::NONE, |it| {
                it.abilities().without(candidate.abilities)
            });
            let is_blind = lacking.contains(Abilities::OWN_METRICS) && series.is_none();

            candidate.sound &= !is_blind && !usages.is_troubled(candidate.uid, now_ms);
            candidate.inflows = series.map(|it| it.inflows(now_ms)).unwrap_or_default();
        }
        candidates
    }
}

impl Selection<'_> {
    fn candidate(&self, row: &Row, last: LastList<'_>) -> Option<Candidate> {
        let names = matching(self.roles, row);
        let mut candidate = Candidate::unlisted(row, self.snapshot, self.family, &names)?;
        // A baseline takes no agent from a family to which it gives way.
        if !candidate.owned && self.snapshot.earlier_owner(self.returns_to, row).is_some() {
            return None;
        }
        let only_role = self.roles.iter().find(|role| names == [role.name.as_str()]);
        let obstacle = only_role.and_then(|it| bridge::unfit(row, self.snapshot, self.family, it));
        let (agent, family) = (subject_of(row, None), self.snapshot.family(self.family));
        let needs_acceptance =
            (family.zip(only_role)).is_some_and(|(it, role)| agent.needs_acceptance(it, role));
        candidate.new_token = needs_acceptance.then(|| agent.token.to_owned());
        let is_waiting = needs_acceptance && family.is_some_and(|it| agent.awaits_acceptance(it));

        let applicant = Applicant {
            waiting_token: is_waiting.then_some(agent.token),
            owner: row.owner(),
            granted: row.ownership().granted,
            roles: names,
            claims: self.snapshot.claims(row),
            duplicate: row.duplicate,
            many_collectors: obstacle.is_some(),
            accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
            stopped: row.stopped,
        };
        let listed = enlist(self.family, self.precedence, &applicant, self.snapshot);
        if let Err(why) = listed.and_then(|it| self.list(&mut candidate, row, it, last)) {
            let obstacle = obstacle.filter(|_| why == LeftOut::ManyCollectors);
            let text = obstacle.map_or_else(|| why.to_string(), |it| it.to_string());
            candidate.left_out = Some(text);
            if let LeftOut::Ambiguous(roles) = why {
                candidate.conflict = Some(roles);
            }
        }
        Some(candidate)
    }

    /// Fills in what the rollout would do with a member.
    fn list(
        &self,
        candidate: &mut Candidate,
        row: &Row,
        listed: Listed<'_>,
        last: LastList<'_>,
    ) -> Result<(), LeftOut> {
        let mut roles = (0..).zip(self.roles);
        let found = roles.find(|(_, role)| role.name == listed.role);
        let (index, role) = found.ok_or(LeftOut::Unclaimed)?;
        let role = self.give_back(candidate, row).unwrap_or(role);
        let (target, position) = self.target(row, role)?;
        let taken_from = came_from(row, last).or(listed.taken_from);
        (candidate.role, candidate.row) = (Some(index), position);
        let (agent, family) = (subject_of(row, None), self.snapshot.family(self.family));
        if let Some(all) = role.combinations() {
            // The family that it returns to chooses by its present facts.
            let keeper = family.filter(|_| candidate.returns_to.is_none());
            let facts = keeper.map_or(Earlier(&[], row), |it| agent.addon_facts(it, role));
            let stable = family.and_then(|it| it.role(it.stable?, &role.name)?.combinations());
            candidate.addons = Set::selecting(&all.addons, &facts);
            candidate.new_addons = all.new_for(&facts, stable);
            candidate.abilities = agent.abilities_in(family, role);
        }
        candidate.need = role.need(row, row.accepts_packages(), row.installed);
        if candidate.need == Some(Need::Package)
            && family.is_some_and(|it| agent.forgoes_package(it, role))
        {
            candidate.need = Some(Need::NotAccepted);
        }
        candidate.refuses = refuses(row, role, target, candidate.need.as_ref());
        candidate.is_in_conflict = row
            .last_full_report()
            .conflict
            .is_some_and(|it| it != target);
        candidate.sound &= !candidate.refuses && !candidate.is_in_conflict;
        candidate.taken_from = taken_from.map(|(family, role)| (family.into(), role.into()));
        candidate.unchanged = taken_from.is_none()
            && candidate.returns_to.is_none()
            && self.is_unchanged(row, role, target);
        candidate.pinned = !candidate.unchanged && self.is_pinned(row, role, target);
        Ok(())
    }

    /// Sets [`Candidate::returns_to`], and returns that role. An agent that already runs a baseline stays.
    fn give_back(&self, candidate: &mut Candidate, row: &Row) -> Option<&SnapshotRole> {
        let (name, role) = self.snapshot.earlier_owner(self.returns_to, row)?;
        let runs = RevisionNumber(row.delivery.as_ref()?.revision);
        if self
            .snapshot
            .family(self.family)?
            .returns
            .contains_key(&runs)
        {
            return None;
        }
        let family = self.snapshot.family(name)?;
        let stable = family.stable?;
        let (index, role) = (0..)
            .zip(family.roles(stable))
            .find(|(_, it)| it.name == role)?;
        candidate.returns_to = Some(Box::new((name.to_owned(), stable.0, index)));
        Some(role)
    }

    fn delivery(&self, row: &Row, role: &SnapshotRole) -> Option<Digest> {
        match self.snapshot.family(self.family) {
            Some(family) => subject_of(row, None).delivery_in(family, role),
            None => subject_of(row, None).first_delivery_in(role),
        }
    }

    /// The agent's delivery in this role, with [`Candidate::row`].
    fn target(&self, row: &Row, role: &SnapshotRole) -> Result<(Digest, Option<u32>), LeftOut> {
        let by = || role.rows().map_or("", |it| it.by()).to_owned();
        let hash = self
            .delivery(row, role)
            .ok_or_else(|| LeftOut::NoRow(by()))?;
        let at = role
            .rows()
            .and_then(|it| u32::try_from(it.position(row)?).ok());
        match self.snapshot.family(self.family) {
            Some(family) if subject_of(row, None).awaits_key_decision(family, role) => {
                Err(LeftOut::KeyChanged(by()))
            }
            _ => Ok((hash, at)),
        }
    }

    /// Only a completed rollout proves a config. A member that got the target in any other way goes through the gates.
    fn is_unchanged(&self, row: &Row, role: &SnapshotRole, target: Digest) -> bool {
        let (Some(family), Some(last)) = (self.snapshot.family(self.family), &row.delivery) else {
            return false;
        };
        let stable = family.stable.and_then(|at| family.role(at, &role.name));
        let revision = RevisionNumber::stored(last.revision);
        let awaits_rollback = || family.rolled_back(&last.rollout, revision).is_some();
        last.hash == target
            && last.state == State::Applied
            && row.reported.is_none_or(|(hash, _)| hash == target)
            && stable.is_some_and(|stable| self.delivery(row, stable) == Some(target))
            && !awaits_rollback()
    }

    /// The pin belongs to the agent's current owner, and does not count if it holds the agent at the target.
    fn is_pinned(&self, row: &Row, role: &SnapshotRole, target: Digest) -> bool {
        let Some((owner, _)) = row.owner() else {
            return false;
        };
        pin::of(&self.snapshot.pins, owner, row.uid.as_bytes(), row).is_some_and(|pin| {
            let family = self.snapshot.family(owner);
            let pinned = family.and_then(|it| it.role(pin.revision, &role.name));
            pinned.and_then(|it| self.delivery(row, it)) != Some(target)
        })
    }
}

/// Whether the agent has failed with the target, or with the package that it needs first.
fn refuses(row: &Row, role: &SnapshotRole, target: Digest, need: Option<&Need>) -> bool {
    let collector = role.collector.as_ref();
    let collector = collector.filter(|_| need == Some(&Need::Package));
    let package = collector.and_then(|it| Some(it.package_for(row)?.id()));
    let mut hashes = package.into_iter().chain([target]);
    hashes.any(|hash| row.refusal(hash).is_some())
}

/// See [`Candidate::joining`]. Under churn some pod is always between its registration and its first config. Comparing
/// with what it runs in that moment would add a diff group to a preview.
fn joining(row: &Row, snapshot: &Snapshot) -> Option<(String, String, u64)> {
    let Some(delivery) = &row.delivery else {
        let desired = desired_of(row, None, snapshot);
        let (family, role) = desired.owner.filter(|_| desired.offerable)?;
        return Some((family, role, desired.revision?.0));
    };
    let in_flight = matches!(
        delivery.state,
        State::Offered | State::Applying | State::Withdrawn
    );
    let is_first = row.reported.is_none_or(|(hash, _)| hash == delivery.hash);
    (in_flight && is_first && delivery.rollout.is_empty()).then(|| {
        (
            delivery.family.to_string(),
            delivery.role.to_string(),
            delivery.revision,
        )
    })
}

impl Candidate {
    /// The agent's current state. `None` if the family does not own it and none of the target's `roles` matches it.
    fn unlisted(row: &Row, snapshot: &Snapshot, family: &str, roles: &[&str]) -> Option<Self> {
        let owned = row.owner().is_some_and(|(owner, _)| owner == family);
        if roles.is_empty() && !owned {
            return None;
        }
        let delivery = row.delivery.as_deref();
        let collector = delivery.and_then(|it| snapshot.family(&it.family)?.collector_of(it.hash));
        let is_lost = row.link == Link::Lost && !row.has_stopped_cleanly();
        let surge_ms = row.link_since_ms.saturating_sub(SURGE_MS);
        Some(Candidate {
            uid: row.uid,
            role: None,
            row: None,
            addons: Set::NONE,
            new_addons: Set::NONE,
            abilities: Abilities::NONE,
            left_out: None,
            absent_from: None,
            joining: joining(row, snapshot),
            lacks: None,
            conflict: None,
            unchanged: false,
            reachable: row.link == Link::Connected,
            sound: row.healthy,
            healthy: row.healthy,
            refuses: false,
            stratum: row.stratum(),
            delivery: delivery.map(|d| store::Delivery {
                hash: d.hash.as_bytes().to_vec(),
                family: d.family.to_string(),
                role: d.role.to_string(),
                revision: d.revision,
                rollout: d.rollout.to_string(),
                ..store::Delivery::default()
            }),
            applied: delivery.is_some_and(|d| d.state == State::Applied),
            runs_foreign_config: delivery.is_none() && row.reported.is_some(),
            drifted: delivery.is_some_and(|d| d.effective == store::Match::No),
            extended: delivery.is_some_and(|d| d.effective == store::Match::More),
            overlap: row.overlap,
            effective: row.effective.clone(),
            build: row.build.clone(),
            owned,
            ahead: false,
            pinned: false,
            is_in_conflict: false,
            taken_from: None,
            returns_to: None,
            new_token: None,
            inflows: vec![],
            need: None,
            has_earlier_package: collector.is_some_and(|it| it.package_for(row).is_some()),
            installed_version: collector
                .filter(|it| row.installed.is_some() && collector::runs(&it.version, row))
                .map(|it| it.version.to_string()),
            first_seen_ms: row.first_seen_ms,
            lost_after_ms: is_lost.then(|| row.last_seen_ms.max(surge_ms)),
        })
    }

    pub fn for_waves(&self) -> waves::Candidate {
        waves::Candidate {
            uid: *self.uid.as_bytes(),
            stratum: self.stratum.clone(),
            reachable: self.reachable,
            sound: self.sound,
            ahead: self.ahead,
        }
    }
}

#[cfg(test)]
mod tests {
    use fleet::desired_state::{OwnerChange, RevisionNumber, SnapshotFamily};
    use primitives::selector::Selector;

    use super::*;
    use state::inventory::Interner;

    fn uid() -> Uid {
        Uid::from_wire(&[7; 16]).unwrap()
    }

    fn role_named(name: &str) -> SnapshotRole {
        SnapshotRole {
            name: name.into(),
            selector: Selector::parse("*").unwrap(),
            delivery: Digest::of("test", &[b"target"]).into(),
            baseline: Digest::of("test", &[b"baseline"]),
            needs: Arc::default(),
            collector: None,
        }
    }

    fn family(name: &str, stable: Option<u64>) -> SnapshotFamily {
        SnapshotFamily {
            beside: vec![],
            name: name.into(),
            precedence: 1,
            approvals: Default::default(),
            stable: stable.map(RevisionNumber),
            revisions: Default::default(),
            owner_change: OwnerChange::Ask,
            rollout: None,
            returns: Default::default(),
            tokens: Default::default(),
            rolled_back: vec![],
            unfinished: vec![],
        }
    }

    /// It runs the target by an offer for this owner, in this rollout.
    fn runs(owner: (&str, &str), rollout: &str) -> Row {
        let agent = store::Agent {
            capabilities: AgentCapabilities::AcceptsRemoteConfig as u64,
            delivery: Some(store::Delivery {
                hash: Digest::of("test", &[b"target"]).as_bytes().to_vec(),
                state: store::DeliveryState::Applied.into(),
                family: owner.0.into(),
                role: owner.1.into(),
                rollout: rollout.into(),
                ..store::Delivery::default()
            }),
            ..store::Agent::default()
        };
        Row::new(uid(), 1, &agent, &mut Interner::default())
    }

    /// As a rollout of family web sees it, whose stable revision has the same config.
    fn seen(row: &Row, last: LastList<'_>) -> Candidate {
        seen_with(role_named("agent"), row, last)
    }

    fn seen_with(stable: SnapshotRole, row: &Row, last: LastList<'_>) -> Candidate {
        let web = SnapshotFamily {
            revisions: [(RevisionNumber(1), vec![stable])].into(),
            ..family("web", Some(1))
        };
        let snapshot = Snapshot {
            families: vec![web, family("db", Some(1)), family("new", None)].into(),
            ..Snapshot::default()
        };
        let selection = Selection {
            snapshot: &snapshot,
            family: "web",
            returns_to: &[],
            precedence: 5,
            roles: &[role_named("agent")],
        };
        selection.candidate(row, last).unwrap()
    }

    fn taken_from(candidate: &Candidate) -> Option<(&str, &str)> {
        let from = candidate.taken_from.as_ref();
        from.map(|(family, role)| (family.as_str(), role.as_str()))
    }

    #[test]
    fn a_member_that_changes_its_role_is_taken_from_the_old_one() {
        let same = seen(&runs(("web", "agent"), ""), None);
        assert_eq!((taken_from(&same), same.unchanged), (None, true));
        let other = seen(&runs(("web", "gateway"), ""), None);
        assert_eq!(taken_from(&other), Some(("web", "gateway")));
        assert!(other.owned && !other.unchanged);
    }

    #[test]
    fn a_member_that_runs_the_target_is_unchanged_only_if_that_is_stable() {
        let row = runs(("web", "agent"), "ro-1");
        let older = SnapshotRole {
            delivery: Digest::of("test", &[b"older"]).into(),
            ..role_named("agent")
        };
        assert!(seen(&row, None).unchanged);
        assert!(!seen_with(older, &row, None).unchanged);
    }

    #[test]
    fn an_agent_that_a_rollback_could_not_return_is_left_out() {
        let left_out = seen(&runs(("new", "agent"), ""), None);
        assert_eq!(left_out.role, None);
        let why = left_out.left_out.unwrap();
        assert!(
            why.contains("owned by family new, which has no stable revision to give it back to"),
            "{why}"
        );
    }

    #[test]
    fn a_member_that_missed_a_rollback_keeps_its_previous_owner() {
        let member = state::inventory::Member {
            role: 0,
            wave: 0,
            unchanged: false,
            taken_from: Some(Box::new(("db".into(), "agent".into()))),
            succession: None,
        };
        let mut last = List::default();
        last.insert(uid(), member, 1);
        let last = Some((Epoch(7), &last));
        let slept = seen(&runs(("web", "agent"), "ro-1"), last);
        assert_eq!(taken_from(&slept), Some(("db", "agent")));
        assert!(slept.owned && !slept.unchanged);
        // It has joined since, outside of any rollout.
        let joined = seen(&runs(("web", "agent"), ""), last);
        assert_eq!((taken_from(&joined), joined.unchanged), (None, true));
        // An override keeps it in place only if it is newer than the list.
        let said = |resolved| {
            let mut row = runs(("web", "agent"), "ro-1");
            row.resolved = resolved;
            row
        };
        assert_eq!(taken_from(&seen(&said(6), last)), Some(("db", "agent")));
        assert_eq!(taken_from(&seen(&said(7), last)), None);
    }
}
