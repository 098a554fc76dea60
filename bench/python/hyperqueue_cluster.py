"""Runs a HyperQueue server and one worker with all cores, until stdin is closed."""

import os
import sys

from hyperqueue import LocalCluster
from hyperqueue.cluster import WorkerConfig

with LocalCluster(os.getcwd(), WorkerConfig(cores=os.cpu_count())):
    print("ready", flush=True)
    sys.stdin.read()
