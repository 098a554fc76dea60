/** The tables of `schema/` as the codecs walk them: names resolved, each message when it is first needed. */
import type { MessageName } from '../messages.ts';
import { enums, type FieldRow, type FieldRule, messages } from '../schema/all.ts';

export type Fields = Record<string, unknown>;

export interface Shape {
  readonly name: string;
  /** In the order of the schema. */
  readonly fields: readonly Field[];
  readonly byName: ReadonlyMap<string, Field>;
}

export interface Field {
  readonly name: string;
  readonly number: number;
  /** `uint32`, or the name of a message or an enum. */
  readonly type: string;
  readonly rule: FieldRule;
  readonly fallback: FieldRow[3];
  /** Where the type is a message. */
  readonly shape: Shape | undefined;
  /** Where the type is an enum. */
  readonly values: Readonly<Record<string, number>> | undefined;
}

const shapes = new Map<string, Shape>();

export function shapeOf(name: MessageName): Shape {
  return shapes.get(name) ?? build(name);
}

function build(messageName: MessageName): Shape {
  const shape = { name: messageName, fields: [] as Field[], byName: new Map<string, Field>() };
  // Before its fields: a container's id has a parent.
  shapes.set(messageName, shape);
  const rows: Record<string, FieldRow> = messages[messageName];
  const valuesOf: Record<string, Field['values']> = enums;
  for (const [name, [number, type, rule = 'optional', fallback]] of Object.entries(rows)) {
    const inner = type in messages ? shapeOf(type as MessageName) : undefined;
    const field = { name, number, type, rule, fallback, shape: inner, values: valuesOf[type] };
    shape.fields.push(field);
    shape.byName.set(name, field);
  }
  return shape;
}
