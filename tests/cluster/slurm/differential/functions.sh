# The functions that the cases use, besides `finish JOB...`, which waits until the jobs have ended.
exec 2>&1
trap 'touch open' EXIT

submit() { sbatch --parsable "$@"; }

# Submits a job that stays pending.
held() { submit --hold --wrap true "$@"; }

# Runs a job to its end, sets $id, and prints the job's output file.
run() {
  id=$(submit --wait "$@")
  cat slurm-"$id"*.out
}

# A script for a job that creates the file `started`, and runs until the file `open` exists.
GATE='touch started; until [ -e open ]; do sleep 0.3; done'

# Submits such a job, sets $id, and waits until it runs.
start() {
  id=$(submit --wrap "$GATE" "$@")
  await test -e started
}

await() { until "$@" >/dev/null 2>&1; do sleep 0.3; done; }

state() { sacct -XnP -o State,ExitCode -j "$1"; }

# Prints a command's output and exit code, and whether it wrote to stderr. mesozoo words its errors
# differently, since they also name the remedy; `says` compares the parts that tools look for.
try() {
  "$@" 2>stderr
  echo "[exit $?$([ -s stderr ] && echo ', with a message')]"
}
says() { grep -o -m1 -- "$1" stderr || cat stderr; }

# Prints the values of some fields of `scontrol show job`.
show() {
  local job=$1 description name
  description=$(scontrol -o show job "$job")
  shift
  for name; do grep -oE "(^| )$name=[^ ]*" <<<"$description" | tr -d ' '; done
}

# Evaluates a Python expression, in which `d` is the JSON document on stdin.
json() { python3 -c "import json, sys; d = json.load(sys.stdin); print($1)"; }
