"""Decides which cluster to connect to, by the rules of cli/core/config/address.ts.

The order is: an argument, the environment, the configuration file, the cluster that runs in the
default data directory, and loopback. tests/client/alike/ checks that the clients agree.
"""

import base64
import codecs
import logging
import os
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from .._errors import refuse_argument
from .contexts import choose_context, find_local_cluster

DEFAULT_URL = "nats://127.0.0.1:4222"
_KEY_PARTS = {"seed": r"\b(SU[A-Z2-7]{56})\b", "JWT": r"BEGIN NATS USER JWT-+\s+(\S+)"}
_SERVER = re.compile(
    r"(?:(nats|tls|wss?)://)?(?:(.*)@)?((?:\[[0-9a-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?)/?", re.I
)


@dataclass(frozen=True)
class Tls:
    """`ca`, `cert` and `key` are paths. Unless `is_required`, TLS is used if the server asks."""

    ca: str | None = None
    ca_data: str | bytes | None = None
    cert: str | None = None
    key: str | None = None
    handshake_first: bool = False
    is_required: bool = False

    def create_context(self) -> ssl.SSLContext:
        """Reads the files. Raises OSError."""
        try:
            context = ssl.create_default_context(cafile=self.ca, cadata=self.ca_data)
            # Like the other clients, we accept a CA without `keyUsage`, as `openssl req` makes it.
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if self.cert:
                context.load_cert_chain(self.cert, self.key)
        except ssl.SSLError as error:
            paths = ", ".join(dict.fromkeys(filter(None, [self.ca, self.cert, self.key])))
            raise OSError(f"expected PEM in UTF-8 in {paths or 'the CA'}: {error}") from error
        return context


@dataclass(frozen=True)
class Address:
    # Comma-separated URLs without credentials, so that messages may show them.
    url: str
    # As options of nats.connect.
    credentials: Mapping[str, Any] = field(default_factory=dict, repr=False)
    tls: Tls = Tls()
    cluster: str = "mz"


def resolve_address(
    servers: str | None, context: str | None, config: str | None, cluster: str | None
) -> Address:
    """Raises BAD_ARGUMENT, naming the invalid argument, variable or key."""
    # An empty value, as from an unset variable, must not select the local cluster.
    given: dict[str, object] = {
        "servers": servers,
        "context": context,
        "config": config,
        "cluster": cluster,
    }
    for argument, value in given.items():
        if value is not None and not (isinstance(value, str) and value):
            raise refuse_argument(argument, "expected a text that is not empty, or None")
    if servers and context:
        raise refuse_argument("context", "give either servers or a context, not both")
    variable = os.environ.get("MESOZOO_CLUSTER")
    names = [cluster, variable]
    if url := servers or (not context and os.environ.get("MESOZOO_NATS")):
        address = _add_variables(_read_url(url, "servers" if servers else "MESOZOO_NATS"))
    elif chosen := choose_context(context, config):
        entry, path = chosen
        address = _read_context(entry, path)
        # A context that the program names takes precedence over the environment.
        names.insert(1 if context else 2, entry.get("cluster"))
    elif local := find_local_cluster():
        address = _add_variables(_read_context(*local))
    else:
        address = _add_variables(Address(DEFAULT_URL))
    name = next(filter(None, names), "mz")
    if not re.fullmatch(r"[A-Za-z0-9_-]+", name):
        raise refuse_argument("cluster", f"expected the subjects' first token, not {name!r}")
    return replace(address, cluster=name)


