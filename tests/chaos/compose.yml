# What the chaos tests change in docker-compose.yml: a third coord with a small disk, a place where tasks note their
# runs, and a container that reaches the disks from outside. The volumes are in memory, and live while one has them.
services:
  agent-1: { volumes: ["runs:/runs"] }
  agent-2: { volumes: ["runs:/runs"] }
  agent-3: { volumes: ["runs:/runs"] }
  disks:
    image: ${MESOZOO_IMAGE:-mesozoo}
    pull_policy: never
    command: [sleep, infinity]
    init: true
    stop_signal: SIGKILL
    network_mode: none
    healthcheck: { disable: true }
    depends_on:
      bootstrap: { condition: service_completed_successfully }
    volumes:
      - coord-1:/data/coord-1
      - coord-2:/data/coord-2
      - coord-3:/data/coord-3
      - runs:/runs

volumes:
  coord-3:
    driver_opts: { type: tmpfs, device: tmpfs, o: "size=512m,uid=1000,gid=1000,mode=700" }
  runs:
    driver_opts: { type: tmpfs, device: tmpfs, o: "size=128m,uid=1000,gid=1000,mode=755" }
