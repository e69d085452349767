"""What stored evidence about sensitive data costs the server."""

import contextlib
import json
import os
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from . import authoring, load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import Programs, run, wait_for
from .sensitive import agents_with, overlay

MANIFESTS = manifests.CANARY_FIRST + overlay("action: mask, patterns: [email]")
START = ("rollout", "start", "overlay/pii", "--plan=canary-first", "--yes", "--wait")
EXPORT_S = int(os.environ.get("BENCH_EXPORT_S", scaled(60, least=4)))
MEASURED_S = max(EXPORT_S, scaled(120, least=4))
# Each agent reports a large config when it joins.
FLEET = load.Fleet(authoring.FLEET.agents, EXPORT_S // 2, connections=1024, pods="minimal", registrations_per_s=600)
# How long the Raft log keeps large entries.
LOG_MINUTES = 35
BASELINE = "a340e228"


def mib(directory: Path) -> float:
    return sum(file.stat().st_size for file in directory.rglob("*") if file.is_file()) / 2**20


def restored(server: servers.Muster) -> Path:
    backup, data = server.programs.path("backup"), server.programs.path("data")
    server.cli("backup", backup)
    server.cli("restore", backup, "--data-dir", data)
    backup.unlink()
    return data


def seconds(server: servers.Muster, code: int, *words: object) -> float:
    began = time.monotonic()
    done = subprocess.run(server.command(*words), capture_output=True, text=True)
    if done.returncode != code:
        raise SystemExit(f"muster {words[0]} exited with {done.returncode}:\n{done.stderr}")
    return time.monotonic() - began


def evidence_year(programs: Programs) -> Iterator[Figure]:
    """The disk, memory, report and certificate of a generated year of 1,000 families"""
    file = programs.path("year.json")
    with servers.serve(programs, "30s", tokens=False) as server:
        server.apply(MANIFESTS)
        empty, generated = restored(server), restored(server)
    year = json.loads(run(programs.fleet, "year", scaled(1000, least=10), generated))
    leaked, log_mib = year["leaked"], year["bytes_per_minute"] * LOG_MINUTES / 2**20
    # The generator's Raft log holds the whole year, which a running server's never does.
    with servers.serve(programs, "30s", data=generated, tokens=False) as server:
        full = restored(server)
    with servers.serve(programs, "30s", data=empty, tokens=False) as server:
        server.cli(*START)
        seconds(server, 0, "leaks", "--since=365d", "--certificate", file)
        empty_kib = readings.settled_kib(server.process.pid)
    with servers.serve(programs, "30s", data=full, tokens=False) as server:
        server.cli(*START)
        reports = [seconds(server, 9, "leaks", "--since=365d") for _ in range(ROUNDS)]
        certificates = [seconds(server, 0, "leaks", "--since=365d", "--certificate", file) for _ in range(ROUNDS)]
        yield Figure("report, s", reports, at_most=2)
        yield Figure("certificate, signed, downloaded and verified, s", certificates, at_most=2)
        added_kib = readings.settled_kib(server.process.pid) - empty_kib
        yield Figure("MiB of memory after these reads, beyond an empty server's", [added_kib / 1024], at_most=20)
        yield Figure("MiB of snapshots", [sum(map(mib, full.rglob("snapshots")))])
        yield Figure("MiB of Raft log, calculated", [log_mib])
        yield Figure("MiB of disk, with both", [mib(full) + log_mib], at_most=500)
    statement = json.loads(file.read_text())["statement"]
    missing = [abs(leaked - found) for found in (statement["total"]["leaked"], len(statement["agents"]))]
    yield never(f"of {leaked:,} leaks, missing from the certificate", missing)


def certificate_seconds(programs: Programs, generated: Path, *options: object) -> list[float]:
    with servers.serve(programs, "30s", data=generated, tokens=False) as server:
        server.cli(*START)
        return [seconds(server, 0, "leaks", *options) for _ in range(ROUNDS)]


def data_with(programs: Programs, text: str) -> Path:
    with servers.serve(programs, "30s", tokens=False) as server:
        server.apply(text)
        return restored(server)


def quarter(programs: Programs) -> Iterator[Figure]:
    """A simulated quarter of 10,000 agents with daily faults: its verdict, its incidents and its certificate"""
    data = data_with(programs, manifests.CANARY_FIRST + overlay("action: mask, native: ['*'], patterns: [email]"))
    simulated = json.loads(run(programs.fleet, "quarter", scaled(10_000, least=100), data))
    ordinary, exposed = simulated["ordinary"], simulated["exposed"]
    print(ordinary["headline"])
    yield never("ordinary quarters that are not protected", [int(not ordinary["is_protected"])])
    yield never("incidents in the ordinary quarter", [ordinary["incidents"]])
    yield Figure("percent of its agent time that was not counted", [100 * (1 - ordinary["counted"])])

    file = programs.path("quarter.json")
    since, until = (time.strftime("%F", time.gmtime(exposed[key] / 1000)) for key in ("since_ms", "until_ms"))
    signed = certificate_seconds(programs, data, "--since", since, "--until", until, "--certificate", file)
    audit = json.loads(file.read_text())["statement"]["audit"]
    listed, planted = Counter(it["cause"] for it in audit["incidents"]), Counter(simulated["planted"])
    yield never("of five planted exposures, missing from the certificate", [(planted - listed).total()])
    yield never("other incidents in it", [(listed - planted).total()])
    yield Figure("hosts and workloads that it names", [len(audit["covered"])])
    yield Figure("certificate, signed, downloaded and verified, s", signed)

    baseline = programs.with_server_of(BASELINE)
    data = data_with(baseline, MANIFESTS)
    run(programs.fleet, "year", scaled(1000, least=10), data)
    year = certificate_seconds(baseline, data, "--since=365d", "--certificate", programs.path("year.json"))
    yield Figure(f"against the certificate of evidence-year on {BASELINE}", ratios(signed, year), at_most=3)


def prepare(server: servers.Muster) -> None:
    """Makes the overlay and a family stable, which takes three export intervals."""
    server.apply(MANIFESTS)
    server.cli(*START)
    family = manifests.family("all", manifests.SMALL_CONFIG, telemetry={"interval": f"{EXPORT_S}s"})
    authoring.stabilise(server, family, ["agent"])


@contextlib.contextmanager
def fleet(server: servers.Muster, status: str, *options: str) -> Iterator[None]:
    """Agents that all have this status."""
    with load.agents(server, "--roles=agent=1", *FLEET.options(), *options):
        time.sleep(FLEET.ramp_s)
        wait_for("every agent's counts", lambda: agents_with(server, status) >= FLEET.agents, every_s=10)
        yield


def cores(server: servers.Muster) -> float:
    cpu = readings.cpu(server.process.pid)
    before = cpu()
    time.sleep(MEASURED_S)
    return (cpu() - before) / MEASURED_S


def evidence_flood(programs: Programs) -> Iterator[Figure]:
    """100,000 agents that all leak in every export"""
    script = programs.write("script.yaml", "agents: [{role: agent, does: [unmaskable_data]}]")
    with servers.serve(programs, FLEET.interval) as server:
        prepare(server)
        with fleet(server, "LEAKING", f"--script={script}"):
            yield Figure("cores", [cores(server)])
            lost = server.json("agents", "list", "--state=lost", "--limit=1")["total"]
            yield never("agents that are lost", [int(lost)])
            server.cli("leaks", "--certificate", file := programs.path("flood.json"))
    named = {agent["uid"] for agent in json.loads(file.read_text())["statement"]["agents"]}
    yield never("agents that the certificate does not name", [FLEET.agents - len(named)])
