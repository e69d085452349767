//! What one request can make the server spend: peak memory under the worst bodies that the size limit admits.

use std::io::{Read, Write};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use proto::api::{ApplyRequest, HostListFile, Manifest, SetExpectationRequest};
use serde_json::json;
use system_tests::manifest::{config, family, role};
use system_tests::server::Server;

const MIB: usize = 1 << 20;
/// What a small request may add, whatever its size.
const ALLOWANCE: usize = 128 * MIB;
const APPLY: &str = "FamilyService/Apply";
const EXPLAIN: &str = "FamilyService/ExplainApply";
const HOSTS: &str = "CoverageService/SetExpectation";

#[derive(Clone, Copy, Debug)]
enum Form {
    Json,
    Grpc,
    GrpcWeb,
}

/// Sends one body to a new server. Its answer must contain `expected`, and its peak memory must stay within bounds.
fn measure(name: &str, role: &str, (form, method): (Form, &str), body: &[u8], expected: &str) {
    let server = Server::start(&["--require-tokens"]);
    let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(admin.trim());
    let create = format!(
        "tokens create t --kind operator --role {}",
        role.replace('@', " --team ")
    );
    let token = admin.ok(&create.split(' ').collect::<Vec<_>>());
    let (content_type, version) = match form {
        Form::Json => ("application/json", "--http1.1"),
        Form::Grpc => ("application/grpc", "--http2-prior-knowledge"),
        Form::GrpcWeb => ("application/grpc-web+proto", "--http1.1"),
    };
    // Resets the peak to the present size.
    std::fs::write(format!("/proc/{}/clear_refs", server.pid()), "5").unwrap();
    let before = peak(&server);
    let mut curl = Command::new("curl")
        .args([
            "--silent",
            "--include",
            "--noproxy",
            "*",
            "--max-time",
            "300",
            version,
        ])
        .args([
            "--data-binary",
            "@-",
            "--header",
            &format!("content-type: {content_type}"),
        ])
        .args([
            "--header",
            &format!("authorization: Bearer {}", token.trim()),
        ])
        .arg(format!("{}/muster.v1.{method}", server.api_url()))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    curl.stdin.take().unwrap().write_all(body).unwrap();
    let mut answer = Vec::new();
    curl.stdout
        .take()
        .unwrap()
        .read_to_end(&mut answer)
        .unwrap();
    curl.wait().unwrap();
    let added = peak(&server).saturating_sub(before);
    let mib = |bytes: usize| bytes as f64 / MIB as f64;
    println!(
        "{name}, {form:?}: {:.1} MiB added {:.0} MiB, {:.1} times",
        mib(body.len()),
        mib(added),
        mib(added) / mib(body.len())
    );
    let answer = String::from_utf8_lossy(&answer).replace("%20", " ");
    assert!(answer.contains(expected), "{name}: {answer:.1000}");
    assert!(added <= ALLOWANCE.max(10 * body.len()), "{name}");
}

/// VmHWM, in bytes.
fn peak(server: &Server) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.unwrap()
        .trim_end_matches("kB")
        .trim()
        .parse::<usize>()
        .unwrap()
        << 10
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&gateway::request::prefix(message), message].concat()
}

/// `unit`, repeated to about this size.
fn fill(unit: &str, bytes: usize) -> String {
    unit.repeat(bytes / unit.len())
}

fn manifest(yaml: String) -> Manifest {
    Manifest {
        yaml,
        ..Manifest::default()
    }
}

/// A family whose roles all have this config file.
fn sharing(number: usize, roles: usize, config: String) -> Manifest {
    let role =
        |n| json!({"name": format!("r{n}"), "selector": format!("n = {n}"), "configFile": "c"});
    let spec = json!({"precedence": number, "roles": (0..roles).map(role).collect::<Vec<_>>()});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": format!("f{number}")}, "spec": spec});
    Manifest {
        files: [("c".to_owned(), config)].into(),
        ..manifest(family.to_string())
    }
}

