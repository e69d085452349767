"""The base configs, and the traffic that each one gets."""

import copy
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from .sources import Source

Config = dict[str, Any]

POD = "0f6b1c2e-5a7d-4c3b-9e8f-1a2b3c4d5e6f"
SPARSE_PER_S = 1 / 40

TRAFFIC = {
    "host": [
        Source("app.log", "logs", 20, form="text"),
        Source("audit.log", "logs", 2.5, form="json"),
        Source("cron.log", "logs", SPARSE_PER_S, form="text"),
        Source("checkout", "logs", 5),
        Source("checkout", "traces", 6),
        Source("checkout", "metrics", 3),
    ],
    "pod": [
        Source(f"pods/shop_cart_{POD}/cart/0.log", "logs", 14, form="container"),
        Source(f"pods/shop_cart_{POD}/istio-proxy/0.log", "logs", 3, form="container"),
        Source(f"pods/ingress_nginx_{POD}/nginx/0.log", "logs", 4, form="container"),
        Source(f"pods/jobs_backup_{POD}/backup/0.log", "logs", SPARSE_PER_S, form="container"),
        Source("checkout", "logs", 6),
        Source("checkout", "traces", 10),
        Source("search", "traces", 3),
        Source("checkout", "metrics", 5),
    ],
    "gateway": [
        Source("checkout", "logs", 14),
        Source("ingress", "logs", 7),
        Source("audit", "logs", 2),
        Source("partner", "logs", SPARSE_PER_S, port=4328),
        Source("checkout", "traces", 14),
        Source("search", "traces", 7),
        Source("checkout", "metrics", 4),
    ],
}


@dataclass(frozen=True)
class Tuning:
    """Settings that replace those of a base. None keeps the base's."""

    scrape_s: int | None = None
    batch_s: int | None = None

    def of(self, config: Config) -> Config:
        config = copy.deepcopy(config)
        if self.scrape_s and "host_metrics" in config["receivers"]:
            config["receivers"]["host_metrics"]["collection_interval"] = f"{self.scrape_s}s"
        if self.batch_s and "batch" in config["processors"]:
            config["processors"]["batch"]["timeout"] = f"{self.batch_s}s"
        return config


def base_name(seed: int) -> str:
    return list(TRAFFIC)[seed % len(TRAFFIC)]


def base(name: str) -> Config:
    return dict(yaml.safe_load((Path(__file__).parent / "bases" / f"{name}.yaml").read_text()))


def with_own_port(config: Config) -> Config:
    """Moves the collector's Prometheus endpoint to its own address, because all collectors share the default one."""
    reader = {"pull": {"exporter": {"prometheus": {"host": "${env:HOST_IP}", "port": 8888}}}}
    return merged(config, {"service": {"telemetry": {"metrics": {"readers": [reader]}}}})


def merged(config: Config, edit: Config) -> Config:
    """Maps merge, lists replace, and None deletes."""
    result = dict(config)
    for key, value in edit.items():
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict):
            result[key] = merged(result.get(key) or {}, value)
        else:
            result[key] = value
    return result
