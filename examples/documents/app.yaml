name: documents
source: .
variables:
  PORT: 8710
  WEBHOOK_URL: http://127.0.0.1:8711/
services:
  worker:
    functions: [functions.ts, order.ts]
    count: 2
    env: { WEBHOOK_URL: '${{ var.WEBHOOK_URL }}' }
    resources: { cpus: 0.2, mem: 256 }
  api:
    dependsOn: [worker]
    command: exec "$MESOZOO_CLI" run api.ts
    resources: { cpus: 0.2, mem: 256 }
    ports:
      - name: http
        listen: ${{ var.PORT }}
schedules:
  nightly: { cron: '30 2 * * *', function: notify, input: { type: night } }
