//! The control group's documents in memory, in the domain's types: families, revisions, rollouts, plans, tokens.

pub mod addons;
pub mod assembly;
mod convert;
pub mod deletion;
pub mod files;
pub mod history;
pub mod masks;
pub mod operators;
pub mod overlays;
mod own_metrics;
mod plans;
pub mod secrets;
mod snapshot;
pub mod storage;
pub mod tenants;
pub mod tokens;
pub mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::desired_state::{Epoch, RevisionNumber};
use primitives::selector::Version;
use prost::Message;
use proto::cluster_id::ClusterId;
use proto::store::{self, RevisionState};

pub use convert::{
    BUDGET_KEY, Declined, Settings, approval, budget_to_store, collector, config_map, digest,
    extras, forgive, order, outlines, pin, plan_spec, plan_to_store, policy, policy_to_store,
    revision_settings, role, role_to_store, rollout, rollout_state, settings, settings_in_force,
    settings_to_store, stored_rollout_state,
};
pub use own_metrics::{
    collects_errors, expects_metrics, metrics_interval_ms, role_metrics_interval_ms,
};
pub use plans::{BUILT_IN_PLANS, RESERVED_PLANS, built_in_plan};
pub use snapshot::{
    bridge_resources, build_snapshot, failures_since, first_epoch, needs, snapshot_roles,
    update_snapshot,
};

use crate::ledger::{Archive, table};
use history::{Revisions, RolloutSummary, Rollouts};

/// Key of the one [`store::Identity`].
pub const IDENTITY_KEY: &str = "cluster";

/// A document with its version.
#[derive(Clone, Debug)]
pub struct Doc<T> {
    /// For compare-and-store.
    pub version: u64,
    /// As stored.
    pub value: Arc<T>,
}

/// Everything the control group holds, at one applied position.
#[derive(Clone, Default)]
pub struct Documents {
    /// By name.
    pub families: BTreeMap<String, Doc<store::Family>>,
    /// By `overlay/NAME`. See [`overlays`].
    pub overlays: BTreeMap<String, Doc<store::Family>>,
    /// By `secret/NAME`. See [`secrets`].
    pub secrets: BTreeMap<String, Doc<store::Family>>,
    pub secret_values: secrets::Values,
    /// By name, including deleted ones. See [`tenants`].
    pub tenants: BTreeMap<String, Doc<store::Tenant>>,
    /// Fleet-wide policies, by name.
    pub policies: BTreeMap<String, Doc<store::FleetPolicy>>,
    /// By family and number.
    pub revisions: Revisions,
    /// By name.
    pub plans: BTreeMap<String, Doc<store::Plan>>,
    /// By id; ids grow with time.
    pub rollouts: Rollouts,
    /// By id.
    pub previews: BTreeMap<String, Doc<store::Preview>>,
    /// By name.
    pub tokens: BTreeMap<String, Doc<store::Token>>,
    /// The same tokens, by secret.
    pub token_index: tokens::Index,
    /// By the name of their token.
    pub enrolments: BTreeMap<String, Doc<store::Enrolment>>,
    /// By family, which need not exist yet.
    pub accepted_tokens: BTreeMap<String, Doc<store::AcceptedTokens>>,
    /// By name.
    pub freezes: BTreeMap<String, Doc<store::Freeze>>,
    /// By name.
    pub pins: BTreeMap<String, Doc<store::Pin>>,
    /// The fleet's, under [`BUDGET_KEY`].
    pub budgets: BTreeMap<String, Doc<store::Budget>>,
    /// By name.
    pub sources: BTreeMap<String, Doc<store::Source>>,
    /// Families that were deleted or pruned, by name.
    pub gone: BTreeMap<String, Doc<store::GoneFamily>>,
    /// Of the cluster, by id.
    pub nodes: BTreeMap<u64, Doc<store::ClusterNode>>,
    /// What this cluster is, under [`IDENTITY_KEY`]; none before its first node has registered, nor, in a process alone,
    /// before its first backup.
    pub identity: BTreeMap<String, Doc<store::Identity>>,
    /// In the order of their partitions.
    pub regions: BTreeMap<String, Doc<store::Region>>,
    /// Version of the newest change of families, rollouts, pins or sources: the counter of the program's epoch. A family
    /// that goes leaves no version behind, and the document that it is gone does.
    snapshot_version: u64,
    /// The version of the switch to storage format 2; 0 before it.
    switch_version: u64,
}

