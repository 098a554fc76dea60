/** Mesos' messages from and to bytes, in either of their two forms. */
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

/** Only the exact text counts, as in Mesos: no capitals, no `; charset`. */
export const isMediaType = (text: string | undefined): text is MediaType =>
  text === JSON_TYPE || text === PROTOBUF_TYPE;

/** The result is as `fromJson` says. Throws BAD_REQUEST with Mesos' text for such a body, and nothing else. */
export function decodeMessage<Name extends MessageName>(
  name: Name,
  bytes: Uint8Array,
  mediaType: MediaType,
): Mesos<Name> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const what = `${name.slice(name.lastIndexOf('.') + 1)} protobuf`;
  if (mediaType === PROTOBUF_TYPE)
    return orRefuse(
      () => readProtobuf(name, buffer),
      () => `Failed to parse body into ${what}`,
    );
  const value = orRefuse(
    () => parseJson(buffer.toString()),
    (why) => `Failed to parse body into JSON: ${why}`,
  );
  return orRefuse(
    () => fromJson(name, value),
    (why) => `Failed to convert JSON into ${what}: ${why}`,
  );
}

/** Whatever Mesos' schema has not is left out. */
export function encodeMessage<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): Uint8Array {
  return mediaType === PROTOBUF_TYPE
    ? writeProtobuf(name, message)
    : Buffer.from(writeJson(name, message), 'latin1');
}

function orRefuse<T>(read: () => T, textOf: (why: string) => string): T {
  try {
    return read();
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', textOf((cause as Error).message), { cause });
  }
}
