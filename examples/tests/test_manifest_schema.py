"""The manifest schema agrees with the server and accepts the manual's manifests. Run by scripts/examples."""

import copy
import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml
from jsonschema import Draft7Validator

ROOT = Path(__file__).resolve().parents[2]
SCHEMA = json.loads((ROOT / "docs/reference/manifest.schema.json").read_text(encoding="utf-8"))
VALIDATOR = Draft7Validator(SCHEMA)

CONFIG = """\
receivers: {otlp: {protocols: {grpc: {endpoint: "127.0.0.1:4317"}}}}
processors: {batch: {}}
exporters: {nop: {}}
service: {pipelines: {logs: {receivers: [otlp], processors: [batch], exporters: [nop]}}}
"""
ROLE = {"name": "agent", "selector": "role = schema-test", "config": CONFIG}
ADDON = {"name": "verbose", "selector": "verbose", "config": "service: {telemetry: {logs: {level: warn}}}"}
SOURCE_CONFIG = """\
receivers: {file_log/app: {include: [/var/log/app.log]}}
service: {pipelines: {logs/app: {receivers: [file_log/app], processors: [batch]}}}
"""
SOURCE = {"name": "app", "selector": "app = web", "follows": "logs", "config": SOURCE_CONFIG}
PACKAGE = {"os": "linux", "arch": "amd64", "url": "https://127.0.0.1/otelcol", "sha256": "a" * 64}

# Valid manifests with a map at every level. Each case below changes one value.
BASES: dict[str, dict[str, Any]] = {
    "Family": {
        "metadata": {"name": "schema-test"},
        "spec": {
            "precedence": 7,
            "versions": {},
            "telemetry": {},
            "durability": {"directory": "/var/lib/otelcol"},
            "variables": {"by": "role", "values": {"a": {"host": "a.example.com"}}},
            "roles": [{**ROLE, "addons": [ADDON], "collector": {"version": "0.160.0", "packages": [PACKAGE]}}],
            "policies": [
                {"require": {"pipeline": "logs", "processor": "batch"}},
                {"forbid": {"kind": "exporter", "component": "debug"}},
            ],
        },
    },
    "Overlay": {
        "metadata": {"name": "schema-test"},
        "spec": {
            "config": "processors: {batch/all: {}}",
            "insert": [{"processor": "batch/all"}],
            "tests": [{"neverExports": "jane@example.com"}],
        },
    },
    "Policy": {"metadata": {"name": "schema-test"}, "spec": {"destinations": ["*.example.com"]}},
    "Plan": {
        "metadata": {"name": "schema-test"},
        "spec": {"waves": [{"size": 1, "soak": "1m", "gate": {"checks": [{"check": "converged"}]}}, {"size": "100%"}]},
    },
    "Budget": {"metadata": {"name": "fleet"}, "spec": {}},
}

# Manifests with maps that the bases above cannot have as well.
RULES = {"native": ["*"], "keys": ["pin"], "allow": {"keys": ["id"]}, "hash": {"patterns": ["keys"], "key": "${env:K}"}}
PATTERN = {"name": "id", "regex": "E1", "examples": ["E1"]}
EXCEPTION = {"family": "logs", "reason": "retired", "until": "2999-01-01"}
OTHER_BASES: dict[str, dict[str, Any]] = {
    "Sensitive": {
        "kind": "Overlay",
        "metadata": {"name": "schema-test"},
        "spec": {"sensitive": {"action": "mask", "patterns": [PATTERN], **RULES}, "exceptions": [EXCEPTION]},
    },
    "Shared": {
        "kind": "Family",
        "metadata": {"name": "schema-test"},
        "spec": {"roles": [{**ROLE, "tenants": {"grants": {"shop": {"namespaces": ["shop"]}}}}]},
    },
    "Tenant": {"metadata": {"name": "shop"}, "spec": {"family": "schema-test", "steps": [{"recipe": "parse-json"}]}},
    "Test": {
        "metadata": {"name": "schema-test"},
        "spec": {"family": "web", "role": "agent", "inputFile": "in.json", "exporters": {"nop": {"records": 1}}},
    },
}

ABSENT = object()
WAVE = "Plan.spec.waves.0"
GATE = f"{WAVE}.gate"

