#!/bin/sh
# Counts the words in a directory of text by map and reduce, and prints them, the most frequent first.
#
#   examples/word-count/run.sh docs/guides | head
#
# The agents have to see the directory. The counts need no shared disk: they go from agent to agent.
set -eu
directory=$(cd -- "${1:?name a directory of text}" && pwd)
cd -- "$(dirname -- "$0")"
files=$(mktemp)
trap 'rm -f "$files"' EXIT
find "$directory/" -type f >"$files"

# An array, with one element for each file.
map=$(mesozoo submit --detach --name map --each "$files" --include map.sh --makes counts.txt -- sh map.sh {})
# Starts when all of them have finished, with what they have made.
mesozoo submit --name reduce --depends-on "$map" --include reduce.sh -- sh reduce.sh </dev/null
