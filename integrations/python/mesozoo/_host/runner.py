"""The process of a pool's worker that runs the calls. The supervisor forks it, and may replace it.

A call can hold the GIL or end its process, so the runner shares three things with the supervisor:

- **Tokens,** in a pipe: one for each call of a batch but the first. The runner takes one before
  each call. The supervisor recalls the rest of a batch by taking the others.
- **The spool,** a file to which the runner appends each outcome before the next call starts. So a
  crash loses none, and yet the supervisor need not wake for each.
- **The bell,** a pipe on which the runner says what it has finished.
"""

import marshal
import os
import select
import signal
import struct
import sys
import time
from types import FunctionType

from . import namespaces
from .importer import SnapshotImporter
from .link import RECORD, STORED, split_records
from .loading import Loader
from .mappings import forget_mappings
from .running import CallRunner
from .state import StateReceiver

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from .link import Body
    from .loading import Wire

    # The state of the first submission, and the initializer with its arguments.
    Initializer = tuple[bytes | int, Wire]

INITIALIZED, FINISHED, OUTDATED = range(3)
# What has happened, and the seconds that the calls have taken.
_RING = struct.Struct("Bd")
# A batch ends early when its outcomes have this size. A larger spool is emptied.
_SPOOL_BYTES = 4 * 1024 * 1024
_POLL_SECONDS = 0.002
_STORED_BYTES_MIN = 128 * 1024
# What the pool has yet to take from the inbox counts against this task's memory.
_INBOX_BYTES = 32 * 1024 * 1024
# Sending the bytes instead costs several times as much, and would slow the pool down further.
_INBOX_SECONDS = 0.5
# A mapping must begin at a page, which is at most this large.
_PAGE_BYTES = 64 * 1024


class Runner:
    """The supervisor's handle of the process."""

    def __init__(
        self,
        directory: str,
        settings: dict[str, Any],
        initializer: Initializer,
        snapshot: int | None,
        inbox: int | None,
        leave_supervisor: Callable[[], None],
    ) -> None:
        self.is_initialized = False
        self.call_count = 0
        self._status: int | None = None
        path = f"{directory}/spool"
        self._spool = open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "wb")
        os.unlink(path)
        self._spool_offset = 0
        self._tokens, self._tokens_input = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self.bell, bell_input = os.pipe()
        batches, batches_input = os.pipe()
        self._pid = os.fork()
        if self._pid == 0:
            # Its own group contains what a call starts, and what a call's `killpg` reaches.
            os.setpgid(0, 0)
            leave_supervisor()
            os.close(batches_input)
            process = _Process(directory, settings, self._spool, self._tokens, bell_input, inbox)
            process.serve(initializer, snapshot, batches)
        os.close(batches)
        # This end stays open here, so that the bell has no EOF. SIGCHLD tells of the exit.
        self._bell_input = bell_input
        self._batches = open(batches_input, "wb")

    def start_batch(self, count: int, snapshot: int | None, drops: list[int], calls: Body) -> None:
        os.write(self._tokens_input, bytes(count - 1))
        header = marshal.dumps((snapshot, drops, len(calls)))
        try:
            self._batches.writelines([len(header).to_bytes(8, "big"), header, calls])
            self._batches.flush()
        except BrokenPipeError:
            pass

    def take_tokens(self) -> int:
        try:
            return len(os.read(self._tokens, select.PIPE_BUF))
        except BlockingIOError:
            return 0

    def read_bell(self) -> tuple[int, float]:
        return _RING.unpack(os.read(self.bell, _RING.size))

    def take_records(self) -> tuple[list[bool], memoryview]:
        """Returns whether each of the new outcomes is an exception, and their records."""
        size = os.fstat(self._spool.fileno()).st_size - self._spool_offset
        data = memoryview(bytearray(size))
        filled = 0
        # One read returns at most 2 GiB.
        while filled < size:
            filled += os.preadv(self._spool.fileno(), [data[filled:]], self._spool_offset + filled)
        records = list(split_records(data))
        end = records[-1][3] if records else 0
        self._spool_offset += end
        return [record[0] for record in records], data[:end]

    def shrink_spool(self) -> None:
        """Must be called only between batches."""
        if self._spool_offset > _SPOOL_BYTES:
            self._spool_offset = self._spool.truncate(0)

    def poll(self) -> int | None:
        """Returns the exit code, or the negative of a signal's number, once it has ended."""
        if self._status is None and (found := os.waitpid(self._pid, os.WNOHANG))[0]:
            self._status = os.waitstatus_to_exitcode(found[1])
        return self._status

    def send_signal(self, number: int, to_children: bool = False) -> None:
        try:
            os.kill(-self._pid if to_children else self._pid, number)
        except ProcessLookupError:
            pass

    def stop(self, grace_seconds: float) -> None:
        """Lets the process exit as a program does. Kills it after that time, and what is left."""
        try:
            self._batches.close()
        except BrokenPipeError:
            pass
        until = time.monotonic() + grace_seconds
        while self.poll() is None:
            if time.monotonic() >= until:
                self.send_signal(signal.SIGKILL)
            time.sleep(_POLL_SECONDS)
        self.send_signal(signal.SIGKILL, to_children=True)
        self._spool.close()
        for descriptor in (self._tokens, self._tokens_input, self.bell, self._bell_input):
            os.close(descriptor)


