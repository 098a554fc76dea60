#!/bin/sh
# Around the wrapper of a command whose standard input is written by the agent (input.ts).
#
#   stream.sh RUN WRAPPER...
#
# Descriptor 3 leads to the agent (wrapper.pl). It makes two named pipes in RUN:
#   input       what is written there is read by the command
#   input-end   once somebody opens it, the input ends when its last writer closes it

trap '' HUP INT TERM QUIT
run=$1
shift
command -p mkfifo -m 600 "$run/input" "$run/input-end" 2>&3 || exit 125
# The command reads a pipe without a name: one with a name cannot be opened again (/dev/stdin) when its writers are gone.
{
  exec 3>&-
  command -p cat <"$run/input" &
} | {
  command -p chmod a+r /proc/self/fd/0 # for a command of another user
  # A writer besides the agent, which may be started again: else the command would read an end that is none.
  exec 6>"$run/input"
  (
    exec 3>&-
    : <"$run/input-end"
  ) &
  exec 6>&-
  "$@"
  # This shell and its helpers are a process group of their own. Their pipes may be gone with the sandbox by now.
  kill -9 0
}
