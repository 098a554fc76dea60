#!/bin/bash
# Nomad 1.11.3 ignores a task's shutdown_delay when a changed template restarts the task. The task is signalled at once, so a
# load balancer has no time to stop sending requests to it. Stopping the job honours the delay. Upstream: hashicorp/nomad#25289.
#
# Observed with shutdown_delay = "20s" (needs micromamba):
#   variable changed: signalled before the delay
#   job stopped: signalled after the delay
set -euo pipefail
directory=$(mktemp -d)
trap 'kill -INT $(jobs -p) 2> /dev/null || true; wait; rm -rf "$directory"' EXIT
cd "$directory"
micromamba create -q -y -p "$directory/env" --override-channels -c conda-forge nomad==1.11.3
export PATH="$directory/env/bin:$PATH" NOMAD_ADDR=http://127.0.0.1:14646
cat > agent.hcl <<'END'
disable_update_check = true
ports { http = 14646, rpc = 14647, serf = 14648 }
consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
client {
  cpu_total_compute = 1000
  options { "driver.allowlist" = "raw_exec", "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean" }
}
END
cat > web.hcl <<END
job "web" {
  task "web" {
    driver = "raw_exec"
    kill_signal = "SIGTERM"
    shutdown_delay = "20s"
    config {
      command = "/bin/sh"
      args = ["-c", "cd $directory; trap 'touch signalled; exit' TERM; touch started; while :; do sleep 0.2; done"]
    }
    service {
      name = "web"
      provider = "nomad"
    }
    template {
      data = "{{ with nomadVar \"nomad/jobs/web\" }}{{ .value }}{{ end }}"
      destination = "local/value"
      splay = "0s"
    }
  }
}
END
# As root, Nomad would leave cgroups behind.
as_user=()
if ((EUID == 0)); then chown 65534 . && as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups); fi
HOME=$directory TMPDIR=$directory "${as_user[@]}" nomad agent -dev -config agent.hcl > agent.log 2>&1 &

retry() { for _ in {1..120}; do "$@" &> /dev/null && return; sleep 0.5; done; "$@"; }
measure() {
  retry rm started
  sleep 3
  SECONDS=0
  "${@:2}" &> /dev/null
  retry rm signalled
  echo "$1: signalled $( ((SECONDS < 20)) && echo before || echo after) the delay" | tee -a seen
}
retry nomad var put nomad/jobs/web value=1
nomad job run -detach web.hcl &> /dev/null
measure 'variable changed' nomad var put -force nomad/jobs/web value=2
measure 'job stopped' nomad job stop -detach web
grep -qx 'variable changed: signalled before the delay' seen
grep -qx 'job stopped: signalled after the delay' seen
