#!/bin/bash
# In the output of `docker compose config`, `bind: {}` has opposite meanings in Compose 2 and 5. Version 2 prints it for a mount
# whose source must exist, and version 5 for one whose source is created. So version 5 reads the output of version 2 without a
# written `create_host_path: false`. Upstream: compose-spec/compose-go#836.
#
# Observed (needs micromamba):
#   2.40.1: "./a:/a" gives {"create_host_path": true}, and create_host_path: false gives {}
#   5.5.1: "./a:/a" gives {}, and create_host_path: false gives {"create_host_path": false}
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
cat > compose.yaml <<'END'
name: demo
services:
  web:
    image: busybox
    volumes:
      - ./a:/a
      - { type: bind, source: ./b, target: /b, bind: { create_host_path: false } }
END
for version in 2.40.1 5.5.1; do
  micromamba create -q -y --no-deps -p "$directory/$version" --override-channels -c conda-forge "docker-compose==$version" > /dev/null
  "$(find "$version" -type f -name docker-compose -print -quit)" config --format json | python3 -c '
import json, sys
short, strict = (json.dumps(one["bind"]) for one in json.load(sys.stdin)["services"]["web"]["volumes"])
print(f"{sys.argv[1]}: \"./a:/a\" gives {short}, and create_host_path: false gives {strict}")' "$version"
done | tee observed
grep -q '^2.*false gives {}$' observed
grep -q '^5.*" gives {},' observed
