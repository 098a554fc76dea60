/** The interface of the cluster's web UI to the inspector that it embeds in an iframe. */
import type { SocketTarget } from '../model/relay-protocol.ts';

export interface Embedder {
  /** Returns the socket address of the connected master. */
  getTarget(): SocketTarget;
  /** The embedder's URL holds the inspector's hash. It sends `hashchange` when that changes. */
  getHash(): string;
  setHash(hash: string, options: { replace: boolean }): void;
}

/** The event that the embedder sends when it has connected to a master anew. */
export const reconnectEvent = 'reconnect';

/** Undefined under `mesozoo inspect --serve`. */
export const embedder = (globalThis.frameElement as { embedder?: Embedder } | null)?.embedder;
