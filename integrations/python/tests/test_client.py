"""The blocking client."""

import asyncio
import contextlib
import multiprocessing
import os
import pickle
import tempfile
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import mesozoo


def submit_refused(_: object) -> None:
    with mesozoo.Client() as client:
        client.submit(name="lr=0.1", command="true")


class ClientTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(mesozoo.Client())
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_has_every_method_of_the_asynchronous_client(self) -> None:
        methods = {name for name in dir(mesozoo.Cluster) if not name.startswith("_")}
        self.assertEqual(methods - set(dir(mesozoo.Client)), set())

    def test_inside_a_running_loop(self) -> None:
        async def cell() -> bytes:
            task = self.client.submit(name="hello", command="echo hi")
            self.client.wait(task)
            return self.client.output(task)

        self.assertEqual(asyncio.run(cell()), b"hi\n")

    def test_paths_durations_times_and_none(self) -> None:
        begin = datetime(2020, 1, 1, tzinfo=UTC)
        task = self.client.submit(
            name="values",
            argv=[Path("/bin/echo"), self.directory],
            cwd=self.directory,
            env={"DATA": self.directory, "UNSET": None},
            queue=None,
            timeout_seconds=timedelta(minutes=2),
            retry={"attempts": 2, "delaySeconds": timedelta(milliseconds=1500)},
            beginAtMs=begin,
            image=None,
        )
        self.client.wait(task, timeout_seconds=timedelta(minutes=5))
        self.assertEqual(self.client.output(task).decode(), f"{self.directory}\n")
        request = self.client.get(task)["request"]
        self.assertEqual(request["env"], {"DATA": str(self.directory)})
        self.assertEqual((request["timeoutSeconds"], request["retry"]["delaySeconds"]), (120, 1.5))
        self.assertEqual(request["beginAtMs"], begin.timestamp() * 1000)

    def test_an_invalid_value_is_named(self) -> None:
        invalid: dict[str, dict[str, Any]] = {
            "env.WHEN": {"env": {"WHEN": timedelta(1)}},
            "resources.mem": {"resources": {"mem": float("nan")}},
            "timeoutSeconds": {"timeoutSeconds": 1, "timeout_seconds": 2},
        }
        for field, fields in invalid.items():
            with self.assertRaisesRegex(mesozoo.MesozooError, f"BAD_ARGUMENT: {field}: "):
                self.client.submit(name="invalid", command="true", **fields)

    def test_follow_yields_text_while_the_task_runs_and_across_attempts(self) -> None:
        command = "echo ä; until [ -e go ]; do sleep 0.1; done; echo err >&2; ! mkdir again 2>&-"
        retry: mesozoo.Retry = {"attempts": 2, "delaySeconds": 0}
        task = self.client.submit(name="talk", command=command, cwd=self.directory, retry=retry)
        pieces = self.client.follow(task)
        self.assertEqual(next(pieces), "ä\n")
        (self.directory / "go").touch()
        marked = (
            f"[{one.number}]" if isinstance(one, mesozoo.NewAttempt) else one for one in pieces
        )
        self.assertEqual("".join(marked), "err\n[2]ä\nerr\n")

    def test_follow_ends_for_a_task_that_never_starts(self) -> None:
        task = self.client.submit(name="never", command="true", held=True)
        self.client.kill(task)
        self.assertEqual(list(self.client.follow(task)), [])

    def test_artifacts_of_a_task_and_an_array(self) -> None:
        command = "mkdir -p out/deep; head -c 700000 /dev/urandom >out/deep/big; echo >p-1; echo >x"
        task = self.client.submit(name="make", command=command, artifacts=["out", "p-*"])
        files = self.client.artifacts(task, self.directory)
        self.assertEqual(files, [self.directory / "out/deep/big", self.directory / "p-1"])
        self.assertEqual(files[0].read_bytes(), self.client.read_file(task, "out/deep/big"))
        self.assertEqual(files[0].stat().st_size, 700_000)
        array = self.client.submit(
            name="parts",
            command="echo {} >0$MESOZOO_INDEX.txt",
            array={"values": ["a", "b"]},
            artifacts=["%2a.txt"],
        )
        self.client.artifacts(array, self.directory)
        self.assertEqual((self.directory / "2/02.txt").read_text(), "b\n")

    def test_long_output_comes_from_the_agent(self) -> None:
        task = self.client.submit(name="long", command="seq 500000")
        expected = "".join(f"{number}\n" for number in range(1, 500_001))
        self.assertEqual("".join(self.client.follow(task)), expected)
        cluster = self.client._cluster
        with mock.patch.object(cluster, "request", wraps=cluster.request) as request:
            self.assertEqual(self.client.output(task), expected.encode())
        reads = [call for call in request.call_args_list if call.args[0] == "task.output"]
        self.assertLess(len(reads), 10)

    def test_artifacts_of_a_failed_task(self) -> None:
        task = self.client.submit(name="broken", command="echo >a; false", artifacts=["a"])
        with self.assertRaisesRegex(mesozoo.MesozooError, "NO_FILE.*TASK_FAILED"):
            self.client.artifacts(task, self.directory)

    def test_results_of_an_array_and_of_its_retry(self) -> None:
        array = self.client.submit(
            name="steps",
            command='n=$MESOZOO_INDEX; echo $n >"$MESOZOO_SANDBOX/report"; [ $n != 10 -o -e ok ]',
            cwd=self.directory,
            array={"indices": "3,10-30:10"},
            keeps_report=True,
        )
        self.assertEqual([end["exitCode"] for end in self.client.results(array)], [0, 1, 0, 0])
        (self.directory / "ok").touch()
        results = self.client.results(self.client.retry(array))
        self.assertEqual(
            [(int(end["report"]), end["exitCode"]) for end in results],
            [(3, 0), (10, 0), (20, 0), (30, 0)],
        )

    def test_results_of_a_retry_include_the_elements_that_it_skipped(self) -> None:
        array = self.client.submit(
            name="skips", command="[ -e repaired ]", cwd=self.directory, array={"indices": "1-3"}
        )
        self.client.wait(array)
        (self.directory / "repaired").touch()
        self.client.wait(self.client.retry(f"{array}_2"))
        results = self.client.results(self.client.retry(array))
        self.assertEqual([end["exitCode"] for end in results], [0, 0, 0])

    def test_a_wait_says_why(self) -> None:
        task = self.client.submit(name="huge", command="true", resources={"cpus": 9999})
        self.addCleanup(self.client.kill, task)
        with self.assertRaisesRegex(TimeoutError, r"\(huge\) waits: .*more than any agent has"):
            self.client.wait(task, timeout_seconds=0.5)

    def test_here_passes_the_umask_and_leaves_no_marker(self) -> None:
        self.addCleanup(os.umask, os.umask(0o027))
        with contextlib.chdir(self.directory):
            task = self.client.submit(name="umask", command="umask", here=True)
        self.assertEqual("".join(self.client.follow(task)), "0027\n")
        self.assertEqual(os.listdir(self.directory), [])

    def test_errors_survive_pickling_and_leave_a_pool(self) -> None:
        error = mesozoo.MesozooError("TIMEOUT", "no reply", False)
        error.idempotency_key = "key"
        for original in (error, mesozoo.CallError("memory", "a-1", "too much", "output")):
            copy = pickle.loads(pickle.dumps(original))
            self.assertEqual((str(copy), vars(copy)), (str(original), vars(original)))
        with multiprocessing.get_context("spawn").Pool(1) as pool:
            with self.assertRaisesRegex(mesozoo.MesozooError, 'BAD_REQUEST: the field "name"'):
                pool.map(submit_refused, [1])

    def test_a_closed_client_says_so(self) -> None:
        self.client.close()
        with self.assertRaisesRegex(mesozoo.MesozooError, "has been closed"):
            self.client.position()
