//! Follows a change of the desired state or of a member list without reading every row.
//!
//! Agents are peers if no rule can tell them apart: they have the same status so far, the same
//! [`Profile`](crate::inventory::Profile), the same results in the snapshot's tests of their facts, and the same places
//! in rollouts. Peers are found from the catalog's columns, and one row is evaluated for all of them.

use std::hash::Hash;

use fleet::desired_state::{FactTests, Snapshot};
use foldhash::HashMap;
use proto::uid::Uid;

use super::positions::{Position, Positions};
use super::{Catalog, Class, Column, Status, set_class};
use crate::inventory::{Index, List};

/// A partition of the catalog's agents that is refined step by step.
struct Peers {
    /// By table and slot, the number of the agent's group.
    groups: Vec<Vec<u32>>,
    count: u32,
}

/// Gives each distinct key the next number.
struct Numbering<'n, K> {
    known: HashMap<K, u32>,
    count: &'n mut u32,
}

impl<'n, K: Hash + Eq> Numbering<'n, K> {
    fn continuing(count: &'n mut u32) -> Self {
        Numbering {
            known: HashMap::default(),
            count,
        }
    }

    fn of(&mut self, key: K) -> u32 {
        *self.known.entry(key).or_insert_with(|| {
            *self.count += 1;
            *self.count - 1
        })
    }
}

impl Peers {
    fn by_rows(catalog: &Catalog, snapshot: &Snapshot) -> Self {
        let (tests, mut groups, mut count) = (snapshot.fact_tests(), Vec::new(), 0);
        for table in &catalog.tables {
            let mut numbering = Numbering::continuing(&mut count);
            let kinds = table.classes.iter().zip(&table.profiles);
            let mut of_table: Vec<u32> = kinds.map(|kind| numbering.of(kind)).collect();
            for column in table.columns() {
                if let Some(tests) = tests.get(column.key()) {
                    split_by_fact(&mut of_table, column, tests, &mut count);
                }
            }
            groups.push(of_table);
        }
        let mut peers = Peers { groups, count };
        let named = snapshot.named_agents().flat_map(|uid| Uid::from_wire(uid));
        for index in named.filter_map(|uid| catalog.positions.find(uid)) {
            let at = catalog.positions.at[index];
            peers.groups[at.table as usize][at.slot as usize] = peers.count;
            peers.count += 1;
        }
        peers
    }

    fn split_by_list(&mut self, list: &List, positions: &Positions) {
        let (mut numbering, mut from) = (Numbering::continuing(&mut self.count), 0);
        for (uid, member) in list.iter() {
            // In a large rollout, the next member is usually the next agent.
            if positions.uids.get(from) != Some(uid) {
                from += positions.uids[from..].partition_point(|other| other < uid);
            }
            if positions.uids.get(from) == Some(uid) {
                let at = positions.at[from];
                let group = &mut self.groups[at.table as usize][at.slot as usize];
                let assignment = (member.role, member.wave, member.unchanged);
                *group = numbering.of((*group, assignment, &member.taken_from));
                from += 1;
            }
        }
    }
}

fn split_by_fact(groups: &mut [u32], column: &Column, tests: &FactTests<'_>, count: &mut u32) {
    let (mut distinct, mut results) = (HashMap::<Vec<_>, usize>::default(), Vec::new());
    let outcome = |code| {
        results.clear();
        results.extend(tests.results(column.values().get(code)));
        let next = distinct.len();
        let known = distinct.get(&results).copied();
        known.unwrap_or_else(|| *distinct.entry(results.clone()).or_insert(next))
    };
    let outcomes: Vec<usize> = (0..column.values().len()).map(outcome).collect();
    if distinct.len() > 1 {
        let mut numbering = Numbering::continuing(count);
        for (slot, group) in (0..).zip(groups) {
            *group = numbering.of((*group, outcomes[column.code(slot)]));
        }
    }
}

