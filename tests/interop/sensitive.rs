//! Masking by patterns with real Supervisors and collectors: every spelling in the manual, and hosts with local files.

mod credentials;

use serde_json::{Value, json};
use system_tests::cli::Output;

use crate::counts::until_counted;
use crate::fleet::ended;
use crate::host::{Host, deliver, spec, text};
use crate::peers::{programs, source};
use crate::site::Site;

const OVERLAY: &str = "overlay/personal-data";
const START: [&str; 6] = ["rollout", "start", OVERLAY, "--plan", "all", "--yes"];

/// The overlay sets no `profile_statements`, so the merge keeps these.
const ADDED_SETTING: &str = r#"
processors: {transform/personal-data: {profile_statements: ['set(resource.attributes["a"], "b")']}}
"#;

fn shipped() -> String {
    std::fs::read_to_string(source().join("../../deploy/overlays/personal-data.yaml")).unwrap()
}

fn with_native(overlay: &str, native: &str) -> String {
    overlay.replace("    action:", &format!("    native: {native}\n    action:"))
}

/// The manual's overlay, and what its tables say is sent and arrives.
fn manual() -> (String, Vec<(String, String)>) {
    let guide = std::fs::read_to_string(source().join("../../docs/reference/masking.md")).unwrap();
    let code = |cell: &str| {
        let mut parts = cell.strip_prefix('`')?.strip_suffix('`')?.split("0{");
        let first = parts.next()?.to_owned();
        Some(parts.fold(first, |text, part| {
            let (count, rest) = part.split_once('}').unwrap();
            text + &"0".repeat(count.parse().unwrap()) + rest
        }))
    };
    let row = |line: &str| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let sent = code(cells.get(2)?)?;
        Some((sent.clone(), code(cells.get(3)?).unwrap_or(sent)))
    };
    let overlay = guide
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("yaml");
    (overlay.to_owned(), guide.lines().filter_map(row).collect())
}

#[test]
fn every_spelling_arrives_as_the_manual_says_with_the_stock_engine() {
    every_spelling(false);
}

#[test]
fn every_spelling_arrives_as_the_manual_says_with_the_native_engine() {
    every_spelling(true);
}

fn every_spelling(is_native: bool) {
    let otelcol = programs().join("otelcol-test");
    let site = Site::with(&["--otelcol", otelcol.to_str().unwrap()]);
    let [host] = Host::start(&site, [("web", None)]);
    deliver(&site, &[("web", spec("web", 1, &[]))]);
    let (overlay, mut rows) = manual();
    assert_eq!(rows.len(), 82);
    let overlay = with_native(&overlay, if is_native { "['*']" } else { "false" });
    if is_native {
        for (_, arrives) in &mut rows {
            *arrives = arrives
                .replace(" null", "null")
                .replace("4111 1111 1111 1111 1234", "**** 1234");
        }
    }
    rows.push(("by EMP-004711".to_owned(), "by ****".to_owned()));
    let roll_out = |overlay: &str| {
        site.cli
            .ok(&["apply", "-f", &site.file("overlay.yaml", overlay)]);
        ended(&site.cli, &[&START[..], &["--wait"]].concat()).completed();
    };
    let record = |value: &str| json!({"body": text(value), "attributes": [{"key": "note", "value": text(value)}]});

    // Counting finds the rows that masking changes, and no others.
    roll_out(&overlay.replace("action: mask", "action: count"));
    let (kept, changed): (Vec<_>, Vec<_>) =
        rows.iter().partition(|(sent, arrives)| sent == arrives);
    host.exports(kept.iter().map(|(sent, _)| record(sent)).collect());
    until_counted(&site, kept.len(), 0);
    host.exports(changed.iter().map(|(sent, _)| record(sent)).collect());
    until_counted(&site, rows.len(), changed.len());

    roll_out(&overlay);
    let exported = host.exports(rows.iter().map(|(sent, _)| record(sent)).collect());
    // Totals include the version that only counted, so masking must add no match to them.
    until_counted(&site, 2 * rows.len(), changed.len());
    assert_eq!(exported.len(), rows.len());
    for ((sent, expected), found) in rows.iter().zip(exported) {
        let found = json!({"body": found["body"], "attributes": found["attributes"]});
        assert_eq!(found, record(expected), "{sent}");
    }

    let attributes = |pin: Value, to: &str| {
        let all = [
            ("PIN", pin),
            ("to", text(to)),
            ("message_id", text("kim@example.org")),
            ("status", json!({"intValue": "200"})),
        ];
        Value::from_iter(all.map(|(key, value)| json!({"key": key, "value": value})))
    };
    let record = |entries: Value| json!({"attributes": entries, "body": {"kvlistValue": {"values": entries}}});
    let exported = host.exports(vec![record(attributes(
        json!({"intValue": "1234"}),
        "kim@example.org",
    ))]);
    assert_eq!(exported, [record(attributes(text("****"), "****"))]);
    until_counted(&site, 2 * rows.len() + 1, changed.len());

    site.cli.ok(&["compliance"]);
    let statement = site.cli.json(&["rollout", "certificate", OVERLAY])["statement"].take();
    assert_eq!([&statement["members"], &statement["exceptions"]], [1, 0]);
    let tests = statement["overlay"]["tests"].as_array().unwrap();
    assert!(
        tests.len() == 10 && tests.iter().all(|it| it["outcome"] == "passed"),
        "{tests:#?}"
    );
    assert!(
        statement["caveats"]
            .to_string()
            .contains("span links, bytes values")
            != is_native,
        "{statement:#}"
    );
    let again = site
        .cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", &overlay)]);
    assert!(again.contains("unchanged"), "{again}");
    let generated = site
        .cli
        .ok(&["overlays", "export", "personal-data", "--generated"]);
    assert_eq!(
        generated.contains("transform/personal-data"),
        !is_native,
        "{generated}"
    );
}

