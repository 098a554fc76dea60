"""The load of mesozoo_requests.py for HyperQueue, whose client has only one request in flight."""
import os
import sys

from hyperqueue import Job, LocalCluster
from hyperqueue.cluster import WorkerConfig

count, order = int(sys.argv[1]), sys.argv[2]
with LocalCluster(os.getcwd(), WorkerConfig()) as cluster:
    client = cluster.client()
    print("ready", flush=True)
    sys.stdin.readline()
    # Its counterpart of concurrent requests is one job with all tasks.
    sizes = [1] * count if order == "sequential" else [count]
    submitted = []
    for size in sizes:
        job = Job()
        for _ in range(size):
            job.program(["true"])
        submitted.append(client.submit(job))
    client.wait_for_jobs(submitted)
    print("done", flush=True)
    sys.stdin.read()
