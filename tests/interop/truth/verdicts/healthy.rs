//! Everyday churn raises no alarm.
//!
//! The test takes about seven minutes, with the shipped overlay and the default intervals. Its period has 30 replaced
//! pods (managed, adopted with `--safe-start`, and rendered), a 10 s job, a team's rollout and a graceful restart of
//! Muster. No address may arrive, and `muster leaks` must say "Protected" with exit code 0 and no warning. The test
//! prints the verdict and its gaps.

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::cli::Output;

use super::company::{Company, Kind, Pod, start};
use crate::fleet::arrives;
use crate::peers::source;
use crate::truth::configs::FAMILY;
use crate::truth::protection::{self, PROTECTED, integer, items};

/// Each has two pods at a time.
const WORKLOADS: [(&str, Kind); 3] = [
    ("managed", Kind::Managed),
    ("adopted", Kind::Safe),
    ("rendered", Kind::Rendered),
];
const REPLACED: usize = 30;
const JOB: Duration = Duration::from_secs(10);
const OUTAGE: Duration = Duration::from_secs(5);
/// Between two replacements.
const PAUSE: Duration = Duration::from_secs(2);

fn nth_pod(company: &Company, n: usize) -> Pod {
    let (workload, kind) = WORKLOADS[n % WORKLOADS.len()];
    company.pod(&format!("{workload}-{n:02}"), kind)
}

/// Returns the pod of `FAMILY`, which stays, and those of the workloads, oldest first.
fn deploy(company: &Company) -> (Pod, Vec<Pod>) {
    let lasting = company.pod(FAMILY, Kind::Managed);
    let mut pods = Vec::from_iter((0..3).map(|n| nth_pod(company, n)));
    for pod in pods.iter().chain([&lasting]) {
        arrives(&company.site.cli, &pod.name);
    }
    let families = [
        (FAMILY, 1, "merge"),
        ("managed", 2, "merge"),
        ("adopted", 3, "replace"),
    ];
    let rollouts = families.map(|(name, precedence, local)| {
        company.apply(name, precedence, &company.config(0), local);
        start(&company.team, name)
    });
    for id in rollouts {
        company.until(&id, "completed");
    }
    pods.extend((3..6).map(|n| nth_pod(company, n)));
    pods.iter().for_each(|pod| company.until_masked(pod));
    (lasting, pods)
}

fn arrivals(company: &Company, period_ms: Range<u64>) -> usize {
    let streams = company.ledger.streams();
    let times = streams
        .iter()
        .flat_map(|it| &it.records)
        .flat_map(|it| &it.arrivals);
    times
        .filter(|at| period_ms.contains(&company.ledger.unix_ms(**at)))
        .count()
}

fn assert_green(leaks: &Value, output: &Output) {
    let verdict = &leaks["verdict"];
    assert_eq!(verdict["protection"], PROTECTED, "{verdict:#}");
    assert_eq!(items(&verdict["exposedStarts"]).count(), 0, "{verdict:#}");
    let shown = format!("{}{}", output.stdout, output.stderr);
    assert!(
        output.code == 0
            && shown.contains("Protected")
            && !shown.to_lowercase().contains("warning"),
        "{output:#?}"
    );
}

#[test]
fn a_healthy_fleet_is_green_at_the_default_intervals() {
    let shipped = source().join("../../deploy/overlays/personal-data.yaml");
    let mut company = Company::start(&std::fs::read_to_string(shipped).unwrap());
    let (_lasting, mut pods) = deploy(&company);
    let since_ms = company.next_second();
    sleep(PAUSE);

    company.apply(FAMILY, 1, &company.config(1), "merge");
    let rollout = start(&company.team, FAMILY);
    let job = company.pod("job", Kind::Rendered);
    company.until_masked(&job);
    sleep(JOB);
    job.delete();
    let running = pods.len();
    for n in 0..REPLACED {
        if n == REPLACED - running {
            company.until(&rollout, "completed");
            company.log("Muster restarts");
            company.site.server.stop();
            sleep(OUTAGE);
            company.site.server.again();
            pods.iter()
                .for_each(|pod| arrives(&company.site.cli, &pod.name));
        }
        let successor = nth_pod(&company, running + n);
        company.until_masked(&successor);
        pods.push(successor);
        pods.remove(0).delete();
        sleep(PAUSE);
    }

    let until_ms = company.next_second();
    let (leaks, output) = company.period(since_ms, until_ms, &[]);
    assert_eq!(company.ledger.exposures().first(), None);
    println!(
        "{} records arrived in the period",
        arrivals(&company, since_ms..until_ms)
    );
    assert_green(&leaks, &output);
    assert_eq!(leaks["verdict"]["tolerance"], "0.1%");
    assert_eq!(
        integer(&leaks["verdict"]["collectors"]),
        company.ledger.streams().len() as u64
    );
    let file = company.site.file("certificate.json", "");
    let (leaks, signed) = company.period(since_ms, until_ms, &["--certificate", &file]);
    assert_green(&leaks, &signed);
    let recent = protection::statement(&company.site, &json!({}));
    assert_green(&recent, &company.site.cli.run(&["leaks"]));
}
