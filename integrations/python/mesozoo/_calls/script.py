"""Decides whether the calls import the script, and prepares it for ../_host/script.py.

They do if all submissions come from below its `if __name__ == "__main__":`. Otherwise its top
level would submit again, so its definitions are pickled by value, as those of a notebook are.
"""

import ast
import marshal
import os
import sys
import threading
import warnings
import zlib
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache, cached_property
from importlib.util import decode_source
from types import CodeType, FrameType
from typing import TypeIs

from .._host.script import HANDLER_NAME, MODULE_NAME, SOURCE_NAME
from .blobs import Blob
from .modules import is_installed, list_imports

_GUARDS = ("__name__ == '__main__'", "'__main__' == __name__")

# The code and line of the script's top level at each submission.
_places: set[tuple[CodeType, int]] = set()


class Script:
    def __init__(self, code: CodeType, source: str, tree: ast.Module) -> None:
        self.code = code
        self._source = source
        self._tree = tree
        self._guards = [node for node in ast.walk(tree) if _is_guard(node)]
        guarded = [statement for guard in self._guards for statement in guard.body]
        # The names that are bound below the guard.
        self.guarded_names = set(list_bound(guarded, []))
        declared = [node.names for node in ast.walk(tree) if isinstance(node, ast.Global)]
        # Those that only an import binds.
        self.imported_names = set(list_bound(tree.body, guarded))
        self.imported_names.difference_update(self.guarded_names, *declared)
        # The variables and attributes that it deletes anywhere.
        self.deleted_names = {name for node in ast.walk(tree) if (name := find_deleted(node))}
        # The top-level modules that it imports, perhaps later.
        self.imports = frozenset(list_imports(source.encode()))

    def is_guarded(self, line: int) -> bool:
        bodies = [guard.body for guard in self._guards]
        return any(body[0].lineno <= line <= (body[-1].end_lineno or 0) for body in bodies)

    @cached_property
    def blob(self) -> Blob:
        body = [_make_skippable(*item) for item in enumerate(self._tree.body)]
        tree = ast.fix_missing_locations(ast.Module(body, []))
        with warnings.catch_warnings(action="ignore"):
            code = compile(tree, self.code.co_filename, "exec", dont_inherit=True)
        package = sys.modules["__main__"].__package__
        packed = marshal.dumps((code, self._source, package, _first_directory))
        return Blob(zlib.compress(packed, 1))


def record_submission() -> FrameType | None:
    """Returns the frame of the script's top level, unless that has ended."""
    frame, found = sys._current_frames().get(threading.main_thread().ident or 0), None
    variables = vars(sys.modules["__main__"])
    while frame:
        found = frame if frame.f_globals is variables else found
        frame = frame.f_back
    if found and "__file__" in variables:
        _places.add((found.f_code, found.f_lineno))
        return found
    return None


def find_script() -> Script | None:
    """For a submission. Returns the script if the calls may import it."""
    if source := (main := vars(sys.modules["__main__"])).get(SOURCE_NAME):
        return _parse_imported(main["__file__"], source)
    frame = record_submission()
    # Like a process pool, we import no `__main__.py`, which rarely has a guard.
    if frame is None or os.path.basename(path := frame.f_code.co_filename) == "__main__.py":
        return None
    if is_installed(path) or (script := _parse(frame.f_code)) is None:
        return None
    lines = [line for code, line in list(_places) if code == script.code]
    return script if all(map(script.is_guarded, lines)) else None


def is_imported_here() -> bool:
    """Whether this process is a worker that has imported a script."""
    return sys.modules["__main__"].__name__ == MODULE_NAME


@cache
def read_source(path: str) -> str:
    with suppress(OSError, SyntaxError, UnicodeError), open(path, "rb") as file:
        return decode_source(file.read())
    return ""


@cache
def _parse(code: CodeType) -> Script | None:
    """Returns None if the file is not what runs."""
    source = read_source(code.co_filename)
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        tree = ast.parse(source)
        if compile(source, code.co_filename, "exec", dont_inherit=True) == code:
            return Script(code, source, tree)
    return None


@cache
def _parse_imported(path: str, source: str) -> Script:
    with warnings.catch_warnings(action="ignore"):
        return Script(compile(source, path, "exec", dont_inherit=True), source, ast.parse(source))


def _is_guard(node: ast.AST) -> TypeIs[ast.If]:
    if not isinstance(node, ast.If):
        return False
    test = node.test
    tests = test.values if isinstance(test, ast.BoolOp) and type(test.op) is ast.And else [test]
    return any(isinstance(one, ast.Compare) and ast.unparse(one) in _GUARDS for one in tests)


def find_deleted(node: ast.AST) -> str | None:
    match node:
        case ast.Name(name, ast.Del()) | ast.Attribute(_, name, ast.Del()):
            return name
        case ast.Call(ast.Name("delattr"), [_, ast.Constant(str(name))]):
            return name
    return None


def list_bound(nodes: Iterable[ast.AST], excluded: list[ast.stmt]) -> Iterator[str]:
    for node in nodes:
        match node:
            case _ if node in excluded:
                pass
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
                yield name
            case ast.alias(name, alias):
                yield alias or name.partition(".")[0]
            case ast.Name(name, ast.Store() | ast.Del()):
                yield name
            case _:
                yield from list_bound(ast.iter_child_nodes(node), excluded)


def _make_skippable(index: int, statement: ast.stmt) -> ast.stmt:
    """A docstring, a future statement and a lazy import must not be in a `try`."""
    match statement:
        case ast.Expr(ast.Constant()) | ast.ImportFrom("__future__"):
            return statement
    if any(getattr(node, "is_lazy", False) for node in ast.walk(statement)):
        return statement
    skip = ast.Call(ast.Name(HANDLER_NAME), [ast.Constant(index)])
    handler = ast.ExceptHandler(body=[ast.Expr(skip)])
    return ast.copy_location(ast.Try([statement], [handler]), statement)


# The top level has begun in this directory, as far as we can know.
_first_directory = ""
with suppress(OSError):
    _first_directory = os.getcwd()
# The user may edit the file before the first submission.
read_source(getattr(sys.modules["__main__"], "__file__", None) or "")
# What a call has pickled names this module, as with `multiprocessing`.
sys.modules.setdefault(MODULE_NAME, sys.modules["__main__"])
