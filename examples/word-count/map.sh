#!/bin/sh
# map.sh FILE: writes lines of "COUNT WORD" to counts.txt. A word is a run of letters and digits, in any alphabet.
set -eu
export LC_ALL=C.UTF-8
# Not in a pipeline, where an unreadable file would be treated as empty.
sed 's/.*/\L&/' "$1" >lower.txt
grep -aoE '[[:alnum:]]+' lower.txt | sort | uniq -c >counts.txt
