# A whole cluster in containers: three clustered NATS servers, three coords, two masters, three agents. Each of them may
# be stopped while the others go on. First: npm run secrets. How to use it: docs/guides/containers.md.
name: mesozoo

x-mesozoo: &mesozoo
  image: ${MESOZOO_IMAGE:-mesozoo}
  # The founder, which comes first, builds it.
  pull_policy: never
  # Process 1 reaps what tasks leave behind, and hands signals on.
  init: true
  restart: unless-stopped
  stop_grace_period: 10s

x-connection: &connection
  MESOZOO_NATS: nats://nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
  MESOZOO_SYSTEM_SECRET: ${MESOZOO_SYSTEM_SECRET:?make the secrets first with "npm run secrets"}

# Each waits by itself for what it needs. The order is that of stopping, backwards: agents, masters, coords, NATS.
x-coord: &coord
  <<: *mesozoo
  command: [node, actors/coord/main.ts]
  depends_on:
    founder: { condition: service_completed_successfully }
    nats-1: { condition: service_started }
    nats-2: { condition: service_started }
    nats-3: { condition: service_started }

x-coord-environment: &coord-environment
  <<: *connection
  # As in supervisor/children/server-command.ts.
  NODE_OPTIONS: --max-semi-space-size=8
  MESOZOO_ZOO_CFG: /etc/mesozoo/zoo.cfg
  MESOZOO_COORD_SECRET: ${MESOZOO_COORD_SECRET:?make the secrets first with "npm run secrets"}

x-master: &master
  <<: *mesozoo
  command: [node, actors/master/main.ts]
  depends_on: [coord-1, coord-2, coord-3]

x-master-environment: &master-environment
  <<: *connection
  NODE_OPTIONS: --max-semi-space-size=8
  MESOZOO_MASTER_SECRET: ${MESOZOO_MASTER_SECRET:?make the secrets first with "npm run secrets"}
  # Mesos' API and /metrics, for other containers and, through what is published, for this machine.
  MESOZOO_HTTP_HOST: 0.0.0.0
  # The user `client` has the same password there as on NATS.
  MESOZOO_HTTP_SECRET: ${MESOZOO_CLIENT_SECRET:?make the secrets first with "npm run secrets"}

x-agent: &agent
  <<: *mesozoo
  command: [node, actors/agent/main.ts]
  depends_on: [master-1, master-2]
  # It ends its tasks first, each with its grace.
  stop_grace_period: 20s

x-agent-environment: &agent-environment
  <<: *connection
  MESOZOO_AGENT_SECRET: ${MESOZOO_AGENT_SECRET:?make the secrets first with "npm run secrets"}
  # Tasks would die with the container: they get their grace, and start again where there is room.
  MESOZOO_TASKS_AT_STOP: requeue
  # All three see the whole machine: each offers a third of it.
  MESOZOO_AGENTS_ON_MACHINE: 3
  # They fetch the files of tasks from each other, by their host names.
  MESOZOO_HTTP_HOST: 0.0.0.0
  MESOZOO_HTTP_SECRET: ${MESOZOO_CLIENT_SECRET:?make the secrets first with "npm run secrets"}

x-nats: &nats
  image: nats:2.10-alpine
  command: [nats-server, --config, /etc/mesozoo/nats-cluster.conf]
  restart: unless-stopped
  volumes:
    # With users: what "mesozoo user nats-config" prints (docs/guides/several-people.md).
    - ${MESOZOO_NATS_CONF:-./infra/nats.conf}:/etc/mesozoo/nats.conf:ro
    - ./infra/nats-cluster.conf:/etc/mesozoo/nats-cluster.conf:ro
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz"]
    interval: 3s
    timeout: 3s
    retries: 2
    start_period: 10s

x-nats-environment: &nats-environment
  # As in supervisor/cluster.ts.
  GOGC: 400
  MESOZOO_COORD_SECRET: ${MESOZOO_COORD_SECRET}
  MESOZOO_MASTER_SECRET: ${MESOZOO_MASTER_SECRET}
  MESOZOO_AGENT_SECRET: ${MESOZOO_AGENT_SECRET}
  MESOZOO_CLIENT_SECRET: ${MESOZOO_CLIENT_SECRET:?make the secrets first with "npm run secrets"}
  MESOZOO_ROUTE_SECRET: ${MESOZOO_ROUTE_SECRET:?make the secrets first with "npm run secrets"}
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

  # Before the coords, each time: creates the cluster where all three disks are empty, and else does nothing. A coord
  # whose volume was lost finds no order to create anything: it is admitted again by the others.
  founder:
    <<: *mesozoo
    build: { context: ., dockerfile: infra/Dockerfile }
    pull_policy: missing
    command: [node, supervisor/install/compose/found.ts, 1=/data/coord-1, 2=/data/coord-2, 3=/data/coord-3]
    network_mode: none
    restart: "no"
    healthcheck: { disable: true }
    volumes:
      - coord-1:/data/coord-1
      - coord-2:/data/coord-2
      - coord-3:/data/coord-3

  coord-1:
    <<: *coord
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 1, MESOZOO_DATA: /data/coord-1 }
    volumes: ["coord-1:/data/coord-1", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_1:-2181}:2181"]
  coord-2:
    <<: *coord
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 2, MESOZOO_DATA: /data/coord-2 }
    volumes: ["coord-2:/data/coord-2", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_2:-2182}:2181"]
  coord-3:
    <<: *coord
    environment: { <<: *coord-environment, MESOZOO_MEMBER: 3, MESOZOO_DATA: /data/coord-3 }
    volumes: ["coord-3:/data/coord-3", "./infra/zoo.cfg:/etc/mesozoo/zoo.cfg:ro"]
    ports: ["127.0.0.1:${MESOZOO_ZOOKEEPER_PORT_3:-2183}:2181"]

  # A master's id is its host's name and something new at each start. Its port is the same inside and outside, so that
  # a redirect to the leader holds for both.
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
