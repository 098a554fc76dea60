"""Behaves like a Lightning training of two ranks, without PyTorch.

The ranks wait for each other at every step, and fork workers that inherit their signal handlers.
At SIGUSR1, rank 0 saves and requeues the job. At SIGTERM, a rank saves nothing and exits with 0.
"""

import os
import signal
import socket
import subprocess
import sys
import time

import journal

checkpoint = journal.directory / "last.ckpt"
step = int(checkpoint.read_text()) if checkpoint.exists() else 0


def save_and_requeue(*_):
    journal.record_warning()
    if journal.rank == 0:
        time.sleep(1)  # A SIGTERM that comes too early ends the process here.
        checkpoint.write_text(str(step))
        journal.record("save", step)
        subprocess.call(["scontrol", "requeue", os.environ["SLURM_JOB_ID"]])


def connect_ranks():
    port = 15000 + int(os.environ["SLURM_JOB_ID"])
    if journal.rank == 0:
        return socket.create_server(("", port)).accept()[0]
    first_host = subprocess.check_output(["scontrol", "show", "hostnames"], text=True).split()[0]
    while True:
        try:
            return socket.create_connection((first_host, port))
        except ConnectionRefusedError:
            time.sleep(0.1)


signal.signal(signal.SIGUSR1, save_and_requeue)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
for _ in range(2):
    if os.fork() == 0:
        # The workers outlive their parent, so the cluster has to end them.
        while True:
            signal.pause()

peer = connect_ranks()
journal.record("start", step)
votes = b""
while b"1" not in votes:
    journal.record_step(step)
    print(f"rank {journal.rank}: step {step}", flush=True)
    time.sleep(0.2)
    vote = b"1" if journal.should_finish() else b"0"
    peer.sendall(vote)
    votes = vote + peer.recv(1)
    if len(votes) < 2:
        sys.exit("the other rank has closed the connection")
    step += 1
journal.record("end")
