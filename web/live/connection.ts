/**
 * The inspector's WebSocket. It reconnects automatically and sends the list of actors to watch.
 */

import {
  rejectedCode,
  type ServerMessage,
  type WatchRequest,
} from '../model/inspector-protocol.ts';
import type { SocketTarget } from '../model/relay-protocol.ts';
import { getBackoffMs } from './backoff.ts';

export type ConnectionState =
  | { readonly state: 'connecting' }
  | { readonly state: 'open' }
  /** Disconnected; `retryAt` is by the browser's clock. */
  | { readonly state: 'lost'; readonly retryAt: number }
  /** The server rejected a request permanently, so there is no automatic retry. */
  | { readonly state: 'refused'; readonly reason: string };

export interface ConnectionDeps {
  /** Called for each connection attempt. */
  readonly getTarget: () => SocketTarget;
  readonly onState: (state: ConnectionState) => void;
  readonly onMessage: (message: ServerMessage) => void;
  /** Called for each new connection, because the server keeps no state between connections. */
  readonly watched: () => readonly string[];
}

export interface Connection {
  /** Sends the watch list. If disconnected, the next connection sends it. */
  watch(sessionIds: readonly string[]): void;
  /** Skips the backoff delay. */
  retryNow(): void;
  /** Replaces the socket, even if it is open. */
  reconnect(): void;
}

export function connectLive(deps: ConnectionDeps): Connection {
  let socket: WebSocket | undefined;
  let failures = 0;
  let timer: ReturnType<typeof setTimeout> | undefined;

  const open = () => {
    clearTimeout(timer);
    const { url, handshake } = deps.getTarget();
    const opening = new WebSocket(url);
    socket = opening;
    opening.addEventListener('open', () => {
      deps.onState({ state: 'open' });
      if (handshake === undefined) watch(deps.watched());
      else opening.send(JSON.stringify(handshake));
    });
    opening.addEventListener('message', ({ data }) => {
      // Reset on the first message, not on open: a server that accepts and closes at once must
      // still cause backoff.
      failures = 0;
      deps.onMessage(JSON.parse(String(data)) as ServerMessage);
    });
    // A master ignores messages until it has authenticated the client.
    if (handshake !== undefined)
      opening.addEventListener('message', () => watch(deps.watched()), { once: true });
    opening.addEventListener('close', ({ code, reason }) => {
      if (socket !== opening) return;
      socket = undefined;
      if (code === rejectedCode) {
        deps.onState({ state: 'refused', reason });
        return;
      }
      failures += 1;
      const waitMs = getBackoffMs(failures);
      deps.onState({ state: 'lost', retryAt: Date.now() + waitMs });
      timer = setTimeout(open, waitMs);
    });
  };
  const watch = (sessionIds: readonly string[]) => {
    if (socket?.readyState !== WebSocket.OPEN) return;
    const request: WatchRequest = { watch: sessionIds };
    socket.send(JSON.stringify(request));
  };
  open();
  return {
    watch,
    retryNow() {
      if (socket === undefined) open();
    },
    reconnect() {
      socket?.close();
      open();
    },
  };
}
