//! Counts of sensitive data from real collectors: find it, mask it, and prove that it is gone.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use system_tests::cli::Output;
use system_tests::server::get;
use system_tests::wait::{SOON, eventually_blocking, holds};

use crate::awkward::{Awkward, LOCAL_SECRET};
use crate::fleet::{Ended, ended};
use crate::host::{Host, deliver, spec, text};
use crate::logs::{PERSONAL, Stream};
use crate::site::Site;

const OVERLAY: &str = "overlay/personal-data";
const EMAIL: &str = "kim.lee@corp.example.org";
const CARD: &str = "4012888888881881";

/// Moves a value out of the body, where the pattern `password` finds it whole, into an attribute that masking cannot
/// match. The pair of key and value still does.
const PARSES_PASSWORDS: &str = r#"
processors:
  transform/parse: {log_statements: ['merge_maps(log.attributes, ExtractPatterns(log.body, "password=(?P<password>\\w+)"), "upsert")']}
service: {pipelines: {logs: {processors: [transform/parse]}}}
"#;

fn apply(site: &Site, sensitive: &str) {
    let password = r"{name: password, regex: 'password[=\s]\w+', examples: [password=example]}";
    let overlay = format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: personal-data}}\n\
         spec: {{sensitive: {{{sensitive}, native: false, patterns: [email, card, {password}]}}}}"
    );
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", &overlay)]);
}

fn roll_out(site: &Site, name: &str, options: &[&str]) -> Ended {
    ended(
        &site.cli,
        &[&["rollout", "start", name, "--yes", "--wait"], options].concat(),
    )
}

fn leaks(site: &Site) -> (i32, Value) {
    let Output { code, stdout, .. } = site.cli.run(&["leaks", "--all", "-o", "json"]);
    (
        code,
        serde_json::from_str::<Value>(&stdout).unwrap()["overlays"][0].take(),
    )
}

/// Waits until so many records are examined, and checks how many of them matched.
#[track_caller]
pub fn until_counted(site: &Site, examined: usize, matched: usize) -> Value {
    let leaks = eventually_blocking(SOON, "the counts", || {
        let (_, leaks) = leaks(site);
        holds(number(&leaks["total"]["examined"]) == examined, &leaks).map(|()| leaks)
    });
    assert_eq!(number(&leaks["total"]["matched"]), matched, "{leaks:#}");
    leaks
}

pub fn number(value: &Value) -> usize {
    value.to_string().trim_matches('"').parse().unwrap()
}

fn attributes(value: Value) -> Value {
    json!([{"key": "note", "value": value}])
}

/// 1,000 records. The first of them are `leaking` merged over an ordinary one.
fn thousand(ordinary: &Value, leaking: &[Value]) -> Vec<Value> {
    let mut all = vec![ordinary.clone(); 1000];
    for (record, fields) in all.iter_mut().zip(leaking) {
        record
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
    }
    all
}

/// Ten of 1,000 have an address, and two of those a card number as well.
fn logs() -> Value {
    let nested = json!({"kvlistValue": {"values": attributes(text(EMAIL))}});
    let leaking = [
        json!({"body": text(&format!("{EMAIL} paid with {CARD}"))}),
        json!({"body": text(EMAIL), "attributes": attributes(json!({"intValue": CARD}))}),
        json!({"body": nested}),
        json!({"body": {"arrayValue": {"values": [text(EMAIL)]}}}),
        json!({"attributes": attributes(nested.clone())}),
        json!({"attributes": [{"key": EMAIL, "value": text("")}]}),
        json!({"attributes": [{"key": "a", "value": {"doubleValue": "NaN"}}, {"key": "b", "value": text(EMAIL)}]}),
        json!({"severityText": EMAIL}),
    ];
    let ordinary =
        json!({"body": text("started getty@tty1.service"), "attributes": attributes(text("ok"))});
    let mut records = thousand(&ordinary, &leaking);
    records.truncate(998);
    let marked = json!({"attributes": attributes(text(EMAIL))});
    json!({"resourceLogs": [
        {"scopeLogs": [{"logRecords": records}, {"scope": marked, "logRecords": [ordinary]}]},
        {"resource": marked, "scopeLogs": [{"logRecords": [ordinary]}]},
    ]})
}

