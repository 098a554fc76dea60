"""What a task inherits with `here=True`, as in cli/tasks/options/submit-environment.ts."""

import os
import re
import secrets
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from ._errors import refuse_argument

TRACE_HEADERS = {"traceparent", "tracestate"}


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


def inherit_environment(
    request: Mapping[str, Any], has_trace: bool, owner_account: str | None
) -> dict[str, Any]:
    """Returns the request with this process's variables and umask. Its own fields win.

    `owner_account` is the one that the user's tasks run as, or None for their agent's own.
    """
    account = request.get("user", owner_account)

    def is_inherited(name: str) -> bool:
        # An inherited TRACEPARENT would override the one that the caller has given.
        if has_trace and name.lower() in TRACE_HEADERS:
            return False
        # The token belongs to the task in which this process runs.
        return name != "MESOZOO_TASK_TOKEN"

    # An image may be untrusted, and every process of another account could read the variables.
    is_foreign = "image" in request or not (account is None or _is_own_account(account))
    names = [] if is_foreign else filter(is_inherited, os.environ)
    variables = {_repair(name): _repair(os.environ[name]) for name in names}
    return {**_read_umask(), **request, "sealedEnv": {**variables, **request.get("sealedEnv", {})}}


def _is_own_account(account: str) -> bool:
    """A uid without a name goes by its digits, as in runtime/auth/current-account.ts."""
    if sys.platform == "win32":
        return False
    import pwd

    uid = os.geteuid()
    with suppress(KeyError):
        if account == ("root" if uid == 0 else pwd.getpwuid(uid).pw_name):
            return True
    return account in (str(uid), f"uid:{uid}")


def _repair(text: str) -> str:
    """Replaces bytes that are no UTF-8, as Node does for the other clients."""
    return text.encode(errors="surrogateescape").decode(errors="replace")


def _read_umask() -> dict[str, str]:
    """`os.umask` could read it only by changing it, under the feet of other threads."""
    with suppress(OSError):
        if found := re.search(rb"^Umask:\s+(\d+)", Path("/proc/self/status").read_bytes(), re.M):
            return {"umask": found[1].decode()}
    return {}