/// Has the revision not passed every check yet?
pub fn is_draft(revision: &store::Revision) -> bool {
    let unchecked = matches!(
        revision.state(),
        store::RevisionState::Unspecified | store::RevisionState::Draft
    );
    unchecked && revision.rejected.is_empty()
}

/// How many operators other than its author have approved the revision's content, with any plan.
pub fn count_approvers(revision: &store::Revision) -> u32 {
    let given = revision.given.iter();
    let valid = given.filter(|it| it.revision == revision.hash && it.by != revision.author);
    let approvers: BTreeSet<_> = valid.map(|it| &it.by).collect();
    u32::try_from(approvers.len()).unwrap_or(u32::MAX)
}

/// Tables of which [`Documents`] are made.
pub const TABLES: &[u8] = &[
    table::FAMILY,
    table::REVISION,
    table::PLAN,
    table::ROLLOUT,
    table::PREVIEW,
    table::TOKEN,
    table::ENROLMENT,
    table::ACCEPTED_TOKENS,
    table::FREEZE,
    table::PIN,
    table::BUDGET,
    table::SOURCE,
    table::GONE,
    table::NODE,
    table::IDENTITY,
    table::REGION,
    table::OVERLAY,
    table::SECRET_VALUE,
    table::POLICY,
    table::TENANT,
    table::STORAGE,
];

// === impl Documents ===

impl Documents {
    /// A document was stored, with this version and value, or removed.
    pub fn take(&mut self, table: u8, key: &[u8], document: Option<(u64, Vec<u8>)>) {
        if table == table::FILE_PART {
            return self
                .revisions
                .unstored_parts
                .extend(document.map(|(_, part)| (key.to_vec(), part.into())));
        }
        self.take_from(
            table,
            key,
            document.as_ref().map(|(version, it)| (*version, &it[..])),
            false,
        );
    }

    /// As [`Documents::take`]. `is_on_disk` promises that the archive has the document before it is next read.
    pub fn take_from(
        &mut self,
        table: u8,
        key: &[u8],
        document: Option<(u64, &[u8])>,
        is_on_disk: bool,
    ) {
        if table == table::REVISION {
            if let Some((family, number)) = revision_of_key(key) {
                self.revisions.take(family, number, document, is_on_disk);
            }
            return;
        }
        if table == table::SECRET_VALUE {
            if let Some((name, number)) = revision_of_key(key) {
                self.secret_values.take(name, number, document);
            }
            return;
        }
        if table == table::NODE {
            if let Ok(id) = key.try_into() {
                set(&mut self.nodes, u64::from_be_bytes(id), document);
            }
            return;
        }
        let Ok(name) = std::str::from_utf8(key).map(str::to_owned) else {
            return;
        };
        if let Some((version, _)) = &document
            && matches!(
                table,
                table::FAMILY
                    | table::ROLLOUT
                    | table::PIN
                    | table::SOURCE
                    | table::GONE
                    | table::ACCEPTED_TOKENS
            )
        {
            self.snapshot_version = self.snapshot_version.max(*version);
        }
        match table {
            table::FAMILY => set(&mut self.families, name, document),
            table::STORAGE if name == storage::SWITCH_KEY => {
                self.switch_version = document.map_or(0, |it| it.0)
            }
            table::OVERLAY if otelconfig::add::secret::is_qualified(&name) => {
                set(&mut self.secrets, name, document)
            }
            table::OVERLAY => set(&mut self.overlays, name, document),
            table::POLICY => set(&mut self.policies, name, document),
            table::TENANT => set(&mut self.tenants, name, document),
            table::PLAN => set(&mut self.plans, name, document),
            table::ROLLOUT => self.rollouts.take(&name, document, is_on_disk),
            table::PREVIEW => set(&mut self.previews, name, document),
            table::TOKEN => {
                let old = self.tokens.get(&name).map(|token| token.value.clone());
                set(&mut self.tokens, name.clone(), document);
                let new = self.tokens.get(&name).map(|token| &token.value);
                self.token_index.replace(old.as_deref(), new);
            }
            table::ENROLMENT => set(&mut self.enrolments, name, document),
            table::ACCEPTED_TOKENS => set(&mut self.accepted_tokens, name, document),
            table::FREEZE => set(&mut self.freezes, name, document),
            table::PIN => set(&mut self.pins, name, document),
            table::BUDGET => set(&mut self.budgets, name, document),
            table::SOURCE => set(&mut self.sources, name, document),
            table::GONE => set(&mut self.gone, name, document),
            table::REGION => set(&mut self.regions, name, document),
            table::IDENTITY => set(&mut self.identity, name, document),
            _ => {}
        }
    }

