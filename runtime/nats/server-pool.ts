/** Implements the ServerPool port over a NATS connection, and leaves a server that shuts down. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import type { Logger, ServerPool } from '#actors/ports/actor.ts';
import type { ConnectOptions } from './connect-options.ts';
import { connectToServer, Events, listOtherServers, reconnectTo } from './internals.ts';

/** The caller normally ends a probe earlier. */
const PROBE_TIMEOUT_MS = 10_000;
/** How long a switch waits for the old server's replies, such as "no responders". */
const FLUSH_TIMEOUT_MS = 500;
/**
 * Connections leave a server in lame-duck mode at random times within this period, so that a
 * standby master listens while the leader moves. By default, the server waits 10 s for them.
 */
const LAME_DUCK_SPREAD_MS = 2_000;
/** Before a client leaves, it sends nothing for this long, so that its requests are answered. */
const LAME_DUCK_REPLIES_MS = 500;

export function createServerPool(
  connection: NatsConnection,
  log: Logger,
  beforeSwitch: () => void,
  mayProbe = () => true,
): ServerPool {
  const isOpen = () => !connection.isClosed() && !connection.isDraining();
  return {
    listOthers: () => (isOpen() && mayProbe() ? listOtherServers(connection) : []),
    probe: (server, subject, onReply) => {
      let isEnded = false;
      const logFailure = (error: unknown) => log.debug('probe failed', { server, error });
      const connecting = connectToServer(connection, server);
      void connecting
        .then((probe) => probe.request(subject, undefined, { timeout: PROBE_TIMEOUT_MS }))
        .then(() => isEnded || onReply(), logFailure);
      return () => {
        isEnded = true;
        connecting.then((probe) => probe.close()).catch(logFailure);
      };
    },
    switchTo: (server) => {
      if (!isOpen()) return;
      beforeSwitch();
      const reconnect = () => isOpen() && reconnectTo(connection, server);
      void Promise.race([connection.flush(), sleep(FLUSH_TIMEOUT_MS)]).then(reconnect, reconnect);
    },
  };
}

/**
 * Moves the connection whenever its server announces lame-duck mode. It stays until another server
 * has accepted its login, because its own server would not take it back.
 */
export async function followLameDuckMode(
  connection: NatsConnection,
  { log, role }: ConnectOptions,
  beforeSwitch: () => void,
): Promise<void> {
  const pool = createServerPool(connection, log, beforeSwitch);
  const leave = async (serverId: string | undefined) => {
    const isStillThere = () => !connection.isClosed() && connection.info?.server_id === serverId;
    let target: string | undefined;
    while (target === undefined && isStillThere()) {
      await sleep(Math.random() * LAME_DUCK_SPREAD_MS, undefined, { ref: false });
      target = await findAcceptingServer(connection, pool.listOthers());
    }
    if (target === undefined || !isStillThere()) return;
    log.info('leaving a NATS server in lame-duck mode', { server: connection.getServer(), target });
    if (role === 'client') {
      beforeSwitch();
      await sleep(LAME_DUCK_REPLIES_MS);
    }
    if (isStillThere()) pool.switchTo(target);
  };
  let lameDuckId: string | undefined;
  const check = () => {
    if (!connection.info?.ldm || connection.info.server_id === lameDuckId) return;
    lameDuckId = connection.info.server_id;
    void leave(lameDuckId);
  };
  check();
  for await (const { type } of connection.status()) if (type === Events.LDM) check();
}

function findAcceptingServer(connection: NatsConnection, servers: readonly string[]) {
  const attempts = servers.map(async (server) => {
    await (await connectToServer(connection, server)).close();
    return server;
  });
  return Promise.any(attempts).catch(() => undefined);
}
