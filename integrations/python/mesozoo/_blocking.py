"""The blocking client. It runs the asynchronous one on an event loop in a thread of its own, and so
works whether or not the caller's thread has a running loop, as it does in Jupyter."""

import asyncio
import concurrent.futures
import functools
import os
import threading
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from contextlib import suppress
from typing import Any, Concatenate, Self

from ._cluster import Cluster, connect
from ._errors import MesozooError
from ._types.requests import Text
from ._values import Duration


class LoopThread:
    """An event loop in a daemon thread."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._pid = os.getpid()
        self._is_stopping = False
        threading.Thread(target=self._run, name="mesozoo", daemon=True).start()

    def _run(self) -> None:
        self.loop.run_forever()
        # Other threads may still be waiting for these.
        if tasks := asyncio.all_tasks(self.loop):
            for task in tasks:
                task.cancel()
            self.loop.run_until_complete(asyncio.wait(tasks))
        self.loop.close()

    def require_usable(self) -> None:
        """Raises BAD_REQUEST after `stop`, and in a forked process, which lacks the thread."""
        if self._is_stopping or os.getpid() != self._pid:
            problem = "has been closed" if self._is_stopping else "belongs to the parent process"
            raise MesozooError("BAD_REQUEST", f"the client {problem}: create another")

    def start[Value](
        self, coroutine: Coroutine[Any, Any, Value]
    ) -> concurrent.futures.Future[Value]:
        """Raises like `require_usable`."""
        try:
            self.require_usable()
        except MesozooError:
            coroutine.close()
            raise
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop)

    def run[Value](self, coroutine: Coroutine[Any, Any, Value]) -> Value:
        """Waits for the coroutine, and cancels it on Ctrl-C."""
        future = self.start(coroutine)
        try:
            return future.result()
        except MesozooError as error:
            # The message says all. The frames of the other thread would only bury it.
            raise error.with_traceback(None) from error.__cause__
        except concurrent.futures.CancelledError:
            raise MesozooError("CONNECTION_LOST", "the client has been closed", False) from None
        finally:
            future.cancel()

    def stop(self, last: Coroutine[Any, Any, None]) -> concurrent.futures.Future[None]:
        """Ends the thread after a last coroutine, without waiting for either."""
        future = self.start(last)
        self._is_stopping = True
        future.add_done_callback(lambda _: self.loop.call_soon_threadsafe(self.loop.stop))
        return future


def _block[**Arguments, Value](
    method: Callable[Concatenate[Cluster, Arguments], Coroutine[Any, Any, Value]],
) -> Callable[Concatenate[Client, Arguments], Value]:
    @functools.wraps(method)
    def call(client: Client, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Value:
        return client._thread.run(method(client._cluster, *args, **kwargs))

    return call


def _iterate[**Arguments, Value](
    method: Callable[Concatenate[Cluster, Arguments], AsyncGenerator[Value]],
) -> Callable[Concatenate[Client, Arguments], Iterator[Value]]:
    @functools.wraps(method)
    def call(
        client: Client, /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Iterator[Value]:
        items = method(client._cluster, *args, **kwargs)

        async def take() -> list[Value]:
            async for item in items:
                return [item]
            return []

        while taken := client._thread.run(take()):
            yield taken[0]

    return call


class Client:
    """Has the arguments of `connect` and the methods of `Cluster`, which block here.

    Threads may share a client. It stays connected until `close`, or until it is garbage.
    """

    def __init__(
        self,
        servers: str | None = None,
        *,
        context: str | None = None,
        config: Text | None = None,
        cluster: str | None = None,
        retry_seconds: Duration = 60,
        **options: Any,
    ) -> None:
        pending = connect(
            servers,
            context=context,
            config=config,
            cluster=cluster,
            retry_seconds=retry_seconds,
            **options,
        )
        self._connector = pending._connector
        self._thread = LoopThread()
        try:
            self._cluster = self._thread.run(pending.__aenter__())
        except BaseException:
            self._thread.stop(asyncio.sleep(0))
            raise
        self._finalizer = weakref.finalize(self, _stop, self._thread, self._cluster)
        self._finalizer.atexit = False

    def close(self) -> None:
        """Closes the connection. Tasks keep running."""
        if stopped := self._finalizer():
            stopped.result()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    submit = _block(Cluster.submit)
    upload = _block(Cluster.upload)
    wait = _block(Cluster.wait)
    results = _block(Cluster.results)
    get = _block(Cluster.get)
    explain = _block(Cluster.explain)
    output = _block(Cluster.output)
    read_file = _block(Cluster.read_file)
    artifacts = _block(Cluster.artifacts)
    kill = _block(Cluster.kill)
    hold = _block(Cluster.hold)
    release = _block(Cluster.release)
    retry = _block(Cluster.retry)
    schedule = _block(Cluster.schedule)
    run_schedule = _block(Cluster.run_schedule)
    position = _block(Cluster.position)
    request = _block(Cluster.request)
    follow = _iterate(Cluster.follow)
    tasks = _iterate(Cluster.tasks)
    events = _iterate(Cluster.events)


def _stop(thread: LoopThread, cluster: Cluster) -> concurrent.futures.Future[None] | None:
    # In a forked process, the connection is the parent's.
    with suppress(MesozooError):
        return thread.stop(cluster.close())
    return None
