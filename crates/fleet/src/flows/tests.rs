use super::*;
use crate::testing::flow;
use crate::usage::components::{Counters, Layouts, Signal};
use crate::usage::series::{Export, Series, Totals};
use otelconfig::read::search::Topology;

/// One agent that receives logs over OTLP and gives them to every exporter, at `rate` if it has metrics.
fn agent(role: &str, exporters: &str, rate: Option<u64>) -> Cohort {
    let defined = flow(&format!("{{{exporters}}}"));
    let ids = Vec::from_iter(defined.as_map().unwrap().keys().cloned());
    let pipeline = format!("{{receivers: [otlp], exporters: [{}]}}", ids.join(", "));
    let config = flow(&format!(
        "{{exporters: {{{exporters}}}, service: {{pipelines: {{logs: {pipeline}, logs/2: {pipeline}}}}}}}"
    ));
    let mut cohort = Cohort::new(
        role.to_owned(),
        Topology::of(&config).unwrap().routes().clone(),
    );
    cohort.agents = 1;
    let Some(passed) = rate else {
        return cohort;
    };
    let counters = |(kind, id)| Counters {
        key: Key {
            kind,
            id,
            signal: Signal::Logs,
        },
        passed,
        other: 0,
        queue_fill: 0.0,
        queue_size: 0,
        has_overflowed: false,
        bytes: 0,
        by_protocol: vec![],
    };
    let exporters = ids.into_iter().map(|id| (Kind::Exporter, id));
    let export = Export {
        totals: Totals {
            uptime_seconds: 1.0,
            ..Totals::default()
        },
        components: [(Kind::Receiver, "otlp".to_owned())]
            .into_iter()
            .chain(exporters)
            .map(counters)
            .collect(),
        received_ms: 1000,
        ..Export::default()
    };
    let mut series = Series::default();
    series.record(export, &mut Layouts::default());
    let (layout, rates) = series.latest_rates().unwrap();
    let mut sum = Sum::new(&layout);
    sum.add(&Vec::from_iter(rates));
    cohort.measure(&sum);
    cohort
}

fn edges(cohorts: &[Cohort], gateway_roles: &[&str], limit: usize) -> Vec<String> {
    let roles = gateway_roles.iter().map(|it| (*it).to_owned()).collect();
    let gateways = Gateways::from([("gw:4317".to_owned(), roles)]);
    let map = draw(cohorts, &gateways, limit);
    let name = |at: usize| match map.nodes[at].places[..] {
        [Place::Role(role)] => role.to_owned(),
        [Place::Peer(Peer::Hosts(hosts))] => hosts.join("+"),
        [Place::Peer(Peer::Source(name))] => name.clone(),
        [Place::Peer(other)] => format!("{other:?}").replace('"', ""),
        ref folded => format!("{} others", folded.len()),
    };
    let line = |((from, to), Edge { traffic, .. }): (&(usize, usize), &Edge<'_>)| {
        let rate = traffic.rates[0].map_or("unknown".to_owned(), |it| format!("{it:.0}"));
        format!(
            "{} > {}: {rate} from {}/{}",
            name(*from),
            name(*to),
            traffic.measured,
            traffic.agents
        )
    };
    let mut lines: Vec<_> = map.edges.iter().map(line).collect();
    lines.sort();
    lines
}

#[test]
fn each_exporter_counts_once_and_shows_no_secret() {
    let exporters = "otlphttp: {endpoint: \"https://user:pw@a.example/v1?key=x\", proxy_url: http://proxy}, debug: {}, nop: {}, \
                     kafka: {brokers: [k2:9092, k1:9092]}, otlp: {endpoint: \"${env:TO}\"}";
    assert_eq!(
        edges(
            &[
                agent("f/a", exporters, Some(10)),
                agent("f/a", "debug: {}, file: {}", None)
            ],
            &[],
            9
        ),
        [
            "f/a > Local(debug): 10 from 1/2",
            "f/a > Local(file): unknown from 0/1",
            "f/a > Unknown(otlp): 10 from 1/1",
            "f/a > a.example: 10 from 1/1",
            "f/a > k1:9092+k2:9092: 10 from 1/1",
            "otlp > f/a: 10 from 1/2",
        ]
    );
}

