# One image for coords, masters, agents and the command line. Which of them runs is the command:
#   node actors/coord/main.ts · node actors/master/main.ts · node actors/agent/main.ts · mesozoo status

FROM node:24-bookworm-slim AS dependencies
WORKDIR /mesozoo
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund

FROM node:24-bookworm-slim
WORKDIR /mesozoo
ENV NODE_ENV=production \
    NODE_COMPILE_CACHE=/var/cache/mesozoo \
    MESOZOO_READY_FILE=/run/mesozoo/ready
COPY --from=dependencies /mesozoo/node_modules node_modules
COPY . .
# A volume takes over what lies where it is mounted at its first use: owner and rights.
RUN install -d -o node -g node /data /data/coord-1 /data/coord-2 /data/coord-3 /data/master-1 /data/master-2 \
      /data/agent-1 /data/agent-2 /data/agent-3 /run/mesozoo /var/cache/mesozoo \
    && printf '#!/bin/sh\nexec node /mesozoo/cli/main.ts "$@"\n' >/usr/local/bin/mesozoo \
    && chmod 755 /usr/local/bin/mesozoo
USER node
# Each program is begun once, to fill its user's compile cache: without options it says what it misses.
RUN mesozoo --version && node supervisor/install/compose/found.ts 2>/dev/null; \
    for actor in coord master agent; do \
      node "actors/$actor/main.ts" >/dev/null; [ $? -eq 64 ] || exit 1; \
    done
# The process keeps this file young while it does its work, and only then (runtime/process/ready-file.ts).
HEALTHCHECK --interval=3s --timeout=3s --retries=2 --start-period=90s \
  CMD ["sh", "-c", "find \"$MESOZOO_READY_FILE\" -newermt '5 seconds ago' | grep -q ."]
CMD ["mesozoo", "--help"]
