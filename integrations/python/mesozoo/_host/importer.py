"""Imports the user's own modules from the snapshot of a submission (../_calls/modules.py)."""

import marshal
import os
import sys
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import CodeType

    # By a module's name: its path on the client, and its source. A namespace package has no source.
    Sources = dict[str, tuple[str, bytes | None]]


class _Loader(SourceFileLoader):
    source: bytes

    def get_code(self, fullname: str) -> CodeType:
        import linecache

        # Tracebacks would show the lines of the file, which may have changed or be missing.
        lines = self.get_source(fullname).splitlines(keepends=True)
        linecache.cache[self.path] = (len(self.source), None, lines, self.path)
        return compile(self.source, self.path, "exec", dont_inherit=True)

    def get_source(self, fullname: str) -> str:
        from importlib.util import decode_source

        return decode_source(self.source)


class SnapshotImporter:
    def __init__(self) -> None:
        self._sources: Sources | None = None

    def use(self, snapshot: bytes | memoryview | None) -> bool:
        """Returns false, and changes nothing, if a module that is imported already differs."""
        sources: Sources = {}
        if snapshot is not None:
            import zlib

            sources = marshal.loads(zlib.decompress(snapshot))
        if self._sources is None:
            # Built-in and frozen modules still come first.
            sys.meta_path.insert(sys.meta_path.index(PathFinder), self)
        else:
            for name, (_, source) in sources.items():
                if name in sys.modules and self._sources.get(name, (name, None))[1] != source:
                    return False
        self._sources = {**(self._sources or {}), **sources}
        return True

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        if not self._sources or name not in self._sources:
            return None
        origin, source = self._sources[name]
        found = PathFinder.find_spec(name, path)
        if source is None:
            return found or ModuleSpec(name, None, is_package=True)
        # If this host has the module elsewhere, the data files beside it are there too.
        if found and found.origin and not os.path.exists(origin):
            if os.path.basename(found.origin) == os.path.basename(origin):
                origin = found.origin
        from importlib.util import spec_from_file_location

        loader = _Loader(name, origin)
        loader.source = source
        # Typeshed still asks for `load_module`, which Python 3.15 has removed.
        return spec_from_file_location(name, origin, loader=loader)  # type: ignore[arg-type]
