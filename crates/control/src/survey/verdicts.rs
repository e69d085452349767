//! Judges each distinct config once, and remembers the verdicts.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use otelconfig::add::overlay::Overlay;
use otelconfig::judge::gaps::{Demand, Verdict};
use otelconfig::value::Value;
use partition::Partition;
use partition::client::configs;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::uid::Uid;
use state::inventory::{Columns, Row};

const CACHED_BYTES_MAX: usize = 64 << 20;
/// The memory of a cache entry without its verdicts.
const ENTRY_BYTES: usize = 128;
/// The memory of a cached verdict or sentence, without its text.
const OVERHEAD_BYTES: usize = 64;
/// Agents can report new configs while a scan reads the known ones. After this many rounds, those count as unknown.
const ROUNDS_MAX: usize = 3;

/// Keyed by the demands and the config's content, so every partition of a process can share it.
static CACHE: Memo<Arc<[Verdict]>> = Memo::new(CACHED_BYTES_MAX);

type Judging<'a> = Box<dyn Fn(&Value) -> Verdict + 'a>;

/// Judges configs by a list of demands.
pub(crate) struct Judge<'a> {
    demands: Vec<&'a Demand>,
    digest: Digest,
    /// Prepared on the first cache miss.
    prepared: OnceLock<Vec<Judging<'a>>>,
}

/// The verdicts on the effective configs of one partition.
pub(crate) struct Verdicts {
    by_config: BTreeMap<Arc<str>, Arc<[Verdict]>>,
    unreported: Arc<[Verdict]>,
}

impl Verdicts {
    /// One for each demand.
    pub(crate) fn of(&self, row: &Row) -> &[Verdict] {
        self.by_config
            .get(&row.effective)
            .unwrap_or(&self.unreported)
    }
}

/// What verdicts depend on. That is not an overlay's version number or exceptions, so a new exception parses no config again.
///
/// An overlay's config is replaced by its digest, because escaping it for `Debug` would take a millisecond.
fn essence(demand: &Demand) -> Demand {
    let reduce = |overlay: &mut Overlay| {
        overlay.exceptions.clear();
        overlay.config = Digest::of("muster.demand.v1", &[overlay.config.as_bytes()]).to_hex();
    };

    let mut demand = demand.clone();
    match &mut demand {
        Demand::Counter(overlay) => reduce(overlay),
        Demand::Overlay(versions) => {
            for version in versions.iter_mut() {
                reduce(&mut version.overlay);
                version.number = 0;
                version.overlay.tolerance_ppm = 0;
                version.overlay.may_drop.clear();
            }
            versions.dedup_by(|a, b| a.overlay == b.overlay);
        }
        _ => {}
    }
    demand
}

impl<'a> Judge<'a> {
    pub(crate) fn new(demands: Vec<&'a Demand>) -> Self {
        let text = format!("{:?}", Vec::from_iter(demands.iter().map(|it| essence(it))));
        Judge::with_digest(demands, Digest::of("muster.demands.v1", &[text.as_bytes()]))
    }

    pub(crate) fn digest(&self) -> Digest {
        self.digest
    }

    /// Saves hashing the demands again. `digest` is that of an earlier judge of the same ones.
    pub(crate) fn with_digest(demands: Vec<&'a Demand>, digest: Digest) -> Self {
        Judge {
            digest,
            demands,
            prepared: OnceLock::new(),
        }
    }

    /// `key` identifies the content that `read` returns. Hold no lock, since this can parse a config.
    pub(crate) fn config<V: Borrow<Value>>(
        &self,
        key: &Arc<str>,
        read: impl FnOnce() -> Option<V>,
    ) -> Option<Arc<[Verdict]>> {
        let key = Digest::of(
            "muster.verdicts.v1",
            &[self.digest.as_bytes(), key.as_bytes()],
        );
        if let Some(cached) = CACHE.get(&key) {
            return Some(cached);
        }

        let config = read()?;
        let prepare = |demand: &&'a Demand| {
            Box::new(demand.judge(|text| proto::yaml::parse(text).ok())) as Judging<'a>
        };
        let prepared = self
            .prepared
            .get_or_init(|| self.demands.iter().map(prepare).collect());
        let verdicts: Arc<[Verdict]> = prepared
            .iter()
            .map(|judge| judge(config.borrow()))
            .collect();

        let bytes = ENTRY_BYTES + verdicts.iter().map(size).sum::<usize>();
        CACHE.insert(key, bytes, verdicts.clone());
        Some(verdicts)
    }

    /// Calls `read` with the rows and the verdicts for all `wanted` ones. Configs are parsed while the rows are unlocked.
    pub(crate) fn scan<T>(
        &self,
        partition: &Partition,
        wanted: impl Fn(&Row) -> bool,
        read: impl FnOnce(&Columns, &Verdicts) -> T,
    ) -> T {
        let mut verdicts = Verdicts {
            by_config: BTreeMap::new(),
            unreported: vec![Verdict::unreported(); self.demands.len()].into(),
        };
        let rounds = if self.demands.is_empty() {
            0
        } else {
            ROUNDS_MAX
        };
        for _ in 0..rounds {
            let columns = partition.index().read();
            let mut unread: BTreeMap<&Arc<str>, Uid> = BTreeMap::new();
            for row in columns.agents().filter(|row| !row.effective.is_empty()) {
                let key = &row.effective;
                if !verdicts.by_config.contains_key(key) && !unread.contains_key(key) && wanted(row)
                {
                    unread.insert(key, row.uid);
                }
            }
            if unread.is_empty() {
                return read(&columns, &verdicts);
            }
            let unread: Vec<_> = unread
                .into_iter()
                .map(|(key, uid)| (key.clone(), uid))
                .collect();
            drop(columns);
            for (key, example) in unread {
                let mut has_changed = false;
                let judged = self.config(&key, || {
                    let parsed = configs::parsed(partition, &key, example);
                    has_changed = parsed.is_none();
                    parsed?.config
                });
                if !has_changed {
                    let judged = judged.unwrap_or_else(|| verdicts.unreported.clone());
                    verdicts.by_config.insert(key, judged);
                }
            }
        }
        read(&partition.index().read(), &verdicts)
    }
}

fn size(verdict: &Verdict) -> usize {
    let further = verdict.breaches().iter().skip(1).map(String::as_str);
    further
        .chain([verdict.detail()])
        .map(|it| OVERHEAD_BYTES + it.len())
        .sum()
}
