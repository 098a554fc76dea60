"""submitit, used as its documentation describes."""
import time
from pathlib import Path

import submitit


def until(condition):
    while not condition():
        time.sleep(0.3)


def until_state(job, state):
    until(lambda: job.get_info(mode="force").get("State") == state)


def ranks():
    job = submitit.JobEnvironment()
    return job.global_rank, job.node, job.local_rank, len(job.hostnames)


class Resumed(submitit.helpers.Checkpointable):
    starts = 0

    def __call__(self):
        self.starts += 1
        Path("started").touch()
        until(lambda: self.starts > 1)
        return self.starts


executor = submitit.AutoExecutor(folder="logs/%j")
assert executor.cluster == "slurm"
executor.update_parameters(timeout_min=60, mem_gb=1, slurm_partition="main")

powers = executor.map_array(pow, [2, 3, 0], [2, 2, -1])
assert [job.result() for job in powers[:2]] == [4, 9]
assert "ZeroDivisionError" in str(powers[2].exception())
until_state(powers[0], "COMPLETED")
until_state(powers[2], "FAILED")

resumed = executor.submit(Resumed())
until(Path("started").exists)
resumed._interrupt()
assert resumed.result() == 2

executor.update_parameters(nodes=2, tasks_per_node=2)
assert executor.submit(ranks).results() == [(0, 0, 0, 2), (1, 0, 1, 2), (2, 1, 0, 2), (3, 1, 1, 2)]

executor.update_parameters(slurm_additional_parameters={"begin": "now+1hour"})
cancelled = executor.submit(print)
until_state(cancelled, "PENDING")
cancelled.cancel()
until_state(cancelled, "CANCELLED")
print("all checks passed")
