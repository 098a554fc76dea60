#!/bin/bash
# Slurm 22.05.8: `squeue -o %i` cuts the id of a pending array after 31 characters, in the middle of the list and without a mark,
# even in a wider column. The manual gives a limit of 64 bytes, which `%K` keeps to. Setting SLURM_BITSTR_LEN to its documented
# default of 64 shows the whole id.
#
# Observed:
#   %60i: 1_[101,103,108,111,119,123,130,
#   %K: 101,103,108,111,119,123,130,142,155
#   %60i with SLURM_BITSTR_LEN=64: 1_[101,103,108,111,119,123,130,142,155]
. "$(dirname "$0")/slurm-cluster.bash"

indices=101,103,108,111,119,123,130,142,155
id=$(sbatch --parsable --hold --array=$indices --wrap true)
cut=$(squeue -ho %60i -j "$id" | xargs)
whole=$(SLURM_BITSTR_LEN=64 squeue -ho %60i -j "$id" | xargs)
printf '%s\n' "%60i: $cut" "%K: $(squeue -ho %K -j "$id")" "%60i with SLURM_BITSTR_LEN=64: $whole"
[ "$whole" = "${id}_[$indices]" ] && [ "$cut" = "${whole:0:31}" ]
