//! Removes buckets that longer ones have replaced, and evidence beyond the retention.

use partition::Partition;
use partition::ledger::{Fatal, View, delete_any, table};
use proto::store::{LeakCheckpoint, RosterEntry, Write};
use state::leaks::buckets::Bucket;
use state::leaks::{DAY_S, matches, roster};

const PAUSE_S: u64 = 600;
/// In one entry, about 400 KiB.
const REMOVED_MAX: usize = 10_000;
/// Entries of the rosters that no longer have an agent.
const DEPARTED_MAX: usize = 50_000;

/// Returns the deletes, and when to look again.
pub(super) fn removals(
    partition: &Partition,
    checkpoint: &mut LeakCheckpoint,
    now_s: u64,
) -> Result<(Vec<Write>, u64), Fatal> {
    let cutoff_s = now_s.saturating_sub(partition.retention().evidence.as_secs());
    let kept_from_s = checkpoint.kept_from_s.max(cutoff_s - cutoff_s % DAY_S);
    checkpoint.kept_from_s = kept_from_s;
    let (view, mut writes) = (partition.ledger.view()?, vec![]);
    let mut remove_while = |table, prefix: &[u8], has_expired: &dyn Fn(&[u8]) -> bool| {
        for document in view
            .scan::<()>(table, prefix)
            .take(REMOVED_MAX - writes.len())
        {
            match document?.0 {
                key if has_expired(&key) => writes.push(delete_any(table, key)),
                _ => break,
            }
        }
        Ok::<_, Fatal>(())
    };
    for prefix in Bucket::prefixes() {
        remove_while(table::LEAK_BUCKET, &prefix, &|key| {
            Bucket::of_key(key).is_some_and(|it| it.has_expired(now_s, kept_from_s))
        })?;
    }
    remove_while(table::AGENT_MATCHES, &[], &|key| {
        matches::of_key(key).is_some_and(|(day_s, _)| day_s < kept_from_s)
    })?;
    let departed = departed(&view, checkpoint)?;
    writes.extend(departed.into_iter().take(REMOVED_MAX - writes.len()));

    let pause_s = if writes.len() == REMOVED_MAX {
        0
    } else {
        PAUSE_S
    };
    Ok((writes, now_s + pause_s))
}

/// Removes the rosters' entries that ended before the retention, and beyond the limit those that lasted shortest.
fn departed(view: &View, checkpoint: &mut LeakCheckpoint) -> Result<Vec<Write>, Fatal> {
    let mut writes = vec![];
    let mut kept = vec![];
    for stored in view.scan::<RosterEntry>(table::ROSTER, &[]) {
        let (key, _, entry) = stored?;
        let ended = checkpoint
            .overlays
            .get(&entry.overlay)
            .filter(|it| it.ended);
        let end_s = roster::end_s(&entry).min(ended.map_or(roster::OPEN, |it| it.complete_s));
        if end_s < checkpoint.kept_from_s {
            writes.push(delete_any(table::ROSTER, key));
        } else if roster::end_s(&entry) != roster::OPEN {
            kept.push(entry);
        }
    }

    let excess = kept.len().saturating_sub(DEPARTED_MAX);
    kept.sort_by_cached_key(|it| {
        roster::stays(it)
            .map(|[from_s, to_s]| to_s - from_s)
            .sum::<u64>()
    });
    for entry in &kept[..excess] {
        writes.push(delete_any(table::ROSTER, roster::key(entry)));
        if let Some(recording) = checkpoint.overlays.get_mut(&entry.overlay) {
            recording.roster_from_s = recording.roster_from_s.max(roster::end_s(entry));
        }
    }
    Ok(writes)
}

#[cfg(test)]
mod tests {
    use partition::ledger::{entry, put_any};
    use proto::uid::Uid;

    use super::*;

    #[tokio::test]
    async fn days_and_matches_stay_for_the_retention_and_shorter_buckets_do_not() {
        let (partition, now_s) = (partition::testing::leader().await, 20_000 * DAY_S + 5);
        let documents = |days: u64| {
            let at_s = now_s - days * DAY_S;
            let [hour, day] =
                [4, 6].map(|level| Bucket::around(at_s).nth(level).unwrap().key("pii"));
            let agent = matches::key(at_s, Uid::from_wire(&[1; 16]).unwrap());
            [
                (table::LEAK_BUCKET, hour),
                (table::LEAK_BUCKET, day),
                (table::AGENT_MATCHES, agent),
            ]
        };
        let all = [401, 400, 31].map(documents).concat();
        let writes = all
            .iter()
            .map(|(table, key)| put_any(*table, key.clone(), &()));
        partition
            .ledger
            .propose(entry(writes.collect(), vec![]))
            .await
            .unwrap();
        let mut checkpoint = LeakCheckpoint::default();
        let (removed, _) = removals(&partition, &mut checkpoint, now_s).unwrap();
        assert_eq!(
            removed,
            [0, 3, 1, 2].map(|at| delete_any(all[at].0, all[at].1.clone()))
        );
        assert_eq!(checkpoint.kept_from_s, 19_600 * DAY_S);
    }
}
