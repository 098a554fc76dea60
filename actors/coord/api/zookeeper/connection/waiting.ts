/** A request whose turn has not come yet, and what can be told from its number. */
import { type ErrorCode, MesozooError } from '../../../../../protocol/core/errors.ts';
import type { OperationResult } from '../../../../../protocol/znodes/operations.ts';
import { EMPTY_SPAN } from '../../../codec/span.ts';
import { JuteReader } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';
import { isWrite } from '../wire/requests.ts';

export interface Waiting {
  readonly xid: number;
  readonly type: number;
  /** Stands at its body, which can be read once. Undefined for a write that is under way. */
  readonly frame: JuteReader | undefined;
  readonly types: readonly number[];
  readonly sinceMs: number;
  /** The reply, in its turn. */
  readonly refused?: Extract<OperationResult, { kind: 'error' }>;
  /** The connection closes after its reply. */
  readonly isLast?: boolean;
  /** Of SASL: what the client is told; null is none. */
  readonly token?: Buffer | null;
}

export const NO_TYPES: readonly number[] = Object.freeze([]);
export const NO_FRAME = new JuteReader(EMPTY_SPAN);
/** Of an answer to credentials, which stand outside the order of changes. */
export const NO_ZXID = 0;

export const failure = (code: ErrorCode) =>
  ({ kind: 'error', error: new MesozooError(code).toBody() }) as const;

/** Of a `sync`; undefined when it is not there. */
export function pathOf(frame: JuteReader): string | undefined {
  try {
    return frame.string();
  } catch (error) {
    if (error instanceof MesozooError) return undefined;
    throw error;
  }
}

/** What has no answer at once, and holds back whatever comes behind it until then. */
export function isBarrier(type: number): boolean {
  return type === opcodes.sync || type === opcodes.closeSession || type === opcodes.reconfig;
}

/** What a member that only reads cannot do. */
export function needsQuorum(type: number): boolean {
  return isWrite(type) || type === opcodes.sync || type === opcodes.reconfig;
}

export function isOfSession(code: MesozooError['code']): boolean {
  return code === 'SESSION_EXPIRED' || code === 'SESSION_MOVED' || code === 'SEQUENCE_GAP';
}
