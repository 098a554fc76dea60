# stack.yaml in containers. The servers listen on their usual ports, each in a network of its own.
name: shop
variables:
  ACCOUNT: null
  IMAGE: shop
  RELEASE: '1'
  WEB_PORT: 8710
  DB_PORT: 8711
  QUEUE_PORT: 8712

x-common: &common
  image: ${{ var.IMAGE }}
  user: ${{ var.ACCOUNT }}
  runAs: account
  secrets: [PASSWORD]
  resources: { cpus: 0.2, mem: 256 }

x-shop: &shop
  <<: *common
  dependsOn: [db, queue]
  env:
    RELEASE: ${{ var.RELEASE }}
    DATABASE_URL: postgresql://shop:${{ secret.PASSWORD }}@${{ service.db.address }}/postgres
    BROKER_URL: redis://:${{ secret.PASSWORD }}@${{ service.queue.address }}

services:
  db:
    <<: *common
    argv: [sh, /app/postgres.sh]
    ports: [{ name: sql, containerPort: 5432, listen: '${{ var.DB_PORT }}' }]
    volumes: [{ name: data, path: /app/data, sizeMiB: 256 }]
    readinessCheck: { command: grep -q ^ready /app/data/postgres/postmaster.pid }

  queue:
    <<: *common
    command: redis-server --dir /data --appendonly yes --requirepass "$PASSWORD"
    ports: [{ name: redis, containerPort: 6379, listen: '${{ var.QUEUE_PORT }}' }]
    volumes: [{ name: data, path: /data, sizeMiB: 256 }]
    # The proxy cannot tell that a connection to Redis is idle, and would wait 30 s for a pool.
    shutdown: { timeoutSeconds: 1 }

  web:
    <<: *shop
    count: 2
    beforeDeploy: { command: python3 -m flask --app shop migrate }
    command: python3 -m gunicorn --bind 0.0.0.0:${{ port.http }} --threads 4 shop:app
    ports: [{ name: http, containerPort: 8000, listen: '${{ var.WEB_PORT }}', protocol: http }]
    readinessCheck: { http: { path: / } }

  worker:
    <<: *shop
    dependsOn: [db, queue, web]
    command: python3 -m celery --app shop.jobs worker --concurrency 4 --without-mingle
    killGraceSeconds: 120
