"""Each curl command in docs/reference/api.md returns the response shown below it. Run by scripts/examples."""

import json
import re
import subprocess
import unittest
from pathlib import Path

PAGE = (Path(__file__).resolve().parents[2] / "docs/reference/api.md").read_text(encoding="utf-8")
EXAMPLES = re.findall(r"^```sh\n(curl [^`]*)```\n\n```json\n(.*?)```$", PAGE, re.M | re.S)
# Stands for a value that differs from run to run.
ANY = "..."
TIMEOUT_S = 60


def first_response(command: str) -> str:
    """Reads one line and hangs up, because a watch never ends."""
    script = f"exec {command.strip()} --max-time {TIMEOUT_S}"
    with subprocess.Popen(["bash", "-c", script], stdout=subprocess.PIPE, text=True) as curl:
        assert curl.stdout is not None
        line: str = curl.stdout.readline()
        curl.kill()
        return line


class ApiPageTest(unittest.TestCase):
    def assert_abridged(self, shown: object, actual: object, path: str) -> None:
        """The page may leave out keys and the end of a list."""
        if isinstance(shown, dict) and isinstance(actual, dict):
            for key, value in shown.items():
                self.assertIn(key, actual, path)
                self.assert_abridged(value, actual[key], f"{path}.{key}")
        elif isinstance(shown, list) and isinstance(actual, list):
            self.assertGreaterEqual(len(actual), len(shown), f"{path}: {actual}")
            for index, value in enumerate(shown):
                self.assert_abridged(value, actual[index], f"{path}[{index}]")
        elif shown != ANY:
            self.assertEqual(shown, actual, path)

    def test_every_curl_command_returns_what_the_page_shows(self) -> None:
        self.assertTrue(EXAMPLES)
        self.assertEqual(len(EXAMPLES), len(re.findall(r"^curl ", PAGE, re.M)), "a command has no response below it")
        for command, shown in EXAMPLES:
            with self.subTest(command=command):
                self.assert_abridged(json.loads(shown), json.loads(first_response(command)), "response")
