/** Compose files in the shapes that published ones have. An update changes TAG in `.env` from 1 to 2. */
import type { Files } from '../host.ts';

export interface ComposeCase {
  /** The project's directory. */
  readonly name: string;
  readonly compose: string;
  readonly files?: Files;
  /** The service whose process is killed. */
  readonly crashes: string;
  /** Scripts that run in each container of a service. They must fail until it has started. */
  readonly inside: Readonly<Record<string, string>>;
  /** The same, in the project's directory on the host. */
  readonly onHost: string;
  /** Part of the observation after the update, so that two failures cannot pass as equal. */
  readonly shows: string;
  /** Whether the short form runs it. */
  readonly isShort?: true;
}

const TAG = '${TAG}';
const DATABASE = `127.0.0.1:5001/database:${TAG}`;
const DATABASE_CHECK = `healthcheck:
      test: [CMD, wget, -q, --spider, 127.0.0.1:5432/log]
      interval: 3s
      retries: 20
      start_period: 30s`;

export const cases: readonly ComposeCase[] = [
  {
    name: 'blog',
    isShort: true,
    compose: `
services:
  db:
    image: ${DATABASE}
    command: --plugin=native "two words"
    restart: always
    volumes: [db_data:/var/lib/db]
    environment: [PASSWORD=pa$$word]
    expose: [5432]
    stop_signal: SIGINT
    ${DATABASE_CHECK}
  web:
    image: app:${TAG}
    restart: always
    ports: ["8001:3000"]
    volumes: [uploads:/srv, ./themes:/app/themes:ro]
  shell:
    image: app:1
    entrypoint: sh
    healthcheck: { test: "true", interval: 2s }
    tty: true
    stdin_open: true
    user: ":"
    domainname: example.org
    userns_mode: host
    device_cgroup_rules: ["c 1:3 r"]
    stop_signal: SIGKILL
    labels: { role: shell }
    depends_on: { db: { condition: service_started, restart: true } }
    deploy: { mode: global, placement: { constraints: [node.role==none] } }
    volumes: ["./themes:/themes:ro,Z", "uploads:/srv:z"]
networks: { default: { name: blog-net } }
volumes: { db_data: { name: posts }, uploads: }`,
    files: { 'themes/dark': 'a theme\n' },
    crashes: 'db',
    inside: {
      web: 'get db:5432/log db:5432/password db:5432/arguments; cat themes/dark; stat -c "%u %a" /srv; try touch themes/new',
      shell:
        'readlink /proc/1/fd/0; cat /themes/dark /proc/sys/kernel/domainname; try touch /themes/new; get db.blog-net:5432/password',
    },
    onHost: `get 127.0.0.1:8001/log; try outside 8001; try outside 5432
      shell=$(docker ps -qf label=role=shell)
      docker inspect -f '{{.HostConfig.Binds}}' $shell | grep -o :/themes:ro,Z
      docker inspect -f '{{.HostConfig.UsernsMode}} {{.HostConfig.DeviceCgroupRules}}' $shell`,
    shows: 'started 1 as 70\nstarted 1 as 70\nstopped by INT\nstarted 2 as 70\npa$word',
  },
  {
    name: 'three-tiers',
    compose: `
services:
  db:
    image: 127.0.0.1:5001/database:1
    restart: always
    ${DATABASE_CHECK}
    secrets: [db-password]
    environment: { PASSWORD_FILE: /run/secrets/db-password }
    volumes: [db-data:/var/lib/db]
    networks: [backnet]
  backend:
    image: app:${TAG}
    restart: always
    secrets: [db-password]
    networks: [backnet, frontnet]
    depends_on: { db: { condition: service_healthy } }
  proxy:
    image: proxy:1
    restart: always
    environment: { BACKEND: backend }
    ports: ["80:80"]
    depends_on: [backend]
    networks: [frontnet]
volumes: { db-data: }
secrets: { db-password: { file: db/password.txt } }
networks: { backnet: { internal: true }, frontnet: { driver: bridge } }`,
    files: { 'db/password.txt': 'from a file\n' },
    crashes: 'backend',
    inside: {
      backend: 'get db:5432/log db:5432/password; cat /run/secrets/db-password',
      proxy: 'try get db:5432/log',
    },
    onHost: 'get 127.0.0.1:80/log; try outside 80',
    shows: 'failed: get db:5432/log',
  },
  {
    name: 'built',
    compose: `
services:
  frontend:
    build: { context: frontend, args: ["TAG=${TAG}"] }
    restart: unless-stopped
    ports: ["9229:9229", "8003:3000"]
    healthcheck: { disable: true }
    volumes: [./frontend:/app, /app/modules]`,
    files: { 'frontend/Dockerfile': 'ARG TAG\nFROM app:$TAG\nENV BUILT=yes\n' },
    crashes: 'frontend',
    inside: { frontend: 'echo $BUILT; ls; cat modules/library' },
    onHost: 'get 127.0.0.1:8003/log; docker ps -qf name=built-frontend -f health=none | wc -l',
    shows: 'yes\nDockerfile\nmodules\nfrom the image',
  },
  {
    name: 'migration',
    isShort: true,
    compose: `
services:
  migrate:
    image: proxy:${TAG}
    entrypoint: [sh, -c]
    command: ["echo schema $$VERSION $$(cat /run/secrets/token) >>/shared/schema"]
    secrets: [token]
    volumes: [shared:/shared]
  api:
    image: app:${TAG}
    restart: on-failure:3
    command: [sh, -ec, "cp /shared/schema /srv; exec serve 3000 /srv"]
    depends_on: { migrate: { condition: service_completed_successfully } }
    volumes: [shared:/shared:ro]
    ports: ["8004:3000"]
volumes: { shared: }
secrets: { token: { environment: TOKEN } }`,
    crashes: 'api',
    inside: { api: 'grep -o " /shared [^ ]* r." /proc/mounts' },
    onHost: 'get 127.0.0.1:8004/schema 127.0.0.1:8004/log',
    shows: 'schema 1 from-dotenv\nschema 2 from-dotenv\n',
  },
  {
    name: 'my_monitoring',
    compose: `
services:
  time_series:
    image: ${DATABASE}
    container_name: Metrics.Store
    restart: unless-stopped
    environment: { PASSWORD: x }
    volumes: [./data:/var/lib/db]
    networks: { default: { aliases: [tsdb] } }
  dashboard:
    image: app:${TAG}
    restart: unless-stopped
    links: ["time_series:source"]
    configs: [inline, { source: sources, target: /etc/sources.yml }]
configs:
  inline: { content: "tag ${TAG} costs $$5" }
  sources: { file: sources.yml }`,
    files: { 'sources.yml': 'url: ${{ literal }}\n' },
    crashes: 'time_series',
    inside: {
      dashboard:
        'for name in time_series Metrics.Store tsdb source; do get $name:5432/log; done; cat /etc/sources.yml /inline',
    },
    onHost: 'cat data/log; stat -c %u data',
    shows: 'url: ${{ literal }}\ntag 2 costs $5',
  },
  {
    name: 'variables',
    compose: `
x-common: &common { image: "app:${TAG}", restart: always }
services:
  web:
    <<: *common
    env_file: web.env
    working_dir: /tmp
    environment:
      A_DEFAULT: \${MISSING:-fallback}
      A_TEMPLATE: $\${{ index }} $$$$ $$PORT0
      A_LINES: "one\\ntwo"
      A_EMPTY: ""
      A_UNSET:
      TOKEN:
      TMPDIR: /srv
      HOSTNAME: 0.0.0.0
      HOME: /srv
      PATH: /bin:/opt
  debug: { <<: *common, profiles: [debug] }`,
    files: {
      'web.env': 'A_FILE="a # b"\n',
      'compose.override.yaml':
        'services: { web: { ports: ["8006:3000"], environment: [A_OVERRIDE=1] } }',
    },
    crashes: 'web',
    inside: { web: 'env | grep -E "^(A_|two|TOKEN|TMPDIR|HOSTNAME|HOME|PATH)" | sort' },
    onHost: 'get 127.0.0.1:8006/log',
    shows: 'A_OVERRIDE=1\nA_TEMPLATE=${{ index }} $$ $PORT0',
  },
  {
    name: 'resolver',
    compose: `
services:
  dns:
    image: proxy:${TAG}
    command: [sh, -c, "httpd -p 81 -h /tmp; exec serve 80 /tmp"]
    restart: always
    hostname: resolver
    labels: [role=dns]
    cap_add: [NET_ADMIN]
    sysctls: [net.ipv4.conf.all.src_valid_mark=1]
    extra_hosts: ["printer:10.1.2.3"]
    ports: ["5353:53/udp", "127.0.0.1:8007:80", "8017-8018:80-81", "82"]`,
    crashes: 'dns',
    inside: {
      dns: 'hostname; cat /proc/sys/net/ipv4/conf/all/src_valid_mark; grep printer /etc/hosts',
    },
    // The container counts the datagrams that reach a closed port.
    onHost: `bash -c 'echo >/dev/udp/127.0.0.1/5353'
      docker exec $(docker ps -qf label=role=dns) grep -qE '^Udp: [0-9]+ [1-9]' /proc/net/snmp
      for port in 8007 8017 8018; do get 127.0.0.1:$port/log; try outside $port; done`,
    shows: 'failed: outside 8007\nstarted 2 as 0\nworked: outside 8017',
  },
  {
    name: 'queue',
    compose: `
services:
  broker:
    image: proxy:${TAG}
    command: [sh, -c, "mkdir -p /store/$$HOSTNAME; hostname >/store/name; cd /store/$$(hostname); exec serve 80 ."]
    restart: always
    volumes: [store:/store]
  exporter:
    image: app:1
    volumes: [store:/store:ro, /:/rootfs:ro, /sys:/sys:ro]
volumes: { store: }`,
    crashes: 'broker',
    inside: {
      // Under Compose, only a crash keeps the host name.
      broker: 'last $(hostname)/log; [ "$PHASE" != crash ] || cat /store/$(hostname)/log',
      exporter: 'last $(cat /store/name)/log; ls /rootfs/run/netns; try touch /rootfs/run/written',
    },
    onHost: '',
    shows: 'started 2 as 0\noutside',
  },
  {
    name: 'workers',
    compose: `
services:
  worker:
    image: app:${TAG}
    labels: { org.example.team: search }
    deploy:
      replicas: 2
      restart_policy: { condition: any }
      resources:
        limits: { cpus: "0.5", memory: 64M, pids: 100 }
        reservations: { memory: 16M }`,
    crashes: 'worker',
    inside: { worker: 'last worker:3000/log; nslookup -type=a worker. | grep -c ^Name: | grep 2' },
    onHost: 'docker ps --filter label=org.example.team=search --format "{{.State}}"',
    shows: 'memory 67108864, cpus 0.5, processes 100',
  },
  {
    name: 'hardened',
    compose: `
services:
  web:
    image: app:${TAG}
    restart: always
    user: "1234:1234"
    group_add: ["70"]
    entrypoint: serve 3000
    command: /tmp
    init: true
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    runtime: runc
    tmpfs: /tmp
    volumes: [{ type: tmpfs, target: /cache, tmpfs: { size: 1m } }]
    shm_size: 8m
    ulimits: { nofile: { soft: 200, hard: 300 } }
    mem_limit: 24m
    stop_grace_period: 1m30s
    healthcheck: { interval: 2s }
    logging: { driver: json-file, options: { max-size: 1m } }
    ports: [{ target: 3000, published: 8009 }]`,
    crashes: 'web',
    inside: {
      web: 'grep -o " / [^ ]* r." /proc/mounts; df /cache /dev/shm; grep "open files" /proc/1/limits',
    },
    onHost: 'get 127.0.0.1:8009/log',
    shows: 'started 2 as 1234',
  },
  {
    name: 'media',
    compose: `
services:
  server:
    image: proxy:${TAG}
    command: serve 8010 /media
    network_mode: host
    restart: always
    volumes: [{ type: bind, source: ./library, target: /media/ }]
  indexer:
    image: app:1
    network_mode: none`,
    files: { 'library/film': 'a film\n' },
    crashes: 'server',
    inside: { server: 'cat /media/film', indexer: 'ls /sys/class/net; get 127.0.0.1:3000/log' },
    onHost: 'get 127.0.0.1:8010/log; try outside 8010',
    shows: 'stopped by TERM\nstarted 2 as 0',
  },
  {
    name: 'cache',
    compose: `
services:
  db:
    image: ${DATABASE}
    restart: always
    environment: { PASSWORD: another }
    ports: ["8011:5432"]`,
    crashes: 'db',
    // After `down`, Compose leaves the image's volume behind, and mesozoo uses it again.
    inside: { db: 'get db:5432/password; [ -z "${PHASE##*again}" ] || cat /var/lib/db/log' },
    onHost: 'last 127.0.0.1:8011/log',
    shows: 'another\nstarted 1 as 70\nstarted 1 as 70\nstopped by TERM\nstarted 2 as 70',
  },
];
