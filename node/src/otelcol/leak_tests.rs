//! Runs leak tests with this server's collectors, and remembers the results.

use std::sync::Arc;

use control::context::tester::{Collectors, LeakTester};
use futures::future::BoxFuture;
use leaktest::Rig;
use otelconfig::family::ConfigMap;
use otelconfig::judge::leak_test::LeakTest;
use primitives::digest::Digest;
use primitives::memo::Memo;
use prost::Message;
use proto::api::LeakTestResult;

use super::{Binary, CACHED_BYTES_MAX, Otelcol};

pub struct Tester {
    /// Its concurrency limit is separate from validation's, so that a large preview does not hold up an apply.
    otelcol: Otelcol,
    /// Results by binary, rig and tests.
    cache: Memo<Vec<LeakTestResult>>,
}

impl Tester {
    /// `None` without binaries.
    pub fn of(binaries: &[Binary], candidates: &[Binary]) -> Option<Arc<dyn LeakTester>> {
        let tester = Tester {
            otelcol: Otelcol::new(binaries.to_vec(), candidates.to_vec()),
            cache: Memo::new(CACHED_BYTES_MAX),
        };
        (!tester.otelcol.is_empty()).then(|| Arc::new(tester) as _)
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
        if let Some(results) = self.cache.get(&key) {
            return Ok(results);
        }
        let _turn = self.otelcol.turn().await;
        // The same run may have finished during the wait.
        if let Some(results) = self.cache.get(&key) {
            return Ok(results);
        }
        super::runs::charge()?;
        let run = leaktest::run(&collector, &rig, tests).await;
        if run.is_repeatable {
            let bytes = run.results.iter().map(Message::encoded_len).sum();
            self.cache.insert(key, bytes, run.results.clone());
        }
        Ok(run.results)
    }
}

impl LeakTester for Tester {
    fn needs_distributions(&self) -> bool {
        let mut all = self.otelcol.binaries.iter().chain(&self.otelcol.candidates);
        all.any(|it| it.distribution.is_some())
    }

    fn run<'a>(
        &'a self,
        (distributions, version): Collectors<'a>,
        config: &'a ConfigMap,
        tests: &'a [LeakTest],
    ) -> BoxFuture<'a, Vec<Vec<LeakTestResult>>> {
        Box::pin(async move {
            let mut binaries: Vec<Binary> = self
                .otelcol
                .of(distributions)
                .into_iter()
                .cloned()
                .collect();
            // The others stay, since agents that cannot be upgraded get the config too.
            if let Some(version) = version {
                for binary in self.otelcol.versions().await.of(version, distributions) {
                    binaries.extend((!binaries.contains(binary)).then(|| binary.clone()));
                }
            }
            let mut runs = vec![];
            for binary in &binaries {
                let results = self.test(binary, config, tests).await;
                runs.push(results.unwrap_or_else(|why| leaktest::inconclusive(tests, &why)));
            }
            runs
        })
    }
}
