"""A Supervisor with its collector, its address, its files and its traffic."""

import asyncio
import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import AsyncIterator

import yaml

from .configs import Config, with_own_port
from .exports import Export
from .ledger import Ledger
from .site import Site
from .sources import Source
from .traffic import Sender

NICE = shutil.which("nice") or "nice"
START_S = 180
STOP_S = 30


class Agent:
    def __init__(self, site: Site, name: str, ledger: Ledger, load: float = 1) -> None:
        """`load` multiplies the rate of each source."""
        self.site, self.name, self.ledger, self.load = site, name, ledger, load
        self.senders: list[Sender] = []
        self.address = site.new_address()
        self.directory = site.server.programs.path(name)
        self.logs = self.directory / "logs"
        self.uid = ""

    @property
    def env(self) -> dict[str, str]:
        paths = {"LOGS": str(self.logs), "STATE": str(self.directory / "state")}
        # With more threads, Go spends most of a nearly idle collector's CPU time on waking them.
        return {**paths, "GOMAXPROCS": "1", "HOST_IP": self.address, "HOST": self.name, "VENDOR_KEY": "not-a-key"}

    @property
    def exports(self) -> list[Export]:
        return self.site.exports.by_uid[self.uid]

    async def accepts(self, config: Config) -> bool:
        """Whether the config passes the collector's `validate`."""
        command = [str(self.site.collector), "validate", f"--config=yaml:{json.dumps(config)}"]
        return not (await asyncio.to_thread(subprocess.run, command, env=self.env, capture_output=True)).returncode

    @contextlib.asynccontextmanager
    async def running(self, **attributes: str) -> AsyncIterator[None]:
        """Starts the Supervisor, and waits until the server knows it. The collector stops gracefully at the end."""
        self.logs.mkdir(parents=True)
        config = self.directory / "supervisor.yaml"
        config.write_text(await asyncio.to_thread(self._supervisor_config, {"host.name": self.name, **attributes}))

        # The backends and senders share one thread, which a hundred collectors would otherwise starve.
        command = [NICE, "-n", "5", str(self.site.server.programs.interop / "opampsupervisor"), f"--config={config}"]
        with (self.directory / "supervisor.log").open("w") as log:
            process = subprocess.Popen(
                command, stdout=log, stderr=log, env=self.env, cwd=self.directory, process_group=0
            )
        try:
            await self._register(process)
            yield
        finally:
            await stop(process)
        shutil.rmtree(self.directory)

    async def feed(self, sources: list[Source], seed: str, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Waits for the collector, so that the baseline does not begin with a backlog, and starts the traffic."""
        for source in sources:
            if source.form != "otlp":
                (self.logs / source.origin).parent.mkdir(parents=True, exist_ok=True)
                (self.logs / source.origin).touch()

        async with asyncio.timeout(START_S + 4 * self.site.timing.slowest_s):
            while not await self._is_listening(sources[-1].port):
                await asyncio.sleep(1)

        self.senders = [Sender(source, self.ledger, f"{seed} {source.name}", self.load) for source in sources]
        return [tasks.create_task(sender.run(self.address, self.logs)) for sender in self.senders]

    def samples(self) -> dict[str, str]:
        """The first records of each source, by the name of their file."""
        return {it.source.sample_name: "".join(it.sample) for it in self.senders if it.sample}

    def starts_after(self, since_s: float) -> list[float]:
        """When its collector has started since then."""
        return [it["start_ms"] / 1000 for it in self.exports if it["start_ms"] > 1000 * since_s]

    def _supervisor_config(self, attributes: dict[str, str]) -> str:
        # Without a family's config, a collector would open the shared port 8888. The second file overrides the first.
        storage, port = self.directory / "supervisor", self.directory / "port.yaml"
        port.write_text(json.dumps(with_own_port({})))
        return self.site.server.cli(
            "supervisor-config",
            "--version=0.158",
            f"--endpoint={self.site.server.opamp_urls[0].replace('http', 'ws')}/v1/opamp",
            f"--executable={self.site.collector}",
            f"--storage={storage}",
            f"--apply-timeout={self.site.timing.apply_timeout_s}s",
            *(f"--collector-arg=--config={file}" for file in (port, storage / "effective.yaml")),
            *(f"--attribute={key}={value}" for key, value in attributes.items()),
        )

    async def _register(self, supervisor: subprocess.Popen[bytes]) -> None:
        async with asyncio.timeout(START_S):
            while True:
                await asyncio.sleep(1)
                if supervisor.poll() is not None:
                    raise RuntimeError(f"the Supervisor ended: {(self.directory / 'supervisor.log').read_text()}")
                listed = await self.site.call("AgentService/ListAgents", selector=f"host.name = {self.name}")
                if listed.get("agents"):
                    break
        self.uid = yaml.safe_load((self.directory / "supervisor/persistent_state.yaml").read_text())["instance_id"]

    async def _is_listening(self, port: int) -> bool:
        try:
            (await asyncio.open_connection(self.address, port))[1].close()
        except OSError:
            return False
        return True


async def stop(supervisor: subprocess.Popen[bytes]) -> None:
    supervisor.send_signal(signal.SIGINT)
    deadline = time.monotonic() + STOP_S
    try:
        while supervisor.poll() is None and time.monotonic() < deadline:
            await asyncio.sleep(0.2)
    finally:
        # The collector is in the Supervisor's process group, and would outlive it.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(supervisor.pid, signal.SIGKILL)
        supervisor.wait()
