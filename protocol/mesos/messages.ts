/** TypeScript types of the Mesos messages, derived from the tables in `schema/`. */
import type { enums, messages } from './schema/all.ts';

type Messages = typeof messages;
type Enums = typeof enums;

export type MessageName = keyof Messages;
export type EnumName = keyof Enums;

/**
 * A message in its JSON form (`Mesos<'scheduler.Call'>`) or the names of an enum
 * (`Mesos<'TaskState'>`). Bytes are base64. 64-bit integers are numbers, exact up to 2^53. A double
 * may be infinite but is never NaN.
 */
export type Mesos<Name extends MessageName | EnumName> = ByName[Name];

type MessagesByName = { [Name in MessageName]: Message<Messages[Name]> };
type EnumsByName = { [Name in EnumName]: keyof Enums[Name] };

interface ByName extends MessagesByName, EnumsByName {
  string: string;
  bytes: string;
  bool: boolean;
  double: number;
  int32: number;
  uint32: number;
  int64: number;
  uint64: number;
}

type Message<Rows> = {
  readonly [Key in keyof Rows as Rows[Key] extends { 2: 'required' } ? Key : never]: Value<
    Rows[Key]
  >;
} & {
  readonly [Key in keyof Rows as Rows[Key] extends { 2: 'required' } ? never : Key]?: Value<
    Rows[Key]
  >;
};

type Value<Row> = Row extends { 1: infer Type extends keyof ByName }
  ? Row extends { 2: 'repeated' }
    ? readonly ByName[Type][]
    : Row extends { 2: 'map' }
      ? Readonly<Record<string, ByName[Type]>>
      : ByName[Type]
  : never;
