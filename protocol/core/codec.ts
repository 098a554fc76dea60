/**
 * Payloads are JSON or MessagePack, told apart by the first byte: a MessagePack map begins with
 * 0x80–0x8f, 0xde or 0xdf, which no JSON text does. Answers come in the form of the question.
 * `useRecords: false` keeps the MessagePack plain, so that every other language reads it; what typed languages want
 * beyond that stands at `encode`.
 */
import { Packr } from 'msgpackr';
import { MesozooError } from './errors.ts';
import { textsIn } from './packed-texts.ts';

export type Form = 'json' | 'msgpack';

const packr = new Packr({ useRecords: false, moreTypes: false, int64AsType: 'number' });
const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder('utf-8', { fatal: true });

/** The bytes are a copy of their own and may be kept. */
export function pack(value: unknown): Uint8Array {
  return packr.pack(value);
}

/** Throws what msgpackr throws: for bytes of our own making. Byte strings in the result are views of `bytes`. */
export function unpack(bytes: Uint8Array): unknown {
  return packr.unpack(bytes);
}

/** For anybody: fields that are undefined are left out, and whole numbers are integers, in both forms. */
export function encode(value: unknown, form: Form): Uint8Array {
  return form === 'json' ? textEncoder.encode(JSON.stringify(value)) : packr.pack(typed(value));
}

/** msgpackr writes whole numbers beyond 32 bits as floats, and undefined as an extension of its own. */
function typed(value: unknown): unknown {
  if (typeof value === 'number') {
    const fits = value >= -0x8000_0000 && value <= 0xffff_ffff;
    return fits || !Number.isSafeInteger(value) ? value : BigInt(value);
  }
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return value.map((item) => typed(item ?? null));
  const given = value as Record<string, unknown>;
  // Assigned to an ordinary object, a field of this name would become its prototype.
  const fields: Record<string, unknown> = Object.hasOwn(given, '__proto__')
    ? { ['__proto__']: null }
    : {};
  for (const name of Object.keys(given))
    if (given[name] !== undefined) fields[name] = typed(given[name]);
  return fields;
}

export interface Decoded {
  readonly form: Form;
  readonly value: Record<string, unknown>;
}

/** By the first byte; empty bytes are JSON. */
export function formOf([first = 0]: Uint8Array): Form {
  return (first >= 0x80 && first <= 0x8f) || first === 0xde || first === 0xdf ? 'msgpack' : 'json';
}

/** Reads a request of a client. Throws BAD_REQUEST for anything but one JSON or MessagePack object; empty means `{}`. */
export function decode(bytes: Uint8Array): Decoded {
  if (bytes.length === 0) return { form: 'json', value: {} };
  const form = formOf(bytes);
  let value: unknown;
  try {
    value = form === 'msgpack' ? packr.unpack(bytes) : JSON.parse(textDecoder.decode(bytes));
    if (!areTextsAsSent(value, form, bytes))
      throw new TypeError('a text in it is not UTF-8: send bytes as the type "bin"');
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
  return { form, value: value as Record<string, unknown> };
}

/** msgpackr reads bytes that are no UTF-8 as U+FFFD. JSON can name half a surrogate pair, which no UTF-8 holds. */
function areTextsAsSent(value: unknown, form: Form, payload: Uint8Array): boolean {
  if (form === 'json') return everyText(value, (text) => text.isWellFormed());
  if (everyText(value, (text) => !text.includes('\ufffd'))) return true;
  return textsIn(payload).every((bytes) => textOf(bytes) !== undefined);
}

function everyText(value: unknown, holds: (text: string) => boolean): boolean {
  if (typeof value === 'string') return holds(value);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return true;
  if (Array.isArray(value)) return value.every((item) => everyText(item, holds));
  return Object.entries(value).every(([name, field]) => holds(name) && everyText(field, holds));
}

/** A byte order mark is part of the data, and stays. */
const dataDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The bytes as text; undefined where they are not UTF-8. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return dataDecoder.decode(bytes);
  } catch (error) {
    if (error instanceof TypeError) return undefined;
    throw error;
  }
}

/** How bytes stand in JSON, here and in the public API: as text where they are UTF-8, else in base 64. */
export function dataForJson(bytes: Uint8Array): { data: string } | { dataBase64: string } {
  const data = textOf(bytes);
  return data === undefined ? { dataBase64: Buffer.from(bytes).toString('base64') } : { data };
}

/**
 * How many of the bytes can go as text when more follow: the beginning of a character whose rest is missing stays for
 * the next piece. Of bytes that are no UTF-8 up to three may stay too, but never all.
 */
export function wholeCharacters(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back]!;
    if (byte < 0x80) return bytes.length;
    if (byte < 0xc0) continue; // goes on with an earlier one
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    const isBroken = length > back && bytes.length > back;
    return isBroken ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}
