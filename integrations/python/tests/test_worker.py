"""A pool and an executor with real workers, but without a cluster."""

import contextlib
import errno
import os
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import cloudpickle

import mesozoo
from mesozoo._calls.deadlocks import DeadlockDetector, find_deadlocked, find_stuck, has_room

from .no_cluster import LocalCluster, replace_cluster

cloudpickle.register_pickle_by_value(sys.modules[__name__])


def charge() -> str:
    """Blocks the first time."""
    with open("ledger", "a") as file:
        file.write("x")
    if (ledger := Path("ledger").read_text()) == "x":
        time.sleep(600)
    return ledger


class WorkerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.enterContext(replace_cluster())

    def end_lease(self, **options: Any) -> Any:
        pool = self.enterContext(mesozoo.Pool(1, **options))
        started, waiting = pool.submit(charge), pool.submit(int)
        while not Path("ledger").exists() or not Path("ledger").read_text():
            time.sleep(0.01)
        end: Any = pool._client._cluster.end  # type: ignore[attr-defined]
        pool._client._thread.loop.call_soon_threadsafe(end, "task-1", "REASON_LEASE_ENDED")
        self.assertEqual(waiting.result(), 0)
        return started

    def test_the_end_of_the_lease_fails_a_call_that_has_started(self) -> None:
        self.assertEqual(self.end_lease().exception().kind, "lost")
        self.assertEqual(Path("ledger").read_text(), "x")

    def test_requeue_repeats_it(self) -> None:
        self.assertEqual(self.end_lease(requeue=True).result(), "xx")

    def test_retries_repeat_it(self) -> None:
        self.assertEqual(self.end_lease(retries=1, retry={"delaySeconds": 0}).result(), "xx")

    def test_a_deadlock_fails_the_waiting_calls_and_ends_their_workers(self) -> None:
        async def stay_queued(cluster: Any, task_id: str, *_: object) -> None:
            cluster.records[task_id]["state"] = "TASK_QUEUED"

        self.enterContext(mock.patch.object(LocalCluster, "_run", stay_queued))
        self.enterContext(mock.patch.object(DeadlockDetector, "check", return_value=True))
        with mesozoo.Pool() as pool:
            errors: list[Any] = [future.exception() for future in pool.map(abs, [1, 2]).futures]
        self.assertEqual([error.kind for error in errors], ["deadlock"] * 2)

    def test_a_package_that_cannot_be_read_fails_each_submission(self) -> None:
        Path("kit").mkdir()
        Path("kit/__init__.py").touch()
        self.enterContext(mock.patch.object(sys, "path", [os.getcwd(), *sys.path]))
        __import__("kit")
        self.addCleanup(sys.modules.pop, "kit")
        error = OSError(errno.EIO, "Input/output error", "kit")
        with mesozoo.Pool(1) as pool:
            with mock.patch("os.scandir", side_effect=error):
                for _ in range(2):
                    self.assertRaisesRegex(OSError, "kit", lambda: pool.submit(int).result())
            self.assertEqual(pool.submit(int).result(), 0)

    def test_large_results_pass_through_the_inbox_and_leave_it_empty(self) -> None:
        sizes = [10, 200_000, 5_000_001, 0, 40_000_000, 131_072]
        with mesozoo.Pool(1) as pool:
            results = pool.map(lambda size: [bytearray(b"a") * size, size], sizes)
            self.assertTrue(list(results) == [[b"a" * size, size] for size in sizes])
            [worker] = pool._tracker._fleet.workers
            assert worker.inbox
            found = os.stat(worker.inbox.path)
            self.assertEqual((found.st_size > 40_000_000, found.st_blocks), (True, 0))

    def test_a_large_result_outlasts_its_worker(self) -> None:
        def call(size: int) -> bytes:
            return b"a" * size if size else os._exit(1)

        with mesozoo.Pool(1) as pool:
            *_, large, crashed = pool.map(call, [1, 1, 1_000_000, 0]).futures
        self.assertEqual(
            (len(large.result()), type(crashed.exception())), (10**6, mesozoo.CallError)
        )

    def test_another_script_can_load_a_result_with_a_class_of_the_first(self) -> None:
        Path("first.py").write_text("""
import dataclasses, mesozoo, tests.no_cluster
@dataclasses.dataclass
class Score:
    value: int
    def double(self): return 2 * self.value
if __name__ == "__main__":
    tests.no_cluster.replace_cluster()
    with mesozoo.Executor() as executor:
        assert executor.submit(Score, 2).result() == Score(2)
        print(executor._client._cluster.records["task-1"]["report"])""")
        second = """
import base64, json, mesozoo._calls.pickling as pickling
print(pickling.load(base64.b64decode(json.loads(input())["base64"]))[0].double())"""
        variables = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[1])}
        report = subprocess.check_output([sys.executable, "first.py"], env=variables)
        printed = subprocess.check_output(
            [sys.executable, "-c", second], env=variables, input=report
        )
        self.assertEqual(printed, b"4\n")


def create_task(cpus: float, agent: str = "") -> Any:
    return {"request": {"resources": {"cpus": cpus}}, "attempt": {"agentId": agent}}


class DeadlockTest(unittest.TestCase):
    def test_a_task_is_stuck_unless_something_below_it_runs(self) -> None:
        children = {"waits": [], "above": ["waits"], "busy": ["works", "waits"], "top": ["busy"]}
        self.assertEqual(find_stuck(children), {"waits", "above"})

    def test_room_is_that_of_one_agent(self) -> None:
        agents = [{"agentId": name, "total": {"cpus": 2, "mem": 100}} for name in "ab"]
        stuck = [create_task(1.5, "a"), *[create_task(0.1, "b")] * 13]
        self.assertTrue(has_room(create_task(0.7), agents, stuck))
        self.assertFalse(has_room(create_task(1), agents, stuck))
        self.assertFalse(has_room({"request": {"resources": {"gpus": 0}}}, agents, stuck))

    def test_a_task_whose_call_will_find_room_frees_its_own(self) -> None:
        agents = [{"agentId": "a", "total": {"cpus": 4}}]
        running = {name: create_task(1, "a") for name in ("large", "other", "works")}
        for cpus, expected in ((2, set()), (3, {"large", "other"})):
            queued = {"large": [create_task(3)], "other": [create_task(cpus)]}
            found = find_deadlocked({"large": [], "other": []}, queued, running, agents)
            self.assertEqual(found, expected)
