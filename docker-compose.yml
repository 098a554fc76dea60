# A complete cluster in containers: three clustered NATS servers, three coords, two masters and three agents. It survives
# the loss of any one container. Run "npm run secrets" first. Usage: docs/operations/containers.md.
name: mesozoo

x-mesozoo: &mesozoo
  image: ${MESOZOO_IMAGE:-mesozoo}
  # The bootstrap service, which runs first, builds the image.
  pull_policy: never
  # An init process reaps orphaned task processes and forwards signals.
  init: true
  restart: unless-stopped
  stop_grace_period: 10s
  # Docker's default log grows without a limit.
  logging: &logging { driver: json-file, options: { max-size: 8m, max-file: '4' } }

x-connection: &connection
  MESOZOO_NATS: nats://nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
  # HTTP ports are published only on the host's loopback, whose clients a container sees as remote.
  MESOZOO_HTTP_TLS: ${MESOZOO_HTTP_TLS:-optional}
  MESOZOO_SYSTEM_SECRET: ${MESOZOO_SYSTEM_SECRET:?generate the secrets first with "npm run secrets"}

# Each service waits for its own dependencies. depends_on is here for the stop order: agents, masters, coords, NATS.
x-coord: &coord
  <<: *mesozoo
  # The lock keeps a restore or recovery off a volume that is in use (supervisor/backup/compose-volumes.ts).
  command: [sh, -c, exec flock --shared --no-fork $$MESOZOO_DATA node actors/coord/main.ts]
  # NATS, coords and masters get cpu time before other containers, which have 1024. An agent's container includes its
  # tasks, so it keeps the default, and the tasks run at a higher nice value.
  cpu_shares: &control-plane-shares 10240
  depends_on:
    bootstrap: { condition: service_completed_successfully }
    nats-1: { condition: service_started }
    nats-2: { condition: service_started }
    nats-3: { condition: service_started }

x-coord-environment: &coord-environment
  <<: *connection
  # Same value as in supervisor/children/server-command.ts.
  NODE_OPTIONS: --max-semi-space-size=8
  MESOZOO_ZOO_CFG: /etc/mesozoo/zoo.cfg
  # A container cannot tell which account uses a published port, so ZooKeeper clients need a login, unless this is "optional".
  MESOZOO_ZOOKEEPER_LOGIN: ${MESOZOO_ZOOKEEPER_LOGIN:-}
  MESOZOO_COORDS_PER_HOST: 3
  MESOZOO_COORD_SECRET: ${MESOZOO_COORD_SECRET:?generate the secrets first with "npm run secrets"}

x-master: &master
  <<: *mesozoo
  command: [sh, -c, exec flock --shared --no-fork $$MESOZOO_HISTORY node actors/master/main.ts]
  cpu_shares: *control-plane-shares
  depends_on: [coord-1, coord-2, coord-3]

x-master-environment: &master-environment
  <<: *connection
  NODE_OPTIONS: --max-semi-space-size=8
  MESOZOO_MASTER_SECRET: ${MESOZOO_MASTER_SECRET:?generate the secrets first with "npm run secrets"}
  # Shows recovery soon after a container is killed. Without it, batch tasks wait until their agent returns.
  MESOZOO_AGENT_REMOVE_SECONDS: ${MESOZOO_AGENT_REMOVE_SECONDS:-30}
  # Serves the Mesos API and /metrics to other containers and, through the published port, to the host.
  MESOZOO_HTTP_HOST: 0.0.0.0
  # The user `client` has the same password for HTTP as for NATS.
  MESOZOO_HTTP_SECRET: ${MESOZOO_CLIENT_SECRET:?generate the secrets first with "npm run secrets"}

x-agent: &agent
  <<: *mesozoo
  command: [node, actors/agent/main.ts]
  depends_on: [master-1, master-2]
  # An agent exits as soon as its tasks have had their warnings, drains and grace periods. To hurry: docker compose stop -t 5
  stop_grace_period: 2h

