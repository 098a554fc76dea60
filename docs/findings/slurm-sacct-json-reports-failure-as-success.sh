#!/bin/bash
# Slurm 22.05.8: for a job whose script exits with a code other than 0, `sacct --json` gives the exit code as
# {"status": "SUCCESS", "return_code": 0}. The table of the same command shows the true code, and the JSON's own state is FAILED.
#
# Observed:
#   table: FAILED|3:0
#   json: FAILED SUCCESS 0
. "$(dirname "$0")/slurm-cluster.bash"

id=$(sbatch --parsable --wrap 'exit 3')
await eval "sacct -Xn -o State -j $id | grep FAILED"
table=$(sacct -XnP -o State,ExitCode -j "$id")
json=$(sacct --json -j "$id" | python3 -c 'import json, sys
job = json.load(sys.stdin)["jobs"][0]
print(job["state"]["current"], job["exit_code"]["status"], job["exit_code"]["return_code"])')
printf 'table: %s\njson: %s\n' "$table" "$json"
[ "$table $json" = 'FAILED|3:0 FAILED SUCCESS 0' ]