/// The idempotency key makes the server decode the request once more.
fn apply(name: &str, method: &str, manifests: Vec<Manifest>, expected: &str) {
    let request = ApplyRequest {
        manifests,
        idempotency_key: "k".to_owned(),
        ..ApplyRequest::default()
    };
    measure(
        name,
        "editor",
        (Form::Grpc, method),
        &framed(&request.encode_to_vec()),
        expected,
    );
}

#[test]
fn a_caller_without_the_permission_has_nothing_parsed() {
    let body = format!(r#"{{"manifests":[{}{{}}]}}"#, fill("{},", 28 * MIB));
    measure(
        "empty manifests, viewer",
        "viewer@payments",
        (Form::Json, APPLY),
        body.as_bytes(),
        " 403 ",
    );
    let body = framed(fill("\n\0", 28 * MIB).as_bytes());
    measure(
        "empty manifests, viewer",
        "viewer",
        (Form::GrpcWeb, APPLY),
        &body,
        "grpc-status: 7",
    );
}

#[test]
fn requests_are_bounded_in_every_encoding() {
    let send =
        |name, call, body: &[u8], expected| measure(name, "editor@payments", call, body, expected);
    let many = "more than 50000 fields";
    let body = format!(r#"{{"manifests":[{}{{}}]}}"#, fill("{},", 28 * MIB));
    send(
        "empty manifests",
        (Form::Json, APPLY),
        body.as_bytes(),
        many,
    );
    let mut body = framed(fill("\n\0", 28 * MIB).as_bytes());
    send("empty manifests", (Form::Grpc, APPLY), &body, many);
    send("empty manifests", (Form::GrpcWeb, APPLY), &body, many);
    body[0] = 1;
    send(
        "compressed",
        (Form::Grpc, APPLY),
        &body,
        "compressed requests are not supported",
    );
    let body = framed(fill("\n\0", 4 * MIB).as_bytes());
    send(
        "empty UIDs",
        (Form::Grpc, "AgentService/RestartAgents"),
        &body,
        many,
    );
    let body = format!(r#"{{"dryRun":"{}"}}"#, fill("\x7f", 4 * MIB));
    send(
        "a string for a flag",
        (Form::Json, APPLY),
        body.as_bytes(),
        "the limit is 128 KiB",
    );
    let list = (Form::Json, "AgentService/ListAgents");
    let selector = |bytes| json!({"selector": fill("é,", bytes)}).to_string();
    send(
        "a long selector",
        list,
        selector(3 * MIB).as_bytes(),
        "the limit is 128 KiB",
    );
    send(
        "too large",
        list,
        selector(5 * MIB).as_bytes(),
        "4 MiB that ListAgents accepts",
    );
}

#[test]
fn manifests_are_bounded_before_they_expand() {
    let nodes = "more than 100000 keys and values";
    let maps = format!("[{}]", fill("a: ,", MIB - 8));
    apply("small maps", APPLY, vec![manifest(maps.clone()); 30], nodes);
    let values = json!({"yaml": maps}).to_string();
    measure(
        "small maps with a values file",
        "editor",
        (Form::Json, "AuthoringService/ParseValues"),
        values.as_bytes(),
        nodes,
    );
    apply(
        "small maps in configs",
        APPLY,
        (0..30).map(|n| sharing(n, 1, maps.clone())).collect(),
        "too many values",
    );
    let anchors: String = (0..60).map(|n| format!("&a{n} [")).collect();
    apply(
        "nested anchors",
        APPLY,
        vec![manifest(anchors + &"1,".repeat(90_000) + &"]".repeat(60)); 100],
        nodes,
    );
    let padded = config("a") + &fill("#", 1_000_000);
    apply(
        "a shared file",
        APPLY,
        (0..30).map(|n| sharing(n, 32, padded.clone())).collect(),
        "several roles share",
    );
    let keys: String = (0..45_000).map(|n| format!("k{n}: 1\n")).collect();
    apply(
        "unknown keys",
        EXPLAIN,
        vec![manifest(keys); 60],
        "too many errors",
    );
    let undefined = |key: &str| {
        let names: Vec<String> = (0..50_000).map(|n| format!("r{n}")).collect();
        format!(
            "service:\n  pipelines:\n    ? logs/{key}\n    : {{receivers: [{}]}}",
            names.join(",")
        )
    };
    apply(
        "undefined components",
        EXPLAIN,
        (0..80).map(|n| sharing(n, 1, undefined("a"))).collect(),
        "too many errors",
    );
    apply(
        "a long key",
        APPLY,
        vec![sharing(0, 1, undefined(&fill("a", MIB / 2)))],
        "very long keys",
    );
    let patterns: Vec<String> = (0..64)
        .map(|n| format!("k{n} =~ '(a{{100}}){{50}}'"))
        .collect();
    let selective = family("f", 1, &[role("agent", &patterns.join(", "), &config("a"))]);
    apply(
        "large patterns",
        APPLY,
        vec![manifest(selective); 10_000],
        "compile to more than",
    );
}

#[test]
fn keys_and_columns_are_bounded_after_they_expand() {
    let keys = |count| {
        config("a")
            + &String::from_iter((0..count).map(|n| format!("k{n}{}: 1\n", "::a".repeat(55))))
    };
    for (name, manifests, expected) in [
        (
            "joined keys",
            vec![sharing(0, 1, keys(5_000))],
            "too many values",
        ),
        (
            "joined keys in many families",
            (0..50).map(|n| sharing(n, 1, keys(100))).collect(),
            "too much data in all",
        ),
    ] {
        apply(name, APPLY, manifests.clone(), expected);
        let diff = proto::api::DiffManifestsRequest {
            manifests,
            ..Default::default()
        };
        let call = (Form::Grpc, "AuthoringService/DiffManifests");
        measure(
            name,
            "viewer",
            call,
            &framed(&diff.encode_to_vec()),
            expected,
        );
    }
    let header = String::from_iter((0..50_000).map(|n| format!("c{n},")));
    let values =
        json!({"yaml": "spec: {variables: {by: site}}", "content": STANDARD.encode(header)});
    let call = (Form::Json, "AuthoringService/ParseValues");
    measure(
        "many columns",
        "editor",
        call,
        values.to_string().as_bytes(),
        "more than 16384 columns",
    );
}

#[test]
fn large_valid_configs_are_not_copied_without_bound() {
    for (families, expected) in [
        (4, "created"),
        (6, "too large for one apply"),
        (31, "too large for one apply"),
    ] {
        let sent = (0..families).map(|n| sharing(n, 1, system_tests::manifest::padded_config(n)));
        let manifests: Vec<_> = sent
            .map(|sent| json!({"yaml": sent.yaml, "files": sent.files}))
            .collect();
        let body = json!({"manifests": manifests, "idempotencyKey": "k"}).to_string();
        measure(
            "large configs",
            "editor",
            (Form::Json, APPLY),
            body.as_bytes(),
            expected,
        );
    }
}

#[test]
fn a_long_note_is_not_copied_into_thousands_of_revisions() {
    let request = ApplyRequest {
        manifests: (0..3000).map(|n| sharing(n, 1, config("a"))).collect(),
        note: fill("x", 120_000),
        ..ApplyRequest::default()
    };
    let (call, body) = ((Form::Grpc, APPLY), framed(&request.encode_to_vec()));
    measure(
        "a long note",
        "editor",
        call,
        &body,
        "too large for one apply",
    );
}

#[test]
fn host_lists_are_bounded_while_they_are_read() {
    let size = 12 * MIB;
    let labels: String = (0..1_000_000).map(|n| format!(r#""{n:x}":"","#)).collect();
    let wide = "host".to_owned() + &",x".repeat(48) + "\n";
    let wide = (0..100_000).fold(wide, |text, n| {
        text + &format!("h{n}{}\n", ",xx".repeat(48))
    });
    let cases: [(&str, Vec<u8>, &str); 8] = [
        (
            "empty nodes",
            format!(r#"{{"items":[{}{{}}]}}"#, fill("{},", size)).into(),
            "no metadata.name",
        ),
        (
            "many labels",
            format!(r#"{{"metadata":{{"name":"a","labels":{{{labels}"a":""}}}}}}"#).into(),
            "sampleHosts",
        ),
        ("empty lines", fill("\n", size).into(), "lists no hosts"),
        ("short lines", fill("a\n", size).into(), "more than"),
        ("commas", fill("a,", size).into(), "more than 5000000 cells"),
        ("a wide table", wide.into(), r#""expected":"100000""#),
        (
            "one long cell",
            format!("host,x\na,{}", fill("é", size)).into(),
            "sampleHosts",
        ),
        (
            "a Latin-1 file",
            [b"host,x\na,".to_vec(), vec![0xe9; size]].concat(),
            "line 2 is not valid UTF-8",
        ),
    ];
    for (name, content, expected) in cases {
        let content = STANDARD.encode(content);
        let body =
            format!(r#"{{"name":"a","hosts":{{"content":"{content}"}},"idempotencyKey":"k"}}"#);
        measure(
            name,
            "editor",
            (Form::Json, HOSTS),
            body.as_bytes(),
            expected,
        );
    }
    let request = SetExpectationRequest {
        name: "a".to_owned(),
        hosts: Some(HostListFile {
            content: fill("a1 ", 14 * MIB).into(),
            ..HostListFile::default()
        }),
        ..SetExpectationRequest::default()
    };
    let body = framed(&request.encode_to_vec());
    measure(
        "one long line",
        "editor",
        (Form::Grpc, HOSTS),
        &body,
        "more than 100,000 hosts",
    );
}

#[test]
fn a_viewers_concurrent_uploads_do_not_exhaust_a_small_server_or_block_an_admin() {
    const REQUESTS: usize = 48;
    let server = Server::start(&["--require-tokens"]);
    let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(admin.trim());
    let create = "tokens create pr --kind operator --role viewer --team web";
    let token = admin.ok(&create.split(' ').collect::<Vec<_>>());
    let (pid, limit) = (server.pid().to_string(), 1_228 * MIB);
    let limited = Command::new("prlimit")
        .args(["--pid", &pid, &format!("--data={limit}")])
        .status();
    assert!(limited.unwrap().success());

    // Eight manifests of comments, which together have just under the largest allowed size.
    let request = proto::api::DiffManifestsRequest {
        manifests: vec![manifest(fill("# a comment\n", 4 * MIB - 1024)); 8],
        ..Default::default()
    };
    let body = server.write("body", "");
    std::fs::write(&body, framed(&request.encode_to_vec())).unwrap();
    let upload = |_| {
        Command::new("curl")
            .args([
                "--silent",
                "--include",
                "--noproxy",
                "*",
                "--max-time",
                "120",
            ])
            .args(["--request", "POST", "--upload-file"])
            .arg(&body)
            .args([
                "--header",
                "content-type: application/grpc-web+proto",
                "--header",
                "expect:",
            ])
            .args([
                "--header",
                &format!("authorization: Bearer {}", token.trim()),
            ])
            .arg(format!(
                "{}/muster.v1.AuthoringService/DiffManifests",
                server.api_url()
            ))
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    };
    let uploads: Vec<_> = (0..REQUESTS).map(upload).collect();
    let small = family("small", 1, &[role("agent", "a = b", &config("small"))]);
    admin.apply(&server.write("small.yaml", &small));
    let answers = uploads
        .into_iter()
        .map(|it| it.wait_with_output().unwrap().stdout);
    let answers: Vec<_> = answers
        .map(|it| String::from_utf8_lossy(&it).replace("%20", " "))
        .collect();
    let refused = answers
        .iter()
        .filter(|it| it.contains("grpc-status: 8"))
        .count();
    println!(
        "{refused} of {REQUESTS} refused, peak {} MiB",
        peak(&server) / MIB
    );
    assert!((1..REQUESTS).contains(&refused), "{:.500}", answers[0]);
    assert!(peak(&server) < 512 * MIB);
    admin.ok(&["families", "get", "small"]);
}
