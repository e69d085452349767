"""What `keys` and `credentials` mask in objects that real programs have printed."""

import contextlib
import gzip
import json
import random
import re
import shutil
import string
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from . import masking, records, servers
from .figures import Figure
from .programs import Programs, run

SOURCES = Path(__file__).with_name("printers")
RULES = {
    "keys, native": "native: ['*'], keys: [password]",
    "credentials, native": "native: ['*'], patterns: [credentials]",
    "keys, stock": "keys: [password]",
}
# They differ in their first and last character, also as bytes, so their texts arrive equal only if all is masked.
PROBES = ["Aaaaaaaaaaaaaaa1", "zzzzzzzzzzzzzzzz"]


def passwords(seed: int = 2) -> list[str]:
    """A quarter each: letters and digits, with a password manager's symbols, with any punctuation, and phrases."""
    choose, plain = random.Random(seed), string.ascii_letters + string.digits
    alphabets = (plain, plain + "!@#$%^&*", plain + string.punctuation)
    phrases = [" ".join(choose.choices(records.WORDS.split()[:12], k=3)) for _ in range(25)]
    return ["".join(choose.choices(it, k=16)) for it in alphabets for _ in range(25)] + phrases


def outputs(work: Path, values: list[str]) -> Iterator[tuple[str, dict[str, list[str]]]]:
    """For each language and way to print, the texts of the probes and the values. Each way also comes within JSON."""
    run("rustc", "--edition=2021", "-o", work / "print", SOURCES / "print.rs")
    commands: dict[str, list[str | Path]] = {
        "Node.js": ["node", SOURCES / "print.js"],
        "Go": ["go", "run", "-trimpath", SOURCES / "print.go"],
        "Rust": [work / "print"],
        "Python": [sys.executable, SOURCES / "print.py"],
        "Java": ["java", SOURCES / "Print.java"],
    }
    for language, command in commands.items():
        if not shutil.which(command[0]):
            print(f"  SKIPPED: {language}, because {command[0]} is not installed")
            continue
        ways = defaultdict(list)
        for entry in run(*command, *PROBES, *values, env={"CGO_ENABLED": "0"}).split("\0")[:-1]:
            way, text = entry.split("\t", 1)
            ways[way].append(text)
            ways[f"{way} in JSON"].append(json.dumps({"message": text}))
        yield language, ways


def masked_whole(arrived: list[str]) -> list[bool]:
    """Whether each text arrived as those of the probes did, so that nothing in it depends on the password.

    Printers choose their quotes and line breaks by the value, so white space and a pair of quotes do not count.
    """
    unquoted = (re.sub(r"""(\\*["'`])\*{4}\1""", "****", it) for it in arrived)
    first, second, *others = (re.sub(r"\s|\\n", "", it) for it in unquoted)
    return [first == second == it and "kept" in it for it in others]


def bodies(collector: masking.Collector, lines: list[str]) -> list[str]:
    exported = collector.send("logs", json.dumps(records.logs(lines)).encode(), "application/json")
    scope = json.loads(gzip.decompress(exported))["resourceLogs"][0]["scopeLogs"][0]
    return [it["body"]["stringValue"] for it in scope["logRecords"]]


def printed(programs: Programs) -> Iterator[Figure]:
    """The share of passwords that are masked whole in what Node.js, Go, Rust, Python and Java print"""
    binary, languages = masking.collector_binary(), dict(outputs(programs.work, passwords()))
    with servers.serve(programs, "1h") as server, masking.backend() as port:
        for name, rules in RULES.items():
            config = masking.generated_config(server, f"action: mask, {rules}")
            with contextlib.ExitStack() as stack:
                collector = masking.Collector(stack, programs, binary, port, config, encoding="json")
                for language, ways in languages.items():
                    whole = [it for texts in ways.values() for it in masked_whole(bodies(collector, texts))]
                    yield Figure(f"{name}, % of {len(whole)} texts of {language}", [100 * sum(whole) / len(whole)])
