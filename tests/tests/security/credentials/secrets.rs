//! Literal secrets reach agents and editors, but not viewers or previews.

use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::offer;
use system_tests::wait::{SOON, eventually};

use super::*;

#[tokio::test]
async fn a_literal_secret_is_warned_about_and_hidden_from_viewers_and_previews() {
    let (server, admin) = secured();
    let (viewer, editor) = (operator(&admin, "viewer"), operator(&admin, "editor"));
    let secret = uuid::Uuid::now_v7().simple().to_string();
    let mut agent = Script::new("host").with("launcher", &format!("otelcol --token {secret}"));
    let mut http = Http::connect_with_token(server.opamp, &ok(&admin, "tokens create hosts")).await;
    http.ask(&agent.full()).await;

    let body = config("one").replace(
        "debug/one: {}",
        &format!("debug/one: {{headers: {{authorization: Bearer {secret}}}}}"),
    );
    let body = format!("# password: {secret}\n{body}");
    let wave = format!(
        "size: 100%, gate: {{checks: [converged, {{webhook: 'http://{}/hook/{secret}'}}]}}",
        server.api
    );
    let manifests = [
        family("f", 1, &[role("raw", "role = raw", &body)]),
        plan("hooked", &[&wave], ""),
    ];
    let applied = editor
        .apply(&server.write("f.yaml", &manifests.join("---\n")))
        .to_string();
    assert!(
        applied.contains("literal secret")
            && applied.contains("headers.authorization")
            && !applied.contains(&secret),
        "{applied}"
    );

    let assert_hidden = |cli, command| {
        let shown = ok(cli, &format!("{command} -o json"));
        assert!(
            shown.contains("[REDACTED]") && !shown.contains(&secret),
            "{command}: {shown}"
        );
    };
    assert_hidden(&editor, "preview f");
    assert_hidden(&viewer, "preview f --plan hooked");
    assert_hidden(&viewer, "plans list");
    ok(&editor, "rollout start f --yes");
    let (_, files) = eventually(SOON, "an offer", async || {
        offer(&http.ask(&agent.bare()).await).ok_or_else(String::new)
    })
    .await;
    assert_eq!(files.into_values().next_back(), Some(body));

    for command in [
        "families get f",
        "families diff f",
        "agents get host",
        "agents count --by launcher",
    ] {
        assert_hidden(&viewer, command);
        assert!(
            ok(&editor, &format!("{command} -o json")).contains(&secret),
            "{command}"
        );
    }
    assert!(!ok(&viewer, "audit export").contains(&secret));
}
