//! The shipped overlay and credentials, on a stock collector and on one with Muster's processor.

use super::*;

/// Stands for the secret.
const SECRET: &str = "§";

const IN_TEXT: &[&str] = &[
    r#"{"refresh_token":"§","expires_in":3600}"#,
    r#"{"user": "kim", "apiKey": "§"}"#,
    r#"{"db":{"password":"§"}}"#,
    r#"{"headers":{"Cookie":["sid=§"]}}"#,
    r#"{"vault_token":"§"}"#,
    r#"{"log":"{\"client_secret\":\"§\"}"}"#,
    "connecting with user=kim password=§ ssl=on",
    "export AWS_SECRET_ACCESS_KEY=§",
    "GET / HTTP/1.1\r\nHost: shop\r\nx-api-key: §\r\nAccept: */*",
    "> Proxy-Authorization: Basic §",
    "Authorization: Token §",
    "X-Vault-Token: §",
    "Cookie: theme=dark; session=§",
    "Set-Cookie: id=§; Path=/; HttpOnly",
    "dial amqps://orders:§@mq.example.com:5671/ failed",
    "redis://:§@cache:6379/0",
    r#"{"dsn":"mysql:\/\/app:§@db\/shop"}"#,
    "Server=db;Uid=sa;Pwd=§;Encrypt=yes",
    "database:\n  password: §\n  pool: 4",
    "{ user: 'kim', password: '§' }",
    "{'passwd': '§'}",
    "-----BEGIN RSA PRIVATE KEY-----\n§\n-----END RSA PRIVATE KEY-----",
    "charge with sk_live_§ failed",
];

const NAMES: &[&str] = &[
    "refresh_token",
    "github_token",
    "db.password",
    "webhookSecret",
    "http.request.header.x-api-key",
    "http.request.header.authorization",
    "http.response.header.set-cookie",
];

const HARMLESS: &[&str] = &[
    r#"{"usage":{"input_tokens":812,"max_tokens":4096,"token_count":9},"time_to_first_token":0.25}"#,
    r#"{"token_type":"Bearer","password_changed":true,"secret_name":"db-1-credentials"}"#,
    "cannot refresh access_token: connection refused",
    "invalid password: too short",
    "basic authentication is off for http://orders:8080/health",
    "PWD=/srv/app tokenizer=cl100k_base",
];

fn attribute(name: &str, value: Value) -> Value {
    json!({"body": text("login"), "attributes": [{"key": name, "value": value}]})
}

/// Each has the secret once.
fn leaking(secret: &str) -> Vec<Value> {
    let texts = IN_TEXT.iter().map(|it| text(&it.replace(SECRET, secret)));
    let in_text = texts.flat_map(|it| [json!({"body": it}), attribute("note", it)]);
    let by_name = NAMES.iter().flat_map(|name| {
        let entries = json!([{"key": name, "value": text(secret)}]);
        [
            attribute(name, text(secret)),
            attribute(name, json!({"arrayValue": {"values": [text(secret)]}})),
            json!({"body": {"kvlistValue": {"values": entries}}}),
        ]
    });
    in_text.chain(by_name).collect()
}

fn harmless() -> Vec<Value> {
    let bodies = HARMLESS.iter().map(|it| json!({"body": text(it)}));
    let attributes = [
        attribute("gen_ai.usage.output_tokens", json!({"intValue": "64"})),
        attribute("gen_ai.time_to_first_token", json!({"doubleValue": 0.25})),
        attribute("gen_ai.token.type", text("input")),
    ];
    bodies.chain(attributes).collect()
}

#[test]
fn each_build_of_one_role_masks_credentials_with_its_own_engine() {
    let site = Site::start();
    let slim = crate::baseline::slim_collector(&site);
    let [stock] = Host::start_with(&site, [("web-stock", None)], &["--executable", &slim]);
    let [native] = Host::start(&site, [("web-native", None)]);
    deliver(&site, &[("web", spec("web", 1, &[]))]);
    let roll_out = |overlay: &str| {
        site.cli
            .ok(&["apply", "-f", &site.file("overlay.yaml", overlay)]);
        let start = ["rollout", "start", OVERLAY, "--plan=canary", "--yes"];
        ended(&site.cli, &[&start[..], &["--wait"]].concat()).completed();
    };

    let secret = format!("k7{}", uuid::Uuid::new_v4().simple());
    let (leaking, harmless) = (leaking(&secret), harmless());
    let (matching, sent) = (2 * leaking.len(), 2 * (leaking.len() + harmless.len()));

    // Counting finds each credential, and nothing else.
    roll_out(&shipped().replace("action: mask", "action: count"));
    for host in [&stock, &native] {
        host.exports([&leaking[..], &harmless].concat());
    }
    until_counted(&site, sent, matching);

    roll_out(&shipped());
    for host in [&stock, &native] {
        let mut arrived = host.exports(leaking.clone());
        assert_eq!(arrived.len(), leaking.len());
        arrived.retain(|it| it.to_string().contains(&secret[..12]));
        assert!(arrived.is_empty(), "{}: {arrived:#?}", host.supervisor.name);
        assert_eq!(host.exports(harmless.clone()), harmless);
    }
    let leaks = until_counted(&site, 2 * sent, matching);
    site.cli.ok(&["compliance"]);

    // Only the native engine counts what it has masked.
    assert_eq!(
        crate::counts::number(&leaks["total"]["masked"]),
        leaking.len()
    );
    let certificate = site.cli.json(&["rollout", "certificate", OVERLAY]);
    let statement = &certificate["statement"];
    assert_eq!([&statement["members"], &statement["exceptions"]], [2, 0]);
    let caveats = statement["caveats"].to_string();
    for engine in ["with the native engine", "with the stock engine"] {
        assert!(caveats.contains(engine), "{caveats}");
    }
}
