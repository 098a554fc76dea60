"""Checks the interpreter, prepares the process, and runs an executor's call or a pool's worker.

The syntax is that of Python 3.6, so that an old interpreter gets as far as saying that it is the
wrong one.
"""

import gc
import json
import os
import sys

from .report import refuse

# By default, these libraries start a thread or process for each core of the host.
_THREAD_VARIABLES = (
    "OMP_NUM_THREADS",
    "OPENBLAS_NUM_THREADS",
    "MKL_NUM_THREADS",
    "BLIS_NUM_THREADS",
    "NUMBA_NUM_THREADS",
    "NUMEXPR_NUM_THREADS",
    "POLARS_MAX_THREADS",
    "RAYON_NUM_THREADS",
    "LOKY_MAX_CPU_COUNT",
)
# Lists those that we have set, so that a call's own calls do not take them for the user's.
_DEFAULTS_VARIABLE = "PYTHON_MESOZOO_THREAD_DEFAULTS"


def main() -> int:
    # The function may change the directory and the environment.
    sandbox = os.environ["MESOZOO_SANDBOX"]
    with open(os.path.join(sandbox, "call.json")) as file:
        settings = json.load(file)
    here = f"{sys.executable} on {os.uname().nodename}"
    version = "{}.{}".format(*sys.version_info)
    if version != settings["python"]:
        # A function is pickled as bytecode, which crashes another minor release.
        problem = f"needs Python {settings['python']}, but {here} is {version}"
        return refuse(sandbox, f"{problem}; name the right one with python=...")
    # The submitter's packages are found as they are there. They must not hide those of an
    # interpreter that it has named.
    sys.path[:1] = settings["path"] or [os.getcwd()]
    try:
        _import_cloudpickle()
    except ImportError:
        return refuse(sandbox, f"needs cloudpickle, but {here} lacks it; install it there")
    _limit_threads(settings["threads"])
    # The submitter's definitions get a module of their own.
    sys.modules["__main__"] = type(sys)("__main__")
    if settings["isWorker"]:
        from .supervisor import Supervisor

        return Supervisor(sandbox, settings).serve()
    from .task import run_task

    return run_task(sandbox, settings)


def _import_cloudpickle() -> None:
    """A plain import would take about half of a short call's time."""
    mode, own_filter = sys.get_lazy_imports(), sys.get_lazy_imports_filter()
    # cloudpickle needs `uuid` only to pickle a class, and `traceback` only through `logging`.
    sys.set_lazy_imports_filter(lambda _importer, name, _names: name in ("traceback", "uuid"))
    sys.set_lazy_imports("all")
    gc.disable()
    try:
        __import__("cloudpickle")
    finally:
        sys.set_lazy_imports(mode)
        sys.set_lazy_imports_filter(own_filter)
        # The modules stay until the end, so no collection needs to visit them.
        gc.freeze()
        gc.enable()


def _limit_threads(count: "int | None") -> None:
    for name, value in json.loads(os.environ.pop(_DEFAULTS_VARIABLE, "{}")).items():
        if os.environ.get(name) == value:
            del os.environ[name]
    if count is None:
        return
    # Most of these libraries fall back on OpenMP's variable, so a value there is meant for all.
    written = os.environ.get("OMP_NUM_THREADS", "").partition(",")[0]
    value = written if written.isdecimal() and int(written) > 0 else str(count)
    defaults = {name: value for name in _THREAD_VARIABLES if name not in os.environ}
    os.environ.update(defaults, **{_DEFAULTS_VARIABLE: json.dumps(defaults)})
