"""The `telemetry` step of scripts/bench: what the collectors' own metrics cost a server that requires tokens."""

import os
import time

from bench_server import Bench, enrolment_token, metric

AGENTS = int(os.environ.get("BENCH_TELEMETRY_AGENTS", "100000"))
INTERVAL_S = int(os.environ.get("BENCH_TELEMETRY_INTERVAL", "60"))
# An agent's history is allocated in full with its first export, so two intervals show the steady state.
INTERVALS = 2
CORES_AIM = 0.25
MEMORY_AIM_KIB = 2.0


def telemetry(bench: Bench) -> dict[str, float]:
    """Registers the agents, then has each export on a connection of its own. CPU is that of the whole server."""
    print(f"\n(n) own metrics of {AGENTS} agents every {INTERVAL_S} s, gzipped, with tokens, without TLS", flush=True)
    fleet = ("--agents", AGENTS, "--seed", 1)
    # These agents do not poll, and must not be marked lost while the exports are measured.
    with bench.serve("telemetry", "--require-tokens", "--agent-interval", "1h") as server:
        token = enrolment_token(bench, server)
        bench.load("bench-idle", server, *fleet, "--duration", "1s", token=token)
        before_kib = server.settled_kib()
        timing = ("--interval", f"{INTERVAL_S}s", "--duration", f"{INTERVALS * INTERVAL_S}s")
        outcome = bench.load("bench-metrics", server, *fleet, *timing, "--plain", token=token)
        time.sleep(1)
        recorded = metric(server, 'muster_usage_samples_total{outcome="accepted"}')
        with_usage = metric(server, "muster_usage_agents")
        after_kib = server.settled_kib()
    result = {
        "agents": AGENTS,
        "interval_s": INTERVAL_S,
        "per_second": round(outcome["per_second"]),
        "cpu_us": round(outcome["cpu_us_per_checkin"], 1),
        # Scaled to the full rate, so that a client that falls behind does not flatter the server.
        "cores": round(outcome["cpu_us_per_checkin"] * AGENTS / INTERVAL_S / 1e6, 3),
        "kib_per_agent": round((after_kib - before_kib) / AGENTS, 2),
        "p99_us": outcome["p99_us"],
        "not_200": outcome["non_200"],
        "not_recorded": outcome["checkins"] - recorded,
        "agents_without_usage": AGENTS - with_usage,
    }
    print(f"  {result['per_second']} exports/s, {result['cpu_us']} us CPU each: {result['cores']} cores, aim <= {CORES_AIM}")
    print(f"  resident: {before_kib / 1024:.0f} -> {after_kib / 1024:.0f} MiB, {result['kib_per_agent']} KiB each, "
          f"aim <= {MEMORY_AIM_KIB}")
    print(f"  p99 {result['p99_us'] / 1000:.1f} ms; {result['not_200']} responses other than 200, "
          f"{result['not_recorded']} exports not recorded, {result['agents_without_usage']} agents without usage")
    return result
