#!/bin/bash
# Lightning 2.6.6 says that it saves a checkpoint atomically, in a transaction of fsspec 2026.9.0. The temporary file is
# in TMPDIR, not beside the target. If these are different file systems, as with a cluster's shared storage, the previous
# checkpoint is truncated and overwritten in place. A reader that has it open sees the new content.
# Needs micromamba, and a temporary directory that is not in /dev/shm.
#
# Observed:
#   TMPDIR on the same file system: the open file has step 1
#   TMPDIR on another file system: the open file has step 2
set -euo pipefail
directory=$(mktemp -d)
other=$(mktemp -d -p /dev/shm)
trap 'rm -rf "$directory" "$other"' EXIT
cd "$directory"
micromamba create --yes --quiet --no-pyc --prefix "$directory/env" --override-channels --channel conda-forge \
  python=3.13 pytorch-cpu==2.14.1 lightning==2.6.6 fsspec==2026.9.0
env/bin/python - "$directory" "$other" <<'END'
import sys, tempfile, torch
from lightning.pytorch.plugins import TorchCheckpointIO

steps = []
for name, tempfile.tempdir in zip(["the same", "another"], sys.argv[1:]):
    TorchCheckpointIO().save_checkpoint({"step": 1}, "run/last.ckpt")
    with open("run/last.ckpt", "rb") as previous:
        TorchCheckpointIO().save_checkpoint({"step": 2}, "run/last.ckpt")
        steps.append(torch.load(previous)["step"])
    print(f"TMPDIR on {name} file system: the open file has step {steps[-1]}")
assert steps == [1, 2]
END
