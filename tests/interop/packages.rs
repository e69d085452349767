//! A role's collector version, on a host that installs no package. `truth/upgrades.rs` has the hosts that do.

use serde_json::{Value, json};

use crate::fleet::{self, CANDIDATE};
use crate::peers::{QUICK, collector_version};
use crate::site::{BASE, Site};

fn conditions(agent: &Value) -> String {
    agent["agent"]["conditions"].to_string()
}

#[test]
fn the_upstream_supervisor_gets_the_config_and_is_named_while_it_runs_another_version() {
    let site = Site::start();
    let _supervisor = site.connect("host", &[QUICK]);
    let apply = |version: &str| {
        let role = json!({"name": "agent", "selector": "*", "config": BASE, "collector": {"version": version}});
        site.store("host", &json!({"precedence": 1, "roles": [role]}));
    };
    apply(&collector_version());
    fleet::watch(&site.cli, &site.roll_out("host")).completed();
    site.until("host", "converged");

    apply(CANDIDATE);
    let preview = site.cli.ok(&["preview", "host"]);
    let warning = "1 agent (host) will get the config without collector 0.160.0";
    assert!(preview.contains(warning), "{preview}");
    site.roll_out("host");
    site.until("host", "drifted");
    let conditions = conditions(&site.agent("host"));
    assert!(
        conditions.contains(&format!(
            "it reports {} and does not accept packages",
            collector_version()
        )),
        "{conditions}"
    );
}

#[test]
fn packages_are_filled_in_for_the_platforms_of_the_roles_agents() {
    let site = Site::with(&["--package-hosts", "downloads.example.com"]);
    let _supervisor = site.connect("host", &[QUICK]);
    let roles = [system_tests::manifest::role("agent", "role = agent", BASE)];
    let manifest =
        "# Our hosts.\n".to_owned() + &system_tests::manifest::family("hosts", 1, &roles);
    let file = site.file("hosts.yaml", &manifest);
    let lines = ["linux_amd64", "linux_arm64", "darwin_arm64"]
        .map(|it| format!("{}  otelcol_0.165.0_{it}.tar.gz\n", "12".repeat(32)));
    let checksums = site.file("checksums.txt", &lines.concat());
    let base = "--base-url=https://downloads.example.com/v/";
    site.cli.ok(&[
        "upgrade",
        "packages",
        "-f",
        &file,
        "--checksums",
        &checksums,
        base,
        "--write",
    ]);

    let written = std::fs::read_to_string(&file).unwrap();
    let arch = otelconfig::collector::platform_name(std::env::consts::ARCH);
    assert!(
        written.contains(&format!(".com/v/otelcol_0.165.0_linux_{arch}.tar.gz")),
        "{written}"
    );
    assert_eq!(written.matches(".tar.gz").count(), 1, "{written}");
    assert!(written.starts_with("# Our hosts."), "{written}");
    site.cli.ok(&["apply", "-f", &file]);
}
