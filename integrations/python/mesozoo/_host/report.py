"""Writes the task's report, which is JSON. The syntax is that of Python 3.6; see start.py.

`kind` is "value" or "exception", with a pickle in `base64` or in the sandbox's `file`. Its last
`notesBytes` are the call's notes (running.py). Any other `kind` has a `problem`.
"""

import json
import os
import sys

# This host cannot run the function, but another may (EX_CONFIG).
EXIT_UNUSABLE_HOST = 78


def write_report(sandbox: str, **fields: object) -> None:
    with open(os.path.join(sandbox, "report"), "w") as file:
        json.dump(fields, file)


def refuse(sandbox: str, problem: str, kind: str = "python") -> int:
    print(f"The call {problem}", file=sys.stderr)
    write_report(sandbox, kind=kind, problem=problem)
    return EXIT_UNUSABLE_HOST
