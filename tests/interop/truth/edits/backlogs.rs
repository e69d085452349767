//! With `durability`, an agent's backlog passes a gateway that has gRPC's default limit of 4 MiB.

use std::time::Duration;

use system_tests::wait::{eventually_blocking, holds};

use super::change::wait_at_most;
use super::deployment::{Deployment, Layout, RECORD_BYTES};
use super::family::from_yaml;
use super::harm::silent_routes;
use crate::fleet::ROLLOUT;
use crate::peers::programs;
use crate::truth::sources::Source;

const WITH_BATCH: &str = r#"spec: {durability: {directory: "${env:VOLUME}"}}"#;
/// The backend takes less than the generated 4 MiB, so the gateway is told its limit, as the manual advises. The agent keeps
/// the generated settings.
const WITH_BACKENDS_LIMIT: &str = r#"
spec: {durability: {directory: "${env:VOLUME}"}}
config:
  exporters: {otlp_http: {sending_queue: {batch: {sizer: bytes, flush_timeout: 200ms, min_size: 500000, max_size: 2097152}}}}
"#;
const WITHOUT_BATCH: &str = r#"
spec: {durability: {directory: "${env:VOLUME}"}}
config: &unbatched
  processors: null
  service: {pipelines: {logs: &none {processors: null}, metrics: *none, traces: *none}}
agents: *unbatched
"#;

/// Runs `fill` while the gateway is away. Every record of the usual size must then arrive.
fn arrives_whole(given: &str, fill: impl FnOnce(&Source)) {
    let mut chain = Deployment::start(Layout::Gateway, &from_yaml(given), false, programs());
    chain.mask();
    chain.manage();
    chain.pods[0].supervisor.stop();
    fill(&chain.sources[0]);
    chain.pods[0].resume();
    let until = chain.ledger.now();
    eventually_blocking(2 * ROLLOUT, "records from behind the backlog", || {
        let silent = silent_routes(&chain.ledger.streams(), &chain.family.routes, until);
        holds(silent.is_empty(), silent)
    });
    let missing = || -> (Vec<usize>, Vec<usize>) {
        let streams = chain.ledger.streams();
        let records = streams.iter().flat_map(|it| &it.records);
        records
            .filter(|it| it.accepted.is_some_and(|at| at < until) && it.arrivals.is_empty())
            .map(|it| it.padding)
            .partition(|bytes| *bytes == RECORD_BYTES)
    };
    wait_at_most(Duration::from_secs(20), || missing().0.is_empty());
    let (usual, large) = missing();
    println!(
        "| missing: {} records of 1 KB, and large ones of {large:?} bytes",
        usual.len()
    );
    assert_eq!(usual.len(), 0);
}

fn send_kilobytes(source: &Source, kilobytes: usize) {
    (0..kilobytes / 100).for_each(|_| source.send(&[RECORD_BYTES; 100]));
}

/// Puts one request into the middle of a backlog.
fn among_others(source: &Source, request: &[usize]) {
    send_kilobytes(source, 15_300);
    source.send(request);
    send_kilobytes(source, 2_000);
}

#[test]
fn a_backlog_of_100_mb_arrives_with_a_batch_processor() {
    arrives_whole(WITH_BATCH, |it| send_kilobytes(it, 100_000));
}

#[test]
fn a_backlog_of_100_mb_arrives_without_a_batch_processor() {
    arrives_whole(WITHOUT_BATCH, |it| send_kilobytes(it, 100_000));
}

#[test]
fn a_record_of_2_mb_spares_other_requests() {
    arrives_whole(WITH_BACKENDS_LIMIT, |it| among_others(it, &[2_000_000]));
}

#[test]
fn a_record_of_2_mb_spares_the_rest_of_its_request() {
    let mut request = [RECORD_BYTES; 21];
    request[10] = 2_000_000;
    arrives_whole(WITH_BACKENDS_LIMIT, |it| among_others(it, &request));
}

#[test]
fn a_record_of_5_mb_spares_other_requests() {
    arrives_whole(WITH_BATCH, |it| among_others(it, &[5_000_000]));
}
