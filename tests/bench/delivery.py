"""How long rollouts take on real collectors."""

import contextlib
import gzip
import http.client
import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import manifests, masking, records, servers
from .figures import Figure
from .programs import PREVIOUS_RELEASE, SHIPPED_EXPORT_S, Programs, free_address, run, running, wait_for

ADDRESS = "kim@corp.example.org"


class Backend(masking.Backend):
    lock = threading.Lock()
    last_unmasked = last_masked = 0.0

    def do_POST(self) -> None:
        with self.lock:
            super().do_POST()
            if ADDRESS.encode() in gzip.decompress(self.last):
                Backend.last_unmasked = time.monotonic()
            else:
                Backend.last_masked = time.monotonic()


def family(name: str, precedence: int, port: int, export_s: int, batch_ms: int = 200) -> str:
    reader = {"pull": {"exporter": {"prometheus": {"host": "127.0.0.1", "port": "${env:METRICS_PORT}"}}}}
    config = {
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "${env:LISTENER}"}}}},
        "processors": {"batch": {"timeout": f"{batch_ms}ms"}},
        "exporters": {"otlp_http": {"endpoint": f"http://127.0.0.1:{port}"}},
        "service": {
            "telemetry": {"metrics": {"readers": [reader]}},
            "pipelines": {"logs": {"receivers": ["otlp"], "processors": ["batch"], "exporters": ["otlp_http"]}},
        },
    }
    telemetry = {"interval": f"{export_s}s"}
    return manifests.family(name, json.dumps(config), f"role = {name}", precedence, telemetry=telemetry)


def send_logs(address: str, stop: threading.Event) -> None:
    body = json.dumps(records.logs([f"bought by {ADDRESS}", *records.messages(19)]))
    while not stop.wait(1):
        connection = http.client.HTTPConnection(address, timeout=5)
        with contextlib.suppress(OSError), contextlib.closing(connection):
            connection.request("POST", "/v1/logs", body, {"content-type": "application/json"})
            connection.getresponse().read()


def start_host(stack: contextlib.ExitStack, server: servers.Muster, role: str) -> None:
    """A Supervisor with the default timeouts, and an application that sends it 20 logs a second."""
    programs, listener, stop = server.programs, free_address(), threading.Event()
    storage = programs.path(role)
    # Until it has a config, every collector would want port 8888.
    switch = programs.write("switch.yaml", "service: {telemetry: {metrics: {level: none}}}")
    config = run(
        *(programs.muster, "supervisor-config", "--version=0.158", f"--storage={storage}"),
        f"--endpoint={server.opamp_urls[0].replace('http', 'ws')}/v1/opamp",
        *(f"--executable={programs.interop / 'otelcol-test'}", f"--collector-arg=--config={switch}"),
        *(f"--attribute=role={role}", f"--attribute=host.name={storage.name}"),
        quiet=True,
    )
    command = [programs.interop / "opampsupervisor", "--config", programs.write("supervisor.yaml", config)]
    env = {"LISTENER": listener, "METRICS_PORT": free_address().rpartition(":")[2]}
    stack.enter_context(running(command, programs.path("supervisor.log"), env))
    wait_for("a healthy agent", lambda: server.call("AgentService/GetAgent", uid=storage.name)["agent"].get("healthy"))
    switch.write_text("{}")
    threading.Thread(target=send_logs, args=(listener, stop), daemon=True).start()
    stack.callback(stop.set)


def roll_out(server: servers.Muster, name: str, plan: str) -> None:
    server.cli("rollout", "start", name, f"--plan={plan}", "--yes", "--wait", "--timeout=20m")


@contextlib.contextmanager
def four_hosts(programs: Programs, export_s: int, *names: str) -> Iterator[tuple[servers.Muster, int]]:
    """A server on which these families are stable, and the port of their backend."""
    with contextlib.ExitStack() as stack:
        port = stack.enter_context(masking.backend(Backend))
        server = stack.enter_context(servers.serve(programs, "30s", tokens=False))
        for name in names * (4 // len(names)):
            start_host(stack, server, name)
        families = (family(name, n, port, export_s) for n, name in enumerate(names, 1))
        server.apply(manifests.CANARY_FIRST + "".join(families))
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: roll_out(server, name, "canary-first"), names))
        yield server, port


def default_plan(programs: Programs) -> Iterator[Figure]:
    """A healthy rollout to four real collectors that export every minute, against its soaks"""
    with four_hosts(programs, 60, "shop") as (server, port):
        server.apply(family("shop", 1, port, 60, batch_ms=300))
        roll_out(server, "shop", "default")
        rollout = server.call("RolloutService/GetRollout", id="shop")
    took_s = (int(rollout["endedMs"]) - int(rollout["createdMs"])) / 1000
    soaks_s = sum(int(wave["soakMs"]) for wave in rollout["roles"][0]["waves"] if int(wave["agents"])) / 1000
    yield Figure("rollout, s", [took_s])
    yield Figure(f"against {soaks_s:.0f} s of soaks", [took_s / soaks_s], at_most=1.25)


def time_to_mask(programs: Programs) -> tuple[float, float]:
    """The seconds from the overlay's apply to the last unmasked record, and to the end of its rollout."""
    with four_hosts(programs, SHIPPED_EXPORT_S, "shop", "web") as (server, _):
        began = time.monotonic()
        server.apply(programs.overlay)
        roll_out(server, manifests.STOCK_NAME, "urgent")
        took_s = time.monotonic() - began
        wait_for("only masked records", lambda: began < Backend.last_unmasked < Backend.last_masked - 10, within_s=60)
    return Backend.last_unmasked - began, took_s


def urgent_masking(programs: Programs) -> Iterator[Figure]:
    """The shipped overlay under the plan `urgent`, on two families of two real collectors with `telemetry`"""
    own, previous = time_to_mask(programs), time_to_mask(programs.with_server_of(PREVIOUS_RELEASE))
    for name, (masked_s, took_s) in (("this build", own), (PREVIOUS_RELEASE, previous)):
        yield Figure(f"{name}: from apply to the last unmasked record, s", [masked_s])
        yield Figure(f"{name}: to the end of the rollout, s", [took_s])
    yield Figure(f"last unmasked record, against {PREVIOUS_RELEASE}", [own[0] / previous[0]], at_most=1.1)


def append_lines(file: Path, stop: threading.Event) -> None:
    with file.open("a", buffering=1) as log:
        while not stop.wait(0.2):
            log.write("an order was placed\n")


def time_to_first_rate(programs: Programs) -> float:
    """The seconds from the start of `muster add`, which is before the canary's, until it prints a rate."""
    with four_hosts(programs, SHIPPED_EXPORT_S, "shop") as (server, _), contextlib.ExitStack() as stack:
        file, output, stop = programs.write("orders.log", ""), programs.path("add.log"), threading.Event()
        threading.Thread(target=append_lines, args=(file, stop), daemon=True).start()
        stack.callback(stop.set)

        began = time.monotonic()
        options = ("--family=shop", f"--set=path={file}", "--plan=quick", "--yes")
        with running(server.command("add", "log-file", *options), output):
            wait_for("a rate", lambda: "records a second" in output.read_text(), every_s=0.1)
            return time.monotonic() - began


def first_rate(programs: Programs) -> Iterator[Figure]:
    """How soon `muster add` prints the rate of a new source, on four real collectors with the plan `quick`"""
    yield Figure("this build, s", [time_to_first_rate(programs)], at_most=2 * SHIPPED_EXPORT_S)
    yield Figure(f"{PREVIOUS_RELEASE}, s", [time_to_first_rate(programs.with_server_of(PREVIOUS_RELEASE))])