# The path of a value, values that are valid there, and values that are not.
CASES: list[tuple[str, list[object], list[object]]] = [
    ("Family.apiVersion", ["muster/v1"], ["muster/v2"]),
    ("Family.kind", [], ["family", ABSENT]),
    ("Family.metadata.name", ["a", "a" * 63], ["Logs", "logs-", "1st", "a" * 64, ABSENT]),
    ("Family.metadata.owner", ["platform", 42], [["platform"]]),
    ("Family.metadata.labels", [{"app": "muster"}], []),
    ("Family.spec.precedence", [-5, "12", 12.0, ABSENT], [1.5, "high"]),
    ("Family.spec.approvals", [10, "2"], [11, "11", -1]),
    ("Family.spec.ownerChange", ["ask", "auto"], ["always"]),
    ("Family.spec.drift", ["report", "re-offer"], ["heal"]),
    ("Family.spec.missingComponents", ["exclude", "block"], ["ignore"]),
    ("Family.spec.identity", [list("abcdefgh")], [list("abcdefghi"), [" "], "host.name"]),
    ("Family.spec.versions.from", ["0.150", "v0.150.0-rc.1"], [0.15, "latest"]),
    ("Family.spec.versions.behind", [0], [-1]),
    ("Family.spec.telemetry", [True, False, {"certFile": "/c.pem", "keyFile": "/k.pem"}], ["yes", {"keyFile": "/k"}]),
    ("Family.spec.telemetry.interval", ["15s"], [15, "often"]),
    ("Family.spec.telemetry.endpoint", ["https://[::1]:4320/v1/metrics"], ["muster:4320", "http://a b", "http://u@a"]),
    ("Family.spec.telemetry.tokenEnv", ["AGENT_TOKEN"], ["a-b"]),
    ("Family.spec.telemetry.caFile", ["/etc/ca.pem"], [" "]),
    ("Family.spec.telemetry.mayDrop", ["0%", "100%", {"agent": "99.5%"}], [90, "101%", {"agent": "most"}]),
    ("Family.spec.telemetry.mayDrop", [{"logs": "70%"}, {"agent": {"logs": "70%"}}], [{"agent": {"log": "70%"}}]),
    (
        "Family.spec.telemetry.mayDrop",
        [{"agent": {"batch": "90%", "otlp": "50%", "logs": "10%"}}],
        [{"agent": {"batch": 90}}, {"agent": {"": "90%"}}, {"agent": {"batch": {"logs": "90%"}}}],
    ),
    ("Family.spec.telemetry.bytes", [True, False], ["yes"]),
    ("Family.spec.durability", [False, True], ["/data", {}]),
    ("Family.spec.durability.directory", ["C:\\otel", "${env:DIR}/queues"], ["", "data", 1, "/" + "a" * 1024]),
    ("Family.spec.roles", [], [[], ABSENT, [{**ROLE, "name": f"r{n}"} for n in range(33)]]),
    ("Family.spec.roles.0", [{"name": "a", "selector": "a = b", "configFile": "collector.yaml"}], ["agent"]),
    ("Family.spec.roles.0.name", [], ["Agent", ABSENT]),
    ("Family.spec.roles.0.selector", [], [{"role": "agent"}, ABSENT]),
    ("Family.spec.roles.0.after", [[]], ["gateway"]),
    ("Family.spec.roles.0.config", [{"main.yaml": CONFIG}], [{"receivers": {"otlp": {}}}, ABSENT]),
    ("Family.spec.roles.0.configFile", [], ["collector.yaml"]),
    ("Family.spec.roles.0.baseline", [CONFIG], [[CONFIG]]),
    ("Family.spec.roles.0.collector.version", ["v0.160.0"], [0.16, ABSENT]),
    ("Family.spec.roles.0.collector.packages", [[], ABSENT], [PACKAGE]),
    ("Family.spec.roles.0.collector.packages.0.url", [], ["file:///bin/sh", ABSENT]),
    ("Family.spec.roles.0.collector.packages.0.sha256", ["sha256:" + "A" * 64], ["abc", ABSENT]),
    ("Family.spec.policies.0", [], [{}]),
    ("Family.spec.policies.0.where", ["env = prod"], [["env"]]),
    ("Family.spec.policies.0.forbid", [], [{"kind": "exporter", "component": "debug"}]),
    ("Family.spec.policies.0.require.pipeline", ["logs/audit"], ["events", ABSENT]),
    ("Family.spec.policies.1.forbid.kind", ["connector", "exporters"], ["pipeline"]),
    (
        "Family.spec.variables",
        [{"by": "label:site", "values": {"eu": {"port": 1, "tls": True, "host": "a"}}}, {"by": "a", "default": {}}],
        [{"by": "a"}, {"default": {}}, {"by": "a = b", "default": {}}, {"by": "a", "values": {"eu": {"host": ["a"]}}}],
    ),
    ("Family.spec.tests", [[{"neverExports": "jane@example.com"}]], [[{}]]),
    ("Overlay.spec.families", [["pay-*", "w?b"]], [[], ["Pay"], "web"]),
    ("Overlay.spec.exclude", [["web"]], [["w*"]]),
    (
        "Policy.spec.exceptions",
        [[{"family": "legacy", "reason": "retired", "until": "2027-06-01"}]],
        [[{"reason": "retired", "until": "2027-06-01"}], [{"family": "legacy", "reason": "retired", "until": "May"}]],
    ),
    ("Overlay.spec.mayDrop", ["70%", {"logs": "70%"}], [70, {"agent": "70%"}, {"batch/all": "70%"}]),
    ("Overlay.spec.minVersion", ["0.150.0"], [0.15, "latest"]),
    (
        "Overlay.spec",
        [
            {"sensitive": {"action": "mask", "patterns": ["email", {"name": "id", "regex": "E1", "examples": ["E1"]}]}},
            {"sensitive": {"action": "mask", "patterns": ["card"]}, "tests": [{"alwaysKeeps": "order-1"}]},
            {"sensitive": {"action": "count", "patterns": ["card"], "sample": "10%"}},
        ],
        [
            {"sensitive": {"action": "mask", "patterns": ["fax"]}},
            {"sensitive": {"action": "count", "patterns": ["card"], "sample": "0%"}},
            {"sensitive": {"action": "mask", "patterns": ["card"]}, "minVersion": "0.150.0"},
        ],
    ),
    ("Overlay.spec.approvals", [10], [11]),
    ("Overlay.spec.config", [], [{"processors": {"batch/all": {}}}, ABSENT]),
    ("Overlay.spec.insert", [], [[], [{}], ABSENT]),
    ("Overlay.spec.insert.0.pipelines", [["logs", "traces/audit"]], [["events"]]),
    ("Overlay.spec.insert.0.at", ["first", "last"], ["middle"]),
    ("Overlay.spec.tests.0.neverExports", [], [" ", ABSENT]),
    ("Policy.spec.mode", ["warn", "enforce"], ["block"]),
    ("Policy.spec.rules", [[{"forbid": {"kind": "exporter", "component": "debug"}}]], [[{}]]),
    ("Policy.spec.destinations", [], [[], ABSENT]),
    ("Plan.metadata.name", [], ["default", "urgent", "rollback"]),
    ("Plan.spec.waves", [[{"size": "100%"}]], [[], ABSENT, [{"size": n + 1} for n in range(33)]]),
    ("Plan.spec.onStop", ["hold", "roll back the wave", "roll back all", "roll-back-wave", "roll-back-all"], ["stop"]),
    ("Plan.spec.interleave", [True, "False"], ["yes", 1]),
    ("Plan.spec.urgent", [True], []),
    ("Plan.spec.drainTimeout", [0, "90s"], [30, "soon"]),
    (f"{WAVE}.size", ["5", "0.5%", "10 %"], [0, "0%", "101%", 1.5, "half", ABSENT]),
    (f"{WAVE}.soak", [0, "0", "1.5h", "1h 30m", "90 minutes", "1w"], [30, "30", "1M", "-1h", "soon"]),
    (f"{WAVE}.groupBy", ["k8s.cluster.name", "label:site"], ["a = b", "label:", ["a"]]),
    (f"{WAVE}.zone", ["eu-west-1a"], [["a"]]),
    (f"{WAVE}.maxInFlight", [1], [0, "10%"]),
    (f"{WAVE}.maxUnreachable", [0, "5%"], [-1]),
    (f"{GATE}.success", ["100%", "99.9%"], [99, "99", "0%", "101%"]),
    (f"{GATE}.maxFailures", [2, "1%"], [0, "0%"]),
    (f"{GATE}.minSample", [0], ["20%"]),
    (
        f"{GATE}.checks",
        [
            ["converged", "healthy", "no restart loop"],
            ["converged", {"check": "flow", "observe": True}, {"check": "resource regression", "observe": True}],
            [{"person": "sre"}],
            [{"promql": "up == 1"}, {"webhook": "http://127.0.0.1/gate"}],
        ],
        [[], ["fast"], ["promql"], [{"person": " "}], [{"webhook": "127.0.0.1"}], [{"person": "a", "check": "flow"}]],
    ),
    ("Budget.metadata.name", ["fleet"], ["prod"]),
    ("Budget.spec", [], [ABSENT]),
    ("Budget.spec.label", ["rack"], [""]),
    ("Family.metadata.reach", [{"upTo": 5}, {"upTo": 5, "from": ["a"]}], [{"from": ["a"]}, {"upTo": -1}]),
    ("Family.spec.roles.0.addons", [[], ABSENT], [ADDON]),
    ("Family.spec.roles.0.addons.0.selector", ["app = web"], [ABSENT]),
    ("Family.spec.roles.0.addons.0.config", [], [ABSENT, {"a.yaml": "service: {}"}]),
    (
        "Family.spec.roles.0.addons.0",
        [SOURCE, {**SOURCE, "follows": {"logs/app": "logs"}}, {**SOURCE, "exporter": "nop"}],
        [{**SOURCE, "follows": ["logs"]}, {**ADDON, "exporter": "nop"}],
    ),
    ("Family.spec.mayDrop", ["90%", {"agent": {"logs": "90%"}}], ["101%", 90]),
    ("Family.spec.roles.0.localConfig", ["merge", "replace"], ["clear", True]),
    ("Family.spec.roles.0.featureGates", [["service.profilesSupport", "-a.b"]], [["a,b"], "a.b"]),
    ("Budget.spec.size", [3, "50%"], [0, "0%"]),
    ("Budget.spec.urgent", ["100%"], ["101%"]),
]

