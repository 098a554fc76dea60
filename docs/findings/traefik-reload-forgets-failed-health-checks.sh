#!/bin/bash
# Traefik 3.7.1 forgets the results of its health checks whenever its dynamic configuration changes, even for another
# service. A server that has failed every check receives its full share of requests again, until the next check has failed.
# With a provider such as Nomad or Docker, every start of any instance is such a change.
#
# Observed with two servers, of which one takes 3 s to answer its check with 503 (needs micromamba and python3):
#   before the change: 0 of 10 requests reach the unhealthy server
#   after adding an unrelated service: 5 of 10 requests reach the unhealthy server
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
micromamba create -q -y -p "$directory/env" --override-channels -c conda-forge traefik==3.7.1
mkdir dynamic
timeout 120 python3 - <<'END' | tee seen
import json, os, socket, subprocess, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

def serve(name):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            fails = name == "unhealthy" and self.path == "/health"
            time.sleep(3 if fails else 0)
            self.send_response(503 if fails else 200)
            self.end_headers()
            if not fails:
                self.wfile.write(name.encode())
        def log_message(self, *_): pass
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return {"url": f"http://127.0.0.1:{server.server_port}"}

def get(name):
    try:
        return urlopen(f"http://{address}/{name}").read().decode()
    except OSError:
        return None

def add_service(name, balancer):
    router = {"rule": f"Path(`/{name}`)", "service": name}
    with open("next", "w") as file:
        json.dump({"http": {"routers": {name: router}, "services": {name: {"loadBalancer": balancer}}}}, file)
    os.rename("next", f"dynamic/{name}.yml")
    while get(name) is None:
        time.sleep(0.1)

def report(when):
    count = [get("web") for _ in range(10)].count("unhealthy")
    print(f"{when}: {count} of 10 requests reach the unhealthy server")

with socket.create_server(("127.0.0.1", 0)) as free:
    address = "%s:%d" % free.getsockname()
traefik = subprocess.Popen(["env/bin/traefik", "--global.checkNewVersion=false", f"--entryPoints.web.address={address}",
                            "--providers.file.directory=dynamic"], stdout=subprocess.DEVNULL)
try:
    add_service("web", {"servers": [serve("healthy"), serve("unhealthy")], "healthCheck": {"path": "/health", "interval": "6s"}})
    time.sleep(12)
    report("before the change")
    add_service("other", {"servers": [serve("other")]})
    report("after adding an unrelated service")
finally:
    traefik.kill()
END
grep -q '^before the change: 0 of' seen
grep -q '^after adding an unrelated service: [1-5] of' seen
