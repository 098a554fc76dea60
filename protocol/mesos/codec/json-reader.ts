/** Makes a message of parsed JSON, as leniently as Mesos does, and refuses in its words. */
import { MesozooError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import type { Mesos, MessageName } from '../messages.ts';
import { excerpt, parseJson } from './json-syntax.ts';
import { type Field, type Fields, type Shape, shapeOf } from './shapes.ts';

/**
 * Takes numbers and booleans as text, and one value for a list. Leaves out `null`, empty lists, unknown fields and unknown
 * names of enums; fills in no default. Throws BAD_REQUEST: `Missing required fields: kill.task_id`.
 */
export function fromJson<Name extends MessageName>(name: Name, value: unknown): Mesos<Name> {
  if (kindOf(value) !== 'object') refuse('Expecting a JSON object');
  const shape = shapeOf(name);
  const message = readMessage(shape, value as Fields, 0);
  const missing: string[] = [];
  findMissing(shape, message, '', missing);
  if (missing.length > 0) refuse(`Missing required fields: ${missing.join(', ')}`);
  return message as never;
}

function refuse(why: string): never {
  throw new MesozooError('BAD_REQUEST', why);
}

function kindOf(value: unknown): string {
  if (value === null || value === undefined) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}

function deeper(depth: number): number {
  if (depth >= limits.mesosNesting) refuse(`Nested deeper than ${limits.mesosNesting} levels`);
  return depth + 1;
}

function readMessage(shape: Shape, given: Fields, depth: number): Fields {
  const message: Fields = {};
  let chosen: string | undefined;
  // Of several faults Mesos names the first by the alphabet.
  for (const name of Object.keys(given).sort()) {
    const field = shape.byName.get(name);
    if (field === undefined) continue;
    const value = readField(field, given[name], deeper(depth));
    if (value === undefined) continue;
    if (field.rule === 'oneof') {
      if (chosen !== undefined) delete message[chosen];
      chosen = name;
    }
    message[name] = value;
  }
  return message;
}

function readField(field: Field, given: unknown, depth: number): unknown {
  if (field.rule !== 'repeated' && field.rule !== 'map') return readValue(field, given, depth);
  const items: unknown[] = [];
  gather(field, given, depth, items);
  if (items.length === 0) return undefined;
  return field.rule === 'map' ? Object.fromEntries(items as [string, unknown][]) : items;
}

/** Lists in a list are one list. The items of a map are its entries. */
function gather(field: Field, given: unknown, depth: number, items: unknown[]): void {
  if (kindOf(given) === 'null') return;
  if (Array.isArray(given)) {
    for (const item of given) gather(field, item, deeper(depth), items);
  } else if (field.rule === 'map') {
    if (typeof given !== 'object') unexpected(field, given);
    const inner = { ...field, name: 'value' };
    for (const [key, value] of Object.entries(given as Fields))
      items.push([key.toWellFormed(), readValue(inner, value ?? (field.shape ? {} : ''), depth)]);
  } else {
    const value = readValue(field, given, depth);
    if (value !== undefined) items.push(value);
  }
}

function readValue(field: Field, given: unknown, depth: number): unknown {
  const kind = kindOf(given);
  if (kind === 'null') return undefined;
  if (field.shape !== undefined)
    return kind === 'object'
      ? readMessage(field.shape, given as Fields, depth)
      : unexpected(field, given);
  if (typeof given === 'string') return readText(field, given);
  if (typeof given === 'number') return readNumber(field, given);
  return kind === 'boolean' && field.type === 'bool' ? given : unexpected(field, given);
}

function unexpected(field: Field, given: unknown): never {
  refuse(`Not expecting a JSON ${kindOf(given)} for field '${field.name}'`);
}

function readText(field: Field, text: string): unknown {
  if (field.type === 'string') return text.toWellFormed();
  if (field.values !== undefined) {
    if (Object.hasOwn(field.values, text)) return text;
    return field.rule === 'required'
      ? refuse(`Failed to find enum for '${excerpt(text)}'`)
      : undefined;
  }
  if (field.type === 'bytes') return readBase64(field, text);
  if (field.type === 'bool') return parseAs('boolean', field, text);
  if (field.type === 'double' && /^-?Infinity$/.test(text)) return Number(text);
  return readNumber(field, parseAs('number', field, text) as number);
}

function parseAs(kind: 'number' | 'boolean', field: Field, text: string): unknown {
  let why = 'Unexpected JSON type parsed';
  try {
    const value = parseJson(text);
    if (typeof value === kind) return value;
  } catch (error) {
    why = (error as Error).message;
  }
  refuse(`Failed to parse '${excerpt(text)}' as a JSON ${kind} for field '${field.name}': ${why}`);
}

/** Gives the one padded form, so that equal bytes are equal texts. White space is passed over, the first `=` is the end. */
function readBase64(field: Field, text: string): string {
  const digits = text.split('=', 1)[0]!;
  const wrong = /[^A-Za-z\d+/ \t-\r]/.exec(digits)?.[0];
  if (wrong !== undefined)
    refuse(`Failed to base64 decode bytes field '${field.name}': Invalid character '${wrong}'`);
  return Buffer.from(digits, 'base64').toString('base64');
}

/** Integers lose their fraction, and -1 is the greatest of those without a sign, as in Mesos. */
function readNumber(field: Field, value: number): number {
  if (Number.isNaN(value)) refuse(`Not expecting NaN for field '${field.name}'`);
  switch (field.type) {
    case 'double':
      return value;
    case 'int32':
      return value | 0;
    case 'uint32':
      return value >>> 0;
    case 'int64':
      return Math.max(-(2 ** 63), Math.min(Math.trunc(value), 2 ** 63)) || 0;
    case 'uint64':
      return value <= -1 ? 2 ** 64 : Math.min(Math.trunc(value), 2 ** 64) || 0;
    default:
      return unexpected(field, value);
  }
}

/** First a message's own, then those inside of it by the numbers of the fields: the order of Mesos' text. */
function findMissing(shape: Shape, message: Fields, path: string, missing: string[]): void {
  if (missing.length >= limits.mesosMissingNamed) return;
  const inner: Field[] = [];
  for (const field of shape.fields) {
    if (field.rule === 'required' && message[field.name] === undefined)
      missing.push(path + field.name);
    else if (field.shape !== undefined && message[field.name] !== undefined) inner.push(field);
  }
  for (const { name, rule, shape } of inner.sort((a, b) => a.number - b.number)) {
    const value = message[name] as Fields;
    if (rule !== 'repeated' && rule !== 'map')
      findMissing(shape!, value, `${path}${name}.`, missing);
    else
      Object.values(value).forEach((item, index) => {
        findMissing(
          shape!,
          item as Fields,
          `${path}${name}[${index}].${rule === 'map' ? 'value.' : ''}`,
          missing,
        );
      });
  }
}
