"""Runs a script in a fork of this process, which saves the imports that take most of its time."""

import atexit
import builtins
import os
import sys
import tempfile
import threading
import traceback
import warnings
from subprocess import CompletedProcess
from types import ModuleType
from typing import NoReturn

import mesozoo._calls.pickler
import mesozoo._calls.script

from .. import no_cluster  # noqa: F401


def run_forked(argv: list[str], directory: str, variables: dict[str, str]) -> CompletedProcess[str]:
    with tempfile.TemporaryFile("a+") as stdout, tempfile.TemporaryFile("a+") as stderr:
        sys.stdout.flush()
        if (pid := os.fork()) == 0:
            os.dup2(stdout.fileno(), 1)
            os.dup2(stderr.fileno(), 2)
            _run(argv, directory, variables)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        stdout.seek(0), stderr.seek(0)
        return CompletedProcess(argv, code, stdout.read(), stderr.read())


def _run(argv: list[str], directory: str, variables: dict[str, str]) -> NoReturn:
    code = 0
    try:
        os.chdir(directory)
        os.environ.update(variables)
        sys.argv, sys.path[:1] = argv, [directory, *variables["PYTHONPATH"].split(":")]
        warnings.simplefilter("ignore", ResourceWarning)
        main = sys.modules["__main__"] = sys.modules["__mp_main__"] = ModuleType("__main__")
        vars(main).update(__file__=(path := os.path.abspath(argv[0])), __builtins__=builtins)
        # As the script's `import mesozoo` would.
        mesozoo._calls.script._first_directory = directory
        source = mesozoo._calls.script.read_source(path)
        exec(compile(source, path, "exec", dont_inherit=True), vars(main))
        vars(threading)["_shutdown"]()
        atexit._run_exitfuncs()
    except BaseException:
        traceback.print_exc()
        code = 1
    sys.stdout.flush()
    os._exit(code)
