"""Stands in for a cluster: it runs each task as a child of this process, in a temporary sandbox.

Everything else is real, including the request, the worker's program and the link to it.
"""

import asyncio
import base64
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, Self
from unittest import mock

from mesozoo._cluster import Cluster
from mesozoo._executor.loader import OutcomeLoader


def replace_cluster() -> Any:
    """Returns a context manager, in which every client has a `LocalCluster`."""

    async def download(loader: Any, task_id: str, report: Any, _: str) -> bytes:
        return bytes((loader._cluster.sandboxes[task_id] / report["file"]).read_bytes())

    stack = ExitStack()
    stack.enter_context(mock.patch("mesozoo._blocking.connect", LocalCluster))
    stack.enter_context(mock.patch("mesozoo._pool.worker.Attachment", _Attachment))
    stack.enter_context(mock.patch("mesozoo._pool.lease._run_keeper", lambda *_: asyncio.sleep(0)))
    stack.enter_context(mock.patch.object(OutcomeLoader, "_download", download))
    return stack


class LocalCluster(Cluster):
    def __init__(self, *_: object, **__: object) -> None:
        self.owner = "local"
        self._connector = None
        self.sandboxes: dict[str, Path] = {}
        self.records: dict[str, dict[str, Any]] = {}
        self._directory = Path(tempfile.mkdtemp(prefix="mesozoo-test-"))
        self._processes: dict[str, asyncio.subprocess.Process] = {}
        self._runs: set[asyncio.Task[None]] = set()
        self._ends: list[dict[str, Any]] = []
        self._has_ended = asyncio.Event()

    async def __aenter__(self) -> Self:
        return self

    async def close(self) -> None:
        for task_id in self._processes:
            self.end(task_id, "REASON_TASK_KILLED")
        shutil.rmtree(self._directory, ignore_errors=True)

    def end(self, task_id: str, reason: str) -> None:
        if self.records[task_id]["state"] == "TASK_RUNNING" and task_id in self._processes:
            self.records[task_id]["reason"] = reason
            with suppress(ProcessLookupError):
                self._processes[task_id].send_signal(signal.SIGTERM)

    async def request(self, subject: str, request: Mapping[str, Any], **_: Any) -> dict[str, Any]:
        match subject:
            case "task.submit":
                return self._submit_task(request)
            case "task.get":
                return self.records[request["taskId"]]
            case "task.wait":
                return {"tasks": [self.records[one] for one in request["taskIds"]]}
            case "task.ends":
                start = len(self._ends) if request["after"] == "now" else int(request["after"])
                while "timeoutSeconds" in request and start == len(self._ends):
                    self._has_ended.clear()
                    await self._has_ended.wait()
                return {"position": str(len(self._ends)), "ends": self._ends[start:]}
            case "task.kill":
                self.end(request["taskId"], "REASON_TASK_KILLED")
            case "task.output":
                data = (self.sandboxes[request["taskId"]] / "output").read_bytes()[-2000:]
                data = data if request["stream"] == "stderr" else b""
                return {"size": len(data), "data": data.decode(errors="replace")}
        overview = {"resources": {"total": {"cpus": 2}}, "roles": [], "tasks": [], "more": False}
        return {**overview, "sessionId": "1", "password": ""}

    def _submit_task(self, request: Mapping[str, Any]) -> dict[str, Any]:
        task_id = f"task-{(number := len(self.records) + 1)}"
        array = request.get("array", {})
        count = int(array.get("indices", "0").rpartition("-")[2]) + 1
        slots = asyncio.Semaphore(array.get("atOnce", count))
        record = {"number": number, "name": request["name"], "state": "TASK_RUNNING"}
        self.records[task_id] = {**record, "taskId": task_id}
        for index in range(count):
            one = f"{task_id}_{index}" if array else task_id
            self.records[one] = {**record, "taskId": one}
            self._runs.add(asyncio.create_task(self._run(one, index, request, slots)))
        return {"taskId": task_id, "number": number}

    async def _run(
        self, task_id: str, index: int, request: Mapping[str, Any], slots: asyncio.Semaphore
    ) -> None:
        (sandbox := self.sandboxes.setdefault(task_id, self._directory / task_id)).mkdir()
        for file in request["files"]:
            data = file["data"].encode() if "data" in file else base64.b64decode(file["dataBase64"])
            (sandbox / file["path"]).write_bytes(data)
        own = {"MESOZOO_SANDBOX": sandbox, "TMPDIR": sandbox, "MESOZOO_INDEX": str(index)}
        async with slots:
            with open(sandbox / "output", "wb") as output:
                process = self._processes[task_id] = await asyncio.create_subprocess_shell(
                    request["command"],
                    cwd=request.get("cwd", sandbox),
                    env={**request.get("sealedEnv", os.environ), **request.get("env", {}), **own},
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                )
            code = await process.wait()
        record, report = self.records[task_id], sandbox / "report"
        state = "TASK_KILLED" if "reason" in record else "TASK_FAILED" if code else "TASK_FINISHED"
        record.update(state=state, exitCode=code, report=report.exists() and report.read_text())
        self._ends.append(record)
        self._has_ended.set()


class _Attachment:
    """Is its own channel."""

    attempt_id = "attempt"
    is_lost = is_silent = is_closed = False

    def __init__(self, cluster: LocalCluster, task_id: str) -> None:
        self._cluster, self._task_id = cluster, task_id
        self._writer: asyncio.StreamWriter | None = None
        self._unsent: list[Any] = []
        cluster.records[task_id]["attempt"] = {"attemptId": self.attempt_id}

    @classmethod
    async def open(cls, cluster: LocalCluster, task_id: str) -> Self:
        return cls(cluster, task_id)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._writer:
            self._writer.close()

    def connect(self, name: str, on_data: Callable[[bytes], None]) -> Self:
        self._name, self._on_data, self._unsent, self.is_closed = name, on_data, [], False
        return self

    def write(self, buffers: Iterable[Any]) -> None:
        self._unsent += buffers
        while self._writer and self._unsent and not self._writer.is_closing():
            self._writer.write(self._unsent.pop(0))

    async def wait_closed(self) -> None:
        with suppress(OSError, KeyError):
            path = self._cluster.sandboxes[self._task_id] / self._name
            reader, self._writer = await asyncio.open_unix_connection(path)
            self.write([])
            while data := await reader.read(1 << 20):
                self._on_data(data)
        self.is_closed = True