#[test]
fn an_address_leads_to_a_role_only_if_exactly_one_receives_there() {
    let cohorts = [
        agent("f/a", "otlp: {endpoint: gw:4317}", Some(70)),
        agent("f/g", "otlp: {endpoint: out}", Some(100)),
    ];
    assert_eq!(
        edges(&cohorts, &["f/g"], 9),
        [
            "f/a > f/g: 70 from 1/1",
            "f/g > out: 100 from 1/1",
            "otlp > f/a: 70 from 1/1",
            "otlp > f/g: 30 from 1/1"
        ]
    );
    // The role `f/files` has no OTLP receiver.
    for roles in [&[][..], &["f/files"], &["f/g", "other/g"], &["f/a"]] {
        assert_eq!(edges(&cohorts, roles, 9)[0], "f/a > gw:4317: 70 from 1/1");
    }
}

#[test]
fn folding_keeps_the_totals_and_shows_a_small_role_that_loses_data() {
    let of = |n| {
        agent(
            &format!("f{n}/a"),
            &format!("otlp: {{endpoint: h{n}}}, otlp/2: {{endpoint: i{n}}}"),
            Some(n),
        )
    };
    let mut cohorts: Vec<_> = (1..=300).map(of).collect();
    cohorts[0].add_troubled(&[(
        DeliveryFilter::LosingData,
        Some(&Key {
            kind: Kind::Exporter,
            id: "otlp".to_owned(),
            signal: Signal::Logs,
        }),
    )]);
    assert_eq!(
        edges(&cohorts, &[], 2),
        [
            "299 others > 599 others: 90298 from 299/299",
            "f1/a > 599 others: 1 from 1/1",
            "f1/a > h1: 1 from 1/1",
            "otlp > 299 others: 45149 from 299/299",
            "otlp > f1/a: 1 from 1/1",
        ]
    );
}

#[test]
fn an_exporter_beyond_the_limit_of_components_is_unknown_and_not_zero() {
    let exporters = Vec::from_iter((100..355).map(|n| format!("otlp/{n}: {{endpoint: h{n}}}")));
    let lines = edges(&[agent("f/a", &exporters.join(", "), Some(5))], &[], 999);
    assert_eq!(
        [&lines[0], &lines[254]],
        ["f/a > h100: 5 from 1/1", "f/a > h354: unknown from 0/1"]
    );
}

#[test]
fn totals_count_a_record_once_unless_it_changes_families() {
    let gateways = Gateways::from([("gw:4317".to_owned(), ["f/gateway".to_owned()].into())]);
    let to_gateway = "otlp: {endpoint: \"gw:4317\"}";
    let cohorts = [
        agent("f/agent", to_gateway, Some(10)),
        agent("g/agent", to_gateway, Some(5)),
        agent("f/gateway", "otlp: {endpoint: \"backend:4317\"}", Some(16)),
        agent("", "otlp: {endpoint: \"backend:4317\"}", Some(100)),
    ];

    let line = |(subject, it): (Subject, super::Totals)| {
        let [family, destination] =
            [subject.family, subject.destination].map(|it| it.unwrap_or("*".into()));
        format!(
            "{family} {destination}: {:.0} in, {:.0} out, {} agents",
            it.received, it.sent, it.agents
        )
    };
    assert_eq!(
        Vec::from_iter(totals(&cohorts, &gateways).into_iter().map(line)),
        [
            "* *: 116 in, 116 out, 4 agents",
            "* backend:4317: 0 in, 116 out, 2 agents",
            "f *: 16 in, 16 out, 2 agents",
            "f backend:4317: 0 in, 16 out, 1 agents",
            "g *: 5 in, 5 out, 1 agents",
            "g gw:4317: 0 in, 5 out, 1 agents",
        ]
    );
}

#[test]
fn a_mean_keeps_a_short_burst_and_leaves_out_unmeasured_readings() {
    let mut mean = Mean::default();
    for rate in [None, Some(0), Some(90), Some(0)] {
        mean.add(totals(&[agent("f/a", "debug: {}", rate)], &Gateways::new()));
    }
    assert_eq!(mean.finish()[&Subject::default()].sent, 30.0);
}
