/**
 * Writes messages as Mesos' JSON. Some clients drop an event for one field that they do not know, some depend on a
 * default, and one cuts decoded text by a length in bytes: hence only what the schema has, its defaults, and ASCII.
 */
import type { Mesos, MessageName } from '../messages.ts';
import { type Field, type Fields, type Shape, shapeOf } from './shapes.ts';

/** Mesos writes these by hand: an empty list that is given stays. */
const KEEPS_EMPTY_LISTS = /\.Response\.Get(Tasks|Executors|Frameworks|Agents)$/;

/** Leaves out unknown fields, unknown names of enums and empty lists. A whole double is `2.0`, an infinite one `"Infinity"`. */
export function writeJson<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): string {
  return writeMessage(shapeOf(name), message as Fields);
}

/** What `writeJson` writes, parsed: for a message inside of an answer that has no schema. */
export function withDefaults<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): Mesos<Name> {
  return JSON.parse(writeJson(name, message));
}

/** `JSON.stringify`, with every character beyond ASCII as an escape. */
export function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function writeMessage(shape: Shape, message: Fields): string {
  let text = '';
  for (const field of shape.fields) {
    const value = message[field.name] ?? field.fallback;
    if (value === undefined) continue;
    const written = writeField(shape, field, value);
    if (written !== undefined) text += `${text === '' ? '"' : ',"'}${field.name}":${written}`;
  }
  return `{${text}}`;
}

function writeField(shape: Shape, field: Field, value: unknown): string | undefined {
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
  return text !== '' || KEEPS_EMPTY_LISTS.test(shape.name) ? `[${text}]` : undefined;
}

function writeValue({ shape, values, type }: Field, value: unknown): string | undefined {
  if (shape !== undefined) return writeMessage(shape, value as Fields);
  if (values !== undefined)
    return Object.hasOwn(values, value as string) ? `"${value}"` : undefined;
  if (typeof value === 'string') return quote(value);
  if (typeof value !== 'number') return `${value}`;
  return type === 'double' ? writeDouble(value || 0) : writeInteger(type, value || 0);
}

const NEEDS_ESCAPE = /[^ !#-[\]-~]/;
const quote = (text: string) =>
  NEEDS_ESCAPE.test(text) ? asciiJson(text.toWellFormed()) : `"${text}"`;

function writeDouble(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`;
  return Number.isInteger(value) && Math.abs(value) < 1e21 ? `${value}.0` : `${value}`;
}

/** The greatest integers, which stand for "no end", round to a number that strict readers find out of range. */
function writeInteger(type: string, value: number): string {
  const beyond = type === 'uint64' ? 2 ** 64 : 2 ** 63;
  if (value >= beyond) return `${BigInt(beyond) - 1n}`;
  return value <= -beyond ? `${-BigInt(beyond)}` : `${Math.trunc(value)}`;
}
