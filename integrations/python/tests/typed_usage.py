"""What pyright and mypy must accept and refuse. It is never run."""

# pyright: reportUnnecessaryTypeIgnoreComment=error

import concurrent.futures
from datetime import timedelta
from pathlib import Path
from typing import assert_type

import mesozoo


def use_the_client(client: mesozoo.Client) -> None:
    task = client.submit(
        name="train",
        argv=["python", Path("train.py")],
        image="python:3.15",
        uris=["https://example.org/a", {"value": "https://example.org/b", "cache": True}],
        volumes=[{"name": "data", "path": Path("data")}],
        sandbox=False,
        queue=None,
        timeout_seconds=timedelta(hours=1),
        resources={"cpus": 2, "mem": 512},
        constraints=[{"attribute": "rack", "in": ["a", "b"]}],
    )
    assert_type(task, str)
    assert_type(client.wait(task, 7, timeout_seconds=None)[0]["number"], int)
    assert_type(next(client.tasks(numbers=[7], states=["TASK_FAILED"]))["owner"], str)
    assert_type(next(client.follow(task)), str)
    client.submit(name="typo", comand="true")  # type: ignore[call-arg]
    client.submit(name="wrong", command="true", priority="high")  # type: ignore[arg-type]


async def use_the_cluster() -> None:
    async with mesozoo.connect(context="prod") as cluster:
        assert_type(await cluster.results(7), list[mesozoo.Result])
    assert_type(await mesozoo.connect(), mesozoo.Cluster)


def use_the_executor() -> concurrent.futures.Executor:
    def double(text: str) -> str:
        return text * 2

    with mesozoo.Executor(4, mem="1G", timeout_seconds=60, image="python") as executor:
        assert_type(executor.submit(double, "a").result(), str)
        assert_type(list(executor.map(double, "ab", chunksize=2)), list[str])
        executor.submit(double, 1)  # type: ignore[arg-type]
    return executor


def use_the_pool() -> concurrent.futures.Executor:
    with mesozoo.Pool(4, mem="1G", idle_seconds=5, show_output=True) as pool:
        assert_type(pool.submit(len, pool.share("a")).result(), int)
        assert_type(list(pool.map(len, "ab")), list[int])
        assert_type(next(pool.map(len, "ab", buffersize=1)), int)
        pool.submit(len, 1)  # type: ignore[arg-type]
    return pool
