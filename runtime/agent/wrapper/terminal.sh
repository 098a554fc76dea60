#!/bin/sh
# Encloses the wrapper of a command that runs in a terminal.
#
#   terminal.sh RUN WRAPPER...
#
# Descriptor 3 is the socket to the agent (wrapper.pl), 5 is the terminal, and 4 is its master side. Two `cat` processes
# copy input and output there, independently of the agent. The script creates in RUN:
#   input       a named pipe; data written here is typed into the terminal (input.ts)
#   relay-pid   the pid of this shell; while it lives, output may still be in transit (runs.ts)

trap '' HUP INT TERM QUIT
run=$1
shift
command -p mkfifo -m 600 "$run/input" 2>&3 || exit 125
echo $$ >"$run/relay-pid"
exec >>"$run/../work/stdout"
(
  exec 3>&- 5>&-
  command -p cat <>"$run/input" >&4 &
  command -p cat <&4
  kill -9 "$!"
) &
exec 4>&-
"$@" <&5 5>&-
exec 5>&-
# Wait up to two seconds for the last output to reach the file; leftover processes may keep the terminal open.
polls=0
while [ $((polls += 1)) -le 100 ] && kill -0 "$!" 2>/dev/null; do
  command -p sleep 0.02
done
