use serde_json::Value;

use super::*;

fn args(release: &str) -> SupervisorArgs {
    SupervisorArgs {
        executable: Some("/opt/otel col".into()),
        storage: "/var/lib/s".into(),
        token_env: Some("TOKEN".into()),
        ca_file: Some("/etc/ca.pem".into()),
        ..SupervisorArgs::new(
            release.parse().unwrap(),
            "wss://muster:4320/v1/opamp".into(),
        )
    }
}

fn parsed(release: &str) -> Value {
    serde_saphyr::from_str(&config(&args(release))).unwrap()
}

#[test]
fn a_collector_without_a_local_config_gets_the_gate_for_no_pipelines_if_it_has_it() {
    assert_eq!(parsed("0.122")["agent"]["args"][0], ALLOW_NO_PIPELINES);
    let (mut old, mut local) = (args("0.158"), args("0.158"));
    old.collector_version = "0.121".parse().ok();
    local.config_file.push("a.yaml".into());
    for without in [args("0.121"), old, local] {
        assert!(without.arguments().is_empty());
    }
}

#[test]
fn automatic_rollback_is_enabled_where_supported() {
    for (release, expected) in [("0.149", false), ("0.157", true), ("0.165.1", true)] {
        let agent = &parsed(release)["agent"];
        let rolls_back = agent.get("automatic_config_rollback") == Some(&Value::from(true));
        assert_eq!(rolls_back, expected, "{release}");
        assert_eq!(
            agent.get("collector_crash_log_snippet_kib").is_some(),
            expected,
            "{release}"
        );
    }
}

#[test]
fn status_key_is_set_only_for_versions_that_need_it() {
    for (release, expected) in [
        ("0.158", true),
        ("0.160", true),
        ("0.161", false),
        ("0.162.0", false),
        ("0.163", false),
        ("v0.165.1", false),
    ] {
        let capabilities = &parsed(release)["capabilities"];
        assert_eq!(
            capabilities.get("reports_remote_config").is_some(),
            expected,
            "{release}"
        );
        assert_eq!(capabilities["accepts_remote_config"], true, "{release}");
    }
}

#[test]
fn fatal_keys_of_any_version_are_never_set() {
    for release in ["0.158", "0.160", "0.161", "0.163", "0.165"] {
        let capabilities = &parsed(release)["capabilities"];
        assert!(capabilities.get("accepts_packages").is_none());
        assert!(capabilities.get("reports_package_statuses").is_none());
    }
}

#[test]
fn options_map_to_the_supervisors_keys() {
    let config = parsed("0.165");
    assert_eq!(config["server"]["endpoint"], "wss://muster:4320/v1/opamp");
    assert_eq!(
        config["server"]["headers"]["Authorization"][0],
        "Bearer ${env:TOKEN}"
    );
    assert_eq!(config["server"]["tls"]["ca_file"], "/etc/ca.pem");
    assert_eq!(config["agent"]["executable"], "/opt/otel col");
    assert_eq!(config["storage"]["directory"], "/var/lib/s");
}

#[test]
fn the_collector_gets_the_endpoint_token_and_ca_for_its_own_metrics() {
    let env = &parsed("0.165")["agent"]["env"];
    assert_eq!(env["MUSTER_STORAGE_DIR"], "/var/lib/s");
    assert_eq!(env[ENDPOINT_VARIABLE], "https://muster:4320/v1/metrics");
    assert_eq!(env[AUTHORIZATION_VARIABLE], "Bearer ${env:TOKEN}");
    assert_eq!(env[CA_FILE_VARIABLE], "/etc/ca.pem");
    for (opamp, metrics) in [
        (
            "ws://[::1]:1/muster/v1/opamp/?a=b",
            Some("http://[::1]:1/muster/v1/metrics"),
        ),
        ("https://user:secret@host", Some("https://host/v1/metrics")),
        ("${env:OPAMP_URL}", None),
    ] {
        assert_eq!(metrics_endpoint(opamp).as_deref(), metrics);
    }
}

#[test]
fn a_token_goes_to_another_host_only_over_tls() {
    for (endpoint, is_allowed) in [
        ("ws://muster:4320/v1/opamp", false),
        ("http://muster:4320/v1/opamp", false),
        ("wss://muster:4320/v1/opamp", true),
        ("ws://127.0.0.1:4320/v1/opamp", true),
        ("${env:OPAMP_URL}", true),
    ] {
        let mut args = args("0.158");
        args.endpoint = endpoint.into();
        assert_eq!(args.check().is_ok(), is_allowed, "{endpoint}");
        args.token_env = None;
        assert!(args.check().is_ok());
    }
}

#[test]
fn token_in_place_of_a_variable_is_refused() {
    assert!(variable("MUSTER_TOKEN").is_ok());
    assert!(variable("mst_abc-def").is_err());
}
