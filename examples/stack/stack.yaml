# A shop: PostgreSQL and Redis on volumes, a web application with a migration, and a Celery worker.
name: shop
variables:
  ACCOUNT: null # The services run as this account. PostgreSQL refuses root.
  PACKAGES: null # The directory with the packages of requirements.txt.
  RELEASE: '1'
  WEB_PORT: 8710
  DB_PORT: 8711
  QUEUE_PORT: 8712
  PROGRAMS: /usr/lib/postgresql/15/bin:/usr/bin:/bin

x-common: &common
  user: ${{ var.ACCOUNT }}
  secrets: [PASSWORD]
  resources: { cpus: 0.2, mem: 256 }

x-shop: &shop
  <<: *common
  dependsOn: [db, queue]
  files: [{ path: shop.py }]
  env:
    PATH: ${{ var.PROGRAMS }}
    PYTHONPATH: ${{ var.PACKAGES }}
    RELEASE: ${{ var.RELEASE }}
    DATABASE_URL: postgresql://shop:${{ secret.PASSWORD }}@${{ service.db.address }}/postgres
    BROKER_URL: redis://:${{ secret.PASSWORD }}@${{ service.queue.address }}

services:
  db:
    <<: *common
    command: exec sh postgres.sh
    files: [{ path: postgres.sh }]
    env:
      PATH: ${{ var.PROGRAMS }}
      PGPORT: ${{ port.sql }}
    ports: [{ name: sql, listen: '${{ var.DB_PORT }}' }]
    volumes: [{ name: data, sizeMiB: 256 }]
    # The port opens before a recovery has finished.
    readinessCheck: { command: grep -q ^ready data/postgres/postmaster.pid }

  queue:
    <<: *common
    argv: [redis-server, redis.conf]
    env:
      PATH: ${{ var.PROGRAMS }}
    files:
      - path: redis.conf
        template: true
        data: |
          port ${{ port.redis }}
          requirepass ${{ secret.PASSWORD }}
          dir data
          appendonly yes
    ports: [{ name: redis, listen: '${{ var.QUEUE_PORT }}' }]
    volumes: [{ name: data, sizeMiB: 256 }]
    # The proxy cannot tell that a connection to Redis is idle, and would wait 30 s for a pool.
    shutdown: { timeoutSeconds: 1 }

  web:
    <<: *shop
    count: 2
    beforeDeploy: { command: python3 -m flask --app shop migrate }
    command: python3 -m gunicorn --bind ${{ address }}:${{ port.http }} --threads 4 shop:app
    ports: [{ name: http, listen: '${{ var.WEB_PORT }}', protocol: http }]
    readinessCheck: { http: { path: / } }

  worker:
    <<: *shop
    # The migration creates the table.
    dependsOn: [db, queue, web]
    command: python3 -m celery --app shop.jobs worker --concurrency 4 --without-mingle
    killGraceSeconds: 120 # A job that is running may finish.
