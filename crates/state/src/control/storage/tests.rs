use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use prost::bytes::Bytes;
use proto::store::{self, RevisionState, RolloutState};

use super::*;
use crate::control::{
    build_snapshot, history::RevisionSummary, history::RolloutSummary, update_snapshot,
};
use crate::ledger::{Archive, Key, delete_any};

#[derive(Clone, Default)]
struct Disk {
    rows: BTreeMap<Key, (u64, Bytes)>,
    reads: Arc<AtomicUsize>,
}

impl Archive for Disk {
    fn get(&self, table: u8, key: &[u8]) -> Option<(u64, Bytes)> {
        self.reads
            .fetch_add(usize::from(table != table::FILE_PART), Relaxed);
        self.rows.get(&(table, key.to_vec())).cloned()
    }

    fn versions(&self, table: u8) -> Box<dyn Iterator<Item = (Vec<u8>, u64)> + '_> {
        let rows = self.rows.iter().filter(move |(key, _)| key.0 == table);
        Box::new(rows.map(|(key, row)| (key.1.clone(), row.0)))
    }
}

#[derive(Default)]
struct Store {
    disk: Disk,
    documents: Documents,
    index: u64,
}

impl Store {
    fn switched() -> Self {
        let mut store = Store::default();
        assert!(store.commit(switch(&store.documents, &[], 0).unwrap().writes));
        store
    }

    /// False after a conflict.
    fn commit(&mut self, writes: Vec<Write>) -> bool {
        let key = |it: &Write| (it.table as u8, it.key.clone());
        let version = |it: &Write| self.disk.rows.get(&key(it)).map_or(0, |row| row.0);
        if !writes
            .iter()
            .all(|it| it.any_version || it.if_absent || it.expect == version(it))
        {
            return false;
        }
        self.index += 1;
        for write in writes.iter().filter(|it| !it.only_compare) {
            match write.delete {
                true => self.disk.rows.remove(&key(write)),
                false => self
                    .disk
                    .rows
                    .insert(key(write), (self.index, write.value.clone().into())),
            };
            let document = (!write.delete).then_some((self.index, &write.value[..]));
            self.documents
                .take_from(write.table as u8, &write.key, document, true);
        }
        self.documents.set_archive(Arc::new(self.disk.clone()));
        true
    }

    fn staged(&self, revision: Revision) -> Vec<Write> {
        let mut writes = vec![];
        self.documents.put_revision(revision, &mut writes);
        writes
    }

    fn put(&mut self, revision: Revision) {
        assert!(self.commit(self.staged(revision)));
    }

    /// Stores a revision as the stable one, with the rollout that completed it.
    fn roll_out(&mut self, name: &str, number: u64, precedence: i64) {
        self.put(revision(name, number));
        let family = store::Family {
            name: name.into(),
            stable: number,
            latest: number,
            precedence,
            ..Default::default()
        };
        let rollout = store::Rollout {
            id: format!("ro-{:04}", self.index),
            family: name.into(),
            to: number,
            state: RolloutState::Completed.into(),
            ..Default::default()
        };
        self.commit(vec![
            put_any(table::FAMILY, name, &family),
            put_any(table::ROLLOUT, &*rollout.id, &rollout),
        ]);
    }

    fn bytes(&self) -> usize {
        self.disk.rows.values().map(|it| it.1.len()).sum()
    }
}

/// Its config has 100 KB that all share, and a line of its own.
fn revision(family: &str, number: u64) -> Revision {
    let text = format!(
        "processors:\n{}service: {family}-{number}\n",
        "  - shared\n".repeat(9_090)
    );
    let role = store::Role {
        name: "agent".into(),
        selector: format!("team = {family}-{}", number / 3),
        config: [("a.yaml".into(), files::of(&text, "text/yaml"))].into(),
        ..Default::default()
    };
    Revision {
        family: family.into(),
        number,
        roles: vec![role],
        ..Default::default()
    }
}

#[test]
fn the_switch_waits_for_every_node_and_fails_if_one_is_downgraded_meanwhile() {
    let node = |version: &str| {
        let node = store::ClusterNode {
            version: version.into(),
            ..Default::default()
        };
        vec![put_any(table::NODE, 2u64.to_be_bytes(), &node)]
    };
    let mut store = Store::default();
    assert_eq!(switch(&store.documents, &[2], 0), None, "not registered");
    store.commit(node("0.4.0"));
    let ready = switch(&store.documents, &[2], 0).unwrap();
    store.commit(node("0.3.0"));
    assert_eq!(switch(&store.documents, &[2], 0), None);
    assert!(!store.commit(ready.writes));
}

