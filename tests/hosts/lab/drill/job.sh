#!/bin/bash
# A job of the drill: job.sh KIND SECONDS [EXIT_CODE]. Its evidence is in /mnt, which no fault affects.
set -eu
kind=$1 seconds=$2 part=batch
[ "$kind" != rank ] || part=rank$SLURM_PROCID
record() { echo "$EPOCHREALTIME $1 $SLURM_JOB_ID $SLURM_JOB_NAME $part $(</run/lab-host)" >>/mnt/jobs.log; }

# All hosts have one kernel, which releases the lock when the last process of this run has ended.
exec 9>>"/mnt/locks/$SLURM_JOB_ID.$part"
flock --nonblock 9 || record overlap
record start

case $kind in
  convert) /srv/convert.py ;;
  cleaner)
    work=work-$SLURM_JOB_ID
    trap 'record trap; rm -rf "$work"' EXIT
    mkdir -p "$work"; touch "$work/state" ;;
  fill-disk)
    fallocate -l 5G "$TMPDIR/large" || :
    if head -c 64M /dev/zero >"$TMPDIR/rest"; then echo "$TMPDIR is not full"; exit 1; fi ;;
esac
[ "$kind" = steps ] || while [ -e "/mnt/held/$SLURM_JOB_NAME" ]; do sleep 0.5; done
if [[ $kind = steps || $kind = late-steps ]]; then
  hosts=$(srun /mnt/job.sh rank "$seconds")
  [ "$(sort -u <<<"$hosts" | wc -l)" = 2 ]
else
  sleep "$seconds"
fi
case $kind in
  rank) exec hostname ;;
  gpu) [ -n "$CUDA_VISIBLE_DEVICES" ]; nvidia-smi -L ;;
  chain) sbatch -J "$SLURM_JOB_NAME-successor" /mnt/job.sh plain "$seconds" ;;
  consumer) cat "input-$SLURM_JOB_NAME"; rm "input-$SLURM_JOB_NAME" ;;
  cleaner) cat "$work/state" ;;
  fail | fill-disk) exit "$3" ;;
esac
# This fails if the host's disk has filled up meanwhile.
[[ $SLURM_JOB_NAME != held-* ]] || head -c 8M /dev/zero >"$MESOZOO_SANDBOX/scratch"
echo "$SLURM_JOB_NAME $(id -un)" >"result-$SLURM_JOB_ID"
record end
