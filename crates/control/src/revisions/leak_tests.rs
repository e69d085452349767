//! Chooses the leak tests of a revision, has them run, and turns their results into findings.

use std::collections::BTreeSet;

use futures::future::join_all;
use otelconfig::add::overlay::qualified;
use otelconfig::add::variables::{Variables, row_name};
use otelconfig::family::{ConfigMap, delivery_hash};
use otelconfig::judge::leak_test::LeakTest;
use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use primitives::selector::Selector;
use proto::api::{self, FindingKind, LeakTestResult, TestOutcome};
use proto::store;
use state::control::{Documents, config_map, overlays, variables};

use super::checks;
use crate::context::Context;
use crate::context::tester::{Collectors, LeakTester};

/// How many of the leaking fields a finding names.
const FIELDS_NAMED_MAX: usize = 3;

/// Configs of one role that are tested. Each takes a collector a few seconds.
const ROWS_TESTED_MAX: usize = 50;
/// Begins the detail of a result that a row of the variables caused.
const IN_ROW: &str = "With ";

/// For each selector, the `service.name` values of the agents that match.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Distributions(pub Vec<Selector>);

partition::client::register!(Distributions, "distributions");

impl Query for Distributions {
    type Reply = Vec<BTreeSet<String>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let names = |selector| {
            let mut names = BTreeSet::new();
            for (table, slots) in catalog.select(|_| true).matching(selector).tables() {
                if let Some(column) = table.column("service.name") {
                    for slot in slots {
                        names.insert(column.value(*slot));
                    }
                }
            }
            names.into_iter().map(str::to_owned).collect()
        };
        self.0.iter().map(names).collect()
    }
}

/// Runs the revision's own tests, its overlays' and every policy's on the config of each role. The revision need not be
/// stored. With variables, a result has the delivery hash of the config as written, and covers all rows.
pub async fn run(
    cx: &Context,
    documents: &Documents,
    revision: &store::Revision,
) -> Vec<LeakTestResult> {
    let mut runs = vec![];
    for role in &revision.roles {
        let tests = tests_of(documents, revision, &role.name);
        if !tests.is_empty() {
            runs.push(run_role(cx, revision, role, tests));
        }
    }
    join_all(runs).await.concat()
}

/// Each test with its origin.
pub(crate) fn tests_of(
    documents: &Documents,
    revision: &store::Revision,
    role: &str,
) -> Vec<(String, LeakTest)> {
    let mut all = vec![];
    let mut add = |origin: String, tests: Vec<LeakTest>| {
        all.extend(tests.into_iter().map(|test| (origin.clone(), test)));
    };
    add(
        format!("family/{}", revision.family),
        overlays::leak_tests(&revision.tests),
    );
    for (used, overlay) in documents.overlays_of(revision) {
        if !used.exempt_roles.iter().any(|it| it == role)
            && let Ok(form) = overlay.for_family(&revision.family)
        {
            add(qualified(&used.name), form.tests.clone());
        }
    }
    for (name, policy) in &documents.policies {
        add(
            format!("policy/{name}"),
            overlays::leak_tests(&policy.value.tests),
        );
    }
    all
}

async fn run_role(
    cx: &Context,
    revision: &store::Revision,
    role: &store::Role,
    tests: Vec<(String, LeakTest)>,
) -> Vec<LeakTestResult> {
    let (origins, tests): (Vec<_>, Vec<_>) = tests.into_iter().unzip();
    let config = config_map(&role.config);
    let mut runs = vec![];
    let mut missing = "The server has no collector binary";
    if let Some(tester) = &cx.tester {
        let selector = Selector::parse(&role.selector).ok();
        let selector = selector.filter(|_| tester.needs_distributions());
        let distributions = selector.map(|it| distributions(cx, it)).unwrap_or_default();
        let variables = variables::of(revision);
        let collector = state::control::collector(role);
        runs = run_rows(
            &**tester,
            (&distributions, collector.as_ref().map(|it| &it.version)),
            &config,
            variables.as_ref(),
            &tests,
        )
        .await;
        missing = "The server has no binary of the distribution that this role's agents run";
    }
    if runs.is_empty() {
        let not_tested = |test: &LeakTest| LeakTestResult {
            value: test.value.clone(),
            keeps: test.keeps,
            outcome: TestOutcome::NotTested.into(),
            detail: missing.to_owned(),
            ..LeakTestResult::default()
        };
        runs.push(tests.iter().map(not_tested).collect());
    }
    let hash = delivery_hash(&config).to_hex();
    let label = |(result, origin): (LeakTestResult, &String)| LeakTestResult {
        family: revision.family.clone(),
        role: role.name.clone(),
        origin: origin.clone(),
        delivery_hash: hash.clone(),
        ..result
    };
    let results = runs
        .into_iter()
        .flat_map(|run| run.into_iter().zip(&origins));
    results.map(label).collect()
}

