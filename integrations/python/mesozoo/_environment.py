"""What a task inherits with `here=True`, as in cli/tasks/options/submit-environment.ts."""

import os
import re
import secrets
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from ._errors import refuse_argument

TRACE_HEADERS = {"traceparent", "tracestate"}
# These describe the submitting user, and are wrong for a task that runs as another account.
_USER_VARIABLES = re.compile(
    r"HOME|USER|LOGNAME|USERNAME|MAIL|SHELL|XDG_.*|DBUS_SESSION_BUS_ADDRESS|SSH_AUTH_SOCK|SUDO_.*"
)


class Marker:
    """A file by which an agent tells this directory from another host's with the same path."""

    def __init__(self, directory: str) -> None:
        self.name = f".mesozoo-{secrets.token_hex(16)}"
        self._path: Path | None = Path(directory, self.name)
        try:
            self._path.touch(exist_ok=False)
        except (FileNotFoundError, NotADirectoryError) as cause:
            raise refuse_argument("cwd", f"there is no directory {directory}") from cause
        except OSError:
            # The directory is read-only or full. Its inode number and times identify it too.
            found = os.stat(directory)
            self.name = f"{found.st_ino}:{found.st_ctime_ns}:{found.st_mtime_ns}"
            self._path = None

    def remove(self) -> None:
        if self._path is not None:
            self._path.unlink(missing_ok=True)


def resolve_directory(path: str = "") -> str:
    """Prefers the shell's $PWD, because a symbolic link may resolve differently on other hosts."""
    if os.path.isabs(path):
        return path
    try:
        current = os.getcwd()
    except OSError as cause:
        raise refuse_argument("cwd", "the current directory no longer exists") from cause
    with suppress(OSError):
        if os.path.isabs(named := os.environ.get("PWD", "")) and os.path.samefile(named, current):
            current = named
    return os.path.normpath(os.path.join(current, path))


def inherit_environment(request: Mapping[str, Any], has_trace: bool) -> dict[str, Any]:
    """Returns the request with this process's variables and umask. Its own fields win."""

    def is_inherited(name: str) -> bool:
        # An inherited TRACEPARENT would override the one that the caller has given.
        if has_trace and name.lower() in TRACE_HEADERS:
            return False
        if "user" in request and _USER_VARIABLES.fullmatch(name):
            return False
        # The token belongs to the task in which this process runs.
        return name != "MESOZOO_TASK_TOKEN"

    # Most variables refer to files of this host, and an image may be untrusted.
    names = [] if "image" in request else filter(is_inherited, os.environ)
    variables = {_repair(name): _repair(os.environ[name]) for name in names}
    return {**_read_umask(), **request, "sealedEnv": {**variables, **request.get("sealedEnv", {})}}


def _repair(text: str) -> str:
    """Replaces bytes that are no UTF-8, as Node does for the other clients."""
    return text.encode(errors="surrogateescape").decode(errors="replace")


def _read_umask() -> dict[str, str]:
    """`os.umask` could read it only by changing it, under the feet of other threads."""
    with suppress(OSError):
        if found := re.search(rb"^Umask:\s+(\d+)", Path("/proc/self/status").read_bytes(), re.M):
            return {"umask": found[1].decode()}
    return {}
