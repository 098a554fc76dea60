"""The executor. tests/python/ of the repository has the cases that need faults or a notebook."""

import asyncio
import concurrent.futures
import gc
import hashlib
import os
import signal
import subprocess
import sys
import threading
import time
import traceback
import unittest
import zlib
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, CancelledError, as_completed
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Any
from unittest import mock

import cloudpickle
import numpy

import mesozoo

from .calls import PACKAGE_PARENT, CommonCases, block, invert, wait_until

cloudpickle.register_pickle_by_value(sys.modules[__name__])
offset = 0


class ExecutorTest(CommonCases, unittest.TestCase):
    kind = mesozoo.Executor

    def list_states(self, array: int | None) -> list[str]:
        return [end["state"].removeprefix("TASK_") for end in self.client.results(array or 0)]

    def test_map_is_one_array(self) -> None:
        results = self.executor.map(lambda a, b: a * b, range(7), "abcdefgh", chunksize=3)
        self.assertEqual(len(results), 7)
        self.assertEqual(list(results), [at * letter for at, letter in enumerate("abcdefg")])
        self.assertEqual(self.list_states(results.number), ["FINISHED"] * 3)
        self.assertEqual(list(self.executor.map(str, [])), [])

    def test_a_call_finds_the_interpreter_with_its_defaults(self) -> None:
        def read_settings() -> tuple[object, ...]:
            return gc.isenabled(), sys.get_lazy_imports(), sys.get_lazy_imports_filter()

        self.assertEqual(self.executor.submit(read_settings).result(), (True, "normal", None))

    def test_replaces_a_process_pool(self) -> None:
        def set_offset(value: int) -> None:
            global offset
            offset = value

        Path("beside.py").write_text("def read(name):\n    return open(name).read()\n")
        Path("data").write_text("text")
        sys.path.append("")
        self.addCleanup(sys.path.pop)
        read = __import__("beside").read
        with self.create(2, initializer=set_offset, initargs=[10], max_tasks_per_child=1) as pool:
            futures = [pool.submit(lambda *, add: offset + add, add=1), pool.submit(read, "data")]
        self.assertEqual([future.result(0) for future in futures], [11, "text"])
        with self.assertRaisesRegex(RuntimeError, "after shutdown"):
            pool.submit(str)

    def test_as_completed_wait_cancel_and_asyncio(self) -> None:
        slow, fast = self.executor.submit(block, "slow"), self.executor.submit(str, 1)
        self.assertIs(next(as_completed([slow, fast])), fast)
        self.assertEqual(concurrent.futures.wait([slow, fast], None, FIRST_COMPLETED).done, {fast})
        wait_until(slow.running)
        with self.assertRaises(TimeoutError):
            slow.result(0.01)
        self.assertTrue(slow.cancel())
        self.assertEqual(concurrent.futures.wait([slow]).done, {slow})
        self.assertEqual(self.client.wait(slow.number)[0]["state"], "TASK_KILLED")
        self.assertFalse(fast.cancel())

        async def call() -> int:
            return await asyncio.wrap_future(self.executor.submit(pow, 2, 5))

        self.assertEqual(asyncio.run(call()), 32)

    def test_a_callback_can_submit(self) -> None:
        second = concurrent.futures.Future[Any]()
        first = self.executor.submit(block, "a")
        first.add_done_callback(lambda _: second.set_result(self.executor.submit(str, 2)))
        Path("go").touch()
        self.assertEqual(second.result().result(), "2")

    def test_max_workers_holds_across_submissions(self) -> None:
        executor = self.create(2)
        results = executor.map(block, "abc")
        single = executor.submit(block, "d")
        wait_until(lambda: len(os.listdir()) == 2)
        self.assertTrue(self.client.get(single.number).get("held"))
        self.assertEqual(self.client.get(results.number or 0)["request"]["array"]["atOnce"], 2)
        Path("go").touch()
        self.assertEqual([*results, single.result()], list("abcd"))

    def test_shutdown_cancels_only_what_has_not_started(self) -> None:
        executor = self.create(1)
        results, single = executor.map(block, "abc"), executor.submit(block, "d")
        first, *others = results.futures
        wait_until(first.running)
        executor.shutdown(wait=False, cancel_futures=True)
        concurrent.futures.wait([*others, single])
        self.assertTrue(all(future.cancelled() for future in [*others, single]))
        self.client.wait(*(future.task_id for future in [*others, single]))
        Path("go").touch()
        self.assertEqual(first.result(), "a")
        self.assertEqual(self.list_states(results.number), ["FINISHED", "KILLED", "KILLED"])

    def test_an_exception_has_its_traceback_and_ends_the_map(self) -> None:
        results = self.create(1).map(lambda n: block("n") if n > 1 else invert(n), [1, 0, 2, 3, 4])
        last = results.futures[-1]
        self.assertEqual(next(results), 1)
        with self.assertRaises(ZeroDivisionError) as caught:
            next(results)
        self.assertIsInstance(caught.exception.__cause__, mesozoo.RemoteTraceback)
        self.assertIn("return 1 / number", "".join(traceback.format_exception(caught.exception)))
        self.assertRaises(CancelledError, last.result)

    def test_what_cannot_be_pickled(self) -> None:
        class Awkward(Exception):
            def __init__(self, first: int, second: int) -> None:
                super().__init__(first + second)

        def throw() -> None:
            error = Awkward(1, 2)
            vars(error).update(lock=threading.Lock())
            raise error

        self.assertRaises(TypeError, self.executor.submit, str, threading.Lock())
        self.assertRaises(TypeError, self.executor.submit(lambda: threading.Lock()).result)
        self.expect_failure(self.executor.submit(throw), "result", "raised Awkward, which")
        self.expect_failure(self.executor.submit(lambda: Awkward(1, 2)), "result", "unpickled")

    def test_retries(self) -> None:
        def fail_twice() -> int:
            Path(f"attempt-{len(os.listdir())}").touch()
            return 6 // (len(list(Path().glob("attempt-*"))) // 3)

        retry: mesozoo.Retry = {"delaySeconds": 0}
        self.assertEqual(self.create(retries=2, retry=retry).submit(fail_twice).result(), 6)

    def test_resources_and_role(self) -> None:
        executor = self.create(cpus=0.5, mem="0.25G", gpus=0, role="team", timeout_seconds=600)
        request = self.client.get(executor.submit(str).number)["request"]
        self.assertEqual((request["resources"]["cpus"], request["resources"]["mem"]), (0.5, 256))
        self.assertEqual((request["queue"], request["timeoutSeconds"]), ("team", 600))
        self.assertRaisesRegex(mesozoo.MesozooError, "mem: ", self.create, mem="lots")
        self.assertRaisesRegex(mesozoo.MesozooError, "queue: ", self.create, role="a", queue="b")
        self.assertRaisesRegex(TypeError, "memory", self.create, memory=1)

    def test_calls_that_do_not_return_say_why(self) -> None:
        def talk(then: Callable[[], object]) -> None:
            print("so far\n" * 1000, "last words")
            Path("talked").touch()
            then()

        killed = self.executor.submit(talk, lambda: block("killed"))
        wait_until(Path("talked").exists)
        self.client.kill(killed.number)
        self.expect_failure(killed, "killed", "last words$")
        late = self.create(timeout_seconds=1).submit(block, "late")
        crashed = self.executor.submit(talk, lambda: os.kill(os.getpid(), signal.SIGSEGV))
        exited = self.executor.submit(talk, lambda: os._exit(0))
        greedy = self.create(mem=100).submit(talk, lambda: (b"x" * 400_000_000, block("greedy")))
        self.expect_failure(late, "time_limit", "ran out of time")
        self.expect_failure(crashed, "crashed", "SIGSEGV.*last words$")
        self.expect_failure(exited, "crashed", "without a result")
        self.expect_failure(greedy, "memory", "ran out of memory.*last words$")

    def test_another_python(self) -> None:
        self.expect_failure(self.create(python="/no/python").submit(str), "python", "/no/python")
        Path("bare").write_text(f'#!/bin/sh\nexec {sys.executable} -I -S "$@"\n')
        Path("bare").chmod(0o755)
        self.expect_failure(self.create(python="./bare").submit(str), "python", "needs cloudpickle")
        if other := os.environ.get("OTHER_PYTHON"):
            future = self.create(python=other).submit(lambda: 1)
            self.expect_failure(future, "python", r"needs Python 3\.\d+, but .* is 3\.\d+")

    def test_arguments_and_results_of_100_mb_bypass_the_quorum(self) -> None:
        data = os.urandom(1_000_000) * 100
        future = self.executor.submit(lambda data: data[::-1], data)
        self.assertEqual(hashlib.md5(future.result()[::-1]).digest(), hashlib.md5(data).digest())
        task = self.client.get(future.number)
        self.assertLess(sum(file["bytes"] for file in task["payload"]["files"]), 20_000)
        self.assertLess(len(task["attempt"]["report"]), 1000)
        self.executor.shutdown()
        self.assertEqual(os.listdir(), [])

    def test_without_a_shared_directory(self) -> None:
        executor = self.create(here=False, python=sys.executable)
        self.assertEqual(executor.submit(lambda data: data * 5, b"x" * 300_000).result()[-1], 120)
        data = os.urandom(5_000_000)
        first = executor.submit(zlib.crc32, data)
        results = executor.map(zlib.crc32, [data, data], [0, 1])
        self.assertEqual([first.result(), *results], [zlib.crc32(data, n) for n in (0, 0, 1)])
        # One upload has served all three calls.
        tasks = [self.client.get(number or 0) for number in (first.number, results.number)]
        [upload], again = [task["request"]["dependsOn"] for task in tasks]
        self.assertEqual(again, [upload])
        executor = self.create(here=False, python=sys.executable, scratch=".")
        self.assertEqual(list(executor.map(len, [bytes(10**6), b"ab"])), [10**6, 2])

    def test_a_repeated_argument_is_stored_once(self) -> None:
        def read(values: Any, name: str) -> float:
            block(name)
            return float(values[0])

        array, executor = numpy.zeros(625_000), self.create(1)
        futures = [
            *executor.map(read, [array] * 3, "abc").futures,
            executor.submit(read, array, "d"),
        ]
        sizes = {(found := path.stat()).st_ino: found.st_size for path in Path().glob("*/*")}
        self.assertLess(sum(sizes.values()), 1.1 * array.nbytes)
        Path("go").touch()
        self.assertEqual([future.result() for future in futures], [0] * 4)
        executor.shutdown()
        self.assertEqual(list(Path().glob("mesozoo-calls-*")), [])

    def test_a_large_result_that_is_lost_is_computed_again_only_on_request(self) -> None:
        def lose_first_result() -> bytes:
            import atexit

            if not Path("ran").exists():
                Path("ran").touch()
                atexit.register(os.system, 'rm "$MESOZOO_SANDBOX"/result-*')
            return bytes(100_000)

        self.expect_failure(self.executor.submit(lose_first_result), "lost", "its result is lost")
        Path("ran").unlink()
        executor = self.create(requeue=True)
        with self.assertLogs("mesozoo") as logs:
            results = executor.map(lambda _: lose_first_result(), [bytes(100_000)])
            self.assertEqual(list(results), [bytes(100_000)])
            # A third run would lack its arguments.
            self.assertEqual(list(executor.fetch(results.number or 0)), [bytes(100_000)])
        self.assertIn("running it again", logs.output[0])

    def test_a_retry_by_hand_says_that_its_large_arguments_are_gone(self) -> None:
        future = self.executor.submit(lambda _: invert(0), bytes(100_000))
        self.executor.shutdown()
        [again] = self.create().fetch(self.client.retry(future.number)).futures
        self.expect_failure(again, "arguments", "submitted anew")

    def test_a_result_leaves_the_classes_of_the_caller_alone(self) -> None:
        class Model:
            def read(self) -> int:
                return offset

        model = self.executor.submit(Model).result()
        with mock.patch.dict(globals(), offset=7):
            self.assertEqual((type(model), model.read()), (Model, 7))

    def test_a_call_can_pickle_what_the_script_defines(self) -> None:
        process, _ = self.start_program("""
import multiprocessing
def main(number): return -number
def use_pool():
    with multiprocessing.get_context("fork").Pool(2) as pool: return pool.map(main, [1, 2])
open("go", "w"); announce(); print(executor.submit(use_pool).result())""")
        self.assertEqual(process.communicate()[0], "[-1, -2]\n")

    def test_a_thread_gets_its_result_after_the_main_thread_has_ended(self) -> None:
        process, _ = self.start_program("""
import threading
def late(): threading.main_thread().join(); print(executor.submit(str, 5).result())
threading.Thread(target=late).start(); open("go", "w"); announce()""")
        self.assertEqual(process.communicate()[0], "5\n")

    def test_a_callback_can_shut_the_executor_down(self) -> None:
        executor = self.create(1)
        first, *_, last = executor.map(
            lambda name: block(name) == "a" or time.sleep(600), "abc"
        ).futures
        first.add_done_callback(lambda _: executor.shutdown(cancel_futures=True))
        Path("go").touch()
        self.assertRaises(CancelledError, last.result)

    def test_a_map_takes_the_workers_that_are_free_and_then_more(self) -> None:
        def wait_for(name: str, file: str) -> None:
            Path(name).touch()
            wait_until(Path(file).exists)

        executor = self.create(3)
        executor.submit(wait_for, "single", "first")
        results = executor.map(wait_for, "abcd", ["second"] * 4)
        wait_until(lambda: len(os.listdir()) == 3)
        self.assertEqual(self.client.get(results.number or 0)["request"]["array"]["atOnce"], 2)
        Path("first").touch()
        wait_until(Path("c").exists)
        self.assertFalse(Path("d").exists())

    def test_a_long_wait_says_why(self) -> None:
        with self.assertLogs("mesozoo") as logs:
            self.create(cpus=9999).map(str, range(3))
            wait_until(lambda: logs.output)
        self.assertRegex(logs.output[0], r"task \d+ \(str\) waits: .*more than any agent has")

    def test_a_task_that_is_killed_elsewhere_settles_all_its_futures(self) -> None:
        results = self.create(cpus=9999).map(str, range(1500))
        self.client.kill(results.number or 0)
        for future in results.futures:
            self.expect_failure(future, "killed", "")

    def test_closing_the_client_fails_the_futures_but_not_the_calls(self) -> None:
        client = mesozoo.Client()
        future = self.create(client=client).submit(block, "kept")
        client.close()
        self.assertRaisesRegex(mesozoo.MesozooError, "closed", future.result)
        Path("go").touch()
        self.assertEqual(list(self.executor.fetch(future.number)), ["kept"])

    def test_fetch_refuses_other_tasks(self) -> None:
        task = self.client.submit(name="shell", command="true")
        self.assertRaisesRegex(mesozoo.MesozooError, "not the call of", self.executor.fetch, task)
        self.assertRaisesRegex(mesozoo.MesozooError, "NO_TASK", self.executor.fetch, 999_999_999)

    def test_a_variable_that_is_no_utf8(self) -> None:
        with mock.patch.dict(os.environ, BAD="a\udcff"):
            self.assertEqual(self.executor.submit(os.getenv, "BAD").result(), "a\ufffd")

    def start_program(self, last_line: str) -> tuple[subprocess.Popen[str], list[int]]:
        program = f"""
import concurrent.futures, os, time, mesozoo
def block(item):
    while not os.path.exists("go"): time.sleep(0.05)
    return item * 20_000
executor = mesozoo.Executor(1, cpus=0.1)
results, future = executor.map(block, "abc", chunksize=2), executor.submit(block, "d")
future.add_done_callback(lambda _: open("done", "w"))
def announce(*_): print(results.number, future.number, flush=True)
{last_line}"""
        process = subprocess.Popen(
            [sys.executable, "-Bc", program],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": PACKAGE_PARENT},
        )
        self.addCleanup(process.communicate)
        assert process.stdout is not None
        # Unbuffered, so that `communicate` gets the rest.
        line = b"".join(
            takewhile(b"\n".__ne__, iter(partial(os.read, process.stdout.fileno(), 1), b""))
        )
        return process, [int(word) for word in line.split()]

    def test_ctrl_c_cancels_what_was_submitted(self) -> None:
        for wait in ("list(results)", "list(concurrent.futures.as_completed([future]))"):
            process, numbers = self.start_program(f"announce(); {wait}")
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(), -signal.SIGINT)
            self.assertEqual({end["state"] for end in self.client.wait(*numbers)}, {"TASK_KILLED"})

    def test_a_program_waits_for_its_calls_at_exit(self) -> None:
        process, _ = self.start_program("announce()")
        Path("go").touch()
        self.assertRegex(process.communicate()[1], r"^(mesozoo: waiting for .*\n)?$")
        self.assertEqual(process.wait(), 0)
        self.assertTrue(Path("done").exists())

    def test_a_program_that_has_its_results_exits_silently(self) -> None:
        # The callback still runs when the program ends.
        callback = "future.add_done_callback(lambda _: __import__('time').sleep(2))"
        process, _ = self.start_program(f"{callback}; announce(); list(results); future.result()")
        Path("go").touch()
        self.assertNotIn("at exit", process.communicate()[1])
        self.assertEqual(process.wait(), 0)

    def test_another_process_fetches_by_number(self) -> None:
        process, (array, single) = self.start_program("announce(); future.result()")
        process.kill()
        Path("go").touch()
        results = self.executor.fetch(array)
        self.assertEqual(len(results), 3)
        self.assertEqual(list(results), [letter * 20_000 for letter in "abc"])
        # `max_workers` has left this call held.
        self.assertEqual(list(self.executor.fetch(single)), ["d" * 20_000])
        self.assertEqual(list(self.executor.fetch(f"{array}_1")), ["c" * 20_000])
