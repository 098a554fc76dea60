"""Tells which variables of the user's own modules the program has changed since their import.

The others must not be sent: `DEVICE = find_gpu()` is meant for the host that imports the module.
Python keeps no record of assignments, so this reads the sources.
"""

import ast
import linecache
import sys
import warnings
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from importlib.util import resolve_name
from itertools import chain
from types import ModuleType
from typing import Any

from .._host.rebuilding import Deleted
from .modules import is_own_module, list_sources
from .pickling import is_scalar
from .script import find_deleted, list_bound, read_source

# It needs cloudpickle.
lazy from .._host.definitions import find_name, is_definition

_MUTATORS = frozenset(
    "add append extend insert setdefault update __setitem__ clear difference_update discard"
    " intersection_update pop popitem popleft remove __delitem__".split()
)


class Source:
    """`is_script` makes any method that is called for its effect count as a change."""

    def __init__(self, text: str | bytes, is_script: bool) -> None:
        # By a variable's name: the functions that change it, with "" for the top level.
        self.changers: dict[str, set[str]] = {}
        # Likewise: the functions with parameters that change it, or call one of its methods.
        self.setters: dict[str, set[str]] = {}
        # The functions that are called with arguments, and the paths that lead to them.
        self.called: set[str] = set()
        # The functions and classes that the top level defines without a decorator.
        self.definitions: set[str] = set()
        # The variables that the top level binds only once, to a literal.
        self.literals: dict[str, object] = {}
        # By a class's qualified name, or "": the names that its body binds, and whether it always
        # does. If one of those is missing, the program has deleted it.
        self.bound: dict[str, dict[str, bool]] = {}
        # The variables and attributes that it deletes anywhere.
        self.deleted: set[str] = set()
        # By owner and name, as above: what the statements that bind it read, as the module of a
        # `from` or "", and a path of names there.
        self.inputs: dict[tuple[str, str], set[tuple[str, tuple[str, ...]]]] = {}
        # The changed names that may be those of another module, and those that paths begin with.
        self.foreign: set[str] = set()
        self.roots: set[str] = set()
        self._is_script = is_script
        self._with_parameters: set[str] = set()
        # By a name that an import binds: its name in its own module.
        self._imports: dict[str, str] = {}
        self._bindings = Counter[str]()
        with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
            self._visit(tree := ast.parse(text), "")
            for statement in tree.body:
                self._record_binding(statement)
            self._record_names(tree.body, "")
        self.called.update(self._imports[name] for name in self.called & self._imports.keys())
        self.foreign.update(self._imports[name] for name in self.roots & self._imports.keys())

    def _visit(self, node: ast.AST, function: str) -> None:
        changed: list[str] = []
        self._record_call(node, function)
        if deleted := find_deleted(node):
            self.deleted.add(deleted)
        match node:
            case ast.FunctionDef(name, args) | ast.AsyncFunctionDef(name, args):
                function = function or name
                if {one.arg for one in ast.walk(args) if type(one) is ast.arg} - {"self", "cls"}:
                    self._with_parameters.add(function)
            case ast.alias(name, alias):
                self._imports[alias or name] = name.rpartition(".")[2]
            case ast.Name(name, ast.Store()) if not function:
                self._bindings[name] += 1
            case ast.Global(names):
                changed = names
            case (
                ast.Attribute(ctx=ast.Store() | ast.Del())
                | ast.Subscript(ctx=ast.Store() | ast.Del())
            ):
                changed = self._record_path(node)
            case (
                ast.Call(ast.Name("setattr" | "delattr"), [owner, *_])
                | ast.Call(ast.Attribute(ast.Call(ast.Name("vars"), [owner]), "update"))
                | ast.Call(ast.Attribute(ast.Attribute(owner, "__dict__"), "update"))
            ):
                changed = self._record_path(owner)
                self.foreign.update(f"{self._imports.get(name, name)}.*" for name in changed)
            case ast.Call(ast.Attribute(owner, method)) if method in _MUTATORS:
                changed = self._record_path(owner)
            case ast.Expr(ast.Call(ast.Attribute(owner))) if self._is_script:
                changed = self._record_path(owner)
        for name in changed:
            self.changers.setdefault(name, set()).add(function)
        self._record_setter(changed, function)
        for child in ast.iter_child_nodes(node):
            self._visit(child, function)

    def _record_call(self, node: ast.AST, function: str) -> None:
        match node:
            case ast.Call(called, args, keywords) if args or keywords:
                self.called.update(*_split_path(called))
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                for decorator in node.decorator_list:
                    self.called.update(*_split_path(decorator))
            case ast.Expr(ast.Call(ast.Attribute(owner))):
                self._record_setter(chain(*_split_path(owner)), function)

    def _record_setter(self, names: Iterable[str], function: str) -> None:
        if function in self._with_parameters:
            for name in names:
                self.setters.setdefault(name, set()).add(function)

    def _record_path(self, node: ast.expr) -> list[str]:
        names, roots = _split_path(node)
        self.foreign.update(names)
        self.roots.update(roots)
        return names + roots

    def _record_binding(self, statement: ast.stmt) -> None:
        match statement:
            case ast.FunctionDef(name) | ast.ClassDef(name):
                if not (statement.decorator_list or self._bindings[name] or name in self._imports):
                    self.definitions.add(name)
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
                if value and self._bindings[name] == 1:
                    with suppress(ValueError, TypeError):
                        self.literals[name] = ast.literal_eval(value)

    def _record_names(self, body: list[ast.stmt], owner: str) -> None:
        bound = self.bound.setdefault(owner, {})
        for statement in body:
            always: Sequence[ast.AST] = []
            match statement:
                case ast.Assign(targets):
                    always = targets
                case ast.AnnAssign(target, _, ast.expr()):
                    always = [target]
                case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.Import() | ast.ImportFrom():
                    always = [statement]
                case ast.ClassDef(name):
                    always = [statement]
                    self._record_names(statement.body, f"{owner}.{name}".lstrip("."))
                case _:
                    deleted = set(map(find_deleted, ast.walk(statement)))
                    for name in list_bound([statement], []):
                        bound[name] = bound.get(name, False) and name not in deleted
            bound.update(dict.fromkeys(list_bound(always, []), True))
            self._record_inputs(statement, owner)
        bound.pop("*", None)

    def _record_inputs(self, statement: ast.stmt, owner: str) -> None:
        match statement:
            case ast.ImportFrom(module, aliases, level):
                origin = "." * level + (module or "")
                for one in aliases:
                    key = (owner, one.asname or one.name)
                    self.inputs.setdefault(key, set()).add((origin, (one.name,)))
            case ast.Assign() | ast.AnnAssign() | ast.AugAssign() | ast.If() | ast.Match():
                paths = [
                    _split_path(one) for one in ast.walk(statement) if isinstance(one, ast.expr)
                ]
                inputs = {("", (*roots, *reversed(names))) for names, roots in paths if roots}
                for name in list_bound([statement], []):
                    self.inputs.setdefault((owner, name), set()).update(inputs)


