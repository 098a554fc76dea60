/**
 * Table-driven codec for messages between coords. A message is declared once, as a row of fields;
 * its TypeScript type, wire format and validation are derived from that row.
 *
 * Wire format: type number, sender and protocol version (one byte each), then the fields in order.
 * The type number is the position in the table, so new rows go at its end.
 */

import { assert } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import type { Ballot, DiskId, MemberId, SessionId, Slot } from '#protocol/core/ids.ts';
import type { ByteView } from './byte-view.ts';
import { ByteReader, ByteWriter, decodeError } from './bytes.ts';

/**
 * Codec of one field. `read` throws BAD_REQUEST for anything that `write` cannot produce. `from` is
 * the message's sender.
 */
export interface Field<Value> {
  write(writer: ByteWriter, value: Value, from: MemberId): void;
  read(reader: ByteReader, from: MemberId): Value;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;
type Table = Readonly<Record<string, Fields>>;
type RecordOf<Row> = {
  readonly [Name in keyof Row]: Row[Name] extends Field<infer Value> ? Value : never;
};

/** The message types of a table, by name. */
export type MessagesOf<Of> = {
  readonly [Type in keyof Of]: { readonly type: Type; readonly from: MemberId } & RecordOf<
    Of[Type]
  >;
};

export interface MessageCodec<Message> {
  /** The caller may keep the returned bytes. */
  encode(message: Message): Uint8Array;
  /**
   * Throws UNSUPPORTED_FORMAT, or BAD_REQUEST unless `bytes` is exactly one well-formed message.
   * Byte fields are views of `bytes`.
   */
  decode(bytes: Uint8Array): Message;
}

const writer = new ByteWriter(64 * 1024);

/** `first` is the type number of the table's first row. */
export function createMessageCodec<Of extends Table>(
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
      writer.u8(formatVersions.coordProtocol);
      for (let at = 0; at < names.length; at++)
        fields[at]!.write(writer, (message as Record<string, unknown>)[names[at]!], from);
      return writer.take();
    },
    decode(bytes) {
      const reader = new ByteReader(bytes);
      const row = rows[reader.u8() - first];
      const from = member.read(reader, 0 as MemberId);
      assertFormat('coordProtocol', reader.u8(), "another coord's message");
      if (row === undefined) throw decodeError('unknown message type');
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

function wholeNumber<Value extends number>(min: number): Field<Value> {
  return {
    write(writer, value) {
      assert(
        Number.isSafeInteger(value) && value >= 0,
        'message field is not a non-negative integer',
      );
      writer.varuint(value);
    },
    read(reader) {
      const value = reader.varuint();
      if (value < min) throw decodeError('a slot or ballot is 0');
      return value as Value;
    },
  };
}

export const count = wholeNumber<number>(0);
/** A slot, or 0 for none. */
export const slot = wholeNumber<Slot>(0);
export const entrySlot = wholeNumber<Slot>(1);
export const ballot = wholeNumber<Ballot>(1);
export const ballotOrNone = wholeNumber<Ballot>(0);

/** A signed integer with a magnitude below 2^52. */
export const integer: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

export const member: Field<MemberId> = {
  write: (writer, id) => writer.u8(id),
  read(reader) {
    const id = reader.u8();
    if (id === 0) throw decodeError('member id is 0');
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
/** Longer strings are not cached. */
const REPEATED_LENGTH_MAX = 128;

/**
 * A string that senders repeat often. Each sender's last value is cached, so it is decoded only
 * once.
 */
export function repeatedText(): Field<string> {
  const last: { readonly bytes: ByteView; readonly text: string }[] = [];
  return {
    write: text.write,
    read(reader, from) {
      const cached = last[from];
      if (cached !== undefined && reader.skipEqual(cached.bytes)) return cached.text;
      const start = reader.position;
      const read = reader.string();
      if (read.length <= REPEATED_LENGTH_MAX)
        last[from] = { bytes: reader.copySince(start), text: read };
      return read;
    },
  };
}

const diskText = repeatedText();

export const disk: Field<DiskId> = {
  write: diskText.write,
  read(reader, from) {
    const id = diskText.read(reader, from);
    if (id === '' || id.length > DISK_LENGTH_MAX) throw decodeError('disk id is empty or too long');
    return id as DiskId;
  },
};

export const session: Field<SessionId> = {
  write: (writer, id) => writer.hex8(id),
  read: (reader) => reader.hex8() as SessionId,
};

/** Decoded as a view, without copying. */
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

/**
 * Each item takes at least one byte, so a bogus count is rejected before memory is allocated for
 * it.
 */
export function list<Item>(item: Field<Item>): Field<readonly Item[]> {
  return {
    write(writer, items, from) {
      writer.varuint(items.length);
      for (let at = 0; at < items.length; at++) item.write(writer, items[at]!, from);
    },
    read(reader, from) {
      const length = reader.varuint();
      if (length > reader.remaining) throw decodeError('unexpected end of data');
      const items: Item[] = [];
      for (let at = 0; at < length; at++) items.push(item.read(reader, from));
      return items;
    },
  };
}

/** A field that may be undefined. `record` omits it from the decoded object in that case. */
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