def _read_url(text: str, source: str) -> Address:
    """Splits the credentials off. No error contains them."""
    if re.search(r"(^|,)\s*\w+://[^@,]*,(?![^@]*://)[^@]*@", text):
        raise refuse_argument(source, 'a "," in the credentials must be written %2C')
    matches = [_SERVER.fullmatch(part.strip()) for part in text.split(",") if part.strip()]
    servers = [match for match in matches if match and int(match[4] or 0) < 65536]
    if not servers or len(servers) < len(matches):
        raise refuse_argument(source, f"expected NATS addresses, such as {DEFAULT_URL}")
    logins = {server[2] for server in servers if server[2] is not None}
    if len(logins) > 1:
        raise refuse_argument(source, "the addresses have different credentials; give them once")
    credentials = {}
    if logins:
        user, colon, password = map(unquote, logins.pop().partition(":"))
        credentials = {"user": user, "password": password} if colon else {"token": user}
    url = ",".join(f"{(server[1] or 'nats').lower()}://{server[3]}" for server in servers)
    return Address(url, credentials, Tls(is_required="tls://" in url))


def _add_variables(address: Address) -> Address:
    """The variables supply only what the address lacks."""

    def read(name: str) -> str | None:
        return os.environ.get(f"MESOZOO_{name}") or None

    credentials = address.credentials or _read_key_files(read("CREDS"), read("NKEY"))
    tls = address.tls
    if (ca := read("CA")) and not (tls.ca or tls.ca_data):
        is_data = re.fullmatch(r"MI[A-Za-z0-9+/]+=*", ca) and not os.path.exists(ca)
        tls = replace(tls, ca_data=base64.b64decode(ca + "==")) if is_data else replace(tls, ca=ca)
    if read("CERT") and not tls.cert:
        tls = replace(tls, cert=read("CERT"), key=read("KEY"), is_required=True)
    if read("TLS_FIRST") in ("1", "true"):
        tls = replace(tls, handshake_first=True, is_required=True)
    return replace(address, credentials=credentials, tls=tls)


def _read_context(entry: Mapping[str, Any], path: Path) -> Address:
    """The paths of a context are relative to its file."""

    def locate(name: str | None) -> str | None:
        if name is None:
            return None
        if not os.access(file := path.parent / os.path.expanduser(name), os.R_OK):
            raise refuse_argument(str(path), f"{file} cannot be read")
        return str(file)

    urls = entry["nats"]
    address = _read_url(urls if isinstance(urls, str) else ",".join(urls), str(path))
    written = {name: entry[name] for name in ("user", "password", "token") if name in entry}
    if (written or address.credentials) and path.stat().st_mode & 0o077:
        warning = "%s contains secrets and is readable by other users; run: chmod 600 %s"
        logging.getLogger("mesozoo").warning(warning, path, path)
    files = _read_key_files(locate(entry.get("creds")), locate(entry.get("nkey")))
    tls = address.tls
    if (saved := entry.get("tls")) is not None:
        ca, cert, key = (locate(saved.get(name)) for name in ("ca", "cert", "key"))
        ca_data = None if ca else saved.get("caPem")
        tls = Tls(ca, ca_data, cert, key, saved.get("handshakeFirst", False), is_required=True)
    return Address(address.url, written or files or address.credentials, tls)


def _read_key_files(creds: str | None, nkey: str | None) -> dict[str, Any]:
    if (path := creds or nkey) and not os.access(path, os.R_OK):
        raise refuse_argument("creds" if creds else "nkey", "expected the path of a readable file")
    if creds:
        return {"user_credentials": creds}
    if not nkey:
        return {}
    try:
        return {"nkeys_seed_str": read_key_file(nkey, "seed")}
    except OSError as error:
        raise refuse_argument("nkey", str(error)) from None


def read_key_file(path: str, part: str) -> str:
    """Returns the "seed" or "JWT" of an nkey or `.creds` file. Raises OSError.

    nats-py takes a CR or a comment for part of either, and never returns from a file without a JWT.
    """
    content = Path(path).read_bytes()
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    # Both parts are ASCII, and the rest of the file is not used.
    text = content.decode("utf-16" if is_utf16 else "utf-8-sig", errors="replace")
    if not (found := re.search(_KEY_PARTS[part], text)):
        raise OSError(f"{path} has no user's {part}")
    return found[1]
