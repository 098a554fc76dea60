/** Collects the parts of a large write in its session, and executes the write with the last one. */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { OperationResult, WritePart } from '#protocol/znodes/operations.ts';
import { decodeLargeWrite } from '../codec/operation-codec.ts';
import { failure } from '../codec/result-codec.ts';
import { costsUs, type Steps } from '../model/steps.ts';
import type { SessionStore } from '../sessions/sessions.ts';
import { type Context, OMITTED_RESULT } from './context.ts';
import { writeMulti } from './multi.ts';
import { writeZnode } from './writes.ts';

export function* writePart(
  context: Context,
  sessions: SessionStore,
  { bytes, isLast }: WritePart,
): Steps<OperationResult> {
  const parts = [...context.session.parts, new Uint8Array(bytes)];
  const totalBytes = parts.reduce((sum, { length }) => sum + length, 0);
  const isTooLarge = totalBytes > limits.largeOperationBytes;
  sessions.setParts(context.session, isLast || isTooLarge ? [] : parts);
  if (isTooLarge)
    return failure('PAYLOAD_TOO_LARGE', `a write has at most ${limits.largeOperationBytes} bytes`);
  yield bytes.length * costsUs.byte;
  return isLast ? yield* writeJoined(context, Buffer.concat(parts)) : OMITTED_RESULT;
}

function* writeJoined(context: Context, bytes: Uint8Array): Steps<OperationResult> {
  const costUs = bytes.length * costsUs.byte;
  yield costUs;
  const write = yield* decode(bytes);
  if (write instanceof MesozooError) return { kind: 'error', error: write.toBody() };
  const { identities, body } = write;
  const large: Context = { ...context, identities, isLarge: true };
  const result =
    body.kind === 'multi' ? yield* writeMulti(large, body.operations) : writeZnode(large, body);
  if (large.unfinished !== undefined) yield* large.unfinished;
  context.events = large.events;
  yield costUs;
  return result;
}

function* decode(bytes: Uint8Array) {
  try {
    return yield* decodeLargeWrite(bytes);
  } catch (error) {
    if (error instanceof MesozooError) return error;
    throw error;
  }
}
