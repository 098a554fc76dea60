#!/bin/bash
# Since the patch release 3.1.3, cloudpickle replaces the file name of every function that it sends by value. The
# traceback of a remote call then has line numbers, but neither files nor source, even if the host has the file.
# Expected: a patch release leaves tracebacks as they were.
#
# Observed with Python 3.11:
#   3.1.2 ['job.py', 'return 1 / 0']
#   3.1.3 ['<dynamic-code>', '']
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
cat >job.py <<'END'
import os, pickle, traceback, cloudpickle

def fail():
    return 1 / 0

try:
    pickle.loads(cloudpickle.dumps(fail))()
except ZeroDivisionError as error:
    frame = traceback.extract_tb(error.__traceback__)[-1]
    print(cloudpickle.__version__, [os.path.basename(frame.filename), frame.line])
END
for version in 3.1.2 3.1.3; do
  python3 -m pip install --quiet --target "$version" "cloudpickle==$version" 2>/dev/null
  PYTHONPATH=$version python3 job.py
done | tee seen
diff - seen <<'END'
3.1.2 ['job.py', 'return 1 / 0']
3.1.3 ['<dynamic-code>', '']
END
