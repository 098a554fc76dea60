#!/bin/bash
# Apptainer 1.4.5 forwards signals to its container, unless it starts in the foreground of a terminal. There it still
# catches them, so `kill PID` does nothing at all, although a terminal sends no SIGTERM that would arrive twice.
# Needs micromamba, Python, a static busybox, and user namespaces.
#
# Observed:
#   without a terminal: got SIGTERM
#   in a terminal: ran to its end
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
micromamba create --yes --quiet --prefix "$directory/env" --override-channels --channel conda-forge apptainer==1.4.5
install -D "$(command -v busybox)" root/bin/busybox
root/bin/busybox --install root/bin
PATH=$directory/env/bin:$PATH python3 - <<'END'
import os, pty, signal, subprocess

script = "trap 'echo got SIGTERM; exit' TERM; echo ready; sleep 5; echo ran to its end"
command = ["apptainer", "--silent", "exec", "--userns", "root", "sh", "-c", script]

def terminate(name, pid, output):
    assert output.readline() == "ready\n"
    os.kill(pid, signal.SIGTERM)
    result = output.readline().strip()
    os.waitpid(pid, 0)
    print(f"{name}: {result}", flush=True)
    return result

child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
assert terminate("without a terminal", child.pid, child.stdout) == "got SIGTERM"
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(command[0], command)
assert terminate("in a terminal", pid, open(terminal)) == "ran to its end"
END
