"""The asynchronous client."""

import asyncio
import contextlib
import gc
import json
import os
import tempfile
import unittest
from itertools import chain, repeat
from pathlib import Path
from typing import Any
from unittest import mock

from nats.errors import ConnectionClosedError
from nats.errors import TimeoutError as NatsTimeoutError

import mesozoo


class ClusterTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.cluster = await self.enterAsyncContext(mesozoo.connect())

    async def test_long_binary_output_and_retry(self) -> None:
        command = r"yes ä | head -n 50000; printf '\377'; exit 3"
        first = await self.cluster.submit(name="bytes", command=command)
        await self.cluster.wait(first)
        second = await self.cluster.retry(first)
        ends = await self.cluster.wait(first, second)
        self.assertEqual([end["exitCode"] for end in ends], [3, 3])
        self.assertEqual(await self.cluster.output(second), "ä\n".encode() * 50000 + b"\xff")

    async def test_a_nats_account_that_imports_only_tasks_can_submit(self) -> None:
        request = self.cluster.request
        asked = []

        async def only_tasks(name: str, *args: Any, **options: Any) -> Any:
            asked.append(name)
            if not name.startswith("task."):
                raise mesozoo.MesozooError("UNAVAILABLE", "no responders")
            return await request(name, *args, **options)

        with mock.patch.object(self.cluster, "request", only_tasks):
            task = await self.cluster.submit(name="imported", command="true", here=True)
        self.assertIn("task.account", asked)
        [end] = await self.cluster.wait(task)
        self.assertEqual(end["state"], "TASK_FINISHED")

    async def test_output_with_a_gap_raises(self) -> None:
        task = await self.cluster.submit(name="gap", command="true")
        await self.cluster.wait(task)
        request = self.cluster.request

        async def drop_start(name: str, *args: Any, **options: Any) -> Any:
            if name == "task.output":
                return {"data": "end", "offset": 70, "size": 73}
            return await request(name, *args, **options)

        with mock.patch.object(self.cluster, "request", drop_start):
            with self.assertRaisesRegex(mesozoo.MesozooError, "NO_OUTPUT: 70 bytes"):
                await self.cluster.output(task)
            texts = self.cluster.follow(task, "stdout")
            self.assertEqual(await anext(texts), "end")
            with self.assertRaisesRegex(mesozoo.MesozooError, "NO_OUTPUT: 70 bytes"):
                await anext(texts)

    async def test_output_stays_with_its_attempt_when_the_task_starts_again(self) -> None:
        command = "seq -f $MESOZOO_ATTEMPT_ID-%.0f 100000; false"
        retry: mesozoo.Retry = {"attempts": 2, "delaySeconds": 0}
        task = await self.cluster.submit(name="twice", command=command, retry=retry)
        await self.cluster.wait(task)
        ended = await self.cluster.get(task)
        with mock.patch.object(self.cluster, "get", return_value={**ended, "attempts": 1}):
            lines = (await self.cluster.output(task)).decode().split()
        first = ended["earlierAttempts"][0]["attemptId"]
        self.assertEqual(lines, [f"{first}-{number}" for number in range(1, 100_001)])

    async def test_a_damaged_range_of_long_output_raises(self) -> None:
        task = await self.cluster.submit(name="long", command="seq 500000")
        await self.cluster.wait(task)
        damaged = {"data": b"1\n", "crc32": 0}
        with (
            mock.patch.object(self.cluster, "_request_binary", return_value=damaged),
            self.assertRaisesRegex(mesozoo.MesozooError, "stdout was damaged in transit"),
        ):
            await self.cluster.output(task)

    async def test_events(self) -> None:
        position = await self.cluster.position()
        task = await self.cluster.submit(name="order", command="exit 3")
        ends = self.cluster.events(after=position)
        end = await anext(each async for each in ends if each["taskId"] == task)
        self.assertEqual(end["exitCode"], 3)
        with self.assertRaisesRegex(mesozoo.MesozooError, "POSITION_INVALID"):
            await anext(self.cluster.events(after=f"{position}0"))

    async def test_here(self) -> None:
        os.environ["WHO"] = "ann"
        with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
            task = await self.cluster.submit(here=True, name="here", command="echo $WHO >who")
            await self.cluster.wait(task)
            self.assertEqual(os.listdir(), ["who"])
            self.assertEqual(Path("who").read_text(), "ann\n")

    async def test_reports_beyond_one_reply_with_labels_and_a_trace(self) -> None:
        parent = f"00-{'a' * 32}-{'b' * 16}-01"
        array = await self.cluster.submit(
            name="orders",
            command="yes $TRACEPARENT | head -n 500 >report; exit 65",
            array={"indices": "1-12"},
            keepsReport=True,
            labels={"shop": "north"},
            retry={"attempts": 3, "backoffFactor": 2, "nonRetryableExitCodes": [65]},
            trace={"traceparent": parent},
        )
        for end in await self.cluster.wait(*(f"{array}_{index}" for index in range(1, 13))):
            self.assertEqual(end["report"], f"{parent}\n" * 500)
            self.assertEqual((end["labels"], end["attempts"]), ({"shop": "north"}, 1))

    async def test_secrets(self) -> None:
        task = await self.cluster.submit(name="key", command="echo $KEY", secrets={"KEY": "hush"})
        await self.cluster.wait(task)
        self.assertEqual(await self.cluster.output(task), b"hush\n")

    async def test_an_array_that_does_not_fit(self) -> None:
        task = await self.cluster.submit(
            name="huge", command="true", resources={"cpus": 9999}, array={"indices": "1-120"}
        )
        self.assertEqual(len([each async for each in self.cluster.tasks(array=task)]), 120)
        await self.cluster.hold(task)
        self.assertIn("held", await self.cluster.explain(f"{task}_1"))
        await self.cluster.release(task)
        with self.assertRaises(TimeoutError):
            await self.cluster.wait(task, timeout_seconds=0.1)
        await self.cluster.kill(task)
        await self.cluster.kill(task)
        self.assertEqual((await self.cluster.get(task))["state"], "TASK_KILLED")

    async def test_lease(self) -> None:
        holder = await self.cluster.submit(name="holder", command="true", held=True)
        task = await self.cluster.submit(name="tied", command="sleep 99", lease={"taskId": holder})
        await self.cluster.kill(holder)
        [end] = await self.cluster.wait(task)
        self.assertEqual(end["reason"], "REASON_LEASE_ENDED")

    async def test_schedules(self) -> None:
        self.assertIn("nextAtMs", await self.cluster.schedule("@yearly", name="y", command="true"))
        [run] = await self.cluster.run_schedule("y")
        await self.cluster.wait(run)
        again = await self.cluster.retry(run, priority=-7)
        self.assertEqual((await self.cluster.get(again))["request"]["priority"], -7)
        await self.cluster.request("cron.remove", {"name": "y"})
        with self.assertRaisesRegex(mesozoo.MesozooError, "never due"):
            await self.cluster.schedule("0 0 30 2 *", name="never", command="true")

    async def test_without_a_leader(self) -> None:
        impatient = mesozoo.Cluster(self.cluster.connection, retry_seconds=0.3)
        with self.assertRaisesRegex(mesozoo.MesozooError, "UNAVAILABLE"):
            await impatient.request("task.unheard", {})

    async def test_outage_of_nats(self) -> None:
        connection = self.cluster.connection
        self.assertEqual(connection.options["max_reconnect_attempts"], -1)
        impatient = mesozoo.Cluster(connection, retry_seconds=0)
        with mock.patch.object(type(connection), "is_connected", False):
            with self.assertRaisesRegex(mesozoo.MesozooError, "UNAVAILABLE") as caught:
                await impatient.submit(name="unsent", command="true")
        self.assertTrue(caught.exception.definite)

    async def test_unknown_outcome(self) -> None:
        cluster = mesozoo.Cluster(self.cluster.connection, retry_seconds=1)
        for failure in (ConnectionClosedError(), asyncio.CancelledError()):
            send = mock.AsyncMock(side_effect=chain([NatsTimeoutError()], repeat(failure)))
            with mock.patch.object(cluster.connection, "request", send):
                with self.assertRaises((mesozoo.MesozooError, type(failure))) as caught:
                    await cluster.submit(name="lost", command="true")
            key = json.loads(send.call_args.args[1])["idempotencyKey"]
            self.assertIs(vars(caught.exception)["definite"], False)
            self.assertEqual(vars(caught.exception)["idempotency_key"], key)

    async def test_connect_can_be_awaited_and_closed(self) -> None:
        cluster = await mesozoo.connect()
        gc.collect()
        await cluster.position()
        await cluster.close()
        with self.assertRaisesRegex(mesozoo.MesozooError, "has been closed"):
            await cluster.position()

    async def test_a_connection_that_was_closed_for_good_is_replaced(self) -> None:
        await self.cluster.connection.close()
        await self.cluster.position()

    async def test_a_request_that_only_its_headers_make_too_large(self) -> None:
        connection = self.cluster.connection
        request = {"name": "x" * (connection.max_payload - len('{"name":""}'))}
        with self.assertRaisesRegex(mesozoo.MesozooError, "PAYLOAD_TOO_LARGE.*but NATS takes"):
            await self.cluster.request("task.list", request, headers={"traceparent": "00"})
        await connection.flush()

    async def test_a_wait_pauses_between_its_requests(self) -> None:
        answer = mock.AsyncMock(return_value={"ended": False, "tasks": []})
        with mock.patch.object(self.cluster, "request", answer):
            with mock.patch("asyncio.sleep", side_effect=[None, None, EOFError]) as sleep:
                with self.assertRaises(EOFError):
                    await self.cluster.wait(6)
        self.assertEqual(answer.call_count, 3)
        self.assertTrue(all(call.args[0] > 0 for call in sleep.call_args_list))