# Where each closed map of the schema occurs in a manifest.
LEVELS = {
    "familyMetadata": "Family.metadata",
    "ownedMetadata": "Overlay.metadata",
    "family": "Family.spec",
    "role": "Family.spec.roles.0",
    "addon": "Family.spec.roles.0.addons.0",
    "tenancy": "Shared.spec.roles.0.tenants",
    "grant": "Shared.spec.roles.0.tenants.grants.shop",
    "tenant": "Tenant.spec",
    "step": "Tenant.spec.steps.0",
    "collector": "Family.spec.roles.0.collector",
    "package": "Family.spec.roles.0.collector.packages.0",
    "policy": "Family.spec.policies.0",
    "require": "Family.spec.policies.0.require",
    "forbid": "Family.spec.policies.1.forbid",
    "versions": "Family.spec.versions",
    "telemetry": "Family.spec.telemetry",
    "durability": "Family.spec.durability",
    "variables": "Family.spec.variables",
    "overlay": "Overlay.spec",
    "insertion": "Overlay.spec.insert.0",
    "test": "Overlay.spec.tests.0",
    "sensitive": "Sensitive.spec.sensitive",
    "allow": "Sensitive.spec.sensitive.allow",
    "hash": "Sensitive.spec.sensitive.hash",
    "pattern": "Sensitive.spec.sensitive.patterns.0",
    "exception": "Sensitive.spec.exceptions.0",
    "fleetPolicy": "Policy.spec",
    "planMetadata": "Plan.metadata",
    "plan": "Plan.spec",
    "wave": WAVE,
    "gate": GATE,
    "check": f"{GATE}.checks.0",
    "budgetMetadata": "Budget.metadata",
    "budget": "Budget.spec",
    "caseMetadata": "Test.metadata",
    "case": "Test.spec",
    "expectation": "Test.spec.exporters.nop",
}

