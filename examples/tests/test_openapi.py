"""A client that is generated from /openapi.json rolls out a family. It assigns agents, so it runs late."""

import importlib
import json
import os
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path
from typing import Any

import jsonschema

EXAMPLES = Path(__file__).resolve().parents[1]
SERVER = os.environ["MUSTER_SERVER"]
MANIFESTS = """
apiVersion: muster/v1
kind: Plan
metadata: {name: quick}
spec: {waves: [{size: 1, soak: 1s}, {size: 100%}]}
---
apiVersion: muster/v1
kind: Family
metadata: {name: generated}
spec:
  precedence: 7777
  telemetry: false
  roles:
    - name: gateway
      selector: role = gateway
      config: |
        receivers: {otlp: {protocols: {grpc: {}}}}
        exporters: {otlp: {endpoint: "backend.example.com:4317"}}
        service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
"""


class OpenApiTest(unittest.TestCase):
    def setUp(self) -> None:
        work = self.enterContext(tempfile.TemporaryDirectory())
        url = f"{SERVER}/openapi.json"
        command = [sys.executable, "-m", "openapi_python_client", "generate", "--url", url, "--fail-on-warning"]
        options = ["--meta", "none", "--config", f"{EXAMPLES}/openapi/config.yaml"]
        subprocess.run([*command, *options, "--output-path", f"{work}/muster_client"], check=True, timeout=300)
        sys.path.append(work)
        self.models = importlib.import_module("muster_client.models")
        connect = importlib.import_module("muster_client").AuthenticatedClient
        self.client = self.enterContext(connect(SERVER, token=os.environ["MUSTER_TOKEN"]))
        with urllib.request.urlopen(url, timeout=60) as response:
            self.components = json.load(response)["components"]
        for schema in self.components["schemas"].values():
            schema["additionalProperties"] = False

    def call(self, method: str, body: Any) -> Any:
        """Also checks that the document has every field of the response, with its type."""
        response = importlib.import_module(f"muster_client.api.{method}").sync_detailed(client=self.client, body=body)
        schema = {"$ref": f"#/components/schemas/{type(response.parsed).__name__}", "components": self.components}
        jsonschema.validate(json.loads(response.content), schema)
        return response.parsed

    def test_a_generated_client_applies_a_family_and_completes_its_rollout(self) -> None:
        models = self.models

        def apply(yaml: str) -> Any:
            return self.call("family_service.apply", models.ApplyRequest(manifests=[models.Manifest(yaml=yaml)]))

        violation = apply(MANIFESTS.replace("7777", "high")).details[1]["fieldViolations"][0]
        self.assertEqual((violation["field"], violation["reason"]), ("spec.precedence", "FINDING_KIND_MANIFEST"))
        self.assertEqual([result.change for result in apply(MANIFESTS).results], ["created", "created"])

        preview = self.call("family_service.preview", models.PreviewRequest(family="generated", plan="quick"))
        self.assertEqual(preview.changed, "2")
        rollout = self.call("rollout_service.start_rollout", models.StartRolloutRequest(preview=preview.id))
        deadline = time.monotonic() + 120
        while rollout.rollout_state != models.RolloutState.ROLLOUT_STATE_COMPLETED:
            self.assertLess(time.monotonic(), deadline, rollout)
            time.sleep(0.3)
            rollout = self.call("rollout_service.get_rollout", models.GetRolloutRequest(id=rollout.id))
        flows = self.call("usage_service.get_flows", models.GetFlowsRequest(family="generated"))
        self.assertEqual([node.name for node in flows.nodes], ["otlp", "generated/gateway", "backend.example.com:4317"])
