"""Muster's chart for collectors with its starter family, in which only the gateways' exporter is replaced."""

import shutil
from pathlib import Path

import yaml

from common import Json
from images import COMPLETE
from records import Backend
from world import Namespace

CHART = "muster-collectors"
VALUES: Json = {"supervisor": {"version": COMPLETE, "applyTimeout": "30s"}}


def family(namespace: Namespace, backend: Backend, name: str = "starter") -> Path:
    """From the namespace's own version of the charts."""
    directory = Path(shutil.copytree(namespace.charts / CHART / "starter", namespace.directory / name))
    gateway = yaml.safe_load((directory / "gateway.yaml").read_text())
    exporter = yaml.safe_load((directory / "agent.yaml").read_text())["exporters"]["otlp_http"]

    gateway["exporters"] = {"otlp_http": exporter | {"endpoint": backend.endpoint}}
    for pipeline in gateway["service"]["pipelines"].values():
        pipeline["exporters"] = ["otlp_http"]
    (directory / "gateway.yaml").write_text(yaml.safe_dump(gateway))
    return directory
