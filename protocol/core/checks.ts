/**
 * Checks of what another process says, for messages of which there are thousands a second: they are quick, and name the
 * place of a mistake only when there is one. The type of a message follows from its checks, so that it is declared once.
 */
import { unpack } from './codec.ts';
import { MesozooError } from './errors.ts';

/** Says whether a value is what it is there for. */
export interface Check<Value> {
  (value: unknown): value is Value;
  /** What the value consists of, each with its name and its own check: to find the place of a mistake. */
  readonly parts?: (value: unknown) => Iterable<Part>;
}
type Part = readonly [name: string, value: unknown, check: Check<unknown>];

type Fields = Readonly<Record<string, Check<unknown>>>;
/** The type that a check stands for. */
export type Checked<Of> = Of extends Check<infer Value> ? Value : never;
type OptionalNames<Of> = {
  [Name in keyof Of]: undefined extends Checked<Of[Name]> ? Name : never;
}[keyof Of];
/** The record that has these fields, and perhaps others. */
export type RecordOf<Of> = {
  readonly [Name in Exclude<keyof Of, OptionalNames<Of>>]: Checked<Of[Name]>;
} & { readonly [Name in OptionalNames<Of>]?: Checked<Of[Name]> };

export function check<Value>(isSo: (value: unknown) => boolean): Check<Value> {
  return isSo as Check<Value>;
}

export const flag = check<boolean>((value) => typeof value === 'boolean');
export const bytes = check<Uint8Array>((value) => value instanceof Uint8Array);

/** A whole number, not below `least`. */
export function whole<Value extends number = number>(least = 0): Check<Value> {
  return check((value) => Number.isSafeInteger(value) && (value as number) >= least);
}

/** Not NaN either. */
export function numberIn(from: number, to: number): Check<number> {
  return check((value) => typeof value === 'number' && value >= from && value <= to);
}

export function text(charactersMax: number): Check<string> {
  return check((value) => typeof value === 'string' && value.length <= charactersMax);
}

export function like<Value extends string>(form: RegExp): Check<Value> {
  return check((value) => typeof value === 'string' && form.test(value));
}

export function oneOf<Value extends string>(values: readonly Value[]): Check<Value> {
  const known: ReadonlySet<unknown> = new Set(values);
  return check((value) => known.has(value));
}

export function optional<Value>(inner: Check<Value>): Check<Value | undefined> {
  const isSo = (value: unknown) => value === undefined || inner(value);
  return Object.assign(check<Value | undefined>(isSo), { parts: inner.parts });
}

export function list<Item>(item: Check<Item>): Check<readonly Item[]> {
  const isSo = (value: unknown) => Array.isArray(value) && value.every((one) => item(one));
  return Object.assign(check<readonly Item[]>(isSo), {
    parts: (value: unknown) =>
      Array.isArray(value) ? value.map((one, at): Part => [String(at), one, item]) : [],
  });
}

/** Names are free. */
export function table<Value>(item: Check<Value>): Check<Readonly<Record<string, Value>>> {
  return check((value) => isMap(value) && Object.values(value).every((one) => item(one)));
}

/** Other fields are let pass: a later version may say more. */
export function record<Of extends Fields>(fields: Of): Check<RecordOf<Of>> {
  const names = Object.keys(fields);
  const checks = Object.values(fields);
  const isSo = (value: unknown) => {
    if (!isMap(value)) return false;
    for (let at = 0; at < names.length; at++) if (!checks[at]!(value[names[at]!])) return false;
    return true;
  };
  return Object.assign(check<RecordOf<Of>>(isSo), {
    parts: (value: unknown) =>
      isMap(value) ? names.map((name, at): Part => [name, value[name], checks[at]!]) : [],
  });
}

/** With a rule between its parts. */
export function such<Value>(inner: Check<Value>, rule: (value: Value) => boolean): Check<Value> {
  const isSo = (value: unknown) => inner(value) && rule(value);
  return Object.assign(check<Value>(isSo), { parts: inner.parts });
}

export function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Of the first mistake: `update.state`; empty where it is the value as a whole. */
function placeOfMistake(whole: Check<unknown>, value: unknown): string {
  for (const [name, part, inner] of whole.parts?.(value) ?? []) {
    if (inner(part)) continue;
    const place = placeOfMistake(inner, part);
    return place === '' ? name : `${name}.${place}`;
  }
  return '';
}

// ── Messages ────────────────────────────────────────────────────────────────────────────────────────────────

/** By their type: the fields that each has of its own. */
type MessageTable = Readonly<Record<string, Fields>>;
/** The messages of a table by their type. `Common` is in all of them. */
export type MessagesOf<Table, Common = unknown> = {
  readonly [Type in keyof Table]: { readonly type: Type } & Common & RecordOf<Table[Type]>;
};
/** One for each kind of message. */
export type Handlers<Messages, More extends readonly unknown[] = []> = {
  readonly [Type in keyof Messages]: (message: Messages[Type], ...more: More) => void;
};

/** The reader throws MesozooError BAD_REQUEST, with the place of the mistake, for anything but one of these messages. */
export function messageReader<Table extends MessageTable, Common extends Fields>(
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
      throw new MesozooError('BAD_REQUEST', 'it is no MessagePack', { cause });
    }
    const type = isMap(message) ? message.type : undefined;
    const isMessage = checks.get(type as string);
    if (isMessage === undefined) throw new MesozooError('BAD_REQUEST', 'no message of this type');
    if (!isMessage(message))
      throw new MesozooError('BAD_REQUEST', `${type}: ${placeOfMistake(isMessage, message)}`);
    return message as MessagesOf<Table, RecordOf<Common>>[keyof Table];
  };
}