/// Ten of 1,000 have a card number.
fn traces() -> Value {
    let fields = [
        json!({"name": CARD}),
        json!({"attributes": attributes(text(CARD))}),
        json!({"status": {"message": CARD}}),
        json!({"events": [{"name": CARD}, {"name": CARD}]}),
        json!({"events": [{"name": "paid", "attributes": attributes(text(CARD))}]}),
    ];
    let ordinary = json!({"name": "GET /", "traceId": "1".repeat(32), "spanId": "1".repeat(16)});
    let spans = thousand(&ordinary, &[fields.clone(), fields].concat());
    json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})
}

/// Of 1,000 data points, so many `pairs` have an address.
fn metrics(pairs: usize) -> Value {
    let fields = [
        json!({"attributes": attributes(text(EMAIL))}),
        json!({"exemplars": [{"asInt": "1", "filteredAttributes": attributes(text(EMAIL))}]}),
    ];
    let points = thousand(&json!({"asInt": "1"}), &vec![fields; pairs].concat());
    json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "up", "gauge": {"dataPoints": points}}]}]}]})
}

pub fn contains(directory: &Path, value: &str) -> bool {
    directory
        .read_dir()
        .unwrap()
        .map(|it| it.unwrap().path())
        .any(|path| match std::fs::read(&path) {
            Ok(bytes) => bytes.windows(value.len()).any(|it| it == value.as_bytes()),
            Err(_) => path.is_dir() && contains(&path, value),
        })
}

#[test]
fn counts_find_the_leaks_prove_that_masking_ends_them_and_notice_their_return() {
    let site = Site::start();
    let hosts = Host::start(
        &site,
        ["web-1", "web-2", "shop", "lab"].map(|it| (it, None)),
    );
    let families = ["web", "shop", "lab"].into_iter().zip(1..);
    deliver(
        &site,
        &Vec::from_iter(families.map(|(name, at)| (name, spec(name, at, &[])))),
    );
    let [web, _, shop, lab] = &hosts;
    let send = || {
        let all = [
            (web, "logs", logs()),
            (shop, "traces", traces()),
            (shop, "metrics", metrics(5)),
            (lab, "metrics", metrics(0)),
        ];
        all.map(|(host, signal, request)| host.passes(signal, &request))
    };
    let before = send();

    apply(&site, "action: count");
    roll_out(&site, OVERLAY, &["--plan", "canary"]).completed();
    assert_eq!(send(), before);
    let counted = until_counted(&site, 4000, 30);
    let mut found = vec![];
    for family in counted["families"].as_array().unwrap() {
        for signal in family["counts"]["signals"].as_array().unwrap() {
            let patterns = signal["patterns"].as_object().unwrap().iter();
            let patterns: String = patterns
                .map(|(name, it)| format!(", {} {name}", number(it)))
                .collect();
            let (family, name) = (
                family["family"].as_str().unwrap(),
                signal["signal"].as_str().unwrap(),
            );
            found.push(format!(
                "{family} {name}: {} of {}{patterns}",
                number(&signal["matched"]),
                number(&signal["examined"])
            ));
        }
    }
    assert_eq!(
        found,
        [
            "shop metrics: 10 of 1000, 10 email",
            "shop traces: 10 of 1000, 10 card",
            "web logs: 10 of 1000, 2 card, 10 email",
            "lab metrics: 0 of 1000"
        ]
    );
    site.cli.ok(&["leaks"]);
    site.cli.ok(&["compliance"]);

    apply(&site, "action: mask");
    roll_out(&site, OVERLAY, &["--plan", "canary"]).completed();
    // Records count as later than a match from the next full second on.
    std::thread::sleep(Duration::from_secs(2));
    let arrived = Value::from_iter(send()).to_string();
    assert!(
        !arrived.contains(EMAIL)
            && !arrived.contains(CARD)
            && arrived.contains("getty@tty1.service")
    );
    until_counted(&site, 8000, 30);
    roll_out(&site, OVERLAY, &["--plan", "canary"]).completed();
    let certificate = site.cli.ok(&["rollout", "certificate", OVERLAY]);
    assert!(certificate.starts_with("Protected: "), "{certificate}");
    for expected in [
        "30 of 8,000 examined records matched",
        "traffic of web-2 (not verified: no record was examined)",
    ] {
        assert!(certificate.contains(expected), "{certificate}");
    }

    a_teams_revision_stops_at_its_canary(&site, &hosts[..2]);
    a_local_file_raises_a_violation(&site, shop);

    assert_unknown_to_muster(
        &site,
        ["shop", "web"],
        &[EMAIL, CARD, PERSONAL[0], "hunter3"],
    );
}

