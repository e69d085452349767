"""Tests of the mutator, the truth and the score. They start no process."""

import itertools
import random
import time
import unittest
from collections.abc import Callable
from typing import Any

from . import configs, mutator, truth
from .confinement import is_confined
from .ledger import Ledger, Record, Series
from .score import Outcome, Score
from .sources import Source
from .truth import Harm, Truth, Window

LOGS = Source("app.log", "logs", 10, form="text")


def window(backends: Callable[[int], list[int]], source: Source = LOGS) -> Window:
    """1,000 records. `backends` gets a record's number, and returns where its copies arrive."""
    ledger = Ledger()
    for number in range(1000):
        ledger.records.append(Record(source, "INFO", number / 10, [(it, 100) for it in backends(number)]))
    return Window(ledger, 0, 100)


def scraped(every_s: int, points: int, offset_s: int = 0, name: str = "cpu") -> Window:
    ledger = Ledger()
    times = [float(at) for at in range(offset_s, 280, every_s)]
    ledger.points[Series("scrape", 1, frozenset({(name, "name")}))] = points * times
    return Window(ledger, 0, 280)


def verdict(base: Window, after: Window) -> str:
    return truth.compare([base], after, restart_s=0).verdict


class MutatorTest(unittest.TestCase):
    def test_a_seed_gives_the_same_mutants_and_leaves_the_base_alone(self) -> None:
        for seed in range(1, 7):
            base = configs.base(configs.base_name(seed))
            first, second = (list(itertools.islice(mutator.candidates(base, seed), 10)) for _ in range(2))
            self.assertEqual(first, second)
            self.assertEqual(base, configs.base(configs.base_name(seed)))
            self.assertNotIn(base, [it.config for it in first])

    def test_a_config_that_leaves_its_address_or_directory_is_refused(self) -> None:
        edits: list[configs.Config] = [
            {"extensions": {"file_storage": {"directory": None}}},
            {"receivers": {"file_log/app": {"include": ["${env:LOGS}/../*"]}}},
            {"receivers": {"file_log/app": {"include": ["${env:LOG}/app.log"]}}},
            {"receivers": {"otlp": {"protocols": {"http": {"endpoint": None}}}}},
            {"exporters": {"otlp_http": {"endpoint": "http://${env:HOST_IP}9000"}}},
            {"exporters": {"otlp_http": {"endpoint": "http://${env:HOST_IP}:4318"}}},
        ]
        self.assertTrue(all(is_confined(configs.base(name)) for name in configs.TRAFFIC))
        for edit in edits:
            self.assertFalse(is_confined(configs.merged(configs.base("host"), edit)), edit)


