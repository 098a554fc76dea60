"""A table of small scripts, which run with a process pool (the *oracle*), `Pool` and `Executor`.

A case in the `.txt` files begins with `=== name`, and perhaps with lines of `key: value`:

- `copied: yes` runs it once more without its guard, so that it is pickled by value, and the oracle
  forks. With `only`, it runs only so.
- `oracle: joblib` compares joblib's default backend with ours.
- `difference:` names the row of the guide's table of differences that it shows.
- `command:` has Python's arguments, by default `script.py`.

The script follows, to which the names of pools.py are added. `--- file NAME` begins another file,
`--- output` what all must print, and `--- output of KIND ...` what those print instead. There,
`...` stands for any text.
"""

import os
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from .forking import run_forked

_DIRECTORY = Path(__file__).parent
_GUARD = 'if __name__ == "__main__":'


@dataclass(frozen=True)
class Case:
    name: str
    table: str
    keys: dict[str, str]
    files: dict[str, str]
    # By kind, and under "" for the others.
    outputs: dict[str, str]
    is_copied: bool = False

    def check(self, test: unittest.TestCase, kind: str, has_cluster: bool) -> None:
        variables = {
            **os.environ,
            "KIND": kind,
            "NO_CLUSTER": "" if has_cluster else "1",
            "START_METHOD": "fork" if self.is_copied else "",
            "PYTHONPATH": f"{_DIRECTORY}:{_DIRECTORY.parents[1]}",
        }
        command = [sys.executable, *shlex.split(self.keys.get("command", "script.py"))]
        with tempfile.TemporaryDirectory() as directory:
            for name, text in self.files.items():
                (path := Path(directory, name)).parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text.replace(_GUARD, "if True:") if self.is_copied else text)
            if has_cluster or kind == "oracle" or "-m" in command:
                ended = subprocess.run(
                    command, cwd=directory, env=variables, capture_output=True, text=True, input=""
                )
            else:
                ended = run_forked(command[1:], directory, variables)
        expected = self.outputs.get(kind, self.outputs.get("", ""))
        pattern = ".*".join(map(re.escape, expected.split("...")))
        if ended.returncode or not re.fullmatch(pattern, ended.stdout.strip()):
            test.fail(f"expected:\n{expected}\nprinted:\n{ended.stdout}\n{ended.stderr}")


def list_cases() -> Iterator[Case]:
    for path in sorted(_DIRECTORY.glob("*.txt")):
        for text in re.split(r"^=== ", path.read_text(), flags=re.M)[1:]:
            case = _parse(path.stem, text)
            if (copied := case.keys.get("copied")) != "only":
                yield case
            if copied:
                yield replace(case, name=f"{case.name}, copied", is_copied=True)


def add_tests(
    suite: type, kinds: list[str], has_cluster: bool, selects: Callable[[Case], bool]
) -> None:
    for case in filter(selects, list_cases()):
        for kind in kinds:
            if kind != "Executor" or case.keys.get("oracle") != "joblib":

                def test(self: unittest.TestCase, case: Case = case, kind: str = kind) -> None:
                    case.check(self, kind, has_cluster)

                setattr(suite, re.sub(r"\W+", "_", f"test {case.table} {case.name} {kind}"), test)


def _parse(table: str, text: str) -> Case:
    head, *sections = re.split(r"^--- ", text, flags=re.M)
    name, *lines = head.splitlines(keepends=True)
    keys = {}
    while lines and (found := re.match(r"(copied|oracle|difference|command): (.*)", lines[0])):
        keys[found[1]] = found[2]
        del lines[0]
    imports = "from pools import create, run, show, use_backend\n"
    lines.insert(int(bool(lines) and "__future__" in lines[0]), imports)
    case = Case(name.strip(), table, keys, {"script.py": "".join(lines)}, {})
    for section in sections:
        title, _, body = section.partition("\n")
        if title.startswith("file "):
            case.files[title.removeprefix("file ")] = body
        else:
            case.outputs.update(dict.fromkeys(title.split()[2:] or [""], body.strip()))
    return case
