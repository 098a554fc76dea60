"""Runs the top level of the caller's script, as a process pool does (../_calls/script.py).

Workers start at any time, so a statement such as `open("results", "w")` would destroy what the
calls have written. The caller has run it already, and here it is stopped and skipped.
"""

import atexit
import marshal
import operator
import os
import sys
import threading
import warnings
import zlib
from functools import partial

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

MODULE_NAME = "__mp_main__"
# Each statement is in a `try`, whose handler calls this.
HANDLER_NAME = "__mesozoo_skip__"
# For the calls that a call submits.
SOURCE_NAME = "__mesozoo_source__"
_REMOVALS = frozenset(["os.remove", "os.rename", "os.rmdir", "os.truncate", "shutil.rmtree"])
_COMMANDS = frozenset(["os.system", "subprocess.Popen"])
# These change only files of their own.
_EXEMPT_MODULES = ("importlib._bootstrap", "_frozen_importlib", "tempfile")


class _Skip(BaseException):
    pass


def import_script(packed: bytes | memoryview) -> None:
    code, source, package, directory = marshal.loads(zlib.decompress(packed))
    path = code.co_filename
    main = sys.modules[MODULE_NAME] = sys.modules["__main__"]
    vars(main).update({"__name__": MODULE_NAME, "__file__": path, "__package__": package})
    vars(main)[SOURCE_NAME] = source
    vars(main)[HANDLER_NAME] = partial(_skip, path)
    import linecache

    # Tracebacks would show the lines of the file, which may have changed.
    linecache.cache[path] = (len(source), None, source.splitlines(keepends=True), path)
    if os.path.isdir(directory):
        os.chdir(directory)
    # These are the caller's already, but for the task's own, such as the GPUs that it may use.
    variables = dict(os.environ)
    hook: Any = partial(_audit, path)
    sys.addaudithook(hook)
    # Threads inherit this, and so one that the caller stops at its end cannot keep a task alive.
    thread: Any = threading.current_thread()
    thread._daemonic = True
    exits: Any = atexit
    register = exits.register
    exits.register = partial(_register_unless_imported, register, vars(main))
    try:
        exec(code, vars(main))
    finally:
        # A hook cannot be removed, and one that is written in Python would slow the calls down.
        hook.__setstate__((operator.is_, (), None, None))
        thread._daemonic, exits.register = False, register
        os.environ.update(variables)
        del vars(main)[HANDLER_NAME]


def _register_unless_imported(
    register: Any, main: dict[str, Any], function: Any, /, *args: object, **kwargs: object
) -> Any:
    """The script's exit handlers are for the end of the program, and may remove its files."""
    if HANDLER_NAME in main and sys._getframe(1).f_globals is main:
        return function
    return register(function, *args, **kwargs)


def _audit(path: str, event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open":
        file, _, flags = arguments
        if isinstance(file, int) or not flags & os.O_TRUNC or not os.path.isfile(file):
            return
    elif event not in _REMOVALS and event not in _COMMANDS:
        return
    callers: list[str] = []
    frame: Any = sys._getframe(1)
    while frame and frame.f_code.co_filename != path:
        callers.append(frame.f_globals.get("__name__", ""))
        frame = frame.f_back
    # A library's own commands only ask the system something.
    if frame is None or (event in _COMMANDS and set(callers) - {"os", "subprocess"}):
        return
    if not any(name in _EXEMPT_MODULES for name in callers):
        raise _Skip(event)


def _skip(path: str, line: int) -> None:
    error = sys.exception()
    if isinstance(error, _Skip):
        print(f"mesozoo: skipped {path}:{line}, which may change files ({error})", file=sys.stderr)
    elif isinstance(error, KeyboardInterrupt):
        raise error
    # The caller has created that directory.
    elif not isinstance(error, FileExistsError):
        problem = f"on {os.uname().nodename}, the calls run without this statement: {error!r}"
        remedy = 'move it below `if __name__ == "__main__":`'
        warnings.warn_explicit(f"{problem}; {remedy}", RuntimeWarning, path, line)
