#!/bin/sh
# Around the wrapper of a command that runs in a terminal.
#
#   terminal.sh RUN WRAPPER...
#
# Descriptor 3 leads to the agent (wrapper.pl). 5 is the terminal, 4 its other end, where `cat`s carry what is typed and
# shown, so that none of it needs the agent. In RUN it makes
#   input     a named pipe: what is written there is typed (input.ts)
#   carrier   the pid of this shell: while it lives, output may be on its way (runs.ts)

trap '' HUP INT TERM QUIT
run=$1
shift
command -p mkfifo -m 600 "$run/input" 2>&3 || exit 125
echo $$ >"$run/carrier"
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
# What it wrote last is on its way to the file; what it leaves behind in the terminal is not waited for long.
looks=0
while [ $((looks += 1)) -le 100 ] && kill -0 "$!" 2>/dev/null; do
  command -p sleep 0.02
done
