/** Converts parsed JSON to a Mesos message, with the same leniency and error texts as Mesos. */
import { MesozooError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import type { Mesos, MessageName } from '../messages.ts';
import { type Field, type Fields, getDescriptor, type MessageDescriptor } from './descriptors.ts';
import { excerpt, parseJson } from './json-syntax.ts';

/**
 * Accepts strings for numbers and booleans, and a single value for a list. Drops `null`, empty
 * lists, unknown fields and unknown enum names, and fills in no defaults. Throws BAD_REQUEST, such
 * as `Missing required fields: kill.task_id`.
 */
export function fromJson<Name extends MessageName>(name: Name, value: unknown): Mesos<Name> {
  if (getJsonType(value) !== 'object') throwBadRequest('Expecting a JSON object');
  const descriptor = getDescriptor(name);
  const message = readMessage(descriptor, value as Fields, 0);
  const missing: string[] = [];
  findMissing(descriptor, message, '', missing);
  if (missing.length > 0) throwBadRequest(`Missing required fields: ${missing.join(', ')}`);
  return message as never;
}

function throwBadRequest(reason: string): never {
  throw new MesozooError('BAD_REQUEST', reason);
}

function getJsonType(value: unknown): string {
  if (value === null || value === undefined) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}

function incrementDepth(depth: number): number {
  if (depth >= limits.mesosNesting)
    throwBadRequest(`Nested deeper than ${limits.mesosNesting} levels`);
  return depth + 1;
}

function readMessage(descriptor: MessageDescriptor, input: Fields, depth: number): Fields {
  const message: Fields = {};
  let oneofName: string | undefined;
  // If several fields are invalid, Mesos reports the first in alphabetical order.
  for (const name of Object.keys(input).sort()) {
    const field = descriptor.byName.get(name);
    if (field === undefined) continue;
    const value = readField(field, input[name], incrementDepth(depth));
    // The field is null, an empty list or an unknown enum name, and so counts as absent.
    if (value === undefined) continue;
    // Of several fields of a `oneof`, the last one wins, as in protobuf.
    if (field.rule === 'oneof') {
      if (oneofName !== undefined) delete message[oneofName];
      oneofName = name;
    }
    message[name] = value;
  }
  return message;
}

function readField(field: Field, input: unknown, depth: number): unknown {
  if (field.rule !== 'repeated' && field.rule !== 'map') return readValue(field, input, depth);
  const items: unknown[] = [];
  collectItems(field, input, depth, items);
  if (items.length === 0) return undefined;
  return field.rule === 'map' ? Object.fromEntries(items as [string, unknown][]) : items;
}

/**
 * Appends the field's items to `items`, flattening nested lists. The items of a map are its
 * entries.
 */
function collectItems(field: Field, input: unknown, depth: number, items: unknown[]): void {
  if (getJsonType(input) === 'null') return;
  if (Array.isArray(input)) {
    for (const item of input) collectItems(field, item, incrementDepth(depth), items);
  } else if (field.rule === 'map') {
    if (typeof input !== 'object') throwUnexpectedType(field, input);
    const inner = { ...field, name: 'value' };
    for (const [key, value] of Object.entries(input as Fields))
      items.push([
        key.toWellFormed(),
        readValue(inner, value ?? (field.messageType ? {} : ''), depth),
      ]);
  } else {
    const value = readValue(field, input, depth);
    if (value !== undefined) items.push(value);
  }
}

function readValue(field: Field, input: unknown, depth: number): unknown {
  const kind = getJsonType(input);
  if (kind === 'null') return undefined;
  if (field.messageType !== undefined)
    return kind === 'object'
      ? readMessage(field.messageType, input as Fields, depth)
      : throwUnexpectedType(field, input);
  if (typeof input === 'string') return readString(field, input);
  if (typeof input === 'number') return readNumber(field, input);
  return kind === 'boolean' && field.type === 'bool' ? input : throwUnexpectedType(field, input);
}

function throwUnexpectedType(field: Field, input: unknown): never {
  throwBadRequest(`Not expecting a JSON ${getJsonType(input)} for field '${field.name}'`);
}

function readString(field: Field, text: string): unknown {
  if (field.type === 'string') return text.toWellFormed();
  if (field.values !== undefined) {
    if (Object.hasOwn(field.values, text)) return text;
    return field.rule === 'required'
      ? throwBadRequest(`Failed to find enum for '${excerpt(text)}'`)
      : undefined;
  }
  if (field.type === 'bytes') return readBase64(field, text);
  if (field.type === 'bool') return parseAs('boolean', field, text);
  if (field.type === 'double' && /^-?Infinity$/.test(text)) return Number(text);
  return readNumber(field, parseAs('number', field, text) as number);
}

function parseAs(kind: 'number' | 'boolean', field: Field, text: string): unknown {
  let reason = 'Unexpected JSON type parsed';
  try {
    const value = parseJson(text);
    if (typeof value === kind) return value;
  } catch (error) {
    reason = (error as Error).message;
  }
  throwBadRequest(
    `Failed to parse '${excerpt(text)}' as a JSON ${kind} for field '${field.name}': ${reason}`,
  );
}

/**
 * Returns canonical padded base64, so that equal bytes give equal strings. Skips whitespace and
 * stops at the first `=`.
 */
function readBase64(field: Field, text: string): string {
  const digits = text.split('=', 1)[0]!;
  const invalidCharacter = /[^A-Za-z\d+/ \t-\r]/.exec(digits)?.[0];
  if (invalidCharacter !== undefined)
    throwBadRequest(
      `Failed to base64 decode bytes field '${field.name}': Invalid character '${invalidCharacter}'`,
    );
  return Buffer.from(digits, 'base64').toString('base64');
}

/** Truncates integers, and wraps -1 to the largest unsigned value, as Mesos does. */
function readNumber(field: Field, value: number): number {
  if (Number.isNaN(value)) throwBadRequest(`Not expecting NaN for field '${field.name}'`);
  switch (field.type) {
    case 'double':
      return value;
    case 'int32':
      return value | 0;
    case 'uint32':
      return value >>> 0;
    // `|| 0` turns the -0 that results from a small negative fraction into 0.
    case 'int64':
      return Math.max(-(2 ** 63), Math.min(Math.trunc(value), 2 ** 63)) || 0;
    case 'uint64':
      return value <= -1 ? 2 ** 64 : Math.min(Math.trunc(value), 2 ** 64) || 0;
    default:
      return throwUnexpectedType(field, value);
  }
}

/**
 * Collects missing required fields in Mesos' order: the message's own first, then nested ones by
 * field number.
 */
function findMissing(
  descriptor: MessageDescriptor,
  message: Fields,
  path: string,
  missing: string[],
): void {
  if (missing.length >= limits.mesosMissingNamed) return;
  const inner: Field[] = [];
  for (const field of descriptor.fields) {
    if (field.rule === 'required' && message[field.name] === undefined)
      missing.push(path + field.name);
    else if (field.messageType !== undefined && message[field.name] !== undefined)
      inner.push(field);
  }
  for (const { name, rule, messageType } of inner.sort((a, b) => a.number - b.number)) {
    const value = message[name] as Fields;
    if (rule !== 'repeated' && rule !== 'map')
      findMissing(messageType!, value, `${path}${name}.`, missing);
    else
      Object.values(value).forEach((item, index) => {
        findMissing(
          messageType!,
          item as Fields,
          `${path}${name}[${index}].${rule === 'map' ? 'value.' : ''}`,
          missing,
        );
      });
  }
}
