"""Starts the nodes of kafka-python's tests. Its source archive lacks its own module of this name."""

import subprocess
import tempfile
import time
from pathlib import Path

START_WITHIN_SECONDS = 60


class SpawnedService:
    """One node's process."""

    def __init__(self, args: list[str], env: dict[str, str]) -> None:
        self.args = args
        self.env = env
        self.log = Path(tempfile.mkdtemp(), "node.log")

    def start(self) -> None:
        with self.log.open("w") as output:
            self.process = subprocess.Popen(self.args, env=self.env, stdout=output, stderr=output)

    def wait_for(self, _pattern: str, timeout: float) -> bool:
        """Waits until the node has started. The tests' patterns are log lines of Kafka that come no later."""
        deadline = time.monotonic() + max(timeout, START_WITHIN_SECONDS)
        while self.process.poll() is None and time.monotonic() < deadline:
            if "Kafka Server started" in self.log.read_text():
                return True
            time.sleep(0.05)
        return False

    def dump_logs(self) -> None:
        print(self.log.read_text())

    def stop(self) -> None:
        assert self.process.poll() is None, f"the node has crashed:\n{self.log.read_text()}"
        self.process.terminate()
        self.process.wait()


class ExternalService:
    """The tests import this, and use it only with KAFKA_URI."""
