"""What the built-in patterns find in data that we did not write, and how the native scanner's time grows."""

import contextlib
import gzip
import json
import re
import sys
from collections.abc import Iterator

from . import masking, servers
from .figures import Figure
from .programs import ROOT, Programs, run

FAKER = "faker==40.83.0"
VALUES = 1000
# For each pattern, Python expressions of a value. Faker has no tokens, so those only wrap its random text.
GENERATORS = {
    "email": ["us.email(safe=False)", "world.email(safe=False)"],
    "card": ["us.credit_card_number()", "us.credit_card_number(us.random_element(COMMON_CARDS))"],
    "token": ["'Bearer ' + us.sha256()"],
    "us-ssn": ["us.ssn()"],
    "credentials": ["'password=' + us.password()", "f'amqp://app:{quote(us.password())}@mq'"],
    "iban": ["world.iban()"],
    "phone": ["us.phone_number()", "world.phone_number()"],
    "ip": ["us.ipv4_public()", "us.ipv6()"],
    "private-ip": ["us.ipv4_private()"],
}
STOCK = ("email", "card", "token", "us-ssn")
GENERATE = f"""
import faker, json, sys
from urllib.parse import quote
faker.Faker.seed(1)
us, world = faker.Faker("en_US"), faker.Faker(["de_DE", "en_GB", "es_ES", "fr_FR", "it_IT", "nl_NL", "pl_PL"])
COMMON_CARDS = ["visa16", "mastercard", "amex", "discover", "diners", "jcb16"]
print(json.dumps({{it: [eval(it) for _ in range({VALUES})] for it in sys.argv[1:]}}))
"""


def generated_values(programs: Programs) -> dict[str, list[str]]:
    venv = programs.path("venv")
    run(sys.executable, "-m", "venv", venv)
    run(venv / "bin/pip", "install", "--quiet", "--disable-pip-version-check", FAKER)
    expressions = [it for own in GENERATORS.values() for it in own]
    return dict(json.loads(run(venv / "bin/python", "-c", GENERATE, *expressions)))


def changed(collector: masking.Collector, lines: list[str]) -> int:
    """The number of lines that do not arrive as they were sent."""
    records = [{"body": {"stringValue": it}} for it in lines]
    request = json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]})
    arrived = gzip.decompress(collector.send("logs", request.encode(), "application/json"))
    return sum(it.encode() not in arrived for it in lines)


def recall(programs: Programs) -> Iterator[Figure]:
    """The share of Faker's values that each pattern and engine finds, and the real log lines that it changes"""
    binary, values = masking.collector_binary(), generated_values(programs)
    lines = [it for own in masking.real_logs().values() for it in own]
    runs = [(it, "stock", "") for it in STOCK] + [(it, "native", "'*'") for it in GENERATORS]
    with servers.serve(programs, "1h") as server, masking.backend() as port:
        for pattern, engine, native in runs:
            config = masking.generated_config(server, f"action: mask, native: [{native}], patterns: [{pattern}]")
            with contextlib.ExitStack() as stack:
                collector = masking.Collector(stack, programs, binary, port, config)
                for generator in GENERATORS[pattern]:
                    found = changed(collector, [f"got {it} today" for it in values[generator]])
                    yield Figure(f"{pattern}, {engine}, % of {generator}", [100 * found / VALUES])
                if lines:
                    yield Figure(f"{pattern}, {engine}, changed of {len(lines)} lines", [changed(collector, lines)])


def near_matches(_: Programs) -> Iterator[Figure]:
    """The native scanner on texts that are made of near matches: time for each byte at 4 MB, against 64 KB"""
    options = ("-buildvcs=false", "-trimpath", "-run=^$", "-bench=NearMatches", "-benchtime=200ms")
    output = run("go", "test", *options, "./internal/scan", cwd=ROOT / "processor", env={"CGO_ENABLED": "0"})
    speeds = [float(it) for it in re.findall(r"([\d.]+) MB/s", output)]
    growth = [small / large for small, large in zip(speeds[::2], speeds[1::2], strict=True)]
    yield Figure(f"worst of {len(growth)} texts, where 64 would be quadratic", [max(growth)], at_most=3)
    yield Figure("slowest text, MB/s", [min(speeds)])
