/** The interface of the cluster's web UI to the inspector that it embeds in an iframe. */
import type { SocketTarget } from '../model/relay-protocol.ts';

export interface Embedder {
  /** Returns the socket address of the connected master. */
  getTarget(): SocketTarget;
  /** Reports which charts are open. */
  opened(sessionIds: readonly string[]): void;
}

/** Undefined under `mesozoo inspect --serve`. */
export const embedder = (globalThis.frameElement as { embedder?: Embedder } | null)?.embedder;
