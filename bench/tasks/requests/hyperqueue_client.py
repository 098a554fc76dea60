"""Starts a HyperQueue server and a worker with one slot for each core, and runs COUNT tasks `true` as one job."""
import os
import sys

from hyperqueue import Job, LocalCluster
from hyperqueue.cluster import WorkerConfig

with LocalCluster(os.getcwd(), WorkerConfig(cores=len(os.sched_getaffinity(0)))) as cluster:
    client = cluster.client()
    print("ready", flush=True)
    sys.stdin.readline()
    job = Job()
    for index in range(int(sys.argv[1])):
        job.program(["true"], stdout=f"output/{index}.stdout", stderr=f"output/{index}.stderr")
    client.wait_for_jobs([client.submit(job)])
    print("done {}", flush=True)
    sys.stdin.read()
