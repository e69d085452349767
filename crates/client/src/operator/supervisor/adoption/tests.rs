use clap::Parser;
use serde_json::{Value, json};

use super::super::{ALLOW_NO_PIPELINES, CLEAR_PIPELINES};
use super::*;

const HIDE_HEALTH_CHECK: &str =
    r#"env:MUSTER_SAFE_START:-{"extensions":{"health_check":{"endpoint":"localhost:0"}}}"#;

#[derive(Parser)]
#[command(args_override_self = true)]
struct Cli {
    #[command(flatten)]
    args: ConfigArgs,
}

fn attempt(options: &str, file: &str) -> Result<String, Failure> {
    let path = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&path, file).unwrap();
    let line = format!(
        "muster --version=0.158 --endpoint=wss://muster:4320/v1/opamp --token-env=TOKEN --ca-file=/etc/muster/ca.pem {options}"
    );
    let mut args = Cli::parse_from(
        line.split(' ')
            .chain(["--attribute=note=a\nEND\n'@ $(b) @@token@@"]),
    )
    .args;
    args.file = (!file.is_empty()).then(|| path.path().to_owned());
    printed(&args)
}

fn yaml(options: &str, file: &str) -> Value {
    serde_saphyr::from_str(&attempt(options, file).unwrap()).unwrap()
}

/// The Supervisor's `agent`, as it comes out of the kubelet.
fn agent(env: &Value) -> Value {
    let variable = env
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "SUPERVISOR_CONFIG");
    let escaped = variable.unwrap()["value"].as_str().unwrap();
    assert!(escaped.contains("$$(b)"));
    serde_saphyr::from_str::<Value>(&escaped.replace("$$", "$")).unwrap()["agent"].take()
}

fn resource(spec: &str) -> String {
    format!(
        "{{apiVersion: opentelemetry.io/v1beta1, kind: OpenTelemetryCollector, metadata: {{name: a}}, spec: {{config: {{}}, {spec}}}}}"
    )
}

#[test]
fn no_value_ends_a_scripts_here_document() {
    for (target, start, end) in [
        ("--for=systemd", "END'\n", "\nEND\n"),
        ("--for=windows", "@'\n", "\n'@"),
    ] {
        let script = attempt(target, "").unwrap();
        let parts = script
            .split(start)
            .skip(1)
            .map(|it| it.split_once(end).unwrap().0);
        let config: Value = serde_saphyr::from_str(&Vec::from_iter(parts).join("\n")).unwrap();
        assert_eq!(
            config["agent"]["description"]["non_identifying_attributes"]["note"],
            "a\nEND\n'@ $(b) @@token@@"
        );
        assert!(
            config["storage"]["directory"]
                .as_str()
                .unwrap()
                .ends_with("opampsupervisor")
        );
    }
}

#[test]
fn helm_values_keep_the_users_arguments_lists_image_and_registry() {
    let own = "{image: {repository: otel/opentelemetry-collector-k8s}, global: {imageRegistry: r.example}, extraEnvs: [{name: KEY}],
        command: {extraArgs: [--config, /b.yaml, --feature-gates=x]}}";
    let values = yaml(
        "--for=helm --version=0.164.1 --client-cert=/etc/muster/c --client-key=/etc/muster/k",
        own,
    );
    let (agent, init) = (agent(&values["extraEnvs"]), &values["initContainers"][0]);
    assert_eq!(
        agent["config_files"],
        json!(["/conf/relay.yaml", "/b.yaml"])
    );
    assert_eq!(agent["args"], json!(["--feature-gates=x"]));
    assert_eq!(agent["executable"], "/otelcol-k8s");
    assert_eq!(values["extraEnvs"][0]["name"], "KEY");
    assert_eq!(
        agent["description"]["non_identifying_attributes"]["k8s.namespace.name"],
        "${env:MUSTER_NAMESPACE}"
    );
    assert_eq!(values["extraEnvs"][2]["name"], "MUSTER_NAMESPACE");
    assert_eq!(
        init["image"],
        "r.example/otel/opentelemetry-collector-opampsupervisor:0.164.1"
    );
    assert_eq!(init["resources"]["limits"]["memory"], "64Mi");
    assert_eq!(
        values["extraVolumes"][0]["secret"]["items"][2],
        json!({"key": "tls.key", "path": "k"})
    );
}

