"""The main process of a pool's worker. It runs no code of the user, and so always answers.

It serves the link (link.py) on a Unix socket in the sandbox, which only the task's account can
enter, and to which the agent connects for the pool. It keeps the blobs in files, and gives one
batch at a time to the runner (runner.py). If the runner dies, the task ends in the same way, so
that the cluster records the cause.
"""

import math
import os
import resource
import select
import signal
import socket
import sys
import time
from collections import deque
from itertools import islice

from .link import INITIALIZER_ID, SOCKET_NAME, Link
from .runner import FINISHED, INITIALIZED, Runner

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from .link import Message
    from .runner import Initializer

# After this time, other workers get the rest of a batch.
_OVERRUN_SECONDS = 0.1
_READ_BYTES = 256 * 1024
_BUFFERS_PER_WRITE = 64
# After a stop signal, the pool has this long to take the last results.
_LAST_MESSAGES_SECONDS = 2


class _Batch:
    def __init__(self, ids: list[int], snapshot: int | None, calls: bytearray) -> None:
        # Those that are neither answered nor returned. The first one is running, or is next.
        self.ids = ids
        self.snapshot = snapshot
        self.calls = calls
        self.is_started = False


class Supervisor:
    def __init__(self, sandbox: str, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._directory = f"{os.getenv('TMPDIR', sandbox)}/mesozoo-worker-{os.urandom(8).hex()}"
        os.mkdir(self._directory, 0o700)
        self._link = Link()
        self._listener = _listen(sandbox)
        self._connection: socket.socket | None = None
        self._signals, self._signals_input = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._runner: Runner | None = None
        self._initializer: Initializer = (b"", b"")
        self._inbox: int | None = None
        self._batch: _Batch | None = None
        self._waiting: deque[_Batch] = deque()
        self._drops: list[int] = []
        self._is_slow = False
        # When each of these methods is due.
        self._timers: dict[Any, float] = {}
        self._stop_signal: int | None = None
        # Set once the task must end: its exit code, or the negative of a signal's number.
        self._status: int | None = None
        self._is_stopped = False
        self._call_count = 0

    def serve(self) -> int:
        signal.set_wakeup_fd(self._signals_input, warn_on_full_buffer=False)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: None)
        end = os.getenv("MESOZOO_END_TIME")
        self._link.send(("ready", end and float(end) - time.time(), _sees(self._settings["probe"])))
        self._disconnect()
        while not self._is_stopped:
            self._wait()
            self._advance()
            self._write()
        self._stop_runner()
        print(f"mesozoo: this worker has answered {self._call_count} calls", file=sys.stderr)
        if self._status is not None and self._status < 0:
            _die_of(-self._status)
        return self._status or 0

    def _wait(self) -> None:
        runner, connection = self._runner, self._connection
        sources: list[Any] = [self._listener, self._signals]
        sources += [runner.bell] if runner else []
        sources += [connection] if connection else []
        sinks = [connection] if connection and self._link.output else []
        due = min(self._timers.values(), default=None)
        timeout = None if due is None else max(0, due - time.monotonic())
        readable = select.select(sources, sinks, [], timeout)[0]
        if runner and runner.bell in readable:
            self._on_bell(runner, *runner.read_bell())
        if self._signals in readable:
            self._on_signals(os.read(self._signals, select.PIPE_BUF))
        if connection in readable:
            self._read()
        if self._listener in readable:
            self._accept()
        for action in list(self._timers):
            if self._timers.get(action, math.inf) <= time.monotonic():
                del self._timers[action]
                action()

    # The connection.

    def _accept(self) -> None:
        self._disconnect()
        self._connection = self._listener.accept()[0]
        self._connection.setblocking(False)
        self._timers.pop(self._stop, None)
        self._link.reset()

    def _disconnect(self) -> None:
        if self._connection:
            self._connection.close()
        self._connection = None
        # Usually the task has the pool's lease, and is killed when the pool is gone.
        if seconds := self._settings["reconnectSeconds"]:
            self._timers.setdefault(self._stop, time.monotonic() + seconds)

    def _read(self) -> None:
        assert self._connection
        try:
            data = self._connection.recv(_READ_BYTES)
        except ConnectionError:
            data = b""
        if not data:
            self._disconnect()
        for message, body in self._link.receive(data):
            self._on_message(message, body)

    def _write(self) -> None:
        output = self._link.output
        try:
            while output and self._connection:
                count = self._connection.sendmsg(list(islice(output, _BUFFERS_PER_WRITE)))
                while output and count >= len(output[0]):
                    count -= len(output.popleft())
                if count:
                    output[0] = memoryview(output[0])[count:]
        except BlockingIOError:
            pass
        except ConnectionError:
            self._disconnect()

    def _on_message(self, message: Message, body: bytearray) -> None:
        match message:
            case ("batch", *_) if self._status is not None:
                pass  # The pool takes it back when it gets `ending`.
            case ("batch", ids, _) if self._is_slow:
                self._link.send(("returned", ids))
            case ("batch", ids, snapshot):
                self._waiting.append(_Batch(ids, snapshot, body))
            case ("blob", name):
                with open(f"{self._directory}/{name}", "ab") as file:
                    file.write(body)
            case ("link", name, path):
                os.symlink(path, f"{self._directory}/{name}")
            case ("inbox", path, target):
                self._inbox = _open_inbox(path, target)
            case ("drop", names):
                self._drops += names
                for name in names:
                    os.unlink(f"{self._directory}/{name}")
            case ("initializer", state, wire):
                self._initializer = (state, wire)
            case ("recall", ids):
                self._recall()
                if self._batch and self._batch.ids and self._batch.ids[0] in ids:
                    self._link.send(("returned", [self._interrupt()]))
            case ("stop",):
                self._stop()

    def _stop(self) -> None:
        self._is_stopped = True

    # The calls.

    def _advance(self) -> None:
        if self._status is not None:
            return
        if self._batch is None and self._stop_signal:
            return self._end(-self._stop_signal)
        if self._batch is None and self._waiting:
            self._batch = self._waiting.popleft()
            self._timers[self._on_overrun] = time.monotonic() + _OVERRUN_SECONDS
        if (batch := self._batch) is None or batch.is_started:
            return
        if self._runner is None:
            self._runner = Runner(
                self._directory,
                self._settings,
                self._initializer,
                batch.snapshot,
                self._inbox,
                self._leave,
            )
        if not self._runner.is_initialized:
            return
        if calls_max := self._settings["callsPerProcess"]:
            self._return_from(calls_max - self._runner.call_count)
        batch.is_started = True
        self._runner.start_batch(len(batch.ids), batch.snapshot, self._drops, batch.calls)
        self._drops = []
        self._start_time_limit()

    def _on_bell(self, runner: Runner, event: int, seconds: float) -> None:
        assert self._batch
        if event == INITIALIZED:
            [has_raised], record = runner.take_records()
            self._link.send(("results", [INITIALIZER_ID], None), record)
            runner.is_initialized = True
            if has_raised:
                self._finish_batch()
                self._end(1)
        elif event == FINISHED:
            runner.take_tokens()
            self._send_results(seconds)
            if self._stop_signal and self._batch.ids:
                return self._end(-self._stop_signal)
            self._return_from(0)
            self._finish_batch()
            runner.shrink_spool()
            if runner.call_count == self._settings["callsPerProcess"]:
                self._stop_runner()
        else:
            # Python cannot unload a module, so a new process runs the batch.
            self._batch.is_started = False
            self._cancel_time_limit()
            self._stop_runner()

    def _send_results(self, seconds: float | None) -> None:
        assert self._runner and self._batch
        raised, records = self._runner.take_records()
        count = len(raised)
        if self._stop_signal and raised and raised[-1]:
            # The signal's handler has raised this, so the call counts as interrupted. The pool
            # ignores a record without an id.
            count -= 1
        if count:
            self._link.send(("results", self._batch.ids[:count], seconds), records)
            del self._batch.ids[:count]
            self._runner.call_count += count
            self._call_count += count

    def _recall(self) -> None:
        """Returns every call that has not started. At most one call of the batch remains."""
        if self._batch and self._batch.is_started:
            assert self._runner
            self._return_from(len(self._batch.ids) - self._runner.take_tokens())
            count = len(self._batch.ids)
            self._send_results(None)
            # The time limit was that of an earlier call of the batch.
            if len(self._batch.ids) < count:
                self._start_time_limit()
        elif self._batch:
            self._return_from(1)
        while self._waiting:
            self._link.send(("returned", self._waiting.popleft().ids))

    def _return_from(self, index: int) -> None:
        assert self._batch
        if ids := self._batch.ids[index:]:
            self._link.send(("returned", ids))
            del self._batch.ids[index:]

    def _finish_batch(self) -> None:
        self._batch = None
        self._is_slow = False
        self._timers.pop(self._on_overrun, None)
        self._cancel_time_limit()

    def _on_overrun(self) -> None:
        self._recall()
        if self._batch and self._batch.ids:
            self._is_slow = True
            self._link.send(("slow",))

    def _start_time_limit(self) -> None:
        if limit := self._settings["timeoutSeconds"]:
            due = self._timers[self._on_time_limit] = time.monotonic() + limit
            if warning := self._settings["timeoutWarning"]:
                self._timers[self._warn] = due - warning["beforeSeconds"]

    def _cancel_time_limit(self) -> None:
        self._timers.pop(self._on_time_limit, None)
        self._timers.pop(self._warn, None)

    def _warn(self) -> None:
        assert self._runner
        self._runner.send_signal(signal.Signals[self._settings["timeoutWarning"]["signal"]])

    def _on_time_limit(self) -> None:
        self._recall()
        if self._batch and self._batch.ids and self._on_time_limit not in self._timers:
            self._link.send(("late", self._interrupt()))

    def _interrupt(self) -> int:
        """Stops the only call of the batch, and returns its id."""
        assert self._batch
        [call] = self._batch.ids
        if self._runner:
            self._runner.send_signal(signal.SIGTERM, to_children=True)
        self._stop_runner()
        self._finish_batch()
        return call

    # The processes.

    def _on_signals(self, numbers: bytes) -> None:
        for number in set(numbers) - {signal.SIGCHLD}:
            self._recall()
            self._stop_signal = number
            if self._runner and self._batch:
                self._runner.send_signal(number)
            elif self._status is not None:
                self._stop()
        if self._runner and (status := self._runner.poll()) is not None:
            self._end(status)

    def _end(self, status: int) -> None:
        """Tells the pool, which replies with `stop`."""
        self._recall()
        running = self._batch.ids[0] if self._batch and self._batch.ids else None
        self._link.send(("ending", running))
        self._finish_batch()
        self._stop_runner()
        self._status = status
        if self._stop_signal:
            self._timers[self._stop] = time.monotonic() + _LAST_MESSAGES_SECONDS

    def _stop_runner(self) -> None:
        if self._runner:
            self._runner.stop(self._settings["killGraceSeconds"])
        self._runner = None

    def _leave(self) -> None:
        """Runs in the runner's process, right after the fork."""
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        for number in (signal.SIGCHLD, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        self._listener.close()
        if self._connection:
            self._connection.close()


def _listen(sandbox: str) -> socket.socket:
    listener = socket.socket(socket.AF_UNIX)
    # The sandbox's path may be longer than the 107 bytes that a socket's can have.
    directory = os.open(sandbox, os.O_PATH)
    listener.bind(path := f"/proc/self/fd/{directory}/{SOCKET_NAME}")
    # An image's user may differ from the task's account, which connects. The sandbox is private.
    os.chmod(path, 0o666 if os.stat(directory).st_uid != os.geteuid() else 0o600)
    os.close(directory)
    listener.listen()
    return listener


def _sees(probe: list[str] | None) -> bool:
    """Whether this process can open the descriptors of the pool's (../_pool/local.py)."""
    try:
        return probe is not None and os.readlink(probe[0]) == probe[1]
    except OSError:
        return False


def _open_inbox(path: str, target: str) -> int | None:
    """If the pool's process has ended, the path may name a file of another."""
    try:
        found = os.open(path, os.O_PATH)
    except OSError:
        return None
    try:
        path = f"/proc/self/fd/{found}"
        return os.open(path, os.O_WRONLY) if os.readlink(path) == target else None
    except OSError:
        return None
    finally:
        os.close(found)


def _die_of(number: int) -> None:
    # A core dump would replace that of the runner.
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if number != signal.SIGKILL:
        signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)
