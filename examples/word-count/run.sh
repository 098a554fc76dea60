#!/bin/sh
# Counts the words in a directory of text by map and reduce, and prints them, the most frequent first.
#
#   examples/word-count/run.sh docs/tasks | head
#
# The agents must be able to read the directory. The counts are copied between agents as artifacts.
set -eu
directory=$(cd -- "${1:?name a directory of text}" && pwd)
cd -- "$(dirname -- "$0")"
files=$(mktemp)
trap 'rm -f "$files"' EXIT
find "$directory/" -type f >"$files"

# An array, with one element for each file.
map=$(mesozoo submit --detach --name map --each "$files" --include map.sh --artifact counts.txt -- sh map.sh {})
# Starts when all elements have finished, and receives their artifacts.
mesozoo submit --name reduce --depends-on "$map" --include reduce.sh -- sh reduce.sh </dev/null
