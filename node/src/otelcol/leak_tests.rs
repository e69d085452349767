//! Runs leak tests with this server's collectors, and remembers the results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use control::leak_tests::LeakTester;
use fleet::digest::Digest;
use fleet::family::ConfigMap;
use fleet::leak_test::LeakTest;
use futures::future::BoxFuture;
use leaktest::Rig;
use prost::Message;
use proto::api::LeakTestResult;
use tokio::sync::Mutex;

use super::{Binary, Otelcol};

/// Room for some ten thousand passed tests.
const CACHE_BYTES_MAX: usize = 4 << 20;

pub struct Tester {
    /// Its concurrency limit is separate from validation's, so that a large preview does not hold up an apply.
    otelcol: Otelcol,
    cache: Mutex<Cache>,
}

/// Results by binary, rig and tests. The oldest are evicted first.
#[derive(Default)]
struct Cache {
    results: BTreeMap<Digest, Vec<LeakTestResult>>,
    /// Keys with the size of their results.
    order: VecDeque<(Digest, usize)>,
    bytes: usize,
}

impl Tester {
    /// `None` without binaries.
    pub fn of(binaries: &[Binary]) -> Option<Arc<dyn LeakTester>> {
        let tester = Tester {
            otelcol: Otelcol::new(binaries.to_vec()),
            cache: Mutex::default(),
        };
        (!binaries.is_empty()).then(|| Arc::new(tester) as _)
    }

    async fn test(
        &self,
        binary: &Binary,
        config: &ConfigMap,
        tests: &[LeakTest],
    ) -> Result<Vec<LeakTestResult>, String> {
        let rig = Rig::of(config)?;
        let collector = self.otelcol.collector(&binary.path).await;
        let collector = collector.map_err(|error| format!("{binary} does not start: {error}"))?;
        // Keyed by the rig, so that families which differ only in receivers' and exporters' settings share one run.
        let inputs = format!("{:?}", (&collector.identity, &rig, tests));
        let key = Digest::of("leak test cache", &[inputs.as_bytes()]);
        if let Some(results) = self.cached(&key).await {
            return Ok(results);
        }
        let _permit = self.otelcol.turns.acquire().await;
        // The same run may have finished during the wait.
        if let Some(results) = self.cached(&key).await {
            return Ok(results);
        }
        let run = leaktest::run(&collector, &rig, tests).await;
        if run.is_repeatable {
            self.cache.lock().await.insert(key, run.results.clone());
        }
        Ok(run.results)
    }

    async fn cached(&self, key: &Digest) -> Option<Vec<LeakTestResult>> {
        self.cache.lock().await.results.get(key).cloned()
    }
}

impl LeakTester for Tester {
    fn needs_distributions(&self) -> bool {
        self.otelcol
            .binaries
            .iter()
            .any(|it| it.distribution.is_some())
    }

    fn run<'a>(
        &'a self,
        distributions: &'a BTreeSet<String>,
        config: &'a ConfigMap,
        tests: &'a [LeakTest],
    ) -> BoxFuture<'a, Vec<Vec<LeakTestResult>>> {
        Box::pin(async move {
            let mut runs = vec![];
            for binary in self.otelcol.of(distributions) {
                let results = self.test(binary, config, tests).await;
                runs.push(results.unwrap_or_else(|why| leaktest::inconclusive(tests, &why)));
            }
            runs
        })
    }
}

impl Cache {
    fn insert(&mut self, key: Digest, results: Vec<LeakTestResult>) {
        let bytes = results.iter().map(Message::encoded_len).sum();
        if self.results.insert(key, results).is_none() {
            self.order.push_back((key, bytes));
            self.bytes += bytes;
        }
        while self.bytes > CACHE_BYTES_MAX
            && let Some((oldest, bytes)) = self.order.pop_front()
        {
            self.results.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_evicts_the_oldest_results() {
        let mut cache = Cache::default();
        let key = |n: u8| Digest::of("test", &[&[n]]);
        for n in [0, 1, 1, 2] {
            let detail = "x".repeat(CACHE_BYTES_MAX / 3);
            cache.insert(
                key(n),
                vec![LeakTestResult {
                    detail,
                    ..Default::default()
                }],
            );
        }
        let kept = [0, 1, 2].map(|n| cache.results.contains_key(&key(n)));
        assert_eq!(kept, [false, true, true]);
    }
}