#[test]
fn the_operators_patch_keeps_arguments_and_lists_and_can_be_printed_again() {
    for (mode, file) in [
        ("daemonset", "/conf/collector.yaml"),
        ("sidecar", "env:OTEL_CONFIG"),
    ] {
        let own = format!(
            "mode: {mode}, image: 'r:1/opentelemetry-collector-k8s:1', args: {{feature-gates: x}}"
        );
        let spec = yaml(
            "--for=operator",
            &resource(&format!("{own}, env: [{{name: KEY}}]")),
        )["spec"]
            .take();
        assert_eq!(spec["env"][0]["name"], "KEY");
        assert_eq!(agent(&spec["env"])["config_files"], json!([file]));
        assert_eq!(agent(&spec["env"])["args"], json!(["--feature-gates=x"]));
        let patched = resource(&format!(
            "{own}, env: {}, command: {}",
            spec["env"], spec["command"]
        ));
        assert_eq!(yaml("--for=operator", &patched)["spec"], spec);
    }
}

#[test]
fn a_safe_start_clears_a_pods_pipelines_and_keeps_it_from_being_ready() {
    let own = "{mode: daemonset, presets: {logsCollection: {enabled: true}}}";
    let (mut safe, mut plain) = (
        yaml("--for=helm --safe-start", own),
        yaml("--for=helm", own),
    );
    assert_eq!(
        agent(&safe["extraEnvs"])["config_files"],
        json!(["/conf/relay.yaml", HIDE_HEALTH_CHECK, CLEAR_PIPELINES])
    );
    assert_eq!(safe["startupProbe"]["failureThreshold"], 999_999);
    for values in [&mut safe, &mut plain] {
        values["extraEnvs"][0].take();
        values["startupProbe"]["failureThreshold"].take();
    }
    assert_eq!(safe, plain);
    let patch = yaml(
        "--for=operator --safe-start --executable=/otelcol",
        &resource("mode: sidecar"),
    );
    assert_eq!(
        agent(&patch["spec"]["env"])["config_files"],
        json!(["env:OTEL_CONFIG", CLEAR_PIPELINES])
    );
}

#[test]
fn a_pods_state_outlives_it_where_its_workload_allows_that() {
    let (in_pod, outside) = ("/supervisor/state", "/muster-state/supervisor");
    let logs = "mode: daemonset, presets: {logsCollection: {enabled: true}}";
    let claim =
        "mode: statefulset, statefulset: {volumeClaimTemplates: [{metadata: {name: data}}]},
        extraVolumeMounts: [{name: data, mountPath: /data/}]";
    for (options, own, storage, chown) in [
        ("", "mode: daemonset", in_pod, None),
        ("", logs, outside, Some("10001")),
        (
            "",
            &logs.replace("true", "true, storeCheckpoints: true"),
            outside,
            None,
        ),
        (
            "",
            &format!("{logs}, podSecurityContext: {{runAsUser: 7}}"),
            outside,
            Some("7"),
        ),
        (
            "",
            &format!("{logs}, rollout: {{rollingUpdate: {{maxSurge: 1}}}}"),
            in_pod,
            None,
        ),
        (" --state=pod", logs, in_pod, None),
        (" --storage=/own", logs, "/own", None),
        (
            " --state=host-path",
            "mode: daemonset",
            outside,
            Some("10001"),
        ),
        ("", "mode: deployment", in_pod, None),
        (" --state=claim", "mode: deployment", outside, None),
        ("", claim, "/data/supervisor", None),
    ] {
        let own = format!("{{image: {{repository: otel/opentelemetry-collector-k8s}}, {own}}}");
        let values = yaml(&format!("--for=helm{options}"), &own);
        let variables = agent(&values["extraEnvs"])["env"].take();
        assert_eq!(variables["MUSTER_STORAGE_DIR"], storage, "{options} {own}");
        let command = &values["initContainers"][1]["command"];
        let owner = command[1].as_str().filter(|_| command[0] == "chown");
        assert_eq!(owner, chown, "{own}");
        assert_eq!(values["mode"] == "statefulset", options.contains("claim"));
    }
}

