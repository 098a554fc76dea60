/**
 * Lightweight validators for internal messages, which arrive thousands of times a second. They are
 * faster than zod, and compute the path of an invalid field only on failure. A message's type is
 * inferred from its validators, so it is declared once.
 */
import { unpack } from './codec.ts';
import { MesozooError } from './errors.ts';

/** A type guard for one value. */
export interface Check<Value> {
  (value: unknown): value is Value;
  /**
   * The children of the value, each with its name and validator. Used only to locate an invalid
   * field.
   */
  readonly children?: (value: unknown) => Iterable<Child>;
}
type Child = readonly [name: string, value: unknown, check: Check<unknown>];

type Fields = Readonly<Record<string, Check<unknown>>>;
/** The type that a validator accepts. */
export type Checked<Spec> = Spec extends Check<infer Value> ? Value : never;
type OptionalNames<Spec> = {
  [Name in keyof Spec]: undefined extends Checked<Spec[Name]> ? Name : never;
}[keyof Spec];
/** A record with at least these fields. */
export type RecordOf<Spec> = {
  readonly [Name in Exclude<keyof Spec, OptionalNames<Spec>>]: Checked<Spec[Name]>;
} & { readonly [Name in OptionalNames<Spec>]?: Checked<Spec[Name]> };

export function check<Value>(isValid: (value: unknown) => boolean): Check<Value> {
  return isValid as Check<Value>;
}

export const flag = check<boolean>((value) => typeof value === 'boolean');
export const anyText = check<string>((value) => typeof value === 'string');
export const anyNumber = check<number>(Number.isFinite);
export const bytes = check<Uint8Array>((value) => value instanceof Uint8Array);

/** Accepts safe integers of at least `min`. */
export function integer<Value extends number = number>(min = 0): Check<Value> {
  return check((value) => Number.isSafeInteger(value) && (value as number) >= min);
}

/** Accepts numbers in the inclusive range; rejects NaN. */
export function numberIn(from: number, to: number): Check<number> {
  return check((value) => typeof value === 'number' && value >= from && value <= to);
}

export function text(charactersMax: number): Check<string> {
  return check((value) => typeof value === 'string' && value.length <= charactersMax);
}

export function matching<Value extends string>(form: RegExp): Check<Value> {
  return check((value) => typeof value === 'string' && form.test(value));
}

export function oneOf<Value extends string>(values: readonly Value[]): Check<Value> {
  const known: ReadonlySet<unknown> = new Set(values);
  return check((value) => known.has(value));
}

export function optional<Value>(inner: Check<Value>): Check<Value | undefined> {
  const isValid = (value: unknown) => value === undefined || inner(value);
  return Object.assign(check<Value | undefined>(isValid), { children: inner.children });
}

/** Like `optional`, and also accepts null. */
export function nullish<Value>(inner: Check<Value>): Check<Value | null | undefined> {
  return check((value) => value === null || value === undefined || inner(value));
}

export function list<Item>(item: Check<Item>): Check<readonly Item[]> {
  const isValid = (value: unknown) =>
    Array.isArray(value) && value.every((element) => item(element));
  return Object.assign(check<readonly Item[]>(isValid), {
    children: (value: unknown) =>
      Array.isArray(value) ? value.map((element, at): Child => [String(at), element, item]) : [],
  });
}

/** Accepts a list that begins with these items. */
export function tuple<Items extends readonly Check<unknown>[]>(
  ...items: Items
): Check<{ readonly [At in keyof Items]: Checked<Items[At]> }> {
  return check((value) => Array.isArray(value) && items.every((item, at) => item(value[at])));
}

/** Accepts a map with arbitrary keys. */
export function table<Value>(item: Check<Value>): Check<Readonly<Record<string, Value>>> {
  return check((value) => isMap(value) && Object.values(value).every((element) => item(element)));
}

/** Unknown fields are accepted, because a later version may add some. */
export function record<Spec extends Fields>(fields: Spec): Check<RecordOf<Spec>> {
  const names = Object.keys(fields);
  const checks = Object.values(fields);
  const isValid = (value: unknown) => {
    if (!isMap(value)) return false;
    for (let at = 0; at < names.length; at++) if (!checks[at]!(value[names[at]!])) return false;
    return true;
  };
  return Object.assign(check<RecordOf<Spec>>(isValid), {
    children: (value: unknown) =>
      isMap(value) ? names.map((name, at): Child => [name, value[name], checks[at]!]) : [],
  });
}

