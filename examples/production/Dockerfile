# One image with the programs that shop.yaml runs: docker build -t shop .
ARG BASE=debian:12-slim
FROM $BASE
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    gunicorn postgresql-15 python3-django python3-psycopg2 restic \
    && rm -rf /var/lib/apt/lists/*
# PostgreSQL needs an entry for the account that runs it, with the uid that it has on the hosts.
RUN useradd --system --uid 950 shop
ENTRYPOINT []