EXIT_REFUSED = 1


def manifest_with(path: str, value: object) -> dict[str, Any]:
    kind, *steps = path.split(".")
    manifest = {"apiVersion": "muster/v1", "kind": kind, **copy.deepcopy((BASES | OTHER_BASES)[kind])}
    *parents, last = [int(step) if step.isdigit() else step for step in steps]
    parent: Any = manifest
    for step in parents:
        parent = parent[step]
    if value is ABSENT:
        del parent[last]
    else:
        parent[last] = value
    return manifest


def schema_errors(manifest: Any) -> list[str]:
    return [f"{error.json_path}: {error.message}" for error in VALIDATOR.iter_errors(manifest)]


def dry_run(manifest: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "manifest.json").write_text(json.dumps(manifest))
        Path(directory, "collector.yaml").write_text(CONFIG)
        # A case with a mistake is refused before the collector is run.
        words = ["test", "--otelcol=/bin/true"] if manifest.get("kind") == "Test" else ["apply", "--dry-run"]
        command = [os.environ["MUSTER_BIN"], *words, "-f", "manifest.json"]
        return subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=120)


def manifests_in_page(page: Path) -> list[Any]:
    """A manifest in the manual ends with its code block or here-document."""
    blocks = re.findall(r"^(apiVersion: muster/v1\n.*?)^(?:```|EOF)$", page.read_text(encoding="utf-8"), re.M | re.S)
    return [manifest for block in blocks for manifest in yaml.safe_load_all(block)]


