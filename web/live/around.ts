/** The cluster's page, where the statecharts stand in a frame of it. */
import type { Way } from '../model/link-wire.ts';

export interface Around {
  /** To the master that it is connected with. */
  way(): Way;
  /** These charts are open now. */
  opened(sessionIds: readonly string[]): void;
}

/** Undefined under `mesozoo inspect --serve`. */
export const around = (globalThis.frameElement as { around?: Around } | null)?.around;
