/** The dependencies and callbacks of a client connection. */

import type { WatchTable } from '#actors/coord/znodes/model/contract.ts';
import type { Clock, Random } from '#actors/ports/actor.ts';
import type { TextPieces } from '../stats/text-output.ts';
import type { ClientConnection } from './connection.ts';
import type { CredentialsOptions } from './credentials.ts';

export interface ConnectionOptions extends CredentialsOptions {
  readonly random: Random;
  readonly clock: Clock;
  readonly watches: WatchTable;
  /** Returns the response to a four-letter word, or undefined if the text is not one. */
  readonly handleFourLetterWord: (word: string) => TextPieces | undefined;
  /** The connection has output to flush, or is paused and must be checked again. */
  readonly onDirty: (connection: ClientConnection) => void;
  /** The connection has established its session. */
  readonly onSessionEstablished: (connection: ClientConnection) => void;
  readonly onClosed: (connection: ClientConnection) => void;
  /**
   * The time of the turn's first write reply. It is cached, because reading the clock for each
   * reply is expensive and all are sent together.
   */
  readonly turnTimeMs: () => number;
  readonly onAnswered: (latencyMs: number, isWrite: boolean) => void;
  readonly onAuthFailed: () => void;
  readonly onRequest: () => void;
  /** Whether the request throttler accepts another request. */
  readonly hasCapacity: () => boolean;
  /** Whether the connection throttle admits a new or resumed session. */
  readonly admits: (isRenewal: boolean) => boolean;
  /** Reports the size of one flush. */
  readonly onFlush: (bytes: number) => void;
}