/** Accepts a record whose field `tag` names one of `variants`, and that has its fields. */
export function union<Value>(tag: string, variants: MessageTable): Check<Value> {
  const checks = new Map<unknown, Check<unknown>>(
    Object.entries(variants).map(([name, fields]) => [name, record(fields)]),
  );
  return check((value) => isMap(value) && checks.get(value[tag])?.(value) === true);
}

/** Adds a rule that spans several fields. */
export function refine<Value>(inner: Check<Value>, rule: (value: Value) => boolean): Check<Value> {
  const isValid = (value: unknown) => inner(value) && rule(value);
  return Object.assign(check<Value>(isValid), { children: inner.children });
}

export function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns undefined unless the payload is MessagePack that `isValid` accepts. */
export function unpackChecked<Value>(
  payload: Uint8Array,
  isValid: Check<Value>,
): Value | undefined {
  try {
    const value = unpack(payload);
    return isValid(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Returns undefined unless the text is JSON that `isValid` accepts. */
export function parseChecked<Value>(json: string, isValid: Check<Value>): Value | undefined {
  try {
    return requireValid(JSON.parse(json), isValid);
  } catch {
    return undefined;
  }
}

const textDecoder = new TextDecoder();

/** Decodes a stored record, of which `shape` checks a part. Throws SyntaxError or BAD_REQUEST. */
export function decodeStored<Value>(json: Uint8Array | undefined, shape: Check<unknown>): Value {
  return requireValid(JSON.parse(textDecoder.decode(json)), shape) as Value;
}

/** Returns the value. Throws BAD_REQUEST, naming the invalid field. */
export function requireValid<Value>(value: unknown, isValid: Check<Value>): Value {
  if (isValid(value)) return value;
  const path = findInvalidPath(isValid, value);
  throw new MesozooError('BAD_REQUEST', `the ${path ? `field ${path}` : 'value'} is not valid`);
}

/**
 * Returns the path of the first invalid field, such as `update.state`, or '' if the value itself is
 * invalid.
 */
function findInvalidPath(validator: Check<unknown>, value: unknown): string {
  for (const [name, child, inner] of validator.children?.(value) ?? []) {
    if (inner(child)) continue;
    const path = findInvalidPath(inner, child);
    return path === '' ? name : `${name}.${path}`;
  }
  return '';
}

// ── Messages ────────────────────────────────────────────────────────────────────────────────────────────────

/** The fields of each message type. */
type MessageTable = Readonly<Record<string, Fields>>;
/** The message types of a table, keyed by type name. Each includes `Common`. */
export type MessagesOf<Table, Common = unknown> = {
  readonly [Type in keyof Table]: { readonly type: Type } & Common & RecordOf<Table[Type]>;
};
/** One handler per message type. */
export type Handlers<Messages, More extends readonly unknown[] = []> = {
  readonly [Type in keyof Messages]: (message: Messages[Type], ...args: More) => void;
};

/**
 * Returns a decoder for these messages. It throws BAD_REQUEST, naming the invalid field, for any
 * other input.
 */
export function createMessageReader<Table extends MessageTable, Common extends Fields>(
  messages: Table,
  common: Common,
): (payload: Uint8Array) => MessagesOf<Table, RecordOf<Common>>[keyof Table] {
  const checks = new Map(
    Object.entries(messages).map(([type, fields]) => [type, record({ ...common, ...fields })]),
  );
  return (payload) => {
    let message: unknown;
    try {
      message = unpack(payload);
    } catch (cause) {
      throw new MesozooError('BAD_REQUEST', 'the message is not valid MessagePack', { cause });
    }
    const type = isMap(message) ? message.type : undefined;
    const isMessage = checks.get(type as string);
    if (isMessage === undefined) throw new MesozooError('BAD_REQUEST', 'unknown message type');
    if (!isMessage(message))
      throw new MesozooError('BAD_REQUEST', `${type}: ${findInvalidPath(isMessage, message)}`);
    return message as MessagesOf<Table, RecordOf<Common>>[keyof Table];
  };
}