#[test]
fn a_deployment_that_gets_a_claim_loses_the_strategy_that_a_statefulset_lacks() {
    let own = "{mode: deployment, rollout: {rollingUpdate: {maxSurge: 1}}}";
    let values = yaml("--for=helm --state=claim", own);
    assert_eq!(
        values["rollout"],
        json!({"strategy": "RollingUpdate", "rollingUpdate": null})
    );
}

#[test]
fn a_safe_start_waits_for_the_health_check_whatever_the_other_probes_ask() {
    let own = "{config: {extensions: {health_check: {endpoint: ':9000', path: /up}}}, startupProbe: {httpGet: {port: 8888}}}";
    let values = yaml("--for=helm --safe-start", own);
    assert_eq!(
        values["startupProbe"]["httpGet"],
        json!({"path": "/up", "port": 9000})
    );
}

#[test]
fn state_that_two_pods_could_share_is_refused() {
    let surging = "{mode: daemonset, rollout: {rollingUpdate: {maxSurge: 10%}}}";
    for (options, file, said) in [
        (
            "--for=helm --state=host-path",
            "mode: deployment",
            "share a node",
        ),
        ("--for=helm --state=host-path", surging, "maxSurge"),
        (
            "--for=helm --state=claim",
            "mode: daemonset",
            "needs a Deployment",
        ),
        (
            "--for=operator --state=host-path",
            &resource("mode: daemonset"),
            "namespace",
        ),
        (
            "--for=operator --state=claim",
            &resource("mode: deployment"),
            "mode: statefulset",
        ),
    ] {
        let failure = format!("{:?}", attempt(options, file).unwrap_err());
        assert!(failure.contains(said), "{failure}");
    }
}

#[test]
fn a_safe_start_clears_the_pipelines_after_a_hosts_files() {
    let options = "--safe-start --config-file=a.yaml";
    let files = json!(["a.yaml", CLEAR_PIPELINES]);
    assert_eq!(yaml(options, "")["agent"]["config_files"], files);
    for (target, expected) in [
        (
            "systemd",
            format!("    - {}\n    - {}\n    #", files[0], files[1]),
        ),
        ("windows", format!("config_files: {files}")),
    ] {
        let script = attempt(&format!("{options} --for={target}"), "").unwrap();
        assert!(script.contains(&expected), "{script}");
        for added in [CLEAR_PIPELINES, ALLOW_NO_PIPELINES] {
            assert_eq!(script.matches(added).count(), 1, "{script}");
        }
    }
}

#[test]
fn a_safe_start_that_would_not_hold_is_refused() {
    for (options, said) in [
        ("--version=0.157", "0.158 or newer"),
        ("--for=extension", "needs a Supervisor"),
        ("--for=helm --report-only", "needs a Supervisor"),
        ("--config-file=$REMOTE_CONFIG", "would also clear"),
        ("--collector-arg=--config=a.yaml", "cannot clear"),
    ] {
        let failure = attempt(&format!("--safe-start {options}"), "").unwrap_err();
        assert!(format!("{failure:?}").contains(said), "{failure:?}");
    }
}

#[test]
fn what_cannot_be_carried_over_is_refused() {
    for (options, file, said) in [
        ("--for=operator", "", "needs -f"),
        ("--for=operator", &*resource("image: own"), "--executable"),
        (
            "--for=operator",
            &resource("command: [sh, -c, x]"),
            "spec.command",
        ),
        (
            "--for=helm",
            "command: {extraArgs: ['--config=https://a']}",
            "not a file",
        ),
        (
            "--for=helm",
            "config: {extensions: {opamp: {}}}",
            "opamp extension",
        ),
        (
            "--for=helm",
            "config: {processors: {sensitive_data/pii.0123abcd: {}}}",
            "--remove",
        ),
        ("--for=helm", "receivers: {}", "Helm values"),
        (
            "--for=helm --endpoint=ws://[::1]:4320/v1/opamp",
            "",
            "loopback",
        ),
        (
            "--for=operator --endpoint=ws://localhost:4320/v1/opamp",
            "",
            "loopback",
        ),
    ] {
        let failure = format!("{:?}", attempt(options, file).unwrap_err());
        assert!(failure.contains(said), "{failure}");
    }
}