class TruthTest(unittest.TestCase):
    def test_a_tenth_lost_or_repeated_is_harmful_and_a_smaller_change_is_not(self) -> None:
        base = window(lambda _: [1])
        self.assertEqual(verdict(base, window(lambda _: [1])), "same")
        self.assertEqual(verdict(base, window(lambda n: [1] if n % 10 else [])), "harmful")
        self.assertEqual(verdict(base, window(lambda n: [1] if n % 10 else [1, 1])), "harmful")
        self.assertEqual(verdict(base, window(lambda n: [1] if n % 20 else [])), "other")
        self.assertEqual(verdict(base, window(lambda _: [2])), "other")
        self.assertEqual(verdict(base, window(lambda _: [1, 2])), "other")

    def test_other_content_is_harmful_but_another_number_or_time_of_sending_is_not(self) -> None:
        def logs(body: Callable[[int], str], ahead_s: int = 0) -> Window:
            ledger = Ledger()
            for number in range(100):
                text = f"2027-01-05 15:04:{number % 60:02} {body(number)} {ledger.send(LOGS, 'INFO')}".encode()
                at = (time.time_ns() + ahead_s * 10**9).to_bytes(8, "little")
                ledger.arrive(1, "logs", b"", b"\x09" + at + bytes([0x2A, len(text) + 2, 0x0A, len(text)]) + text)
            return Window(ledger, time.time() - 100, time.time() + 100)

        base = logs(lambda _: "paid")
        self.assertEqual(verdict(base, logs(lambda _: "paid", ahead_s=20)), "same")
        self.assertEqual(verdict(base, logs(lambda _: "paid", ahead_s=3600)), "harmful")
        self.assertEqual(verdict(base, logs(lambda n: "paid" if n % 10 else "***")), "harmful")
        self.assertEqual(verdict(base, logs(lambda n: "paid" if n % 20 else "***")), "other")

    def test_the_loss_of_a_sparse_source_is_not_harmful(self) -> None:
        sparse = Source("cron.log", "logs", 0.02)
        self.assertEqual(verdict(window(lambda _: [1], sparse), window(lambda _: [], sparse)), "other")

    def test_the_noise_of_a_sampler_is_no_difference(self) -> None:
        chance = random.Random(1)

        def sampled(share: float) -> Window:
            return window(lambda _: [1] if chance.random() < share else [])

        self.assertEqual({verdict(sampled(0.6), sampled(0.6)) for _ in range(20)}, {"same"})
        self.assertEqual(verdict(sampled(0.6), sampled(0.3)), "harmful")

    def test_a_scrape_is_judged_by_its_period_and_size(self) -> None:
        self.assertEqual(verdict(scraped(60, 10), scraped(60, 10, offset_s=50)), "same")
        self.assertEqual(verdict(scraped(60, 10), scraped(30, 10)), "other")
        for after in (scraped(60, 10, name="cpus"), scraped(120, 10), scraped(60, 8), scraped(60, 20), scraped(60, 0)):
            self.assertEqual(verdict(scraped(60, 10), after), "harmful")


class ScoreTest(unittest.TestCase):
    def outcome(self, found: Truth, results: list[str], **difference: Any) -> Outcome:
        rollout = {"comparison": {"differences": [difference]}}
        return Outcome("host-1", "an edit", found, True, results, rollout, rollout, {}, {})

    def previewed(self, found: Truth, kind: str, signal: str) -> Outcome:
        review = {"roles": [{"changes": [{"kind": f"RECORD_CHANGE_KIND_{kind}", "signal": signal}]}]}
        return Outcome("host-1", "an edit", found, True, ["passes"], {}, {}, review, {})

    def test_a_preview_counts_with_the_right_signal_and_kind(self) -> None:
        changed = Truth([Harm("app.log", "logs", "changed", 0.5, per_s=5)])
        self.assertEqual(self.previewed(changed, "FIELD_LOST", "logs").grade, "previewed")
        self.assertEqual(self.previewed(changed, "FIELD_LOST", "traces").grade, "missed")
        self.assertEqual(self.previewed(changed, "DROPPED", "logs").grade, "missed")
        self.assertFalse(Score([self.previewed(Truth(), "DROPPED", "logs")]).is_met)

    def test_a_statement_counts_with_the_right_signal_direction_and_amount(self) -> None:
        def grade(kind: str, signal: str, before: int, after: int, **more: Any) -> str:
            lost = Truth([Harm("app.log", "logs", "lost", 0.5, per_s=5)])
            figures = {"kind": f"DIFFERENCE_KIND_{kind}", "signal": signal, "before": before, "after": after}
            return self.outcome(lost, ["passes", "fails"], **figures, **more).grade

        self.assertEqual(grade("SOURCE", "logs", 10, 5), "states")
        self.assertEqual(grade("FILTER", "logs", 0, 5), "states")
        self.assertEqual(grade("SOURCE", "logs", 10, 5, withinVariation=True), "states within variation")
        self.assertEqual(grade("SOURCE", "logs", 5, 10), "missed")
        self.assertEqual(grade("SOURCE", "traces", 10, 5), "missed")
        self.assertEqual(grade("SOURCE", "logs", 10, 9), "missed")

    def test_no_harmless_edit_may_fail_and_few_may_ask(self) -> None:
        passes, asks, fails = (self.outcome(Truth(), it) for it in (["passes"], ["asks"], ["passes", "fails"]))
        self.assertTrue(Score([asks] + 49 * [passes]).is_met)
        self.assertFalse(Score([asks] + 48 * [passes]).is_met)
        self.assertFalse(Score([fails] + 99 * [passes]).is_met)
