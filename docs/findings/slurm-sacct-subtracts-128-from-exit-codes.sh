#!/bin/bash
# Slurm 22.05.8: sacct subtracts 128 from an exit code of 128 or more, without showing a signal instead. A script that exits
# with 137 looks like one that exited with 9, 255 (ssh, mpirun) like 127 (command not found), and 128 (git) like success.
# scontrol shows the true code. The manuals describe the field as the script's exit code, and mention no such rule.
#
# Observed:
#   exit 128: scontrol 128:0, sacct 0:0
#   exit 137: scontrol 137:0, sacct 9:0
#   exit 255: scontrol 255:0, sacct 127:0
. "$(dirname "$0")/slurm-cluster.bash"

for code in 128 137 255; do
  id=$(sbatch --parsable --wrap "exit $code")
  await eval "sacct -Xn -o State -j $id | grep FAILED"
  controller=$(scontrol show job "$id" | grep -oP ' ExitCode=\K\S+')
  accounting=$(sacct -XnP -o ExitCode -j "$id")
  echo "exit $code: scontrol $controller, sacct $accounting"
  [ "$controller $accounting" = "$code:0 $((code - 128)):0" ]
done
