"""What the scripts of the table import. The variable KIND selects the pool."""

import os
import sys
from collections.abc import Callable, Iterable
from typing import Any

KIND = os.environ["KIND"]
# A script without a guard needs a process pool that forks.
_START_METHOD = os.environ.get("START_METHOD") or None


def _import_mesozoo() -> Any:
    import mesozoo

    if os.environ.get("NO_CLUSTER"):
        __import__("tests.no_cluster").no_cluster.replace_cluster()
    return mesozoo


def create(workers: int = 1, **options: Any) -> Any:
    if KIND != "oracle":
        return getattr(_import_mesozoo(), KIND)(workers, cpus=0.1, **options)
    import concurrent.futures
    import multiprocessing

    context = multiprocessing.get_context(_START_METHOD)
    return concurrent.futures.ProcessPoolExecutor(workers, context, **options)


def use_backend() -> Any:
    import joblib

    if KIND == "oracle":
        return joblib.parallel_config(n_jobs=2)
    _import_mesozoo()
    return joblib.parallel_config(backend="mesozoo", n_jobs=2, cpus=0.1)


def run(function: Callable[..., object], *items: Iterable[Any], **options: Any) -> list[Any]:
    """Returns the values of a map, or of one call without arguments."""
    with create(**options) as pool:
        return list(pool.map(function, *items)) if items else [pool.submit(function).result()]


def show(function: Callable[..., object], *items: Iterable[Any], **options: Any) -> None:
    """Prints those values, or the error."""
    try:
        print(*run(function, *items, **options))
    except Exception as error:
        print(f"{type(error).__name__}: {error}")
        __import__("traceback").print_exc(file=sys.stderr)


# A script's own `import mesozoo` comes first, before it can change its directory.
if KIND != "oracle" and sys.modules["__main__"].__name__ == "__main__":
    import mesozoo  # noqa: F401
