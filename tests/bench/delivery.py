"""How long rollouts take on real collectors."""

import contextlib
import gzip
import http.client
import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from . import manifests, masking, records, servers
from .figures import Figure
from .programs import Programs, free_address, run, running, wait_for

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


def family(name: str, precedence: int, port: int, batch_ms: int = 200) -> str:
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
    return manifests.family(name, json.dumps(config), f"role = {name}", precedence, telemetry=True)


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
def four_hosts(programs: Programs, *names: str) -> Iterator[tuple[servers.Muster, int]]:
    """A server on which these families are stable, and the port of their backend."""
    with contextlib.ExitStack() as stack:
        port = stack.enter_context(masking.backend(Backend))
        server = stack.enter_context(servers.serve(programs, "30s", tokens=False))
        for name in names * (4 // len(names)):
            start_host(stack, server, name)
        server.apply(manifests.CANARY_FIRST + "".join(family(name, n, port) for n, name in enumerate(names, 1)))
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: roll_out(server, name, "canary-first"), names))
        yield server, port


def default_plan(programs: Programs) -> Iterator[Figure]:
    """A healthy rollout to four real collectors that export every minute, against its soaks"""
    with four_hosts(programs, "shop") as (server, port):
        server.apply(family("shop", 1, port, batch_ms=300))
        roll_out(server, "shop", "default")
        rollout = server.call("RolloutService/GetRollout", id="shop")
    took_s = (int(rollout["endedMs"]) - int(rollout["createdMs"])) / 1000
    soaks_s = sum(int(wave["soakMs"]) for wave in rollout["roles"][0]["waves"] if int(wave["agents"])) / 1000
    yield Figure("rollout, s", [took_s])
    yield Figure(f"against {soaks_s:.0f} s of soaks", [took_s / soaks_s], at_most=1.25)


def urgent_masking(programs: Programs) -> Iterator[Figure]:
    """The shipped overlay under the plan `urgent`, on two families of two real collectors with `telemetry`"""
    with four_hosts(programs, "shop", "web") as (server, _):
        began = time.monotonic()
        server.apply(manifests.STOCK_OVERLAY)
        roll_out(server, manifests.STOCK_NAME, "urgent")
        took_s = time.monotonic() - began
        wait_for("only masked records", lambda: began < Backend.last_unmasked < Backend.last_masked - 10, within_s=60)
    yield Figure("from apply to the last unmasked record, s", [Backend.last_unmasked - began], at_most=240)
    yield Figure("to the end of the rollout, s", [took_s])
