"""Runs `ottla cluster --fixture`, and calls its lab."""

import json
import os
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
from typing import Literal, TypedDict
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
    "reset",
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


class _Addresses(TypedDict):
    bootstrapServers: str
    dir: str


class _Description(_Addresses, total=False):
    """The line that a ready cluster prints."""

    remoteBootstrapServers: str
    console: str
    labUrl: str
    clientConfig: str
    caFile: str
    passwords: dict[str, str]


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
    """With users or TLS, the properties file of the super user."""
    ca_file: Path | None
    """With TLS, the certificate that clients must trust."""
    passwords: dict[str, str]
    """The password of each user, including the super user admin."""
    lab_url: str | None
    """What attach() takes. Whoever knows it can inject faults and read the passwords."""

    _process: "subprocess.Popen[bytes] | None" = None

    def __init__(
        self,
        *,
        brokers: int = 1,
        controllers: int | None = None,
        topics: Mapping[str, int] | None = None,
        settings: Mapping[str, str | int | float | bool] | None = None,
        tls: bool = False,
        users: Mapping[str, str] | None = None,
        allow: Sequence[str] = (),
        deny: Sequence[str] = (),
        args: Sequence[str] = (),
    ) -> None:
        """Start a cluster on free ports, and wait until it and its topics are ready.

        topics maps names to partition counts, settings are keys of server.properties, and users maps
        names to passwords. allow and deny are ACLs such as "alice:Write:topic:orders". args are
        further flags of `ottla cluster`. A failed start raises OttlaError with the server's message.
        """
        if topics is not None and not isinstance(topics, Mapping):
            raise TypeError('topics must map names to partition counts, as in {"orders": 3}')
        if settings is not None and (not isinstance(settings, Mapping) or None in settings.values()):
            raise TypeError('settings must map keys to values, as in {"num.partitions": 3}')
        if isinstance(args, str):
            raise TypeError('args must be a list of flags, as in ["--secure"]')
        if users is not None and (not isinstance(users, Mapping) or None in users.values()):
            raise TypeError('users must map names to passwords, as in {"alice": "secret"}')
        if isinstance(allow, str) or isinstance(deny, str):
            raise TypeError('allow and deny must be lists, as in ["alice:Write:topic:orders"]')
        command = [str(BINARY), "cluster", "--fixture"]
        if brokers != 1:  # the default, which args may replace
            command.append(f"--brokers={brokers}")
        if controllers is not None:
            command.append(f"--controllers={controllers}")
        command += [f"--topic={name}:{count}" for name, count in (topics or {}).items()]
        command += [f"--override={key}={value}" for key, value in (settings or {}).items()]
        command += [f"--user={name}:{password}" for name, password in (users or {}).items()]
        command += [f"--allow={acl}" for acl in allow] + [f"--deny={acl}" for acl in deny]
        if tls:
            command.append("--tls")

        # A file without a name needs no reader, and is gone however this process ends.
        self._log = tempfile.TemporaryFile()  # noqa: SIM115 - close() closes it
        self._final_warnings = ""
        self._process = subprocess.Popen(
            [*command, *args], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self._log
        )
        open_clusters.append(self)
        try:
            self._await_ready(self._process)
        except BaseException:
            self.close()
            raise

    @classmethod
    def attach(cls, lab_url: str) -> "Cluster":
        """Use the cluster of another process, which keeps its warnings and also closes it."""
        cluster = cls.__new__(cls)
        cluster._final_warnings = ""
        cluster._describe(json.loads(_call_lab(lab_url, "describe", {})))
        return cluster

    def _await_ready(self, process: "subprocess.Popen[bytes]") -> None:
        assert process.stdout is not None
        with process.stdout as stdout:
            line = stdout.readline()
        if not line:
            code = process.wait()
            raise OttlaError(f"the cluster did not start (exit code {code}):\n{self.warnings}")
        self._describe(json.loads(line))

    def _describe(self, ready: _Description) -> None:
        self.bootstrap_servers = ready["bootstrapServers"]
        self.remote_bootstrap_servers = ready.get("remoteBootstrapServers")
        self.console_url = ready.get("console")
        self.directory = Path(ready["dir"])
        self.client_config = Path(ready["clientConfig"]) if "clientConfig" in ready else None
        self.ca_file = Path(ready["caFile"]) if "caFile" in ready else None
        self.passwords = ready.get("passwords", {})
        self.lab_url = ready.get("labUrl")

    @property
    def warnings(self) -> str:
        """The nodes' warnings and errors so far. A healthy cluster has none."""
        if self._process is None or self._log.closed:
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
        lose_response, and returns the id that "status" and "remove" take. "reset" undoes all faults.
        """
        fields = {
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
        if self.lab_url is None:
            raise OttlaError("faults need the console; do not set ottla.console.listener")
        given = {key: str(value) for key, value in fields.items() if value is not None}
        return FaultResult(**json.loads(_call_lab(self.lab_url, action, given)))

    def close(self) -> None:
        """Stop the cluster and delete its data. Further calls do nothing."""
        if self._process is None or self._log.closed:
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


def _call_lab(lab_url: str, action: str, fields: Mapping[str, str]) -> str:
    url = urlsplit(lab_url)
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    try:
        # Unlike urllib, http.client ignores http_proxy.
        with closing(HTTPConnection(url.netloc, timeout=_TIMEOUT_SECONDS)) as connection:
            connection.request("POST", f"{url.path}?{url.query}", urlencode({"action": action, **fields}), headers)
            response = connection.getresponse()
            body = response.read().decode()
    except (OSError, HTTPException) as cause:
        raise OttlaError(f"{action}: the cluster does not respond: {cause}") from cause
    if response.status != HTTPStatus.OK:
        reason = json.loads(body)["error"] if body.startswith("{") else body
        raise OttlaError(f"{action}: {reason}")
    return body
