//! What an editor needs: manifests that round-trip, conflicts, and mistakes by field.

use system_tests::manifest::{config, family, plan, role};

use super::*;

fn web(marker: &str) -> String {
    family("web", 1, &[role("agent", "role = raw", &config(marker))])
}

#[test]
fn an_exported_manifest_applies_unchanged_and_a_stale_edit_is_refused() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    client.apply(&web("one"));
    client.apply(&plan("slow", &["size: 1, soak: 90s", "size: 50%"], "hold"));
    for object in [json!({"family": "web"}), json!({"plan": "slow"})] {
        let manifest = client.ok("FamilyService/GetManifest", &object);
        assert_eq!(
            client.apply(manifest["yaml"].as_str().unwrap())["results"][0]["change"],
            "unchanged"
        );
    }
    let exported = server.cli().ok(&["families", "export", "web"]);
    assert_eq!(client.apply(&exported)["results"][0]["change"], "unchanged");

    let edit = |marker, seen| json!({"manifests": [{"yaml": web(marker)}], "expectedRevisions": {"web": seen}});
    for _retry in 0..2 {
        assert_eq!(
            client.ok("FamilyService/Apply", &edit("two", 1))["results"][0]["revision"],
            "2"
        );
    }
    for seen in [0, 1] {
        assert_eq!(
            client.refusal("FamilyService/Apply", &edit("three", seen)),
            (409, "REVISION_CONFLICT".into())
        );
    }
    assert_eq!(
        client.ok("FamilyService/GetManifest", &json!({"family": "web"}))["latestRevision"],
        "2"
    );
}

#[test]
fn a_mistake_names_its_field() {
    let server = Server::start(&[]);
    let yaml = web("one").replace("after: []", "after: 7");
    let explained = Client::of(&server).ok(
        "FamilyService/ExplainApply",
        &json!({"manifests": [{"yaml": yaml}]}),
    );
    assert_eq!(
        column(&explained["problems"], "field"),
        ["spec.roles[0].after"]
    );
}

#[tokio::test]
async fn a_viewer_gets_no_secret_from_a_manifest_or_an_attribute() {
    let server = Server::start(&["--require-tokens"]);
    let admin = Client::of(&server);
    let viewer = admin.with_role("viewer");
    let secret = uuid::Uuid::now_v7().simple().to_string();
    let headers = format!("debug/one: {{headers: {{authorization: Bearer {secret}}}}}");
    admin.apply(&web("one").replace("debug/one: {}", &headers));
    let wave = format!(
        "size: 100%, gate: {{checks: [converged, {{webhook: 'http://{}/hook/{secret}'}}]}}",
        server.api
    );
    admin.apply(&plan("hooked", &[&wave], ""));
    let token = admin.ok(
        "AdminService/CreateToken",
        &json!({"name": "hosts", "kind": "agent"}),
    );
    let mut http = Http::connect_with_token(server.opamp, token["secret"].as_str().unwrap()).await;
    http.ask(
        &Script::new("host")
            .with("launcher", &format!("otelcol --token {secret}"))
            .full(),
    )
    .await;

    for (method, request) in [
        ("FamilyService/GetManifest", json!({"family": "web"})),
        ("FamilyService/GetManifest", json!({"plan": "hooked"})),
        (
            "AgentService/ListAgents",
            json!({"attributes": ["launcher"]}),
        ),
    ] {
        assert!(
            admin.ok(method, &request).to_string().contains(&secret),
            "{request}"
        );
        let shown = viewer.ok(method, &request).to_string();
        assert!(
            shown.contains("[REDACTED]") && !shown.contains(&secret),
            "{shown}"
        );
    }
}

#[test]
fn the_errors_of_an_apply_have_a_kind_and_a_path() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let request = json!({"manifests": [{"yaml": web("a").replace("processors: {batch: {}}", "processors: {batch: 1}")}]});
    let (status, error) = client.call("FamilyService/Apply", &request);
    assert_eq!(
        (status, &error["details"][0]["reason"]),
        (400, &json!("INVALID_ARGUMENT"))
    );
    assert_eq!(
        error["details"][1]["fieldViolations"],
        json!([{"field": "processors.batch", "reason": "FINDING_KIND_CONFIG", "description": error["message"]}])
    );
    let finding = &client.ok("FamilyService/ExplainApply", &request)["findings"][0];
    assert_eq!(
        (&finding["path"], &finding["message"]),
        (&json!("processors.batch"), &error["message"])
    );
}

#[test]
fn a_policy_with_a_mistyped_pattern_gets_a_warning() {
    let server = Server::start(&[]);
    let yaml = "{apiVersion: muster/v1, kind: Policy, metadata: {name: p}, spec: {rules: [{require: {mask: card}}, {require: {mask: emial}}]}}";
    let applied = Client::of(&server).ok(
        "FamilyService/Apply",
        &json!({"manifests": [{"yaml": yaml}]}),
    );
    let findings = applied["results"][0]["findings"].as_array().unwrap();
    assert!(
        matches!(&findings[..], [only] if only["message"].to_string().contains("`emial`")),
        "{applied}"
    );
}
