//! Masking by patterns with real Supervisors and collectors: every spelling in the manual, and hosts with local files.

use serde_json::{Value, json};
use system_tests::cli::Output;

use crate::fleet::{arrives, ended, watch};
use crate::logs::{self, Sink};
use crate::peers::{QUICK, Supervisor, programs, source};
use crate::site::Site;

const OVERLAY: &str = "overlay/personal-data";
const START: [&str; 6] = ["rollout", "start", OVERLAY, "--plan", "all", "--yes"];

/// It lists no processors, so those of a local file apply.
const CONFIG: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
exporters: {file: {path: "${env:EXPORT_FILE}", append: true, flush_interval: 50ms}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [file]}}}
"#;

const OWN_MASKING: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
processors: {redaction/own: {allow_all_keys: true, blocked_values: [hunter2]}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], processors: [redaction/own], exporters: [debug]}}}
"#;

/// The overlay sets no `profile_statements`, so the merge keeps these.
const ADDED_SETTING: &str = r#"
processors: {transform/personal-data: {profile_statements: ['set(resource.attributes["a"], "b")']}}
"#;

/// A collector with a family of its own.
struct Host {
    supervisor: Supervisor,
    sink: Sink,
}

impl Host {
    fn start(site: &Site, name: &str, precedence: usize, local: Option<&str>) -> Host {
        let sink = Sink::new(site.home.path().join(format!("{name}.jsonl")));
        let file = local.map(|it| {
            format!(
                "--config-file={}",
                site.file(&format!("{name}-local.yaml"), it)
            )
        });
        let options: Vec<&str> = [QUICK].into_iter().chain(file.as_deref()).collect();
        let supervisor = site.spawn(
            name,
            &options,
            vec![("EXPORT_FILE", sink.path().display().to_string())],
        );
        arrives(&site.cli, name);
        assert_eq!(site.apply(name, precedence, &[CONFIG]).code, 0);
        watch(&site.cli, &site.roll_out(name)).completed();
        Host { supervisor, sink }
    }

    /// Sends log records, and returns them as they were exported.
    fn exports(&self, mut records: Vec<Value>) -> Vec<Value> {
        let offset = self.sink.len();
        records.push(json!({"body": text("last: ")}));
        logs::send_records(self.supervisor.otlp, &records);
        let exported: Value =
            serde_json::from_str(&self.sink.after(offset, &["last".to_owned()])).unwrap();
        let records = exported["resourceLogs"][0]["scopeLogs"][0]["logRecords"].as_array();
        records.unwrap().split_last().unwrap().1.to_vec()
    }
}

fn text(text: &str) -> Value {
    json!({"stringValue": text})
}

/// The manual's overlay, and what its tables say is sent and arrives.
fn manual() -> (String, Vec<(String, String)>) {
    let guide =
        std::fs::read_to_string(source().join("../../docs/guides/sensitive-data.md")).unwrap();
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
fn every_spelling_arrives_as_the_manual_says() {
    let otelcol = programs().join("otelcol-test");
    let site = Site::with(&["--otelcol", otelcol.to_str().unwrap()]);
    let host = Host::start(&site, "web", 1, None);
    let (overlay, mut rows) = manual();
    assert_eq!(rows.len(), 34);
    rows.push(("by EMP-004711".to_owned(), "by ****".to_owned()));
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", &overlay)]);
    ended(&site.cli, &[&START[..], &["--wait"]].concat()).completed();

    let record = |value: &str| json!({"body": text(value), "attributes": [{"key": "note", "value": text(value)}]});
    let exported = host.exports(rows.iter().map(|(sent, _)| record(sent)).collect());
    assert_eq!(exported.len(), rows.len());
    for ((sent, expected), found) in rows.iter().zip(exported) {
        let found = json!({"body": found["body"], "attributes": found["attributes"]});
        assert_eq!(found, record(expected), "{sent}");
    }

    let attributes = |to: Value| json!([{"key": "to", "value": to}, {"key": "status", "value": {"intValue": "200"}}]);
    let nested = attributes(json!({"arrayValue": {"values": [text("kim@example.org")]}}));
    let exported = host.exports(vec![json!({"attributes": nested})]);
    assert_eq!(exported[0]["attributes"], attributes(text(r#"["****"]"#)));

    site.cli.ok(&["compliance"]);
    let statement = site.cli.json(&["rollout", "certificate", OVERLAY])["statement"].take();
    assert_eq!([&statement["members"], &statement["exceptions"]], [1, 0]);
    let tests = statement["overlay"]["tests"].as_array().unwrap();
    assert!(
        tests.len() == 8 && tests.iter().all(|it| it["outcome"] == "passed"),
        "{tests:#?}"
    );
    assert!(
        statement["caveats"]
            .to_string()
            .contains("span links, bytes values"),
        "{statement:#}"
    );
    let again = site
        .cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", &overlay)]);
    assert!(again.contains("unchanged"), "{again}");
    let generated = site
        .cli
        .ok(&["overlays", "export", "personal-data", "--generated"]);
    assert!(generated.contains("transform/personal-data"), "{generated}");
    host.supervisor.interrupt();
}

#[test]
fn a_local_file_neither_loses_its_processors_nor_changes_the_overlay_unnoticed() {
    let site = Site::start();
    let own = Host::start(&site, "own", 1, Some(OWN_MASKING));
    let added = Host::start(&site, "added", 2, Some(ADDED_SETTING));
    site.cli
        .apply(&source().join("../../deploy/overlays/personal-data.yaml"));

    let Output { code, stderr, .. } = site.cli.run(&START);
    assert!(
        code == 4 && stderr.contains("redaction/own in pipeline logs of own"),
        "{stderr}"
    );
    ended(
        &site.cli,
        &[
            &START[..],
            &["--wait", "--skip", "own", "--reason", "local"],
        ]
        .concat(),
    )
    .completed();
    assert_eq!(
        own.exports(vec![json!({"body": text("hunter2")})])[0]["body"],
        text("****")
    );

    let Output { code, stdout, .. } =
        site.cli
            .run(&["compliance", "-o", "wide", "-l", "host.name = added"]);
    assert!(
        code == 9 && stdout.contains("has the setting profile_statements"),
        "{stdout}"
    );
    let statement = site.cli.json(&["rollout", "certificate", OVERLAY])["statement"].take();
    assert_eq!([&statement["members"], &statement["exceptions"]], [2, 2]);
    [own, added].iter().for_each(|it| it.supervisor.interrupt());
}
