/**
 * Encodes and decodes payloads. They are JSON or MessagePack, distinguished by the first byte: a
 * MessagePack map begins with 0x80–0x8f, 0xde or 0xdf, which no JSON text does. A reply uses the
 * format of its request. `useRecords: false` keeps the MessagePack standard, so that other
 * languages can read it; see also `encode`.
 */
import { Packr } from 'msgpackr';
import { MesozooError } from './errors.ts';
import { findStrings, findUnknownExtension } from './msgpack-strings.ts';

export type PayloadFormat = 'json' | 'msgpack';

const packr = new Packr({ useRecords: false, moreTypes: false, int64AsType: 'number' });
const textDecoder = new TextDecoder('utf-8', { fatal: true });

/** The result does not share a buffer with later calls, so callers may keep it. */
export function pack(value: unknown): Uint8Array {
  return packr.pack(value);
}

/** Throws untyped errors. Byte strings in the result are views of `bytes`. */
export function unpack(bytes: Uint8Array): unknown {
  // With msgpackr's own extensions, a value can be far larger than its encoding.
  const extension = findUnknownExtension(bytes);
  if (extension !== undefined) throw new TypeError(`extension type ${extension} is not supported`);
  return packr.unpack(bytes);
}

/** It is not enumerable, so a changed copy of the value lacks it. */
const KNOWN_JSON = Symbol('known JSON');

/** Spares `encode` a second serialization of `value`, which must not change any more. */
export function withKnownJson<Value extends object>(value: Value, json: string): Value {
  return Object.defineProperty(value, KNOWN_JSON, { value: json });
}

/** Returns undefined if the text is not JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function toJson(value: unknown): string {
  return (value as { [KNOWN_JSON]?: string } | undefined)?.[KNOWN_JSON] ?? JSON.stringify(value);
}

/**
 * Encodes a value for clients in any language: undefined fields are omitted, and whole numbers are
 * encoded as integers.
 */
export function encode(value: unknown, format: PayloadFormat): Uint8Array {
  return format === 'json' ? encodeRecord(value) : packr.pack(toPortable(value));
}

/**
 * Encodes a stored record or a message as JSON. Small results share a buffer: a buffer for each
 * made the allocator pause a master for twice as long when it changed 40,000 tasks.
 */
export function encodeRecord(value: unknown): Uint8Array {
  return Buffer.from(toJson(value));
}

/**
 * Works around msgpackr, which writes integers beyond 32 bits as floats and undefined as an
 * extension type.
 */
function toPortable(value: unknown): unknown {
  if (typeof value === 'number') {
    const fits = value >= -0x8000_0000 && value <= 0xffff_ffff;
    return fits || !Number.isSafeInteger(value) ? value : BigInt(value);
  }
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map((item) => toPortable(item ?? null));
  const source = value as Record<string, unknown>;
  // Assigning `__proto__` to an ordinary object would set its prototype instead of a field.
  const fields: Record<string, unknown> = Object.hasOwn(source, '__proto__')
    ? { ['__proto__']: null }
    : {};
  for (const name of Object.keys(source))
    if (source[name] !== undefined) fields[name] = toPortable(source[name]);
  return fields;
}

export interface Decoded {
  readonly format: PayloadFormat;
  readonly value: Record<string, unknown>;
}

/** Detects the format from the first byte. An empty payload counts as JSON. */
export function detectFormat([first = 0]: Uint8Array): PayloadFormat {
  return (first >= 0x80 && first <= 0x8f) || first === 0xde || first === 0xdf ? 'msgpack' : 'json';
}

/**
 * Decodes a client request. Throws BAD_REQUEST unless it is one JSON or MessagePack object. An
 * empty payload is `{}`.
 */
export function decode(bytes: Uint8Array): Decoded {
  if (bytes.length === 0) return { format: 'json', value: {} };
  const format = detectFormat(bytes);
  let value: unknown;
  try {
    value = format === 'msgpack' ? unpack(bytes) : JSON.parse(textDecoder.decode(bytes));
    if (!areStringsValid(value, format, bytes))
      throw new TypeError('a string is not valid UTF-8: send binary data as the type "bin"');
  } catch (cause) {
    throw new MesozooError(
      'BAD_REQUEST',
      `the payload is neither JSON nor MessagePack: ${(cause as Error).message}`,
      { cause },
    );
  }
  if (
    typeof value !== 'object' ||
    value === null ||
    Array.isArray(value) ||
    value instanceof Uint8Array
  ) {
    throw new MesozooError(
      'BAD_REQUEST',
      'the payload must be an object, for example {"path":"/"}',
    );
  }
  return { format, value: value as Record<string, unknown> };
}

/**
 * Detects invalid strings: msgpackr decodes invalid UTF-8 as U+FFFD, and JSON can contain unpaired
 * surrogates.
 */
function areStringsValid(value: unknown, format: PayloadFormat, payload: Uint8Array): boolean {
  if (format === 'json') return everyString(value, (text) => text.isWellFormed());
  if (everyString(value, (text) => !text.includes('\ufffd'))) return true;
  // The client may also have sent U+FFFD as a valid character. Only the bytes can tell.
  return findStrings(payload).every((bytes) => decodeUtf8(bytes) !== undefined);
}

function everyString(value: unknown, isValid: (text: string) => boolean): boolean {
  if (typeof value === 'string') return isValid(value);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return true;
  if (Array.isArray(value)) return value.every((item) => everyString(item, isValid));
  for (const name in value)
    if (!isValid(name) || !everyString(value[name as keyof object], isValid)) return false;
  return true;
}

/** A byte order mark is part of the data, so the decoder keeps it. */
const dataDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Returns undefined if the bytes are not valid UTF-8. */
export function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return dataDecoder.decode(bytes);
  } catch (error) {
    if (error instanceof TypeError) return undefined;
    throw error;
  }
}

/**
 * The JSON representation of bytes in the public API: text if they are valid UTF-8, otherwise
 * base64.
 */
export function toJsonData(bytes: Uint8Array): { data: string } | { dataBase64: string } {
  const data = decodeUtf8(bytes);
  return data === undefined ? { dataBase64: Buffer.from(bytes).toString('base64') } : { data };
}

/** Returns the field in which a reply of this format carries bytes. */
export function toDataField(bytes: Uint8Array, format: PayloadFormat) {
  return format === 'msgpack' ? { data: bytes } : toJsonData(bytes);
}

/**
 * Returns how many bytes of a stream's chunk can be sent without splitting a UTF-8 character; the
 * rest belongs to the next chunk. For invalid UTF-8 up to three bytes may be held back as well, but
 * never the whole chunk.
 */
export function countCompleteUtf8Bytes(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back]!;
    if (byte < 0x80) return bytes.length;
    if (byte < 0xc0) continue; // continuation byte
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    const isIncomplete = length > back && bytes.length > back;
    return isIncomplete ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}