impl Catalog {
    /// Computes every agent's status again. Returns the number of rows that it evaluated.
    pub(super) fn reevaluate(&mut self, index: &Index, snapshot: &Snapshot, now_ms: u64) -> usize {
        let mut peers = Peers::by_rows(self, snapshot);
        // One lock from here on, or a list could change under the agent that stands for its peers.
        let columns = index.read();
        for (rollout, list) in &columns.lists {
            if snapshot.rollout(rollout).is_some() {
                peers.split_by_list(list, &self.positions);
            }
        }
        let (mut statuses, mut evaluated) = (vec![None; peers.count as usize], 0);
        for (table, groups) in (0..).zip(&peers.groups) {
            for (slot, group) in (0..).zip(groups) {
                let stored = &self.tables[table as usize];
                let Some((_, silent)) = stored.class(slot).parts() else {
                    continue;
                };
                let shared = &mut statuses[*group as usize];
                let status = shared.or_else(|| {
                    let stored = &self.tables[table as usize];
                    let row = columns.rows.get(&stored.uid(slot))?;
                    // A row that has just been written may no longer be a peer. The next refresh reads it.
                    let is_peer = row.version == stored.version(slot);
                    let status = self.number(Status::of(row, &columns, snapshot, now_ms));
                    *shared = is_peer.then_some(status);
                    evaluated += 1;
                    Some(status)
                });
                if let Some(class) = status.map(|status| Class::new(status, silent)) {
                    set_class(
                        &mut self.tables,
                        &mut self.known,
                        Position { table, slot },
                        class,
                    );
                }
            }
        }
        evaluated
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use fleet::desired_state::{Deliveries, Rows};
    use prost::Message;
    use proto::store;

    use super::*;
    use crate::inventory::{IndexMirror, chunk};
    use crate::ledger::{Mirror, table};
    use crate::partition::arbitrary::{self, Draw, ID, NOW_MS, OTHER_ID};

    fn uids() -> impl Iterator<Item = Uid> {
        (1..=255).map(|number| Uid::from_wire(&[number; 16]).unwrap())
    }

    /// One of a few kinds, so that it has peers, and sometimes with one field of another kind, so that it nearly has.
    fn agent(draw: &mut Draw, kinds: &[store::Agent]) -> store::Agent {
        let mut agent = kinds[draw.below(kinds.len() as u64) as usize].clone();
        let other = arbitrary::agent(draw);
        let (own, others) = (agent.delivery.as_mut(), other.delivery.clone());
        match (draw.below(40), own.zip(others)) {
            (0, _) => agent.status = other.status,
            (1, _) => agent.refused = other.refused,
            (2, _) => agent.capabilities = other.capabilities,
            (3, _) => agent.health = other.health,
            (4, _) => agent.granted = other.granted,
            (5, _) => agent.resolved_epoch = other.resolved_epoch,
            (6, _) => agent.kept_from = other.kept_from,
            (7, _) => agent.stopped = !agent.stopped,
            (8..12, _) => agent.operator_labels = other.operator_labels,
            (12, Some((own, other))) => own.hash = other.hash,
            (13, Some((own, other))) => own.state = other.state,
            (14, Some((own, other))) => own.rollout = other.rollout,
            (15, Some((own, other))) => own.owned_since = other.owned_since,
            _ => {}
        }
        let site = draw.of(&["a", "a", "a", "b", "c", ""]);
        agent.operator_labels.insert("site".into(), site.into());
        agent
    }

    fn snapshot(draw: &mut Draw) -> Arc<Snapshot> {
        let mut snapshot = arbitrary::snapshot(draw);
        if draw.one_in(2) {
            let row =
                |key: &str, revision| (key.to_owned(), arbitrary::hash("web", "agent", revision));
            let hashes = BTreeMap::from([row("a", 1), row("b", 2)]);
            let rows = Arc::new(Rows::new(draw.of(&["site", "label:site"]), hashes));
            for roles in snapshot.families[0].revisions.values_mut() {
                roles[0].delivery = Deliveries::ByRow(rows.clone());
            }
        }
        Arc::new(snapshot)
    }

    fn list_again(mirror: &mut IndexMirror, draw: &mut Draw) {
        let rollout = draw.of(&[ID, OTHER_ID]);
        mirror.delete(table::MEMBERS, &chunk(rollout, 0));
        let assignments = [(); 3].map(|()| arbitrary::member(draw));
        let member = |uid: Uid| {
            let assignment = assignments.get(draw.below(4) as usize)?;
            Some(store::Member {
                uid: uid.as_bytes().to_vec(),
                role: assignment.role,
                wave: assignment.wave,
                unchanged: assignment.unchanged,
                taken_from: assignment.taken_from.as_ref().map(|from| store::Owner {
                    family: from.0.to_string(),
                    role: from.1.to_string(),
                }),
                ..store::Member::default()
            })
        };
        let members = uids().filter_map(member).collect();
        let list = store::MemberChunk { members }.encode_to_vec();
        mirror.put(table::MEMBERS, &chunk(rollout, 0), 1, &list);
        mirror.publish();
    }

    fn status(catalog: &Catalog, uid: Uid) -> Option<&Status> {
        let at = catalog.positions.at[catalog.positions.find(uid)?];
        let (status, _) = catalog.tables[at.table as usize].class(at.slot).parts()?;
        Some(&catalog.known[status as usize].status)
    }

    #[test]
    fn every_agent_has_the_status_that_its_own_row_gives() {
        for seed in 0..30 {
            let (mut draw, index, mut catalog) = (Draw(seed), Index::default(), Catalog::default());
            let (mut mirror, kinds) = (
                index.mirror(),
                [(); 2].map(|()| arbitrary::agent(&mut draw)),
            );
            for uid in uids() {
                let agent = agent(&mut draw, &kinds).encode_to_vec();
                mirror.put(table::AGENT, uid.as_bytes(), 1, &agent);
            }
            mirror.publish();
            let mut desired = snapshot(&mut draw);
            for step in 0..12 {
                match draw.one_in(3) {
                    true => list_again(&mut mirror, &mut draw),
                    false => desired = snapshot(&mut draw),
                }
                let now_ms = NOW_MS + step * 5_000;
                catalog.refresh(&index, &desired, now_ms);
                let columns = index.read();
                for row in columns.agents() {
                    let expected = Status::of(row, &columns, &desired, now_ms);
                    assert_eq!(status(&catalog, row.uid), Some(&expected), "{seed} {step}");
                }
            }
        }
    }

    fn alike(catalog: &mut Catalog, snapshot: &Arc<Snapshot>) -> (Index, IndexMirror) {
        let index = Index::default();
        let mut mirror = index.mirror();
        for uid in uids() {
            let labels = [("host.name", uid.to_string()), ("role", "agent".into())];
            let agent = store::Agent {
                operator_labels: labels.map(|(key, value)| (key.to_owned(), value)).into(),
                link: store::Link::Connected.into(),
                last_seen_ms: uid.as_bytes()[0].into(),
                ..store::Agent::default()
            };
            mirror.put(table::AGENT, uid.as_bytes(), 1, &agent.encode_to_vec());
        }
        mirror.publish();
        catalog.refresh(&index, snapshot, NOW_MS);
        (index, mirror)
    }

    #[test]
    fn a_selector_on_host_names_costs_one_evaluation_for_each_result() {
        let (mut catalog, before) = (Catalog::default(), Arc::<Snapshot>::default());
        let (index, _) = alike(&mut catalog, &before);
        let mut family = arbitrary::family(&mut Draw(1), "web", 1);
        for role in family.revisions.values_mut().flatten() {
            role.selector = arbitrary::selector("host.name = 0*");
        }
        let after = Snapshot {
            families: vec![family].into(),
            ..Snapshot::default()
        };
        assert_eq!(catalog.reevaluate(&index, &after, NOW_MS), 2);
    }

    #[test]
    fn a_row_that_was_written_during_the_refresh_does_not_stand_for_its_peers() {
        let (mut catalog, snapshot) = (Catalog::default(), Arc::<Snapshot>::default());
        let (index, mut mirror) = alike(&mut catalog, &snapshot);
        let lost = store::Agent {
            link: store::Link::Lost.into(),
            ..store::Agent::default()
        };
        mirror.put(table::AGENT, &[1; 16], 2, &lost.encode_to_vec());
        mirror.publish();
        catalog.reevaluate(&index, &snapshot, NOW_MS);
        let is_lost = |uid: &Uid| status(&catalog, *uid).unwrap().link == store::Link::Lost;
        assert_eq!(uids().filter(is_lost).count(), 1);
    }
}
