#!/bin/sh
# Adds up the artifacts of the array `map`: $MESOZOO_INPUTS/map/INDEX/counts.txt.
set -eu
export LC_ALL=C
find "$MESOZOO_INPUTS/map" -name counts.txt -exec cat {} + |
  awk '{ sum[$2] += $1 } END { for (word in sum) printf "%.0f %s\n", sum[word], word }' |
  sort -k1,1nr -k2
