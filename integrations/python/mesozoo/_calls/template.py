"""The options of an executor or pool, and the task request that follows from them."""

import base64
import io
import json
import marshal
import math
import re
import shlex
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache, partial
from importlib.machinery import SourceFileLoader
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from typing import Any

from .. import _host
from .._cluster import Cluster
from .._environment import resolve_directory
from .._errors import MesozooError
from .deadlocks import PARENT_LABEL, get_parent

_MAIN = "from mesozoo_host.start import main\nraise SystemExit(main())\n"
_WORKER_FILES = ("link.py", "runner.py", "supervisor.py")
_SCRIPT_FILES = ("effects.py", "script.py")
_COMMENT = re.compile(rb'^ *(#[^\n]*|""".*?""")$', re.M | re.S)
# Another release of Python runs these, to say that it is the wrong one.
_PORTABLE_FILES = ("__init__.py", "report.py", "start.py")
# After the magic number: flags, and the time and size of a source that the archive does not have.
_PYC_HEADER_BYTES = 12


@dataclass(frozen=True)
class Template:
    """What all calls have in common. `fields` are those of `mz.task.submit`."""

    fields: Mapping[str, Any]
    here: bool
    python: str | None
    scratch: str | None
    initializer: Callable[..., object] | None
    initargs: tuple[Any, ...]
    max_workers: int | None
    calls_per_process: int | None
    shows_output: bool
    idle_seconds: float

    @property
    def cpus(self) -> float:
        cpus = self.fields["resources"].get("cpus", 1)
        # The cluster refuses any other value.
        return cpus if isinstance(cpus, int | float) else 1

    @property
    def has_own_python(self) -> bool:
        """Without this environment, a host's own Python is meant."""
        return self.here and "image" not in self.fields and self.python is None

    def build_request(
        self, name: str, settings: Mapping[str, object], may_import_script: bool = True
    ) -> dict[str, Any]:
        """Returns the request of a task that runs ../_host/start.py with these settings."""
        has_own_python = self.has_own_python
        python = self.python or (sys.executable if has_own_python else "python3")
        settings = {
            "python": "{}.{}".format(*sys.version_info),
            "path": [resolve_directory(str(path)) for path in sys.path] if has_own_python else [],
            "threads": None if self.fields.get("exclusive") else max(1, math.ceil(self.cpus)),
            "showsOutput": self.shows_output,
            **settings,
        }
        program = _zip_program(bool(settings["isWorker"]), may_import_script)
        files = [
            {"path": "mesozoo_call.zip", "dataBase64": program},
            {"path": "call.json", "data": json.dumps(settings)},
        ]
        labels = {**self.fields.get("labels", {}), PARENT_LABEL: get_parent()}
        return {
            "name": name,
            **self.fields,
            **({"labels": labels} if get_parent() else {}),
            # Unbuffered, so that a killed call has not lost the end of its output.
            "command": f'exec {shlex.quote(python)} -u "$MESOZOO_SANDBOX/mesozoo_call.zip"',
            "keepsReport": True,
            "files": [*self.fields.get("files", []), *files],
        }

    async def submit(
        self, cluster: Cluster, request: dict[str, Any], retry_seconds: float | None = None
    ) -> dict[str, Any]:
        try:
            return await cluster._submit(request, self.here, None, retry_seconds)
        except MesozooError as error:
            if error.code == "NO_DIRECTORY":
                error.add_note("If no host shares this directory, use here=False.")
            raise


@cache
def _zip_program(is_worker: bool, may_import_script: bool) -> str:
    import zipfile

    omitted = (*(() if is_worker else _WORKER_FILES), *(() if may_import_script else _SCRIPT_FILES))
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("__main__.py", _MAIN)
        for path in sorted(Path(_host.__file__).parent.glob("*.py")):
            if path.name in omitted:
                continue
            # A worker starts sooner with bytecode. That is larger, and each call's task has a copy.
            if is_worker and path.name not in _PORTABLE_FILES:
                code = SourceFileLoader(path.stem, str(path)).get_code(path.stem)
                compiled = MAGIC_NUMBER + bytes(_PYC_HEADER_BYTES) + marshal.dumps(code)
                archive.writestr(f"mesozoo_host/{path.name}c", compiled)
            else:
                archive.writestr(f"mesozoo_host/{path.name}", _remove_comments(path.read_bytes()))
    return base64.b64encode(buffer.getvalue()).decode()


def _remove_comments(source: bytes) -> bytes:
    """They are a quarter of what the quorum stores for a call. Each line keeps its number."""
    return _COMMENT.sub(lambda found: b"\n" * found[0].count(b"\n"), source)


def name_function(function: Callable[..., object]) -> str:
    while isinstance(function, partial):
        function = function.func
    name = getattr(function, "__name__", type(function).__name__)
    return re.sub(r"^[^A-Za-z0-9]+|[^A-Za-z0-9._-]", "", name)[:63] or "call"