#[test]
fn a_collector_without_a_supervisor_has_one_uid_for_reports_and_metrics() {
    let of_chart = yaml("--for=helm --report-only", "")["config"].take();
    let scraped = &of_chart["service"]["telemetry"]["metrics"]["readers"][0]["pull"]["exporter"]["prometheus"];
    assert_eq!(*scraped, json!({"host": "${env:MY_POD_IP}", "port": 8888}));
    assert_eq!(
        of_chart["service"]["extensions"],
        json!(["health_check", "opamp"])
    );
    for config in [yaml("--for=extension", ""), of_chart] {
        let (opamp, telemetry) = (
            &config["extensions"]["opamp"],
            &config["service"]["telemetry"],
        );
        assert_eq!(
            opamp["instance_uid"],
            telemetry["resource"]["service.instance.id"]
        );
        assert_eq!(
            opamp["server"]["ws"]["tls"]["ca_file"],
            "/etc/muster/ca.pem"
        );
        assert_eq!(opamp["reports_raw_config"], Value::Null);
        assert_eq!(
            telemetry["metrics"]["readers"][1]["periodic"]["exporter"]["otlp"]["endpoint"],
            "https://muster:4320/v1/metrics"
        );
    }
}

#[test]
fn the_extension_joins_a_config_in_the_form_that_its_resource_has() {
    let own = "# ours\nservice:\n  extensions: [pprof]\n  telemetry: {resource: {attributes: [{name: team, value: pay}]}}\n";
    let options = "--for=extension --version=0.165";
    let (text, config) = (attempt(options, own).unwrap(), yaml(options, own));
    let attributes = json!([{"name": "team", "value": "pay"}, {"name": "service.instance.id", "value": "${env:COLLECTOR_UID}"}]);
    assert_eq!(
        config["service"]["telemetry"]["resource"],
        json!({"attributes": attributes})
    );
    assert_eq!(config["service"]["extensions"], json!(["pprof", "opamp"]));
    assert_eq!(config["extensions"]["opamp"]["reports_raw_config"], true);
    assert!(text.starts_with("# ours\n"));
    assert_eq!(attempt(options, &text).unwrap(), text);
}

#[test]
fn the_builders_lines_are_those_that_a_build_lacks() {
    let all = attempt("--for=builder", "").unwrap();
    assert_eq!(all.matches("gomod").count(), 5);
    let lacking = yaml(
        "--for=builder",
        &format!(
            "dist: {{}}\n{}",
            all.replace("nopexporter", "debugexporter")
        ),
    );
    assert_eq!(
        lacking,
        json!({"exporters": [{"gomod": "go.opentelemetry.io/collector/exporter/nopexporter v0.158.0"}]})
    );
}

#[test]
fn upgrades_need_systemd_and_a_plain_prefix() {
    let options = "--upgrades --trust=https://a.example/otel/ --public-key=/etc/key.pem";
    let script = attempt(&format!("--for=systemd {options}"), "").unwrap();
    assert!(
        script.contains(
            "updater_options='--trust=https://a.example/otel/ --public-key=/etc/key.pem'\n"
        )
    );
    assert!(
        attempt("--for=systemd", "")
            .unwrap()
            .contains("updater_options=''\n")
    );
    assert!(attempt(&format!("--for=windows {options}"), "").is_err());
    for last in [
        "--safe-start",
        "--trust=a.example",
        "--trust=https://a.example/$(b)",
        "--trust=https://a.example/%h",
    ] {
        let words = [
            "muster",
            "--version=0.158",
            "--for=systemd",
            "--upgrades",
            last,
        ];
        assert!(Cli::try_parse_from(words).is_err(), "{last}");
    }
}
