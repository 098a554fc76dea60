"""Starts a HyperQueue server and worker. For each count on stdin, runs that many tasks and prints "done"."""
import os
import sys

from hyperqueue import Job, LocalCluster
from hyperqueue.cluster import WorkerConfig

with LocalCluster(os.getcwd(), WorkerConfig()) as cluster:
    client = cluster.client()
    for line in sys.stdin:
        job = Job()
        for _ in range(int(line)):
            job.program(["true"])
        client.wait_for_jobs([client.submit(job)])
        print("done", flush=True)