class _Process:
    def __init__(
        self,
        directory: str,
        settings: dict[str, Any],
        spool: Any,
        tokens: int,
        bell: int,
        inbox: int | None,
    ) -> None:
        self._directory = directory
        self._spool = spool
        self._tokens = tokens
        self._bell = bell
        self._inbox = None if inbox is None else open(inbox, "wb")
        self._is_pool_busy = False
        # The wait for the inbox would count against a call's time limit.
        self._patience_seconds = 0 if settings["timeoutSeconds"] else _INBOX_SECONDS
        self._loader = Loader(lambda name: (p := f"{directory}/{name}", 0, os.path.getsize(p)))
        self._importer = SnapshotImporter()
        self._calls = CallRunner(settings["showsOutput"], False)
        self._state = StateReceiver(self._loader)
        # The last function, its pickle, and the version of the global variables that it has set.
        self._cached: tuple[Any, Wire, int] | None = None
        # As in a task, a warning that the call does not handle is dropped.
        if warning := settings["timeoutWarning"]:
            signal.signal(signal.Signals[warning["signal"]], lambda *_: None)

    def serve(self, initializer: Initializer, snapshot: int | None, descriptor: int) -> NoReturn:
        self._use_snapshot(snapshot)
        self._record(self._calls.run(self._initialize, initializer))
        os.write(self._bell, _RING.pack(INITIALIZED, 0))
        batches = open(descriptor, "rb")
        while size := int.from_bytes(batches.read(8), "big"):
            wanted, drops, size = marshal.loads(batches.read(size))
            calls = marshal.loads(batches.read(size))
            for name in drops:
                self._loader.shared.pop(name, None)
                forget_mappings(f"{self._directory}/{name}")
            if wanted != snapshot and not self._use_snapshot(snapshot := wanted):
                os.write(self._bell, _RING.pack(OUTDATED, 0))
                continue
            started = time.perf_counter()
            self._run_batch(calls)
            del calls
            os.write(self._bell, _RING.pack(FINISHED, time.perf_counter() - started))
        sys.exit(0)

    def _use_snapshot(self, name: int | None) -> bool:
        return self._importer.use(None if name is None else self._loader.read(name))

    def _initialize(self, wires: Initializer) -> None:
        self._state.apply(wires[0])
        initializer, args = self._loader.load(wires[1])
        if initializer is not None:
            self._state.initialize(initializer, args)

    def _run_batch(self, calls: list[tuple[bytes | int, Wire, Wire]]) -> None:
        size = 0
        for call in calls:
            size += self._record(self._calls.run(self._call, *call))
            if size > _SPOOL_BYTES:
                return
            try:
                os.read(self._tokens, 1)
            except BlockingIOError:
                return

    def _call(self, state: bytes | int, function_wire: Wire, call_wire: Wire) -> object:
        self._state.apply(state)
        self._state.require_variables()
        if self._cached and self._cached[1:] == (function_wire, namespaces.version):
            function = self._cached[0]
        else:
            self._cached = None
            [function] = self._loader.load(function_wire)
            # Any other callable has state, of which each call must get its own copy.
            if type(function) is FunctionType and not _has_state(function):
                self._cached = (function, function_wire, namespaces.version)
        args, kwargs = self._loader.load_call(call_wire)
        return function(*args, **kwargs)

    def _record(self, outcome: tuple[bool, list[Body], bytes]) -> int:
        has_raised, pieces, notes = outcome
        size = spooled = sum(map(len, pieces))
        if size >= _STORED_BYTES_MIN and not has_raised and (place := self._store(pieces, size)):
            pieces, spooled = [place], len(place)
        self._spool.writelines([RECORD.pack(has_raised, spooled, len(notes)), *pieces, notes])
        self._spool.flush()
        return size + len(notes)

    def _store(self, pieces: list[Body], size: int) -> bytes | None:
        """Writes a pickle to the pool's inbox if it can, and returns what stands for it."""
        if not self._inbox or not self._wait_for_room(self._inbox.fileno()):
            return None
        offset = (end := os.fstat(self._inbox.fileno()).st_size) + -end % _PAGE_BYTES
        try:
            self._inbox.seek(offset)
            self._inbox.writelines(pieces)
            self._inbox.flush()
        except OSError:
            self._inbox = None
            return None
        return STORED.pack(offset, size)

    def _wait_for_room(self, inbox: int) -> bool:
        """A pool that has not made room in time is busy, and is not awaited again until it has."""
        until = time.monotonic() + (0 if self._is_pool_busy else self._patience_seconds)
        while os.fstat(inbox).st_blocks * 512 > _INBOX_BYTES:
            if time.monotonic() >= until:
                self._is_pool_busy = True
                return False
            time.sleep(_POLL_SECONDS)
        self._is_pool_busy = False
        return True


def _has_state(function: FunctionType) -> bool:
    return bool(
        function.__closure__ or function.__defaults__ or function.__kwdefaults__ or vars(function)
    )