x-agent-environment: &agent-environment
  <<: *connection
  MESOZOO_AGENT_SECRET: ${MESOZOO_AGENT_SECRET:?generate the secrets first with "npm run secrets"}
  # Tasks would die with the container, so they are stopped gracefully and requeued.
  MESOZOO_TASKS_AT_STOP: requeue
  # All three agents see the whole host, so each offers a third of its resources.
  MESOZOO_AGENTS_PER_HOST: 3
  # Other containers may use the service proxy and its DNS server.
  MESOZOO_PROXY_HOST: 0.0.0.0
  # Agents fetch task files from each other by host name.
  MESOZOO_HTTP_HOST: 0.0.0.0
  MESOZOO_HTTP_SECRET: ${MESOZOO_CLIENT_SECRET:?generate the secrets first with "npm run secrets"}

x-nats: &nats
  image: ${MESOZOO_NATS_IMAGE:-nats:2.10-alpine}
  command: [nats-server, --config, /etc/mesozoo/nats-cluster.conf]
  # Compose does not notice a change of a mounted file. This digest of infra/nats*.conf, which "npm test" checks, makes
  # an upgrade replace the containers.
  labels: { mesozoo.config-digest: "63b7c04cc406" }
  cpu_shares: *control-plane-shares
  restart: unless-stopped
  logging: *logging
  volumes:
    # To add users, point MESOZOO_NATS_CONF to the output of "mesozoo user nats-config" (docs/operations/access.md).
    - ${MESOZOO_NATS_CONF:-./infra/nats.conf}:/etc/mesozoo/nats.conf:ro
    - ./infra/nats-cluster.conf:/etc/mesozoo/nats-cluster.conf:ro
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz"]
    interval: 3s
    timeout: 3s
    retries: 2
    start_period: 10s

x-nats-environment: &nats-environment
  # Same value as in supervisor/cluster/cluster.ts.
  GOGC: 400
  MESOZOO_COORD_SECRET: ${MESOZOO_COORD_SECRET}
  MESOZOO_MASTER_SECRET: ${MESOZOO_MASTER_SECRET}
  MESOZOO_AGENT_SECRET: ${MESOZOO_AGENT_SECRET}
  MESOZOO_CLIENT_SECRET: ${MESOZOO_CLIENT_SECRET:?generate the secrets first with "npm run secrets"}
  MESOZOO_ROUTE_SECRET: ${MESOZOO_ROUTE_SECRET:?generate the secrets first with "npm run secrets"}
  MESOZOO_ANONYMOUS_USER: '""'
  MESOZOO_NATS_ROUTES: >-
    ["nats-route://route:${MESOZOO_ROUTE_SECRET}@nats-1:6222",
     "nats-route://route:${MESOZOO_ROUTE_SECRET}@nats-2:6222",
     "nats-route://route:${MESOZOO_ROUTE_SECRET}@nats-3:6222"]

