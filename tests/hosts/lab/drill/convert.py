#!/usr/bin/env python3
"""A program on the software mount. It needs what breakages.ts takes from a host."""
import grp
import os

group = grp.getgrgid(os.getgid()).gr_name
scratch = f'/tmp/convert-{os.environ["SLURM_JOB_ID"]}'
with open(scratch, 'w') as file:
    file.write(group)
os.remove(scratch)