/// Tests each config whose processors or pipelines differ, and keeps the worst result of each test and binary.
async fn run_rows(
    tester: &dyn LeakTester,
    collectors: Collectors<'_>,
    config: &ConfigMap,
    variables: Option<&Variables>,
    tests: &[LeakTest],
) -> Vec<Vec<LeakTestResult>> {
    let renderings = variables::pipeline_renderings(config, variables);
    let mut renderings: Vec<_> = renderings.take(ROWS_TESTED_MAX + 1).collect();
    let is_partial = renderings.len() > ROWS_TESTED_MAX;
    renderings.truncate(ROWS_TESTED_MAX);
    let runs = renderings
        .iter()
        .map(|it| tester.run(collectors, &it.config, tests));
    let rank = |result: &LeakTestResult| match result.outcome() {
        TestOutcome::Passed => 0,
        TestOutcome::Failed => 2,
        _ => 1,
    };
    let mut worst: Vec<Vec<LeakTestResult>> = vec![];
    for (rendering, mut run) in renderings.iter().zip(join_all(runs).await) {
        for result in run.iter_mut().flatten().filter(|it| rank(it) > 0) {
            if let Some(key) = &rendering.row {
                result.detail = format!("{IN_ROW}{}. {}", row_name(key), result.detail)
                    .trim_end()
                    .to_owned();
            }
        }
        if worst.is_empty() {
            worst = run;
            continue;
        }
        for (kept, result) in worst.iter_mut().flatten().zip(run.into_iter().flatten()) {
            if rank(&result) > rank(kept) {
                *kept = result;
            }
        }
    }
    for result in worst
        .iter_mut()
        .flatten()
        .filter(|it| is_partial && rank(it) == 0)
    {
        result.set_outcome(TestOutcome::Inconclusive);
        result.detail = format!(
            "It passed for the first {ROWS_TESTED_MAX} rows whose processors differ: run `muster test` for the others"
        );
    }
    worst
}

fn distributions(cx: &Context, selector: Selector) -> BTreeSet<String> {
    let replies = partition::runtime::block_in_place(|| cx.gather(&Distributions(vec![selector])));
    replies.flatten().flatten().collect()
}

/// A failure is an error, unless the test is of a policy that only warns this family. Anything else but a pass is a warning.
pub fn findings(documents: &Documents, results: &[LeakTestResult]) -> Vec<api::Finding> {
    let mut findings = vec![];
    for result in results {
        let LeakTestResult {
            origin,
            role,
            detail,
            ..
        } = result;
        let policy = origin
            .strip_prefix("policy/")
            .and_then(|it| documents.policies.get(it));
        let policy =
            policy.map(|it| overlays::fleet_policy(&it.value).for_family(&result.family, now_ms()));
        let finding = match result.outcome() {
            TestOutcome::Failed if policy.is_some_and(|it| !it.enforced) => {
                checks::warning(FindingKind::LeakTest, role, failure(result))
            }
            TestOutcome::Failed => checks::error(FindingKind::LeakTest, role, failure(result)),
            TestOutcome::Inconclusive => checks::warning(
                FindingKind::LeakTest,
                role,
                format!("the leak test of {origin} is inconclusive. {detail}"),
            ),
            TestOutcome::Passed | TestOutcome::NotTested | TestOutcome::Unspecified => continue,
        };
        findings.push(finding);
    }
    if results
        .iter()
        .any(|it| it.outcome() == TestOutcome::NotTested)
    {
        let message = "not tested for leaks: start the server with --otelcol for the collector that the agents run, or \
                       run `muster test`";
        findings.push(checks::note(FindingKind::LeakTest, message.to_owned()));
    }
    findings
}

