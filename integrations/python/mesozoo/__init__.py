"""Runs functions and commands on a mesozoo cluster. Needs Python 3.15 or later.

`Pool` and `Executor` run functions, as in `concurrent.futures`. `Client` submits and inspects
tasks, and `connect` does the same for asyncio.

Requests and replies are dictionaries with the fields in docs/reference/subjects.md.
Times called `...AtMs` are milliseconds since 1970; memory and disk are in MiB.
"""

import sys as _sys

# A worker that imports the user's script rarely uses the client, whose import is slow.
if _sys.modules["__main__"].__name__ == "__mp_main__":
    __lazy_modules__ = [
        *("mesozoo._blocking", "mesozoo._calls.futures", "mesozoo._cluster"),
        *("mesozoo._executor.executor", "mesozoo._pool.pool"),
        *("mesozoo._types.replies", "mesozoo._types.requests"),
    ]

from . import _joblib
from ._blocking import Client
from ._calls.futures import CallFuture, Results
from ._cluster import Cluster, NewAttempt, connect
from ._errors import CallError, MesozooError, RemoteTraceback
from ._executor.executor import Executor
from ._pool.pool import Pool
from ._types.replies import ArrayCounts, End, Result, State, Task
from ._types.requests import Array, Dependency, Filter, Output, Request, Retry, Settings

__all__ = [
    "Array",
    "ArrayCounts",
    "CallError",
    "CallFuture",
    "Client",
    "Cluster",
    "Dependency",
    "End",
    "Executor",
    "Filter",
    "MesozooError",
    "NewAttempt",
    "Output",
    "Pool",
    "RemoteTraceback",
    "Request",
    "Result",
    "Results",
    "Retry",
    "Settings",
    "State",
    "Task",
    "connect",
]

# Tracebacks and pickles then show the public names.
for _error in (CallError, MesozooError, RemoteTraceback):
    _error.__module__ = __name__

_joblib.register_on_import()
