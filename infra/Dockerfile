# One image for coords, masters, agents and the command line. The container's command selects one:
#   node actors/coord/main.ts · node actors/master/main.ts · node actors/agent/main.ts · mesozoo status

ARG MESOZOO_NODE_IMAGE=node:26-bookworm-slim

FROM ${MESOZOO_NODE_IMAGE} AS dependencies
WORKDIR /mesozoo
COPY package.json package-lock.json ./
COPY scripts/package.json scripts/
RUN npm ci --omit=dev --workspaces=false --ignore-scripts --no-audit --no-fund

FROM ${MESOZOO_NODE_IMAGE}
WORKDIR /mesozoo
ENV NODE_ENV=production \
    NODE_COMPILE_CACHE=/var/cache/mesozoo \
    MESOZOO_READY_FILE=/run/mesozoo/ready
COPY --from=dependencies /mesozoo/node_modules node_modules
COPY . .
# A new volume inherits the owner and permissions of its mount point.
RUN install -d -o node -g node /data /data/coord-1 /data/coord-2 /data/coord-3 /data/master-1 /data/master-2 \
      /data/agent-1 /data/agent-2 /data/agent-3 /run/mesozoo /var/cache/mesozoo \
    && printf '#!/bin/sh\nexec node -- /mesozoo/cli/main.ts "$@"\n' >/usr/local/bin/mesozoo \
    && chmod 755 /usr/local/bin/mesozoo
USER node
# Run each program once to fill the compile cache. Without options, a server exits with a usage error (64).
RUN mesozoo --version && node supervisor/install/compose/bootstrap.ts 2>/dev/null; \
    for actor in coord master agent; do \
      node "actors/$actor/main.ts" >/dev/null; [ $? -eq 64 ] || exit 1; \
    done
# A master bundles the web UI's scripts when a browser first asks for them, so the image needs the bundler.
RUN node scripts/bundle-web.ts /main.js >/dev/null
# The process keeps touching this file for as long as it is ready (runtime/process/ready-file.ts).
HEALTHCHECK --interval=3s --timeout=3s --retries=2 --start-period=90s \
  CMD ["sh", "-c", "find \"$MESOZOO_READY_FILE\" -newermt '5 seconds ago' | grep -q ."]
CMD ["mesozoo", "--help"]
