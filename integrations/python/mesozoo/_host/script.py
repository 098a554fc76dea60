"""Runs the top level of the caller's script, as a process pool does (../_calls/script.py).

Workers start at any time, so a statement such as `open("results", "w")` would destroy what the
calls have written. The caller has run it already, and here it is stopped. A statement that is
stopped or fails is skipped if it can only assign variables (effects.py), because the caller sends
those. Any other fails the import.
"""

import atexit
import builtins
import logging
import marshal
import operator
import os
import sys
import threading
import zlib
from functools import partial

from .namespaces import skipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType
    from typing import Any

MODULE_NAME = "__mp_main__"
# Each statement is in a `try`, whose handler calls this with its index.
HANDLER_NAME = "__mesozoo_skip__"
# For the calls that a call submits.
SOURCE_NAME = "__mesozoo_source__"
_REMOVALS = frozenset(["os.remove", "os.rename", "os.rmdir", "os.truncate", "shutil.rmtree"])
_COMMANDS = frozenset(["os.system", "subprocess.Popen"])
# These change only files of their own.
_EXEMPT_MODULES = ("importlib._bootstrap", "_frozen_importlib", "tempfile")
# These do what the script says, and nothing else.
_PLAIN_MODULES = frozenset(["os", "pathlib", "shutil", "subprocess"])
# Python reserves no meaning for this id of `sys.monitoring`.
_TOOL_ID = 4


class _Stop(BaseException):
    def __repr__(self) -> str:
        return f"it would {self}, perhaps after calls have written files"


def import_script(packed: bytes | memoryview) -> None:
    code, source, package, directory = marshal.loads(zlib.decompress(packed))
    path = code.co_filename
    main = sys.modules[MODULE_NAME] = sys.modules["__main__"]
    top_level = _TopLevel(path, source, vars(main))
    vars(main).update({"__name__": MODULE_NAME, "__file__": path, "__package__": package})
    vars(main).update({SOURCE_NAME: source, HANDLER_NAME: top_level.skip})
    import linecache

    # Tracebacks would show the lines of the file, which may have changed.
    linecache.cache[path] = (len(source), None, source.splitlines(keepends=True), path)
    if os.path.isdir(directory):
        os.chdir(directory)
    # These are the caller's already, but for the task's own, such as the GPUs that it may use.
    environment = dict(os.environ)
    hook: Any = partial(top_level.audit)
    sys.addaudithook(hook)
    # Threads inherit this, and so one that the caller stops at its end cannot keep a task alive.
    thread: Any = threading.current_thread()
    thread._daemonic = True
    exits: Any = atexit
    register = exits.register
    exits.register = partial(_register_unless_imported, register, vars(main))
    handlers: Any = logging.FileHandler
    open_log = handlers.__init__
    # The caller has emptied its log, and the calls add to it.
    handlers.__init__ = lambda self, filename, mode="a", *args, **kwargs: open_log(
        self, filename, mode.replace("w", "a"), *args, **kwargs
    )
    try:
        exec(code, vars(main))
        top_level.require_no_caught_error()
    finally:
        # A hook cannot be removed, and one that is written in Python would slow the calls down.
        hook.__setstate__((operator.is_, (), None, None))
        if top_level.is_monitoring:
            sys.monitoring.free_tool_id(_TOOL_ID)
        thread._daemonic, exits.register, handlers.__init__ = False, register, open_log
        os.environ.update(environment)
        del vars(main)[HANDLER_NAME]
    # A process pool forks its workers after the import, which seeds this generator anew.
    if random := sys.modules.get("random"):
        random.seed()


def _register_unless_imported(
    register: Any, main: dict[str, Any], function: Any, /, *args: object, **kwargs: object
) -> Any:
    """The script's exit handlers are for the end of the program, and may remove its files."""
    if HANDLER_NAME in main and sys._getframe(1).f_globals is main:
        return function
    return register(function, *args, **kwargs)


class _TopLevel:
    def __init__(self, path: str, source: str, main: dict[str, Any]) -> None:
        self.is_monitoring = False
        self._path = path
        self._source = source
        self._main = main
        # By id: the errors that only we have caused, and their lines, until their statement is
        # skipped. If the script catches one, it goes another way than in a process pool.
        self._caused: dict[int, tuple[int, BaseException]] = {}

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open":
            file, _, flags = arguments
            if isinstance(file, int) or not flags & os.O_TRUNC or not os.path.isfile(file):
                return
        elif event not in _REMOVALS and event not in _COMMANDS:
            return
        callers: set[str] = set()
        frame: Any = sys._getframe(1)
        while frame and frame.f_code.co_filename != self._path:
            # The start of `rmtree` has an event of its own.
            if frame.f_code.co_name == "_rmtree_safe_fd":
                return
            callers.add(frame.f_globals.get("__name__", ""))
            frame = frame.f_back
        if frame is None or not callers.isdisjoint(_EXEMPT_MODULES):
            return
        # A library's own commands only ask the system something.
        is_library = not callers <= _PLAIN_MODULES
        if is_library and (event in _COMMANDS or _is_cache_or_lock(arguments[0])):
            return
        verb = "run" if event in _COMMANDS else "overwrite" if event == "open" else "remove"
        stop = _Stop(f"{verb} {arguments[0]!r}")
        self._caused[id(stop)] = (frame.f_lineno, stop)
        raise stop

    def skip(self, index: int) -> None:
        from .effects import analyze_statement

        error = sys.exception()
        assert error
        self._caused.pop(id(error), None)
        self.require_no_caught_error()
        line, names = analyze_statement(self._source, index, self._main)
        # Without its variable, the script would take the built-in of that name.
        if names is None or not names.isdisjoint(vars(builtins)):
            raise self._explain(line, error) from error
        reason = self._find_reason(error) or f"line {line} was skipped: {error!r}"
        for name in names:
            self._main.pop(name, None)
            skipped[name] = reason
        if not self.is_monitoring:
            self.is_monitoring = True
            sys.monitoring.use_tool_id(_TOOL_ID, "mesozoo")
            sys.monitoring.register_callback(_TOOL_ID, sys.monitoring.events.RAISE, self._on_raise)
            sys.monitoring.set_events(_TOOL_ID, sys.monitoring.events.RAISE)

    def require_no_caught_error(self) -> None:
        for line, error in self._caused.values():
            raise self._explain(line, error) from error

    def _on_raise(self, code: CodeType, offset: int, error: BaseException) -> None:
        if code.co_filename == self._path and self._find_reason(error):
            self._caused.setdefault(id(error), (sys._getframe(1).f_lineno, error))

    def _find_reason(self, error: BaseException) -> str | None:
        return skipped.get(error.name or "") if isinstance(error, NameError) else None

    def _explain(self, line: int, error: BaseException) -> ImportError:
        cause = f"{error!r}, because {why}" if (why := self._find_reason(error)) else repr(error)
        problem = f"{os.uname().nodename} cannot run line {line} of {self._path} ({cause})"
        remedy = 'move it below `if __name__ == "__main__":`, or pass import_script=False'
        return ImportError(f"{problem}: {remedy}")


def _is_cache_or_lock(file: Any) -> bool:
    """Libraries keep those in hidden files, and expect other processes to renew them."""
    if isinstance(file, int):
        return False
    parts = os.path.relpath(os.fsdecode(file)).split("/")
    return parts[-1].endswith(".lock") or any(one[0] == "." and one.strip(".") for one in parts)