fn failure(result: &LeakTestResult) -> String {
    let LeakTestResult { origin, value, .. } = result;
    let mut message = format!("the leak test of {origin} failed");
    if let Some(api::Leak { exporter, fields }) = result.leaks.first() {
        let (named, others) = fields.split_at(fields.len().min(FIELDS_NAMED_MAX));
        let verb = if result.keeps {
            "is changed before"
        } else {
            "reaches"
        };
        message += &format!(
            ": {value:?} {verb} exporter {exporter} in {}",
            named.join(", ")
        );
        if !others.is_empty() {
            message += &format!(" and {} more", others.len());
        }
    }
    if result.detail.starts_with(IN_ROW) {
        message += &format!(". {}", result.detail);
    }
    message
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;

    use std::sync::Arc;

    use state::control::Doc;

    use super::*;

    /// Finds a leak in every config.
    struct Leaky;

    impl LeakTester for Leaky {
        fn needs_distributions(&self) -> bool {
            true
        }

        fn run<'a>(
            &'a self,
            _: Collectors<'a>,
            _: &'a ConfigMap,
            tests: &'a [LeakTest],
        ) -> BoxFuture<'a, Vec<Vec<LeakTestResult>>> {
            let failed = |test: &LeakTest| LeakTestResult {
                value: test.value.clone(),
                keeps: test.keeps,
                outcome: TestOutcome::Failed.into(),
                leaks: vec![api::Leak {
                    exporter: "otlp".into(),
                    fields: ["a", "b", "c", "d"].map(String::from).into(),
                }],
                ..LeakTestResult::default()
            };
            Box::pin(async move { vec![tests.iter().map(failed).collect()] })
        }
    }

    /// A family with an overlay from which its gateway is exempt, under a policy in `warn` mode.
    fn fleet() -> (Documents, store::Revision) {
        let tests = |value: &str| {
            vec![store::LeakTest {
                never_exports: value.into(),
                ..Default::default()
            }]
        };
        let mut documents = Documents::default();
        let value = store::Revision {
            family: "overlay/mask".into(),
            overlay: Some(Default::default()),
            tests: tests("email"),
            ..Default::default()
        };
        documents.revisions.insert(
            ("overlay/mask".into(), 2),
            Doc {
                version: 1,
                value: value.into(),
            },
        );
        let value = store::FleetPolicy {
            tests: tests("card"),
            ..Default::default()
        };
        documents.policies.insert(
            "pci".into(),
            Doc {
                version: 1,
                value: value.into(),
            },
        );
        let role = |name: &str| store::Role {
            name: name.into(),
            selector: format!("role = {name}"),
            ..Default::default()
        };
        let used = store::OverlayUse {
            name: "mask".into(),
            version: 2,
            exempt_roles: vec!["gateway".into()],
        };
        let revision = store::Revision {
            family: "web".into(),
            roles: vec![role("agent"), role("gateway")],
            tests: tests("token"),
            composition: Some(store::Composition {
                overlays: vec![used],
                ..Default::default()
            }),
            ..Default::default()
        };
        (documents, revision)
    }

    #[tokio::test]
    async fn a_failure_is_an_error_unless_its_policy_only_warns() {
        let (documents, revision) = fleet();
        let cx = Context::in_memory()
            .await
            .with_tester(Some(Arc::new(Leaky)));
        let results = run(&cx, &documents, &revision).await;
        let findings = findings(&documents, &results);
        let line = |(it, finding): (&LeakTestResult, _)| {
            format!(
                "{} {} {} {}",
                it.role,
                it.origin,
                it.value,
                checks::is_error(finding)
            )
        };
        assert_eq!(
            results.iter().zip(&findings).map(line).collect::<Vec<_>>(),
            [
                "agent family/web token true",
                "agent overlay/mask email true",
                "agent policy/pci card false",
                "gateway family/web token true",
                "gateway policy/pci card false",
            ]
        );
        assert_eq!(
            findings[1].message,
            "the leak test of overlay/mask failed: \"email\" reaches exporter otlp in a, b, c and 1 more"
        );
    }

    #[tokio::test]
    async fn without_a_binary_there_is_one_warning() {
        let (documents, revision) = fleet();
        let results = run(&Context::in_memory().await, &documents, &revision).await;
        let outcomes: Vec<_> = results.iter().map(LeakTestResult::outcome).collect();
        assert_eq!(outcomes, [TestOutcome::NotTested; 5]);
        let findings = findings(&documents, &results);
        assert_eq!(
            findings.iter().map(checks::is_error).collect::<Vec<_>>(),
            [false]
        );
    }
}