def _split_path(node: ast.expr) -> tuple[list[str], list[str]]:
    """Returns `c` and `b`, and `a`, for `a.b[0].c`, and nothing for an attribute of `self`."""
    names: list[str] = []
    while True:
        match node:
            case ast.Attribute(node, name):
                names.append(name)
            case ast.Subscript(node) | ast.Call(ast.Name("vars"), [node]):
                pass
            case _:
                break
    roots = [node.id] if isinstance(node, ast.Name) else []
    return ([], []) if roots == ["self"] else (names, roots)


@lru_cache(4096)
def _parse(text: str | bytes, is_script: bool) -> Source:
    return Source(text, is_script)


class Assignments:
    """For one submission. `reached` has the functions that its calls may run, by their modules."""

    def __init__(self, reached: dict[str, set[str]]) -> None:
        self._reached = reached
        self._sources = list_sources()
        changes = _list_changes(tuple(_list_script_texts()))
        self._by_script, roots, self._called, self._deleted = changes
        main = vars(sys.modules["__main__"])
        # The objects that the script changes under a name of its own.
        self._changed_ids = {id(main[name]) for name in roots if not is_scalar(main.get(name))}

    def list_deletable(self, module: str, owner: str) -> set[str]:
        """The names that the module, or its class or function, may have had after the import."""
        source = _parse(self._sources.texts.get(module, b""), False)
        return self._deleted.union(source.bound.get(owner, ()))

    def is_set(self, module: str, owner: str, name: str, value: object) -> bool:
        """`owner` names the class or function whose attribute it is, or is empty."""
        if (
            name in self._by_script
            or f"{(owner or module).rpartition('.')[2]}.*" in self._by_script
        ):
            return True
        if id(value) in self._changed_ids:
            return True
        if (text := self._sources.texts.get(module)) is None:
            return False
        source = _parse(text, False)
        if value is Deleted and source.bound.get(owner, {}).get(name):
            return True
        changers = source.changers.get(name, set())
        # What the calls change themselves, such as a cache or a flag, belongs to each process.
        if not changers.isdisjoint(self._reached.get(module, ())):
            return False
        if value is not Deleted and not owner and name in source.literals:
            return not _is_same(value, source.literals[name])
        if value is not Deleted and not owner and name in source.definitions:
            return find_name(value) != (module, name)
        return bool(changers - {""}) or any(one != module for one in self._find_changers(name))

    def may_be_set(self, module: str, owner: str, name: str, value: object) -> bool:
        """Whether a value of the script may have reached this variable through other code."""
        if isinstance(value, ModuleType) or (text := self._sources.texts.get(module)) is None:
            return False
        if name in self._called:
            return not is_definition(value)
        source, reached = _parse(text, False), self._reached.get(module, set())
        if value is not Deleted and reached.isdisjoint(source.changers.get(name, ())):
            if self._is_derived(module, owner, name, set()):
                return True
        setters = source.setters.get(name, set())
        # A flag such as `is_connected` says what its own process has done.
        if type(value) is bool and not owner and setters & reached:
            return False
        return bool(setters - reached or setters & self._called)

    def _is_derived(self, module: str, owner: str, name: str, seen: set[object]) -> bool:
        """Whether its import has read another module's setting, perhaps after that was changed."""
        if (module, owner, name) in seen:
            return False
        seen.add((module, owner, name))
        source = _parse(self._sources.texts.get(module, b""), False)
        for origin, path in source.inputs.get((owner, name), ()):
            if found := self._find_input(module, origin, path):
                other, variable, value = found
                if other != module and self.is_set(other, "", variable, value):
                    return True
                if self._is_derived(other, "", variable, seen):
                    return True
        return False

    def _find_input(
        self, module: str, origin: str, path: tuple[str, ...]
    ) -> tuple[str, str, object] | None:
        """Returns the module, name and value of the first variable on the path, if it is own."""
        if origin:
            module = resolve_name(origin, vars(sys.modules[module])["__spec__"].parent)
        for name in path:
            if not is_own_module(module):
                return None
            value: Any = vars(sys.modules[module]).get(name, Deleted)
            if not issubclass(type(value), ModuleType):
                return module, name, value
            module = value.__name__
        return None

    def _find_changers(self, name: str) -> list[str]:
        if name not in (found := self._sources.changers):
            word, texts = name.encode(), self._sources.texts.items()
            mentions = [(module, text) for module, text in texts if word in text]
            found[name] = [one for one, text in mentions if name in _parse(text, False).foreign]
        return found[name]


