"""
One member of a Patroni cluster, without PostgreSQL. Makes the ZooKeeper calls of Patroni's main loop through Patroni's
own module, and prints the leader whenever it changes. A leader that cannot renew its lock exits, as PostgreSQL would.
"""

import sys

from patroni.dcs import get_dcs

name, servers = sys.argv[1:]
dcs = get_dcs({
    "name": name,
    "scope": "test",
    # The ttl must cover one loop and two retries.
    "ttl": 9,
    "loop_wait": 1,
    "retry_timeout": 4,
    "zookeeper": {"hosts": servers.split(",")},
})

log_position = 1
known = None
while True:
    cluster = dcs.get_cluster()
    dcs.touch_member({"state": "running", "role": "replica", "conn_url": name})
    leader = cluster.leader.name if cluster.leader else None
    if cluster.is_unlocked():
        leader = name if dcs.attempt_to_acquire_leader() else None
    elif leader == name:
        log_position += 1
        if not dcs.update_leader(log_position):
            sys.exit("could not renew the leader lock")
    if leader and leader != known:
        known = leader
        print("leader:", leader, flush=True)
    dcs.watch(cluster.leader and cluster.leader.index, dcs.loop_wait)
