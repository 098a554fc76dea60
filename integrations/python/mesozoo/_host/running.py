"""Runs a call, and pickles its value or exception and its *notes*: its warnings and its output."""

import os
import pickle
import stat
import sys
import warnings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .link import Body

_WARNINGS_MAX = 1000
_OUTPUT_BYTES_MAX = 1024 * 1024
# Python's default filters hide these.
_HIDDEN = (DeprecationWarning, PendingDeprecationWarning, ImportWarning, ResourceWarning)
_SCALARS = frozenset([type(None), bool, int, float, str])


class CallRunner:
    """Takes over the warnings of this process."""

    def __init__(self, shows_output: bool, has_copies: bool) -> None:
        """`has_copies` is for results that another script may fetch (results.py)."""
        self._has_copies = has_copies
        self._warnings: dict[tuple[type[Warning], str, str, int, str], Warning] = {}
        self._streams = [_Stream(1), _Stream(2)] if shows_output else []
        if shows_output and os.path.sameopenfile(1, 2):
            self._streams.pop()
        self._pid = os.getpid()
        self._show = warnings.showwarning
        # The caller's filters decide, unless the task has its own in PYTHONWARNINGS.
        if not sys.warnoptions:
            warnings.resetwarnings()
        warnings.showwarning = self._record_warning

    def run(self, call: Callable[..., object], *args: object) -> tuple[bool, list[Body], bytes]:
        """Returns whether it has raised, the outcome's pickle in pieces, and that of any notes."""
        pickled: list[Body]
        try:
            value = call(*args)
            has_raised = False
            pickled = self._dump(value)
        except BaseException as error:
            has_raised = True
            pickled = [self._dump_exception(error)]
        # A process that the call has forked has returned from it too.
        if os.getpid() != self._pid:
            os._exit(has_raised)
        return has_raised, pickled, self._take_notes() if self._warnings or self._streams else b""

    def _dump(self, value: object) -> list[Body]:
        if type(value) in _SCALARS:
            return [pickle.dumps(value)]
        try:
            _PlainPickler(pieces := _Pieces()).dump(value)
        except NotImplementedError:
            from .results import dump_value

            dump_value(value, pieces := _Pieces(), self._has_copies)
        return pieces

    def _try_dump(self, error: BaseException) -> bytes:
        from .results import try_dump_error

        return try_dump_error(error, self._has_copies)

    def _dump_exception(self, error: BaseException) -> bytes:
        import traceback

        frames = error.__traceback__
        while frames and frames.tb_frame.f_globals.get("__package__") == __package__:
            frames = frames.tb_next
        text = "".join(traceback.format_exception(type(error), error, frames))
        if not self._streams:
            self._log(text)
        # The client can show the text even if it cannot restore the exception.
        return pickle.dumps(
            (os.uname().nodename, text, type(error).__name__, self._try_dump(error))
        )

    def _record_warning(
        self,
        message: Warning | str,
        category: type[Warning],
        filename: str,
        lineno: int,
        file: Any = None,
        line: str | None = None,
    ) -> None:
        if len(self._warnings) < _WARNINGS_MAX:
            key = (category, str(message), filename, lineno, _name_module(filename))
            self._warnings[key] = category(message) if isinstance(message, str) else message
        if not self._streams and not issubclass(category, _HIDDEN):
            self._show(message, category, filename, lineno, file, line)

    def _take_notes(self) -> bytes:
        recorded, self._warnings = self._warnings, {}
        issued = [
            (self._try_dump(message), f"{category.__name__}: {text}", *place)
            for (category, text, *place), message in recorded.items()
        ]
        if issued:
            # A change of the filters makes Python forget which warnings it has shown.
            with warnings.catch_warnings():
                pass
        output = [stream.take() for stream in self._streams]
        return pickle.dumps((issued, output)) if issued or any(output) else b""

    @staticmethod
    def _log(text: str) -> None:
        try:
            sys.stderr.write(text)
        except Exception:
            pass  # The call has closed or replaced the stream.


class _PlainPickler(pickle.Pickler):
    """Takes only built-in values and containers, which saves the import of results.py."""

    def reducer_override(self, obj: object) -> Any:
        raise NotImplementedError


class _Pieces(list["Body"]):
    """Collects what a pickler writes, without copying a large array."""

    def write(self, data: Any) -> None:
        self.append(data if type(data) is bytes else pickle.PickleBuffer(data).raw())


class _Stream:
    """Reads back what this process and its children write to stdout or stderr."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._original: int | None = None
        found = os.fstat(descriptor)
        # In a container it is a pipe, which gets the output only after each call.
        if not stat.S_ISREG(found.st_mode) or not os.access(self._path, os.R_OK):
            import tempfile

            self._original = os.dup(descriptor)
            with tempfile.TemporaryFile("ab") as file:
                os.dup2(file.fileno(), descriptor)
        self._reader = os.open(self._path, os.O_RDONLY)
        self._offset = os.fstat(self._reader).st_size

    @property
    def _path(self) -> str:
        return f"/proc/self/fd/{self._descriptor}"

    def take(self) -> bytes:
        start, self._offset = self._offset, os.fstat(self._reader).st_size
        if self._offset <= start:
            return b""
        if self._original is not None:
            with open(self._original, "wb", closefd=False) as original:
                for at in range(start, self._offset, _OUTPUT_BYTES_MAX):
                    original.write(os.pread(self._reader, _OUTPUT_BYTES_MAX, at))
        omitted = max(0, self._offset - start - _OUTPUT_BYTES_MAX)
        notice = f"[mesozoo logs has {omitted} earlier bytes]\n" if omitted else ""
        start += omitted
        return notice.encode() + os.pread(self._reader, self._offset - start, start)


def _name_module(path: str) -> str:
    """Filters match a warning's module, which `showwarning` is not told."""
    frame: Any = sys._getframe()
    while frame and frame.f_code.co_filename != path:
        frame = frame.f_back
    return str(frame.f_globals.get("__name__", path)) if frame else path