/// Searches the server's responses, metrics, log and data.
pub fn assert_unknown_to_muster(site: &Site, [agent, family]: [&str; 2], values: &[&str]) {
    let (_, metrics) = get(site.server.api, "/metrics").unwrap();
    let commands = [
        "leaks --all",
        "compliance",
        "audit list",
        &format!("agents get {agent}"),
        &format!("agents usage {agent}"),
        &format!("rollout get {family}"),
    ];
    let run = |line: &str| {
        site.cli
            .run(&Vec::from_iter(line.split(' ').chain(["-o", "json"])))
            .stdout
    };
    let shown = commands.map(run).concat() + &metrics + &site.server.log();
    for value in values {
        assert!(
            !shown.contains(value) && !contains(&site.server.data, value),
            "{value}"
        );
    }
}

fn a_teams_revision_stops_at_its_canary(site: &Site, hosts: &[Host]) {
    let stream = Stream::start(
        hosts
            .iter()
            .map(|it| ("password=hunter3".to_owned(), it.supervisor.otlp)),
    );
    site.store("web", &spec("web", 1, &[PARSES_PASSWORDS]));
    let Ended { output, rollout } = roll_out(site, "web", &["--plan", "canary"]);
    assert!(
        output.code == 7 && output.stderr.contains("left 1 agent unmasked"),
        "{rollout:#}"
    );
    drop(stream);
    let leaking = hosts.iter().filter(|it| it.sink.text().contains("hunter3"));
    assert_eq!(leaking.count(), 1);
}

fn a_local_file_raises_a_violation(site: &Site, host: &Host) {
    let weaker = r#"processors: {transform/personal-data: {trace_statements: ['set(span.name, "x") where false']}}"#;
    host.supervisor.override_config(weaker);
    let before = host.supervisor.collector();
    site.cli.ok(&["agents", "restart", "shop", "--yes"]);
    eventually_blocking(SOON, "another collector", || {
        let now = host.supervisor.collector();
        holds(now.is_some() && now != before, now)
    });
    host.passes("traces", &traces());
    let leaked = Instant::now();
    eventually_blocking(SOON, "a violation", || {
        let output = site.cli.run(&["leaks", "--family", "shop"]);
        holds(
            output.code == 9 && output.stdout.contains("card in traces"),
            output,
        )
    });
    println!(
        "the violation took {:?}, with exports every {:?}",
        leaked.elapsed(),
        Duration::from_secs(1)
    );
    assert_eq!(
        site.cli.run(&["compliance", "-l", "host.name = shop"]).code,
        9
    );
}

#[test]
fn a_sample_examines_its_share_and_every_figure_says_so() {
    let site = Site::start();
    let [host] = Host::start(&site, [("web", None)]);
    deliver(&site, &[("web", spec("web", 1, &[]))]);
    apply(&site, "action: count, sample: 25%");
    roll_out(&site, OVERLAY, &["--plan", "canary"]).completed();
    let resource = json!({"scopeLogs": [{"logRecords": [{"body": text(EMAIL)}]}]});
    let exported = host.passes("logs", &json!({"resourceLogs": vec![resource; 4000]}));
    assert_eq!(exported["resourceLogs"].as_array().unwrap().len(), 4000);
    // Seven standard deviations.
    eventually_blocking(SOON, "a quarter of the records", || {
        let total = leaks(&site).1["total"].take();
        holds(
            (800..1200).contains(&number(&total["matched"]))
                && total["examined"] == total["matched"],
            total,
        )
    });
    assert!(site.cli.ok(&["leaks"]).contains("in a sample of 25%"));
    let fresh = roll_out(&site, OVERLAY, &["--plan", "canary"]);
    assert!(
        fresh.output.stderr.contains("in a sample of 25%"),
        "{fresh:#?}"
    );
}

