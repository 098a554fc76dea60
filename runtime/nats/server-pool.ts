/** Implements the ServerPool port over a NATS connection. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import type { Logger, ServerPool } from '#actors/ports/actor.ts';
import { connectToServer, listOtherServers, reconnectTo } from './internals.ts';

/** The caller normally ends a probe earlier. */
const PROBE_TIMEOUT_MS = 10_000;
/** How long a switch waits for the old server's replies, such as "no responders". */
const FLUSH_TIMEOUT_MS = 500;

export function createServerPool(
  connection: NatsConnection,
  log: Logger,
  beforeSwitch: () => void,
): ServerPool {
  const isOpen = () => !connection.isClosed() && !connection.isDraining();
  return {
    listOthers: () => (isOpen() ? listOtherServers(connection) : []),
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
