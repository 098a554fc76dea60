#!/usr/bin/env bash
# With its ZooKeeper provider, Traefik keeps serving the last route after it has been deleted.
#
# One would expect a root without children to mean "no routes", as a missing root does. But Traefik discards that
# configuration as empty, and keeps the previous one.
#
# Workaround: always leave something below the root, such as an unused middleware.
#
# Observed with Traefik 3.7.1, ZooKeeper 3.9.6 and kazoo 2.11.0:
#
#   with the router: 200
#   15 s after everything below /traefik was deleted: 200
#   after an unused middleware was added: 404
#
# Needs micromamba, Java 11, Maven, curl, and Python 3.9 with pip. Takes about a minute.
set -euo pipefail

source "$(dirname "$0")/traefik-zookeeper.bash"

# Runs one multi. PATH=DATA creates a znode, and PATH deletes one.
multi() {
  PYTHONPATH="$directory/python" python3 - "127.0.0.1:$zookeeper_port" "$@" <<'PYTHON'
import logging
import sys

from kazoo.client import KazooClient

logging.disable()
client = KazooClient(sys.argv[1], connection_retry={"max_tries": -1, "max_delay": 1})
client.start(120)
multi = client.transaction()
for path, separator, data in (argument.partition("=") for argument in sys.argv[2:]):
    multi.create(path, data.encode()) if separator else multi.delete(path)
assert not any(isinstance(result, Exception) for result in multi.commit())
PYTHON
}

entry_point=127.0.0.1:$(free_port)
expect_status() {
  for _ in {1..60}; do
    status=$(curl -s -o /dev/null -w '%{http_code}' "http://$entry_point/a" || true)
    [[ $status == "$1" ]] && break
    sleep 1
  done
  echo "$2: $status"
  [[ $status == "$1" ]]
}

multi /traefik= /traefik/http{=,/routers{=,/a{=,'/rule=Path(`/a`)',/service=ping@internal}}}
"$directory/traefik/bin/traefik" --global.checkNewVersion=false --ping.manualRouting=true \
  "--entryPoints.web.address=$entry_point" "--providers.zookeeper.endpoints=127.0.0.1:$zookeeper_port" &
expect_status 200 'with the router'
multi /traefik/http{/routers{/a{/rule,/service,},},}
sleep 15
expect_status 200 '15 s after everything below /traefik was deleted'
multi /traefik/http{=,/middlewares{=,/unused{=,/retry{=,/attempts=3}}}}
expect_status 404 'after an unused middleware was added'
