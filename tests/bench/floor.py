"""The least that a fleet's messages can cost: a bare TLS server that inflates exports and answers."""

import contextlib
import signal
import ssl
import time
import urllib.request

from . import deployed, readings, servers
from .programs import SHIPPED_EXPORT_S, Programs


def exports(server: servers.Listener) -> int:
    trusting = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=server.ca))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), trusting)
    with opener.open(server.opamp_urls[0]) as response:
        return int(response.read())


def steady_cpu_us(programs: Programs, files: dict[str, str], agents: int, joins_per_s: int, seconds: int) -> float:
    """For each `wss` pod with this config, and each second. Two servers share the pods, as two gateways do."""
    directory = programs.path("files")
    directory.mkdir()
    # A Supervisor merges the file without a name last.
    for name, body in files.items():
        (directory / (name or "~")).write_text(body)
    offers = [f"--offer={it}" for it in directory.iterdir()]

    with contextlib.ExitStack() as stack:
        both = [stack.enter_context(servers.bare(programs, *offers, has_tls=True)) for _ in range(2)]
        for seed, server in enumerate(both):
            server.process.send_signal(signal.SIGUSR1)
            stack.enter_context(deployed.joining(server, agents // 2, joins_per_s, f"--seed={seed}", *deployed.WSS))
        time.sleep(deployed.SETTLE_S + SHIPPED_EXPORT_S)

        before = sum(map(exports, both))
        cores = sum(readings.cores([it.process.pid for it in both], seconds))
        exported = sum(map(exports, both)) - before

    if exported < 0.9 * agents * seconds / SHIPPED_EXPORT_S:
        raise SystemExit(f"the floor got only {exported} exports from {agents} agents in {seconds} s")
    return 1e6 * cores / agents
