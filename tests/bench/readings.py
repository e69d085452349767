"""Readings of running processes: CPU, memory and bytes logged."""

import bisect
import contextlib
import os
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import BinaryIO

Probe = Callable[[], float]


def cpu(pid: int) -> Probe:
    """CPU seconds. The 10 ms ticks of /proc are too coarse for an idle node, so this reads the process's clock."""
    # What clock_getcpuclockid(3) returns on Linux. Python does not expose that function.
    clock = (~pid << 3) | 2
    return lambda: time.clock_gettime(clock)


def cores(pids: list[int], seconds: float) -> list[float]:
    """Waits so long, and returns what each process has used."""
    probes = [cpu(pid) for pid in pids]
    began, before = time.monotonic(), [probe() for probe in probes]
    time.sleep(seconds)
    return [(probe() - start) / (time.monotonic() - began) for probe, start in zip(probes, before, strict=True)]


def resident_kib(pid: int) -> int:
    return int(re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


def peak_kib(pid: int) -> int:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


def settled_kib(pid: int) -> int:
    """Resident memory once the allocator has stopped returning pages, or after 20 s."""
    seen = [resident_kib(pid)]
    while len(seen) < 5 or (len(seen) < 20 and max(seen[-5:]) - min(seen[-5:]) > seen[-1] / 200):
        time.sleep(1)
        seen.append(resident_kib(pid))
    return seen[-1]


@contextlib.contextmanager
def logged_bytes(data: Path) -> Iterator[Probe]:
    """Bytes written to RocksDB's write-ahead log. Files are kept open, so that they still count after their removal."""
    files: dict[Path, BinaryIO] = {}

    def total() -> float:
        for path in set(data.rglob("[0-9]*.log")) - set(files):
            with contextlib.suppress(FileNotFoundError):
                files[path] = stack.enter_context(path.open("rb"))
        return sum(os.fstat(file.fileno()).st_size for file in files.values())

    with contextlib.ExitStack() as stack:
        yield total


class Recording:
    """Samples rising counters in the background, for an interval that is known only afterwards. Times are Unix time."""

    def __init__(self, probes: Mapping[str, Probe], period_s: float = 0.1) -> None:
        self._probes, self._period_s = probes, period_s
        self._times: list[float] = []
        self._values: dict[str, list[float]] = {name: [] for name in probes}
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> "Recording":
        self._sample()
        self._thread.start()
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        self._ended.set()
        self._thread.join()
        if not error:
            self._sample()

    def increase(self, name: str, start: float, end: float) -> float:
        return self.at(name, end) - self.at(name, start)

    def at(self, name: str, moment: float) -> float:
        return interpolate(self._times, self._values[name], moment)

    def _run(self) -> None:
        while not self._ended.wait(self._period_s):
            self._sample()

    def _sample(self) -> None:
        values = {name: probe() for name, probe in self._probes.items()}
        self._times.append(time.time())
        for name, value in values.items():
            self._values[name].append(value)


def interpolate(xs: list[float], ys: list[float], x: float) -> float:
    after = bisect.bisect_left(xs, x)
    if after in (0, len(xs)):
        return ys[min(after, len(xs) - 1)]
    share = (x - xs[after - 1]) / (xs[after] - xs[after - 1])
    return ys[after - 1] + share * (ys[after] - ys[after - 1])
