"""Runs the loads of pool.ts on two workers of one system, and prints their costs as JSON.

Usage: pool_loads.py SYSTEM SCALE LOADS ROOT_PID [POOL_OPTIONS]. `SCALE` multiplies the counts of
calls. The cpu time is that of ROOT_PID and its descendants: client, workers and cluster.
"""

import concurrent.futures
import contextlib
import importlib
import json
import resource
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

import numpy
import psutil

WORKERS = 2
DASK_BATCH_CALLS = 1000


def identity(value: Any) -> Any:
    return value


def sort_numbers(seed: int) -> int:
    """Takes about 10 ms."""
    return len(numpy.sort(numpy.random.default_rng(seed).random(700_000)))


def add_up(array: Any, _: int) -> float:
    return float(array.sum())


def hold_the_gil(count: int) -> int:
    return sum(range(count))


def warm_up(seed: int) -> None:
    sort_numbers(seed)
    time.sleep(1)


def apply_to_all(function: Callable[..., Any], batch: list[tuple[Any, ...]]) -> list[Any]:
    return [function(*args) for args in batch]


class System:
    """An executor with default settings."""

    def __init__(self, name: str, options: dict[str, Any]) -> None:
        self.name = name
        if name == "mesozoo":
            self.executor = sys.modules["mesozoo"].Pool(WORKERS, **options)
        elif name == "process pool":
            self.executor = concurrent.futures.ProcessPoolExecutor(WORKERS)
        else:
            create = sys.modules["distributed"].Client
            self.executor = create(n_workers=WORKERS, threads_per_worker=1, dashboard_address=None)

    def submit(self, function: Callable[..., Any], *args: Any) -> Any:
        # Dask would take the result of an earlier call with equal arguments.
        options = {"pure": False} if "Dask" in self.name else {}
        return self.executor.submit(function, *args, **options)

    def gather(self, futures: list[Any]) -> list[Any]:
        if "Dask" in self.name:
            return list(self.executor.gather(futures))
        return [future.result() for future in futures]

    def map(self, function: Callable[..., Any], *iterables: Iterable[Any]) -> list[Any]:
        if self.name == "Dask":
            return self.gather(self.executor.map(function, *iterables, pure=False))
        if self.name == "Dask, batched":
            # `batch_size` only divides the submission. dask.bag forms partitions like these.
            calls = list(zip(*iterables, strict=True))
            size = min(DASK_BATCH_CALLS, max(1, len(calls) // (4 * WORKERS)))
            batches = [calls[at : at + size] for at in range(0, len(calls), size)]
            futures = [self.submit(apply_to_all, function, batch) for batch in batches]
            return [value for values in self.gather(futures) for value in values]
        return list(self.executor.map(function, *iterables))

    def scatter(self, value: Any) -> Any:
        return self.executor.scatter(value, hash=False) if "Dask" in self.name else value


def list_loads(system: System, scale: float, has_array: bool) -> dict[str, Callable[[], None]]:
    def scaled(count: int) -> int:
        return max(2, round(count * scale))

    # Only on demand, because it would count in the client's memory.
    array = numpy.ones(scaled(12_500_000) if has_array else 0)

    def map_noops(count: int) -> None:
        assert system.map(identity, range(count)) == list(range(count))

    def submits() -> None:
        numbers = list(range(scaled(2000)))
        assert system.gather([system.submit(identity, one) for one in numbers]) == numbers

    def round_trips() -> None:
        for number in range(200):
            assert system.submit(identity, number).result() == number

    def numpy_calls() -> None:
        assert set(system.map(sort_numbers, range(scaled(200)))) == {700_000}

    def shared() -> None:
        assert system.map(add_up, [system.scatter(array)] * 50, range(50)) == [len(array)] * 50

    def skewed() -> None:
        system.map(time.sleep, [0] * scaled(1000) + [0.2] * scaled(20) + [0] * scaled(1000))

    def large_results() -> None:
        values = system.map(numpy.ones, [1_250_000] * scaled(20))
        assert all(value.nbytes == 10_000_000 for value in values)

    def gil() -> None:
        count = scaled(100_000_000)
        assert system.map(hold_the_gil, [count] * 4) == [count * (count - 1) // 2] * 4

    return {
        "map": lambda: map_noops(scaled(2000)),
        "submits": submits,
        "trips": round_trips,
        "numpy": numpy_calls,
        "shared": shared,
        "skewed": skewed,
        "results": large_results,
        "gil": gil,
        "many": lambda: map_noops(scaled(100_000)),
    }


def read_cpu_seconds(root: psutil.Process) -> float:
    seconds = 0.0
    for process in [root, *root.children(recursive=True)]:
        with contextlib.suppress(psutil.Error):
            seconds += sum(process.cpu_times()[:4])
    return seconds


def main() -> None:
    name, scale, chosen, root_pid, *options = sys.argv[1:]
    root = psutil.Process(int(root_pid))
    costs: dict[str, dict[str, float]] = {}
    system: Any = None

    def measure(load: str, run: Callable[[], object]) -> None:
        cpu, started = read_cpu_seconds(root), time.perf_counter()
        run()
        seconds = time.perf_counter() - started
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
        costs[load] = {"wall": seconds, "cpu": read_cpu_seconds(root) - cpu, "peakMiB": peak}

    def start() -> None:
        nonlocal system
        system = System(name, json.loads(options[0]) if options else {})
        assert system.submit(identity, 1).result() == 1

    if name != "process pool":
        importlib.import_module("mesozoo" if name == "mesozoo" else "distributed")
    measure("first", start)
    # Both workers run, and have imported NumPy.
    system.map(warm_up, range(WORKERS))
    for load, run in list_loads(system, float(scale), "shared" in chosen).items():
        if load in chosen.split(","):
            measure(load, run)
    print(json.dumps(costs))
    system.executor.shutdown()


if __name__ == "__main__":
    main()