services:
  nats-1:
    <<: *nats
    environment: { <<: *nats-environment, MESOZOO_NATS_NAME: nats-1 }
    ports: ["127.0.0.1:${MESOZOO_NATS_PORT_1:-4222}:4222"]
  nats-2:
    <<: *nats
    environment: { <<: *nats-environment, MESOZOO_NATS_NAME: nats-2 }
    ports: ["127.0.0.1:${MESOZOO_NATS_PORT_2:-4223}:4222"]
  nats-3:
    <<: *nats
    environment: { <<: *nats-environment, MESOZOO_NATS_NAME: nats-3 }
    ports: ["127.0.0.1:${MESOZOO_NATS_PORT_3:-4224}:4222"]

  # Runs before every start of the coords. It bootstraps the cluster if all three volumes are empty, and otherwise does
  # nothing. A coord that has lost its volume therefore finds no bootstrap record, and rejoins through the others.
  # Before the servers migrate the data of an old release, it keeps a copy of each volume's state.
  bootstrap:
    <<: *mesozoo
    build: { context: ., dockerfile: infra/Dockerfile, args: [MESOZOO_NODE_IMAGE] }
    pull_policy: missing
    entrypoint: [flock, --shared, --no-fork, /data/coord-1]
    command: [node, supervisor/install/compose/bootstrap.ts, 1=/data/coord-1, 2=/data/coord-2, 3=/data/coord-3]
    network_mode: none
    restart: "no"
    healthcheck: { disable: true }
    volumes:
      - coord-1:/data/coord-1
      - coord-2:/data/coord-2
      - coord-3:/data/coord-3
      - master-1:/data/master-1
      - master-2:/data/master-2
      - agent-1:/data/agent-1
      - agent-2:/data/agent-2
      - agent-3:/data/agent-3

  # Runs only on request: "docker compose run --rm maintenance backup …" or "… recover".
  maintenance:
    <<: *mesozoo
    profiles: [maintenance]
    entrypoint: [mesozoo]
    user: root
    working_dir: /backups
    restart: "no"
    healthcheck: { disable: true }
    environment:
      <<: *connection
      MESOZOO_COMPOSE_VOLUMES: /data
      MESOZOO_COORD_SECRET: ${MESOZOO_COORD_SECRET}
      MESOZOO_MASTER_SECRET: ${MESOZOO_MASTER_SECRET}
      MESOZOO_AGENT_SECRET: ${MESOZOO_AGENT_SECRET}
      MESOZOO_CLIENT_SECRET: ${MESOZOO_CLIENT_SECRET}
    volumes:
      - ${MESOZOO_BACKUPS:-./backups}:/backups
      - coord-1:/data/coord-1
      - coord-2:/data/coord-2
      - coord-3:/data/coord-3
      - master-1:/data/master-1
      - master-2:/data/master-2
      - agent-1:/data/agent-1
      - agent-2:/data/agent-2
      - agent-3:/data/agent-3

  coord-1:
    <<: *coord
    hostname: coord-1
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 1, MESOZOO_HTTP_NAMES: coord-1, MESOZOO_DATA: /data/coord-1 }
    volumes: ["coord-1:/data/coord-1", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_1:-2181}:2181"]
  coord-2:
    <<: *coord
    hostname: coord-2
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 2, MESOZOO_HTTP_NAMES: coord-2, MESOZOO_DATA: /data/coord-2 }
    volumes: ["coord-2:/data/coord-2", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_2:-2182}:2181"]
  coord-3:
    <<: *coord
    hostname: coord-3
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 3, MESOZOO_HTTP_NAMES: coord-3, MESOZOO_DATA: /data/coord-3 }
    volumes: ["coord-3:/data/coord-3", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_3:-2183}:2181"]

  # A master's id is its host name plus a suffix that changes at every start. Its port is the same inside and outside the
  # container, so that a redirect to the leader works in both networks.
  master-1:
    <<: *master
    hostname: master-1
    environment:
      <<: *master-environment
      MESOZOO_HISTORY: /data/master-1
      MESOZOO_PORT: ${MESOZOO_MASTER_PORT_1:-5050}
    volumes: ["master-1:/data/master-1"]
    ports: ["127.0.0.1:${MESOZOO_MASTER_PORT_1:-5050}:${MESOZOO_MASTER_PORT_1:-5050}"]
  master-2:
    <<: *master
    hostname: master-2
    environment:
      <<: *master-environment
      MESOZOO_HISTORY: /data/master-2
      MESOZOO_PORT: ${MESOZOO_MASTER_PORT_2:-5150}
    volumes: ["master-2:/data/master-2"]
    ports: ["127.0.0.1:${MESOZOO_MASTER_PORT_2:-5150}:${MESOZOO_MASTER_PORT_2:-5150}"]

  agent-1:
    <<: *agent
    hostname: agent-1
    environment: { <<: *agent-environment, MESOZOO_NAME: agent-1, MESOZOO_DATA: /data/agent-1 }
    volumes: ["agent-1:/data/agent-1"]
    ports: ["127.0.0.1:${MESOZOO_AGENT_PORT_1:-5051}:5051"]
  agent-2:
    <<: *agent
    hostname: agent-2
    environment: { <<: *agent-environment, MESOZOO_NAME: agent-2, MESOZOO_DATA: /data/agent-2 }
    volumes: ["agent-2:/data/agent-2"]
    ports: ["127.0.0.1:${MESOZOO_AGENT_PORT_2:-5151}:5051"]
  agent-3:
    <<: *agent
    hostname: agent-3
    environment: { <<: *agent-environment, MESOZOO_NAME: agent-3, MESOZOO_DATA: /data/agent-3 }
    volumes: ["agent-3:/data/agent-3"]
    ports: ["127.0.0.1:${MESOZOO_AGENT_PORT_3:-5251}:5051"]

volumes:
  coord-1:
  coord-2:
  coord-3:
  master-1:
  master-2:
  agent-1:
  agent-2:
  agent-3:
