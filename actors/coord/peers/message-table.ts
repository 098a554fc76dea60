/**
 * A message between coords is declared once, as a row of a table: the fields that it has. Its type, its form on the wire
 * and the checks of what arrives come of that.
 *
 * On the wire: the number of its type, the sender (a byte each), then the fields in the order of the row. The number
 * follows from the place in the table: members of different versions do not understand each other.
 */
import { assert } from '../../../protocol/core/errors.ts';
import type { Ballot, DiskId, MemberId, SessionId, Slot } from '../../../protocol/core/ids.ts';
import { ByteReader, ByteWriter, unreadable } from '../codec/bytes.ts';
import type { Span } from '../codec/span.ts';

/** Reading throws MesozooError BAD_REQUEST for whatever writing does not write. `from` is the sender of the message. */
export interface Field<Value> {
  write(writer: ByteWriter, value: Value, from: MemberId): void;
  read(reader: ByteReader, from: MemberId): Value;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;
type Table = Readonly<Record<string, Fields>>;
type RecordOf<Row> = {
  readonly [Name in keyof Row]: Row[Name] extends Field<infer Value> ? Value : never;
};

/** The messages of a table by their type. */
export type MessagesOf<Of> = {
  readonly [Type in keyof Of]: { readonly type: Type; readonly from: MemberId } & RecordOf<
    Of[Type]
  >;
};

export interface MessageCodec<Message> {
  /** The bytes may be kept. */
  encode(message: Message): Uint8Array;
  /** Throws MesozooError BAD_REQUEST for anything but one well-formed message. Bytes in it are views of `bytes`. */
  decode(bytes: Uint8Array): Message;
}

const writer = new ByteWriter(64 * 1024);

/** `first`: the number of the first type. */
export function messageCodec<Of extends Table>(
  first: number,
  table: Of,
): MessageCodec<MessagesOf<Of>[keyof Of]> {
  const rows = Object.entries(table).map(([type, fields], at) => {
    return { type, number: first + at, names: Object.keys(fields), fields: Object.values(fields) };
  });
  const byType = new Map(rows.map((row) => [row.type, row]));
  return {
    encode(message) {
      const { type, from } = message as { type: string; from: MemberId };
      const { number, names, fields } = byType.get(type)!;
      writer.clear();
      writer.u8(number);
      member.write(writer, from, from);
      for (let at = 0; at < names.length; at++)
        fields[at]!.write(writer, (message as Record<string, unknown>)[names[at]!], from);
      return writer.take();
    },
    decode(bytes) {
      const reader = new ByteReader(bytes);
      const row = rows[reader.u8() - first];
      if (row === undefined) throw unreadable('there is no such message');
      const from = member.read(reader, 0 as MemberId);
      const { type, names, fields } = row;
      const message: Record<string, unknown> = { type, from };
      for (let at = 0; at < names.length; at++)
        message[names[at]!] = fields[at]!.read(reader, from);
      reader.finish();
      return message as MessagesOf<Of>[keyof Of];
    },
  };
}

// ── Fields ──────────────────────────────────────────────────────────────────────────────────────────────────

function wholeNumber<Value extends number>(least: number): Field<Value> {
  return {
    write(writer, value) {
      assert(Number.isSafeInteger(value) && value >= 0, 'a number of a message is no whole one');
      writer.varuint(value);
    },
    read(reader) {
      const value = reader.varuint();
      if (value < least) throw unreadable('a number is 0');
      return value as Value;
    },
  };
}

export const count = wholeNumber<number>(0);
/** Or 0: nothing yet. */
export const slot = wholeNumber<Slot>(0);
export const entrySlot = wholeNumber<Slot>(1);
export const ballot = wholeNumber<Ballot>(1);
export const ballotOrNone = wholeNumber<Ballot>(0);

/** Of either sign, below 2^52. */
export const integer: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

export const member: Field<MemberId> = {
  write: (writer, id) => writer.u8(id),
  read(reader) {
    const id = reader.u8();
    if (id === 0) throw unreadable('a member is 0');
    return id as MemberId;
  },
};

export const flag: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => reader.flag(),
};

export const text: Field<string> = {
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string(),
};

const DISK_LENGTH_MAX = 128;
/** Bounds what is kept. */
const REPEATED_LENGTH_MAX = 128;

/** One that a sender says again and again: the last one of each is kept, and made no second time. */
export function repeatedText(): Field<string> {
  const last: { readonly bytes: Span; readonly text: string }[] = [];
  return {
    write: text.write,
    read(reader, from) {
      const known = last[from];
      if (known !== undefined && reader.skipEqual(known.bytes)) return known.text;
      const start = reader.position;
      const read = reader.string();
      if (read.length <= REPEATED_LENGTH_MAX)
        last[from] = { bytes: reader.since(start), text: read };
      return read;
    },
  };
}

const diskText = repeatedText();

export const disk: Field<DiskId> = {
  write: diskText.write,
  read(reader, from) {
    const id = diskText.read(reader, from);
    if (id === '' || id.length > DISK_LENGTH_MAX) throw unreadable('a disk has no identifier');
    return id as DiskId;
  },
};

export const session: Field<SessionId> = {
  write: (writer, id) => writer.hex8(id),
  read: (reader) => reader.hex8() as SessionId,
};

/** Read as a view. */
export const bytes: Field<Uint8Array> = {
  write: (writer, value) => writer.block(value),
  read: (reader) => reader.block(),
};

export function nullable<Value>(field: Field<Value>): Field<Value | null> {
  return {
    write(writer, value, from) {
      writer.u8(value === null ? 0 : 1);
      if (value !== null) field.write(writer, value, from);
    },
    read: (reader, from) => (reader.flag() ? field.read(reader, from) : null),
  };
}

/** Each item takes a byte at least, so a count that lies is found before much is allocated for it. */
export function list<Item>(item: Field<Item>): Field<readonly Item[]> {
  return {
    write(writer, items, from) {
      writer.varuint(items.length);
      for (let at = 0; at < items.length; at++) item.write(writer, items[at]!, from);
    },
    read(reader, from) {
      const length = reader.varuint();
      if (length > reader.left) throw unreadable('it ends too early');
      const items: Item[] = [];
      for (let at = 0; at < length; at++) items.push(item.read(reader, from));
      return items;
    },
  };
}

/** Absent in what is read where it was absent or undefined. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    write(writer, value, from) {
      writer.u8(value === undefined ? 0 : 1);
      if (value !== undefined) field.write(writer, value, from);
    },
    read: (reader, from) => (reader.flag() ? field.read(reader, from) : undefined),
  };
}

export function record<Of extends Fields>(fields: Of): Field<RecordOf<Of>> {
  const names = Object.keys(fields);
  return {
    write(writer, value, from) {
      for (const name of names) fields[name]!.write(writer, value[name], from);
    },
    read(reader, from) {
      const value: Record<string, unknown> = {};
      for (const name of names) {
        const read = fields[name]!.read(reader, from);
        if (read !== undefined) value[name] = read;
      }
      return value as RecordOf<Of>;
    },
  };
}
