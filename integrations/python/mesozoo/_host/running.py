"""Runs a call, and pickles its value or exception and its *notes*: its warnings and its output."""

import io
import os
import pickle
import stat
import sys
import warnings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_WARNINGS_MAX = 1000
_OUTPUT_BYTES_MAX = 1024 * 1024
# Python's default filters hide these.
_HIDDEN = (DeprecationWarning, PendingDeprecationWarning, ImportWarning, ResourceWarning)
_SCALARS = frozenset([type(None), bool, int, float, str, bytes])


class CallRunner:
    """Takes over the warnings of this process."""

    def __init__(self, shows_output: bool) -> None:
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

    def run(self, call: Callable[..., object], *args: object) -> tuple[bool, bytes, bytes]:
        """Returns whether it has raised, the pickle of the outcome, and that of any notes."""
        try:
            value = call(*args)
            has_raised = False
            pickled = pickle.dumps(value) if type(value) in _SCALARS else _dump(value)
        except BaseException as error:
            has_raised, pickled = True, self._dump_exception(error)
        # A process that the call has forked has returned from it too.
        if os.getpid() != self._pid:
            os._exit(has_raised)
        return has_raised, pickled, self._take_notes() if self._warnings or self._streams else b""

    def _dump_exception(self, error: BaseException) -> bytes:
        import traceback

        frames = error.__traceback__
        while frames and frames.tb_frame.f_globals.get("__package__") == __package__:
            frames = frames.tb_next
        text = "".join(traceback.format_exception(type(error), error, frames))
        if not self._streams:
            self._log(text)
        # The client can show the text even if it cannot restore the exception.
        return pickle.dumps((os.uname().nodename, text, type(error).__name__, _try_dump(error)))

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
            (_try_dump(message), f"{category.__name__}: {text}", *place)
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


def _dump(value: object) -> bytes:
    import cloudpickle

    pickled: bytes = cloudpickle.dumps(value)
    return pickled


def _try_dump(error: BaseException) -> bytes:
    """Returns no bytes if the exception cannot be pickled."""
    import copyreg

    import cloudpickle

    base: Any = cloudpickle.Pickler

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, obj: Any) -> Any:
            # By default the constructor is called with `args`, which it may refuse or format again.
            cls: Any = type(obj)
            is_plain = cls.__reduce__ is BaseException.__reduce__ and cls not in self.dispatch_table
            if is_plain and hasattr(cls.__init__, "__code__"):
                return vars(copyreg)["__newobj__"], (cls, *obj.args), vars(obj)
            return super().reducer_override(obj)

    buffer = io.BytesIO()
    try:
        Pickler(buffer).dump(error)
    except Exception:
        return b""
    return buffer.getvalue()
