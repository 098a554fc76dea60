/** Writes what is too long to be written at once, in steps: the state of a large cluster has tens of megabytes. */
import protobuf from 'protobufjs/light.js';
import type { MessageName } from '../messages.ts';
import { JSON_TYPE, type MediaType } from './codec.ts';
import { asciiJson, writeJson } from './json-writer.ts';
import { writeProtobuf } from './protobuf.ts';
import { shapeOf } from './shapes.ts';

/** Work that may be interrupted wherever it yields. */
export type Steps<Result> = Generator<undefined, Result, undefined>;

type Entries = Iterable<readonly [string, unknown]>;

/**
 * An object that is written field by field, once. A field is a plain value, a Long, or an iterator of either: a list whose
 * items are made when their turn has come. Its type must have no defaults.
 */
export class Long {
  readonly fields: Entries;

  constructor(fields: Entries | Readonly<Record<string, unknown>>) {
    this.fields = Symbol.iterator in fields ? (fields as Entries) : Object.entries(fields);
  }
}

/** Without `name` as JSON that has no schema. */
export function* writeLong(
  message: Long,
  name?: MessageName,
  mediaType: MediaType = JSON_TYPE,
): Steps<readonly Uint8Array[]> {
  const pieces = new Pieces();
  if (name === undefined || mediaType === JSON_TYPE) yield* addJson(pieces, message, name);
  else yield* addProtobuf(pieces, message, name);
  return pieces.all();
}

/** One record of RecordIO. */
export function* longRecord(pieces: readonly Uint8Array[]): Steps<Uint8Array> {
  const all = [Buffer.from(`${lengthOf(pieces)}\n`), ...pieces];
  const record = Buffer.allocUnsafe(lengthOf(all));
  let at = 0;
  for (const piece of all) {
    record.set(piece, at);
    at += piece.length;
    yield;
  }
  return record;
}

function* addJson(pieces: Pieces, { fields }: Long, name: MessageName | undefined): Steps<void> {
  let comma = '';
  pieces.add('{');
  for (const [key, value] of fields) {
    const isLong = value instanceof Long || value instanceof Iterator;
    const text = isLong ? `"${key}":` : jsonOf({ [key]: value }, name).slice(1, -1);
    if (text === '') continue;
    pieces.add(comma + text);
    comma = ',';
    const inner = name && fieldOf(name, key).type;
    if (value instanceof Long) yield* addJson(pieces, value, inner);
    else if (value instanceof Iterator) yield* addJsonList(pieces, value, inner);
    else yield;
  }
  pieces.add('}');
}

function* addJsonList(pieces: Pieces, items: Iterable<unknown>, name?: MessageName): Steps<void> {
  let comma = '';
  pieces.add('[');
  for (const item of items) {
    pieces.add(item instanceof Long ? comma : comma + jsonOf(item, name));
    if (item instanceof Long) yield* addJson(pieces, item, name);
    comma = ',';
    yield;
  }
  pieces.add(']');
}

const LENGTH_DELIMITED = 2;

/** Messages that follow each other are read as one, so each field and each item can be written by itself. */
function* addProtobuf(pieces: Pieces, { fields }: Long, name: MessageName): Steps<void> {
  for (const [key, value] of fields) {
    const isList = value instanceof Iterator;
    for (const item of isList ? value : [value]) {
      if (item instanceof Long) {
        const { number, type } = fieldOf(name, key);
        const inner = new Pieces();
        yield* addProtobuf(inner, item, type);
        const tag = protobuf.Writer.create().uint32(number * 8 + LENGTH_DELIMITED);
        pieces.add(tag.uint32(lengthOf(inner.all())).finish());
        for (const piece of inner.all()) pieces.add(piece);
      } else pieces.add(writeProtobuf(name, { [key]: isList ? [item] : item } as never));
      yield;
    }
  }
}

function jsonOf(value: unknown, name: MessageName | undefined): string {
  return name === undefined ? asciiJson(value) : writeJson(name, value as never);
}

function fieldOf(name: MessageName, key: string) {
  return shapeOf(name).byName.get(key) as { number: number; type: MessageName };
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

const PIECE_BYTES = 128 * 1024;

/** Outside of the heap at once, so that the collector has nothing to move. Text is ASCII. */
class Pieces {
  private readonly full: Uint8Array[] = [];
  private last = Buffer.allocUnsafe(1024);
  private filled = 0;

  add(part: string | Uint8Array): void {
    if (typeof part !== 'string' && part.length > PIECE_BYTES / 2) {
      this.all().push(part);
      return;
    }
    if (this.filled + part.length > this.last.length) {
      const size = Math.min(PIECE_BYTES, 1024 * 4 ** this.all().length);
      this.last = Buffer.allocUnsafe(Math.max(size, part.length));
    }
    if (typeof part === 'string') this.last.write(part, this.filled, 'latin1');
    else this.last.set(part, this.filled);
    this.filled += part.length;
  }

  all(): Uint8Array[] {
    if (this.filled > 0) this.full.push(this.last.subarray(0, this.filled));
    this.last = this.last.subarray(this.filled);
    this.filled = 0;
    return this.full;
  }
}
