"""The pool. tests/hosts/lab/python/ of the repository has the cases that need faults of hosts."""

import asyncio
import concurrent.futures
import gc
import itertools
import os
import signal
import subprocess
import sys
import threading
import time
import unittest
import weakref
from concurrent.futures import BrokenExecutor
from pathlib import Path
from typing import Any

import cloudpickle
import numpy

import mesozoo

from .calls import CommonCases, block, invert, wait_until

cloudpickle.register_pickle_by_value(sys.modules[__name__])


def append(text: str) -> None:
    with open("log", "a") as file:
        file.write(text)


def get_worker(*_: object) -> str:
    return os.environ["MESOZOO_TASK_NUMBER"]


def wait_for_start(name: str) -> None:
    wait_until(Path(f"started-{name}").exists)


class PoolTest(CommonCases, unittest.TestCase):
    kind = mesozoo.Pool

    def test_workers_are_tasks_that_initialize_once_and_end_with_the_pool(self) -> None:
        with self.create(2, initializer=append, initargs=["x"], role="team") as pool:
            blocked = pool.map(lambda name: block(name) and get_worker(), "ab")
            wait_for_start("a"), wait_for_start("b")
            Path("go").touch()
            workers = set(blocked)
            self.assertEqual(list(pool.map(abs, range(-3000, 0))), list(range(3000, 0, -1)))
            self.assertLessEqual(set(pool.map(get_worker, range(100))), workers)
        self.assertEqual(Path("log").read_text(), "xx")
        for task in map(self.client.get, workers):
            self.assertEqual((task["state"], task["request"]["queue"]), ("TASK_FINISHED", "team"))
            self.assertGreater(task["attempt"]["used"]["cpuSeconds"], 0)
        self.assertRaisesRegex(RuntimeError, "after shutdown", pool.submit, str)

    def test_an_idle_worker_ends_and_another_starts(self) -> None:
        pool = self.create(idle_seconds=0)
        first = pool.submit(get_worker).result()
        self.assertEqual(self.client.wait(first)[0]["state"], "TASK_FINISHED")
        self.assertNotEqual(pool.submit(get_worker).result(), first)

    def test_a_call_that_ends_its_process_fails_alone_and_nothing_runs_twice(self) -> None:
        def call(number: int) -> int:
            append(f"{number} ")
            return os.abort() if number == 30 else number

        futures = self.create(1).map(call, range(100)).futures
        self.expect_failure(futures.pop(30), "crashed", "SIGABRT")
        self.assertEqual([one.result() for one in futures], [n for n in range(100) if n != 30])
        self.assertEqual(sorted(map(int, Path("log").read_text().split())), list(range(100)))

    def test_retries(self) -> None:
        def call() -> int:
            append("x")
            count = len(Path("log").read_text())
            return os._exit(0) if count == 1 else 6 // (count // 3)

        self.assertEqual(self.create(retries=2, retry={"delaySeconds": 0}).submit(call).result(), 6)
        self.assertRaisesRegex(mesozoo.MesozooError, "retry.attempts", self.create, retries=-1)

    def test_a_worker_returns_the_calls_behind_a_slow_one(self) -> None:
        def call(number: int) -> None:
            if number == 50:
                block("slow")

        futures = self.create(2).map(call, range(200)).futures
        slow = futures.pop(50)
        concurrent.futures.wait(futures)
        self.assertTrue(slow.running())

    def test_cancellation_and_time_limits_stop_only_their_call(self) -> None:
        def hold_the_gil() -> None:
            Path("started-gil").touch()
            sum(itertools.repeat(1))

        pool = self.create(1)
        running, waiting, last = (
            pool.submit(hold_the_gil),
            pool.submit(append, "x"),
            pool.submit(str),
        )
        wait_for_start("gil")
        self.assertTrue(waiting.cancel() and running.cancel())
        self.assertEqual((last.result(), Path("log").exists()), ("", False))
        limited = self.create(1, timeout_seconds=2)
        late, after = limited.submit(hold_the_gil), limited.submit(str, 1)
        self.expect_failure(late, "time_limit", "ran out of time")
        self.assertEqual(after.result(), "1")

    def test_shutdown_and_a_dropped_map_cancel_only_what_has_not_started(self) -> None:
        pool = self.create(1)
        results = pool.map(lambda n: block("n") if n > 1 else invert(n), [0, 2, 3])
        last = results.futures[-1]
        self.assertRaises(ZeroDivisionError, next, results)
        self.assertRaises(concurrent.futures.CancelledError, last.result)
        pool = self.create(1)
        first, second = pool.map(block, "ab").futures
        wait_for_start("a")
        pool.shutdown(wait=False, cancel_futures=True)
        self.assertRaises(concurrent.futures.CancelledError, second.result)
        Path("go").touch()
        self.assertEqual(first.result(), "a")

    def test_shutdown_does_not_wait_for_a_worker_that_cannot_start(self) -> None:
        pool = self.create(cpus=9999)
        futures = pool.map(str, "ab").futures
        pool.shutdown(cancel_futures=True)
        self.assertTrue(all(future.cancelled() for future in futures))

    def test_a_call_that_the_cluster_interrupts_runs_again_unless_it_must_not(self) -> None:
        def call(name: str) -> str:
            append(name)
            return block(name)

        again, once = self.executor.submit(call, "a"), self.create(requeue=False).submit(call, "b")
        wait_for_start("a"), wait_for_start("b")
        [agent] = self.client.request("cluster.agents", {})["agents"]
        self.client.request("cluster.drain", {"agentId": agent["agentId"], "withinSeconds": 0})
        try:
            self.assertIsInstance(once.exception(), mesozoo.CallError)
            wait_until(lambda: not again.running())
        finally:
            self.client.request("cluster.undrain", {"agentId": agent["agentId"]})
        Path("go").touch()
        self.assertEqual((again.result(), sorted(Path("log").read_text())), ("a", ["a", "a", "b"]))

    def test_a_lost_connection_repeats_nothing(self) -> None:
        pool = self.create(1)
        future = pool.submit(lambda: append("x") or block("a") * 3_000_000)
        wait_for_start("a")
        [worker] = pool._tracker._fleet.workers
        pool._client._thread.loop.call_soon_threadsafe(worker._attachment._lose)
        Path("go").touch()
        self.assertEqual((len(future.result()), Path("log").read_text()), (3_000_000, "x"))

    def test_another_role_gets_its_turn_during_a_map(self) -> None:
        cpus = self.executor._max_workers / 10
        results = self.create(cpus=cpus / 2).map(time.sleep, [0.05] * 100_000)
        next(results)
        other = self.client.submit(
            name="other", command="true", queue="b", resources={"cpus": cpus}
        )
        self.client.wait(other)
        # The pool goes on afterwards.
        [one for one in results.futures if not one.done()][5].result()

    def test_a_large_value_travels_once_to_a_worker_which_drops_it_later(self) -> None:
        def list_blobs(*_: object) -> list[int]:
            sizes = [path.stat().st_size for path in Path(os.environ["TMPDIR"]).glob("*/*")]
            return [size for size in sizes if size >= 1_000_000]

        pool, array = self.create(1, here=False, python=sys.executable), numpy.ones(1_000_000)
        futures = [pool.submit(list_blobs, {"nested": array}, number) for number in range(5)]
        self.assertEqual([future.result() for future in futures], [[8_000_000]] * 5)
        pool._tracker.recent.clear()
        wait_until(lambda: pool.submit(list_blobs).result() == [])

    def test_the_workers_of_this_host_read_a_huge_value_from_its_memory(self) -> None:
        def inspect(array: Any) -> tuple[float, list[bool]]:
            array += 1
            paths = Path(os.environ["TMPDIR"]).glob("*/*")
            return array.sum(), [one.is_symlink() for one in paths if one.stat().st_size > 10**7]

        results = self.create(1).map(inspect, [numpy.zeros(2_000_000)] * 2)
        self.assertEqual(list(results), [(2_000_000, [True])] * 2)

    def test_a_call_never_sees_what_an_earlier_one_has_done_to_a_large_argument(self) -> None:
        def call(array: Any, action: str) -> float:
            seen, kept = array.sum(), vars(sys).setdefault("kept", [])
            if action == "write":
                array[200_000] = 1
            elif action == "keep":
                kept.append(array[1:])
            elif action == "write to the kept one":
                kept[0][0] = 1
            return float(seen + (action != "write") * array.sum())

        actions = ["read", "read", "write", "read", "keep", "write to the kept one", "read"]
        for array in (numpy.zeros(300_000), numpy.zeros(2_000_000)):
            self.assertEqual(list(self.create(1).map(call, [array] * 7, actions)), [0] * 7)

    def test_failures_before_a_call_runs(self) -> None:
        self.assertRaises(TypeError, self.executor.submit(str, threading.Lock()).result)
        self.expect_failure(self.create(python="/no/python").submit(str), "python", "/no/python")
        self.assertRaisesRegex(
            mesozoo.MesozooError, "cpus", self.create(cpus=-1).submit(str).result
        )
        pool = self.create(initializer=invert, initargs=[0])
        error = pool.submit(str).exception()
        self.assertIsInstance(error, BrokenExecutor)
        self.assertIsInstance(error.__cause__, ZeroDivisionError)
        self.assertRaises(BrokenExecutor, pool.submit, str)

    def test_max_tasks_per_child_and_buffersize(self) -> None:
        pool = self.create(1, max_tasks_per_child=3)
        pids = list(pool.map(lambda _: os.getpid(), range(9)))
        self.assertEqual([len(list(group)) for _, group in itertools.groupby(pids)], [3, 3, 3])
        endless = pool.map(str, itertools.count(), buffersize=2)
        self.assertEqual(list(itertools.islice(endless, 3)), ["0", "1", "2"])

    def test_keeps_neither_arguments_nor_results(self) -> None:
        for value in self.executor.map(numpy.ones, [1, 1]):
            reference = weakref.ref(value)
            del value
            wait_until(lambda: gc.collect() is None or reference() is None)  # noqa: B023

    def test_submit_does_not_wait_for_the_cluster(self) -> None:
        async def call() -> int:
            resumed = threading.Event()
            self.executor._client._thread.loop.call_soon_threadsafe(resumed.wait)
            future = asyncio.get_running_loop().run_in_executor(self.executor, pow, 2, 5)
            resumed.set()
            return int(await future)

        self.assertEqual(asyncio.run(call()), 32)

    def test_closing_the_client_fails_the_futures(self) -> None:
        client = mesozoo.Client()
        future = self.create(client=client).submit(block, "a")
        wait_for_start("a")
        client.close()
        self.assertRaisesRegex(mesozoo.MesozooError, "closed", future.result)
        for task in self.client.tasks(name="block", states=["TASK_RUNNING"]):
            self.client.kill(task["taskId"])

    def test_joblib(self) -> None:
        import joblib

        with joblib.parallel_config(backend="mesozoo", cpus=0.1, n_jobs=2):
            workers = joblib.Parallel()(joblib.delayed(get_worker)() for _ in range(20))
            with self.assertRaises(ZeroDivisionError):
                joblib.Parallel()(joblib.delayed(invert)(number) for number in range(20))
        self.assertEqual(self.client.get(workers[0])["name"], "joblib")

    def start_program(self, last_line: str) -> tuple[subprocess.Popen[str], str]:
        program = f"""
import os, time, mesozoo
pool = mesozoo.Pool(1, cpus=0.1)
print(pool.submit(os.getenv, "MESOZOO_TASK_NUMBER").result(), flush=True)
{last_line}"""
        pipes: Any = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        process = self.enterContext(subprocess.Popen([sys.executable, "-Bc", program], **pipes))
        return process, process.stdout.readline().strip()

    def test_a_caller_that_holds_the_gil_or_is_stopped_keeps_its_workers(self) -> None:
        program = """
def charge():
    open(name, "a").write("x")
    while not os.path.exists("go"): time.sleep(0.05)
    return open(name).read()
name = str(os.getpid())
future = pool.submit(charge)
while not os.path.exists(name): time.sleep(0.05)
{}
open("go", "w"); print(future.result())"""
        # Longer than the lease. `PyDLL` does not release the GIL.
        stopped, _ = self.start_program(program.format("os.kill(os.getpid(), 19)"))
        busy, _ = self.start_program(program.format("__import__('ctypes').PyDLL(None).sleep(26)"))
        self.assertEqual(busy.communicate()[0], "x\n")
        stopped.send_signal(signal.SIGCONT)
        self.assertEqual(stopped.communicate()[0], "x\n")

    def test_a_call_after_the_last_exit_handler_is_refused(self) -> None:
        program = """
import atexit
atexit.register(lambda: pool.submit(str))
import mesozoo
pool = mesozoo.Pool()"""
        ended = subprocess.run([sys.executable, "-Bc", program], capture_output=True, text=True)
        self.assertIn("RuntimeError: cannot schedule new futures after", ended.stderr)

    def test_workers_end_with_their_program(self) -> None:
        sleep = "pool.submit(time.sleep, 600).result()"
        killed, orphan = self.start_program(sleep)
        killed.kill()
        interrupted, second = self.start_program(sleep)
        interrupted.send_signal(signal.SIGINT)
        self.assertEqual(interrupted.wait(), -signal.SIGINT)
        ended, third = self.start_program("pool.submit(lambda: open('log', 'w').write('x'))")
        self.assertEqual((ended.wait(), Path("log").read_text()), (0, "x"))
        states = [end.get("reason") or end["state"] for end in self.client.wait(orphan, third)]
        self.assertEqual(states, ["REASON_LEASE_ENDED", "TASK_FINISHED"])
        self.client.wait(second)
