"""The backend `mesozoo` of joblib, whose parameters are the options of `Pool`."""

import itertools
import sys
from collections.abc import Callable, Sequence
from functools import cache
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

_loops = itertools.count()


def register_on_import() -> None:
    """joblib has no entry points, and importing it here would delay every program."""
    if "joblib" in sys.modules:
        _register(sys.modules["joblib"])
    else:
        sys.meta_path.insert(0, _ImportHook())


class _ImportHook:
    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        if name != "joblib" or not (spec := PathFinder.find_spec(name, path)):
            return None
        loader: Any = spec.loader
        execute = loader.exec_module

        def execute_and_register(module: ModuleType) -> None:
            execute(module)
            # The loader of a zip file serves other modules too.
            del loader.exec_module
            _register(module)

        loader.exec_module = execute_and_register
        return spec


def _register(joblib: Any) -> None:
    # A module of the user's may have the same name.
    if register := getattr(joblib, "register_parallel_backend", None):
        register("mesozoo", lambda **options: _create_backend_class()(**options))


@cache
def _create_backend_class() -> Any:
    from concurrent.futures import Future

    from joblib.parallel import ParallelBackendBase

    from ._pool.pool import Pool

    class LoopPool(Pool):
        # As joblib's default backend does, which also does not import the script.
        _shares_files = True

    base: Any = ParallelBackendBase

    class Backend(base):  # type: ignore[misc]
        """Keeps its pool from one parallel loop to the next. The pool forms the batches."""

        default_n_jobs = -1
        supports_retrieve_callback = True

        def __init__(self, nesting_level: int | None = None, **options: Any) -> None:
            super().__init__(nesting_level=nesting_level)
            self._options = options
            # By `n_jobs`, or None for the whole cluster.
            self._pools: dict[int | None, Pool] = {}
            self._pool = self._get_pool(None)
            self._futures: set[Future[Any]] = set()

        def effective_n_jobs(self, n_jobs: int | None) -> int:
            if n_jobs == 0:
                raise ValueError("n_jobs == 0 in Parallel has no meaning")
            if n_jobs is None or n_jobs < 0:
                # With one job, joblib would run the calls in this process.
                return max(2, self._get_pool(None)._max_workers + 1 + (n_jobs or -1))
            return n_jobs

        def configure(self, n_jobs: int | None = -1, parallel: Any = None, **_: object) -> int:
            self.parallel = parallel
            count = self.effective_n_jobs(n_jobs)
            self._pool = self._get_pool(None if n_jobs in (None, -1) else count)
            return count

        def start_call(self) -> None:
            # A loop begins with the script's variables, whatever earlier calls have assigned.
            self._pool._states.loop = next(_loops)

        def submit(self, func: Callable[[], object], callback: Any = None) -> Future[Any]:
            future = self._pool.submit(func)
            self._futures.add(future)
            future.add_done_callback(self._futures.discard)
            if callback:
                future.add_done_callback(callback)
            return future

        # Its name before joblib 1.5.
        apply_async = submit

        def retrieve_result_callback(self, future: Future[Any]) -> Any:
            return future.result()

        def abort_everything(self, ensure_ready: bool = True) -> None:
            for future in list(self._futures):
                future.cancel()

        def _get_pool(self, count: int | None) -> Pool:
            if count not in self._pools:
                defaults: dict[str, Any] = {
                    "name": "joblib",
                    "max_workers": count,
                    "import_script": False,
                }
                self._pools[count] = LoopPool(**(defaults | self._options))
            return self._pools[count]

    return Backend
