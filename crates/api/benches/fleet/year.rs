//! Fills a data directory with a year of evidence, as the recorders would have left it.
//!
//! Every family has agents in every partition. In each, it starts a pod every six hours, and leaks once in 100 days.

use std::collections::BTreeSet;
use std::path::Path;

use fleet::usage::counts::{Matches, Subject};
use node::Node;
use otelconfig::add::sensitive::gap::Gap;
use partition::Partition;
use partition::ledger::{entry, now_ms, put_any, table};
use proto::store::{
    AgentMatches, LeakCheckpoint, LeakRecording, LeakRow, LeakRowKind, MatchSpan, Write,
};
use proto::uid::Uid;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use state::leaks::buckets::Bucket;
use state::leaks::{CHECKPOINT_KEY, DAY_S, counts, matches, rows};

const OVERLAY: &str = "pii";
const YEAR_S: u64 = 365 * DAY_S;
/// Of one family in one partition.
const AGENTS: u64 = 12;

struct Year {
    random: StdRng,
    families: usize,
    counter: u32,
    now_s: u64,
    /// Of the buckets of the last five minutes.
    recent_bytes: usize,
}

/// The directory has version 1 of the overlay `pii`, which has not been rolled out.
pub async fn run(directory: &Path, families: usize) -> serde_json::Value {
    let node = Node::standalone(directory).await.expect("it opens");
    let overlay = node.control.read().overlay(OVERLAY, 1);
    let counter = overlay
        .and_then(|it| it.sensitive)
        .expect("it counts")
        .counter;
    let mut year = Year {
        random: StdRng::seed_from_u64(1),
        families,
        counter,
        now_s: now_ms() / 1000,
        recent_bytes: 0,
    };
    let mut leaked = 0;
    for partition in node.hosted() {
        leaked += year.fill(&partition).await;
    }
    node.stop().await;
    serde_json::json!({"leaked": leaked, "bytes_per_minute": year.recent_bytes / 5})
}

async fn store(partition: &Partition, writes: Vec<Write>) {
    partition
        .ledger
        .propose(entry(writes, vec![]))
        .await
        .expect("it is stored");
}

impl Year {
    /// Returns the number of leaked records.
    async fn fill(&mut self, partition: &Partition) -> usize {
        let (now_s, first_s) = (self.now_s, self.now_s - YEAR_S);
        let leaks = Vec::from_iter((0..self.families * 365 / 100).map(|_| self.leak()));
        store(partition, leaks.iter().map(|it| self.agent(it)).collect()).await;
        let seconds = (first_s..now_s).step_by(600).chain(now_s - DAY_S..now_s);
        let kept = seconds
            .flat_map(Bucket::around)
            .filter(|it| it.end_s() <= now_s && !it.has_expired(now_s, 0));
        // A fleet of this size commits every ten seconds.
        for bucket in BTreeSet::from_iter(kept.filter(|it| it.start_s % 10 == 0)) {
            let mut all = Vec::from_iter((0..self.families).flat_map(|it| self.rows(it, bucket)));
            all.extend(
                leaks
                    .iter()
                    .filter(|it| (bucket.start_s..bucket.end_s()).contains(&it.to_s))
                    .cloned(),
            );
            let packed = rows::pack(all, bucket.start_s).expect("it is compressed");
            if bucket.start_s + 300 >= now_s {
                self.recent_bytes += packed.zstd.len();
            }
            store(
                partition,
                vec![put_any(table::LEAK_BUCKET, bucket.key(OVERLAY), &packed)],
            )
            .await;
        }
        let recording = LeakRecording {
            first_s,
            complete_s: now_s,
            ..Default::default()
        };
        let checkpoint = LeakCheckpoint {
            through_s: now_s,
            kept_from_s: 0,
            overlays: [(OVERLAY.to_owned(), recording)].into(),
        };
        store(
            partition,
            vec![put_any(table::LEAK_CHECKPOINT, CHECKPOINT_KEY, &checkpoint)],
        )
        .await;
        leaks.len()
    }

    fn row(&self, family: usize, kind: LeakRowKind, [from_s, to_s]: [u64; 2]) -> LeakRow {
        let (team, family) = (format!("team-{}", family / 5), format!("family-{family}"));
        LeakRow {
            family,
            team,
            counter: self.counter,
            kind: kind.into(),
            from_s,
            to_s,
            ..LeakRow::default()
        }
    }

    fn rows(&mut self, family: usize, bucket: Bucket) -> impl Iterator<Item = LeakRow> + use<> {
        let (seconds, random) = (bucket.length_s().max(10), &mut self.random);
        let [spans, points, logs] =
            [(); 3].map(|()| random.random_range(0..400 * AGENTS * seconds));
        let [early, late, noise, wait, first, last] =
            [10, 5, 1000, 6 * 3_600, bucket.length_s(), bucket.length_s()]
                .map(|it| random.random_range(0..it));
        let clean = self.row(
            family,
            LeakRowKind::Clean,
            [bucket.start_s - 60 - early, bucket.end_s() - late],
        );
        let gap = self.row(
            family,
            LeakRowKind::Gap,
            [first.min(last), first.max(last) + 1].map(|it| bucket.start_s + it),
        );
        let gap = LeakRow {
            gap: Gap::Starting as u32,
            counter: 0,
            agent_ms: 2_000 + noise + seconds / 10,
            ..gap
        };
        let clean = LeakRow {
            spans,
            points,
            logs,
            agent_ms: AGENTS * seconds * 1000 - noise,
            ..clean
        };
        [clean].into_iter().chain((wait < seconds).then_some(gap))
    }

    fn leak(&mut self) -> LeakRow {
        let (family, age_s) = (
            self.random.random_range(0..self.families),
            self.random.random_range(DAY_S..YEAR_S - DAY_S),
        );
        let counts = [Subject::Any, Subject::Pattern(0)].map(|subject| {
            counts::to_store(&Matches {
                signal: 2,
                subject,
                records: 1,
            })
        });
        let row = self.row(
            family,
            LeakRowKind::Leaked,
            [self.now_s - age_s - 60, self.now_s - age_s],
        );
        LeakRow {
            logs: 1_000,
            counts: counts.into(),
            ..row
        }
    }

    fn agent(&mut self, leak: &LeakRow) -> Write {
        let uid = Uid::from_wire(&self.random.random::<[u8; 16]>()).expect("it has 16 bytes");
        let LeakRow {
            family,
            team,
            counter,
            from_s,
            to_s,
            counts,
            logs: examined,
            ..
        } = leak.clone();
        let name = format!("{family}-{:x}", self.random.random::<u32>());
        let span = MatchSpan {
            family,
            team,
            counter,
            from_s,
            to_s,
            examined,
            totals: counts.clone(),
            counts,
            ..Default::default()
        };
        put_any(
            table::AGENT_MATCHES,
            matches::key(to_s, uid),
            &AgentMatches {
                gaps: vec![],
                listed_as: vec![name.clone()],
                name,
                spans: vec![span],
            },
        )
    }
}
