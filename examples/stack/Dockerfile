# One image with all programs of images.yaml: docker build -t shop .
ARG BASE=debian:12-slim
FROM $BASE
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    postgresql-15 redis-server python3 \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /app
COPY packages packages
COPY postgres.sh shop.py ./
ENV PYTHONPATH=/app/packages PATH=/usr/lib/postgresql/15/bin:$PATH
ENTRYPOINT []
