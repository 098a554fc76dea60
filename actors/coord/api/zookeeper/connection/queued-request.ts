/** A request in a connection's queue, and predicates on its opcode. */

import { EMPTY_VIEW } from '#actors/coord/codec/byte-view.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import { JuteReader } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';
import { isWrite } from '../wire/requests.ts';

export interface QueuedRequest {
  readonly xid: number;
  readonly type: number;
  /** Positioned at the request body, which can be read once. Undefined for a write in flight. */
  readonly frame: JuteReader | undefined;
  readonly types: readonly number[];
  readonly sinceMs: number;
  /** An error to reply with. */
  readonly refused?: Extract<OperationResult, { kind: 'error' }>;
  /** The connection closes after its reply. */
  readonly isLast?: boolean;
  /** The SASL token to reply with. Null is sent as a null buffer. */
  readonly token?: Buffer | null;
}

export const NO_TYPES: readonly number[] = Object.freeze([]);
export const NO_FRAME = new JuteReader(EMPTY_VIEW);
/** The zxid in replies to authentication requests, which are not ordered with transactions. */
export const NO_ZXID = 0;
/**
 * As in ZooKeeper, the zxid of an event that is sent after a reconnect, when its change is no
 * longer known.
 */
export const UNKNOWN_ZXID = -1;
/** Size of a request header: xid and type. */
export const HEADER_BYTES = 8;

export const failure = (code: ErrorCode) =>
  ({ kind: 'error', error: new MesozooError(code).toBody() }) as const;

/** Reads the path of a `sync`. Returns undefined if the frame is malformed. */
export function readSyncPath(frame: JuteReader): string | undefined {
  try {
    return frame.string();
  } catch (error) {
    if (error instanceof MesozooError) return undefined;
    throw error;
  }
}

/** A barrier completes asynchronously and blocks all later requests until then. */
export function isBarrier(type: number): boolean {
  return type === opcodes.sync || type === opcodes.closeSession || type === opcodes.reconfig;
}

/** Whether the request is unavailable in read-only mode. */
export function needsQuorum(type: number): boolean {
  return isWrite(type) || type === opcodes.sync || type === opcodes.reconfig;
}

export function isSessionError(code: MesozooError['code']): boolean {
  return code === 'SESSION_EXPIRED' || code === 'SESSION_MOVED' || code === 'SEQUENCE_GAP';
}
