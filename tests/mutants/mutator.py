"""Edits a collector config at random. It knows the layout of a config, and nothing about what Muster checks."""

import copy
import json
import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from .configs import Config
from .confinement import is_confined

SECTIONS = ("receivers", "processors", "exporters", "connectors")
SECOND_EDIT_SHARE = 0.2
ATTEMPTS = 500

FACTORS = (0.01, 0.1, 0.25, 0.5, 2, 10)
# A longer delay would outlast the observation, and its records would look lost.
TIME_FACTORS = (0.1, 0.5, 2, 3, 10)
SHORTEST_MS = 500
OPPOSITES = {"==": "!=", " < ": " > ", " > ": " < ", " and ": " or ", " contains ": " not contains "}

# Most settings of a processor or exporter only tune it. Without weights, few mutants would have an effect.
WEIGHTS = {"include": 6, "exclude": 2, "receivers": 2, "connectors": 2, "log_conditions": 5, "trace_conditions": 5}
WEIGHTS |= {"sampling_percentage": 8, "default_pipelines": 4, "endpoint": 2, "expr": 3, "scrapers": 2}

# What a new step does, by the kind of its pipeline. Some keys and words are in no record.
STATEMENTS = (
    'delete_key({0}.attributes, "{key}")',
    'delete_key(resource.attributes, "{key}")',
    'delete_matching_keys({0}.attributes, "^{word}")',
    'set({0}.attributes["{word}"], "x") where {0}.attributes["{key}"] != nil',
    'set(resource.attributes["service.name"], {0}.attributes["{key}"])',
    'replace_all_patterns({0}.attributes, "value", "{word}", "***")',
    "truncate_all({0}.attributes, {number})",
)
OWN_STATEMENTS = {
    "logs": (
        'replace_pattern(log.body, "{word}", "***")',
        'set(log.time, log.time + Duration("{number}h")) where log.attributes["{key}"] != nil',
        'set(log.severity_text, "WARN") where IsMatch(log.body, "{word}")',
        'merge_maps(log.attributes, ParseJSON(log.body), "upsert") where IsMatch(log.body, "{word}")',
    ),
    "traces": ('replace_pattern(span.name, "{word}", "*")',),
    "metrics": ('replace_pattern(metric.name, "{word}", "x")',),
}
CONTEXTS = {"logs": ("log", "log"), "traces": ("trace", "span"), "metrics": ("metric", "datapoint")}
KEYS = ("user.email", "http.route", "status", "level", "service.name", "log.file.name", "password", "tenant", "db.user")
WORDS = ("handled", "cart", "granted", "user", "http", "size", "secret", "token", "[0-9]{16}")
NUMBERS = (2, 12, 256, 4096)
ZONES = ("UTC", "America/New_York", "Asia/Tokyo")


@dataclass(frozen=True)
class Mutant:
    edit: str
    config: Config


@dataclass(frozen=True)
class Part:
    """One key of a map, or one item of a list."""

    parent: Any
    path: tuple[str | int, ...]

    @property
    def key(self) -> Any:
        return self.path[-1]

    @property
    def value(self) -> Any:
        return self.parent[self.key]

    @property
    def is_item(self) -> bool:
        return isinstance(self.parent, list)

    @property
    def is_component(self) -> bool:
        return len(self.path) == 2 and self.path[0] in SECTIONS

    @property
    def is_pipeline(self) -> bool:
        return self.path[:-1] == ("service", "pipelines")

    def __str__(self) -> str:
        if self.is_item and isinstance(self.value, str):
            return f"{self.value!r} of {dotted(self.path[:-1])}"
        return dotted(self.path)


def dotted(path: tuple[str | int, ...]) -> str:
    return ".".join(map(str, path))


def parts(node: Any, path: tuple[str | int, ...] = ()) -> Iterator[Part]:
    if isinstance(node, dict | list):
        for key in node if isinstance(node, dict) else range(len(node)):
            yield Part(node, (*path, key))
            yield from parts(node[key], (*path, key))


