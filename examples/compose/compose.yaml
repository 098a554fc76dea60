name: notes
services:
  store:
    image: busybox:1.37
    command: sh -c 'echo Hello > /data/index.html; exec httpd -f -p 5000 -h /data'
    init: true
    restart: unless-stopped
    volumes: [data:/data]
    healthcheck:
      test: wget -q --spider 127.0.0.1:5000
  web:
    image: busybox:1.37
    command: sh -c 'wget -qO /tmp/index.html store:${STORE_PORT:-5000} && exec httpd -f -h /tmp'
    init: true
    restart: unless-stopped
    depends_on:
      store: { condition: service_healthy }
    ports: ["8700:80"]
volumes:
  data:
