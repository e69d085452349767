use clap::Parser;
use serde_json::Value as Json;

use super::files::RELEASE_ATTRIBUTE;
use super::*;

const CONFIG: &str = r#"{
    "receivers": {"otlp": {"protocols": {"http": {"endpoint": "0.0.0.0:4318"}}}},
    "exporters": {"otlp_http": {"endpoint": "http://backend"}},
    "service": {"pipelines": {"logs": {"receivers": ["otlp"], "exporters": ["otlp_http"]}}}
}"#;
const IMAGE: &str = "mirror.example/otel/opentelemetry-collector-k8s:0.160.1";

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: ConnectArgs,
}

fn args() -> ConnectArgs {
    let line = "muster -f- --cluster=Prod_1 --endpoint=wss://muster:4320/v1/opamp";
    Cli::parse_from(line.split(' ')).args
}

fn helm_status(values: &Json) -> String {
    let mut config: Json = serde_json::from_str(CONFIG).unwrap();
    config["extensions"] = json!({"health_check": {"endpoint": "${env:MY_POD_IP}:13133"}});
    config["service"]["extensions"] = json!(["health_check"]);

    config["receivers"]["file_log"] = json!({"include": ["/var/log/pods/*/*/*.log"], "start_at": "end", "operators": [{"type": "container"}]});
    config["service"]["pipelines"]["logs"]["receivers"] = json!(["otlp", "file_log"]);

    let config_map = json!({"kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"relay": config.to_string()}});
    let container =
        json!({"image": IMAGE, "ports": [{"hostPort": 4318}], "volumeMounts": [{"name": "c"}]});
    let daemon_set = json!({
        "kind": "DaemonSet",
        "metadata": {"name": "otel-agent", "labels": {"helm.sh/chart": "opentelemetry-collector-0.170.0"}},
        "spec": {"template": {"spec": {"containers": [container], "volumes": [{"name": "c", "configMap": {"name": "c"}}]}}},
    });
    let manifest = format!("---\n{config_map}\n---\n{daemon_set}\n");
    json!({"name": "otel", "namespace": "obs", "config": values, "manifest": manifest}).to_string()
}

fn resource() -> Json {
    let config: Json = serde_json::from_str(CONFIG).unwrap();
    json!({
        "apiVersion": "opentelemetry.io/v1beta1",
        "kind": "OpenTelemetryCollector",
        "metadata": {"name": "otel", "namespace": "obs", "uid": "1"},
        "spec": {"image": IMAGE, "config": config},
    })
}

/// The family's spec, the values or patch, and the last command.
fn connected(input: &str) -> (manifest::FamilySpec, Json, String) {
    let (args, release) = (args(), Release::read(input, "").unwrap());
    let target = Target {
        replacements: vec![],
        name: family_name(&args, &release).unwrap(),
        precedence: Some(10),
        owner: Some("payments".to_owned()),
        has_private_ca: true,
    };
    let files = files::generate(&args, &release, &target).unwrap();

    let family = proto::api::Manifest {
        yaml: files.family.unwrap(),
        ..Default::default()
    };
    (
        formats::recipe::family_in(&family, "prod-1-otel").unwrap(),
        serde_saphyr::from_str(&files.settings).unwrap(),
        release.upgrade_command(&args.chart, "f"),
    )
}

fn supervisor_config(variables: &Json) -> Json {
    let text = variables[0]["value"].as_str().unwrap();
    serde_saphyr::from_str(text).unwrap()
}

#[test]
fn a_helm_release_gets_a_family_that_selects_only_its_pods() {
    let own =
        json!({"mode": "daemonset", "image": {"repository": "otel/opentelemetry-collector-k8s"}});
    let (family, values, command) = connected(&helm_status(&own));
    assert_eq!(family.owner, "payments");
    let selector = family.roles[0].selector.to_string();
    assert!(
        selector.contains("Prod_1") && selector.contains("obs/otel"),
        "{selector}"
    );
    assert!(selector.ends_with("label:team = payments"), "{selector}");

    let supervisor = supervisor_config(&values["extraEnvs"]);
    let attributes = &supervisor["agent"]["description"]["non_identifying_attributes"];
    assert_eq!(attributes[RELEASE_ATTRIBUTE], "obs/otel");
    assert_eq!(attributes["k8s.daemonset.name"], "otel-agent");
    assert_eq!(attributes["muster.ports"], "13133,4318");
    assert_eq!(attributes["role"], Json::Null);

    // Its host port shows that the namespace allows a host path.
    assert_eq!(
        supervisor["storage"]["directory"],
        "/muster-state/supervisor"
    );
    assert_eq!(
        supervisor["agent"]["env"]["MUSTER_QUEUE_BYTES_1"],
        "268435456"
    );
    assert_eq!(
        values["initContainers"][0]["image"],
        "mirror.example/otel/opentelemetry-collector-opampsupervisor:0.160.1"
    );
    assert_eq!(
        command,
        "helm upgrade otel open-telemetry/opentelemetry-collector --version 0.170.0 -n obs --reset-then-reuse-values -f f --wait"
    );
}

#[test]
fn a_daemon_set_reads_pod_logs_from_the_time_of_its_first_pod() {
    let own =
        json!({"mode": "daemonset", "image": {"repository": "otel/opentelemetry-collector-k8s"}});
    let status = helm_status(&own);
    let (family, values, _) = connected(&status);

    let config = manifest::written_config(&family.roles[0], None);
    assert!(formats::pod_logs::has_first_lines(&config));
    let since = values["extraEnvs"].as_array().unwrap().last().unwrap();
    assert_eq!(since["value"], "${file:/muster-state/muster-first-seen}");
    assert_eq!(
        values["initContainers"][2]["command"],
        json!(["cp", "-n", "/pod/muster-first-seen", "/muster-state"])
    );
}

#[test]
fn a_resource_without_probes_gets_a_health_check_in_both_files() {
    let (family, patch, command) = connected(&resource().to_string());
    let spec = &patch["spec"];
    assert_eq!(
        spec["config"]["service"]["extensions"],
        json!(["health_check"])
    );
    assert_eq!(spec["startupProbe"]["failureThreshold"], 999_999);

    let files = &family.roles[0].config;
    assert!(files.values().any(|it| it.body.contains("0.0.0.0:13133")));
    assert!(command.starts_with("kubectl -n obs patch opentelemetrycollector otel "));
}

#[test]
fn the_queues_get_an_eighth_of_a_claim_that_the_pods_have() {
    for (size, budget) in [
        ("1.5Gi", "201326592"),
        ("800M", "100000000"),
        ("big", "134217728"),
    ] {
        let mut stateful = resource();
        let spec = &mut stateful["spec"];
        spec["mode"] = json!("statefulset");
        spec["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
        spec["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": size}}}}]);

        let (_, patch, _) = connected(&stateful.to_string());
        let supervisor = supervisor_config(&patch["spec"]["env"]);
        assert_eq!(supervisor["agent"]["env"]["MUSTER_QUEUE_BYTES_1"], budget);
    }
}

#[test]
fn an_input_that_would_give_wrong_files_is_refused() {
    let mut from_git = resource();
    from_git["metadata"]["uid"].take();
    let with_command = |command| helm_status(&json!({"mode": "daemonset", "command": command}));

    for (input, said) in [
        (CONFIG.to_owned(), "neither a Helm release"),
        (from_git.to_string(), "not from the cluster"),
        (
            helm_status(&json!({"sub": {"mode": "daemonset"}})),
            "subchart",
        ),
        (
            with_command(json!({"name": "supervisor/opampsupervisor"})),
            "a Supervisor already",
        ),
        (
            with_command(json!({"extraArgs": ["--config=/more.yaml"]})),
            "another --config",
        ),
    ] {
        let failure = format!("{:?}", Release::read(&input, "").err());
        assert!(failure.contains(said), "{failure}");
    }
}
