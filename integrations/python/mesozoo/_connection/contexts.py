"""Reads the files that name a cluster, as cli/core/config/ and supervisor/core/default-data.ts do.

An *entry* is a context as the configuration file has it: `nats`, and perhaps a login and `tls`.
"""

import json
import os
import re
import socket
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from .._errors import refuse_argument

SYSTEM_DATA = Path("/var/lib/mesozoo")
# The types of the configuration file's values, as in cli/core/config/config-schema.ts.
_ENTRY: dict[str, object] = {
    **dict.fromkeys(["cluster", "user", "password", "token", "nkey", "creds"], str),
    "nats": str | list,
    "tls": {**dict.fromkeys(["ca", "caPem", "cert", "key"], str), "handshakeFirst": bool},
}
_CONFIG = {"current": str, "contexts": {"*": _ENTRY}}


def choose_context(name: str | None, config: str | None) -> tuple[dict[str, Any], Path] | None:
    """Returns the entry and its file, or None if no context applies. Raises BAD_ARGUMENT."""
    name = name or os.environ.get("MESOZOO_CONTEXT")
    explicit = config or os.environ.get("MESOZOO_CONFIG")
    base = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    path = Path(explicit or f"{base}/mesozoo/config.json").absolute()
    try:
        content = json.loads(path.read_bytes())
    except FileNotFoundError:
        if not (name or explicit):
            return None
        problem = "there is no such configuration file; create it with: mesozoo context add"
        raise refuse_argument(str(path), problem) from None
    except OSError as cause:
        raise refuse_argument(str(path), f"it cannot be read: {cause.strerror}") from cause
    except ValueError:
        # The cause has the file's text, and so its passwords.
        raise refuse_argument(str(path), "it is not valid JSON") from None
    if invalid := _find_problem(content, _CONFIG, ""):
        raise refuse_argument(str(path), invalid)
    contexts = content.get("contexts", {})
    if not (name := name or _find_default_context(content.get("current"), contexts)):
        return None
    if name not in contexts:
        problem = f'there is no context "{name}". Available contexts: {", ".join(contexts)}.'
        raise refuse_argument(str(path), problem)
    return contexts[name], path


def _find_problem(value: Any, expected: Any, key: str) -> str | None:
    """A misspelled key must not make the client connect to another cluster, or as another user."""
    if not isinstance(expected, dict):
        is_valid = isinstance(value, expected) and value not in ("", [])
        return None if is_valid else f'"{key}" is empty, or has the wrong type'
    if not isinstance(value, dict):
        return f'"{key}" must be an object'
    for name, inner in value.items():
        path = f"{key}.{name}".lstrip(".")
        if (kind := expected.get(name, expected.get("*"))) is None:
            return f'unknown key "{path}"'
        if problem := _find_problem(inner, kind, path):
            return problem
    if expected is _ENTRY and "nats" not in value:
        return f'"{key}.nats" is missing'
    for first, second in [("user", "password"), ("cert", "key")] if "*" not in expected else []:
        if (first in value) != (second in value):
            return f'"{key}": {first} and {second} must be set together'
    return None


def _find_default_context(current: str | None, contexts: Mapping[str, Any]) -> str | None:
    """Returns the current context, or else the one that this host's join has added.

    Hosts that share a home share its contexts, so that of a join applies only on its own host.
    """
    if current is not None:
        return current
    for name, entry in contexts.items():
        ca = entry.get("tls", {}).get("ca", "")
        if not ca.endswith("/tls/authority.pem") or _is_other_hosts(data := Path(ca).parents[1]):
            continue
        host = read_own_file(data / "host.json")
        address = host.get("address") if host.get("name") == name else None
        if address and not re.fullmatch(r"127\.[\d.]+|::1|localhost", address):
            return name
    return None


def find_local_cluster() -> tuple[dict[str, Any], Path] | None:
    """Finds the cluster of the default data directory, unless it has the default address."""
    if not hasattr(os, "getuid"):
        return None
    try:
        data = _find_default_data()
    except OSError:  # The working directory was deleted, or the home cannot be read.
        return None
    processes = read_own_file(data / "processes.json")
    url = processes.get("natsUrl")
    if not isinstance(url, str) or not _is_alive(processes.get("supervisor") or {}):
        return None
    path = data / "external-nats.json"
    saved = read_own_file(path).get("contexts", {}).get("client", {})
    if saved.get("nats") == url:
        return saved, path
    # An agent-only host has recorded the TLS addresses of other hosts.
    has_offset = processes.get("portOffset") and not url.startswith("tls:")
    return ({"nats": url}, path) if has_offset else None


def _find_default_data() -> Path:
    local = Path(".mesozoo").absolute()
    if os.getuid() != 0:
        if local.exists() and not _is_other_hosts(local):
            return local
        joined = sorted(_get_home().glob(".local/state/mesozoo*/host.json"))
        return next((file.parent for file in joined if not _is_other_hosts(file.parent)), local)
    # Another account's directory, such as one in the home where sudo runs, must not hide root's.
    if local.exists() and local.lstat().st_uid == 0:
        return local
    for data in (SYSTEM_DATA, _get_home() / ".mesozoo", Path("/root/.mesozoo")):
        if (data / "cluster.json").exists() or (data / "host.json").exists():
            return data
    return local


def _is_other_hosts(data: Path) -> bool:
    """Whether a data directory in a shared home was last run by another host."""
    with suppress(OSError):
        is_in_home = data.is_relative_to(_get_home()) or data.is_relative_to(_get_home().resolve())
        is_foreign = (data / "hostname").read_text().strip() != socket.gethostname()
        return os.getuid() != 0 and is_in_home and is_foreign
    return False


def _get_home() -> Path:
    return Path(os.path.expanduser("~"))


def _is_alive(process: Mapping[str, Any]) -> bool:
    """Pids are reused, so the record also has the boot's id and the process's start time."""
    with suppress(OSError):
        fields = Path(f"/proc/{process.get('pid')}/stat").read_text().rpartition(") ")[2].split()
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        return fields[0] != "Z" and process.get("startedAt") == f"{boot}-{fields[19]}"
    return False


def read_own_file(path: Path, other_owners: Collection[int] = ()) -> dict[str, Any]:
    """Ignores a file of another account, which could redirect this client and its environment."""
    with suppress(OSError, ValueError, TypeError):
        if path.stat().st_uid in (os.getuid(), *other_owners):
            return dict(json.loads(path.read_text()))
    return {}
