#!/bin/sh
# Encloses the wrapper of a command whose standard input is written by the agent (input.ts).
#
#   stream.sh RUN WRAPPER...
#
# Descriptor 3 is the socket to the agent (wrapper.pl). The script creates two named pipes in RUN:
#   input       data written here is read by the command
#   input-end   once this is opened, the input ends when its last writer closes it

trap '' HUP INT TERM QUIT
run=$1
shift
command -p mkfifo -m 600 "$run/input" "$run/input-end" 2>&3 || exit 125
# The command reads an anonymous pipe, because a named one cannot be reopened (/dev/stdin) once its writers are gone.
{
  exec 3>&-
  command -p cat <"$run/input" &
} | {
  command -p chmod a+r /proc/self/fd/0 # for a command of another user
  # Hold a second writer, so that an agent restart does not look like the end of input.
  exec 6>"$run/input"
  (
    exec 3>&-
    : <"$run/input-end"
  ) &
  exec 6>&-
  "$@"
  # Kill the helpers through their process group: their pipes may have been deleted with the sandbox.
  kill -9 0
}
