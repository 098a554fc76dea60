/**
 * Serializes messages as Mesos JSON. Writes only schema fields, includes defaults and escapes
 * non-ASCII characters, because some clients drop an event with an unknown field, some rely on
 * defaults, and one slices decoded text by byte length.
 */
import type { Mesos, MessageName } from '../messages.ts';
import { type Field, type Fields, getDescriptor, type MessageDescriptor } from './descriptors.ts';

/** Mesos serializes these messages with custom code that keeps empty lists. */
const KEEPS_EMPTY_LISTS = /\.Response\.Get(Tasks|Executors|Frameworks|Agents)$/;

/**
 * Omits unknown fields, unknown enum names and empty lists. Writes an integral double as `2.0` and
 * an infinite one as `"Infinity"`.
 */
export function writeJson<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): string {
  return writeMessage(getDescriptor(name), message as Fields);
}

/**
 * Returns the message as `writeJson` would write it, for embedding in a response that has no
 * schema.
 */
export function withDefaults<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): Mesos<Name> {
  return JSON.parse(writeJson(name, message));
}

/** Like `JSON.stringify`, but escapes all non-ASCII characters. */
export function toAsciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function writeMessage(descriptor: MessageDescriptor, message: Fields): string {
  let text = '';
  for (const field of descriptor.fields) {
    const value = message[field.name] ?? field.defaultValue;
    if (value === undefined) continue;
    const written = writeField(descriptor, field, value);
    if (written !== undefined) text += `${text === '' ? '"' : ',"'}${field.name}":${written}`;
  }
  return `{${text}}`;
}

function writeField(
  descriptor: MessageDescriptor,
  field: Field,
  value: unknown,
): string | undefined {
  if (field.rule === 'map') {
    const entries = Object.entries(value as Fields)
      .filter(([, item]) => item !== undefined)
      .map(([key, item]) => `${quote(key)}:${writeValue(field, item)}`);
    return entries.length === 0 ? undefined : `{${entries.join(',')}}`;
  }
  if (field.rule !== 'repeated') return writeValue(field, value);
  let text = '';
  for (const item of value as unknown[]) {
    const written = writeValue(field, item);
    if (written !== undefined) text += text === '' ? written : `,${written}`;
  }
  return text !== '' || KEEPS_EMPTY_LISTS.test(descriptor.name) ? `[${text}]` : undefined;
}

function writeValue({ messageType, values, type }: Field, value: unknown): string | undefined {
  if (messageType !== undefined) return writeMessage(messageType, value as Fields);
  if (values !== undefined)
    return Object.hasOwn(values, value as string) ? `"${value}"` : undefined;
  if (typeof value === 'string') return quote(value);
  if (typeof value !== 'number') return `${value}`;
  return type === 'double' ? writeDouble(value || 0) : writeInteger(type, value || 0);
}

const NEEDS_ESCAPE = /[^ !#-[\]-~]/;
const quote = (text: string) =>
  NEEDS_ESCAPE.test(text) ? toAsciiJson(text.toWellFormed()) : `"${text}"`;

function writeDouble(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`;
  return Number.isInteger(value) && Math.abs(value) < 1e21 ? `${value}.0` : `${value}`;
}

/**
 * Clamps to the 64-bit range. The maximum, which means "unlimited", rounds up as a double, and
 * strict parsers would reject it.
 */
function writeInteger(type: string, value: number): string {
  const limit = type === 'uint64' ? 2 ** 64 : 2 ** 63;
  if (value >= limit) return `${BigInt(limit) - 1n}`;
  return value <= -limit ? `${-BigInt(limit)}` : `${Math.trunc(value)}`;
}
