"""What the charts render or refuse without a cluster."""

import json
import subprocess

import yaml

from common import DEPLOY, MUSTER, Json, assert_refused, attempt, run
from world import World

REQUIRED = {
    "muster": "image.repository=a",
    "muster-collectors": "image.repository=a,clusterName=a,muster.endpoint=wss://a:1/v1/opamp,muster.tokenSecret=a",
}

# What `auto` cannot choose without a cluster.
CHOSEN = {
    "muster": "",
    "muster-collectors": "gateway.networkPolicy.enabled=true,"
    + ",".join(f"{role}.persistence.enabled=false" for role in ("agent", "gateway", "cluster")),
}

REFUSED = {
    "muster": [
        ("image.repository=", "image.repository is not set"),
        ("mode=ha", "/mode"),
        ("sso.issuers[0].name=corp", "/sso/issuers/0"),
        ("cluster.node=3", "'node' not allowed"),
        ("fullnameOverride=1st", "set fullnameOverride"),
        ("cluster.region=eu", "cluster.region has no effect"),
        ("certificates.issuerRef.name=a", "set certificates.source"),
        ("certificates.source=cert-manager", "not installed"),
        ("ingress.api.host=a.example.com", "ingress.api.tlsSecret is not set"),
        ("image.architecture=x86_64", "/image/architecture"),
        ("limits.keep_alive=true", "/limits/keep_alive"),
        ("extraObjects[0].kind=BackendConfig", "/extraObjects/0"),
        ("backup.keep=0", "/backup/keep"),
        ("backup.s3.url=a/b", "/backup/s3/url"),
        ("backup.s3.url=s3://a/b", "backup.s3 has no credentials"),
        ("backup.s3.credentialsSecret=a", "set backup.s3.url"),
        ("backup.s3.url=s3://a,backup.existingClaim=a", "keep one"),
        ("backup.s3.url=s3://a,backup.s3.credentialsSecret=a,backup.s3.endpoint=http://a", "backup.s3.allowHttp"),
        ("monitoring.podMonitor.enabled=true", "need the Prometheus Operator"),
        ("trustedProxies={proxy}", "/trustedProxies/0"),
        ("trustedProxies={10.0.0.0/80}", "prefix is longer"),
        ("sso.caSecret=corp", "set both or neither"),
        ("restore.file=../a", "/restore/file"),
        ("mode=cluster,cluster.initialMembers=2", "/cluster/initialMembers"),
        ("mode=cluster,cluster.initialMembers=5", "cluster.initialMembers exceeds"),
        ("mode=cluster,cluster.replicationFactor=5", "cluster.replicationFactor exceeds"),
        ("mode=cluster,cluster.zone=a,cluster.zoneLabel=b", "keep one"),
        ("mode=cluster,restore.file=a", "set cluster.initialMembers to 1"),
        ("mode=cluster,gateway.autoscaling.enabled=true,gateway.autoscaling.maxReplicas=1", "raise maxReplicas"),
        ("mode=cluster,gateway.autoscaling.enabled=true,gateway.resources=null", "needs a CPU request"),
    ],
    "muster-collectors": [
        ("clusterName=", "clusterName is not set"),
        ("muster.endpoint=", "muster.endpoint is not set"),
        ("muster.endpoint=muster:4320", "/muster/endpoint"),
        ("muster.tokenSecret=", "muster.tokenSecret is not set"),
        ("muster.endpoint=ws://a/v1/opamp,muster.caSecret=a", "without TLS"),
        ("agent.persistence.enabled=yes", "/agent/persistence/enabled"),
        ("gateway.persistence.enabled=auto", "cannot choose for `auto`: set gateway.persistence.enabled."),
        ("gateway.networkPolicy.enabled=auto", "cannot choose for `auto`: set gateway.networkPolicy.enabled."),
        ("gateway.podLogs=true", "'podLogs' not allowed"),
        ("agent.persistence.enabled=true,agent.updateStrategy.rollingUpdate.maxSurge=1", "would share their state"),
        ("agent.persistence.enabled=true,podSecurityContext.runAsUser=null", "set runAsUser"),
        ("attributes.role=a", "attributes.role is set by the chart"),
    ],
}


def template(chart: str, settings: str, *options: str) -> subprocess.CompletedProcess[str]:
    path, values = DEPLOY / "helm" / chart, (REQUIRED[chart], CHOSEN[chart], settings)
    return attempt("helm", "template", chart, path, *(f"--set={it}" for it in values if it), *options)


