"""Tells whether a config stays on its agent's own address and in its own directory.

A deleted setting counts too: the defaults are `localhost`, which all agents share, and a directory of the system.
"""

import re
from collections.abc import Iterator
from typing import Any

from .configs import Config

LISTENER = r"\$\{env:HOST_IP\}:\d+"
# The port of a listener would make a loop.
BACKEND = r"http://\$\{env:HOST_IP\}:(?!43[12]8\b)\d+(/[\w/]*)?"
PATH = r"\$\{env:(LOGS|STATE)\}/(?!.*\.\.)[\w*./-]*"


def is_confined(config: Config) -> bool:
    try:
        return all(re.fullmatch(pattern, value) for pattern, value in places(config))
    except (AttributeError, KeyError, TypeError):
        return False


def places(config: Config) -> Iterator[tuple[str, str]]:
    """Each address and path, after the pattern that it must match."""
    for settings in components(config, "extensions", "file_storage"):
        yield PATH, settings["directory"]
    for settings in components(config, "receivers", "file_log") + components(config, "receivers", "filelog"):
        yield from ((PATH, glob) for glob in settings["include"])
    for settings in components(config, "receivers", "otlp"):
        yield from ((LISTENER, protocol["endpoint"]) for protocol in settings["protocols"].values())
    for settings in config["exporters"].values():
        yield BACKEND, settings["endpoint"]


def components(config: Config, section: str, kind: str) -> list[Any]:
    return [settings for name, settings in config.get(section, {}).items() if name.partition("/")[0] == kind]
