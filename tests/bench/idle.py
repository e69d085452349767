"""What agents cost while nothing changes."""

import contextlib
import time
from collections.abc import Iterator

from . import load, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import Programs, free_address, running, wait_until_listening


def idle(programs: Programs) -> Iterator[Figure]:
    """Check-ins of 1,000 agents as fast as they are answered, against the bare server and opamp-go"""
    with servers.serve(programs, "30s") as muster, servers.bare(programs) as bare, contextlib.ExitStack() as stack:
        sides: dict[str, servers.Listener] = {"Muster": muster, "bare server": bare}
        if built := programs.go("opamp-go", "."):
            address = free_address()
            command = [next(built.iterdir()), "-listen", address]
            env = {"OPAMP_TOKEN": muster.agent_token}
            process = stack.enter_context(running(command, programs.path("opamp-go.log"), env))
            wait_until_listening(address)
            sides["opamp-go"] = servers.Listener(programs, [f"http://{address}"], process)

        def turn(server: servers.Listener) -> dict[str, float]:
            options = ["--agents=1000", f"--duration={scaled(3, least=1)}s", f"--cpu-of={server.process.pid}"]
            plain = "--seed=1" if server is muster else "--plain"
            return load.bench(server, "bench-idle", *options, plain, token=muster.agent_token)

        # The first round warms the caches.
        rounds = [{name: turn(server) for name, server in sides.items()} for _ in range(ROUNDS + 1)][1:]
    cpu = {name: [it[name]["cpu_us_per_checkin"] for it in rounds] for name in sides}
    for name in sides:
        yield Figure(f"{name}, µs of CPU per check-in", cpu[name])
    yield Figure("CPU against the bare server", ratios(cpu["Muster"], cpu["bare server"]), at_most=1.2)
    if "opamp-go" in cpu:
        yield Figure("check-ins per CPU second against opamp-go", ratios(cpu["opamp-go"], cpu["Muster"]), at_least=2.1)
    yield Figure("failed requests", [sum(side["non_200"] for side in it.values()) for it in rounds], at_most=0)
    yield never("full-state requests", [it["Muster"]["full_state_requests"] for it in rounds])


def telemetry(programs: Programs) -> Iterator[Figure]:
    """Own metrics of 100,000 collectors, exported every minute"""
    agents, interval_s = scaled(100_000, least=100), scaled(60, least=2)
    fleet = (f"--agents={agents}", "--seed=1")
    # These agents do not poll, and must not be marked lost.
    with servers.serve(programs, "1h") as server:
        load.bench(server, "bench-idle", *fleet, "--duration=1s")
        before_kib = readings.settled_kib(server.process.pid)
        # An agent's history is allocated with its first export, so two intervals show the steady state.
        timing = (f"--interval={interval_s}s", f"--duration={2 * interval_s}s")
        outcome = load.bench(server, "bench-metrics", *fleet, *timing, "--plain", f"--cpu-of={server.process.pid}")
        time.sleep(1)
        recorded = server.metric('muster_usage_samples_total{outcome="accepted"}')
        added_kib = readings.settled_kib(server.process.pid) - before_kib
    cpu_us = outcome["cpu_us_per_checkin"]
    yield Figure("µs of CPU per export", [cpu_us])
    # Scaled to the full rate, so that a generator that falls behind does not flatter the server.
    yield Figure("cores", [cpu_us * agents / interval_s / 1e6], at_most=0.25)
    yield Figure("KiB of memory per agent", [added_kib / agents], at_most=2)
    yield Figure("exports refused or not recorded", [outcome["non_200"] + outcome["checkins"] - recorded], at_most=0)
