//! Which agents a change of the desired state can affect.

use fleet::desired_state::Difference;

use crate::inventory::{Columns, Row};

/// If false, the agent's desired state and status are the same in both snapshots.
pub fn is_affected(columns: &Columns, difference: &Difference, row: &Row) -> bool {
    let ownership = row.ownership();
    let mut owners = ownership.owner.into_iter().chain(ownership.granted);
    let is_changed = |rollout: &str| {
        let member = || columns.lists.get(rollout)?.get(&row.uid);
        let lender = || member()?.taken_from.as_ref();
        difference.has_rollout(rollout) || lender().is_some_and(|it| difference.has_family(&it.0))
    };
    let rollouts = || columns.listed.get(&row.uid).into_iter().flatten();
    owners.any(|(family, _)| difference.has_family(family))
        || difference.selects(row)
        || rollouts().any(|id| is_changed(id))
}

#[cfg(test)]
mod tests {
    use fleet::desired_state::Snapshot;
    use prost::Message;
    use proto::store;
    use proto::uid::Uid;

    use super::*;
    use crate::catalog::Status;
    use crate::inventory::{Index, chunk};
    use crate::ledger::{Mirror, table};
    use crate::partition::arbitrary::{self, Draw, ID, NOW_MS, OTHER_ID};
    use crate::partition::{assignment_of, desired_of, is_due};

    /// Random agents of both families, some of them members of each family's rollout.
    fn fleet(draw: &mut Draw) -> Index {
        let index = Index::default();
        let mut mirror = index.mirror();
        let uids: Vec<Uid> = (1..=255)
            .map(|number| Uid::from_wire(&[number; 16]).unwrap())
            .collect();
        for uid in &uids {
            let agent = arbitrary::agent(draw).encode_to_vec();
            mirror.put(table::AGENT, uid.as_bytes(), 1, &agent);
        }
        for (rollout, lender) in [(ID, "db"), (OTHER_ID, "web")] {
            let member = |uid: &Uid| {
                let member = arbitrary::member(draw);
                draw.one_in(2).then(|| store::Member {
                    uid: uid.as_bytes().to_vec(),
                    role: member.role,
                    wave: member.wave,
                    taken_from: member.taken_from.map(|from| store::Owner {
                        family: lender.into(),
                        role: from.1.to_string(),
                    }),
                    ..store::Member::default()
                })
            };
            let members = uids.iter().filter_map(member).collect();
            let list = store::MemberChunk { members }.encode_to_vec();
            mirror.put(table::MEMBERS, &chunk(rollout, 0), 1, &list);
        }
        mirror.publish();
        index
    }

    #[test]
    fn an_unaffected_agent_is_the_same_in_both_snapshots() {
        let mut draw = Draw(7);
        let (mut unaffected, mut differing) = (0, 0);
        for round in 0..120 {
            let index = fleet(&mut draw);
            let (before, other) = (
                arbitrary::snapshot(&mut draw),
                arbitrary::snapshot(&mut draw),
            );
            let mut after = before.clone();
            let at = draw.below(2) as usize;
            match draw.below(8) {
                0 => drop(after.families.remove(at)),
                1 => after.pins = other.pins,
                2..5 => after.families[at].rollout = other.families[at].rollout.clone(),
                _ => after.families[at] = other.families[at].clone(),
            }
            let (difference, columns) = (Difference::between(&before, &after), index.read());
            for row in columns.rows.values() {
                let evaluate = |snapshot: &Snapshot| {
                    let assignment = assignment_of(&columns, snapshot, row.uid, row.ownership());
                    (
                        desired_of(row, assignment, snapshot),
                        Status::of(row, &columns, snapshot, NOW_MS),
                        is_due(&columns, snapshot, &Default::default(), row),
                    )
                };
                if is_affected(&columns, &difference, row) {
                    differing += u32::from(evaluate(&before) != evaluate(&after));
                } else {
                    assert_eq!(evaluate(&before), evaluate(&after), "round {round}");
                    unaffected += 1;
                }
            }
        }
        assert!(unaffected > 600, "{unaffected}");
        assert!(differing > 600, "{differing}");
    }
}
