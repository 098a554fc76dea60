#!/bin/bash
# Unpickling an instance of a script's own class changes that class. cloudpickle recognizes it, and then replaces its
# methods with copies, which have their own global variables. After one worker has returned a model, even new local
# instances ignore every later change of a constant.
# Expected: loading a value changes no existing class, as with pickle.
#
# Observed with cloudpickle 3.1.3 and Python 3.11:
#   pickle: RATE is 2, the class reads 2
#   cloudpickle: RATE is 2, the class reads 1
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
python3 -m pip install --quiet --target . cloudpickle==3.1.3 2>/dev/null
python3 - <<'END'
import pickle, cloudpickle

class Model:
    def rate(self):
        return RATE

seen = []
for library in (pickle, cloudpickle):
    RATE = 1
    pickle.loads(library.dumps(Model()))
    RATE = 2
    seen.append(Model().rate())
    print(f"{library.__name__}: RATE is {RATE}, the class reads {seen[-1]}")
assert seen == [2, 1]
END
