//! The server's collector binaries, which run leak tests.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use otelconfig::family::ConfigMap;
use otelconfig::judge::leak_test::LeakTest;
use primitives::selector::Version;
use proto::api::LeakTestResult;

/// The distributions that a role's agents run, and the version that the role names.
pub type Collectors<'a> = (&'a BTreeSet<String>, Option<&'a Version>);

/// Runs leak tests on collector binaries.
pub trait LeakTester: Send + Sync {
    /// Whether the choice of binaries depends on the distributions that agents run.
    fn needs_distributions(&self) -> bool;

    /// For each binary that stands for one of the distributions, the results in the order of `tests`.
    fn run<'a>(
        &'a self,
        collectors: Collectors<'a>,
        config: &'a ConfigMap,
        tests: &'a [LeakTest],
    ) -> BoxFuture<'a, Vec<Vec<LeakTestResult>>>;
}