    /// The family whose part of the desired state depends on this document.
    pub fn family_of<'d>(&'d self, table: u8, key: &'d [u8]) -> Option<&'d str> {
        let name = || std::str::from_utf8(key).ok();
        match table {
            table::FAMILY | table::GONE | table::ACCEPTED_TOKENS => name(),
            table::REVISION => Some(revision_of_key(key)?.0),
            table::ROLLOUT => Some(&self.rollouts.summary(name()?)?.family),
            table::PIN => Some(&self.pins.get(name()?)?.value.family),
            _ => None,
        }
    }

    /// The archive must be at the position of these documents.
    pub fn set_archive(&mut self, archive: Arc<dyn Archive>) {
        self.revisions.disk = Some(archive.clone());
        self.rollouts.disk = Some(archive);
    }

    /// Drops from memory the revisions and rollouts that were not read since the last call.
    pub fn evict(&mut self) {
        let Some(archive) = &self.revisions.disk else {
            return;
        };
        if let Some(renewed) = archive.renewed() {
            self.set_archive(renewed);
        }
        self.revisions.evict();
        self.rollouts.evict();
    }

    /// Stamp of the program that these documents make.
    pub fn epoch(&self) -> Epoch {
        Epoch::new(self.incarnation(), self.snapshot_version)
    }

    /// A node of the cluster that runs a release before this one.
    pub fn node_before(&self, release: &str) -> Option<&store::ClusterNode> {
        let mut nodes = self.nodes.values().map(|doc| &*doc.value);
        nodes.find(|it| !it.removed && Version::parse(&it.version) < Version::parse(release))
    }

    /// Whether this revision was of a deleted family, whose name another has taken. Its agents still run it.
    pub fn is_of_predecessor(&self, family: &str, revision: u64) -> bool {
        revision != 0
            && self.gone.contains_key(family)
            && self.families.contains_key(family)
            && self.revisions.summary(family, revision).is_none()
    }

