"""The Go and Python examples work against the server and the 120 agents that scripts/examples starts."""

import os
import re
import subprocess
import sys
import unittest
from pathlib import Path

PYTHON_EXAMPLE = Path(__file__).resolve().parents[1] / "python"
CLIENTS = {
    "go": [os.environ["GO_EXAMPLE"]],
    "python": [sys.executable, "-B", str(PYTHON_EXAMPLE / "main.py")],
}
ENVIRONMENT = {**os.environ, "PYTHONPATH": str(PYTHON_EXAMPLE / "gen")}
NAMES = [f"agent-{index:06}" for index in range(2, 120)] + ["gateway-000000", "gateway-000001"]


def run(client: str, family: str) -> subprocess.CompletedProcess[str]:
    command = [*CLIENTS[client], os.environ["MUSTER_SERVER"].removeprefix("http://"), family]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=120)


class ClientsTest(unittest.TestCase):
    def test_a_client_lists_every_page_and_previews_the_family(self) -> None:
        for client in CLIENTS:
            with self.subTest(client=client):
                result = run(client, "logs")
                self.assertEqual(result.returncode, 0, result.stderr)
                lines = result.stdout.splitlines()
                self.assertEqual(lines[:120], [f"{name} AGENT_STATE_UNASSIGNED" for name in NAMES])
                self.assertEqual(lines[120], "logs revision 1 would change 118 agents")
                waves = re.findall(r"^agent wave \d+: size (\d+), soak (\d+) s$", result.stdout, re.M)
                self.assertEqual(sum(int(size) for size, _ in waves), 118)
                self.assertGreater(int(waves[0][1]), 0)

    def test_a_client_reports_the_servers_error(self) -> None:
        for client in CLIENTS:
            with self.subTest(client=client):
                result = run(client, "no-such-family")
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, r"(NotFound|NOT_FOUND).*no-such-family")
