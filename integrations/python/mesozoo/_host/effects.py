"""Tells whether a statement of a script can change nothing in its process but its own variables.

Code can change only what it reaches through names. So that is certain if each name stands for an
immutable value, for a function that only computes or uses files, or for what these have returned.
"""

import ast
import re
import sys
from functools import cache
from pathlib import PurePath
from types import FunctionType
from typing import Any

_IMMUTABLE = (type(None), int, float, str, bytes, PurePath)
# By their top-level package and name.
_PLAIN_FUNCTIONS = re.compile(
    r"""builtins\.(?!(eval|exec|globals|locals|vars|__import__)$)\w+ | _io\.open | gzip\.open
    | (posixpath|genericpath|pathlib|glob|subprocess)\.\w+ | shutil\.(rmtree|move|copy2?|copyfile)
    | (os|posix)\.(remove|unlink|rename|replace|rmdir|mkdir|makedirs|listdir|system|popen|getenv)
    | (json|tomllib|_pickle)\.(load|dump)s? | yaml\.safe_load | _?csv\.(reader|writer|Dict\w+)
    | numpy\.(load|loadtxt|genfromtxt|fromfile|save\w*|array|(open_)?memmap|(float|u?int)\d+)
    | pandas\.read_\w+""",
    re.VERBOSE,
)

_parse = cache(ast.parse)


def analyze_statement(source: str, index: int, main: dict[str, Any]) -> tuple[int, set[str] | None]:
    """Returns its line, and the variables that it assigns, or None if it may do more."""
    tree = _parse(source)
    statement = tree.body[index]
    nodes = list(ast.walk(statement))
    # These get their values here, whatever an earlier statement has left in them.
    loops = [one.target for one in nodes if isinstance(one, ast.For | ast.comprehension)]
    contexts = [one.optional_vars for one in nodes if isinstance(one, ast.withitem)]
    own = {name for target in (*loops, *contexts) if target for name in _list_assigned(target)}
    is_plain = _Checker(tree, main).is_plain(statement, own)
    return statement.lineno, _list_assigned(statement) if is_plain else None


class _Checker:
    def __init__(self, tree: ast.Module, main: dict[str, Any]) -> None:
        self._main = main
        self._functions = {one.lineno: one for one in tree.body if type(one) is ast.FunctionDef}

    def is_plain(self, node: ast.AST, own: set[str]) -> bool:
        match node:
            case ast.Import() | ast.ImportFrom() | ast.Global() | ast.Match() | ast.TypeAlias():
                return False
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                return False
            case ast.AugAssign(ast.Name(name)) if not self.is_plain(ast.Name(name), own):
                return False
            case ast.Name(name, context):
                return name in own or type(context) is not ast.Load or self._has_plain_value(node)
            case ast.Attribute(ctx=ast.Load()) | ast.Subscript(ctx=ast.Load()):
                if (root := _find_root(node)) and root not in own and self._has_plain_value(node):
                    return True
        return all(self.is_plain(child, own) for child in ast.iter_child_nodes(node))

    def _has_plain_value(self, node: ast.expr) -> bool:
        try:
            value = eval(ast.unparse(node), self._main)
        except Exception as error:
            return isinstance(error, NameError)
        if type(value) is FunctionType and value.__globals__ is self._main:
            return self._is_plain_function(value)
        if isinstance(value, _IMMUTABLE) or value is sys.stdin:
            return True
        if isinstance(value, tuple):
            return all(isinstance(item, _IMMUTABLE) for item in value)
        package = str(getattr(value, "__module__", "")).partition(".")[0]
        name = f"{package}.{getattr(value, '__name__', '')}"
        return callable(value) and bool(_PLAIN_FUNCTIONS.fullmatch(name))

    def _is_plain_function(self, function: FunctionType) -> bool:
        code = function.__code__
        # A decorated or nested function has another line.
        if (node := self._functions.get(code.co_firstlineno)) is None:
            return False
        # A recursive call finds no definition, and so ends the check.
        del self._functions[node.lineno]
        defaults = filter(None, [*node.args.defaults, *node.args.kw_defaults])
        own = {*code.co_varnames, *code.co_cellvars}
        is_plain = all(self.is_plain(one, set()) for one in defaults)
        is_plain = is_plain and all(self.is_plain(one, own) for one in node.body)
        self._functions[node.lineno] = node
        return is_plain


def _find_root(node: ast.expr) -> str | None:
    """Returns `a` for `a.b["c"]`, and None if evaluating the expression would call something."""
    match node:
        case ast.Name(name):
            return name
        case ast.Attribute(value) | ast.Subscript(value, ast.Constant()):
            return _find_root(value)
    return None


def _list_assigned(node: ast.AST) -> set[str]:
    match node:
        case ast.Name(name, ast.Store() | ast.Del()):
            return {name}
        # Its target is no global variable.
        case ast.comprehension():
            return set()
    return set().union(*map(_list_assigned, ast.iter_child_nodes(node)))
