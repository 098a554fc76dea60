"""Runs the same functions with one system, and prints the seconds that they took as JSON.

Usage: measure.py SYSTEM CALLS. Each round is a new process in a new directory, as a user's script.
"""

import json
import os
import sys
import time
from pathlib import Path


def square(number):
    return number * number


def use_mesozoo():
    import mesozoo

    executor = mesozoo.Executor()
    return lambda numbers, **options: list(executor.map(square, numbers, **options))


def use_submitit():
    import submitit

    executor = submitit.AutoExecutor(folder="logs", cluster="slurm")
    return lambda numbers: [job.result() for job in executor.map_array(square, numbers)]


def use_hyperqueue():
    import pickle
    import tempfile

    from hyperqueue import Client, Job
    from hyperqueue.task.function import PythonEnv

    client = Client(os.environ["HQ_SERVER_DIR"], PythonEnv(python_bin=sys.executable))

    # HyperQueue returns no values, so they go through files.
    def store(path, number):
        path.write_bytes(pickle.dumps(square(number)))

    def run(numbers):
        job = Job()
        directory = Path(tempfile.mkdtemp(dir=".")).absolute()
        for number in numbers:
            job.function(store, args=(directory / str(number), number))
        client.wait_for_jobs([client.submit(job)])
        return [pickle.loads((directory / str(number)).read_bytes()) for number in numbers]

    return run


def measure(run, count, **options):
    started = time.monotonic()
    assert run(range(count), **options) == [square(number) for number in range(count)]
    return time.monotonic() - started


system, calls = sys.argv[1], int(sys.argv[2])
started = time.monotonic()
run = {"mesozoo": use_mesozoo, "submitit": use_submitit, "hyperqueue": use_hyperqueue}[system]()
measure(run, 1)
seconds = {"first": time.monotonic() - started, "next": measure(run, 1)}
seconds["many"] = measure(run, calls)
if system == "mesozoo":
    seconds["chunked"] = measure(run, calls, chunksize=50)
print(json.dumps(seconds))
