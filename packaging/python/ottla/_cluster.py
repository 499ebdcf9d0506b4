"""Runs `ottla cluster --fixture`, and calls its lab."""

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from types import TracebackType
from typing import Literal
from urllib.parse import urlencode, urlsplit

BINARY = Path(__file__).parent / "bin" / "ottla"
_TIMEOUT_SECONDS = 60

Action = Literal[
    "kill",
    "stop",
    "start",
    "freeze",
    "thaw",
    "isolate",
    "reconnect",
    "hang disk",
    "fill disk",
    "heal disk",
    "corrupt",
    "inject",
    "remove",
    "status",
]

# The pytest plugin reports the warnings of these.
open_clusters: list["Cluster"] = []


class OttlaError(Exception):
    """The cluster did not start, or refused a fault."""


@dataclass(frozen=True)
class FaultResult:
    """Has node and state after an action on a node, and id and hits after one on requests."""

    node: int = 0
    state: str = ""
    id: int = 0
    hits: int = 0


class Cluster:
    """A running cluster, which ends with close(), its with block, or this process."""

    bootstrap_servers: str
    """The brokers' addresses, separated by commas."""
    remote_bootstrap_servers: str | None
    """With --host, the addresses for clients in containers."""
    console_url: str | None
    """The web console, unless a setting has turned it off."""
    directory: Path
    """Has a subdirectory for each node."""
    client_config: Path | None
    """With --secure, the properties file of the super user."""

    def __init__(
        self,
        *,
        brokers: int = 1,
        controllers: int | None = None,
        topics: Mapping[str, int] | None = None,
        settings: Mapping[str, str | int | float | bool] | None = None,
        args: Sequence[str] = (),
    ) -> None:
        """Start a cluster on free ports, and wait until it and its topics are ready.

        topics maps names to partition counts, settings are keys of server.properties, and args are
        further flags of `ottla cluster`. A failed start raises OttlaError with the server's message.
        """
        if topics is not None and not isinstance(topics, Mapping):
            raise TypeError('topics must map names to partition counts, as in {"orders": 3}')
        if settings is not None and (not isinstance(settings, Mapping) or None in settings.values()):
            raise TypeError('settings must map keys to values, as in {"num.partitions": 3}')
        if isinstance(args, str):
            raise TypeError('args must be a list of flags, as in ["--secure"]')
        command = [str(BINARY), "cluster", "--fixture", f"--brokers={brokers}"]
        if controllers is not None:
            command.append(f"--controllers={controllers}")
        command += [f"--topic={name}:{count}" for name, count in (topics or {}).items()]
        command += [f"--override={key}={value}" for key, value in (settings or {}).items()]

        # A file without a name needs no reader, and is gone however this process ends.
        self._log = tempfile.TemporaryFile()  # noqa: SIM115 - close() closes it
        self._final_warnings = ""
        self._process = subprocess.Popen(
            [*command, *args], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self._log
        )
        open_clusters.append(self)
        try:
            self._read_addresses()
        except BaseException:
            self.close()
            raise

    def _read_addresses(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as stdout:
            line = stdout.readline()
        if not line:
            code = self._process.wait()
            raise OttlaError(f"the cluster did not start (exit code {code}):\n{self.warnings}")
        ready: dict[str, str] = json.loads(line)
        self.bootstrap_servers = ready["bootstrapServers"]
        self.remote_bootstrap_servers = ready.get("remoteBootstrapServers")
        self.console_url = ready.get("console")
        self.directory = Path(ready["dir"])
        self.client_config = Path(ready["clientConfig"]) if "clientConfig" in ready else None

    @property
    def warnings(self) -> str:
        """The nodes' warnings and errors so far. A healthy cluster has none."""
        if self._log.closed:
            return self._final_warnings
        fd = self._log.fileno()
        return os.pread(fd, os.fstat(fd).st_size, 0).decode(errors="replace")

    def fault(
        self,
        action: Action,
        *,
        node: int | Literal["controller"] | None = None,
        leader_of: str | None = None,
        partition: int | None = None,
        api: Literal["Produce", "Fetch", "OffsetCommit", "EndTxn"] | None = None,
        topic: str | None = None,
        count: int | None = None,
        error: str | None = None,
        delay_ms: int | None = None,
        lose_response: bool | None = None,
        id: int | None = None,
    ) -> FaultResult:
        """Begin or end a fault, or raise OttlaError with the reason.

        An action on a node takes node, or leader_of and partition. "inject" takes api to
        lose_response, and returns the id that "status" and "remove" take.
        """
        fields = {
            "action": action,
            "node": node,
            "leaderOf": leader_of,
            "partition": partition,
            "api": api,
            "topic": topic,
            "count": count,
            "error": error,
            "delayMs": delay_ms,
            "loseResponse": lose_response,
            "id": id,
        }
        form = urlencode({key: value for key, value in fields.items() if value is not None})
        try:
            status, body = self._post(form)
        except (OSError, HTTPException) as cause:
            raise OttlaError(f"{action}: the cluster does not respond: {cause}") from cause
        if status != HTTPStatus.OK:
            reason = json.loads(body)["error"] if body.startswith("{") else body
            raise OttlaError(f"{action}: {reason}")
        return FaultResult(**json.loads(body))

    def _post(self, form: str) -> tuple[int, str]:
        if self.console_url is None:
            raise OttlaError("faults need the console; do not set ottla.console.listener")
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        properties = self.client_config.read_bytes() if self.client_config else b""
        login = re.search(rb'username="(.*?)" password="(.*?)"', properties)
        if login:
            headers["Authorization"] = "Basic " + base64.b64encode(b":".join(login.groups())).decode()
        # Unlike urllib, http.client ignores http_proxy.
        address = urlsplit(self.console_url).netloc
        with closing(HTTPConnection(address, timeout=_TIMEOUT_SECONDS)) as connection:
            connection.request("POST", "/lab.json", form, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def close(self) -> None:
        """Stop the cluster and delete its data. Further calls do nothing."""
        if self._log.closed:
            return
        self._process.terminate()
        try:
            self._process.wait(_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._final_warnings = self.warnings
        self._log.close()
        open_clusters.remove(self)

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
        if error is not None:
            sys.stderr.write(self.warnings)
