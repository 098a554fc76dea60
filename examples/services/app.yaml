# yaml-language-server: $schema=../../docs/reference/service.schema.json
name: hello
variables:
  AUDIENCE: world
  COUNT: 1
x-small: &small { cpus: 0.1, mem: 64 }
services:
  greeter:
    argv: [python3, greeter.py]
    files: [{ path: greeter.py }]
    secrets: [GREETING]
    resources: *small
    ports: [{ name: http, listen: 8701 }]
  web:
    dependsOn: [greeter]
    count: ${{ var.COUNT }}
    beforeDeploy:
      command: echo preparing for ${{ var.AUDIENCE }}; test "$AUDIENCE" != nobody
    argv: [python3, web.py]
    files: [{ path: web.py }]
    env:
      GREETER_URL: http://${{ service.greeter.address }}
      AUDIENCE: ${{ var.AUDIENCE }}
    resources: *small
    ports: [{ name: http, listen: 8700 }]
schedules:
  report:
    cron: '30 2 * * *'
    service: web
    command: echo reporting to $AUDIENCE
    timeoutSeconds: 600
