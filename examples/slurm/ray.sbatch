#!/bin/bash
# Starts Ray on the job's nodes, and runs the command in the arguments against it.
#SBATCH --job-name=ray --output=ray.out --time=10
#SBATCH --nodes=2 --tasks-per-node=1 --cpus-per-task=1
set -e
# Ray's head asks cloud metadata addresses at its start, also without usage statistics.
export RAY_USAGE_STATS_ENABLED=0
# Ray's nodes and clients need a common token. The steps inherit this one.
export RAY_AUTH_MODE=token RAY_AUTH_TOKEN=$(python -c 'import secrets; print(secrets.token_hex())')

nodes=($(scontrol show hostnames "$SLURM_JOB_NODELIST"))
head_ip=$(srun -N1 -n1 -w "${nodes[0]}" hostname --ip-address | grep -oE '([0-9]+\.){3}[0-9]+' | head -1)
# Each node has its own TMPDIR, but Ray's workers would use the path of the head's.
start=(sh -c 'exec ray start --block --temp-dir="${TMPDIR:-/tmp}/ray" "$@"' sh)
# Without these amounts, Ray sizes itself by the host rather than by the job.
start+=(--num-cpus="$SLURM_CPUS_PER_TASK" --object-store-memory=200000000)

srun -N1 -n1 -w "${nodes[0]}" "${start[@]}" \
  --head --node-ip-address="$head_ip" --port=6379 --include-dashboard=false &
until ray health-check --address="$head_ip:6379" 2>/dev/null; do
  kill -0 $! # Ends the job if the head has failed.
  sleep 1
done
for node in "${nodes[@]:1}"; do
  srun -N1 -n1 -w "$node" "${start[@]}" --address="$head_ip:6379" &
done

RAY_ADDRESS=$head_ip:6379 "$@" &
wait -n # The job ends with the command, or with the first node that fails.
