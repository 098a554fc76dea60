#!/bin/bash
# Jupyter sends SIGINT before it restarts a kernel, so a waiting cell gets the same KeyboardInterrupt as from the stop
# button. A client that cancels its cluster's jobs on Ctrl-C therefore cancels them at every restart. Only the shell's
# `exit_now`, which is set a moment later, tells the two apart.
# Expected: a restart ends the process without running the cell's handlers for Ctrl-C.
#
# Observed with jupyter_client 8.10.0 and ipykernel 7.4.0:
#   interrupt: KeyboardInterrupt, exit_now False
#   restart: KeyboardInterrupt, exit_now True
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
python3 -m venv venv
venv/bin/pip install --quiet --no-compile jupyter_client==8.10.0 ipykernel==7.4.0 2>/dev/null
timeout 300 venv/bin/python - <<'END'
import pathlib, subprocess, time
from jupyter_client.manager import start_new_kernel

CELL = """import pathlib, time
try:
    pathlib.Path("seen").write_text("")
    time.sleep(200)
except KeyboardInterrupt:
    time.sleep(1)
    pathlib.Path("seen").write_text(f"KeyboardInterrupt, exit_now {get_ipython().exit_now}")"""
seen = pathlib.Path("seen")
manager, kernel = start_new_kernel(120, stderr=subprocess.DEVNULL)
outcomes = []
for name, act in [("interrupt", manager.interrupt_kernel), ("restart", manager.restart_kernel)]:
    seen.unlink(missing_ok=True)
    kernel.execute(CELL)
    while not seen.exists():
        time.sleep(0.1)
    act()
    time.sleep(5)
    outcomes.append(seen.read_text())
    print(f"{name}: {outcomes[-1]}")
kernel.stop_channels()
manager.shutdown_kernel(now=True)
assert outcomes == ["KeyboardInterrupt, exit_now False", "KeyboardInterrupt, exit_now True"]
END