@lru_cache(1)
def _list_changes(texts: tuple[str, ...]) -> tuple[set[str], set[str], set[str], set[str]]:
    sources = [_parse(text, True) for text in texts]
    roots = {name for source in sources for name in source.roots}
    called = {name for source in sources for name in source.called}
    deleted = {name for source in sources for name in source.deleted}
    return {name for source in sources for name in source.foreign}, roots, called, deleted


def _list_script_texts() -> Iterator[str]:
    """The script's file, IPython's cells, or the input of `python -c` and the prompt."""
    main = vars(sys.modules["__main__"])
    if path := main.get("__file__"):
        yield read_source(path)
    yield from main.get("_ih", ())
    entries = list(getattr(linecache, "_interactive_cache", {}).values())
    yield from {"".join(entry[2]) for entry in entries}


def _is_same(value: object, literal: object) -> bool:
    """`==` would take 1 for 1.0, and may call the user's code."""
    if type(value) is not type(literal):
        return False
    if isinstance(value, dict) and isinstance(literal, dict):
        return len(value) == len(literal) and all(
            map(_is_same, value.items(), literal.items(), strict=True)
        )
    if isinstance(value, list | tuple) and isinstance(literal, list | tuple):
        return len(value) == len(literal) and all(map(_is_same, value, literal, strict=True))
    return value == literal
