//! Secrets reach neither a viewer nor another team.

use system_tests::raw::effective;
use system_tests::states::StateName;

use super::*;

fn secret() -> String {
    format!("k{}", uuid::Uuid::now_v7().simple())
}

#[tokio::test]
async fn an_error_that_quotes_a_secret_variable_is_masked_before_it_is_stored() {
    let site = Site::start();
    let (admin, viewer, token) = (&site.admin, &site.operator("viewer"), secret());
    let mut hosts = site.hosts("web", ["a"]).await;
    let config = |token: &str| {
        format!(
            "receivers: {{otlp: {{protocols: {{http: {{}}}}}}}}\nexporters: {{otlphttp: {{endpoint: 'https://logs.example/v1/{token}'}}}}\n\
             service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [otlphttp]}}}}}}\n"
        )
    };
    let web = family(
        "web",
        10,
        &[role("main", "role = raw", &config("${var:token}"))],
    );
    let variables =
        format!("spec:\n  variables: {{by: role, values: {{raw: {{token: {token}}}}}}}\n");
    site.apply(admin, &web.replace("spec:\n", &variables));
    site.apply(admin, &plan("holds", &["size: 100%"], "hold"));
    hosts[0].rejects = Some(format!(
        r#"Post "https://logs.example/v1/{token}": no such host"#
    ));
    ok(admin, "rollout start web --plan holds --yes");
    rollout_until(admin, "web", &mut hosts, |it| it.state_name() == "halted").await;
    let mut report = hosts[0].script.bare();
    report.effective_config = Some(effective(&config(&token)));
    let mut http = Http::connect_with_token(hosts[0].opamp, &hosts[0].token).await;
    http.ask(&report).await;

    for command in [
        "agents list",
        "agents errors",
        "agents history a",
        "rollout get web",
        "audit list",
    ] {
        for cli in [viewer, admin] {
            let shown = json(cli, command).to_string();
            assert!(
                shown.contains("no such host") && !shown.contains(&token),
                "{command}: {shown}"
            );
        }
    }
    for command in [
        "families get web",
        "preview web --supersede restart",
        "agents get a",
    ] {
        assert!(
            !json(viewer, command).to_string().contains(&token),
            "{command}"
        );
    }
    let sends_to =
        |glob: &str| json(viewer, &format!("agents list --sends-to {glob}"))["total"].clone();
    assert_eq!(sends_to("*logs.example*"), 1);
    assert_ne!(sends_to(&format!("*/v1/{}*", &token[..4])), 1);
}

#[tokio::test]
async fn a_team_cannot_obtain_an_overlays_secret_by_naming_a_family() {
    let site = Site::start();
    let (admin, key) = (&site.admin, secret());
    let (web, payments) = (
        &site.operator("editor@web"),
        &site.operator("editor@payments"),
    );
    let overlay = |selection: &str| {
        format!(
            "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: audit}}\nspec: {{{selection}, insert: [{{exporter: otlp/audit}}],\n  \
             config: 'exporters: {{otlp/audit: {{endpoint: \"audit:4317\", headers: {{api-key: {key}}}}}}}'}}\n"
        )
    };
    let of_team = |name: &str, team: &str, precedence| {
        let yaml = manifest(name, precedence, &format!("label:team = {team}"), name);
        yaml.replace(&format!("owner: {name}"), &format!("owner: {team}"))
    };
    site.apply(admin, &overlay("families: ['payments-*']"));
    roll_out(admin, "overlay/audit", &mut []).await;
    let file = site
        .server
        .write("x.yaml", &of_team("payments-x", "web", 1));
    assert_refused(
        web,
        &format!("apply -f {}", file.display()),
        "by its name alone",
    );

    site.apply(
        admin,
        &overlay("families: ['payments-*'], owners: [payments]"),
    );
    roll_out(admin, "overlay/audit", &mut []).await;
    web.apply(&file);
    assert!(!ok(web, "families get payments-x --config -o wide").contains("otlp/audit"));
    site.apply(payments, &of_team("payments-api", "payments", 2));
    for command in [
        "families get payments-api --config -o wide",
        "families diff payments-api",
    ] {
        let shown = ok(payments, command);
        assert!(
            shown.contains("otlp/audit") && !shown.contains(&key),
            "{shown}"
        );
        assert_says(admin, command, &key);
    }
}
