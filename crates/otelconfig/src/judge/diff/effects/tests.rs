use super::*;
use crate::value::testing::flow;

const BASE: &str = "{
    receivers: {otlp: {protocols: {grpc: {endpoint: localhost:4317}}}, filelog: {include: [/var/log/a.log]}},
    processors: {batch: {}},
    exporters: {otlp: {endpoint: a.example:4317}, otlphttp: {endpoint: https://b.example}},
    service: {pipelines: {
        logs: {receivers: [otlp, filelog], processors: [batch], exporters: [otlp]},
        traces: {receivers: [otlp], exporters: [otlphttp]}}}}";

fn lines(before: &str, after: &str) -> Vec<String> {
    let line = |it: Effect| {
        let signals = Vec::from_iter(it.signals).join("+");
        format!("{:?} {} [{signals}]", it.kind, it.subject)
    };
    effects(&flow(before), &flow(after))
        .into_iter()
        .map(line)
        .collect()
}

fn edited(edits: &[(&str, &str)]) -> String {
    edits.iter().fold(BASE.to_owned(), |config, (old, new)| {
        assert!(config.contains(old), "{old}");
        config.replace(old, new)
    })
}

#[test]
fn each_risky_edit_is_named() {
    let cases: [(&str, &str, &[&str]); 12] = [
        (
            "a.example",
            "C.example",
            &["NewDestination C.example:4317 [logs]"],
        ),
        (
            "exporters: [otlp]",
            "exporters: [otlp, otlphttp]",
            &["NewSignal https://b.example [logs]"],
        ),
        (
            "a.example:4317",
            r#""${env:BACKEND}""#,
            &["NewDestination ${env:BACKEND} [logs]"],
        ),
        (
            "a.example:4317",
            "a.example:4317, tls: {insecure: true}",
            &["TlsOff a.example:4317 [logs]"],
        ),
        (
            "https://b",
            "http://b",
            &["TlsOff http://b.example [traces]"],
        ),
        (
            "b.example",
            "b.example, tls: {insecure_skip_verify: true}",
            &["VerificationOff https://b.example [traces]"],
        ),
        (
            "b.example",
            r#"b.example, headers: {authorization: "Bearer ${env:A}"}"#,
            &["NewSecretReference ${env:A} [traces]"],
        ),
        (
            "batch: {}",
            r#"batch: {a: "${DB_PASSWORD} ${file:/etc/shadow} ${env:NODE} $${env:TOKEN}"}"#,
            &[
                "NewSecretReference ${env:DB_PASSWORD} [logs]",
                "NewSecretReference ${file:/etc/shadow} [logs]",
            ],
        ),
        (
            "a.log]",
            "a.log, /home/*/.ssh/*], exclude: [/b.log]",
            &["NewFilePath /home/*/.ssh/* [logs]"],
        ),
        (
            "localhost:4317",
            "0.0.0.0:4317",
            &["NewListener 0.0.0.0:4317 [logs+traces]"],
        ),
        (
            "protocols: {",
            "protocols: {http: null, ",
            &["NewListener localhost:4318 [logs+traces]"],
        ),
        (
            "traces: {receivers: [otlp], exporters: [otlphttp]}",
            "",
            &["PipelineRemoved traces [traces]"],
        ),
    ];
    for (old, new, expected) in cases {
        assert_eq!(lines(BASE, &edited(&[(old, new)])), expected, "{new}");
    }
    let moved = effects(&flow(BASE), &flow(&edited(&[("a.example", "c.example")])));
    assert_eq!(moved[0].path.to_string(), "exporters.otlp.endpoint");
}

#[test]
fn a_listener_that_senders_would_lose_is_an_effect() {
    let at = |address: &str| edited(&[("localhost:4317", &format!("\"{address}\""))]);
    for (old, new, is_lost) in [
        ("0.0.0.0:4317", "0.0.0.0:14317", true),
        ("0.0.0.0:4317", "localhost:4317", true),
        ("localhost:4317", "0.0.0.0:4317", false),
        ("10.0.0.7:4317", "${env:POD_IP}:4317", false),
        ("10.0.0.7:4317", "${env:ENDPOINT}", false),
    ] {
        let lost = format!("ListenerRemoved {old} [logs+traces]");
        assert_eq!(
            lines(&at(old), &at(new)).contains(&lost),
            is_lost,
            "{old} {new}"
        );
    }
    let both = edited(&[("protocols: {", "protocols: {http: null, ")]);
    assert_eq!(
        lines(&both, BASE),
        ["ListenerRemoved localhost:4318 [logs+traces]"]
    );

    let referring = |config: &str| config.replace("localhost:4317", "\"${env:GRPC}\"");
    assert_eq!(
        lines(&referring(&both), &referring(BASE)),
        ["ListenerRemoved localhost:4318 [logs+traces]"]
    );
}

#[test]
fn a_proxy_is_shown_as_one_and_leaves_tls_on() {
    let proxied = edited(&[("b.example", "b.example, proxy_url: http://proxy:3128")]);
    assert_eq!(
        lines(BASE, &proxied),
        ["NewDestination the proxy http://proxy:3128 [traces]"]
    );
}

#[test]
fn harmless_edits_and_unused_components_have_no_effect() {
    let cases: [&[(&str, &str)]; 6] = [
        &[("batch: {}", "batch: {timeout: 5s}")],
        &[("otlphttp", "otlphttp/b")],
        &[("traces: {", "traces/app: {")],
        &[(
            "exporters: {",
            "exporters: {otlp/unused: {endpoint: http://c.example}, ",
        )],
        &[("b.example", "b.example/, tls: {insecure: true}")],
        &[
            (
                "receivers: {",
                "receivers: {redis: {endpoint: cache:6379, metrics_path: /m}, ",
            ),
            ("[otlp, filelog]", "[otlp, filelog, redis]"),
        ],
    ];
    for edits in cases {
        assert_eq!(lines(BASE, &edited(edits)), [""; 0], "{edits:?}");
    }
}

#[test]
fn removing_a_servers_tls_settings_turns_tls_or_verification_off() {
    let with =
        |tls: &str| edited(&[("localhost:4317", &format!("localhost:4317, tls: {{{tls}}}"))]);
    let mutual = with("cert_file: /c, client_ca_file: /ca");
    assert_eq!(lines(&mutual, BASE), ["TlsOff receiver otlp [logs+traces]"]);
    assert_eq!(
        lines(&mutual, &with("cert_file: /c")),
        ["VerificationOff receiver otlp [logs+traces]"]
    );
}

#[test]
fn components_count_where_the_config_does_not_show_whether_they_are_used() {
    let partial = "{exporters: {awss3: {s3uploader: {region: eu, s3_bucket: audit}}, prometheus: {endpoint: 0.0.0.0:8889}}}";
    assert_eq!(
        lines("{}", partial),
        [
            "NewDestination exporter awss3 (eu, audit) []",
            "NewListener 0.0.0.0:8889 []"
        ]
    );
    let hidden = edited(&[("exporters: [otlp]", r#"exporters: "${env:LIST}""#)]);
    assert_eq!(lines(BASE, &hidden), ["NewSignal https://b.example [logs]"]);
}

#[test]
fn no_secret_is_shown_and_a_rotation_is_no_new_destination() {
    let with = |secret: &str| {
        let settings = format!(
            r#""https://user:{secret}@c.example/?token={secret}", headers: {{a: "${{env:TOKEN:-{secret}}}", b: "${{https://d.example/{secret}}}"}}"#
        );
        edited(&[("https://b.example", &settings)])
    };
    let [one, other] = [1, 2].map(|it| primitives::digest::Digest::of("test", &[&[it]]).to_hex());
    let found = effects(&flow(BASE), &flow(&with(&one)));
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(!format!("{found:?}").contains(&one), "{found:?}");
    assert_eq!(lines(&with(&one), &with(&other)), [""; 0]);
}

#[test]
fn a_new_image_behind_a_bridge_is_a_version_change() {
    let specs = |image: &str| format!("{{ns/agent: {{{image} config: {BASE}}}}}");
    let before = specs("image: r.example:5000/otelcol:0.158.0,");
    for (image, subject) in [
        (
            "image: r.example:5000/otelcol:0.160.0,",
            "0.160.0 instead of 0.158.0",
        ),
        (
            "image: other:0.158.0,",
            "other:0.158.0 instead of r.example:5000/otelcol:0.158.0",
        ),
        (
            "",
            "the Operator's default image instead of r.example:5000/otelcol:0.158.0",
        ),
    ] {
        let expected = format!("CollectorVersion {subject} in ns/agent []");
        assert_eq!(lines(&before, &specs(image)), [expected]);
    }
    assert_eq!(lines(&before, &before), [""; 0]);
}

#[test]
fn data_that_stops_and_tls_that_a_host_decides_are_effects() {
    let insecure = |value| format!(r#"a.example:4317, tls: {{insecure: "${{env:{value}}}"}}"#);
    for (old, new, expected) in [
        (
            "exporters: [otlp]",
            "exporters: [nop]".to_owned(),
            "PipelineDiscards logs [logs]",
        ),
        (
            "[otlp, filelog]",
            "[filelog]".to_owned(),
            "SignalRemoved receiver otlp [logs]",
        ),
        (
            "a.example:4317",
            insecure("I:-true"),
            "TlsOff a.example:4317 [logs]",
        ),
        (
            "a.example:4317",
            insecure("I"),
            "TlsByHost exporter otlp [logs]",
        ),
    ] {
        assert_eq!(lines(BASE, &edited(&[(old, &new)])), [expected]);
    }
    let syslog = |udp: &str| {
        let receiver =
            format!("syslog: {{{udp}tcp: {{listen_address: 0.0.0.0:514}}}}, filelog: {{");
        edited(&[("filelog: {", &receiver), ("filelog]", "filelog, syslog]")])
    };
    assert_eq!(
        lines(&syslog("udp: {listen_address: 0.0.0.0:514}, "), &syslog("")),
        ["ListenerRemoved 0.0.0.0:514 [logs]"]
    );
}

#[test]
fn another_account_of_a_vendor_is_a_new_destination() {
    let azure =
        "connection_string: \"InstrumentationKey=k;IngestionEndpoint=https://VALUE.example/\"";
    let coralogix = "domain: eu2.coralogix.com, private_link: VALUE";
    for (exporter, settings, values, subject) in [
        (
            "elasticsearch",
            "cloudid: VALUE",
            ["a", "b"],
            "exporter elasticsearch (b)",
        ),
        ("azuremonitor", azure, ["a", "b"], "b.example"),
        (
            "azuredataexplorer",
            "cluster_uri: https://VALUE.example",
            ["a", "b"],
            "https://b.example",
        ),
        (
            "coralogix",
            coralogix,
            ["true", "false"],
            "eu2.coralogix.com",
        ),
        (
            "coralogix",
            coralogix,
            ["false", "true"],
            "ingress.private.eu2.coralogix.com",
        ),
    ] {
        let config = format!(
            "{{exporters: {{{exporter}: {{{settings}}}}}, service: {{pipelines: {{logs: {{exporters: [{exporter}]}}}}}}}}"
        );
        let [before, after] = values.map(|it| config.replace("VALUE", it));
        assert_eq!(
            lines(&before, &after),
            [format!("NewDestination {subject} [logs]")]
        );
    }
}

#[test]
fn a_protocol_that_is_reported_as_null_is_off() {
    let with = |protocols: &str| {
        flow(&edited(&[
            ("grpc: {endpoint: localhost:4317}", protocols),
            ("service:", "connectors: {}, extensions: {}, service:"),
        ]))
    };
    let both = with("grpc: null, http: {}");
    let running = crate::read::import::without_disabled_protocols(&both);
    assert_eq!(effects(&running, &with("http: {}")), []);
    let opened = effects(&running, &both).remove(0);
    assert_eq!(
        (opened.kind, &*opened.subject),
        (EffectKind::NewListener, "localhost:4317")
    );
}

#[test]
fn every_way_to_discard_a_signal_is_named() {
    let connectors = (
        "processors: {",
        "connectors: {forward: {}, count: {}}, processors: {",
    );
    for (exporters, is_lost) in [
        ("[nop/drop]", true),
        ("[debug]", true),
        ("[logging/a, nop]", true),
        (
            "[forward]}, logs/end: {receivers: [forward], exporters: [debug]",
            true,
        ),
        (
            "[count]}, metrics: {receivers: [count], exporters: [otlp]",
            true,
        ),
        (
            "[forward]}, logs/end: {receivers: [forward], exporters: [otlp]",
            false,
        ),
        ("[otlp, nop]", false),
        ("[file]", false),
        (r#""${env:E}""#, false),
    ] {
        let after = edited(&[
            connectors,
            ("exporters: [otlp]", &format!("exporters: {exporters}")),
        ]);
        let found = lines(BASE, &after);
        assert_eq!(
            found.contains(&"PipelineDiscards logs [logs]".to_owned()),
            is_lost,
            "{exporters}: {found:?}"
        );
    }
}
