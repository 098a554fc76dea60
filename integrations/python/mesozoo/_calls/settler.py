"""The thread that settles futures, and so runs their callbacks.

A callback may block, for example by submitting a further call, so the event loop must not run it.
A ThreadPoolExecutor would refuse work once the main thread has ended.
"""

import asyncio
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue

_Work = tuple[Callable[[], object], Future[None] | None]


class Settler:
    def __init__(self) -> None:
        self._queue: SimpleQueue[_Work | None] = SimpleQueue()
        self._thread = threading.Thread(
            target=_serve, args=[self._queue], name="mesozoo-results", daemon=True
        )
        self._thread.start()
        # Ends the thread after the work that is queued.
        self.stop = weakref.finalize(self, self._queue.put, None)
        self.stop.atexit = False

    @property
    def is_current_thread(self) -> bool:
        return threading.current_thread() is self._thread

    def post(self, work: Callable[[], object]) -> None:
        self._queue.put((work, None))

    async def run(self, work: Callable[[], object]) -> None:
        done = Future[None]()
        # The work must be done even if whoever waits for it is cancelled.
        done.set_running_or_notify_cancel()
        self._queue.put((work, done))
        await asyncio.wrap_future(done)


def _serve(queue: SimpleQueue[_Work | None]) -> None:
    while (item := queue.get()) is not None:
        try:
            item[0]()
        except BaseException as error:  # A callback has called sys.exit.
            threading.excepthook(threading.ExceptHookArgs([type(error), error, None, None]))
        if item[1]:
            item[1].set_result(None)
        # The work refers to the futures' owner, which must be able to become garbage.
        del item
