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
