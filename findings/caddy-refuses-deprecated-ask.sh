#!/usr/bin/env bash
# Caddy accepts the deprecated JSON field `on_demand.ask`, but then refuses to start for lack of it.
#
# One would expect a deprecated field to work until it is removed, and to be an unknown field afterwards. But the check
# against abuse looks only for its successor `permission`, which Caddy 2.6 does not know. The message names neither
# field, and no JSON configuration of on-demand TLS for all names works with both versions.
#
# Workaround: choose the field by `caddy version`, or write a Caddyfile.
#
# Observed with Caddy 2.11.2:
#
#   permission: Valid configuration
#   ask: on-demand TLS cannot be enabled without a permission module to prevent abuse
#
# Needs micromamba. Takes a few seconds.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
micromamba create -y -q -p "$directory/caddy" --override-channels -c conda-forge caddy==2.11.2
cd "$directory"

# Validates a configuration with this `on_demand`, and fails unless the output has the expected text.
expect() {
  echo '{"apps": {"tls": {"automation": {"policies": [{"on_demand": true}], "on_demand": {"'"$1"'": '"$2"'}}}}}' >caddy.json
  output=$(HOME=$directory caddy/bin/caddy validate --config caddy.json 2>&1 || true)
  echo -n "$1: "
  grep -o "$3" <<<"$output"
}

expect permission '{"module": "http", "endpoint": "http://127.0.0.1:9000/ask"}' 'Valid configuration'
expect ask '"http://127.0.0.1:9000/ask"' 'on-demand TLS cannot be enabled without a permission module to prevent abuse'