#[test]
fn a_local_file_cannot_change_the_overlay_unnoticed() {
    let site = Site::start();
    let _hosts = Host::start(&site, [("added", Some(ADDED_SETTING))]);
    deliver(&site, &[("added", spec("added", 1, &[]))]);
    let overlay = with_native(&shipped(), "false");
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", &overlay)]);
    ended(&site.cli, &[&START[..], &["--wait"]].concat()).left_exposed(1);

    let Output { code, stdout, .. } = site.cli.run(&["compliance", "-o", "wide"]);
    assert!(
        code == 9 && stdout.contains("has the setting profile_statements"),
        "{stdout}"
    );
    let statement = site.cli.json(&["rollout", "certificate", OVERLAY])["statement"].take();
    assert_eq!([&statement["members"], &statement["exceptions"]], [1, 1]);
}

#[test]
fn hashing_needs_the_native_engine_and_masks_without_its_key() {
    let site = Site::start();
    let [host] = Host::start(&site, [("web", None)]);
    deliver(&site, &[("web", spec("web", 1, &[]))]);
    let apply = |native: &str, variable: &str| {
        let hash = json!({"patterns": ["email"], "key": format!("${{env:{variable}}}")});
        let sensitive = json!({"action": "mask", "native": [native], "patterns": ["email", "ip"], "hash": hash});
        let overlay = json!({"apiVersion": "muster/v1", "kind": "Overlay", "metadata": {"name": "personal-data"}, "spec": {"sensitive": sensitive}});
        site.cli.run(&[
            "apply",
            "-f",
            &site.file("overlay.yaml", &overlay.to_string()),
        ])
    };
    let refused = apply("other", "UNSET").stderr;
    assert!(
        refused.contains("family web") && refused.contains("does not support `ip`, `hash`"),
        "{refused}"
    );

    // The path of the export file is random, so it serves as a key.
    for (sent, variable, start) in [(1, "EXPORT_FILE", "hmac_"), (2, "UNSET", "****")] {
        assert_eq!(apply("web", variable).code, 0);
        ended(&site.cli, &[&START[..], &["--wait"]].concat()).completed();
        let exported = host.exports(vec![
            json!({"body": text("kim@example.org Kim%40example.org 192.0.2.7")}),
        ]);
        let words = Vec::from_iter(
            exported[0]["body"]["stringValue"]
                .as_str()
                .unwrap()
                .split(' '),
        );
        assert!(
            words[0].starts_with(start) && words[1..] == [words[0], "****"],
            "{words:?}"
        );
        until_counted(&site, sent, 0);
        site.cli.ok(&["compliance"]);
    }

    let later = std::fs::read_to_string(site.home.path().join("overlay.yaml"))
        .unwrap()
        .replace("personal-data", "pseudonyms");
    let Output { stdout, stderr, .. } =
        site.cli
            .run(&["apply", "-f", &site.file("later.yaml", &later)]);
    assert!(
        (stdout + &stderr).contains("personal-data masks email before"),
        "{stderr}"
    );
}

#[test]
fn the_config_for_older_collectors_masks_a_number_after_two_strings() {
    let site = Site::start();
    let [host] = Host::start(&site, [("web", None)]);
    deliver(&site, &[("web", spec("web", 1, &[]))]);
    let overlay = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: personal-data}\n\
        spec: {sensitive: {action: mask, native: false, minVersion: 0.150.0, patterns: [card]}}";
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", overlay)]);
    ended(&site.cli, &[&START[..], &["--wait"]].concat()).completed();
    let attributes = |string: &str, number: Value| json!([{"key": "a", "value": text(string)}, {"key": "b", "value": text(string)}, {"key": "c", "value": number}]);
    let card = "4111111111111111";
    let exported = host.exports(vec![
        json!({"attributes": attributes(card, json!({"intValue": card}))}),
    ]);
    assert_eq!(exported[0]["attributes"], attributes("****", text("****")));
}