def example(name: str) -> str:
    return f"--values={DEPLOY}/helm/muster/examples/{name}.yaml"


def render(chart: str, settings: str, kind: str, name: str, *options: str) -> Json:
    result = template(chart, settings, *options)
    assert result.returncode == 0, result.stderr
    objects: list[Json] = [item for item in yaml.safe_load_all(result.stdout) if item]
    (found,) = (item for item in objects if (item["kind"], item["metadata"]["name"]) == (kind, name))
    return found


def pod(chart: str, settings: str, kind: str, name: str, *options: str) -> Json:
    spec = render(chart, settings, kind, name, *options)["spec"]
    found: Json = (spec["jobTemplate"]["spec"] if kind == "CronJob" else spec)["template"]["spec"]
    return found


def test_rendering_refuses_bad_values_and_names_them(_: World) -> None:
    for chart, cases in REFUSED.items():
        run("helm", "lint", "--strict", DEPLOY / "helm" / chart, "--set", REQUIRED[chart])
        for settings, reason in cases:
            assert_refused(template(chart, settings), reason)


def test_rendering_restricts_the_ports_without_a_token(_: World) -> None:
    own: Json = {"podSelector": {}}
    shop = {"namespaceSelector": {"matchLabels": {"team": "shop"}}}
    peer = "[0].namespaceSelector.matchLabels.team=shop"

    def metrics_from(settings: str) -> object:
        return render("muster", settings, "NetworkPolicy", "muster")["spec"]["ingress"][-1]["from"]

    assert (metrics_from(""), metrics_from(f"networkPolicy.metricsFrom{peer}")) == ([own], [shop])
    settings = f"gateway.networkPolicy.enabled=auto,gateway.networkPolicy.from{peer}"
    policy = render("muster-collectors", settings, "NetworkPolicy", "muster-collectors-gateway")
    assert policy["spec"]["ingress"] == [{"from": [own, shop]}]


def test_rendering_backs_up_a_single_server_unless_the_storage_is_the_users(_: World) -> None:
    claim = render("muster", "server.storage.className=fast", "PersistentVolumeClaim", "muster-backups")
    assert claim["spec"]["storageClassName"] == "fast"
    for settings, is_on in [
        ("", True),
        ("backup.enabled=false", False),
        ("mode=cluster", False),
        ("backup.existingClaim=a", False),
        ("backup.s3.url=s3://a,backup.s3.credentialsSecret=a", False),
    ]:
        result = template("muster", settings)
        assert result.returncode == 0 and ("kind: CronJob" in result.stdout) == is_on, settings