class ManifestSchemaTest(unittest.TestCase):
    def test_the_schema_is_valid_and_describes_every_key(self) -> None:
        Draft7Validator.check_schema(SCHEMA)
        for level in [SCHEMA, *SCHEMA["definitions"].values()]:
            self.assertIn("description", level)
            for key, value in level.get("properties", {}).items():
                self.assertTrue("description" in value or "$ref" in value, key)

    def test_the_demo_and_the_manual_match_the_schema(self) -> None:
        files = [*ROOT.glob("deploy/demo/**/*.yaml"), *ROOT.glob("deploy/overlays/*.yaml")]
        files.append(ROOT / "examples/family.yaml")
        in_files = [(path, each) for path in files for each in yaml.safe_load_all(path.read_text(encoding="utf-8"))]
        pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]
        in_pages = [(page, each) for page in pages for each in manifests_in_page(page)]
        self.assertEqual({manifest["kind"] for _, manifest in in_files}, {"Family", "Overlay", "Plan"})
        self.assertEqual({manifest["kind"] for _, manifest in in_pages}, {*BASES, "Tenant", "Test"})
        for path, manifest in in_files + in_pages:
            with self.subTest(path=str(path.relative_to(ROOT))):
                self.assertEqual(schema_errors(manifest), [])

    def test_schema_and_server_accept_the_valid_cases(self) -> None:
        for path, valid, _ in CASES:
            for value in valid:
                with self.subTest(path=path, value=value):
                    manifest = manifest_with(path, value)
                    self.assertEqual(schema_errors(manifest), [])
                    result = dry_run(manifest)
                    self.assertEqual(result.returncode, 0, result.stderr)

    def test_schema_and_server_refuse_the_invalid_cases(self) -> None:
        for path, _, invalid in CASES:
            for value in invalid:
                with self.subTest(path=path, value="absent" if value is ABSENT else value):
                    manifest = manifest_with(path, value)
                    self.assertNotEqual(schema_errors(manifest), [])
                    result = dry_run(manifest)
                    self.assertEqual(result.returncode, EXIT_REFUSED, result.stderr)

    def test_the_schema_has_the_keys_that_the_server_names(self) -> None:
        definitions = SCHEMA["definitions"]
        self.assertEqual(set(LEVELS), {name for name, level in definitions.items() if "properties" in level})
        for level, path in [(SCHEMA, "Family"), *((definitions[name], path) for name, path in LEVELS.items())]:
            with self.subTest(path=path):
                manifest = manifest_with(f"{path}.misspelled", 1)
                self.assertNotEqual(schema_errors(manifest), [])
                message = dry_run(manifest).stderr
                named = re.findall(r"unknown key `misspelled`: valid keys are ([\w, ]+)", message)
                self.assertEqual([set(keys.split(", ")) for keys in named], [set(level["properties"])], message)