    /// Which cluster of its name this is.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        let identity = &self.identity.get(IDENTITY_KEY)?.value;
        ClusterId::of(&identity.id, identity.incarnation)
    }

    /// How often the cluster was restored from a backup.
    pub fn incarnation(&self) -> u16 {
        let identity = self.identity.get(IDENTITY_KEY);
        identity.map_or(0, |doc| {
            u16::try_from(doc.value.incarnation).unwrap_or(u16::MAX)
        })
    }

    /// The rollout by id. For a family's name the one that moves, else one that waits for approvals, else its newest:
    /// who halts a family means what reaches its agents.
    pub fn find_rollout(&self, id: &str) -> Option<&Doc<store::Rollout>> {
        let rank = |rollout: &&RolloutSummary| match (rollout.is_open(), rollout.prepared) {
            _ if rollout.is_beside => 3,
            (true, true) => 0,
            (true, false) => 1,
            (false, _) => 2,
        };
        // The first of equals is the newest.
        let of_family = self.rollouts.summaries_of(id).rev().min_by_key(rank);
        self.rollouts
            .get(id)
            .or_else(|| self.rollouts.get(&of_family?.id))
    }

    /// A family's rollouts, newest first. Each is read from disk when the iterator reaches it.
    pub fn of_family(&self, family: &str) -> impl Iterator<Item = &Doc<store::Rollout>> {
        self.rollouts.matching(family, |_| true).rev()
    }

    /// The newest completed rollout of a family or an overlay, apart from restarts.
    pub fn last_completed(&self, family: &str) -> Option<&RolloutSummary> {
        let mut all = self.rollouts.summaries_of(family);
        let newest = all.rfind(|it| it.is_completed() && !it.updates_target && !it.is_restart)?;

        // A rollout completes after the children that it has waited for, although their IDs are newer.
        let child = newest.is_beside.then(|| self.rollouts.get(&newest.id));
        let waited = child
            .flatten()
            .and_then(|it| self.rollouts.summary(&it.value.beside));
        Some(waited.filter(|it| it.is_completed()).unwrap_or(newest))
    }

    /// The revision that a family is on its way to once this rollout has ended: that of its newest open one, else stable.
    pub fn target(&self, family: &store::Family, ended: &str) -> u64 {
        let open = self
            .rollouts
            .summaries_of(&family.name)
            .rfind(|r| *r.id != *ended && r.is_open() && !r.is_beside);
        open.map_or(family.stable, |rollout| rollout.to)
    }

    /// The revision that a family has brought its agents to last: the stable one or, once it is deactivated, the one that
    /// was; 0: none. Its agents run that, so a rollout that follows has it to go back to.
    pub fn last_stable(&self, family: &store::Family) -> u64 {
        if family.stable != 0 {
            return family.stable;
        }
        let last = self
            .last_completed(&family.name)
            .map_or(0, |rollout| rollout.to);
        // A family of this name that was deleted has left its rollouts, and no revisions.
        self.revisions
            .summary(&family.name, last)
            .map_or(0, |it| it.number)
    }

    /// So many approvals a family asks for by what is stable, or by what was when it was deactivated or deleted. Revisions
    /// that it has gone back from count, too: the way back needs no approval, so it may not lower their number.
    pub fn asked_for(&self, family: &str) -> u32 {
        let stored = self.head(family);
        let stable = stored.map(|stored| self.last_stable(&stored.value));
        let Some(stable) = stable.filter(|stable| *stable != 0) else {
            return self.gone.get(family).map_or(0, |g| g.value.approvals);
        };
        let first = self.rank(family, stable);
        let since = self
            .revisions
            .summaries(family)
            .filter(|it| it.original >= first);
        let ran = since.filter(|revision| {
            let ran = matches!(
                revision.state,
                RevisionState::Active | RevisionState::Superseded
            );
            ran || revision.number == stable
        });
        ran.map(|revision| revision.approvals).max().unwrap_or(0)
    }

    /// The fleet's budget; none: nobody has set one.
    pub fn budget(&self) -> Option<fleet::budget::Budget> {
        let stored = self.budgets.get(BUDGET_KEY);
        stored.map(|budget| convert::budget(&budget.value))
    }

    /// The freezes that have not ended.
    pub fn live_freezes(&self, now_ms: u64) -> Vec<fleet::governance::freeze::Freeze> {
        let live = self.freezes.values().filter(|f| f.value.until_ms > now_ms);
        live.map(|f| crate::freezes::freeze(&f.value, now_ms))
            .collect()
    }

    /// The pins that have not ended.
    pub fn live_pins(&self) -> impl Iterator<Item = &Doc<store::Pin>> {
        self.pins.values().filter(|pin| !pin.value.ended)
    }

    /// A stored rollout in the domain's types, with the order of its target revision.
    pub fn domain(&self, stored: &store::Rollout) -> fleet::rollout::Rollout {
        let revision = |number| self.numbered(&stored.family, number);
        let left = revision(stored.from).filter(|_| stored.back);
        let mut order = revision(stored.to)
            .map(|to| order(to, left))
            .unwrap_or_default();
        rollout(stored, |role| order.remove(role).unwrap_or_default())
    }

    /// A family's revision; number 0 names the latest.
    pub fn revision(&self, family: &str, number: u64) -> Option<&Doc<store::Revision>> {
        let number = if number == 0 {
            self.head(family)?.value.latest
        } else {
            number
        };
        self.revisions.get(&(family.to_owned(), number))
    }

    /// Has this pin of a selector ended, and has no rollout of its family been completed since? See
    /// [`fleet::desired_state::Snapshot::lapsed`].
    pub fn is_lapsed(&self, pin: &store::Pin) -> bool {
        let family = self
            .families
            .get(&pin.family)
            .map(|family| family.value.stable);
        // A rollout that was open then has cut its waves without those that it held.
        let meanwhile = || {
            let mut rollouts = self.rollouts.summaries_of(&pin.family);
            rollouts.any(|r| r.is_open() && r.prepared && r.started_ms <= pin.until_ms)
        };
        let held_back =
            family.is_some_and(|stable| stable != 0 && (stable != pin.revision || meanwhile()));
        let completed = || {
            let mut rollouts = self.rollouts.summaries_of(&pin.family);
            rollouts.any(|rollout| {
                let since = rollout.started_ms > pin.until_ms;
                since && rollout.is_completed() && !rollout.is_restart
            })
        };
        pin.ended && pin.uid.is_empty() && held_back && !completed()
    }

    /// The newest of a family's revisions that were stable and no longer are.
    pub fn superseded(&self, family: &str) -> Option<RevisionNumber> {
        let found = self
            .revisions
            .summaries(family)
            .rfind(|it| it.state == RevisionState::Superseded);
        found.map(|it| RevisionNumber(it.number))
    }
}