#[test]
fn a_migration_stores_shared_text_once_and_changes_no_revision() {
    let mut store = Store::default();
    (1..=250).for_each(|number| store.put(revision("web", number)));
    let stored = &store.documents.revisions.peek("web", 1).unwrap().roles[0].config["a.yaml"];
    assert!(
        stored.parts.is_empty() && stored.body.ends_with("web-1\n"),
        "as an older node reads it"
    );
    assert!(store.bytes() > 25_000_000 && migration(&store.documents).is_none());

    store.commit(switch(&store.documents, &[], 0).unwrap().writes);
    for left in [50, 0] {
        assert!(store.commit(migration(&store.documents).unwrap().writes));
        assert_eq!(unmigrated(&store.documents).count(), left);
        for number in 1..=250 {
            assert!(
                *store.documents.revision("web", number).unwrap().value == revision("web", number)
            );
        }
    }
    assert!(store.bytes() < 150_000, "{}", store.bytes());
    assert!(migration(&store.documents).is_none() && removal(&store.documents).is_none());
}

#[test]
fn a_removal_of_parts_and_a_new_reference_to_them_exclude_each_other() {
    for removes_first in [true, false] {
        let mut store = Store::switched();
        store.put(revision("old", 1));
        let before = store.documents.clone();
        store.commit(vec![delete_any(table::REVISION, revision_key("old", 1))]);
        let mut both = [
            store.staged(revision("new", 1)),
            removal(&store.documents).unwrap().writes,
        ];
        both.rotate_left(removes_first.into());
        assert_eq!(both.map(|it| store.commit(it)), [true, false]);

        store.put(revision("new", 1));
        removal(&store.documents)
            .into_iter()
            .for_each(|it| assert!(store.commit(it.writes)));
        assert_eq!(store.disk.versions(table::FILE_PART).count(), 2);
        assert!(
            *before.revision("old", 1).unwrap().value == revision("old", 1),
            "a copy keeps its position"
        );
    }
}

#[test]
fn the_desired_state_reads_no_old_document_and_unused_ones_leave_memory() {
    let mut store = Store::switched();
    (1..=52).for_each(|number| store.roll_out("web", number, 1));
    let mut reads = |evictions| {
        (0..evictions).for_each(|_| store.documents.evict());
        store.disk.reads.store(0, Relaxed);
        assert_eq!(
            build_snapshot(&store.documents).families[0].revisions.len(),
            1
        );
        store.disk.reads.load(Relaxed)
    };
    assert_eq!([0, 1, 1, 2].map(&mut reads), [1, 0, 0, 1]);
}

#[test]
fn an_updated_snapshot_equals_a_new_one() {
    let mut store = Store::switched();
    let mut snapshot = build_snapshot(&store.documents);
    for step in 1..40 {
        let name = format!("f{}", step % 4);
        match step % 11 {
            0 => assert!(store.commit(vec![delete_any(table::FAMILY, &*name)])),
            _ => store.roll_out(&name, step, (step / 9 % 2) as i64),
        }
        snapshot = update_snapshot(&snapshot, &store.documents, &[name].into());
        assert!(snapshot == build_snapshot(&store.documents), "step {step}");
    }
}

#[test]
fn summaries_have_the_fields_of_their_documents() {
    let mut store = Store::switched();
    let sensitive = Some(store::Sensitive {
        counter: 7,
        ..Default::default()
    });
    store.put(Revision {
        state: RevisionState::Active.into(),
        approvals: 3,
        precedence: -4,
        rejected: "no".into(),
        baseline_of: 5,
        variables: Some(Default::default()),
        composition: Some(store::Composition {
            original: 6,
            ..Default::default()
        }),
        overlay: Some(store::OverlaySpec {
            sensitive,
            ..Default::default()
        }),
        ..revision("web", 9)
    });
    let expected = RevisionSummary {
        has_variables: true,
        number: 9,
        version: 2,
        original: 6,
        state: RevisionState::Active,
        approvals: 3,
        precedence: -4,
        is_rejected: true,
        is_baseline: true,
        counter: Some(7),
    };
    assert_eq!(store.documents.revisions.summary("web", 9), Some(&expected));

    let rollout = store::Rollout {
        family: "web".into(),
        to: 2,
        started_ms: 3,
        ended_ms: 4,
        state: RolloutState::Halted.into(),
        prepared: true,
        parent: "ro-0".into(),
        overrides: vec![Default::default()],
        debt: Some(Default::default()),
        ..Default::default()
    };
    store.commit(vec![put_any(table::ROLLOUT, "ro-1", &rollout)]);
    let expected = RolloutSummary {
        is_train: false,
        is_beside: false,
        is_restart: false,
        updates_target: false,
        id: "ro-1".into(),
        family: "web".into(),
        to: 2,
        started_ms: 3,
        ended_ms: 4,
        state: RolloutState::Halted,
        prepared: true,
        is_child: true,
        has_overrides: true,
        awaits_review: true,
    };
    assert_eq!(store.documents.rollouts.summary("ro-1"), Some(&expected));
}
