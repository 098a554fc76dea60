/**
 * Message descriptors for the codecs, built lazily from the tables in `schema/` with type names
 * resolved.
 */
import type { MessageName } from '../messages.ts';
import { enums, type FieldRow, type FieldRule, messages } from '../schema/all.ts';

export type Fields = Record<string, unknown>;

export interface MessageDescriptor {
  readonly name: string;
  /** In schema order. */
  readonly fields: readonly Field[];
  readonly byName: ReadonlyMap<string, Field>;
}

export interface Field {
  readonly name: string;
  readonly number: number;
  /** A scalar type such as `uint32`, or the name of a message or enum. */
  readonly type: string;
  readonly rule: FieldRule;
  readonly defaultValue: FieldRow[3];
  /** Set if the type is a message. */
  readonly messageType: MessageDescriptor | undefined;
  /** Set if the type is an enum. */
  readonly values: Readonly<Record<string, number>> | undefined;
}

const descriptors = new Map<string, MessageDescriptor>();

export function getDescriptor(name: MessageName): MessageDescriptor {
  return descriptors.get(name) ?? buildDescriptor(name);
}

function buildDescriptor(messageName: MessageName): MessageDescriptor {
  const descriptor = { name: messageName, fields: [] as Field[], byName: new Map<string, Field>() };
  // Cache the descriptor before resolving its fields, because types can be recursive
  // (ContainerID.parent).
  descriptors.set(messageName, descriptor);
  const rows: Record<string, FieldRow> = messages[messageName];
  const enumValues: Record<string, Field['values']> = enums;
  for (const [name, [number, type, rule = 'optional', defaultValue]] of Object.entries(rows)) {
    const inner = type in messages ? getDescriptor(type as MessageName) : undefined;
    const field = {
      name,
      number,
      type,
      rule,
      defaultValue,
      messageType: inner,
      values: enumValues[type],
    };
    descriptor.fields.push(field);
    descriptor.byName.set(name, field);
  }
  return descriptor;
}
