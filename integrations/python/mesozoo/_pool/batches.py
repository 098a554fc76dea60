"""Divides a pool's queue into batches, by how long each function has taken lately.

A wrong estimate costs little, because a worker returns the rest of a batch that overruns.
"""

from collections import deque
from collections.abc import Sequence

from .._calls.template import Template
from .calls import Call
from .worker import Worker

_BATCH_SECONDS = 0.04
_BATCH_CALLS = 512
# Of pickles, and of blobs that the worker lacks. Another worker could not take them over for free.
_BATCH_BYTES = 1024 * 1024
# For a function that is new or slow: its calls go one by one, and only to idle workers.
_LONG_SECONDS = 1.0
_FUNCTIONS_MAX = 1000


class Batcher:
    def __init__(self, waiting: deque[Call], template: Template) -> None:
        self._waiting = waiting
        # Otherwise a worker has one call at a time, so that its loss affects no other.
        self._may_repeat = template.fields.get("requeue") is not False
        # A single worker runs the calls in order, and a second batch could overtake returned calls.
        self._sends_ahead = template.max_workers != 1
        self._seconds: dict[object, float] = {}

    def record(self, call: Call, seconds: float) -> None:
        if len(self._seconds) >= _FUNCTIONS_MAX:
            self._seconds.clear()
        least = _BATCH_SECONDS / _BATCH_CALLS
        self._seconds[call.function.key] = min(_LONG_SECONDS, max(least, seconds))

    def distribute(self, workers: Sequence[Worker], worker_count: int) -> list[Call]:
        """Returns the unwanted calls that it has removed from the queue."""
        unwanted: list[Call] = []
        # The oldest workers come first, so that the others can become idle and end.
        for worker in workers:
            if not worker.calls:
                self._send_batch(worker, worker_count, unwanted)
        # A second batch hides the round trip.
        for worker in workers:
            if self._sends_ahead and worker.load_seconds <= _BATCH_SECONDS:
                self._send_batch(worker, worker_count, unwanted)
        return unwanted

    def _send_batch(self, worker: Worker, worker_count: int, unwanted: list[Call]) -> None:
        waiting = self._waiting
        batch: list[Call] = []
        # Batches shrink towards the end of the queue, so that all workers finish together.
        count_max = len(waiting) // (2 * worker_count) + 1
        seconds = size = 0.0
        while waiting and len(batch) < count_max and size < _BATCH_BYTES:
            if (call := waiting[0]).is_unwanted:
                unwanted.append(waiting.popleft())
                continue
            call.seconds = self._estimate(call)
            seconds += call.seconds
            if seconds > _BATCH_SECONDS and (batch or worker.calls):
                break
            if batch and call.state.snapshot is not batch[0].state.snapshot:
                break
            batch.append(waiting.popleft())
            size += call.arguments.size + call.function.pickled.size
            if isinstance(state := call.state.wire, bytes) and len(batch) > 1:
                size += 0 if state is batch[-2].state.wire else len(state)
            for blob in call.list_blobs():
                size += 0 if worker.has_blob(blob) else len(blob.data)
        if batch:
            worker.send_batch(batch)

    def _estimate(self, call: Call) -> float:
        if call.is_suspect or not self._may_repeat:
            return _LONG_SECONDS
        return self._seconds.get(call.function.key, _LONG_SECONDS)
