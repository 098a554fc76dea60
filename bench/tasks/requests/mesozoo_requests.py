"""Submits COUNT tasks `true`, each with its own request, and waits for them. See separate-requests.ts."""
import asyncio
import sys

import mesozoo


async def main(count: int, order: str) -> None:
    async with mesozoo.connect() as cluster:
        print("ready", flush=True)
        sys.stdin.readline()
        requests = (cluster.submit(name="bench", argv=["true"]) for _ in range(count))
        if order == "sequential":
            ids = [await request for request in requests]
        else:
            ids = await asyncio.gather(*requests)
        assert all(task["state"] == "TASK_FINISHED" for task in await cluster.wait(*ids))
        print("done", flush=True)
        sys.stdin.read()


asyncio.run(main(int(sys.argv[1]), sys.argv[2]))
