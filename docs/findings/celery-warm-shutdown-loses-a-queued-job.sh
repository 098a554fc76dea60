#!/bin/bash
# Celery 5.2.7 with kombu 5.2.4 (the kombu of Debian 12) and Redis as its broker loses a job that is sent just after
# a worker got SIGTERM, although that is the "warm shutdown" and the job never started. The worker has stopped reading,
# but its BRPOP is still pending for up to a second and takes the job. The job is then neither in the queue nor among the
# unacknowledged ones, so `acks_late` and the visibility timeout do not bring it back. Celery 5.7.0 returns it to the queue.
#
# Observed in six shutdowns of a worker that runs another job (needs micromamba):
#   celery==5.2.7 kombu==5.2.4 redis==4.3.4: jobs were lost
#   celery==5.7.0 kombu==5.7.0 redis==8.2.1: no job was lost
set -euo pipefail
directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; rm -rf "$directory"' EXIT
cd "$directory"
micromamba create -q -y -p "$directory/env" --override-channels -c conda-forge redis-server==7.2.11 python=3.11 pip
env/bin/redis-server --port 0 --unixsocket "$directory/socket" --save '' >/dev/null &

cat >jobs.py <<'END'
import os, time
from celery import Celery
app = Celery("jobs", broker=f"redis+socket://{os.getcwd()}/socket")
app.conf.task_acks_late = True

@app.task
def work(name):
    open(name, "w").close()
    time.sleep(4)
END
cat >trial.py <<'END'
import os, subprocess, sys, time, redis
from jobs import work
store = redis.Redis(unix_socket_path="socket")
lost = 0
for trial in range(6):
    store.flushall()
    first, second = (f"{name}-{os.getpid()}-{trial}" for name in ("first", "second"))
    options = "-A jobs worker -c 2 --without-mingle --without-gossip --without-heartbeat".split()
    worker = subprocess.Popen([sys.executable, "-m", "celery", *options], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    work.delay(first)
    while not os.path.exists(first):
        time.sleep(0.05)
    worker.terminate()
    time.sleep(0.3)
    work.delay(second)
    worker.wait()
    lost += not (os.path.exists(second) or store.llen("celery") or store.hlen("unacked"))
print("jobs were lost" if lost else "no job was lost")
END
for versions in 'celery==5.2.7 kombu==5.2.4 redis==4.3.4' 'celery==5.7.0 kombu==5.7.0 redis==8.2.1'; do
  rm -rf packages
  # shellcheck disable=SC2086 # three requirements
  env/bin/python -m pip install -q --root-user-action ignore --target packages $versions
  echo "$versions: $(PYTHONPATH=packages timeout 400 env/bin/python trial.py)"
done | tee seen
grep -qx 'celery==5.2.7.*: jobs were lost' seen
grep -qx 'celery==5.7.0.*: no job was lost' seen
