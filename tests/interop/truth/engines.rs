//! One overlay masks two families, one with each engine. What arrives is compared field by field, and with Muster's counts.
//!
//! It runs on the pinned collector and on that of `make collector`, which is the newest that builds.

use std::path::Path;

use serde_json::{Value, json};
use system_tests::wait::{SOON, eventually_blocking, holds};

use super::planted::{self, RECORDS, Stage, VALUES};
use crate::counts::{assert_unknown_to_muster, number, until_counted};
use crate::fleet::ended;
use crate::host::{Host, deliver, spec, text};
use crate::site::Site;

const OVERLAY: &str = "overlay/pii";
const MANIFEST: &str = "
apiVersion: muster/v1
kind: Overlay
metadata: {name: pii}
spec:
  sensitive:
    action: mask
    native: [native]
    patterns: [{name: employee, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}, email, card, token, us-ssn]
";

/// OTLP's JSON cannot carry Latin-1, so the collector decodes it.
const DECODES: &str = r#"
processors:
  transform/decode: {log_statements: ['set(log.body, Decode(log.body, "base64")) where log.event_name == "base64"']}
service: {pipelines: {logs: {processors: [transform/decode]}}}
"#;

pub fn check(collector: &Path) {
    let site = Site::start();
    let options = ["--executable", collector.to_str().unwrap()];
    let hosts = Host::start_with(&site, [("stock", None), ("native", None)], &options);
    deliver(
        &site,
        &[
            ("stock", spec("stock", 1, &[DECODES])),
            ("native", spec("native", 2, &[DECODES])),
        ],
    );
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", MANIFEST)]);
    let preview = site.cli.json(&["preview", OVERLAY]).to_string();
    for expected in [
        "native engine costs family native",
        "stock engine costs family stock",
    ] {
        assert!(preview.contains(expected), "{preview}");
    }
    let roll_out = || {
        ended(
            &site.cli,
            &[
                "rollout", "start", OVERLAY, "--plan", "all", "--yes", "--wait",
            ],
        )
        .completed()
    };
    roll_out();

    names_the_source(&site, &hosts);
    let masked = 1 + masks_every_field(&hosts);
    let examined = 2 * (1 + 3 * RECORDS);
    let leaks = until_masked(&site, examined, masked);
    let engines = leaks["agents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["name"], it["native"]]));
    assert_eq!(
        Value::from_iter(engines),
        json!([["native", true], ["stock", false]])
    );
    site.cli.ok(&["leaks"]);
    site.cli.ok(&["compliance"]);
    roll_out();
    let statement = site.cli.json(&["rollout", "certificate", OVERLAY])["statement"].take();
    let total = &statement["overlay"]["counts"]["total"];
    assert_eq!(
        [
            &statement["exceptions"],
            &total["examined"],
            &total["masked"]
        ],
        [0, examined, masked]
    );
    assert_unknown_to_muster(&site, ["native"; 2], &VALUES);
    println!(
        "{examined} records arrived as expected, and the native engine counted the {masked} that it changed"
    );

    for host in &hosts {
        host.exports(vec![json!({"body": {"bytesValue": "H4sI/w=="}})]);
    }
    eventually_blocking(SOON, "unreadable records", || {
        let output = site.cli.run(&["leaks"]);
        holds(
            output.code == 10 && output.stdout.matches("1 record had bytes").count() == 2,
            output,
        )
    });
    until_counted(&site, examined, 0);
}

fn until_masked(site: &Site, examined: usize, masked: usize) -> Value {
    eventually_blocking(SOON, "the masked records", || {
        let leaks = until_counted(site, examined, 0);
        holds(
            number(&leaks["total"]["masked"]) == masked && leaks["sources"] != json!([]),
            &leaks["total"],
        )
        .map(|()| leaks)
    })
}

fn names_the_source(site: &Site, hosts: &[Host; 2]) {
    // `to jos\xe9@example.org`
    let record = json!({"eventName": "base64", "body": text("dG8gam9z6UBleGFtcGxlLm9yZw==")});
    let resource = json!({"attributes": [{"key": "service.name", "value": text("checkout")}]});
    for host in hosts {
        let arrived = host.passes("logs", &json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [record]}]}]}));
        assert_eq!(
            arrived["resourceLogs"][0]["scopeLogs"][0]["logRecords"][0]["body"],
            text("to ****")
        );
    }
    until_masked(site, 2, 1);
    let report = Vec::from_iter(site.cli.ok(&["leaks"]).split_whitespace()).join(" ");
    assert!(
        report.contains("MATCHED MASKED native checkout logs body email 0 1"),
        "{report}"
    );
}

/// Returns the number of records that the native engine changed.
fn masks_every_field(hosts: &[Host; 2]) -> usize {
    let mut masked = 0;
    for (host, stage) in hosts.iter().zip([Stage::AfterStock, Stage::AfterNative]) {
        for ((signal, sent), (_, expected)) in planted::requests(Stage::Sent)
            .into_iter()
            .zip(planted::requests(stage))
        {
            let arrived = host.passes(signal, &sent);
            planted::assert_same(&arrived, &expected, &format!("{stage:?}"));
            let records = arrived
                .as_object()
                .unwrap()
                .values()
                .flat_map(|it| it.as_array().unwrap());
            masked += records
                .filter(|it| stage == Stage::AfterNative && it.to_string().contains("****"))
                .count();
        }
    }
    masked
}