fn set<K: Ord, T: Message + Default>(
    map: &mut BTreeMap<K, Doc<T>>,
    key: K,
    document: Option<(u64, &[u8])>,
) {
    match document {
        Some((version, bytes)) => {
            // Bytes that do not decode were written by a newer version: better unknown than half known.
            if let Ok(value) = T::decode(bytes) {
                map.insert(
                    key,
                    Doc {
                        version,
                        value: Arc::new(value),
                    },
                );
            }
        }
        None => {
            map.remove(&key);
        }
    }
}

/// Key of a revision: family, a zero byte, number.
pub fn revision_key(family: &str, number: u64) -> Vec<u8> {
    let mut key = family.as_bytes().to_vec();
    key.push(0);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

fn revision_of_key(key: &[u8]) -> Option<(&str, u64)> {
    let (family, number) = key.split_last_chunk()?;
    Some((
        std::str::from_utf8(family.strip_suffix(&[0])?).ok()?,
        u64::from_be_bytes(*number),
    ))
}

#[cfg(test)]
mod tests {
    use proto::store::RolloutState;

    use super::*;

    /// Family web with revisions 4 and 5.
    fn documents(rollouts: &[(&str, u64, RolloutState)]) -> Documents {
        let mut documents = Documents::default();
        let mut put =
            |table, key: &[u8], value: Vec<u8>| documents.take(table, key, Some((1, value)));
        for number in [4, 5] {
            let revision = store::Revision {
                family: "web".into(),
                number,
                ..store::Revision::default()
            };
            let key = revision_key("web", number);
            put(table::REVISION, &key, revision.encode_to_vec());
        }
        for (id, to, state) in rollouts {
            let rollout = store::Rollout {
                id: (*id).into(),
                family: "web".into(),
                to: *to,
                state: (*state).into(),
                ..store::Rollout::default()
            };
            put(table::ROLLOUT, id.as_bytes(), rollout.encode_to_vec());
        }
        documents
    }

    #[test]
    fn a_family_without_a_stable_revision_goes_on_from_where_its_last_complete_rollout_brought_it()
    {
        let web = |stable| store::Family {
            name: "web".into(),
            stable,
            ..store::Family::default()
        };
        use RolloutState::{Completed, RolledBack};
        let ran = documents(&[
            ("ro-1", 5, Completed),
            ("ro-2", 4, Completed),
            ("ro-3", 5, RolledBack),
        ]);
        assert_eq!(ran.last_stable(&web(5)), 5, "one that is stable is");
        assert_eq!(ran.last_stable(&web(0)), 4);
        assert_eq!(documents(&[]).last_stable(&web(0)), 0);
        let before_it_was_deleted = documents(&[("ro-1", 3, Completed)]);
        assert_eq!(before_it_was_deleted.last_stable(&web(0)), 0);
    }
}
