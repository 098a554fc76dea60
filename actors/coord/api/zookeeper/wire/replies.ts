/** Encodes the results of writes as ZooKeeper replies. */
import { assert, type ErrorCode, errorCatalogue } from '#protocol/core/errors.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import type { JuteWriter } from './jute.ts';
import { opcodes } from './opcodes.ts';

/** KeeperException.Code.SystemError, used for errors that ZooKeeper has no code for. */
const SYSTEM_ERROR = -1;

export function errorNumber(code: ErrorCode): number {
  const { zookeeper = SYSTEM_ERROR } = errorCatalogue[code] as { zookeeper?: number };
  return zookeeper;
}

/** `types` are the opcodes of the operations in a multi. */
export function writeReply(
  out: JuteWriter,
  request: { readonly xid: number; readonly type: number; readonly types: readonly number[] },
  result: OperationResult,
  zxid: number,
): void {
  const { xid, type, types } = request;
  if (type === opcodes.multi) {
    writeMultiReply(out, xid, types, result, zxid);
    return;
  }
  if (result.kind === 'error') {
    out.reply(xid, zxid, errorNumber(result.error.code));
  } else {
    out.reply(xid, zxid, 0);
    writeBody(out, type, result);
  }
  out.end();
}

function writeBody(out: JuteWriter, type: number, result: OperationResult): void {
  switch (result.kind) {
    case 'created':
      out.string(result.path);
      if (type !== opcodes.create) out.stat(result.stat);
      return;
    case 'stat':
      out.stat(result.stat);
      return;
    case 'deleted':
    case 'checked':
      return;
    default:
      assert(false, `${result.kind} is not the result of a single write`);
  }
}

/**
 * The header of a multi reply has error 0 even if the multi failed. Each result carries its own
 * error.
 */
function writeMultiReply(
  out: JuteWriter,
  xid: number,
  types: readonly number[],
  result: OperationResult,
  zxid: number,
): void {
  // The request has failed as a whole and not at one operation, for example as malformed or too
  // large.
  if (result.kind === 'error' && result.failures === undefined) {
    out.reply(xid, zxid, errorNumber(result.error.code));
    out.end();
    return;
  }
  out.reply(xid, zxid, 0);
  types.forEach((type, index) => {
    if (result.kind === 'error') {
      const failure = result.failures?.[index];
      const error = failure === undefined ? 0 : errorNumber(failure.code);
      writeFailure(out, error);
    } else {
      assert(result.kind === 'multi', `${result.kind} is not the result of a multi`);
      multiHeader(out, toResultType(type), false, 0);
      writeBody(out, type, result.results[index]!);
    }
  });
  endMulti(out);
  out.end();
}

/** Clients know only `create2` as the result type of a create with a Stat. */
function toResultType(type: number): number {
  const hasStat = type === opcodes.createContainer || type === opcodes.createTtl;
  return hasStat ? opcodes.create2 : type;
}

export function multiHeader(out: JuteWriter, type: number, done: boolean, error: number): void {
  out.int(type);
  out.bool(done);
  out.int(error);
}

/** Writes an ErrorResult, which has its error code in both header and body. */
export function writeFailure(out: JuteWriter, error: number): void {
  multiHeader(out, opcodes.error, false, error);
  out.int(error);
}

export function endMulti(out: JuteWriter): void {
  multiHeader(out, opcodes.error, true, -1);
}