class Editor:
    """Each public method edits `config` in place and describes the edit. It raises IndexError if it finds no part."""

    def __init__(self, config: Config, chance: random.Random) -> None:
        self.config, self.chance = config, chance

    def edit(self) -> str:
        weights = {
            self.delete: 14,
            self.delete_reference: 8,
            self.delete_with_references: 10,
            self.misspell_value: 30,
            self.misspell_key: 3,
            self.rescale: 14,
            self.move_item: 9,
            self.move_key: 4,
            self.duplicate_item: 6,
            self.duplicate_with_references: 10,
            self.add_step: 26,
            self.set_time_zone: 3,
        }
        return self.chance.choices(list(weights), list(weights.values()))[0]()

    def delete(self) -> str:
        return self._remove(self._pick(lambda it: len(it.path) > 2))

    def delete_reference(self) -> str:
        return self._remove(self._pick(lambda it: it.is_item and it.path[0] == "service"))

    def delete_with_references(self) -> str:
        part = self._pick(lambda it: it.is_component or it.is_pipeline)
        for names in self._lists_naming(part):
            names.remove(part.key)
        return self._remove(part)

    def misspell_value(self) -> str:
        part = self._pick(lambda it: isinstance(it.value, str | bool) and it.path[0] != "service")
        return self._replace(
            "misspell", part, self._typo(part.value) if isinstance(part.value, str) else not part.value
        )

    def misspell_key(self) -> str:
        part = self._pick(lambda it: not it.is_item)
        key = self._typo(part.key)
        part.parent[key] = part.parent.pop(part.key)
        return f"misspell the key {dotted(part.path)} as {key}"

    def rescale(self) -> str:
        part = self._pick(lambda it: type(it.value) in (int, float) or bool(re.fullmatch(r"\d+s", str(it.value))))
        if isinstance(part.value, str):
            ms = max(SHORTEST_MS, round(1000 * int(part.value[:-1]) * self.chance.choice(TIME_FACTORS)))
            return self._replace("rescale", part, f"{ms}ms" if ms % 1000 else f"{ms // 1000}s")
        return self._replace("rescale", part, max(1, round(part.value * self.chance.choice(FACTORS))))

    def move_item(self) -> str:
        part = self._pick(lambda it: it.is_item)
        target, what = self._similar_list(part), str(part)
        value = part.parent.pop(part.key)
        index = self.chance.randint(0, len(target.value))
        target.value.insert(index, value)
        return f"move {what} to {dotted(target.path)}.{index}"

    def move_key(self) -> str:
        part = self._pick(lambda it: not it.is_item and len(it.path) > 2)
        home = part.path[:-1]

        def is_near(it: Part) -> bool:
            is_beside = it.path != home and it.path[:-1] == home[:-1]
            return isinstance(it.value, dict) and (is_beside or it.path == home[:-1])

        target = self._pick(is_near)
        target.value[part.key] = part.parent.pop(part.key)
        return f"move {dotted(part.path)} to {dotted(target.path)}"

    def duplicate_item(self) -> str:
        part = self._pick(lambda it: it.is_item)
        target = self._similar_list(part)
        target.value.append(copy.deepcopy(part.value))
        return f"duplicate {part} into {dotted(target.path)}"

    def duplicate_with_references(self) -> str:
        part = self._pick(lambda it: it.is_component or it.is_pipeline)
        name = f"{part.key}2" if "/" in part.key else f"{part.key}/2"
        part.parent[name] = copy.deepcopy(part.value)
        for names in self._lists_naming(part):
            names.insert(names.index(part.key) + 1, name)
        return f"duplicate {part} as {name}"

    def add_step(self) -> str:
        pipeline = self._pick(lambda it: it.is_pipeline and it.key.partition("/")[0] in CONTEXTS)
        signal = pipeline.key.partition("/")[0]
        prefix, context = CONTEXTS[signal]

        choice = self.chance.choice
        form = choice(STATEMENTS + OWN_STATEMENTS[signal])
        statement = form.format(context, key=choice(KEYS), word=choice(WORDS), number=choice(NUMBERS))
        settings = {"error_mode": choice(("ignore", "propagate")), f"{prefix}_statements": [statement]}

        name = f"transform/{len(self.config.setdefault('processors', {}))}"
        self.config["processors"][name] = settings
        steps = pipeline.value.setdefault("processors", [])
        steps.insert(self.chance.randint(0, len(steps)), name)
        return f"add {json.dumps(settings)} to {pipeline.key}.processors.{steps.index(name)}"

    def set_time_zone(self) -> str:
        part = self._pick(lambda it: it.key == "timestamp" and isinstance(it.value, dict))
        part.value["location"] = self.chance.choice(ZONES)
        return f"set {part}.location to {part.value['location']}"

    def _pick(self, fits: Callable[[Part], bool]) -> Part:
        found = [it for it in parts(self.config) if fits(it)]
        weights = [max(WEIGHTS.get(str(key), 1) for key in it.path) for it in found]
        return self.chance.choices(found, weights)[0]

    def _remove(self, part: Part) -> str:
        what = str(part)
        del part.parent[part.key]
        return f"delete {what}"

    def _replace(self, verb: str, part: Part, value: object) -> str:
        old, part.parent[part.key] = part.value, value
        return f"{verb} {dotted(part.path)}: {json.dumps(old)} to {json.dumps(value)}"

    def _lists_naming(self, part: Part) -> list[list[str]]:
        return [it.value for it in parts(self.config) if isinstance(it.value, list) and part.key in it.value]

    def _similar_list(self, item: Part) -> Part:
        """The item's own list, one of the same name, or another list of the same component."""
        own = item.path[:-1]

        def is_similar(it: Part) -> bool:
            is_beside = it.path[:-1] == own[:-1] and own[0] != "service"
            return isinstance(it.value, list) and (it.key == own[-1] or is_beside)

        return self._pick(is_similar)

    def _typo(self, text: str) -> str:
        operators = [it for it in OPPOSITES if it in text]
        if operators and self.chance.random() < 0.6:
            operator = self.chance.choice(operators)
            return text.replace(operator, OPPOSITES[operator], 1)

        # A misspelt variable would be empty, and its path or address would no longer be the agent's own.
        masked = re.sub(r"\$\{.*?\}", lambda it: " " * len(it[0]), text)
        at = self.chance.choice([at for at, letter in enumerate(masked) if letter.isalnum() or letter == "*"])
        head, letter, tail = text[:at], text[at], text[at + 1 :]
        typos = [head + tail, head + 2 * letter + tail, head + letter.swapcase() + tail]
        if masked[at + 1 : at + 2].isalnum():
            typos.append(head + tail[0] + letter + tail[1:])
        return self.chance.choice([it for it in typos if it != text])


def candidates(base: Config, seed: int) -> Iterator[Mutant]:
    """The seed's mutants, in a fixed order. Each differs from the base and is confined; the collector may refuse it."""
    chance = random.Random(f"mutant {seed}")
    edits = 2 if chance.random() < SECOND_EDIT_SHARE else 1
    for _ in range(ATTEMPTS):
        editor = Editor(copy.deepcopy(base), chance)
        try:
            edit = "; ".join(editor.edit() for _ in range(edits))
        except IndexError:
            continue
        if editor.config != base and is_confined(editor.config):
            yield Mutant(edit, editor.config)
