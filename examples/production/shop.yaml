# A shop: Django under gunicorn, a worker, PostgreSQL, and a nightly backup with restic.
name: shop
variables:
  RELEASE: '1'

x-common: &common
  resources: { cpus: 0.2, mem: 256 }

x-django: &django
  <<: *common
  dependsOn: [db]
  files: [{ path: shop.py }, { path: backup.sh }]
  secrets:
    - PGPASSWORD=secret:shop/db-password
    - RESTIC_PASSWORD=secret:shop/backup-password
  env:
    RELEASE: ${{ var.RELEASE }}
    PGHOST: ${{ service.db.host }}
    PGPORT: ${{ service.db.port }}

services:
  db:
    <<: *common
    command: exec sh postgres.sh
    files: [{ path: postgres.sh }]
    secrets: [PGPASSWORD=secret:shop/db-password]
    env: { PGPORT: '${{ port.sql }}' }
    ports: [{ name: sql, listen: 5432 }]
    volumes: [{ name: data, path: data, sizeMiB: 512 }]
    readinessCheck: { command: grep -q ^ready data/postgres/postmaster.pid }
    killSignal: SIGINT # On SIGTERM, PostgreSQL would wait for its clients.

  web:
    <<: *django
    count: 2
    beforeDeploy: { command: python3 shop.py migrate }
    command: exec gunicorn --bind ${{ address }}:${{ port.http }} --threads 8 shop:application
    secrets: [PGPASSWORD=secret:shop/db-password]
    ports:
      - name: http
        listen: 8000
        protocol: http
        domains: [shop.example.org, www.example.org]
    readinessCheck: { http: { path: / } }

  worker:
    <<: *django
    dependsOn: [db, web] # The migration creates the table.
    command: exec python3 shop.py work

schedules:
  backup:
    cron: 30 2 * * *
    service: worker
    command: sh backup.sh
    timeoutSeconds: 3600
