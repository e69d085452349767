//! Simulates a quarter that ends today, and copies its evidence into a data directory.

use std::path::Path;

use node::Node;
use partition::Partition;
use partition::ledger::{entry, now_ms, put_any, table};
use prost::Message;
use proto::store::{AgentMatches, LeakBucket, LeakCheckpoint, RosterEntry, Write};
use serde_json::{Value, json};
use sim::quarter::{DAY_MS, PLANTED, Plan, live};

const DAYS: u64 = 90;
const WRITES_PER_ENTRY: usize = 200;

/// The directory has the overlay of [`sim::quarter::MANIFESTS`]. It gets the evidence of the run with planted exposures.
pub async fn run(directory: &Path, agents: usize) -> Value {
    let from_ms = now_ms() - (DAYS + 2) * DAY_MS;
    // A simulation takes over the clock of its thread.
    let runs = [false, true].map(|plants_exposures| {
        let plan = Plan {
            seed: from_ms / DAY_MS,
            agents,
            days: DAYS,
            plants_exposures,
        };
        std::thread::spawn(move || simulate(plan, from_ms))
    });
    let [(ordinary, _), (exposed, evidence)] = runs.map(|it| it.join().expect("it runs"));

    let node = Node::standalone(directory).await.expect("it opens");
    for (partition, writes) in node.hosted().into_iter().zip(evidence) {
        for part in writes.chunks(WRITES_PER_ENTRY) {
            partition
                .ledger
                .propose(entry(part.to_vec(), vec![]))
                .await
                .expect("it is stored");
        }
    }
    node.stop().await;
    json!({"ordinary": ordinary, "exposed": exposed, "planted": PLANTED})
}

/// Returns the verdict, and each partition's evidence.
fn simulate(plan: Plan, from_ms: u64) -> (Value, Vec<Vec<Write>>) {
    sim::quarter::run(plan.seed, from_ms, async |company| {
        let since_ms = Box::pin(live(company, plan)).await;
        let leaks = company.leaks(since_ms);
        let verdict = json!({
            "since_ms": since_ms,
            "until_ms": since_ms + DAYS * DAY_MS,
            "is_protected": leaks.verdict.protection() == proto::api::Protection::Protected && leaks.verdict.incomplete.is_empty(),
            "headline": leaks.verdict.headline,
            "counted": leaks.period.watched,
            "incidents": leaks.verdict.incidents.len(),
        });

        let evidence = company.partitions.iter().map(|it| {
            [
                copy::<LeakBucket>(it, table::LEAK_BUCKET),
                copy::<AgentMatches>(it, table::AGENT_MATCHES),
                copy::<RosterEntry>(it, table::ROSTER),
                copy::<LeakCheckpoint>(it, table::LEAK_CHECKPOINT),
            ]
            .concat()
        });
        (verdict, evidence.collect())
    })
}

fn copy<M: Message + Default>(partition: &Partition, table: u8) -> Vec<Write> {
    let view = partition.ledger.view().expect("it is in memory");
    let documents = view.scan::<M>(table, &[]).map(|it| it.expect("it decodes"));
    documents
        .map(|(key, _, document)| put_any(table, key, &document))
        .collect()
}
