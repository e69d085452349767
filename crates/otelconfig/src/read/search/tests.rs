use super::*;
use crate::value::Value;

fn map(entries: impl IntoIterator<Item = (impl Into<String>, Value)>) -> Value {
    Value::Map(
        entries
            .into_iter()
            .map(|(key, value)| (key.into(), value))
            .collect(),
    )
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// Pipelines are written `logs: otlp > redaction batch > debug`. `forward` and `count` are connectors.
fn config(pipelines: &[&str], exporter: Value) -> Value {
    let pipeline = |written: &&str| {
        let (id, stages) = written.split_once(':').unwrap();
        let stages = stages
            .split('>')
            .map(|ids| Value::List(ids.split_whitespace().map(text).collect()));
        (
            id.to_owned(),
            map(["receivers", "processors", "exporters"]
                .into_iter()
                .zip(stages)),
        )
    };
    let service = [
        ("pipelines", map(pipelines.iter().map(pipeline))),
        ("extensions", Value::List(vec![text("health_check")])),
    ];
    map([
        (
            "connectors",
            map([("forward", Value::Null), ("count", Value::Null)]),
        ),
        (
            "processors",
            map([("redaction", Value::Null), ("filter/unused", Value::Null)]),
        ),
        (
            "exporters",
            map([
                ("otlp", exporter),
                ("debug", Value::Null),
                ("kafka", map([("brokers", text("unused:9092"))])),
            ]),
        ),
        ("service", map(service)),
    ])
}

/// `query` is pairs of a flag and its value.
fn parse(query: &str) -> Result<Search, Error> {
    let words: Vec<&str> = query.split(' ').collect();
    let all = |flag| {
        words
            .chunks(2)
            .filter(|pair| pair[0] == flag)
            .map(|pair| pair[1].to_owned())
            .collect::<Vec<_>>()
    };
    Search::parse(
        &all("has"),
        &all("lacks"),
        &all("pipeline").concat(),
        &all("sends-to"),
    )
}

fn matches(query: &str, config: &Value) -> Option<bool> {
    parse(query).unwrap().matches(&Topology::of(config)?)
}

#[test]
fn a_gap_is_a_path_from_a_receiver_to_an_exporter_without_the_processor() {
    for (pipelines, has_gap) in [
        (&["logs: otlp > batch > otlp"][..], true),
        (&["logs: otlp > redaction/emails batch > otlp"], false),
        (
            &["logs: otlp > redaction > otlp", "logs/2: filelog > > debug"],
            true,
        ),
        (
            &["logs: otlp > redaction > otlp", "traces: otlp > > otlp"],
            false,
        ),
        (&["logs: otlp > > nop"], false),
        (
            &[
                "logs/in: otlp > redaction > forward",
                "logs/out: forward > > otlp",
            ],
            false,
        ),
        (
            &[
                "logs/in: otlp > > forward",
                "logs/out: forward > redaction > otlp",
            ],
            false,
        ),
        (
            &[
                "logs/in: otlp > > forward debug",
                "logs/out: forward > redaction > otlp",
            ],
            true,
        ),
        (
            &[
                "logs/in: otlp > redaction > forward",
                "logs/out: forward filelog > > otlp",
            ],
            true,
        ),
        (
            &[
                "logs/in: otlp > > forward",
                "logs/a: forward > redaction > otlp",
                "logs/b: forward > > debug",
            ],
            true,
        ),
        // Converted data keeps attributes, in either direction.
        (&["logs: otlp > > count", "metrics: count > > otlp"], true),
        (&["traces: otlp > > count", "logs: count > > otlp"], true),
        (
            &["traces: otlp > redaction > count", "logs: count > > otlp"],
            false,
        ),
        (&["logs/loop: otlp forward > > forward"], false),
    ] {
        let config = config(pipelines, Value::Null);
        assert_eq!(
            matches("lacks processor:redaction pipeline logs", &config),
            Some(has_gap),
            "{pipelines:?}"
        );
    }
}

#[test]
fn only_components_in_use_count_under_any_name_of_their_type() {
    let config = config(
        &[
            "logs: filelog > redaction/a > forward",
            "logs/2: forward > > otlp",
            "traces: otlp > > debug",
        ],
        Value::Null,
    );
    for (query, expected) in [
        ("has processor:redaction", true),
        ("has processors:redaction/a", true),
        ("has processor:redaction/b", false),
        ("has processor:filter", false),
        ("has receiver:file_log", true),
        ("has exporter:otlp_grpc", true),
        ("has connector:forward", true),
        ("has exporter:forward", false),
        ("has connector:count", false),
        ("has extension:health_check pipeline logs", true),
        ("has exporter:debug pipeline logs", false),
        ("lacks exporter:debug pipeline logs", true),
        ("lacks exporter:debug", false),
        ("lacks processor:redaction", true),
        ("lacks exporter:debug pipeline metrics", false),
        ("has receiver:otlp has receiver:kafka", false),
        ("pipeline traces", true),
    ] {
        assert_eq!(matches(query, &config), Some(expected), "{query}");
    }
}

#[test]
fn a_destination_matches_by_address_or_host() {
    let endpoint = |address| map([("endpoint", text(address))]);
    let resolver = map([(
        "resolver",
        map([(
            "static",
            map([("hostnames", Value::List(vec![text("a:1"), text("b:1")]))]),
        )]),
    )]);
    let split = map([
        ("endpoint", text("https://all.example")),
        ("logs_endpoint", text("https://logs.example/v1")),
    ]);
    for (settings, query, expected) in [
        (
            endpoint("https://API.vendor.example:443/v1"),
            "*.Vendor.example",
            Some(true),
        ),
        (
            endpoint("https://api.vendor.example:443/v1"),
            "api.vendor.example:443",
            Some(true),
        ),
        (
            endpoint("https://api.vendor.example/v1"),
            "https://*",
            Some(true),
        ),
        (
            endpoint("https://api.vendor.example.org"),
            "*.vendor.example",
            Some(false),
        ),
        (endpoint("dns:///gateway:4317"), "gateway", Some(true)),
        (endpoint("[::1]:4317"), "::1", Some(true)),
        (endpoint("gateway:4317"), "unused", Some(false)),
        (
            endpoint("https://app:hunter2hunter2@db/x"),
            "*hunter*",
            Some(false),
        ),
        (
            endpoint("https://app:hunter2hunter2@db/x"),
            "db",
            Some(true),
        ),
        (endpoint("${env:BACKEND}"), "gateway", None),
        (endpoint("agent-specific-text:4317"), "gateway", None),
        (text("${file:exporter.yaml}"), "gateway", None),
        (
            endpoint("${env:BACKEND}"),
            "gateway has receiver:kafka",
            Some(false),
        ),
        (
            map([
                ("hostname", text("sender")),
                ("api", map([("site", text("vendor.example"))])),
            ]),
            "sender",
            Some(false),
        ),
        (map([("region", text("eu-west-1"))]), "gateway", None),
        (
            map([("logs_endpoint", text("https://logs.example"))]),
            "gateway pipeline traces",
            None,
        ),
        (resolver, "b", Some(true)),
        (split.clone(), "logs.example pipeline logs", Some(true)),
        (split.clone(), "all.example pipeline logs", Some(false)),
        (split.clone(), "logs.example pipeline traces", Some(false)),
        (split, "all.example", Some(true)),
    ] {
        let config = config(&["logs: otlp > > otlp", "traces: otlp > > otlp"], settings);
        assert_eq!(
            matches(&format!("sends-to {query}"), &config),
            expected,
            "{query}"
        );
    }
}

#[test]
fn a_local_exporter_sends_nowhere() {
    let config = config(&["logs: otlp > > debug file/audit nop"], Value::Null);
    assert_eq!(matches("sends-to *", &config), Some(false));
    let topology = Topology::of(&config).unwrap();
    assert!(topology.strays(&Allowlist::new(&[])).is_empty());
}

#[test]
fn an_allowlist_judges_the_host_that_receives_the_data() {
    for (glob, address, expected) in [
        ("*.corp.example", "https://GW.corp.example:4318", Some(true)),
        ("*.corp.example", "dns:///gw.corp.example:4317", Some(true)),
        ("*.corp.example", "https://a.corp.example/${X}", Some(true)),
        ("gw:4317", "gw:4318", Some(false)),
        ("*.corp.example", "https://x/a.corp.example", Some(false)),
        ("*.corp.example", "https://x#a.corp.example", Some(false)),
        ("*.corp.example", "dns://ns.corp.example/x:1", Some(false)),
        ("https://*.corp/*", "https://gw.corp/v1", Some(true)),
        ("https://*.corp/*", "http://gw.corp/v1", Some(false)),
        ("https://*.corp/*", "https://x/gw.corp/v1", Some(false)),
        ("https://gw/ours", "https://gw/${env:TENANT}", None),
        ("*.corp.example", "${env:HOST}.corp.example", None),
        ("*.corp.example", "${env:X:-https://a.corp.example/}", None),
        ("*", "", None),
    ] {
        let config = config(&["logs: otlp > > otlp"], map([("endpoint", text(address))]));
        let allowed = Allowlist::new(&[glob.to_owned()]);
        let stray = Topology::of(&config).unwrap().strays(&allowed).pop_first();
        let is_allowed = stray.map_or(Some(true), |it| it.address.map(|_| false));
        assert_eq!(is_allowed, expected, "{glob} {address}");
    }
}

#[test]
#[expect(clippy::too_many_lines, reason = "a table of cases")]
fn a_setting_is_judged_by_what_it_is_for() {
    let (unknown, corp) = ("?", "*.corp.example");
    let cases: [(&str, &str, &str, &[&str]); 19] = [
        (
            "kafka",
            r#"brokers: "old.example:9092, k.corp.example:9092""#,
            corp,
            &["old.example:9092"],
        ),
        (
            "kafka",
            r#"brokers: "${yaml:[old.example, 'k.corp.example']}""#,
            corp,
            &["old.example"],
        ),
        (
            "otlp",
            "endpoint: in.corp.example, external_labels: {site: berlin}",
            corp,
            &[],
        ),
        (
            "otlp",
            "endpoint: in.corp.example, const_labels: {url: x}, tags: {domain: y}",
            corp,
            &[],
        ),
        (
            "otlp",
            "proxy_url: http://p.corp.example:3128",
            corp,
            &[unknown],
        ),
        (
            "otlp",
            "auth: {token_url: https://id.corp.example}",
            corp,
            &[unknown],
        ),
        (
            "otlp",
            "endpoint: in.corp.example, proxy_url: http://p:1",
            corp,
            &["the proxy http://p:1"],
        ),
        (
            "otlp",
            r#"endpoint: "${yaml:https://out.example}""#,
            corp,
            &["https://out.example"],
        ),
        (
            "otlp",
            r#"endpoint: "${env:A:-https://out.example}""#,
            corp,
            &[unknown, "https://out.example by default"],
        ),
        (
            "signalfx",
            "realm: us1, proxy_url: http://p.corp.example",
            corp,
            &[
                "https://ingest.us1.observability.splunkcloud.com",
                "https://ingest.us1.signalfx.com",
            ],
        ),
        (
            "signalfx",
            "realm: us1, api_url: https://a.corp.example",
            corp,
            &[
                "https://ingest.us1.observability.splunkcloud.com",
                "https://ingest.us1.signalfx.com",
            ],
        ),
        (
            "datadog",
            "metrics: {endpoint: a.corp.example}",
            corp,
            &[unknown],
        ),
        (
            "googlecloud",
            "metric: {endpoint: a.corp.example}",
            corp,
            &[unknown],
        ),
        ("googlecloud", "log: {endpoint: a.corp.example}", corp, &[]),
        (
            "clickhouse",
            r#"endpoint: "tcp://out.example:9000,b.corp.example:9000/db""#,
            corp,
            &["tcp://out.example:9000/db"],
        ),
        (
            "awsxray",
            "region: eu-west-1",
            "*.eu-west-1.amazonaws.com",
            &[],
        ),
        (
            "awsxray",
            r#"region: "${env:REGION}""#,
            "*.amazonaws.com",
            &[unknown],
        ),
        (
            "datadog",
            "api: {site: datadoghq.eu}",
            "*.datadoghq.eu",
            &[],
        ),
        (
            "coralogix",
            "domain: eu2.coralogix.com",
            "eu2.coralogix.com",
            &[],
        ),
    ];
    for (exporter, settings, glob, expected) in cases {
        let config = crate::value::testing::flow(&format!(
            "{{exporters: {{{exporter}: {{{settings}}}}}, \
              service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [{exporter}]}}}}}}}}"
        ));
        let strays = Topology::of(&config)
            .unwrap()
            .strays(&Allowlist::new(&[glob.to_owned()]));
        let found = strays
            .iter()
            .map(|it| it.address.as_deref().unwrap_or(unknown));
        assert_eq!(Vec::from_iter(found), expected, "{settings}");
    }
}

#[test]
fn a_config_whose_pipelines_cannot_be_read_is_unknown() {
    let with = |pipelines| map([("service", map([("pipelines", pipelines)]))]);
    for config in [
        Value::Null,
        with(text("${file:pipelines.yaml}")),
        with(map([("logs", text("${file:logs.yaml}"))])),
        with(map([(
            "logs",
            map([("processors", text("${env:PROCESSORS}"))]),
        )])),
        config(&["logs: otlp > ${PROCESSOR} > otlp"], Value::Null),
    ] {
        assert!(Topology::of(&config).is_none(), "{config:?}");
    }
}

#[test]
fn a_term_that_could_match_nothing_is_refused() {
    for term in [
        "redaction",
        "procesor:redaction",
        "processor:",
        "processor:a,b",
        "processor:red*",
        "processor:a/",
    ] {
        assert_eq!(
            parse(&format!("lacks {term}")).unwrap_err(),
            Error::Component(term.to_owned())
        );
    }
    assert_eq!(
        parse("pipeline log").unwrap_err(),
        Error::Signal("log".to_owned())
    );
    assert_eq!(
        parse("sends-to ").unwrap_err(),
        Error::Destination(String::new())
    );
    assert_eq!(
        parse(&["has receiver:otlp"; 17].join(" ")).unwrap_err(),
        Error::TooLarge
    );
}

#[test]
fn a_topology_weighs_what_it_keeps_of_its_config() {
    let exporter = |key, value: &str| map([(key, text(value))]);
    let bytes = |exporter| {
        let config = config(&["logs: otlp > redaction > otlp"], exporter);
        Topology::of(&config).unwrap().bytes()
    };
    let long = "a".repeat(200_000);

    assert!(bytes(exporter("compression", &long)) < 4 << 10);
    let named = config(&[&format!("logs/{long}: otlp > > otlp")], Value::Null);
    assert!(Topology::of(&named).unwrap().bytes() > long.len());
}
