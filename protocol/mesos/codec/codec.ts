/** Encodes and decodes Mesos messages as JSON or Protocol Buffers. */
import { MesozooError } from '../../core/errors.ts';
import type { Mesos, MessageName } from '../messages.ts';
import { fromJson } from './json-reader.ts';
import { parseJson } from './json-syntax.ts';
import { writeJson } from './json-writer.ts';
import { readProtobuf, writeProtobuf } from './protobuf.ts';

export const JSON_TYPE = 'application/json';
export const PROTOBUF_TYPE = 'application/x-protobuf';
export const RECORDIO_TYPE = 'application/recordio';

export type MediaType = typeof JSON_TYPE | typeof PROTOBUF_TYPE;

/** Requires an exact match, as Mesos does: no upper case and no `; charset` parameter. */
export const isMediaType = (text: string | undefined): text is MediaType =>
  text === JSON_TYPE || text === PROTOBUF_TYPE;

/**
 * Returns the message normalized as by `fromJson`. Throws only BAD_REQUEST, with Mesos' error text
 * for such a body.
 */
export function decodeMessage<Name extends MessageName>(
  name: Name,
  bytes: Uint8Array,
  mediaType: MediaType,
): Mesos<Name> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const typeName = `${name.slice(name.lastIndexOf('.') + 1)} protobuf`;
  if (mediaType === PROTOBUF_TYPE)
    return decodeOrThrow(
      () => readProtobuf(name, buffer),
      () => `Failed to parse body into ${typeName}`,
    );
  const value = decodeOrThrow(
    () => parseJson(buffer.toString()),
    (reason) => `Failed to parse body into JSON: ${reason}`,
  );
  return decodeOrThrow(
    () => fromJson(name, value),
    (reason) => `Failed to convert JSON into ${typeName}: ${reason}`,
  );
}

/** Omits fields that are not in the Mesos schema. */
export function encodeMessage<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): Uint8Array {
  return mediaType === PROTOBUF_TYPE
    ? writeProtobuf(name, message)
    : Buffer.from(writeJson(name, message), 'latin1');
}

function decodeOrThrow<T>(read: () => T, formatError: (reason: string) => string): T {
  try {
    return read();
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', formatError((cause as Error).message), { cause });
  }
}