#[test]
fn slow_each_awkward_agent_gets_a_true_line() {
    let site = Site::start();
    let fleet = Awkward::start(&site);
    apply(&site, "action: mask");
    let preview = site
        .cli
        .run(&["preview", OVERLAY, "--plan", "canary", "-o", "wide"]);
    let preview = preview.stdout + &preview.stderr;
    println!("{preview}");
    for expected in [
        "redaction/own in pipeline logs of local",
        "no agent of family slim can run the overlay",
        "some agents of family pods cannot run the overlay",
        "bare",
    ] {
        assert!(preview.contains(expected), "{expected}");
    }
    let skip = [
        "--plan",
        "canary",
        "--skip",
        "local,slim",
        "--reason",
        "blocked",
    ];
    let roll_out = || {
        let start = ["rollout", "start", OVERLAY, "--yes"];
        site.cli.ok(&[&start[..], &skip].concat());
        let approve = ["approve", OVERLAY, "--revision", "1", "--plan", "canary"];
        site.cli.as_user("approver").run(&approve);
        ended(&site.cli, &["rollout", "watch", OVERLAY]).left_exposed(4);
    };
    roll_out();

    let record = json!({"body": text(&format!("{EMAIL} {LOCAL_SECRET}"))});
    let [local, masked @ .., _idle] = &fleet.hosts;
    assert_eq!(
        local.exports(vec![record.clone()])[0]["body"],
        text(&format!("{EMAIL} ****"))
    );
    for host in masked {
        assert_eq!(
            host.exports(vec![record.clone()])[0]["body"],
            text(&format!("**** {LOCAL_SECRET}"))
        );
    }
    let counted = until_counted(&site, masked.len(), 0);
    println!("{}", site.cli.run(&["leaks", "--all"]).stdout);
    assert_eq!(leaks(&site).0, 9);
    roll_out();
    let certificate = site.cli.json(&["rollout", "certificate", OVERLAY]);
    println!(
        "{}",
        site.cli
            .ok(&["rollout", "certificate", OVERLAY, "-o", "wide"])
    );

    let by_name = |all: &Value| -> BTreeMap<String, Value> {
        let all = all.as_array().unwrap().iter();
        all.map(|it| (it["name"].as_str().unwrap().to_owned(), it.clone()))
            .collect()
    };
    let (agents, lines) = (by_name(&counted["agents"]), by_name(&certificate["agents"]));
    let no_overlay = "its family lacks this version of the overlay";
    for (name, certified, status, detail) in [
        ("local", "exception skipped", "uncounted", no_overlay),
        ("slim", "exception skipped", "uncounted", no_overlay),
        (
            "old",
            "exception missing component",
            "uncounted",
            "collector 0.156.0 or newer",
        ),
        (
            "bare",
            "exception report only",
            "uncounted",
            "it only reports",
        ),
        ("idle", "member applied", "idle", "no record was examined"),
        ("pods-a", "member applied", "clean", ""),
        ("pods-b", "member applied", "clean", ""),
        ("joined", "member applied", "clean", ""),
        ("approved", "member applied", "clean", ""),
    ] {
        let (agent, line) = (&agents[name], &lines[name]);
        let text = |value: &Value| value.as_str().unwrap().to_lowercase();
        assert!(
            text(&agent["status"]).ends_with(status) && text(&agent["detail"]).contains(detail),
            "{agent:#}"
        );
        assert_eq!(
            format!("{} {}", text(&line["kind"]), text(&line["status"])),
            certified,
            "{name}"
        );
        assert_eq!(line["counts"]["status"], status, "{name}");
    }
    assert!(
        !agents.contains_key("empty") && lines["empty"]["kind"] == "absent",
        "{lines:#?}"
    );
}
