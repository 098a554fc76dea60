"""Records what a training does for ../drill.ts, in a file that a host without network reaches too."""

import faulthandler
import fcntl
import json
import os
import socket
import sys
from pathlib import Path

# Longer than a cut and TCP's next retransmission, and shorter than the drill's timeout.
STALL_SECONDS = 180

directory = Path(sys.argv[1])
rank = int(os.environ["SLURM_PROCID"])
restarts = int(os.environ.get("SLURM_RESTART_COUNT", 0))
main_pid = os.getpid()
stacks = open(directory / f"stacks-{rank}", "a")


def record(event, step=0):
    entry = dict(event=event, step=step, rank=rank, restarts=restarts, host=socket.gethostname())
    with open(directory / "journal", "a") as file:
        file.write(json.dumps(entry) + "\n")


def record_step(step):
    record("step", step)
    faulthandler.dump_traceback_later(STALL_SECONDS, file=stacks)


def record_warning():
    record("warning" if os.getpid() == main_pid else "worker-signal")


def should_finish():
    return (directory / "finish").exists()


# Forked workers share the lock, so it is free only when all processes of the rank have ended.
lock = open(directory / f"lock-{rank}", "w")
try:
    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    record("overlap")
