#!/bin/bash
# Slurm 22.05.8: `--dependency=afterok:ID` is dropped without a message if the controller no longer has the job in memory, which
# is MinJobAge (5 minutes by default, 10 s here) after its end. The dependent job then runs although the first one failed, and
# although accounting still has that failure. The same command a moment earlier gives a job that never runs.
#
# Observed:
#   first job: FAILED
#   submitted at once: PENDING DependencyNeverSatisfied
#   submitted after MinJobAge: COMPLETED
SETTINGS=MinJobAge=10
. "$(dirname "$0")/slurm-cluster.bash"

first=$(sbatch --parsable --wrap 'exit 1')
await eval "squeue -ht F -j $first | grep ."
early=$(sbatch --parsable --dependency=afterok:"$first" --wrap true)
await eval "squeue -ho %r -j $early | grep Never"
await eval "! scontrol show job $first"
late=$(sbatch --parsable --dependency=afterok:"$first" --wrap true)
await eval "sacct -Xn -o State -j $late | grep COMPLETED"
echo "first job: $(sacct -XnP -o State -j "$first")"
echo "submitted at once: $(squeue -ho '%T %r' -j "$early")"
echo "submitted after MinJobAge: $(sacct -XnP -o State -j "$late")"