def test_rendering_gives_the_queues_an_eighth_of_the_volume(_: World) -> None:
    for role, settings, one, of_32 in [
        ("agent", "", 256 << 20, 8 << 20),
        ("gateway", "gateway.persistence.size=8G", 10**9, 10**9 // 32),
        ("cluster", "cluster.persistence.size=16Mi", 2 << 20, 512 << 10),
    ]:
        config_map = render("muster-collectors", settings, "ConfigMap", f"muster-collectors-{role}")
        variables = yaml.safe_load(config_map["data"]["supervisor.yaml"])["agent"]["env"]
        assert (variables["MUSTER_QUEUE_BYTES_1"], variables["MUSTER_QUEUE_BYTES_32"]) == (str(one), str(of_32))


def test_rendering_gives_agents_a_priority_class_that_evicts_nothing(_: World) -> None:
    def class_of(settings: str) -> object:
        return pod("muster-collectors", settings, "DaemonSet", "muster-collectors-agent").get("priorityClassName")

    assert render("muster-collectors", "", "PriorityClass", str(class_of("")))["preemptionPolicy"] == "Never"
    assert [class_of(f"agent.priorityClassName={it}") for it in ("own", "null")] == ["own", None]


def test_rendering_passes_placement_flags_only_when_they_are_set(_: World) -> None:
    def arguments(settings: str, kind: str, name: str) -> set[str]:
        workload = render("muster", f"mode=cluster,certificates.source=existing{settings}", kind, name)
        return set(workload["spec"]["template"]["spec"]["containers"][0]["args"])

    settings = ",cluster.region=eu,cluster.zone=eu-a,cluster.partitions=16,cluster.replicationFactor=3"
    settings += ",trustedProxies={10.0.0.0/8}"
    for kind, name, flags in [
        ("StatefulSet", "muster", {"--region=eu", "--zone=eu-a", "--partitions=16", "--replication-factor=3"}),
        ("Deployment", "muster-gateway", {"--region=eu", "--trusted-proxy=10.0.0.0/8"}),
    ]:
        assert arguments(settings, kind, name) - arguments("", kind, name) == flags


def test_rendering_gives_the_s3_jobs_their_service_account(_: World) -> None:
    settings = "backup.enabled=true,backup.s3.url=s3://a,backup.s3.serviceAccountName=writer"
    backup = render("muster", settings, "CronJob", "muster-backup")["spec"]["jobTemplate"]
    restore = render("muster", f"{settings},restore.file=b", "Job", "muster-restore")
    assert [job["spec"]["template"]["spec"]["serviceAccountName"] for job in (backup, restore)] == ["writer"] * 2


def test_rendering_gives_the_sso_file_to_the_listeners_and_restarts_them_when_it_changes(_: World) -> None:
    issuer = {"name": "corp", "url": "https://id.example", "clientId": "muster"}
    settings = ",".join(f"sso.issuers[0].{key}={value}" for key, value in issuer.items())
    settings += ",sso.issuers[0].roles[0].group=sre,sso.issuers[0].roles[0].role="
    text = render("muster", f"{settings}admin", "ConfigMap", "muster-sso")["data"]["config.yaml"]
    assert yaml.safe_load(text) == {"issuers": [{**issuer, "roles": [{"group": "sre", "role": "admin"}]}]}
    for mode, kind, name in [("single", "StatefulSet", "muster"), ("cluster", "Deployment", "muster-gateway")]:
        admin, viewer = (
            render("muster", f"mode={mode},{settings}{role}", kind, name)["spec"]["template"]["spec"]
            for role in ["admin", "viewer"]
        )
        assert "--sso-config=/etc/muster/sso/config.yaml" in admin["containers"][0]["args"]
        assert admin["volumes"] != viewer["volumes"]


def test_rendering_mounts_the_keys_of_all_nodes_only_in_the_sidecar(_: World) -> None:
    spec = pod("muster", "mode=cluster", "StatefulSet", "muster")
    (keys,) = (volume["name"] for volume in spec["volumes"] if "tls.key" in json.dumps(volume))
    (reader,) = (it for it in spec["containers"] if keys in [mount["name"] for mount in it["volumeMounts"]])
    assert reader["name"] == "copy-key" and "ports" not in reader


def test_rendering_keeps_nodes_apart_and_adds_to_the_given_affinity(_: World) -> None:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    settings = f"mode=cluster,server.affinity.podAntiAffinity.{required}[0].topologyKey=rack"

    def rules(more: str) -> tuple[list[str], list[int | None]]:
        spec = pod("muster", f"{settings},{more}", "StatefulSet", "muster")
        apart = [term["topologyKey"] for term in spec["affinity"]["podAntiAffinity"][required]]
        return apart, [rule.get("minDomains") for rule in spec["topologySpreadConstraints"]]

    assert rules("") == (["rack", "kubernetes.io/hostname"], [None, None])
    assert rules("cluster.spread.hosts=ScheduleAnyway,cluster.spread.zones=DoNotSchedule") == (["rack"], [None, 3])


def test_rendering_keeps_gateways_with_claims_apart_and_adds_to_the_given_affinity(_: World) -> None:
    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    settings = f"gateway.affinity.podAntiAffinity.{preferred}[0].podAffinityTerm.topologyKey=rack"

    def apart(persists: str, kind: str) -> list[str]:
        values = f"{settings},gateway.persistence.enabled={persists}"
        spec = pod("muster-collectors", values, kind, "muster-collectors-gateway")
        return [it["podAffinityTerm"]["topologyKey"] for it in spec["affinity"]["podAntiAffinity"][preferred]]

    assert apart("true", "StatefulSet") == ["rack", "kubernetes.io/hostname"]
    # An upgrade must not replace gateways whose queues are in their pods.
    assert apart("false", "Deployment") == ["rack"]


def test_rendering_selects_hosts_that_can_run_the_image(_: World) -> None:
    for chart, settings, kind, name, architecture in [
        ("muster-collectors", "", "DaemonSet", "muster-collectors-agent", "amd64"),
        ("muster-collectors", "image.architecture=arm64", "Deployment", "muster-collectors-cluster", "arm64"),
        ("muster-collectors", "image.architecture=any", "DaemonSet", "muster-collectors-agent", None),
        ("muster", "", "StatefulSet", "muster", None),
        ("muster", "image.architecture=amd64,backup.enabled=true", "CronJob", "muster-backup", "amd64"),
    ]:
        selector = pod(chart, settings, kind, name)["nodeSelector"]
        assert (selector["kubernetes.io/os"], selector.get("kubernetes.io/arch")) == ("linux", architecture), settings


def test_rendering_gives_the_jobs_their_extra_variables(_: World) -> None:
    settings = "jobs.extraEnv[0].name=HTTPS_PROXY,jobs.extraEnv[0].value=a,backup.enabled=true"
    for storage in ("", "backup.s3.url=s3://a,backup.s3.credentialsSecret=a"):
        backup = pod("muster", f"{settings},{storage}", "CronJob", "muster-backup")
        restore = pod("muster", f"{settings},restore.file=b,{storage}", "Job", "muster-restore")
        for job in (backup, restore):
            assert job["containers"][0]["env"][-1] == {"name": "HTTPS_PROXY", "value": "a"}


def test_rendering_the_examples_for_load_balancers(_: World) -> None:
    for name, secret in [("gke", "muster-public"), ("alb", None), ("nginx", "muster-public")]:
        for listener in ("opamp", "api"):
            ingress = render("muster", "", "Ingress", f"muster-{listener}", example(name))
            assert ingress["spec"]["tls"][0].get("secretName") == secret

    service = render("muster", "", "Service", "muster", example("gke"))
    annotations = {key: json.loads(value) for key, value in service["metadata"]["annotations"].items()}
    assert set(annotations["cloud.google.com/app-protocols"]) == {port["name"] for port in service["spec"]["ports"]}
    name = annotations["cloud.google.com/backend-config"]["default"]
    assert (
        render("muster", "", "BackendConfig", name, example("gke"))["spec"]["healthCheck"]["requestPath"] == "/readyz"
    )
    for mode, kind, name in [("single", "StatefulSet", "muster"), ("cluster", "Deployment", "muster-gateway")]:
        spec = pod("muster", f"mode={mode}", kind, name, example("gke"), "--set-json=limits.sessions=4000000")
        assert {"--limit=keep_alive=620s", "--limit=sessions=4000000"} <= set(spec["containers"][0]["args"])


def test_rendering_leaves_the_ids_to_openshift(_: World) -> None:
    for chart, kind, name in [
        ("muster", "StatefulSet", "muster"),
        ("muster-collectors", "DaemonSet", "muster-collectors-agent"),
    ]:
        context = pod(chart, "", kind, name, example("openshift"))["securityContext"]
        assert context["runAsNonRoot"] and not context.keys() & {"runAsUser", "runAsGroup", "fsGroup"}, context


def test_rendering_agrees_with_supervisor_config(_: World) -> None:
    def printed(*options: str) -> object:
        return yaml.safe_load(run(MUSTER, "supervisor-config", "--executable=/usr/local/bin/otelcol", *options))

    for version, endpoint in [
        ("0.156.0", "wss://a:1/v1/opamp"),
        ("0.158.0", "https://a/prefix/v1/opamp"),
        ("0.163.0", "wss://a/other"),
    ]:
        settings = f"supervisor.version={version},muster.endpoint={endpoint},muster.caSecret=a"
        config_map = render("muster-collectors", settings, "ConfigMap", "muster-collectors-agent")
        config = yaml.safe_load(config_map["data"]["supervisor.yaml"])
        del config["healthcheck"], config["agent"]["passthrough_logs"]
        config["agent"]["env"] = {key: it for key, it in config["agent"]["env"].items() if "_QUEUE_" not in key}
        attributes = config["agent"]["description"]["non_identifying_attributes"]
        options = [f"--attribute={key}={value}" for key, value in attributes.items() if key != "muster.own_metrics"]
        options += [f"--version={version}", f"--endpoint={endpoint}", "--token-env=MUSTER_AGENT_TOKEN"]
        assert config == printed(*options, "--ca-file=/etc/muster/ca.crt"), config

    config = yaml.safe_load((DEPLOY / "compose/supervisor.yaml").read_text())
    del config["agent"]["passthrough_logs"]
    options = ["--version=0.158", "--endpoint=ws://muster:4320/v1/opamp", "--apply-timeout=15s"]
    assert config == printed(*options, "--attribute=role=agent"), config
